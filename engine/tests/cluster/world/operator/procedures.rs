//! The procedures of docs/recovery.md.

use std::path::Path;

use millrace_engine::{
    meta::{Command, NO_LEADER, PartitionChange},
    types::{NodeId, PartitionIndex, TopicPartition},
};

use super::{BROKER, Places, Records, World, copies};
use crate::{
    machine::{Machine, VOTERS},
    volume::Volume,
};

/// How long the operator gives the cluster before each step of a recovery.
const WAIT_MS: usize = 3_000;
const STEPS_MAX: usize = 10;

fn machine_of(node: NodeId) -> usize {
    usize::try_from(node.0 - 1).expect("a node")
}

impl World {
    pub(super) fn machines_of(&self, load: usize) -> Vec<usize> {
        let (_, state) = self.state(load).expect("the topic exists");
        state.replicas.iter().copied().map(machine_of).collect()
    }

    pub(super) fn has_leader(&self, load: usize) -> bool {
        self.state(load).is_some_and(|(_, state)| state.leader != NO_LEADER)
    }

    /// Starts all nodes, elects the missing leaders, and decides between logs that have diverged.
    pub(super) fn recover(&mut self) -> Result<(), String> {
        for _ in 0..STEPS_MAX {
            self.heal();
            self.run_at_most(WAIT_MS, Self::is_healthy)?;
            if self.is_healthy() {
                break;
            }
            if self.is_online() {
                self.ask_for_elections();
                self.run_at_most(WAIT_MS, Self::is_healthy)?;
                (0..self.loads.len()).try_for_each(|load| self.resolve_refusal(load))?;
                self.restart_refused_voter()?;
            }
        }
        self.run_until("the cluster has recovered", Self::is_healthy).map_err(|violation| {
            let processes = self.machines.iter().filter_map(Machine::process);
            let quorums: Vec<_> = processes.map(|it| it.status().quorum()).collect();
            format!("{violation}; the nodes see these quorums: {quorums:?}")
        })
    }

    /// A restored voter can make the metadata diverge. If one side has then taken the other's
    /// metadata, all partitions work, but the manual asks for one restart to end the refusal.
    fn restart_refused_voter(&mut self) -> Result<(), String> {
        let refused =
            (0..VOTERS).find(|at| self.misses_a_voter(*at)).filter(|_| self.is_replicated());
        let Some(at) = refused else { return Ok(()) };
        if std::mem::take(&mut self.operator().has_restored_voter) {
            self.stop(&[at])?;
            self.start(&[at])?;
        }
        Ok(())
    }

    pub(super) fn misses_a_voter(&self, at: usize) -> bool {
        let quorum = self.machines[at].process().map(|it| it.status().quorum());
        quorum.is_some_and(|it| it.members.iter().any(|it| it.is_voter && !it.is_reachable()))
    }

    pub(super) fn ask_for_elections(&mut self) {
        let mut changes = Vec::new();
        for topic in self.image.iter().flat_map(|image| image.topics()) {
            for (index, _) in (0..).zip(&topic.partitions).filter(|it| it.1.leader == NO_LEADER) {
                let id = TopicPartition { topic: topic.id, partition: PartitionIndex(index) };
                changes.push((id, PartitionChange::ElectUnclean));
            }
        }
        let running = self
            .shuffled(0..=BROKER)
            .into_iter()
            .find(|at| self.machines[*at].process().is_some_and(|it| it.is_online()));
        if let Some(at) = running.filter(|_| !changes.is_empty()) {
            self.say(format_args!("the operator asks for {} unclean elections", changes.len()));
            self.operator().has_asked = true;
            self.submit_at(at, Command::ChangePartitions(changes));
        }
    }

    fn resolve_refusal(&mut self, load: usize) -> Result<(), String> {
        let (id, state) = self.state(load).expect("the topic exists");
        let refuses = |node: &NodeId| {
            !state.isr.contains(node)
                && self.machine(*node).owner(id).is_some_and(|it| it.diverged_replicas() > 0)
        };
        let follower = state.replicas.iter().copied().find(refuses);
        match follower.filter(|_| self.is_online() && self.has_leader(load)).map(machine_of) {
            Some(at) if self.random.chance(50) => self.keep_log_of(load, at),
            Some(at) => self.move_directories_away(load, &[at]),
            None => Ok(()),
        }
    }

    /// The replica that is kept stops first, so it may be outside the ISR like one that refuses.
    pub(super) fn keep_log_of(&mut self, load: usize, at: usize) -> Result<(), String> {
        self.stop(&[at])?;
        self.run_at_most(400, |_| false)?;
        let others = self.shuffled(self.machines_of(load).into_iter().filter(|it| *it != at));
        self.move_directories_away(load, &others)?;
        self.start(&[at])
    }

    pub(super) fn move_directories_away(
        &mut self,
        load: usize,
        machines: &[usize],
    ) -> Result<(), String> {
        self.stop(machines)?;
        let directory = Path::new("/data").join(self.loads[load].to_string());
        for &at in machines {
            self.mount(at, &self.machines[at].volume().without(&directory))?;
        }
        self.start(machines)
    }

    /// The other voters have lost their disks, or the operator only believes that.
    pub(super) fn recover_quorum(&mut self) -> Result<Records, String> {
        let (all, survivor) = (self.shuffled(0..=BROKER), self.random.below(VOTERS));
        let kept = copies::stored(&self.loads, &self.machines[survivor..=survivor], Places::Logs);
        self.stop(&all)?;
        for at in (0..VOTERS).filter(|at| *at != survivor) {
            if self.random.chance(70) {
                self.mount(at, &Volume::default())?;
            }
        }
        self.say(format_args!("node {} recovers the quorum", survivor + 1));
        self.machines[survivor].recover_quorum();
        self.start(&all).map(|()| kept)
    }

    /// Keeps the metadata of either side.
    pub(super) fn rejoin_diverged_metadata(&mut self) -> Result<(), String> {
        let (all, kept) = (self.shuffled(0..=BROKER), self.random.below(VOTERS));
        self.stop(&all)?;
        self.say(format_args!("the metadata has diverged, and node {} keeps its own", kept + 1));
        self.machines[kept].recover_quorum();
        self.start(&[kept])?;
        self.run_until("the recovered node is ready", |world| {
            world.machines[kept].process().is_some_and(|it| it.is_online())
        })?;
        self.start(&all)
    }

    pub(super) fn restore_all(&mut self) -> Result<(), String> {
        let all = self.shuffled(0..=BROKER);
        self.stop(&all)?;
        let backups: Vec<_> = self.machines.iter().map(Machine::volume).collect();
        let image = self.image.clone();
        self.start(&all)?;
        self.await_acknowledgements()?;
        self.stop(&all)?;
        all.iter().try_for_each(|at| self.mount(*at, &backups[*at]).map(drop))?;
        self.image = image;
        self.start(&all)
    }
}
