//! Limits on the figures of one event, such as `bulk-load.p99=50ms` or `bulk-load.rate=80MB/s`.

use crate::{
    quantity::{Parsed, Rate},
    result::{Activity, CALM, EventFigure, EventStatus, TargetResult, event_names},
    scenario::fields::Scenario,
    units,
};

/// A figure of all events with one name. The worst of them counts.
#[derive(Clone, Copy)]
pub(super) struct OfEvent {
    event: &'static str,
    figure: EventFigure,
}

impl OfEvent {
    /// `None` if `name` does not start with the name of an event.
    pub(crate) fn named(name: &str) -> Option<Parsed<Self>> {
        let (event, figure) = name.split_once('.').unwrap_or((name, ""));
        let event = event_names().find(|it| *it == event.replace('_', "-"))?;
        let has_rate = Activity::named(event).is_some_and(Activity::is_timed);
        let figure = match figure.trim_start_matches("ack.") {
            "p50" | "median" => EventFigure::P50,
            "p99" => EventFigure::P99,
            "max" => EventFigure::Max,
            "end-to-end.p99" | "e2e.p99" => EventFigure::EndToEndP99,
            "recovery" if event != CALM => EventFigure::Recovery,
            "duration" if event != CALM => EventFigure::Duration,
            "rate" if has_rate => EventFigure::Rate,
            _ => {
                let times = if event == CALM { "" } else { ", recovery, duration" };
                let rate = if has_rate { ", rate" } else { "" };
                return Some(Err(format!(
                    "expected p50, p99, max{times}{rate} or end-to-end.p99 after \"{event}.\""
                )));
            }
        };
        Some(Ok(Self { event, figure }))
    }

    pub(crate) fn is_rate(self) -> bool {
        self.figure == EventFigure::Rate
    }

    /// Reads a bound on the rate, which must have the event's unit.
    pub(crate) fn parse_rate(self, text: &str) -> Parsed<f64> {
        match (Rate::parse(text), self.counts_bytes()) {
            (Ok(Rate::Bytes(bytes)), true) => Ok(bytes as f64),
            (Ok(Rate::Records(count)), false) => Ok(count),
            (_, true) => Err("expected bytes per second, such as 50MB/s".to_owned()),
            (_, false) => Err("expected a number per second, such as 100".to_owned()),
        }
    }

    fn counts_bytes(self) -> bool {
        Activity::named(self.event).is_some_and(Activity::has_data)
    }

    pub(crate) fn is_in(self, scenario: &Scenario) -> bool {
        scenario.faults.iter().any(|it| self.event == CALM || it.name() == self.event)
    }

    pub(crate) fn needs_consumers(self) -> bool {
        self.figure == EventFigure::EndToEndP99
    }

    /// What stands for it with `acks=0`, if it is a latency of acknowledgements. No median is kept
    /// end to end, and the p99 is at least as high.
    pub(crate) fn end_to_end(self) -> Option<Self> {
        let figure = match self.figure {
            EventFigure::P50 | EventFigure::P99 => EventFigure::EndToEndP99,
            EventFigure::Max => EventFigure::EndToEndMax,
            _ => return None,
        };
        Some(Self { figure, ..self })
    }

    pub(crate) fn is_median(self) -> bool {
        self.figure == EventFigure::P50
    }

    /// Whether it is a time of the load's records, and not the event's own work.
    pub(crate) fn times_records(self) -> bool {
        !matches!(self.figure, EventFigure::Duration | EventFigure::Rate)
    }

    pub(crate) fn measured(self, target: &TargetResult) -> Option<f64> {
        self.figure.worst(target.events_named(self.event))
    }

    pub(crate) fn format(self) -> fn(f64) -> String {
        units::of_event(self.event, self.figure)
    }

    /// Why `target` lacks the figure, unless that is for lack of records.
    pub(crate) fn why_missing(self, target: &TargetResult) -> Option<String> {
        let undone = target.events_named(self.event).find(|it| it.status != EventStatus::Done);
        undone.map(|it| format!("{} was not done: {}", it.name, it.outcome)).or_else(|| {
            (self.figure == EventFigure::Recovery)
                .then(|| format!("the latency did not recover after {}", self.event))
        })
    }
}
