//! The suite on the fake disk: the engine's model tests, seed after seed. They stay in its own test
//! binary, the only one in which bugs can be planted.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use millrace_tests::install::Outcome;

use crate::{life::Plan, tally::Tally};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
/// The tests of partitions' logs, of the metadata log, and of imports.
const MODELS: [&str; 3] =
    ["log::model::", "meta::writer::tests::crash_points::", "import::tests::"];
/// Seeds of random work in one round; the first one also has a fault at each of its steps.
const ROUND_SEEDS: u64 = 100;

/// The planted bugs, then rounds until the cycles or the time of `plan` are used up.
pub fn run(plan: Plan) -> (Tally, Outcome<()>) {
    let mut tally = Tally::default();
    let outcome = rounds(plan, &mut tally);
    tally.failed = usize::from(outcome.is_err());
    (tally, outcome)
}

fn rounds(mut plan: Plan, tally: &mut Tally) -> Outcome<()> {
    let binary = build()?;
    let planted = test(&binary, 0, &["--skip", "nothing_", "--skip", "compaction_keeps"])?;
    println!("steps: {} planted bugs caught", planted.matches("caught by").count());
    loop {
        let said = test(&binary, plan.seed, &["--skip", "caught", "--skip", "catch"])?;
        let counts =
            said.lines().filter_map(|line| line.split_once(" steps met")?.0.rsplit(' ').next());
        let steps = counts.map(str::parse::<usize>).sum::<Result<usize, _>>()?;
        if steps == 0 {
            return Err(format!("no step has met a fault:\n{said}").into());
        }
        tally.cycles += steps;
        if tally.cycles >= plan.cycles || plan.is_over() {
            return Ok(());
        }
        plan.seed += ROUND_SEEDS;
    }
}

/// As `cargo test --workspace` builds it, so that it is there already.
fn build() -> Outcome<PathBuf> {
    let arguments = ["test", "--workspace", "--lib", "--no-run", "--color", "never"];
    let output = Command::new(env!("CARGO")).args(arguments).current_dir(ROOT).output()?;
    let said = String::from_utf8_lossy(&output.stderr);
    let path = said.split(['(', ')']).find(|part| part.contains("/deps/millrace_engine-"));
    Ok(Path::new(ROOT).join(path.ok_or_else(|| format!("no tests of the engine:\n{said}"))?))
}

/// What the model tests print that `filter` leaves.
fn test(binary: &Path, seed: u64, filter: &[&str]) -> Outcome<String> {
    let mut command = Command::new(binary);
    command.args(MODELS).args(["--show-output", "--test-threads", "1"]).args(filter);
    command.env("MILLRACE_LOG_SEED", seed.to_string());
    let output = command.env("MILLRACE_LOG_SEEDS", ROUND_SEEDS.to_string()).output()?;
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    if output.status.success() {
        Ok(said)
    } else {
        Err(format!("steps --seed {seed}:\n{said}").into())
    }
}
