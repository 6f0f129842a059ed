//! Seed after seed of a model test, with a planted bug or without. `MILLRACE_LOG_SEEDS` sets their
//! number, `MILLRACE_LOG_SEED` the first one.

#![expect(clippy::disallowed_methods, reason = "a seed that fails is told apart from the run")]
#![allow(clippy::print_stderr, reason = "only tests run this")]

use std::{
    cell::Cell,
    panic::{AssertUnwindSafe, catch_unwind},
};

use super::{Bug, plant, remove_planted};

/// Seeds of a normal test run.
const SEEDS: u64 = 300;

/// How many seeds of random work are asked for.
pub fn seeds() -> u64 {
    std::env::var("MILLRACE_LOG_SEEDS").ok().and_then(|text| text.parse().ok()).unwrap_or(SEEDS)
}

fn first_seed() -> u64 {
    std::env::var("MILLRACE_LOG_SEED").ok().and_then(|text| text.parse().ok()).unwrap_or(0)
}

thread_local! {
    static QUIET: Cell<bool> = const { Cell::new(false) };
}

/// The first seed for which `run` fails with `bug` planted. Its panic is expected and not shown.
fn failing_seed(bug: Bug, seeds: u64, run: fn(u64)) -> Option<u64> {
    let hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if !QUIET.get() {
            hook(panic);
        }
    }));
    QUIET.set(true);
    plant(bug);
    let fails = |seed: &u64| catch_unwind(AssertUnwindSafe(|| run(*seed))).is_err();
    let failing = (0..seeds).find(fails);
    remove_planted();
    QUIET.set(false);
    failing
}

/// Of so many seeds, one at least fails for the planted bug.
pub fn assert_caught(bug: Bug, seeds: u64, run: fn(u64)) {
    let seed = failing_seed(bug, seeds, run).expect("the model test catches the planted bug");
    println!("caught by seed {seed} of {seeds}");
}

/// Runs so many seeds.
pub fn run_seeds(count: u64, run: fn(u64)) {
    let first = first_seed();
    for seed in first..first + count {
        let outcome = catch_unwind(AssertUnwindSafe(|| run(seed)));
        if let Err(panic) = outcome {
            eprintln!("seed {seed} fails; run it alone with MILLRACE_LOG_SEED={seed}");
            std::panic::resume_unwind(panic);
        }
    }
}
