//! The picture as text, for a terminal and for Markdown.

use super::{length_s, placed};
use crate::{
    figure::Span,
    report::{axis::Axis, target_view::TargetView},
    result::Second,
    units,
};

const COLUMNS: usize = 96;
const BARS: &str = "\u{2581}\u{2582}\u{2583}\u{2584}\u{2585}\u{2586}\u{2587}\u{2588}";

type Pick = fn(&Second) -> Option<f64>;

/// The sketch of the acknowledgements, and that of the deliveries if the results have them.
pub(crate) fn sketch(views: &[TargetView<'_>]) -> Vec<String> {
    let kinds: [(Span, Pick); 2] =
        [(Span::Ack, |it| it.ack_max_us), (Span::EndToEnd, |it| it.end_to_end_max_us)];
    let seconds = || views.iter().flat_map(|it| &it.target.seconds);
    let measured = kinds.into_iter().filter(|(_, pick)| seconds().any(|it| pick(it).is_some()));
    let sketches = measured.map(|(span, pick)| sketch_of(views, span.name(), pick));
    Vec::from_iter(sketches).join(&String::new())
}

/// A title, and for each target a line of bars above the numbers of its events.
fn sketch_of(views: &[TargetView<'_>], kind: &str, latency_us: Pick) -> Vec<String> {
    let highest_us = |seconds: &[Second]| {
        seconds.iter().filter(|it| !it.warm_up).filter_map(latency_us).reduce(f64::max)
    };
    let merged = length_s(views).div_ceil(COLUMNS);
    let all =
        || views.iter().flat_map(|it| it.target.seconds.chunks(merged)).filter_map(highest_us);
    let scale = Axis::log(all(), (0.0, 8.0), 1.0);
    let bar = |us: Option<f64>| {
        let is_reached = |it: &(u8, char)| us.is_some_and(|us| scale.place(us) >= f64::from(it.0));
        (0..).zip(BARS.chars()).take_while(is_reached).last().map_or(' ', |it| it.1)
    };
    let [low, high] = [all().reduce(f64::min), all().reduce(f64::max)]
        .map(|us| format!("{} {}", bar(us), units::or_missing(us, units::duration)));
    let mut lines = vec![format!(
        "Highest {kind} latency in each {merged} s, from {low} to {high} (logarithmic), and the \
         events"
    )];
    for view in views {
        let mut numbers = String::new();
        for it in placed(view.target) {
            let is_before = |column: usize| ((column + 1) * merged) as f64 <= it.from_s;
            while numbers.len() < COLUMNS && is_before(numbers.len()) {
                numbers.push(' ');
            }
            numbers += &format!("{} ", it.number);
        }
        let bars = view.target.seconds.chunks(merged).map(highest_us).map(bar).collect();
        lines.extend([view.label(), bars, numbers.trim_end().to_owned()]);
    }
    lines
}
