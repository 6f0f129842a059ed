//! Whether a later run is worse than an earlier one, for people and for scripts.
//!
//! Owns what counts as a change: more than a threshold, and more than each run differs from itself.
//! Refuses runs that say nothing about each other: an invalid one, another scenario. Other settings
//! are told, as they may be what is compared. Figures of different guarantees are not ranked.

mod events;
mod figure;
mod table;

use std::collections::BTreeMap;

pub(crate) use figure::estimates;
pub use figure::{Change, Verdict};

use crate::{
    report::TargetView,
    result::{Behind, Guarantee, RunResult, TargetResult},
    scenario::Scenario,
};

/// Settings that differ beyond these are not listed.
const NOTES: usize = 12;

/// Two runs, figure by figure. Displayed, it is a table.
#[derive(Clone, Debug)]
pub struct Comparison {
    /// What changed, target by target.
    pub(crate) changes: Vec<Change>,
    /// What else a reader must know, a line each.
    pub(crate) notes: Vec<String>,
    /// The first sentence, unless each target is known to have one guarantee in both runs.
    mismatch: Option<String>,
    /// The guarantee of each target, or both of them.
    guarantees: BTreeMap<String, String>,
}

impl Comparison {
    /// Compares each target of `earlier` with the one of the same name in `later`; where both have
    /// but one, these two.
    ///
    /// # Errors
    /// Why the two cannot be compared, in one line.
    pub fn between(earlier: &RunResult, later: &RunResult, threshold: f64) -> Result<Self, String> {
        if earlier.scenario != later.scenario {
            let (one, other) = (&earlier.scenario, &later.scenario);
            return Err(format!("the scenarios differ: {one} and {other}"));
        }
        if !earlier.knees.is_empty() || !later.knees.is_empty() {
            return Err(
                "knee searches use different rates each time; compare fixed-rate runs instead"
                    .to_owned(),
            );
        }
        if earlier.advice.is_some() || later.advice.is_some() {
            return Err(
                "explorations choose their own loads; compare runs of the recommended settings"
                    .to_owned(),
            );
        }
        let pairs = pairs(earlier, later)?;
        let mut notes = other_settings(earlier, later);
        for (which, run) in [("first", earlier), ("second", later)] {
            notes.extend(
                run.cut_short.as_ref().map(|it| format!("the {which} run is partial: {it}")),
            );
        }
        let (mismatch, changes, guarantees) = (mismatch(&pairs), Vec::new(), BTreeMap::new());
        let mut comparison = Self { changes, notes, mismatch, guarantees };
        let lacks_range =
            pairs.into_iter().fold(false, |all, it| comparison.add(it, threshold) | all);
        if comparison.changes.is_empty() {
            return Err("the runs have no metric in common".to_owned());
        }
        if lacks_range {
            comparison.notes.push(
                "metrics without a range have fewer than 3 repetitions, so their changes may be \
                 noise"
                    .to_owned(),
            );
        }
        Ok(comparison)
    }

    /// Adds the changes of one target. Returns whether a figure lacks the range of its noise.
    fn add(&mut self, (one, other): Pair<'_>, threshold: f64) -> bool {
        let (name, [before, after]) = (&other.name, [one, other].map(TargetResult::guarantee));
        let label =
            if before == after { after.to_string() } else { format!("{before}, then {after}") };
        self.guarantees.insert(name.clone(), label);
        if before == after && one.durability != other.durability {
            let (before, after) = (&one.durability, &other.durability);
            self.notes.push(format!("{name}: the durability changed from {before} to {after}"));
        }
        let mut changes: Vec<Change> = Vec::new();
        let mut lacks_range = false;
        for (which, it) in [("first", one), ("second", other)] {
            self.notes.extend(it.behind.map(|_| format!("{name} fell behind in the {which} run")));
        }
        match (one.behind, other.behind) {
            (None, None) => {
                changes.extend(figure::changes(one, other, threshold));
                changes.extend(events::changes(one, other, threshold));
                lacks_range = changes.iter().any(|it| it.interval.is_none());
                self.notes.extend(events::unmatched(one, other));
                changes.extend(figure::delivery(one, other, threshold));
            }
            (None, Some(Behind::Brokers)) => changes.push(figure::fell_behind(one, other)),
            _ => {}
        }
        if before.contradicts(after) {
            changes.iter_mut().for_each(|it| it.verdict = Verdict::NotRanked);
        }
        self.changes.extend(changes);
        lacks_range
    }

    /// Whether a target had another guarantee in each run, so that its figures are not ranked.
    #[must_use]
    pub fn has_unequal_guarantees(&self) -> bool {
        self.changes.iter().any(|it| it.verdict == Verdict::NotRanked)
    }

    /// The figures that are worse, beyond threshold and noise.
    pub fn worse(&self) -> impl Iterator<Item = &Change> {
        self.changes.iter().filter(|it| it.verdict == Verdict::Worse)
    }
}

type Pair<'r> = (&'r TargetResult, &'r TargetResult);

fn pairs<'r>(earlier: &'r RunResult, later: &'r RunResult) -> Result<Vec<Pair<'r>>, String> {
    let (before, after) = (TargetView::all(&[earlier]), TargetView::all(&[later]));
    let alone = before.len() == 1 && after.len() == 1;
    let mut pairs = Vec::new();
    for one in &before {
        let Some(other) = after.iter().find(|it| alone || it.name == one.name) else { continue };
        for (which, view) in [("first", one), ("second", other)] {
            if let Some(reason) = view.invalid().filter(|_| view.target.behind.is_none()) {
                let name = &view.name;
                return Err(format!("{name} in the {which} run is invalid: {reason}"));
            }
        }
        pairs.push((one.target, other.target));
    }
    if pairs.is_empty() { Err("the runs have no target in common".to_owned()) } else { Ok(pairs) }
}

/// A cluster that hides its guarantee can still be held against itself, with a warning.
fn mismatch(pairs: &[Pair<'_>]) -> Option<String> {
    let all = || pairs.iter().map(|(one, other)| (&other.name, one.guarantee(), other.guarantee()));
    if let Some((name, before, after)) = all().find(|it| it.1.contradicts(it.2)) {
        let [first, second] = ["first", "second"].map(|it| format!("{name} in the {it} run"));
        return Guarantee::mismatch(&[(&first, before), (&second, after)]);
    }
    all().find(|it| !it.1.is_same_as(it.2)).map(|(name, ..)| {
        format!(
            "The results do not reveal the whole guarantee of {name}, so these changes count only \
             if it stayed the same."
        )
    })
}

/// The scenario settings that differ between the runs. The description is not a setting.
fn other_settings(earlier: &RunResult, later: &RunResult) -> Vec<String> {
    let lines = |run: &RunResult| -> Vec<String> {
        let lines = run.manifest.scenario_toml.lines().map(str::trim);
        let lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
        lines.filter(|line| !line.starts_with("description =")).map(str::to_owned).collect()
    };
    let (before, after) = (lines(earlier), lines(later));
    let defaults = Scenario::default().to_toml();
    let only = |own: &[String], others: &[String], which: &str| -> Vec<String> {
        // A result that lacks a key ran with its default.
        let has_key = |line: &str| others.iter().any(|it| key(it) == key(line));
        let is_implied = |line: &str| !has_key(line) && defaults.lines().any(|it| it == line);
        let own = own.iter().filter(|line| !others.contains(line) && !is_implied(line));
        own.map(|line| format!("only in the {which} run: {line}")).collect()
    };
    let mut notes = only(&before, &after, "first");
    notes.extend(only(&after, &before, "second"));
    notes.truncate(NOTES);
    notes
}

fn key(line: &str) -> Option<&str> {
    line.split(" = ").next()
}

#[cfg(test)]
mod tests;
