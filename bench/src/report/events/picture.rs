//! Latency over time with the events named: a panel for each target, all on the same scales.

use super::{length_s, placed};
use crate::{
    report::{
        axis::Axis,
        chart::{Frame, Size, bar, line, trace},
        markup::{Element, LINE_PX, element, label},
        target_view::TargetView,
        time_axis::warm_up,
    },
    result::Second,
    units,
};

const PLOT_PX: f64 = 150.0;
const LETTER_PX: f64 = 7.0;

/// The most lines of names above a panel. Further names are left to the table.
const LANES_MAX: usize = 6;

/// The most points of a line. A point for several seconds has the highest of their values.
const POINTS: usize = 800;

pub(crate) fn draw(views: &[TargetView<'_>], size: Size) -> Element {
    let mut frame = Frame {
        width: size.width(),
        height: 3.0 * LINE_PX,
        left: 58.0,
        right: 14.0,
        top: 0.0,
        bottom: 36.0,
    };
    let across = Axis::time(length_s(views) as f64, frame.across(), 52.0);
    let mut panels = Vec::new();
    for view in views {
        let title = label(0.0, frame.height + LINE_PX, "start", view.label()).with("class", "name");
        let names = names(view, &across, size);
        let lanes = names.iter().map(|it| it.lane + 1).max().unwrap_or(0);
        frame.top = frame.height + (lanes as f64 + 1.6) * LINE_PX;
        frame.height = frame.top + PLOT_PX + frame.bottom;
        let y = |it: &Name| frame.top - 5.0 - it.lane as f64 * LINE_PX;
        let leaders = names.iter().map(|it| line("leader", (it.x, y(it) - 9.0), (it.x, frame.top)));
        let labels = names.iter().map(|it| {
            let (x, anchor) = if it.is_left { (it.x - 3.0, "end") } else { (it.x + 3.0, "start") };
            label(x, y(it), anchor, &it.text).with("class", "small halo")
        });
        panels.push(
            panel(view, views, &frame, &across).child(title).children(leaders).children(labels),
        );
    }
    let title = "Latency through the events";
    frame
        .drawing(title)
        .child(
            label(
                0.0,
                LINE_PX,
                "start",
                "Ack latency in each second: maximum (line), median (dots)",
            )
            .with("class", "small"),
        )
        .child(
            label(
                0.0,
                2.0 * LINE_PX,
                "start",
                "Grey line: end-to-end maximum. Bands: event, recovery",
            )
            .with("class", "small"),
        )
        .children(panels)
}

fn panel(view: &TargetView<'_>, all: &[TargetView<'_>], frame: &Frame, across: &Axis) -> Element {
    let measured = all.iter().flat_map(|it| &it.target.seconds).filter(|it| !it.warm_up);
    let values =
        measured.flat_map(|it| [it.ack_p50_us, it.ack_max_us, it.end_to_end_max_us]).flatten();
    let up = Axis::log(values, frame.upwards(), 22.0);
    let merged = length_s(all).div_ceil(POINTS);
    let curve = |class, value: fn(&Second) -> Option<f64>| {
        let point = |(at, seconds): (usize, &[Second])| {
            let us = seconds.iter().filter(|it| !it.warm_up).filter_map(value).reduce(f64::max)?;
            Some((across.place((at as f64 + 0.5) * merged as f64), up.place(us)))
        };
        trace(class, view.target.seconds.chunks(merged).enumerate().map(point))
    };
    let bands = placed(view.target).flat_map(|it| {
        let began = across.place(it.from_s);
        let ended = across.place(it.to_s).max(began + 2.0);
        let recovered = across.place(it.to_s + it.event.recovery_s.unwrap_or(0.0)).max(ended);
        [
            bar("down", (began, frame.top), ended - began, PLOT_PX),
            bar("rejoining", (ended, frame.top), recovered - ended, PLOT_PX),
        ]
    });
    element("g")
        .with("class", view.tint)
        .children(warm_up(view, frame, across))
        .child(frame.rows(&up, units::duration))
        .children(bands)
        .child(frame.moments(across))
        .child(curve("consumed", |it| it.end_to_end_max_us))
        .child(curve("few", |it| it.ack_p50_us))
        .child(curve("thin", |it| it.ack_max_us))
}

/// The label of an event that starts at `x`, in a line counted upwards from the plot.
struct Name {
    text: String,
    x: f64,
    /// Whether the text stands before `x`, for lack of room after it.
    is_left: bool,
    lane: usize,
}

/// Puts each name into the lowest line that has room. A phone has room only for the numbers.
fn names(view: &TargetView<'_>, across: &Axis, size: Size) -> Vec<Name> {
    let mut ends = [0.0; LANES_MAX];
    let names = placed(view.target).filter_map(|it| {
        let text = if size == Size::Wide { it.event.name.clone() } else { it.number.to_string() };
        let (x, width) = (across.place(it.from_s), text.chars().count() as f64 * LETTER_PX + 6.0);
        let left = if x + width > size.width() { x - width } else { x + 3.0 };
        let lane = ends.iter().position(|end| *end <= left)?;
        ends[lane] = left + width;
        Some(Name { text, x, is_left: left < x, lane })
    });
    names.collect()
}
