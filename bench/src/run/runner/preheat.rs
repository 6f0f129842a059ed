//! The unmeasured loads that warm up JVMs. Each has its own topic, so that no disk fills.

use std::time::Duration;

use millrace_client::error::Result;

use super::Runner;
use crate::{
    arrivals::Pattern,
    latency::microseconds,
    result::Preheat,
    run::{figures::capacity::FULL, measurement::Measurement},
    scenario::{Driver, Mode, Scenario},
    spread::Spread,
};

/// The seconds over which CPU time per record is measured, and how many steps Java's client gets.
pub(crate) const STEP_S: u64 = 5;
pub(crate) const JAVA_STEPS: usize = 3;

/// A light load runs for several steps, because creating its topic may take longer than one.
const STEPS_PER_LOAD_MAX: u64 = 8;
const BYTES_PER_LOAD_MAX: f64 = 1e9;

/// The least steps of which a median is taken, and the fall that counts as an improvement.
const WINDOW_MIN: usize = 3;
const IMPROVEMENT_MIN: f64 = 0.03;

/// A load with its settings in a sweep.
type Point = (Vec<String>, Scenario);

impl Runner<'_> {
    /// Preheats the Java driver, and the targets for all points without shaped batches.
    pub(super) fn preheat(&mut self, mut points: Vec<Point>) -> Result<()> {
        self.preheats.clear();
        points.retain(|it| !it.1.is_shaped());
        let java = points.iter().filter(|(_, point)| point.driver == Driver::Java).cycle();
        for (_, point) in java.take(if self.lineup.preheat_s.is_none() { JAVA_STEPS } else { 0 }) {
            self.put_steps(point, 1, 0)?;
        }
        (0..self.targets.len()).try_for_each(|at| self.preheat_target(&points, at))
    }

    /// Each shape takes other paths through a broker, so it is preheated just before its turn.
    pub(super) fn preheat_if_shaped(&mut self, point: &Point) -> Result<()> {
        let mut targets = (0..self.targets.len()).filter(|_| point.1.is_shaped());
        targets.try_for_each(|at| self.preheat_target(std::slice::from_ref(point), at))
    }

    /// Puts `points` on a target in turn. A new JVM then gets the first one until it has settled,
    /// unless the user has fixed the time.
    fn preheat_target(&mut self, points: &[Point], at: usize) -> Result<()> {
        let Some((settings, first)) = points.first() else { return Ok(()) };
        let target = &self.targets[at];
        let (least_s, most_s) = match points.len() {
            _ if !target.is_new_jvm || self.lineup.preheat_s.is_some() => {
                (target.preheat_s, target.preheat_s)
            }
            1 => (0, first.preheat_limit_s),
            _ => (target.preheat_s.min(first.preheat_limit_s / 2), first.preheat_limit_s),
        };
        // If there are more points than steps, these are spread over all of them.
        let count = usize::try_from(least_s.div_ceil(STEP_S)).unwrap_or(1).clamp(1, points.len());
        let mut turns = (0..count).map(|it| it * points.len() / count).cycle();
        let mut duration_s = 0;
        let mut cpu_us: Vec<f64> = Vec::new();
        // At a fixed rate, full CPUs give a flat time per record, however cold the JVM is.
        let (is_paced, mut judged_from) = (calm(first).mode == Mode::Paced, 0_usize);
        while duration_s < least_s || duration_s < most_s && !has_settled(&cpu_us[judged_from..]) {
            let turn = turns.next().filter(|_| duration_s < least_s && points.len() > 1);
            let left = (most_s - duration_s).div_ceil(STEP_S);
            let (index, steps) = turn.map_or((0, steps_at_once(first).min(left)), |it| (it, 1));
            let load = self.put_steps(&points[index].1, steps, at)?;
            for step in (0..steps).filter(|_| index == 0).filter_map(|it| Step::of(&load, it)) {
                cpu_us.push(step.cpu_us_per_record);
                if is_paced && step.has_full_cpus {
                    judged_from = cpu_us.len();
                }
            }
            duration_s += steps * STEP_S;
        }
        if target.is_new_jvm && duration_s > 0 {
            self.preheats.push(Preheat {
                name: [std::slice::from_ref(&target.name), settings].concat().join(" "),
                duration_s,
                settled: has_settled(&cpu_us[judged_from..]),
                broker_cpu_us_per_record: cpu_us,
            });
        }
        Ok(())
    }

    fn put_steps(&mut self, point: &Scenario, steps: u64, at: usize) -> Result<Measurement> {
        let load = self.sized(&Scenario { duration_s: steps * STEP_S, ..calm(point) })?;
        self.planned = self.planned.map(|planned| planned + load.end());
        self.put_load(&load, at)
    }
}

/// The load of `point` without anything that disturbs or judges it.
fn calm(point: &Scenario) -> Scenario {
    let is_only_checked = point.is_shaped() && point.consumers == 0;
    Scenario {
        mode: match point.mode {
            Mode::Sustainable => Mode::Paced,
            // The rate of a backlog may be far above what the broker accepts.
            _ if point.has_backlog() => Mode::Saturate,
            mode => mode,
        },
        subscriptions: if is_only_checked { 0 } else { point.subscriptions },
        warmup_s: 0,
        consumer_delay_s: 0,
        faults: Vec::new(),
        limit: Vec::new(),
        ..point.clone()
    }
}

/// The steps of one load can be compared only if its rate is steady.
fn steps_at_once(point: &Scenario) -> u64 {
    let is_steady = calm(point).mode == Mode::Paced
        && point.rate_steps.is_empty()
        && !point.has_samples()
        && [Pattern::Constant, Pattern::Poisson].contains(&point.arrivals);
    let bytes = |steps| (steps * STEP_S) as f64 * point.rate * point.record_size_bytes as f64;
    (1..=STEPS_PER_LOAD_MAX).rfind(|it| is_steady && bytes(*it) <= BYTES_PER_LOAD_MAX).unwrap_or(1)
}

/// What the brokers used in one step.
struct Step {
    cpu_us_per_record: f64,
    has_full_cpus: bool,
}

impl Step {
    /// Leaves out the first second, which may include the setup of the topic.
    fn of(load: &Measurement, step: u64) -> Option<Self> {
        let from = usize::try_from(step * STEP_S + 1).ok()?;
        let to = usize::try_from((step + 1) * STEP_S).ok()?.min(load.samples.len().checked_sub(1)?);
        let spent = load.samples[to].since(load.samples.get(from)?);
        let cpu: Duration = spent.broker_cpu?;
        let cores: Vec<f64> = load.broker_core_loads(&spent);
        let records: u64 =
            load.acks.seconds.iter().take(to).skip(from).map(|it| it.acknowledged).sum();
        (records > 0).then(|| Self {
            cpu_us_per_record: microseconds(cpu) / records as f64,
            has_full_cpus: cores.iter().sum::<f64>() > FULL * cores.len() as f64,
        })
    }
}

/// Whether the last third of the steps was no better than the third before it, twice in a row.
fn has_settled(cpu_us: &[f64]) -> bool {
    let is_flat = |steps: &[f64]| {
        let windows = steps.rchunks_exact(WINDOW_MIN.max(steps.len() / 3));
        let mut medians = windows.map(|it| Spread::of(it.iter().copied()).median);
        let pair = medians.next().zip(medians.next());
        pair.is_some_and(|(last, before)| last >= before * (1.0 - IMPROVEMENT_MIN))
    };
    cpu_us.split_last().is_some_and(|(_, earlier)| is_flat(earlier) && is_flat(cpu_us))
}

/// Names the JVMs that may have been measured too early.
pub(crate) fn notice(preheats: &[Preheat]) -> Option<String> {
    let names = Vec::from_iter(preheats.iter().filter(|it| !it.settled).map(|it| &*it.name));
    (!names.is_empty()).then(|| {
        format!(
            "the CPU time per record of {} had not settled, so it may get faster; raise \
             --preheat-limit or --preheat, or lower a --rate that fills its CPUs",
            names.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn steps_to_settle(cpu_us: impl Fn(i32) -> f64) -> Option<i32> {
        (0..=24).find(|steps| has_settled(&Vec::from_iter((0..*steps).map(&cpu_us))))
    }

    #[test]
    fn a_jvm_has_settled_when_it_stops_improving() {
        assert_eq!(steps_to_settle(|_| 10.0), Some(7));
        assert_eq!(steps_to_settle(|step| f64::from(50 - 10 * step).max(10.0)), Some(10));
        assert_eq!(steps_to_settle(|step| 0.98_f64.powi(step)), None);
        let with_a_pause = |step| if step == 6 { 9.0 } else { 0.9_f64.powi(step) };
        assert_eq!(steps_to_settle(with_a_pause), None);
    }

    #[test]
    fn a_preheat_has_no_faults_and_writes_little_to_one_topic() {
        let failover = Scenario::find("failover").expect("it is built in");
        assert!(calm(&failover).faults.is_empty());
        let steps = |rate| steps_at_once(&Scenario { rate, ..failover.clone() });
        assert_eq!([1e3, 5e4, 1e6].map(steps), [8, 3, 1]);
        assert_eq!(steps_at_once(&Scenario { mode: Mode::Saturate, ..failover }), 1);
    }
}
