//! When a replica must read the bucket before it leads or follows.

use super::{Partition, Restart};
use crate::{
    group::OFFSETS_TOPIC,
    io::Env,
    meta::Image,
    planted::{AnyBug, is_planted},
    types::{LeaderEpoch, Offset},
};

impl<E: Env> Partition<E> {
    /// Whether the bucket may have records that this log lacks, because of an unclean election or
    /// a restore (rule 5). A log with a record from since then comes from a leader that has looked.
    pub(in crate::shard) fn awaits_bucket(&self, image: &Image) -> bool {
        let Some(tier) = image.ready_tier(self.id) else { return false };
        let state = image.topic_by_id(self.id.topic).and_then(|it| it.partition(self.id.partition));
        let (log, end) = (self.log(), tier.restored_end(self.id.partition));
        let is_new = |epoch: &LeaderEpoch| Some(*epoch) > log.latest_epoch();
        let unclean = state.and_then(|state| state.unclean_epoch).filter(is_new);
        // A broker without a bucket does not give up a whole log for the sake of its backup.
        let unclean = unclean.filter(|_| self.has_bucket() || !tier.is_backup);
        let is_incomplete = log.offsets().log_end() < end
            || log.first_open_transaction().is_some_and(|first| first < end)
            || (&*tier.topic == OFFSETS_TOPIC && end > Offset(0) && is_new(&tier.first_epoch));
        let restored = Some(tier.first_epoch).filter(|_| is_incomplete);
        unclean.max(restored) > self.tiered.reconciled.get()
            && !is_planted(AnyBug::IgnoreBucketAfterUncleanElection)
    }

    /// Keeps a single node from serving a log that was just opened, if it must look at the bucket
    /// first. An empty log may be one whose directory was lost.
    pub(in crate::shard) fn hold_if_behind_bucket(&self) -> bool {
        assert!(!self.is_replicated(), "a cluster member waits by having no role");
        let may_be_lost = self.is_log_empty() && self.remote().is_some() && self.has_bucket();
        self.tiered.is_held.set(may_be_lost || self.awaits_bucket(&self.context().image()));
        self.tiered.is_held.get()
    }

    pub(in crate::shard) fn is_log_empty(&self) -> bool {
        let offsets = self.log().offsets();
        offsets.log_start() == offsets.log_end()
    }

    pub(super) fn has_bucket(&self) -> bool {
        self.context().image().config().tier().is_some()
    }

    /// Whether this replica is the leader by the metadata, and waits for the bucket to serve.
    pub(in crate::shard) fn is_gated(&self) -> bool {
        if !self.is_replicated() {
            return self.tiered.is_held.get();
        }
        let image = self.context().image();
        let state = image.topic_by_id(self.id.topic).and_then(|it| it.partition(self.id.partition));
        state.is_some_and(|it| it.leader == image.node_id() && it.leader_epoch == self.epoch())
            && !self.leads()
            && self.awaits_bucket(&image)
    }

    /// Notes that the log agrees with the bucket. Returns whether a single node now serves it.
    pub(in crate::shard) fn end_gate(&self) -> bool {
        self.tiered.reconciled.set(Some(self.epoch()));
        self.tiered.is_held.replace(false)
    }

    /// Whether a follower that is told to start again at `start` first reads the manifest, so that
    /// it can start at its end (KIP-1023). It does not if the leader has just refused that end.
    pub(in crate::shard) fn defers_restart(&self, start: Offset) -> bool {
        let Some(remote) = self.remote_records().filter(|_| self.has_bucket()) else {
            return false;
        };
        if self.is_restart_prepared(start)
            || (self.is_log_empty() && start < self.log().offsets().log_start())
        {
            return false;
        }
        remote.restart.replace(Restart::Wanted(start));
        self.table.remote().wake();
        true
    }

    /// The start of the leader's log, while a restart waits for the manifest.
    pub(in crate::shard) fn deferred_restart(&self) -> Option<Offset> {
        match *self.remote()?.restart.borrow() {
            Restart::Wanted(start) => Some(start),
            Restart::None | Restart::Ready(..) => None,
        }
    }

    /// Notes the producers of the log that is about to be started at `start`.
    pub(in crate::shard) fn prepare_restart(&self, start: Offset, snapshot: Option<Vec<u8>>) {
        self.remote().inspect(|it| drop(it.restart.replace(Restart::Ready(start, snapshot))));
    }

    pub(in crate::shard) fn is_restart_prepared(&self, start: Offset) -> bool {
        let is_ready = |it: &Restart| matches!(it, Restart::Ready(at, _) if *at == start);
        self.remote().is_some_and(|remote| is_ready(&remote.restart.borrow()))
    }

    /// The producer snapshot of a new log at `start`, if one was prepared.
    pub(in crate::shard) fn take_snapshot(&self, start: Offset) -> Option<Vec<u8>> {
        match self.remote()?.restart.take() {
            Restart::Ready(at, snapshot) if at == start => snapshot,
            _ => None,
        }
    }
}
