//! The loads of `millrace bench tune`. The module `advice` chooses them and judges them.

use std::{collections::BTreeMap, time::Duration};

use millrace_net::client::error::Result;

use super::{Recorded, Runner, interrupted, measurement::Measurement, summary, verdict};
use crate::{
    advice::{
        self, Trial,
        growth::{self, Trend},
    },
    arrivals::Pattern,
    latency::{BEYOND_MIN, microseconds},
    result::{Phase, Question, TargetFigures},
    scenario::{Axis, Mode, Workload},
    settings::first_broken,
};

/// The longest wait for the disk before each of the many short loads.
const DISK_WAIT_MAX: Duration = Duration::from_secs(2);

/// About how long it takes to set up and to check one load.
const OVERHEAD: Duration = Duration::from_millis(600);

/// The lengths of the loads of an exploration.
struct Plan<'s> {
    scenario: &'s Workload,
    question: Question,
    axes: Vec<Axis>,
    /// The measured seconds of a short load, which has enough records for the percentile.
    short_s: u64,
}

impl<'s> Plan<'s> {
    fn new(scenario: &'s Workload, question: Question) -> Result<Self> {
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
        Ok(Self { scenario, question, axes, short_s })
    }

    /// `scenario` with the length and the repetitions of `phase`.
    fn timed(&self, phase: Phase, scenario: Workload) -> Workload {
        let duration_s = self.short_s;
        match phase {
            Phase::Screening => Workload { duration_s, repetitions: 1, ..scenario },
            Phase::Effect => Workload { duration_s, ..scenario },
            Phase::Confirmation => Workload { duration_s: 2 * duration_s, ..scenario },
            Phase::Maximum => Workload {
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
        let (mut loads, mut length) = (0, Duration::ZERO);
        for (phase, points) in advice::expected_points(&self.axes, self.question) {
            let load = self.timed(phase, self.scenario.clone());
            let count = u32::try_from(points).unwrap_or(0) * load.repetitions;
            (loads, length) = (loads + count, length + load.end() * count);
        }
        (loads, length)
    }
}

/// Checks that the producer settings of `scenario` can be explored. Returns about how many loads
/// that needs on each target, and how long they take.
///
/// # Errors
/// With the flag to change.
pub fn plan_tuning(scenario: &Workload, question: Question) -> Result<(u32, Duration)> {
    let (loads, length) = Plan::new(scenario, question)?.extent();
    Ok((loads, length + OVERHEAD * loads))
}

impl Runner<'_> {
    /// Explores the producer settings that `scenario` varies, and recommends some for each `acks`.
    ///
    /// # Errors
    /// As [`Runner::execute`], and as [`plan_tuning`].
    pub fn tune(&mut self, scenario: &Workload, question: Question) -> Result<Recorded> {
        let plan = Plan::new(scenario, question)?;
        let each = plan.extent().1;
        let mut found = self.begin(scenario, Some(self.targets.iter().map(|_| each).sum()))?;
        self.disks.shorten(DISK_WAIT_MAX);
        let names: Vec<&str> = self.targets.iter().map(|it| it.name.as_str()).collect();
        let mut points = Vec::new();
        let mut measure = |phase, trials: &[Trial], points: &mut Vec<TargetFigures>| {
            self.measure_trials(&plan, (phase, trials), points, &mut found)
        };
        let (mut advice, outcome) =
            advice::explore(&plan.axes, question, &names, &mut points, &mut measure);
        match outcome {
            Err(error) if points.is_empty() => return Err(error),
            Err(error) if error == interrupted() => self.note_cut(&mut found),
            Err(error) => {
                found.result.valid = false;
                found.result.invalid_reason = Some(format!("the exploration stopped: {error}"));
            }
            Ok(()) => {}
        }
        advice::write_properties(&mut advice, &points, scenario);
        (found.result.targets, found.result.advice) = (points, Some(advice));
        let mut found = self.end(found, scenario);
        // The lengths differ from phase to phase, and the report shows the values.
        let lengths =
            format!(" for {} s after {} s of warm-up", scenario.duration_s, scenario.warmup_s);
        let load = &mut found.result.manifest.load;
        *load = load.split("; varying").next().unwrap_or_default().replace(&lengths, "");
        Ok(found)
    }

    /// Adds a point for each trial. Each repetition measures all trials, in alternating directions,
    /// so that a slow minute of the host does not count against one of them.
    fn measure_trials(
        &mut self,
        plan: &Plan<'_>,
        (phase, trials): (Phase, &[Trial]),
        points: &mut Vec<TargetFigures>,
        found: &mut Recorded,
    ) -> Result<()> {
        let scenarios =
            trials.iter().map(|it| Ok(plan.timed(phase, plan.scenario.at(&it.settings)?)));
        let scenarios: Vec<Workload> = scenarios.collect::<Result<_>>()?;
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
                loads[at].push(load);
                if repetition == repetitions {
                    let (name, loads) =
                        (&self.targets[trial.target].name, std::mem::take(&mut loads[at]));
                    let mut point =
                        judged(name, scenario, &loads, plan.question).at_point(&trial.settings);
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

/// The figures of `loads`, with the latency of each that is held against the limit.
fn judged(
    name: &str,
    scenario: &Workload,
    loads: &[Measurement],
    question: Question,
) -> TargetFigures {
    let mut point = summary::target(name, scenario, loads);
    for (repetition, load) in point.repetitions.iter_mut().zip(loads) {
        let end_to_end =
            summary::end_to_end(std::slice::from_ref(load)).filter(|_| scenario.acks == "0");
        let latency = end_to_end.as_ref().unwrap_or(&load.acks.times.ack);
        let us = microseconds(latency.at(question.percentile / 100.0));
        repetition.judged_latency_us = (latency.count() > 0).then_some(us);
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
    point
}

/// The latency of each second of `load`, including the warm-up. With `acks=0` a backlog can also
/// wait behind the producer's socket, so the time from there to the consumers is added.
fn trend(scenario: &Workload, load: &Measurement) -> Trend {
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
fn note(point: &TargetFigures, scenario: &Workload, loads: &[Measurement], found: &mut Recorded) {
    let mut fates = loads.iter().map(verdict::fate);
    if scenario.acks != "0" && fates.any(|it| it.delivery.lost + it.lost_in_warmup > 0) {
        found.invalidate(point);
    }
    if point.phase == Some(Phase::Confirmation) {
        found.add_logs(&point.name, scenario, loads);
    }
    found.note_differences(scenario, loads);
}
