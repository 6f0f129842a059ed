//! One segment of a log as it is known in memory, and the names of its files.
//!
//! Knows no I/O. A segment is open while it may grow (the last one), closing while its bytes reach
//! the disk and its indexes are written, and sealed when its record says so.
//!
//! Invariant: `prepared` and `size` only grow while open; a sealed segment never changes.

use std::rc::Rc;

use super::age::Age;
use crate::{
    batch::Header,
    limits::SEGMENT_BASES,
    log::{
        format::{
            index::{Indexes, SegmentIndex},
            recycle_guard::Fence,
        },
        producers::Producers,
        write::seal::SealRecord,
    },
    types::Offset,
};

/// Kafka's name of a segment's batches: 20 digits and `.log`.
pub(crate) const LOG_SUFFIX: &str = "log";
/// Kafka's offset index.
pub(crate) const INDEX_SUFFIX: &str = "index";
/// Kafka's time index.
pub(crate) const TIME_INDEX_SUFFIX: &str = "timeindex";
/// Our record that a segment is complete and what its indexes' checksums are.
pub(crate) const SEAL_SUFFIX: &str = "seal";
/// Our snapshot of the producers' state at an offset.
pub(crate) const PRODUCERS_SUFFIX: &str = "producers";
/// Our record that a cleaned segment takes the place of others.
pub(crate) const SWAP_SUFFIX: &str = "swap";
/// Our record that a segment's file has held another one's batches.
pub(crate) const FENCE_SUFFIX: &str = "fence";
/// Our record of a growing segment, from which a start reads on.
pub(crate) const POINT_SUFFIX: &str = "point";
/// Added to the name of a file of a segment that a cleaning makes.
pub(crate) const CLEANED_SUFFIX: &str = ".cleaned";
/// Added to the name of a file that is to be removed.
pub(crate) const DELETED_SUFFIX: &str = ".deleted";

/// The name of a file of the segment (or state) at `base`.
pub(crate) fn file_name(base: Offset, suffix: &str) -> String {
    assert!(base.0 >= 0, "a segment starts at an offset");
    format!("{:020}.{suffix}", base.0)
}

/// The base offset in a file name with this suffix; `None` for any other name, and for an offset
/// that no log reaches.
pub(crate) fn parse_name(name: &str, suffix: &str) -> Option<Offset> {
    let (digits, rest) = name.split_once('.')?;
    let plain = digits.len() == 20 && digits.bytes().all(|byte| byte.is_ascii_digit());
    let offset = digits.parse::<i64>().ok().filter(|base| SEGMENT_BASES.contains(base));
    offset.filter(|_| plain && rest == suffix).map(Offset)
}

/// A file position or length as a size in memory.
///
/// Panics where that does not fit, which no supported machine knows.
pub(crate) fn in_memory(bytes: u64) -> usize {
    usize::try_from(bytes).expect("a file range fits a 64-bit address space")
}

/// How far a segment is on its way to being sealed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The last one, or one whose bytes are not all durable yet.
    Open,
    /// Being truncated and indexed in the background.
    Sealing,
    /// Its seal record is on disk.
    Sealed,
}

/// A segment.
pub(crate) struct Segment<F> {
    /// Offset of its first batch, by its name.
    pub(crate) base: Offset,
    /// Offset behind its last batch.
    pub(crate) end: Offset,
    /// Bytes of batches.
    pub(crate) size: u64,
    /// Virtual position of file position 0 in the tail; only for one that is open.
    pub(crate) origin: u64,
    /// File length up to which zeros or batches are written and synced.
    pub(crate) prepared: u64,
    /// The file, once opened (an open segment's is made at the first write).
    pub(crate) file: Option<Rc<F>>,
    pub(crate) phase: Phase,
    /// What its batches keep to while its file may be a recycled one.
    pub(crate) fence: Option<Fence>,
    /// Largest record timestamp, -1 for none.
    pub(crate) max_timestamp_ms: i64,
    /// Last offset of the batch that brought it.
    pub(crate) max_timestamp_offset: Offset,
    /// Largest timestamp of the first batch, from which `segment.ms` counts.
    pub(crate) first_timestamp_ms: Option<i64>,
    /// Wall time at which it was begun here, for records without a timestamp.
    pub(crate) begun_ms: i64,
    /// When it was last appended to, and whether retention must go by that.
    pub(crate) age: Age,
    /// Its size at its last recovery point; 0 without one.
    pub(crate) point_bytes: u64,
    /// Wall time of that, or at which it was begun here.
    pub(crate) point_ms: i64,
    /// Index of an open segment.
    pub(crate) growing: SegmentIndex,
    /// Index of a sealed one, while cached.
    pub(crate) cached: Option<Rc<Indexes>>,
    /// What its seal record says.
    pub(crate) seal: Option<SealRecord>,
    /// Its index files seem not to be what that record says.
    pub(crate) misindexed: bool,
    /// The producers' state at its end, until it is written.
    pub(crate) producers_at_end: Option<Producers>,
    /// Which of the segments of this base it is: a cleaned one has a number of its own. What was
    /// read of one says nothing of another.
    pub(crate) generation: u64,
    /// Its names are changing: its file and its indexes are kept until they are right.
    pub(crate) pinned: bool,
    /// The operator has been told that batches of it are damaged.
    pub(crate) damage_told: bool,
}

impl<F> Segment<F> {
    /// A segment without bytes, at `base`.
    pub(crate) fn empty(base: Offset, origin: u64, now_ms: i64) -> Self {
        Self {
            base,
            end: base,
            size: 0,
            origin,
            prepared: 0,
            file: None,
            phase: Phase::Open,
            fence: None,
            max_timestamp_ms: -1,
            max_timestamp_offset: base,
            first_timestamp_ms: None,
            begun_ms: now_ms,
            age: Age::new(0, now_ms),
            point_bytes: 0,
            point_ms: now_ms,
            growing: SegmentIndex::default(),
            cached: None,
            seal: None,
            misindexed: false,
            producers_at_end: None,
            generation: 0,
            pinned: false,
            damage_told: false,
        }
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
        let bytes = header.size_bytes() as u64;
        self.growing.count_bytes(bytes);
        self.size += bytes;
        self.end = last.plus(1);
        assert!(self.end > header.base_offset, "a batch brings its segment forward");
    }

    /// Virtual position behind its last byte.
    pub(crate) fn virtual_end(&self) -> u64 {
        self.origin + self.size
    }
}
