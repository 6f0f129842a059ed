//! The objects of a bucket: what they hold after an upload, and hostile bytes for each decoder.

use std::collections::BTreeMap;

use super::{
    Backup, Block, EndState, Index, Manifest, Name, ObjectKind, PartBuilder, Range, RangeId,
};
use crate::{
    batch::{BatchBuilder, BatchOptions, Marker, NewRecord},
    crc::crc32c,
    fuzz::{Random, damage, reaching_runs},
    io::buf::{Chain, Slice},
    limits::TIER_PAGE_RANGES,
    log::{Aborted, AbortedIndex, FRAME_BYTES, Format, ProducerSnapshot},
    meta::{Record, replicated},
    types::{LeaderEpoch, Offset, ProducerId, TierId},
};

const OWNER: TierId = TierId([7; 16]);
const FOLDER: &str = "events-07/0";

/// One record at `offset`, in a transaction of `producer`.
fn batch(offset: i64, producer: i64) -> Vec<u8> {
    let (mut builder, mut bytes) = (BatchBuilder::new(), Vec::new());
    let record = NewRecord { timestamp_ms: offset * 10, value: Some(b"v"), ..NewRecord::default() };
    builder.push(&record).expect("a small record");
    let options = BatchOptions {
        producer_id: ProducerId(producer),
        producer_epoch: 0,
        base_sequence: 0,
        transactional: true,
        base_offset: Offset(offset),
        ..BatchOptions::default()
    };
    builder.finish(&options, &mut bytes).expect("a batch");
    bytes
}

fn aborted(producer: i64, first: i64, marker: i64) -> Aborted {
    let (first_offset, marker_offset) = (Offset(first), Offset(marker));
    Aborted {
        producer: ProducerId(producer),
        first_offset,
        marker_offset,
        stable_offset: Offset(0),
    }
}

/// An upload of two offsets from `base`, each in its own block and its own open transaction.
struct Upload {
    range: Range,
    part: Vec<u8>,
    index: Index,
    state: EndState,
}

/// The second transaction aborts later, and so do one before the range and one after it.
fn upload(sequence: u32, base: i64) -> Upload {
    let range = Range::empty(RangeId { term: 1, sequence }, Offset(base));
    let mut builder = PartBuilder::new(range, ProducerSnapshot::default(), Offset(0));
    for offset in base..base + 2 {
        builder.add_block(&Chain::from(Slice::copy_of(&batch(offset, offset))), 1024);
    }
    let (_, part) = builder.take_part();
    let (range, blocks, producers) = builder.finish();
    let all = vec![aborted(90, 0, 1), aborted(base + 1, base + 1, 50), aborted(91, 40, 60)];
    let (all, mut index) = (AbortedIndex::of(all), Index::default());
    index.extend(blocks, range.base..range.end, &all);
    let state = EndState::default().advanced(producers, range.end, &all);
    Upload { range, part, index, state }
}

/// Holds the offsets from 2 to 6 in term 1.
fn manifest() -> Manifest {
    let mut manifest = Manifest::empty(OWNER, 1);
    manifest.begin_term(OWNER, LeaderEpoch(3));
    manifest.start_at(Offset(2));
    manifest.append(upload(0, 2).range);
    manifest.append(upload(1, 4).range);
    manifest
}

fn backup() -> Vec<u8> {
    let overrides = [("log.retention.ms".to_owned(), "-1".to_owned())].into();
    let settings = Record::BrokerConfigChanged { node: None, overrides };
    let records = [Record::ProducerIdsReserved(1000), settings];
    let records = replicated::encode_records(&records);
    let content = [&OWNER.0[..], &[0; 16], &[0, 2], b"id", &records].concat();
    Format { magic: *b"MRTB", version: 1 }.encode(&content)
}

/// Damages the content of a frame and gives it a valid checksum, so that the decoder sees it.
fn damaged(random: &mut Random, frame: &[u8]) -> Vec<u8> {
    let mut content = frame[FRAME_BYTES..].to_vec();
    damage(random, &mut content, frame);
    Format { magic: *frame.first_chunk().expect("a frame"), version: 1 }.encode(&content)
}

#[test]
fn an_upload_knows_its_blocks_and_the_outcome_of_its_transactions() {
    let Upload { range, part, index, state } = upload(0, 2);
    assert_eq!((range.base, range.end, range.max_timestamp_ms), (Offset(2), Offset(4), 30));
    let index = Index::decode(&index.encode(&range), &range).expect("its own index");
    for (block, offset) in index.blocks().iter().zip(2..) {
        let bytes = &part[block.position as usize..][..block.bytes as usize];
        assert!(bytes == batch(offset, offset) && block.matches(bytes));
    }
    assert_eq!((index.blocks().len(), index.blocks_from(Offset(3)).len()), (2, 1));
    let overlapping: Vec<_> = index.aborted().entries().map(|it| it.producer).collect();
    assert_eq!(overlapping, [ProducerId(3)]);
    let state = EndState::decode(&state.encode(range.end), range.end).expect("its own state");
    let outcomes: Vec<_> = state.open_transactions().iter().map(|it| it.1).collect();
    assert_eq!(outcomes, [Marker::Commit, Marker::Abort]);
}

#[test]
fn an_object_in_the_wrong_place_is_not_believed() {
    let (Upload { range, index, state, .. }, manifest) = (upload(0, 2), manifest());
    assert_eq!(Manifest::decode(&manifest.encode(FOLDER), FOLDER).as_ref(), Some(&manifest));
    assert!(Manifest::decode(&manifest.encode(FOLDER), "events-07/1").is_none());
    assert!(Index::decode(&index.encode(&range), &upload(1, 4).range).is_none());
    assert!(EndState::decode(&state.encode(range.end), Offset(6)).is_none());
    assert_eq!(Backup::decode(&backup(), OWNER).expect("its own backup").cluster_id(), "id");
    assert!(Backup::decode(&backup(), TierId([8; 16])).is_none());
}

#[test]
fn only_unlisted_objects_of_earlier_terms_are_orphans() {
    let before = manifest();
    let mut after = before.clone();
    after.start_at(Offset(5));
    let dropped: Vec<_> = before.dropped_by(&after).map(|name| name.to_string()).collect();
    assert_eq!(dropped, ["00000001-00000000-00000000.part", "00000001-00000000-00000000.index"]);
    let part = |term, sequence| RangeId { term, sequence }.object(ObjectKind::Part, 0);
    let candidates = [part(1, 0), part(1, 1), part(1, 2), part(2, 0)];
    assert_eq!(candidates.map(|name| after.is_orphan(name)), [false; 4]);
    after.begin_term(OWNER, LeaderEpoch(3));
    assert_eq!(candidates.map(|name| after.is_orphan(name)), [true, false, true, false]);
    assert_eq!(Name::parse(&dropped[0]), Some(part(1, 0)));
    assert_eq!(["manifest", "1-0-0.part", "notes.txt"].map(Name::parse), [None; 3]);
}

#[test]
fn a_repair_keeps_the_objects_of_earlier_terms() {
    let before = manifest();
    let after = before.repaired(before.ranges()[..1].to_vec(), None, 7).expect("an era is left");
    let left_out = before.ranges()[1].index_name();
    assert_eq!((after.start(), after.end()), (Offset(2), Offset(4)));
    assert!(after.writer().term > 7 && !after.lists(left_out) && !after.is_orphan(left_out));
}

/// A leader's steps with a segment every ten minutes. Returns the pages, by their names.
fn upload_for_ten_years(manifest: &mut Manifest) -> BTreeMap<Name, Vec<u8>> {
    const SEGMENT_MS: i64 = 600_000;
    let mut pages = BTreeMap::new();
    for number in 0..10 * 366 * 24 * 6 {
        let (id, now_ms) = (RangeId { term: 1, sequence: number }, i64::from(number) * SEGMENT_MS);
        let (empty, end) = (Range::empty(id, manifest.end()), manifest.end().plus(1_000));
        let (bytes, max_timestamp_ms, uploaded_ms) = (1 << 30, now_ms, now_ms);
        manifest.append(Range {
            end,
            bytes,
            parts: 128,
            index_bytes: 32_800,
            max_timestamp_ms,
            uploaded_ms,
            ..empty
        });
        let is_evening = number % 144 == 0;
        if let Some(page) = is_evening.then(|| manifest.due_page(TIER_PAGE_RANGES)).flatten() {
            let (before, entry) = (manifest.clone(), Range { index_bytes: 1, ..page.summary() });
            pages.insert(entry.index_name(), page.encode(FOLDER));
            manifest.replace(&[entry]);
            assert!(pages.len() > 3 || before.dropped_by(manifest).next().is_none());
        }
        assert!(manifest.ranges().len() < 3 * TIER_PAGE_RANGES, "after {number} segments");
    }
    pages
}

#[test]
fn a_manifest_stays_small_for_ten_years_and_retention_then_reaches_every_range_once() {
    let mut manifest = Manifest::empty(OWNER, 0);
    manifest.begin_term(OWNER, LeaderEpoch(0));
    let pages = upload_for_ten_years(&mut manifest);
    let (bytes, segments) = (manifest.encode(FOLDER), manifest.end().0.unsigned_abs() / 1_000);
    assert!(bytes.len() < 200_000 && pages.values().all(|page| page.len() < 80_000));
    assert_eq!((segments, manifest.bytes()), (527_040, 527_040 << 30));
    assert_eq!(Manifest::decode(&bytes, FOLDER).as_ref(), Some(&manifest));
    let mut next = 0;
    while manifest.start() < manifest.end() {
        if let Some(entry) = manifest.ranges().first().copied().filter(|it| it.is_page) {
            let page = Manifest::decode(&pages[&entry.index_name()], FOLDER).expect("a page");
            assert!(page.is_page_of(&entry, &manifest));
            manifest.replace(page.ranges());
            assert!(!manifest.lists(entry.index_name()));
        }
        let start = manifest.first_page().map_or(manifest.end(), |page| page.base);
        for range in manifest.ranges().iter().take_while(|range| range.end <= start) {
            assert_eq!((range.id.sequence, range.base), (next, Offset(i64::from(next) * 1_000)));
            next += 1;
        }
        manifest.start_at(start);
    }
    assert_eq!(u64::from(next), segments);
}

#[test]
fn hostile_manifests_never_panic() {
    let whole = manifest().encode(FOLDER);
    reaching_runs(|random| {
        let Some(found) = Manifest::decode(&damaged(random, &whole), FOLDER) else { return false };
        let mut next = found.clone();
        next.begin_term(OWNER, found.writer().leader_epoch);
        next.start_at(Offset(5));
        next.stamp(found.end(), 2);
        assert!(found.dropped_by(&next).all(|name| !next.lists(name)));
        assert!(next.bytes() <= found.bytes() && next.end() >= found.end());
        true
    });
}

#[test]
fn hostile_indexes_states_and_backups_never_panic() {
    let Upload { range, index, state, .. } = upload(0, 2);
    let (index, state, backup) = (index.encode(&range), state.encode(range.end), backup());
    reaching_runs(|random| {
        let found = Index::decode(&damaged(random, &index), &range);
        found.inspect(|it| assert!(it.blocks_from(range.end).is_empty())).is_some()
    });
    reaching_runs(|random| {
        let found = EndState::decode(&damaged(random, &state), range.end);
        found.inspect(|it| assert!(it.open_transactions().len() <= 2)).is_some()
    });
    reaching_runs(|random| Backup::decode(&damaged(random, &backup), OWNER).is_some());
}

#[test]
fn hostile_blocks_never_panic_and_never_match() {
    let (whole, block) = (batch(2, 2), upload(0, 2).index.blocks()[0]);
    reaching_runs(|random| {
        let mut bytes = whole.clone();
        damage(random, &mut bytes, &whole);
        assert_eq!(block.matches(&bytes), bytes == whole);
        Block { crc: crc32c(&bytes), ..block }.matches(&bytes)
    });
}
