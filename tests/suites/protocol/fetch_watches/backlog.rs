//! A consumer that is far behind: what the broker reads for it, and how long it waits.

use std::{net::SocketAddr, time::Duration};

use millrace_tests::{
    broker::{Broker, Options, fresh_folder},
    cluster_records::batch,
    imitated::{Disk, Model},
    kernel::{Signal, disk_read_bytes},
    mount::may_mount_with,
    wire::{ApiKey, Connection, produce_body, produced_at},
};

use super::consumer::{Consumer, FOR_EVER_MS};

pub(super) const TOPIC: &str = "backlog";
pub(super) const MIB: i32 = 1 << 20;

/// Appends `count` batches of two records, with `bytes` in each batch.
pub(super) fn append(broker: SocketAddr, partition: i32, count: usize, bytes: usize) {
    let value = "v".repeat(bytes / 2);
    let body = produce_body(TOPIC, partition, &batch((-1, -1), &[("a", &value), ("b", &value)]));
    let mut producer = Connection::open(broker).expect("it accepts");
    for _ in 0..count {
        produced_at(&producer.call(ApiKey::Produce, 7, &body).expect("a response"))
            .expect("stored");
    }
}

pub(super) fn start(options: Options, partitions: i32, topic: &[(&str, &str)]) -> Broker {
    let broker = Broker::start(options.with("millrace.scrub.bytes.per.second", "0"));
    let mut admin = Connection::open(broker.address()).expect("it accepts");
    admin.create_topic_with(TOPIC, partitions, topic).expect("created");
    broker
}

fn read_all(mut consumer: Consumer, partitions: i32, mut batches_left: usize) {
    (0..partitions).for_each(|index| consumer.seek((TOPIC, index), 0));
    while batches_left > 0 {
        for (key, told) in consumer.fetch(FOR_EVER_MS, 1) {
            for offset in told.offsets {
                assert_eq!(offset, consumer.positions()[&key], "no batch is skipped");
                consumer.seek(key, offset + 2);
                batches_left -= 1;
            }
        }
    }
}

#[test]
#[ignore = "needs root"]
fn a_device_with_a_long_latency_gets_many_reads_at_once() {
    if !may_mount_with(&["mkfs.ext4", "losetup"]) {
        return;
    }
    let model = Model { latency: Duration::from_millis(20), ..Model::SERVER };
    for (partitions, batches, bytes) in [(1, 300, 400_000), (200, 1, 100_000)] {
        let point = fresh_folder("imitated");
        let disk = Disk::new(model, "ext4", 2048, point.path(), point.path()).expect("a disk");
        let data_dir = Some(point.path().join("data"));
        let options = Options { data_dir, ..Options::default() }.with_shards(1);
        let mut broker = start(options, partitions, &[]);
        (0..partitions).for_each(|index| append(broker.address(), index, batches, bytes));
        broker.stop(Signal::Terminate);
        broker.restart();
        disk.take_counters();
        let total = batches * partitions.unsigned_abs() as usize;
        let consumer = Consumer::new(broker.address(), true).with_limits(50 * MIB, MIB);
        read_all(consumer, partitions, total);
        let counters = disk.take_counters();
        let percent = 100 * counters.read_bytes / (total * bytes) as u64;
        println!("{partitions} partitions: {percent} % were read; {counters:?}");
        assert!(counters.most_in_flight >= 8 && percent <= 120);
    }
}

/// Restarts a broker with this backlog, and reads it with several limits and numbers of shards.
fn assert_reads_once(options: Options, partitions: i32, batches: usize) {
    const BATCH_BYTES: usize = 500_000;
    let mut broker = start(options, partitions, &[]);
    (0..partitions).for_each(|index| append(broker.address(), index, batches, BATCH_BYTES));
    let total = batches * partitions.unsigned_abs() as usize;
    // In the last two cases, each batch exceeds the limit of its partition.
    let cases = [
        (1, 50 * MIB, MIB),
        (1, MIB, MIB),
        (3, 5 * MIB, 900_000),
        (1, MIB, 1),
        (3, 50 * MIB, 300_000),
    ];
    for (case @ (shards, all, each), has_session) in
        cases.into_iter().zip([true, true, false, false, true])
    {
        broker.stop(Signal::Terminate);
        broker.restart_with_shards(shards);
        let consumer = Consumer::new(broker.address(), has_session).with_limits(all, each);
        let before = disk_read_bytes(broker.pid()).expect("it runs");
        read_all(consumer, partitions, total);
        let read = disk_read_bytes(broker.pid()).expect("it runs") - before;
        let percent = 100 * read / (total * BATCH_BYTES) as u64;
        assert!((90..=120).contains(&percent), "{case:?}: it has read {percent}% of the backlog");
    }
}

/// With two batches in each partition, nothing is read ahead, so timing has no effect.
#[test]
fn a_fetch_reads_from_disk_only_what_it_returns() {
    assert_reads_once(Options::default().with("millrace.cache.bytes", "0"), 24, 2);
}

#[test]
#[ignore = "long: it writes 1 GB and reads it four times"]
fn a_large_backlog_is_read_once_with_the_default_cache() {
    assert_reads_once(Options::default(), 200, 10);
}

#[test]
fn a_batch_that_does_not_fit_is_not_taken_for_the_end_of_its_segment() {
    let mut broker = start(Options::default().with_shards(2), 2, &[("segment.bytes", "1048576")]);
    append(broker.address(), 0, 1, 100);
    append(broker.address(), 1, 1, 1_000_000);
    append(broker.address(), 1, 1, 100_000);
    broker.stop(Signal::Terminate);
    broker.restart();
    let mut consumer = Consumer::new(broker.address(), true).with_limits(MIB, 200_000);
    consumer.seek((TOPIC, 1), 0);
    for (offset, expected) in [(0, vec![]), (2, vec![0])] {
        consumer.seek((TOPIC, 0), offset);
        assert_eq!(consumer.fetch(FOR_EVER_MS, 1)[&(TOPIC, 1)].offsets, expected);
    }
}

#[test]
fn a_consumer_with_a_backlog_does_not_wait_for_more_than_its_limits_allow() {
    let broker = start(Options::default().with_shards(2), 2, &[("segment.bytes", "4000000")]);
    // The active segment begins at offset 14.
    append(broker.address(), 0, 13, 500_000);
    // It is in an older segment, its backlog exceeds the minimum, or its only partition is full.
    for (offset, min_bytes, has_idle) in
        [(0, 40 * MIB, true), (14, 2 * MIB, true), (14, 40 * MIB, false)]
    {
        let mut consumer = Consumer::new(broker.address(), false);
        consumer.seek((TOPIC, 0), offset);
        if has_idle {
            consumer.seek((TOPIC, 1), 0);
        }
        let told = consumer.fetch(FOR_EVER_MS, min_bytes);
        assert_eq!(told[&(TOPIC, 0)].offsets.first(), Some(&offset));
    }
}
