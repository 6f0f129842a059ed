//! The recovery point of a growing segment: all that a start would learn by reading it up to some
//! place, so that it reads only what came since. docs/format.md has the bytes.
//!
//! Invariant: a point vouches for durable bytes only. It goes with the seal, and at a start that
//! does not use it. Failure: without a point, or with a damaged one, the whole segment is read.

use std::{io, rc::Rc};

use super::{flush, seal};
use crate::{
    io::{Disk, Env},
    limits::{RECOVERY_POINT_BYTES, RECOVERY_POINT_MIN_BYTES, RECOVERY_POINT_MS},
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

/// Whether a start would have enough to read for a new point to pay.
pub(crate) fn is_due<E: Env>(state: &State<E>, is_idle: bool) -> bool {
    let active = state.segments.back().expect("a log has a segment");
    let last_append_ms = state.tasks.periodic_check.last_append_ms();
    let is_old = last_append_ms.saturating_sub(active.recovery_point_ms()) >= RECOVERY_POINT_MS;
    let due_bytes = if is_idle || is_old { RECOVERY_POINT_MIN_BYTES } else { RECOVERY_POINT_BYTES };
    !state.status.has_ended()
        && !state.tasks.out_of_space.is_active()
        && active.bytes_since_recovery_point() >= due_bytes
}

/// Writes the point of the log's end, once that is durable; none while a seal is to come.
pub(crate) async fn write<E: Env>(shared: &Rc<Shared<E>>) -> io::Result<()> {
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
    if !may_begin(state) || state.status.has_ended() || state.active().size == 0 {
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

/// Whether a point may begin. Behind all seals: it waits for its bytes, and those may wait for
/// seals ([`seal::caught_up`]), which would wait for the point.
pub(crate) fn may_begin<E: Env>(state: &State<E>) -> bool {
    let mut complete = state.segments.iter().rev().skip(1);
    !state.tasks.sealer.is_busy() && complete.all(|segment| segment.is_sealed())
}

async fn write_when_durable<E: Env>(
    shared: &Rc<Shared<E>>,
    point: RecoveryPoint,
) -> io::Result<()> {
    let SealRecord { base, end, .. } = point.record;
    if !reaches(shared, |state| state.writer.end() >= end).await {
        return Ok(());
    }
    if shared.state.borrow().offsets.durable_end() < end {
        flush::request(shared);
    }
    if !reaches(shared, |state| state.offsets.durable_end() >= end).await {
        return Ok(());
    }
    seal::write_epochs(shared).await?;
    let bytes = shared.env.run_long(move || point.encode()).await;
    shared.disk().write_file(&shared.dir.join(file_name(base, RECOVERY_POINT_SUFFIX)), &bytes).await
}

/// Waits until the log is `there`; `false` where it fails or runs out of room before.
async fn reaches<E: Env>(shared: &Shared<E>, there: impl Fn(&State<E>) -> bool) -> bool {
    let outcome = || match shared.failure() {
        Some(_) => Some(false),
        None => there(&shared.state.borrow()).then_some(true),
    };
    shared.changed.wait_for(outcome).await
}
