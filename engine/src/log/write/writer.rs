//! The writer task of one log. It keeps one direct write in flight, and appends that arrive
//! meanwhile go into the next write. The task ends when all that was asked for is written.
//!
//! A light log's write into written blocks makes itself durable, if the device does that in one
//! request. All other writes are followed by a flush.
//!
//! The scheduler may split a write at any block. The pieces follow one another, so a kill leaves no
//! hole, and the written position moves only after the last.
//!
//! A write covers the aligned range from the last incomplete block to the end of the segment, in
//! preallocated space only. An append may replace the zero padding of the last block while the
//! device reads it. That is harmless, because the next write covers those bytes again. Disks that
//! need stable writes are not written directly. A failed write is final for the log.

use std::{io, ops::Range, rc::Rc};

use super::{flush, pieces, preallocate};
use crate::{
    io::{
        Disk, DiskFile, Env,
        buf::IoRange,
        scheduler::{Grant, IoClass},
    },
    limits::DIRECT_ALIGNMENT_BYTES,
    log::state::{FileOf, Shared, State},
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
    /// The virtual position of the file's start, and the blocks to write in the file.
    origin: u64,
    blocks: Range<u64>,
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
        shared.volume.update_plan(shared.env.monotonic_ns());
        // The appends that arrive during this wait join the write, so expect as much as last time.
        let usual_bytes = shared.state.borrow().tasks.journaled.commit_bytes();
        let bytes = shared.state.borrow().unwritten_bytes().max(usual_bytes);
        let has_turn = shared.state.borrow_mut().writer.take_turn();
        let grant = pieces::admit(&shared, bytes, has_turn, pieces::class_of).await;
        // An fsync follows each write, which keeps the device's cache as short as its queue.
        let max_bytes =
            grant.as_ref().map(|it| it.bytes().max(shared.disk().scheduler().window_bytes()));
        let step = next_step(&mut shared.state.borrow_mut(), max_bytes.unwrap_or(u64::MAX));
        match step {
            Step::Nothing => break,
            Step::Preallocate(base, until) => {
                drop(grant);
                preallocate::start(&shared, base);
                // A step that waits for the scheduler may have become urgent.
                shared.changed.notify();
                shared.changed.wait_for(|| preallocation_ended(&shared, base, until)).await;
            }
            Step::Write(write) => {
                preallocate::start_ahead(&shared);
                let written = match grant.is_none() && is_durable_alone(&shared, &write) {
                    true => write_durably(&shared, &write).await,
                    false => write_pieces(&shared, &write, grant).await,
                };
                if let Err(error) = written {
                    shared.fail_io("write to the active segment", &error);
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

async fn write_pieces<E: Env>(
    shared: &Rc<Shared<E>>,
    write: &Write<FileOf<E>>,
    mut grant: Option<Grant>,
) -> io::Result<()> {
    let (mut left, mut is_covered) = (write.blocks.clone(), true);
    while !left.is_empty() {
        if left.start > write.blocks.start {
            grant = pieces::admit(shared, left.end - left.start, true, pieces::class_of).await;
        }
        let length = pieces::length(grant.as_ref(), left.end - left.start);
        let ranges = {
            let (mut state, from) = (shared.state.borrow_mut(), write.origin + left.start);
            if state.status.has_failed() {
                return Ok(());
            }
            state.tail.io_ranges(from, write.end.min(from + length))
        };
        let bytes: usize = ranges.iter().map(IoRange::len).sum();
        assert!(bytes as u64 == length, "a write covers its aligned span");
        is_covered &= write.file.flush_covers(left.start, length);
        grant.iter_mut().for_each(|grant| grant.set_transferred(length));
        let request = || write.file.write_at(&ranges, left.start);
        shared.disk().scheduler().run(grant.take(), request).await?;
        left.start += length;
    }
    complete(shared, write, is_covered);
    Ok(())
}

/// Whether one request can both do this write and make the log durable.
fn is_durable_alone<E: Env>(shared: &Shared<E>, write: &Write<FileOf<E>>) -> bool {
    let state = shared.state.borrow();
    let written = state.writer.position();
    shared.disk().has_durable_writes()
        && state.tasks.flusher.is_required_up_to(write.end)
        && state.tasks.flusher.is_settled_at(written)
        && !state.tasks.preallocator.may_be_reserved(written)
}

async fn write_durably<E: Env>(shared: &Rc<Shared<E>>, write: &Write<FileOf<E>>) -> io::Result<()> {
    let from = write.origin + write.blocks.start;
    let ranges = shared.state.borrow_mut().tail.io_ranges(from, write.end);
    write.file.write_durably(&ranges, write.blocks.start).await?;
    {
        let state = &mut *shared.state.borrow_mut();
        count_commit(state, write);
        state.writer.complete(write.end, write.end_offset);
        state.tasks.preallocator.count_flush();
        state.tasks.flusher.complete_alone(write.end, write.end_offset);
    }
    flush::acknowledge(shared, write.end_offset);
    Ok(())
}

/// Tells the planner how much the log commits at a time.
fn count_commit<E: Env>(state: &mut State<E>, write: &Write<FileOf<E>>) {
    let journaled = state.tasks.journaled.furthest().map_or(0, |entry| entry.position);
    if state.writer.class() == IoClass::Commit {
        let new_bytes = write.end.saturating_sub(journaled.max(state.writer.position()));
        state.tasks.journaled.count_commit(new_bytes);
    }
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
    let origin = segment.origin;
    state.writer.submit(end, end_offset);
    Step::Write(Write { file, origin, blocks: from..until, end, end_offset })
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
        count_commit(&mut state, write);
        state.writer.complete(write.end, write.end_offset);
        let relaxed = !state.settings.flushes_every_message();
        if relaxed || is_planted(Bug::AcknowledgeAtWrite) {
            state.offsets.acknowledge(write.end_offset);
            shared.flow.note_commit();
        }
        // Without a flush to come, this tells the appends that wait for memory.
        (relaxed || !state.tasks.flusher.is_required() || is_planted(Bug::AcknowledgeAtWrite))
            .then_some(state.offsets)
    };
    flush::schedule(shared);
    shared.changed.notify();
    if let Some(offsets) = offsets {
        shared.notify_listener(&offsets);
    }
}
