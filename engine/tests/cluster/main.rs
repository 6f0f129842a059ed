//! A deterministic simulator of whole clusters. One seed decides the disks, the network, the order
//! of tasks and the faults: kills, pauses, power cuts, wiped disks, partitions in one or both
//! directions, lost control links, corrupt frames, controlled shutdowns, reassignments,
//! DeleteRecords, removed voters and drained brokers. Consumers also read from followers, and a
//! second kind of run adds transactional clients.
//!
//! The nodes run the real control plane, shards and logs. The safety rules are checked after every
//! step, and liveness and the replicas' contents at the end. `MILLRACE_SIM_SEED` and
//! `MILLRACE_SIM_SEEDS` choose the first seed and their number, and `MILLRACE_SIM_LOG=1` prints the
//! faults and the nodes' log lines.

mod checker;
mod clients;
mod network;
mod node;
mod transactions;
mod world;

use std::ops::Range;

use millrace_engine::{
    notice::{self, Level},
    planted::{Bug, plant},
};
use world::{ALL_FAULTS, CONTROL_LINK_FAULTS, FAULTS_AND_OPERATOR, World};

fn number(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().expect("a number"))
}

fn is_verbose() -> bool {
    number("MILLRACE_SIM_LOG", 0) == 1
}

/// Prints how to replay a seed that fails or panics.
struct Replay(u64, &'static str);

impl Drop for Replay {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!(
                "replay with: MILLRACE_SIM_SEED={} MILLRACE_SIM_SEEDS=1 MILLRACE_SIM_LOG=1 \
                 cargo test --workspace --test cluster {} -- --nocapture",
                self.0, self.1
            );
        }
    }
}

/// Returns a digest of the history, or the first violation.
fn run(seed: u64, faults: &Range<usize>) -> Result<u64, String> {
    notice::set_level(if is_verbose() { Level::Info } else { Level::Fatal });
    World::new(seed).run(faults)
}

#[test]
fn nothing_committed_is_lost_and_the_cluster_recovers() {
    let first = number("MILLRACE_SIM_SEED", 0);
    for seed in first..first + number("MILLRACE_SIM_SEEDS", 30) {
        let _replay = Replay(seed, "nothing_committed");
        let faults = if seed % 2 == 0 { ALL_FAULTS } else { FAULTS_AND_OPERATOR };
        run(seed, &faults).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
    }
}

#[test]
fn a_seed_replays_exactly() {
    let [first, again, other] = [3, 3, 4].map(|seed| run(seed, &ALL_FAULTS));
    assert_eq!(first, again);
    assert_ne!(first, other);
}

/// The search starts at a seed that finds the bug today, and goes on if a change moves it.
fn assert_caught(bug: Bug, first_seed: u64, faults: &Range<usize>) {
    plant(Some(bug));
    let is_unsafe = |violation: &String| !violation.starts_with(world::LIVENESS);
    let mut seeds = first_seed..first_seed + 500;
    let caught = seeds.find_map(|seed| Some((seed, run(seed, faults).err().filter(is_unsafe)?)));
    plant(None);
    let (seed, violation) = caught.unwrap_or_else(|| panic!("{bug:?} was not caught"));
    println!("{bug:?}: seed {seed}: {violation}");
}

#[test]
fn rule_1_a_commit_without_the_followers_is_caught() {
    assert_caught(Bug::CommitWithoutFollowers, 0, &ALL_FAULTS);
}

#[test]
fn rule_2_a_leader_that_shrinks_the_isr_by_itself_is_caught() {
    assert_caught(Bug::TrustOwnProposal, 2, &ALL_FAULTS);
}

#[test]
fn rule_3_a_follower_that_stays_with_its_old_leader_is_caught() {
    assert_caught(Bug::FollowOldLeader, 51, &CONTROL_LINK_FAULTS);
}

#[test]
fn rule_4_a_restarted_leader_in_its_old_epoch_is_caught() {
    assert_caught(Bug::KeepEpochAfterRestart, 28, &ALL_FAULTS);
}

#[test]
fn rule_5_a_follower_that_does_not_truncate_is_caught() {
    assert_caught(Bug::SkipTruncation, 0, &ALL_FAULTS);
}

#[test]
fn rule_6_an_electable_replica_without_a_log_is_caught() {
    assert_caught(Bug::TrustMissingReplica, 0, &ALL_FAULTS);
}

fn run_transactions(seed: u64) -> Result<u64, String> {
    notice::set_level(if is_verbose() { Level::Info } else { Level::Fatal });
    World::new(seed).with_transactions().run(&ALL_FAULTS)
}

#[test]
fn transactions_are_atomic_isolated_and_fenced() {
    let first = number("MILLRACE_SIM_SEED", 0);
    for seed in first..first + number("MILLRACE_SIM_SEEDS", 12) {
        let _replay = Replay(seed, "transactions_are");
        run_transactions(seed).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
    }
}

/// Some seed must violate the `rule` itself, whatever else the bug breaks.
fn assert_violates(bug: Bug, rule: &str, first_seed: u64) {
    plant(Some(bug));
    let violation = |seed| run_transactions(seed).err().filter(|it| it.starts_with(rule));
    let caught = (first_seed..first_seed + 100).find_map(|seed| Some((seed, violation(seed)?)));
    plant(None);
    let (seed, violation) = caught.unwrap_or_else(|| panic!("{bug:?} was not caught"));
    println!("{bug:?}: seed {seed}: {violation}");
}

#[test]
fn a_marker_that_a_fail_over_loses_breaks_atomicity() {
    assert_violates(Bug::ForgetPreparedMarkers, "atomicity", 0);
}

#[test]
fn a_read_past_the_last_stable_offset_breaks_isolation() {
    assert_violates(Bug::ReadPastStableOffset, "isolation", 0);
}

#[test]
fn a_late_write_that_is_not_verified_breaks_isolation() {
    assert_violates(Bug::SkipVerification, "isolation", 0);
}

#[test]
fn a_new_instance_with_the_old_epoch_breaks_fencing() {
    assert_violates(Bug::KeepProducerEpoch, "fencing", 0);
}
