//! One node with up to 64 shards.

use millrace_tests::{
    broker::{Broker, Options},
    cluster::eventually,
    cluster_records::Traffic,
    port::free_port,
    wire::{ApiKey, Connection, Writer},
};

use super::{
    IN_TURN, METRICS_LISTENER, NO_LAG,
    counts::{Footprint, Messages},
    produce_from_each_shard,
};

fn with_shards(shards: u64) -> Options {
    Options::default().with_shards(usize::try_from(shards).expect("a small number"))
}

/// A Fetch request of version 4 that waits for a record at `offset` in any of `partitions`.
fn long_poll(topic: &str, partitions: &[i32], offset: i64) -> Vec<u8> {
    let mut body = Writer::default();
    body.i32(-1).i32(600_000).i32(1).i32(50 << 20).u8(0);
    body.i32(1).string(topic).i32(i32::try_from(partitions.len()).expect("a small number"));
    for partition in partitions {
        body.i32(*partition).i64(offset).i32(1 << 10);
    }
    body.bytes
}

#[test]
#[ignore = "starts 64 shards"]
fn an_idle_node_is_linear_in_its_shards() {
    for shards in [2, 4, 8, 16, 64] {
        let broker = Broker::start(with_shards(shards));
        let footprint = Footprint::of(broker.pid());
        println!("1 node, {shards} shards, idle: {footprint}");
        footprint.assert_linear(shards, 0);
    }
}

#[test]
#[ignore = "waits a minute for metrics"]
fn messages_between_shards_follow_their_formulas() {
    for shards in [2, 4, 8, 16, 64] {
        let listener = format!("127.0.0.1:{}", free_port());
        let options = with_shards(shards).with(METRICS_LISTENER, &listener);
        let broker = Broker::start(options.with(NO_LAG.0, NO_LAG.1).with(IN_TURN.0, IN_TURN.1));
        let connect = || Connection::open(broker.address()).expect("it accepts");
        let mut messages = Messages::when_quiet(vec![listener]);
        // Each shard gets one partition, so all but one are remote to any connection.
        let (count, remote) = (i32::try_from(shards).expect("a small number"), shards - 1);
        let partitions: Vec<_> = (0..count).collect();
        let per_round = 2 * shards * remote;

        connect().create_topic("wide", count).expect("created");
        messages.assert_sent(4 * remote, "a change of the metadata");

        let records = produce_from_each_shard(broker.address(), shards, "wide", &partitions);
        messages.assert_sent(per_round, "producing");

        let mut consumer = connect();
        consumer
            .send(ApiKey::Fetch, 4, &long_poll("wide", &partitions, count.into()))
            .expect("sent");
        messages.assert_sent(4 * remote, "a first fetch, which registers and reads");
        connect().produce("wide", 0, b"value").expect("acknowledged");
        consumer.receive().expect("the record ends the wait");
        // The record takes two messages unless it is produced on its partition's shard, and three
        // wake the fetch and read unless that waits there.
        let woken = messages.assert_sent_within(0..=5, "a woken fetch");
        println!(
            "1 node, {shards} shards: {} messages per change of the metadata, {:.2} per \
             produced record, {woken} per record with a waiting consumer of all partitions",
            4 * remote,
            per_round as f64 / records as f64,
        );
    }
}

#[test]
#[ignore = "starts 16 shards"]
fn sixteen_shards_keep_every_record_through_a_kill() {
    let mut broker = Broker::start(with_shards(16).with("offsets.topic.num.partitions", "1"));
    let mut connection = Connection::open(broker.address()).expect("it accepts");
    connection.create_topic("numbers", 32).expect("created");
    let traffic = Traffic::start_at(&broker.bootstrap(), "numbers", 32);
    (0..10).for_each(|_| traffic.wait_for_progress());
    broker.kill();
    broker.restart();
    (0..10).for_each(|_| traffic.wait_for_progress());
    traffic.verify_at(&broker.bootstrap());
}

#[test]
fn connection_limits_hold_for_the_whole_node() {
    for setting in ["max.connections", "listener.name.plaintext.max.connections"] {
        let broker = Broker::start(with_shards(4).with(setting, "2"));
        let connect = || {
            let mut connection = Connection::open(broker.address()).ok()?;
            connection.api_versions().ok().map(|_| connection)
        };
        // The broker may not have seen the end of an earlier connection yet.
        let _open = [(); 2].map(|()| eventually("a place is free", connect));
        assert!((0..4).all(|_| connect().is_none()), "a shard has exceeded {setting}");
    }
}
