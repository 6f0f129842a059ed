//! Cut-overs from a source that is gone.

use std::fs;

use millrace_net::client::admin::{End, MirrorState};
use millrace_tests::{broker::Broker, command::finish, suspend::Suspended};

use super::{
    sides::{Side, Sides, TOPIC, assert_has},
    vendor::{Rules, Vendor},
};

/// The flag that makes a command give up on a frozen source soon.
pub(crate) fn impatient(broker: &Broker) -> String {
    let file = broker.data_dir().with_file_name("impatient.properties");
    let timeouts = ["request", "default.api", "socket.connection.setup"];
    fs::write(&file, timeouts.map(|it| format!("{it}.timeout.ms=300\n")).concat())
        .expect("our folder");
    format!("--from-config {}", file.display())
}

#[test]
fn force_aborts_open_transactions_and_the_way_back_is_a_new_copy() {
    let (sides, brokers) = Sides::start();
    let _open = sides.old.begin("shop", "d e");
    sides.done("run --exit-at-end");
    sides.old.produce("lost");
    let frozen = Suspended::new(brokers[0].pid()).expect("it runs");
    let force = format!("cut-over --force --yes {}", impatient(&brokers[1]));
    assert_has(&sides.done(&force), &["orders-0: aborted the transaction", "from offset 3"]);
    sides.done(&force);
    sides.new.produce("f");
    assert_eq!(sides.new.values(), "a b c f");
    drop(frozen);
    assert_has(&sides.exits(1, "back --yes"), &["orders-0", "ends at 6", "cut over at 5"]);
    assert_has(&sides.exits(1, "cut-over --yes"), &["orders-0", "offsets 5 to 5"]);
    assert_eq!(sides.new.state(), Some(MirrorState::Open));

    sides.old.tool("topics delete --topic orders", "");
    Sides { old: Side(sides.new.0.clone()), new: Side(sides.old.0.clone()) }.done("cut-over --yes");
    sides.old.produce("g");
    sides.done("run --exit-at-end");
    assert_eq!(sides.new.values(), "a b c f g", "it is a standby again");
}

/// Whether groups that were ahead of the copy will read the first record after a forced cut-over.
fn no_group_skips_a_record(bug: &str) -> bool {
    let (sides, mut brokers) = Sides::start();
    let run = |line| {
        let output = finish(sides.command(line, bug), "");
        assert!(output.status.success(), "{output:?}");
    };
    sides.old.commit("copied", 10);
    run("run --exit-at-end");
    let while_copying = sides.new.committed("copied").offset;
    sides.new.commit("early", 10);
    brokers[0].kill();
    run("cut-over --force --yes");
    let [copied, early] = ["copied", "early"].map(|it| sides.new.committed(it).offset);
    [while_copying, copied, early] == [sides.new.end(End::HighWatermark); 3]
}

#[test]
fn a_topic_opens_with_no_group_offset_beyond_its_end() {
    assert!(no_group_skips_a_record(""));
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "a release build has no planted bugs")]
fn the_planted_bug_of_offsets_beyond_the_end_is_caught() {
    assert!(!no_group_skips_a_record("offsets-beyond-end"), "only a debug binary has planted bugs");
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "a release build has no planted bugs")]
fn force_names_the_lost_offsets_and_a_killed_one_can_only_be_finished() {
    let (sides, _brokers) = Sides::start();
    let _open = sides.old.begin("shop", "d");
    sides.done("run --exit-at-end");
    sides.old.produce("e f");
    sides.old.create("other", 1, &[]);
    let mistaken = Sides { old: Side(sides.new.0.clone()), new: Side(sides.new.0.clone()) };
    assert_has(&mistaken.exits(1, "cut-over --force --yes"), &["check --from"]);
    let plan = ["still responds", "Never copied: other", "orders-0: offsets 4 to 5 are lost"];
    assert_has(&sides.exits(1, "cut-over --force"), &plan);
    sides.kill_at("step-3", "cut-over --force --yes");
    assert_has(&sides.exits(1, "cut-over --cancel"), &["finish it with --force"]);
    assert_has(&sides.done("cut-over --force --yes"), &plan);
    assert_has(&sides.exits(1, "back --yes"), &["cut over at 4"]);
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "a release build has no planted bugs")]
fn the_fence_can_be_lifted_after_the_target_has_died() {
    let (sides, mut brokers) = Sides::start();
    sides.kill_at("step-3", "cut-over --yes");
    assert_has(&sides.exits(1, "cut-over --cancel --force --yes"), &["the target responds"]);
    brokers[1].kill();
    assert_has(&sides.exits(1, "cut-over --cancel --force"), &["not confirmed"]);
    assert_eq!(sides.old.state(), Some(MirrorState::Fenced));
    sides.done("cut-over --cancel --force --yes");
    sides.old.produce("d");
    assert_eq!(sides.old.values(), "a b c d");
}

#[test]
fn force_keeps_the_offsets_of_a_partition_that_has_stopped() {
    let (sides, _vendor, _target) =
        Vendor::start(Rules { hides_topic_ids: true, ..Rules::default() });
    sides.old.commit("billing", 2);
    sides.done("run --exit-at-end");
    sides.old.tool("topics delete --topic orders", "");
    sides.old.create(TOPIC, 1, &[]);
    sides.old.produce("w x y z");
    assert_has(&sides.exits(1, "run --exit-at-end"), &["orders-0 stopped"]);
    sides.done("cut-over --force --yes");
    assert_eq!(sides.new.offset("billing"), Some(2));
}
