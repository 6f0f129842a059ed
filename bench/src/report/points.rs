//! A sweep or a search: throughput against p99 with its Pareto front, and a line for each point.

use std::collections::BTreeSet;

use super::{
    axis::Axis,
    chart::{Frame, Size, figure, line, trace},
    key::key,
    markup::{Element, element, label},
    target_view::{TINTS, TargetView},
};
use crate::{
    figure::{BROKER_CPU, Figure, RATE, Span},
    result::{Guarantee, RunResult, TargetResult},
    units,
};

/// Throughputs that differ by less than this factor are one rate, measured twice.
const SAME_RATE: f64 = 1.02;

/// How a table of all points differs from those that compare the targets.
pub(crate) const POOLED: &str = "Each percentile in this table is over the records of all \
    repetitions, so one slow repetition can set it. The comparisons use the median repetition.";

/// A target with all of its points, in the order in which they were measured.
pub(crate) struct Series<'r> {
    /// Its name and colour.
    pub(crate) view: TargetView<'r>,
    /// Its points.
    pub(crate) points: Vec<&'r TargetResult>,
}

/// A point that counts: its number in the table, throughput and p99.
type Dot = (usize, f64, f64);

impl<'r> Series<'r> {
    /// Those of all targets of these runs.
    pub(crate) fn all(runs: &[&'r RunResult]) -> Vec<Self> {
        let mut all: Vec<Self> = Vec::new();
        for (number, run) in (1..).zip(runs) {
            for target in &run.targets {
                let name = target.point.as_ref().map_or(&target.name, |it| &it.target);
                let name = if runs.len() > 1 { format!("{name} ({number})") } else { name.clone() };
                let Some(series) = all.iter_mut().find(|it| it.view.name == name) else {
                    let view =
                        TargetView { name, tint: TINTS[all.len() % TINTS.len()], run, target };
                    all.push(Self { view, points: vec![target] });
                    continue;
                };
                series.points.push(target);
                // A target is called invalid only where none of its points counts.
                if !series.view.target.valid {
                    series.view.target = target;
                }
            }
        }
        all
    }

    fn dots(&self) -> impl Iterator<Item = Dot> {
        let valid = (1..).zip(&self.points).filter(|(_, it)| it.valid);
        let tail = |it: &TargetResult| Span::judged(it).p(99.0).of(it);
        valid.filter_map(move |(at, it)| Some((at, it.throughput_records_per_s, tail(it)?)))
    }

    fn guarantee(&self, dot: &Dot) -> Guarantee {
        self.points[dot.0 - 1].guarantee()
    }

    /// The points that no other with their guarantee beats in latency at the same or a higher rate,
    /// slowest first.
    fn front(&self) -> Vec<Dot> {
        let is_beaten = |dot: &Dot| {
            self.dots().any(|it| {
                it.1 * SAME_RATE >= dot.1
                    && it.2 < dot.2
                    && self.guarantee(&it) == self.guarantee(dot)
            })
        };
        let mut front: Vec<Dot> = self.dots().filter(|dot| !is_beaten(dot)).collect();
        front.sort_by(|left, right| left.1.total_cmp(&right.1));
        front
    }
}

/// Whether the chart would be more than one column of dots.
pub(crate) fn rates_differ(series: &[Series<'_>]) -> bool {
    let rates = || series.iter().flat_map(Series::dots).map(|dot| dot.1);
    rates().fold(0.0, f64::max) > rates().fold(f64::MAX, f64::min) * 1.25
}

/// The chart of all targets.
pub(crate) fn pareto(series: &[Series<'_>]) -> Element {
    let views: Vec<_> = series.iter().map(|it| it.view.clone()).collect();
    figure(Some(key(&views, |it| Some(it.product().unwrap_or_default().to_owned()))), |size| {
        plot(series, size)
    })
}

fn plot(series: &[Series<'_>], size: Size) -> Element {
    let frame = Frame {
        width: size.width(),
        height: 400.0,
        left: 58.0,
        right: 28.0,
        top: 30.0,
        bottom: 48.0,
    };
    let dots = || series.iter().flat_map(Series::dots);
    let across = Axis::log(dots().map(|dot| dot.1), frame.across(), 44.0);
    let up = Axis::log(dots().map(|dot| dot.2), frame.upwards(), 22.0);
    let (bottom, top) = frame.upwards();
    let mark = |tick: &f64| {
        let x = across.place(*tick);
        [
            line("grid", (x, top), (x, bottom)),
            label(x, bottom + 19.0, "middle", units::short(*tick)),
        ]
    };
    let place = |dot: &Dot| (across.place(dot.1), up.place(dot.2));
    let mut numbered = Vec::new();
    frame
        .drawing("99th percentile against throughput")
        .child(frame.rows(&up, units::duration))
        .children(across.ticks.iter().flat_map(mark))
        .child(label(0.0, 12.0, "start", "p99 latency"))
        .child(label(frame.across().1, bottom + 42.0, "end", "records per second"))
        .children(series.iter().map(|it| draw(it, place, &mut numbered)))
}

/// Points of the front get their numbers where none of those in `numbered` is in the way.
fn draw(
    series: &Series<'_>,
    place: impl Fn(&Dot) -> (f64, f64),
    numbered: &mut Vec<(f64, f64)>,
) -> Element {
    let front = series.front();
    let circle = |dot: Dot| {
        let (class, radius) = if front.contains(&dot) { ("fill", 6) } else { ("dot", 4) };
        let (x, y) = place(&dot);
        let name = &series.points[dot.0 - 1].name;
        let title = element("title").text(format!("{name}: {}", series.guarantee(&dot)));
        element("circle")
            .with("class", class)
            .at("cx", x)
            .at("cy", y)
            .with("r", radius)
            .child(title)
    };
    let number = |dot: &Dot| {
        let (x, y) = place(dot);
        numbered.iter().all(|it| (it.0 - x).abs() > 20.0 || (it.1 - y).abs() > 14.0).then(|| {
            numbered.push((x, y));
            label(x + 8.0, y + 16.0, "start", dot.0).with("class", "name")
        })
    };
    let guarantees = BTreeSet::from_iter(front.iter().map(|it| series.guarantee(it)));
    element("g")
        .with("class", series.view.tint)
        .children(guarantees.into_iter().map(|guarantee| {
            let own = front.iter().filter(|it| series.guarantee(it) == guarantee);
            trace("thin", own.map(|dot| Some(place(dot))))
        }))
        .children(series.dots().map(circle))
        .children(front.iter().filter_map(number))
}

const COLUMNS: [Figure; 7] = [
    RATE,
    Span::Ack.p(50.0),
    Span::Ack.p(99.0),
    Span::Ack.p(99.9),
    Span::EndToEnd.p(50.0),
    Span::EndToEnd.p(99.0),
    BROKER_CPU,
];

/// The points of one target; those of its front stand out.
pub(crate) fn table(series: &Series<'_>) -> Element {
    let front = if series.view.run.advice.is_some() { Vec::new() } else { series.front() };
    let names = std::iter::once(series.view.name.clone()).chain(COLUMNS.map(|it| it.to_string()));
    let head = element("tr").children(names.map(|it| element("th").with("scope", "col").text(it)));
    let row = |(number, point): (usize, &&TargetResult)| {
        let settings = point.point.as_ref().map(|it| it.settings.join(" ")).unwrap_or_default();
        let settings = point
            .phase
            .map_or_else(|| settings.clone(), |it| format!("{settings} ({})", it.name()));
        let (class, note) = match &point.invalid_reason {
            Some(reason) if point.behind.is_some() => ("void", format!("Fell behind: {reason}")),
            Some(reason) => ("void", format!("Invalid result: {reason}")),
            None if front.iter().any(|dot| dot.0 == number) => ("front", point.note.clone()),
            None => ("", point.note.clone()),
        };
        let name = element("th").with("scope", "row").text(format!("{number}. {settings}"));
        let cells = COLUMNS.map(|it| element("td").text(it.text(point)));
        let name = name
            .children([point.guarantee().to_string(), note].map(|it| element("small").text(it)));
        element("tr").with("class", class).child(name).children(cells)
    };
    let guarantees = BTreeSet::from_iter(series.points.iter().map(|it| it.guarantee()));
    let meanings =
        guarantees.iter().rev().map(|it| element("div").text(format!("{it}: {}", it.meaning())));
    let is_repeated = series.points.iter().any(|it| it.repetitions.len() > 1);
    let pooled = is_repeated.then(|| element("div").text(POOLED));
    let table = element("table")
        .with("class", format!("points {}", series.view.tint))
        .child(element("caption").children(meanings).children(pooled))
        .child(element("thead").child(head))
        .child(element("tbody").children((1..).zip(&series.points).map(row)));
    element("div").with("class", "scroll").child(table)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::result::Latency;

    #[test]
    fn the_front_has_the_best_of_each_rate_and_nothing_invalid() {
        let points = [(100.0, 5.0), (100.5, 9.0), (900.0, 20.0), (500.0, 30.0), (999.0, 1.0)];
        let targets = points.map(|(throughput_records_per_s, p99)| TargetResult {
            valid: p99 > 1.0,
            throughput_records_per_s,
            ack_latency_us: Latency { p99: Some(p99), ..Latency::default() },
            ..TargetResult::default()
        });
        let run = RunResult { targets: targets.into(), ..RunResult::default() };
        let front = Series::all(&[&run])[0].front();
        assert_eq!(front.iter().map(|dot| dot.0).collect::<Vec<_>>(), [1, 3]);
    }
}
