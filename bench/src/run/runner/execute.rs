//! A run or a sweep, and the beginning and the end that searches share with it.

use std::{
    collections::BTreeMap,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use millrace_client::{
    allowed_cpus,
    error::{ClientError, Result},
    keep_on,
};

use super::{
    DISK_WAIT_MAX, Runner, order, preheat,
    sustain::{self, Measured},
};
use crate::{
    accounting::host,
    hosts::interrupted,
    result::{Manifest, RunResult, VERSION},
    run::{
        files::Recorded,
        floor::FloorWriter,
        leader::{LeadRequest, Leader},
        measurement::Measurement,
        observe::idle::Disks,
    },
    scenario::{Mode, Scenario},
    target::Target,
};

impl Runner<'_> {
    /// Runs each point of `scenario` on each target.
    ///
    /// # Errors
    /// If the scenario contradicts itself, a target cannot be reached or refuses the topic, or a
    /// driver or a worker fails. After the first point of a sweep, that makes the result invalid
    /// instead. If the progress callback wants no more, the result is marked as cut short, and it
    /// is an error only if nothing was measured.
    pub fn execute(&mut self, scenario: &Scenario) -> Result<Recorded> {
        let points = scenario.points()?;
        if points.iter().all(|it| it.1.is_bounded()) {
            return self.execute_in_rounds(scenario, &points);
        }
        let each: Duration = points.iter().map(|(_, it)| it.end() * it.repetitions).sum();
        let is_known = points.iter().all(|(_, it)| it.mode != Mode::Sustainable);
        let floor = self.floor.iter().map(|_| points[0].1.end() * points[0].1.repetitions);
        let planned = is_known.then(|| self.targets.iter().map(|_| each).chain(floor).sum());
        let mut found = self.begin(scenario, planned)?;
        for (number, (settings, point)) in points.iter().enumerate() {
            let mut measured = Vec::new();
            let outcome = self
                .preheat_if_shaped(&points[number])
                .and_then(|()| self.repeat(point, number, &mut measured));
            for it in measured {
                found.add(it.result.at_point(settings), &it.scenario, &it.loads);
            }
            let Some(error) = outcome.err().or_else(|| self.cut_at.map(|_| interrupted())) else {
                continue;
            };
            let is_signal = error == interrupted();
            if found.result.targets.is_empty() || number == 0 && !is_signal {
                return Err(error);
            }
            if is_signal {
                self.note_cut(&mut found);
            }
            if number > 0 {
                found.result.valid = false;
                found.result.invalid_reason =
                    Some(format!("the sweep stopped at {}: {error}", settings.join(" ")));
            }
            break;
        }
        found.result.fsync_floor = self.floor.as_ref().map(|floor| floor.result(&points[0].1));
        Ok(self.end(found, scenario))
    }

    pub(super) fn note_cut(&self, found: &mut Recorded) {
        let cause = self.loss().map_or_else(|| "a signal".to_owned(), |it| it + ", which");
        found.result.cut_short = Some(match self.cut_at {
            Some(at) => format!("{cause} stopped the last load after {} s", at.as_secs()),
            None => format!("{cause} stopped the run before its remaining loads"),
        });
    }

    /// Adds the loads of each target to `measured`, also those before an error. The fsync floor
    /// has a turn at the point whose `number` is 0.
    fn repeat(
        &mut self,
        scenario: &Scenario,
        number: usize,
        measured: &mut Vec<Measured>,
    ) -> Result<()> {
        let targets = self.targets;
        if scenario.mode == Mode::Sustainable {
            for (at, target) in targets.iter().enumerate() {
                measured.push(sustain::sustained(&target.name, scenario, &mut |load| {
                    self.measure(load, at)
                })?);
            }
            return Ok(());
        }
        let mut loads: Vec<Vec<Measurement>> = self.targets.iter().map(|_| Vec::new()).collect();
        let turns = targets.len() + usize::from(self.floor.is_some() && number == 0);
        let outcome = order(turns, scenario.repetitions).into_iter().try_for_each(|index| {
            // Not in turn: that would go in step with a field that varies.
            let at = (number.count_ones() as usize + index) % turns;
            match loads.get_mut(at) {
                Some(loads) => self.measure(scenario, at).map(|load| loads.push(load)),
                None => self.measure_floor(scenario),
            }
        });
        let loaded = targets.iter().zip(loads).filter(|(_, loads)| !loads.is_empty());
        measured.extend(
            loaded.map(|(target, loads)| Measured::new(&target.name, scenario.clone(), loads)),
        );
        outcome
    }

    /// Preheats the targets; returns a result with nothing but its manifest.
    pub(super) fn begin(
        &mut self,
        scenario: &Scenario,
        planned: Option<Duration>,
    ) -> Result<Recorded> {
        let began = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        (self.planned, self.cut_at) = (planned, None);
        self.has_activities = scenario.has_activities();
        if scenario.is_secured() && self.targets.iter().any(|target| target.nodes().is_ok()) {
            return Err(ClientError::invalid(
                "brokers that are started for a run have no TLS or SASL; start them yourself, and \
                 pass their addresses to --targets",
            ));
        }
        self.disks =
            Disks::of(self.targets, scenario, self.floor.as_ref().map(FloorWriter::directory))?;
        if scenario.is_bounded() {
            self.disks.shorten(DISK_WAIT_MAX);
        }
        let mut host = self.host_facts()?;
        self.place_clients(&mut host)?;
        self.preheat(scenario.points()?)?;
        let manifest = Manifest {
            started_at: format!("{:.0}", millrace_base::text::utc(began)),
            command: std::env::args_os().map(|word| word.display().to_string()).collect(),

            seed: scenario.seed,
            scenario_toml: scenario.to_toml(),
            host,
            lineup: self.lineup.clone(),
            ..Manifest::default()
        };
        let (scenario, rest) = (scenario.name.clone(), RunResult::default());
        Ok(Recorded::new(RunResult { version: VERSION, valid: true, scenario, manifest, ..rest }))
    }

    /// The facts of the host that leads the loads.
    fn host_facts(&self) -> Result<BTreeMap<String, String>> {
        let Some(leader) = &self.leader else { return Ok(host::facts()) };
        let mut facts: BTreeMap<String, String> = leader.call(LeadRequest::Facts)?;
        facts.insert("led_from".to_owned(), leader.name().to_owned());
        Ok(facts)
    }

    /// Keeps this thread, and so all clients, off the CPUs that the brokers have for themselves.
    fn place_clients(&self, facts: &mut BTreeMap<String, String>) -> Result<()> {
        let Some(started) = self.targets.iter().find(|it| it.local_nodes().is_some()) else {
            return Ok(());
        };
        let failed = |error| ClientError::from_io("setting the CPUs of the clients", &error);
        let mut own = allowed_cpus().map_err(failed)?;
        own.retain(|cpu| !started.cpus.contains(cpu));
        let listed =
            |cpus: &[usize]| cpus.iter().map(usize::to_string).collect::<Vec<_>>().join(",");
        let placement = if started.cpus.is_empty() || own.is_empty() {
            "brokers and clients share all CPUs".to_owned()
        } else {
            keep_on(&own).map_err(failed)?;
            format!("brokers on CPU {}, clients on CPU {}", listed(&started.cpus), listed(&own))
        };
        facts.insert("cpu_placement".to_owned(), placement);
        Ok(())
    }

    /// The load in one line, with the partitions, the consumers and the size that really ran.
    fn label(&self, found: &Recorded, scenario: &Scenario) -> String {
        let mut ran = scenario.clone().settled();
        let counts = found.result.targets.iter().map(|it| it.topic.get("partitions")?.parse().ok());
        if let Some(Some(count)) =
            counts.reduce(|one, next: Option<i32>| one.filter(|_| one == next))
        {
            ran.partitions = count;
            if !ran.is_queue() {
                ran.consumers = ran.consumers.min(count.unsigned_abs().saturating_mul(ran.topics));
            }
        }
        ran.record_size_bytes = self.samples.mean_bytes(scenario).unwrap_or(ran.record_size_bytes);
        ran.to_string()
    }

    pub(super) fn end(&self, mut found: Recorded, scenario: &Scenario) -> Recorded {
        found.result.manifest.load = self.label(&found, scenario);
        found.result.preheats.clone_from(&self.preheats);
        found.result.notices.extend(preheat::notice(&self.preheats));
        found.result.notices.extend_from_slice(self.samples.notices());
        found.result.notices.extend(self.targets.iter().flat_map(Target::notices).cloned());
        found.result.notices.extend(self.campaign.iter().flat_map(|it| it.notices()));
        let own_clocks = || self.client_sets.iter().filter_map(|it| it.clock()).collect();
        found.result.manifest.clocks = self.leader.as_ref().map_or_else(own_clocks, Leader::clocks);
        found.result.hide_secrets();
        found
    }
}
