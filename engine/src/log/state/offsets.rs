//! The six offsets that say which records of a log exist, are durable, acknowledged and visible.
//!
//! Invariant, asserted at every change: `log_start <= last_stable_offset <= high_watermark <=
//! ack_end <= log_end` and `durable_end <= log_end`. The offsets only move forward. A truncation
//! replaces them all, and a replicated log lowers its high watermark once, when it is opened.

use crate::types::Offset;

const NO_TRANSACTION: Offset = Offset(i64::MAX);

/// The offsets of one log. A copy is a consistent picture of one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogOffsets {
    log_start: Offset,
    /// The first offset of the oldest open transaction, or `NO_TRANSACTION`.
    first_open: Offset,
    high_watermark: Offset,
    ack_end: Offset,
    durable_end: Offset,
    log_end: Offset,
    /// How far the other replicas let the high watermark rise; `None` on a single node.
    commit_limit: Option<Offset>,
    /// The high watermark of the checkpoint that was recovered. Only a cluster member uses it.
    stored_high_watermark: Offset,
}

impl LogOffsets {
    /// The offsets of a log found on disk: all of it is durable, acknowledged and visible.
    ///
    /// Panics when `log_start` lies behind `log_end`.
    pub(crate) fn recovered(log_start: Offset, log_end: Offset) -> Self {
        let offsets = Self {
            log_start,
            first_open: NO_TRANSACTION,
            high_watermark: log_end,
            ack_end: log_end,
            durable_end: log_end,
            log_end,
            commit_limit: None,
            stored_high_watermark: Offset(0),
        };
        offsets.assert_order();
        offsets
    }

    /// First offset that may be read.
    #[must_use]
    pub fn log_start(&self) -> Offset {
        self.log_start
    }

    /// End of what a `read_committed` consumer sees: the start of the oldest open transaction,
    /// or the high watermark.
    #[must_use]
    pub fn last_stable_offset(&self) -> Offset {
        self.first_open.clamp(self.log_start, self.high_watermark)
    }

    /// End of what consumers see.
    #[must_use]
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// End of what this replica may acknowledge, because a segment or a journal has it. It survives
    /// a power cut if `flush.messages` is 1, and else a kill.
    #[must_use]
    pub fn ack_end(&self) -> Offset {
        self.ack_end
    }

    /// End of what is fsynced in the segments. A journal may have more.
    #[must_use]
    pub fn durable_end(&self) -> Offset {
        self.durable_end
    }

    /// Offset of the next record.
    #[must_use]
    pub fn log_end(&self) -> Offset {
        self.log_end
    }

    pub(in crate::log) fn append_to(&mut self, log_end: Offset) {
        assert!(log_end > self.log_end, "an append adds at least one offset");
        self.log_end = log_end;
        self.assert_order();
    }

    pub(in crate::log) fn set_first_open(&mut self, first_open: Option<Offset>) {
        self.first_open = first_open.unwrap_or(NO_TRANSACTION);
    }

    pub(in crate::log) fn set_durable(&mut self, durable_end: Offset) {
        assert!(durable_end >= self.durable_end, "durable bytes stay durable");
        self.durable_end = durable_end;
        self.assert_order();
    }

    /// Moves the acknowledged end, never back, and with it the high watermark up to its limit.
    pub(in crate::log) fn acknowledge(&mut self, ack_end: Offset) {
        self.ack_end = self.ack_end.max(ack_end);
        self.advance_high_watermark();
    }

    pub(in crate::log) fn set_commit_limit(&mut self, limit: Offset) {
        self.commit_limit = Some(limit);
        self.advance_high_watermark();
    }

    fn advance_high_watermark(&mut self) {
        let allowed = self.commit_limit.map_or(self.ack_end, |limit| limit.min(self.ack_end));
        self.high_watermark = self.high_watermark.max(allowed);
        self.assert_order();
    }

    /// Takes back what [`LogOffsets::recovered`] assumed about a log that has other replicas: only
    /// the records below `committed` are known to be committed.
    pub(in crate::log) fn hold_high_watermark(&mut self, committed: Offset) {
        self.high_watermark = committed.clamp(self.log_start, self.ack_end);
        self.set_commit_limit(self.high_watermark);
    }

    pub(in crate::log) fn with_stored_high_watermark(self, stored: Option<Offset>) -> Self {
        Self { stored_high_watermark: stored.unwrap_or_default(), ..self }
    }

    pub(in crate::log) fn hold_stored_high_watermark(&mut self) {
        self.hold_high_watermark(self.stored_high_watermark);
    }

    /// Whether the log starts at its high watermark, or at its leader's. That of a new leader can
    /// be lower, until its followers have reported.
    pub(in crate::log) fn starts_at_commit(&self) -> bool {
        self.log_start == self.high_watermark || Some(self.log_start) == self.commit_limit
    }

    /// The end of what is both committed and durable, if the log has other replicas.
    pub(in crate::log) fn durable_commit(&self) -> Option<Offset> {
        self.commit_limit.map(|_| self.high_watermark.min(self.durable_end))
    }

    pub(in crate::log) fn set_log_start(&mut self, log_start: Offset) {
        assert!(log_start >= self.log_start, "deleted records stay deleted");
        self.log_start = log_start;
        self.assert_order();
    }

    fn assert_order(&self) {
        assert!(self.log_start <= self.high_watermark, "log start beyond hw: {self:?}");
        assert!(self.high_watermark <= self.ack_end, "visible but not acknowledged: {self:?}");
        assert!(self.ack_end <= self.log_end, "acknowledged beyond the end: {self:?}");
        assert!(self.durable_end <= self.log_end, "durable beyond the end: {self:?}");
    }
}
