//! `millrace mirror run`, `status` and `verify`, from Millrace and from a scripted source.

mod commands;
mod divergence;
mod expired_keys;
mod faults;
mod logs;
mod old_formats;
mod scripted;

use std::net::SocketAddr;

use millrace_engine::batch::Header;
use millrace_net::client::{admin::Admin, config::ClientConfig};
use millrace_tests::{
    broker::{Broker, Options},
    cluster::eventually,
    cluster_records,
    mirror::Mirror,
    wire::Connection,
};

const TO_END: [&str; 2] = ["run", "--exit-at-end"];
const VERIFY_NOW: [&str; 2] = ["verify", "--wait=0"];

fn options() -> Options {
    Options::default().with_shards(1).with("offsets.topic.num.partitions", "1")
}

/// A source with the topic `t`, a target, and the mirror between them.
fn pair(partitions: i32) -> (Broker, Broker, Mirror) {
    let (source, target) = (Broker::start(options()), Broker::start(options()));
    link(source.address()).create_topic("t", partitions).expect("created");
    let mirror = Mirror::new(&source.bootstrap(), &target.bootstrap());
    (source, target, mirror)
}

fn link(broker: SocketAddr) -> Connection {
    Connection::open(broker).expect("it listens")
}

fn admin(broker: &Broker) -> Admin {
    Admin::connect(ClientConfig::new(broker.bootstrap())).expect("it answers")
}

/// Appends `count` batches that have one record of `bytes`.
fn produce(broker: &Broker, partition: (&str, i32), count: usize, bytes: usize) {
    let mut admin = admin(broker);
    for number in 0..count {
        let batch = cluster_records::batch((-1, -1), &[(&number.to_string(), &"x".repeat(bytes))]);
        admin.produce_batch(partition, &batch).expect("stored");
    }
}

fn end_of(broker: &Broker, topic: &str) -> i64 {
    link(broker.address()).end_offset(topic, 0).expect("it exists")
}

fn wait_for_end(broker: &Broker, (topic, partition): (&str, i32), end: i64) {
    eventually("the copy reaches its end", || {
        link(broker.address()).end_offset(topic, partition).ok().filter(|it| *it == end)
    });
}

/// A stored batch with these keys and values. An empty value is a tombstone.
fn batch(offset: i64, epoch: i32, records: &[(&str, &str)]) -> Vec<u8> {
    let mut bytes = cluster_records::batch((-1, -1), records);
    let mut header = Header::from_prefix(&bytes).expect("a batch");
    (header.base_offset.0, header.partition_leader_epoch.0) = (offset, epoch);
    *bytes.first_chunk_mut().expect("a header") = header.encode();
    bytes
}

#[track_caller]
fn assert_says(output: &str, texts: &[&str]) {
    for text in texts {
        assert!(output.contains(text), "no {text:?} in:\n{output}");
    }
}
