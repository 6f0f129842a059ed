//! `verify` after a cut-over, when the target lacks keys of a compacted topic.

use millrace_engine::types::Offset;
use millrace_net::client::{
    admin::{AlterOp, MirrorChange, Resource},
    config::IsolationLevel,
};
use millrace_tests::{broker::Broker, cluster::eventually, cluster_records};

use super::{
    TO_END, VERIFY_NOW, admin, assert_says, batch, end_of,
    scripted::{self, Log},
};

/// Writes `records`, and waits until compaction has left none at the offset of the first.
fn write_and_compact(target: &Broker, topic: &str, tombstone_ms: &str, records: &[(&str, &str)]) {
    let (mut admin, first) = (admin(target), end_of(target, topic));
    let eager = [
        ("segment.ms", "1"),
        ("min.cleanable.dirty.ratio", "0"),
        ("delete.retention.ms", tombstone_ms),
    ];
    let eager = eager.map(|(name, value)| AlterOp::Set(name.into(), value.into()));
    admin.alter_configs(&Resource::Topic(topic.into()), &eager).expect("changed");
    admin.produce_batch((topic, 0), &cluster_records::batch((-1, -1), records)).expect("stored");
    eventually("the record is removed", || {
        // Each key is new, so that compaction leaves no other gap.
        let end = end_of(target, topic);
        let filler = cluster_records::batch((-1, -1), &[(&end.to_string(), "1")]);
        admin.produce_batch((topic, 0), &filler).expect("stored");
        let (level, mut is_kept) = (IsolationLevel::ReadUncommitted, false);
        let read = admin.read_records((&topic.into(), 0), first..end, level, |_, it| {
            is_kept |= it.offset == first;
            Ok(())
        });
        (read.is_ok() && !is_kept).then_some(())
    });
}

#[test]
fn a_key_whose_tombstone_may_have_expired_is_no_difference_but_a_lost_one_is() {
    let records = [("a", "1"), ("b", "1"), ("b", "2"), ("c", "1"), ("d", "1")];
    let full = Log::of((0..).zip(records).map(|(offset, it)| batch(offset, 0, &[it])));
    let without = |offset: i64| {
        let mut log = full.clone().compacted("86400000");
        log.batches.retain(|it| it.0 - 1 != offset);
        log
    };
    // The source hides one record from the mirror.
    let cases = [("one", -1), ("two", -1), ("idle", 3), ("young", 3), ("more", 3), ("stale", 2)];
    let (source, mut target, mirror) = scripted::start(cases.map(|it| (it.0, without(it.1))));
    target.kill();
    target.restart_with(&[("log.cleaner.backoff.ms", "20")]);
    mirror.succeeds(&TO_END);
    for (topic, _) in cases {
        for change in [MirrorChange::Seal, MirrorChange::Open { ends: vec![Offset(5)] }] {
            admin(&target).change_mirrors(&[(topic.to_owned(), change)]).expect("changed");
        }
        source.change(topic, |log| *log = without(-1));
    }
    write_and_compact(&target, "one", "0", &[("a", "")]);
    write_and_compact(&target, "two", "0", &[("a", ""), ("b", "")]);
    write_and_compact(&target, "young", "86400000", &[("x", "1"), ("x", "2")]);
    write_and_compact(&target, "more", "0", &[("a", "")]);
    write_and_compact(&target, "stale", "0", &[("a", "")]);

    let said = mirror.succeeds(&["verify", "--topic=one", "--topic=two"]);
    let expected = ["one-0: 1 key cannot be compared", "two-0: 2 keys cannot be compared"];
    assert_says(&said, &[expected[0], expected[1], "The rest of the copy is equal"]);
    let json = mirror.succeeds(&["verify", "--topic=two", "--json"]);
    assert_says(&json, &[r#""difference":null,"uncompared_keys":2"#]);
    let expected = [
        "idle-0: the record at offset 3 is its key's last value only on the source",
        "young-0: the record at offset 3 is",
        "more-0: the record at offset",
        "stale-0: the record at offset 2 is",
        "4 of 6 partitions",
    ];
    assert_says(&mirror.fails(&VERIFY_NOW), &expected);
}
