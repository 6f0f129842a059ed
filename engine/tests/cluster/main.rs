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

use millrace_engine::{
    notice::{self, Level},
    planted::{Bug, plant},
};
use world::{
    World,
    faults::{AIMED_AT_REPLICATION, Fault, all_faults_and},
};

/// A planted bug must be caught within so many seeds. Its faults are chosen so that most seeds do.
const PLANTED_SEEDS: u64 = 12;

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
fn run(seed: u64, faults: &[Fault]) -> Result<u64, String> {
    notice::set_level(if is_verbose() { Level::Info } else { Level::Fatal });
    World::new(seed).run(faults)
}

#[test]
fn nothing_committed_is_lost_and_the_cluster_recovers() {
    let first = number("MILLRACE_SIM_SEED", 0);
    for seed in first..first + number("MILLRACE_SIM_SEEDS", 45) {
        let _replay = Replay(seed, "nothing_committed");
        let faults = all_faults_and(match seed % 3 {
            0 => &[],
            1 => &[Fault::NodeStateChange; 6],
            _ => &AIMED_AT_REPLICATION,
        });
        run(seed, &faults).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
    }
}

#[test]
fn a_seed_replays_exactly() {
    let [first, again, other] = [3, 3, 4].map(|seed| run(seed, &all_faults_and(&[])));
    assert_eq!(first, again);
    assert_ne!(first, other);
}

/// Some seed must end with a violation that `counts`, and must pass without the bug.
fn assert_found(bug: Bug, run: impl Fn(u64) -> Result<u64, String>, counts: impl Fn(&str) -> bool) {
    plant(Some(bug));
    let caught = (0..PLANTED_SEEDS).find(|seed| {
        let violation = run(*seed).err();
        println!("{bug:?}: seed {seed}: {violation:?}");
        violation.is_some_and(|it| counts(&it))
    });
    plant(None);
    let seed = caught.unwrap_or_else(|| panic!("{bug:?} was not caught"));
    run(seed).unwrap_or_else(|violation| panic!("seed {seed} without the bug: {violation}"));
}

fn assert_caught(bug: Bug, faults: &[Fault]) {
    assert_found(bug, |seed| run(seed, faults), |it| !it.starts_with(world::LIVENESS));
}

#[test]
fn rule_1_a_commit_without_the_followers_is_caught() {
    assert_caught(Bug::CommitWithoutFollowers, &[Fault::Pause, Fault::Heal]);
}

#[test]
fn rule_2_a_leader_that_shrinks_the_isr_by_itself_is_caught() {
    assert_caught(Bug::TrustOwnProposal, &[Fault::CutOffLeader]);
}

#[test]
fn rule_3_a_follower_that_stays_with_its_old_leader_is_caught() {
    assert_caught(Bug::FollowOldLeader, &[Fault::DeposedLeader]);
}

#[test]
fn rule_4_a_restarted_leader_in_its_old_epoch_is_caught() {
    assert_caught(Bug::KeepEpochAfterRestart, &[Fault::LostTail]);
}

#[test]
fn rule_5_a_follower_that_does_not_truncate_is_caught() {
    assert_caught(Bug::SkipTruncation, &[Fault::CutOffLeader]);
}

#[test]
fn rule_6_an_electable_replica_without_a_log_is_caught() {
    assert_caught(Bug::TrustMissingReplica, &[Fault::WipeInOutage]);
}

fn run_transactions(seed: u64, faults: &[Fault]) -> Result<u64, String> {
    notice::set_level(if is_verbose() { Level::Info } else { Level::Fatal });
    World::new(seed).with_transactions().run(faults)
}

#[test]
fn transactions_are_atomic_isolated_and_fenced() {
    let first = number("MILLRACE_SIM_SEED", 0);
    let faults = all_faults_and(&[Fault::InterruptedCommit; 2]);
    for seed in first..first + number("MILLRACE_SIM_SEEDS", 12) {
        let _replay = Replay(seed, "transactions_are");
        run_transactions(seed, &faults)
            .unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
    }
}

/// Some seed must violate the `rule` itself, whatever else the bug breaks.
fn assert_violates(bug: Bug, rule: &str, faults: &[Fault]) {
    assert_found(bug, |seed| run_transactions(seed, faults), |it| it.starts_with(rule));
}

#[test]
fn a_marker_that_a_fail_over_loses_breaks_atomicity() {
    assert_violates(Bug::ForgetPreparedMarkers, "atomicity", &[Fault::InterruptedCommit]);
}

#[test]
fn an_outcome_that_a_fail_over_changes_breaks_atomicity() {
    assert_violates(Bug::AbortPreparedCommit, "atomicity", &[Fault::InterruptedCommit]);
}

#[test]
fn a_read_past_the_last_stable_offset_breaks_isolation() {
    assert_violates(Bug::ReadPastStableOffset, "isolation", &[Fault::Heal]);
}

#[test]
fn a_late_write_that_is_not_verified_breaks_isolation() {
    assert_violates(Bug::SkipVerification, "isolation", &[Fault::Heal]);
}

#[test]
fn a_new_instance_with_the_old_epoch_breaks_fencing() {
    assert_violates(Bug::KeepProducerEpoch, "fencing", &[Fault::Heal]);
}
