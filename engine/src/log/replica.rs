//! The part of [`Log`] that only replicated and mirrored partitions use.

use std::ops::Range;

use crate::{
    batch::Header,
    error::Result,
    io::{Env, buf::Chain},
    log::{
        format::set_aside::Reason,
        handle::Log,
        maintenance::{
            delete,
            retention::{self, Binding},
            truncate::{self, Tail},
        },
        producers::SequenceCheck,
        write::{append::AppendError, replicate},
    },
    types::Offset,
};

impl<E: Env> Log<E> {
    /// Lets the high watermark rise up to `limit`. It never falls.
    pub(crate) fn set_commit_limit(&self, limit: Offset) {
        let (before, after) = {
            let offsets = &mut self.shared.state.borrow_mut().offsets;
            let before = offsets.high_watermark();
            offsets.set_commit_limit(limit);
            (before, *offsets)
        };
        if after.high_watermark() > before {
            self.shared.notify_listener(&after);
        }
    }

    /// Appends a batch of the leader's log with its offsets and leader epoch.
    pub(crate) fn append_replicated(
        &self,
        header: &Header,
        payload: &Chain,
    ) -> std::result::Result<(), AppendError> {
        replicate::append(&self.shared, header, payload, self.shared.env.wall_ms())
    }

    /// Appends a batch of another cluster with its offsets, and the leader epoch in `header`.
    pub(crate) fn append_mirrored(
        &self,
        header: &Header,
        payload: &Chain,
        now_ms: i64,
    ) -> std::result::Result<(), AppendError> {
        replicate::append_mirrored(&self.shared, header, payload, now_ms)
    }

    /// Whether this is a retry of a stored batch.
    pub(crate) fn is_duplicate(&self, header: &Header) -> bool {
        let check = self.shared.state.borrow().producers.check_sequence(header);
        matches!(check, SequenceCheck::Duplicate(_)) || self.stored_before(header).is_some()
    }

    /// The first offset of the oldest open transaction.
    pub(crate) fn first_open_transaction(&self) -> Option<Offset> {
        self.shared.state.borrow().producers.transactions().first_open()
    }

    /// Compaction may have removed records below this offset, here or on an earlier leader.
    pub(crate) fn compacted_end(&self) -> Offset {
        self.shared.state.borrow().dense_from
    }

    /// Raises [`Log::compacted_end`] durably.
    pub(crate) async fn adopt_compacted_end(&self, end: Offset) -> Result<()> {
        replicate::allow_gaps(&self.shared, end).await
    }

    /// The offsets that the log can be truncated to.
    pub(crate) fn truncation_points(&self) -> Range<Offset> {
        self.offsets().log_start().max(self.compacted_end())..self.offsets().log_end()
    }

    /// Whether a compaction is running, which prevents a truncation.
    pub(crate) fn is_compacting(&self) -> bool {
        self.shared.state.borrow().tasks.cleaner.is_running()
    }

    /// As [`Log::delete`], but keeps the files under another name.
    pub(crate) async fn set_aside(&self) -> Result<()> {
        delete::set_aside(&self.shared, Reason::Corrupt).await
    }

    /// As [`Log::set_aside`], for an intact log that differs from its leader's.
    pub(crate) async fn set_diverged_aside(&self) -> Result<()> {
        delete::set_aside(&self.shared, Reason::Diverged).await
    }

    /// As [`Log::close_and_truncate`], but keeps the removed batches in another directory.
    pub(crate) async fn close_and_set_tail_aside(&self, to: Offset) -> Result<()> {
        truncate::close_and_truncate(&self.shared, to, Tail::SetAside).await
    }

    /// Ends all use of the files, so that the caller can rename the directory.
    pub(crate) async fn stop(&self) {
        delete::stop_all_tasks(&self.shared).await;
    }

    /// As [`Log::apply_retention`]. The `binding` removals also raise the requested start.
    pub(crate) async fn apply_binding_retention(
        &self,
        now_ms: i64,
        binding: Binding,
    ) -> Result<usize> {
        retention::apply_retention(&self.shared, now_ms, None, binding).await
    }

    /// The offset below which all replicas are to delete their records.
    pub(crate) fn requested_start(&self) -> Offset {
        self.shared.state.borrow().tasks.retention.requested_start()
    }

    /// Lets all replicas delete what this one has removed without dispute before it led.
    pub(crate) fn request_undisputed_start(&self) {
        let mut state = self.shared.state.borrow_mut();
        let start = state.tasks.retention.undisputed_start();
        assert!(start <= state.offsets.log_start(), "retention has removed the records before it");
        state.tasks.retention.request_start(start);
    }

    /// Whether the log start was recorded, so that the records before it were deleted on purpose.
    /// Otherwise recovery has taken it from the first segment that it found.
    pub(crate) fn has_recorded_start(&self) -> bool {
        !self.shared.state.borrow().status.has_inferred_start()
    }

    /// The offsets before the log start whose segments are gone without a deletion.
    pub(crate) fn missing_start(&self) -> Option<Range<Offset>> {
        self.shared.state.borrow().missing_start()
    }

    /// Lets the missing records below `start` count as deleted. The next checkpoint stores that.
    pub(crate) fn give_up_below(&self, start: Offset) {
        assert!(start <= self.offsets().log_start(), "this log has none of these records");
        self.shared.state.borrow_mut().tasks.retention.request_start(start);
    }

    /// Whether recovery left a valid log that may lack acknowledged records at its end.
    pub(crate) fn is_suspect(&self) -> bool {
        self.shared.state.borrow().status.is_suspect()
    }

    /// Whether a reader or the scrubber has met a corrupt or unreadable batch that is not deleted.
    pub(crate) fn has_unreadable_batch(&self) -> bool {
        let state = self.shared.state.borrow();
        state.status.has_unreadable_from(state.offsets.log_start())
    }

    /// Whether compaction is off until a restart, because it has met batches that it cannot use.
    pub(crate) fn has_stopped_compaction(&self) -> bool {
        self.shared.state.borrow().tasks.cleaner.has_given_up()
    }

    /// Whether recovery found corruption.
    pub(crate) fn is_corrupt(&self) -> bool {
        self.shared.state.borrow().status.is_corrupt()
    }
}
