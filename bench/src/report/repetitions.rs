//! How far each target is from itself: a difference between two that is no larger says nothing.

use super::{
    axis::Axis,
    chart::{Frame, Size, line},
    markup::{Element, LINE_PX, element, label},
    target_view::TargetView,
};
use crate::{spread::Spread, units};

/// Least height of a target's row.
const ROW_PX: f64 = 38.0;

/// The margin left of the grid, and the letters of a name that fit in it.
fn name_room(size: Size) -> (f64, usize) {
    if size == Size::Wide { (216.0, 24) } else { (136.0, 15) }
}

/// Whether any target ran more than once.
pub(crate) fn are_told(views: &[TargetView<'_>]) -> bool {
    views.iter().any(|it| it.target.repetition_ack_p99_us.len() > 1)
}

/// A dot for the p99 of each repetition, and a stroke for the median.
pub(crate) fn dots(views: &[TargetView<'_>], size: Size) -> Element {
    let shown: Vec<_> =
        views.iter().filter(|it| !it.target.repetition_ack_p99_us.is_empty()).collect();
    let (left, letters) = name_room(size);
    let lines = shown.iter().map(|it| it.name_lines(letters).len()).max().unwrap_or(1);
    let row_px = (lines as f64 * LINE_PX + 8.0).max(ROW_PX);
    let height = shown.len() as f64 * row_px + 34.0;
    let frame = Frame { width: size.width(), height, left, right: 76.0, top: 4.0, bottom: 30.0 };
    let all = shown.iter().flat_map(|it| it.target.repetition_ack_p99_us.iter().copied());
    let across = Axis::log(all, frame.across(), 52.0);
    let (bottom, top) = frame.upwards();
    let mark = |tick: &f64| {
        let x = across.place(*tick);
        let number = label(x, bottom + 19.0, "middle", units::duration(*tick));
        [line("grid", (x, top), (x, bottom)), number]
    };
    let rows = shown.iter().enumerate().map(|(at, view)| {
        let y = top + (at as f64 + 0.5) * row_px;
        row(view, &across, y, size)
    });
    frame
        .drawing("99th percentile of each repetition")
        .children(across.ticks.iter().flat_map(mark))
        .children(rows)
}

fn row(view: &TargetView<'_>, across: &Axis, y: f64, size: Size) -> Element {
    let repetitions = &view.target.repetition_ack_p99_us;
    let spread = Spread::of(repetitions.iter().copied());
    let dot = |us: &f64| {
        let dot = element("circle").with("class", "dot").at("cx", across.place(*us));
        dot.at("cy", y).with("r", 5).child(element("title").text(units::duration(*us)))
    };
    let middle = across.place(spread.median);
    let apart = format!("\u{d7} {}", units::number(spread.highest / spread.lowest));
    let lines = view.name_lines(name_room(size).1);
    let first = y + 4.0 - (lines.len() as f64 - 1.0) * LINE_PX / 2.0;
    let name = |(row, text): (usize, &String)| {
        label(0.0, first + row as f64 * LINE_PX, "start", text).with("class", "name")
    };
    element("g")
        .with("class", view.tint)
        .children(lines.iter().enumerate().map(name))
        .child(line("thin", (middle, y - 11.0), (middle, y + 11.0)))
        .children(repetitions.iter().map(dot))
        .child(label(size.width(), y + 4.0, "end", apart).with("class", "strong"))
}
