//! All figures as tables: one column for each target, so that two or three fit on a phone.

use super::{
    markup::{Element, element},
    target_view::TargetView,
};
use crate::{
    figure::{self, BROKER_CPU, FAILED, Figure, RATE, SENT, Span, Statistic},
    units,
};

/// The longest name that fits above one of two columns in half a page.
const HALF_PAGE_NAME_LETTERS: usize = 11;

const PERCENTILES: [f64; 5] = [50.0, 90.0, 99.0, 99.9, 99.99];

const THROUGHPUT: [Figure; 7] = [
    RATE,
    figure::BYTE_RATE,
    figure::BATCH_RECORDS,
    figure::REQUEST_BATCHES,
    figure::THROTTLE_TIME,
    figure::STORED_BATCH,
    figure::STORED_RATIO,
];

const COMMITS: [Figure; 4] =
    [figure::COMMIT_RATE, Span::Commit.p(50.0), Span::Commit.p(99.0), Span::Commit.max()];

const DELIVERY: [Figure; 7] = [
    SENT,
    figure::ACKNOWLEDGED,
    figure::LOST,
    figure::DUPLICATED,
    figure::REORDERED,
    FAILED,
    figure::DELIVERED,
];

const APPLICATION: [Figure; 7] =
    [SENT, FAILED, figure::UNANSWERED, figure::ERRORS, figure::REPEATED, figure::LATE, figure::LAG];

const COST: [Figure; 4] = [BROKER_CPU, figure::CLIENT_CPU, figure::HOST_CPU, figure::BROKER_MEMORY];

/// Each figure with its key in a target's estimates.
const ESTIMATES: [(Figure, &str); 6] = [
    (RATE, "throughput_records_per_s"),
    (Span::Ack.p(50.0), "ack_p50_us"),
    (Span::Ack.p(99.0), "ack_p99_us"),
    (Span::Ack.p(99.9), "ack_p99_9_us"),
    (Span::EndToEnd.p(99.0), "end_to_end_p99_us"),
    (BROKER_CPU, "broker_cpu_us_per_record"),
];

/// Medians of repetitions with their intervals, where there were enough of them.
pub(crate) fn estimates(views: &[TargetView<'_>]) -> Option<Element> {
    let rows = ESTIMATES.map(|(figure, key)| {
        let cell = |view: &TargetView<'_>| {
            let Some(it) = view.target.estimates.get(key) else { return units::MISSING.to_owned() };
            let [median, low, high] = [it.median, it.low, it.high].map(figure.format());
            format!("{median} ({low} to {high})")
        };
        row(&figure.to_string(), figure.meaning(), views.iter().map(cell))
    });
    let table = table("Median (95 % bootstrap interval)", views, rows);
    let are_known = views.iter().any(|it| !it.target.estimates.is_empty());
    are_known.then(|| element("div").with("class", "scroll estimates").child(table))
}

/// A table for each kind of figure; they stand in two columns as long as the targets fit in half a
/// page.
pub(crate) fn tables(views: &[TargetView<'_>]) -> Element {
    let has_application = views.iter().all(|it| it.target.has_application());
    let delivery: &[Figure] = if has_application { &APPLICATION } else { &DELIVERY };
    let has_commits = views.iter().any(|it| it.target.commits_per_s.is_some());
    let fits = views.len() == 1
        || views.len() == 2
            && views.iter().all(|it| it.name.chars().count() <= HALF_PAGE_NAME_LETTERS);
    element("div")
        .with("class", if fits { "pair" } else { "scroll" })
        .children(latency("Reply latency", Span::Reply, views))
        .children(latency("Ack latency", Span::Ack, views))
        .children(latency("End-to-end latency", Span::EndToEnd, views))
        .children(latency("Service latency", Span::Service, views).filter(|_| !has_application))
        .child(group("Delivery (records)", delivery, views))
        .child(group("Throughput", &THROUGHPUT, views))
        .children(has_commits.then(|| group("Transactions", &COMMITS, views)))
        .child(group("Cost", &COST, views))
}

/// The delivery check alone.
pub(crate) fn delivery(views: &[TargetView<'_>]) -> Element {
    element("div").with("class", "scroll").child(group("Records", &DELIVERY, views))
}

fn latency(title: &str, span: Span, views: &[TargetView<'_>]) -> Option<Element> {
    let statistics = PERCENTILES.map(Statistic::Percentile).into_iter();
    let rows = statistics.chain([Statistic::Max, Statistic::Mean]).map(|statistic| {
        let cells = views.iter().map(|it| Figure::Latency(span, statistic).text(it.target));
        row(&statistic.to_string(), span.meaning(), cells)
    });
    let counts = views.iter().map(|it| units::count(span.of(it.target).map(|it| it.count)));
    let rows = rows.chain([row("records", "The records that were timed", counts)]);
    views.iter().any(|it| span.of(it.target).is_some()).then(|| table(title, views, rows))
}

fn group(title: &str, figures: &[Figure], views: &[TargetView<'_>]) -> Element {
    let row = |figure: &Figure| {
        row(&figure.to_string(), figure.meaning(), views.iter().map(|it| figure.text(it.target)))
    };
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

fn row(name: &str, meaning: &str, cells: impl Iterator<Item = String>) -> Element {
    let cells = cells.map(|it| element("td").text(it));
    let name = element("th").with("scope", "row").with("title", meaning).text(name);
    element("tr").child(name).children(cells)
}
