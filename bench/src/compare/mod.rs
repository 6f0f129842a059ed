//! Whether a later run is worse than an earlier one, for people and for scripts.
//!
//! Owns what counts as a change: more than a threshold, and more than each run differs from itself.
//! Refuses runs that say nothing about each other: an invalid one, another scenario. Other settings
//! and another durability are told, as they may be what is compared.

mod events;
mod figure;
mod interval;
mod table;

pub(crate) use figure::estimates;
pub use figure::{Change, Verdict};

use crate::{
    report::TargetView,
    result::{RunResult, TargetResult},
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
        let (mut changes, mut lacks_range) = (Vec::new(), false);
        for (one, other) in pairs {
            let (before, after) = (&one.durability, &other.durability);
            if before != after {
                notes.push(format!(
                    "{}: the durability changed from {before} to {after}",
                    other.name
                ));
            }
            changes.extend(
                figure::changes(one, other, threshold)
                    .chain(events::changes(one, other, threshold))
                    .inspect(|it| lacks_range |= it.interval.is_none()),
            );
            notes.extend(events::unmatched(one, other));
            changes.extend(figure::delivery(one, other, threshold));
        }
        if changes.is_empty() {
            return Err("the runs have no metric in common".to_owned());
        }
        if lacks_range {
            notes.push(
                "metrics without a range have fewer than 3 repetitions, so their changes may be \
                 noise"
                    .to_owned(),
            );
        }
        Ok(Self { changes, notes })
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
            if let Some(reason) = view.invalid() {
                let name = &view.name;
                return Err(format!("{name} in the {which} run is invalid: {reason}"));
            }
        }
        pairs.push((one.target, other.target));
    }
    if pairs.is_empty() { Err("the runs have no target in common".to_owned()) } else { Ok(pairs) }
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
