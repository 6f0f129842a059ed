//! Makes each open replica a leader, a follower or neither, as the newest image says.
//!
//! Invariant: a replica reports to one leader under one epoch, and stops for good when it sees a
//! newer one (rule 3). It takes a role only while this incarnation is the registered one (rule 4).

use std::rc::Rc;

use super::{hosted, subscription::Subscription, upstream::Upstream};
use crate::{
    error::Kind,
    group::OFFSETS_TOPIC,
    io::Env,
    meta::{Image, PartitionState},
    replica::{Assignment, Leader},
    shard::{
        Shard,
        partition::{Partition, role::Role},
    },
    txn::TRANSACTION_STATE_TOPIC,
    types::{TopicPartition, owner::owner_in_cluster},
};

pub(super) const COORDINATOR_TOPICS: [&str; 2] = [OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC];

impl<E: Env> Shard<E> {
    /// Gives a replica that was just opened its role.
    pub(in crate::shard) fn replica_opened(&self, partition: &Rc<Partition<E>>) {
        self.replicator().faults.mark_found(partition.id);
        self.replicator().faults.check_recovered_log(partition);
        self.replicator().faults.check_log(partition);
        self.update_role(partition, &self.replicator().image());
    }

    /// Lets a leader that has waited for the bucket take its role.
    pub(in crate::shard) fn retake_role(&self, partition: &Rc<Partition<E>>) {
        self.update_role(partition, &self.replicator().image());
        self.admit_waiting_followers();
    }

    pub(in crate::shard) fn admit_waiting_followers(&self) {
        let Some(replicator) = self.inner.replicator.get() else { return };
        replicator.downstreams.borrow().clone().iter().for_each(|it| it.admit_waiting());
    }

    pub(super) fn update_role(&self, partition: &Rc<Partition<E>>, image: &Image) {
        let (replicator, id, own) = (self.replicator(), partition.id, image.node_id());
        let incarnation = image.broker(own).map(|broker| broker.incarnation);
        let is_available = incarnation == Some(replicator.options.incarnation)
            && !replicator.removed.borrow().contains_key(&id)
            && !replicator.repairs.has(id);
        let Some(state) = hosted(image, id).filter(|_| is_available) else {
            return partition.resign();
        };
        replicator.proofs.observe(id, state, own);
        let (epoch, is_same_epoch) = (state.leader_epoch, partition.epoch() == state.leader_epoch);
        if state.leader == own && replicator.faults.may_lead(id, state, own) && !self.is_sick() {
            if !(is_same_epoch && partition.leads()) && partition.tier().gate().awaits_bucket(image)
            {
                return partition.set_role(Role::Idle, epoch);
            }
            let assignment = assignment(image, id, state);
            if !is_same_epoch || partition.update_leader(|it, _| it.assign(&assignment)).is_none() {
                let leader = Leader::new(partition.log().offsets().log_end(), &assignment);
                partition.lead(leader, epoch);
            }
            return self.start_coordinator(partition);
        }
        let may_follow = !replicator.faults.has(id)
            && !replicator.refusals.has(id)
            && !replicator.repairs.pauses_copy(partition)
            && (!is_same_epoch || partition.tier().gate().deferred_restart().is_none())
            && partition.log().failure().is_none_or(|it| it.kind() == Kind::Full);
        let leader = image.broker(state.leader).filter(|it| it.node != own && may_follow);
        let Some(leader) = leader else { return partition.set_role(Role::Idle, epoch) };
        if !is_same_epoch || partition.subscription().is_none() {
            let key = (leader.peer_address.clone(), owner_in_cluster(id, leader.shards).0);
            let mut upstreams = replicator.upstreams.borrow_mut();
            let upstream =
                upstreams.entry(key.clone()).or_insert_with(|| Upstream::start(self, key));
            let session = replicator.last_session.replace(replicator.last_session.get() + 1);
            let subscription =
                Subscription::start(session, leader.incarnation, partition, upstream);
            drop(upstreams);
            partition.set_role(Role::Follower(subscription), epoch);
        }
    }

    /// Starts the coordinators of the partitions that this shard has come to lead.
    pub(in crate::shard) fn start_coordinators(&self) {
        let image = self.image();
        let topics = COORDINATOR_TOPICS.iter().filter_map(|name| image.topic(name));
        for topic in topics.filter(|_| image.is_replicated()) {
            self.owned(topic)
                .filter_map(|id| self.find(id))
                .for_each(|it| self.start_coordinator(&it));
        }
    }

    /// A coordinator forgets the offsets of topics that its shard's image does not have. It starts
    /// only once that image is as new as its leadership, and so has every topic with offsets.
    fn start_coordinator(&self, partition: &Partition<E>) {
        let (image, id) = (self.image(), partition.id);
        let topic = image.topic_by_id(id.topic);
        let Some(topic) = topic.filter(|it| COORDINATOR_TOPICS.contains(&&*it.name)) else {
            return;
        };
        let is_current = hosted(&image, id).is_some_and(|it| it.leader_epoch == partition.epoch());
        if partition.leads() && is_current && !self.has_coordinator(id) {
            self.begin_coordinator(topic, id);
        }
    }
}

fn assignment(image: &Image, id: TopicPartition, state: &PartitionState) -> Assignment {
    let followers = state.replicas.iter().filter(|node| **node != image.node_id()).map(|node| {
        let broker = image.broker(*node).filter(|broker| !broker.is_fenced);
        (*node, state.isr.contains(node), broker.map(|broker| broker.incarnation))
    });
    let configured = image.topic_by_id(id.topic).map_or(1, |it| it.config.min_insync_replicas);
    Assignment {
        partition_epoch: state.partition_epoch,
        followers: followers.collect(),
        min_isr: state.min_isr(configured),
        has_eligible: !state.eligible.is_empty(),
    }
}
