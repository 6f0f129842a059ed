//! The metrics and the console's view of tiered storage.

use std::{fs, path::Path};

use millrace_tests::{
    broker::fresh_folder,
    cluster::eventually,
    wire::{Connection, one_record_batch},
};
use serde_json::json;

use super::{Listener, RECORDS, TIER_URL, bucket_url, start_broker};

const SIZE: &str = r#"millrace_tier_size_bytes{topic="t"}"#;
const BACKLOG: &str = r#"millrace_tier_backlog_bytes{topic="t"}"#;

const TIERED: [(&str, &str); 4] = [
    ("remote.storage.enable", "true"),
    ("segment.bytes", "1048576"),
    ("local.retention.bytes", "1"),
    ("retention.ms", "-1"),
];

/// A segment holds only one such record.
const VALUE_BYTES: usize = 600_000;

/// The value of `millrace_tier_NAME`, if it is above 0.
fn positive(listener: &Listener, name: &str) -> Option<f64> {
    listener.value(&format!("millrace_tier_{name}")).filter(|value| *value > 0.0)
}

/// Deletes the objects under `folder` that are large enough to hold a record.
fn delete_parts(folder: &Path) {
    for entry in fs::read_dir(folder).expect("our own folder").flatten() {
        match entry.metadata() {
            Ok(it) if it.is_dir() => delete_parts(&entry.path()),
            Ok(it) if it.len() >= VALUE_BYTES as u64 => {
                fs::remove_file(entry.path()).expect("gone")
            }
            _ => {}
        }
    }
}

/// Partition 0 has two batches of this size in the bucket, and partition 1 has one.
fn check_console(listener: &Listener, batch: usize) {
    let topics = &listener.ask("topics")["rows"];
    assert_eq!(topics[0]["remote"], json!({ "sizeBytes": 3 * batch, "partitions": 2 }));
    assert!(topics[1]["name"] == "untiered" && topics[1]["remote"].is_null(), "{topics}");
    let first = &listener.ask("partitions?name=t")["rows"][0];
    assert_eq!([&first["sizeBytes"], &first["remote"]["sizeBytes"]], [batch, 2 * batch]);
    listener.ask_until("offsets?name=t", |it| {
        it["ranges"][0] == json!({ "partition": 0, "from": 0, "to": 3 })
    });
    listener.ask_until("records?name=t&ranges=0:0:1", |it| it["records"][0]["offset"] == 0);
}

#[test]
fn the_metrics_and_the_console_show_uploads_downloads_and_an_outage() {
    let (folder, jmx) = (fresh_folder("tier"), ("millrace.metrics.jmx.names", "true"));
    // A segment that is uploaded before it is sealed stays on disk until the next check.
    let checks = ("log.retention.check.interval.ms", "200");
    let (broker, listener) =
        start_broker(&[(TIER_URL, &bucket_url(&folder)), RECORDS, jmx, checks]);
    let mut client = Connection::open(broker.address()).expect("it listens");
    client.create_topic_with("t", 2, &TIERED).expect("created");
    client.create_topic("untiered", 1).expect("created");
    let value = vec![7; VALUE_BYTES];
    let batch = one_record_batch(&value).len();
    let mut produce = |index| eventually("it appends", || client.produce("t", index, &value).ok());
    assert_eq!([0, 0, 0, 1, 1].map(&mut produce), [0, 1, 2, 0, 1]);
    // The leader frees downloads that nobody reads, so this keeps reading.
    eventually("the first record is read from the bucket", || {
        listener.ask("records?name=t&ranges=0:0:1");
        positive(&listener, "downloaded_bytes_total")
            .and(positive(&listener, "download_memory_bytes"))
    });
    let [one, two, three] = [1, 2, 3].map(|batches| Some((batches * batch) as f64));
    listener.wait_for(SIZE, three);
    listener.wait_for(r#"millrace_topic_log_size_bytes{topic="t"}"#, two);
    listener.wait_for("millrace_tier_uploaded_bytes_total", three);
    listener.wait_for("kafka_server_brokertopicmetrics_remotelogsizebytes", three);
    for series in [BACKLOG, "millrace_tier_backlog_age_seconds", "millrace_tier_failing_partitions"]
    {
        listener.wait_for(series, Some(0.0));
    }
    let start = |topic| format!(r#"kafka_log_log_logstartoffset{{topic="{topic}",partition="0"}}"#);
    listener.wait_for(&start("untiered"), Some(0.0));
    assert_eq!(listener.value(&start("t")), None, "the local start is not the earliest offset");
    check_console(&listener, batch);

    // Partition 1 has not been read, so its download finds the object missing.
    delete_parts(&folder.path().join("bucket"));
    eventually("the log reports the missing object", || {
        listener.ask("records?name=t&ranges=1:0:1");
        broker.log().contains("see \"Faults\"").then_some(())
    });
    fs::rename(folder.path().join("bucket"), folder.path().join("away")).expect("our own folder");
    produce(0);
    listener.wait_for(BACKLOG, one);
    for name in
        ["backlog_age_seconds", "failing_partitions", "failures_total", "corrupt_objects_total"]
    {
        eventually(name, || positive(&listener, name));
    }
    for (name, value) in [("store_failing", 1.0), ("backup_stalled", 1.0), ("locked_out", 0.0)] {
        listener.wait_for(&format!("millrace_tier_{name}"), Some(value));
    }
    fs::create_dir_all(folder.path().join("bucket/.scratch")).expect("our own folder");
    listener.wait_for("millrace_tier_locked_out", Some(1.0));
}
