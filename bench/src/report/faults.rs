//! Faults in a report: a timeline for each target, the table, and the marks on other
//! charts.

use super::{
    axis::Axis,
    chart::{Frame, Size, bar, figure, trace},
    key::name,
    markup::{Element, element, label},
    target_view::TargetView,
    time_axis::{placed, points, warm_up},
};
use crate::{
    result::{FaultDelivery, FaultResult, Second, TargetResult},
    units,
};

/// The width of a letter of a label, to decide whether the label fits.
const LETTER_PX: f64 = 7.5;

/// The least width of a mark.
const MARK_PX: f64 = 2.0;

/// The top of the throughput axis, as a multiple of the offered rate. The burst after an outage is
/// cut off there, or it would flatten everything else.
const HEADROOM: f64 = 1.5;

const COLUMNS: [&str; 9] = [
    "At",
    "Gap",
    "Gap at hand-back",
    "Recovered after",
    "Acked",
    "Lost",
    "Duplicated",
    "Reordered",
    "Failed",
];

/// Whether any target had a fault.
pub(crate) fn are_present(views: &[TargetView<'_>]) -> bool {
    views.iter().any(|it| !it.target.faults.is_empty())
}

/// The length of a fault's longest gap in microseconds.
pub(crate) fn gap_us(fault: &FaultResult) -> Option<f64> {
    fault.longest_gap.map(|gap| gap.length_us)
}

/// One line for each fault of a target, for a terminal.
pub(crate) fn lines(view: &TargetView<'_>) -> Vec<String> {
    let line = |fault: &FaultResult| {
        let FaultDelivery { acknowledged, lost, duplicated, reordered, failed, .. } =
            fault.delivery;
        let [lost, duplicated, reordered] = [lost, duplicated, reordered].map(|it| {
            view.target.checked(it).map_or_else(|| units::checked(None), |_| it.to_string())
        });
        let gap = gap_us(fault).map(|us| units::duration(us) + " without acknowledgements");
        let [no_gap, done] = if view.target.has_acks() {
            ["no record waited", "acknowledged"]
        } else {
            ["acks=0", "sent"]
        };
        let hand_back =
            fault.hand_back_gap_us.map(|us| format!("; {} at the hand-back", units::duration(us)));
        format!(
            "{}: {} at {}: {}; {} {done}, {lost} lost, {duplicated} \
             duplicated, {reordered} reordered, {failed} failed{}",
            view.name,
            title(fault, view.target),
            seconds(fault.at_s),
            gap.as_deref().unwrap_or(no_gap),
            units::whole(acknowledged as f64),
            hand_back.unwrap_or_default(),
        )
    };
    view.target.faults.iter().map(line).collect()
}

fn title(fault: &FaultResult, target: &TargetResult) -> String {
    let title = format!("{} node {}", fault.kind.name(), fault.node);
    match target.repetitions.len() {
        0 | 1 => title,
        _ => format!("{title} in repetition {}", fault.repetition),
    }
}

fn seconds(seconds: f64) -> String {
    format!("{seconds:.1}\u{a0}s")
}

/// The legend and a timeline for each target, all on the same scales.
pub(crate) fn timelines(views: &[TargetView<'_>]) -> Vec<Element> {
    let entry = |(class, text): (&str, &str)| {
        element("li").child(element("i").with("class", class)).text(text)
    };
    let entries = [
        ("acks", "acks per second"),
        ("warm", "warm-up"),
        ("down", "node down or paused"),
        ("rejoining", "node catching up"),
        ("gap", "longest time without acks"),
    ];
    let key = element("ul").with("class", "key heat").children(entries.map(entry));
    let draw = |it: &TargetView<'_>| figure(Some(name(it)), |size| timeline(it, views, size));
    let faulted = views.iter().filter(|it| !it.target.faults.is_empty());
    std::iter::once(key).chain(faulted.map(draw)).collect()
}

fn timeline(view: &TargetView<'_>, all: &[TargetView<'_>], size: Size) -> Element {
    let frame = Frame {
        width: size.width(),
        height: 186.0,
        left: 58.0,
        right: 14.0,
        top: 52.0,
        bottom: 30.0,
    };
    let offered = all.iter().flat_map(|it| &it.target.seconds).map(|it| it.due_records).max();
    let up = Axis::from_zero(offered.unwrap_or(0) as f64 * HEADROOM, frame.upwards(), 26.0);
    let longest = all.iter().map(|it| it.target.seconds.len()).max().unwrap_or(0);
    let across = Axis::time(longest as f64, frame.across(), 52.0);
    let faults = placed(view.target);
    let rate = |second: &Second| Some(second.acknowledged_records as f64);
    let points = points(&view.target.seconds, &rate).into_iter();
    let points: Vec<_> =
        points.map(|(at, rate)| Some((across.place(at), up.place(rate?)))).collect();
    let base = |point: Option<&Option<(f64, f64)>>| Some(((*point?)?.0, frame.upwards().0));
    let area =
        [base(points.first())].into_iter().chain(points.clone()).chain([base(points.last())]);
    let drawing = frame
        .drawing(&format!("Faults and acknowledged records over time for {}", view.name))
        .with("class", view.tint)
        .children(warm_up(view, &frame, &across))
        .children(faults.iter().flat_map(|it| bands(*it, &frame, &across)))
        .child(frame.rows(&up, units::short))
        .child(frame.moments(&across))
        .child(trace("area", area))
        .child(trace("thin", points));
    drawing.children(annotations(&faults, &frame, &across))
}

/// Shades the time in which the node was down, and the time in which it caught up.
fn bands((fault, start): (&FaultResult, f64), frame: &Frame, across: &Axis) -> [Element; 2] {
    let (bottom, top) = frame.upwards();
    let place = |at: Option<f64>| across.place(start + at.unwrap_or(f64::MAX));
    let began = place(Some(fault.at_s));
    let ended = place(fault.ended_s).max(began + MARK_PX);
    let recovered = place(fault.recovered_s).max(ended);
    [
        bar("down", (began, top), ended - began, bottom - top),
        bar("rejoining", (ended, top), recovered - ended, bottom - top),
    ]
}

/// Above the plot: a bar for each fault's longest gap, its length, and the fault's name. Faults too
/// close for a label each share one, which has their longest gap.
fn annotations(faults: &[(&FaultResult, f64)], frame: &Frame, across: &Axis) -> Vec<Element> {
    let mut drawn = Vec::new();
    let mut groups: Vec<(f64, Vec<&FaultResult>)> = Vec::new();
    for (fault, start) in faults {
        if let Some(gap) = fault.longest_gap {
            let from = across.place(start + gap.from_s);
            let to = across.place(start + gap.from_s + gap.length_us / 1e6);
            drawn.push(bar("gap", (from, frame.top - 11.0), (to - from).max(MARK_PX), 7.0));
        }
        let x = across.place(start + fault.at_s);
        match groups.last_mut() {
            Some((left, group)) if x < *left + caption_px(group) => group.push(fault),
            _ => groups.push((x, vec![fault])),
        }
    }
    for (x, group) in groups {
        let (x, [name, gap]) = (x.min(frame.width - caption_px(&group)), caption(&group));
        drawn.push(label(x, frame.top - 35.0, "start", name));
        drawn.push(label(x, frame.top - 18.0, "start", gap).with("class", "strong"));
    }
    drawn
}

fn caption(group: &[&FaultResult]) -> [String; 2] {
    let name = match group {
        [one] => format!("{} {}", one.kind.name(), one.node),
        [first, ..] if group.iter().all(|it| it.kind == first.kind) => {
            format!("{} {}s", group.len(), first.kind.name())
        }
        _ => format!("{} faults", group.len()),
    };
    let longest = group.iter().copied().filter_map(gap_us).reduce(f64::max);
    [name, units::or_missing(longest, units::duration)]
}

fn caption_px(group: &[&FaultResult]) -> f64 {
    let letters = caption(group).map(|text| text.chars().count());
    (letters[0].max(letters[1]) + 1) as f64 * LETTER_PX
}

/// A table of the faults of each target.
pub(crate) fn tables(views: &[TargetView<'_>]) -> Element {
    let table = |view: &TargetView<'_>| {
        let column = |name: &str| element("th").with("scope", "col").text(name);
        let head = element("tr").child(column(&view.label())).children(COLUMNS.map(column));
        let rows = view.target.faults.iter().map(|it| row(it, view.target));
        element("table")
            .with("class", format!("faults {}", view.tint))
            .child(element("thead").child(head))
            .child(element("tbody").children(rows))
    };
    let faulted = views.iter().filter(|it| !it.target.faults.is_empty());
    element("div").with("class", "scroll").children(faulted.map(table))
}

fn row(fault: &FaultResult, target: &TargetResult) -> Element {
    let FaultDelivery { acknowledged, lost, duplicated, reordered, failed, late } = fault.delivery;
    let plural = if fault.partitions_led == 1 { "" } else { "s" };
    let mut details = format!("led {} partition{plural}", fault.partitions_led);
    if fault.was_controller == Some(true) {
        details += ", controller";
    }
    if late > 0 {
        details += &format!(", {} sent late", units::whole(late as f64));
    }
    let name = element("th").with("scope", "row").text(title(fault, target));
    let cell = |text: String| element("td").text(text);
    let violations = |count: Option<f64>| match cell(units::checked(count)) {
        cell if count > Some(0.0) => cell.with("class", "bad"),
        cell => cell,
    };
    element("tr")
        .child(name.child(element("small").text(details)))
        .child(cell(seconds(fault.at_s)))
        .child(cell(units::or_missing(gap_us(fault), units::duration)).with("class", "main"))
        .child(cell(units::or_missing(fault.hand_back_gap_us, units::duration)))
        .child(cell(units::or_missing(fault.recovered_s.map(|it| it - fault.at_s), seconds)))
        .child(cell(units::whole(acknowledged as f64)))
        .children([lost, duplicated, reordered].map(|it| violations(target.checked(it))))
        .child(violations(Some(failed as f64)))
}
