//! Compaction needs the same memory for a segment of any size, whatever its batches are like.

use std::fs;

use millrace_engine::batch::{
    BatchBuilder, BatchOptions, Codec, Header, NewRecord, for_each_record,
};
use millrace_tests::{
    broker::{Broker, Options},
    cgroup::Cgroup,
    cluster::eventually,
    kernel::{self, Signal},
    random::Random,
    wire::{self, ApiKey, Connection},
};

const TOPIC: &str = "table";
const MIB: u64 = 1 << 20;

/// The records at multiples of this offset share a key. All other keys are unique.
const UPDATE_EVERY: i64 = 11;

/// What the producer sends.
struct Load {
    codec: Codec,
    value_bytes: usize,
    /// The number of records in each batch, in a cycle.
    batches: &'static [i64],
}

fn key(offset: i64) -> [u8; 8] {
    if offset % UPDATE_EVERY == 0 { [0; 8] } else { offset.to_be_bytes() }
}

/// Writes until the second segment has one batch. Returns the end offsets of both segments.
fn fill(broker: &Broker, segment_bytes: u64, load: &Load) -> (i64, i64) {
    let mut link = Connection::open(broker.address()).expect("it answers");
    let settings = [("cleanup.policy", "compact"), ("flush.messages", "1000000000")];
    link.create_topic_with(TOPIC, 1, &settings).expect("created");
    let mut random = Random::new(1);
    let noise: Vec<_> = (0..MIB).map(|_| random.below(256).to_le_bytes()[0]).collect();
    let mut values = noise.chunks_exact(load.value_bytes).cycle();
    let (mut counts, mut first, mut end, mut bytes) = (load.batches.iter().cycle(), 0, 0, 0);
    while bytes <= segment_bytes {
        (first, end) = (end, end + counts.next().expect("a cycle"));
        let (mut builder, mut batch) = (BatchBuilder::new(), Vec::new());
        for key in (first..end).map(key) {
            let record =
                NewRecord { key: Some(&key), value: values.next(), ..NewRecord::default() };
            builder.push(&record).expect("fits");
        }
        let options = BatchOptions { codec: load.codec, ..BatchOptions::default() };
        builder.finish(&options, &mut batch).expect("builds");
        let response = link.call(ApiKey::Produce, 7, &wire::produce_body(TOPIC, 0, &batch));
        assert_eq!(wire::produced_at(&response.expect("a response")).expect("stored"), first);
        bytes += batch.len() as u64;
    }
    (first, end)
}

/// The offset in the file `cleaner-offset`.
fn compacted_before(broker: &Broker) -> Option<i64> {
    let bytes = fs::read(broker.data_dir().join(format!("{TOPIC}-0/cleaner-offset"))).ok()?;
    Some(i64::from_be_bytes(*bytes.last_chunk()?))
}

fn check_records(broker: &Broker, sealed_end: i64, end: i64) {
    let mut link = Connection::open(broker.address()).expect("it answers");
    let stays = |offset: &i64| offset % UPDATE_EVERY != 0 || offset + UPDATE_EVERY >= sealed_end;
    let mut expected = (0..end).filter(stays);
    let mut next = 0;
    while next < end {
        let fetched = link.fetch(TOPIC, 0, next).expect("fetched");
        let mut rest = &fetched[..];
        while let Some(header) = Header::from_prefix(rest)
            && let Some(batch) = rest.split_off(..header.size_bytes())
        {
            let read = for_each_record(batch, 64 << 20, |header, record| {
                let offset = record.offset(header).0;
                assert_eq!((Some(offset), record.key), (expected.next(), Some(&key(offset)[..])));
                true
            });
            read.expect("valid records");
            next = header.next_offset().0;
        }
    }
    assert_eq!(expected.next(), None);
}

/// Compacts one full segment. The peak memory may be `limit_bytes` above an idle broker's.
fn compact(options: Options, segment_bytes: u64, load: &Load, limit_bytes: u64) {
    let mut broker = Broker::start(options.with("log.cleaner.enable", "false"));
    let peak_bytes = |broker: &Broker| kernel::peak_resident_bytes(broker.pid()).expect("it runs");
    let (sealed_end, end) = fill(&broker, segment_bytes, load);
    broker.stop(Signal::Terminate);
    broker.restart();
    let idle_bytes = peak_bytes(&broker);
    broker.stop(Signal::Terminate);
    broker.restart_with(&[("log.cleaner.enable", "true"), ("log.cleaner.backoff.ms", "50")]);
    let mut reached = 0;
    while reached < sealed_end {
        reached = eventually("a compaction pass ends", || {
            let offset = compacted_before(&broker);
            let taken_bytes = peak_bytes(&broker).saturating_sub(idle_bytes);
            assert!(taken_bytes < limit_bytes, "compaction takes {} MiB", taken_bytes / MIB);
            offset.filter(|offset| *offset > reached)
        });
    }
    println!(
        "{sealed_end} records: {} MiB, {} ms of CPU",
        peak_bytes(&broker).saturating_sub(idle_bytes) / MIB,
        kernel::cpu_us(broker.pid()).expect("it runs") / 1_000
    );
    check_records(&broker, sealed_end, end);
}

fn compact_small_segment(codec: Codec, batches: &'static [i64]) {
    let bytes = 40 * MIB;
    let options = Options::default().with_shards(1).with("log.segment.bytes", &bytes.to_string());
    compact(options, bytes, &Load { codec, value_bytes: 1_000, batches }, 32 * MIB);
}

#[test]
fn small_batches_are_streamed() {
    compact_small_segment(Codec::None, &[1, 30]);
}

#[test]
fn compressed_batches_are_streamed() {
    compact_small_segment(Codec::Lz4, &[100]);
}

#[test]
fn batches_larger_than_a_read_are_streamed_among_small_ones() {
    compact_small_segment(Codec::None, &[1, 1_000, 3, 300]);
}

#[test]
#[ignore = "long: compacts a segment of 1 GiB in several passes"]
fn ten_million_keys_are_compacted_with_default_sizes_in_2_gib() {
    let cgroup = Cgroup::with_memory_limit(2_048 * MIB);
    let confinement = cgroup.as_ref().map(Cgroup::confinement).unwrap_or_default();
    let load = Load { codec: Codec::None, value_bytes: 78, batches: &[160] };
    let key_map_bytes = 128 * MIB;
    let options = Options { confinement, ..Options::default() };
    compact(options, 1_024 * MIB, &load, key_map_bytes + 64 * MIB);
}
