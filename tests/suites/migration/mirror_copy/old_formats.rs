//! Messages of the formats v0 and v1.

use millrace_engine::{
    batch::{Codec, Header, TimestampType, compress, for_each_record, is_intact, upgrade_messages},
    types::Offset,
};
use millrace_tests::{mirror::assert_equal, random::Random, wire::Writer};

use super::{
    TO_END, VERIFY_NOW, batch,
    scripted::{self, Log},
};

/// Offset, timestamp, whether that is the append time, key and value.
type Record = (i64, i64, bool, Option<Vec<u8>>, Option<Vec<u8>>);

/// A message with its offset, its length and a correct CRC-32.
fn framed(offset: i64, body: &[u8]) -> Vec<u8> {
    let step = |crc: u32, _| (crc >> 1) ^ ((crc & 1) * 0xEDB8_8320);
    let crc = !body.iter().fold(!0_u32, |crc, byte| (0..8).fold(crc ^ u32::from(*byte), step));
    let length = u32::try_from(body.len() + 4).expect("small");
    [&offset.to_be_bytes()[..], &length.to_be_bytes(), &crc.to_be_bytes(), body].concat()
}

fn message(magic: u8, codec: u8, (offset, time, is_append_time, key, value): &Record) -> Vec<u8> {
    let mut body = Writer::default();
    body.u8(magic).u8(codec | (u8::from(*is_append_time) << 3));
    if magic == 1 {
        body.i64(*time);
    }
    for field in [key, value] {
        body.i32(field.as_ref().map_or(-1, |it| it.len().try_into().expect("small")));
        body.bytes.extend(field.iter().flatten());
    }
    framed(*offset, &body.bytes)
}

/// A compacted log with both formats and all their codecs, and the records in it.
fn random_log(random: &mut Random, has_append_times: bool) -> (Log, Vec<Record>) {
    let (mut log, mut records, mut offset) = (Log::default(), Vec::new(), 0);
    for _ in 0..30 {
        let (magic, codec) = ([0_u8, 1][random.below(2)], [0_u8, 0, 0, 1, 2, 3][random.below(6)]);
        let is_append_time = has_append_times && magic == 1 && random.below(3) == 0;
        let (base, append_time, mut bytes) = (offset, [7, 8][random.below(2)], Vec::new());
        for _ in 0..if codec == 0 { 1 } else { random.between(1, 4) } {
            offset += [1, 1, 5][random.below(3)];
            let created = if magic == 0 { -1 } else { random.between(1, 1 << 40).cast_signed() };
            let time = if is_append_time { append_time } else { created };
            let [key, value] =
                [(); 2].map(|()| random.below(9).checked_sub(1).map(|it| vec![b'a'; it]));
            let mut record: Record = (offset, time, is_append_time, key, value);
            records.push(record.clone());
            if codec > 0 && magic == 1 {
                (record.0, record.1, record.2) = (offset - base - 1, created, false);
            }
            bytes.extend(message(magic, 0, &record));
        }
        if codec > 0 {
            let mut packed = Vec::new();
            compress(Codec::ALL[usize::from(codec)], None, &bytes, &mut packed).expect("packed");
            // Kafka's LZ4 frames of format v0 have a wrong header checksum.
            packed[6] ^= u8::from((magic, codec) == (0, 3));
            bytes =
                message(magic, codec, &(offset, append_time, is_append_time, None, Some(packed)));
        }
        log.batches.push((offset + 1, bytes));
    }
    (log, records)
}

/// The records of the upgraded batches, which must be valid, and whether there was no error.
fn upgraded(bytes: &[u8], from: i64) -> (Vec<Record>, bool) {
    let (mut batches, mut records) = (Vec::new(), Vec::new());
    let is_ok = upgrade_messages(bytes, Offset(from), &mut batches).is_ok();
    let mut rest = &batches[..];
    while !rest.is_empty() {
        let size = Header::from_prefix(rest).expect("a header").size_bytes();
        let batch = rest.split_off(..size).expect("a whole batch");
        assert!(is_intact(batch));
        let read = for_each_record(batch, 1 << 20, |header, it| {
            let is_append_time = header.timestamp_type() == TimestampType::LogAppendTime;
            let [key, value] = [it.key, it.value].map(|it| it.map(<[u8]>::to_vec));
            records.push((
                it.offset(header).0,
                it.timestamp_ms(header),
                is_append_time,
                key,
                value,
            ));
            true
        });
        read.expect("valid records");
    }
    (records, is_ok)
}

#[test]
fn any_part_of_an_old_log_keeps_its_records() {
    for seed in 0..40 {
        let mut random = Random::new(seed);
        let (log, mut records) = random_log(&mut random, true);
        let (whole, from) = (1 + random.below(29), random.between(0, 20).cast_signed());
        let mut bytes = Vec::from_iter(log.batches[..whole].iter().flat_map(|it| it.1.clone()));
        let mut next = log.batches[whole].1.clone();
        records.retain(|it| (from..log.batches[whole - 1].0).contains(&it.0));
        let cut_off = [&bytes[..], &next[..random.below(next.len())]].concat();
        assert_eq!(upgraded(&cut_off, from), (records.clone(), true), "seed {seed}");
        *next.last_mut().expect("a message") ^= 1;
        bytes.extend(next);
        assert_eq!(upgraded(&bytes, from), (records, false), "seed {seed}");
    }
}

#[test]
fn hostile_messages_with_correct_checksums_give_valid_batches_or_an_error() {
    let (mut random, mut outcomes) = (Random::new(1), [0; 2]);
    let (log, _) = random_log(&mut random, true);
    for _ in 0..3_000 {
        let mut body = log.batches[random.below(30)].1[16..].to_vec();
        let at = random.below(body.len());
        body[at] = [0, 1, 0x7F, 0x80, 0xFF][random.below(5)];
        let offset = [0, 500, 500, -1, i64::MIN, i64::MAX][random.below(6)];
        let (records, is_ok) = upgraded(&framed(offset, &body), 0);
        assert!(is_ok || records.is_empty());
        outcomes[usize::from(is_ok)] += 1;
    }
    assert!(outcomes.iter().all(|count| *count > 100), "{outcomes:?}");
}

#[test]
fn librdkafka_reads_the_same_from_an_old_log_and_from_its_copy() {
    let (mut log, records) = random_log(&mut Random::new(2), false);
    log.push(batch(log.end() + 2, 0, &[("new", "format")]));
    let rest = log.batches.split_off(15);
    let (source, target, mirror) = scripted::start([("t", log)]);
    mirror.succeeds(&TO_END);
    source.change("t", |log| log.batches.extend(rest));
    mirror.succeeds(&TO_END);
    mirror.succeeds(&VERIFY_NOW);
    assert_eq!(assert_equal(&source.bootstrap(), &target.bootstrap(), "t"), [records.len() + 1; 2]);
}
