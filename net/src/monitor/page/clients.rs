//! The metrics that clients have pushed to this node.

use super::writer::Page;
use crate::telemetry::ClientSeries;

pub(super) fn add(page: &mut Page, pushed: &ClientSeries) {
    page.each("millrace_client_gauge", "The last value of a client's gauge.", pushed.series(false));
    page.each(
        "millrace_client_counter_total",
        "The last value of a client's counter.",
        pushed.series(true),
    );
    page.one(
        "millrace_client_instances",
        "Clients that have series on this node.",
        pushed.clients(),
    );
    page.one(
        "millrace_client_dropped_values_total",
        "Pushed values that exceeded a limit on series.",
        pushed.dropped(),
    );
}
