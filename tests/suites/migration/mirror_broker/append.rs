//! What the append stores and what it refuses.

use millrace_engine::{
    batch::{BatchBuilder, BatchOptions, Codec, NewRecord},
    io::buf::Pool,
};
use millrace_net::wire::{ApiKey, Encoder, RequestHeader, mirror::VERSION};
use millrace_tests::{
    random::Random,
    wire::{Connection, request},
};

use super::*;

/// A batch that is validated on the compute pool.
fn compressed(offset: i64) -> Vec<u8> {
    let (mut builder, mut bytes, value) = (BatchBuilder::new(), Vec::new(), vec![b'z'; 200_000]);
    let record = NewRecord { timestamp_ms: 1, key: None, value: Some(&value), headers: &[] };
    builder.push(&record).expect("it fits");
    let options = BatchOptions { codec: Codec::Zstd, ..BatchOptions::default() };
    builder.finish(&options, &mut bytes).expect("a batch");
    stored(bytes, offset, |_| ())
}

#[test]
fn only_the_leader_epoch_changes_whatever_the_topic_demands() {
    let configs = [
        ("max.message.bytes", "10"),
        ("compression.type", "gzip"),
        ("message.timestamp.type", "LogAppendTime"),
    ];
    let (mut broker, target) = Target::start(options(&[]), &configs);
    let mut batches = [
        transactional(0, 1, "aborted"),
        transactional(1, 2, "committed"),
        marker(2, 1, Marker::Abort),
        marker(3, 2, Marker::Commit),
        gap(4, 6),
        plain(10, "plain"),
        transactional(11, 3, "open"),
        compressed(12),
    ];
    assert_eq!(target.try_append(&batches), (ErrorCode::None, 13));
    broker.kill();
    broker.restart();
    let mut connection = Connection::open(target.0).expect("a connection");
    for (batch, offset) in batches.iter_mut().zip([0, 1, 2, 3, 4, 10, 11, 12]) {
        batch[12..16].copy_from_slice(&FIRST_EPOCH.to_be_bytes());
        assert!(
            connection.fetch(TOPIC, 0, offset).expect("batches").starts_with(batch),
            "{offset}"
        );
    }
    assert_eq!(target.read(Isolation::Committed), ["1:committed", "10:plain"]);
    assert_eq!(target.read(Isolation::Uncommitted).len(), 5);
}

#[test]
fn pipelined_requests_apply_in_order_and_a_repeated_one_doubles_nothing() {
    let (_broker, target) = Target::start(options(&[]), &[]);
    target.admin().create_partitions(TOPIC, 4).expect("more partitions");
    let requests = [0, 300, 300, 900, 600].map(|first| {
        let batches: Vec<_> = (first..first + 299).map(|offset| plain(offset, "v")).collect();
        let last = if first == 0 { compressed(299) } else { plain(first + 299, "v") };
        let mut request = target.request(&[batches.concat(), last]);
        request.partitions = vec![request.partitions[0].clone(); 4];
        request.partitions.iter_mut().zip(0..).for_each(|(entry, index)| entry.partition = index);
        request
    });
    let mut link = target.link();
    let ids = requests.map(|request| link.send(&request, VERSION).expect("sent").0);
    for (id, end) in ids.into_iter().zip([Some(300), Some(600), None, None, Some(900)]) {
        let frame = link.receive(id, Instant::now() + TIMEOUT).expect("a response");
        let results = link.read::<AppendRequest>(&frame, VERSION).expect("valid").partitions;
        let found = results.iter().map(|it| (it.error_code, end.map(|_| it.log_end)));
        let code = end.map_or(ErrorCode::OffsetOutOfRange, |_| ErrorCode::None);
        assert_eq!(found.collect::<Vec<_>>(), [(code, end); 4]);
    }
    assert_eq!(target.try_append(&[plain(0, "again")]), (ErrorCode::OffsetOutOfRange, 900));
    assert_eq!(target.try_append(&[]), (ErrorCode::None, 900));
}

#[test]
fn a_fetch_returns_only_empty_batches_only_at_the_log_end() {
    // Each large batch exceeds the fetch size. With small segments, it also starts a new one.
    for segment_bytes in ["2000000", "100000000"] {
        let (mut broker, target) = Target::start(options(&[]), &[("segment.bytes", segment_bytes)]);
        let large = |offset| plain(offset, &"v".repeat(1 << 20));
        for batch in [large(0), gap(1, 4), gap(5, 5), large(10), gap(11, 9)] {
            target.append(&[batch]);
        }
        for place in ["tail", "disk", "cache"] {
            if place == "disk" {
                broker.kill();
                broker.restart();
            }
            let mut connection = Connection::open(target.0).expect("a connection");
            for (from, base) in [(1, 10), (7, 10), (12, 11)] {
                let batches = connection.fetch(TOPIC, 0, from).expect("batches");
                let first = Header::from_prefix(&batches).expect("a batch");
                assert_eq!(first.base_offset, Offset(base), "{place}, from offset {from}");
            }
        }
    }
}

#[test]
fn a_log_can_start_at_a_high_offset() {
    let (mut broker, target) = Target::start(options(&[]), &[("cleanup.policy", "compact")]);
    let span = i64::from(i32::MAX);
    let mut request = target.request(&[0, span, 2 * span].map(|offset| gap(offset, i32::MAX)));
    request.partitions[0].source_start = i64::MAX;
    assert_eq!(target.send(&request), (ErrorCode::None, 3 * span));
    target.append(&[plain(3 * span, "first")]);
    broker.kill();
    broker.restart();
    assert_eq!(target.end().log_start, 3 * span);
    assert_eq!(target.read(Isolation::Committed), [format!("{}:first", 3 * span)]);
}

#[test]
fn an_entry_with_a_bad_batch_stores_nothing() {
    let (_broker, target) = Target::start(options(&[]), &[]);
    let (good, mut flipped) = (plain(1, "value"), plain(1, "value"));
    flipped[70] ^= 1;
    let cases = [
        (flipped, ErrorCode::CorruptMessage),
        (good[..30].to_vec(), ErrorCode::CorruptMessage),
        (good[..70].to_vec(), ErrorCode::CorruptMessage),
        (stored(good.clone(), 1, |it| it.magic = 1), ErrorCode::CorruptMessage),
        (plain(i64::MAX, "value"), ErrorCode::CorruptMessage),
        (plain(2, "after a gap"), ErrorCode::InvalidRecord),
        (stored(good.clone(), 1, |it| it.record_count = i32::MAX), ErrorCode::InvalidRecord),
        (stored(good.clone(), 1, |it| it.set_codec(Codec::Lz4)), ErrorCode::InvalidRecord),
        (stored(good, 1, |it| it.producer_id = ProducerId(1)), ErrorCode::InvalidRecord),
    ];
    for (index, (bad, code)) in cases.into_iter().enumerate() {
        assert_eq!(target.try_append(&[plain(0, "good"), bad]).0, code, "case {index}");
    }
    let mut request = target.request(&[plain(0, "good")]);
    request.partitions[0].first_epoch -= 1;
    assert_eq!(target.send(&request).0, ErrorCode::PolicyViolation);
    request.partitions[0].partition = -1;
    assert_eq!(target.send(&request).0, ErrorCode::UnknownTopicOrPartition);
    assert_eq!(target.end().log_end, 0);
}

#[test]
fn the_limit_on_open_transactions_holds() {
    let (_broker, target) = Target::start(options(&[]), &[]);
    let batches: Vec<_> = (0..=50_000).map(|offset| transactional(offset, offset, "v")).collect();
    assert_eq!(target.try_append(&batches), (ErrorCode::InvalidRecord, 50_000));
    target.append(&[marker(50_000, 0, Marker::Commit), transactional(50_001, 50_000, "v")]);
}

#[test]
fn malformed_requests_and_odd_headers_harm_neither_the_broker_nor_its_log() {
    let (mut broker, target) = Target::start(options(&[]), &[]);
    let (mut random, mut append, mut end) = (Random::new(1), target.request(&[]), 0);
    for _ in 0..150 {
        let mut batch = match random.below(3) {
            0 => marker(end, 1, Marker::Abort),
            _ => transactional(end, 1, "v"),
        };
        let at = 21 + random.below(batch.len() - 21);
        batch[at] = [0, 0x7f, 0x80, 0xff, 0x30][random.below(5)];
        mend(&mut batch);
        append.partitions[0].records = Slice::copy_of(&batch).into();
        end = end.max(target.send(&append).1);
    }
    let header = RequestHeader {
        key: ApiKey::Produce,
        version: VERSION,
        correlation_id: 1,
        client_id: None,
    };
    let frame =
        Encoder::new(Pool::new(1 << 20)).request(&header, &append).expect("a frame").to_vec();
    for key in [ApiKey::Produce, ApiKey::ListOffsets, ApiKey::DescribeConfigs, ApiKey::AlterConfigs]
    {
        let huge_list = [0, 0, 0, 0, 9, 0xff, 0xff, 0xff, 0xff, 7];
        for body in [&[0][..], &huge_list, &frame[14..frame.len() - 1]] {
            let mut connection = Connection::open(target.0).expect("a connection");
            connection.send_raw(&request(key.code(), VERSION, 1, body)).expect("sent");
            assert_eq!(connection.receive_frame().expect("it is closed"), None, "{key:?}");
        }
    }
    assert!(end > 50 && broker.is_running());
    broker.kill();
    broker.restart();
    target.append(&[plain(end, "next")]);
}
