//! The cost of an index, a read and a search by time does not follow the size of the segment.

use std::{
    fs::{self, File},
    io::{BufWriter, Write},
    ops::Range,
    os::unix::fs::FileExt,
    path::PathBuf,
};

use millrace_engine::batch::Header;
use millrace_tests::{
    broker::{Broker, Options},
    kernel::{self, Signal},
    wire::{Connection, one_record_batch},
};

const TOPIC: &str = "large";
/// Kafka gives each such batch an index entry.
const VALUE: [u8; 4_200] = [7; 4_200];
/// So many batches take 33 MiB.
const FEW: i64 = 8_000;
/// So many nearly fill a segment of the default size.
const FULL: i64 = 250_000;

fn path(broker: &Broker, base: i64, suffix: &str) -> PathBuf {
    broker.data_dir().join(format!("{TOPIC}-0/{base:020}.{suffix}"))
}

fn connect(broker: &Broker) -> Connection {
    Connection::open(broker.address()).expect("it answers")
}

fn restart(broker: &mut Broker) {
    assert!(broker.stop(Signal::Terminate).0.success());
    broker.restart();
}

/// A broker that has recovered these segments, and has then been restarted cleanly. Each batch has
/// one record.
fn broker_with(segments: impl IntoIterator<Item = Range<i64>>, time_of: fn(i64) -> i64) -> Broker {
    let options = Options::default().with_shards(1).with("log.retention.ms", "-1");
    let mut broker = Broker::start(options.with("millrace.cache.bytes", "0"));
    connect(&broker).create_topic(TOPIC, 1).expect("created");
    connect(&broker).produce(TOPIC, 0, &VALUE).expect("acknowledged");
    assert!(broker.stop(Signal::Terminate).0.success());
    let mut batch = fs::read(path(&broker, 0, "log")).expect("the segment");
    for offsets in segments {
        let file = File::create(path(&broker, offsets.start, "log")).expect("created");
        let mut file = BufWriter::with_capacity(1 << 20, file);
        for offset in offsets {
            batch[..8].copy_from_slice(&offset.to_be_bytes());
            batch[27..43].copy_from_slice(&time_of(offset).to_be_bytes().repeat(2));
            let checksum = crc32c::crc32c(&batch[21..]);
            batch[17..21].copy_from_slice(&checksum.to_be_bytes());
            file.write_all(&batch).expect("written");
        }
        file.flush().expect("written");
    }
    broker.restart();
    restart(&mut broker);
    broker
}

/// Fetches from `next` on, and returns the offset after the response.
fn fetch(link: &mut Connection, mut next: i64) -> i64 {
    let batches = link.fetch(TOPIC, 0, next).expect("served");
    assert!(!batches.is_empty(), "nothing at {next}");
    let mut rest = &batches[..];
    while let Some(header) = Header::from_prefix(rest) {
        assert_eq!(header.base_offset.0, next);
        (next, rest) = (next + 1, &rest[header.size_bytes()..]);
    }
    next
}

fn read_without_indexes(batches: i64) {
    let broker = broker_with([0..batches, batches..batches + 1], |offset| offset);
    for suffix in ["index", "timeindex"] {
        // A missing index would be rebuilt, but this makes any use of it fail.
        fs::remove_file(path(&broker, 0, suffix)).expect("removed");
        fs::create_dir(path(&broker, 0, suffix)).expect("created");
    }
    let (mut link, mut readers) = (connect(&broker), [0; 3]);
    while readers[0] <= batches {
        for reader in [0, 0, 0, 1, 1, 2] {
            if readers[reader] <= batches {
                readers[reader] = fetch(&mut link, readers[reader]);
            }
        }
    }
    assert!(link.fetch(TOPIC, 0, 1).is_err(), "a seek does use the index");
}

#[test]
fn sequential_readers_need_no_index() {
    read_without_indexes(FEW);
}

#[test]
#[ignore = "long: writes 1 GiB"]
fn sequential_readers_of_a_full_segment_need_no_index() {
    read_without_indexes(FULL);
}

/// A shutdown writes the entries that the active segment has in memory.
fn index_bytes(broker: &Broker) -> u64 {
    let length = |suffix| fs::metadata(path(broker, 0, suffix)).expect("written").len();
    length("index") + length("timeindex")
}

#[test]
fn the_index_of_an_active_segment_is_small() {
    let bytes = index_bytes(&broker_with(Some(0..FEW), |offset| offset));
    assert!(bytes < 10 << 10, "{bytes} bytes");
}

#[test]
#[ignore = "long: writes 1 GiB"]
fn the_index_of_a_full_active_segment_is_small() {
    let brokers = [FEW, FULL].map(|batches| broker_with(Some(0..batches), |offset| offset));
    let [few, full] = brokers.each_ref().map(|broker| {
        fetch(&mut connect(broker), 1);
        kernel::anonymous_bytes(broker.pid()).expect("it runs")
    });
    assert!(full < few + (3 << 20), "{full} bytes of memory against {few}");
    assert!(index_bytes(&brokers[1]) < 90 << 10);
}

#[test]
fn a_search_by_time_skips_the_batches_after_an_outlier() {
    let broker = broker_with(Some(0..FEW), |offset| if offset == 5 { FEW - 100 } else { offset });
    // A search that reads the middle of the segment fails.
    let file = File::options().write(true).open(path(&broker, 0, "log")).expect("opened");
    let middle = one_record_batch(&VALUE).len() as u64 * FEW.unsigned_abs() / 2;
    file.write_all_at(&[0; 100], middle).expect("written");
    let mut link = connect(&broker);
    for (time, offset) in [(FEW - 100, 5), (FEW - 99, FEW - 99), (FEW - 1, FEW - 1)] {
        assert_eq!(link.offset_at(TOPIC, 0, time).expect("answered"), offset);
    }
}
