//! What each event did to the load's latency, and when the load had recovered.
//!
//! A record counts for the second in which it was due. A second is normal if its p99 is at most
//! twice that of the median second between the events. The load has recovered at the first of three
//! normal seconds.

use std::{ops::Range, time::Duration};

use crate::{
    latency::BEYOND_MIN,
    recording::Sketch,
    result::{CALM, EventFigures, EventStatus},
    run::{
        events::{Occurrence, Stop},
        measurement::Measurement,
    },
    scenario::Scenario,
    spread::Spread,
};

const NORMAL_FACTOR: f64 = 2.0;
const NORMAL_SECONDS: u64 = 3;

/// A short event counts for up to this many seconds, if fewer have too few records for a p99.
const PADDED_SECONDS_MAX: u64 = 5;

/// The seconds that count for an event: from its start until the load had recovered.
#[derive(Default)]
struct Window {
    seconds: Range<u64>,
    recovery: Option<Duration>,
}

fn rounded_up(time: Duration) -> u64 {
    time.as_secs() + u64::from(time.subsec_nanos() > 0)
}

fn acks(load: &Measurement, second: u64) -> Option<&Sketch> {
    Some(&load.acks.seconds.get(usize::try_from(second).ok()?)?.latencies)
}

fn deliveries(load: &Measurement, second: u64) -> impl Iterator<Item = &Sketch> {
    load.read.iter().filter_map(move |it| it.latency_by_second.get(&second))
}

/// The measured seconds outside `busy`. An event also delays the records in flight at its start, so
/// the second before it is left out too.
fn outside(load: &Measurement, scenario: &Scenario, busy: &[Range<u64>]) -> Vec<u64> {
    let is_free = |at: &u64| !busy.iter().any(|it| it.contains(at) || it.contains(&(at + 1)));
    (scenario.warmup_s..load.end(scenario).as_secs()).filter(is_free).collect()
}

/// One for each event, which is empty if the event did not begin.
fn windows(load: &Measurement, scenario: &Scenario) -> Vec<Window> {
    let spans = || load.events.iter().filter_map(|it| it.span.as_ref());
    let busy = Vec::from_iter(spans().map(|it| it.start.as_secs()..rounded_up(it.end)));
    let p99_us = |second| match scenario.acks.as_str() {
        "0" => deliveries(load, second).filter_map(|it| it.estimate_us(100)).reduce(f64::max),
        _ => acks(load, second)?.estimate_us(100),
    };
    let between = Vec::from_iter(outside(load, scenario, &busy).into_iter().filter_map(p99_us));
    let bound_us = (!between.is_empty()).then(|| Spread::of(between).median * NORMAL_FACTOR);
    let is_normal = |at| bound_us.is_some_and(|bound| p99_us(at).is_none_or(|us| us <= bound));
    let last = load.end(scenario).as_secs().min(load.acks.seconds.len() as u64);
    let has_p99 = |seconds: &u64| *seconds as f64 * scenario.rate > (BEYOND_MIN * 100) as f64;
    let least = (1..=PADDED_SECONDS_MAX).find(has_p99).unwrap_or(0);
    let window = |span: &Range<Duration>| {
        let later = spans().filter(|it| it.start >= span.end).map(|it| it.start.as_secs());
        let (ended, next) = (rounded_up(span.end), later.fold(last, u64::min));
        let recovered =
            (ended..next).find(|at| (*at..next.min(at + NORMAL_SECONDS)).all(is_normal));
        let padded = next.min(span.start.as_secs() + least);
        Window {
            seconds: span.start.as_secs()..recovered.unwrap_or(next).max(ended).max(padded),
            recovery: recovered.map(|at| Duration::from_secs(at - ended)),
        }
    };
    load.events.iter().map(|it| it.span.as_ref().map(window).unwrap_or_default()).collect()
}

fn latencies(load: &Measurement, seconds: impl IntoIterator<Item = u64>) -> EventFigures {
    let (mut ack, mut end_to_end) = (Sketch::default(), Sketch::default());
    for second in seconds {
        acks(load, second).into_iter().for_each(|it| ack.add(it));
        deliveries(load, second).for_each(|it| end_to_end.add(it));
    }
    EventFigures {
        ack_p50_us: ack.beyond_us(2),
        ack_p99_us: ack.beyond_us(100),
        ack_max_us: ack.max_us(),
        end_to_end_p99_us: end_to_end.beyond_us(100),
        end_to_end_max_us: end_to_end.max_us(),
        ..EventFigures::default()
    }
}

/// The calm time and each event of `load`, which is repetition number `repetition`.
pub(crate) fn results(
    load: &Measurement,
    scenario: &Scenario,
    repetition: u32,
) -> Vec<EventFigures> {
    if load.events.is_empty() {
        return Vec::new();
    }
    let windows = windows(load, scenario);
    let calm =
        outside(load, scenario, &Vec::from_iter(windows.iter().map(|it| it.seconds.clone())));
    let outcome = format!("{} s between the events", calm.len());
    let calm = EventFigures { repetition, name: CALM.to_owned(), outcome, ..latencies(load, calm) };
    let figures = |(Occurrence { entry, span, outcome }, window): (&Occurrence, Window)| {
        let (status, text) = match outcome {
            Ok(work) => (EventStatus::Done, &*work.text),
            Err(Stop::Skipped(cause)) => (EventStatus::Skipped, &**cause),
            Err(Stop::Failed(cause)) => (EventStatus::Failed, &**cause),
            Err(Stop::Interrupted) => (EventStatus::Interrupted, "the run was interrupted"),
        };
        EventFigures {
            repetition,
            name: entry.name().to_owned(),
            scheduled: entry.to_string(),
            status,
            outcome: text.replace('\u{a0}', " "),
            at_s: span.as_ref().map(|it| it.start.as_secs_f64()),
            duration_s: span.as_ref().map(|it| (it.end - it.start).as_secs_f64()),
            amount: outcome.as_ref().ok().map(|it| it.amount),
            unit: entry.activity().map_or("nodes", |it| it.0.unit()).to_owned(),
            rate_per_s: outcome.as_ref().ok().and_then(|it| it.rate_per_s),
            recovery_s: window.recovery.map(|it| it.as_secs_f64()),
            ..latencies(load, window.seconds)
        }
    };
    [calm].into_iter().chain(load.events.iter().zip(windows).map(figures)).collect()
}

/// The times in which a load with activities need not keep its schedule.
pub(crate) fn spans(load: &Measurement, scenario: &Scenario) -> Vec<Range<Duration>> {
    let windows = if scenario.has_activities() { windows(load, scenario) } else { Vec::new() };
    let span =
        |it: Window| Duration::from_secs(it.seconds.start)..Duration::from_secs(it.seconds.end);
    windows.into_iter().map(span).collect()
}

/// Why `load` is invalid if one of its events has failed.
pub(crate) fn failure(load: &Measurement) -> Option<String> {
    load.events.iter().find_map(|it| match &it.outcome {
        Err(Stop::Failed(cause)) => Some(format!("the event \"{}\" failed: {cause}", it.entry)),
        _ => None,
    })
}
