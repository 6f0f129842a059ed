//! The proof that a follower needs before it deletes records (rule 5). Without one, it sets them
//! aside.
//!
//! Nobody can replace the disk under a running broker. A leader that has been in sync since some
//! leader epoch, without a restart, therefore has every committed record of that epoch and of later
//! ones. What it lacks of these epochs was never committed. It cannot say that of earlier epochs.
//! A follower that joins this leader's ISR has the same records, and inherits the proof.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
};

use super::hosted;
use crate::{
    io::Env,
    meta::{Image, PartitionState},
    peer::replication::IN_SYNC_SINCE_LEVEL,
    planted::{Bug, is_planted},
    shard::partition::Partition,
    types::{LeaderEpoch, NodeId, Offset, TopicPartition},
};

#[derive(Default)]
pub(super) struct Proofs {
    /// The leader epoch from which each electable replica has every committed record.
    in_sync_since: RefCell<BTreeMap<TopicPartition, LeaderEpoch>>,
    /// The epoch of the leader that has accepted each follower, and that leader's proof.
    inheritable: RefCell<BTreeMap<TopicPartition, (LeaderEpoch, LeaderEpoch)>>,
    /// The followers whose next repair must keep the records that it removes.
    unproven: RefCell<BTreeSet<TopicPartition>>,
}

impl Proofs {
    /// Takes a new state of a partition that has an open replica on the node `own`.
    pub(super) fn observe(&self, id: TopicPartition, state: &PartitionState, own: NodeId) {
        assert!(state.replicas.contains(&own), "only a replica is in sync");
        let mut all = self.in_sync_since.borrow_mut();
        if state.isr.contains(&own) {
            let offered = self.inheritable.borrow_mut().remove(&id);
            let inherited = offered.filter(|(epoch, _)| *epoch == state.leader_epoch);
            let since = all.entry(id).or_insert(inherited.map_or(state.leader_epoch, |it| it.1));
            *since = state.unclean_epoch.unwrap_or(*since).max(*since);
        } else if !state.is_electable(own) {
            all.remove(&id);
        }
    }

    /// Notes the proof of the leader that has accepted a follower's log.
    pub(super) fn note_leader<E: Env>(&self, partition: &Partition<E>, since: Option<LeaderEpoch>) {
        let mut all = self.inheritable.borrow_mut();
        match since {
            Some(since) => all.insert(partition.id, (partition.epoch(), since)),
            None => all.remove(&partition.id),
        };
    }

    /// The replica may have lost records, so its past proves nothing.
    pub(super) fn withdraw(&self, id: TopicPartition) {
        self.in_sync_since.borrow_mut().remove(&id);
        self.inheritable.borrow_mut().remove(&id);
    }

    /// Forgets a replica that has left this node.
    pub(super) fn forget(&self, id: TopicPartition) {
        self.withdraw(id);
        self.unproven.borrow_mut().remove(&id);
    }

    /// What a leader tells a follower that is to remove records.
    pub(super) fn in_sync_since(&self, id: TopicPartition) -> Option<LeaderEpoch> {
        self.in_sync_since.borrow().get(&id).copied()
    }

    /// Judges a follower's records from `from` on, which its leader lacks.
    pub(super) fn judge_tail<E: Env>(
        &self,
        partition: &Partition<E>,
        from: Offset,
        leader_since: Option<LeaderEpoch>,
    ) {
        assert!(follows(partition), "only a follower drops its tail");
        let (log, offsets) = (partition.log(), partition.log().offsets());
        let from = from.max(offsets.log_start());
        let is_covered = leader_since.is_some_and(|since| {
            let earlier = log.epoch_end(LeaderEpoch(since.0.saturating_sub(1)));
            earlier.is_none_or(|(_, end)| end <= from)
        });
        let is_uncommitted = is_covered && from >= offsets.high_watermark();
        self.decide(partition.id, is_uncommitted || from >= offsets.log_end());
    }

    /// Judges the whole log of a follower that is to start again, although the leader epochs show
    /// no difference from its leader's log.
    pub(super) fn judge_log<E: Env>(
        &self,
        image: &Image,
        partition: &Partition<E>,
        leader_start: Offset,
        leader_since: Option<LeaderEpoch>,
    ) {
        assert!(follows(partition), "only a follower starts again");
        let log = partition.log();
        let (end, last_epoch) = (log.offsets().log_end(), log.latest_epoch());
        let is_clean = hosted(image, partition.id).is_some_and(|it| it.unclean_epoch <= last_epoch);
        let is_covered = match leader_since {
            Some(since) => Some(since) <= last_epoch,
            None => image.protocol_level() < IN_SYNC_SINCE_LEVEL,
        };
        let is_unfinished_copy = end < log.compacted_end();
        let is_safe = is_clean && (is_covered || is_unfinished_copy || end <= leader_start);
        self.decide(partition.id, is_safe || partition.is_log_empty());
    }

    fn decide(&self, id: TopicPartition, is_proven: bool) {
        if is_proven || is_planted(Bug::TruncateWithoutProof) {
            self.unproven.borrow_mut().remove(&id);
        } else {
            self.unproven.borrow_mut().insert(id);
            self.withdraw(id);
        }
    }

    pub(super) fn is_unproven(&self, id: TopicPartition) -> bool {
        self.unproven.borrow().contains(&id)
    }
}

/// The planted bug leaves a leader its old subscription, and the simulator must see the result.
fn follows<E: Env>(partition: &Partition<E>) -> bool {
    !partition.leads() || is_planted(Bug::FollowOldLeader)
}
