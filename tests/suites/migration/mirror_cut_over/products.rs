//! Sources that are fenced with a size limit, and have the rules of Kafka or of another product.

use millrace_net::client::admin::{End, MirrorState};
use millrace_tests::{
    cluster::{Cluster, eventually},
    cluster_admin::partitions_at,
    cluster_records::{batch, read_partition},
    mirror::{last_values, read_topic},
    transactions::Isolation,
};

use super::{
    sides::{SETTINGS, Side, Sides, TOPIC, assert_has},
    vendor::{Rules, Vendor},
};

const LIMIT: &str = "max.message.bytes";
const CODEC: &str = "compression.type";
const ONE_REPLICA: (&str, &str) = ("default.replication.factor", "1");

fn put(side: &Side, topic: &str, key: &str, value: &str) {
    side.admin().produce_batch((topic, 0), &batch((-1, -1), &[(key, value)])).expect("stored");
}

#[test]
fn a_copy_gets_the_replicas_of_its_source_and_can_be_reassigned() {
    let mut cluster = Cluster::start_steady(&[&SETTINGS[..], &[ONE_REPLICA]].concat());
    let rules = Rules { followers: 1, ..Rules::default() };
    let (sides, vendor) = Vendor::before(rules, cluster.bootstrap());
    sides.old.tool("configs alter --topic orders --add-config min.insync.replicas=2", "");
    eventually("the target supports mirrors", || {
        sides.spawn("check").wait().success().then_some(())
    });
    assert!(!sides.done("run --exit-at-end").contains("fewer replicas"));
    let replicas = cluster.wait_for(TOPIC, "it exists", |_| true).replicas;
    assert_eq!(replicas.len(), 2);

    sides.done("run --exit-at-end");
    vendor.rules().followers = 3;
    sides.old.create("wide", 1, &[]);
    let warnings = ["4 on the source and 2 on the target: orders", "and 3 on the target: wide"];
    assert_has(&sides.done("check"), &warnings);
    let moved = [(1..=3).find(|it| !replicas.contains(it)).expect("a third node"), replicas[1]];
    let mut run = sides.spawn("run");
    assert!(cluster.reassign(TOPIC, 0, Some(&moved)).is_none());
    sides.old.produce("d");
    cluster.wait_for(TOPIC, "it has moved", |it| it.replicas == moved);
    warnings.iter().for_each(|it| run.wait_for(it));
    assert_has(&sides.done("cut-over --yes"), &warnings);
    eventually("the minimum is copied", || {
        (sides.new.setting(TOPIC, "min.insync.replicas").0 == "2").then_some(())
    });
    assert_eq!(sides.new.values(), "a b c d");
    assert_eq!(partitions_at(cluster.brokers()[0], "wide")[0].replicas.len(), 3);
}

#[test]
fn a_broker_that_is_down_does_not_lower_the_replicas_of_a_copy() {
    for (followers, default) in [(0, &[][..]), (2, &[ONE_REPLICA])] {
        let mut cluster = Cluster::start_steady(&[&SETTINGS[..], default].concat());
        let rules = Rules { followers, ..Rules::default() };
        let (sides, _vendor) = Vendor::before(rules, cluster.bootstrap());
        eventually("the target supports mirrors", || {
            sides.spawn("check").wait().success().then_some(())
        });
        cluster.node(3).kill();
        cluster.wait_for_brokers();
        sides.done("run --exit-at-end");
        assert_eq!(cluster.wait_for(TOPIC, "it exists", |_| true).replicas.len(), 3);
    }
}

#[test]
fn limits_of_minus_one_stay_unlimited() {
    let names = ["delete.retention.ms", "segment.ms", "max.compaction.lag.ms"];
    let settings = names.map(|it| (it, "-1")).to_vec();
    let (sides, _vendor, _target) = Vendor::start(Rules { settings, ..Rules::default() });
    sides.old.create("table", 1, &[("cleanup.policy", "compact")]);
    [("a", "1"), ("a", "")].into_iter().for_each(|it| put(&sides.old, "table", it.0, it.1));
    sides.done("cut-over --yes");
    assert_eq!(
        names.map(|it| sides.new.setting("table", it).0),
        [i64::MAX; 3].map(|it| it.to_string())
    );
    let eager = "segment.ms=1,min.cleanable.dirty.ratio=0";
    sides.new.tool(&format!("configs alter --topic table --add-config {eager}"), "");
    let records = eventually("the value is compacted", || {
        put(&sides.new, "table", "b", "1");
        Some(read_partition(&sides.new.0, ("table", 0), Isolation::Committed))
            .filter(|it| it[0].0 > 0)
    });
    assert_eq!(records[0], (1, "a".to_owned(), String::new()), "the tombstone stays");
}

#[test]
fn a_refused_fence_is_predicted_or_lifted_and_vendors_topics_stay() {
    let (sides, vendor, _target) =
        Vendor::start(Rules { protected: Some("_schemas"), ..Rules::default() });
    for topic in ["_schemas", "__amazon_msk_canary", "_confluent-metrics", "_confluent-ksql-x"] {
        sides.old.create(topic, 1, &[]);
    }
    let refused = ["the source refuses the fence: _schemas", "--exclude"];
    let check = sides.exits(1, "check");
    assert_has(&check, &refused);
    assert_has(&check, &["Topics (3)", "selects them: __amazon_msk_canary, _confluent-metrics"]);
    assert_has(&sides.exits(1, "cut-over --yes"), &refused);

    *vendor.rules() = Rules { surprising: Some("_schemas"), ..Rules::default() };
    assert_has(&sides.exits(1, "cut-over --yes"), &["_schemas", "the source takes writes again"]);
    sides.old.produce("d");
    sides.done("cut-over --yes --exclude _schemas");
    assert_eq!(sides.old.setting(TOPIC, LIMIT).0, "1");
    assert_eq!(sides.new.values(), "a b c d");
    assert!(!sides.old.setting("__amazon_msk_canary", LIMIT).1, "it is not fenced");
}

#[test]
fn a_fence_for_markers_sets_a_codec_that_is_restored_and_never_copied() {
    let (sides, vendor, _target) =
        Vendor::start(Rules { has_fixed_codec: true, ..Rules::default() });
    sides.old.begin("shop", "d").commit().expect("committed");
    assert_has(&sides.done("check"), &["admits a lone record"]);
    vendor.rules().has_fixed_codec = false;
    sides.old.create("packed", 1, &[(CODEC, "lz4")]);
    let codecs = |side: &Side| [TOPIC, "packed"].map(|it| side.setting(it, CODEC));
    let own = codecs(&sides.old);
    sides.done("cut-over --yes");
    assert_eq!(codecs(&sides.old).map(|it| it.0), ["gzip", "gzip"]);
    assert_eq!(codecs(&sides.new).map(|it| it.0), ["producer", "lz4"]);
    sides.done("back --yes");
    assert_eq!(codecs(&sides.old), own);
}

#[test]
fn the_codec_of_a_fence_is_restored_although_its_size_limit_is_gone() {
    let (sides, _vendor, _target) = Vendor::start(Rules::default());
    sides.old.begin("shop", "d").commit().expect("committed");
    sides.old.create("packed", 1, &[(CODEC, "lz4")]);
    let codecs = || [TOPIC, "packed"].map(|it| sides.old.setting(it, CODEC));
    let own = codecs();
    let (mut cut_over, _open) = sides.hold_cut_over("e");
    cut_over.kill();
    assert_eq!(codecs().map(|it| it.0), ["gzip", "gzip"]);
    for topic in [TOPIC, "packed"] {
        sides.old.tool(&format!("configs alter --topic {topic} --delete-config {LIMIT}"), "");
    }
    sides.done("cut-over --cancel");
    assert_eq!(codecs(), own);
}

/// Release 0.3.0 selected vendors' topics by default, as `--include` does here.
#[test]
fn a_cut_over_that_has_fenced_a_vendors_topic_is_finished_or_cancelled_with_it() {
    const CANARY: &str = "__amazon_msk_canary";
    for (line, state) in [
        ("cut-over --cancel", MirrorState::Copying),
        ("cut-over --yes", MirrorState::Open),
        ("cut-over --force --yes", MirrorState::Open),
    ] {
        let (sides, _vendor, _target) = Vendor::start(Rules::default());
        sides.old.create(CANARY, 1, &[]);
        let (mut cut_over, mut open) = sides.hold("cut-over --yes --include .*", &sides.old, "d");
        cut_over.kill();
        open.abort().expect("aborted");
        assert!(sides.old.setting(CANARY, LIMIT).1, "it is fenced");
        sides.done(line);
        let copies = sides.new.admin().describe_mirrors().expect("Millrace").topics;
        assert_eq!(copies[CANARY].mirror.state, state, "{line}");
        assert_eq!(sides.old.setting(CANARY, LIMIT).1, state == MirrorState::Open, "{line}");
    }
}

#[test]
fn an_old_kafka_with_followers_is_fenced_only_while_they_are_in_sync() {
    let rules = Rules { is_old: true, followers: 1, is_lagging: true, ..Rules::default() };
    let (sides, vendor, _target) = Vendor::start(rules);
    assert_has(&sides.done("check"), &["Kafka before 2.6", "stopped the producers of: orders"]);
    let mut cut_over = sides.spawn("cut-over --yes");
    cut_over.wait_for("waiting for all replicas of these topics to be in sync: orders");
    assert!(!sides.old.setting(TOPIC, LIMIT).1, "it is not fenced");
    vendor.rules().is_lagging = false;
    assert!(cut_over.wait().success());
    assert_eq!(sides.old.setting(TOPIC, LIMIT).0, "1", "it has no transactions");
}

#[test]
fn an_old_message_format_gets_a_tight_fence_and_no_return() {
    let (sides, vendor, _target) = Vendor::start(Rules::default());
    sides.old.begin("shop", "d").commit().expect("committed");
    let settings = vec![("message.format.version", "0.10.2-IV0")];
    *vendor.rules() = Rules { is_old: true, settings, ..Rules::default() };
    sides.done("cut-over --yes");
    assert_eq!(sides.old.setting(TOPIC, LIMIT).0, "1");
    sides.new.produce("e");
    assert_has(&sides.exits(1, "back --yes"), &["message.format.version", "orders"]);
    assert_eq!(sides.new.state(), Some(MirrorState::Open));
}

#[test]
fn status_and_run_report_a_fence_that_was_removed() {
    let (sides, _vendor, _target) = Vendor::start(Rules::default());
    sides.done("cut-over --yes");
    sides.done("status");
    sides.old.tool("configs alter --topic orders --delete-config max.message.bytes", "");
    assert_has(&sides.exits(1, "status"), &["orders-0: the fence is gone"]);
    assert_has(&sides.done("run --exit-at-end"), &["orders: the fence is gone"]);
}

#[test]
fn a_return_that_kafka_would_reject_leaves_millrace_writable() {
    let (sides, vendor, _target) = Vendor::start(Rules::default());
    sides.old.create("small", 1, &[(LIMIT, "1000")]);
    sides.done("cut-over --yes");
    sides.new.tool("configs alter --topic small --add-config max.message.bytes=9000", "");
    put(&sides.new, "small", "key", &"x".repeat(2_000));
    sides.new.produce("d");
    let refused = |line: &str, parts: &[&str]| {
        assert_has(&sides.exits(1, line), parts);
        assert_eq!(sides.new.state(), Some(MirrorState::Open));
        assert_eq!(sides.old.setting(TOPIC, LIMIT).0, "1");
    };
    refused("back --yes", &["max.message.bytes=1000 rejects the record at offset 0"]);
    let back = "back --yes --topic orders";
    vendor.rules().settings =
        vec![("message.timestamp.before.max.ms", ""), ("message.timestamp.difference.max.ms", "0")];
    refused(back, &["message.timestamp.difference.max.ms=0 rejects the record at offset 3"]);
    *vendor.rules() = Rules { surprising: Some(TOPIC), ..Rules::default() };
    assert_has(&sides.exits(1, back), &["--cancel"]);
    *vendor.rules() = Rules::default();
    sides.done(back);
    assert_eq!(sides.old.values(), "a b c d");
}

/// The keys of the compacted topic that have a value.
fn keys(side: &Side, topic: &str) -> Vec<String> {
    let records = last_values(read_topic(&side.0, topic, Isolation::Committed));
    records.into_iter().filter_map(|it| it.key).collect()
}

fn expire_tombstone(sides: &Sides, topic: &str) {
    let eager = "segment.ms=1,min.cleanable.dirty.ratio=0,delete.retention.ms=0";
    sides.new.tool(&format!("configs alter --topic {topic} --add-config {eager}"), "");
    put(&sides.new, topic, "deleted", "");
    eventually("the tombstone expires", || {
        put(&sides.new, topic, "new", "1");
        let records = read_partition(&sides.new.0, (topic, 0), Isolation::Committed);
        records.iter().all(|it| it.1 != "deleted").then_some(())
    });
}

#[test]
fn a_return_deletes_expired_keys_and_names_deleted_records_and_changelogs() {
    let (sides, _vendor, _target) = Vendor::start(Rules::default());
    let table = "app-counts-changelog";
    sides.old.create(table, 1, &[("cleanup.policy", "compact")]);
    ["kept", "deleted"].into_iter().for_each(|key| put(&sides.old, table, key, "1"));
    sides.done("cut-over --yes");
    expire_tombstone(&sides, table);
    sides.new.admin().delete_records(TOPIC, 0, 2).expect("deleted");
    let said = sides.done("back --yes");
    assert_eq!(keys(&sides.old, table), ["kept", "new"]);
    assert_has(&said, &["orders-0: offsets 0 to 1 were deleted on Millrace, but Kafka still has"]);
    assert_has(&said, &["delete the state directory", "Changelogs: app-counts-changelog"]);
    assert_eq!(sides.old.end(End::Start), 0);
}
