//! The highest rate that builds no backlog, and a full measurement at that rate.
//!
//! Short loads find the rate with the knee's search. A broker may sustain a rate for seconds and
//! not for minutes, so the full measurement is repeated at a lower rate if it falls behind.

use std::time::Duration;

use millrace_client::error::{ClientError, Kind, Result};

use super::search::search;
use crate::{
    result::{RateFigures, TargetResult},
    run::{
        figures::{application, summary, verdict},
        measurement::Measurement,
    },
    scenario::{Mode, Scenario},
    units,
};

/// The longest warm-up and measurement of a load of the search, in seconds.
const PROBE_WARMUP_S: u64 = 1;
const PROBE_DURATION_S: u64 = 4;

/// A growing reply latency is seen between the first and the last third of a load.
const REPLY_PROBE_DURATION_S: u64 = 6;

/// The lowest rates that are tried on a broker and on an application, in records/s.
const LEAST_RATE: f64 = 100.0;
const LEAST_APPLICATION_RATE: f64 = 1.0;

/// A backlog exists if a tenth of the records wait for this long, beyond linger and round trips.
const BACKLOG_DELAY: Duration = Duration::from_millis(250);

/// How often the full measurement is tried, and the factor from one rate to the next.
const ATTEMPTS: usize = 3;
const STEP_DOWN: f64 = 0.8;

/// Runs one load.
pub(crate) type Measure<'m> = &'m mut dyn FnMut(&Scenario) -> Result<Measurement>;

/// The loads that count for one target, with the scenario as it was run.
pub(crate) struct Measured {
    /// The figures.
    pub(crate) result: TargetResult,
    /// The load, at a fixed rate if the rate was searched.
    pub(crate) scenario: Scenario,
    /// One for each repetition.
    pub(crate) loads: Vec<Measurement>,
}

impl Measured {
    /// Summarizes the `loads` of the target `name`.
    pub(crate) fn new(name: &str, scenario: Scenario, loads: Vec<Measurement>) -> Self {
        Self { result: summary::target(name, &scenario, &loads), scenario, loads }
    }

    fn is_sustained(&self) -> bool {
        self.result.valid && !self.loads.iter().any(|load| has_backlog(load, &self.scenario))
    }

    /// Whether something went wrong that a lower rate must not hide.
    fn has_failed(&self) -> bool {
        self.loads.iter().any(|load| verdict::must_not_be_hidden(load, &self.scenario))
    }

    /// The same with the outcome of the search in its note, or as the reason why it is invalid.
    fn judged(mut self) -> Self {
        let rate = units::whole(self.scenario.rate);
        if self.is_sustained() {
            let note = format!("The sustainable rate is {rate} records/s; {}", self.result.note);
            note.trim_end_matches("; ").clone_into(&mut self.result.note);
        } else if !self.has_failed() {
            let cause = self.result.invalid_reason.as_deref().unwrap_or("a backlog built up");
            let reason = format!("no sustainable rate was found; at {rate} records/s, {cause}");
            (self.result.valid, self.result.invalid_reason) = (false, Some(reason));
        }
        self
    }
}

/// Searches from the rate of `scenario` on, and measures the target `name` at the rate found. The
/// result has an application's figures at each rate that was tried.
pub(crate) fn sustained(name: &str, scenario: &Scenario, measure: Measure<'_>) -> Result<Measured> {
    let mut tried: Vec<(f64, RateFigures)> = Vec::new();
    let mut found = search_and_measure(scenario, &mut |scenario| {
        let loads = (0..scenario.repetitions).map(|_| measure(&scenario));
        let loads = loads.collect::<Result<_>>()?;
        let measured = Measured::new(name, scenario, loads);
        let rate = measured.scenario.rate;
        tried.retain(|it| it.0 != rate);
        tried.extend(measured.result.rates.iter().map(|it| (rate, *it)));
        Ok(measured)
    })?;
    // A short load may have passed at a rate that the full one could not confirm.
    tried.retain(|it| it.0 <= found.scenario.rate || it.1.keeps_up == Some(false));
    tried.sort_by(|one, other| one.0.total_cmp(&other.0));
    found.result.rates = tried.into_iter().map(|it| it.1).collect();
    Ok(found)
}

fn search_and_measure(
    scenario: &Scenario,
    run: &mut dyn FnMut(Scenario) -> Result<Measured>,
) -> Result<Measured> {
    let (probe_s, least_rate) = match scenario.has_application() {
        true if scenario.reply_topic.is_empty() => (scenario.duration_s, LEAST_APPLICATION_RATE),
        true => (REPLY_PROBE_DURATION_S, LEAST_APPLICATION_RATE),
        false => (PROBE_DURATION_S, LEAST_RATE),
    };
    let paced = Scenario { mode: Mode::Paced, ..scenario.clone() };
    let short = Scenario {
        warmup_s: scenario.warmup_s.min(PROBE_WARMUP_S),
        duration_s: scenario.duration_s.min(probe_s),
        repetitions: 1,
        ..paced.clone()
    };
    let mut last: Option<Measured> = None;
    let found = search(scenario.rate, least_rate.min(scenario.rate), |rate| {
        let probe = last.insert(run(Scenario { rate, ..short.clone() })?);
        if probe.has_failed() {
            return Err(ClientError::new(Kind::Closed, "the search ended at a lost record"));
        }
        Ok(probe.is_sustained())
    });
    let mut rate = match (found, last) {
        (_, Some(probe)) if probe.has_failed() => return Ok(probe),
        (Ok(None), Some(probe)) => return Ok(probe.judged()),
        (found, _) => found?.unwrap_or(scenario.rate),
    };
    for _ in 1..ATTEMPTS {
        let full = run(Scenario { rate, ..paced.clone() })?;
        if full.is_sustained() || full.has_failed() {
            return Ok(full.judged());
        }
        rate = (rate * STEP_DOWN).ceil();
    }
    Ok(run(Scenario { rate, ..paced })?.judged())
}

/// Whether records queued up, in front of the broker, a consumer or the application.
fn has_backlog(load: &Measurement, scenario: &Scenario) -> bool {
    let round_trips = load.round_trip.unwrap_or_default() * 2;
    let limit = Duration::from_millis(scenario.linger_ms) + round_trips + BACKLOG_DELAY;
    let mut latencies = load.read.iter().map(|read| &read.latency).chain([&load.acks.times.ack]);
    latencies.any(|latency| latency.count() > 0 && latency.at(0.9) > limit)
        || application::falls_behind(load, scenario)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{payload::Stamp, recording::Way, run::clients::consumers::Read};

    /// What goes wrong in a simulated load.
    #[derive(Clone, Copy, PartialEq)]
    enum Fault {
        Nothing,
        SlowBroker,
        SlowConsumer,
        Loss,
    }

    fn load(fault: Fault) -> Measurement {
        let delay = |slow| Duration::from_millis(if fault == slow { 900 } else { 1 });
        let (mut load, mut read) = (Measurement::default(), Read::default());
        let due = Duration::from_secs(5);
        let [handed, accepted, closed, sent] = [due; 4];
        let acknowledged = due + delay(Fault::SlowBroker);
        let stamp = Stamp { producer: 0, sequence: 0, due };
        load.acks.take(stamp, &Way { due, handed, accepted, closed, sent, acknowledged }, 1, true);
        if fault != Fault::Loss {
            read.received.take(0, stamp, true);
            read.latency.record(delay(Fault::SlowConsumer));
        }
        Measurement { read: vec![read], ..load }
    }

    fn search_with(fault: impl Fn(&Scenario) -> Fault) -> Measured {
        let scenario = Scenario { mode: Mode::Sustainable, repetitions: 2, ..Scenario::default() };
        sustained("t", &scenario, &mut |it| Ok(load(fault(it)))).expect("no load fails")
    }

    #[test]
    fn the_full_measurement_runs_just_below_the_rate_that_builds_a_backlog() {
        for slow in [Fault::SlowBroker, Fault::SlowConsumer] {
            let found = search_with(|it| if it.rate > 7_000.0 { slow } else { Fault::Nothing });
            let Scenario { mode, rate, duration_s, .. } = found.scenario;
            assert_eq!((mode, duration_s, found.loads.len()), (Mode::Paced, 30, 2));
            assert!(found.result.valid && (6_660.0..=7_000.0).contains(&rate), "{rate}");
        }
    }

    #[test]
    fn a_rate_that_holds_only_briefly_is_lowered() {
        let found = search_with(|it| {
            let limit = if it.duration_s > PROBE_DURATION_S { 6_000.0 } else { 7_000.0 };
            if it.rate > limit { Fault::SlowBroker } else { Fault::Nothing }
        });
        assert!(found.result.valid && (5_300.0..=5_600.0).contains(&found.scenario.rate));
    }

    #[test]
    fn a_loss_or_a_backlog_at_every_rate_makes_the_result_invalid() {
        let lossy = search_with(|it| if it.rate > 3_000.0 { Fault::Loss } else { Fault::Nothing });
        assert!(lossy.result.invalid_reason.is_some_and(|it| it.contains("count as lost")));
        let slow = search_with(|_| Fault::SlowBroker).result.invalid_reason;
        let reason = "no sustainable rate was found; at 100 records/s, a backlog built up";
        assert_eq!(slow.as_deref(), Some(reason));
    }
}
