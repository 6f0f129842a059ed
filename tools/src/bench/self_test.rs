//! `millrace bench self-test`.

use clap::{Args, value_parser};
use millrace_bench::{
    run::self_test::{self, Check},
    scenario::Driver,
    target::Target,
};

use super::{
    INVALID_RUN,
    run::{launcher, show},
};
use crate::{
    failure::{Failure, Outcome},
    output::Output,
};

/// Check the benchmark against a server with known delays, and measure driver overhead
///
/// Run this on an idle host. Exit code 3 means that a check failed.
#[derive(Debug, Args)]
pub(crate) struct SelfTest {
    /// Comma-separated drivers to measure against a null sink
    #[arg(long, value_enum, value_delimiter = ',', default_value = "native")]
    drivers: Vec<Driver>,
    /// Number of 3 s runs per driver and record size
    #[arg(long, value_name = "N", default_value_t = 5)]
    #[arg(value_parser = value_parser!(u32).range(1..1000))]
    repetitions: u32,
}

impl SelfTest {
    /// Prints each check as it is done.
    pub(crate) fn run(&self) -> Outcome {
        let mut missed = print(&self_test::virtual_time())?;
        missed += print(&self_test::wall_time()?)?;
        missed += print(&self_test::overhead()?)?;
        show("measuring drivers; a driver is built on first use, which takes a few minutes");
        let folder = std::env::temp_dir().join(format!("millrace-sink-{}", std::process::id()));
        let sink = Target::sink(&launcher(folder)?)?;
        let costs = self_test::cost(&sink, &self.drivers, self.repetitions);
        show("");
        match missed + print(&costs?)? {
            0 => Ok(()),
            missed => Err(Failure::Coded(
                format!("failed checks: {missed}; make sure that this host is idle and try again"),
                INVALID_RUN,
            )),
        }
    }
}

/// Returns how many do not hold.
fn print(checks: &[Check]) -> Outcome<usize> {
    let mut output = Output::new();
    checks.iter().try_for_each(|check| output.line(&check.to_string()))?;
    output.flush()?;
    Ok(checks.iter().filter(|check| check.holds == Some(false)).count())
}
