//! The points of a sweep or an exploration by their settings, and the best points of a sweep.

use super::{points::Series, target_view::TargetView};
use crate::{
    advice::judge::{acks_of, is_end_to_end, is_tie, latency_us, records_per_s, settings_of},
    quantity,
    result::{Phase, RunResult, TargetResult},
    scenario::{Mode, Scenario, setting_name},
    units,
};

pub(crate) const ACKS: &str = "acks";
pub(crate) const BATCH: &str = "batch.size";
pub(crate) const LINGER: &str = "linger.ms";
pub(crate) const CODEC: &str = "compression.type";

/// Points compete only with those that have the same values of these settings.
const CONDITIONS: [&str; 4] = [ACKS, "rate", "record_size_bytes", "mode"];

/// Names and values. Each name has one spelling, whatever the user typed.
pub(crate) type Settings = Vec<(String, String)>;

pub(crate) fn parsed(settings: &[String]) -> Settings {
    let pairs = settings.iter().filter_map(|it| it.split_once('='));
    pairs.map(|(name, value)| (setting_name(name), value.to_owned())).collect()
}

pub(crate) fn settings(point: &TargetResult) -> Settings {
    parsed(settings_of(point))
}

pub(crate) fn value<'s>(settings: &'s [(String, String)], name: &str) -> Option<&'s str> {
    settings.iter().find(|it| it.0 == name).map(|it| it.1.as_str())
}

/// `settings` without those that have these `names`.
pub(crate) fn without(settings: &[(String, String)], names: &[&str]) -> Settings {
    settings.iter().filter(|it| !names.contains(&it.0.as_str())).cloned().collect()
}

pub(crate) fn text(settings: &[(String, String)]) -> String {
    settings.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(", ")
}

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

/// Whether `point` ran at its maximum or its sustainable rate, so that its rate is the result.
pub(crate) fn seeks_rate(run: &RunResult, point: &TargetResult) -> bool {
    let scenario = Scenario::parse("", &run.manifest.scenario_toml).ok();
    scenario.and_then(|it| it.at(settings_of(point)).ok()).is_some_and(|it| it.mode != Mode::Paced)
}

/// The best point of a sweep under one set of conditions.
pub(crate) struct Best<'r> {
    /// The point, named by its target and its conditions.
    pub(crate) view: TargetView<'r>,
    /// The settings that it won with.
    pub(crate) choices: Settings,
    /// The settings of the points that cannot be told from it.
    pub(crate) ties: Vec<Settings>,
    pub(crate) seeks_rate: bool,
}

impl Best<'_> {
    /// The figure by which it won.
    pub(crate) fn figure(&self) -> String {
        let point = self.view.target;
        if self.seeks_rate {
            return format!("{} records/s", units::whole(point.throughput_records_per_s));
        }
        format!("p99 {} {}", latency_name(point), units::duration(latency_us(point).median))
    }
}

/// The best valid point of each target and each set of conditions, with the safest `acks` first.
pub(crate) fn bests<'r>(all: &[Series<'r>]) -> Vec<Best<'r>> {
    let conditions = |point: &TargetResult| -> Settings {
        settings(point).into_iter().filter(|it| CONDITIONS.contains(&it.0.as_str())).collect()
    };
    let mut bests = Vec::new();
    for series in all {
        let mut rest: Vec<_> = series.points.iter().copied().filter(|it| it.valid).collect();
        while let Some(&first) = rest.first() {
            let own = conditions(first);
            let mut group: Vec<_> = rest.extract_if(.., |it| conditions(it) == own).collect();
            let seeks_rate = seeks_rate(series.view.run, first);
            let figure = if seeks_rate { records_per_s } else { latency_us };
            let sign = if seeks_rate { -1.0 } else { 1.0 };
            group.retain(|it| figure(it).median.is_finite());
            group.sort_by(|one, other| {
                (sign * figure(one).median).total_cmp(&(sign * figure(other).median))
            });
            let Some((best, others)) = group.split_first() else { continue };
            let tied = others.iter().filter(|it| is_tie(figure(it), figure(best)));
            let name = [series.view.name.clone(), text(&own)].join(" ").trim_end().to_owned();
            bests.push(Best {
                view: series.view_of(name, best),
                choices: without(&settings(best), &CONDITIONS),
                ties: tied.map(|it| without(&settings(it), &CONDITIONS)).collect(),
                seeks_rate,
            });
        }
    }
    bests.sort_by(|one, other| acks_of(other.view.target).cmp(acks_of(one.view.target)));
    bests
}

/// The best points as a table, with the titles first.
pub(crate) fn best_rows(bests: &[Best<'_>]) -> Vec<Vec<String>> {
    let row = |best: &Best<'_>| {
        let ties = match &best.ties[..] {
            [] => "none".to_owned(),
            [one] => text(one),
            several => format!("{} other points", several.len()),
        };
        let choices = Some(text(&best.choices)).filter(|it| !it.is_empty());
        vec![
            best.view.name.clone(),
            choices.unwrap_or_else(|| units::MISSING.to_owned()),
            best.figure(),
            ties,
        ]
    };
    let titles = ["For", "Best settings", "Result", "Ties"].map(str::to_owned).to_vec();
    std::iter::once(titles).chain(bests.iter().map(row)).collect()
}
