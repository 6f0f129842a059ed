//! The order of the loads of a run: repetitions, sweeps, searches and explorations.
//!
//! This file has one load on one target. The others decide which loads come, and in what order.

mod execute;
pub(super) mod knee;
pub(super) mod preheat;
pub(super) mod rounds;
mod search;
mod sustain;
pub(super) mod tune;

use std::{
    fmt,
    sync::Arc,
    time::{Duration, Instant},
};

use millrace_client::error::Result;

use super::{
    application::Recipe,
    campaign::{Campaign, conditions},
    clients::client_set::{ClientSet, Local},
    floor::FloorWriter,
    host_watch,
    job::Extras,
    leader::{LeadRequest, Leader},
    live::LiveFigures,
    measure::{self, cluster},
    measurement::Measurement,
    observe::idle::Disks,
    remote::{
        Remote,
        request::{self, Request},
    },
};
use crate::{
    cleanup::Cleaner,
    hosts::{Host, Hosts, Message, interrupted},
    records::Samples,
    report::FLOOR_NAME,
    result::{Lineup, Preheat},
    scenario::Scenario,
    target::Target,
    units,
};

/// The longest wait for the disk before each of many short loads.
const DISK_WAIT_MAX: Duration = Duration::from_secs(2);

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

impl Progress<'_> {
    /// Whether records are being sent or read, and not only prepared for.
    #[must_use]
    pub fn is_under_way(&self) -> bool {
        !self.at.is_zero()
    }

    /// The time that has passed and the time that is left: of the run, which began `elapsed` ago,
    /// or of this load if the length of the run is unknown.
    #[must_use]
    pub fn done_and_left(&self, elapsed: Duration) -> (Duration, Duration) {
        let left = self.end.saturating_sub(self.at);
        self.later.map_or((self.at, left), |later| (elapsed, left + later))
    }
}

impl fmt::Display for Progress<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let left_s = self.done_and_left(Duration::ZERO).1.as_secs();
        let rate = units::whole(self.records_per_s as f64);
        write!(out, "{:.18}: {rate} records/s, ", self.target)?;
        let of = if self.later.is_some() { "" } else { " in this step" };
        write!(out, "{}:{:02} left{of}", left_s / 60, left_s % 60)
    }
}

/// A callback that receives the progress once a second and returns whether to continue.
pub(crate) type ProgressCallback<'a> = &'a dyn Fn(&Progress<'_>) -> bool;

/// Puts loads on targets, from this process or by workers.
pub struct Runner<'r> {
    lineup: &'r Lineup,
    targets: &'r [Target],
    client_sets: Vec<Box<dyn ClientSet>>,
    /// The worker that leads the loads, unless this process does.
    leader: Option<Leader>,
    on_progress: ProgressCallback<'r>,
    /// Length of the loads that have not begun, where it is known.
    planned: Option<Duration>,
    /// What the plan allows for each load beyond its length.
    overhead: Duration,
    deadline: Option<Instant>,
    disks: Disks,
    preheats: Vec<Preheat>,
    floor: Option<FloorWriter>,
    samples: Samples,
    cleaner: Cleaner,
    /// Whether the scenario has events, although the loads that preheat have none.
    has_activities: bool,
    /// When a signal stopped a load, since the start of that load.
    cut_at: Option<Duration>,
    campaign: Option<&'r mut Campaign>,
    /// Whether the latest load ran to its end.
    is_complete: bool,
    live: Option<Arc<LiveFigures>>,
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
        Ok(Self {
            lineup,
            targets,
            client_sets,
            leader: None,
            on_progress,
            planned: None,
            overhead: Duration::ZERO,
            deadline: None,
            disks,
            preheats: Vec::new(),
            floor: None,
            samples: Samples::default(),
            cleaner: Cleaner::default(),
            has_activities: false,
            cut_at: None,
            campaign: None,
            is_complete: false,
            live: None,
        })
    }

    /// Makes `floor` take a turn in each repetition of [`Runner::execute`]. Its sink is on
    /// loopback, so workers on other hosts cannot take part.
    #[must_use]
    pub fn with_fsync_floor(self, floor: Option<FloorWriter>) -> Self {
        Self { floor, ..self }
    }

    /// Lets `cleaner` delete the temporary topics and groups if this process is killed.
    #[must_use]
    pub fn with_cleaner(self, cleaner: Cleaner) -> Self {
        Self { cleaner, ..self }
    }

    /// Uses the values of files that have been read already.
    #[must_use]
    pub fn with_samples(self, samples: Samples) -> Self {
        Self { samples, ..self }
    }

    /// Puts the figures of the running load in `live` each second, if this process leads the loads.
    #[must_use]
    pub fn with_live_figures(self, live: Option<Arc<LiveFigures>>) -> Self {
        Self { live, ..self }
    }

    /// Runs the clients on the workers of `hosts`, if it has any.
    #[must_use]
    pub fn with_hosts(mut self, hosts: &Hosts) -> Self {
        for host in hosts.workers() {
            self.client_sets.retain(|it| it.host().is_some());
            self.client_sets.push(Box::new(Remote::new(host.clone(), hosts.worker_servers())));
        }
        Self { leader: Leader::of(hosts), ..self }
    }

    /// Saves each finished load in `campaign`, and skips the loads that it has already.
    #[must_use]
    pub fn with_campaign(self, campaign: &'r mut Campaign) -> Self {
        Self { campaign: Some(campaign), ..self }
    }

    /// Whether the run went on to the end of its last load, so that nothing is left to resume.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Which worker or host was lost, if any. That stops a run as the progress callback does.
    #[must_use]
    pub fn loss(&self) -> Option<String> {
        let brokers = self.targets.iter().flat_map(Target::hosts).cloned();
        let mut hosts = self.client_sets.iter().filter_map(|it| it.host()).chain(brokers);
        hosts.find_map(|it| it.loss()).or_else(|| self.leader.as_ref()?.loss())
    }

    /// Whether the target `at` would create a topic with `count` replicas.
    fn accepts_replicas(&self, load: &Scenario, at: usize, count: i16) -> Result<bool> {
        let servers = &self.targets[at].servers;
        let Some(leader) = &self.leader else {
            return cluster::accepts_replicas(load, servers, count);
        };
        let load = Box::new(request::without_credentials(load));
        leader.call(LeadRequest::AcceptsReplicas(load, leader.servers(servers), count))
    }

    /// `scenario` with the mean size of its samples, which are read if they are needed and missing.
    fn sized(&mut self, scenario: &Scenario) -> Result<Scenario> {
        if self.cut_at.is_some() {
            return Err(interrupted());
        }
        self.samples.values(scenario, &self.targets[0].servers)?;
        let record_size_bytes =
            self.samples.mean_bytes(scenario).unwrap_or(scenario.record_size_bytes);
        Ok(Scenario { record_size_bytes, ..scenario.clone() })
    }

    /// One load that counts: from the campaign's files, or else measured and saved.
    fn measure(&mut self, scenario: &Scenario, at: usize) -> Result<Measurement> {
        self.is_complete = false;
        let scenario = &self.sized(scenario)?;
        let (name, samples) = (&self.targets[at].name, self.samples.values(scenario, "")?);
        let slot = self.campaign.as_mut().map(|it| it.next(name, scenario, samples));
        if let Some(load) = slot.as_ref().and_then(|it| self.campaign.as_mut()?.restore(it)) {
            self.take_off_plan(scenario);
            self.is_complete = true;
            return Ok(load);
        }
        let load = self.put_load(scenario, at);
        let mut load = load.map_err(|it| if self.loss().is_some() { interrupted() } else { it })?;
        load.broker.extend(host_watch::broker_facts(&load.hosts));
        if let Some(campaign) = self.campaign.as_mut().filter(|_| load.loss.is_none()) {
            campaign.check(conditions::of(&self.targets[at], scenario, &load))?;
        }
        // A load whose clients failed is repeated, because the same outage may have ended the run.
        self.is_complete = load.is_whole() && load.acks.first_error.is_none();
        if let Some((campaign, slot)) = self.campaign.as_mut().zip(slot)
            && self.is_complete
        {
            campaign.save(&slot, &mut load);
        }
        Ok(load)
    }

    /// Waits for the disks of this host, and of the others on which `target` was started.
    fn await_idle_disks(
        &self,
        scenario: &Scenario,
        target: &Target,
        go_on: &dyn Fn() -> bool,
    ) -> Result<Option<bool>> {
        let scenario = Box::new(request::without_credentials(scenario));
        let here = self.disks.wait(&scenario, go_on)?;
        let request = Request::AwaitIdleDisks(self.disks.clone(), scenario);
        let others = Host::call_all(target.hosts(), &Message::<_>::Load(request), go_on);
        let others: Vec<Option<bool>> = others.into_iter().collect::<Result<_>>()?;
        Ok(others.into_iter().flatten().chain(here).min())
    }

    fn put_load(&mut self, scenario: &Scenario, at: usize) -> Result<Measurement> {
        let target = &self.targets[at];
        let mut told = self.begin_turn(&target.name, scenario);
        let go_on = || told(Duration::ZERO, 0);
        let mut others = self.targets.iter().enumerate().filter(|it| it.0 != at);
        others.try_for_each(|(_, other)| other.release_memory(&go_on))?;
        // The disks of a running application need never be idle.
        let waits = !scenario.needs_existing_topics();
        let disk_was_idle = waits.then(|| self.await_idle_disks(scenario, target, &go_on));
        let disk_was_idle = disk_was_idle.transpose()?.flatten();
        let extras = self.extras(scenario, &target.name)?;
        let samples = self.samples.values(scenario, "")?;
        // A started cluster that lacks a node is broken, not small.
        let may_be_small = self.has_activities && !target.nodes().is_ok_and(|it| it.count() > 1);
        let (load, place) = ((scenario, samples), (target, may_be_small));
        let Self { leader, cleaner, client_sets, .. } = self;
        let load = match leader {
            Some(leader) => leader.measure(load, place, extras, &mut told),
            None => measure::measure(load, place, extras, cleaner, client_sets, &mut told),
        }?;
        self.disks.note(scenario, load.deleted.clone());
        self.cut_at = load.cut_at;
        Ok(Measurement { disk_was_idle, ..load })
    }

    fn extras(&mut self, scenario: &Scenario, target: &str) -> Result<Extras> {
        self.live.iter().for_each(|it| it.begin(target));
        let has_successor = self.planned != Some(Duration::ZERO);
        let templates = self.samples.templates(scenario)?;
        let recipe = templates.map(|it| Recipe::new(it, self.samples.schemas(), has_successor));
        Ok(Extras { recipe, live: self.live.clone() })
    }

    fn measure_floor(&mut self, scenario: &Scenario) -> Result<()> {
        let scenario = &self.sized(scenario)?;
        let mut told = self.begin_turn(FLOOR_NAME, scenario);
        let disk_was_idle = self.disks.wait(scenario, &|| told(Duration::ZERO, 0))?;
        let load = (scenario, self.samples.values(scenario, "")?);
        let floor = self.floor.as_mut().expect("it has a turn");
        floor.measure(load, &mut self.client_sets, &self.targets[0].cpus, disk_was_idle, &mut told)
    }

    fn take_off_plan(&mut self, scenario: &Scenario) {
        self.planned = self.planned.map(|it| it.saturating_sub(scenario.end() + self.overhead));
    }

    /// Takes a load off the plan, and returns what reports its progress.
    fn begin_turn(
        &mut self,
        target: &'r str,
        scenario: &Scenario,
    ) -> impl Fn(Duration, u64) -> bool + use<'r> {
        let (end, on_progress) = (scenario.end(), self.on_progress);
        self.take_off_plan(scenario);
        let later = self.planned;
        move |at, records_per_s| on_progress(&Progress { target, at, end, later, records_per_s })
    }
}

/// Which target is under load when: each round begins with another, so that none always comes first
/// or behind the same neighbour's traces.
pub(super) fn order(targets: usize, repetitions: u32) -> Vec<usize> {
    let round = |first: usize| (0..targets).map(move |index| (first + index) % targets);
    (0..repetitions as usize).flat_map(round).collect()
}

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
