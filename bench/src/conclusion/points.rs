//! The settings of a sweep's points, which points compete, and which of them are best.
//!
//! A guarantee and the offered load are conditions. Every other setting is a choice, and points
//! compete only under equal conditions.

use std::cmp::Reverse;

use super::{invalid_reason, sides};
use crate::{
    advice::judge::{SAME, is_tie, records_per_s, settings_of, target_of},
    figure::Span,
    result::{Guarantee, Repetition, RunResult, TargetResult},
    scenario::{Mode, Scenario, is_guarantee_setting, setting_name},
    spread::Spread,
};

pub(crate) const ACKS: &str = "acks";
pub(crate) const RATE: &str = "rate";
pub(crate) const BATCH: &str = "batch.size";
pub(crate) const LINGER: &str = "linger.ms";

/// The conditions that are no part of a guarantee.
const OF_THE_LOAD: [&str; 4] = [RATE, "byte_rate", "record_size_bytes", "mode"];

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

fn only(point: &TargetResult, is_kept: fn(&str) -> bool) -> Settings {
    settings(point).into_iter().filter(|it| is_kept(&it.0)).collect()
}

fn is_condition(name: &str) -> bool {
    is_guarantee_setting(name) || OF_THE_LOAD.contains(&name)
}

/// The settings with which `point` competes.
pub(crate) fn choices(point: &TargetResult) -> Settings {
    only(point, |it| !is_condition(it))
}

/// The conditions of `point` that its guarantee's label does not show.
pub(crate) fn unlabelled(point: &TargetResult) -> Settings {
    let is_known = point.guarantee().is_known();
    let shown: &[&str] =
        if is_known { &[ACKS, "durability", "replication_factor"] } else { &[ACKS] };
    without(&only(point, is_condition), shown)
}

/// Whether the fsync floor, which has the load of the first point, is a reference for `point`.
pub(crate) fn has_floor(run: &RunResult, point: &TargetResult) -> bool {
    let load = |it| only(it, |it| !is_guarantee_setting(it) && it != BATCH && it != LINGER);
    point.guarantee().fsync == Some(true) && run.targets.first().map(load) == Some(load(point))
}

/// The median or the 99th percentile of the latency by which a point is judged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Percentile {
    P50,
    P99,
}

impl Percentile {
    pub(crate) const BOTH: [Self; 2] = [Self::P50, Self::P99];

    pub(crate) fn name(self) -> &'static str {
        if self == Self::P50 { "p50" } else { "p99" }
    }

    /// That of each repetition in microseconds, or else that of all records together.
    pub(crate) fn each(self, point: &TargetResult) -> Vec<f64> {
        let of = |it: &Repetition| match (self, point.has_acks()) {
            (Self::P50, true) => it.ack_p50_us,
            (Self::P99, true) => it.ack_p99_us,
            (Self::P50, false) => it.end_to_end_p50_us,
            (Self::P99, false) => it.end_to_end_p99_us,
        };
        let each = Vec::from_iter(point.repetitions.iter().filter_map(of));
        let whole = Span::judged(point).p(if self == Self::P50 { 50.0 } else { 99.0 }).of(point);
        if each.is_empty() { Vec::from_iter(whole) } else { each }
    }

    pub(crate) fn of(self, point: &TargetResult) -> Spread {
        Spread::of(self.each(point))
    }
}

/// What one broker or cluster has in a [`Row`].
#[derive(Clone)]
pub(crate) struct Entry<'r> {
    /// Its best point. If none counts, its first.
    pub(crate) point: &'r TargetResult,
    pub(crate) counts: bool,
    /// The points that cannot be told from it.
    pub(crate) ties: Vec<&'r TargetResult>,
    /// Its point with the lowest p50, which may have a worse p99.
    pub(crate) quickest: &'r TargetResult,
}

impl<'r> Entry<'r> {
    pub(crate) fn side(&self) -> &'r str {
        target_of(self.point)
    }

    /// The highest rate or the lowest p99 wins. Among equal p99s, the lowest p50 decides.
    fn best(run: &RunResult, own: &[&'r TargetResult], seeks_rate: bool) -> Option<Self> {
        let figure = |it| if seeks_rate { records_per_s(it) } else { Percentile::P99.of(it) };
        let median = |it| Percentile::P50.of(it).median;
        let mut tied = own.to_vec();
        tied.retain(|it| invalid_reason(run, it).is_none());
        tied.retain(|it| seeks_rate || median(*it).is_finite());
        let cost = |it| if seeks_rate { -figure(it).median } else { figure(it).median.abs() };
        tied.sort_by(|one, other| cost(*one).total_cmp(&cost(*other)));
        let Some(best) = tied.first().map(|it| figure(*it)) else {
            let point = own.first()?;
            return Some(Self { point, counts: false, ties: Vec::new(), quickest: point });
        };
        let quickest = *tied.iter().min_by(|one, other| median(one).total_cmp(&median(other)))?;
        tied.retain(|it| best.median.is_nan() || is_tie(figure(*it), best));
        if !seeks_rate {
            // One slow repetition makes a point tie with those that have several times its p99.
            let is_worse = |it| figure(it).median > best.median * SAME;
            tied.sort_by(|one, other| median(*one).total_cmp(&median(*other)));
            tied.sort_by_key(|it| is_worse(*it));
        }
        Some(Self { point: tied.remove(0), counts: true, ties: tied, quickest })
    }
}

/// The brokers and clusters under one set of conditions.
#[derive(Clone)]
pub(crate) struct Row<'r> {
    /// Never empty, and in the order of the command line.
    pub(crate) entries: Vec<Entry<'r>>,
    /// Whether the loads ran at their maximum or sustainable rate, so that the rate is the result.
    pub(crate) seeks_rate: bool,
}

impl<'r> Row<'r> {
    /// One for each set of conditions, the safest guarantee first.
    pub(crate) fn of_bests(run: &'r RunResult) -> Vec<Self> {
        Self::all(run, is_condition)
    }

    /// One for each point, in the same order.
    pub(crate) fn of_points(run: &'r RunResult) -> Vec<Self> {
        Self::all(run, |_| true)
    }

    fn all(run: &'r RunResult, is_fixed: fn(&str) -> bool) -> Vec<Self> {
        let scenario = Scenario::parse("", &run.manifest.scenario_toml).unwrap_or_default();
        let key = |it: &TargetResult| (only(it, is_fixed), it.guarantee().acks);
        let (mut rest, mut rows) = (Vec::from_iter(&run.targets), Vec::new());
        let sides = sides(run);
        while let Some(&first) = rest.first() {
            let wanted = key(first);
            let group = Vec::from_iter(rest.extract_if(.., |it| key(it) == wanted));
            let mode = scenario.at(settings_of(first)).map_or(scenario.mode, |it| it.mode);
            let seeks_rate = mode != Mode::Paced;
            let entry = |side: &&str| {
                let own = Vec::from_iter(group.iter().copied().filter(|it| target_of(it) == *side));
                Entry::best(run, &own, seeks_rate)
            };
            rows.push(Self { entries: sides.iter().filter_map(entry).collect(), seeks_rate });
        }
        rows.sort_by_key(|it| Reverse(it.guarantee()));
        rows
    }

    /// The point of its first broker or cluster.
    pub(crate) fn first(&self) -> &'r TargetResult {
        self.entries[0].point
    }

    /// The guarantee of that point.
    pub(crate) fn guarantee(&self) -> Guarantee {
        self.first().guarantee()
    }

    /// Why its entries are not ranked, if they are not.
    pub(crate) fn mismatch(&self) -> Option<String> {
        let sides = self.entries.iter().map(|it| (it.side(), it.point.guarantee()));
        Guarantee::mismatch(&Vec::from_iter(sides))
    }

    /// What its topics promise on each side, and the settings that ask for that.
    pub(crate) fn storage(&self) -> (Vec<String>, Settings) {
        let mut labels =
            Vec::from_iter(self.entries.iter().map(|it| it.point.guarantee().storage()));
        labels.dedup();
        (labels, only(self.first(), |it| is_guarantee_setting(it) && it != ACKS))
    }
}

/// The `rows` in groups of equal [`Row::storage`].
pub(crate) fn by_storage(mut rows: Vec<Row<'_>>) -> Vec<Vec<Row<'_>>> {
    let mut groups = Vec::new();
    while let Some(storage) = rows.first().map(Row::storage) {
        groups.push(rows.extract_if(.., |it| it.storage() == storage).collect());
    }
    groups
}
