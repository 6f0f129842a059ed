//! Batches of every codec before and after they are filtered.

use super::*;
use crate::{
    batch::{BatchBuilder, BatchOptions, NewRecord},
    types::{LeaderEpoch, Offset, ProducerId},
};

const BASE_MS: i64 = 1_700_000_000_000;
const HORIZON_MS: i64 = BASE_MS + 86_400_000;
const RECORDS: i64 = 9;
const HEADERS: [(&[u8], Option<&[u8]>); 2] = [(b"h", None), (b"h", Some(b"2"))];

const PLAIN: Remains = Remains { horizon_ms: None, keep_empty: false, cap_bytes: 1 << 20 };

/// What a record says, and its place and time.
type Told = (i64, i64, Option<Vec<u8>>, Option<Vec<u8>>, usize);

/// Every third record is a tombstone, one has no key, and timestamps run backwards.
fn batch(codec: Codec) -> Vec<u8> {
    let mut builder = BatchBuilder::new();
    for n in 0..RECORDS {
        let key = [u8::try_from(n).expect("small")];
        let value = [b'v'; 300];
        builder
            .push(&NewRecord {
                timestamp_ms: BASE_MS - n * 1_000,
                key: (n != 4).then_some(&key[..]),
                value: (n % 3 != 1).then_some(&value[..]),
                headers: &HEADERS,
            })
            .expect("fits");
    }
    let options = BatchOptions {
        codec,
        base_offset: Offset(100),
        producer_id: ProducerId(7),
        producer_epoch: 3,
        base_sequence: 40,
        ..BatchOptions::default()
    };
    let mut out = Vec::new();
    let mut header = builder.finish(&options, &mut out).expect("builds");
    header.partition_leader_epoch = LeaderEpoch(5);
    out[..HEADER_BYTES].copy_from_slice(&header.encode());
    out
}

fn told(batch: &[u8]) -> Vec<Told> {
    let mut all = Vec::new();
    for_each_record(batch, 1 << 20, |header, record| {
        let (offset, time) = (record.offset(header).0, record.timestamp_ms(header));
        let own = |bytes: Option<&[u8]>| bytes.map(<[u8]>::to_vec);
        all.push((offset, time, own(record.key), own(record.value), record.headers.count()));
        true
    })
    .expect("readable");
    all
}

/// Filters by offset; the result is intact and says of itself what is in it.
fn filtered(batch: &[u8], remains: &Remains, stays: impl Fn(i64) -> bool) -> (Filtered, Vec<u8>) {
    let mut out = b"before".to_vec();
    let header = Header::from_prefix(batch).expect("a header");
    let retain = |run: &[Record<'_>], flags: &mut [bool]| {
        run.iter().zip(flags).for_each(|(record, flag)| *flag = stays(record.offset(&header).0));
    };
    let outcome = filter(batch, remains, retain, &mut out).expect("readable");
    let left = out.split_off(6);
    assert_eq!(out, b"before");
    match outcome.header() {
        None => assert!(left.is_empty()),
        Some(header) => {
            assert!(is_intact(&left));
            assert_eq!(Header::from_prefix(&left).as_ref(), Some(header));
        }
    }
    (outcome, left)
}

#[test]
fn what_loses_nothing_keeps_its_bytes() {
    for codec in Codec::ALL {
        let batch = batch(codec);
        let (outcome, left) = filtered(&batch, &PLAIN, |_| true);
        assert!(matches!(outcome, Filtered::Whole(_)), "{outcome:?}");
        assert_eq!(left, batch, "{codec:?}");
        // A horizon is for tombstones that stay.
        let remains = Remains { horizon_ms: Some(HORIZON_MS), ..PLAIN };
        let (outcome, _) = filtered(&batch, &remains, |offset| offset % 3 != 2);
        assert_eq!(outcome.header().and_then(Header::delete_horizon_ms), None, "{codec:?}");
    }
}

#[test]
fn records_that_stay_are_as_before_at_their_offsets_whatever_goes() {
    for (codec, horizon_ms) in
        Codec::ALL.into_iter().flat_map(|codec| [(codec, None), (codec, Some(HORIZON_MS))])
    {
        let batch = batch(codec);
        let (before, original) = (told(&batch), Header::from_prefix(&batch).expect("whole"));
        for bits in 1..1_u32 << RECORDS {
            let stays = |offset: i64| bits >> (offset - 100) & 1 == 1;
            let (outcome, left) = filtered(&batch, &Remains { horizon_ms, ..PLAIN }, stays);
            let mut expected = before.clone();
            expected.retain(|record| stays(record.0));
            assert_eq!(told(&left), expected, "{codec:?} {bits:b}");
            let header = outcome.header().expect("something is left");
            let latest = expected.iter().map(|record| record.1).max();
            assert_eq!(Some(header.max_timestamp_ms), latest);
            assert_eq!(usize::try_from(header.record_count), Ok(expected.len()));
            let tombstone = expected.iter().any(|record| record.3.is_none());
            let horizon_ms = horizon_ms.filter(|_| tombstone);
            assert_eq!(header.delete_horizon_ms(), horizon_ms);
            let unchanged = |header: &Header| {
                let ends = (header.base_offset, header.last_offset(), header.codec());
                let sender = (header.producer_id, header.producer_epoch, header.base_sequence);
                (ends, sender, header.last_sequence(), header.partition_leader_epoch)
            };
            assert_eq!(unchanged(header), unchanged(&original));
        }
    }
}

#[test]
fn a_horizon_that_is_set_stays() {
    for codec in Codec::ALL {
        let remains = |horizon_ms| Remains { horizon_ms: Some(horizon_ms), ..PLAIN };
        let (first, once) = filtered(&batch(codec), &remains(HORIZON_MS), |_| true);
        assert!(matches!(first, Filtered::Rewritten(_)), "{first:?}");
        assert_eq!(told(&once), told(&batch(codec)));
        let (second, twice) = filtered(&once, &remains(HORIZON_MS + 1), |_| true);
        assert!(matches!(second, Filtered::Whole(_)), "{second:?}");
        assert_eq!(once, twice);
        let (third, fewer) = filtered(&once, &remains(HORIZON_MS + 1), |offset| offset > 100);
        assert_eq!(third.header().and_then(Header::delete_horizon_ms), Some(HORIZON_MS));
        assert_eq!(told(&fewer), told(&once)[1..]);
    }
}

#[test]
fn a_batch_without_records_goes_or_stays_as_a_header() {
    let keep = Remains { keep_empty: true, horizon_ms: Some(HORIZON_MS), ..PLAIN };
    for codec in Codec::ALL {
        let batch = batch(codec);
        assert_eq!(filtered(&batch, &PLAIN, |_| false), (Filtered::Gone, Vec::new()));
        let (outcome, left) = filtered(&batch, &keep, |_| false);
        let Filtered::Emptied(header) = outcome else { panic!("{outcome:?}") };
        assert_eq!(left.len(), HEADER_BYTES);
        let original = Header::from_prefix(&batch).expect("whole");
        let expected = Header {
            batch_length: 49,
            crc: header.crc,
            attributes: 0,
            base_timestamp_ms: -1,
            record_count: 0,
            ..original
        };
        assert_eq!(header, expected);
        assert_eq!(told(&left), Vec::new());
        let again = filtered(&left, &keep, |_| panic!("it has none"));
        assert_eq!(again, (Filtered::Whole(header), left.clone()));
        assert_eq!(filtered(&left, &PLAIN, |_| true), (Filtered::Gone, Vec::new()));
    }
}

#[test]
fn under_log_append_time_the_time_of_append_stays() {
    let mut header = Header::from_prefix(&batch(Codec::None)).expect("whole");
    let payload = batch(Codec::None)[HEADER_BYTES..].to_vec();
    header.set_timestamp_type(TimestampType::LogAppendTime);
    header.max_timestamp_ms = BASE_MS + 77;
    header.crc = checksum(&header.encode(), [&payload[..]]);
    let batch = [&header.encode()[..], &payload].concat();
    let remains = Remains { horizon_ms: Some(HORIZON_MS), ..PLAIN };
    let (outcome, left) = filtered(&batch, &remains, |offset| offset != 100);
    assert_eq!(outcome.header().map(|header| header.max_timestamp_ms), Some(BASE_MS + 77));
    assert!(told(&left).iter().all(|record| record.1 == BASE_MS + 77));
    // What the producer said is there still.
    let mut header = *outcome.header().expect("left");
    header.set_timestamp_type(TimestampType::CreateTime);
    let times: Vec<i64> = Records::new(&header, &left[HEADER_BYTES..])
        .map(|record| record.expect("good").timestamp_ms(&header))
        .collect();
    assert_eq!(times[..2], [BASE_MS - 1_000, BASE_MS - 2_000]);
}

#[test]
fn what_cannot_be_read_is_an_error_and_leaves_nothing_behind() {
    for codec in Codec::ALL {
        let good = batch(codec);
        let mut out = Vec::new();
        let small = Remains { cap_bytes: 100, ..PLAIN };
        if codec != Codec::None {
            filter(&good, &small, |_, stays| stays.fill(true), &mut out).expect_err("over the cap");
        }
        let mut miscounted = Header::from_prefix(&good).expect("whole");
        for count in [1, RECORDS + 1] {
            miscounted.record_count = i32::try_from(count).expect("small");
            let batch = [&miscounted.encode()[..], &good[HEADER_BYTES..]].concat();
            filter(&batch, &PLAIN, |_, stays| stays.fill(true), &mut out)
                .expect_err("the count is wrong");
            for_each_record(&batch, 1 << 20, |_, _| true).expect_err("here too");
        }
        filter(&good[..30], &PLAIN, |_, stays| stays.fill(true), &mut out).expect_err("cut");
        assert!(out.is_empty());
        assert!(!is_intact(&good[..30]) && !is_intact(&good[..good.len() - 1]));
        for at in 21..good.len() {
            let mut bad = good.clone();
            bad[at] ^= 1;
            assert!(!is_intact(&bad), "byte {at}");
        }
    }
}
