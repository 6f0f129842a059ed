//! The numbers and the log lines of one broker.

use std::{fs, io::Read, net::TcpStream, time::Duration};

use millrace_net::client::{admin::Admin, config::ClientConfig};
use millrace_tests::{
    broker::{Broker, fresh_folder},
    cluster::eventually,
    cluster_records::librdkafka,
    command::done_saying,
    wire::{Connection, one_record_batch},
};
use rdkafka::consumer::{BaseConsumer, Consumer};

use super::{HOSTILE, TIER_URL, bucket_url, commit, in_repository, start_broker};

fn connect(broker: &Broker) -> Connection {
    Connection::open(broker.address()).expect("it listens")
}

fn wait_for_line(broker: &Broker, text: &str) {
    eventually(&format!("the log has {text}"), || broker.log().contains(text).then_some(()));
}

#[test]
fn the_manual_lists_exactly_the_exported_metrics() {
    let folder = fresh_folder("tier");
    let (_broker, listener) = start_broker(&[
        ("millrace.metrics.jmx.names", "true"),
        (TIER_URL, &bucket_url(&folder)),
        (millrace_tests::registry::LISTENER, "127.0.0.1:0"),
    ]);
    let manual =
        fs::read_to_string(in_repository("docs/reference/monitoring.md")).expect("the manual");
    let is_metric =
        |it: &&str| ["millrace_", "process_", "kafka_"].iter().any(|p| it.starts_with(p));
    let rows = manual.lines().filter_map(|line| line.strip_prefix("| ")?.split(" | ").next());
    let mut listed: Vec<_> = rows.flat_map(|cell| cell.split('`')).filter(is_metric).collect();
    let page = listener.get("/metrics");
    let types = page.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next());
    let mut exported: Vec<_> = types.collect();
    listed.sort_unstable();
    exported.sort_unstable();
    assert_eq!(listed, exported);
    for file in ["monitoring/alerts.yml", "monitoring/dashboard.json"] {
        let text = fs::read_to_string(in_repository(file)).expect(file);
        for used in text.split(|it: char| !it.is_alphanumeric() && it != '_').filter(is_metric) {
            let family = used.trim_end_matches("_bucket").trim_end_matches("_count");
            assert!(exported.contains(&family), "{file} uses {used}");
        }
    }
}

#[test]
fn traffic_is_counted_by_topic_within_the_limit_until_the_topic_is_deleted() {
    let limits = [("millrace.metrics.max.topics", "1"), ("millrace.metrics.max.partitions", "1")];
    let (broker, listener) =
        start_broker(&[limits[0], limits[1], ("millrace.metrics.jmx.names", "true")]);
    let mut client = connect(&broker);
    for topic in ["a", "b", "c"] {
        client.create_topic_with(topic, 2, &[("retention.ms", "-1")]).expect("created");
    }
    for (topic, partition) in [("a", 0), ("a", 1), ("a", 1), ("b", 0), ("c", 1)] {
        client.produce(topic, partition, b"value").expect("acknowledged");
    }
    client.produce("a", 2, b"value").expect_err("there is no such partition");
    client.fetch("a", 1, 0).expect("fetched");
    let batch = one_record_batch(b"value").len() as f64;
    for (series, value) in [
        (r#"millrace_topic_records_in_total{topic="a"}"#, 3.0),
        (r#"millrace_topic_records_in_total{topic="(other)"}"#, 2.0),
        (r#"millrace_topic_bytes_in_total{topic="a"}"#, 3.0 * batch),
        (r#"millrace_topic_bytes_out_total{topic="a"}"#, 2.0 * batch),
        (r#"millrace_topic_failed_produces_total{topic="a"}"#, 1.0),
        (r#"millrace_topic_log_size_bytes{topic="a"}"#, 3.0 * batch),
        (r#"millrace_request_duration_seconds_count{api="Produce"}"#, 6.0),
        (r#"millrace_request_errors_total{api="Produce",error="UNKNOWN_TOPIC_OR_PARTITION"}"#, 1.0),
        (r#"millrace_connections{listener="PLAINTEXT"}"#, 1.0),
        ("millrace_leader_partitions", 6.0),
        ("kafka_server_brokertopicmetrics_messagesin_total", 5.0),
        (r#"kafka_log_log_size{topic="a",partition="0"}"#, batch),
        (r#"kafka_log_log_size{topic="(other)",partition="(other)"}"#, 4.0 * batch),
    ] {
        listener.wait_for(series, Some(value));
    }
    assert!(!listener.get("/metrics").contains(r#"topic="b""#));
    assert!(!listener.get("/metrics").contains("millrace_tier_"), "it has no bucket");
    client.delete_topic("a").expect("deleted");
    client.delete_topic("a").expect_err("it is gone");
    listener.wait_for(r#"millrace_topic_records_in_total{topic="b"}"#, Some(0.0));
    assert!(!listener.get("/metrics").contains(r#"topic="a""#));
    assert_eq!(listener.value(r#"millrace_topic_records_in_total{topic="(other)"}"#), Some(2.0));
    let error = r#"api="DeleteTopics",error="UNKNOWN_TOPIC_OR_PARTITION""#;
    assert_eq!(listener.value(&format!("millrace_request_errors_total{{{error}}}")), Some(1.0));
    wait_for_line(&broker, "created topic c with 2 partition(s) and replication factor 1\n");
    wait_for_line(&broker, "changed the settings of topic c: retention.ms=-1\n");
    wait_for_line(&broker, "deleted topic a\n");
}

#[test]
fn groups_with_the_most_lag_have_series_until_they_are_deleted() {
    let (broker, listener) = start_broker(&[("millrace.metrics.max.groups", "1")]);
    let mut client = connect(&broker);
    client.create_topic_with("t", 1, &[("retention.ms", "-1")]).expect("created");
    for _ in 0..5 {
        client.produce("t", 0, b"value").expect("acknowledged");
    }
    let mut admin = Admin::connect(ClientConfig::new(broker.bootstrap())).expect("it responds");
    for (group, offset) in [(HOSTILE, 0), ("near", 3), ("nearer", 4), ("beyond", 9)] {
        commit(&mut admin, group, "t", &[offset]);
    }
    let escaped = HOSTILE.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
    let hostile = format!(r#"{{group="{escaped}",topic="t"}}"#);
    listener.wait_for(&format!("millrace_group_lag_records{hostile}"), Some(5.0));
    listener.wait_for(r#"millrace_group_lag_records{group="(other)",topic="(other)"}"#, Some(3.0));
    // The records have timestamps of 1970.
    let seconds = format!("millrace_group_lag_seconds{hostile}");
    eventually("the age is known", || listener.value(&seconds).filter(|it| *it > 1e9));
    admin.delete_group(HOSTILE).expect("deleted");
    listener.wait_for(&format!("millrace_group_lag_records{hostile}"), None);
    listener.wait_for(r#"millrace_group_lag_records{group="near",topic="t"}"#, Some(2.0));
}

#[test]
fn rebalances_of_both_protocols_are_counted_and_logged() {
    let (broker, listener) = start_broker(&[("group.initial.rebalance.delay.ms", "0")]);
    connect(&broker).create_topic("t", 1).expect("created");
    let consumers = ["classic", "consumer"].map(|protocol| {
        let mut config = librdkafka(&broker.bootstrap());
        config.set("group.id", protocol).set("group.protocol", protocol);
        let consumer: BaseConsumer = config.create().expect("a consumer");
        consumer.subscribe(&["t"]).expect("subscribed");
        consumer
    });
    eventually("both groups have rebalanced", || {
        consumers.iter().for_each(|consumer| drop(consumer.poll(Duration::ZERO)));
        let lines = broker.log().matches(", 1 member(s)\n").count();
        listener.value("millrace_group_rebalances_total").filter(|it| *it >= 2.0 && lines >= 2)
    });
    wait_for_line(&broker, "group classic rebalanced: generation 1, 1 member(s)\n");
    wait_for_line(&broker, "group consumer rebalanced: generation ");
}

#[test]
fn throttling_and_compaction_are_counted_and_changes_of_settings_are_logged() {
    let (broker, listener) = start_broker(&[("log.cleaner.backoff.ms", "100")]);
    let run = |line: &str, input: &str| {
        done_saying(&broker, &line.split(' ').collect::<Vec<_>>(), input);
    };
    let compacted = [("cleanup.policy", "compact"), ("max.compaction.lag.ms", "1")];
    let mut client = connect(&broker);
    client.create_topic_with("compacted", 1, &compacted).expect("created");
    run("produce --topic compacted --key-separator :", "key:old\nkey:new\n");
    run("configs alter --broker-defaults --add-config log.retention.ms=123456789", "");
    run("configs alter --client-defaults --add-config producer_byte_rate=1000", "");
    client.create_topic("t", 1).expect("created");
    client.produce("t", 0, &[0; 50_000]).expect("acknowledged, with a throttle time");
    listener.wait_for(r#"millrace_throttled_requests_total{api="Produce"}"#, Some(1.0));
    assert!(listener.value(r#"millrace_throttle_seconds_total{api="Produce"}"#) > Some(1.0));
    eventually("it is compacted", || {
        listener.value("millrace_compactions_total").filter(|count| *count > 0.0)
    });
    wait_for_line(&broker, "changed the settings of all brokers: log.retention.ms=123456789\n");
    wait_for_line(&broker, "changed the settings of client-id <default>: producer_byte_rate=1000");
}

#[test]
fn every_refused_connection_is_counted_and_few_are_logged() {
    let (broker, listener) = start_broker(&[("max.connections", "2")]);
    listener.wait_for(r#"millrace_connections{listener="PLAINTEXT"}"#, Some(0.0));
    let mut invalid = connect(&broker);
    invalid.send_raw(b"\xff\xff\xff\xffnot Kafka").expect("sent");
    listener.wait_for(r#"millrace_connections_refused_total{reason="invalid_request"}"#, Some(1.0));
    listener.wait_for(r#"millrace_connections{listener="PLAINTEXT"}"#, Some(0.0));
    let _admitted = [connect(&broker), connect(&broker)];
    listener.wait_for(r#"millrace_connections{listener="PLAINTEXT"}"#, Some(2.0));
    for _ in 0..100 {
        let mut refused = TcpStream::connect(broker.address()).expect("it listens");
        assert_eq!(refused.read(&mut [0]).ok(), Some(0));
    }
    listener
        .wait_for(r#"millrace_connections_refused_total{reason="max_connections"}"#, Some(100.0));
    wait_for_line(&broker, "refused a connection from 127.0.0.1: max.connections is reached\n");
    wait_for_line(&broker, "skipping lines about refused connections");
    assert!(broker.log().matches("refused a connection").count() < 50, "{}", broker.log());
}

#[test]
fn each_limit_has_one_series_for_its_fullest_shard() {
    let (broker, listener) = start_broker(&[
        ("millrace.transaction.max.ids", "4"),
        ("transaction.state.log.num.partitions", "2"),
    ]);
    for id in ["a", "b", "c"] {
        millrace_tests::transactions::init_producer(broker.address(), id).expect("accepted");
    }
    listener.wait_for(r#"millrace_limit_used_ratio{limit="transactional_ids"}"#, Some(0.5));
    let manual = fs::read_to_string(in_repository("docs/reference/limits.md")).expect("the manual");
    for series in listener.scrape().keys().filter(|it| it.starts_with("millrace_limit_used")) {
        let name = series.split('"').nth(1).expect("a label");
        assert!(manual.contains(&format!("`{name}`")), "{name}");
    }
}
