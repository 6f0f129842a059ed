//! What the operator does to a healthy cluster. Each returns the records that must still be served.

use std::sync::{Arc, OnceLock};

use millrace_engine::{
    meta::{Command, PartitionChange, Refusal, writer::Submission},
    types::NodeId,
};

use super::{BROKER, Places, Records, World, copies};
use crate::{machine::VOTERS, volume::Volume};

const WRONG_SETTINGS: [&str; 3] =
    ["log.retention.ms=1", "log.retention.bytes=1", "log.cleanup.policy=compact"];

#[derive(Clone, Copy, Debug)]
pub(crate) enum Mistake {
    /// Some nodes start without their volumes, which then come back one at a time.
    UnmountedVolumes,
    /// The same for all brokers of a partition, while the quorum goes on.
    UnmountedReplicas,
    /// One node gets a snapshot of its own disk, from its last run or an earlier one.
    OldBackup,
    ClonedDisk,
    SwappedDisks,
    FormattedAgain,
    /// An unclean election while the best log is only down.
    HastyElection,
    /// The procedures of docs/recovery.md, with the nodes in any order.
    KeepFollowersLog,
    KeepLeadersLog,
    RecoverQuorum,
    RestoreAllNodes,
    /// A preferred leader starts with its clock a month ahead or behind.
    WrongClock,
    /// It starts with defaults under which records expire at once.
    WrongSettings,
}

impl Mistake {
    /// The mistakes with disks and procedures.
    pub(crate) const ALL: [Self; 12] = [
        Self::UnmountedVolumes,
        Self::UnmountedReplicas,
        Self::OldBackup,
        Self::OldBackup,
        Self::ClonedDisk,
        Self::SwappedDisks,
        Self::FormattedAgain,
        Self::HastyElection,
        Self::KeepFollowersLog,
        Self::KeepLeadersLog,
        Self::RecoverQuorum,
        Self::RestoreAllNodes,
    ];
}

impl World {
    pub(super) fn make(&mut self, mistake: Mistake) -> Result<Records, String> {
        let served = copies::stored(&self.loads, &self.machines, Places::Logs);
        let (all, voter) = (self.shuffled(0..=BROKER), self.random.below(VOTERS));
        let load = self.random.below(self.loads.len());
        let replica = self.shuffled(self.machines_of(load))[0];
        match mistake {
            Mistake::UnmountedVolumes => {
                let count = 1 + self.random.below(all.len());
                self.unmount_for_one_start(&all[..count])?;
            }
            Mistake::UnmountedReplicas => {
                let both = self.shuffled([voter, BROKER]);
                self.move_replicas(load, &both)?;
                self.unmount_for_one_start(&both)?;
                self.run_until("the logs that are back lead", |it| it.has_leader(load))?;
            }
            Mistake::OldBackup => self.restore_one(replica)?,
            Mistake::ClonedDisk => {
                self.say(format_args!("the disk of node {} is cloned", all[0] + 1));
                let clone = self.machines[all[0]].volume().without_identity();
                self.replace_in_outage(all[1], &clone)?;
            }
            Mistake::SwappedDisks => return self.swap(voter).map(|()| Records::new()),
            Mistake::FormattedAgain => {
                self.replace_in_outage(
                    replica,
                    &self.machines[replica].volume().formatted_again(),
                )?;
            }
            Mistake::HastyElection => self.elect_hastily(load, voter)?,
            Mistake::KeepFollowersLog => {
                let replicas = [voter, (voter + 1) % VOTERS, BROKER];
                self.move_replicas(load, &replicas)?;
                let follower = self.random.pick(&[replicas[1], BROKER, BROKER]);
                self.keep_log_of(load, follower)?;
            }
            Mistake::KeepLeadersLog => self.move_directories_away(load, &[replica])?,
            Mistake::RecoverQuorum => return self.recover_quorum(),
            Mistake::WrongClock => {
                let days = self.random.pick(&[30, 30, -30]);
                self.lead_with(load, days * 86_400_000, None)?;
            }
            Mistake::WrongSettings => {
                let setting = self.random.pick(&WRONG_SETTINGS);
                self.lead_with(load, 0, Some(setting))?;
            }
            Mistake::RestoreAllNodes => self.restore_all()?,
        }
        Ok(served)
    }

    /// Restarts the preferred leader with this clock and setting, alone or with all other nodes.
    /// It follows and leads for some retention checks, and is then corrected.
    fn lead_with(
        &mut self,
        load: usize,
        ahead_ms: i64,
        setting: Option<&str>,
    ) -> Result<(), String> {
        let (at, (id, _)) = (self.machines_of(load)[0], self.state(load).expect("it exists"));
        let stopped = if self.random.chance(30) { self.shuffled(0..=BROKER) } else { vec![at] };
        self.stop(&stopped)?;
        self.say(format_args!("node {} is {ahead_ms} ms ahead, and has {setting:?}", at + 1));
        self.machines[at].set_clock_ahead(ahead_ms);
        self.machines[at].misconfigure(setting);
        self.start(&stopped)?;
        self.recover()?;
        self.idle(4_000)?;
        self.submit(Command::ChangePartitions(vec![(id, PartitionChange::ElectPreferred)]));
        self.run_at_most(6_000, |_| false)?;
        self.machines[at].set_clock_ahead(0);
        self.machines[at].misconfigure(None);
        if setting.is_some() { self.stop(&[at]) } else { Ok(()) }
    }

    fn move_replicas(&mut self, load: usize, machines: &[usize]) -> Result<(), String> {
        let (id, _) = self.state(load).expect("the topic exists");
        let has_moved = |it: &Self| it.machines_of(load) == machines && it.is_healthy();
        // A change of controller can leave the result unknown. The operator then asks once more.
        for may_repeat in [true, false] {
            let replicas = machines.iter().map(|at| NodeId(i32::try_from(at + 1).expect("small")));
            let change =
                PartitionChange::Reassign { replicas: replicas.collect(), may_resize: true };
            let was_busy = self.submit_and_watch(Command::ChangePartitions(vec![(id, change)]));
            self.run_until("a partition has moved", |it| {
                has_moved(it) || (may_repeat && was_busy())
            })?;
            if has_moved(self) {
                break;
            }
        }
        // The old replicas are deleted on request, which must not look like a loss later.
        self.run_at_most(500, |_| false)
    }

    /// Submits a command to any node. Returns a test of whether it was refused as `Busy`.
    fn submit_and_watch(&mut self, command: Command) -> impl Fn() -> bool + use<> {
        let (at, was_busy) = (self.random.below(self.machines.len()), Arc::new(OnceLock::new()));
        let response = was_busy.clone();
        if let Some(node) = self.machines[at].process().and_then(|it| it.control()) {
            let done = move |result| _ = response.set(matches!(result, Err(Refusal::Busy(_))));
            node.submit(Submission::new(command, None, Box::new(done)));
        }
        move || was_busy.get() == Some(&true)
    }

    fn unmount_for_one_start(&mut self, machines: &[usize]) -> Result<(), String> {
        self.stop(machines)?;
        let (is_formatted, mut volumes) = (self.random.chance(50), Vec::new());
        for &at in machines {
            let empty = is_formatted.then(|| self.machines[at].volume().formatted_again());
            volumes.push(self.mount(at, &empty.unwrap_or_default())?);
        }
        self.start(machines)?;
        self.run_at_most(3_000, Self::is_online)?;
        self.idle(1_000)?;
        for index in self.shuffled(0..machines.len()) {
            let at = machines[index];
            self.stop(&[at])?;
            self.mount(at, &volumes[index])?;
            self.start(&[at])?;
        }
        Ok(())
    }

    fn restore_one(&mut self, at: usize) -> Result<(), String> {
        let backup = self.machines[at].volume();
        if self.random.chance(40) {
            self.stop(&[at])?;
            self.start(&[at])?;
            self.run_until("the cluster is healthy", Self::is_healthy)?;
        }
        self.idle(4_000)?;
        self.replace_in_outage(at, &backup)?;
        // A restored voter and a lagging one can elect a controller while the others are down.
        self.run_at_most(15_000, Self::is_online)?;
        let has_joined = self.machines[at].process().is_some_and(|it| it.is_online());
        // The others can also refuse it after that election, but before it has joined.
        let leader = self.machines[at].process().and_then(|it| it.status().quorum().leader);
        let is_refused = leader.is_some() && self.misses_a_voter(at);
        if at < VOTERS && (has_joined || is_refused) && !self.is_online() {
            self.rejoin_diverged_metadata()?;
        } else {
            self.operator().has_restored_voter = at < VOTERS;
        }
        Ok(())
    }

    /// Any other nodes stop first, so the machine may have the last electable replicas.
    fn replace_in_outage(&mut self, at: usize, volume: &Volume) -> Result<(), String> {
        let mut stopped = self.shuffled((0..=BROKER).filter(|other| *other != at));
        stopped.truncate(self.random.below(BROKER + 2));
        stopped.push(at);
        self.stop(&stopped)?;
        self.mount(at, volume)?;
        self.start(&stopped)
    }

    fn swap(&mut self, voter: usize) -> Result<(), String> {
        self.stop(&[voter, BROKER])?;
        let other = self.mount(voter, &self.machines[BROKER].volume().without_identity())?;
        self.mount(BROKER, &other.without_identity())?;
        self.start(&[voter, BROKER])
    }

    fn elect_hastily(&mut self, load: usize, voter: usize) -> Result<(), String> {
        let both = self.shuffled([voter, BROKER]);
        self.move_replicas(load, &both)?;
        self.stop(&both[..1])?;
        self.run_at_most(2_000, |_| false)?;
        self.stop(&both[1..])?;
        self.start(&both[..1])?;
        self.run_at_most(1_500, |_| false)?;
        self.ask_for_elections();
        self.idle(4_000)
    }
}
