//! What a result means: its question, the answer, whether it counts, and what a reader must know.
//!
//! [`Conclusion::of`] is a pure function of a stored result, so the results of every release get
//! it. The terminal, Markdown, the page, JUnit and the exit code show only this one.
//!
//! | Part | Job |
//! |---|---|
//! | `kind` | Which question a run asks, and which part answers it |
//! | `load`, `sweep`, `tuning`, `application` | The answers |
//! | `points`, `duel` | The best points of a sweep, and which of two targets is faster |
//! | `checks` | Validity and limits, from which the exit code follows |
//! | `caveats`, `trend` | What else may have shaped the figures |
//! | `shown` | Leaves out the times until the socket, which `acks=0` has in place of acks |
//! | `sentence` | Text with stressed figures |

mod application;
mod caveats;
mod checks;
pub(crate) mod duel;
mod kind;
mod load;
pub(crate) mod points;
mod sentence;
pub(crate) mod shown;
mod sweep;
mod trend;
mod tuning;

pub(crate) use caveats::{Caveat, Weight, host_blame};
pub use checks::Status;
pub(crate) use checks::{Check, invalid_reason};
pub(crate) use kind::Kind;
pub(crate) use sentence::Sentence;

use crate::{
    advice::judge::{settings_of, target_of},
    figure::MISHAPS,
    result::{Guarantee, RunResult, TargetResult},
    units,
};

/// All that is said about one run beyond its figures.
#[derive(Clone, Debug)]
pub struct Conclusion {
    pub(crate) question: String,
    /// Never empty. The first sentence answers the question, or says why the run cannot.
    pub(crate) answer: Vec<Sentence>,
    pub(crate) checks: Vec<Check>,
    /// The gravest first.
    pub(crate) caveats: Vec<Caveat>,
}

impl Conclusion {
    /// The conclusion of `run`.
    #[must_use]
    pub fn of(run: &RunResult) -> Self {
        let run = &shown::shown(run);
        let kind = Kind::of(run);
        let checks = checks::all(run);
        let objection = checks::decisive(&checks).and_then(Check::objection);
        let sides = Vec::from_iter(run.targets.iter().map(|it| (target_of(it), it)));
        // A sweep has an answer for each guarantee.
        let unequal = unequal_guarantees(&sides).filter(|_| kind != Kind::Sweep);
        let mut answer = Vec::from_iter(objection.into_iter().chain(unequal.map(Sentence::new)));
        answer.extend(kind.answer(run));
        if answer.is_empty() {
            answer.push(Sentence::new("The run has no figure that answers its question"));
        }
        answer[0] = answer[0].clone().text(mishaps(run));
        let answer = answer.into_iter().map(Sentence::ended).collect();
        let caveats = caveats::all(run, kind, &checks);
        Self { question: kind.question(run), answer, checks, caveats }
    }

    /// Why the command fails, in one line, unless all checks hold.
    #[must_use]
    pub fn failure(&self) -> Option<(Status, String)> {
        let status = checks::decisive(&self.checks)?.status;
        let alike = self.checks.iter().filter(|it| it.status == status);
        let mut reasons = alike.filter_map(|it| it.failure.as_deref());
        let line = match status {
            Status::CutShort => {
                format!("interrupted: {}; the result has the measured part", reasons.next()?)
            }
            Status::Invalid => format!("the run is invalid: {}", reasons.next()?),
            Status::LimitMissed => Vec::from_iter(reasons).join("; "),
        };
        Some((status, line))
    }

    /// The answer and the caveats of at least this `weight`, a line each.
    pub(crate) fn lines(&self, weight: Weight) -> Vec<String> {
        let caveats = self.caveats.iter().filter(|it| it.weight >= weight);
        self.answer.iter().map(Sentence::to_string).chain(caveats.map(Caveat::to_string)).collect()
    }
}

/// A sentence without its full stop, if these named `sides` had one load with guarantees that are
/// not known to be equal.
pub(crate) fn unequal_guarantees(sides: &[(&str, &TargetResult)]) -> Option<String> {
    sides.iter().find_map(|(_, one)| {
        let mut alike = Vec::new();
        for (name, other) in sides.iter().filter(|it| settings_of(it.1) == settings_of(one)) {
            // A search measures the same load again.
            if alike.iter().all(|it: &(&str, Guarantee)| it.0 != *name) {
                alike.push((*name, other.guarantee()));
            }
        }
        Some(Guarantee::mismatch(&alike)?.trim_end_matches('.').to_owned())
    })
}

/// The targets and points whose figures count.
fn counted(run: &RunResult) -> Vec<&TargetResult> {
    run.targets.iter().filter(|it| invalid_reason(run, it).is_none()).collect()
}

/// The name of each broker or cluster, in the order of the command line.
fn sides(run: &RunResult) -> Vec<&str> {
    let mut names = Vec::new();
    for name in run.targets.iter().map(target_of) {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

/// ` on NAME`, unless the run has no other broker or cluster.
fn place(run: &RunResult, side: &str) -> String {
    if sides(run).len() > 1 { format!(" on {side}") } else { String::new() }
}

/// A clause for each broker or cluster on which anything went wrong with a record.
fn mishaps(run: &RunResult) -> String {
    let clause = |side: &str| {
        let own = || run.targets.iter().filter(|it| target_of(it) == side);
        let counts = MISHAPS.into_iter().filter_map(|figure| {
            let count: f64 = own().filter_map(|it| figure.of(it)).sum();
            let noun = if count > 1.0 { "records" } else { "record" };
            (count > 0.0).then(|| format!("{} {noun} {figure}", units::whole(count)))
        });
        let counts = counts.reduce(|text, next| format!("{text}, {next}"))?;
        Some(format!("; in all, {counts}{}", place(run, side)))
    };
    sides(run).into_iter().filter_map(clause).collect()
}

#[cfg(test)]
mod tests;
