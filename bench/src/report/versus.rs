//! Several brokers or clusters in one sweep: a table and a chart for each guarantee.

use super::{
    axis::Axis,
    chart::{Frame, half, line, section, trace},
    floor,
    key::legend,
    markup::{Element, element, label},
    points::Series,
    sweep::{self, ACKS, RATE},
};
use crate::{
    advice::judge::target_of,
    conclusion::{
        Kind,
        duel::{Duel, Ratio, contested},
        points::{Entry, Percentile, Row, by_storage, choices, has_floor, unlabelled},
    },
    figure::{BROKER_CPU, Span},
    quantity,
    result::{Behind, RunResult, TargetResult},
    scenario::is_guarantee_setting,
    units,
};

pub(crate) const METHOD: &str = "Latencies are medians over the repetitions. A ratio divides a \
    target's latency by that of the first one, and its range is the noise (the Hodges-Lehmann \
    interval of at least three repetitions). The best settings have the lowest p99, or the lowest \
    p50 among those that tie with it. With acks=0 latencies are end to end, so compare them only \
    with each other.";

/// The figures of one guarantee.
pub(crate) struct Table<'r> {
    pub(crate) title: String,
    /// What an acknowledgement means in its first row.
    pub(crate) meaning: String,
    /// The titles, and then a line for each side of each row.
    pub(crate) cells: Vec<Vec<String>>,
    rows: Vec<Row<'r>>,
}

impl<'r> Table<'r> {
    /// The best settings of each side at the first rate; none unless `run` compares sides.
    pub(crate) fn of_bests(run: &'r RunResult) -> Vec<Self> {
        let rows = (Kind::of(run) == Kind::Sweep).then(|| contested(run)).flatten();
        let rate =
            |row: &Row<'_>| sweep::value(&sweep::settings(row.first()), RATE).map(String::from);
        let table = |mut rows: Vec<Row<'r>>| {
            let first = rate(&rows[0]);
            rows.retain(|it| rate(it) == first);
            Self::new(run, rows, false)
        };
        by_storage(rows.unwrap_or_default()).into_iter().map(table).collect()
    }

    /// All points, each with equal settings on every side.
    pub(crate) fn of_points(run: &'r RunResult) -> Vec<Self> {
        let rows = if Self::of_bests(run).is_empty() { Vec::new() } else { Row::of_points(run) };
        by_storage(rows).into_iter().map(|it| Self::new(run, it, true)).collect()
    }

    fn new(run: &RunResult, rows: Vec<Row<'r>>, has_cpu: bool) -> Self {
        let lead = &rows[0];
        let mut shared = unlabelled(lead.first());
        shared.retain(|it| rows.iter().all(|row| unlabelled(row.first()).contains(it)));
        let (title, meaning) = match &lead.storage().0[..] {
            [one] => (format!("With {one}"), lead.guarantee().meaning()),
            _ => ("With unequal guarantees".to_owned(), String::new()),
        };
        let title = [title, sweep::text(&shared)].join(", ").trim_end_matches(", ").to_owned();
        let names = Vec::from_iter(choices(lead.first()).into_iter().map(|it| it.0));
        let mut titles = Vec::from(["For", "Target"].map(str::to_owned));
        titles.extend(names.iter().cloned().chain(Percentile::BOTH.map(|it| it.name().to_owned())));
        titles.extend(has_cpu.then(|| BROKER_CPU.to_string()));
        titles.extend(["p50 ratio", "p99 ratio", "Result"].map(str::to_owned));
        let mut cells = vec![titles];
        for row in &rows {
            let duels = std::iter::once(None).chain(Duel::all(row).map(Some));
            for (entry, duel) in row.entries.iter().zip(duels) {
                let mut line = vec![conditions(row, entry, &shared), entry.side().to_owned()];
                let is_chosen = entry.counts || has_cpu;
                let own = choices(entry.point).into_iter();
                line.extend(own.map(|it| if is_chosen { it.1 } else { units::MISSING.to_owned() }));
                line.extend(latencies(entry));
                line.extend(has_cpu.then(|| BROKER_CPU.text(entry.point)));
                line.extend(verdict(duel.as_ref()));
                cells.push(line);
            }
        }
        if let Some(it) = run.fsync_floor.as_ref().filter(|_| has_floor(run, lead.first())) {
            let mut line = vec![String::new(); names.len() + 2];
            floor::NAME.clone_into(&mut line[0]);
            line.extend(floor::medians(it).map(|us| units::or_missing(us, units::duration)));
            line.resize(cells[0].len(), String::new());
            cells.push(line);
        }
        Self { title, meaning, cells, rows }
    }

    /// Its title and its cells in columns, for a terminal.
    pub(crate) fn lines(&self) -> Vec<String> {
        let width = |at: usize| {
            self.cells.iter().filter_map(|it| Some(it.get(at)?.chars().count())).max().unwrap_or(0)
        };
        let line = |cells: &Vec<String>| {
            let padded = cells
                .iter()
                .enumerate()
                .map(|(at, it)| format!("  {it:width$}", width = width(at)));
            String::from_iter(padded).trim_end().to_owned()
        };
        let title = format!("{}. {}", self.title, self.meaning).trim_end().to_owned();
        [String::new(), title].into_iter().chain(self.cells.iter().map(line)).collect()
    }

    /// To save a column, the results stand above their ratios, in the line of the first side.
    fn html(&self, all: &[&Series<'_>]) -> Element {
        let last = self.cells[0].len() - 1;
        let result = |cells: &Vec<String>| cells.last().cloned().filter(|it| !it.is_empty());
        let line = |(at, cells): (usize, &Vec<String>)| {
            let series = all.iter().find(|it| target_of(it.view.target) == cells[1]);
            let tint = series.map_or("floor", |it| it.view.tint);
            let name = element("th").with("scope", "row").text(&cells[0]);
            let figures = |end: usize| cells[1..end].iter().map(|it| element("td").text(it));
            if result(cells).is_some() {
                let class = format!("{tint} same");
                return element("tr").with("class", class).child(name).children(figures(last));
            }
            let results = Vec::from_iter(self.cells[at + 1..].iter().map_while(result));
            let results = element("td").with("colspan", 2).text(results.join("; "));
            element("tr").with("class", tint).child(name).children(figures(last - 2)).child(results)
        };
        let title = |it: &String| element("th").with("scope", "col").text(it);
        let titles = element("tr").children(self.cells[0][..last].iter().map(title));
        let table = element("table")
            .with("class", "duel")
            .child(element("thead").child(titles))
            .child(element("tbody").children(self.cells.iter().enumerate().skip(1).map(line)));
        element("div")
            .child(element("h2").text(&self.title))
            .child(element("p").with("class", "soft").text(&self.meaning))
            .child(element("div").with("class", "scroll").child(table))
    }
}

/// What sets a row apart in its table. Unless the sides have one guarantee, it is the whole label.
fn conditions(row: &Row<'_>, entry: &Entry<'_>, shared: &[(String, String)]) -> String {
    let label = entry.point.guarantee().to_string();
    let acks = label.split([',', '(']).next().unwrap_or_default().trim_end();
    let mut parts = vec![if row.mismatch().is_some() { label.clone() } else { acks.to_owned() }];
    let mut own = unlabelled(entry.point);
    own.retain(|it| !shared.contains(it));
    parts.extend((!own.is_empty()).then(|| sweep::text(&own)));
    parts.extend((!entry.point.has_acks()).then(|| Span::EndToEnd.name().to_owned()));
    parts.join(", ")
}

fn latencies(entry: &Entry<'_>) -> [String; 2] {
    let reason = match entry.point.behind {
        _ if entry.counts => {
            return Percentile::BOTH.map(|it| units::duration(it.of(entry.point).median));
        }
        Some(Behind::Brokers) => "falls behind",
        Some(Behind::Clients) => "client too slow",
        None if entry.point.valid => "no result",
        None => "invalid",
    };
    [reason, units::MISSING].map(str::to_owned)
}

fn verdict(duel: Option<&Duel<'_, '_>>) -> [String; 3] {
    let Some(duel) = duel else { return Default::default() };
    let text = |Ratio { value, range }| {
        let range = range
            .map(|(low, high)| format!(" ({}\u{2013}{})", units::number(low), units::number(high)));
        format!("{}\u{d7}{}", units::number(value), range.unwrap_or_default())
    };
    let [p50, p99] =
        Percentile::BOTH.map(|it| duel.ratio(it).map_or_else(|| units::MISSING.to_owned(), text));
    [p50, p99, duel.outcome().to_string().replace("the difference is ", "")]
}

fn own_series<'a, 'r>(run: &RunResult, all: &'a [Series<'r>]) -> Vec<&'a Series<'r>> {
    all.iter().filter(|it| std::ptr::eq(it.view.run, run)).collect()
}

/// The first screen of `run`, if it compares sides.
pub(crate) fn top(run: &RunResult, all: &[Series<'_>]) -> Option<Element> {
    let (tables, all) = (Table::of_bests(run), own_series(run, all));
    let part = |table: &Table<'_>| {
        let chart = chart(table.rows[0].first(), &all);
        element("div").with("class", "versus").child(table.html(&all)).children(chart)
    };
    let method = element("p").with("class", "soft method").text(METHOD);
    (!tables.is_empty()).then(|| element("div").children(tables.iter().map(part)).child(method))
}

/// All points of `run`, if it compares sides.
pub(crate) fn equal_settings(run: &RunResult, all: &[Series<'_>]) -> Option<Element> {
    let (tables, all) = (Table::of_points(run), own_series(run, all));
    let part = |it: &Table<'_>| element("div").with("class", "versus").child(it.html(&all));
    (!tables.is_empty()).then(|| section("At equal settings", "").children(tables.iter().map(part)))
}

/// The points of each side that differ only in their rate and have the guarantee of `lead`, each
/// after its rate, slowest first.
fn by_rate<'r>(
    lead: &TargetResult,
    all: &[&Series<'r>],
) -> Option<Vec<Vec<(f64, &'r TargetResult)>>> {
    let own = sweep::settings(lead);
    let is_further = |point: &&&TargetResult| {
        let settings = sweep::settings(point);
        sweep::value(&settings, RATE) != sweep::value(&own, RATE)
            && settings.iter().all(|it| !is_guarantee_setting(&it.0) || own.contains(it))
    };
    let rest = |point: &TargetResult| sweep::without(&sweep::settings(point), &[RATE]);
    let wanted = rest(all.first()?.points.iter().find(is_further)?);
    let rated = |point: &&'r TargetResult| {
        let settings = sweep::settings(point);
        let rate = quantity::rate(sweep::value(&settings, RATE)?).ok().filter(|it| *it > 0.0);
        (rest(point) == wanted).then(|| (rate.unwrap_or(point.throughput_records_per_s), *point))
    };
    let line = |series: &&Series<'r>| {
        let mut points = Vec::from_iter(series.points.iter().filter_map(rated));
        points.sort_by(|one, other| one.0.total_cmp(&other.0));
        points
    };
    Some(all.iter().map(line).collect())
}

/// Latency against throughput. A side that fell behind has a cross at the top.
fn chart(lead: &TargetResult, all: &[&Series<'_>]) -> Option<Element> {
    let lines = by_rate(lead, all)?;
    let frame =
        Frame { width: 390.0, height: 184.0, left: 54.0, right: 20.0, top: 22.0, bottom: 22.0 };
    let points = || lines.iter().flatten();
    let latencies = points().filter(|it| it.1.valid);
    let latencies = latencies.flat_map(|it| Percentile::BOTH.map(|own| own.of(it.1).median));
    let up = Axis::log(latencies, frame.upwards(), 18.0);
    let (left, right) = frame.across();
    let (least, most) =
        points().fold((f64::MAX, 0.0_f64), |all, it| (all.0.min(it.0), all.1.max(it.0)));
    let x = |rate: f64| {
        left + 10.0 + (right - left - 20.0) * (rate / least).ln() / (most / least).ln().max(1e-9)
    };
    let (bottom, top) = frame.upwards();
    let span = Span::judged(lead).name();
    let title = format!("Latency against throughput, {}", lead.guarantee());
    let tick = |it: &(f64, &TargetResult)| {
        let at = x(it.0);
        [
            line("grid", (at, top), (at, bottom)),
            label(at, bottom + 17.0, "middle", units::short(it.0)),
        ]
    };
    let mut drawing = frame
        .drawing(&title)
        .child(frame.rows(&up, units::duration))
        .children(lines.first()?.iter().flat_map(tick));
    for (number, (series, points)) in all.iter().zip(&lines).enumerate() {
        let mut group = element("g").with("class", series.view.tint);
        for (percentile, class, mark) in
            [(Percentile::P50, "line", "fill"), (Percentile::P99, "few", "hollow")]
        {
            let place = |it: &(f64, &TargetResult)| {
                let us = Some(percentile.of(it.1).median).filter(|us| it.1.valid && us.is_finite());
                Some((x(it.0), up.place(us?)))
            };
            let dot =
                |(x, y)| element("circle").with("class", mark).at("cx", x).at("cy", y).with("r", 3);
            group = group
                .child(trace(class, points.iter().map(place)))
                .children(points.iter().filter_map(place).map(dot));
        }
        let behind = points.iter().filter(|it| it.1.behind == Some(Behind::Brokers));
        let shift = (number as f64 - (all.len() - 1) as f64 / 2.0) * 12.0;
        let cross = |it: &(f64, _)| label(x(it.0) + shift, top - 6.0, "middle", "\u{2715}");
        drawing = drawing.child(group.children(behind.map(|it| cross(it).with("class", "name"))));
    }
    let mut fixed = choices(points().next()?.1);
    fixed.splice(..0, sweep::settings(lead).into_iter().filter(|it| it.0 == ACKS));
    let note = format!(
        "The {span} p50 (solid) and p99 (dotted) by records/s. \u{2715} falls behind. {}",
        sweep::text(&fixed)
    );
    let key = all.iter().map(|it| (it.view.tint, it.view.name.clone(), String::new()));
    Some(half("", &note, legend(key), drawing))
}
