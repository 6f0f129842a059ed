//! A broker works on each `millrace.executor`. `.ci/long glommio` runs the I/O suites on glommio.

use std::fs;

use millrace_tests::{
    broker::{Broker, Options, may_use_io_uring},
    kernel::Signal,
    wire::Connection,
};

const EXECUTOR: &str = "millrace.executor";
const TOPIC: &str = "orders";
const PARTITIONS: i32 = 4;
const SHARDS: usize = 2;

fn value(partition: i32, offset: i64) -> Vec<u8> {
    format!("partition {partition}, record {offset}").into_bytes()
}

/// Appends the record at offset `end` to each partition, and reads all records back.
fn produce_and_consume(broker: &Broker, end: i64) {
    let mut link = Connection::open(broker.address()).expect("it answers");
    link.create_topic(TOPIC, PARTITIONS).expect("made, or there already");
    for partition in 0..PARTITIONS {
        let produced = link.produce(TOPIC, partition, &value(partition, end));
        assert_eq!(produced.expect("acknowledged"), end);
        for offset in 0..=end {
            let batches = link.fetch(TOPIC, partition, offset).expect("fetched");
            let value = value(partition, offset);
            assert!(batches.windows(value.len()).any(|it| it == value), "{partition}, {offset}");
        }
    }
}

/// glommio creates rings of its own beside the one of each shard.
fn runs_on_glommio(broker: &Broker) -> bool {
    let descriptors = fs::read_dir(format!("/proc/{}/fd", broker.pid())).expect("it runs");
    let targets = descriptors.flatten().filter_map(|it| fs::read_link(it.path()).ok());
    targets.filter(|it| it.to_string_lossy().contains("io_uring")).count() > SHARDS
}

#[test]
fn records_survive_a_kill_a_clean_stop_and_a_change_of_executor() {
    if !may_use_io_uring() {
        return;
    }
    let mut broker =
        Broker::start(Options::default().with_shards(SHARDS).with(EXECUTOR, "glommio"));
    assert!(runs_on_glommio(&broker));
    produce_and_consume(&broker, 0);
    broker.kill();
    broker.restart();
    produce_and_consume(&broker, 1);
    let (status, _) = broker.stop(Signal::Terminate);
    assert!(status.success(), "{status}");
    broker.restart_with(&[(EXECUTOR, "native")]);
    assert!(!runs_on_glommio(&broker));
    produce_and_consume(&broker, 2);
}
