//! The read of a backlog: lines for a terminal, and a table of the repetitions.

use super::{
    markup::{Element, element},
    target_view::TargetView,
};
use crate::{
    figure::LOST,
    result::{BacklogFigure, TargetResult},
    units,
};

/// Whether there are targets, and all of them read a backlog.
pub(crate) fn is_all(views: &[TargetView<'_>]) -> bool {
    !views.is_empty() && views.iter().all(|it| it.target.has_backlog())
}

/// What a table or a card calls a figure.
fn title(figure: BacklogFigure) -> &'static str {
    match figure {
        BacklogFigure::BytesPerS => "read rate",
        BacklogFigure::DurationUs => "duration",
        BacklogFigure::BrokerCpuUsPerRecord => "broker CPU per record read",
        BacklogFigure::ClientCpuUsPerRecord => "client CPU per record read",
        BacklogFigure::DiskBytes => "read from disk",
    }
}

fn text(figure: BacklogFigure, value: Option<f64>) -> String {
    let format = match figure {
        BacklogFigure::BytesPerS => units::bytes_per_s,
        BacklogFigure::DiskBytes => units::bytes,
        _ => units::duration,
    };
    units::or_missing(value, format)
}

/// The median of a figure, with its unit.
pub(crate) fn median(target: &TargetResult, figure: BacklogFigure) -> String {
    text(figure, target.backlog_median(figure))
}

/// The value of a figure in the repetition at index `at`.
pub(crate) fn value(target: &TargetResult, figure: BacklogFigure, at: usize) -> Option<f64> {
    target.backlog_reads(figure).get(at).copied().flatten()
}

/// The number of repetitions of a target that read a backlog, and 0 for any other.
pub(crate) fn repetitions(target: &TargetResult) -> usize {
    if target.has_backlog() { target.backlog_reads(BacklogFigure::BytesPerS).len() } else { 0 }
}

/// The figures that `value_of` knows, for a terminal.
pub(crate) fn phrase(value_of: impl Fn(BacklogFigure) -> Option<f64>) -> String {
    let known =
        |figure| Some(format!("{} {}", title(figure), text(figure, Some(value_of(figure)?))));
    BacklogFigure::ALL.into_iter().filter_map(known).collect::<Vec<_>>().join(", ")
}

/// One line for each repetition, if there are several.
pub(crate) fn lines(view: &TargetView<'_>) -> Vec<String> {
    let count = repetitions(view.target);
    let line = |at| {
        let figures = phrase(|figure| value(view.target, figure, at));
        format!("{}, repetition {}: {figures}", view.name, at + 1)
    };
    (0..count).filter(|_| count > 1).map(line).collect()
}

/// The medians other than the rate, for a target's card.
pub(crate) fn facts(target: &TargetResult) -> Vec<(String, String)> {
    let others = BacklogFigure::ALL.into_iter().filter(|it| *it != BacklogFigure::BytesPerS);
    let mut facts: Vec<_> = others.map(|it| (title(it).to_owned(), median(target, it))).collect();
    facts.push((LOST.to_string(), LOST.text(target)));
    facts
}

/// A table of a target's repetitions and their medians.
pub(crate) fn table(view: &TargetView<'_>) -> Element {
    let column = |name: String| element("th").with("scope", "col").text(name);
    let head = element("tr")
        .child(column(view.label()).with("class", view.tint))
        .children(BacklogFigure::ALL.map(|it| column(title(it).to_owned())));
    let row = |name: String, cells: [String; 5]| {
        let name = element("th").with("scope", "row").text(name);
        element("tr").child(name).children(cells.map(|it| element("td").text(it)))
    };
    let repetition = |at: usize| {
        let cells = BacklogFigure::ALL.map(|it| text(it, value(view.target, it, at)));
        row(format!("repetition {}", at + 1), cells)
    };
    let body = element("tbody")
        .children((0..repetitions(view.target)).map(repetition))
        .child(row("median".to_owned(), BacklogFigure::ALL.map(|it| median(view.target, it))));
    let table = element("table").with("style", "min-width: 740px");
    let table = table.child(element("thead").child(head)).child(body);
    element("div").with("class", "scroll").child(table)
}
