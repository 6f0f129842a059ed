//! Which producer settings to use: what to measure next, and which settings win.
//!
//! Knows only figures, and gets its loads from a callback. It screens all combinations once,
//! changes one setting of the best at a time, and then measures the finalists again. A
//! recommendation rests only on these last loads, because the best of many single loads is partly
//! the luckiest.

pub mod growth;
pub mod judge;
mod properties;

use judge::{acks_of, latency_us, ranked, settings_of, target_of};
use millrace_net::client::error::Result;
pub use properties::write_properties;

use crate::{
    result::{Advice, Fit, Phase, Question, Recommendation, TargetFigures},
    scenario::Axis,
};

/// The places of `acks` and `compression.type` among the axes and the settings.
const ACKS: usize = 0;
const CODEC: usize = 3;

/// How many settings are confirmed for each target and `acks`, at least.
const FINALISTS: usize = 2;

/// Settings to measure on the target with this index.
#[derive(Clone, Debug, PartialEq)]
pub struct Trial {
    pub target: usize,
    pub settings: Vec<String>,
}

/// Measures trials, and adds a point for each that it completes.
pub type Measure<'m> = &'m mut dyn FnMut(Phase, &[Trial], &mut Vec<TargetFigures>) -> Result<()>;

/// About how many points each phase has on one target.
pub fn expected_points(axes: &[Axis], question: Question) -> [(Phase, usize); 4] {
    let (grid, levels) = (grid(axes).len(), axes[ACKS].1.len());
    let changes = 1 + axes.iter().map(|it| it.1.len() - 1).sum::<usize>();
    [
        (Phase::Screening, grid),
        (Phase::Effect, changes),
        (Phase::Confirmation, levels * FINALISTS.min(grid / levels * axes[CODEC].1.len())),
        (Phase::Maximum, if question.no_maximum { 0 } else { changes + levels - 1 }),
    ]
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
    axes: &'e [Axis],
    targets: &'e [&'e str],
    points: &'e mut Vec<TargetFigures>,
    measure: Measure<'e>,
    advice: Advice,
}

/// Explores `axes` on all `targets`. Returns the advice so far, and the error that ended it early.
pub fn explore<'e>(
    axes: &'e [Axis],
    question: Question,
    targets: &'e [&'e str],
    points: &'e mut Vec<TargetFigures>,
    measure: Measure<'e>,
) -> (Advice, Result<()>) {
    let advice = Advice { question, ..Advice::default() };
    let mut exploration = Exploration { axes, targets, points, measure, advice };
    let outcome = exploration.run();
    (exploration.advice, outcome)
}

impl Exploration<'_> {
    fn run(&mut self) -> Result<()> {
        self.measure(Phase::Screening, &self.everywhere(grid(self.axes)))?;
        let best = self.candidates(0, &self.axes[ACKS].1[0]);
        self.advice.base = best.first().map(|it| settings_of(it).to_vec()).unwrap_or_default();
        let changes = self.everywhere(changes(self.axes, &self.advice.base));
        self.measure(Phase::Effect, &changes)?;
        let finalists: Vec<Trial> =
            self.levels().flat_map(|(at, acks)| self.finalists(at, acks)).collect();
        self.measure(Phase::Confirmation, &finalists)?;
        self.recommend();
        let fastest: Vec<Trial> =
            self.levels().filter_map(|(at, acks)| self.last_resort(at, acks)).collect();
        self.measure(Phase::Confirmation, &fastest)?;
        self.recommend();
        if self.advice.question.no_maximum {
            return Ok(());
        }
        let winners = self.levels().zip(&self.advice.recommendations);
        let winners =
            winners.map(|((target, _), best)| Trial { target, settings: best.settings.clone() });
        let others: Vec<Trial> = winners.filter(|it| !changes.contains(it)).collect();
        self.measure(Phase::Maximum, &[changes, others].concat())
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
    fn levels(&self) -> impl Iterator<Item = (usize, &str)> {
        let levels = &self.axes[ACKS].1;
        (0..self.targets.len()).flat_map(move |at| levels.iter().map(move |it| (at, it.as_str())))
    }

    fn of(&self, phase: Phase, target: usize, acks: &str) -> Vec<&TargetFigures> {
        let is_own = |it: &&TargetFigures| {
            it.phase == Some(phase) && target_of(it) == self.targets[target] && acks_of(it) == acks
        };
        self.points.iter().filter(is_own).collect()
    }

    /// The points before the confirmation, best first. A repeated point replaces a screened one.
    fn candidates(&self, target: usize, acks: &str) -> Vec<&TargetFigures> {
        let mut all = self.of(Phase::Effect, target, acks);
        for point in self.of(Phase::Screening, target, acks) {
            if all.iter().all(|it| settings_of(it) != settings_of(point)) {
                all.push(point);
            }
        }
        ranked(all, self.advice.question)
    }

    /// Other codecs were tried only with the safest `acks`, so one that won there is added.
    fn finalists(&self, target: usize, acks: &str) -> Vec<Trial> {
        let best = self.candidates(target, acks).into_iter().take(FINALISTS);
        let mut rows: Vec<Vec<String>> = best.map(|it| settings_of(it).to_vec()).collect();
        if let Some(safest) = self.candidates(target, &self.axes[ACKS].1[0]).first() {
            let mut settings = settings_of(safest).to_vec();
            settings[ACKS] = format!("acks={acks}");
            if rows.iter().all(|row| row[CODEC] != settings[CODEC]) {
                rows.push(settings);
            }
        }
        rows.into_iter().map(|settings| Trial { target, settings }).collect()
    }

    /// The fastest other candidate, if no finalist kept the limit with room to spare.
    fn last_resort(&self, target: usize, acks: &str) -> Option<Trial> {
        let confirmed = self.of(Phase::Confirmation, target, acks);
        if confirmed.iter().any(|it| judge::fit(it, self.advice.question) == Fit::Meets) {
            return None;
        }
        let mut others = self.candidates(target, acks);
        others.retain(|it| {
            it.valid && confirmed.iter().all(|done| settings_of(done) != settings_of(it))
        });
        let fastest = others
            .into_iter()
            .min_by(|one, other| latency_us(one).median.total_cmp(&latency_us(other).median))?;
        Some(Trial { target, settings: settings_of(fastest).to_vec() })
    }

    fn recommend(&mut self) {
        let question = self.advice.question;
        let recommendation = |(target, acks): (usize, &str)| {
            let (best, ties) = judge::winner(self.of(Phase::Confirmation, target, acks), question)?;
            Some(Recommendation {
                target: self.targets[target].to_owned(),
                acks: acks.to_owned(),
                settings: settings_of(best).to_vec(),
                point: self.points.iter().position(|it| std::ptr::eq(it, best))?,
                fit: judge::fit(best, question),
                ties: ties.into_iter().map(|it| settings_of(it).to_vec()).collect(),
                ..Recommendation::default()
            })
        };
        let recommendations = self.levels().filter_map(recommendation).collect();
        self.advice.recommendations = recommendations;
    }
}

#[cfg(test)]
pub mod tests;
