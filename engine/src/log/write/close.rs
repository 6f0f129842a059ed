//! Closes a log cleanly: flushes all appends and seals every segment, so that the next startup
//! scans no batch. A shard with many logs skips the seal of the active segment, which costs far
//! more than a short scan.

use std::{io, rc::Rc};

use super::{checkpoint, displaced, flush, journal, next_file, recovery_point, seal};
use crate::{
    error::{Error, Kind, Result},
    io::{DiskFile, Env},
    limits::{UNSEALED_CLOSE_SCAN_BYTES, UNSEALED_CLOSE_ZEROS_BYTES},
    log::state::{Shared, segment::Segment},
    types::Offset,
};

/// Refuses further appends, drains, flushes and seals.
pub(crate) async fn close<E: Env>(shared: &Rc<Shared<E>>) -> Result<()> {
    if !refuse_appends(shared) {
        return Ok(());
    }
    drain(shared).await?;
    next_file::remove_unused(shared).await;
    seal_last(shared).await.map_err(|error| fail(shared, &error))
}

/// As [`close`], but it leaves the active segment as a crash would, for a caller that truncates it.
pub(crate) async fn close_unsealed<E: Env>(shared: &Rc<Shared<E>>) -> Result<()> {
    if refuse_appends(shared) { drain(shared).await } else { Ok(()) }
}

/// As [`close`], but the active segment stays unsealed if startup then has little to read. It is as
/// durable, and the checkpoint still tells startup where the log ends.
pub(crate) async fn close_quickly<E: Env>(shared: &Rc<Shared<E>>) -> Result<()> {
    if !refuse_appends(shared) {
        return Ok(());
    }
    drain(shared).await?;
    leave_unsealed(shared).await.map_err(|error| fail(shared, &error))
}

async fn leave_unsealed<E: Env>(shared: &Rc<Shared<E>>) -> io::Result<()> {
    let (file, size, unscanned_bytes) = {
        let mut state = shared.state.borrow_mut();
        let may_stay = !state.tasks.out_of_space.is_active() && recovery_point::may_begin(&state);
        let segment = state.active();
        // A recycled file ends in deleted records.
        let may_stay = may_stay && segment.guard.is_none() && needs_seal(segment);
        let file = segment.file.clone().filter(|_| may_stay);
        (file, segment.size, segment.bytes_since_recovery_point())
    };
    match file {
        Some(file) if file.length().await? <= size + UNSEALED_CLOSE_ZEROS_BYTES => {}
        _ => return seal_last(shared).await,
    }
    if unscanned_bytes > UNSEALED_CLOSE_SCAN_BYTES {
        recovery_point::write_at_close(shared).await?;
    }
    checkpoint::write(shared).await
}

/// As [`close`], but a lack of space or descriptors is no failure. The unwritten batches were not
/// acknowledged, and recovery scans the segments that could not be sealed.
pub(crate) async fn quiesce<E: Env>(shared: &Rc<Shared<E>>) -> Result<()> {
    if refuse_appends(shared) {
        match drain(shared).await {
            Err(_) if shared.state.borrow().tasks.out_of_space.is_active() => {}
            drained => drained?,
        }
        match seal_last(shared).await {
            Err(error) if Error::is_out_of_resources(&error) => {}
            sealed => sealed.map_err(|error| fail(shared, &error))?,
        }
    }
    let is_idle = || (!shared.state.borrow().tasks.checkpointer.is_writing()).then_some(());
    shared.changed.wait_for(is_idle).await;
    Ok(())
}

/// Returns whether the log took appends until now.
fn refuse_appends<E: Env>(shared: &Shared<E>) -> bool {
    let text = format!("{}: the log is closed", shared.dir.display());
    shared.state.borrow_mut().status.close(Error::new(Kind::NotOwner, text))
}

async fn seal_last<E: Env>(shared: &Rc<Shared<E>>) -> io::Result<()> {
    if shared.state.borrow().tasks.out_of_space.is_active() {
        return Ok(());
    }
    if let Some(base) = complete_active(shared) {
        seal::seal(shared, base).await?;
    }
    checkpoint::write(shared).await
}

fn fail<E: Env>(shared: &Shared<E>, error: &io::Error) -> Error {
    shared.fail_io("close the log", error);
    Error::from_io(&shared.dir.display().to_string(), error)
}

/// Waits until all is durable and no task of the log is at work any more.
async fn drain<E: Env>(shared: &Rc<Shared<E>>) -> Result<()> {
    flush::request(shared);
    // A flush would do this, but none comes if the segment after a roll found no space.
    seal::start(shared);
    // Its jobs stop waiting for their turns.
    shared.changed.notify();
    shared
        .changed
        .wait_for(|| {
            let state = shared.state.borrow();
            let busy = state.is_writing_segments()
                || state.tasks.cleaner.is_running()
                || state.is_journaled_without_file();
            // Batches that found no space were not acknowledged.
            let writable_end = if state.tasks.out_of_space.is_active() {
                state.writer.end()
            } else {
                state.offsets.log_end()
            };
            let durable = state.offsets.durable_end() == writable_end;
            let failed = shared.volume.health().is_failed() || state.status.has_failed();
            let complete =
                durable && (state.tasks.sealer.is_backing_off() || !seal::is_due(&state));
            (failed || (!busy && complete)).then_some(())
        })
        .await;
    // The caller may truncate or move the files next.
    let _is_the_failure_of_the_disk = journal::leave(shared).await;
    displaced::check_until_closed(shared).await;
    shared.failure().map_or(Ok(()), Err)
}

/// Readies the active segment for its seal; `None` when it has no bytes or is sealed as it is.
fn complete_active<E: Env>(shared: &Shared<E>) -> Option<Offset> {
    let mut state = shared.state.borrow_mut();
    let producers = state.producers.clone();
    let segment = state.active();
    if !needs_seal(segment) {
        return None;
    }
    segment.complete(Some(producers));
    Some(segment.base)
}

fn needs_seal<F>(active: &Segment<F>) -> bool {
    let unchanged = active.seal().is_some_and(|record| record.size == active.size)
        && active.preallocated == active.size;
    active.size > 0 && !unchanged
}
