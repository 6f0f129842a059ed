//! Appends a batch: checks the producer's sequence number, assigns offsets, rolls the segment if
//! that is due, and copies the payload into the tail.
//!
//! This is synchronous and does no I/O. It ends by waking the journal or the writer. Invariant: a
//! refused append changes nothing.

use std::rc::Rc;

use super::{
    displaced, journal, next_file, periodic_check, producer_expiry, recycle,
    roll::{self, Roll},
    writer,
};
use crate::{
    batch::{EndMarker, Header, TimestampType},
    error::Error,
    io::{Env, buf::Chain},
    limits::{
        OVERDRAFT_BATCH_SHARE, OVERDRAFT_TAIL_SHARE, QUIET_LOG_UNWRITTEN_BYTES, TAIL_BUDGET_SHARE,
        TAIL_CHUNK_MAX_BYTES, TINY_BATCH_BYTES, UNWRITTEN_PER_LOG_BYTES,
    },
    log::{
        producers::SequenceCheck,
        state::{Shared, State},
    },
    types::{LeaderEpoch, Offset},
};

/// An accepted append. Acknowledge it once `ack_end` has passed `last_offset`, a duplicate too: the
/// original may not be durable yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    /// Offset of the batch's first record.
    pub base_offset: Offset,
    /// Offset of its last record.
    pub last_offset: Offset,
    /// Time of append where the topic stamps it so, else -1.
    pub log_append_time_ms: i64,
    /// Start of the log at this moment.
    pub log_start: Offset,
    /// The batch was here before; nothing was appended.
    pub duplicate: bool,
}

/// Why a batch was not appended; nothing has changed.
#[derive(Clone, Debug)]
pub enum AppendError {
    /// No buffers, or too many bytes of this log wait for the device. Try again after the next
    /// advance of any log on the shard: the buffers may be in others' hands.
    Busy,
    /// The sequence number leaves a gap or is older than what is remembered (Kafka error 45).
    OutOfOrderSequence {
        /// The sequence number that would be taken.
        expected: i32,
    },
    /// The producer's epoch is older than the one known (Kafka error 47).
    InvalidProducerEpoch {
        /// The epoch in force.
        current: i16,
    },
    /// The batch is not transactional, and its producer has an open transaction.
    TransactionalRefused,
    /// The batch would begin a transaction, and the log has too many open or aborted ones.
    TooManyTransactions,
    /// The log is failed, read-only, closing or deleted. If the kind is `Full`, it is out of space,
    /// descriptors or memory for new producers, and will resume.
    Failed(Error),
}

/// Appends one batch that passed `batch::check`: its header and the bytes behind it.
pub(crate) fn append<E: Env>(
    shared: &Rc<Shared<E>>,
    header: &Header,
    payload: &Chain,
    epoch: LeaderEpoch,
    now_ms: i64,
) -> Result<Appended, AppendError> {
    if let Some(error) = shared.volume.health().failure() {
        return Err(AppendError::Failed(error));
    }
    displaced::check_idle(shared, now_ms).map_err(AppendError::Failed)?;
    assert!(epoch.0 >= 0, "who appends has a leader epoch");
    let mut header = *header;
    header.partition_leader_epoch = epoch;
    let attempt = try_append(shared, &mut header, payload, now_ms);
    let appended = match attempt {
        Err(AppendError::Busy) => {
            free_memory(shared, header.size_bytes());
            try_append(shared, &mut header, payload, now_ms)?
        }
        other => other?,
    };
    if !appended.duplicate {
        wake(shared, header.size_bytes());
    }
    Ok(appended)
}

/// Frees memory for a batch of `bytes` that the log was too busy for, or starts the writes that
/// will.
pub(super) fn free_memory<E: Env>(shared: &Rc<Shared<E>>, bytes: usize) {
    shared.volume.evict(bytes.max(TAIL_CHUNK_MAX_BYTES));
    writer::kick(shared);
    if !shared.pool.leaves_reserve(bytes) {
        journal::free_memory(&shared.volume);
    }
}

/// Starts the tasks that an append of `bytes` gives work to. The caller must not borrow the state.
#[inline]
pub(super) fn wake<E: Env>(shared: &Rc<Shared<E>>, bytes: usize) {
    let (opened, needs_check, needs_roll) = {
        let mut state = shared.state.borrow_mut();
        let needs_check = state.tasks.periodic_check.try_enqueue();
        (state.tail.take_opened(), needs_check, state.tasks.next_file.take_deferral())
    };
    if let Some(bytes) = opened {
        shared.volume.tail_budget().note(shared, bytes);
        if shared.volume.tail_budget().is_exceeded() {
            journal::free_memory(&shared.volume);
        }
    }
    producer_expiry::note_growth(shared);
    if needs_check {
        periodic_check::enqueue(shared);
    }
    if needs_roll {
        next_file::start(shared);
    }
    shared.disk().metering().writes().appended_bytes.add(bytes as u64);
    shared.flow.count_append(bytes as u64, || shared.env.monotonic_ns());
    journal::route(shared, bytes as u64);
}

fn try_append<E: Env>(
    shared: &Shared<E>,
    header: &mut Header,
    payload: &Chain,
    now_ms: i64,
) -> Result<Appended, AppendError> {
    let mut state = shared.state.borrow_mut();
    let state = &mut *state;
    if let Some(error) = state.status.refusal().or(state.tasks.out_of_space.error()) {
        return Err(AppendError::Failed(error.clone()));
    }
    let expiration_ms = state.settings.producer_id_expiration_ms;
    if state.producers.may_be_evicted_retry(header, now_ms, expiration_ms) {
        return Err(AppendError::Failed(producer_expiry::refuse_retry(shared, header)));
    }
    match state.producers.check_sequence(header) {
        SequenceCheck::New => {}
        SequenceCheck::Duplicate(known) => {
            return Ok(Appended {
                base_offset: known.base_offset,
                last_offset: known.last_offset(),
                log_append_time_ms: append_time(header, known.timestamp_ms),
                log_start: state.offsets.log_start(),
                duplicate: true,
            });
        }
        SequenceCheck::OutOfOrder { expected } => {
            return Err(AppendError::OutOfOrderSequence { expected });
        }
        SequenceCheck::OldEpoch { current } => {
            return Err(AppendError::InvalidProducerEpoch { current });
        }
        SequenceCheck::TransactionOpen => return Err(AppendError::TransactionalRefused),
        SequenceCheck::TooManyTransactions => return Err(AppendError::TooManyTransactions),
    }
    if !shared.volume.producer_budget().admits(state.producers.len())
        && state.producers.is_from_new_client(header)
    {
        let text = "the limit on producer state allows no further producer";
        return Err(AppendError::Failed(Error::at_limit(text)));
    }
    header.base_offset = state.offsets.log_end();
    reserve(shared, state, header, Source::Client, now_ms)?;
    store(state, header, payload, now_ms);
    Ok(Appended {
        base_offset: header.base_offset,
        last_offset: header.last_offset(),
        log_append_time_ms: append_time(header, header.max_timestamp_ms),
        log_start: state.offsets.log_start(),
        duplicate: false,
    })
}

fn append_time(header: &Header, stored_ms: i64) -> i64 {
    match header.timestamp_type() {
        TimestampType::CreateTime => -1,
        TimestampType::LogAppendTime => stored_ms,
    }
}

/// Who has sent a batch.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    Client,
    Leader,
}

/// Reserves memory for the batch and, if it is due, starts the next segment.
pub(super) fn reserve<E: Env>(
    shared: &Shared<E>,
    state: &mut State<E>,
    header: &Header,
    source: Source,
    now_ms: i64,
) -> Result<(), AppendError> {
    let size = header.size_bytes();
    let waiting = state.unwritten_bytes();
    if waiting > 0 && waiting + size as u64 > UNWRITTEN_PER_LOG_BYTES as u64 {
        return Err(AppendError::Busy);
    }
    if size > TINY_BATCH_BYTES && must_leave_buffers(shared, source, waiting + size as u64) {
        return Err(AppendError::Busy);
    }
    let roll = roll::check(shared, state, header, now_ms);
    let overdraft_bytes = overdraft_bytes(shared, size);
    if !state.tail.reserve(&shared.pool, size, overdraft_bytes, roll == Roll::Now, now_ms) {
        return Err(AppendError::Busy);
    }
    match roll {
        Roll::NotDue => {}
        Roll::Deferred => state.tasks.next_file.note_deferral(),
        Roll::Now => {
            let guard = recycle::guard_for(shared, state, header, now_ms);
            roll::roll_segment(state, now_ms);
            state.active().guard = guard;
        }
    }
    Ok(())
}

/// Whether an append must wait, so that a slow disk leaves buffers for readers and compaction. A
/// quiet log, which then has few `unwritten_bytes`, may go on. Replication gets an eighth of the
/// buffers more, so that new requests wait first.
fn must_leave_buffers<E: Env>(shared: &Shared<E>, source: Source, unwritten_bytes: u64) -> bool {
    let budget_bytes = shared.pool.budget_bytes();
    let extra_bytes = if source == Source::Leader { budget_bytes / 8 } else { 0 };
    unwritten_bytes > QUIET_LOG_UNWRITTEN_BYTES
        && shared.volume.tail_budget().is_exceeded()
        && shared.pool.in_use_bytes() > budget_bytes / TAIL_BUDGET_SHARE + extra_bytes
}

/// By how much a batch of `bytes` may exceed the pool's budget while it is copied into the tail.
///
/// A large batch may not fit twice beside the lent receive buffers, and its source is freed only
/// after the copy. If the tails hold little, no write will free memory, so it would wait for ever.
fn overdraft_bytes<E: Env>(shared: &Shared<E>, bytes: usize) -> usize {
    let budget_bytes = shared.pool.budget_bytes();
    let is_large = bytes > budget_bytes / OVERDRAFT_BATCH_SHARE;
    let tails_hold_little =
        || shared.volume.tail_budget().noted_bytes() <= budget_bytes / OVERDRAFT_TAIL_SHARE;
    if is_large && tails_hold_little() { bytes } else { 0 }
}

pub(super) fn store<E: Env>(state: &mut State<E>, header: &Header, payload: &Chain, now_ms: i64) {
    let size = header.size_bytes();
    let is_dense = header.base_offset == state.offsets.log_end();
    assert!(is_dense || header.base_offset <= state.dense_from, "only compaction leaves gaps");
    assert!(header.last_offset() >= header.base_offset, "a batch holds at least one record");
    let bytes = header.encode();
    assert!(size == bytes.len() + payload.len(), "a checked batch is as long as it says");
    let interval = state.settings.index_interval_bytes;
    let segment = state.active();
    segment.add(header, interval);
    segment.age.note_append(now_ms);
    let (segment_end, end) = (segment.end, segment.virtual_end());
    let is_live = header.base_offset >= state.writer.catch_up_end();
    state.producers.at(now_ms, is_live).remember(header);
    if header.is_control()
        && let Some(marker) = EndMarker::parse(header, &payload.to_vec())
    {
        state.producers.remember_marker(header, marker);
    }
    if header.is_transactional() {
        state.offsets.set_first_open(state.producers.transactions().first_open());
    }
    state.epochs.note(header.partition_leader_epoch, header.base_offset);
    state.offsets.append_to(header.next_offset());
    assert!(segment_end == state.offsets.log_end(), "the log ends with its last segment");
    state.tasks.periodic_check.note_append(now_ms);
    state.tail.begin_batch(header.base_offset, now_ms);
    state.tail.append(&bytes, now_ms);
    for slice in payload.slices() {
        state.tail.append(slice, now_ms);
    }
    assert!(end == state.tail.end(), "the segment ends where the tail does");
}
