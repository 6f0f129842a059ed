//! No group skips records or stalls after a move without a warning.

use std::time::Duration;

use millrace_net::client::group::Committed;

use super::{
    groups::work,
    sides::{Side, Sides, TOPIC, assert_has},
    vendor::{Rules, Vendor},
};

const EARLIEST: &str = "share.auto.offset.reset=earliest";

fn configure(side: &Side, group: &str, setting: &str) {
    side.tool(&format!("configs alter --group {group} --add-config {setting}"), "");
}

fn start_at(side: &Side, group: &str, offset: i64) {
    let starts = [((TOPIC.into(), 0), Committed::at(offset))].into();
    assert_eq!(side.admin().alter_share_offsets(group, &starts), Ok([].into()));
}

/// Runs `test` with Millrace as the source, and with one that looks like Kafka.
fn with_both_sources(test: fn(&Sides)) {
    test(&Sides::start().0);
    test(&Vendor::start(Rules::default()).0);
}

#[test]
fn a_group_that_has_only_settings_gets_its_jobs_there_and_back() {
    with_both_sources(|sides| {
        configure(&sides.old, "standby", EARLIEST);
        sides.done("run --exit-at-end");
        assert_has(&sides.new.tool("configs describe --group standby", ""), &[EARLIEST]);
        configure(&sides.old, "idle", EARLIEST);
        assert!(!sides.done("cut-over --yes").contains("never had a member"));
        let (worker, jobs) = work(&sides.new, ("idle", TOPIC), 3);
        assert_eq!(jobs, ["a", "b", "c"]);
        worker.close().expect("it leaves");
        configure(&sides.new, "late", EARLIEST);
        sides.done("back --yes");
        assert_eq!(work(&sides.old, ("late", TOPIC), 3).1, ["a", "b", "c"]);
    });
}

#[test]
fn check_says_if_the_source_cannot_list_group_settings() {
    let (sides, _vendor, _target) = Vendor::start(Rules { is_old: true, ..Rules::default() });
    assert_has(&sides.done("check"), &["never had a member are not copied"]);
}

#[test]
fn the_cut_over_lowers_a_stopped_share_group_that_is_ahead() {
    for command in ["cut-over --yes", "cut-over --force --yes"] {
        let (sides, _brokers) = Sides::start();
        sides.done("run --exit-at-end");
        start_at(&sides.old, "workers", 1);
        start_at(&sides.new, "workers", 3);
        // A worker that only restarts on the target must not be rewound by a running mirror.
        sides.done("run --exit-at-end");
        let line = "lowers its start offset from 3 to the source's, 1";
        assert_has(&sides.done("check"), &[line]);
        assert_has(&sides.done(command), &[line]);
        assert_eq!(work(&sides.new, ("workers", TOPIC), 2).1, ["b", "c"], "{command}");
    }
}

#[test]
fn groups_that_stay_ahead_are_named_with_a_count_and_a_remedy_before_the_fence() {
    let (sides, _brokers) = Sides::start();
    sides.done("run --exit-at-end");
    sides.old.commit("billing", 1);
    sides.new.commit("billing", 2);
    configure(&sides.old, "idle", EARLIEST);
    start_at(&sides.new, "idle", 3);
    start_at(&sides.old, "workers", 0);
    start_at(&sides.new, "workers", 2);
    let (mut member, _) = work(&sides.new, ("workers", TOPIC), 1);
    let expected = [
        ("group billing,", ["up to 1 record would be skipped", "reset-offsets --to-offset 1"]),
        ("group idle,", ["up to 3 records would be skipped", "reset-offsets --to-earliest"]),
        ("group workers,", ["records would be skipped", "stop its members"]),
    ];
    for command in ["check", "cut-over --yes"] {
        let mut process = sides.spawn(command);
        // The member sends its heartbeats only while it polls.
        while process.is_running() {
            member.poll(Duration::from_millis(50)).expect("a broker");
        }
        assert!(process.wait().success(), "{command}");
        let said = process.log();
        let before_fence = said.split("step 2 of").next().expect("a first part");
        for (group, parts) in expected {
            let mut lines = before_fence.lines().filter(|it| it.contains(group));
            assert!(lines.any(|line| parts.iter().all(|it| line.contains(it))), "{group} {said}");
        }
    }
    assert_eq!(sides.new.offset("billing"), Some(2));
}

#[test]
fn a_dead_letter_topic_that_stays_behind_is_named() {
    with_both_sources(|sides| {
        sides.old.create("dlq.orders", 1, &[("errors.deadletterqueue.group.enable", "true")]);
        configure(&sides.old, "workers", "errors.deadletterqueue.topic.name=dlq.orders");
        start_at(&sides.old, "workers", 1);
        let line = "dead-letter topic dlq.orders of group workers does not move";
        assert!(!sides.done("check").contains(line));
        assert_has(&sides.done("check --topic orders"), &[line]);
        assert_has(&sides.done("cut-over --yes --topic orders"), &[line]);
        assert!(!sides.done("cut-over --yes --topic dlq.orders").contains(line));
        assert_has(&sides.done("back --yes --topic orders"), &[line]);
    });
}
