//! All figures as tables: one column for each target, so that two or three fit on a phone.

use super::{
    markup::{Element, element},
    target_view::TargetView,
};
use crate::{
    result::{Latency, TargetResult},
    units,
};

/// A line of a table: its name, and the cell that it has of each target or latency.
type Figure<Of = TargetResult> = (&'static str, fn(&Of) -> String);

/// The longest name that fits above one of two columns in half a page.
const HALF_PAGE_NAME_LETTERS: usize = 11;

/// The same lines for each latency.
const LATENCY: [Figure<Latency>; 8] = [
    ("p50", |it| units::or_missing(it.p50, units::duration)),
    ("p90", |it| units::or_missing(it.p90, units::duration)),
    ("p99", |it| units::or_missing(it.p99, units::duration)),
    ("p99.9", |it| units::or_missing(it.p99_9, units::duration)),
    ("p99.99", |it| units::or_missing(it.p99_99, units::duration)),
    ("max", |it| units::or_missing(it.max, units::duration)),
    ("mean", |it| units::or_missing(it.mean, units::duration)),
    ("records", |it| units::whole(it.count as f64)),
];

const THROUGHPUT: [Figure; 7] = [
    ("records/s", |it| units::whole(it.throughput_records_per_s)),
    ("bytes/s", |it| units::bytes(it.throughput_bytes_per_s)),
    ("records per batch", |it| {
        units::or_missing(
            it.records_per_batch.or_else(|| Some(it.stored_batches.as_ref()?.records)),
            units::number,
        )
    }),
    ("batches per request", |it| units::or_missing(it.batches_per_request, units::number)),
    ("throttle time", |it| {
        units::or_missing(it.throttling.map(|it| it.total_ms as f64 * 1e3), units::duration)
    }),
    ("stored batch size", |it| {
        units::or_missing(it.stored_batches.as_ref().map(|it| it.bytes), units::bytes)
    }),
    ("stored bytes per byte", |it| {
        units::or_missing(it.stored_batches.as_ref().map(|it| it.stored_ratio), units::number)
    }),
];

const COMMITS: [Figure; 4] = [
    ("commits/s", |it| units::or_missing(it.commits_per_s, units::number)),
    ("commit p50", |it| commit(it, |latency| latency.p50)),
    ("commit p99", |it| commit(it, |latency| latency.p99)),
    ("commit max", |it| commit(it, |latency| latency.max)),
];

const DELIVERY: [Figure; 7] = [
    ("sent", |it| units::whole(it.delivery.sent as f64)),
    ("acknowledged", |it| units::whole(it.delivery.acknowledged as f64)),
    ("lost", |it| units::checked(it.checked(it.delivery.lost))),
    ("duplicated", |it| units::checked(it.checked(it.delivery.duplicated))),
    ("reordered", |it| units::checked(it.checked(it.delivery.reordered))),
    ("failed", |it| units::whole(it.delivery.failed as f64)),
    ("delivered", |it| units::bytes(it.delivery.delivered_bytes as f64)),
];

const APPLICATION: [Figure; 6] = [
    ("sent", |it| units::whole(it.delivery.sent as f64)),
    ("failed", |it| units::whole(it.delivery.failed as f64)),
    ("unanswered", |it| units::count(it.unanswered_records)),
    ("repeated replies", |it| units::count(it.repeated_replies)),
    ("late replies", |it| units::count(it.late_replies)),
    ("greatest lag", |it| units::count(it.lag_max_records)),
];

const COST: [Figure; 4] = [
    ("broker CPU per record", |it| units::or_missing(it.broker_cpu_us_per_record, units::duration)),
    ("client CPU per record", |it| units::or_missing(it.client_cpu_us_per_record, units::duration)),
    ("host CPU per record", |it| {
        units::or_missing(it.host.and_then(|it| it.cpu_us_per_record), units::duration)
    }),
    ("peak broker memory", |it| {
        units::or_missing(it.broker_resident_bytes.map(|it| it as f64), units::bytes)
    }),
];

const ESTIMATES: [Figure; 5] = [
    ("records/s", |it| estimate(it, "throughput_records_per_s", units::short)),
    ("p50", |it| estimate(it, "ack_p50_us", units::duration)),
    ("p99", |it| estimate(it, "ack_p99_us", units::duration)),
    ("p99.9", |it| estimate(it, "ack_p99_9_us", units::duration)),
    ("broker CPU per record", |it| estimate(it, "broker_cpu_us_per_record", units::duration)),
];

fn commit(target: &TargetResult, pick: fn(&Latency) -> Option<f64>) -> String {
    units::or_missing(target.commit_latency_us.as_ref().and_then(pick), units::duration)
}

fn estimate(target: &TargetResult, key: &str, format: fn(f64) -> String) -> String {
    let Some(it) = target.estimates.get(key) else { return units::MISSING.to_owned() };
    format!("{} ({} to {})", format(it.median), format(it.low), format(it.high))
}

/// Medians of repetitions with their intervals, where there were enough of them.
pub(crate) fn estimates(views: &[TargetView<'_>]) -> Option<Element> {
    let table = group("Median (95 % bootstrap interval)", &ESTIMATES, views);
    let are_known = views.iter().any(|it| !it.target.estimates.is_empty());
    are_known.then(|| element("div").with("class", "scroll estimates").child(table))
}

/// A table for each kind of figure; they stand in two columns as long as the targets fit in half a
/// page.
pub(crate) fn tables(views: &[TargetView<'_>]) -> Element {
    let ack = latency("Ack latency", views, |it| Some(&it.ack_latency_us));
    let has_consumer = views.iter().any(|it| it.target.end_to_end_latency_us.is_some());
    let end_to_end = has_consumer
        .then(|| latency("End-to-end latency", views, |it| it.end_to_end_latency_us.as_ref()));
    let service = latency("Service time", views, |it| Some(&it.service_latency_us));
    let has_replies = views.iter().any(|it| it.target.reply_latency_us.is_some());
    let replies =
        has_replies.then(|| latency("Reply latency", views, |it| it.reply_latency_us.as_ref()));
    let has_application = views.iter().all(|it| it.target.has_application());
    let delivery: &[Figure] = if has_application { &APPLICATION } else { &DELIVERY };
    let has_commits = views.iter().any(|it| it.target.commits_per_s.is_some());
    let fits = views.len() == 1
        || views.len() == 2
            && views.iter().all(|it| it.name.chars().count() <= HALF_PAGE_NAME_LETTERS);
    element("div")
        .with("class", if fits { "pair" } else { "scroll" })
        .children(replies)
        .child(ack)
        .children(end_to_end)
        .children((!has_application).then_some(service))
        .child(group("Delivery (records)", delivery, views))
        .child(group("Throughput", &THROUGHPUT, views))
        .children(has_commits.then(|| group("Transactions", &COMMITS, views)))
        .child(group("Cost", &COST, views))
}

/// The delivery check alone.
pub(crate) fn delivery(views: &[TargetView<'_>]) -> Element {
    element("div").with("class", "scroll").child(group("Records", &DELIVERY, views))
}

fn latency(
    title: &str,
    views: &[TargetView<'_>],
    pick: fn(&TargetResult) -> Option<&Latency>,
) -> Element {
    let rows = LATENCY.map(|(name, figure)| {
        let cell =
            |it: &TargetView<'_>| pick(it.target).map_or_else(|| units::MISSING.to_owned(), figure);
        row(name, views.iter().map(cell))
    });
    table(title, views, rows)
}

fn group(title: &str, figures: &[Figure], views: &[TargetView<'_>]) -> Element {
    let row = |(name, figure): &Figure| row(name, views.iter().map(|it| figure(it.target)));
    table(title, views, figures.iter().map(row))
}

fn table(
    title: &str,
    views: &[TargetView<'_>],
    rows: impl IntoIterator<Item = Element>,
) -> Element {
    let title = element("th").with("scope", "col").text(title);
    let name = |it: &TargetView<'_>| {
        element("th").with("scope", "col").with("class", it.tint).text(it.label())
    };
    let head = element("tr").child(title).children(views.iter().map(name));
    // Columns of one width in all tables, so that they stand below one another.
    let least = format!("min-width: {}px", 190 + 110 * views.len());
    element("table")
        .with("style", least)
        .child(element("thead").child(head))
        .child(element("tbody").children(rows))
}

fn row(name: &str, cells: impl Iterator<Item = String>) -> Element {
    let cells = cells.map(|it| element("td").text(it));
    element("tr").child(element("th").with("scope", "row").text(name)).children(cells)
}
