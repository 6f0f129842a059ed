//! The file of a removed segment serves a new one of the same log, which then needs no zeros.
//!
//! A file is spare for the `file.delete.delay.ms` that it would wait anyway, and no longer.
//! Invariant: a [`Fence`] is durable before the file has its new name, and goes only once
//! the old bytes are cut off durably, by the seal or by a start.

use std::{collections::VecDeque, io, rc::Rc};

use crate::{
    batch::Header,
    io::{Disk, DiskFile, Env, OpenMode},
    limits::{DIRECT_ALIGNMENT_BYTES, RECYCLED_SEGMENT_MS},
    log::{
        format::recycle_guard::Fence,
        state::{
            FileOf, Shared, State,
            segment::{DELETED_SUFFIX, FENCE_SUFFIX, LOG_SUFFIX, Segment, file_name},
        },
    },
    types::Offset,
};

/// The file of a segment that retention has removed.
#[derive(Clone, Copy, Debug)]
struct Spare {
    base: Offset,
    /// Of its whole blocks.
    bytes: u64,
    max_timestamp_ms: i64,
}

/// Those of one log, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Spares {
    waiting: VecDeque<Spare>,
    /// The base of the last one that was taken.
    taken: Option<Offset>,
    is_taking: bool,
}

impl Spares {
    /// Whether the file of the removed segment at `base` may have another's bytes by now.
    pub(crate) fn may_have_reused(&self, base: Offset) -> bool {
        Some(base) <= self.taken
    }
}

/// Takes note of a segment that has left the log.
pub(crate) fn offer<E: Env>(state: &mut State<E>, segment: &Segment<FileOf<E>>) {
    let Segment { base, size, max_timestamp_ms, .. } = *segment;
    assert!(segment.end <= state.marks.log_start(), "none of its records is served");
    let bytes = size - size % DIRECT_ALIGNMENT_BYTES as u64;
    // The largest timestamp of a compacted one leaves emptied batches out.
    if bytes > 0 && base >= state.dense_from && state.settings.file_delete_delay_ms > 0 {
        state.spares.waiting.push_back(Spare { base, bytes, max_timestamp_ms });
    }
}

/// Once this completes, what is left of the removed segment at `base` is the caller's to unlink.
pub(crate) async fn withdraw<E: Env>(shared: &Shared<E>, base: Offset) {
    shared.state.borrow_mut().spares.waiting.retain(|spare| spare.base != base);
    shared.changed.wait_for(|| (!shared.state.borrow().spares.is_taking).then_some(())).await;
}

/// The fence of the segment that `first` is about to begin, if there is a file for it.
pub(crate) fn fence_for<E: Env>(
    shared: &Shared<E>,
    state: &mut State<E>,
    first: &Header,
    now_ms: i64,
) -> Option<Fence> {
    let is_fast = now_ms.saturating_sub(state.active().begun_ms) < RECYCLED_SEGMENT_MS / 2;
    let pays = is_fast && shared.disk().has_cheap_overwrites();
    let newest_stale_ms = state.spares.waiting.front()?.max_timestamp_ms;
    let fence = Fence { newest_stale_ms, leader_epoch: first.partition_leader_epoch };
    (pays && fence.admits(first)).then_some(fence)
}

/// Whether a segment is to be ended, so that the deleted records behind its end go.
pub(crate) fn has_lingered<F>(segment: &Segment<F>, now_ms: i64) -> bool {
    segment.fence.is_some() && now_ms.saturating_sub(segment.begun_ms) > RECYCLED_SEGMENT_MS
}

/// Gives the segment at `base`, which has no file, a spare one. Returns whether there was one.
pub(crate) async fn reuse<E: Env>(shared: &Shared<E>, base: Offset) -> io::Result<bool> {
    let Some((spare, fence)) = take(&mut shared.state.borrow_mut(), base) else { return Ok(false) };
    let renamed = rename(shared, spare, fence, base).await;
    let mut state = shared.state.borrow_mut();
    state.spares.is_taking = false;
    shared.changed.notify();
    let Some((file, segment)) = renamed?.zip(state.segment(base)) else { return Ok(false) };
    assert!(segment.prepared == 0 && segment.file.is_none(), "nothing of it has been written");
    (segment.file, segment.prepared) = (Some(Rc::new(file)), spare.bytes);
    Ok(true)
}

fn take<E: Env>(state: &mut State<E>, base: Offset) -> Option<(Spare, Fence)> {
    let fence = state.segment(base)?.fence?;
    // A cleaning or a copy may still read it.
    let is_unread = !state.cleaner.running && state.cleaner.holds == 0;
    let spare = state.spares.waiting.pop_front_if(|spare| {
        let is_renamed = state.removing != Some(spare.base);
        is_unread && is_renamed && spare.max_timestamp_ms <= fence.newest_stale_ms
    })?;
    assert!(state.spares.taken < Some(spare.base), "the oldest goes first");
    assert!(spare.base < base, "old offsets lie below the new ones");
    (state.spares.taken, state.spares.is_taking) = (Some(spare.base), true);
    Some((spare, fence))
}

async fn rename<E: Env>(
    shared: &Shared<E>,
    spare: Spare,
    fence: Fence,
    base: Offset,
) -> io::Result<Option<FileOf<E>>> {
    let (disk, dir) = (shared.disk(), &shared.dir);
    let old = dir.join(file_name(spare.base, LOG_SUFFIX) + DELETED_SUFFIX);
    // An operator may have removed or emptied it, to make room, or may keep a backup in its blocks.
    let Ok(file) = disk.open(&old, OpenMode::WriteExisting).await else { return Ok(None) };
    if file.length().await? < spare.bytes || !file.is_overwritable().await {
        return Ok(None);
    }
    disk.write_file(&dir.join(file_name(base, FENCE_SUFFIX)), &fence.encode()).await?;
    match disk.rename(&old, &dir.join(file_name(base, LOG_SUFFIX))).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        renamed => renamed?,
    }
    disk.sync_dir(dir).await?;
    Ok(Some(file))
}
