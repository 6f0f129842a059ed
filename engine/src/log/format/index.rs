//! The offset index and the time index of a segment, in Kafka's format.
//!
//! An `.index` entry has 8 bytes, big endian: an offset relative to the base offset (i32) and a
//! file position (i32). The offset is the *last* one of the batch at that position. A `.timeindex`
//! entry has 12 bytes: the largest timestamp so far (i64) and its relative offset (i32). The
//! entries of both files ascend strictly.
//!
//! The entries move apart as a segment grows, up to [`INDEX_SPACING_MAX_BYTES`]. That bounds both
//! the memory of an index and the bytes that a seek skips. Denser files are thinned when loaded.
//!
//! Invariant: for each offset entry, the time index has the largest timestamp up to that batch.
//!
//! An index is used only if its checksum matches the seal record. A scan can always rebuild it.

use std::ops::Range;

use super::in_memory;
use crate::{
    limits::{INDEX_SPACING_MAX_BYTES, INDEX_SPACING_SHARE, INDEX_UNTHINNED_ENTRIES},
    types::Offset,
};

/// Bytes of an entry of the offset index.
pub(crate) const INDEX_ENTRY_BYTES: usize = 8;
/// Bytes of an entry of the time index.
pub(crate) const TIME_ENTRY_BYTES: usize = 12;

/// One entry of the offset index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct OffsetEntry {
    relative_offset: i32,
    position: i32,
}

impl OffsetEntry {
    fn decode(bytes: &[u8; INDEX_ENTRY_BYTES]) -> Self {
        let [a, b, c, d, e, f, g, h] = *bytes;
        Self {
            relative_offset: i32::from_be_bytes([a, b, c, d]),
            position: i32::from_be_bytes([e, f, g, h]),
        }
    }

    fn file_position(&self) -> u64 {
        u64::try_from(self.position).unwrap_or(0)
    }

    fn batch(&self, base: Offset) -> IndexedBatch {
        let last_offset = base.plus(i64::from(self.relative_offset));
        IndexedBatch { position: self.file_position(), last_offset }
    }
}

/// What the offset index says of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IndexedBatch {
    /// File position of its first byte.
    pub(crate) position: u64,
    /// Offset of its last record.
    pub(crate) last_offset: Offset,
}

/// One entry of the time index. Padding would add a third to its size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C, packed(4))]
struct TimeEntry {
    timestamp_ms: i64,
    relative_offset: i32,
}

impl TimeEntry {
    fn decode(bytes: &[u8; TIME_ENTRY_BYTES]) -> Self {
        let [a, b, c, d, e, f, g, h, i, j, k, l] = *bytes;
        Self {
            timestamp_ms: i64::from_be_bytes([a, b, c, d, e, f, g, h]),
            relative_offset: i32::from_be_bytes([i, j, k, l]),
        }
    }
}

/// The indexes of one segment in memory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Indexes {
    offsets: Vec<OffsetEntry>,
    times: Vec<TimeEntry>,
    /// The position in the last offset entry, so that most appends read none of the entries.
    last_position: u64,
}

impl Indexes {
    /// The batch from which on a scan finds the one that holds `offset`; `None` for the segment's
    /// first one, which has no entry.
    pub(crate) fn batch_before(&self, base: Offset, offset: Offset) -> Option<IndexedBatch> {
        let relative = offset.distance_from(base);
        let next =
            self.offsets.partition_point(|entry| i64::from(entry.relative_offset) <= relative);
        next.checked_sub(1).map(|last| self.offsets[last].batch(base))
    }

    /// The first batch with an entry at or behind a file position.
    pub(crate) fn batch_from(&self, base: Offset, position: u64) -> Option<IndexedBatch> {
        let next = self.offsets.partition_point(|entry| entry.file_position() < position);
        self.offsets.get(next).map(|entry| entry.batch(base))
    }

    /// Estimates the file position of `offset` from the entries around it, in a segment with the
    /// offsets `span` and `size` bytes.
    pub(crate) fn estimate_position(&self, span: Range<Offset>, size: u64, offset: Offset) -> u64 {
        let first = IndexedBatch { position: 0, last_offset: span.start };
        let before = self.batch_before(span.start, offset).unwrap_or(first);
        let end = IndexedBatch { position: size, last_offset: span.end };
        let after = self.batch_from(span.start, before.position + 1).unwrap_or(end);
        let offsets_to = |to: Offset| to.distance_from(before.last_offset).unsigned_abs();
        let bytes = after.position.saturating_sub(before.position);
        let part = bytes.saturating_mul(offsets_to(offset)) / offsets_to(after.last_offset).max(1);
        before.position + part.min(bytes.saturating_sub(1))
    }

    /// An offset before which no record of the segment has a timestamp of `timestamp_ms` or more.
    pub(crate) fn offset_before(&self, base: Offset, timestamp_ms: i64) -> Offset {
        let next = self.times.partition_point(|entry| entry.timestamp_ms < timestamp_ms);
        let Some(earlier) = self.times[..next].last() else { return base };
        // Time entries are far apart while the largest timestamp stays the same. By the invariant,
        // it was still too early at each offset entry before the next time entry.
        let later = self.times.get(next).map_or(i32::MAX, |entry| entry.relative_offset);
        let passed = self.offsets.partition_point(|entry| entry.relative_offset < later);
        let passed = self.offsets[..passed].last().map_or(0, |entry| entry.relative_offset);
        base.plus(i64::from(passed.max(earlier.relative_offset)))
    }

    /// The memory that this takes, in bytes.
    pub(crate) fn held_bytes(&self) -> usize {
        size_of::<Self>()
            + self.offsets.capacity() * size_of::<OffsetEntry>()
            + self.times.capacity() * size_of::<TimeEntry>()
    }

    /// The bytes of the `.index` file.
    pub(crate) fn encode_offsets(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.offsets.len() * INDEX_ENTRY_BYTES);
        for entry in &self.offsets {
            bytes.extend_from_slice(&entry.relative_offset.to_be_bytes());
            bytes.extend_from_slice(&entry.position.to_be_bytes());
        }
        bytes
    }

    /// The bytes of the `.timeindex` file.
    pub(crate) fn encode_times(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.times.len() * TIME_ENTRY_BYTES);
        for entry in &self.times {
            bytes.extend_from_slice(&entry.timestamp_ms.to_be_bytes());
            bytes.extend_from_slice(&entry.relative_offset.to_be_bytes());
        }
        bytes
    }

    /// The indexes in the bytes of the two files; `None` when they cannot be of a segment of
    /// `size` bytes and `span` offsets.
    pub(crate) fn decode(offsets: &[u8], times: &[u8], size: u64, span: i64) -> Option<Self> {
        Self::decode_offsets(offsets, size, span)?.decode_times(times, span)
    }

    /// The first half of [`Indexes::decode`].
    pub(super) fn decode_offsets(bytes: &[u8], size: u64, span: i64) -> Option<Self> {
        let (entries, []) = bytes.as_chunks::<INDEX_ENTRY_BYTES>() else { return None };
        let mut indexes = Self::default();
        indexes.offsets.reserve_exact(entries.len().min(INDEX_UNTHINNED_ENTRIES));
        let mut before = OffsetEntry { relative_offset: -1, position: -1 };
        for entry in entries.iter().map(OffsetEntry::decode) {
            let ascends =
                before.relative_offset < entry.relative_offset && before.position < entry.position;
            let position = entry.file_position();
            if !ascends || i64::from(entry.relative_offset) >= span || position >= size {
                return None;
            }
            if entries.len() <= INDEX_UNTHINNED_ENTRIES || indexes.is_entry_due(position, 0) {
                indexes.push_offset(entry);
            }
            before = entry;
        }
        Some(indexes)
    }

    /// The second half. Of the time entries between two offset entries, only the last is needed.
    pub(super) fn decode_times(mut self, bytes: &[u8], span: i64) -> Option<Self> {
        let (entries, []) = bytes.as_chunks::<TIME_ENTRY_BYTES>() else { return None };
        self.times.reserve_exact(entries.len().min(INDEX_UNTHINNED_ENTRIES));
        let mut ahead = &self.offsets[..];
        for entry in entries.iter().map(TimeEntry::decode) {
            if !(0..span).contains(&i64::from(entry.relative_offset)) {
                return None;
            }
            let is_passed = |it: &&OffsetEntry| it.relative_offset < entry.relative_offset;
            let passed = ahead.iter().take_while(is_passed).count();
            ahead = &ahead[passed..];
            let replaces_last = passed == 0 && entries.len() > INDEX_UNTHINNED_ENTRIES;
            match self.times.last_mut() {
                Some(last) if last.timestamp_ms >= entry.timestamp_ms => return None,
                Some(last) if replaces_last => *last = entry,
                _ => push(&mut self.times, entry),
            }
        }
        Some(self)
    }

    /// Whether the batch at `position` is far enough from the last entry to get one.
    fn is_entry_due(&self, position: u64, interval_bytes: u64) -> bool {
        let spacing = (position / INDEX_SPACING_SHARE).min(INDEX_SPACING_MAX_BYTES);
        position.saturating_sub(self.last_position) > spacing.max(interval_bytes)
    }

    fn push_offset(&mut self, entry: OffsetEntry) {
        self.last_position = entry.file_position();
        push(&mut self.offsets, entry);
    }

    /// Takes note of the batch at `position` that ends with offset `last`. `newest` is the largest
    /// timestamp so far, this batch included, and its offset.
    pub(crate) fn add(
        &mut self,
        base: Offset,
        last: Offset,
        position: u64,
        newest: (i64, Offset),
        interval_bytes: u64,
    ) {
        if !self.is_entry_due(position, interval_bytes) {
            return;
        }
        // Only a foreign segment can be too long for an index. Readers go on from the last entry.
        let Ok(position) = i32::try_from(position) else { return };
        let Ok(relative_offset) = i32::try_from(last.distance_from(base)) else { return };
        let entry = OffsetEntry { relative_offset, position };
        let before = self.offsets.last().map_or(-1, |before| before.relative_offset);
        assert!(before < entry.relative_offset, "entries ascend");
        self.push_offset(entry);
        self.add_time(base, newest);
    }

    /// Adds the newest timestamp, if it is later than the last entry's; also Kafka's last entry of
    /// a segment that becomes inactive.
    pub(crate) fn add_time(&mut self, base: Offset, newest: (i64, Offset)) {
        let last = self.times.last().map_or(-1, |entry| entry.timestamp_ms);
        if newest.0 > last {
            let relative_offset = relative(base, newest.1);
            push(&mut self.times, TimeEntry { timestamp_ms: newest.0, relative_offset });
        }
    }

    /// Whether one of the files would not hold another entry within `cap_bytes`.
    pub(crate) fn is_full(&self, cap_bytes: u64) -> bool {
        let cap = in_memory(cap_bytes);
        (self.offsets.len() + 1) * INDEX_ENTRY_BYTES > cap
            || (self.times.len() + 2) * TIME_ENTRY_BYTES > cap
    }
}

/// Appends an entry. Every partition has an index, so a large one does not double its capacity.
fn push<T>(entries: &mut Vec<T>, entry: T) {
    const STEP_ENTRIES: usize = 256;
    if entries.len() == entries.capacity() && entries.len() >= STEP_ENTRIES {
        entries.reserve_exact(STEP_ENTRIES);
    }
    entries.push(entry);
}

/// An offset relative to the base, which `roll` keeps within 31 bits.
fn relative(base: Offset, offset: Offset) -> i32 {
    i32::try_from(offset.distance_from(base)).expect("a segment spans fewer than 2^31 offsets")
}
