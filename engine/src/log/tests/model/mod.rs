//! The model test: random work on several logs over the fake disk, power cuts and kills at random
//! moments, and after each restart a comparison with what must be there.
//!
//! Checked: no acknowledged record is lost, offsets are dense, the log is a prefix of what was
//! appended byte for byte, a repeated batch of an idempotent producer gets its old offset, reads
//! return whole batches of exactly these bytes. `MILLRACE_LOG_SEEDS` sets the number of seeds.

mod bursts;
mod compacted;
mod crash_points;
mod driver;
mod partition;

use super::{damage, recycling};
use crate::planted::{
    Bug,
    seeds::{assert_caught, run_seeds, seeds},
};

#[test]
fn nothing_acknowledged_is_lost() {
    run_seeds(seeds(), driver::run);
}

#[test]
fn nothing_acknowledged_is_lost_or_read_wrongly_with_a_record_cache() {
    run_seeds(seeds().div_ceil(2), |seed| {
        driver::CACHE_BYTES
            .set(Some([0, 100_000, 64 << 20][usize::try_from(seed % 3).expect("small")]));
        driver::run(seed);
        compacted::run(seed);
    });
    driver::CACHE_BYTES.set(None);
}

/// Seeds in which the flush of its close ended after a truncation had moved the marks.
#[test]
fn nothing_is_flushed_beyond_a_truncation() {
    [1_798_197_032, 1_798_198_962, 1_798_205_788].into_iter().for_each(driver::run);
}

/// A seed in which a close waited for a seal that nothing had started.
#[test]
fn a_close_ends_after_a_roll_that_found_no_space() {
    driver::run(312);
}

#[test]
fn nothing_waits_for_ever() {
    run_seeds(seeds(), bursts::run);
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
fn emptying_a_journal_before_the_flush_is_caught() {
    assert_caught(Bug::EmptyJournalBeforeFlush, 100, driver::run);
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
