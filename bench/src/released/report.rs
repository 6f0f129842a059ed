//! Reports and comparisons of released results.

use super::result::RunResult;
use crate::{compare::Comparison, report, result::RunFigures};

fn figures(runs: &[RunResult]) -> Vec<RunFigures> {
    runs.iter().map(RunResult::figures).collect()
}

/// As [`report::render_html`].
pub fn html(runs: &[RunResult]) -> String {
    report::render_html(&figures(runs))
}

/// As [`report::render_csv`].
pub fn csv(runs: &[RunResult]) -> String {
    report::render_csv(&figures(runs))
}

/// As [`report::render_summary`].
pub fn summary(run: &RunResult) -> String {
    report::render_summary(&run.figures())
}

impl Comparison {
    /// As [`Comparison::between`].
    ///
    /// # Errors
    /// Why the two cannot be compared, in one line.
    pub fn of(earlier: &RunResult, later: &RunResult, threshold: f64) -> Result<Self, String> {
        Self::between(&earlier.figures(), &later.figures(), threshold)
    }
}
