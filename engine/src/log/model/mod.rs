//! The model test: random work on several logs over the fake disk, power cuts and kills at random
//! moments, and after each restart a comparison with what must be there.
//!
//! Checked: no acknowledged record is lost, offsets are dense, the log is a prefix of what was
//! appended byte for byte, a repeated batch of an idempotent producer gets its old offset, reads
//! return whole batches of exactly these bytes. `MILLRACE_LOG_SEEDS` sets the number of seeds.

#![expect(clippy::disallowed_methods, reason = "a seed that fails is told apart from the run")]

mod compacted;
mod crash_points;
mod driver;
mod partition;

use std::{
    cell::Cell,
    panic::{AssertUnwindSafe, catch_unwind},
};

use super::tests::{damage, recycling};
use crate::planted::{Bug, plant};

/// Seeds of a normal test run.
const SEEDS: u64 = 300;

fn seeds() -> u64 {
    std::env::var("MILLRACE_LOG_SEEDS").ok().and_then(|text| text.parse().ok()).unwrap_or(SEEDS)
}

fn first_seed() -> u64 {
    std::env::var("MILLRACE_LOG_SEED").ok().and_then(|text| text.parse().ok()).unwrap_or(0)
}

thread_local! {
    static QUIET: Cell<bool> = const { Cell::new(false) };
}

/// Seeds of these for which `run` fails with `bug` planted; their panics are expected and not
/// shown.
fn failing_seeds(bug: Bug, seeds: u64, run: fn(u64)) -> u64 {
    let hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if !QUIET.get() {
            hook(panic);
        }
    }));
    QUIET.set(true);
    plant(Some(bug));
    let fails = |seed: &u64| catch_unwind(AssertUnwindSafe(|| run(*seed))).is_err();
    let failing = (0..seeds).filter(fails).count() as u64;
    plant(None);
    QUIET.set(false);
    failing
}

/// Of so many seeds, one at least fails for the planted bug.
fn assert_caught(bug: Bug, seeds: u64, run: fn(u64)) {
    let failing = failing_seeds(bug, seeds, run);
    assert!(failing > 0, "the model test misses a planted bug");
    println!("caught by {failing} of {seeds} seeds");
}

/// Runs so many seeds.
fn run_seeds(count: u64, run: fn(u64)) {
    let first = first_seed();
    for seed in first..first + count {
        let outcome = catch_unwind(AssertUnwindSafe(|| run(seed)));
        if let Err(panic) = outcome {
            eprintln!("seed {seed} fails; run it alone with MILLRACE_LOG_SEED={seed}");
            std::panic::resume_unwind(panic);
        }
    }
}

#[test]
fn nothing_acknowledged_is_lost() {
    run_seeds(seeds(), driver::run);
}

/// Seeds in which the flush of its close ended after a truncation had moved the marks.
#[test]
fn nothing_is_flushed_beyond_a_truncation() {
    [1_798_197_032, 1_798_198_962, 1_798_205_788].into_iter().for_each(driver::run);
}

/// A seed is a thousand runs here.
#[test]
fn nothing_is_lost_to_a_fault_at_any_step() {
    run_seeds(seeds().div_ceil(100), crash_points::run);
}

#[test]
fn compaction_keeps_the_last_value_of_each_key() {
    run_seeds(seeds(), compacted::run);
}

#[test]
fn acknowledging_at_write_completion_is_caught() {
    assert_caught(Bug::AcknowledgeAtWrite, 100, driver::run);
}

#[test]
fn covering_an_unreaped_write_is_caught() {
    assert_caught(Bug::CoverUnreaped, 100, driver::run);
}

#[test]
fn tombstones_that_go_too_early_are_caught() {
    assert_caught(Bug::DropTombstonesAtOnce, 100, compacted::run);
}

#[test]
fn a_swap_without_a_record_is_caught() {
    assert_caught(Bug::SwapWithoutRecord, 200, compacted::run);
}

#[test]
fn a_device_flush_for_reserved_space_is_caught() {
    assert_caught(Bug::TakeReservedForZeroed, 100, driver::run);
}

#[test]
fn crash_points_catch_an_early_acknowledgement_and_a_second_flush() {
    assert_caught(Bug::AcknowledgeAtWrite, 2, crash_points::run);
    assert_caught(Bug::FlushTwice, 2, crash_points::run);
}

#[test]
fn a_start_that_ignores_the_durable_end_is_caught() {
    let test = |_| damage::a_bad_batch_before_the_durable_end_is_kept_and_refuses_appends();
    assert_caught(Bug::IgnoreDurableEnd, 1, test);
}

#[test]
fn old_bytes_that_are_left_for_new_appends_are_caught() {
    let test = |_| damage::a_tear_at_any_byte_leaves_the_longest_whole_prefix();
    assert_caught(Bug::KeepStaleBytes, 1, test);
}

#[test]
fn old_batches_of_a_recycled_file_that_are_believed_are_caught() {
    let test = |_| recycling::no_tear_makes_an_old_batch_the_next_one();
    assert_caught(Bug::BelieveRecycledBytes, 1, test);
}
