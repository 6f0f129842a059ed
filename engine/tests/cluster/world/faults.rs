//! The faults of a run. Most hit a random node at a random time. The aimed ones wait for a state
//! that chance rarely meets.

use millrace_engine::{
    config::{Change, DRAINED_BROKERS, Operation, REMOVED_VOTERS},
    meta::{Command, ConfigResource, PartitionChange, PartitionState},
    shard::calls::Call,
    types::{NodeId, Offset, TopicPartition},
};

use super::{
    GROUP, PARTITIONS, World,
    damage::{Files, Outage},
    routine::Routine,
    sickness::Target,
    tiers::TierFault,
};
use crate::{
    clients,
    machine::{Ending, Sickness},
    store::Trouble,
};

/// How long an aimed fault waits for each state that it needs.
pub(super) const AIM_MS: usize = 3_000;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Fault {
    Crash,
    CrashOfAll,
    Pause,
    Isolation,
    OneWayCut,
    CorruptFrame,
    Wipe,
    /// Aimed: a disk is wiped while all nodes are down, so its replicas are still eligible.
    WipeInOutage,
    ControlledShutdown,
    AdminRequest,
    LostControlLinks,
    Heal,
    /// An operator removes a voter or drains a broker.
    NodeStateChange,
    /// Aimed: a leader is replaced without learning of it, and its next records reach the
    /// followers after those of its successor.
    DeposedLeader,
    /// Aimed: a leader loses a follower, and cannot tell the controller.
    CutOffLeader,
    /// Aimed: a leader loses records that a follower has, and is back before that follower.
    LostTail,
    /// Aimed: all nodes lose power between the response to a commit and its markers.
    InterruptedCommit,
    /// Aimed: a leader or the coordinator crashes just after a share consumer got a confirmation.
    InterruptedAcknowledgement,
    /// Aimed: the leader of the schema registry's topic is cut off from all other nodes.
    IsolatedSchemaLeader,
    /// A node gets a full, hung or slow disk, or a stuck shard, among whatever else is wrong.
    Sickness,
    /// All nodes get slow and uneven fsyncs, among whatever else is wrong.
    Slowness,
    /// Aimed: the same in a healthy cluster, where reads and writes must go on.
    SlowCluster,
    /// Aimed: the controller of such a cluster is killed, and must be replaced.
    SlowElection,
    /// Aimed: one node gets slow fsyncs, and must keep only what no other node can lead.
    SlowNode,
    /// Aimed: one node gets fsyncs of 200 ms, and must leave the ISRs that can do without it.
    SlowerThanPeers,
    /// Aimed: one node of a healthy cluster gets sick, and the others must go on in time.
    OneSickNode(Sickness, Target),
    /// Aimed: a node of a healthy cluster gets a flipped bit or loses a file.
    Damage(Files, Outage),
    /// Stops, kills and late returns.
    Routine(Routine),
    /// Only in a run with tiered storage.
    Tier(TierFault),
}

/// These heal the cluster first and take long, so runs with them have fewer overlapping faults.
pub(crate) const AIMED_AT_REPLICATION: [Fault; 4] =
    [Fault::WipeInOutage, Fault::DeposedLeader, Fault::CutOffLeader, Fault::LostTail];

/// Every sickness, of every target.
pub(crate) fn one_sick_node() -> Vec<Fault> {
    let targets = [Target::QuorumLeader, Target::QuorumFollower];
    Sickness::ALL.iter().flat_map(|it| targets.map(|at| Fault::OneSickNode(*it, at))).collect()
}

/// Damage to every kind of file, in every kind of outage.
pub(crate) fn damage() -> Vec<Fault> {
    let outages = [Outage::OneNode, Outage::AllNodes];
    let stopped = Files::ALL.iter().flat_map(|it| outages.map(|at| Fault::Damage(*it, at)));
    let running = [Files::Segments, Files::Indexes].map(|it| Fault::Damage(it, Outage::None));
    stopped.chain(running).collect()
}

/// The faults that only a run with tiered storage has, each as often as it is to be chosen.
pub(crate) fn tier_faults() -> Vec<Fault> {
    let aimed = [TierFault::NewLeader, TierFault::StaleUploader, TierFault::CrashInOutage];
    let brief = [TierFault::DeleteRecords, TierFault::TopicDeletion, TierFault::TopicSettings];
    let store = Trouble::ALL.map(TierFault::Store).repeat(3);
    let all = [&aimed[..], &[TierFault::LongOutage], &brief, &brief, &store].concat();
    all.into_iter().map(Fault::Tier).collect()
}

/// The faults of every kind of run, each as often as it is to be chosen, and the `extra` ones.
pub(crate) fn all_faults_and(extra: &[Fault]) -> Vec<Fault> {
    let weights = [
        (Fault::Crash, 5),
        (Fault::CrashOfAll, 1),
        (Fault::Pause, 2),
        (Fault::Isolation, 2),
        (Fault::OneWayCut, 1),
        (Fault::CorruptFrame, 1),
        (Fault::Wipe, 1),
        (Fault::ControlledShutdown, 1),
        (Fault::AdminRequest, 2),
        (Fault::LostControlLinks, 2),
        (Fault::Sickness, 3),
        (Fault::Heal, 5),
    ];
    let all = weights.into_iter().flat_map(|(fault, weight)| std::iter::repeat_n(fault, weight));
    all.chain(extra.iter().copied()).collect()
}

impl World {
    pub(super) fn inject(&mut self, fault: Fault) -> Result<(), String> {
        let count = self.machines.len();
        let (at, other) = (self.random.below(count), self.random.below(count));
        let (seed, node) = (self.random.bits(), at + 1);
        match fault {
            Fault::Crash => self.crash(at),
            Fault::CrashOfAll => {
                let ending = self.random.pick(&[Ending::Kill, Ending::PowerCut]);
                self.end_all(ending);
            }
            Fault::Pause => {
                self.say(format_args!("pause of node {node}"));
                self.machines[at].set_paused(true);
            }
            Fault::Isolation => {
                self.say(format_args!("isolation of node {node}"));
                (0..count).for_each(|it| {
                    [(at, it), (it, at)].into_iter().for_each(|(a, b)| self.wires.block(a, b))
                });
            }
            Fault::OneWayCut => {
                self.say(format_args!("node {node} cannot send to node {}", other + 1));
                self.wires.block(at, other);
            }
            Fault::CorruptFrame => self.wires.corrupt_next(),
            Fault::Wipe => self.wipe(seed)?,
            Fault::WipeInOutage => {
                self.wipe(seed)?;
                self.end_all(Ending::Kill);
            }
            Fault::ControlledShutdown => {
                self.say(format_args!("controlled shutdown of node {node}"));
                self.machines[at].shut_down(self.random.chance(50));
            }
            Fault::AdminRequest => self.administer(at),
            Fault::LostControlLinks => {
                self.say(format_args!("node {node} loses its control links"));
                self.wires.strand(at);
            }
            Fault::Heal => self.heal(),
            Fault::NodeStateChange => self.change_node_state(node),
            Fault::DeposedLeader => self.depose_leader()?,
            Fault::CutOffLeader => self.cut_off_leader()?,
            Fault::LostTail => self.lose_tail()?,
            Fault::InterruptedCommit => self.interrupt_commit()?,
            Fault::InterruptedAcknowledgement => self.interrupt_acknowledgement()?,
            Fault::IsolatedSchemaLeader => self.isolate_schema_leader()?,
            Fault::Sickness => self.sicken_any(at),
            Fault::Slowness => self.slow_down(),
            Fault::SlowNode => self.observe_slow_node(at)?,
            Fault::SlowerThanPeers => self.observe_slower_disk(at)?,
            Fault::SlowCluster => self.observe_slowness()?,
            Fault::SlowElection => self.observe_slow_election()?,
            Fault::OneSickNode(sickness, target) => self.observe_sickness(sickness, target)?,
            Fault::Damage(files, outage) => self.damage(files, outage)?,
            Fault::Routine(routine) => self.go_through(routine, at)?,
            Fault::Tier(fault) => self.disturb_tiers(fault)?,
        }
        Ok(())
    }

    pub(super) fn crash(&mut self, at: usize) {
        let ending = self.random.pick(&[Ending::Kill, Ending::PowerCut]);
        self.say(format_args!("{ending:?} of node {}", at + 1));
        self.machines[at].end(ending, self.random.bits());
        if self.random.chance(50) {
            self.machines[at].start(&mut self.random);
        }
    }

    fn end_all(&mut self, ending: Ending) {
        self.say(format_args!("{ending:?} of all nodes"));
        self.machines.iter_mut().for_each(|it| it.end(ending, self.random.bits()));
        self.heal();
    }

    pub(super) fn is_replicated(&self) -> bool {
        let is_full =
            |it: &PartitionState| it.isr.len() == it.replicas.len() && !it.is_reassigning();
        let mut topics = self.image.iter().flat_map(|image| image.topics());
        self.is_online() && topics.all(|topic| topic.partitions.iter().all(is_full))
    }

    /// A run wipes one disk at most, and only if another disk has everything, whatever follows.
    fn wipe(&mut self, seed: u64) -> Result<(), String> {
        let at = self.bad_disk;
        self.heal();
        self.run_at_most(1_000, |world| !world.is_replicated())?;
        if self.is_replicated() && !std::mem::replace(&mut self.has_wiped, true) {
            self.say(format_args!("wipe of node {}", at + 1));
            self.wiped_node = Some(NodeId(i32::try_from(at + 1).expect("small")));
            self.machines[at].end(Ending::Wipe, seed);
            self.machines[at].start(&mut self.random);
        }
        Ok(())
    }

    /// Whether a partition rightly waits for an operator. With `min.insync.replicas=1`, its ISR can
    /// shrink to the wiped node before the controller has heard of the wipe.
    pub(super) fn awaits_wiped_disk(&self) -> bool {
        let topics = self.image.iter().flat_map(|image| image.topics());
        let unguarded = topics.filter(|topic| topic.config.min_insync_replicas == 1);
        unguarded.flat_map(|topic| topic.partitions.iter()).any(|it| {
            let is_electable = it.replicas.iter().any(|node| it.is_electable(*node));
            !is_electable && self.wiped_node.is_some_and(|node| it.emptied[..] == [node])
        })
    }

    fn administer(&mut self, at: usize) {
        let partition = self.random.below(self.loads.len());
        let Some((id, _)) = self.state(partition) else { return };
        let mut replicas: Vec<_> = (1..).map(NodeId).take(self.machines.len()).collect();
        replicas.rotate_left(at);
        replicas.truncate(self.random.pick(&[2, 3, 3]));
        let change = match self.random.below(5) {
            0 => PartitionChange::ElectPreferred,
            1 => PartitionChange::CancelReassignment,
            2 => return self.delete_records(partition % PARTITIONS),
            _ => PartitionChange::Reassign { replicas, may_resize: true },
        };
        self.say(format_args!("partition {partition}: {change:?}"));
        self.submit(Command::ChangePartitions(vec![(id, change)]));
    }

    /// Removes or restores a voter, or drains a broker, without the checks of the admin API.
    fn change_node_state(&mut self, node: usize) {
        // A quorum of one or two cannot lose a disk.
        (self.has_wiped, self.has_changed_voters) = (true, true);
        let name = self.random.pick(&[REMOVED_VOTERS, REMOVED_VOTERS, DRAINED_BROKERS]).to_owned();
        let operation = match self.random.chance(65) {
            true => Operation::Append(node.to_string()),
            false => Operation::Subtract(node.to_string()),
        };
        self.say(format_args!("{name}: {operation:?}"));
        let (resource, changes) = (ConfigResource::Broker(None), vec![Change { name, operation }]);
        self.submit(Command::AlterConfig { resource, changes, validate_only: false });
    }

    /// Deletes the older half of a partition.
    pub(super) fn delete_records(&mut self, at: usize) {
        let (id, state) = self.state(at).expect("the topic exists");
        let below = Offset(self.loads[at].history().borrow().committed_end().0 / 2);
        let Some(machine) = (state.leader.0 > 0).then(|| self.machine(state.leader)) else {
            return;
        };
        let Some(shard) = machine.shard() else { return };
        self.say(format_args!("partition {at}: delete below {below}"));
        self.loads[at].history().borrow_mut().allow_deletion(below);
        machine.spawn(async move {
            let _may_fail = Box::pin(shard.call(id, Call::DeleteRecords, below.0)).await;
        });
    }
}

// Aimed faults.
impl World {
    /// Heals the cluster, and returns a partition with the machines of its leader and a follower.
    fn aim_at(&mut self, at: usize) -> Result<Option<(TopicPartition, usize, usize)>, String> {
        self.heal();
        self.run_at_most(AIM_MS, Self::is_replicated)?;
        let (id, state) = self.state(at).expect("the topic exists");
        let index = |node: &NodeId| usize::try_from(node.0 - 1).ok();
        let follower = state.isr.iter().rfind(|node| **node != state.leader).and_then(index);
        Ok(index(&state.leader).zip(follower).map(|(leader, follower)| (id, leader, follower)))
    }

    fn log_end(&self, machine: usize, id: TopicPartition) -> Option<Offset> {
        Some(self.machines[machine].log_of(id)?.offsets().log_end())
    }

    /// Cuts a leader's control links, and waits for its successor.
    fn strand_leader(&mut self, at: usize, leader: usize) -> Result<(), String> {
        self.say(format_args!("leader {} loses its control links", leader + 1));
        self.wires.strand(leader);
        let epoch = |world: &Self| world.state(at).map(|(_, state)| state.leader_epoch);
        let before = epoch(self);
        self.run_at_most(AIM_MS, |world| epoch(world) > before)
    }

    fn depose_leader(&mut self) -> Result<(), String> {
        let at = self.random.below(PARTITIONS);
        let Some((id, leader, follower)) = self.aim_at(at)? else { return Ok(()) };
        self.strand_leader(at, leader)?;
        (0..self.machines.len()).for_each(|to| self.wires.block(leader, to));
        let first_producer = self.now_ms << 16;
        for producer in first_producer..first_producer + 10 {
            clients::produce_unreplicated(&self.machines[leader], id, producer);
        }
        let copied = self.log_end(follower, id).map(|end| end.plus(1));
        self.run_at_most(AIM_MS, |world| world.log_end(follower, id) > copied)?;
        self.wires.heal();
        self.wires.strand(leader);
        self.run_at_most(500, |_| false)
    }

    fn cut_off_leader(&mut self) -> Result<(), String> {
        let at = self.random.below(PARTITIONS);
        let Some((_, leader, follower)) = self.aim_at(at)? else { return Ok(()) };
        self.say(format_args!("node {} cannot send to node {}", leader + 1, follower + 1));
        self.wires.block(leader, follower);
        self.strand_leader(at, leader)?;
        self.run_at_most(500, |_| false)
    }

    fn lose_tail(&mut self) -> Result<(), String> {
        let at = self.random.below(PARTITIONS);
        let Some((id, leader, follower)) = self.aim_at(at)? else { return Ok(()) };
        self.say(format_args!("leader {} loses what node {} has", leader + 1, follower + 1));
        let written = self.log_end(leader, id).map(|end| end.plus(1));
        self.machines[leader].sicken(Sickness::HungDisk, &mut self.random);
        self.run_at_most(AIM_MS, |world| world.log_end(follower, id) > written)?;
        self.machines[leader].cure();
        self.machines[follower].set_paused(true);
        self.machines[leader].end(Ending::PowerCut, self.random.bits());
        self.machines[leader].start(&mut self.random);
        self.run_at_most(AIM_MS, |it| it.log_end(leader, id) >= it.log_end(follower, id))?;
        self.heal();
        Ok(())
    }

    fn interrupt_acknowledgement(&mut self) -> Result<(), String> {
        let at = self.random.pick(&[0, 1, GROUP]);
        let Some((_, leader, _)) = self.aim_at(at)? else { return Ok(()) };
        let confirmations = |world: &Self| world.queue.as_ref().map(|it| it.confirmations());
        let before = confirmations(self);
        self.run_at_most(AIM_MS, |world| confirmations(world) != before)?;
        self.crash(leader);
        Ok(())
    }

    fn interrupt_commit(&mut self) -> Result<(), String> {
        self.heal();
        let commits = |world: &Self| world.transactions.as_ref().map(|it| it.commits());
        let before = commits(self);
        self.run_at_most(AIM_MS, |world| commits(world) != before)?;
        self.end_all(Ending::PowerCut);
        Ok(())
    }
}
