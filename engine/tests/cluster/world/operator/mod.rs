//! Runs with an operator who makes mistakes, and then follows docs/recovery.md.
//!
//! The operator may lose records. The brokers must never remove the last copy of an acknowledged
//! one, and never hold an unclean election that nobody has asked for.

pub(super) mod copies;
mod mistakes;
mod procedures;

use std::collections::BTreeMap;

use millrace_engine::types::LeaderEpoch;

use self::copies::{Places, Records};
pub(crate) use self::mistakes::Mistake;
use super::{World, faults::Fault};
use crate::{
    checker::batches_of,
    load::Load,
    machine::{Ending, VOTERS},
    volume::Volume,
};

/// These begin the texts of violations.
pub(crate) const LAST_COPY: &str = "the last copy is gone";
pub(crate) const UNASKED: &str = "an unclean election that nobody asked for";
pub(crate) const NOT_SERVED: &str = "a record that was to be kept is not served";

/// The machine without the controller role.
const BROKER: usize = VOTERS;

const BACKGROUND: [Fault; 6] = [
    Fault::Crash,
    Fault::CrashOfAll,
    Fault::Pause,
    Fault::Isolation,
    Fault::ControlledShutdown,
    Fault::Heal,
];

#[derive(Default)]
pub(crate) struct Operator {
    /// The records that were in no segment after the operator last changed a disk.
    taken_away: Records,
    /// Whether a request for an unclean election may be under way.
    has_asked: bool,
    /// Whether a voter has joined on an old backup since the cluster last recovered.
    has_restored_voter: bool,
    /// The last unclean election of each load that the operator knows of.
    elections: BTreeMap<usize, Option<LeaderEpoch>>,
}

impl World {
    pub(crate) fn with_operator(seed: u64) -> Self {
        let world = Self::with_machines(seed, &[], Some(BROKER + 1));
        Self { loads: Load::lossy(), operator: Some(Operator::default()), ..world }
    }

    /// Makes each mistake after some other fault, and recovers from it.
    pub(crate) fn run_operator(mut self, mistakes: &[Mistake]) -> Result<u64, String> {
        self.form()?;
        for mistake in mistakes {
            let fault = self.random.pick(&BACKGROUND);
            self.inject(fault)?;
            self.idle(1_500)?;
            self.heal();
            self.run_until("the cluster is healthy", Self::is_healthy)?;
            self.say(format_args!("the operator: {mistake:?}"));
            let kept = self.make(*mistake)?;
            self.recover()?;
            self.await_acknowledgements()?;
            self.operator().has_asked = false;
            self.operator().has_restored_voter = false;
            self.check_copies()?;
            self.check_served(&kept)?;
        }
        self.quiesce()?;
        self.check_logs()
    }

    fn operator(&mut self) -> &mut Operator {
        self.operator.as_mut().expect("the run has an operator")
    }

    /// Lets a random time pass.
    fn idle(&mut self, longest_ms: usize) -> Result<(), String> {
        let ms = self.random.below(longest_ms);
        self.run_at_most(ms, |_| false)
    }

    fn quiesce(&mut self) -> Result<(), String> {
        self.is_loaded = false;
        self.run_at_most(100, |_| false)
    }

    /// What `cluster health` checks: all replicas are in sync, and all voters answer.
    pub(super) fn is_healthy(&self) -> bool {
        let quorum_of = |at: usize| self.machines[at].process().map(|it| it.status().quorum());
        self.is_replicated()
            && (0..VOTERS).filter_map(quorum_of).all(|quorum| {
                let voters = quorum.members.iter().filter(|it| it.is_voter && it.is_reachable());
                quorum.leader.is_some()
                    && quorum.members.len() == self.machines.len()
                    && voters.count() == VOTERS
            })
    }

    fn shuffled(&mut self, machines: impl IntoIterator<Item = usize>) -> Vec<usize> {
        let mut machines: Vec<_> = machines.into_iter().collect();
        machines.sort_by_cached_key(|_| self.random.bits());
        machines
    }

    /// Stops the machines in this order. The controller may see each stop, or none.
    fn stop(&mut self, machines: &[usize]) -> Result<(), String> {
        let pause_ms = self.random.pick(&[0, 400, 1_000]);
        for &at in machines {
            let ending = self.random.pick(&[Ending::Kill, Ending::Kill, Ending::PowerCut]);
            self.say(format_args!("{ending:?} of node {}", at + 1));
            self.machines[at].end(ending, self.random.bits());
            self.run_at_most(pause_ms, |_| false)?;
        }
        Ok(())
    }

    /// Starts the machines in any order.
    fn start(&mut self, machines: &[usize]) -> Result<(), String> {
        let longest_ms = self.random.pick(&[1, 300, 3_000]);
        for at in self.shuffled(machines.iter().copied()) {
            self.say(format_args!("start of node {}", at + 1));
            self.machines[at].start(&mut self.random);
            self.idle(longest_ms)?;
        }
        Ok(())
    }

    /// Gives a stopped machine another volume, and returns the one that it had.
    fn mount(&mut self, at: usize, volume: &Volume) -> Result<Volume, String> {
        self.check_copies()?;
        self.say(format_args!("node {} gets another volume", at + 1));
        let before = self.machines[at].volume();
        self.machines[at].mount(volume, self.random.bits());
        let left = copies::stored(&self.loads, &self.machines, Places::Segments);
        self.operator().taken_away = &copies::acknowledged(&self.loads) - &left;
        Ok(before)
    }

    fn check_copies(&mut self) -> Result<(), String> {
        let found = copies::stored(&self.loads, &self.machines, Places::Anywhere);
        let expected = &copies::acknowledged(&self.loads) - &self.operator().taken_away;
        expected.difference(&found).next().map_or(Ok(()), |it| Err(format!("{LAST_COPY}: {it:?}")))
    }

    fn check_served(&mut self, kept: &Records) -> Result<(), String> {
        self.quiesce()?;
        let mut served = Records::new();
        for at in 0..self.loads.len() {
            let batches = batches_of(&self.read_replicas(at)?[0]);
            served.extend(batches.into_iter().map(|(offset, _, name)| (at, offset, name)));
        }
        self.is_loaded = true;
        kept.difference(&served).next().map_or(Ok(()), |it| Err(format!("{NOT_SERVED}: {it:?}")))
    }

    /// Checks new metadata.
    pub(super) fn check_elections(&mut self) -> Result<(), String> {
        for at in 0..self.loads.len() {
            let epoch = self.state(at).and_then(|(_, state)| state.unclean_epoch);
            let Some(operator) = &mut self.operator else { break };
            let known = operator.elections.entry(at).or_default();
            if epoch > *known && !operator.has_asked {
                return Err(format!("{UNASKED}: {}", self.loads[at]));
            }
            *known = epoch.max(*known);
        }
        Ok(())
    }
}
