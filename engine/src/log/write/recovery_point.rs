//! Writes recovery points of the active segment, so that recovery scans only what came after the
//! last one.
//!
//! Invariant: a recovery point covers only durable bytes. Sealing a rolled segment removes it, and
//! so does opening a log that it does not fit. If it is missing or corrupt, recovery scans the
//! whole segment.

use std::{io, rc::Rc};

use super::{flush, seal};
use crate::{
    io::{Disk, Env},
    limits::{
        RECOVERY_POINT_BYTES, RECOVERY_POINT_BYTES_PER_ENTRY, RECOVERY_POINT_MIN_BYTES,
        RECOVERY_POINT_MS,
    },
    log::{
        format::{
            index::Indexes,
            names::{RECOVERY_POINT_SUFFIX, file_name},
            point_record::RecoveryPoint,
            seal_record::SealRecord,
        },
        state::{Shared, State},
    },
};

/// Whether recovery would have enough to scan for a new recovery point to be worth writing.
pub(crate) fn is_due<E: Env>(state: &State<E>, is_idle: bool) -> bool {
    let active = state.segments.back().expect("a log has a segment");
    let last_append_ms = state.tasks.periodic_check.last_append_ms();
    let is_old = last_append_ms.saturating_sub(active.recovery_point_ms()) >= RECOVERY_POINT_MS;
    // An idle replica's uncommitted records are likely to be truncated, which needs the old point.
    let is_settled = is_idle && state.offsets.high_watermark() == state.offsets.log_end();
    let due_bytes =
        if is_settled || is_old { RECOVERY_POINT_MIN_BYTES } else { RECOVERY_POINT_BYTES };
    let entries = state.producers.snapshot_entries() as u64;
    let due_bytes = due_bytes.max(entries * RECOVERY_POINT_BYTES_PER_ENTRY);
    !state.status.has_ended()
        && !state.tasks.out_of_space.is_active()
        && active.bytes_since_recovery_point() >= due_bytes
}

/// Writes the point of the log's end, once that is durable; none while a seal is to come.
pub(crate) async fn write<E: Env>(shared: &Rc<Shared<E>>) -> io::Result<()> {
    if shared.state.borrow().status.has_ended() {
        return Ok(());
    }
    write_at_close(shared).await
}

/// As [`write()`], also for a log that has ended. Only the task that closes it may call this then.
pub(super) async fn write_at_close<E: Env>(shared: &Rc<Shared<E>>) -> io::Result<()> {
    let Some(point) = begin(&mut shared.state.borrow_mut(), shared.env.wall_ms()) else {
        return Ok(());
    };
    let written = write_when_durable(shared, point).await;
    shared.state.borrow_mut().tasks.sealer.end_recovery_point();
    seal::start(shared);
    shared.changed.notify();
    written
}

fn begin<E: Env>(state: &mut State<E>, now_ms: i64) -> Option<RecoveryPoint> {
    if !may_begin(state) || state.active().size == 0 {
        return None;
    }
    assert!(!state.status.is_corrupt(), "a corrupt log is not written to");
    state.tasks.sealer.begin_recovery_point();
    let producers = state.producers.clone();
    let active = state.active();
    active.begin_recovery_point(now_ms);
    // The indexes are encoded off the shard's core.
    let record = active.describe(&Indexes::default());
    Some(RecoveryPoint { record, indexes: active.indexes().clone(), producers })
}

/// Whether a recovery point may begin: only after all rolled segments are sealed. It waits for its
/// bytes to be written, the writer may wait for seals ([`seal::caught_up`]), and those would wait
/// for the recovery point.
pub(crate) fn may_begin<E: Env>(state: &State<E>) -> bool {
    !state.tasks.sealer.is_busy() && state.first_unsealed().is_none()
}

async fn write_when_durable<E: Env>(
    shared: &Rc<Shared<E>>,
    point: RecoveryPoint,
) -> io::Result<()> {
    let SealRecord { base, end, .. } = point.record;
    if !flush::up_to(shared, end).await {
        return Ok(());
    }
    seal::write_epochs(shared).await?;
    let bytes = shared.env.run_long(move || point.encode()).await;
    shared.disk().write_file(&shared.dir.join(file_name(base, RECOVERY_POINT_SUFFIX)), &bytes).await
}
