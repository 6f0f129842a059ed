//! Loads with shaped batches: the rate, the brokers' CPU time per record, and the bottleneck.

use super::{
    chart::section,
    markup::{Element, element},
    points::Series,
    target_view::TargetView,
};
use crate::{
    advice::judge::settings_of,
    result::{RunResult, TargetResult},
    scenario::Scenario,
    spread::Spread,
    units,
};

const NOTE: &str = "The bottleneck is the client if one of its threads worked for 90 % of the \
    time, and otherwise the brokers' CPU if they filled a core. With neither, look at the disk, \
    the network, quotas and other programs. Below it are the load of the brokers' busiest core, \
    including other programs, and that of the client. Broker CPU is that of all nodes.";

const DISK_NOTE: &str = "If neither was full, the disk is the bottleneck if it had requests in \
    flight for 90 % of the time. Disk bytes per byte are what the brokers' disks wrote for each \
    acknowledged byte, including replicas and other programs. Bytes that are still in the page \
    cache do not count, so a short load understates the figure of a broker that does not fsync.";

/// A title, a figure, and the small print below it.
type Column = (&'static str, fn(&TargetResult) -> String, fn(&TargetResult) -> Option<String>);

const COLUMNS: [Column; 5] = [
    (
        "Records/s",
        |it| units::whole(it.throughput_records_per_s),
        |it| range(it.repetitions.iter().map(|it| it.throughput_records_per_s), units::short),
    ),
    (
        "Broker CPU per record",
        |it| units::or_missing(it.broker_cpu_us_per_record, units::duration),
        |it| {
            range(
                it.repetitions.iter().filter_map(|it| it.broker_cpu_us_per_record),
                units::duration,
            )
        },
    ),
    (
        "Written",
        |it| units::bytes_per_s(it.throughput_bytes_per_s),
        |it| Some(format!("{} records/s read", units::short(it.capacity?.consumed_records_per_s?))),
    ),
    (
        "Bottleneck",
        |it| it.capacity.map_or(units::MISSING, |it| it.bottleneck_name()).to_owned(),
        busy,
    ),
    (
        "Lost / duplicated",
        |it| {
            [it.delivery.lost, it.delivery.duplicated]
                .map(|count| units::checked(it.checked(count)))
                .join(" / ")
        },
        |_| None,
    ),
];

const DISK_COLUMN: Column = (
    "Disk bytes per byte",
    |it| units::or_missing(disk_bytes(it), |bytes| format!("{bytes:.2}")),
    |it| Some(format!("disk {} busy", percent(it.capacity?.disk_busy_share?))),
);

fn disk_bytes(target: &TargetResult) -> Option<f64> {
    target.capacity?.disk_bytes_per_acknowledged_byte
}

fn sees_disk(views: &[TargetView<'_>]) -> bool {
    views.iter().any(|it| disk_bytes(it.target).is_some())
}

/// The disk's column follows that of the written bytes, if one of the targets has its figure.
fn columns(views: &[TargetView<'_>]) -> Vec<Column> {
    let mut columns = COLUMNS.to_vec();
    if sees_disk(views) {
        columns.insert(3, DISK_COLUMN);
    }
    columns
}

fn percent(share: f64) -> String {
    format!("{:.0}\u{a0}%", share * 100.0)
}

fn range(values: impl Iterator<Item = f64>, format: fn(f64) -> String) -> Option<String> {
    let Spread { lowest, highest, .. } = Spread::of(values);
    (lowest < highest).then(|| format!("{} to {}", format(lowest), format(highest)))
}

fn busy(target: &TargetResult) -> Option<String> {
    let capacity = target.capacity?;
    let core = units::or_missing(capacity.broker_core_load, percent);
    Some(format!("core {core}, client {}", percent(capacity.client_busy_share)))
}

/// Whether all loads of `runs` had shaped batches.
pub(crate) fn is_all(runs: &[&RunResult]) -> bool {
    runs.iter()
        .all(|run| !run.targets.is_empty() && run.targets.iter().all(|it| it.capacity.is_some()))
}

/// One table of all points, with the titles first.
pub(crate) fn rows(views: &[TargetView<'_>]) -> Vec<Vec<String>> {
    let columns = columns(views);
    let row = |view: &TargetView<'_>| {
        [view.label(), view.target.guarantee().to_string()]
            .into_iter()
            .chain(columns.iter().map(|it| it.1(view.target)))
            .collect()
    };
    let titles = ["Target", "Guarantee"]
        .into_iter()
        .chain(columns.iter().map(|it| it.0))
        .map(str::to_owned)
        .collect();
    [titles].into_iter().chain(views.iter().map(row)).collect()
}

/// A section for each load, in which the targets stand below one another.
pub(crate) fn sections(all: &[Series<'_>]) -> Element {
    let mut rest = Vec::from_iter(all.iter().flat_map(|series| {
        series.points.iter().map(|it| series.view_of(series.view.name.clone(), it))
    }));
    let disk_note = sees_disk(&rest).then(|| element("p").with("class", "soft").text(DISK_NOTE));
    let mut sections = element("div").with("class", "capacity");
    while let Some(&TargetView { run, target, .. }) = rest.first() {
        let settings = settings_of(target);
        let views = Vec::from_iter(rest.extract_if(.., |it| settings_of(it.target) == settings));
        let load = Scenario::parse("", &run.manifest.scenario_toml).and_then(|it| it.at(settings));
        let shape = load.map(|it| it.describe_shape()).unwrap_or_default();
        let title = if settings.is_empty() { "Result".to_owned() } else { settings.join(" ") };
        sections =
            sections.child(section(title.trim_start_matches("load="), &shape).child(table(&views)));
    }
    sections.child(element("p").with("class", "soft").text(NOTE)).children(disk_note)
}

fn table(views: &[TargetView<'_>]) -> Element {
    let columns = columns(views);
    let is_ranked = views.len() > 1
        && views.iter().all(|it| it.target.guarantee().is_same_as(views[0].target.guarantee()));
    let most = views.iter().map(|it| it.target.throughput_records_per_s).fold(1.0, f64::max);
    let row = |view: &TargetView<'_>| {
        let (target, small) = (view.target, |text: String| element("small").text(text));
        let width = format!("width: {:.1}%", target.throughput_records_per_s / most * 100.0);
        let name = element("th")
            .with("scope", "row")
            .text(view.label())
            .child(small(target.guarantee().to_string()))
            .children(view.invalid().map(small))
            .children(is_ranked.then(|| element("i").with("style", width)));
        let cells = columns
            .iter()
            .map(|it| element("td").text(it.1(target)).children(it.2(target).map(small)));
        let class = if view.invalid().is_some() { "void" } else { view.tint };
        element("tr").with("class", class).child(name).children(cells)
    };
    let titles = ["Target"].into_iter().chain(columns.iter().map(|it| it.0));
    let head = element("tr").children(titles.map(|it| element("th").with("scope", "col").text(it)));
    let body = element("tbody").children(views.iter().map(row));
    let table = element("table").child(element("thead").child(head)).child(body);
    element("div").with("class", "scroll").child(table)
}
