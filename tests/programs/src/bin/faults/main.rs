//! Repeatedly kills a real broker under load, or cuts the power below its ext4 or XFS file system.
//! The broker must start again each time and serve every acknowledged record once, unchanged and at
//! its offset.
//!
//! Run it with `cargo run --release -p millrace-checks --bin faults`; see `tests/README.md`.

mod check;
mod clients;
mod life;
mod other_programs;
mod steps;
mod suite;
mod tally;

use std::{
    path::Path,
    process::ExitCode,
    time::{Duration, Instant, UNIX_EPOCH},
};

use check::Harm;
use clap::{Parser, ValueEnum};
use life::Plan;
use millrace_tests::{broker, install::Outcome, kernel, port::free_port, timeouts};
use suite::{Bug, Suite};
use tally::Tally;

/// Each check reads all that a data directory has, so it is given up after so many cycles.
const LIFE_CYCLES: usize = 25;
/// A life takes seconds, so only a hang reaches this limit.
const LIFE_LIMIT: Duration = Duration::from_secs(900);
/// A planted bug shows within a few cycles. That it hides in so many is not chance.
const PLANTED_CYCLES: usize = 300;

/// Kills and power cuts under load
#[derive(Parser)]
struct Arguments {
    /// The suites to run
    #[arg(value_enum, default_values_t = Suite::value_variants().to_vec())]
    suites: Vec<Suite>,
    /// Time budget in seconds, split evenly; each suite runs at least its planted bugs and a cycle
    #[arg(long, default_value_t = 600)]
    budget_s: u32,
    /// Stop each suite after this many cycles, even if time is left
    #[arg(long)]
    cycles: Option<usize>,
    /// Seed for the records, the faults and their timing [default: the current time]
    #[arg(long)]
    seed: Option<u64>,
    /// Do not append the results to tests/faults.tsv
    #[arg(long)]
    no_record: bool,
}

fn main() -> ExitCode {
    match run(&Arguments::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("faults: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &Arguments) -> Outcome<()> {
    let able = kernel::is_root() && Path::new("/dev/fuse").exists();
    if !able && arguments.suites.iter().any(|suite| suite.file_system().is_some()) {
        return Err("not run: power cuts need root and /dev/fuse; 'kill' and 'steps' do not".into());
    }
    let seed = arguments.seed.unwrap_or(UNIX_EPOCH.elapsed()?.as_secs());
    println!("seed {seed}, {}", broker::binary().display());
    let share =
        Duration::from_secs(arguments.budget_s.into()) / u32::try_from(arguments.suites.len())?;
    let (cycles, port) = (arguments.cycles.unwrap_or(usize::MAX), free_port());
    for &suite in &arguments.suites {
        let (name, started) = (suite.name(), Instant::now());
        let plan = Plan { suite, bug: None, seed, cycles, deadline: Some(started + share), port };
        for &(bug, harm) in suite.bugs() {
            catch(plan, bug, harm)?;
        }
        let (tally, outcome) = if suite == Suite::Steps { steps::run(plan) } else { lives(plan) };
        println!("{name}: {tally} in {:.0?}", started.elapsed());
        let total = (!arguments.no_record).then(|| tally.record(suite, seed));
        outcome?;
        let must_recycle = matches!(suite, Suite::FlushExt4 | Suite::FlushXfs);
        if must_recycle && tally.cycles >= PLANTED_CYCLES && tally.recycled == 0 {
            return Err(
                format!("{name}: no fault happened while a recycled segment was in use").into()
            );
        }
        if let Some(total) = total {
            println!("{name}, all runs: {}", total?);
        }
    }
    Ok(())
}

/// Fails unless the suite finds the very harm that `bug` does.
fn catch(plan: Plan, bug: Bug, harm: Harm) -> Outcome<()> {
    let name = plan.suite.name();
    let planted = Plan { bug: Some(bug), cycles: PLANTED_CYCLES, deadline: None, ..plan };
    let (mut tally, outcome) = lives(planted);
    if *tally.harmed(harm) == 0 {
        let instead = outcome.map_or_else(|error| error.to_string(), |()| tally.to_string());
        return Err(format!("{name} missed the planted bug {bug:?}: {instead}").into());
    }
    println!("{name}: planted {bug:?} caught after {} cycles", tally.cycles);
    Ok(())
}

/// One life after the other, until the cycles or the time of `plan` are used up, or one fails.
fn lives(mut plan: Plan) -> (Tally, Outcome<()>) {
    let mut total = Tally::default();
    loop {
        let one = Plan { cycles: LIFE_CYCLES.min(plan.cycles - total.cycles), ..plan };
        let lived = timeouts::within(LIFE_LIMIT, move || life::live(one));
        let (tally, outcome) = lived.unwrap_or_else(|error| (Tally::default(), Err(error)));
        total += tally;
        if let Err(error) = outcome {
            total.failed += 1;
            let (name, seed) = (plan.suite.name(), plan.seed);
            return (total, Err(format!("{name} --seed {seed}: {error}").into()));
        }
        if total.cycles == plan.cycles || plan.is_over() {
            return (total, Ok(()));
        }
        plan.seed = plan.seed.wrapping_add(1);
    }
}
