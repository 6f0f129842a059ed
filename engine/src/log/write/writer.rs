//! The writer task of one log. It keeps one direct write in flight, and appends that arrive
//! meanwhile go into the next write. The task ends when nothing is unwritten.
//!
//! A write covers the aligned range from the last incomplete block to the end of the segment, in
//! preallocated space only. An append may replace the zero padding of the last block while the
//! device reads it. That is harmless, because the next write covers those bytes again. Disks that
//! need stable writes are not written directly. A failed write is final for the log.

use std::rc::Rc;

use super::{flush, preallocate};
use crate::{
    io::{DiskFile, Env, buf::IoRange},
    limits::{DIRECT_ALIGNMENT_BYTES, WRITE_DURING_FLUSH_BYTES},
    log::state::{FileOf, Shared, State, tail::Ranges},
    planted::{Bug, is_planted},
    types::Offset,
};

const ALIGNMENT: u64 = DIRECT_ALIGNMENT_BYTES as u64;

enum Step<F> {
    Nothing,
    /// The space of this segment up to this file position is to be preallocated first.
    Preallocate(Offset, u64),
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
    let start = shared.state.borrow_mut().writer.try_start();
    if start {
        shared.env.spawn(run(shared.clone()));
    }
}

async fn run<E: Env>(shared: Rc<Shared<E>>) {
    // Checked first, because group commit counts every waiter as a pending write.
    while shared.state.borrow().unwritten_bytes() > 0 {
        let joins_group = shared.state.borrow().settings.flushes_every_message();
        if joins_group {
            shared.volume.group_commit().wait(|| is_large(&shared)).await;
        }
        let step = next_step(&mut shared.state.borrow_mut());
        match step {
            Step::Nothing => break,
            Step::Preallocate(base, until) => {
                preallocate::start(&shared, base);
                shared.changed.wait_for(|| preallocation_ended(&shared, base, until)).await;
            }
            Step::Write(write) => {
                preallocate::start_ahead(&shared);
                let in_flight =
                    joins_group.then(|| shared.volume.group_commit().begin_write(write.new_bytes));
                let length = write.ranges.iter().map(|range| range.len() as u64).sum();
                let is_covered = write.file.flush_covers(write.at, length);
                let result = write.file.write_at(&write.ranges, write.at).await;
                drop(in_flight);
                match result {
                    Ok(()) => complete(&shared, &write, is_covered),
                    Err(error) => shared.fail_io("write to the active segment", &error),
                }
            }
        }
    }
    shared.state.borrow_mut().writer.stop();
    shared.changed.notify();
}

/// Whether the next write has enough to do not to wait for a flush in flight.
fn is_large<E: Env>(shared: &Shared<E>) -> bool {
    shared.state.borrow().unwritten_bytes() >= WRITE_DURING_FLUSH_BYTES
}

fn preallocation_ended<E: Env>(shared: &Shared<E>, base: Offset, until: u64) -> Option<()> {
    let mut state = shared.state.borrow_mut();
    let ready = state.segment(base).is_none_or(|segment| segment.preallocated >= until);
    (ready || state.status.has_failed() || !state.tasks.preallocator.is_running()).then_some(())
}

fn next_step<E: Env>(state: &mut State<E>) -> Step<FileOf<E>> {
    if state.status.has_failed() || state.unwritten_bytes() == 0 {
        return Step::Nothing;
    }
    let written = state.writer.position();
    let at = state.first_unwritten();
    let segment = &state.segments[at];
    assert!(segment.origin <= written, "segments are written in order");
    let until = segment.size.next_multiple_of(ALIGNMENT);
    let file = match &segment.file {
        Some(file) if until <= segment.preallocated => file.clone(),
        _ if state.tasks.out_of_space.is_active() => return Step::Nothing,
        _ => return Step::Preallocate(segment.base, until),
    };
    let from = (written - segment.origin) / ALIGNMENT * ALIGNMENT;
    assert!(from < until, "there is something to write");
    let (end, end_offset) = (segment.virtual_end(), segment.end);
    let ranges = state.tail.io_ranges(segment.origin + from, end);
    state.writer.submit(end_offset);
    let bytes: usize = ranges.iter().map(IoRange::len).sum();
    assert!(bytes as u64 == until - from, "a write covers its aligned span");
    Step::Write(Write { file, ranges, at: from, end, end_offset, new_bytes: end - written })
}

/// Records a completed write. Unless it `is_covered` by a device flush, its file needs a sync.
fn complete<E: Env>(shared: &Rc<Shared<E>>, write: &Write<FileOf<E>>, is_covered: bool) {
    let offsets = {
        let mut state = shared.state.borrow_mut();
        assert!(write.end <= state.tail.end(), "only what was appended is written");
        let is_reserved = state.tasks.preallocator.may_be_reserved(state.writer.position());
        if !is_covered || (is_reserved && !is_planted(Bug::TakeReservedForZeroed)) {
            state.tasks.flusher.require_file_sync();
        }
        state.writer.complete(write.end, write.end_offset);
        let relaxed = !state.settings.flushes_every_message();
        if relaxed || is_planted(Bug::AcknowledgeAtWrite) {
            state.offsets.acknowledge(write.end_offset);
            Some(state.offsets)
        } else {
            None
        }
    };
    flush::schedule(shared);
    shared.changed.notify();
    if let Some(offsets) = offsets {
        shared.notify_listener(&offsets);
    }
}
