//! Full, hung and slow disks and stuck shards, and what the rest of the cluster must do about them.
//!
//! While one node of an otherwise healthy cluster is sick:
//!
//! - Each partition that has its minimum ISR without that node acknowledges writes in time.
//! - The shards of the healthy nodes get each change of the metadata in time.
//! - The sick node gets those changes too, or is fenced and refuses to serve its metadata.
//! - No replica leaves and joins the ISR over and over.
//!
//! After the sickness has ended, the node must be back in every ISR without a restart.

use std::collections::{BTreeMap, VecDeque};

use millrace_engine::{
    meta::{Command, NewTopic},
    types::NodeId,
};

use super::{Summary, World, faults::AIM_MS};
use crate::machine::{Machine, Sickness, VOTERS};

/// The longest pause of writes, and the longest time that a sick node may be stale and unfenced.
const FAIL_OVER_MS: usize = 6_000;

/// The longest time that a healthy node may take to learn of a change.
const STALE_MS: usize = 3_000;

/// A sickness lasts this long at least, and then until the cluster has dealt with it.
const SICK_MS: usize = 4_000;

/// Begin the texts of the violations.
pub(crate) const PAUSED: &str = "no progress: writes have paused";
pub(crate) const STALE: &str = "stale metadata";
pub(crate) const FLAPPING: &str = "the ISR flaps";

#[derive(Clone, Copy, Debug)]
pub(crate) enum Target {
    QuorumLeader,
    QuorumFollower,
}

/// What has happened since a node got sick.
struct Observation {
    sick: NodeId,
    sickness: Sickness,
    /// For each load, its number of acknowledged writes, and when that last changed.
    acknowledged: Vec<(i32, usize)>,
    /// The ISR of each load at the last step.
    isrs: Vec<Vec<NodeId>>,
    /// How often each node has joined the ISR of each load.
    joins: BTreeMap<(usize, NodeId), usize>,
    /// Each version of the metadata, and when it was first seen.
    versions: VecDeque<(u64, usize)>,
}

impl World {
    pub(super) fn sicken_any(&mut self, at: usize) {
        let sickness = self.random.pick(&Sickness::ALL);
        let at = self.quorum_leader().filter(|_| self.random.chance(30)).unwrap_or(at);
        self.sicken(at, sickness);
    }

    fn sicken(&mut self, at: usize, sickness: Sickness) {
        self.say(format_args!("{sickness:?} of node {}", at + 1));
        self.machines[at].sicken(sickness, &mut self.random);
    }

    /// The machine that leads the quorum, if all nodes agree on it and it has all its voters.
    pub(super) fn quorum_leader(&self) -> Option<usize> {
        let leader = |machine: &Machine| {
            let status = machine.process()?.status().quorum();
            let voters = status.members.iter().filter(|it| it.is_voter).count();
            status
                .leader
                .filter(|_| voters == VOTERS && status.members.len() == self.machines.len())
        };
        let first = leader(&self.machines[0])?;
        let is_agreed = self.machines.iter().all(|it| leader(it) == Some(first));
        usize::try_from(first.0 - 1).ok().filter(|_| is_agreed)
    }

    pub(super) fn observe_sickness(
        &mut self,
        sickness: Sickness,
        target: Target,
    ) -> Result<(), String> {
        self.heal();
        let is_healthy = |it: &Self| it.is_replicated() && it.quorum_leader().is_some();
        self.run_at_most(AIM_MS, is_healthy)?;
        self.await_acknowledgements()?;
        let leader = self.quorum_leader().filter(|_| is_healthy(self) && !self.has_changed_voters);
        let (Some(leader), count) = (leader, self.machines.len()) else { return Ok(()) };
        let at = match target {
            Target::QuorumLeader => leader,
            Target::QuorumFollower => (leader + 1 + self.random.below(count - 1)) % count,
        };
        self.sicken(at, sickness);
        // The metadata changes even if the sick node leads nothing.
        let name = format!("created-at-{}", self.now_ms);
        let topic =
            NewTopic { partitions: 1, replication_factor: 1, ..NewTopic::with_defaults(&name) };
        self.submit_at((at + 1) % count, Command::CreateTopic(topic));
        let (mut observation, start_ms) = (Observation::new(self, at, sickness), self.now_ms);
        while !observation.check(self, start_ms + SICK_MS)? {
            self.step()?;
        }
        self.say(format_args!("node {} is healthy again", at + 1));
        self.machines[at].cure();
        self.run_until("the healed node is back", Self::is_replicated)
    }
}

impl Observation {
    fn new(world: &World, at: usize, sickness: Sickness) -> Self {
        let isr = |at| world.state(at).expect("the topic exists").1.isr.to_vec();
        Self {
            sick: NodeId(i32::try_from(at + 1).expect("small")),
            sickness,
            acknowledged: world.loads.iter().map(|it| (it.acknowledged(), world.now_ms)).collect(),
            isrs: (0..world.loads.len()).map(isr).collect(),
            joins: BTreeMap::new(),
            versions: VecDeque::new(),
        }
    }

    /// Returns whether the cluster has been seen to work after `end_ms`.
    fn check(&mut self, world: &World, end_ms: usize) -> Result<bool, String> {
        let (sick, sickness) = (self.sick.0, self.sickness);
        let describe = |text| {
            format!(
                "{text}, at {} ms, with a {sickness:?} of node {sick}: {}",
                world.now_ms,
                Summary(world)
            )
        };
        self.check_isrs(world).map_err(describe)?;
        let written_ms = self.check_writes(world).map_err(describe)?;
        let current_ms = self.check_metadata(world).map_err(describe)?;
        Ok(written_ms.min(current_ms) >= end_ms)
    }

    /// Returns the time since which every partition that can do so has acknowledged a write.
    fn check_writes(&mut self, world: &World) -> Result<usize, String> {
        let (image, mut oldest_ms) = (world.image.as_ref().expect("it has formed"), world.now_ms);
        for (load, (count, since_ms)) in world.loads.iter().zip(&mut self.acknowledged) {
            let (_, state) = load.state(image).expect("the topic exists");
            let healthy = state.replicas.iter().filter(|node| **node != self.sick).count();
            if load.acknowledged() > *count || healthy < load.min_isr(image) {
                (*count, *since_ms) = (load.acknowledged(), world.now_ms);
            }
            if world.now_ms - *since_ms > FAIL_OVER_MS {
                return Err(format!("{PAUSED} since {since_ms} ms in {load}"));
            }
            oldest_ms = oldest_ms.min(*since_ms);
        }
        Ok(oldest_ms)
    }

    /// Returns the time up to which every node that may serve clients knows the metadata.
    fn check_metadata(&mut self, world: &World) -> Result<usize, String> {
        if self.versions.back().is_none_or(|(version, _)| *version < world.version()) {
            self.versions.push_back((world.version(), world.now_ms));
        }
        let (image, mut oldest_ms) = (world.image.as_ref().expect("it has formed"), world.now_ms);
        for (node, machine) in (1..).map(NodeId).zip(&world.machines) {
            let process = machine.process().expect("it runs");
            let is_fenced = image.broker(node).is_some_and(|it| it.is_fenced);
            // A fenced node serves nothing but metadata, and not even that if it knows it is stale.
            let known = match node == self.sick && is_fenced {
                true if process.status().is_stale() => continue,
                true => process.image().map(|image| image.version()),
                false => machine.shards().iter().map(|shard| shard.image().version()).min(),
            };
            let missed = self.versions.iter().find(|(version, _)| Some(*version) > known);
            let Some(&(version, since_ms)) = missed else { continue };
            if world.now_ms - since_ms > if node == self.sick { FAIL_OVER_MS } else { STALE_MS } {
                return Err(format!(
                    "{STALE}: node {} lacks version {version} of {since_ms} ms",
                    node.0
                ));
            }
            oldest_ms = oldest_ms.min(since_ms);
        }
        Ok(oldest_ms)
    }

    /// A replica that stores nothing may join once, by a proposal that was on its way. Any other
    /// replica may catch up and fall behind again a few times.
    fn check_isrs(&mut self, world: &World) -> Result<(), String> {
        for (at, before) in self.isrs.iter_mut().enumerate() {
            let (_, state) = world.state(at).expect("the topic exists");
            for &node in state.isr.iter().filter(|node| !before.contains(node)) {
                let joins = self.joins.entry((at, node)).or_default();
                *joins += 1;
                let stores_nothing = node == self.sick && self.sickness == Sickness::HungDisk;
                if *joins > if stores_nothing { 1 } else { 4 } {
                    let (node, load) = (node.0, &world.loads[at]);
                    return Err(format!("{FLAPPING}: node {node} has joined {load} {joins} times"));
                }
            }
            before.clear();
            before.extend(&state.isr);
        }
        Ok(())
    }
}
