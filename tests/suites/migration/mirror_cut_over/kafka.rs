//! The fence, its cancellation and the way back with a real Apache Kafka.

use millrace_net::client::admin::{End, MirrorState};
use millrace_tests::{
    broker::Broker,
    cluster::eventually,
    command::run,
    kafka::{Kafka, Options},
};

use super::sides::{SETTINGS, Sides, TOPIC, assert_has, options};

const LIMIT: &str = "max.message.bytes";

#[test]
#[ignore = "needs Java"]
fn kafka_is_fenced_restored_and_returned_to() {
    let settings = SETTINGS.map(|it| (it.0.to_owned(), it.1.to_owned())).to_vec();
    let kafka = Kafka::start(Options { settings, ..Options::default() }).expect("Kafka starts");
    let broker = Broker::start(options());
    let sides = Sides::between(kafka.address().to_string(), broker.bootstrap());
    sides.old.create("first", 1, &[]);
    sides.old.create("large", 2, &[(LIMIT, "3000000")]);
    sides.done("check");
    sides.done("cut-over --yes --topic first");
    assert_eq!(sides.old.setting("first", LIMIT).0, "1", "there are no transactional IDs");

    let limits = || [TOPIC, "large"].map(|it| sides.old.setting(it, LIMIT));
    let (own, (_, mut open)) = (limits(), sides.hold_cut_over("x"));
    sides.spawn("cut-over --yes").wait_for("waiting for open transactions");
    assert_eq!(limits().map(|it| it.0), ["78", "78"]);
    for line in ["more than ten bytes\n", "t\n"] {
        let refused = run(&["produce", "--topic", TOPIC, "-b", &sides.old.0], line);
        assert!(!refused.status.success(), "{refused:?}");
    }
    sides.done("cut-over --cancel");
    assert_eq!(limits(), own);
    assert_eq!(sides.old.setting("first", LIMIT).0, "1", "it has moved");

    sides.old.commit("behind", 1);
    open.abort().expect("aborted");
    let (mut cut_over, mut open) = sides.hold_cut_over("d");
    open.commit().expect("a marker passes the fence");
    assert!(cut_over.wait().success());
    assert_eq!(sides.new.values(), "a b c d");
    assert_eq!(sides.new.setting("large", LIMIT).0, "3000000");
    sides.old.tool("configs alter --topic orders --delete-config compression.type", "");
    eventually("the fence admits a tiny record", || {
        run(&["produce", "--topic", TOPIC, "-b", &sides.old.0], "tiny\n")
            .status
            .success()
            .then_some(())
    });
    assert_has(&sides.exits(1, "cut-over --yes"), &["orders-0", "offsets 11 to 11"]);
    returns_despite_kills(&sides);
    assert_eq!(limits(), own);
}

fn returns_despite_kills(sides: &Sides) {
    sides.new.begin("shop", "x y").abort().expect("aborted");
    sides.new.begin("shop", "e f").commit().expect("committed");
    sides.new.produce(&Vec::from_iter((0..40_000).map(|it| format!("{it:01000}"))).join(" "));
    sides.new.admin().create_partitions("large", 3).expect("an open topic");
    sides.new.tool("produce --topic large", "one\n");
    let ours = sides.new.records();
    sides.new.commit("middle", ours[20_000].0);
    sides.new.commit("done", sides.new.end(End::HighWatermark));
    let (_, mut open) = sides.hold("back --yes", &sides.new, "z");
    sides.done("back --cancel");
    assert_eq!(sides.new.state(), Some(MirrorState::Open));
    open.abort().expect("aborted");
    for kill_at in [100, 10_000, 25_000] {
        let _back = sides.spawn("back --yes");
        eventually("records arrive", || (sides.old.end(End::Log) > kill_at).then_some(()));
    }
    assert_has(&sides.done("back --yes"), &["other producers"]);
    let mut theirs = sides.old.records();
    assert_eq!(theirs.remove(4).1, "tiny");
    assert!(theirs.iter().map(|it| &it.1).eq(ours.iter().map(|it| &it.1)));
    let offsets = ["behind", "middle", "done"].map(|it| sides.old.committed(it).offset);
    assert_eq!(offsets, [1, theirs[20_000].0, sides.old.end(End::Log)]);
    assert_eq!(sides.old.tool("consume --topic large --from-beginning --exit-at-end", ""), "one\n");
    sides.old.commit("behind", 3);
    sides.done("back --yes");
    assert_eq!(sides.old.committed("behind").offset, 3, "a finished return is not repeated");
}
