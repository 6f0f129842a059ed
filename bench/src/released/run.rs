//! Runs of released scenarios.

use std::{io, path::Path};

use millrace_net::client::error::Result;

use super::{result::RunResult, scenario::Scenario};
use crate::{
    result::{Goal, Lineup},
    run::{FloorWriter, Log, Recorded, Runner, check_search, interrupted, write_files},
};

/// What a run found.
#[derive(Debug)]
pub struct Findings {
    /// The figures.
    pub result: RunResult,
    logs: Vec<Log>,
}

impl Findings {
    /// A released result cannot say that it was cut short, so it must be invalid or an error.
    fn of(recorded: Recorded) -> Result<Self> {
        if recorded.result.cut_short.is_some() && recorded.result.valid {
            return Err(interrupted());
        }
        Ok(Self { result: RunResult::of(recorded.result), logs: recorded.logs })
    }

    /// As [`Recorded::write`].
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn write(&self, out: &Path) -> io::Result<()> {
        write_files(&self.result.figures(), &self.logs, out)
    }
}

impl Runner<'_> {
    /// Runs each point of `scenario` on each target.
    ///
    /// # Errors
    /// As [`Runner::execute`].
    pub fn run(&mut self, scenario: &Scenario) -> Result<Findings> {
        self.execute(&scenario.workload()).and_then(Findings::of)
    }

    /// Searches the knee of each target.
    ///
    /// # Errors
    /// As [`Runner::search_knee`].
    pub fn knee(&mut self, scenario: &Scenario, goal: Goal) -> Result<Findings> {
        self.search_knee(&scenario.workload(), goal).and_then(Findings::of)
    }
}

/// As [`check_search`].
///
/// # Errors
/// With the flag to change.
pub fn check_knee(scenario: &Scenario, goal: Goal) -> Result<()> {
    check_search(&scenario.workload(), goal)
}

impl FloorWriter {
    /// Writes the file for `scenario` in `directory`.
    ///
    /// # Errors
    /// As [`FloorWriter::create`].
    pub fn new(directory: &Path, scenario: &Scenario) -> Result<Self> {
        Self::create(directory, &scenario.workload())
    }
}

impl Lineup {
    /// Fits the targets to the faults of `scenario`.
    ///
    /// # Errors
    /// As [`Lineup::fit_to`].
    pub fn fit_to_faults(&mut self, scenario: &Scenario) -> Result<()> {
        self.fit_to(&scenario.workload())
    }
}
