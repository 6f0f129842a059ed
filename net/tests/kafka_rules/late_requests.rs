//! A late or repeated request can neither leave a transaction hanging nor end the next one.
//!
//! In the first protocol version, the transactions of one producer instance share an epoch. There
//! the broker cannot tell a late EndTxn from the next transaction's own, so that case is tested
//! only across instances.

use std::thread;

use millrace_engine::types::TopicId;
use millrace_net::wire::{
    ErrorCode, Grouped, Item, Topic,
    fetch::{FetchPartition, FetchRequest},
    typed::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestTopic},
};

use crate::{
    internal_topics::find,
    rig::{BY_NAME, Connection, Rig},
    transactional_producer::{
        GROUP, Producer,
        Protocol::{self, First, Second},
        eventually, settled_state,
    },
};

/// Each protocol with a commit and with an abort.
const ENDINGS: [(Protocol, bool); 4] =
    [(First, true), (First, false), (Second, true), (Second, false)];

fn start() -> (Rig, Connection) {
    let rig = Rig::start_with(&[
        "offsets.topic.num.partitions=2",
        "transaction.state.log.num.partitions=2",
        "transaction.abort.timed.out.transaction.cleanup.interval.ms=20",
    ]);
    let link = rig.connect();
    for key_type in [0, 1] {
        assert_eq!(find(&link, 6, key_type, &["any"])[0].0, 0);
    }
    (rig, link)
}

/// What `read_committed` sees of a partition of "orders": the last stable offset, the high
/// watermark, and the first offsets of the aborted transactions.
fn read(link: &Connection, partition: i32) -> (i64, i64, Vec<i64>) {
    let topics = [Topic { name: "orders".into(), topic_id: TopicId::NONE, partitions: 1 }];
    let partitions = [FetchPartition::new(partition, 0, 1 << 20)];
    let topics = Grouped::Values { topics: &topics, partitions: &partitions };
    let request =
        FetchRequest { max_bytes: 1 << 20, isolation_level: 1, topics, ..FetchRequest::default() };
    link.call(BY_NAME, &request, |response| match response.topics.iter().nth(1) {
        Some(Item::Partition(found)) => {
            assert_eq!(found.error_code, ErrorCode::None);
            let aborted = found.aborted_transactions;
            let aborted = aborted.map(|list| list.iter().map(|it| it.first_offset).collect());
            (found.last_stable_offset, found.high_watermark, aborted.unwrap_or_default())
        }
        _ => panic!("one topic and one partition: {response:?}"),
    })
}

/// What [`read`] returns for one record and its marker.
fn ended(commit: bool) -> (i64, i64, Vec<i64>) {
    (2, 2, if commit { vec![] } else { vec![0] })
}

/// The group's offset of partition 0 of "orders", with `require_stable`.
fn stable_offset(link: &Connection) -> Result<i64, ErrorCode> {
    let mut topic = OffsetFetchRequestTopic::default();
    (topic.name, topic.partition_indexes) = ("orders".into(), vec![0]);
    let mut request = OffsetFetchRequest::default();
    (request.group_id, request.topics) = (GROUP.into(), Some(vec![topic]));
    request.require_stable = true;
    link.call(7, &request, |response| {
        let found = &response.topics[0].partitions[0];
        match ErrorCode::from_i16(found.error_code) {
            ErrorCode::None => Ok(found.committed_offset),
            error => Err(error),
        }
    })
}

/// The error for a write of a transaction that has ended.
fn too_late(protocol: Protocol) -> ErrorCode {
    match protocol {
        First => ErrorCode::TransactionAbortable,
        Second => ErrorCode::InvalidProducerEpoch,
    }
}

#[test]
fn a_late_batch_opens_no_transaction_even_after_a_restart() {
    for (protocol, commit) in ENDINGS {
        let (mut rig, link) = start();
        let producer = Producer::start(&link, protocol);
        producer.write(&link, 0, 0);
        assert_eq!(read(&link, 0), (0, 1, vec![]));
        producer.finish(&link, commit);
        let check = |link: Connection| {
            let state = settled_state(&link);
            assert_eq!(producer.produce(&link, 0, 1), too_late(protocol), "{producer:?}");
            assert_eq!(producer.produce(&link, 1, 0), too_late(protocol), "{producer:?}");
            assert_eq!([read(&link, 0), read(&link, 1)], [ended(commit), (0, 0, vec![])]);
            assert_eq!(settled_state(&link), state);
        };
        check(link);
        rig.restart(|_| {});
        check(rig.connect());
    }
}

/// Flink ends a transaction from a checkpoint, on a new connection and without InitProducerId.
#[test]
fn an_open_transaction_can_be_ended_after_a_restart() {
    for (protocol, commit) in ENDINGS {
        let (mut rig, link) = start();
        let producer = Producer::start(&link, protocol);
        producer.write(&link, 0, 0);
        drop(link);
        rig.restart(|_| {});
        let link = rig.connect();
        assert_eq!((&*settled_state(&link), read(&link, 0)), ("Ongoing", (0, 1, vec![])));
        producer.finish(&link, commit);
        assert_eq!(read(&link, 0), ended(commit), "{producer:?}");
    }
}

/// A partition's first batch is appended before the marker or not at all.
#[test]
fn a_batch_that_races_with_the_abort_leaves_nothing_open() {
    for protocol in [First, Second] {
        let (rig, link) = start();
        for round in 0..20 {
            let (producer, other) = (Producer::start(&link, protocol), rig.connect());
            let partition = round % 4;
            assert_eq!(producer.add(&link, partition), ErrorCode::None);
            let (_, end, mut aborted) = read(&link, partition);
            let is_appended = thread::scope(|scope| {
                let batch = scope.spawn(move || producer.produce(&other, partition, 0));
                producer.finish(&link, false);
                batch.join().expect("a response") == ErrorCode::None
            });
            aborted.extend(is_appended.then_some(end));
            let end = end + 1 + i64::from(is_appended);
            assert_eq!(read(&link, partition), (end, end, aborted), "{producer:?}");
        }
    }
}

#[test]
fn a_batch_for_a_partition_that_was_not_added_is_rejected() {
    let (_rig, link) = start();
    let producer = Producer::start(&link, First);
    producer.write(&link, 0, 0);
    assert_eq!(producer.produce(&link, 1, 0), ErrorCode::TransactionAbortable);
    producer.finish(&link, true);
    assert_eq!([read(&link, 0), read(&link, 1)], [ended(true), (0, 0, vec![])]);
}

#[test]
fn a_repeated_end_writes_no_marker_and_cannot_change_the_outcome() {
    for (protocol, commit) in ENDINGS {
        let (_rig, link) = start();
        let producer = Producer::start(&link, protocol);
        producer.write(&link, 0, 0);
        let next = producer.finish(&link, commit);
        assert_eq!(next.epoch, producer.epoch + i16::from(protocol == Second));
        assert_eq!(producer.finish(&link, commit).epoch, next.epoch);
        assert_eq!(producer.end(&link, !commit).err(), Some(ErrorCode::InvalidTxnState));
        assert_eq!(read(&link, 0), ended(commit), "{producer:?}");
    }
}

/// Sends every late request of `old` while `next` has a transaction, which then commits whole.
/// Partition 0 has one record of `old` and its marker.
fn disturb(link: &Connection, old: Producer, next: Producer) {
    let (_, _, aborted) = read(link, 0);
    next.write(link, 0, 0);
    next.send_offset(link, 7);
    for commit in [true, false] {
        assert_eq!(old.end(link, commit).err(), Some(ErrorCode::ProducerFenced), "{old:?}");
    }
    assert_eq!(old.add(link, 1), ErrorCode::ProducerFenced);
    assert_eq!(old.produce(link, 0, 1), ErrorCode::InvalidProducerEpoch, "{old:?}");
    assert_eq!(old.produce(link, 1, 0), ErrorCode::InvalidProducerEpoch, "{old:?}");
    assert_eq!(old.commit_offset(link, 99), ErrorCode::InvalidProducerEpoch, "{old:?}");
    assert_eq!(settled_state(link), "Ongoing");
    assert_eq!(read(link, 0), (2, 3, aborted.clone()));
    next.finish(link, true);
    assert_eq!([read(link, 0), read(link, 1)], [(4, 4, aborted), (0, 0, vec![])]);
    assert_eq!(stable_offset(link), Ok(7));
}

#[test]
fn late_requests_do_not_touch_the_next_transaction() {
    for commit in [true, false] {
        let (_rig, link) = start();
        let old = Producer::start(&link, Second);
        old.write(&link, 0, 0);
        disturb(&link, old, old.finish(&link, commit));
    }
}

#[test]
fn a_fenced_instance_does_not_touch_its_successors_transaction() {
    for protocol in [First, Second] {
        let (_rig, link) = start();
        let old = Producer::start(&link, protocol);
        old.write(&link, 0, 0);
        let next = Producer::start(&link, protocol);
        assert_eq!(read(&link, 0), ended(false), "the open transaction is aborted");
        disturb(&link, old, next);
    }
}

#[test]
fn a_late_offset_commit_leaves_no_offset_pending() {
    for (protocol, commit) in ENDINGS {
        let (_rig, link) = start();
        let producer = Producer::start(&link, protocol);
        producer.send_offset(&link, 5);
        assert_eq!(stable_offset(&link), Err(ErrorCode::UnstableOffsetCommit));
        producer.finish(&link, commit);
        assert_eq!(producer.commit_offset(&link, 9), too_late(protocol), "{producer:?}");
        assert_eq!(stable_offset(&link), Ok(if commit { 5 } else { -1 }));
    }
}

/// In the first protocol it begins a transaction that the client will never end.
#[test]
fn a_transaction_begun_by_a_late_add_times_out() {
    let (_rig, link) = start();
    let producer = Producer::start_with_timeout(&link, First, 300);
    assert_eq!(producer.add(&link, 0), ErrorCode::None);
    // On a slow host the timeout comes first, and the batch is rejected.
    let is_appended = producer.produce(&link, 0, 0) == ErrorCode::None;
    eventually("the timeout", || (settled_state(&link) == "CompleteAbort").then_some(()));
    assert_eq!(read(&link, 0), if is_appended { ended(false) } else { (1, 1, vec![]) });
    assert_eq!(producer.end(&link, true).err(), Some(ErrorCode::ProducerFenced));
}
