//! Seals a rolled segment: trims its file, writes its indexes and writes the seal record, so that
//! recovery need not scan it. A clean shutdown also seals the active segment, which is reopened at
//! startup.
//!
//! The order is: batches durable, file length synced, the leader epochs with the producer snapshot
//! and the indexes, seal record. The record thus vouches for all the others. It is valid only while
//! the file has exactly the recorded length, and preallocation changes that length durably before
//! any further append.

use std::{io, rc::Rc};

use super::{checkpoint, displaced};
use crate::{
    error::Error,
    io::{Disk, DiskFile, Env, OpenMode},
    limits::{PRODUCERS_ENCODED_IN_PLACE, UNSEALED_SEGMENTS_MAX},
    log::{
        format::{
            files::ignore_missing,
            index::Indexes,
            leader_epochs,
            names::{
                LOG_SUFFIX, PRODUCERS_SUFFIX, RECOVERY_POINT_SUFFIX, RECYCLE_GUARD_SUFFIX,
                file_name,
            },
            seal_record::{self, SealRecord},
            snapshot,
        },
        producers::Producers,
        state::{
            FileOf, Shared, State,
            volume::{
                housekeeping::{Priority, Turn},
                reclaim::ReclaimPermit,
            },
        },
    },
    types::Offset,
};

/// Seals complete segments in the background, if there are any.
pub(crate) fn start<E: Env>(shared: &Rc<Shared<E>>) {
    {
        let mut state = shared.state.borrow_mut();
        let active = state.active().base;
        let sealed_below = state.first_unsealed().map_or(active, |segment| segment.base);
        state.tasks.sealer.set_sealed_below(sealed_below);
        let waits = state.tasks.sealer.is_busy()
            || state.tasks.sealer.is_backing_off()
            || state.status.has_failed();
        if waits || next_complete(&state).is_none() {
            return;
        }
        state.tasks.sealer.begin_sealing();
    }
    let shared = shared.clone();
    let env = shared.env.clone();
    env.spawn_background(async move {
        let result = seal_complete(&shared).await;
        shared.state.borrow_mut().tasks.sealer.end_sealing();
        match result {
            Ok(()) => {}
            Err(error) if Error::is_out_of_resources(&error) => retry_later(&shared),
            Err(error) => shared.fail_io("seal a segment", &error),
        }
        shared.changed.notify();
    });
}

/// Retries a seal that ran out of space or descriptors. The segment counts as unsealed meanwhile.
fn retry_later<E: Env>(shared: &Rc<Shared<E>>) {
    let pause = shared.state.borrow_mut().tasks.sealer.back_off();
    let shared = shared.clone();
    let env = shared.env.clone();
    env.spawn_background(async move {
        shared.env.sleep(pause).await;
        // A shutdown that has begun seals the last segment itself, and waits for no other.
        if shared.state.borrow().status.is_open() {
            shared.state.borrow_mut().tasks.sealer.resume();
            start(&shared);
        }
    });
}

async fn seal_complete<E: Env>(shared: &Rc<Shared<E>>) -> io::Result<()> {
    loop {
        let next = next_complete(&shared.state.borrow());
        let Some(base) = next else { return Ok(()) };
        displaced::check_until_closed(shared).await;
        if shared.state.borrow().status.has_failed() {
            return Ok(());
        }
        let _turn = seal(shared, base).await?;
        shared.state.borrow_mut().tasks.sealer.set_sealed_below(base);
        shared.changed.notify();
        checkpoint::write(shared).await?;
    }
}

/// Completes when few enough segments before the one at `base` wait for their seal, or when waiting
/// would not make them fewer.
pub(crate) async fn caught_up<E: Env>(shared: &Shared<E>, base: Offset) {
    let has_caught_up = || {
        let state = shared.state.borrow();
        let at = state.segments.partition_point(|segment| segment.base < base);
        let oldest = at.checked_sub(UNSEALED_SEGMENTS_MAX + 1);
        let lags = oldest.is_some_and(|oldest| !state.segments[oldest].is_sealed());
        (!lags || !state.tasks.sealer.is_busy()).then_some(())
    };
    shared.changed.wait_for(has_caught_up).await;
}

/// Whether a complete segment waits for its seal.
pub(crate) fn is_due<E: Env>(state: &State<E>) -> bool {
    next_complete(state).is_some()
}

/// The oldest segment that takes no more appends, is durable and not sealed.
fn next_complete<E: Env>(state: &State<E>) -> Option<Offset> {
    if state.status.has_failed() || state.status.is_corrupt() {
        return None;
    }
    let oldest = state.first_unsealed()?;
    (oldest.end <= state.offsets.durable_end()).then_some(oldest.base)
}

/// What sealing writes.
struct Work<F> {
    file: Option<Rc<F>>,
    indexes: Indexes,
    producers: Option<Producers>,
    record: SealRecord,
    older_snapshot: Option<Offset>,
}

/// A seal waits for its turn, unless the log closes, needs space or rolls faster than it seals.
fn priority<E: Env>(shared: &Shared<E>, state: &State<E>, base: Offset) -> Option<Priority> {
    let is_behind = state.segments.iter().rev().nth(1).is_some_and(|rolled| rolled.base > base);
    let is_urgent = is_behind || state.status.has_ended() || shared.volume.is_out_of_space();
    (!is_urgent).then_some(Priority::Normal)
}

/// Seals the segment at `base`, all of whose bytes are durable. Returns its turn, if it took one.
pub(crate) async fn seal<E: Env>(
    shared: &Shared<E>,
    base: Offset,
) -> io::Result<Option<Turn<'_, E>>> {
    shared
        .changed
        .wait_for(|| (!shared.state.borrow().tasks.preallocator.is_extending(base)).then_some(()))
        .await;
    let Some(work) = begin(&mut shared.state.borrow_mut(), base) else { return Ok(None) };
    let (disk, record) = (shared.disk(), &work.record);
    let path = |offset, suffix| shared.dir.join(file_name(offset, suffix));
    let file = match work.file {
        Some(file) => file,
        // Found complete at the start.
        None => Rc::new(disk.open(&path(base, LOG_SUFFIX), OpenMode::WriteExisting).await?),
    };
    shrink(shared, &file, record.size).await?;
    let turn = Turn::take(shared, |state| priority(shared, state, base)).await;
    if shared.state.borrow().status.is_deleted() {
        return Ok(turn);
    }
    file.set_length(record.size).await?;
    file.sync().await?;
    // Durable with the first of the files below, and so before the record.
    ignore_missing(disk.remove_file(&path(base, RECYCLE_GUARD_SUFFIX)).await)?;
    // The active segment loses its seal with the next append or truncation, so it keeps its point.
    let is_rolled = shared.state.borrow_mut().active().base != base;
    if is_rolled {
        ignore_missing(disk.remove_file(&path(base, RECOVERY_POINT_SUFFIX)).await)?;
    }
    let (epochs, mut others) = (shared.state.borrow().epochs.unsaved_text(), Vec::new());
    others.extend(epochs.clone().map(|text| (leader_epochs::FILE_NAME.to_owned(), text.into())));
    if let Some(producers) = work.producers {
        let bytes = snapshot_of(&shared.env, producers, record.end).await;
        others.push((file_name(record.end, PRODUCERS_SUFFIX), bytes));
    }
    seal_record::write_files_with(disk, &shared.dir, "", &work.indexes, record, others).await?;
    epochs.inspect(|text| shared.state.borrow_mut().epochs.saved(text));
    finish(shared, base, *record);
    if let Some(older) = work.older_snapshot {
        let _may_be_gone = disk.remove_file(&path(older, PRODUCERS_SUFFIX)).await;
    }
    Ok(turn)
}

/// Frees most of what lies behind a segment's `size_bytes`: space that was preallocated, or a
/// recycled file's.
async fn shrink<E: Env>(shared: &Shared<E>, file: &FileOf<E>, size_bytes: u64) -> io::Result<()> {
    // A task that closes the log waits for this, so the throttle is lifted then.
    let has_ended = || shared.state.borrow().status.has_ended();
    let mut permit = ReclaimPermit::without_queueing(&shared.volume).hurried_when(&has_ended);
    permit.shrink(file, size_bytes, || true).await.map(drop)
}

/// Brings the file of the leader epochs up to date.
pub(crate) async fn write_epochs<E: Env>(shared: &Shared<E>) -> io::Result<()> {
    let Some(text) = shared.state.borrow().epochs.unsaved_text() else { return Ok(()) };
    shared.disk().write_file(&shared.dir.join(leader_epochs::FILE_NAME), text.as_bytes()).await?;
    shared.state.borrow_mut().epochs.saved(&text);
    Ok(())
}

/// The bytes of a snapshot of `producers` at `end`.
async fn snapshot_of<E: Env>(env: &E, producers: Producers, end: Offset) -> Vec<u8> {
    if producers.snapshot_entries() <= PRODUCERS_ENCODED_IN_PLACE {
        return snapshot::encode(&producers, end);
    }
    env.run_long(move || snapshot::encode(&producers, end)).await
}

fn begin<E: Env>(state: &mut State<E>, base: Offset) -> Option<Work<FileOf<E>>> {
    assert!(!state.status.is_corrupt(), "a corrupt log is not written to");
    let at = state.segments.partition_point(|segment| segment.base < base);
    // A replica may still be truncated to its high watermark, and then needs a snapshot before it.
    let before = at.checked_sub(1).filter(|_| base <= state.offsets.high_watermark());
    let older_snapshot = before.map(|before| state.segments[before].base);
    let durable_end = state.offsets.durable_end();
    let segment = state.segment(base)?;
    assert!(segment.end <= durable_end, "only durable bytes are vouched for");
    let producers = segment.begin_sealing();
    let indexes = segment.indexes().clone();
    let record = segment.describe(&indexes);
    let file = segment.file.clone();
    Some(Work { file, indexes, producers, record, older_snapshot })
}

fn finish<E: Env>(shared: &Shared<E>, base: Offset, record: SealRecord) {
    let mut state = shared.state.borrow_mut();
    if let Some(segment) = state.segment(base) {
        segment.finish_sealing(record);
    }
    state.tasks.sealer.reset_backoff();
}
