//! A share fetch visits only the partitions that have records, and reads little more than it takes.

use std::time::Instant;

use millrace_tests::{
    broker::Options,
    kernel::{Signal, disk_read_bytes},
};

use super::{Consumer, FOR_EVER_MS, TOPIC, connect, eventually, locks, start_with};
use crate::protocol::fetch_watches::counters::{Counters, VISITS};

/// A session attaches to all its partitions again after so many seconds, and then visits them.
const TOKEN_CHECK_SECONDS: u64 = 10;

#[test]
fn a_record_costs_one_visit_and_wakes_a_worker_in_any_partition() {
    let (options, counters) = Counters::enable(Options::default());
    let (_broker, address) = start_with(options, 40, &[]);
    let (mut worker, mut producer) = (Consumer::new(address), connect(address));
    let started = Instant::now();
    eventually("it has attached to all partitions", || worker.poll().is_empty().then_some(()));
    let [before] = counters.now([VISITS]);
    for (offset, index) in (0..5).flat_map(|offset| (0..40).map(move |index| (offset, index))) {
        worker.begin_fetch(FOR_EVER_MS);
        producer.produce(TOPIC, index, b"job").expect("stored");
        assert_eq!(locks(&worker.fetched()), [(offset..offset + 1, 1)]);
    }
    let visits = counters.now([VISITS])[0] - before;
    let checks = started.elapsed().as_secs() / TOKEN_CHECK_SECONDS;
    assert!((200..=200 + 40 * checks).contains(&visits), "{visits} visits, {checks} checks");
}

#[test]
fn a_fetch_of_few_records_reads_few_from_disk() {
    let options = Options::default().with("millrace.scrub.bytes.per.second", "0");
    let (mut broker, address) = start_with(options, 8, &[]);
    let mut producer = connect(address);
    for index in (0..8).cycle().take(8 * 12) {
        producer.produce(TOPIC, index, &[0; 25_000]).expect("stored");
    }
    broker.stop(Signal::Terminate);
    broker.restart();
    let mut worker = Consumer::limited(address, 2);
    worker.take();
    let before = disk_read_bytes(broker.pid()).expect("it runs");
    (0..6).for_each(|_| drop(worker.take()));
    let read = disk_read_bytes(broker.pid()).expect("it runs") - before;
    assert!((1..4 * 6 * 50_000).contains(&read), "{read} bytes");
}
