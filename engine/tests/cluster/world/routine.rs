//! Stops, kills and late returns. After a run with no other fault, the cluster must become healthy
//! by itself and release what it has set aside.
//!
//! One thing may stay. If all in-sync replicas were down at once, nobody can tell an uncommitted
//! tail from records that a restored disk has lost. The simulated clients never resend a record.

use std::{
    path::{Path, PathBuf},
    rc::Rc,
};

use millrace_engine::{log::inspect::set_aside::Entry, types::NodeId};

use super::{World, faults::Fault, operator::copies::in_segment};
use crate::machine::{Ending, Machine};

/// Long enough for the other nodes to roll a segment, compact it and drop its tombstones.
const LATE_MS: usize = 5_000;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Routine {
    /// One node restarts, whatever state the others are in.
    Restart,
    /// One node stays away while the others restart one by one.
    RollingRestart,
    /// All nodes go down, and one returns late.
    Outage,
}

impl Fault {
    pub(super) fn is_routine(&self) -> bool {
        matches!(self, Self::Routine(_))
    }
}

impl World {
    pub(super) fn go_through(&mut self, routine: Routine, at: usize) -> Result<(), String> {
        let others = (0..self.machines.len()).filter(|other| *other != at);
        let is_clean = self.random.chance(30);
        self.say(format_args!("{routine:?} for node {}", at + 1));
        if !matches!(routine, Routine::Restart) {
            self.run_until("the cluster is healthy", Self::is_healthy)?;
        }
        self.take_down(at, is_clean)?;
        match routine {
            Routine::Restart => {}
            Routine::RollingRestart => {
                for other in others {
                    self.run_at_most(LATE_MS / 2, |_| false)?;
                    self.take_down(other, is_clean)?;
                    self.machines[other].start(&mut self.random);
                }
            }
            Routine::Outage => {
                others.clone().try_for_each(|other| self.take_down(other, is_clean))?;
                others.for_each(|other| self.machines[other].start(&mut self.random));
                self.run_at_most(LATE_MS, |_| false)?;
            }
        }
        let away_ms = self.random.below(LATE_MS / 2);
        self.run_at_most(away_ms, |_| false)?;
        self.heal();
        Ok(())
    }

    fn take_down(&mut self, at: usize, is_clean: bool) -> Result<(), String> {
        if let Some(process) = self.machines[at].process().filter(|_| is_clean).map(Rc::downgrade) {
            self.machines[at].shut_down(true);
            self.run_at_most(LATE_MS, |_| process.upgrade().is_none_or(|it| it.has_left()))?;
        }
        self.say(format_args!("node {} is down", at + 1));
        self.machines[at].end(Ending::Kill, self.random.bits());
        for load in 0..self.loads.len() {
            let runs =
                |node: &NodeId| self.machine(*node).process().is_some_and(|it| it.is_online());
            if !self.state(load).is_some_and(|(_, state)| state.isr.iter().any(runs)) {
                self.interrupted_loads.insert(load);
            }
        }
        Ok(())
    }

    pub(super) fn await_healing(&mut self) -> Result<(), String> {
        let is_healed = |it: &Self| it.is_healthy() && it.unreleased().is_empty();
        let healed = self.run_until("the cluster is healthy with nothing set aside", is_healed);
        healed.map_err(|text| format!("{text}; set aside: {:?}", self.unreleased()))
    }

    /// The set-aside segments that the nodes could know to be unnecessary.
    fn unreleased(&self) -> Vec<(i32, PathBuf)> {
        let mut found = Vec::new();
        for (node, machine) in (1..).zip(&self.machines) {
            let is_set_aside = |it: &PathBuf| {
                it.extension().is_some_and(|it| it == "log")
                    && it.parent().is_some_and(|dir| Entry::at(dir.to_owned()).is_some())
            };
            let segments = machine.disk().files().into_iter().filter(is_set_aside);
            found.extend(segments.filter(|it| !self.may_stay(machine, it)).map(|it| (node, it)));
        }
        found
    }

    /// Whether a segment ends in an uncommitted batch of an interrupted partition.
    fn may_stay(&self, machine: &Machine, segment: &Path) -> bool {
        let is_its =
            |at: &&usize| segment.to_string_lossy().contains(&format!("/{}.", self.loads[**at]));
        let Some(at) = self.interrupted_loads.iter().find(is_its) else { return false };
        let bytes = machine.disk().content(segment).expect("it is listed");
        let history = self.loads[*at].history().borrow();
        in_segment(&bytes).last().is_none_or(|last| !history.is_committed(&last))
    }
}
