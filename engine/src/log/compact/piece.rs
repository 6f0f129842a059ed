//! What a cleaning does to a piece of a segment, some whole batches: learn their keys, or leave out
//! the records that have had their time. No I/O: it runs on the threads for long work.
//!
//! Invariant: what is not understood is never left out nor stepped over, it ends the cleaning; each
//! batch's CRC is checked first, since a changed batch gets a new one.

use super::map::OffsetMap;
use crate::{
    batch::{Filtered, Header, Record, Remains, filter, for_each_record, is_intact},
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
    /// Nothing behind that can be learned: the map is full, or a transaction begins.
    pub(super) ended: bool,
}

/// By what records are judged in one pass.
pub(super) struct Rules {
    /// The last offset of each key that has one between the first dirty offset and `end`.
    pub(super) map: OffsetMap,
    /// Records from here on stay as they are.
    pub(super) end: Offset,
    pub(super) now_ms: i64,
    pub(super) delete_retention_ms: i64,
    /// First offsets of the batches that the producers' state names, ascending.
    pub(super) named: Vec<Offset>,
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
    let header = Header::from_prefix(rest).ok_or("a batch is cut")?;
    let cut = || format!("the batch at offset {} is cut", header.base_offset);
    let (batch, behind) = rest.split_at_checked(header.size_bytes()).ok_or_else(cut)?;
    if !is_intact(batch) {
        return Err(format!("the batch at offset {} has a wrong checksum", header.base_offset));
    }
    *rest = behind;
    Ok(Some((header, batch)))
}

fn unreadable(header: &Header, error: &impl std::fmt::Display) -> Refused {
    format!("the batch at offset {}: {error}", header.base_offset)
}

/// Notes the keys of a piece's records from offset `from` on.
pub(super) fn learn(map: &mut OffsetMap, piece: &[u8], from: Offset) -> Result<Learned, Refused> {
    let mut rest = piece;
    let mut end = from;
    while let Some((header, batch)) = next_batch(&mut rest)? {
        if header.next_offset() <= from {
            continue;
        }
        if header.is_transactional() || header.is_control() {
            return Ok(Learned { end: end.max(header.base_offset), ended: true });
        }
        let mut full_at = None;
        for_each_record(batch, DECOMPRESSED_BATCH_CAP_BYTES, |header, record| {
            let offset = record.offset(header);
            let taken = record.key.is_none_or(|key| offset < from || map.put(key, offset));
            full_at = (!taken).then_some(offset);
            taken
        })
        .map_err(|error| unreadable(&header, &error))?;
        if let Some(offset) = full_at {
            return Ok(Learned { end: offset, ended: true });
        }
        end = header.next_offset();
    }
    Ok(Learned { end, ended: false })
}

/// What is left of a piece by `rules`. The batch that ends before `last`, where the segment being
/// made ends, stays at least as a header.
pub(super) fn clean(rules: &Rules, piece: &[u8], last: Offset) -> Result<Cleaned, Refused> {
    let mut cleaned = Cleaned::default();
    let mut rest = piece;
    while let Some((header, batch)) = next_batch(&mut rest)? {
        let foreign = header.is_transactional() || header.is_control();
        if foreign || header.base_offset >= rules.end {
            cleaned.bytes.extend_from_slice(batch);
            cleaned.headers.push(header);
            continue;
        }
        let named = rules.named.binary_search(&header.base_offset).is_ok();
        let horizon_ms = rules.now_ms.saturating_add(rules.delete_retention_ms);
        let remains = Remains {
            // Time is counted from when nothing older of the key is left.
            horizon_ms: (header.next_offset() <= rules.end).then_some(horizon_ms),
            keep_empty: named || header.next_offset() == last,
            cap_bytes: DECOMPRESSED_BATCH_CAP_BYTES,
        };
        let judge = |header: &Header, record: &Record<'_>| rules.retains(header, record);
        let left = filter(batch, &remains, judge, &mut cleaned.bytes)
            .map_err(|error| unreadable(&header, &error))?;
        cleaned.changed |= !matches!(left, Filtered::Whole(_));
        cleaned.headers.extend(left.header().copied());
    }
    Ok(cleaned)
}

impl Rules {
    /// Kafka's `Cleaner.shouldRetainRecord`: nothing newer of the key is known, and a tombstone's
    /// time has not come.
    fn retains(&self, header: &Header, record: &Record<'_>) -> bool {
        let offset = record.offset(header);
        if offset >= self.end {
            return true;
        }
        let Some(key) = record.key else { return false };
        let newest = self.map.get(key).is_none_or(|last| offset >= last);
        let due = header.delete_horizon_ms().is_some_and(|horizon_ms| self.now_ms >= horizon_ms);
        let due = due || is_planted(Bug::DropTombstonesAtOnce);
        newest && (record.value.is_some() || !due)
    }
}

#[cfg(test)]
mod tests;
