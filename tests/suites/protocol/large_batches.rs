//! A batch whose records must be looked at, and which takes long, holds up its own connection only:
//! its shard goes on serving others, keeps the connection's order, and stops when told to.

use std::{
    io,
    sync::atomic::{AtomicBool, AtomicUsize, Ordering},
    time::{Duration, Instant},
};

use millrace_engine::batch::{BatchBuilder, BatchOptions, Codec, NewRecord};
use millrace_tests::{
    broker::{Broker, Options},
    kernel::Signal,
    speed,
    wire::{self, ApiKey, Connection, Reader, Writer},
};

/// A bound on timestamps, which makes the broker look at records; none of ours breaks it.
const LOOK_AT_RECORDS: (&str, &str) = ("message.timestamp.before.max.ms", "9000000000000000000");

const LARGE_BATCHES: usize = 8;

/// Kafka's codes.
const CORRUPT_MESSAGE: i16 = 2;
const INVALID_TIMESTAMP: i16 = 32;

/// Requests of others per large one that must be served meanwhile. Work on the shard's own thread
/// would allow one at best.
const SMALL_PER_LARGE: usize = 5;

/// The number of records in a large batch. In the long run the batch decompresses to almost the
/// largest size allowed, which takes seconds in an unoptimized build.
fn large_records() -> i64 {
    if speed::is_checked() { 4_000_000 } else { 200_000 }
}

fn large_batch(codec: Codec) -> Vec<u8> {
    let mut builder = BatchBuilder::new();
    for _ in 0..large_records() {
        let record = NewRecord { timestamp_ms: 1, value: Some(b"value"), ..NewRecord::default() };
        builder.push(&record).expect("fits");
    }
    let mut batch = Vec::new();
    builder.finish(&BatchOptions { codec, ..BatchOptions::default() }, &mut batch).expect("builds");
    batch
}

/// A broker of one shard with a topic that looks at records, and one beside it.
fn broker(settings: &[(&str, &str)]) -> Broker {
    let broker = Broker::start(Options::default().with_shards(1));
    let mut link = Connection::open(broker.address()).expect("it answers");
    let size = [("max.message.bytes", "104857600")];
    let settings: Vec<_> = settings.iter().chain(&size).copied().collect();
    link.create_topic_with("looked-at", 1, &settings).expect("made");
    // Without a flush for each request, the speed of the disk does not limit their number.
    link.create_topic_with("small", 1, &[("flush.messages", "1000000")]).expect("made");
    broker
}

/// Sends a batch without waiting for the answer.
fn send(link: &mut Connection, batch: &[u8]) {
    let body = wire::produce_body("looked-at", 0, batch);
    link.send(ApiKey::Produce, 7, &body).expect("the broker reads");
}

/// The error and the base offset of the next answer.
fn answer(link: &mut Connection) -> io::Result<(i16, i64)> {
    let (_, answer) = link.receive()?;
    let mut answer = Reader::new(&answer);
    let (_topics, _name) = (answer.i32()?, answer.string()?);
    let (_partitions, _index, error) = (answer.i32()?, answer.i32()?, answer.i16()?);
    Ok((error, answer.i64()?))
}

/// Produces to the other topic until told to stop, counting.
fn produce_meanwhile(broker: &Broker, stop: &AtomicBool, count: &AtomicUsize) {
    let mut link = Connection::open(broker.address()).expect("it answers");
    while !stop.load(Ordering::Relaxed) {
        link.produce("small", 0, b"value").expect("a small batch is served");
        count.fetch_add(1, Ordering::Relaxed);
    }
}

/// Sends large batches, each followed by a small one, and checks their offsets. Returns by how much
/// `count` grew between the last request and the last response.
fn send_large(link: &mut Connection, batch: &[u8], count: &AtomicUsize) -> usize {
    let mut expected = link.end_offset("looked-at", 0).expect("the partition is there");
    for _ in 0..LARGE_BATCHES {
        send(link, batch);
        // Its place is behind the large one's, however long that takes.
        send(link, &wire::one_record_batch(b"value"));
    }
    let before = count.load(Ordering::Relaxed);
    for records in [large_records(), 1].repeat(LARGE_BATCHES) {
        let answer = answer(link).expect("every batch is answered");
        assert_eq!(answer, (0, expected), "batches take their places as they were sent");
        expected += records;
    }
    count.load(Ordering::Relaxed) - before
}

fn others_are_served_meanwhile(codec: Codec, settings: &[(&str, &str)]) {
    const LEAST: usize = SMALL_PER_LARGE * LARGE_BATCHES;
    let broker = broker(settings);
    let batch = large_batch(codec);
    let mut link = Connection::open(broker.address()).expect("it answers");
    let (stop, count) = (AtomicBool::new(false), AtomicUsize::new(0));
    let meanwhile = std::thread::scope(|scope| {
        scope.spawn(|| produce_meanwhile(&broker, &stop, &count));
        // A busy host can starve the other client for a round. A busy shard does so in each.
        let large = scope.spawn(|| {
            let begun = Instant::now();
            loop {
                let meanwhile = send_large(&mut link, &batch, &count);
                if meanwhile >= LEAST || begun.elapsed() > speed::limit(Duration::ZERO) {
                    return meanwhile;
                }
            }
        });
        let meanwhile = large.join();
        stop.store(true, Ordering::Relaxed);
        meanwhile.expect("the large batches were appended in order")
    });
    println!("{meanwhile} small batches beside {LARGE_BATCHES} large ones of {codec:?}");
    assert!(meanwhile >= LEAST, "only {meanwhile} meanwhile");
}

#[test]
fn others_are_served_while_records_are_decompressed() {
    others_are_served_meanwhile(Codec::Zstd, &[LOOK_AT_RECORDS]);
    others_are_served_meanwhile(Codec::Gzip, &[LOOK_AT_RECORDS]);
}

#[test]
fn others_are_served_while_batches_are_compressed_anew() {
    others_are_served_meanwhile(Codec::Zstd, &[LOOK_AT_RECORDS, ("compression.type", "lz4")]);
}

#[test]
fn a_refused_batch_is_answered_whatever_its_size() {
    let broker = broker(&[("message.timestamp.before.max.ms", "1000")]);
    let mut link = Connection::open(broker.address()).expect("it answers");
    let mut corrupt = wire::one_record_batch(b"value");
    corrupt[40] ^= 1;
    for (batch, error) in [
        (large_batch(Codec::Zstd), INVALID_TIMESTAMP),
        (wire::one_record_batch(b"value"), INVALID_TIMESTAMP),
        (corrupt, CORRUPT_MESSAGE),
    ] {
        send(&mut link, &batch);
        assert_eq!(answer(&mut link).expect("it is answered"), (error, -1));
    }
}

/// Large batches are checked several at a time, and may finish in any order.
#[test]
fn each_batch_of_a_request_keeps_its_place_and_its_own_verdict() {
    const UNKNOWN_PARTITION: i16 = 3;
    let batch = |codec, records, timestamp_ms| {
        let (mut builder, mut batch) = (BatchBuilder::new(), Vec::new());
        let record = NewRecord { timestamp_ms, value: Some(&[7; 10_000]), ..NewRecord::default() };
        (0..records).for_each(|_| _ = builder.push(&record).expect("fits"));
        let options = BatchOptions { codec, ..BatchOptions::default() };
        builder.finish(&options, &mut batch).expect("builds");
        (batch, records)
    };
    let kinds = [
        (0, batch(Codec::None, 1, 1), 0),
        (0, batch(Codec::Gzip, 90, 1), 0),
        (9, batch(Codec::Zstd, 31, 1), UNKNOWN_PARTITION),
        (0, batch(Codec::Lz4, 32, 1), 0),
        (0, batch(Codec::Zstd, 33, i64::MAX), INVALID_TIMESTAMP),
        (0, batch(Codec::Zstd, 2, 1), 0),
        (0, batch(Codec::Snappy, 34, 1), 0),
    ];
    let (topics, entries) = (["small", "looked-at"], kinds.iter().cycle().take(21));
    let mut body = Writer::default();
    body.i16(-1).i16(-1).i32(120_000).i32(2);
    for topic in topics {
        body.string(topic).i32(21);
        for (partition, (batch, _), _) in entries.clone() {
            body.i32(*partition).i32(batch.len().try_into().expect("small")).bytes.extend(batch);
        }
    }
    let broker = broker(&[("compression.type", "zstd")]);
    let mut link = Connection::open(broker.address()).expect("it answers");
    link.send(ApiKey::Produce, 7, &body.bytes).expect("the broker reads");
    let (_, response) = link.receive().expect("a response");
    let compare = |mut response: Reader<'_>| {
        assert_eq!(response.i32()?, 2);
        for topic in topics {
            let (_name, _count, mut end) = (response.string()?, response.i32()?, 0);
            for (partition, (_, records), error) in entries.clone() {
                let expected = (*partition, *error, if *error == 0 { end } else { -1 });
                assert_eq!(
                    (response.i32()?, response.i16()?, response.i64()?),
                    expected,
                    "{topic}"
                );
                let (_append_time, _log_start) = (response.i64()?, response.i64()?);
                end += if *error == 0 { *records } else { 0_i64 };
            }
        }
        io::Result::Ok(())
    };
    compare(Reader::new(&response)).expect("a whole response");
}

#[test]
fn a_stop_does_not_wait_for_every_large_batch() {
    let mut broker = broker(&[LOOK_AT_RECORDS]);
    let batch = large_batch(Codec::Gzip);
    let mut links: Vec<_> = (0..LARGE_BATCHES)
        .map(|_| Connection::open(broker.address()).expect("it answers"))
        .collect();
    links.iter_mut().for_each(|link| (0..LARGE_BATCHES).for_each(|_| send(link, &batch)));
    let (status, _) = broker.stop(Signal::Terminate);
    assert!(status.success(), "{status}: {}", broker.log());
    assert!(!broker.log().contains("panicked"), "{}", broker.log());
    broker.restart();
    let mut link = Connection::open(broker.address()).expect("it answers");
    let end = link.end_offset("looked-at", 0).expect("the partition is there");
    assert_eq!(end % large_records(), 0, "a batch is there whole or not at all");
}
