//! Logs with gaps, deleted records and corrupt batches.

use std::time::Duration;

use millrace_engine::{
    batch::{BatchBuilder, BatchOptions, NewRecord},
    types::{Offset, ProducerId, ProducerIdAndEpoch},
};
use millrace_tests::{
    cluster_records, mirror::assert_equal, random::Random, transactions::end_offsets,
};

use super::{
    TO_END, VERIFY_NOW, assert_says, batch, end_of, link,
    scripted::{self, Log},
};

fn numbered(count: i64) -> Log {
    Log::of((0..count).map(|offset| batch(offset, 0, &[("key", "value")])))
}

#[test]
fn gaps_of_any_width_keep_the_offsets() {
    let (mut random, mut log) = (Random::new(1), Log::default());
    let (narrow, most) = ([0, 0, 1, 2, 1_000], i64::from(i32::MAX));
    let gaps = (0..40).map(|_| narrow[random.below(5)]);
    for gap in [1 << 33].into_iter().chain(gaps).chain([most - 1, most, most + 1, 18 * most]) {
        log.push(batch(log.end() + gap, 0, &[("a", "1"), ("b", "2")]));
    }
    // The log starts inside its first batch.
    log.start = (1 << 33) + 1;
    let empty = Log { start: 1 << 32, ..Log::default() };
    let (source, target, mirror) = scripted::start([("t", log), ("empty", empty)]);
    let output = mirror.succeeds(&TO_END);
    assert!(
        output.contains("t-0 is not compacted, but") && !output.contains("skipped"),
        "{output}"
    );
    let starts = ["t", "empty"].map(|it| link(target.address()).start_offset(it, 0).expect(it));
    assert_eq!((starts, end_of(&target, "empty")), ([(1 << 33) + 1, 1 << 32], 1 << 32));
    mirror.succeeds(&VERIFY_NOW);
    assert_eq!(assert_equal(&source.bootstrap(), &target.bootstrap(), "t"), [89; 2]);
}

#[test]
fn retention_that_overtakes_the_mirror_is_reported_and_leaves_no_transaction_open() {
    let open = Log::of([0, 1].map(|number| {
        let producer = ProducerIdAndEpoch { id: ProducerId(number), epoch: 0 };
        let mut options = BatchOptions::in_transaction(producer);
        (options.base_offset, options.base_sequence) = (Offset(number), 0);
        let (mut builder, mut bytes) = (BatchBuilder::new(), Vec::new());
        builder.push(&NewRecord::default()).expect("small");
        builder.finish(&options, &mut bytes).expect("a batch");
        bytes
    }));
    let (source, target, mirror) = scripted::start([("t", open.clone()), ("narrow", open)]);
    mirror.succeeds(&TO_END);
    assert_eq!(end_offsets(target.address(), ("t", 0)), Some((0, 2)));
    for (topic, start) in [("t", 10), ("narrow", 3)] {
        source
            .change(topic, |log| *log = Log { start, ..Log::of([batch(start, 0, &[("a", "1")])]) });
    }
    assert_says(&mirror.fails(&TO_END), &["t-0: skipped 8 offsets", "narrow-0 stopped"]);
    assert_eq!(end_offsets(target.address(), ("t", 0)), Some((11, 11)));
    assert_says(&mirror.succeeds(&["status", "t"]), &["t-0: skipped 8 offsets"]);
}

#[test]
fn a_corrupt_batch_stops_only_its_partition_until_the_source_is_repaired() {
    // The positions are in the base offset, the length, the magic byte and the value.
    let damage = [("offset", 3), ("length", 8), ("magic", 16), ("value", 72)];
    let good = numbered(12);
    let logs = damage.map(|(topic, at)| {
        let mut log = good.clone();
        log.batches[7].1[at] ^= 0x80;
        (topic, log)
    });
    let (source, target, mirror) =
        scripted::start(logs.into_iter().chain([("good", good.clone())]));
    let (run, status) = (mirror.fails(&TO_END), mirror.fails(&["status"]));
    for (topic, _) in damage {
        assert_says(
            &run,
            &[&format!("{topic}-0 stopped: the source's batch at offset 7 is corrupt")],
        );
        assert_says(&status, &[&format!("{topic}-0: the source's batch at offset 7 is corrupt")]);
        assert_eq!(end_of(&target, topic), 7);
        source.change(topic, |log| *log = good.clone());
    }
    assert_eq!(end_of(&target, "good"), 12);
    mirror.fails(&TO_END);
    mirror.succeeds(&["run", "--exit-at-end", "--retry-stopped"]);
    mirror.succeeds(&["status"]);
    source.change("value", |log| log.batches[2].1[72] ^= 1);
    let expected = ["value-0: the source's batch at offset 2 is corrupt", "1 of 5 partitions"];
    assert_says(&mirror.fails(&VERIFY_NOW), &expected);
}

#[test]
fn hostile_header_bytes_are_never_copied() {
    let (mut random, good) = (Random::new(3), numbered(4));
    // Bytes 12 to 15 are the leader epoch, which is not copied.
    let positions = (0..12).chain(16..18).chain((21..61).step_by(3));
    let logs = Vec::from_iter(positions.map(|at: usize| {
        let mut log = good.clone();
        log.batches[2].1[at] ^= 1 << random.below(7);
        (format!("byte{at}"), log)
    }));
    let (source, _target, mirror) = scripted::start(logs.clone());
    assert_says(&mirror.fails(&TO_END), &[&format!("{} partitions could not", logs.len())]);
    source.script().logs.values_mut().for_each(|log| *log = good.clone());
    mirror.succeeds(&["run", "--exit-at-end", "--retry-stopped"]);
    mirror.succeeds(&VERIFY_NOW);
}

#[test]
fn a_throttled_mirror_waits_before_its_next_fetch() {
    let (source, _target, mirror) = scripted::start([("t", numbered(40))]);
    source.script().throttle_ms = 150;
    mirror.succeeds(&TO_END);
    let times = source.script().fetched_at.clone();
    assert!(times.len() > 4);
    assert!(times.windows(2).all(|it| it[1] - it[0] >= Duration::from_millis(150)), "{times:?}");
}

#[test]
fn verify_compares_compacted_topics_by_the_last_value_of_each_key() {
    let records = [("a", "1"), ("b", "1"), ("a", "2"), ("b", ""), ("c", "1")];
    let full = Log::of((0..).zip(records).map(|(offset, it)| batch(offset, 0, &[it])));
    let without = |offsets: &[i64]| {
        let mut log = full.clone().compacted("3600000");
        log.batches.retain(|it| !offsets.contains(&(it.0 - 1)));
        log
    };
    let plain = |log: Log| Log { settings: Vec::new(), ..log };
    let mut replaced = without(&[0, 2]);
    replaced.push(batch(5, 0, &[("a", "3")]));
    let cases = [
        ("source", without(&[]), without(&[0, 1, 3])),
        ("target", without(&[0, 1, 3]), without(&[])),
        ("later", without(&[]), replaced),
        ("revived", without(&[3]), without(&[1, 3])),
        ("stale", without(&[2]), without(&[])),
        ("plain", plain(without(&[])), plain(without(&[0]))),
    ];
    let (source, _target, mirror) = scripted::start(cases.iter().map(|it| (it.0, it.1.clone())));
    mirror.succeeds(&TO_END);
    cases.into_iter().for_each(|(topic, _, later)| source.change(topic, |log| *log = later));
    let expected = [
        "later-0: the target lacks offsets 5 to 5",
        "revived-0: the record at offset 1 is its key's last value only on the target",
        "stale-0: the record at offset 2 is its key's last value only on the source",
        "plain-0: only the target has a record at offset 0",
        "4 of 6 partitions",
    ];
    assert_says(&mirror.fails(&VERIFY_NOW), &expected);
}

#[test]
fn a_wrong_offset_in_the_last_batch_of_a_response_is_not_taken_for_a_gap() {
    let mut log = numbered(12);
    log.batches[2].1[7] = 9;
    let (source, target, mirror) = scripted::start([("t", log.clone())]);
    source.script().fetch_bytes = 3 * log.batches[0].1.len();
    assert_says(&mirror.fails(&TO_END), &["the source's batch at offset 2 is corrupt"]);
    assert_eq!(end_of(&target, "t"), 2);
}

#[test]
fn a_batch_that_the_target_refuses_and_a_source_that_returns_nothing_are_named() {
    let without_sequence = Log::of([cluster_records::batch((7, -1), &[("a", "1")])]);
    let silent = Log { batches: vec![(5, Vec::new())], ..Log::default() };
    let (_source, _target, mirror) = scripted::start([("a", without_sequence), ("b", silent)]);
    let mut run = mirror.spawn(&["run"]);
    run.wait_for("a-0 stopped: the target does not accept the batch at offset 0");
    run.wait_for("b-0, trying again: the source returns no records at offset 0");
}
