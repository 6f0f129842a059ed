//! Topics that change before or during a cut-over.

use millrace_net::client::admin::{
    End,
    MirrorState::{Copying, Open},
};
use millrace_tests::{
    broker::{Broker, fresh_folder},
    cluster::eventually,
};

use super::sides::{Sides, TOPIC, assert_has, options};

#[test]
fn a_topic_that_is_created_during_a_cut_over_is_named() {
    let (sides, _brokers) = Sides::start();
    let mut open = sides.old.begin("shop", "d");
    let mut cut_over = sides.spawn("cut-over --yes");
    cut_over.wait_for("waiting for open transactions");
    sides.old.create("early", 1, &[]);
    open.commit().expect("committed");
    assert_eq!(cut_over.wait().code(), Some(1));
    assert_has(&cut_over.log(), &["new topics since the plan", "early"]);
    assert_eq!((sides.old.state(), sides.new.state()), (None, Some(Copying)));

    let (mut cut_over, mut open) = sides.hold_cut_over("e");
    sides.old.create("late", 1, &[]);
    open.commit().expect("committed");
    assert_eq!(cut_over.wait().code(), Some(1));
    assert_has(&cut_over.log(), &["repeat the command: late", "the copies are open"]);
    assert_has(&sides.done("cut-over --yes"), &["Already cut over: early, orders"]);
}

#[test]
fn a_hung_transaction_is_named_and_fences_nothing() {
    let (sides, _brokers) = Sides::start();
    let mut hung = sides.old.begin("shop", "d");
    assert_has(&sides.done("check"), &["orders-0 from offset 3", "find-hanging"]);
    assert_has(&sides.exits(1, "cut-over --yes --timeout 1s"), &["timed out", "orders-0"]);
    assert_eq!(sides.old.state(), None);

    let mut cut_over = sides.spawn("cut-over --yes");
    cut_over.wait_for("waiting for open transactions");
    sides.old.admin().create_partitions(TOPIC, 2).expect("an open topic");
    hung.abort().expect("aborted");
    assert!(cut_over.wait().success());
    assert_has(&sides.new.tool("offsets get --topic orders", ""), &["orders:1:0"]);
}

#[test]
fn a_cut_over_that_times_out_behind_its_fence_lifts_it() {
    let (sides, _brokers) = Sides::start();
    let (cut_over, _open) = sides.hold_cut_over("d");
    drop(cut_over);
    let said = sides.exits(1, "cut-over --yes --timeout 1s");
    assert_has(&said, &["timed out", "the source takes writes again"]);
    assert_eq!((sides.old.state(), sides.new.state()), (None, Some(Copying)));
    sides.old.produce("e");
}

#[test]
fn deleted_records_are_reported_and_gone_before_a_topic_opens() {
    let (sides, _brokers) = Sides::start();
    sides.done("run --exit-at-end");
    sides.old.admin().delete_records(TOPIC, 0, 2).expect("deleted");
    assert_has(&sides.exits(1, "verify --wait 0"), &["the target still has offsets 0 to 1"]);
    sides.done("cut-over --yes");
    assert_eq!(sides.new.end(End::Start), 2);
    sides.new.admin().delete_records(TOPIC, 0, 3).expect("deleted");
    sides.done("back --yes");
    assert_eq!(sides.old.end(End::Start), 3);
}

#[test]
fn the_size_of_a_tiered_topic_is_named_until_its_copy_is_tiered() {
    let buckets = [(); 2].map(|()| fresh_folder("bucket"));
    let brokers = buckets.each_ref().map(|it| {
        let url = format!("file://{}", it.path().join("objects").display());
        Broker::start(options().with("millrace.tier.url", &url))
    });
    let sides = Sides::between(brokers[0].bootstrap(), brokers[1].bootstrap());
    let tiered = "configs alter --topic orders --add-config remote.storage.enable=true";
    sides.old.tool(tiered, "");
    sides.old.admin().delete_records(TOPIC, 0, 3).expect("deleted");
    sides.old.produce(&vec!["x".repeat(500_000); 5].join(" "));
    assert_has(&sides.done("check"), &["orders is tiered on the source", "about 3 MB"]);
    sides.done("run --exit-at-end");
    sides.new.tool(tiered, "");
    assert!(!sides.done("check").contains("is tiered on the source"));
    sides.old.admin().delete_records(TOPIC, 0, 5).expect("deleted");
    sides.done("cut-over --yes");
    assert_eq!([End::Start, End::HighWatermark].map(|it| sides.new.end(it)), [5, 8]);
}

#[test]
fn a_running_mirror_makes_the_target_a_standby_again_after_a_return() {
    let (sides, _brokers) = Sides::start();
    let _run = sides.spawn("run");
    sides.done("cut-over --yes");
    sides.new.produce("d");
    sides.done("back --yes");
    sides.old.produce("e");
    eventually("the target follows", || (sides.new.values() == "a b c d e").then_some(()));
    assert_has(&sides.done("back --yes"), &["Already returned"]);
    sides.done("cut-over --yes");
    assert_eq!(sides.new.state(), Some(Open));
    sides.new.produce("f");
    assert_eq!(sides.new.values(), "a b c d e f");
}
