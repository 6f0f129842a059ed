//! The result of reading one partition.

use crate::{
    io::buf::Chain,
    log::{AbortedIndex, LogOffsets},
    shard::failure::Failure,
    types::{Offset, ProducerId},
};

/// What a fetch found in one partition.
#[derive(Clone, Debug)]
pub struct Fetched {
    /// Why nothing was read, if something is wrong.
    pub failure: Option<Failure>,
    /// High watermark, -1 on failure.
    pub high_watermark: i64,
    /// Last stable offset, -1 on failure.
    pub last_stable_offset: i64,
    /// Log start offset, -1 on failure.
    pub log_start: i64,
    /// Whole record batches, as the log stores them.
    pub records: Chain,
    /// For a `read_committed` fetch, the producer and the first offset of each aborted transaction
    /// in the records.
    pub aborted: Option<Box<[(ProducerId, Offset)]>>,
    /// If the reader's log diverges from this one: the last leader epoch that they share, and its
    /// end here. Nothing is read then. It is boxed because it is rare.
    pub diverging: Option<Box<(i32, i64)>>,
    /// Whether nothing was read because the reader is to go to its preferred replica.
    pub is_redirected: bool,
    /// The result of a count. After a read, it is above zero if records were withheld.
    pub(in crate::shard) readable_bytes: usize,
}

impl Fetched {
    pub(in crate::shard) fn empty(marks: &LogOffsets) -> Self {
        Self::of_offsets(
            marks.high_watermark().0,
            marks.last_stable_offset().0,
            marks.log_start().0,
        )
    }

    pub(in crate::shard) fn of_offsets(
        high_watermark: i64,
        last_stable_offset: i64,
        log_start: i64,
    ) -> Self {
        Self {
            failure: None,
            high_watermark,
            last_stable_offset,
            log_start,
            records: Chain::new(),
            aborted: None,
            diverging: None,
            is_redirected: false,
            readable_bytes: 0,
        }
    }

    pub(in crate::shard) fn set_records(&mut self, records: Chain, aborted: &AbortedIndex) {
        let aborted = aborted.within(&records);
        self.aborted = (!aborted.is_empty()).then(|| aborted.into());
        self.records = records;
    }

    /// Notes that a strict read has left out the partition's records.
    pub(in crate::shard) fn withhold(&mut self) {
        self.readable_bytes = 1;
    }

    pub(in crate::shard) fn is_withheld(&self) -> bool {
        self.readable_bytes > 0
    }

    /// Whether waiting cannot help, because the reader must act first.
    pub(in crate::shard) fn is_final(&self) -> bool {
        self.failure.is_some() || self.diverging.is_some() || self.is_redirected
    }

    pub(in crate::shard) fn failed(self, failure: Failure) -> Self {
        Self::of_failure(failure)
    }

    /// A result that has only an error.
    #[must_use]
    pub fn of_failure(failure: Failure) -> Self {
        Self { failure: Some(failure), ..Self::of_offsets(-1, -1, -1) }
    }
}
