//! `millrace bench compare`: a gate for a build.

use std::path::{Path, PathBuf};

use clap::Args;
use millrace_bench::{compare::Comparison, result::RunResult};
use millrace_engine::text::escape_controls;

use crate::{
    failure::{Failure, Outcome},
    output::Output,
};

/// Exit code where the two runs say nothing about each other.
const NOT_COMPARABLE: u8 = 2;

/// Compare two runs of a scenario, and fail if the later run regressed
///
/// Exit code 0 means no regression, 1 means a regression, and 2 means that the runs cannot be
/// compared, for example because their guarantees differ.
///
/// A change counts only if it exceeds both the threshold and the variation between repetitions.
/// Measuring that variation needs at least 3 repetitions in each run.
#[derive(Debug, Args)]
pub(crate) struct Compare {
    /// result.json of the earlier run, or its directory
    #[arg(value_name = "EARLIER")]
    earlier: PathBuf,
    /// result.json of the later run, or its directory
    #[arg(value_name = "LATER")]
    later: PathBuf,
    /// Largest change to tolerate, in percent
    #[arg(long, default_value_t = 10.0, value_name = "PERCENT")]
    threshold: f64,
}

impl Compare {
    pub(crate) fn run(&self) -> Outcome {
        let comparison = self.compare().map_err(|reason| {
            let reason = escape_controls(&reason);
            Failure::Coded(format!("cannot compare the runs: {reason}"), NOT_COMPARABLE)
        })?;
        let mut output = Output::new();
        output.bytes(comparison.to_string().as_bytes())?;
        output.flush()?;
        if comparison.has_unequal_guarantees() {
            let reason = "cannot compare the runs: their guarantees differ; give both the same \
                          --acks, --durability and --replication-factor";
            return Err(Failure::Coded(reason.to_owned(), NOT_COMPARABLE));
        }
        let worse: Vec<String> = comparison
            .worse()
            .map(|it| format!("{} {} {}", escape_controls(&it.target), it.figure, it.percent()))
            .collect();
        if worse.is_empty() {
            return Ok(());
        }
        Err(Failure::line(format!("the later run regressed: {}", worse.join(", "))))
    }

    fn compare(&self) -> Result<Comparison, String> {
        if !(self.threshold >= 0.0 && self.threshold.is_finite()) {
            return Err("--threshold must be a percentage of 0 or more".to_owned());
        }
        let read = |path: &Path| {
            let mut result = RunResult::read(path)?;
            result.hide_secrets();
            Ok::<_, String>(result)
        };
        Comparison::between(&read(&self.earlier)?, &read(&self.later)?, self.threshold / 100.0)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use millrace_bench::result::{RunResult, TargetResult};

    use super::*;

    /// The exit code of comparing a run of 1,000 records/s with `later`, where it is not 0.
    fn code(name: &str, later: &str) -> Option<u8> {
        let folder = std::env::temp_dir().join(format!("{name}-{}", std::process::id()));
        fs::create_dir_all(&folder).expect("a folder for the test");
        fs::write(folder.join("result.json"), run(1_000.0).to_json()).expect("a file in it");
        fs::write(folder.join("later.json"), later).expect("another one");
        let command =
            Compare { earlier: folder.clone(), later: folder.join("later.json"), threshold: 10.0 };
        let outcome = command.run();
        fs::remove_dir_all(&folder).expect("it is ours");
        match outcome {
            Ok(()) => None,
            Err(Failure::Line(_) | Failure::Incomplete(_)) => Some(1),
            Err(Failure::Coded(_, code)) => Some(code),
            Err(Failure::ReaderGone) => panic!("nobody reads here"),
        }
    }

    fn run(throughput_records_per_s: f64) -> RunResult {
        let target = TargetResult { valid: true, throughput_records_per_s, ..Default::default() };
        RunResult { valid: true, targets: vec![target], ..RunResult::default() }
    }

    #[test]
    fn a_build_learns_by_the_exit_code_what_became_of_it() {
        assert_eq!(code("same", &run(950.0).to_json()), None);
        assert_eq!(code("worse", &run(850.0).to_json()), Some(1));
        assert_eq!(code("incomparable", &RunResult::default().to_json()), Some(2));
        assert_eq!(code("unreadable", "{"), Some(2));
    }
}
