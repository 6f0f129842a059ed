//! Writes checkpoints to the `durable-end` file.
//!
//! Checkpoints are lazy: they are written after a seal, at shutdown, when the log becomes idle, and
//! every so many bytes. The stored durable end is therefore a lower bound. A log that ends before
//! it has lost data, and a log that ends after it may have a torn write.
//!
//! Some operations write and sync a checkpoint before they go on: deleting records, truncation,
//! compaction before it leaves offset gaps, creating the first segment, and `Log::open` if the
//! stored checkpoint needs an update. Retention does so before it removes a segment, and a replica
//! before it writes to a new one.

use std::{io, rc::Rc};

use crate::{
    io::{Disk, DiskFile, Env, FlushScope, OpenMode, buf::TailBuf},
    limits::DIRECT_ALIGNMENT_BYTES,
    log::{
        format::durable_end::{self, Checkpoint, Witness},
        state::{FileOf, Shared, State},
    },
};

const SLOT_BYTES: u64 = DIRECT_ALIGNMENT_BYTES as u64;

/// When a record becomes durable.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Durable {
    /// Before the write returns.
    Now,
    /// With the next flush of the disk.
    WithNextFlush,
}

/// Writes a record of the log as it is now and syncs it.
pub(crate) async fn write<E: Env>(shared: &Rc<Shared<E>>) -> io::Result<()> {
    write_exclusively(shared, Durable::Now).await
}

/// As [`write()`], unless a record is known to be durable: one that was found in a log without
/// batches may lie in a cache.
pub(crate) async fn write_if_none<E: Env>(shared: &Rc<Shared<E>>) -> io::Result<()> {
    let has_one = {
        let state = shared.state.borrow();
        let checkpointer = &state.tasks.checkpointer;
        checkpointer.sequence() > 0
            && (checkpointer.is_file_synced() || state.writer.position() > 0)
    };
    if has_one { Ok(()) } else { write(shared).await }
}

/// As [`write()`], into both copies: for a change by which the older record would be wrong, were it
/// the only one left.
pub(crate) async fn write_both<E: Env>(shared: &Rc<Shared<E>>) -> io::Result<()> {
    write(shared).await?;
    write(shared).await
}

/// Writes a record that the next flush of the disk will cover; where a flush covers single files
/// only, nothing.
pub(crate) async fn note<E: Env>(shared: &Rc<Shared<E>>) -> io::Result<()> {
    if shared.disk().flush_scope() == FlushScope::File {
        return Ok(());
    }
    write_exclusively(shared, Durable::WithNextFlush).await
}

async fn write_exclusively<E: Env>(shared: &Rc<Shared<E>>, durable: Durable) -> io::Result<()> {
    // One at a time: two records in flight could both be torn.
    let deleted = shared
        .changed
        .wait_for(|| {
            let mut state = shared.state.borrow_mut();
            if state.status.is_deleted() {
                return Some(true);
            }
            state.tasks.checkpointer.try_lock().then_some(false)
        })
        .await;
    if deleted {
        return Err(io::Error::other("the partition was deleted"));
    }
    let result = write_next(shared, durable).await;
    shared.state.borrow_mut().tasks.checkpointer.unlock();
    shared.changed.notify();
    result
}

async fn write_next<E: Env>(shared: &Shared<E>, durable: Durable) -> io::Result<()> {
    let file = open(shared).await?;
    if shared.state.borrow().tasks.checkpointer.may_be_unsynced(shared.volume.flushes()) {
        // Two records that are not durable could both be torn, and with them the one before.
        match durable {
            Durable::Now => file.sync().await?,
            Durable::WithNextFlush => return Ok(()),
        }
    }
    let (record, recorded) = {
        let state = shared.state.borrow();
        assert!(state.tasks.checkpointer.is_writing(), "records are written one at a time");
        assert!(!state.status.is_corrupt(), "a corrupt log's record is its evidence");
        (next_record(shared, &state), state.writer.position())
    };
    let bytes = record.encode();
    let mut block = TailBuf::unpooled(DIRECT_ALIGNMENT_BYTES);
    block.append(&bytes);
    block.zero_to_alignment();
    let at = record.sequence % 2 * SLOT_BYTES;
    let durable = if file.flush_covers(at, SLOT_BYTES) { durable } else { Durable::Now };
    // After a failure the next try is for the same slot: the other one may be the only good one.
    file.write_at(&[block.io_range(0..DIRECT_ALIGNMENT_BYTES)], at).await?;
    if durable == Durable::Now {
        file.sync().await?;
    }
    let unsynced_at_flush = (durable == Durable::WithNextFlush).then(|| shared.volume.flushes());
    let mut state = shared.state.borrow_mut();
    state.tasks.checkpointer.complete(record.sequence, recorded, unsynced_at_flush);
    Ok(())
}

/// The record that describes the log as it is now.
pub(crate) fn next_record<E: Env>(shared: &Shared<E>, state: &State<E>) -> Checkpoint {
    Checkpoint {
        sequence: state.tasks.checkpointer.sequence() + 1,
        durable_end: state.offsets.durable_end(),
        log_start: state.recorded_start(),
        dense_from: state.dense_from,
        high_watermark: state.offsets.durable_commit(),
        witness: shared.volume.interruption().map(|_| witness(state)),
        between_segments: Some(between_segments(state)),
        requested_start: Some(state.tasks.retention.requested_start())
            .filter(|start| *start < state.recorded_start()),
        undisputed_start: Some(state.tasks.retention.undisputed_start()),
    }
}

fn between_segments<E: Env>(state: &State<E>) -> u32 {
    let pairs = state.segments.iter().zip(state.segments.iter().skip(1));
    let pairs = pairs.take_while(|(before, _)| before.end < state.dense_from);
    let offsets: i64 = pairs.map(|(before, after)| after.base.0 - before.end.0).sum();
    u32::try_from(offsets).unwrap_or(u32::MAX)
}

fn witness<E: Env>(state: &State<E>) -> Witness {
    let offsets = state.offsets;
    assert!(offsets.durable_commit().is_some(), "recovery holds a replica's high watermark");
    let first = state.segments.front().filter(|first| first.base < offsets.durable_end());

    Witness {
        first_segment: first.map(|first| first.base),
        last_segment: state.last_segment_file(),
        epochs_checksum: state
            .epochs
            .entries()
            .checksum(state.recorded_start()..offsets.durable_end()),
    }
}

/// The file, made and with both slots written and synced, so that a flush of the disk covers them.
/// Not kept open: that would be a second descriptor for each log.
async fn open<E: Env>(shared: &Shared<E>) -> io::Result<FileOf<E>> {
    let disk = shared.volume.disk_for_commits();
    let file = disk.open(&shared.dir.join(durable_end::FILE_NAME), OpenMode::Write).await?;
    if file.length().await? < 2 * SLOT_BYTES {
        file.write_zeros(0, 2 * SLOT_BYTES).await?;
    } else if shared.state.borrow().tasks.checkpointer.is_file_synced() {
        return Ok(file);
    }
    // One that was found may lie in a cache that a killed process filled.
    file.sync().await?;
    disk.sync_dir(&shared.dir).await?;
    shared.state.borrow_mut().tasks.checkpointer.mark_file_synced();
    Ok(file)
}
