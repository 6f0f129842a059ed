//! Remembers corrupt and unreadable batches for the health check, also across restarts.
//!
//! The empty file `<base>.corrupt` marks their segment. An opened log reads each marked segment
//! again, and removes the marker if the segment has been repaired.

use std::{io, rc::Rc, time::Duration};

use super::{Read, cold, read_tail};
use crate::{
    batch::end_of,
    error::{Error, Kind},
    io::{Disk, Env, OpenMode, scheduler::IoClass},
    limits::{READ_CHUNK_BYTES, SHORTAGE_PAUSE_MS},
    log::{
        format::names::{CORRUPT_SUFFIX, file_name},
        state::{PathGuard, Shared},
    },
    types::Offset,
};

fn is_lasting(error: &Error) -> bool {
    let cause = error.os_code().map(|code| io::Error::from_raw_os_error(code).kind());
    error.kind() == Kind::Corrupt || error.is_final() || cause == Some(io::ErrorKind::NotFound)
}

/// Remembers it if `error` means that the records at `offset` are lost.
pub(crate) fn note<E: Env>(shared: &Rc<Shared<E>>, offset: Offset, error: &Error) {
    let base = shared.state.borrow().segment_at(offset).map(|segment| segment.base);
    let Some(base) = base.filter(|_| is_lasting(error)) else { return };
    let is_first = shared.state.borrow_mut().status.note_unreadable(base, offset);
    if is_first {
        shared.env.spawn(store_marker(shared.clone(), base));
    }
}

async fn store_marker<E: Env>(shared: Rc<Shared<E>>, base: Offset) {
    let Some(_paths) = begin_change(&shared) else { return };
    let path = shared.dir.join(file_name(base, CORRUPT_SUFFIX));
    // Without the marker, the scrubber finds the batch again after a restart.
    if shared.disk().open(&path, OpenMode::Write).await.is_ok() {
        let _is_the_failure_of_the_disk = shared.disk().sync_dir(&shared.dir).await;
    }
}

fn begin_change<E: Env>(shared: &Rc<Shared<E>>) -> Option<PathGuard<E>> {
    let has_ended = shared.state.borrow().status.has_ended();
    if has_ended { None } else { PathGuard::begin(shared) }
}

/// Reads the segments whose markers recovery has found, in the background.
pub(crate) fn start_recheck<E: Env>(shared: &Rc<Shared<E>>) {
    let marked = shared.state.borrow().status.unreadable_segments();
    if marked.is_empty() {
        return;
    }
    let log = shared.clone();
    shared.env.spawn_background(async move {
        for base in marked {
            recheck(&log, base).await;
        }
    });
}

async fn recheck<E: Env>(shared: &Rc<Shared<E>>, base: Offset) {
    let end = shared.state.borrow_mut().segment(base).map_or(base, |segment| segment.end);
    let unreadable_at = first_unreadable(shared, base, end).await;
    let Some(_paths) = begin_change(shared) else { return };
    shared.state.borrow_mut().status.forget_unreadable(base);
    if let Some(offset) = unreadable_at {
        shared.state.borrow_mut().status.note_unreadable(base, offset);
        return;
    }
    // The owner takes its metrics only from logs that have changed.
    let offsets = shared.state.borrow().offsets;
    shared.notify_listener(&offsets);
    let path = shared.dir.join(file_name(base, CORRUPT_SUFFIX));
    let _next_startup_tries_again = shared.disk().remove_file(&path).await;
}

/// Reads the records in `from..end` that are not deleted, until the log ends.
async fn first_unreadable<E: Env>(
    shared: &Rc<Shared<E>>,
    mut from: Offset,
    end: Offset,
) -> Option<Offset> {
    while !shared.state.borrow().status.has_ended() {
        from = from.max(shared.state.borrow().offsets.log_start());
        let Read::Cold(read) = read_tail(shared, from, READ_CHUNK_BYTES, end) else { break };
        let read = read.in_class(IoClass::Background).without_read_ahead();
        match cold::read_or_retry(shared, read).await {
            Ok(batches) => from = end_of(&batches)?,
            Err(error) if error.kind() == Kind::Retry || error.is_resource_exhaustion() => {
                shared.env.sleep(Duration::from_millis(SHORTAGE_PAUSE_MS)).await;
            }
            Err(_) => return Some(from),
        }
    }
    None
}
