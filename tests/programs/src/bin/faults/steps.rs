//! The suite on the fake disk: the engine's model tests, seed after seed. They stay in its own test
//! binary, the only one in which bugs can be planted.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use millrace_tests::install::Outcome;

use crate::{life::Plan, tally::Tally};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
/// The tests of partitions' logs, of the metadata log, and of imports.
const MODELS: [&str; 3] =
    ["log::tests::model::", "meta::writer::tests::crash_points::", "import::tests::"];
/// The power cuts of several shards with one journal. They choose their steps at random.
const SHARED_JOURNAL: &str = "log::tests::shared_journal::";
/// The others run in one of so many rounds: their steps differ little from seed to seed.
const ROUNDS_OF_LOGS: usize = 10;
/// Seeds of random work in one round; the first one also has a fault at each of its steps.
const ROUND_SEEDS: u64 = 100;

/// The planted bugs, then rounds until the cycles or the time of `plan` are used up.
pub(crate) fn run(plan: Plan) -> (Tally, Outcome<()>) {
    let mut tally = Tally::default();
    let outcome = rounds(plan, &mut tally);
    tally.failed = usize::from(outcome.is_err());
    (tally, outcome)
}

fn rounds(mut plan: Plan, tally: &mut Tally) -> Outcome<()> {
    let binary = build()?;
    let planted = test(
        &binary,
        0,
        &[&MODELS[..], &[SHARED_JOURNAL]].concat(),
        &["nothing_", "compaction_keeps"],
    )?;
    println!("steps: {} planted bugs caught", planted.matches("caught by").count());
    for round in 0.. {
        let models = if round % ROUNDS_OF_LOGS == 0 { &MODELS[..] } else { &MODELS[..1] };
        for model in models {
            tally.cycles += steps_met(&test(&binary, plan.seed, &[model], &["caught", "catch"])?)?;
        }
        test(&binary, plan.seed, &[SHARED_JOURNAL], &["caught"])?;
        if tally.cycles >= plan.cycles || plan.is_over() {
            break;
        }
        plan.seed += ROUND_SEEDS;
    }
    Ok(())
}

fn steps_met(said: &str) -> Outcome<usize> {
    let counts =
        said.lines().filter_map(|line| line.split_once(" steps met")?.0.rsplit(' ').next());
    match counts.map(str::parse::<usize>).sum::<Result<usize, _>>()? {
        0 => Err(format!("no step has met a fault:\n{said}").into()),
        steps => Ok(steps),
    }
}

/// As `cargo test --workspace` builds it, so that it is there already.
fn build() -> Outcome<PathBuf> {
    if let Some(path) = std::env::var_os("MILLRACE_TEST_ENGINE_UNITS") {
        return Ok(path.into());
    }
    let arguments = ["test", "--workspace", "--lib", "--no-run", "--color", "never"];
    let output = Command::new(env!("CARGO")).args(arguments).current_dir(ROOT).output()?;
    let said = String::from_utf8_lossy(&output.stderr);
    let path = said.split(['(', ')']).find(|part| part.contains("/out/millrace_engine-"));
    Ok(Path::new(ROOT).join(path.ok_or_else(|| format!("no tests of the engine:\n{said}"))?))
}

/// What the tests of `models` print, but for those with one of `skipped` in their names.
fn test(binary: &Path, seed: u64, models: &[&str], skipped: &[&str]) -> Outcome<String> {
    let mut command = Command::new(binary);
    command.args(models).args(["--show-output", "--test-threads", "1"]);
    command.args(skipped.iter().flat_map(|word| ["--skip", word]));
    command.env("MILLRACE_LOG_SEED", seed.to_string());
    let output = command.env("MILLRACE_LOG_SEEDS", ROUND_SEEDS.to_string()).output()?;
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    if output.status.success() {
        Ok(said)
    } else {
        Err(format!("steps --seed {seed}:\n{said}").into())
    }
}
