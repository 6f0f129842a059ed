//! Reuses the file of a deleted segment for a new segment of the same log, which saves
//! zero-filling, the journal and the fsync of each file.
//!
//! A file is available during `file.delete.delay.ms`, for which it would be kept anyway. A busy log
//! keeps it longer, because retention checks are further apart than that by default.
//!
//! Invariant: the [`RecycleGuard`] is durable before the file gets its new name. It is removed only
//! after sealing or recovery has durably truncated the stale bytes.

use std::{io, rc::Rc, time::Duration};

use crate::{
    batch::Header,
    io::{Disk, DiskFile, Env, OpenMode},
    limits::{
        DIRECT_ALIGNMENT_BYTES, RECYCLED_SEGMENT_MS, SPARE_CHECK_INTERVAL, SPARE_KEPT_DELAYS,
    },
    log::{
        format::{
            names::{DELETED_SUFFIX, LOG_SUFFIX, RECYCLE_GUARD_SUFFIX, file_name},
            recycle_guard::RecycleGuard,
        },
        state::{FileOf, Shared, State, segment::Segment, tasks::recycler::Spare},
    },
    types::Offset,
};

/// Takes note of a segment that has left the log.
pub(crate) fn offer<E: Env>(state: &mut State<E>, segment: &Segment<FileOf<E>>) {
    let (base, size, max_timestamp_ms) = (segment.base, segment.size, segment.max_timestamp_ms());
    assert!(segment.end <= state.offsets.log_start(), "none of its records is served");
    let bytes = size - size % DIRECT_ALIGNMENT_BYTES as u64;
    // The largest timestamp of a compacted one leaves emptied batches out.
    if bytes > 0 && base >= state.dense_from && state.settings.file_delete_delay_ms > 0 {
        state.tasks.recycler.offer(Spare { base, bytes, max_timestamp_ms });
    }
}

/// Waits for the `delay` of the removed segment at `base`, and then for as long as the log is
/// likely to reuse its file and the disk has space.
pub(crate) async fn keep<E: Env>(shared: &Shared<E>, base: Offset, delay: Duration) {
    let (since_ns, since_position) = (shared.env.monotonic_ns(), shared.state.borrow().tail.end());
    let is_wanted = || {
        let state = shared.state.borrow();
        let waited = Duration::from_nanos(shared.env.monotonic_ns() - since_ns);
        let appended_bytes = state.tail.end().saturating_sub(since_position);
        can_recycle(shared, &state) && will_be_reused(&state, base, appended_bytes, waited)
    };
    shared.env.sleep(delay).await;
    while is_wanted() && shared.volume.has_space_for_spares(&shared.dir).await {
        shared.env.sleep(delay.min(SPARE_CHECK_INTERVAL)).await;
    }
}

/// Whether a log reaches the spare at `base` in time, if it goes on as it has while that `waited`.
fn will_be_reused<E: Env>(
    state: &State<E>,
    base: Offset,
    appended_bytes: u64,
    waited: Duration,
) -> bool {
    let Some((spare, earlier)) = state.tasks.recycler.find(base) else { return false };
    let active = state.segments.back().expect("a log has a segment");
    let appends = |bytes: u64, within_ms: i64| {
        appended_bytes as f64 * within_ms as f64 > bytes as f64 * waited.as_secs_f64() * 1e3
    };
    let (segment_bytes, delay_ms) =
        (state.settings.segment_bytes, state.settings.file_delete_delay_ms);
    let ahead_bytes = earlier as u64 * segment_bytes + segment_bytes.saturating_sub(active.size);
    let limit_ms = delay_ms.saturating_mul(SPARE_KEPT_DELAYS).min(RECYCLED_SEGMENT_MS);
    state.status.is_open()
        && spare.max_timestamp_ms < active.max_timestamp_ms()
        && appends(segment_bytes, RECYCLED_SEGMENT_MS / 2)
        && appends(appended_bytes + ahead_bytes, limit_ms)
}

/// A transactional batch would end a guarded segment early.
fn can_recycle<E: Env>(shared: &Shared<E>, state: &State<E>) -> bool {
    !state.producers.transactions().is_used() && shared.disk().has_cheap_overwrites()
}

/// Once this completes, what is left of the removed segment at `base` is the caller's to unlink.
pub(crate) async fn withdraw<E: Env>(shared: &Shared<E>, base: Offset) {
    shared.state.borrow_mut().tasks.recycler.withdraw(base);
    shared
        .changed
        .wait_for(|| (!shared.state.borrow().tasks.recycler.is_renaming()).then_some(()))
        .await;
}

/// The recycle guard of the segment that `first` is about to begin, if there is a file for it.
pub(crate) fn guard_for<E: Env>(
    shared: &Shared<E>,
    state: &mut State<E>,
    first: &Header,
    now_ms: i64,
) -> Option<RecycleGuard> {
    let is_fast = now_ms.saturating_sub(state.active().begun_ms()) < RECYCLED_SEGMENT_MS / 2;
    let pays = is_fast && can_recycle(shared, state);
    let newest_stale_ms = state.tasks.recycler.oldest()?.max_timestamp_ms;
    let guard = RecycleGuard { newest_stale_ms, leader_epoch: first.partition_leader_epoch };
    (pays && guard.admits(first)).then_some(guard)
}

/// Whether a segment is to be ended, so that the deleted records behind its end go.
pub(crate) fn has_lingered<F>(segment: &Segment<F>, now_ms: i64) -> bool {
    segment.guard.is_some() && now_ms.saturating_sub(segment.begun_ms()) > RECYCLED_SEGMENT_MS
}

/// Gives the segment at `base`, which has no file, a spare one. Returns whether there was one.
pub(crate) async fn reuse<E: Env>(shared: &Shared<E>, base: Offset) -> io::Result<bool> {
    let Some((spare, guard)) = take(&mut shared.state.borrow_mut(), base) else { return Ok(false) };
    let renamed = rename(shared, spare, guard, base).await;
    let mut state = shared.state.borrow_mut();
    state.tasks.recycler.finish_rename();
    shared.changed.notify();
    let Some((file, segment)) = renamed?.zip(state.segment(base)) else { return Ok(false) };
    assert!(segment.preallocated == 0 && segment.file.is_none(), "nothing of it has been written");
    (segment.file, segment.preallocated) = (Some(Rc::new(file)), spare.bytes);
    shared.disk().metering().writes().recycled_segments.add(1);
    Ok(true)
}

fn take<E: Env>(state: &mut State<E>, base: Offset) -> Option<(Spare, RecycleGuard)> {
    let guard = state.segment(base)?.guard?;
    // A cleaning or a copy may still read it.
    let is_unread = !state.tasks.cleaner.is_running() && !state.tasks.cleaner.is_held();
    let spare = state.tasks.recycler.take_if(|spare| {
        let is_renamed = state.tasks.retention.removing() != Some(spare.base);
        is_unread && is_renamed && spare.max_timestamp_ms <= guard.newest_stale_ms
    })?;
    assert!(spare.base < base, "old offsets lie below the new ones");
    Some((spare, guard))
}

async fn rename<E: Env>(
    shared: &Shared<E>,
    spare: Spare,
    guard: RecycleGuard,
    base: Offset,
) -> io::Result<Option<FileOf<E>>> {
    let (disk, dir) = (shared.volume.disk_for_commits(), &shared.dir);
    let old = dir.join(file_name(spare.base, LOG_SUFFIX) + DELETED_SUFFIX);
    // An operator may have removed or emptied the file to free space, or a backup may share its
    // blocks.
    let Ok(file) = disk.open(&old, OpenMode::WriteExisting).await else { return Ok(None) };
    if file.length().await? < spare.bytes || !file.is_overwritable().await {
        return Ok(None);
    }
    disk.write_file(&dir.join(file_name(base, RECYCLE_GUARD_SUFFIX)), &guard.encode()).await?;
    match disk.rename(&old, &dir.join(file_name(base, LOG_SUFFIX))).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        renamed => renamed?,
    }
    disk.sync_dir(dir).await?;
    Ok(Some(file))
}
