//! The offset index and the time index of a segment, byte for byte as in Kafka.
//!
//! An `.index` entry has 8 bytes, big endian: an offset relative to the base offset (i32) and a
//! file position (i32). The offset is the *last* one of the batch at that position. A `.timeindex`
//! entry has 12 bytes: the largest timestamp so far (i64) and its relative offset (i32). The
//! entries of both files ascend strictly.
//!
//! An index is used only if its checksum matches the seal record. A scan can always rebuild it.

use super::in_memory;
use crate::types::Offset;

/// Bytes of an entry of the offset index.
pub(crate) const INDEX_ENTRY_BYTES: usize = 8;
/// Bytes of an entry of the time index.
pub(crate) const TIME_ENTRY_BYTES: usize = 12;

/// One entry of the offset index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OffsetEntry {
    relative_offset: i32,
    position: i32,
}

impl OffsetEntry {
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

/// One entry of the time index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimeEntry {
    timestamp_ms: i64,
    relative_offset: i32,
}

/// The indexes of one segment in memory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Indexes {
    offsets: Vec<OffsetEntry>,
    times: Vec<TimeEntry>,
}

impl Indexes {
    /// File position from which a scan finds the batch that holds `offset`.
    pub(crate) fn position_before(&self, base: Offset, offset: Offset) -> u64 {
        self.batch_before(base, offset).map_or(0, |batch| batch.position)
    }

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

    /// An offset before which no record of the segment has a timestamp of `timestamp_ms` or more.
    pub(crate) fn offset_before(&self, base: Offset, timestamp_ms: i64) -> Offset {
        let next = self.times.partition_point(|entry| entry.timestamp_ms < timestamp_ms);
        let entry = next.checked_sub(1).map(|last| self.times[last].relative_offset);
        base.plus(entry.map_or(0, i64::from))
    }

    /// Bytes of memory or of the larger file this takes, roughly.
    pub(crate) fn held_bytes(&self) -> usize {
        self.offsets.len() * INDEX_ENTRY_BYTES + self.times.len() * (TIME_ENTRY_BYTES + 4)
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
        let (offset_entries, offset_rest) = offsets.as_chunks::<INDEX_ENTRY_BYTES>();
        let (time_entries, time_rest) = times.as_chunks::<TIME_ENTRY_BYTES>();
        let offsets: Vec<_> = offset_entries.iter().map(decode_offset).collect();
        let times: Vec<_> = time_entries.iter().map(decode_time).collect();
        let offsets_ascend = offsets.is_sorted_by(|earlier, later| {
            earlier.relative_offset < later.relative_offset && earlier.position < later.position
        });
        let times_ascend =
            times.is_sorted_by(|earlier, later| earlier.timestamp_ms < later.timestamp_ms);
        let is_offset = |relative: i32| (0..span).contains(&i64::from(relative));
        let inside = offsets.iter().all(|entry| {
            is_offset(entry.relative_offset)
                && u64::try_from(entry.position).is_ok_and(|at| at < size)
        });
        let times_inside = times.iter().all(|entry| is_offset(entry.relative_offset));
        let whole = offset_rest.is_empty() && time_rest.is_empty();
        let ascend = offsets_ascend && times_ascend;
        (whole && inside && times_inside && ascend).then_some(Self { offsets, times })
    }
}

fn decode_offset(bytes: &[u8; INDEX_ENTRY_BYTES]) -> OffsetEntry {
    let [a, b, c, d, e, f, g, h] = *bytes;
    OffsetEntry {
        relative_offset: i32::from_be_bytes([a, b, c, d]),
        position: i32::from_be_bytes([e, f, g, h]),
    }
}

fn decode_time(bytes: &[u8; TIME_ENTRY_BYTES]) -> TimeEntry {
    let [a, b, c, d, e, f, g, h, i, j, k, l] = *bytes;
    TimeEntry {
        timestamp_ms: i64::from_be_bytes([a, b, c, d, e, f, g, h]),
        relative_offset: i32::from_be_bytes([i, j, k, l]),
    }
}

/// The indexes of a segment that still grows.
#[derive(Clone, Debug, Default)]
pub(crate) struct SegmentIndex {
    indexes: Indexes,
    bytes_since_entry: u64,
}

impl SegmentIndex {
    /// Goes on with what a sealed segment had.
    pub(crate) fn resumed(indexes: Indexes) -> Self {
        Self { indexes, bytes_since_entry: 0 }
    }

    /// Takes note of the batch at `position` that ends with offset `last`, before its bytes are
    /// counted; `newest` is the largest timestamp so far, this batch included, and its offset.
    /// Kafka's rule: an entry per batch that starts more than the interval behind the last entry.
    pub(crate) fn add(
        &mut self,
        base: Offset,
        last: Offset,
        position: u64,
        newest: (i64, Offset),
        interval_bytes: u64,
    ) {
        if self.bytes_since_entry <= interval_bytes {
            return;
        }
        // None of ours is so long that an index cannot address it. Readers walk on from the last
        // entry in one that is.
        let Ok(position) = i32::try_from(position) else { return };
        self.bytes_since_entry = 0;
        let entry = OffsetEntry { relative_offset: relative(base, last), position };
        let ascends = self.indexes.offsets.last().is_none_or(|before| {
            before.relative_offset < entry.relative_offset && before.position < entry.position
        });
        assert!(ascends, "entries ascend");
        self.indexes.offsets.push(entry);
        self.add_time(base, newest);
    }

    /// Counts the bytes of the batch just added.
    pub(crate) fn count_bytes(&mut self, bytes: u64) {
        self.bytes_since_entry += bytes;
    }

    /// Adds the newest timestamp, if it is later than the last entry's; also Kafka's last entry of
    /// a segment that becomes inactive.
    pub(crate) fn add_time(&mut self, base: Offset, newest: (i64, Offset)) {
        let last = self.indexes.times.last().map_or(-1, |entry| entry.timestamp_ms);
        if newest.0 > last {
            let relative_offset = relative(base, newest.1);
            self.indexes.times.push(TimeEntry { timestamp_ms: newest.0, relative_offset });
        }
    }

    /// The entries so far.
    pub(crate) fn entries(&self) -> &Indexes {
        &self.indexes
    }

    /// Gives the entries up.
    pub(crate) fn into_entries(self) -> Indexes {
        self.indexes
    }

    /// Whether one of the files would not hold another entry within `cap_bytes`.
    pub(crate) fn is_full(&self, cap_bytes: u64) -> bool {
        let cap = in_memory(cap_bytes);
        (self.indexes.offsets.len() + 1) * INDEX_ENTRY_BYTES > cap
            || (self.indexes.times.len() + 2) * TIME_ENTRY_BYTES > cap
    }
}

/// An offset relative to the base, which `roll` keeps within 31 bits.
fn relative(base: Offset, offset: Offset) -> i32 {
    i32::try_from(offset.distance_from(base)).expect("a segment spans fewer than 2^31 offsets")
}
