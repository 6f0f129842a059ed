//! A deterministic simulator of whole clusters. One seed decides the disks, the network, the order
//! of tasks and the faults: kills, pauses, power cuts, wiped disks, partitions in one or both
//! directions, lost control links, corrupt frames, controlled shutdowns, reassignments,
//! DeleteRecords, removed voters, drained brokers, flipped bits, lost files, full, hung and slow
//! disks, and stuck shards. Clients produce, consume and commit offsets, and a second kind of run
//! adds transactional clients. A third adds two mirrors that copy one topic, and a fourth a share
//! group. A fifth has tiered topics, and an object store that is slow, fails and writes late. A
//! sixth has an operator who mixes up disks and follows the recovery procedures in any order,
//! and a seventh one who mixes up buckets, their objects and clones of a node. An eighth
//! has schema registries that race on all nodes.
//!
//! The nodes run the real control plane, shards and logs. The safety rules are checked after every
//! step, and liveness and the replicas' contents at the end. `MILLRACE_SIM_SEED` and
//! `MILLRACE_SIM_SEEDS` choose the first seed and their number, and `MILLRACE_SIM_LOG=1` prints the
//! faults and the nodes' log lines.

mod checker;
mod clients;
mod load;
mod machine;
mod network;
mod node;
mod queue;
mod schemas;
mod store;
mod tiers;
mod transactions;
mod volume;
mod watchers;
mod world;

use std::{sync::Mutex, thread};

use load::compacted::COPY;
use machine::Sickness;
use millrace_engine::{
    io::fake::Random,
    notice::{self, Level},
    planted::{Bug, plant, remove_planted},
};
use store::Trouble;
use tiers::{
    HIDDEN, REPLACED,
    operator::{BucketMistake, LOST},
};
use world::{
    World,
    damage::{Files, Outage},
    faults::{AIMED_AT_REPLICATION, Fault, all_faults_and, damage, one_sick_node, tier_faults},
    operator::{LAST_COPY, Mistake, NOT_SERVED, UNASKED},
    routine::Routine,
    sickness::{FLAPPING, PAUSED, STALE, Target},
    slowness::UNREADABLE,
    tiers::{TierFault, TierRun},
};

/// A planted bug must be caught within so many seeds. Its faults are chosen so that many seeds do.
const PLANTED_SEEDS: u64 = 40;

fn number(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().expect("a number"))
}

fn is_verbose() -> bool {
    number("MILLRACE_SIM_LOG", 0) == 1
}

/// Runs the chosen seeds on all cores, and fails with each violation and the command that replays
/// it. A thread per seed lets the other seeds go on after a panic.
fn run_seeds(test: &str, default_count: u64, run: impl Fn(u64) -> Result<u64, String> + Sync) {
    let first = number("MILLRACE_SIM_SEED", 0);
    let seeds = Mutex::new(first..first + number("MILLRACE_SIM_SEEDS", default_count));
    let (next, failed) = (|| seeds.lock().expect("no panic").next(), Mutex::new(Vec::new()));
    let work = || {
        while let Some(seed) = next() {
            let outcome = thread::scope(|scope| scope.spawn(|| run(seed)).join());
            if let Err(violation) = outcome.unwrap_or_else(|_| Err("a panic".to_owned())) {
                eprintln!("seed {seed}: {violation}");
                failed.lock().expect("no panic").push(seed);
            }
        }
    };
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(work);
        }
    });
    let failed = failed.into_inner().expect("no panic");
    if let Some(seed) = failed.first() {
        panic!(
            "the seeds {failed:?} have failed; replay with: MILLRACE_SIM_SEED={seed} \
             MILLRACE_SIM_SEEDS=1 MILLRACE_SIM_LOG=1 cargo test --workspace --test cluster {test} \
             -- --nocapture"
        );
    }
}

/// Returns a digest of the history, or the first violation.
fn run_world(world: World, faults: &[Fault]) -> Result<u64, String> {
    notice::set_level(if is_verbose() { Level::Info } else { Level::Fatal });
    world.run(faults)
}

fn run(seed: u64, faults: &[Fault]) -> Result<u64, String> {
    run_world(World::new(seed), faults)
}

fn run_mixed_faults(seed: u64) -> Result<u64, String> {
    let faults = all_faults_and(&match seed % 5 {
        0 => Vec::new(),
        1 => [&[Fault::NodeStateChange; 6][..], &[Fault::Slowness; 4]].concat(),
        2 => AIMED_AT_REPLICATION.to_vec(),
        3 => damage(),
        _ => one_sick_node().repeat(3),
    });
    run(seed, &faults)
}

#[test]
fn nothing_committed_is_lost_and_the_cluster_recovers() {
    run_seeds("nothing_committed", 20, run_mixed_faults);
}

#[test]
fn a_wiped_node_that_is_elected_beside_its_old_self_stays_online() {
    run_mixed_faults(1_798_982_157).unwrap_or_else(|violation| panic!("{violation}"));
}

#[test]
fn a_dead_node_that_becomes_the_last_in_sync_replica_is_not_elected_with_a_corrupt_journal() {
    run_mixed_faults(1_798_740_953).unwrap_or_else(|violation| panic!("{violation}"));
}

#[test]
fn a_log_that_has_lost_its_first_segment_commits_nothing() {
    run_mixed_faults(1_798_749_348).unwrap_or_else(|violation| panic!("{violation}"));
}

#[test]
fn routine_events_end_healthy_with_nothing_set_aside() {
    let faults = [Routine::Restart, Routine::RollingRestart, Routine::Outage].map(Fault::Routine);
    run_seeds("routine_events", 6, |seed| run(seed, &faults));
}

#[test]
fn formatted_nodes_form_one_cluster() {
    notice::set_level(if is_verbose() { Level::Info } else { Level::Fatal });
    run_seeds("formatted_nodes", 40, |seed| World::new(seed).form_formatted());
}

#[test]
fn a_seed_replays_exactly() {
    let [first, again, other] = [3, 3, 4].map(|seed| run(seed, &all_faults_and(&[])));
    assert_eq!(first, again);
    assert_ne!(first, other);
}

/// Some seed must end with a violation that `counts`, and must pass without the bug.
fn assert_found(bug: Bug, run: impl Fn(u64) -> Result<u64, String>, counts: impl Fn(&str) -> bool) {
    plant(bug);
    let caught = (0..PLANTED_SEEDS).find(|seed| {
        let violation = run(*seed).err();
        println!("{bug:?}: seed {seed}: {violation:?}");
        violation.is_some_and(|it| counts(&it))
    });
    remove_planted();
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

#[test]
fn rule_6_an_electable_replica_with_a_damaged_journal_is_caught() {
    assert_caught(Bug::TrustDamagedJournal, &[Fault::Damage(Files::Journals, Outage::AllNodes)]);
}

/// Some seed with this one sick node must end with the `violation`.
fn assert_harms(bug: Bug, fault: (Sickness, Target), settings: &[&str], violation: &str) {
    let faults = [Fault::OneSickNode(fault.0, fault.1)];
    let run = |seed| run_world(World::with_settings(seed, settings), &faults);
    assert_found(bug, run, |it| it.starts_with(violation));
}

#[test]
fn a_controller_that_keeps_the_quorum_on_a_hung_disk_pauses_writes() {
    let fault = (Sickness::HungDisk, Target::QuorumLeader);
    assert_harms(Bug::KeepQuorumWhenSick, fault, &["min.insync.replicas=2"], PAUSED);
}

#[test]
fn a_full_node_that_is_judged_by_its_heartbeats_serves_stale_metadata() {
    let fault = (Sickness::OverrunDisk, Target::QuorumFollower);
    assert_harms(Bug::TrustHeartbeats, fault, &["min.insync.replicas=2"], STALE);
}

#[test]
fn a_stuck_shard_that_is_not_detected_pauses_writes() {
    let fault = (Sickness::StuckShard, Target::QuorumFollower);
    assert_harms(Bug::IgnoreStuckShard, fault, &["min.insync.replicas=2"], PAUSED);
}

#[test]
fn a_stalled_follower_that_is_readmitted_makes_the_isr_flap() {
    let fault = (Sickness::HungDisk, Target::QuorumFollower);
    let settings = ["min.insync.replicas=3", "replica.lag.time.max.ms=1000"];
    assert_harms(Bug::ReadmitStalledFollower, fault, &settings, FLAPPING);
}

/// With a short `replica.lag.time.max.ms`, the operator has asked for slow followers to be dropped.
fn run_slowly(seed: u64, fault: Fault) -> Result<u64, String> {
    let limits = ["replica.lag.time.max.ms=30000", "millrace.replica.blocking.max.ms=2500"];
    run_world(World::with_settings(seed, &limits), &[fault])
}

#[test]
fn slow_disks_on_all_nodes_stop_neither_clients_nor_elections() {
    let fault = |seed| if seed % 2 == 0 { Fault::SlowCluster } else { Fault::SlowElection };
    run_seeds("slow_disks", 4, |seed| run_slowly(seed, fault(seed)));
}

#[test]
fn one_slow_node_keeps_its_unreplicated_partition() {
    run_seeds("one_slow_node", 2, |seed| run_slowly(seed, Fault::SlowNode));
}

#[test]
fn a_disk_that_is_slower_than_its_peers_leaves_the_isrs_stays_out_and_returns() {
    run_seeds("slower_than", 4, |seed| run_slowly(seed, Fault::SlowerThanPeers));
}

#[test]
fn nodes_that_give_up_although_all_are_slow_stop_reads() {
    let run = |seed| run_slowly(seed, Fault::SlowCluster);
    assert_found(Bug::WithdrawWheneverSlow, run, |it| it.starts_with(UNREADABLE));
}

fn run_operator(seed: u64, mistakes: &[Mistake]) -> Result<u64, String> {
    notice::set_level(if is_verbose() { Level::Info } else { Level::Fatal });
    World::with_operator(seed).run_operator(mistakes)
}

fn run_two_mistakes(seed: u64) -> Result<u64, String> {
    let first = Mistake::ALL[usize::try_from(seed).expect("64 bits") % Mistake::ALL.len()];
    run_operator(seed, &[first, Random::new(seed).pick(&Mistake::ALL)])
}

#[test]
fn an_erring_operator_never_makes_the_brokers_remove_a_last_copy() {
    run_seeds("an_erring_operator", 12, run_two_mistakes);
}

#[test]
fn one_wrong_clock_or_setting_loses_no_record() {
    run_seeds("one_wrong_clock", 2, |seed| {
        run_operator(seed, &[Mistake::WrongClock, Mistake::WrongSettings])
    });
}

#[test]
fn a_restored_voter_that_votes_twice_in_a_term_loses_no_record() {
    for seed in [1029, 2618, 2724] {
        run_two_mistakes(seed).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
    }
}

#[test]
fn nodes_that_had_diverged_accept_each_other_after_both_have_followed_a_recovery() {
    run_two_mistakes(20_263_574).unwrap_or_else(|violation| panic!("{violation}"));
}

#[test]
fn a_node_refuses_a_snapshot_that_contradicts_its_committed_metadata() {
    run_two_mistakes(1_798_602_987).unwrap_or_else(|violation| panic!("{violation}"));
}

#[test]
fn a_disk_that_has_replaced_a_lost_one_is_recognized_when_it_comes_back() {
    run_two_mistakes(20_261_463).unwrap_or_else(|violation| panic!("{violation}"));
}

#[test]
fn a_clone_of_a_node_that_has_started_equally_often_is_not_elected() {
    run_two_mistakes(1_798_642_103).unwrap_or_else(|violation| panic!("{violation}"));
}

#[test]
fn a_restored_voter_is_sent_no_gap_after_the_leader_has_purged_its_log() {
    run_two_mistakes(1_798_672_728).unwrap_or_else(|violation| panic!("{violation}"));
}

#[test]
fn a_voter_that_has_given_up_its_diverged_metadata_is_accepted_after_a_restart() {
    run_two_mistakes(1_798_684_220).unwrap_or_else(|violation| panic!("{violation}"));
}

#[test]
fn metadata_that_diverges_before_any_node_has_joined_can_be_recovered() {
    run_two_mistakes(1_798_714_781).unwrap_or_else(|violation| panic!("{violation}"));
}

#[test]
fn a_follower_that_compacts_past_its_truncation_point_rejoins() {
    run_two_mistakes(1_798_706_263).unwrap_or_else(|violation| panic!("{violation}"));
}

#[test]
fn a_reassignment_can_be_repeated_after_a_change_of_controller() {
    run_two_mistakes(1_798_707_800).unwrap_or_else(|violation| panic!("{violation}"));
}

#[test]
fn a_torn_batch_on_a_replica_that_never_acknowledged_it_is_no_last_copy() {
    run_two_mistakes(1_798_662_380).unwrap_or_else(|violation| panic!("{violation}"));
}

#[test]
fn each_bug_that_turns_an_operators_mistake_into_a_loss_is_caught() {
    let bugs = [
        (Bug::ElectWithoutComparingLogs, Mistake::KeepFollowersLog, NOT_SERVED),
        (Bug::ElectWhenAllAreEmpty, Mistake::UnmountedReplicas, UNASKED),
        (Bug::TruncateWithoutProof, Mistake::HastyElection, LAST_COPY),
        (Bug::ExpireByOwnView, Mistake::WrongClock, LAST_COPY),
        (Bug::ExpireByOwnView, Mistake::WrongSettings, LAST_COPY),
    ];
    for (bug, mistake, violation) in bugs {
        assert_found(bug, |seed| run_operator(seed, &[mistake]), |it| it.starts_with(violation));
    }
}

fn run_transactions(seed: u64, faults: &[Fault]) -> Result<u64, String> {
    run_world(World::new(seed).with_transactions(), faults)
}

#[test]
fn transactions_are_atomic_isolated_and_fenced() {
    let faults = all_faults_and(&[Fault::InterruptedCommit; 2]);
    run_seeds("transactions_are", 6, |seed| run_transactions(seed, &faults));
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

fn run_mirrors(seed: u64, faults: &[Fault]) -> Result<u64, String> {
    run_world(World::new(seed).with_mirrors(), faults)
}

#[test]
fn racing_mirrors_give_each_offset_one_record() {
    run_seeds("racing_mirrors", 4, |seed| run_mirrors(seed, &all_faults_and(&[])));
}

#[test]
fn a_bug_against_each_mirror_rule_is_caught() {
    let bugs = [
        (Bug::ProduceToMirror, "mirror rule 1"),
        (Bug::CopyAfterSeal, "mirror rule 1"),
        (Bug::CopyAtAnyOffset, "mirror rule 2"),
        (Bug::AcknowledgeUncommittedCopy, "is committed, but"),
        (Bug::KeepSourceEpoch, "mirror rule 3"),
        (Bug::ShareProducerIds, "mirror rule 5"),
        (Bug::OpenWithTransaction, "mirror rule 6"),
    ];
    for (bug, violation) in bugs {
        assert_found(bug, |seed| run_mirrors(seed, &[Fault::Heal]), |it| it.contains(violation));
    }
}

/// Disks stay healthy, so that a fetch that does not return is asleep and not reading.
fn run_watchers(seed: u64) -> Result<u64, String> {
    let others = [Fault::Crash, Fault::Isolation, Fault::AdminRequest, Fault::ControlledShutdown];
    let faults =
        [&AIMED_AT_REPLICATION[..], &others, &[Fault::CorruptFrame; 3], &[Fault::Heal]].concat();
    let watchers = watchers::Watchers::default();
    let digest = run_world(World::new(seed).with_watchers(watchers.clone()), &faults)?;
    watchers.have_worked().then_some(digest).ok_or_else(|| "no watch was checked".to_owned())
}

#[test]
fn watched_fetches_match_plain_ones_and_lose_no_wake_up() {
    run_seeds("watched_fetches", 6, run_watchers);
}

#[test]
fn a_watch_that_misses_a_change_is_caught() {
    let bugs = [
        (Bug::MarkWithoutWaking, watchers::NOT_WOKEN),
        (Bug::SkipWatchRenewal, watchers::OUTDATED),
    ];
    for (bug, violation) in bugs {
        assert_found(bug, run_watchers, |it| it.starts_with(violation));
    }
}

fn run_queue(seed: u64, faults: &[Fault]) -> Result<u64, String> {
    run_world(World::with_queue(seed), faults)
}

#[test]
fn a_share_group_finishes_every_record_and_none_returns() {
    let aimed = [Fault::InterruptedAcknowledgement, Fault::DeposedLeader].repeat(3);
    run_seeds("a_share_group", 4, |seed| run_queue(seed, &all_faults_and(&aimed)));
}

#[test]
fn a_share_response_before_the_save_brings_records_back() {
    let run = |seed| run_queue(seed, &[Fault::InterruptedAcknowledgement]);
    assert_found(Bug::AcknowledgeBeforeSave, run, |it| it.starts_with(queue::RETURNED));
}

#[test]
fn a_share_token_that_is_ignored_brings_records_back() {
    let run = |seed| run_queue(seed, &[Fault::DeposedLeader]);
    assert_found(Bug::IgnoreShareToken, run, |it| it.starts_with(queue::RETURNED));
}

fn run_registries(seed: u64, faults: &[Fault]) -> Result<u64, String> {
    run_world(World::new(seed).with_registries(), faults)
}

#[test]
fn racing_registries_give_an_id_one_schema_and_lose_none() {
    let faults = all_faults_and(&[Fault::IsolatedSchemaLeader; 3]);
    run_seeds("racing_registries", 4, |seed| run_registries(seed, &faults));
}

#[test]
fn a_bug_against_each_registry_rule_is_caught() {
    let bugs = [
        (Bug::AppendSchemaAtAnyOffset, Fault::Heal, schemas::REUSED),
        (Bug::TrustSchemaLeader, Fault::IsolatedSchemaLeader, schemas::UNKNOWN),
    ];
    for (bug, fault, violation) in bugs {
        assert_found(bug, |seed| run_registries(seed, &[fault]), |it| it.starts_with(violation));
    }
}

const UNCLEAN_ELECTION: Fault = Fault::Tier(TierFault::UncleanElection);

#[test]
fn tiered_topics_keep_their_history_and_leave_no_orphan() {
    run_seeds("tiered_topics", 3, |seed| {
        let (run, extra) = match seed % 4 {
            0 => (TierRun::Clean, Vec::new()),
            1 => (TierRun::Lossy, vec![UNCLEAN_ELECTION; 8]),
            2 => (TierRun::Restored, vec![Fault::Tier(TierFault::NewLeader); 4]),
            _ => (TierRun::Clean, [&AIMED_AT_REPLICATION[..], &damage()[..8]].concat()),
        };
        let world = World::with_tiers(seed, run);
        let world = if seed % 3 == 2 { world } else { world.with_transactions() };
        run_world(world, &all_faults_and(&[tier_faults(), extra].concat()))
    });
}

/// Only forms the cluster and repeats one fault for a few seconds. It skips the recovery.
fn run_briefly(mut world: World, fault: TierFault) -> Result<u64, String> {
    notice::set_level(if is_verbose() { Level::Info } else { Level::Fatal });
    let faulty_ms = if matches!(fault, TierFault::StaleUploader) { 9_000 } else { 1_500 };
    world.suffer(&[Fault::Tier(fault)], faulty_ms).map(|()| 0)
}

/// Some seed with this one fault must have one of the `violations`.
fn assert_breaks_tier(bug: Bug, violations: &[&str], fault: TierFault) {
    let is_lossy = matches!(fault, TierFault::UncleanElection);
    let kind = if is_lossy { TierRun::Lossy } else { TierRun::Clean };
    let run = |seed| run_briefly(World::with_tiers(seed, kind), fault);
    assert_found(bug, run, |it| violations.iter().any(|violation| it.contains(violation)));
}

const STORE_ERRORS: TierFault = TierFault::Store(Trouble::Errors);
const STORE_OUTAGE: TierFault = TierFault::Store(Trouble::Outage);

#[test]
fn tier_rule_1_an_upload_of_unstable_records_is_caught() {
    let run = |seed| {
        let world = World::with_tiers(seed, TierRun::Clean).with_transactions();
        run_briefly(world, TierFault::DeleteRecords)
    };
    let counts = |it: &str| it.contains("tier rule 1") || it.contains("isolation");
    assert_found(Bug::UploadUnstableRecords, run, counts);
}

#[test]
fn tier_rule_2_a_manifest_write_without_a_condition_is_caught() {
    assert_breaks_tier(Bug::OverwriteManifest, &["tier rule 2"], STORE_ERRORS);
}

#[test]
fn tier_rule_3_a_claim_without_a_new_term_is_caught() {
    assert_breaks_tier(Bug::KeepTerm, &["tier rule 3"], STORE_ERRORS);
}

#[test]
fn tier_rule_4_a_deletion_before_the_upload_is_caught() {
    assert_breaks_tier(Bug::DeleteBeforeUpload, &["tier rule 4", HIDDEN], STORE_OUTAGE);
}

#[test]
fn tier_rule_4_a_sweep_of_a_later_term_is_caught() {
    assert_breaks_tier(Bug::SweepLaterTerms, &["tier rule 4"], TierFault::StaleUploader);
}

#[test]
fn tier_rule_5_an_unclean_leader_that_ignores_the_bucket_is_caught() {
    let fault = TierFault::UncleanElection;
    assert_breaks_tier(Bug::IgnoreBucketAfterUncleanElection, &[REPLACED, HIDDEN], fault);
}

#[test]
fn tier_rule_6_a_reset_while_the_manifest_is_unknown_is_caught() {
    assert_breaks_tier(Bug::ResetWhileUnknown, &[HIDDEN], TierFault::CrashInOutage);
}

#[test]
fn a_tier_backup_that_compaction_has_overtaken_is_caught() {
    assert_breaks_tier(Bug::UploadAfterCompaction, &[COPY], TierFault::LongOutage);
}

fn run_bucket_mistake(seed: u64, mistake: BucketMistake) -> Result<u64, String> {
    notice::set_level(if is_verbose() { Level::Info } else { Level::Fatal });
    tiers::operator::run(seed, mistake)
}

#[test]
fn an_operators_mistakes_with_a_bucket_lose_no_record() {
    run_seeds("mistakes_with_a_bucket", 10, |seed| {
        let all = BucketMistake::ALL;
        run_bucket_mistake(seed, all[usize::try_from(seed).expect("64 bits") % all.len()])
    });
}

#[test]
fn each_bug_that_turns_a_mistake_with_a_bucket_into_a_loss_is_caught() {
    let bugs = [
        (Bug::TrustOlderManifest, BucketMistake::OlderManifest),
        (Bug::TrustCopiedDisk, BucketMistake::Clone),
        (Bug::ServeUncheckedLog, BucketMistake::LostDirectory),
        (Bug::AdoptStartBeyondBucket, BucketMistake::LateTiering),
    ];
    for (bug, mistake) in bugs {
        assert_found(bug, |seed| run_bucket_mistake(seed, mistake), |it| it.starts_with(LOST));
    }
}
