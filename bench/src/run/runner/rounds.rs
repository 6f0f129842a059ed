//! A sweep of loads whose length `max_overrun_ms` bounds, as `millrace bench fair` runs it.
//!
//! Each round measures every point on every target once. So the repetitions of a point lie minutes
//! apart, and a time limit costs repetitions before it costs points. A target that falls behind is
//! a finding, and does not make the sweep invalid.

use std::time::{Duration, Instant};

use millrace_client::error::{ClientError, Result};

use super::{Runner, tune::trend};
use crate::{
    advice::growth::{self, Trend},
    arrivals::{LATE_AFTER, LATE_SHARE_MAX},
    hosts::interrupted,
    result::{Behind, Repetition, TargetResult},
    run::{
        figures::{note::was_blocked, summary, verdict},
        files::Recorded,
        measurement::Measurement,
    },
    scenario::Scenario,
};

/// About how long it takes to wait for the disk, and to set up and check one load.
const OVERHEAD: Duration = Duration::from_secs(1);

/// A load with its settings in a sweep.
type Point = (Vec<String>, Scenario);

/// One load. A `target` after the last one is the fsync floor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Turn {
    round: u32,
    point: usize,
    target: usize,
}

/// The loads in their order. The target that begins changes with each point and each round.
fn turns(points: &[Point], targets: usize, has_floor: bool) -> Vec<Turn> {
    let rounds = points.iter().map(|it| it.1.repetitions).max().unwrap_or(0);
    let mut turns = Vec::new();
    for round in 0..rounds {
        for point in (0..points.len()).filter(|it| round < points[*it].1.repetitions) {
            let count = targets + usize::from(has_floor && point == 0);
            let order = (0..count).map(|it| (it + point + round as usize) % count);
            turns.extend(order.map(|target| Turn { round, point, target }));
        }
    }
    turns
}

fn length(points: &[Point], turns: &[Turn]) -> Duration {
    turns.iter().map(|it| points[it.point].1.end() + OVERHEAD).sum()
}

/// How many loads each target gets, and about how long they take.
///
/// # Errors
/// As [`Scenario::points`].
pub fn plan_rounds(scenario: &Scenario) -> Result<(usize, Duration)> {
    let points = scenario.points()?;
    let turns = turns(&points, 1, false);
    Ok((turns.len(), length(&points, &turns)))
}

impl Runner<'_> {
    /// Lets a sweep in rounds begin no load but its first after `deadline`.
    #[must_use]
    pub fn with_deadline(self, deadline: Option<Instant>) -> Self {
        Self { deadline, ..self }
    }

    /// As [`Runner::execute`].
    pub(super) fn execute_in_rounds(
        &mut self,
        scenario: &Scenario,
        points: &[Point],
    ) -> Result<Recorded> {
        let targets = self.targets;
        let turns = turns(points, targets.len(), self.floor.is_some());
        let mut found = self.begin(scenario, Some(length(points, &turns)))?;
        self.overhead = OVERHEAD;
        let empty = || Vec::from_iter(targets.iter().map(|_| Vec::new()));
        let mut loads = Vec::from_iter(points.iter().map(|_| empty()));
        for (done, turn) in turns.iter().enumerate() {
            let (settings, load) = &points[turn.point];
            let is_late = done > 0 && self.deadline.is_some_and(|it| Instant::now() >= it);
            let outcome = match is_late {
                true => Err(ClientError::invalid("--time-limit was reached")),
                false => self.take_turn(load, turn.target, &mut loads[turn.point]),
            };
            let Err(error) = outcome else { continue };
            if loads.iter().flatten().all(Vec::is_empty) {
                return Err(error);
            }
            self.is_complete = false;
            if error == interrupted() {
                self.note_cut(&mut found);
            }
            if turn.round == 0 || !is_late && error != interrupted() {
                found.result.valid = false;
                found.result.invalid_reason =
                    Some(format!("the sweep stopped at {}: {error}", settings.join(" ")));
            } else if is_late {
                found.result.notices.push(format!(
                    "--time-limit left out the last {} of {} loads, so some points have fewer \
                     repetitions",
                    turns.len() - done,
                    turns.len()
                ));
            }
            break;
        }
        for ((settings, load), each) in points.iter().zip(&loads) {
            for (target, loads) in targets.iter().zip(each).filter(|it| !it.1.is_empty()) {
                add(judged(&target.name, load, loads).at_point(settings), load, loads, &mut found);
            }
        }
        found.result.fsync_floor = self.floor.as_ref().map(|floor| floor.result(&points[0].1));
        Ok(self.end(found, scenario))
    }

    /// Adds a load to those of the target `at`, unless it has been given up on there before.
    fn take_turn(
        &mut self,
        scenario: &Scenario,
        at: usize,
        loads: &mut [Vec<Measurement>],
    ) -> Result<()> {
        let Some(own) = loads.get_mut(at) else { return self.measure_floor(scenario) };
        if own.iter().any(|it| it.given_up.is_some()) {
            self.take_off_plan(scenario);
            return Ok(());
        }
        let load = self.measure(scenario, at)?;
        if load.cut_at.is_some() {
            return Err(interrupted());
        }
        own.push(load);
        Ok(())
    }
}

fn add(point: TargetResult, scenario: &Scenario, loads: &[Measurement], found: &mut Recorded) {
    if point.behind.is_none() || point.point.is_none() {
        found.invalidate(&point);
    }
    let whole = loads.partition_point(|it| it.given_up.is_none());
    found.add_logs(&point.name, scenario, &loads[..whole]);
    found.note_differences(scenario, &loads[..whole]);
    let notice = format!(
        "in some loads the benchmark's host was busy, so records were sent over {} ms late, which \
         counts towards their latency",
        LATE_AFTER.as_millis()
    );
    if point.valid && loads.iter().any(is_late) && !found.result.notices.contains(&notice) {
        found.result.notices.push(notice);
    }
    found.result.targets.push(point);
}

fn is_late(load: &Measurement) -> bool {
    load.handed.late as f64 > load.handed.counted as f64 * LATE_SHARE_MAX
}

/// The figures of `loads`. A late send is part of the latency, so only a backlog counts against a
/// point. In a load of seconds, one pause of the host would otherwise make it invalid.
fn judged(name: &str, scenario: &Scenario, loads: &[Measurement]) -> TargetResult {
    let mut point = summary::target(name, scenario, loads);
    let is_broken = |it: &Measurement| {
        let is_excused = it.given_up.is_some() && it.is_whole() && it.acks.first_error.is_none();
        !is_excused && verdict::broken(it, &verdict::fate(it)).is_some()
    };
    if let Some(load) = loads.iter().find(|it| is_broken(it)) {
        return TargetResult {
            invalid_reason: verdict::broken(load, &verdict::fate(load)),
            ..point
        };
    }
    let trends: Vec<Trend> = loads.iter().map(|it| trend(scenario, it)).collect();
    let last = loads.last().filter(|it| it.given_up.is_some());
    let reason = last.and_then(|it| verdict::broken(it, &verdict::fate(it)));
    point.invalid_reason = reason.or_else(|| growth::reason(&trends));
    point.valid = point.invalid_reason.is_none();
    point.repetitions.iter_mut().for_each(|it| it.valid = Some(point.valid));
    let Some(reason) = &mut point.invalid_reason else { return point };
    // A producer that was late although it had room never offered the rate.
    let is_starved = |it: &Measurement| {
        it.handed.latest * 4 > Duration::from_millis(scenario.max_overrun_ms)
            && !was_blocked(it, scenario)
    };
    point.behind = Some(if loads.last().is_some_and(is_starved) {
        reason.push_str("; the load generator was short of CPU");
        Behind::Clients
    } else {
        Behind::Brokers
    });
    for limit in &mut point.limits {
        (limit.measured, limit.holds, limit.outcome) = (None, false, "it fell behind".to_owned());
    }
    match last.and_then(|it| it.given_up) {
        Some(records_per_s) => without_latencies(point, records_per_s),
        None => point,
    }
}

/// The slowest records of a load that was given up have no latency, so the rest would flatter it.
fn without_latencies(point: TargetResult, records_per_s: f64) -> TargetResult {
    let record_bytes = point.throughput_bytes_per_s / point.throughput_records_per_s.max(1.0);
    let bare = |it: &Repetition| Repetition {
        throughput_records_per_s: it.throughput_records_per_s,
        valid: it.valid,
        disk_was_idle: it.disk_was_idle,
        ..Repetition::default()
    };
    TargetResult {
        name: point.name,
        invalid_reason: point.invalid_reason,
        behind: point.behind,
        durability: point.durability,
        guarantee: point.guarantee,
        broker: point.broker,
        client: point.client,
        topic: point.topic,
        throughput_records_per_s: records_per_s,
        throughput_bytes_per_s: records_per_s * record_bytes,
        delivery: point.delivery,
        unread_records: point.unread_records,
        throttling: point.throttling,
        repetitions: point.repetitions.iter().map(bare).collect(),
        limits: point.limits,
        ..TargetResult::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_round_has_every_point_and_another_target_begins() {
        let load = Scenario { repetitions: 2, ..Scenario::default() };
        let points = [(Vec::new(), load.clone()), (Vec::new(), load)];
        let order = Vec::from_iter(turns(&points, 2, false).iter().map(|it| (it.point, it.target)));
        assert_eq!(order, [(0, 0), (0, 1), (1, 1), (1, 0), (0, 1), (0, 0), (1, 0), (1, 1)]);
        let floors = turns(&points, 2, true).into_iter().filter(|it| it.target == 2);
        assert_eq!(Vec::from_iter(floors.map(|it| (it.round, it.point))), [(0, 0), (1, 0)]);
    }

    #[test]
    fn two_targets_and_the_preheating_of_kafka_fit_into_a_quarter_of_an_hour() {
        let fair = Scenario::find("fair").expect("it is built in");
        let (loads, length) = plan_rounds(&fair).expect("it can be run");
        assert_eq!(loads, 2 * (3 * 5 + 3) * 3);
        assert!(2 * length.as_secs() + fair.preheat_limit_s < 14 * 60, "{length:?}");
    }
}
