//! Pieces of a few batches, learned and cleaned.

use super::*;
use crate::{
    batch::{BatchBuilder, BatchOptions, NewRecord},
    log::tests::transactions::{ABORT, COMMIT, of_transaction},
};

/// A batch of one-letter keys; a capital is a tombstone, a dash no key.
fn batch(base: i64, keys: &str) -> Vec<u8> {
    let mut builder = BatchBuilder::new();
    for key in keys.bytes() {
        let lower = [key.to_ascii_lowercase()];
        let record = NewRecord {
            timestamp_ms: 1_000 + base,
            key: (key != b'-').then_some(&lower[..]),
            value: (!key.is_ascii_uppercase()).then_some(b"value"),
            headers: &[],
        };
        builder.push(&record).expect("fits");
    }
    let options = BatchOptions { base_offset: Offset(base), ..BatchOptions::default() };
    let mut out = Vec::new();
    builder.finish(&options, &mut out).expect("builds");
    out
}

/// Offsets and keys of what is left, as `offset key`.
fn shown(cleaned: &Cleaned) -> Vec<String> {
    let mut rest = &cleaned.bytes[..];
    let (mut all, mut headers) = (Vec::new(), Vec::new());
    while let Some((header, batch)) = next_batch(&mut rest).expect("intact") {
        headers.push(header);
        for_each_record(batch, 1 << 20, |header, record| {
            let key = record.key.map_or("-".into(), String::from_utf8_lossy);
            let key = if record.value.is_some() { key.into_owned() } else { key.to_uppercase() };
            all.push(format!("{}{key}", record.offset(header)));
            true
        })
        .expect("readable");
    }
    assert_eq!(headers, cleaned.headers);
    all
}

/// What is learned of a piece with memory for so many bytes of keys.
fn rules(piece: &[u8], keys_bytes: u64) -> Rules {
    let mut map = OffsetMap::new(1_000, keys_bytes, 0.9, [1, 2]);
    let learned = learn(&mut map, &Outcomes::default(), piece, Offset(0)).expect("good");
    let (now_ms, delete_retention_ms) = (5_000, 1_000);
    Rules {
        epoch_ends: Vec::new(),
        map,
        outcomes: Outcomes::default(),
        end: learned.end,
        now_ms,
        delete_retention_ms,
        named: Vec::new(),
    }
}

#[test]
fn the_last_of_each_key_stays() {
    let piece = [batch(0, "abc"), batch(3, "-"), batch(4, "bAd"), batch(9, "ce-")].concat();
    let rules = rules(&piece, 10_000);
    assert_eq!(rules.end, Offset(12));
    let cleaned = clean(&rules, &mut Unmarked::new(), &piece, Offset(100)).expect("good");
    assert_eq!(shown(&cleaned), ["4b", "5A", "6d", "9c", "10e"]);
    assert!(cleaned.changed);
    let horizons: Vec<_> = cleaned.headers.iter().map(Header::delete_horizon_ms).collect();
    assert_eq!(horizons, [Some(6_000), None]);
}

#[test]
fn tombstones_go_once_their_horizon_has_passed() {
    let piece = batch(0, "aBc");
    let mut rules = rules(&piece, 10_000);
    let once = clean(&rules, &mut Unmarked::new(), &piece, Offset(100)).expect("good");
    assert_eq!(shown(&once), ["0a", "1B", "2c"]);
    for (now_ms, left) in [(5_999, &["0a", "1B", "2c"][..]), (6_000, &["0a", "2c"])] {
        rules.now_ms = now_ms;
        let twice = clean(&rules, &mut Unmarked::new(), &once.bytes, Offset(100)).expect("good");
        assert_eq!(shown(&twice), left);
        assert_eq!(twice.changed, left.len() == 2);
    }
}

#[test]
fn a_full_map_ends_the_pass_within_a_batch_and_nothing_behind_is_touched() {
    let piece = [batch(0, "ab"), batch(2, "bAcaD")].concat();
    // Three places, of which one stays free.
    let rules = rules(&piece, 72);
    assert_eq!(rules.end, Offset(4));
    let cleaned = clean(&rules, &mut Unmarked::new(), &piece, Offset(100)).expect("good");
    assert_eq!(shown(&cleaned), ["2b", "3A", "4c", "5a", "6D"]);
    // Part of the batch is still dirty.
    assert_eq!(cleaned.headers[0].delete_horizon_ms(), None);
    // The next pass goes on there.
    let mut map = OffsetMap::new(9, 1 << 20, 0.9, [1, 2]);
    let learned = learn(&mut map, &Outcomes::default(), &piece, Offset(4)).expect("good");
    assert_eq!((learned.end, learned.stop, map.len()), (Offset(7), None, 3));
    assert_eq!(map.get(map.hash(b"b")), None);
}

#[test]
fn a_batch_of_several_runs_is_judged_record_by_record() {
    let keys = ["ab".repeat(20), "c".into(), "ab".repeat(20), "d".into()].concat();
    let piece = batch(0, &keys);
    // The first map holds three keys.
    for (keys_bytes, end) in [(96, 81), (10_000, 82)] {
        let rules = rules(&piece, keys_bytes);
        assert_eq!(rules.end, Offset(end));
        let cleaned = clean(&rules, &mut Unmarked::new(), &piece, Offset(100)).expect("good");
        assert_eq!(shown(&cleaned), ["40c", "79a", "80b", "81d"]);
    }
}

#[test]
fn a_transaction_ends_the_pass_if_it_is_open_or_finds_no_room() {
    let piece = [
        batch(0, "aab"),
        of_transaction(3, 1, "a"),
        of_transaction(4, 2, "b"),
        of_transaction(5, 1, ABORT),
        of_transaction(6, 2, COMMIT),
        of_transaction(7, 1, "a"),
    ]
    .concat();
    for (room, end) in [(0, 3), (1, 4), (9, 7)] {
        let (mut map, mut outcomes) =
            (OffsetMap::new(9, 1 << 20, 0.9, [1, 2]), Outcomes::new(room));
        scan_transactions(&mut outcomes, &piece, Offset(0)).expect("good");
        let learned = learn(&mut map, &outcomes, &piece, Offset(0)).expect("good");
        assert_eq!(learned, Learned { end: Offset(end), stop: Some(Stop::Undecided) });
        assert_eq!(map.get(map.hash(b"a")), Some(Offset(1)));
    }
}

#[test]
fn headers_stay_that_something_needs() {
    let piece = [batch(0, "a"), batch(1, "a"), batch(2, "a"), batch(3, "a-")].concat();
    let mut rules = rules(&piece, 10_000);
    rules.map.put(rules.map.hash(b"a"), Offset(9));
    rules.named = vec![Offset(1)];
    let cleaned = clean(&rules, &mut Unmarked::new(), &piece, Offset(5)).expect("good");
    let left: Vec<_> = cleaned.headers.iter().map(|header| header.base_offset.0).collect();
    assert_eq!((left, shown(&cleaned)), (vec![1, 3], Vec::<String>::new()));
}

/// A batch of records of key `a` at these places, which nobody checks where a topic is not
/// compacted yet: a place before the last one ended the process, one behind the batch took the
/// records there.
fn misplaced(base: i64, last_offset_delta: i32, deltas: &[u8]) -> Vec<u8> {
    let mut batch = batch(base, &"a".repeat(deltas.len()));
    let record_bytes = (batch.len() - crate::batch::HEADER_BYTES) / deltas.len();
    for (at, delta) in deltas.iter().enumerate() {
        // Behind length (one byte), attributes and timestamp (one byte each).
        batch[crate::batch::HEADER_BYTES + at * record_bytes + 3] = delta * 2;
    }
    let mut header = Header::from_prefix(&batch).expect("whole");
    header.last_offset_delta = last_offset_delta;
    header.crc = crate::batch::checksum(&header.encode(), [&batch[61..]]);
    batch[..61].copy_from_slice(&header.encode());
    batch
}

#[test]
fn records_that_are_not_where_their_batch_says_are_refused() {
    for (last, deltas, good) in [
        (2, &[0, 1, 2][..], true),
        (9, &[1, 5, 9], true),
        (2, &[0, 2, 1], false),
        (2, &[0, 1, 1], false),
        (2, &[0, 1, 3], false),
        (0, &[60], false),
    ] {
        let piece = misplaced(10, last, deltas);
        let map = &mut OffsetMap::new(9, 1 << 20, 0.9, [1, 2]);
        let learned = learn(map, &Outcomes::default(), &piece, Offset(0));
        assert_eq!(learned.is_ok(), good, "{last} {deltas:?}: {learned:?}");
        let rules = rules(&batch(0, "b"), 10_000);
        let rules = Rules { end: Offset(100), ..rules };
        assert_eq!(
            clean(&rules, &mut Unmarked::new(), &piece, Offset(100)).is_ok(),
            good,
            "{last} {deltas:?}"
        );
    }
}

#[test]
fn damage_is_refused() {
    let piece = [batch(0, "abc"), batch(3, "d")].concat();
    for at in 0..piece.len() {
        let mut bad = piece.clone();
        bad[at] ^= 0x10;
        let map = &mut OffsetMap::new(9, 1 << 20, 0.9, [1, 2]);
        let learned = learn(map, &Outcomes::default(), &bad, Offset(0));
        // Offset and leader epoch are under no checksum.
        let unchecked =
            [0..8, 12..16].iter().any(|range| range.contains(&(at % batch(0, "abc").len())));
        assert!(learned.is_err() || unchecked || at >= batch(0, "abc").len(), "byte {at}");
    }
    assert!(
        learn(
            &mut OffsetMap::new(9, 0, 0.9, [1, 2]),
            &Outcomes::default(),
            &piece[..90],
            Offset(0)
        )
        .is_err()
    );
}
