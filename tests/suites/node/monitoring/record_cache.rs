//! The record cache of a real broker: what the kernel and the metrics say about its disk reads.

use std::{process::Command, thread};

use millrace_tests::{
    cgroup::Cgroup,
    kernel::{self, Signal},
    wire::Connection,
};

use super::*;

const VALUE_BYTES: usize = 600_000;

fn write(broker: &Broker, records: u8) {
    let mut link = Connection::open(broker.address()).expect("it answers");
    link.create_topic("t", 1).expect("created");
    for record in 0..records {
        link.produce("t", 0, &vec![record; VALUE_BYTES]).expect("accepted");
    }
}

/// Four consumers read everything at once. Returns the bytes that the broker has read from disk.
fn read(broker: &Broker, records: u8) -> u64 {
    let disk_bytes = || kernel::disk_read_bytes(broker.pid()).expect("it runs");
    let (before, address) = (disk_bytes(), broker.address());
    let consume = || {
        let mut link = Connection::open(address).expect("it answers");
        for record in 0..records {
            let batch = link.fetch("t", 0, record.into()).expect("served");
            // The value is followed by the count of headers.
            let value = &batch[batch.len() - 1 - VALUE_BYTES..batch.len() - 1];
            assert!(value == vec![record; VALUE_BYTES], "record {record} has changed");
        }
    };
    thread::scope(|scope| (0..4).for_each(|_| drop(scope.spawn(consume))));
    disk_bytes() - before
}

fn four_consumers_share_one_copy() {
    const RECORDS: u8 = 60;
    let bytes = u64::from(RECORDS) * VALUE_BYTES as u64;
    // The tails then hold a quarter of the records.
    let (mut broker, listener) = start_broker(&[("millrace.buffer.bytes", "16777216")]);
    let reaches = |series: &str, least: u64| {
        eventually(series, || listener.value(series).filter(|value| *value >= least as f64))
    };
    write(&broker, RECORDS);
    assert!(read(&broker, RECORDS) < bytes / 4, "recent records come from memory");
    reaches("millrace_cache_hit_bytes_total", 4 * bytes);
    assert_eq!(listener.value("millrace_cache_miss_bytes_total"), Some(0.0));

    broker.stop(Signal::Terminate);
    broker.restart();
    assert!(read(&broker, RECORDS) < bytes * 3 / 2, "one disk read serves all");
    reaches("millrace_cache_hit_bytes_total", 3 * bytes);
    assert!(reaches("millrace_cache_miss_bytes_total", bytes) < (bytes + 100_000) as f64);
}

#[test]
fn four_consumers_cause_no_disk_read_of_recent_records_and_one_of_older_ones() {
    four_consumers_share_one_copy();
}

#[test]
fn responses_are_copied_if_a_seccomp_filter_denies_splicing() {
    kernel::without_vmsplice(four_consumers_share_one_copy);
}

#[test]
#[ignore = "writes 150 MB, and fills a cgroup"]
fn the_cache_gives_memory_back_to_another_program_of_its_cgroup() {
    const RECORDS: u8 = 250;
    let Some(cgroup) = Cgroup::with_memory_limit(400 << 20) else { return };
    let listener = Listener::free();
    let options = Options { confinement: cgroup.confinement(), ..Options::default() };
    let broker = Broker::start(options.with_shards(1).with(LISTENER, &listener.0));
    let used_mb = || listener.value("millrace_cache_used_bytes").map(|bytes| bytes / 1e6);
    write(&broker, RECORDS);
    read(&broker, RECORDS);
    eventually("the cache is full", || used_mb().filter(|used| *used > 60.0));
    let resident_bytes = || kernel::resident_bytes(broker.pid()).expect("the broker is alive");
    let before = resident_bytes();

    // Shared memory counts for the cgroup of the process that fills it.
    let other = tempfile::NamedTempFile::new_in("/dev/shm").expect("created");
    for size in ["150M", "220M"] {
        let mut fill = Command::new("fallocate");
        cgroup.confinement().apply(fill.args(["--length", size]).arg(other.path()));
        assert!(fill.status().expect("it starts").success());
        eventually("the cache shrinks", || used_mb().filter(|used| *used < 60.0));
    }
    eventually("the memory is free", || (resident_bytes() + (30 << 20) < before).then_some(()));
    read(&broker, RECORDS);
}
