//! The start of a report on a load with events: one picture, and one table.

mod picture;
mod sketch;
mod table;

pub(crate) use sketch::sketch;
pub(crate) use table::cells;

use super::{
    chart::figure,
    markup::{Element, element},
    target_view::TargetView,
    time_axis::start_of,
};
use crate::result::{EventFigures, TargetResult};

const NOTE: &str = "The latencies are those of the steady load, from the start of an event until \
    it had recovered: first to the acknowledgement, and then to the consumer. Recovery is the time \
    from the end of the event to the first of three seconds whose p99 is at most twice the usual \
    one. It is \"not seen\" if the next event or the end of the load came first. The last two \
    columns show the event's own work, which a broker could delay to protect the load.";

/// Whether any target had other events than faults.
pub(crate) fn are_present(views: &[TargetView<'_>]) -> bool {
    views.iter().any(|it| it.target.has_activities())
}

/// The picture and the table for a page.
pub(crate) fn section(views: &[TargetView<'_>]) -> Option<Element> {
    are_present(views).then(|| {
        element("section")
            .with("class", "day")
            .child(figure(None, |size| picture::draw(views, size)))
            .child(table::html(views))
            .child(element("p").with("class", "soft method").text(NOTE))
    })
}

/// The same for a terminal.
pub(crate) fn lines(views: &[TargetView<'_>]) -> Vec<String> {
    if !are_present(views) {
        return Vec::new();
    }
    [sketch(views), vec![String::new()], table::aligned(views), vec![String::new()]].concat()
}

/// Each event with its place in the schedule. The calm time has the number 0.
fn numbered(target: &TargetResult) -> impl Iterator<Item = (usize, &EventFigures)> {
    let repetitions = target.events.chunk_by(|one, next| one.repetition == next.repetition);
    repetitions.flat_map(|it| it.iter().enumerate())
}

/// An event on the time axis.
struct Placed<'p> {
    number: usize,
    event: &'p EventFigures,
    from_s: f64,
    to_s: f64,
}

/// The events that began.
fn placed(target: &TargetResult) -> impl Iterator<Item = Placed<'_>> {
    numbered(target).filter_map(|(number, event)| {
        let from_s = start_of(target, event.repetition)? + event.at_s?;
        Some(Placed { number, event, from_s, to_s: from_s + event.duration_s? })
    })
}

/// The number of seconds on the time axis.
fn length_s(views: &[TargetView<'_>]) -> usize {
    views.iter().map(|it| it.target.seconds.len()).max().unwrap_or(0).max(1)
}
