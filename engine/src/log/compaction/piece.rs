//! The CPU work of compaction on a piece, which is a run of whole batches: adding its keys to the
//! offset map, or filtering its records. It does no I/O and runs on the thread pool.
//!
//! Invariant: a batch that cannot be decoded ends the pass and is never dropped or skipped. Each
//! batch's CRC is verified first, because a filtered batch gets a new one.

use std::collections::BTreeSet;

use super::{
    map::{KeyHash, OffsetMap},
    transactions::{Outcomes, is_in_transaction},
};
use crate::{
    batch::{
        Filtered, Header, Marker, Record, Remains, filter, for_each_record, for_each_run, is_intact,
    },
    limits::DECOMPRESSED_BATCH_CAP_BYTES,
    planted::{Bug, is_planted},
    types::Offset,
};

/// Why a piece cannot be cleaned, for the operator.
pub(super) type Refused = String;

/// How far [`learn`] came.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Learned {
    /// All records before it, and behind where learning began, are in the map.
    pub(super) end: Offset,
    /// Why nothing behind that can be learned.
    pub(super) stop: Option<Stop>,
}

/// What ends the learning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    MapIsFull,
    /// A transaction whose end is not known.
    Undecided,
}

/// Ids of the producers of whose transactions a pass has met batches, and not yet the marker.
pub(super) type Unmarked = BTreeSet<i64>;

/// By what records are judged in one pass.
pub(super) struct Rules {
    /// The last offset of each key that has one between the first dirty offset and `end`.
    pub(super) map: OffsetMap,
    pub(super) outcomes: Outcomes,
    /// Records from here on stay as they are.
    pub(super) end: Offset,
    pub(super) now_ms: i64,
    pub(super) delete_retention_ms: i64,
    /// First offsets of the batches that the producers' state names, ascending.
    pub(super) named: Vec<Offset>,
    /// Where a replica's leader epochs end, ascending. The batches on both sides keep their
    /// headers, so that a copy of the log has the same boundaries and keeps them too.
    pub(super) epoch_ends: Vec<Offset>,
}

/// What is left of a piece.
#[derive(Debug, Default)]
pub(super) struct Cleaned {
    pub(super) bytes: Vec<u8>,
    /// Of the batches in `bytes`, in order.
    pub(super) headers: Vec<Header>,
    /// It is not the piece as it was.
    pub(super) changed: bool,
}

/// The next batch of a piece, its CRC checked; `None` at the end.
fn next_batch<'a>(rest: &mut &'a [u8]) -> Result<Option<(Header, &'a [u8])>, Refused> {
    if rest.is_empty() {
        return Ok(None);
    }
    let header = Header::from_prefix(rest).ok_or("a batch header is truncated")?;
    let truncated = || format!("the batch at offset {} is truncated", header.base_offset);
    let (batch, behind) = rest.split_at_checked(header.size_bytes()).ok_or_else(truncated)?;
    if !is_intact(batch) {
        return Err(format!("the batch at offset {} has a wrong checksum", header.base_offset));
    }
    *rest = behind;
    Ok(Some((header, batch)))
}

fn unreadable(header: &Header, error: &impl std::fmt::Display) -> Refused {
    format!("cannot decode the batch at offset {}: {error}", header.base_offset)
}

/// The marker in a batch, if it has one.
fn marker_in(header: &Header, batch: &[u8]) -> Result<Option<Marker>, Refused> {
    let mut marker = None;
    if header.is_control() {
        for_each_record(batch, DECOMPRESSED_BATCH_CAP_BYTES, |_, record| {
            marker = Marker::of(record);
            false
        })
        .map_err(|error| unreadable(header, &error))?;
    }
    Ok(marker)
}

/// Notes where transactions begin and end in a piece, from offset `from` on.
pub(super) fn scan_transactions(
    outcomes: &mut Outcomes,
    mut piece: &[u8],
    from: Offset,
) -> Result<(), Refused> {
    while let Some((header, batch)) = next_batch(&mut piece)? {
        if header.next_offset() > from {
            outcomes.note(&header, marker_in(&header, batch)?);
        }
    }
    Ok(())
}

/// Notes the keys of a piece's records from offset `from` on.
pub(super) fn learn(
    map: &mut OffsetMap,
    outcomes: &Outcomes,
    piece: &[u8],
    from: Offset,
) -> Result<Learned, Refused> {
    let mut rest = piece;
    let mut end = from;
    while let Some((header, batch)) = next_batch(&mut rest)? {
        if header.next_offset() <= from {
            continue;
        }
        if is_in_transaction(&header) && !outcomes.is_decided(&header) {
            return Ok(Learned { end: end.max(header.base_offset), stop: Some(Stop::Undecided) });
        }
        end = header.next_offset();
        if header.is_control() || outcomes.is_aborted(&header) {
            continue;
        }
        let mut full_at = None;
        for_each_run(batch, DECOMPRESSED_BATCH_CAP_BYTES, |run| {
            full_at = run.iter().zip(map.prepare(run)).find_map(|(record, key)| {
                let offset = record.offset(&header);
                (offset >= from && !map.put(key?, offset)).then_some(offset)
            });
            full_at.is_none()
        })
        .map_err(|error| unreadable(&header, &error))?;
        if let Some(offset) = full_at {
            return Ok(Learned { end: offset, stop: Some(Stop::MapIsFull) });
        }
    }
    Ok(Learned { end, stop: None })
}

/// What is left of a piece by `rules`. The batch that ends before `last`, where the segment being
/// made ends, stays at least as a header.
pub(super) fn clean(
    rules: &Rules,
    unmarked: &mut Unmarked,
    piece: &[u8],
    last: Offset,
) -> Result<Cleaned, Refused> {
    let mut cleaned = Cleaned { bytes: Vec::with_capacity(piece.len()), ..Cleaned::default() };
    let mut rest = piece;
    while let Some((header, batch)) = next_batch(&mut rest)? {
        if header.base_offset >= rules.end || is_needed_control(unmarked, &header, batch)? {
            cleaned.bytes.extend_from_slice(batch);
            cleaned.headers.push(header);
            continue;
        }
        let named = rules.named.binary_search(&header.base_offset).is_ok();
        let is_boundary = |offset| rules.epoch_ends.binary_search(&offset).is_ok();
        let bounds_epoch = is_boundary(header.base_offset) || is_boundary(header.next_offset());
        let horizon_ms = rules.now_ms.saturating_add(rules.delete_retention_ms);
        let remains = Remains {
            // Time is counted from when nothing older of the key is left.
            horizon_ms: (header.next_offset() <= rules.end).then_some(horizon_ms),
            keep_empty: named || bounds_epoch || header.next_offset() == last,
            cap_bytes: DECOMPRESSED_BATCH_CAP_BYTES,
        };
        let is_aborted = rules.outcomes.is_aborted(&header);
        let judge = |run: &[Record<'_>], flags: &mut [bool]| {
            for ((record, key), stays) in run.iter().zip(rules.map.prepare(run)).zip(flags) {
                *stays = !is_aborted && rules.retains(&header, record, key);
            }
        };
        let left = filter(batch, &remains, judge, &mut cleaned.bytes)
            .map_err(|error| unreadable(&header, &error))?;
        cleaned.changed |= !matches!(left, Filtered::Whole(_));
        cleaned.headers.extend(left.header().copied());
    }
    Ok(cleaned)
}

/// Follows the transactions by the next batch. Returns whether that is a control batch that stays
/// as it is: one that is not understood, or a marker behind batches of its transaction. The time of
/// a marker counts from the pass that finds none.
fn is_needed_control(
    unmarked: &mut Unmarked,
    header: &Header,
    batch: &[u8],
) -> Result<bool, Refused> {
    if is_in_transaction(header) {
        unmarked.insert(header.producer_id.0);
    }
    Ok(match marker_in(header, batch)? {
        Some(_) => unmarked.remove(&header.producer_id.0),
        None => header.is_control() && header.record_count > 0,
    })
}

impl Rules {
    /// Kafka's `Cleaner.shouldRetainRecord`: nothing newer of the key is known, and the time of a
    /// tombstone or marker has not come.
    fn retains(&self, header: &Header, record: &Record<'_>, key: Option<KeyHash>) -> bool {
        let offset = record.offset(header);
        if offset >= self.end {
            return true;
        }
        let Some(key) = key else { return false };
        let newest = self.map.get(key).is_none_or(|last| offset >= last);
        let due = header.delete_horizon_ms().is_some_and(|horizon_ms| self.now_ms >= horizon_ms);
        let due = due || is_planted(Bug::DropTombstonesAtOnce);
        if header.is_control() { !due } else { newest && (record.value.is_some() || !due) }
    }
}

#[cfg(test)]
mod tests;
