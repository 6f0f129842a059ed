//! Compares each event by the load's latency, and by the event's own rate or duration. So a broker
//! that improves the one at the cost of the other has a regression.

use std::sync::LazyLock;

use super::{Change, figure::Metric};
use crate::{
    result::{Activity, EventFigure, EventStatus, TargetResult, event_names},
    units,
};

/// Each event's name with a figure, and the name of both in a comparison.
static FIGURES: LazyLock<Vec<(&str, EventFigure, String)>> = LazyLock::new(|| {
    let figures = |event| {
        let is_timed = Activity::named(event).is_some_and(Activity::is_timed);
        let own =
            if is_timed { (EventFigure::Rate, "rate") } else { (EventFigure::Duration, "time") };
        let end_to_end = (EventFigure::EndToEndP99, "end-to-end p99");
        [(EventFigure::P50, "p50"), (EventFigure::P99, "p99"), end_to_end, own]
            .map(|(figure, word)| (event, figure, format!("{event} {word}")))
    };
    event_names().flat_map(figures).collect()
});

/// The figures of the events that both targets have done. Faults alone are compared by their gaps.
pub(super) fn changes(one: &TargetResult, other: &TargetResult, threshold: f64) -> Vec<Change> {
    let change = |(event, figure, name): &'static (&str, EventFigure, String)| {
        let values = [one, other].map(|target| {
            let events = Vec::from_iter(target.events_named(event));
            let repetitions = events.chunk_by(|one, next| one.repetition == next.repetition);
            let each = repetitions.map(|it| figure.worst(it.iter().copied())).collect();
            (figure.worst(events.into_iter()), each)
        });
        let (more_is_worse, format) =
            (*figure != EventFigure::Rate, units::of_event(event, *figure));
        Metric { name, more_is_worse, format }.change(&other.name, values, threshold)
    };
    FIGURES.iter().filter(|_| other.has_activities()).filter_map(change).collect()
}

/// A note that names the events which only one of the targets has done.
pub(super) fn unmatched(one: &TargetResult, other: &TargetResult) -> Option<String> {
    let is_done = |target: &TargetResult, name: &str| {
        target.events_named(name).any(|it| it.status == EventStatus::Done)
    };
    let names = Vec::from_iter(event_names().filter(|it| is_done(one, it) != is_done(other, it)));
    ((one.has_activities() || other.has_activities()) && !names.is_empty())
        .then(|| format!("{}: only one of the runs has done {}", other.name, names.join(", ")))
}
