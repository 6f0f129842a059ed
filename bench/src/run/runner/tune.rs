//! The loads of `millrace bench tune`. The module `advice` chooses them and judges them.

use std::{collections::BTreeMap, time::Duration};

use millrace_client::error::{ClientError, Result};

use super::{DISK_WAIT_MAX, Runner};
use crate::{
    advice::{
        self, Search, Trial,
        growth::{self, Trend},
    },
    arrivals::Pattern,
    hosts::interrupted,
    latency::{BEYOND_MIN, microseconds},
    result::{Phase, Question, TargetResult},
    run::{
        clients::driver,
        figures::{summary, verdict},
        files::Recorded,
        measure::clock_error::WITHHELD,
        measurement::{Measurement, end_to_end},
    },
    scenario::{BatchAs, Driver, Mode, Scenario},
    settings::first_broken,
};

/// About how long it takes to set up and to check one load.
const OVERHEAD: Duration = Duration::from_millis(600);

/// The warm-up of a continuous run, in which a JVM compiles the client.
const CONTINUOUS_WARMUP_S: u64 = 10;

/// The replicas with which the price of `acks` is measured.
const PRICE_REPLICAS: i16 = 3;

/// How the notice about loads with errors starts.
const FAILED: &str = "some settings failed";

/// The defaults of librdkafka that other loads replace with Java's, to make the clients comparable.
const LIBRDKAFKA_DEFAULTS: [&str; 2] =
    ["queue.buffering.max.kbytes=1048576", "queue.buffering.max.messages=100000"];

/// The loads of an exploration.
struct Plan {
    scenario: Scenario,
    search: Search,
    /// The measured seconds of a short load, which has enough records for the percentile.
    short_s: u64,
    /// Why the real client does not run.
    no_client: Option<String>,
}

impl Plan {
    fn new(scenario: &Scenario, mut question: Question) -> Result<Self> {
        let rate = scenario.points()?[0].1.rate;
        let Question { max_latency_ms, percentile, .. } = question;
        first_broken(&[
            (
                max_latency_ms.is_finite() && max_latency_ms > 0.0,
                "--max-latency-ms must be above 0",
            ),
            (
                percentile > 0.0 && percentile < 100.0,
                "--percentile must be between 0 and 100, such as 99.9",
            ),
            (
                scenario.mode == Mode::Paced
                    && scenario.rate_steps.is_empty()
                    && ![Pattern::Trace, Pattern::Ramp].contains(&scenario.arrivals),
                "settings are explored at one rate; use --rate, without a trace, a ramp or steps",
            ),
            (
                scenario.faults.is_empty() && scenario.consumer_delay_s == 0,
                "settings are explored without faults and without a consumer delay",
            ),
            (
                scenario.limit.is_empty(),
                "an exploration takes its limit from --max-latency-ms, not --limit",
            ),
        ])?;
        let records = (BEYOND_MIN as f64 * 100.0 / (100.0 - percentile)).round();
        let enough_s = (1..=600).find(|seconds| *seconds as f64 * rate >= records);
        first_broken(&[(
            enough_s.is_some(),
            "too few records for this --percentile; lower it or raise --rate",
        )])?;
        let (short_s, axes) = (enough_s.unwrap_or(1).max(scenario.duration_s), scenario.axes()?);
        first_broken(&[(
            scenario.consumers > 0 || axes[0].1.iter().all(|acks| acks != "0"),
            "acks=0 is judged end to end, which needs a consumer; use --consumers 1 or other acks",
        )])?;
        if question.confirm_duration_s > 0 {
            question.confirm_duration_s = question.confirm_duration_s.max(short_s);
        }
        let (present, may_keep) = scenario.present(&axes);
        // Java reserves a whole batch.size for each batch, and librdkafka only what it needs.
        let mut batch_sizes: Vec<usize> = match scenario.client() {
            BatchAs::Java => axes[1].1.iter().filter_map(|it| it.parse().ok()).collect(),
            BatchAs::Librdkafka => vec![scenario.batch_size_bytes],
        };
        batch_sizes.sort_unstable();
        let search = Search { axes, question, present, may_keep, batch_sizes };
        let plan = Self { scenario: scenario.clone(), search, short_s, no_client: None };
        plan.check(scenario.driver).map(|_| plan)
    }

    /// One second of the present settings, to find errors. With `acks=0` a producer would see none.
    fn check(&self, driver: Driver) -> Result<Scenario> {
        let acks = self.search.axes[0].1[0].as_str().max("1");
        let load = self.scenario.trial(&self.search.present_with(acks))?;
        let load = Scenario { driver, warmup_s: 0, duration_s: 1, repetitions: 1, ..load };
        load.validate().map(|()| load)
    }

    /// The load that measures `settings` in `phase`.
    fn load(&self, phase: Phase, settings: &[String]) -> Result<Scenario> {
        let mut load = self.timed(phase, self.scenario.trial(settings)?);
        if phase == Phase::Continuous && self.no_client.is_none() {
            load.driver = load.client().driver();
        }
        if load.driver == Driver::Librdkafka && phase != Phase::Maximum {
            load.producer_property.splice(..0, LIBRDKAFKA_DEFAULTS.map(str::to_owned));
        }
        Ok(load)
    }

    /// `scenario` with the length and the repetitions of `phase`.
    fn timed(&self, phase: Phase, scenario: Scenario) -> Scenario {
        let (duration_s, long_s) = (self.short_s, self.search.question.confirm_duration_s);
        match phase {
            Phase::Screening => Scenario { duration_s, repetitions: 1, ..scenario },
            Phase::Effect => Scenario { duration_s, ..scenario },
            Phase::Confirmation => Scenario { duration_s: 2 * duration_s, ..scenario },
            Phase::Price => Scenario { duration_s, warmup_s: scenario.warmup_s.max(1), ..scenario },
            Phase::Continuous => Scenario {
                duration_s: long_s,
                warmup_s: scenario.warmup_s.max(CONTINUOUS_WARMUP_S.min(long_s / 6)),
                repetitions: 1,
                ..scenario
            },
            Phase::Maximum => Scenario {
                mode: Mode::Saturate,
                duration_s: 3 * scenario.duration_s,
                repetitions: 1,
                consumers: 0,
                ..scenario
            },
        }
    }

    /// The number of loads on each target, and their length without the time between them.
    fn extent(&self) -> (u32, Duration) {
        let loads = self.loads();
        (loads.iter().map(|it| it.1).sum(), loads.iter().map(|it| it.0.end() * it.1).sum())
    }

    fn loads(&self) -> Vec<(Scenario, u32)> {
        let counted = |(phase, points)| {
            let load = self.timed(phase, self.scenario.clone());
            let count = u32::try_from(points).unwrap_or(0) * load.repetitions;
            (load, count)
        };
        self.search.expected_points().into_iter().map(counted).collect()
    }
}

/// Each kind of load of an exploration, and about how often it runs on each target.
pub(crate) fn tuning_loads(
    scenario: &Scenario,
    question: Question,
) -> Result<Vec<(Scenario, u32)>> {
    Ok(Plan::new(scenario, question)?.loads())
}

/// The first load that an exploration gives to the real client, if it uses that client.
pub(crate) fn real_client_check(scenario: &Scenario, question: Question) -> Option<Scenario> {
    let load = Plan::new(scenario, question).ok()?.check(scenario.client().driver()).ok();
    load.filter(|_| question.confirm_duration_s > 0 && !question.no_real_client)
}

/// Checks that the producer settings of `scenario` can be explored. Returns about how many loads
/// that needs on each target, and how long they take.
///
/// # Errors
/// With the flag to change.
pub fn plan_tuning(scenario: &Scenario, question: Question) -> Result<(u32, Duration)> {
    let (loads, length) = Plan::new(scenario, question)?.extent();
    Ok((loads, length + OVERHEAD * loads))
}

impl Runner<'_> {
    /// Explores the producer settings that `scenario` varies, and recommends some for each `acks`.
    ///
    /// # Errors
    /// As [`Runner::execute`], and as [`plan_tuning`].
    pub fn tune(&mut self, scenario: &Scenario, question: Question) -> Result<Recorded> {
        let plan = Plan::new(scenario, question)?;
        let each = plan.extent().1;
        let mut found = self.begin(scenario, Some(self.targets.iter().map(|_| each).sum()))?;
        self.disks.shorten(DISK_WAIT_MAX);
        let plan = self.checked(plan, &mut found.result.notices)?;
        let names: Vec<&str> = self.targets.iter().map(|it| it.name.as_str()).collect();
        let mut points = Vec::new();
        let mut measure = |phase, trials: &[Trial], points: &mut Vec<TargetResult>| {
            self.measure_trials(&plan, (phase, trials), points, &mut found)
        };
        let (mut advice, outcome) =
            advice::explore(&plan.search, &names, &mut points, &mut measure);
        match outcome {
            Err(error) if points.is_empty() => return Err(error),
            Err(error) if error == interrupted() => self.note_cut(&mut found),
            Err(error) => {
                advice
                    .recommendations
                    .retain(|it| points[it.point].phase == Some(Phase::Continuous));
                self.is_complete = false;
                found.result.valid = false;
                found.result.invalid_reason = Some(format!("the exploration stopped: {error}"));
            }
            Ok(()) => {}
        }
        (found.result.targets, found.result.advice) = (points, Some(advice));
        let mut found = self.end(found, scenario);
        found.result.manifest.load = label(&found.result.manifest.load, scenario);
        advice::write_properties(&mut found.result, &plan.scenario, plan.no_client.as_deref());
        Ok(found)
    }

    /// Tries the present settings on each target, and then the real client, so that an error ends
    /// the run before the search. Returns the plan for the topic and the client that were found.
    fn checked(&mut self, plan: Plan, notices: &mut Vec<String>) -> Result<Plan> {
        let (load, question) = (plan.check(plan.scenario.driver)?, plan.search.question);
        let mut partitions = 1;
        for target in 0..self.targets.len() {
            partitions = partitions.max(self.try_load(&load, target)?.topic.partitions.len());
        }
        let real = load.client().driver();
        let no_client = match plan.check(real) {
            _ if real == load.driver || question.confirm_duration_s == 0 => None,
            _ if question.no_real_client => Some("--no-real-client".to_owned()),
            Err(unsupported) => unsupported.to_string().split(';').next().map(str::to_owned),
            Ok(load) => match self.try_load(&load, 0) {
                Ok(_) => None,
                // The native client takes the security settings of both others. The error may
                // quote a secret, which is hidden in a notice.
                Err(error) if load.is_secured() && error != interrupted() => {
                    notices.push(format!("the real client did not run: {error}"));
                    Some("it failed on the secured cluster; check --client and the notices".into())
                }
                Err(error) => Some(driver::why_unavailable(real, &error).ok_or(error)?),
            },
        };
        let partitions = i32::try_from(partitions).unwrap_or(i32::MAX);
        Ok(Plan { no_client, ..Plan::new(&Scenario { partitions, ..plan.scenario }, question)? })
    }

    /// Runs a load that only has to work.
    fn try_load(&mut self, scenario: &Scenario, target: usize) -> Result<Measurement> {
        let load = self.measure(scenario, target)?;
        match failure(&load) {
            _ if load.cut_at.is_some() => Err(interrupted()),
            Some(cause) => Err(ClientError::invalid(cause).during(&self.targets[target].name)),
            None => Ok(load),
        }
    }

    /// The load of `trial`. The price of `acks` gets three replicas if the target has the brokers
    /// and the user has chosen neither a topic nor a replication factor.
    fn load_of(&self, plan: &Plan, phase: Phase, trial: &Trial) -> Result<Scenario> {
        let mut load = plan.load(phase, &trial.settings)?;
        let is_open = phase == Phase::Price && load.topic.is_empty() && load.replication_factor < 0;
        if is_open && self.accepts_replicas(&load, trial.target, PRICE_REPLICAS)? {
            load.replication_factor = PRICE_REPLICAS;
        }
        Ok(load)
    }

    /// Decides whether the search can go on after a load of `trial` has failed for `cause`. It can
    /// if the present settings still work, unless a continuous run has met a rare error.
    fn after_failure(
        &mut self,
        plan: &Plan,
        (phase, trial): (Phase, &Trial),
        cause: &str,
    ) -> Result<String> {
        let name = &self.targets[trial.target].name;
        let notice = format!("{name} with {}: {cause}", trial.settings.join(" "));
        // Other clients report only a text. A timeout means that the settings are too slow.
        let is_timeout =
            ["timeout", "timed out"].iter().any(|it| cause.to_lowercase().contains(it));
        if phase == Phase::Continuous && !is_timeout {
            return Err(ClientError::invalid(notice));
        }
        self.try_load(&plan.check(plan.scenario.driver)?, trial.target).map(|_| notice)
    }

    /// Adds a point for each trial. Each repetition measures all trials, in alternating directions,
    /// so that a slow minute of the host does not count against one of them.
    fn measure_trials(
        &mut self,
        plan: &Plan,
        (phase, trials): (Phase, &[Trial]),
        points: &mut Vec<TargetResult>,
        found: &mut Recorded,
    ) -> Result<()> {
        let scenarios = trials.iter().map(|it| self.load_of(plan, phase, it));
        let scenarios: Vec<Scenario> = scenarios.collect::<Result<_>>()?;
        let repetitions = scenarios.first().map_or(0, |it| it.repetitions);
        let mut loads: Vec<Vec<Measurement>> = trials.iter().map(|_| Vec::new()).collect();
        for repetition in 1..=repetitions {
            for step in 0..trials.len() {
                let at = if (repetitions - repetition).is_multiple_of(2) {
                    step
                } else {
                    trials.len() - 1 - step
                };
                let (trial, scenario) = (&trials[at], &scenarios[at]);
                let load = self.measure(scenario, trial.target)?;
                if load.cut_at.is_some() {
                    return Err(interrupted());
                }
                if let Some(cause) = failure(&load) {
                    let notice = self.after_failure(plan, (phase, trial), &cause)?;
                    if !found.result.notices.iter().any(|it| it.contains(FAILED)) {
                        found.result.notices.push(format!("{FAILED}, first on {notice}"));
                    }
                }
                loads[at].push(load);
                if repetition == repetitions {
                    let (name, loads) =
                        (&self.targets[trial.target].name, std::mem::take(&mut loads[at]));
                    let mut point = judged(name, scenario, &loads, plan.search.question)
                        .at_point(&trial.settings);
                    (point.name, point.phase) =
                        (format!("{} ({})", point.name, phase.name()), Some(phase));
                    note(&point, scenario, &loads, found);
                    points.push(point);
                }
            }
        }
        Ok(())
    }
}

/// The `usual` label of `scenario`, without the parts that differ from load to load.
fn label(usual: &str, scenario: &Scenario) -> String {
    let parts = [
        format!(" for {} s after {} s of warm-up", scenario.duration_s, scenario.warmup_s),
        format!(", max.in.flight.requests.per.connection={}", scenario.max_in_flight),
        format!(", {} driver", scenario.driver),
        format!(" batching as {}", scenario.client()),
    ];
    let fixed = usual.split("; varying").next().unwrap_or_default().to_owned();
    parts.iter().fold(fixed, |text, part| text.replace(part, ""))
}

/// Why a client of `load` gave up.
fn failure(load: &Measurement) -> Option<String> {
    let has_failed = load.acks.first_error.is_some()
        || load.handed.refused.is_some()
        || load.read.iter().any(|it| it.failure.is_some());
    has_failed.then(|| verdict::broken(load, &verdict::fate(load))).flatten()
}

/// The figures of `loads`, with the latency of each that is held against the limit.
fn judged(
    name: &str,
    scenario: &Scenario,
    loads: &[Measurement],
    question: Question,
) -> TargetResult {
    let mut point = summary::target(name, scenario, loads);
    for (repetition, load) in point.repetitions.iter_mut().zip(loads) {
        if scenario.acks == "0" && load.is_end_to_end_withheld {
            (repetition.valid, point.valid) = (Some(false), false);
            point.invalid_reason = Some(WITHHELD.to_owned());
            continue;
        }
        let end_to_end = end_to_end(std::slice::from_ref(load)).filter(|_| scenario.acks == "0");
        let latency = end_to_end.as_ref().unwrap_or(&load.acks.times.ack);
        let us = microseconds(latency.at(question.percentile / 100.0));
        repetition.judged_latency_us = (latency.count() > 0).then_some(us);
        *point.records_over_limit.get_or_insert(0) +=
            latency.rows(&[0.0, question.max_latency_ms * 1e3])[1];
        // A late send is part of the latency, so it does not count a second time.
        if us <= question.max_latency_ms * 1e3
            && verdict::broken(load, &verdict::fate(load)).is_none()
        {
            repetition.valid = Some(true);
        }
    }
    if point.repetitions.iter().all(|it| it.valid == Some(true)) {
        (point.valid, point.invalid_reason) = (true, None);
    }
    let paced = loads.iter().filter(|_| scenario.mode == Mode::Paced);
    let trends: Vec<Trend> = paced.map(|load| trend(scenario, load)).collect();
    if let Some(reason) = growth::reason(&trends) {
        point.valid = false;
        point.invalid_reason.get_or_insert(reason);
    }
    // A rate above a quota builds a backlog, however slowly.
    if let Some(throttling) = point.throttling.as_ref().filter(|_| scenario.mode == Mode::Paced) {
        point.valid = false;
        point.invalid_reason = Some(format!(
            "the broker throttled the producers for up to {} ms at a time; raise the quota, lower \
             the rate or compress",
            throttling.longest_ms
        ));
    }
    point
}

/// The latency of each second of `load`, including the warm-up. With `acks=0` a backlog can also
/// wait behind the producer's socket, so the time from there to the consumers is added.
pub(super) fn trend(scenario: &Scenario, load: &Measurement) -> Trend {
    let mut transits: BTreeMap<u64, Vec<Duration>> = BTreeMap::new();
    for read in load.read.iter().filter(|_| scenario.acks == "0") {
        for (sent, delivered) in load.acks.moments.pairs(&read.moments, &[]) {
            transits.entry(sent.as_secs()).or_default().push(delivered.saturating_sub(sent));
        }
    }
    transits.values_mut().for_each(|it| it.sort_unstable());
    let medians = (0_u32..).zip(&load.acks.seconds).filter_map(|(at, second)| {
        // A second with too few records for a median counts with its fastest one.
        let us = second.latencies.beyond_us(2).or_else(|| second.latencies.min_us())?;
        let transit = transits.get(&u64::from(at)).map_or(Duration::ZERO, |it| it[it.len() / 2]);
        Some((at, us / 1e6 + transit.as_secs_f64()))
    });
    Trend {
        medians: medians.collect(),
        linger: Duration::from_millis(scenario.linger_ms),
        stall: load.stalls.by_second.iter().copied().max().unwrap_or_default(),
    }
}

/// Settings that miss the schedule are a finding. Only a lost acknowledged record is a fault.
fn note(point: &TargetResult, scenario: &Scenario, loads: &[Measurement], found: &mut Recorded) {
    if scenario.acks != "0" && loads.iter().any(verdict::may_have_lost_records) {
        found.invalidate(point);
    }
    if matches!(point.phase, Some(Phase::Confirmation | Phase::Continuous)) {
        found.add_logs(&point.name, scenario, loads);
    }
    found.note_differences(scenario, loads);
}
