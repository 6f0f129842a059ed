//! When a replica must read the bucket before it leads or follows.

use super::{LeaderStart, Restart, TieredLog};
use crate::{
    fields::Fields,
    group::OFFSETS_TOPIC,
    io::Env,
    log::Format,
    meta::Image,
    planted::{Bug, is_planted},
    types::{LeaderEpoch, Offset, TierId},
};

const AGREEMENT_FORMAT: Format = Format { magic: *b"MRTA", version: 1 };

/// A log that agrees with the bucket, but has no record that proves it. A file in its directory
/// does, so that an idle partition does not need the bucket at each startup or election.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::shard) struct Agreement {
    tier: TierId,
    log_end: Offset,
    /// The epoch of the last unclean election, or -1.
    unclean_epoch: LeaderEpoch,
}

impl Agreement {
    pub(in crate::shard) fn encode(self) -> Vec<u8> {
        let (end, epoch) = (self.log_end.0.to_be_bytes(), self.unclean_epoch.0.to_be_bytes());
        AGREEMENT_FORMAT.encode(&[&self.tier.0[..], &end, &epoch].concat())
    }

    pub(in crate::shard) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut fields = Fields::new(AGREEMENT_FORMAT.decode(bytes)?);
        let (tier, log_end) = (TierId(fields.array()?), Offset(fields.i64()?));
        Some(Self { tier, log_end, unclean_epoch: LeaderEpoch(fields.i32()?) })
    }
}

/// Keeps a replica from leading or following until it has read the bucket.
pub(in crate::shard) struct Gate<'a, E: Env>(TieredLog<'a, E>);

impl<'a, E: Env> Gate<'a, E> {
    pub(super) fn new(log: TieredLog<'a, E>) -> Self {
        Self(log)
    }

    /// Whether the bucket may have records that this log lacks, because of an unclean election or
    /// a restore (rule 5). A log with a record from since then comes from a leader that has looked.
    pub(in crate::shard) fn awaits_bucket(&self, image: &Image) -> bool {
        let [unclean, restored] = self.doubts(image);
        unclean.max(restored) > self.0.state.reconciled.get()
            && !is_planted(Bug::IgnoreBucketAfterUncleanElection)
    }

    /// The leader epochs of an unclean election and of a restore that the log has no proof of.
    fn doubts(&self, image: &Image) -> [Option<LeaderEpoch>; 2] {
        let Some(tier) = image.ready_tier(self.0.id) else { return [None; 2] };
        let state =
            image.topic_by_id(self.0.id.topic).and_then(|it| it.partition(self.0.id.partition));
        let (log, end) = (self.0.log(), tier.restored_end(self.0.id.partition));
        let is_new = |epoch: &LeaderEpoch| Some(*epoch) > log.latest_epoch();
        let unclean = state.and_then(|state| state.unclean_epoch).filter(is_new);
        // A broker without a bucket does not give up a whole log for the sake of its backup.
        let unclean = unclean.filter(|_| self.0.has_bucket() || !tier.is_backup);
        let is_incomplete = log.offsets().log_end() < end
            || log.first_open_transaction().is_some_and(|first| first < end)
            || (&*tier.topic == OFFSETS_TOPIC && end > Offset(0) && is_new(&tier.first_epoch));
        [unclean, is_incomplete.then_some(tier.first_epoch)]
    }

    /// What the directory must say for this log to lead without a look at the bucket. `None` if the
    /// log needs no such proof, or if none would do.
    pub(in crate::shard) fn agreement(&self) -> Option<Agreement> {
        let tier = self.0.remote().filter(|_| !self.0.is_read_only())?.tier.id;
        let [unclean, restored] = self.doubts(&self.0.context().image());
        let may_be_lost = !self.0.replica.is_replicated() && self.is_log_empty();
        let (log_end, unclean_epoch) =
            (self.0.log().offsets().log_end(), unclean.unwrap_or(LeaderEpoch(-1)));
        (restored.is_none() && (unclean.is_some() || may_be_lost)).then_some(Agreement {
            tier,
            log_end,
            unclean_epoch,
        })
    }

    /// As [`Gate::agreement`], unless that has been noted already.
    pub(in crate::shard) fn unnoted_agreement(&self) -> Option<Agreement> {
        let noted = self.0.remote()?.noted.get();
        self.agreement().filter(|it| Some(*it) != noted)
    }

    pub(in crate::shard) fn set_noted(&self, agreement: Agreement) {
        self.0.remote().inspect(|remote| remote.noted.set(Some(agreement)));
    }

    /// Whether a follower may delete the records below its leader's `start`. Replicas can start at
    /// different offsets when tiering is turned on, so the bucket may lack records that only this
    /// one has. The first start of each leader is therefore compared with the manifest.
    pub(in crate::shard) fn may_adopt(&self, start: Offset) -> bool {
        let Some(remote) = self.0.remote_records().filter(|_| self.0.has_bucket()) else {
            return true;
        };
        if remote.leader_start.get() == LeaderStart::Unknown {
            let is_ahead = start > self.0.log().offsets().log_start();
            match is_ahead && !is_planted(Bug::AdoptStartBeyondBucket) {
                true => remote.leader_start.set(LeaderStart::Unchecked(start)),
                false => remote.trust_leader_start(),
            }
            self.0.shared.wake();
        }
        remote.leader_start.get() == LeaderStart::Trusted
    }

    /// Keeps a single node from serving a log that was just opened, if it must look at the bucket
    /// first. An empty log may be one whose directory was lost.
    pub(in crate::shard) fn hold_if_behind_bucket(&self) -> bool {
        assert!(!self.0.replica.is_replicated(), "a cluster member waits by having no role");
        let may_be_lost = self.is_log_empty() && self.0.remote().is_some() && self.0.has_bucket();
        self.0.state.is_held.set(may_be_lost || self.awaits_bucket(&self.0.context().image()));
        self.0.state.is_held.get()
    }

    fn is_log_empty(&self) -> bool {
        let offsets = self.0.log().offsets();
        offsets.log_start() == offsets.log_end()
    }

    /// Whether this replica is the leader by the metadata, and waits for the bucket to serve.
    pub(in crate::shard) fn is_closed(&self) -> bool {
        if !self.0.replica.is_replicated() {
            return self.0.state.is_held.get();
        }
        let image = self.0.context().image();
        let state =
            image.topic_by_id(self.0.id.topic).and_then(|it| it.partition(self.0.id.partition));
        state.is_some_and(|it| {
            it.leader == image.node_id() && it.leader_epoch == self.0.replica.epoch()
        }) && !self.0.replica.leads()
            && self.awaits_bucket(&image)
    }

    /// Notes that the log agrees with the bucket. Returns whether a single node now serves it.
    pub(in crate::shard) fn open(&self) -> bool {
        self.0.state.reconciled.set(Some(self.0.replica.epoch()));
        self.0.state.is_held.replace(false)
    }

    /// Whether a follower that is told to start again at `start` first reads the manifest, so that
    /// it can start at its end (KIP-1023). It does not if the leader has just refused that end.
    pub(in crate::shard) fn defers_restart(&self, start: Offset) -> bool {
        let Some(remote) = self.0.remote_records().filter(|_| self.0.has_bucket()) else {
            return false;
        };
        if self.is_restart_prepared(start)
            || (self.is_log_empty() && start < self.0.log().offsets().log_start())
        {
            return false;
        }
        remote.restart.replace(Restart::Wanted(start));
        self.0.shared.wake();
        true
    }

    /// The start of the leader's log, while a restart waits for the manifest.
    pub(in crate::shard) fn deferred_restart(&self) -> Option<Offset> {
        match *self.0.remote()?.restart.borrow() {
            Restart::Wanted(start) => Some(start),
            Restart::None | Restart::Ready(..) => None,
        }
    }

    /// Notes the producers of the log that is about to be started at `start`.
    pub(in crate::shard) fn prepare_restart(&self, start: Offset, snapshot: Option<Vec<u8>>) {
        self.0.remote().inspect(|it| drop(it.restart.replace(Restart::Ready(start, snapshot))));
    }

    pub(in crate::shard) fn is_restart_prepared(&self, start: Offset) -> bool {
        let is_ready = |it: &Restart| matches!(it, Restart::Ready(at, _) if *at == start);
        self.0.remote().is_some_and(|remote| is_ready(&remote.restart.borrow()))
    }

    /// The producer snapshot of a new log at `start`, if one was prepared.
    pub(in crate::shard) fn take_snapshot(&self, start: Offset) -> Option<Vec<u8>> {
        match self.0.remote()?.restart.take() {
            Restart::Ready(at, snapshot) if at == start => snapshot,
            _ => None,
        }
    }
}
