//! What each setting changes while the others stay the same: latency, CPU time and maximum
//! throughput against its values, with the range of the repetitions.

use super::{
    axis::Axis,
    chart::{Frame, Size, half, line, trace},
    key::legend,
    markup::{Element, element, label},
    points::Series,
    sweep::{self, ACKS, Settings},
};
use crate::{
    advice::judge::{Cpu, latency_us, records_per_s},
    result::{Phase, TargetResult},
    scenario::is_guarantee_setting,
    spread::Spread,
    units,
};

/// The width of a letter in a wide font, and the height of a figure above a dot.
const LETTER_PX: f64 = 7.8;
const FIGURE_PX: f64 = 15.0;

/// A figure to draw against each setting.
pub(crate) struct Measure {
    title: String,
    phase: Option<Phase>,
    of: fn(&TargetResult) -> Spread,
    format: fn(f64) -> String,
    limit: Option<f64>,
    is_latency: bool,
}

impl Measure {
    pub(crate) fn latency(percentile: f64, phase: Option<Phase>, limit: Option<f64>) -> Self {
        let title = format!("p{percentile} latency");
        Self { title, phase, of: latency_us, format: units::duration, limit, is_latency: true }
    }

    pub(crate) fn cpu(phase: Option<Phase>, cpu: Cpu) -> Self {
        let of: fn(&TargetResult) -> Spread = match cpu {
            Cpu::Broker => |it| Cpu::Broker.of(it),
            Cpu::Client => |it| Cpu::Client.of(it),
            Cpu::Both => |it| Cpu::Both.of(it),
        };
        let title = cpu.to_string();
        Self { title, phase, of, format: units::duration, limit: None, is_latency: false }
    }

    pub(crate) fn throughput(phase: Option<Phase>) -> Self {
        Self {
            title: "Maximum records/s".to_owned(),
            of: records_per_s,
            format: units::short,
            ..Self::cpu(phase, Cpu::Both)
        }
    }
}

/// `base` with another value of the setting `name`.
pub(crate) fn changed(base: &[(String, String)], name: &str, value: &str) -> Settings {
    let own =
        |it: &(String, String)| (it.0.clone(), if it.0 == name { value } else { &it.1 }.to_owned());
    base.iter().map(own).collect()
}

/// A row of charts for each setting that varies, in which the others are as in `base`.
pub(crate) fn rows(all: &[Series<'_>], base: &Settings, measures: &[Measure]) -> Vec<Element> {
    let points = || all.iter().flat_map(|it| it.points.iter().copied());
    let measures: Vec<_> =
        measures.iter().filter(|it| points().any(|point| point.phase == it.phase)).collect();
    let (class, width) =
        if measures.len() == 3 { ("trio", 300.0) } else { ("pair", Size::Narrow.width()) };
    let phase = measures.first().and_then(|it| it.phase);
    let mut axes = sweep::axes(points().filter(|it| it.phase == phase));
    // A sweep has these charts for each guarantee.
    axes.retain(|it| phase.is_some() || it.0 == ACKS || !is_guarantee_setting(&it.0));
    axes.sort_by_key(|it| it.0 != sweep::LINGER);
    let row = |(name, values): &(String, Vec<String>)| {
        let charts = measures.iter().map(|it| chart(all, base, (name, values), it, width));
        element("div").with("class", class).children(charts)
    };
    axes.iter().map(row).collect()
}

fn chart(
    all: &[Series<'_>],
    base: &Settings,
    (name, values): (&str, &[String]),
    measure: &Measure,
    width: f64,
) -> Element {
    let nearest = |series: &Series<'_>, value: &String| {
        nearest(series, &changed(base, name, value), name, measure)
    };
    let lines: Vec<Vec<_>> =
        all.iter().map(|series| values.iter().map(|it| nearest(series, it)).collect()).collect();
    let frame = Frame { width, height: 204.0, left: 54.0, right: 6.0, top: 34.0, bottom: 42.0 };
    let spreads = || lines.iter().flatten().flatten().map(|it| it.0);
    let (least, most) = (
        spreads().map(|it| it.lowest).fold(f64::MAX, f64::min),
        spreads().map(|it| it.highest).fold(0.0, f64::max),
    );
    let up = if measure.is_latency && most > least * 30.0 {
        Axis::log([least, most], frame.upwards(), 22.0)
    } else {
        Axis::from_zero(most, frame.upwards(), 26.0)
    };
    let ((left, right), (bottom, _)) = (frame.across(), frame.upwards());
    let x = |at: usize| left + (at as f64 + 0.5) * (right - left) / values.len() as f64;
    let title = format!("{} by {name}", measure.title);
    let tick = |(at, value): (usize, &String)| {
        label(x(at), bottom + 18.0, "middle", sweep::shown(name, value))
    };
    let mut drawing = frame
        .drawing(&title)
        .child(frame.rows(&up, measure.format))
        .children(values.iter().enumerate().step_by(tick_step(name, values, x(1) - x(0))).map(tick))
        .child(
            label(left.midpoint(right), bottom + 36.0, "middle", axis_title(name, measure))
                .with("class", "small"),
        );
    if let Some(limit) =
        measure.limit.filter(|it| *it > least && up.ticks.last().is_some_and(|top| it <= top))
    {
        let y = up.place(limit);
        drawing = drawing.child(line("bound", (left, y), (right, y)));
    }
    let is_ordered = values.iter().all(|it| it.starts_with(|letter: char| letter.is_ascii_digit()));
    for (number, (series, marks)) in all.iter().zip(&lines).enumerate() {
        let shift = (number as f64 - (all.len() - 1) as f64 / 2.0) * 9.0;
        let format = (all.len() == 1 && values.len() <= 5).then_some(measure.format);
        let marks = draw(marks, |at| x(at) + shift, &up, is_ordered, format);
        drawing = drawing.child(marks.with("class", series.view.tint));
    }
    let guarantee = |series: &Series<'_>| {
        let found = series.find(measure.phase, base).map(TargetResult::guarantee);
        found.map(|it| if name == ACKS { it.storage() } else { it.to_string() }).unwrap_or_default()
    };
    let key = all.iter().map(|it| (it.view.tint, it.view.name.clone(), guarantee(it)));
    half(&title, "", legend(key), drawing)
}

/// The least number of values from one label to the next at which labels do not touch.
fn tick_step(name: &str, values: &[String], distance_px: f64) -> usize {
    let width = |value: &String| sweep::shown(name, value).chars().count() as f64 * LETTER_PX;
    let has_room = |step: &usize| {
        let mut pairs = values.iter().zip(values.iter().skip(*step));
        pairs.all(|it| width(it.0).midpoint(width(it.1)) < distance_px * *step as f64)
    };
    (1..values.len()).find(has_room).unwrap_or(values.len())
}

/// A pairwise sweep lacks most neighbours of the base, so it uses the most similar point.
fn nearest(
    series: &Series<'_>,
    wanted: &Settings,
    name: &str,
    measure: &Measure,
) -> Option<(Spread, bool)> {
    let own = series.points.iter().filter(|it| it.phase == measure.phase);
    let own = own.map(|it| (sweep::settings(it), it));
    let is_fixed = |it: &&(String, String)| it.0 == name || is_guarantee_setting(&it.0);
    let own = own.filter(|it| wanted.iter().filter(is_fixed).all(|fixed| it.0.contains(fixed)));
    let (found, point) =
        own.max_by_key(|it| it.0.iter().filter(|it| wanted.contains(it)).count())?;
    Some(((measure.of)(point), point.valid && found == *wanted))
        .filter(|it| it.0.median.is_finite())
}

fn axis_title(name: &str, measure: &Measure) -> String {
    let aside = if name == ACKS && measure.is_latency { " (0 is end to end)" } else { "" };
    format!("{name}{aside}")
}

/// A dot and a range for each value. The dot is hollow unless its point is valid and at the base.
fn draw(
    marks: &[Option<(Spread, bool)>],
    x: impl Fn(usize) -> f64,
    up: &Axis,
    is_ordered: bool,
    format: Option<fn(f64) -> String>,
) -> Element {
    let places =
        marks.iter().enumerate().map(|(at, it)| Some((x(at), up.place(it.as_ref()?.0.median))));
    let mut group = element("g").children(is_ordered.then(|| trace("thin", places)));
    // The right edge and the baseline of the previous figure.
    let mut previous = (f64::MIN, 0.0);
    for (at, mark) in marks.iter().enumerate() {
        let Some((spread, is_solid)) = mark else { continue };
        let (x, [low, middle, high]) =
            (x(at), [spread.lowest, spread.median, spread.highest].map(|it| up.place(it)));
        let dot = element("circle").with("class", if *is_solid { "fill" } else { "hollow" });
        group = group
            .child(line("thin", (x, low), (x, high)))
            .children([low, high].map(|y| line("thin", (x - 3.0, y), (x + 3.0, y))))
            .child(dot.at("cx", x).at("cy", middle).with("r", 4))
            .children(format.map(|it| {
                let (text, mut y) = (it(spread.median), high - 8.0);
                let half = text.chars().count() as f64 * LETTER_PX / 2.0;
                if x - half < previous.0 && (y - previous.1).abs() < FIGURE_PX {
                    let above = previous.1 - FIGURE_PX;
                    y = if above >= FIGURE_PX / 2.0 { above } else { previous.1 + 2.0 * FIGURE_PX };
                }
                previous = (x + half, y);
                label(x, y, "middle", text).with("class", "name small halo")
            }));
    }
    group
}
