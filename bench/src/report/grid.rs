//! Heat maps of `batch.size` against `linger.ms`. Each cell has its figures as text, so that its
//! colour is only a help.

use super::{
    axis::Axis,
    chart::{Frame, bar, half},
    key::name,
    markup::{Element, element, label},
    points::Series,
    sweep::{self, BATCH, LINGER, Settings},
};
use crate::{
    advice::judge::{Cpu, latency_us},
    quantity,
    result::{Phase, TargetResult},
    units,
};

const CELL_PX: f64 = 46.0;

/// The most maps of one target.
const MAPS_MAX: usize = 9;

/// The classes of the cells, from the smallest figure to the largest.
const SHADES: [&str; 4] = ["g0", "g1", "g2", "g3"];

/// What the cells show.
#[derive(Clone, Copy)]
pub(crate) enum Figure {
    /// The judged latency and the CPU time, with the limit in microseconds if there is one.
    Latency(Option<f64>),
    Throughput,
    Batches,
}

impl Figure {
    fn of(self, point: &TargetResult) -> Option<f64> {
        let value = match self {
            Self::Latency(_) => latency_us(point).median,
            Self::Throughput => point.throughput_records_per_s,
            Self::Batches => point.stored_batches.as_ref()?.bytes,
        };
        Some(value).filter(|it| it.is_finite())
    }

    /// The two lines of a cell.
    fn lines(self, point: &TargetResult, batch_size: &str, cpu: Cpu) -> [String; 2] {
        let cpu = || format!("{} CPU", units::duration(cpu.of(point).median));
        match (self, &point.stored_batches) {
            (Self::Batches, Some(it)) => {
                let full = quantity::bytes(batch_size)
                    .ok()
                    .map(|size| it.bytes * 100.0 / size.max(1) as f64);
                let full = full.map_or_else(String::new, |it| format!("{it:.0}\u{a0}% full"));
                [format!("{}\u{a0}rec.", units::number(it.records)), full]
            }
            (Self::Batches, None) => [units::MISSING.to_owned(), String::new()],
            (Self::Throughput, _) => [units::short(point.throughput_records_per_s), cpu()],
            (Self::Latency(_), _) => [
                units::or_missing(self.of(point), units::duration),
                if point.valid { cpu() } else { "invalid".to_owned() },
            ],
        }
    }
}

/// The maps of some targets, all on one scale of colours.
pub(crate) struct Maps<'m, 'r> {
    pub(crate) all: &'m [Series<'r>],
    pub(crate) phase: Option<Phase>,
    pub(crate) figure: Figure,
    pub(crate) cpu: Cpu,
    /// The points whose cells get a frame, each with the name of its target.
    pub(crate) chosen: Vec<(String, Settings)>,
}

impl<'r> Maps<'_, 'r> {
    fn points(&self, series: &Series<'r>) -> Vec<&'r TargetResult> {
        series.points.iter().copied().filter(|it| it.phase == self.phase).collect()
    }

    /// One for each combination of the other settings, at most `most` for each target, with the
    /// targets side by side. `None` unless both settings were measured and one of them varies.
    pub(crate) fn draw(&self, most: usize) -> Option<Element> {
        let points: Vec<_> = self.all.iter().flat_map(|it| self.points(it)).collect();
        let axes = sweep::axes(points.iter().copied());
        let first = sweep::settings(points.first()?);
        let varied = |name: &str| axes.iter().find(|it| it.0 == name).map(|it| it.1.clone());
        varied(BATCH).or_else(|| varied(LINGER))?;
        let values =
            |name| varied(name).or_else(|| Some(vec![sweep::value(&first, name)?.to_owned()]));
        let (batches, lingers) = (values(BATCH)?, values(LINGER)?);
        let mut facets: Vec<Settings> = Vec::new();
        for rest in points.iter().map(|it| sweep::without(&sweep::settings(it), &[BATCH, LINGER])) {
            if !facets.contains(&rest) {
                facets.push(rest);
            }
        }
        let shade = Axis::log(points.iter().filter_map(|it| self.figure.of(it)), (0.0, 4.0), 1.0);
        facets.truncate(most.min(MAPS_MAX));
        let is_trio =
            self.all.len() != 2 && facets.len() * self.all.len() > 2 && batches.len() <= 3;
        let width =
            (if is_trio { 300.0_f64 } else { 390.0 }).max(44.0 + 84.0 * batches.len() as f64);
        let layout = Layout {
            batches,
            lingers,
            shade,
            width,
            varied: axes.into_iter().map(|it| it.0).collect(),
        };
        let maps =
            facets.iter().flat_map(|rest| self.all.iter().map(|it| self.map(it, rest, &layout)));
        Some(element("div").with("class", if is_trio { "trio" } else { "pair" }).children(maps))
    }

    fn map(&self, series: &Series<'r>, rest: &Settings, layout: &Layout) -> Element {
        let Layout { batches, lingers, width, .. } = layout;
        let height = 44.0 + lingers.len() as f64 * CELL_PX;
        let frame = Frame { width: *width, height, left: 44.0, right: 2.0, top: 42.0, bottom: 2.0 };
        let step = (width - 46.0) / batches.len() as f64;
        let named: Settings =
            rest.iter().filter(|it| layout.varied.contains(&it.0)).cloned().collect();
        let points = self.points(series).into_iter().map(|it| (sweep::settings(it), it));
        let points: Vec<_> =
            points.filter(|it| sweep::without(&it.0, &[BATCH, LINGER]) == *rest).collect();
        let subject = match (self.figure, points.first()) {
            (Figure::Latency(_), Some((_, point))) => {
                format!("{} latency", sweep::latency_name(point))
            }
            (Figure::Batches, _) => "records per batch".to_owned(),
            _ => "records per second".to_owned(),
        };
        let title = [sweep::text(&named), subject].join(": ").trim_start_matches(": ").to_owned();
        let mut drawing = frame
            .drawing(&format!("{title} by batch.size and linger.ms"))
            .child(label(0.0, 34.0, "start", "linger").with("class", "small"))
            .child(
                label(44.0 + (width - 46.0) / 2.0, 14.0, "middle", BATCH).with("class", "small"),
            );
        let x = |column: usize| frame.left + column as f64 * step;
        for (column, batch) in batches.iter().enumerate() {
            drawing = drawing.child(label(
                x(column) + step / 2.0,
                34.0,
                "middle",
                sweep::shown(BATCH, batch),
            ));
        }
        for (row, linger) in lingers.iter().enumerate() {
            let y = frame.top + row as f64 * CELL_PX;
            let unit = if linger.ends_with('s') { "" } else { "\u{a0}ms" };
            drawing = drawing.child(label(38.0, y + 27.0, "end", format!("{linger}{unit}")));
            for (column, batch) in batches.iter().enumerate() {
                let is_here = |it: &Settings| {
                    sweep::value(it, BATCH) == Some(batch)
                        && sweep::value(it, LINGER) == Some(linger)
                };
                let Some((settings, point)) = points.iter().find(|it| is_here(&it.0)) else {
                    continue;
                };
                let is_chosen =
                    self.chosen.iter().any(|it| it.0 == series.view.name && it.1 == *settings);
                let cell = self.cell(point, batch, (x(column), y, step), &layout.shade);
                let outline = is_chosen
                    .then(|| bar("chosen", (x(column) + 2.0, y + 2.0), step - 4.0, CELL_PX - 4.0));
                drawing = drawing.children(cell).children(outline);
            }
        }
        let guarantee = points.first().map(|it| it.1.guarantee().to_string());
        half(&title, &guarantee.unwrap_or_default(), name(&series.view), drawing)
    }

    fn cell(
        &self,
        point: &TargetResult,
        batch: &str,
        (x, y, width): (f64, f64, f64),
        shade: &Axis,
    ) -> [Element; 3] {
        let value = self.figure.of(point);
        let is_over = match self.figure {
            Figure::Latency(limit) => {
                !point.valid || value.zip(limit).is_some_and(|it| it.0 > it.1)
            }
            _ => false,
        };
        let level =
            value.map_or(0, |it| [1.0, 2.0, 3.0].partition_point(|step| *step < shade.place(it)));
        let [main, minor] = self.figure.lines(point, batch, self.cpu);
        [
            bar(
                if is_over { "over" } else { SHADES[level] },
                (x + 1.0, y + 1.0),
                width - 2.0,
                CELL_PX - 2.0,
            ),
            label(x + width / 2.0, y + 20.0, "middle", main).with("class", "strong"),
            label(x + width / 2.0, y + 36.0, "middle", minor).with("class", "small ink"),
        ]
    }
}

/// What all maps of a section share.
struct Layout {
    batches: Vec<String>,
    lingers: Vec<String>,
    shade: Axis,
    width: f64,
    /// The names of the settings that have several values.
    varied: Vec<String>,
}
