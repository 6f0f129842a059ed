//! A whole run: each target under the same load, as often as asked, in rotated order.
//!
//! Owns the order of loads and what becomes of a result. Knows a target by its address. Invariant:
//! a load whose schedule was not held, or of which a record was lost, makes the result invalid.
//! Failure behaviour: what keeps a load from starting is an error; what goes wrong in it is told in
//! the result.

mod backlog;
mod client_set;
mod clock_anchor;
mod consumers;
mod driver;
mod faults;
mod files;
mod floor;
mod idle;
mod job;
mod knee;
mod layout;
mod measurement;
mod note;
mod producers;
pub mod self_test;
mod summary;
mod sustain;
mod verdict;
mod worker;

use std::{
    fmt,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use client_set::{ClientSet, Local};
pub use files::Recorded;
pub(crate) use files::{Log, write_files};
pub use floor::FloorWriter;
use idle::Disks;
pub use knee::check_search;
use measurement::Measurement;
use millrace_net::client::error::{ClientError, Result};
use sustain::Measured;
use worker::Remote;
pub use worker::{serve, serve_secured};

pub use crate::released::run::{Findings, check_knee};
use crate::{
    accounting::host,
    calendar,
    report::{FLOOR_NAME, units},
    result::{Lineup, Manifest, RunFigures, VERSION},
    scenario::{Driver, Mode, Workload},
    target::Target,
};

/// Length of a load that preheats, in seconds, and how many of them Java's client gets.
const PREHEAT_S: u64 = 5;
const JAVA_PREHEATS: usize = 3;

/// Letters of the bar that shows how far a load is.
const BAR: u32 = 12;

/// How far a run is; displayed, one line for a terminal.
#[derive(Clone, Debug)]
pub struct Progress<'t> {
    target: &'t str,
    /// Since the start of this load, and its length.
    at: Duration,
    end: Duration,
    /// Length of the loads behind it, which a search cannot know.
    later: Option<Duration>,
    records_per_s: u64,
}

impl fmt::Display for Progress<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let letter = |step| if self.end * step <= self.at * BAR { '#' } else { '.' };
        let bar: String = (1..=BAR).map(letter).collect();
        let left_s = (self.end.saturating_sub(self.at) + self.later.unwrap_or_default()).as_secs();
        let rate = units::whole(self.records_per_s as f64);
        write!(out, "{:.18} [{bar}] {rate} records/s, ", self.target)?;
        let of = if self.later.is_some() { "" } else { " in this step" };
        write!(out, "{}:{:02} left{of}", left_s / 60, left_s % 60)
    }
}

/// A callback that receives the progress once a second and returns whether to continue.
pub type ProgressCallback<'a> = &'a dyn Fn(&Progress<'_>) -> bool;

/// Puts loads on targets, from this process or by workers.
pub struct Runner<'r> {
    lineup: &'r Lineup,
    targets: &'r [Target],
    client_sets: Vec<Box<dyn ClientSet>>,
    on_progress: ProgressCallback<'r>,
    /// Length of the loads that have not begun, where it is known.
    planned: Option<Duration>,
    disks: Disks,
    floor: Option<FloorWriter>,
}

impl<'r> Runner<'r> {
    /// One for the `targets` of `lineup`, whose workers know `secret`.
    ///
    /// # Errors
    /// When a worker is not there, or refuses.
    pub fn new(
        lineup: &'r Lineup,
        secret: &str,
        targets: &'r [Target],
        on_progress: ProgressCallback<'r>,
    ) -> Result<Self> {
        let mut client_sets: Vec<Box<dyn ClientSet>> = Vec::new();
        for address in &lineup.workers {
            client_sets.push(Box::new(Remote::connect(address, secret)?));
        }
        if client_sets.is_empty() {
            client_sets.push(Box::new(Local::default()));
        }
        let disks = Disks::default();
        Ok(Self { lineup, targets, client_sets, on_progress, planned: None, disks, floor: None })
    }

    /// Makes `floor` take a turn in each repetition of [`Runner::execute`]. Its sink is on loopback,
    /// so workers on other hosts cannot take part.
    #[must_use]
    pub fn with_fsync_floor(self, floor: Option<FloorWriter>) -> Self {
        Self { floor, ..self }
    }

    /// The turns of one repetition: one for each target, then the floor's.
    fn turns(&self) -> usize {
        self.targets.len() + usize::from(self.floor.is_some())
    }

    /// Runs each point of `scenario` on each target.
    ///
    /// # Errors
    /// When the scenario contradicts itself, a target cannot be reached or refuses the topic, a
    /// driver or a worker fails, or the progress callback wants no more. Behind the first point of
    /// a sweep that makes the result invalid instead, so that what was measured is kept.
    pub fn execute(&mut self, scenario: &Workload) -> Result<Recorded> {
        let points = scenario.points()?;
        let each: Duration = points.iter().map(|(_, it)| it.end() * it.repetitions).sum();
        let is_known = points.iter().all(|(_, it)| it.mode != Mode::Sustainable);
        let planned = is_known.then(|| (0..self.turns()).map(|_| each).sum());
        let mut found = self.begin(scenario, planned)?;
        for (number, (settings, point)) in points.iter().enumerate() {
            // Not in turn: that would go in step with a field that varies.
            match self.repeat(point, number.count_ones() as usize) {
                Ok(targets) => targets.into_iter().for_each(|it| {
                    found.add(it.result.at_point(settings), &it.scenario, &it.loads);
                }),
                Err(error) if number == 0 => return Err(error),
                Err(error) => {
                    found.result.valid = false;
                    found.result.invalid_reason =
                        Some(format!("the sweep stopped at {}: {error}", settings.join(" ")));
                    break;
                }
            }
        }
        found.result.fsync_floor = self.floor.as_ref().map(|floor| floor.result(scenario));
        Ok(self.end(found))
    }

    /// The loads of each target; the one at `first`, counted in a circle, begins.
    fn repeat(&mut self, scenario: &Workload, first: usize) -> Result<Vec<Measured>> {
        let targets = self.targets;
        if scenario.mode == Mode::Sustainable {
            let search = |(at, target): (usize, &Target)| {
                sustain::sustained(&target.name, scenario, &mut |load| self.measure(load, at))
            };
            return targets.iter().enumerate().map(search).collect();
        }
        let mut loads: Vec<Vec<Measurement>> = self.targets.iter().map(|_| Vec::new()).collect();
        for index in order(self.turns(), scenario.repetitions) {
            let at = (first + index) % self.turns();
            match loads.get_mut(at) {
                Some(loads) => loads.push(self.measure(scenario, at)?),
                None => self.measure_floor(scenario)?,
            }
        }
        let measured =
            |(target, loads): (&Target, _)| Measured::new(&target.name, scenario.clone(), loads);
        Ok(targets.iter().zip(loads).map(measured).collect())
    }

    /// Loads that count for nothing: short ones, so that no disk fills, and of all points in turn,
    /// so that a JVM has seen each kind.
    fn preheat(&mut self, points: &[(Vec<String>, Workload)]) -> Result<()> {
        let short = |(_, point): &(_, Workload)| Workload {
            mode: match point.mode {
                Mode::Sustainable => Mode::Paced,
                // The rate of a backlog may be far above what the broker accepts.
                _ if point.has_backlog() => Mode::Saturate,
                mode => mode,
            },
            warmup_s: 0,
            duration_s: PREHEAT_S,
            consumer_delay_s: 0,
            faults: Vec::new(),
            ..point.clone()
        };
        let java = points.iter().filter(|(_, point)| point.driver == Driver::Java).cycle();
        let java = java.take(if self.lineup.preheat_s.is_none() { JAVA_PREHEATS } else { 0 });
        let brokers = self.targets.iter().enumerate().flat_map(|(at, target)| {
            let steps = (0..target.preheat_s.div_ceil(PREHEAT_S)).zip(points.iter().cycle());
            steps.map(move |(_, point)| (at, point))
        });
        let mut loads = java.map(|point| (0, point)).chain(brokers);
        let length: Duration = loads.clone().map(|_| Duration::from_secs(PREHEAT_S)).sum();
        self.planned = self.planned.map(|planned| planned + length);
        loads.try_for_each(|(at, point)| self.measure(&short(point), at).map(drop))
    }

    /// Preheats the targets; returns a result with nothing but its manifest.
    fn begin(&mut self, scenario: &Workload, planned: Option<Duration>) -> Result<Recorded> {
        let began = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        self.planned = planned;
        if scenario.is_secured() && self.targets.iter().any(|target| target.nodes().is_ok()) {
            return Err(ClientError::invalid(
                "brokers that are started for a run have no TLS or SASL; start them yourself, and \
                 pass their addresses to --targets",
            ));
        }
        self.disks =
            Disks::of(self.targets, scenario, self.floor.as_ref().map(FloorWriter::directory))?;
        self.preheat(&scenario.points()?)?;
        let manifest = Manifest {
            started_at: calendar::iso(began),
            command: std::env::args_os().map(|word| word.display().to_string()).collect(),
            load: scenario.to_string(),
            seed: scenario.seed,
            scenario_toml: scenario.to_toml(),
            host: host::facts(),
            lineup: self.lineup.clone(),
            ..Manifest::default()
        };
        let (scenario, rest) = (scenario.name.clone(), RunFigures::default());
        Ok(Recorded::new(RunFigures { version: VERSION, valid: true, scenario, manifest, ..rest }))
    }

    fn measure(&mut self, scenario: &Workload, at: usize) -> Result<Measurement> {
        let target = &self.targets[at];
        let mut told = self.begin_turn(&target.name, scenario);
        let disk_was_idle = self.disks.wait(scenario, &|| told(Duration::ZERO, 0))?;
        let load = measurement::measure(scenario, target, &mut self.client_sets, &mut told)?;
        self.disks.note(scenario, &load);
        Ok(Measurement { disk_was_idle, ..load })
    }

    fn measure_floor(&mut self, scenario: &Workload) -> Result<()> {
        let mut told = self.begin_turn(FLOOR_NAME, scenario);
        let disk_was_idle = self.disks.wait(scenario, &|| told(Duration::ZERO, 0))?;
        let floor = self.floor.as_mut().expect("it has a turn");
        floor.measure(scenario, &mut self.client_sets, disk_was_idle, &mut told)
    }

    /// Takes a load off the plan, and returns what reports its progress.
    fn begin_turn(
        &mut self,
        target: &'r str,
        scenario: &Workload,
    ) -> impl Fn(Duration, u64) -> bool + use<'r> {
        let (end, on_progress) = (scenario.end(), self.on_progress);
        self.planned = self.planned.map(|planned| planned.saturating_sub(end));
        let later = self.planned;
        move |at, records_per_s| on_progress(&Progress { target, at, end, later, records_per_s })
    }

    fn end(&self, mut found: Recorded) -> Recorded {
        found.result.manifest.clocks =
            self.client_sets.iter().filter_map(|client_set| client_set.clock()).collect();
        found.result.hide_secrets();
        found
    }
}

/// Which target is under load when: each round begins with another, so that none always comes first
/// or behind the same neighbour's traces.
fn order(targets: usize, repetitions: u32) -> Vec<usize> {
    let round = |first: usize| (0..targets).map(move |index| (first + index) % targets);
    (0..repetitions as usize).flat_map(round).collect()
}

/// The former name of [`ProgressCallback`].
#[deprecated(note = "renamed to `ProgressCallback`")]
pub type Audience<'a> = ProgressCallback<'a>;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_target_comes_first_once() {
        assert_eq!(order(3, 3), [0, 1, 2, 1, 2, 0, 2, 0, 1]);
        assert_eq!(order(1, 2), [0, 0]);
        assert_eq!(order(2, 1), [0, 1]);
    }
}
