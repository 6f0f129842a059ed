//! How far each target is from itself: a difference between two that is no larger says nothing.

use super::{
    axis::Axis,
    chart::{Frame, Size, label, line},
    markup::{Element, element},
    target_view::TargetView,
    units,
};
use crate::spread::Spread;

/// Height of a target's row.
const ROW_PX: f64 = 38.0;

/// Whether any target ran more than once.
pub fn are_told(views: &[TargetView<'_>]) -> bool {
    views.iter().any(|it| it.target.repetition_ack_p99_us.len() > 1)
}

/// A dot for the p99 of each repetition, and a stroke for the median.
pub fn dots(views: &[TargetView<'_>], size: Size) -> Element {
    let shown: Vec<_> =
        views.iter().filter(|it| !it.target.repetition_ack_p99_us.is_empty()).collect();
    let height = shown.len() as f64 * ROW_PX + 34.0;
    let left = if size == Size::Wide { 150.0 } else { 112.0 };
    let frame = Frame { width: size.width(), height, left, right: 76.0, top: 4.0, bottom: 30.0 };
    let all = shown.iter().flat_map(|it| it.target.repetition_ack_p99_us.iter().copied());
    let across = Axis::log(all, frame.across(), 44.0);
    let (bottom, top) = frame.upwards();
    let mark = |tick: &f64| {
        let x = across.place(*tick);
        let number = label(x, bottom + 19.0, "middle", units::duration(*tick));
        [line("grid", (x, top), (x, bottom)), number]
    };
    let rows = shown.iter().enumerate().map(|(at, view)| {
        let y = top + (at as f64 + 0.5) * ROW_PX;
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
    element("g")
        .with("class", view.tint)
        .child(label(0.0, y + 4.0, "start", view.short_name()).with("class", "name"))
        .child(line("thin", (middle, y - 11.0), (middle, y + 11.0)))
        .children(repetitions.iter().map(dot))
        .child(label(size.width(), y + 4.0, "end", apart).with("class", "strong"))
}
