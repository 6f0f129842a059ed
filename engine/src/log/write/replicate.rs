//! Appends the batches of a follower, which keep the offsets and leader epochs of the leader.
//!
//! A follower remembers producers but never judges their sequence numbers, because each node
//! forgets producers at a different time. Invariant: a refused append changes nothing.

use std::rc::Rc;

use super::{
    append::{self, AppendError, Source},
    checkpoint, displaced, flush,
    roll::{self, Roll},
};
use crate::{
    batch::Header,
    error::{Error, Kind, Result},
    io::{Env, buf::Chain},
    limits::OFFSETS,
    log::{
        format::scan::DenseFrom,
        state::{Shared, State},
    },
    types::Offset,
};

/// Appends one batch of the leader's log. Its checksum was verified on the way here.
pub(crate) fn append<E: Env>(
    shared: &Rc<Shared<E>>,
    header: &Header,
    payload: &Chain,
    now_ms: i64,
) -> std::result::Result<(), AppendError> {
    append_from(shared, header, payload, Source::Leader, now_ms)
}

fn append_from<E: Env>(
    shared: &Rc<Shared<E>>,
    header: &Header,
    payload: &Chain,
    source: Source,
    now_ms: i64,
) -> std::result::Result<(), AppendError> {
    if let Some(error) = shared.failure() {
        return Err(AppendError::Failed(error));
    }
    displaced::check_idle(shared, now_ms).map_err(AppendError::Failed)?;
    if admit(shared, &shared.state.borrow(), header, now_ms)? == Admission::AfterFlush {
        flush::request(shared);
        return Err(AppendError::Busy);
    }
    let reserve =
        || append::reserve(shared, &mut shared.state.borrow_mut(), header, source, now_ms);
    reserve().or_else(|_| {
        append::free_memory(shared, header.size_bytes());
        reserve()
    })?;
    append::store(&mut shared.state.borrow_mut(), header, payload, now_ms);
    append::wake(shared, header.size_bytes());
    Ok(())
}

/// Appends a batch of another cluster on a leader. Unlike a follower, a leader refuses a batch if
/// the disk is full or the log has too many transactions.
pub(crate) fn append_mirrored<E: Env>(
    shared: &Rc<Shared<E>>,
    header: &Header,
    payload: &Chain,
    now_ms: i64,
) -> std::result::Result<(), AppendError> {
    let state = shared.state.borrow();
    if let Some(error) = state.tasks.out_of_space.error() {
        return Err(AppendError::Failed(error.clone()));
    }
    if state.producers.exceeds_transactions(header) {
        return Err(AppendError::TooManyTransactions);
    }
    drop(state);
    append_from(shared, header, payload, Source::Client, now_ms)
}

#[derive(PartialEq, Eq)]
enum Admission {
    Now,
    AfterFlush,
}

fn admit<E: Env>(
    shared: &Shared<E>,
    state: &State<E>,
    header: &Header,
    now_ms: i64,
) -> std::result::Result<Admission, AppendError> {
    if let Some(error) = state.status.refusal() {
        return Err(AppendError::Failed(error.clone()));
    }
    let end = state.offsets.log_end();
    let latest_epoch = state.epochs.entries().latest();
    let continues = header.is_plausible()
        && DenseFrom(state.dense_from).continues(end, header.base_offset)
        && OFFSETS.contains(&header.last_offset().0.saturating_add(1))
        && header.last_offset().distance_from(end) <= i64::from(i32::MAX)
        && latest_epoch.is_none_or(|latest| header.partition_leader_epoch >= latest);
    if !continues {
        let text = format!(
            "the leader's batch at offset {} does not continue this log, which ends at {end}",
            header.base_offset
        );
        return Err(AppendError::Failed(Error::new(Kind::Invalid, text)));
    }
    let must_wait =
        roll::needs_flush(state) && roll::check(shared, state, header, now_ms) == Roll::Now;
    Ok(if must_wait { Admission::AfterFlush } else { Admission::Now })
}

/// Makes gaps below `end` legal, durably, before the follower copies a compacted part of the log.
pub(crate) async fn allow_gaps<E: Env>(shared: &Rc<Shared<E>>, end: Offset) -> Result<()> {
    {
        let mut state = shared.state.borrow_mut();
        if let Some(error) = state.status.refusal() {
            return Err(error.clone());
        }
        state.dense_from = state.dense_from.max(end);
    }
    let written = checkpoint::write_both(shared).await;
    written.map_err(|error| Error::from_io(&shared.dir.display().to_string(), &error))
}
