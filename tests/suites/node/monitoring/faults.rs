//! What `cluster health` and the metrics say while records or nodes are missing.

use std::{
    fs,
    path::Path,
    time::{Duration, SystemTime},
};

use millrace_tests::{
    cluster_records::{batch, batch_at, librdkafka, produce},
    command::{done, run},
    kernel::Signal,
    speed::TIMEOUT,
    transactions::init_producer,
    wire::Connection,
};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use serde_json::json;

use super::*;

const CORRUPT: &str = "millrace_corrupt_replicas";
const SMALL_SEGMENTS: [(&str, &str); 1] = [("segment.bytes", "1048576")];

/// Waits until `cluster health` reports exactly these problems, each as its kind and partitions.
fn wait_for_problems(servers: &str, expected: &Value) {
    eventually(&format!("the problems are {expected}"), || {
        let output = run(&["cluster", "health", "--json", "-b", servers], "");
        let report: Value = serde_json::from_slice(&output.stdout).expect("JSON");
        let problems = report["problems"].as_array().expect("a list");
        assert_eq!(output.status.success(), problems.is_empty());
        let found: Value =
            problems.iter().map(|it| json!([it["kind"], it["partitions"]])).collect();
        (found == *expected).then_some(())
    });
}

/// A batch so large that no second one fits into its segment.
fn large_batch() -> Vec<u8> {
    batch((-1, -1), &[("key", &"v".repeat(600_000))])
}

fn segment(dir: &Path, topic: &str, base: i64) -> PathBuf {
    dir.join(format!("{topic}-0/{base:020}.log"))
}

fn corrupt(path: &Path) {
    let mut bytes = fs::read(path).expect("our own file");
    bytes[1_000] ^= 0x11;
    fs::write(path, bytes).expect("written");
}

#[test]
fn a_single_node_is_unhealthy_while_it_knows_of_corrupt_or_missing_records() {
    let (mut broker, listener) = start_broker(&[("log.cleaner.backoff.ms", "100")]);
    let connect = |broker: &Broker| Connection::open(broker.address()).expect("it listens");
    for topic in ["read", "removed", "start", "table", "scrubbed"] {
        connect(&broker).create_topic_with(topic, 1, &SMALL_SEGMENTS).expect("created");
        for _ in 0..3 {
            produce(broker.address(), topic, (-1, 100_000), &large_batch()).expect("acknowledged");
        }
    }
    assert!(broker.stop(Signal::Terminate).0.success());
    let dir = broker.data_dir().to_owned();
    ["read", "table", "scrubbed"].iter().for_each(|topic| corrupt(&segment(&dir, topic, 1)));
    fs::remove_file(segment(&dir, "start", 0)).expect("our own file");
    broker.restart();
    let servers = broker.bootstrap();
    let delete = |topic: &str, offset: &str| {
        let topic = format!("{topic}:0");
        let command = ["topics", "delete-records", "--topic", &topic, "--before-offset", offset];
        done(&broker, &command, "");
    };
    let assert_unhealthy = |kind: &str, partition: &str, metric: &str| {
        wait_for_problems(&servers, &json!([[kind, [partition]]]));
        listener.wait_for(metric, Some(1.0));
    };

    assert_unhealthy("logs_start_missing", "start-0", CORRUPT);
    delete("start", "1");
    listener.wait_for(CORRUPT, Some(0.0));

    connect(&broker).fetch("read", 0, 1).expect_err("the batch is corrupt");
    assert_unhealthy("logs_corrupt_batch", "read-0", CORRUPT);
    delete("read", "1");
    assert_unhealthy("logs_corrupt_batch", "read-0", CORRUPT);
    delete("read", "2");
    listener.wait_for(CORRUPT, Some(0.0));

    fs::remove_file(segment(&dir, "removed", 0)).expect("our own file");
    connect(&broker).fetch("removed", 0, 0).expect_err("the file is gone");
    assert_unhealthy("logs_corrupt_batch", "removed-0", CORRUPT);
    connect(&broker).delete_topic("removed").expect("deleted");
    wait_for_problems(&servers, &json!([]));

    let compact = ["configs", "alter", "--topic=table", "--add-config=cleanup.policy=compact"];
    done(&broker, &compact, "");
    assert_unhealthy("logs_compaction_stopped", "table-0", "millrace_compaction_stopped_logs");
    connect(&broker).delete_topic("table").expect("deleted");

    assert!(broker.stop(Signal::Terminate).0.success());
    broker.restart_with(&[("millrace.scrub.interval.ms", "200")]);
    assert_unhealthy("logs_corrupt_batch", "scrubbed-0", CORRUPT);
}

#[test]
fn a_corrupt_batch_is_remembered_until_it_is_repaired_or_deleted() {
    let (mut broker, listener) = start_broker(&[("log.retention.check.interval.ms", "100")]);
    let connect = |broker: &Broker| Connection::open(broker.address()).expect("it listens");
    let damaged = [("active", 2), ("deleted", 0), ("two", 0), ("two", 1)];
    for topic in ["active", "deleted", "two"] {
        connect(&broker).create_topic_with(topic, 1, &SMALL_SEGMENTS).expect("created");
        for _ in 0..3 {
            produce(broker.address(), topic, (-1, 100_000), &large_batch()).expect("acknowledged");
        }
    }
    assert!(broker.stop(Signal::Terminate).0.success());
    let (dir, servers) = (broker.data_dir().to_owned(), broker.bootstrap());
    let marker = |(topic, base)| segment(&dir, topic, base).with_extension("corrupt");
    // A second call restores the byte.
    let flip = |(topic, base)| corrupt(&segment(&dir, topic, base));
    let assert_corrupt = |partitions: &[&str]| {
        wait_for_problems(&servers, &json!([["logs_corrupt_batch", partitions]]));
    };
    damaged.into_iter().for_each(flip);
    broker.restart();
    for (topic, base) in damaged {
        connect(&broker).fetch(topic, 0, base).expect_err("the batch is corrupt");
    }
    assert!(broker.stop(Signal::Terminate).0.success());
    broker.restart();
    assert!(!run(&["cluster", "health", "-b", &servers], "").status.success());
    assert_corrupt(&["active-0", "deleted-0", "two-0"]);

    broker.kill();
    [("active", 2), ("two", 1)].into_iter().for_each(flip);
    broker.restart();
    assert_corrupt(&["deleted-0", "two-0"]);
    listener.wait_for(CORRUPT, Some(2.0));
    done(&broker, &["topics", "delete-records", "--topic=deleted:0", "--before-offset=1"], "");
    assert_corrupt(&["two-0"]);
    eventually("one marker is left", || {
        (damaged.map(|it| marker(it).exists()) == [false, false, true, false]).then_some(())
    });
}

#[test]
fn a_cluster_reports_a_corrupt_batch_and_the_lag_of_a_partition_without_a_leader() {
    let (mut cluster, listeners) = start_cluster(&[("offsets.topic.num.partitions", "1")]);
    cluster.create_topic("alone", &[&[3]], &SMALL_SEGMENTS);
    (0..3).for_each(|_| _ = cluster.send("alone", &large_batch()));
    assert!(cluster.node(3).stop(Signal::Terminate).success());
    corrupt(&segment(cluster.node(3).data_dir(), "alone", 0));
    cluster.node(3).start();
    eventually("a consumer meets the batch", || {
        Connection::open(cluster.node(3).address()).ok()?.fetch("alone", 0, 0).err()?;
        cluster.node(3).log().contains("a wrong checksum").then_some(())
    });
    wait_for_problems(&cluster.bootstrap(), &json!([["logs_corrupt_batch", ["alone-0"]]]));
    listeners[2].wait_for(CORRUPT, Some(1.0));

    commit(&mut cluster.admin(), "g", "orders", &[0]);
    let series =
        |name: &str, topic: &str| format!(r#"millrace_group_{name}{{group="g",topic="{topic}"}}"#);
    let has_group = |it: &Listener| it.value(&series("lag_records", "orders")).is_some();
    let at = eventually("a node has the group", || listeners.iter().position(has_group));
    let coordinator = &listeners[at];
    let other = if at == 0 { 2 } else { 1 };
    cluster.create_topic("t", &[&[other], &[3 - other]], &[]);
    let hour_ago = SystemTime::now() - Duration::from_secs(3_600);
    cluster.send("t", &batch_at(hour_ago, (-1, -1), &[("key", "old"); 2]));
    commit(&mut cluster.admin(), "g", "t", &[0, 0]);
    let has_an_hour = || coordinator.value(&series("lag_seconds", "t")).filter(|it| *it >= 3_600.0);
    eventually("the group is an hour behind", has_an_hour);
    coordinator.wait_for(&series("unmeasured_partitions", "t"), Some(0.0));
    coordinator.wait_for("millrace_cluster_unreachable_voters", Some(0.0));

    cluster.node(other).kill();
    coordinator.wait_for(&series("unmeasured_partitions", "t"), Some(1.0));
    assert_eq!(coordinator.value(&series("lag_records", "t")), Some(2.0));
    assert!(has_an_hour().is_some());
    coordinator.wait_for("millrace_cluster_unreachable_voters", Some(1.0));
}

#[test]
fn a_user_who_cannot_see_a_topic_is_not_told_that_the_cluster_is_healthy() {
    let (broker, _) = start_broker(&[
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ]);
    Connection::open(broker.address()).and_then(|mut it| it.create_topic("t", 1)).expect("created");
    wait_for_problems(&broker.bootstrap(), &json!([]));
    let add = ["acls", "add", "--allow-principal=User:other", "--operation=Read", "--topic=t"];
    assert!(run(&[&add[..], &["-b", &broker.bootstrap()]].concat(), "").status.success());
    wait_for_problems(&broker.bootstrap(), &json!([["metadata_incomplete", []]]));
}

#[test]
fn an_open_transaction_ages_in_its_partition() {
    const AGE: &str = "millrace_last_stable_offset_age_seconds";
    let (broker, listener) = start_broker(&[("transaction.state.log.num.partitions", "1")]);
    Connection::open(broker.address()).and_then(|mut it| it.create_topic("t", 1)).expect("created");
    init_producer(broker.address(), "warm-up").expect("the coordinator has loaded");
    let mut config = librdkafka(&broker.bootstrap());
    let producer: BaseProducer = config.set("transactional.id", "p").create().expect("a producer");
    producer.init_transactions(TIMEOUT).expect("a producer ID");
    producer.begin_transaction().expect("it begins");
    producer.send(BaseRecord::to("t").key("key").payload("value")).expect("it is queued");
    producer.flush(TIMEOUT).expect("it is sent");
    eventually("it outlasts a report", || listener.value(AGE).filter(|it| *it > 1.5));
    producer.commit_transaction(TIMEOUT).expect("it commits");
    listener.wait_for(AGE, Some(0.0));
}
