//! Handles a log that is out of disk space or file descriptors: it refuses appends, retries
//! periodically, and resumes when preallocation succeeds.
//!
//! Batches that wait in memory stay there and are written later. None of them was acknowledged.
//! Retention and deletion continue meanwhile, so they can free the disk. Only errors that affect no
//! acknowledged data are handled here, so a failed flush never is. The broker logs the first
//! partition of a volume that runs out and the last one that resumes.

use std::{io, rc::Rc, time::Duration};

use super::{preallocate, writer};
use crate::{
    error::{Error, Kind},
    io::{Env, Space},
    limits::SHORTAGE_PAUSE_MS,
    log::state::{Shared, volume::clock_guard::monotonic_ms},
    types::Offset,
};

const PAUSE: Duration = Duration::from_millis(SHORTAGE_PAUSE_MS);

/// Refuses appends because preallocation for the next write failed with `error`, and starts
/// retrying.
pub(crate) fn begin<E: Env>(shared: &Rc<Shared<E>>, error: &io::Error) {
    let text = format!(
        "{}: {error}; writes are refused until this is resolved; {}",
        shared.dir.display(),
        remedy(error, shared.volume.scarce_space())
    );
    let (offsets, start) = {
        let mut state = shared.state.borrow_mut();
        if state.status.has_failed() {
            return;
        }
        if !shared.volume.is_out_of_space() && !state.status.has_ended() {
            crate::notice!(error: "millrace: {text}");
        }
        let error = match Error::is_full(error) {
            true => Error::new(Kind::Full, text),
            false => Error::at_limit(text),
        };
        state.tasks.preallocator.reset_step();
        (state.offsets, state.tasks.out_of_space.begin(error, shared.volume.out_of_space_logs()))
    };
    shared.volume.note_shortage();
    if start {
        shared.env.spawn(retry(shared.clone()));
    }
    shared.changed.notify();
    shared.notify_listener(&offsets);
}

/// What ends the shortage. `scarce` is the disk's free space, if that is known to be low.
fn remedy(error: &io::Error, scarce: Option<Space>) -> String {
    match scarce {
        _ if !Error::is_full(error) => "raise the open file limit".to_owned(),
        _ if error.kind() == io::ErrorKind::QuotaExceeded => {
            "raise the disk quota, or delete records".to_owned()
        }
        Some(space) => format!(
            "free disk space (records leave the last {} MiB of this disk to the metadata)",
            space.headroom_bytes() >> 20
        ),
        None => "free disk space or inodes".to_owned(),
    }
}

/// Preallocation ahead of the writer ran out of space. No write waits for it yet, so appends
/// continue.
pub(crate) fn postpone_preallocation<E: Env>(shared: &Rc<Shared<E>>) {
    let now_ms = monotonic_ms(&shared.env);
    shared.state.borrow_mut().tasks.preallocator.postpone(now_ms);
}

/// Resumes appends, if they were refused: preallocation has succeeded.
pub(crate) fn end<E: Env>(shared: &Rc<Shared<E>>) {
    if shared.state.borrow_mut().tasks.out_of_space.end() {
        if !shared.volume.is_out_of_space() && !shared.state.borrow().status.has_ended() {
            let dir = shared.dir.display();
            crate::notice!(info: "millrace: {dir}: space is available again; writes resume");
        }
        writer::kick(shared);
    }
}

async fn retry<E: Env>(shared: Rc<Shared<E>>) {
    loop {
        shared.env.sleep(PAUSE).await;
        let Some(base) = waiting_segment(&shared) else { break };
        preallocate::start(&shared, base);
    }
    shared.state.borrow_mut().tasks.out_of_space.stop_retrying();
}

/// The segment that is to be written next, if the log is out of space.
fn waiting_segment<E: Env>(shared: &Shared<E>) -> Option<Offset> {
    let state = shared.state.borrow();
    // Acknowledged records need their file also while the log closes.
    let is_wanted = state.status.is_open() || state.is_journaled_without_file();
    if state.status.has_failed() || !is_wanted || !state.tasks.out_of_space.is_active() {
        return None;
    }
    state
        .segments
        .get(state.first_unwritten())
        .or(state.segments.back())
        .map(|segment| segment.base)
}
