//! Consumer groups and share groups continue where they were, on the way there and back.

use std::time::Duration;

use millrace_net::client::{
    admin::{GroupKind, Resource},
    group::Committed,
    share::{Acknowledgement, ShareConfig, ShareConsumer},
};
use millrace_tests::cluster::eventually;

use super::{
    sides::{Side, Sides, TOPIC, assert_has},
    vendor::{Rules, Vendor},
};

/// Copies four groups at offset 3. The source then rewinds `rewound` and `own`, and deletes
/// `deleted` and `busy`. A client of the target has committed for `own` and `busy`.
fn rewind_and_delete(sides: &Sides) {
    ["rewound", "deleted", "own", "busy"].into_iter().for_each(|it| sides.old.commit(it, 3));
    sides.done("run --exit-at-end");
    sides.new.commit("own", 2);
    sides.new.commit("busy", 2);
    for (rewound, deleted) in [("rewound", "deleted"), ("own", "busy")] {
        sides.old.commit(rewound, 1);
        sides.old.admin().delete_group(deleted).expect("an empty group");
    }
}

#[test]
fn offsets_that_only_the_mirror_has_written_follow_the_source_down() {
    for command in ["run --exit-at-end", "cut-over --yes", "cut-over --force --yes"] {
        let (sides, _brokers) = Sides::start();
        rewind_and_delete(&sides);
        let said = sides.done(command);
        let offsets = ["rewound", "deleted", "own", "busy"].map(|it| sides.new.offset(it));
        assert_eq!(offsets, [Some(1), None, Some(2), Some(2)], "{command}");
        if command.starts_with("cut-over") {
            assert_has(&said, &["group own, orders-0: 1 on the source, 2 on the target"]);
        }
    }
}

#[test]
fn a_copy_keeps_its_offsets_if_the_source_deletes_the_topic() {
    let (sides, _brokers) = Sides::start();
    sides.old.commit("billing", 2);
    sides.done("run --exit-at-end");
    sides.old.tool("topics delete --topic orders", "");
    sides.exits(1, "run --exit-at-end");
    sides.done("cut-over --force --yes");
    assert_eq!(sides.new.offset("billing"), Some(2));
}

#[test]
fn the_cut_over_commits_an_unchanged_offset_again() {
    for command in ["cut-over --yes", "cut-over --force --yes"] {
        let (sides, _brokers) = Sides::start();
        sides.old.commit("quiet", 2);
        sides.done("run --exit-at-end");
        // Only the leader epoch tells this commit from the mirror's.
        sides.new.commit("quiet", 2);
        sides.done(command);
        let expected = Committed { offset: 2, leader_epoch: -1, metadata: "note".to_owned() };
        assert_eq!(sides.new.committed("quiet"), expected, "{command}");
    }
}

#[test]
fn a_group_that_was_rewound_after_the_cut_over_returns_rewound() {
    let (sides, _brokers) = Sides::start();
    ["rewound", "deleted"].into_iter().for_each(|it| sides.old.commit(it, 3));
    sides.done("cut-over --yes");
    sides.new.commit("rewound", 1);
    sides.new.admin().delete_group("deleted").expect("an empty group");
    assert_has(
        &sides.done("back --yes"),
        &["group deleted, orders-0: no offset before the return"],
    );
    assert_eq!(sides.old.offset("rewound"), Some(1));
}

#[test]
fn groups_that_the_source_does_not_list_are_asked_for_by_name() {
    let (sides, vendor, _target) = Vendor::start(Rules::default());
    sides.old.commit("seen", 1);
    sides.done("run --exit-at-end");
    vendor.rules().hides_empty_groups = true;
    sides.old.commit("seen", 3);
    sides.old.commit("unseen", 2);
    let said = sides.done("run --exit-at-end");
    assert_eq!(sides.new.offset("seen"), Some(3));
    assert_has(&said, &["group seen, but did not list it", "--group"]);
    assert_has(&sides.done("cut-over --yes --group unseen --group typo"), &["--group typo"]);
    assert_eq!(["seen", "unseen"].map(|it| sides.new.offset(it)), [Some(3), Some(2)]);
}

/// A worker of `group` that has finished `count` jobs, and their values.
pub(crate) fn work(
    side: &Side,
    (group, topic): (&str, &str),
    count: usize,
) -> (ShareConsumer, Vec<String>) {
    let mut config = ShareConfig::new(&side.0, group);
    (config.limits_records, config.fetch_max_wait_ms) = (true, 20);
    let (mut worker, mut jobs) =
        (ShareConsumer::connect(config, &[topic]).expect("a broker"), vec![]);
    eventually("the jobs are delivered", || {
        worker.set_max_poll_records((count - jobs.len()).try_into().expect("few jobs"));
        for (record, delivery) in worker.poll(Duration::from_millis(100)).expect("records") {
            worker.acknowledge(&delivery, Acknowledgement::Accept);
            jobs.push(String::from_utf8_lossy(&record.value.expect("a value")).into_owned());
        }
        assert_eq!(worker.commit(), [].into());
        (jobs.len() >= count).then_some(())
    });
    (worker, jobs)
}

fn start_offsets(side: &Side, group: &str) -> Vec<i64> {
    let progress = side.admin().group_progress(group, GroupKind::Share).expect("a coordinator");
    progress.offsets().values().map(|it| it.offset).collect()
}

/// `workers` starts before the cut-over, and `late` after it.
fn share_groups_make_a_round_trip(sides: &Sides) {
    let earliest =
        "--add-config share.auto.offset.reset=earliest,share.isolation.level=read_committed";
    sides.old.tool(&format!("configs alter --group workers {earliest}"), "");
    let (worker, jobs) = work(&sides.old, ("workers", TOPIC), 1);
    assert_eq!(jobs, ["a"]);
    let mut cut_over = sides.spawn("cut-over --yes");
    cut_over.wait_for("groups to stop: workers");
    worker.close().expect("it leaves");
    assert!(cut_over.wait().success());

    sides.new.begin("shop", "aborted").abort().expect("aborted");
    sides.new.produce("d e");
    sides.new.tool(&format!("configs alter --group late {earliest}"), "");
    assert_eq!(work(&sides.new, ("late", TOPIC), 2).1, ["a", "b"]);
    let (worker, jobs) = work(&sides.new, ("workers", TOPIC), 3);
    assert_eq!(jobs, ["b", "c", "d"]);
    let mut back = sides.spawn("back --yes");
    back.wait_for("groups to stop:");
    worker.close().expect("it leaves");
    assert!(back.wait().success());
    assert_eq!(work(&sides.old, ("workers", TOPIC), 1).1, ["e"]);
    assert_eq!(work(&sides.old, ("late", TOPIC), 3).1, ["c", "d", "e"]);
    let setting = sides.old.admin().describe_configs(&Resource::Group("late".into()), None);
    let level =
        setting.expect("settings").into_iter().find(|it| it.name == "share.isolation.level");
    assert_eq!(level.and_then(|it| it.value).as_deref(), Some("read_committed"));
}

#[test]
fn share_groups_move_to_millrace_and_back() {
    let (sides, _brokers) = Sides::start();
    share_groups_make_a_round_trip(&sides);
}

#[test]
fn share_groups_move_from_kafka_and_back() {
    let (sides, _vendor, _target) = Vendor::start(Rules::default());
    share_groups_make_a_round_trip(&sides);
}

#[test]
fn a_standby_has_the_start_offsets_and_dead_letter_settings_of_a_share_group() {
    let (sides, mut brokers) = Sides::start();
    let opt_in = "errors.deadletterqueue.group.enable";
    sides.old.create("dlq.orders", 1, &[(opt_in, "true")]);
    let setting = "errors.deadletterqueue.topic.name=dlq.orders";
    sides.old.tool(&format!("configs alter --group workers --add-config {setting}"), "");
    for start in [3, 1] {
        let starts = [((TOPIC.into(), 0), Committed::at(start))].into();
        assert_eq!(sides.old.admin().alter_share_offsets("workers", &starts), Ok([].into()));
        sides.done("run --exit-at-end");
        assert_eq!(start_offsets(&sides.new, "workers"), [start]);
    }
    sides.old.admin().create_partitions(TOPIC, 2).expect("an open topic");
    sides.done("run --exit-at-end");
    brokers[0].kill();
    sides.done("cut-over --force --yes");
    assert_eq!(start_offsets(&sides.new, "workers"), [1, 0]);
    assert_eq!(sides.new.setting("dlq.orders", opt_in).0, "true");
    assert_has(&sides.new.tool("configs describe --group workers", ""), &[setting]);
}

#[test]
fn a_share_group_without_start_offsets_keeps_its_settings() {
    let (sides, _brokers) = Sides::start();
    let setting = "share.auto.offset.reset=earliest";
    sides.old.tool(&format!("configs alter --group workers --add-config {setting}"), "");
    let none = [((TOPIC.into(), 0), Committed::at(-1))].into();
    assert_eq!(sides.old.admin().alter_share_offsets("workers", &none), Ok([].into()));
    sides.done("cut-over --yes");
    assert_eq!(work(&sides.new, ("workers", TOPIC), 3).1, ["a", "b", "c"]);
}
