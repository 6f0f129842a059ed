//! The writer of one log: one direct write in flight, arrivals coalesce behind it.
//!
//! Runs while bytes are unwritten and ends when there are none. A write covers the aligned span
//! from the last block that is not complete on the device to the end of the segment; the zeros that
//! fill the last block may turn into records while the device reads them, which is harmless: those
//! bytes are written again, and a disk on which a checksum would make harm of it is not written
//! directly (`io/file/steady.rs`). Writes go into prepared space only. A failed write is final.

use std::{rc::Rc, time::Duration};

use super::preallocate;
use crate::{
    io::{DiskFile, Env, buf::IoRange},
    limits::{DIRECT_ALIGNMENT_BYTES, FLUSH_TIMER_STEP, WRITE_DURING_FLUSH_BYTES},
    log::state::{FileOf, Shared, State, tail::Ranges},
    planted::{Bug, is_planted},
    types::Offset,
};

const ALIGNMENT: u64 = DIRECT_ALIGNMENT_BYTES as u64;

enum Step<F> {
    Nothing,
    /// The space of this segment up to this file position is to be prepared first.
    Prepare(Offset, u64),
    Write(Write<F>),
}

struct Write<F> {
    file: Rc<F>,
    ranges: Ranges,
    at: u64,
    /// Virtual position and offset that are with the device once it completes.
    end: u64,
    end_offset: Offset,
    /// Bytes of the log in it that no write has carried before.
    new_bytes: u64,
}

/// Starts the writer unless it runs.
pub(crate) fn kick<E: Env>(shared: &Rc<Shared<E>>) {
    let start = {
        let mut state = shared.state.borrow_mut();
        !std::mem::replace(&mut state.writing, true)
    };
    if start {
        shared.env.spawn(run(shared.clone()));
    }
}

async fn run<E: Env>(shared: Rc<Shared<E>>) {
    // Asked before the gate, which takes whoever waits there for a write.
    while shared.state.borrow().unwritten_bytes() > 0 {
        let gated = shared.state.borrow().settings.flushes_every_message();
        if gated {
            shared.volume.gate().wait(|| is_large(&shared)).await;
        }
        let step = next_step(&mut shared.state.borrow_mut());
        match step {
            Step::Nothing => break,
            Step::Prepare(base, until) => {
                preallocate::start(&shared, base);
                shared.changed.wait_for(|| prepare_ended(&shared, base, until)).await;
            }
            Step::Write(write) => {
                preallocate::start_ahead(&shared);
                let pass = gated.then(|| shared.volume.gate().pass(write.new_bytes));
                let length = write.ranges.iter().map(|range| range.len() as u64).sum();
                let is_covered = write.file.flush_covers(write.at, length);
                let result = write.file.write_at(&write.ranges, write.at).await;
                drop(pass);
                match result {
                    Ok(()) => complete(&shared, &write, is_covered),
                    Err(error) => shared.fail_io("write", &error),
                }
            }
        }
    }
    shared.state.borrow_mut().writing = false;
    shared.changed.notify();
}

/// Whether the next write has enough to do not to wait for a flush in flight.
fn is_large<E: Env>(shared: &Shared<E>) -> bool {
    shared.state.borrow().unwritten_bytes() >= WRITE_DURING_FLUSH_BYTES
}

fn prepare_ended<E: Env>(shared: &Shared<E>, base: Offset, until: u64) -> Option<()> {
    let mut state = shared.state.borrow_mut();
    let ready = state.segment(base).is_none_or(|segment| segment.prepared >= until);
    (ready || state.has_failed() || state.preparing.is_none()).then_some(())
}

fn next_step<E: Env>(state: &mut State<E>) -> Step<FileOf<E>> {
    if state.has_failed() || state.unwritten_bytes() == 0 {
        return Step::Nothing;
    }
    let written = state.written;
    let at = state.first_unwritten();
    let segment = &state.segments[at];
    assert!(segment.origin <= written, "segments are written in order");
    let until = segment.size.next_multiple_of(ALIGNMENT);
    let file = match &segment.file {
        Some(file) if until <= segment.prepared => file.clone(),
        _ if state.shortage.is_some() => return Step::Nothing,
        _ => return Step::Prepare(segment.base, until),
    };
    let from = (written - segment.origin) / ALIGNMENT * ALIGNMENT;
    assert!(from < until, "there is something to write");
    let (end, end_offset) = (segment.virtual_end(), segment.end);
    let ranges = state.tail.io_ranges(segment.origin + from, end);
    state.submitted_end = end_offset;
    let bytes: usize = ranges.iter().map(IoRange::len).sum();
    assert!(bytes as u64 == until - from, "a write covers its aligned span");
    Step::Write(Write { file, ranges, at: from, end, end_offset, new_bytes: end - written })
}

/// Records a completed write. Unless it `is_covered` by a device flush, its file needs a sync.
fn complete<E: Env>(shared: &Rc<Shared<E>>, write: &Write<FileOf<E>>, is_covered: bool) {
    let marks = {
        let mut state = shared.state.borrow_mut();
        assert!(write.end > state.written, "each write brings the log forward");
        assert!(write.end <= state.tail.end(), "only what was appended is written");
        assert!(write.end_offset > state.written_end, "offsets follow positions");
        state.needs_own_sync |=
            state.written < state.reserved_end && !is_planted(Bug::TakeReservedForZeroed);
        state.needs_own_sync |= !is_covered;
        state.written = write.end;
        state.written_end = write.end_offset;
        let relaxed = !state.settings.flushes_every_message();
        if relaxed || is_planted(Bug::AcknowledgeAtWrite) {
            state.marks.acknowledge(write.end_offset);
            Some(state.marks)
        } else {
            None
        }
    };
    flush_in_time(shared);
    shared.changed.notify();
    if let Some(marks) = marks {
        shared.tell(&marks);
    }
}

/// Sees to it that what is written becomes durable when the settings, as they are now, want it to.
pub(crate) fn flush_in_time<E: Env>(shared: &Rc<Shared<E>>) {
    let (waits, due) = {
        let state = shared.state.borrow();
        (wants_flush(&state), is_flush_due(&state))
    };
    if waits && due {
        shared.volume.request_flush(shared);
    } else if waits {
        start_flush_timer(shared);
    }
}

/// Whether something written waits for its flush; in a log that has failed nothing does.
fn wants_flush<E: Env>(state: &State<E>) -> bool {
    state.has_unflushed() && !state.has_failed()
}

/// Whether a log with unflushed records must flush now: `flush.messages` reached, as it always is
/// where that is 1, or a segment is complete.
fn is_flush_due<E: Env>(state: &State<E>) -> bool {
    let unflushed = state.written_end.distance_from(state.marks.durable_end());
    let segment_complete =
        state.segments.back().is_some_and(|active| active.base > state.marks.durable_end());
    unflushed >= state.settings.flush_messages || segment_complete
}

fn start_flush_timer<E: Env>(shared: &Rc<Shared<E>>) {
    {
        let mut state = shared.state.borrow_mut();
        let never = state.settings.flush_ms == i64::MAX;
        if never || std::mem::replace(&mut state.flush_timer, true) {
            return;
        }
    }
    let shared = shared.clone();
    let env = shared.env.clone();
    env.spawn(async move {
        let since_ns = shared.env.monotonic_ns();
        while let Some(left) = time_to_flush(&shared, since_ns) {
            if left.is_zero() {
                shared.volume.request_flush(&shared);
                break;
            }
            // Not all at once: the settings may change meanwhile, and the log may end.
            shared.env.sleep(left.min(FLUSH_TIMER_STEP)).await;
        }
        shared.state.borrow_mut().flush_timer = false;
    });
}

/// How long what waits for its flush since `since_ns` may go on waiting; `None` where nothing does.
fn time_to_flush<E: Env>(shared: &Shared<E>, since_ns: u64) -> Option<Duration> {
    let waited = Duration::from_nanos(shared.env.monotonic_ns() - since_ns);
    let state = shared.state.borrow();
    let allowed = Duration::from_millis(u64::try_from(state.settings.flush_ms).unwrap_or(0));
    wants_flush(&state).then(|| allowed.saturating_sub(waited))
}
