//! The points of a sweep or an exploration by their settings, and the best points of a sweep.

use super::{points::Series, target_view::TargetView};
pub(crate) use crate::conclusion::points::{
    ACKS, BATCH, LINGER, RATE, Settings, parsed, settings, text, value, without,
};
use crate::{
    advice::judge::is_end_to_end,
    conclusion::points::{Entry, Percentile, Row, choices, unlabelled},
    quantity,
    result::{Phase, TargetResult},
    units,
};

pub(crate) const CODEC: &str = "compression.type";

/// A value as an axis shows it.
pub(crate) fn shown(name: &str, value: &str) -> String {
    match quantity::bytes(value) {
        Ok(bytes) if name == BATCH && bytes >= 1 << 10 && bytes % (1 << 10) == 0 => {
            format!("{}\u{a0}KiB", bytes >> 10)
        }
        _ => value.to_owned(),
    }
}

/// Each setting that has several values among `points`, with these values. Numbers ascend, and
/// words keep their order.
pub(crate) fn axes<'p>(
    points: impl Iterator<Item = &'p TargetResult>,
) -> Vec<(String, Vec<String>)> {
    let mut axes: Vec<(String, Vec<String>)> = Vec::new();
    for (name, value) in points.flat_map(settings) {
        match axes.iter_mut().find(|it| it.0 == name) {
            Some((_, values)) if values.contains(&value) => {}
            Some((_, values)) => values.push(value),
            None => axes.push((name, vec![value])),
        }
    }
    for (name, values) in &mut axes {
        if name == ACKS {
            values.sort_by_key(|it| (it != "0", it != "1"));
        } else if values.iter().all(|it| quantity::bytes(it).is_ok()) {
            values.sort_by_key(|it| quantity::bytes(it).ok());
        }
    }
    axes.retain(|it| it.1.len() > 1);
    axes
}

/// What a figure of `point` is the latency of.
pub(crate) fn latency_name(point: &TargetResult) -> &'static str {
    if is_end_to_end(point) { "end-to-end" } else { "ack" }
}

impl<'r> Series<'r> {
    /// Its point with these settings that was measured for `phase`.
    pub(crate) fn find(
        &self,
        phase: Option<Phase>,
        wanted: &[(String, String)],
    ) -> Option<&'r TargetResult> {
        self.points.iter().copied().find(|it| it.phase == phase && settings(it) == wanted)
    }

    /// A view of one of its points.
    pub(crate) fn view_of(&self, name: String, target: &'r TargetResult) -> TargetView<'r> {
        TargetView { name, target, ..self.view.clone() }
    }
}

/// The best point of a broker or cluster under one set of conditions.
pub(crate) struct Best<'r> {
    /// The point, named by its target and its conditions.
    pub(crate) view: TargetView<'r>,
    /// The name of its series.
    pub(crate) side: String,
    ties: Vec<&'r TargetResult>,
    pub(crate) seeks_rate: bool,
}

impl Best<'_> {
    /// The figure by which it won.
    fn figure(&self) -> String {
        let point = self.view.target;
        if self.seeks_rate {
            return format!("{} records/s", units::whole(point.throughput_records_per_s));
        }
        let [p50, p99] = Percentile::BOTH.map(|it| units::duration(it.of(point).median));
        format!("{} p50 {p50}, p99 {p99}", latency_name(point))
    }
}

/// The best valid point of each target and each set of conditions, the safest guarantee first.
pub(crate) fn bests<'r>(all: &[Series<'r>]) -> Vec<Best<'r>> {
    let best = |entry: Entry<'r>, seeks_rate| {
        let Entry { point, ties, counts, .. } = entry;
        let has_it = |it: &&Series<'r>| it.points.iter().any(|it| std::ptr::eq(*it, point));
        let series = all.iter().find(has_it).filter(|_| counts)?;
        let side = series.view.name.clone();
        let name = format!("{side} with {}, {}", point.guarantee(), text(&unlabelled(point)));
        let view = series.view_of(name.trim_end_matches(", ").to_owned(), point);
        Some(Best { view, side, ties, seeks_rate })
    };
    let mut bests = Vec::new();
    for own in all.chunk_by(|one, next| std::ptr::eq(one.view.run, next.view.run)) {
        for Row { entries, seeks_rate } in Row::of_bests(own[0].view.run) {
            bests.extend(entries.into_iter().filter_map(|it| best(it, seeks_rate)));
        }
    }
    bests
}

/// The best points as a table, with the titles first.
pub(crate) fn best_rows(bests: &[Best<'_>]) -> Vec<Vec<String>> {
    let row = |best: &Best<'_>| {
        let ties = match &best.ties[..] {
            [] => "none".to_owned(),
            [one] => text(&choices(one)),
            several => format!("{} other points", several.len()),
        };
        let chosen = Some(text(&choices(best.view.target))).filter(|it| !it.is_empty());
        vec![
            best.view.name.clone(),
            chosen.unwrap_or_else(|| units::MISSING.to_owned()),
            best.figure(),
            ties,
        ]
    };
    let titles = ["For", "Best settings", "Result", "Ties"].map(str::to_owned).to_vec();
    std::iter::once(titles).chain(bests.iter().map(row)).collect()
}
