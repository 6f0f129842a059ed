//! The last stable offset and the aborted-transaction index against a model, through power cuts,
//! clean restarts, lost snapshots, truncation, retention and compaction.

use std::{collections::BTreeSet, time::Duration};

use super::{
    compaction::{LIMITS, compacted},
    *,
};
use crate::{
    batch::{EndMarker, Marker},
    io::{buf::Chain, fake::Random},
    types::{ProducerId, ProducerIdAndEpoch},
};

/// The batch at each offset: its producer, and its outcome if it is a marker.
type Model = Vec<(ProducerId, Option<Marker>)>;

/// The outcome of the transaction of the record at `at`.
fn outcome(model: &Model, at: usize) -> Option<Marker> {
    model[at..].iter().filter(|it| it.0 == model[at].0).find_map(|it| it.1)
}

fn append(world: &World, log: &Log<FakeEnv>, model: &mut Model, random: &mut Random) {
    let producer = ProducerIdAndEpoch { id: ProducerId(random.pick(&[1, 2, 3])), epoch: 0 };
    let marker = random.pick(&[None, None, None, Some(Marker::Commit), Some(Marker::Abort)]);
    let now_ms = world.sim.env().wall_ms();
    let (header, payload) = match marker {
        Some(outcome) => {
            let batch = EndMarker { outcome, coordinator_epoch: 0 }.batch(producer, now_ms);
            (batch.header, batch.payload)
        }
        None => {
            let (key, mut builder, mut bytes) =
                (model.len().to_be_bytes(), BatchBuilder::new(), Vec::new());
            let record = NewRecord {
                timestamp_ms: now_ms,
                key: Some(&key),
                value: Some(&[7; 150]),
                headers: &[],
            };
            builder.push(&record).expect("it fits");
            let header = builder.finish(&BatchOptions::in_transaction(producer), &mut bytes);
            (header.expect("it has a record"), Slice::copy_of(&bytes[HEADER_BYTES..]).into())
        }
    };
    log.append_parts(&header, &payload, LeaderEpoch(0), now_ms).expect("appended");
    model.push((producer.id, marker));
    world.sim.settle();
}

/// The offsets that a consumer delivers from one fetch response, and that of its next fetch.
fn delivered(log: &Log<FakeEnv>, batches: &Chain) -> (Vec<i64>, Option<Offset>) {
    let (mut listed, mut aborted) = (log.aborted().within(batches), BTreeSet::new());
    let (mut offsets, mut next, mut at) = (Vec::new(), None, 0);
    while let Some(header) = Header::from_chain(batches, at) {
        let payload = batches.sub(at + HEADER_BYTES..at + header.size_bytes()).to_vec();
        (at, next) = (at + header.size_bytes(), Some(header.next_offset()));
        aborted.extend(listed.extract_if(.., |it| it.1 <= header.base_offset).map(|it| it.0));
        if EndMarker::parse(&header, &payload).is_some_and(|it| it.outcome == Marker::Abort) {
            aborted.remove(&header.producer_id);
        } else if !header.is_control()
            && header.record_count > 0
            && !aborted.contains(&header.producer_id)
        {
            offsets.push(header.base_offset.0);
        }
    }
    (offsets, next)
}

async fn read_committed(log: Log<FakeEnv>, max_bytes: usize) -> Vec<i64> {
    let (mut from, end) = (log.offsets().log_start(), log.offsets().last_stable_offset());
    let mut all = Vec::new();
    while from < end {
        let batches = match log.read(from, max_bytes, end) {
            Read::Ready(batches) => batches,
            Read::Cold(cold) => log.read_cold(cold).await.expect("readable"),
            other => panic!("{from} reads as {other:?}"),
        };
        let (offsets, next) = delivered(&log, &batches);
        all.extend(offsets);
        from = next.unwrap_or(end);
    }
    all
}

fn check(world: &World, log: &Log<FakeEnv>, model: &Model, max_bytes: usize) {
    let start = log.offsets().log_start().0;
    let records = || {
        (0..).zip(0..model.len()).filter(|(offset, at)| *offset >= start && model[*at].1.is_none())
    };
    let stable = log.offsets().last_stable_offset().0;
    let first_open =
        records().find(|it| outcome(model, it.1).is_none()).map_or(end(log).0, |it| it.0);
    // A transaction whose records were deleted holds consumers back until its marker comes.
    assert!(stable == first_open || stable == start, "{stable} for {first_open}");
    let committed =
        records().filter(|it| it.0 < stable && outcome(model, it.1) == Some(Marker::Commit));
    let expected: Vec<i64> = committed.map(|it| it.0).collect();
    assert_eq!(world.sim.block_on(read_committed(log.clone(), max_bytes)), expected);
}

/// Returns whether the log must be opened again. Compaction has relied on the markers before
/// `committed`, which no truncation therefore removes.
fn maintain(
    world: &World,
    log: &Log<FakeEnv>,
    model: &mut Model,
    committed: &mut Offset,
    random: &mut Random,
) -> bool {
    let (handle, offsets) = (log.clone(), log.offsets());
    let back = Offset(offsets.log_end().0 - random.pick(&[1, 3, 12, 40]));
    match random.below(5) {
        0 => world.close(log),
        1 if back >= offsets.log_start().max(*committed) => {
            world.sim.block_on(async move { handle.close_and_truncate(back).await }).expect("cut");
            model.truncate(usize::try_from(back.0).expect("an offset"));
        }
        2 if back.0 > 30 => {
            let deleted =
                world.sim.block_on(async move { handle.delete_records(back.plus(-30)).await });
            deleted.expect("deleted");
            retention::apply(world, log);
            return false;
        }
        3 => {
            *committed = offsets.last_stable_offset();
            world.sim.advance(Duration::from_secs(20));
            world.sim.block_on(async move { handle.compact(&|| LIMITS).await }).expect("compacted");
            retention::apply(world, log);
            return false;
        }
        _ => {}
    }
    true
}

#[test]
fn read_committed_sees_exactly_the_committed_records() {
    for seed in 0..24 {
        let (mut random, mut model, mut world) = (Random::new(seed), Model::new(), World::fresh());
        let (mut log, mut committed) = (world.open(&compacted()).0, Offset(0));
        for _ in 0..25 {
            (0..random.below(15)).for_each(|_| append(&world, &log, &mut model, &mut random));
            if maintain(&world, &log, &mut model, &mut committed, &mut random) {
                drop(log);
                world = world.power_cut();
                let snapshots = world.files().into_iter().filter(|it| it.0.ends_with(".producers"));
                for (name, _) in snapshots.filter(|_| random.chance(15)) {
                    world.sim.disk().edit(&file(&name), Vec::clear);
                }
                log = world.open(&compacted()).0;
                world.sim.settle();
            }
            check(&world, &log, &model, random.pick(&[1, 700, 100_000]));
        }
    }
}

#[test]
fn a_producer_with_an_open_transaction_writes_nothing_outside_it() {
    let world = World::fresh();
    let (log, _) = world.open(&small_segments());
    let producer = ProducerIdAndEpoch { id: ProducerId(1), epoch: 0 };
    let inside = BatchOptions { base_sequence: 0, ..BatchOptions::in_transaction(producer) };
    world.send(&log, &[b"a"], &inside).expect("it begins the transaction");
    let outside = BatchOptions { base_sequence: 1, transactional: false, ..inside };
    assert!(matches!(world.send(&log, &[b"b"], &outside), Err(AppendError::TransactionalRefused)));
}
