//! Look-ups by timestamp (`ListOffsets`), exact to the record.
//!
//! Timestamps need not ascend, so the time index holds running maxima. A search finds the first
//! segment whose largest timestamp is late enough, then the last index entry before the timestamp,
//! and reads batch by batch from there.

use std::rc::Rc;

use super::{Read, cold, read, seek};
use crate::{
    batch::{
        CodecError, Header, RecordError, TimestampedOffset, first_at_or_after,
        first_with_max_timestamp, with_valid_records,
    },
    error::{Error, Kind, Result},
    io::{Env, buf::Chain},
    limits::{DECOMPRESSED_BATCH_CAP_BYTES, QUICK_RECORDS_BYTES, TIMESTAMP_READ_BYTES},
    log::state::Shared,
    types::Offset,
};

/// Which record a search wants from a batch.
#[derive(Clone, Copy)]
enum Wanted {
    /// The first one with at least this timestamp.
    AtOrAfter(i64),
    /// The first one with the batch's largest timestamp.
    Newest,
}

/// The first record before `up_to` with a timestamp of at least `timestamp_ms`.
pub(crate) async fn offset_for_timestamp<E: Env>(
    shared: &Rc<Shared<E>>,
    timestamp_ms: i64,
    up_to: Offset,
) -> Result<Option<TimestampedOffset>> {
    let mut from = shared.state.borrow().offsets.log_start();
    while let Some(base) = next_late_segment(shared, from, timestamp_ms) {
        if !seek::cache_indexes(shared, base).await? {
            // Retention has taken the segment, or the whole log has been deleted.
            if shared.state.borrow().status.is_deleted() {
                break;
            }
            continue;
        }
        let (near, end) = {
            let mut state = shared.state.borrow_mut();
            let log_start = state.offsets.log_start();
            let Some(segment) = state.segment(base) else { continue };
            let near = segment.indexes().offset_before(base, timestamp_ms);
            (near.max(from).max(log_start), segment.end)
        };
        let hit = search(shared, near, end.min(up_to), Wanted::AtOrAfter(timestamp_ms));
        if let Some(hit) = hit.await? {
            return Ok(Some(hit));
        }
        if end >= up_to {
            break;
        }
        from = end;
    }
    deleted(shared).map_or(Ok(None), Err)
}

/// Why nothing can be looked for: the log was deleted.
fn deleted<E: Env>(shared: &Shared<E>) -> Option<Error> {
    shared.failure().filter(|_| shared.state.borrow().status.is_deleted())
}

/// The error for a search that has reached `offset`, if a truncation has removed that meanwhile.
fn truncated<E: Env>(shared: &Shared<E>, offset: Offset) -> Option<Error> {
    let state = shared.state.borrow();
    let is_closed = !state.status.is_open() && !state.status.is_corrupt();
    (is_closed && offset >= state.offsets.log_end()).then(|| {
        let text = format!("{}: the log was truncated; retry the request", shared.dir.display());
        Error::new(Kind::NotOwner, text)
    })
}

/// The first segment that ends behind `from` and has a record late enough.
fn next_late_segment<E: Env>(
    shared: &Shared<E>,
    from: Offset,
    timestamp_ms: i64,
) -> Option<Offset> {
    let state = shared.state.borrow();
    let mut late = state
        .segments
        .iter()
        .filter(|segment| segment.end > from && segment.max_timestamp_ms() >= timestamp_ms);
    late.next().map(|segment| segment.base)
}

/// The first record with the largest timestamp of the log.
pub(crate) async fn max_timestamp_offset<E: Env>(
    shared: &Rc<Shared<E>>,
) -> Result<Option<TimestampedOffset>> {
    loop {
        let swaps = shared.state.borrow().tasks.cleaner.swaps();
        let Some(last_offset) = newest_batch(shared) else { return Ok(None) };
        let hit = search(shared, last_offset, last_offset.plus(1), Wanted::Newest).await?;
        let is_unwritten = hit.is_none() && last_offset >= shared.state.borrow().writer.end();
        shared.failure().filter(|_| is_unwritten).map_or(Ok(()), Err)?;
        // Compaction may have taken it meanwhile.
        if hit.is_some() || shared.state.borrow().tasks.cleaner.swaps() == swaps {
            return Ok(hit);
        }
    }
}

/// Last offset of the first batch that has the largest timestamp; `None` in a log without records.
fn newest_batch<E: Env>(shared: &Shared<E>) -> Option<Offset> {
    let state = shared.state.borrow();
    let mut newest: Option<(i64, Offset)> = None;
    for segment in state.segments.iter().filter(|segment| segment.size > 0) {
        if newest.is_none_or(|newest| segment.max_timestamp_ms() > newest.0) {
            newest = Some((segment.max_timestamp_ms(), segment.max_timestamp_offset()));
        }
    }
    newest.map(|(_, last_offset)| last_offset)
}

/// Looks for the wanted record in each batch from the one that holds `from` on, up to `up_to`.
async fn search<E: Env>(
    shared: &Rc<Shared<E>>,
    from: Offset,
    up_to: Offset,
    wanted: Wanted,
) -> Result<Option<TimestampedOffset>> {
    let mut from = from;
    loop {
        from = from.max(log_start_of(shared));
        if from >= up_to {
            return Ok(None);
        }
        let chain = match read(shared, from, TIMESTAMP_READ_BYTES, up_to) {
            Read::Ready(chain) => chain,
            Read::Cold(cold) => {
                match cold::read_or_retry(shared, cold.without_read_ahead()).await {
                    // Retention went by: what it left is still to be asked.
                    Err(_) if log_start_of(shared) > from => continue,
                    read => read?,
                }
            }
            Read::Empty | Read::OutOfRange => return truncated(shared, from).map_or(Ok(None), Err),
        };
        if chain.is_empty() {
            return Ok(None);
        }
        let log_start = log_start_of(shared);
        let mut at = 0;
        while let Some(header) = Header::from_chain(&chain, at) {
            let end = at + header.size_bytes();
            let payload = chain.sub(at + crate::batch::HEADER_BYTES..end);
            if let Some(hit) = find(shared, &header, &payload, log_start, wanted).await {
                return Ok(Some(hit));
            }
            from = header.next_offset();
            at = end;
        }
        // Reads from memory wait for nothing.
        shared.env.yield_now().await;
    }
}

fn log_start_of<E: Env>(shared: &Shared<E>) -> Offset {
    shared.state.borrow().offsets.log_start()
}

/// The first record of one batch, at or after `start`, with a timestamp of at least `ms`.
pub(crate) async fn find_at_or_after<E: Env>(
    shared: &Shared<E>,
    header: &Header,
    payload: &Chain,
    start: Offset,
    ms: i64,
) -> Option<TimestampedOffset> {
    find(shared, header, payload, start, Wanted::AtOrAfter(ms)).await
}

/// Looks for the wanted record in one batch. A large batch goes to the thread pool for long work,
/// since it may decompress to [`DECOMPRESSED_BATCH_CAP_BYTES`].
async fn find<E: Env>(
    shared: &Shared<E>,
    header: &Header,
    payload: &Chain,
    log_start: Offset,
    wanted: Wanted,
) -> Option<TimestampedOffset> {
    const OVER_CAP: RecordError = RecordError::Codec(CodecError::OverCap);
    let is_too_early = matches!(wanted, Wanted::AtOrAfter(ms) if header.max_timestamp_ms < ms);
    if is_too_early && header.has_usable_max_timestamp() {
        return None;
    }
    let mut found = Err(OVER_CAP);
    if payload.len() <= QUICK_RECORDS_BYTES {
        found = find_within(header, payload, log_start, wanted, QUICK_RECORDS_BYTES);
    }
    if found == Err(OVER_CAP) {
        let (header, payload) = (*header, payload.clone());
        let cap_bytes = DECOMPRESSED_BATCH_CAP_BYTES;
        let work = move || find_within(&header, &payload, log_start, wanted, cap_bytes);
        found = shared.env.run_long(work).await;
    }
    let offset = header.base_offset.max(log_start);
    let by_header = TimestampedOffset { offset, timestamp_ms: header.max_timestamp_ms };
    found.unwrap_or_else(|error| match wanted {
        Wanted::Newest => Some(by_header),
        // Consumers can read a batch that is too large for the broker, so they must not miss it.
        Wanted::AtOrAfter(ms) => {
            (error == OVER_CAP && by_header.timestamp_ms >= ms).then_some(by_header)
        }
    })
}

fn find_within(
    header: &Header,
    payload: &Chain,
    log_start: Offset,
    wanted: Wanted,
    cap_bytes: usize,
) -> std::result::Result<Option<TimestampedOffset>, RecordError> {
    with_valid_records(header, payload, cap_bytes, |records| match wanted {
        Wanted::AtOrAfter(ms) => first_at_or_after(header, records, ms, log_start),
        Wanted::Newest => first_with_max_timestamp(header, records),
    })
}
