//! The controller's decisions: fencing, elections, ISR changes and the end of reassignments.
//!
//! It does no I/O. The metadata, requests and the liveness of brokers go in, and records come out.
//! docs/design/replication.md states the safety rules that the comments here refer to by number.

use std::{borrow::Cow, collections::BTreeMap};

use super::{
    assignment::spread,
    default_replicas::NEVER_STARTED,
    election::{Election, KnownLogs, Verdict},
    reassignment,
};
use crate::{
    config::NodeStates,
    meta::{
        image::{Image, Topic},
        records::{
            levels::CONTROLLER_RUN_LEVEL,
            partition::{NO_LEADER, PartitionState, Replicas},
            record::Record,
            registration::{ControllerRun, Registration},
        },
    },
    planted::{Bug, is_planted},
    types::{LeaderEpoch, NodeId, PartitionIndex, TopicPartition},
};

/// What the failure detector knows about one incarnation of a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Liveness {
    /// It answered a moment ago.
    Alive,
    /// It is alive, but has no disk space for records, so it leads only what no other broker can.
    Full,
    /// It is alive, but much slower than the others, so it leads only what they cannot.
    Sick,
    /// It has not answered recently, but not for long enough to fence it.
    Unknown,
    /// Its process has ended, or it has been silent for too long.
    Dead,
}

impl Liveness {
    fn is_alive(self) -> bool {
        matches!(self, Self::Alive | Self::Full | Self::Sick)
    }
}

/// The verdicts of the elections in one round.
pub(crate) type Verdicts = Vec<(TopicPartition, Verdict)>;

/// The decisions of one round, on one version of the metadata.
pub(crate) struct Decisions<'a> {
    image: &'a Image,
    liveness: &'a dyn Fn(&Registration) -> Liveness,
    brokers: BTreeMap<NodeId, Registration>,
    /// The runs that nodes without the broker role have registered in this round.
    controller_runs: BTreeMap<NodeId, ControllerRun>,
    full: Vec<NodeId>,
    sick: Vec<NodeId>,
    changed: BTreeMap<TopicPartition, PartitionState>,
    settled: Option<&'a Image>,
}

impl<'a> Decisions<'a> {
    /// Begins a round by fencing the brokers that are dead.
    pub(crate) fn new(image: &'a Image, liveness: &'a dyn Fn(&Registration) -> Liveness) -> Self {
        let mut brokers: BTreeMap<_, _> = image.brokers().map(|it| (it.node, it.clone())).collect();
        for broker in brokers.values_mut() {
            broker.is_fenced |= liveness(broker) == Liveness::Dead;
        }
        let full = image.brokers().filter(|it| liveness(it) == Liveness::Full);
        let full = full.map(|broker| broker.node).collect();
        let sick = image.brokers().filter(|it| liveness(it) == Liveness::Sick);
        let sick = sick.map(|broker| broker.node).collect();
        let (controller_runs, changed) = Default::default();
        Self { image, liveness, brokers, controller_runs, full, sick, changed, settled: None }
    }

    /// Lets the round skip the topics that are the same in `settled`. A round on that image must
    /// have found no change and no election, with the same liveness.
    pub(crate) fn skip_topics_of(&mut self, settled: &'a Image) {
        assert!(settled.version() <= self.image.version(), "it is the image of an earlier round");
        self.settled = Some(settled).filter(|it| it.has_same_cluster_state(self.image));
    }

    /// A new incarnation starts fenced, so it never leads in an epoch of the old one (rule 4).
    pub(crate) fn register(&mut self, mut new: Registration) {
        let old = self.brokers.get(&new.node);
        let is_taken = |old: &Registration| {
            !matches!((self.liveness)(old), Liveness::Dead | Liveness::Unknown)
        };
        if old.is_some_and(|old| old.incarnation == new.incarnation || is_taken(old)) {
            return;
        }
        (new.is_fenced, new.run) = (true, old.map_or(0, |old| old.run));
        self.brokers.insert(new.node, new);
    }

    /// Registers a node that is only a controller. The run number of one disk never decreases.
    pub(crate) fn register_controller(&mut self, mut new: ControllerRun) {
        let pending = self.controller_runs.get(&new.node).copied();
        let old = pending.or(self.image.controller_run(new.node)).filter(|it| it.disk == new.disk);
        new.number = new.number.max(old.map_or(0, |old| old.number));
        if old != Some(new) && self.image.protocol_level() >= CONTROLLER_RUN_LEVEL {
            self.controller_runs.insert(new.node, new);
        }
        if self.brokers.get(&new.node).is_some_and(|it| it.incarnation == NEVER_STARTED) {
            self.remove_replicas_of(new.node);
        }
    }

    /// Takes back the replicas of a voter that was expected to be a broker. They never existed.
    fn remove_replicas_of(&mut self, node: NodeId) {
        let image = self.image;
        for (id, _) in image.topics().flat_map(|topic| partitions_of(topic)) {
            let current = self.current(id).filter(|it| it.0.replicas.contains(&node));
            let Some((mut state, _)) = current else { continue };
            // Without its target, a reassignment would end with fewer replicas, or never.
            if state.is_reassigning() && !state.removing.contains(&node) {
                state = reassignment::cancel(&state);
            }
            for nodes in [&mut state.replicas, &mut state.adding, &mut state.removing] {
                nodes.retain(|other| *other != node);
            }
            self.change(id, state);
        }
    }

    /// Lets a broker lead and join ISRs, if the controller can reach it.
    pub(crate) fn unfence(&mut self, node: NodeId, incarnation: u64, run: u64) {
        let Some(broker) = self.brokers.get_mut(&node) else { return };
        // The partitions of an earlier incarnation are taken away in a round of their own.
        let is_settled = self.image.broker(node).is_some_and(|it| it.incarnation == incarnation);
        let is_reachable = (self.liveness)(broker).is_alive();
        if is_settled && is_reachable && broker.incarnation == incarnation {
            (broker.is_fenced, broker.run) = (false, run);
        }
    }

    /// Fences a broker at its own request.
    pub(crate) fn fence(&mut self, node: NodeId, incarnation: u64) {
        if let Some(broker) = self.brokers.get_mut(&node) {
            broker.is_fenced |= broker.incarnation == incarnation;
        }
    }

    /// Whether this incarnation is the registered one.
    pub(crate) fn is_registered(&self, node: NodeId, incarnation: u64) -> bool {
        self.brokers.get(&node).is_some_and(|broker| broker.incarnation == incarnation)
    }

    fn is_unfenced(&self, node: NodeId) -> bool {
        self.brokers.get(&node).is_some_and(|broker| !broker.is_fenced)
    }

    fn can_lead(&self, node: NodeId) -> bool {
        let broker = self.brokers.get(&node).filter(|broker| !broker.is_fenced);
        broker.is_some_and(|broker| (self.liveness)(broker).is_alive())
    }

    fn node_states(&self) -> &NodeStates {
        &self.image.config().cluster.nodes
    }

    /// The state of a partition so far in this round, and its minimum ISR.
    fn current(&self, id: TopicPartition) -> Option<(PartitionState, usize)> {
        let topic = self.image.topic_by_id(id.topic)?;
        let state = self.changed.get(&id).or(topic.partition(id.partition))?;
        Some((state.clone(), state.min_isr(topic.config.min_insync_replicas)))
    }

    fn change(&mut self, id: TopicPartition, mut state: PartitionState) {
        state.partition_epoch += 1;
        self.changed.insert(id, state);
    }

    /// A leader's compare-and-set on the ISR (rule 2). A refusal raises the partition epoch too,
    /// which tells the leader that no copy of its proposal can succeed any more.
    pub(crate) fn alter_isr(
        &mut self,
        id: TopicPartition,
        leader: NodeId,
        partition_epoch: i32,
        followers: &[(NodeId, u64)],
    ) {
        let Some((mut state, min_isr)) = self.current(id) else { return };
        if state.leader != leader || state.partition_epoch != partition_epoch {
            return;
        }
        let is_valid = |&(node, incarnation): &(NodeId, u64)| {
            state.isr.contains(&node)
                || (self.is_unfenced(node) && self.is_registered(node, incarnation))
        };
        if followers.iter().all(is_valid) {
            let is_wanted = |node: &NodeId| followers.iter().any(|(other, _)| other == node);
            let isr = state.replicas.iter().copied().filter(|it| *it == leader || is_wanted(it));
            let isr = isr.collect();
            set_isr(&mut state, isr, min_isr);
        }
        self.change(id, state);
    }

    /// Replaces a leader that has asked for it, and takes it out of the ISR in the same step. At
    /// least two replicas and the minimum must remain.
    pub(crate) fn hand_over(
        &mut self,
        id: TopicPartition,
        leader: NodeId,
        partition_epoch: i32,
        successor: NodeId,
    ) {
        let Some((mut state, min_isr)) = self.current(id) else { return };
        let others = state.isr.iter().copied().filter(|it| *it != leader && self.can_lead(*it));
        let others: Replicas = others.collect();
        if (state.leader, state.partition_epoch) == (leader, partition_epoch)
            && others.contains(&successor)
            && others.len() >= min_isr.max(2)
        {
            state.isr.retain(|node| *node != leader);
            state.leader = successor;
            state.leader_epoch.0 += 1;
            self.change(id, state);
        }
    }

    /// A replica may lack committed records (rule 6). The new leader epoch voids all that it has
    /// acknowledged. The last electable replica stays so, unless its log is missing or an old copy.
    /// It is then `Standing::Awaited`.
    pub(crate) fn disqualify(
        &mut self,
        id: TopicPartition,
        node: NodeId,
        leader_epoch: LeaderEpoch,
        is_empty: bool,
    ) {
        let Some((mut state, _)) = self.current(id) else { return };
        if state.leader_epoch != leader_epoch || !state.replicas.contains(&node) {
            return;
        }
        if is_empty && !state.emptied.contains(&node) {
            let at = if state.is_electable(node) { state.emptied.len() } else { 0 };
            state.emptied.insert(at, node);
        }
        if is_empty || !state.depends_on(node) {
            state.isr.retain(|other| *other != node);
            state.eligible.retain(|other| *other != node);
        }
        state.leader_epoch.0 += 1;
        self.change(id, state);
    }

    /// Disqualifies a replica whose recovery has dropped corrupt records. If it is the last
    /// electable one, it stays eligible, and the election waits for the logs of the others.
    pub(crate) fn suspect(&mut self, id: TopicPartition, node: NodeId, leader_epoch: LeaderEpoch) {
        if let Some((mut state, min_isr)) = self.current(id)
            && state.leader_epoch == leader_epoch
            && state.depends_on(node)
            && !state.emptied.contains(&node)
        {
            set_isr(&mut state, Replicas::new(), min_isr);
            state.emptied.push(node);
            self.change(id, state);
        }
        self.disqualify(id, node, leader_epoch, false);
    }

    /// Gives a topic more replicas as brokers join, up to `wanted`.
    pub(crate) fn grow(&mut self, topic: &Topic, wanted: usize) {
        let is_usable =
            |node: &NodeId| self.can_lead(*node) && self.image.takes_new_replicas(*node);
        let with_space = self.brokers.keys().copied().filter(|node| !self.full.contains(node));
        let brokers: Vec<_> = with_space.filter(is_usable).collect();
        for (id, _) in partitions_of(topic) {
            let Some((state, _)) = self.current(id) else { continue };
            let first = id.partition.0.unsigned_abs() as usize;
            let (mut rotated, mut target) = (brokers.clone(), state.replicas.clone());
            rotated.rotate_left(first % brokers.len().max(1));
            spread(self.image, &mut target, &rotated, wanted);
            if target.len() > state.replicas.len() && !state.is_reassigning() {
                // The first broker would otherwise stay the preferred leader of every partition.
                let preferred = first % target.len();
                target.rotate_left(preferred);
                self.change(id, reassignment::begin(&state, &target));
            }
        }
    }

    /// Ends the round: every partition gets the leader and ISR that the brokers now allow. With
    /// `rebalance`, preferred leaders take over where they can.
    pub(crate) fn finish(
        mut self,
        rebalance: bool,
        logs: &dyn Fn(TopicPartition, &PartitionState) -> KnownLogs,
    ) -> (Vec<Record>, Verdicts) {
        let (image, mut verdicts) = (self.image, Verdicts::new());
        let is_new = |broker: &&Registration| image.broker(broker.node) != Some(*broker);
        let mut records: Vec<_> =
            self.brokers.values().filter(is_new).cloned().map(Record::BrokerChanged).collect();
        records.extend(self.controller_runs.values().copied().map(Record::ControllerChanged));
        let alive: Vec<_> = self.brokers.keys().copied().filter(|it| self.can_lead(*it)).collect();
        let is_calm = records.is_empty() && self.changed.is_empty() && !rebalance;
        let topics: Vec<_> = match self.settled.filter(|_| is_calm) {
            Some(settled) => image.topics_changed_from(settled).collect(),
            None => image.topics().collect(),
        };
        for topic in topics {
            let mut changes = Vec::new();
            for (id, stored) in partitions_of(topic) {
                let before = self.changed.remove(&id).unwrap_or_else(|| stored.clone());
                let mut state = before.clone();
                let candidates = self.candidates(&state, &alive);
                let verdict =
                    self.settle(&mut state, topic, &candidates, rebalance, &|it| logs(id, it));
                verdicts.extend(verdict.map(|it| (id, it)));
                state.partition_epoch += i32::from(state != before);
                if state != *stored {
                    changes.push((id.partition.0.unsigned_abs(), state));
                }
            }
            if !changes.is_empty() {
                records.push(Record::PartitionsChanged { id: topic.id, changes });
            }
        }
        let retired = image.brokers().filter(|broker| self.has_retired(broker));
        records.extend(retired.map(|broker| Record::BrokerRemoved(broker.node)));
        (records, verdicts)
    }

    /// Whether a broker has no replicas left, and is decommissioned and has stopped, or has turned
    /// out to be only a controller.
    fn has_retired(&self, broker: &Registration) -> bool {
        let mut partitions = self.image.topics().flat_map(|topic| &topic.partitions);
        let is_controller =
            broker.incarnation == NEVER_STARTED && self.image.controller_run(broker.node).is_some();
        (is_controller || self.node_states().is_decommissioned(broker.node))
            && self.brokers.get(&broker.node) == Some(broker)
            && (self.liveness)(broker) == Liveness::Dead
            && !partitions.any(|state| state.replicas.contains(&broker.node))
    }

    fn is_healthy(&self, node: NodeId) -> bool {
        !self.sick.contains(&node) && !self.full.contains(&node)
    }

    /// The live brokers, without the sick ones if a healthy replica is as fit to lead.
    fn candidates<'b>(&self, state: &PartitionState, alive: &'b [NodeId]) -> Cow<'b, [NodeId]> {
        if self.sick.is_empty() || state.suspect().is_some() {
            return alive.into();
        }
        let is_healthy = |node: &NodeId| alive.contains(node) && self.is_healthy(*node);
        let has_isr = state.isr.iter().any(|node| alive.contains(node));
        match if has_isr { &state.isr } else { &state.eligible }.iter().any(is_healthy) {
            true => alive.iter().copied().filter(|node| !self.sick.contains(node)).collect(),
            false => alive.into(),
        }
    }

    /// Replaces a sick leader with a healthy in-sync replica. It also leaves the ISR if the minimum
    /// remains, because its successor would wait for it.
    fn relieve_sick_leader(&self, state: &mut PartitionState, alive: &[NodeId], min_isr: usize) {
        let sick = state.leader;
        let is_healthy = |node: &NodeId| alive.contains(node) && self.is_healthy(*node);
        if self.sick.contains(&sick)
            && let Some(successor) = state.isr.iter().copied().find(is_healthy)
        {
            state.leader = successor;
            if state.isr.len() > min_isr {
                state.isr.retain(|node| *node != sick);
            }
        }
    }

    fn settle(
        &self,
        state: &mut PartitionState,
        topic: &Topic,
        alive: &[NodeId],
        rebalance: bool,
        logs: &dyn Fn(&PartitionState) -> KnownLogs,
    ) -> Option<Verdict> {
        let (leader, replicas) = (state.leader, state.replicas.len());
        let configured = topic.config.min_insync_replicas;
        let keeps = |node| is_planted(Bug::KeepEpochAfterRestart) && node == leader;
        let mut isr: Replicas =
            state.isr.iter().copied().filter(|it| self.is_unfenced(*it) || keeps(*it)).collect();
        // Do not make the partition depend on replicas that may be dead too.
        let has_lost_one = isr.len() < state.isr.len() || !isr.contains(&leader);
        if has_lost_one && !isr.iter().any(|it| alive.contains(it) || keeps(*it)) {
            isr.clear();
        }
        set_isr(state, isr, state.min_isr(configured));
        reassignment::complete(state, configured, alive);
        let may_take_over = |state: &PartitionState, node: &NodeId| {
            state.isr.contains(node)
                && alive.contains(node)
                && !self.node_states().is_drained(*node)
        };
        let has_space = |node: &NodeId| !self.full.contains(node);
        let preferred = state.replicas.first().copied().unwrap_or(NO_LEADER);
        self.relieve_sick_leader(state, alive, state.min_isr(configured));
        if rebalance && may_take_over(state, &preferred) && has_space(&preferred) {
            state.leader = preferred;
        }
        let verdict = (!state.isr.contains(&state.leader)).then(|| {
            let allows_unclean = topic.config.unclean_leader_election_enable;
            Election { image: self.image, topic, alive, logs: &logs(state), allows_unclean }
                .decide(state)
                .apply(state)
        });
        if self.node_states().is_drained(state.leader) {
            let successor = state.replicas.iter().copied().find(|it| may_take_over(state, it));
            state.leader = successor.unwrap_or(state.leader);
        }
        if !has_space(&state.leader) {
            let mut successors = state.replicas.iter().copied().filter(has_space);
            state.leader = successors.find(|it| may_take_over(state, it)).unwrap_or(state.leader);
        }
        set_isr(state, state.isr.clone(), state.min_isr(configured));
        // A replica that was removed deletes its log, so its acknowledgements are void.
        if state.leader != leader || state.replicas.len() < replicas {
            state.leader_epoch.0 += 1;
        }
        verdict
    }
}

fn partitions_of(topic: &Topic) -> impl Iterator<Item = (TopicPartition, &PartitionState)> {
    let ids = (0..).map(|at| TopicPartition { topic: topic.id, partition: PartitionIndex(at) });
    ids.zip(&topic.partitions)
}

/// Replaces the ISR. Below the minimum nothing is committed, so those who leave stay eligible.
fn set_isr(state: &mut PartitionState, isr: Replicas, min_isr: usize) {
    if isr.len() >= min_isr {
        state.eligible.clear();
    } else {
        state.eligible.extend(state.isr.iter().copied().filter(|node| *node != state.leader));
        state.eligible.extend(state.isr.contains(&state.leader).then_some(state.leader));
        state.eligible.retain(|node| !isr.contains(node));
    }
    state.emptied.retain(|node| !isr.contains(node));
    state.isr = isr;
}

#[cfg(test)]
mod tests;
