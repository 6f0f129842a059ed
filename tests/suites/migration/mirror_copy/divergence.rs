//! A source that no longer has what was copied stops the partition, and nothing is deleted.

use millrace_net::client::group::{Committed, Offsets};
use millrace_tests::{
    broker::{Broker, millrace, own_binary},
    cluster::{Cluster, eventually},
    mirror::{Mirror, Process},
};

use super::{
    TO_END, VERIFY_NOW, admin, assert_says, batch, end_of, link, options, pair, produce,
    scripted::{self, Log},
    wait_for_end,
};

/// Copies three records of each topic, changes the source, and runs a mirror that has `bug`.
/// Returns the topics whose copies have changed, and the status.
fn continued_after_divergence(bug: &str) -> (Vec<&'static str>, String) {
    let log = Log { epoch: 1, ..Log::of((0..3).map(|offset| batch(offset, 1, &[("a", "old")]))) };
    let plain = ["clean", "epoch", "lacking", "records", "short"].map(|it| (it, log.clone()));
    let compacted = [("gapless", "1"), ("recent", "3600000"), ("tombstone", "1")];
    let compacted = compacted.map(|(topic, ms)| (topic, log.clone().compacted(ms)));
    let logs = Vec::from_iter(plain.into_iter().chain(compacted));
    let (source, target, mirror) = scripted::start(logs.clone());
    mirror.succeeds(&TO_END);
    for (topic, log) in &mut source.script().logs {
        (log.epoch, log.epoch_end) = (2, Some((1, 3)));
        log.push(batch(3, 2, &[("a", "")]));
        log.push(batch(4, 2, &[("b", "new")]));
        match topic.as_str() {
            // The last batch is the same, as if its producer had sent it again.
            "epoch" => {
                (log.batches[1].1, log.epoch_end) = (batch(1, 2, &[("a", "new")]), Some((1, 1)))
            }
            "lacking" => log.epoch_end = Some((0, 3)),
            "records" => log.batches[2].1 = batch(2, 1, &[("a", "new")]),
            "short" => log.batches.truncate(2),
            "recent" | "tombstone" => log.batches.retain(|it| it.0 == 5),
            _ => {}
        }
    }
    let mut command = millrace(own_binary());
    command.env("MILLRACE_PLANTED_BUG", bug).arg("mirror").args(TO_END);
    command.args(["--from", &source.bootstrap(), "--to", &target.bootstrap()]);
    assert_eq!(Process::spawn(&mut command).wait().code(), Some(1));
    let continued = logs.iter().map(|it| it.0).filter(|topic| end_of(&target, topic) != 3);
    (continued.collect(), mirror.fails(&["status"]))
}

const HARMLESS: [&str; 3] = ["clean", "gapless", "recent"];

#[test]
fn each_kind_of_divergence_stops_its_partition_and_says_why() {
    let (continued, status) = continued_after_divergence("");
    assert_eq!(continued, HARMLESS);
    let reasons = [
        "its leader epoch 1 ends at offset 1, but was copied up to 3",
        "it lacks the records of leader epoch 1",
        "different records at offset 2",
        "its log ends before offset 3",
        "tombstone-0: a tombstone or an abort marker may have been missed",
    ];
    assert_says(&status, &reasons);
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "a release build has no planted bugs")]
fn planted_bugs_let_a_diverged_partition_continue() {
    for (bug, victims) in [
        ("skip-epoch-check", &["epoch", "lacking"][..]),
        ("skip-comparison", &["records"]),
        ("ignore-missed-tombstone", &["tombstone"]),
    ] {
        let (mut continued, _) = continued_after_divergence(bug);
        continued.retain(|topic| !HARMLESS.contains(topic));
        assert_eq!(continued, victims, "{bug}");
    }
}

#[test]
fn another_cluster_at_the_address_is_not_copied_and_leaves_no_trace() {
    let (source, target, mirror) = scripted::start([("t", Log::default())]);
    let mut run = mirror.spawn(&["run"]);
    run.wait_for("caught up");
    source.script().cluster_id = "second";
    source.change("t", |log| *log = Log { epoch: 1, ..Log::of([batch(0, 1, &[("a", "1")])]) });
    let reason = "the copy is from cluster ID first, but the source has cluster ID second";
    run.wait_for(&format!("t-0 stopped: {reason}"));
    for command in [&TO_END[..], &["status"], &VERIFY_NOW] {
        assert_says(&mirror.fails(command), &[reason]);
    }
    assert_eq!(end_of(&target, "t"), 0);
    source.script().cluster_id = "first";
    wait_for_end(&target, ("t", 0), 1);
}

#[test]
fn a_recreated_topic_is_copied_only_after_its_old_copy_is_deleted() {
    let (source, target, mirror) = pair(1);
    produce(&source, ("t", 0), 2, 10);
    let mut run = mirror.spawn(&["run"]);
    wait_for_end(&target, ("t", 0), 2);
    link(source.address()).delete_topic("t").expect("deleted");
    assert_says(&mirror.fails(&["status"]), &["t-0: the source no longer has this topic"]);
    link(source.address()).create_topic("t", 1).expect("created");
    produce(&source, ("t", 0), 5, 10);
    run.wait_for("t-0 stopped: the source's topic was deleted and created again");
    assert_says(&mirror.fails(&["status"]), &["stopped", "another topic ID"]);
    assert_eq!(end_of(&target, "t"), 2);
    link(target.address()).delete_topic("t").expect("deleted");
    wait_for_end(&target, ("t", 0), 5);
    mirror.succeeds(&VERIFY_NOW);
}

#[test]
#[ignore = "slow: it waits for three elections"]
fn an_unclean_election_stops_a_running_mirror() {
    let (mut source, target) = (Cluster::start_steady(&[]), Broker::start(options()));
    source.create_topic("t", &[&[3, 2]], &[("unclean.leader.election.enable", "true")]);
    source.append("t", &[("", "both")]);
    let mirror = Mirror::new(&source.bootstrap(), &target.bootstrap());
    let mut run = mirror.spawn(&["run"]);
    wait_for_end(&target, ("t", 0), 1);
    source.node(3).kill();
    source.wait_for_isr("t", &[2]);
    source.append("t", &[("", "lost")]);
    wait_for_end(&target, ("t", 0), 2);
    source.wait_for_brokers();
    source.node(2).kill();
    source.node(3).start();
    source.wait_for("t", "the stale replica leads", |it| it.leader == 3);
    assert_eq!(["new", "newer"].map(|it| source.append("t", &[("", it)])), [1, 2]);
    run.wait_for("t-0 stopped: the source has diverged");
    assert_says(&mirror.fails(&VERIFY_NOW), &["different records at offset 1"]);
    source.nodes().iter_mut().for_each(|node| node.kill());
    eventually("the stop is stored", || mirror.fails(&["status"]).find("has diverged"));
    assert_eq!(end_of(&target, "t"), 2);
}

#[test]
fn changing_the_settings_afterwards_does_not_hide_a_missed_tombstone() {
    let log = Log::of([batch(0, 0, &[("a", "1")])]).compacted("1");
    let (source, _target, mirror) = scripted::start([("raised", log.clone()), ("plain", log)]);
    mirror.succeeds(&TO_END);
    let cleaned = Log::of([batch(2, 0, &[("b", "1")])]);
    source.change("raised", |log| *log = cleaned.clone().compacted("3600000"));
    source.change("plain", |log| *log = cleaned);
    for _ in 0..2 {
        let output = mirror.fails(&["run", "--exit-at-end", "--retry-stopped"]);
        assert_says(&output, &["raised-0 stopped: a tombstone", "plain-0 stopped: a tombstone"]);
    }
}

#[test]
fn a_stop_holds_back_only_its_own_group_offsets_and_any_mirror_can_lift_it() {
    let (source, target, mirror) = pair(2);
    (0..2).for_each(|partition| produce(&source, ("t", partition), 2, 10));
    mirror.succeeds(&TO_END);
    let (mut ours, group) = (admin(&target), "__millrace_mirror");
    let mut checkpoints = ours.group_offsets(group).expect("read");
    checkpoints.values_mut().next().expect("a checkpoint").metadata += "some reason";
    ours.alter_group_offsets(group, &checkpoints).expect("stored");
    let offsets = Offsets::from([0, 1].map(|it| (("t".into(), it), Committed::at(2))));
    admin(&source).alter_group_offsets("g", &offsets).expect("stored");
    mirror.fails(&TO_END);
    assert!(ours.group_offsets("g").expect("read").keys().map(|it| it.1).eq([1]));

    let mut run = mirror.spawn(&["run"]);
    run.wait_for("t-0 stopped: some reason");
    mirror.succeeds(&["run", "--exit-at-end", "--retry-stopped"]);
    produce(&source, ("t", 0), 1, 10);
    wait_for_end(&target, ("t", 0), 3);
    mirror.succeeds(&["status"]);
}
