//! One segment of a log in memory. Nothing here does I/O.
//!
//! A segment is open while it takes appends and until its bytes are durable. It is then sealed: its
//! indexes and its seal record are written.
//!
//! Invariant: `size` and `preallocated` only grow while the segment is open. The batches of a
//! sealed segment never change.

use std::{collections::VecDeque, rc::Rc};

use super::age::Age;
use crate::{
    batch::Header,
    limits::DIRECT_ALIGNMENT_BYTES,
    log::{
        format::{
            index::Indexes,
            recycle_guard::RecycleGuard,
            seal_record::{FileChecksum, SealRecord},
        },
        producers::Producers,
    },
    types::Offset,
};

/// How far a segment is on its way to being sealed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// The active segment, or a rolled one that sealing has not reached yet.
    Open,
    /// Its file is being trimmed and its indexes are being written.
    Sealing,
    /// Its seal record is on disk.
    Sealed,
}

/// A segment whose open file has the type `F`.
pub(crate) struct Segment<F> {
    /// The base offset, as in the file name.
    pub(crate) base: Offset,
    /// The offset after the last batch.
    pub(crate) end: Offset,
    /// Bytes of batches.
    pub(crate) size: u64,
    /// The position in the tail that file position 0 has. Valid until the segment is sealed.
    pub(crate) origin: u64,
    /// The file length up to which space is preallocated and synced.
    pub(crate) preallocated: u64,
    /// The file, if it is open. The first write to a new segment creates it.
    pub(crate) file: Option<Rc<F>>,
    /// The guard that all batches must pass if the file may be a recycled one.
    pub(crate) guard: Option<RecycleGuard>,
    /// Distinguishes segments with the same base offset: compaction gives each segment that it
    /// writes a new number. Positions in one generation mean nothing in another.
    pub(crate) generation: u64,
    /// When it was last appended to, and whether retention must go by that.
    pub(crate) age: Age,
    phase: Phase,
    /// The largest record timestamp, or -1.
    max_timestamp_ms: i64,
    /// The last offset of the batch with that timestamp.
    max_timestamp_offset: Offset,
    first_timestamp_ms: Option<i64>,
    begun_ms: i64,
    /// The size at the last recovery point, or 0.
    point_bytes: u64,
    point_ms: i64,
    /// The indexes of a segment that is not sealed.
    growing: Indexes,
    /// The indexes of a sealed segment, while they are cached.
    cached: Option<Rc<Indexes>>,
    seal: Option<SealRecord>,
    /// The index files do not match the seal record.
    needs_reindex: bool,
    /// The producer state at the segment's end, until sealing has written it.
    producers_at_end: Option<Producers>,
    /// Compaction is renaming the files, so the open file and the indexes must not be evicted.
    pinned: bool,
    corruption_reported: bool,
}

impl<F> Segment<F> {
    /// A segment without bytes, at `base`.
    pub(crate) fn empty(base: Offset, origin: u64, now_ms: i64) -> Self {
        Self {
            base,
            end: base,
            size: 0,
            origin,
            preallocated: 0,
            file: None,
            phase: Phase::Open,
            guard: None,
            max_timestamp_ms: -1,
            max_timestamp_offset: base,
            first_timestamp_ms: None,
            begun_ms: now_ms,
            age: Age::new(0, now_ms),
            point_bytes: 0,
            point_ms: now_ms,
            growing: Indexes::default(),
            cached: None,
            seal: None,
            needs_reindex: false,
            producers_at_end: None,
            generation: 0,
            pinned: false,
            corruption_reported: false,
        }
    }

    /// A sealed segment as its record describes it.
    pub(crate) fn sealed(record: &SealRecord, now_ms: i64) -> Self {
        Self {
            end: record.end,
            size: record.size,
            preallocated: record.size,
            max_timestamp_ms: record.max_timestamp_ms,
            max_timestamp_offset: record.max_timestamp_offset,
            first_timestamp_ms: (record.size > 0).then_some(record.first_timestamp_ms),
            age: Age::new(record.size, now_ms),
            phase: Phase::Sealed,
            seal: Some(*record),
            ..Self::empty(record.base, 0, now_ms)
        }
    }

    /// A sealed segment with what it needs to take appends again after [`Segment::reopen`].
    pub(crate) fn resumed(record: &SealRecord, indexes: Indexes, file: Rc<F>, now_ms: i64) -> Self {
        Self { growing: indexes, file: Some(file), ..Self::sealed(record, now_ms) }
    }

    /// An open segment as it was at a recovery point.
    pub(crate) fn at_recovery_point(record: &SealRecord, indexes: Indexes, now_ms: i64) -> Self {
        Self {
            phase: Phase::Open,
            seal: None,
            growing: indexes,
            point_bytes: record.size,
            ..Self::sealed(record, now_ms)
        }
    }

    /// A segment that compaction has written. It keeps its file and its indexes in memory until
    /// [`Segment::unpin`], because they cannot be opened by name yet.
    pub(crate) fn pinned(record: &SealRecord, indexes: Indexes, file: F, begun_ms: i64) -> Self {
        let (file, cached) = (Some(Rc::new(file)), Some(Rc::new(indexes)));
        Self { pinned: true, file, cached, ..Self::sealed(record, begun_ms) }
    }

    /// Takes note of a batch at the end; `header` as it is stored.
    pub(crate) fn add(&mut self, header: &Header, index_interval_bytes: u64) {
        assert!(header.base_offset >= self.end, "batches of a segment follow one another");
        let last = header.last_offset();
        // A batch that compaction has emptied has its old timestamp, and no record that has it.
        if header.record_count > 0 && header.max_timestamp_ms > self.max_timestamp_ms {
            self.max_timestamp_ms = header.max_timestamp_ms;
            self.max_timestamp_offset = last;
        }
        self.age.note_batch(header);
        self.first_timestamp_ms.get_or_insert(header.max_timestamp_ms);
        self.growing.add(
            self.base,
            last,
            self.size,
            (self.max_timestamp_ms, self.max_timestamp_offset),
            index_interval_bytes,
        );
        self.size += header.size_bytes() as u64;
        self.end = last.plus(1);
        assert!(self.end > header.base_offset, "a batch brings its segment forward");
    }

    /// Virtual position behind its last byte.
    pub(crate) fn virtual_end(&self) -> u64 {
        self.origin + self.size
    }

    /// The largest record timestamp, or -1 if there is none.
    pub(crate) fn max_timestamp_ms(&self) -> i64 {
        self.max_timestamp_ms
    }

    /// The last offset of the first batch that has the largest timestamp.
    pub(crate) fn max_timestamp_offset(&self) -> Offset {
        self.max_timestamp_offset
    }

    /// The largest timestamp of the first batch, from which `segment.ms` counts.
    pub(crate) fn first_timestamp_ms(&self) -> Option<i64> {
        self.first_timestamp_ms
    }

    /// The wall time at which this process created or loaded the segment.
    pub(crate) fn begun_ms(&self) -> i64 {
        self.begun_ms
    }

    /// The index entries in memory. A sealed segment has none unless they are cached.
    pub(crate) fn indexes(&self) -> &Indexes {
        self.cached.as_deref().unwrap_or(&self.growing)
    }

    /// Whether an index file would exceed `cap_bytes` with one more entry.
    pub(crate) fn is_index_full(&self, cap_bytes: u64) -> bool {
        self.growing.is_full(cap_bytes)
    }

    /// Ends appends: adds the final time index entry, as Kafka does, and keeps the producer state
    /// at this offset for the snapshot that sealing writes.
    pub(crate) fn complete(&mut self, producers: Option<Producers>) {
        self.growing.add_time(self.base, (self.max_timestamp_ms, self.max_timestamp_offset));
        self.producers_at_end = producers;
    }

    /// Consumes the segment and returns its index entries.
    pub(crate) fn into_indexes(self) -> Indexes {
        self.growing
    }

    /// The seal record that the segment would get now, with the checksums of `indexes`.
    pub(crate) fn describe(&self, indexes: &Indexes) -> SealRecord {
        SealRecord {
            base: self.base,
            end: self.end,
            size: self.size,
            max_timestamp_ms: self.max_timestamp_ms,
            max_timestamp_offset: self.max_timestamp_offset,
            first_timestamp_ms: self.first_timestamp_ms.unwrap_or(-1),
            index: FileChecksum::of(&indexes.encode_offsets()),
            time_index: FileChecksum::of(&indexes.encode_times()),
        }
    }

    /// Whether sealing has not begun.
    pub(crate) fn is_open(&self) -> bool {
        self.phase == Phase::Open
    }

    /// Whether the segment is sealed and takes no more appends.
    pub(crate) fn is_sealed(&self) -> bool {
        self.phase == Phase::Sealed
    }

    /// The seal record on disk. A reopened segment keeps the record of the last clean shutdown.
    pub(crate) fn seal(&self) -> Option<SealRecord> {
        self.seal
    }

    /// Makes this the active segment after recovery, even if a clean shutdown sealed it.
    pub(crate) fn reopen(&mut self) {
        self.phase = Phase::Open;
    }

    /// Begins sealing. Returns the producer state at the segment's end, if it needs a snapshot.
    pub(crate) fn begin_sealing(&mut self) -> Option<Producers> {
        assert!(self.size > 0, "an empty segment is not sealed");
        self.phase = Phase::Sealing;
        self.producers_at_end.clone()
    }

    /// Ends sealing after `record` is on disk, and drops what only an open segment needs.
    pub(crate) fn finish_sealing(&mut self, record: SealRecord) {
        assert!(self.size == record.size, "a segment does not grow while it is sealed");
        assert!((self.base, self.end) == (record.base, record.end), "the record is this segment's");
        self.phase = Phase::Sealed;
        self.preallocated = record.size;
        self.seal = Some(record);
        self.growing = Indexes::default();
        self.producers_at_end = None;
        self.file = None;
        self.guard = None;
    }

    /// Adopts the recovery point that a clean shutdown left at `point_bytes`.
    pub(crate) fn keep_recovery_point(&mut self, point_bytes: u64) {
        assert!(point_bytes <= self.size, "a recovery point lies within its segment");
        self.point_bytes = point_bytes;
    }

    /// Whether recovery found a recovery point, or one has been begun since.
    pub(crate) fn has_recovery_point(&self) -> bool {
        self.point_bytes > 0
    }

    /// The bytes that recovery has to scan.
    pub(crate) fn bytes_since_recovery_point(&self) -> u64 {
        self.size - self.point_bytes
    }

    /// The wall time of the last recovery point, or [`Segment::begun_ms`] if there is none.
    pub(crate) fn recovery_point_ms(&self) -> i64 {
        self.point_ms
    }

    /// Counts the segment's current end as its recovery point, even if writing that fails.
    pub(crate) fn begin_recovery_point(&mut self, now_ms: i64) {
        assert!(self.point_bytes <= self.size, "a segment only grows");
        (self.point_bytes, self.point_ms) = (self.size, now_ms);
    }

    /// The indexes of a sealed segment, if they are in memory.
    pub(crate) fn cached_indexes(&self) -> Option<&Rc<Indexes>> {
        self.cached.as_ref()
    }

    /// Keeps the indexes of a sealed segment until [`Segment::evict_indexes`].
    pub(crate) fn cache_indexes(&mut self, indexes: Rc<Indexes>) {
        self.cached = Some(indexes);
    }

    /// Drops the cached indexes, unless the segment is pinned.
    pub(crate) fn evict_indexes(&mut self) {
        if !self.pinned {
            self.cached = None;
        }
    }

    /// Closes the file of a sealed segment, unless the segment is pinned.
    pub(crate) fn evict_file(&mut self) {
        if !self.pinned && self.is_sealed() {
            self.file = None;
        }
    }

    /// Whether a compaction swap is renaming the segment's files.
    pub(crate) fn is_pinned(&self) -> bool {
        self.pinned
    }

    /// Lets readers open the files by name again after a compaction swap.
    pub(crate) fn unpin(&mut self) {
        assert!(self.pinned, "a swapped segment is pinned until its files are renamed");
        self.pinned = false;
        self.file = None;
        self.cached = None;
    }

    /// Closes the file and frees the memory of a segment whose log is gone.
    pub(crate) fn release(&mut self) {
        self.producers_at_end = None;
        self.file = None;
        self.cached = None;
    }

    /// Asks for the index files to be rebuilt. Only a sealed segment has any.
    pub(crate) fn request_reindex(&mut self) {
        self.needs_reindex = self.is_sealed();
    }

    /// Whether the index files wait to be rebuilt.
    pub(crate) fn needs_reindex(&self) -> bool {
        self.needs_reindex
    }

    /// Takes the request to rebuild the index files. Returns the record that describes them.
    pub(crate) fn begin_reindex(&mut self) -> SealRecord {
        self.needs_reindex = false;
        self.seal.expect("a sealed segment has its record")
    }

    /// Adopts the seal record that was written with the rebuilt index files.
    pub(crate) fn finish_reindex(&mut self, record: SealRecord) {
        assert!(record.base == self.base, "the record is this segment's");
        self.seal = Some(record);
    }

    /// Notes that a reader met corruption. Returns whether that is the first time.
    pub(crate) fn note_corruption(&mut self) -> bool {
        !std::mem::replace(&mut self.corruption_reported, true)
    }
}

/// Gives the segments virtual positions one behind the other, each starting at a multiple of the
/// direct alignment as files do.
pub(crate) fn number_segments<F>(segments: &mut VecDeque<Segment<F>>) {
    let mut origin = 0;
    for segment in segments {
        segment.origin = origin;
        origin = segment.virtual_end().next_multiple_of(DIRECT_ALIGNMENT_BYTES as u64);
    }
}
