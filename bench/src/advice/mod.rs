//! Which producer settings to use: what to measure next, and which settings win.
//!
//! Knows only figures, and gets its loads from a callback. It screens all combinations once,
//! changes one setting of the best at a time, and then measures the finalists beside the present
//! settings. The best of many short loads is partly the luckiest, so only a continuous run of the
//! winner confirms it.

pub(crate) mod growth;
pub(crate) mod judge;
mod properties;
mod stalls;

use judge::{acks_of, latency_us, ranked, settings_of, target_of};
use millrace_client::error::Result;
pub(crate) use properties::{client_name, write_properties};

use crate::{
    result::{Advice, Fit, Phase, Question, Recommendation, TargetResult},
    scenario::Axis,
};

/// The places of the settings that every exploration has, among the axes and in a trial.
const ACKS: usize = 0;
const BATCH: usize = 1;
const LINGER: usize = 2;
const CODEC: usize = 3;

/// A `batch.size` of this many mean batches is not what closes them.
const UNFILLED: f64 = 2.0;

/// How many settings are confirmed for each target and `acks`, at least.
const FINALISTS: usize = 2;

/// Settings to measure on the target with this index.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Trial {
    pub(crate) target: usize,
    pub(crate) settings: Vec<String>,
}

/// Measures trials, and adds a point for each that it completes.
pub(crate) type Measure<'m> =
    &'m mut dyn FnMut(Phase, &[Trial], &mut Vec<TargetResult>) -> Result<()>;

/// What is explored.
pub(crate) struct Search {
    pub(crate) axes: Vec<Axis>,
    pub(crate) question: Question,
    /// The user's present settings, in the order of the axes.
    pub(crate) present: Vec<String>,
    /// Whether the present settings may win a tie. They may not if they lack memory.
    pub(crate) may_keep: bool,
    /// The values of `batch.size` that replace one which does not fill, the preferred first.
    pub(crate) batch_sizes: Vec<usize>,
}

impl Search {
    /// About how many points each phase has on one target.
    pub(crate) fn expected_points(&self) -> [(Phase, usize); 6] {
        let Self { axes, question, .. } = self;
        let (grid, levels) = (grid(axes).len(), axes[ACKS].1.len());
        let changes = 1 + axes.iter().map(|it| it.1.len() - 1).sum::<usize>();
        let finalists = (FINALISTS + 1).min(grid / levels * axes[CODEC].1.len());
        let confirmed = axes[ACKS].1.iter().filter(|it| self.confirms(it)).count();
        [
            (Phase::Screening, grid),
            (Phase::Effect, changes),
            (Phase::Confirmation, levels * finalists),
            (Phase::Price, self.priced().len()),
            (Phase::Continuous, confirmed * finalists.min(2)),
            (Phase::Maximum, if question.no_maximum { 0 } else { changes + levels - 1 }),
        ]
    }

    /// The present settings with another `acks`.
    pub(crate) fn present_with(&self, acks: &str) -> Vec<String> {
        [&[format!("acks={acks}")], &self.present[ACKS + 1..]].concat()
    }

    /// Whether `acks` gets a continuous run, which the safest and the present one do.
    fn confirms(&self, acks: &str) -> bool {
        self.question.confirm_duration_s > 0
            && (acks == self.axes[ACKS].1[0] || self.present_with(acks) == self.present)
    }

    /// Settings that differ only in `acks`. Lingering would hide the difference, and only
    /// `acks=all` could have idempotence.
    fn priced(&self) -> Vec<Vec<String>> {
        let row = |acks: &String| {
            let mut row = self.present_with(acks)[..=CODEC].to_vec();
            "linger.ms=0".clone_into(&mut row[LINGER]);
            row.push("enable.idempotence=false".to_owned());
            row
        };
        let levels = &self.axes[ACKS].1;
        levels.iter().filter(|_| levels.len() > 1).map(row).collect()
    }

    /// The settings of `point`. If its batches did not fill, only chance favoured its `batch.size`,
    /// so it gets the preferred one that is large enough.
    fn with_fitting_batch(&self, point: &TargetResult) -> Vec<String> {
        let mut row = settings_of(point).to_vec();
        let Some(batches) = &point.stored_batches else { return row };
        let enough = UNFILLED * batches.bytes / batches.stored_ratio.min(1.0);
        let own = row[BATCH].rsplit('=').next().and_then(|it| it.parse::<f64>().ok());
        let size = self.batch_sizes.iter().find(|it| **it as f64 >= enough);
        if let Some(size) = size.filter(|_| own >= Some(enough)) {
            row[BATCH] = format!("batch.size={size}");
        }
        row
    }
}

/// Every combination of values, with only the first codec. `acks` changes fastest, so that a slow
/// minute of the host does not count against one level.
fn grid(axes: &[Axis]) -> Vec<Vec<String>> {
    let mut rows = vec![Vec::new()];
    for (at, (name, values)) in axes.iter().enumerate() {
        let values = values.iter().take(if at == CODEC { 1 } else { values.len() });
        let extended =
            |value| rows.iter().map(move |row| [row, &[format!("{name}={value}")][..]].concat());
        rows = values.flat_map(extended).collect();
    }
    rows
}

/// `base`, and all settings that differ from it in one value.
fn changes(axes: &[Axis], base: &[String]) -> Vec<Vec<String>> {
    let mut all = vec![base.to_vec()];
    for (at, (name, values)) in axes.iter().enumerate() {
        for setting in values.iter().map(|it| format!("{name}={it}")).filter(|it| *it != base[at]) {
            all.push([&base[..at], &[setting], &base[at + 1..]].concat());
        }
    }
    all
}

struct Exploration<'e> {
    search: &'e Search,
    targets: &'e [&'e str],
    points: &'e mut Vec<TargetResult>,
    measure: Measure<'e>,
    advice: Advice,
}

/// Explores all `targets`. Returns the advice so far, and the error that ended it early.
pub(crate) fn explore<'e>(
    search: &'e Search,
    targets: &'e [&'e str],
    points: &'e mut Vec<TargetResult>,
    measure: Measure<'e>,
) -> (Advice, Result<()>) {
    let advice = Advice { question: search.question, ..Advice::default() };
    let mut exploration = Exploration { search, targets, points, measure, advice };
    let outcome = exploration.run();
    (exploration.advice, outcome)
}

impl<'e> Exploration<'e> {
    fn run(&mut self) -> Result<()> {
        self.measure(Phase::Screening, &self.everywhere(grid(&self.search.axes)))?;
        let best = self.candidates(0, &self.search.axes[ACKS].1[0]);
        self.advice.base = best.first().map(|it| settings_of(it).to_vec()).unwrap_or_default();
        let changes = self.everywhere(changes(&self.search.axes, &self.advice.base));
        self.measure(Phase::Effect, &changes)?;
        let finalists: Vec<Trial> =
            self.levels().flat_map(|(at, acks)| self.finalists(at, acks)).collect();
        self.measure(Phase::Confirmation, &finalists)?;
        self.recommend();
        let fastest: Vec<Trial> =
            self.levels().filter_map(|(at, acks)| self.last_resort(at, acks)).collect();
        self.measure(Phase::Confirmation, &fastest)?;
        self.recommend();
        self.measure(Phase::Price, &self.everywhere(self.search.priced()))?;
        let search = self.search;
        for (target, acks) in self.levels().filter(|it| search.confirms(it.1)) {
            self.confirm(target, acks)?;
        }
        if self.advice.question.no_maximum {
            return Ok(());
        }
        let winners = self.levels().zip(&self.advice.recommendations);
        let winners =
            winners.map(|((target, _), best)| Trial { target, settings: best.settings.clone() });
        let others: Vec<Trial> = winners.filter(|it| !changes.contains(it)).collect();
        self.measure(Phase::Maximum, &[changes, others].concat())
    }

    /// Runs the winner and the present settings continuously. If both miss the limit, the fastest
    /// finalist gets its turn.
    fn confirm(&mut self, target: usize, acks: &str) -> Result<()> {
        let question = self.advice.question;
        let mut finalists = self.of(Phase::Confirmation, target, acks);
        finalists.retain(|it| !judge::is_hopeless(it, question));
        let Some((best, _)) = self.winner(finalists.clone()) else { return Ok(()) };
        let present = finalists.iter().copied().find(|it| self.is_present(it));
        let trial = |it: &TargetResult| Trial { target, settings: settings_of(it).to_vec() };
        let mut trials: Vec<Trial> = [best].into_iter().chain(present).map(trial).collect();
        trials.dedup();
        let reserve = fastest(finalists).map(trial).filter(|it| !trials.contains(it));
        let mut outcome = self.measure(Phase::Continuous, &trials);
        let runs = self.of(Phase::Continuous, target, acks);
        if outcome.is_ok() && runs.iter().all(|it| judge::fit(it, question) == Fit::Misses) {
            outcome = self.measure(Phase::Continuous, reserve.as_slice());
        }
        self.recommend();
        outcome
    }

    fn measure(&mut self, phase: Phase, trials: &[Trial]) -> Result<()> {
        (self.measure)(phase, trials, self.points)
    }

    /// Each of `rows` on all targets in turn.
    fn everywhere(&self, rows: Vec<Vec<String>>) -> Vec<Trial> {
        let count = self.targets.len();
        let trials = |settings: Vec<String>| {
            (0..count).map(move |target| Trial { target, settings: settings.clone() })
        };
        rows.into_iter().flat_map(trials).collect()
    }

    /// Each target's index with each `acks`.
    fn levels(&self) -> impl Iterator<Item = (usize, &'e str)> + use<'e> {
        let levels = &self.search.axes[ACKS].1;
        (0..self.targets.len()).flat_map(move |at| levels.iter().map(move |it| (at, it.as_str())))
    }

    fn of(&self, phase: Phase, target: usize, acks: &str) -> Vec<&TargetResult> {
        let is_own = |it: &&TargetResult| {
            it.phase == Some(phase) && target_of(it) == self.targets[target] && acks_of(it) == acks
        };
        self.points.iter().filter(is_own).collect()
    }

    /// The points before the confirmation, best first. A repeated point replaces a screened one.
    fn candidates(&self, target: usize, acks: &str) -> Vec<&TargetResult> {
        let mut all = self.of(Phase::Effect, target, acks);
        for point in self.of(Phase::Screening, target, acks) {
            if all.iter().all(|it| settings_of(it) != settings_of(point)) {
                all.push(point);
            }
        }
        ranked(all, self.advice.question)
    }

    /// The best candidates and the present settings. Other codecs were tried only with the safest
    /// `acks`, so one that won there is added.
    fn finalists(&self, target: usize, acks: &str) -> Vec<Trial> {
        let mut rows: Vec<Vec<String>> = Vec::new();
        for row in self.candidates(target, acks).iter().map(|it| self.search.with_fitting_batch(it))
        {
            if rows.len() < FINALISTS && !rows.contains(&row) {
                rows.push(row);
            }
        }
        if let Some(safest) = self.candidates(target, &self.search.axes[ACKS].1[0]).first() {
            let mut settings = self.search.with_fitting_batch(safest);
            settings[ACKS] = format!("acks={acks}");
            if rows.iter().all(|row| row[CODEC] != settings[CODEC]) {
                rows.push(settings);
            }
        }
        rows.extend(Some(self.search.present_with(acks)).filter(|it| !rows.contains(it)));
        rows.into_iter().map(|settings| Trial { target, settings }).collect()
    }

    /// The fastest other candidate, if no finalist kept the limit with room to spare.
    fn last_resort(&self, target: usize, acks: &str) -> Option<Trial> {
        let confirmed = self.of(Phase::Confirmation, target, acks);
        if confirmed.iter().any(|it| judge::fit(it, self.advice.question) == Fit::Meets) {
            return None;
        }
        let mut others = self.candidates(target, acks);
        let row = |it: &TargetResult| self.search.with_fitting_batch(it);
        others.retain(|it| confirmed.iter().all(|done| settings_of(done) != row(it)));
        Some(Trial { target, settings: row(fastest(others)?) })
    }

    fn is_present(&self, point: &TargetResult) -> bool {
        settings_of(point) == self.search.present_with(acks_of(point))
    }

    /// The best of `points` and its ties. The present settings win unless a change pays.
    fn winner<'p>(
        &self,
        mut points: Vec<&'p TargetResult>,
    ) -> Option<(&'p TargetResult, Vec<&'p TargetResult>)> {
        let question = self.advice.question;
        let present = points.extract_if(.., |it| self.is_present(it)).last();
        let fits_best =
            |old| points.iter().all(|it| judge::fit(old, question) < judge::fit(it, question));
        let present = present.filter(|old| self.search.may_keep || fits_best(old));
        points.retain(|it| present.is_none_or(|old| judge::is_worth_a_change(it, old, question)));
        judge::winner(points, question).or_else(|| Some((present?, Vec::new())))
    }

    fn recommend(&mut self) {
        let all = self.levels().filter_map(|(target, acks)| self.recommendation(target, acks));
        self.advice.recommendations = all.collect();
    }

    fn recommendation(&self, target: usize, acks: &str) -> Option<Recommendation> {
        let (question, of) = (self.advice.question, |phase| self.of(phase, target, acks));
        let deciding = [Phase::Continuous, Phase::Confirmation].map(of);
        let present = deciding.concat().into_iter().find(|it| self.is_present(it));
        let (best, ties) = deciding.into_iter().find_map(|points| self.winner(points))?;
        let phases = [Phase::Screening, Phase::Effect, Phase::Confirmation, Phase::Continuous];
        let mut others = phases.map(of).concat();
        others.retain(|it| !std::ptr::eq(*it, best));
        let fit = judge::fit(best, question);
        let miss_reason = match (fit, best.phase) {
            (Fit::Misses, _) => best.invalid_reason.clone(),
            (_, Some(Phase::Continuous)) => stalls::reason(best, &others, question),
            _ => None,
        };
        let index =
            |point: &TargetResult| self.points.iter().position(|it| std::ptr::eq(it, point));
        Some(Recommendation {
            target: self.targets[target].to_owned(),
            acks: acks.to_owned(),
            settings: settings_of(best).to_vec(),
            point: index(best)?,
            fit: if miss_reason.is_some() { Fit::Misses } else { fit },
            miss_reason,
            present_point: present.and_then(index),
            ties: ties.into_iter().map(|it| settings_of(it).to_vec()).collect(),
            ..Recommendation::default()
        })
    }
}

/// The valid point with the lowest latency.
fn fastest(points: Vec<&TargetResult>) -> Option<&TargetResult> {
    let valid = points.into_iter().filter(|it| it.valid);
    valid.min_by(|one, other| latency_us(one).median.total_cmp(&latency_us(other).median))
}

#[cfg(test)]
pub(crate) mod tests;
