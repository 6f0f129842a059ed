//! The faults of a run with tiered storage.

use millrace_engine::{
    config::{Change, Operation},
    meta::{Command, ConfigResource, PartitionChange, PartitionState, TopicRef},
    types::{NodeId, Offset, TopicPartition},
};

use crate::{
    load::PARTITIONS,
    machine::Ending,
    store::Trouble,
    tiers::PASSING_TOPIC,
    world::{World, faults::AIM_MS},
};

#[derive(Clone, Copy, Debug)]
pub(crate) enum TierFault {
    /// The store has trouble for a while, for all nodes or for one. Healing the cluster does not
    /// end it.
    Store(Trouble),
    DeleteRecords,
    /// A topic is deleted, or created again.
    TopicDeletion,
    /// A topic stops or resumes its uploads, or turns tiering off or on.
    TopicSettings,
    /// Aimed: the store is down until compaction has removed tombstones.
    LongOutage,
    /// Aimed: a partition gets a new replica, which then leads it.
    NewLeader,
    /// Aimed: a leader with slow and failing requests is replaced without learning of it.
    StaleUploader,
    /// Aimed: a leader crashes while the store is down.
    CrashInOutage,
    /// Aimed: the only replica that is left lacks records of the bucket, or has other ones.
    UncleanElection,
}

fn index_of(node: NodeId) -> usize {
    usize::try_from(node.0 - 1).expect("a node")
}

impl World {
    pub(in crate::world) fn disturb_tiers(&mut self, fault: TierFault) -> Result<(), String> {
        let at = self.random.below(self.tiers().readers.len());
        self.say(format_args!("{fault:?}, reader {at}"));
        match fault {
            TierFault::Store(trouble) => {
                let machine =
                    self.random.chance(40).then(|| self.random.below(self.machines.len()));
                let for_ms = self.random.pick(&[300, 1_500, 4_000]);
                self.say(format_args!("it lasts {for_ms} ms, for the machine {machine:?}"));
                self.tiers().store.disturb(trouble, machine, for_ms);
            }
            TierFault::DeleteRecords => self.delete_records(at % PARTITIONS),
            TierFault::TopicDeletion => self.toggle_passing_topic(),
            TierFault::NewLeader => self.replace_leader(at)?,
            TierFault::StaleUploader => self.strand_uploader(at)?,
            TierFault::TopicSettings => self.alter_passing_topic(),
            TierFault::LongOutage => {
                self.run_at_most(500, |_| false)?;
                self.tiers().store.disturb(Trouble::Outage, None, 4_000);
                self.run_at_most(4_500, |_| false)?;
            }
            TierFault::CrashInOutage => self.crash_in_outage(at)?,
            TierFault::UncleanElection => self.elect_uncleanly(at)?,
        }
        Ok(())
    }

    fn has_passing_topic(&self) -> bool {
        self.image.iter().any(|image| image.topic(PASSING_TOPIC).is_some())
    }

    pub(super) fn toggle_passing_topic(&mut self) {
        let tiers = self.tiers.as_ref().expect("the run is tiered");
        let command = match self.has_passing_topic() {
            true => Command::DeleteTopic(TopicRef::Name(PASSING_TOPIC.to_owned())),
            false => Command::CreateTopic(tiers.passing_topic(&mut self.random)),
        };
        self.submit(command);
    }

    fn alter_passing_topic(&mut self) {
        let name = self.random.pick(&["remote.storage.enable", "remote.log.copy.disable"]);
        let value = self.random.chance(50).to_string();
        let changes = vec![Change { name: name.to_owned(), operation: Operation::Set(value) }];
        let resource = ConfigResource::Topic(PASSING_TOPIC.to_owned());
        self.submit(Command::AlterConfig { resource, changes, validate_only: false });
    }

    fn crash_in_outage(&mut self, at: usize) -> Result<(), String> {
        self.run_at_most(AIM_MS, |world| world.needs_bucket(0) && world.needs_bucket(1))?;
        let Some((_, state)) = self.aim_at_tier(at)? else { return Ok(()) };
        self.tiers().store.disturb(Trouble::Outage, None, AIM_MS);
        self.crash(index_of(state.leader));
        self.heal();
        self.run_at_most(1_000, |_| false)
    }

    /// Whether no replica of a partition has its first record on disk.
    fn needs_bucket(&self, at: usize) -> bool {
        let (id, state) = self.tiered_state(at);
        state.replicas.iter().all(|node| {
            self.machine(*node).log_of(id).is_some_and(|log| log.offsets().log_start() > Offset(0))
        })
    }

    /// Heals the cluster, and returns a partition if all its replicas are in sync.
    fn aim_at_tier(
        &mut self,
        at: usize,
    ) -> Result<Option<(TopicPartition, PartitionState)>, String> {
        self.heal();
        self.run_at_most(AIM_MS, Self::is_replicated)?;
        let (id, state) = self.tiered_state(at);
        Ok((self.is_replicated() && state.leader.0 > 0).then(|| (id, state.clone())))
    }

    /// Returns whether the partition has reached these replicas in time.
    fn reassign(&mut self, at: usize, replicas: &[NodeId]) -> Result<bool, String> {
        let change = PartitionChange::Reassign { replicas: replicas.to_vec(), may_resize: true };
        self.submit(Command::ChangePartitions(vec![(self.tiered_state(at).0, change)]));
        let is_done = |world: &Self| {
            let (_, state) = world.tiered_state(at);
            state.replicas[..] == *replicas && !state.is_reassigning()
        };
        self.run_at_most(AIM_MS, is_done).map(|()| is_done(self))
    }

    fn replace_leader(&mut self, at: usize) -> Result<(), String> {
        let Some((id, state)) = self.aim_at_tier(at)? else { return Ok(()) };
        let mut others = (1..).map(NodeId).take(self.machines.len());
        let new = others.clone().find(|node| !state.replicas.contains(node));
        let new = new.or_else(|| others.find(|node| *node != state.leader)).expect("three nodes");
        let old: Vec<_> = state.replicas.iter().copied().filter(|it| *it != new).take(2).collect();
        let is_gone = |world: &Self| world.machine(new).log_of(id).is_none();
        if !self.reassign(at, &old)? {
            return Ok(());
        }
        self.run_at_most(AIM_MS, is_gone)?;
        let start = self.new_replica_start(at).filter(|_| is_gone(self));
        let kept = if self.tiers().is_lossy { 1 } else { 2 };
        if self.reassign(at, &[&[new], &old[..kept]].concat())? {
            let found = self.machine(new).log_of(id).map(|log| log.offsets().log_start());
            if found.is_some() && found < start {
                return Err(format!("a new replica starts at {found:?}, not at {start:?}"));
            }
            self.submit(Command::ChangePartitions(vec![(id, PartitionChange::ElectPreferred)]));
        }
        Ok(())
    }

    /// The bucket's end, if a new replica must not copy the records before it.
    fn new_replica_start(&self, at: usize) -> Option<Offset> {
        let book = self.tiers().readers[at].book.borrow();
        Some(book.uploaded_end()).filter(|end| *end > book.deletable() && self.needs_bucket(at))
    }

    fn strand_uploader(&mut self, at: usize) -> Result<(), String> {
        let Some((_, state)) = self.aim_at_tier(at)? else { return Ok(()) };
        let leader = index_of(state.leader);
        let trouble = self.random.pick(&[Trouble::Errors, Trouble::Delays]);
        self.tiers().store.disturb(trouble, Some(leader), 1_000);
        self.wires.strand(leader);
        self.run_at_most(AIM_MS, |it| it.tiered_state(at).1.leader_epoch > state.leader_epoch)?;
        self.run_at_most(300, |_| false)?;
        // It now learns of it, and deletes its leftovers while its successor uploads.
        self.tiers().store.disturb(Trouble::Delays, Some(leader), AIM_MS);
        self.wires.heal();
        self.run_at_most(1_500, |_| false)
    }

    fn elect_uncleanly(&mut self, at: usize) -> Result<(), String> {
        let Some((id, state)) = self.aim_at_tier(at)? else { return Ok(()) };
        let follower = state.replicas.iter().find(|node| **node != state.leader);
        let (leader, follower) = (index_of(state.leader), index_of(*follower.expect("a follower")));
        let behind = self.machines[follower].log_of(id).map(|log| log.offsets().log_end());
        self.machines[follower].end(Ending::Kill, self.random.bits());
        let end = |world: &Self| world.tiers().readers[at].book.borrow().uploaded_end();
        if self.random.chance(50) {
            self.run_at_most(AIM_MS, |world| Some(end(world)) > behind)?;
            return self.swap_leader(at, leader, follower);
        }
        // The first leader comes back with a tail that differs from what the second has uploaded.
        let calm_ms = self.random.pick(&[200, 500, 2_500]);
        self.tiers().store.disturb(Trouble::Outage, Some(leader), calm_ms);
        self.run_at_most(calm_ms, |_| false)?;
        self.swap_leader(at, leader, follower)?;
        let before = end(self).max(behind.unwrap_or_default());
        self.run_at_most(AIM_MS, |world| end(world) > before)?;
        self.swap_leader(at, follower, leader)
    }

    /// Kills one replica and starts another, and waits for its unclean election.
    fn swap_leader(&mut self, at: usize, old: usize, new: usize) -> Result<(), String> {
        let before = self.tiered_state(at).1.unclean_epoch;
        self.machines[old].end(Ending::Kill, self.random.bits());
        self.machines[new].start(&mut self.random);
        self.run_at_most(AIM_MS, |world| world.tiered_state(at).1.unclean_epoch > before)
    }
}
