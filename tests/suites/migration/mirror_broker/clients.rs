//! What producers and consumers see before, during and after a cut-over.

use std::process::Command;

use millrace_net::wire::typed::{
    add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic},
    offset_for_leader_epoch::{
        OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
    },
};
use millrace_tests::{
    broker::fresh_folder, cluster::eventually, cluster_admin::ask, cluster_records::librdkafka,
    transactions::init_producer, wire::Connection,
};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};

use super::*;

fn epoch_end(target: Target, epoch: i32) -> (ErrorCode, i32, i64) {
    let partitions = vec![filled!(OffsetForLeaderPartition { leader_epoch: epoch })];
    let topics =
        vec![filled!(OffsetForLeaderTopic { topic: TOPIC.into(), partitions: partitions })];
    ask(target.0, 4, &filled!(OffsetForLeaderEpochRequest { topics: topics }), |response| {
        let end = &response.topics[0].partitions[0];
        (ErrorCode::from_i16(end.error_code), end.leader_epoch, end.end_offset)
    })
}

#[test]
fn a_consumer_of_the_source_waits_and_its_epoch_ends_at_the_cut_over() {
    let (_broker, target) = Target::start(options(&[]), &[]);
    target.append(&[plain(0, "a"), plain(1, "b")]);
    let mut connection = Connection::open(target.0).expect("a connection");
    assert!(connection.fetch(TOPIC, 0, 9).expect("it waits").is_empty());
    assert_eq!(epoch_end(target, SOURCE_EPOCH).0, ErrorCode::UnknownLeaderEpoch);
    target.open(2);
    assert_eq!(target.produce((-1, -1)), Ok(2));
    for (epoch, end) in [(0, 2), (SOURCE_EPOCH, 2), (FIRST_EPOCH - 1, 2), (FIRST_EPOCH, 3)] {
        assert_eq!(epoch_end(target, epoch), (ErrorCode::None, epoch, end));
    }
    assert!(
        connection.fetch(TOPIC, 0, 9).expect_err("out of range").to_string().ends_with("error 1")
    );
}

#[test]
fn sequence_numbers_hold_across_the_cut_over() {
    let (_broker, target) = Target::start(options(&[]), &[]);
    target.append(&[stored(batch((7, 40), &[("key", "copied")]), 0, |_| ())]);
    for sequence in [0, 1] {
        assert_eq!(target.produce((8, sequence)), Err(ErrorCode::NotEnoughReplicas));
    }
    target.open(1);
    assert_eq!([40, 41].map(|it| target.produce((7, it))), [Ok(0), Ok(1)], "a retry is recognized");
    assert_eq!(target.produce((8, 2)), Err(ErrorCode::OutOfOrderSequenceNumber));
    assert_eq!([0, 1, 2].map(|it| target.produce((8, it))), [Ok(2), Ok(3), Ok(4)]);
    (3..8).for_each(|it| assert!(target.produce((8, it)).is_ok()));
    target.change(MirrorChange::Fence);
    assert_eq!(target.produce((8, 0)), Err(ErrorCode::DuplicateSequenceNumber), "it is stored");
    let after_fence = [7, 8].map(|it| target.produce((8, it)));
    assert_eq!(after_fence, [Ok(9), Err(ErrorCode::NotEnoughReplicas)], "a retry is acknowledged");
}

#[test]
fn only_an_operator_ends_a_copied_transaction_and_only_after_the_seal() {
    let (_broker, target) = Target::start(options(&[]), &[]);
    let (id, epoch) = init_producer(target.0, "early").expect("a producer");
    target.append(&[transactional(0, id, "same ID"), transactional(1, 2, "other")]);
    let topic = filled!(AddPartitionsToTxnTopic { name: TOPIC.into(), partitions: vec![0] });
    let add = filled!(AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: "early".into(),
        v3_and_below_producer_id: id,
        v3_and_below_producer_epoch: epoch,
        v3_and_below_topics: vec![topic],
    });
    ask(target.0, 3, &add, |it| {
        assert_eq!(
            it.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code,
            0
        );
    });
    eventually("a restart aborts the transaction", || init_producer(target.0, "early").ok());
    let abort =
        |id| target.admin().abort_transaction((TOPIC, 0), (id, 0), 0).map_err(|it| it.code());
    assert_eq!((abort(id), target.end().log_end), (Err(ErrorCode::InvalidRequest), 2));
    target.change(MirrorChange::Seal);
    assert_eq!((abort(id), abort(id), target.end().log_end), (Ok(()), Ok(()), 3));
    target.open(2);
    assert!(target.end().has_open_transaction);
    assert_eq!(target.produce((-1, -1)), Err(ErrorCode::NotEnoughReplicas));
    assert_eq!((abort(2), target.produce((-1, -1))), (Ok(()), Ok(4)));
    assert_eq!(target.read(Isolation::Committed), ["4:produced"]);
}

#[test]
fn a_real_producer_waits_for_the_cut_over_and_can_commit_after_a_fence() {
    let (broker, target) = Target::start(options(&[]), &[]);
    let mut config = librdkafka(&broker.bootstrap());
    let producer: BaseProducer = config.set("transactional.id", "a").create().expect("a producer");
    producer.init_transactions(TIMEOUT).expect("an ID");
    producer.begin_transaction().expect("begun");
    producer.client().fetch_metadata(Some(TOPIC), TIMEOUT).expect("metadata");
    producer.send(BaseRecord::<(), _>::to(TOPIC).payload("early")).expect("queued");
    assert!(producer.flush(std::time::Duration::from_millis(300)).is_err(), "it retries");
    target.append(&[plain(0, "copied")]);
    target.open(1);
    producer.flush(TIMEOUT).expect("delivered");
    target.change(MirrorChange::Fence);
    assert!(target.end().has_open_transaction);
    producer.commit_transaction(TIMEOUT).expect("committed");
    eventually("the marker", || Some(target.end()).filter(|it| it.is_final() && it.log_end == 3));
    assert_eq!(target.read(Isolation::Committed), ["0:copied", "1:early"]);
}

#[test]
fn an_older_cluster_leaves_the_low_producer_ids_and_reports_a_shared_one() {
    let folder = fresh_folder("mirror");
    let fixture = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures/data-205243c.tar.gz");
    let unpacked = Command::new("tar").args(["-xzf", fixture, "-C"]).arg(folder.path()).status();
    assert!(unpacked.expect("tar runs").success());
    let mut broker =
        Broker::start(Options { data_dir: Some(folder.path().into()), ..options(&[]) });
    let target = Target(broker.address());
    let mut connection = Connection::open(target.0).expect("a connection");
    let mut new_ids = || {
        [connection.producer_id().expect("an ID"), init_producer(target.0, "a").expect("an ID").0]
    };
    let old = new_ids();
    target.change(creation(1, &[]));
    assert!(old.iter().all(|id| *id < 1 << 20), "{old:?}");
    assert!(new_ids().iter().all(|id| (1 << 32..1 << 52).contains(id)));
    target.append(&[transactional(0, 1 << 20, "v")]);
    assert_eq!(target.end().shared_producer_id, None);
    target.append(&[transactional(1, old[0], "v")]);
    broker.kill();
    broker.restart();
    assert_eq!(target.end().shared_producer_id, Some(old[0]));
}
