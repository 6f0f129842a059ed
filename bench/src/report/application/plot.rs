//! An application's reply latency or lag against the rate.

use super::Series;
use crate::{
    report::{
        axis::Axis,
        chart::{Frame, Size, line, trace},
        markup::{Element, element, label},
    },
    result::RateFigures,
    units,
};

/// Half the width of a mark.
const MARK_PX: f64 = 5.0;

/// The lower and the upper end of a rate's bar, in microseconds.
fn span(rate: &RateFigures, has_replies: bool) -> Option<(f64, f64)> {
    if !has_replies {
        return rate.lag_max_s.map(|it| (it * 1e6, it * 1e6));
    }
    let high = rate.reply_p99_us.or(rate.reply_max_us)?;
    Some((rate.reply_p50_us.unwrap_or(high), high))
}

pub(crate) fn draw(title: &str, all: &[Series], has_replies: bool, size: Size) -> Element {
    let height = if size == Size::Wide { 320.0 } else { 260.0 };
    let frame =
        Frame { width: size.width(), height, left: 58.0, right: 24.0, top: 14.0, bottom: 46.0 };
    let rates = || all.iter().flat_map(|it| &it.rates);
    let ends = rates().filter_map(|it| span(it, has_replies)).flat_map(|it| [it.0 * 0.9, it.1]);
    let up = Axis::log(ends, frame.upwards(), 22.0);
    let highest = rates().map(|it| it.records_per_s).fold(0.0, f64::max);
    let across = Axis::from_zero(highest.max(5.0) * 1.02, frame.across(), 70.0);
    let bottom = frame.upwards().0;
    let tick =
        |rate: &f64| label(across.place(*rate), bottom + 20.0, "middle", units::short(*rate));
    let middle = frame.across().0.midpoint(frame.across().1);
    let series = |it: &Series| {
        let place = |rate: &RateFigures| {
            // A rate without any reply is at the top.
            let (low, high) = span(rate, has_replies).unwrap_or((f64::MAX, f64::MAX));
            (across.place(rate.records_per_s), up.place(low), up.place(high))
        };
        let marks =
            it.rates.iter().flat_map(|rate| mark(place(rate), rate.keeps_up == Some(false)));
        let medians = it.rates.iter().map(place).map(|(x, low, _)| Some((x, low)));
        element("g").with("class", it.tint).child(trace("line", medians)).children(marks)
    };
    frame
        .drawing(title)
        .child(frame.rows(&up, units::duration))
        .children(across.ticks.iter().map(tick))
        .child(label(middle, bottom + 40.0, "middle", "records per second"))
        .children(all.iter().map(series))
}

/// A bar from `low` to `high`, on a dot or on a cross.
fn mark((x, low, high): (f64, f64, f64), is_behind: bool) -> Vec<Element> {
    let [left, right] = [x - MARK_PX, x + MARK_PX];
    let mut parts =
        vec![line("leader", (x, low), (x, high)), line("thin", (left, high), (right, high))];
    if is_behind {
        parts.push(line("behind", (left, low - MARK_PX), (right, low + MARK_PX)));
        parts.push(line("behind", (left, low + MARK_PX), (right, low - MARK_PX)));
    } else {
        parts.push(element("circle").with("class", "fill").at("cx", x).at("cy", low).at("r", 4.0));
    }
    parts
}
