//! `millrace bench report`: results of earlier runs, drawn again or laid side by side.

use std::{
    fs,
    path::{Path, PathBuf},
};

use clap::{Args, ValueEnum};
use millrace_bench::{report, result::RunResult};

use crate::{
    failure::{Failure, Outcome},
    output::Output,
};

/// Render the stored results of one or more runs
#[derive(Debug, Args)]
pub(crate) struct Report {
    /// result.json of a run, or its directory; runs of the same scenario appear side by side
    #[arg(required = true, value_name = "FILE")]
    results: Vec<PathBuf>,
    /// Output format
    #[arg(long, value_enum, default_value = "html")]
    format: Format,
    /// File to write [default: standard output]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    /// A self-contained page that needs no network and no scripts
    Html,
    /// One row per target, for spreadsheets
    Csv,
    /// What the run printed: its answer and a line of figures for each target
    Summary,
    /// The answer and the main figures, for a pull request or a CI job
    Markdown,
    /// The validity and the limits as JUnit XML
    Junit,
    /// Each chart as an SVG file, in the directory of --out
    Svg,
}

impl Report {
    pub(crate) fn run(&self) -> Outcome {
        let mut runs = self.results.iter().map(|it| read(it)).collect::<Outcome<Vec<_>>>()?;
        // Version 0.1.0 stored them.
        runs.iter_mut().for_each(RunResult::hide_secrets);
        let text = match self.format {
            Format::Html => report::render_html(&runs),
            Format::Csv => report::render_csv(&runs),
            Format::Markdown => report::render_markdown(&runs),
            Format::Junit => report::render_junit(&runs),
            Format::Svg => return self.write_charts(&runs),
            Format::Summary => {
                runs.iter().for_each(|run| super::run::tell(&run.notices));
                runs.iter().map(|run| report::render_summary(run) + "\n").collect()
            }
        };
        if let Some(path) = &self.out {
            let failed = |error| Failure::line(format!("--out {}: {error}", path.display()));
            return fs::write(path, text).map_err(failed);
        }
        let mut output = Output::new();
        if self.format == Format::Html && output.is_watched() {
            return Err(Failure::line("refusing to print HTML to a terminal; pass --out FILE"));
        }
        output.bytes(text.as_bytes())?;
        output.flush()
    }

    fn write_charts(&self, runs: &[RunResult]) -> Outcome {
        let folder =
            self.out.as_ref().ok_or_else(|| Failure::line("--format svg needs --out DIR"))?;
        let write = |(name, file): (String, String)| fs::write(folder.join(name), file);
        let written = fs::create_dir_all(folder)
            .and_then(|()| report::render_charts(runs).into_iter().try_for_each(write));
        written.map_err(|error| Failure::line(format!("--out {}: {error}", folder.display())))
    }
}

/// Reads the result in this file, or in this folder.
pub(crate) fn read(path: &Path) -> Outcome<RunResult> {
    RunResult::read(path).map_err(Failure::Line)
}
