//! The table of events, in which the rows of all targets for one event stand together.

use super::numbered;
use crate::{
    report::{
        markup::{Element, element},
        target_view::TargetView,
    },
    result::{EventFigures, EventStatus},
    units,
};

const COLUMNS: usize = 10;

const TITLES: [&str; COLUMNS] = [
    "Event",
    "Target",
    "p50",
    "p99",
    "Max",
    "End-to-end p99",
    "End-to-end max",
    "Recovery",
    "Took",
    "What it did",
];

struct Row {
    /// The first one is empty if the row above has the same event.
    cells: [String; COLUMNS],
    tint: &'static str,
    has_failed: bool,
}

fn row(view: &TargetView<'_>, name: String, event: &EventFigures) -> Row {
    let time = |us| units::or_missing(us, units::duration);
    let target = match view.target.repetitions.len() {
        0 | 1 => view.name.clone(),
        _ => format!("{} #{}", view.name, event.repetition),
    };
    let recovery = match event.recovery_s {
        None if event.at_s.is_some() && event.status == EventStatus::Done => "not seen".to_owned(),
        seconds => units::or_missing(seconds, |it| format!("{it:.0}\u{a0}s")),
    };
    let status = match event.status {
        EventStatus::Done | EventStatus::Interrupted => "",
        EventStatus::Skipped => "skipped: ",
        EventStatus::Failed => "FAILED: ",
    };
    let cells = [
        name,
        target,
        time(event.ack_p50_us),
        time(event.ack_p99_us),
        time(event.ack_max_us),
        time(event.end_to_end_p99_us),
        time(event.end_to_end_max_us),
        recovery,
        time(event.duration_s.map(|it| it * 1e6)),
        format!("{status}{}", event.outcome),
    ];
    Row { cells, tint: view.tint, has_failed: event.status == EventStatus::Failed }
}

fn rows(views: &[TargetView<'_>]) -> Vec<Row> {
    let all = views.iter().flat_map(|view| {
        numbered(view.target).map(move |(number, event)| ((number, &event.name), view, event))
    });
    let (mut all, mut above) = (Vec::from_iter(all), None);
    all.sort_by_key(|it| it.0);
    let rows = all.into_iter().map(|(key, view, event)| {
        let is_repeated = above.replace(key) == Some(key);
        let name = match key {
            _ if is_repeated => String::new(),
            (0, name) => name.clone(),
            (number, name) => format!("{number} {name}"),
        };
        row(view, name, event)
    });
    rows.collect()
}

/// The titles, and then each row.
pub(crate) fn cells(views: &[TargetView<'_>]) -> Vec<Vec<String>> {
    let rows = rows(views).into_iter().map(|it| it.cells);
    [TITLES.map(str::to_owned)].into_iter().chain(rows).map(Vec::from).collect()
}

/// Lines with aligned columns.
pub(crate) fn aligned(views: &[TargetView<'_>]) -> Vec<String> {
    let rows = cells(views);
    let letters = |text: &String| text.chars().count();
    let widths: [usize; COLUMNS] =
        std::array::from_fn(|at| rows.iter().map(|it| letters(&it[at])).max().unwrap_or(0));
    let cell = |(at, text): (usize, &String)| match (at, " ".repeat(widths[at] - letters(text))) {
        (0 | 1, padding) => format!("{text}{padding}  "),
        _ if at == COLUMNS - 1 => text.clone(),
        (_, padding) => format!("{padding}{text}  "),
    };
    rows.iter().map(|row| row.iter().enumerate().map(cell).collect()).collect()
}

pub(crate) fn html(views: &[TargetView<'_>]) -> Element {
    let titles = TITLES.map(|it| element("th").with("scope", "col").text(it));
    let row = |Row { cells: [name, rest @ ..], tint, has_failed }: Row| {
        let same = if name.is_empty() { " same" } else { "" };
        element("tr")
            .with("class", format!("{tint}{same}{}", if has_failed { " failed" } else { "" }))
            .child(element("th").with("scope", "row").text(name))
            .children(rest.map(|it| element("td").text(it)))
    };
    let table = element("table")
        .with("class", "events")
        .child(element("thead").child(element("tr").children(titles)))
        .child(element("tbody").children(rows(views).into_iter().map(row)));
    element("div").with("class", "scroll").child(table)
}
