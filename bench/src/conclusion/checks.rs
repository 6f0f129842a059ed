//! What a run must pass: it is complete, it is valid, and it keeps its limits.
//!
//! Invariant: the exit code is 0 if and only if no check has failed.

use super::sentence::Sentence;
use crate::{
    figure::{FAILED, LOST},
    result::{Advice, EventStatus, Fit, RunResult, TargetResult},
    scenario::Limit,
    units,
};

const NO_REASON: &str = "no reason given";

/// How a run fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// A signal or a lost host ended it.
    CutShort,
    /// Its figures do not count.
    Invalid,
    /// Its figures count, and one is worse than was allowed.
    LimitMissed,
}

/// One test case of JUnit.
#[derive(Clone, Debug)]
pub(crate) struct Check {
    pub(crate) name: String,
    pub(crate) failure: Option<String>,
    /// What its failure means.
    pub(super) status: Status,
}

impl Check {
    /// The sentence that takes the place of the answer, if this check is the decisive one.
    pub(super) fn objection(&self) -> Option<Sentence> {
        let start = match self.status {
            Status::CutShort => "This run was cut short: ",
            Status::Invalid => "This run is invalid: ",
            Status::LimitMissed => return None,
        };
        Some(Sentence::new(start).text(self.failure.as_ref()?))
    }
}

/// The failed check that gives the exit code.
pub(super) fn decisive(checks: &[Check]) -> Option<&Check> {
    checks.iter().find(|it| it.failure.is_some())
}

/// Why the figures of `target` do not count, or `None` if they do.
///
/// A run is invalid as soon as one of its targets is, but the others' figures stand.
pub(crate) fn invalid_reason(run: &RunResult, target: &TargetResult) -> Option<String> {
    let is_all = !run.valid && run.cut_short.is_none() && run.targets.iter().all(|it| it.valid);
    own_reason(target).or_else(|| is_all.then(|| stored(run.invalid_reason.as_deref())))
}

fn stored(reason: Option<&str>) -> String {
    reason.unwrap_or(NO_REASON).to_owned()
}

/// The reason that the load's measurement gave, or else one that its figures show.
fn own_reason(target: &TargetResult) -> Option<String> {
    if !target.valid {
        return Some(stored(target.invalid_reason.as_deref()));
    }
    let counts = [LOST, FAILED].into_iter().find_map(|figure| {
        let count = figure.of(target).filter(|it| *it > 0.0)?;
        Some(format!("{} records count as {figure}", units::whole(count)))
    });
    let event = target.events.iter().find(|it| it.status == EventStatus::Failed);
    counts.or_else(|| event.map(|it| format!("the event {} failed: {}", it.name, it.outcome)))
}

/// A search may try points that fail, but none may lose an acknowledged record.
fn run_reason(run: &RunResult) -> Option<String> {
    if !run.valid {
        return Some(stored(run.invalid_reason.as_deref()));
    }
    let is_binding =
        |it: &&TargetResult| it.point.is_none() || it.has_acks() && it.delivery.lost > 0;
    run.targets
        .iter()
        .filter(is_binding)
        .find_map(|it| Some(format!("{}: {}", it.name, own_reason(it)?)))
}

/// All checks of `run`, in the order in which they decide the exit code.
pub(super) fn all(run: &RunResult) -> Vec<Check> {
    let check = |name: &str, failure, status| Check { name: name.to_owned(), failure, status };
    let reason = run_reason(run);
    let is_invalid = reason.is_some();
    let mut checks = vec![
        check("the run is complete", run.cut_short.clone(), Status::CutShort),
        check("the run is valid", reason, Status::Invalid),
    ];
    // A sweep that a signal stopped is invalid, because it lacks points.
    if is_invalid && run.targets.iter().any(|it| it.point.is_some()) {
        checks.reverse();
    }
    if run.advice.is_some() || run.manifest.goal.is_some() {
        let missed = missed_goals(run).reduce(|text, next| format!("{text}; {next}"));
        checks.push(check("the latency limit can be kept", missed, Status::LimitMissed));
        return checks;
    }
    for target in &run.targets {
        let (name, reason) = (&target.name, own_reason(target));
        if is_invalid || reason.is_none() {
            let failure = reason.map(|it| format!("{name}: {it}"));
            checks.push(check(&format!("{name} is valid"), failure, Status::Invalid));
        }
        for it in target.limits.iter().map(|it| Limit::corrected(it, target)) {
            let failure =
                (!it.holds).then(|| format!("{name} missed {}: {}", it.limit, it.outcome));
            checks.push(check(&format!("{name} keeps {}", it.limit), failure, Status::LimitMissed));
        }
    }
    checks
}

/// A line for each target that no rate or no settings brought under the latency limit.
fn missed_goals(run: &RunResult) -> impl Iterator<Item = String> {
    let knees = run.knees.iter().filter(|it| it.records_per_s.is_none());
    let safest = run.advice.iter().flat_map(Advice::safest).filter(|it| it.fit == Fit::Misses);
    knees.map(|it| format!("{} kept the latency limit at no rate", it.name)).chain(safest.map(
        |it| {
            let reason = it.miss_reason.as_ref().map(|it| format!(": {it}")).unwrap_or_default();
            format!(
                "no settings with acks={} kept the latency limit in every run on {}{reason}",
                it.acks, it.target
            )
        },
    ))
}
