//! The writer task of one log. It keeps one direct write in flight, and appends that arrive
//! meanwhile go into the next write. The task ends when all that was asked for is written.
//!
//! A write covers the aligned range from the last incomplete block to the end of the segment, in
//! preallocated space only. An append may replace the zero padding of the last block while the
//! device reads it. That is harmless, because the next write covers those bytes again. Disks that
//! need stable writes are not written directly. A failed write is final for the log.

use std::rc::Rc;

use super::{flush, preallocate};
use crate::{
    io::{
        DiskFile, Env,
        buf::IoRange,
        race,
        scheduler::{Grant, IoClass, Request},
    },
    limits::{BULK_WRITE_BYTES, DIRECT_ALIGNMENT_BYTES},
    log::state::{
        FileOf, Shared, State,
        tail::Ranges,
        tasks::{flusher::FlushGroup, journaled::JournalKind},
    },
    planted::{AnyBug, is_planted},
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
}

/// Has all appends so far written to the segments.
pub(crate) fn kick<E: Env>(shared: &Rc<Shared<E>>) {
    let end = shared.state.borrow().tail.end();
    let start = shared.state.borrow_mut().writer.require(end);
    if start {
        shared.env.spawn_unboxed(run(shared.clone()));
    }
}

async fn run<E: Env>(shared: Rc<Shared<E>>) {
    while shared.state.borrow().writer.is_required() {
        let (grant, max_bytes) = match is_scheduled(&shared) {
            true => Box::pin(admit(&shared)).await.unzip(),
            false => (None, None),
        };
        let is_bulk = grant.is_none() && is_bulk(&shared.state.borrow());
        let flushes = shared.volume.flush_queue(FlushGroup::Commits);
        let turn = if is_bulk { Some(flushes.write_turn().await) } else { None };
        let step = next_step(&mut shared.state.borrow_mut(), max_bytes.unwrap_or(u64::MAX));
        match step {
            Step::Nothing => break,
            Step::Preallocate(base, until) => {
                drop((turn, grant));
                preallocate::start(&shared, base);
                // A step that waits for the scheduler may have become urgent.
                shared.changed.notify();
                shared.changed.wait_for(|| preallocation_ended(&shared, base, until)).await;
            }
            Step::Write(write) => {
                preallocate::start_ahead(&shared);
                let length = write.ranges.iter().map(|range| range.len() as u64).sum();
                let is_covered = write.file.flush_covers(write.at, length);
                let request = || write.file.write_at(&write.ranges, write.at);
                match shared.disk().scheduler().run(grant, request).await {
                    Ok(()) => complete(&shared, &write, is_covered),
                    Err(error) => shared.fail_io("write to the active segment", &error),
                }
            }
        }
    }
    shared.state.borrow_mut().writer.stop();
    if shared.state.borrow().writer.is_required() {
        // The disk is full, so no write will complete that could start a required flush.
        flush::schedule(&shared);
    }
    shared.changed.notify();
}

/// Whether the next write waits for the device's scheduler. A failed log has none.
fn is_scheduled<E: Env>(shared: &Shared<E>) -> bool {
    let state = shared.state.borrow();
    state.writer.class() != IoClass::Commit && !state.status.has_failed()
}

/// Waits for the device's scheduler, and returns the write's size limit with its grant. Returns
/// `None` as soon as an acknowledgement needs the write.
async fn admit<E: Env>(shared: &Shared<E>) -> Option<(Grant, u64)> {
    let (request, least_bytes) = {
        let state = shared.state.borrow();
        let (class, from) = (state.writer.class(), state.writer.position());
        let journal = shared.volume.journal(JournalKind::of(&state.settings));
        // Behind a journal, the usual write has grown somewhat by its turn, and is not split.
        let usual_bytes = if class == IoClass::CatchUp { 0 } else { journal.segment_write_bytes() };
        let first_bytes = state.tail.limit(from, 0, Offset(i64::MAX)) - from;
        let least_bytes = first_bytes.max(usual_bytes * 3 / 2);
        (Request::long_write(class, least_bytes, state.unwritten_bytes()), least_bytes)
    };
    let is_urgent = shared.changed.wait_for(|| (!is_scheduled(shared)).then_some(()));
    let grant = race(shared.disk().scheduler().admit(request), is_urgent).await?;
    let max_bytes = grant.bytes().max(least_bytes);
    Some((grant, max_bytes))
}

/// Whether the next write is large, and an acknowledgement waits for its flush.
fn is_bulk<E: Env>(state: &State<E>) -> bool {
    state.unwritten_bytes() >= BULK_WRITE_BYTES
        && state.settings.flushes_every_message()
        && state.tasks.flusher.is_required()
}

fn preallocation_ended<E: Env>(shared: &Shared<E>, base: Offset, until: u64) -> Option<()> {
    let mut state = shared.state.borrow_mut();
    let ready = state.segment(base).is_none_or(|segment| segment.preallocated >= until);
    (ready || state.status.has_failed() || !state.tasks.preallocator.is_running()).then_some(())
}

fn next_step<E: Env>(state: &mut State<E>, max_bytes: u64) -> Step<FileOf<E>> {
    if state.status.has_failed() || state.unwritten_bytes() == 0 {
        return Step::Nothing;
    }
    let written = state.writer.position();
    let at = state.first_unwritten();
    let segment = &state.segments[at];
    assert!(segment.origin <= written, "segments are written in order");
    let (mut end, mut end_offset) = (segment.virtual_end(), segment.end);
    let journaled = state.tasks.journaled.furthest().filter(|entry| entry.position > written);
    if let Some(entry) = journaled.filter(|entry| entry.position < end)
        && segment.size.next_multiple_of(ALIGNMENT) > segment.preallocated
    {
        // These bytes have their space. A checkpoint must not wait until there is more.
        (end, end_offset) = (entry.position, entry.end);
    }
    let until = (end - segment.origin).next_multiple_of(ALIGNMENT);
    let file = match &segment.file {
        Some(file) if until <= segment.preallocated => file.clone(),
        _ if state.tasks.out_of_space.is_active() => return Step::Nothing,
        _ => return Step::Preallocate(segment.base, until),
    };
    if end - written > max_bytes {
        // Readers and flushes rely on a written position between two batches.
        (end, end_offset) = state.tail.end_within(written, max_bytes);
    }
    let until = (end - segment.origin).next_multiple_of(ALIGNMENT);
    let from = (written - segment.origin) / ALIGNMENT * ALIGNMENT;
    assert!(from < until, "there is something to write");
    let ranges = state.tail.io_ranges(segment.origin + from, end);
    state.writer.submit(end_offset);
    let bytes: usize = ranges.iter().map(IoRange::len).sum();
    assert!(bytes as u64 == until - from, "a write covers its aligned span");
    Step::Write(Write { file, ranges, at: from, end, end_offset })
}

/// Records a completed write. Unless it `is_covered` by a device flush, its file needs a sync.
fn complete<E: Env>(shared: &Rc<Shared<E>>, write: &Write<FileOf<E>>, is_covered: bool) {
    let offsets = {
        let mut state = shared.state.borrow_mut();
        assert!(write.end <= state.tail.end(), "only what was appended is written");
        let is_reserved = state.tasks.preallocator.may_be_reserved(state.writer.position());
        if !is_covered || (is_reserved && !is_planted(AnyBug::TakeReservedForZeroed)) {
            state.tasks.flusher.require_file_sync();
        }
        state.writer.complete(write.end, write.end_offset);
        let relaxed = !state.settings.flushes_every_message();
        if relaxed || is_planted(AnyBug::AcknowledgeAtWrite) {
            state.offsets.acknowledge(write.end_offset);
        }
        // Without a flush to come, this tells the appends that wait for memory.
        (relaxed || !state.tasks.flusher.is_required() || is_planted(AnyBug::AcknowledgeAtWrite))
            .then_some(state.offsets)
    };
    flush::schedule(shared);
    shared.changed.notify();
    if let Some(offsets) = offsets {
        shared.notify_listener(&offsets);
    }
}
