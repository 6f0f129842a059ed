//! What the commands print: findings, plans, and the results of writes.

use super::{
    checks::{DATA_DIRECTORY, TUNED},
    finding::{Finding, Status},
    tunable::Change,
};
use crate::{failure::Outcome, json::Json, output::Output, table::Table};

/// The width of the status column.
const INDENT: usize = 12;

/// The width that reasons are wrapped to.
const COLUMNS: usize = 100;

/// What became of a change.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// Nothing was written, because this is a dry run.
    Planned,
    /// The setting has the new value.
    Done,
    /// The change does not apply to this host, for this reason.
    Skipped(String),
    /// The write failed with this error.
    Failed(String),
}

impl Effect {
    fn name_and_cause(&self) -> (&'static str, Option<&str>) {
        match self {
            Self::Planned => ("planned", None),
            Self::Done => ("done", None),
            Self::Skipped(cause) => ("skipped", Some(cause)),
            Self::Failed(cause) => ("failed", Some(cause)),
        }
    }
}

/// Prints each finding with its reason.
pub(crate) fn findings(findings: &[Finding], json: bool) -> Outcome {
    if json {
        let findings = findings.iter().map(Finding::to_json).collect();
        return Json::Object(vec![("findings", findings)]).print();
    }
    let mut output = Output::new();
    for finding in findings {
        output.escaped_line(&format!(
            "{:INDENT$}{}",
            finding.status().name(),
            finding.headline()
        ))?;
        for line in wrap(finding.reason()) {
            output.line(&format!("{:INDENT$}  {line}", ""))?;
        }
    }
    output.flush()
}

fn wrap(text: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match lines.last_mut() {
            Some(line) if INDENT + 2 + line.len() + word.len() < COLUMNS => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

/// Prints the warnings among `findings`, which `apply` leaves to the operator, and then `changes`.
pub(crate) fn plan(findings: &[Finding], changes: &[Change]) -> Outcome {
    let mut output = Output::new();
    for finding in findings {
        let label = match finding.status() {
            Status::Warning => "Not changed by apply",
            // A mistyped or unmounted directory would otherwise tune the wrong disk unnoticed.
            Status::Note | Status::Unavailable if finding.check() == DATA_DIRECTORY => "Note",
            Status::Note if finding.check() == TUNED => "Note",
            _ => continue,
        };
        output.escaped_line(&format!("{label}: {}", finding.headline()))?;
    }
    let mut table = Table::new(&[("FILE", 0), ("CURRENT", 0), ("NEW", 0)]);
    for change in changes {
        table.row(vec![change.tunable.path(), change.from.clone(), change.to.clone()]);
    }
    if !table.is_empty() {
        table.print_lines(&mut output)?;
    }
    output.flush()
}

/// Prints what became of the changes. In text, that is those that were not made, and `summary`.
pub(crate) fn effects(effects: &[(Change, Effect)], summary: &str, json: bool) -> Outcome {
    if json {
        let changes = effects.iter().map(|(change, effect)| {
            let (result, cause) = effect.name_and_cause();
            Json::Object(vec![
                ("path", change.tunable.path().as_str().into()),
                ("from", change.from.as_str().into()),
                ("to", change.to.as_str().into()),
                ("result", result.into()),
                ("cause", cause.into()),
            ])
        });
        return Json::Object(vec![("changes", changes.collect()), ("summary", summary.into())])
            .print();
    }
    let mut output = Output::new();
    for (change, effect) in effects {
        if let (result, Some(cause)) = effect.name_and_cause() {
            output.escaped_line(&format!("{result}: {}: {cause}", change.tunable.path()))?;
        }
    }
    output.escaped_line(summary)?;
    output.flush()
}
