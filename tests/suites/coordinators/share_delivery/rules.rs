//! Locks, acknowledgements, and the limits of a fetch.

use millrace_net::wire::typed::share_fetch::AcknowledgementBatch;
use millrace_tests::port::free_port;

use super::*;

#[test]
fn only_released_records_come_again_and_the_metrics_count_them() {
    let listener = format!("127.0.0.1:{}", free_port());
    let options = Options::default().with("millrace.metrics.listener", &listener);
    let (_broker, at) = start_with(options, 1, &[]);
    append(at, &[2, 3, 2]);
    let (mut first, mut second) = (Consumer::new(at), Consumer::new(at));
    assert_eq!((first.poll(), second.poll()), (vec![(0..7, 1)], vec![]));
    first.acknowledge(0..7, &[ACCEPT, RELEASE, REJECT, GAP, ACCEPT, ACCEPT, RELEASE]);
    assert_eq!(second.poll(), [(1..2, 2), (6..7, 2)]);

    second.request.topics[0].partitions[0].acknowledgement_batches.push(filled!(
        AcknowledgementBatch { first_offset: 6, last_offset: 6, acknowledge_types: vec![RELEASE] }
    ));
    assert_eq!(second.poll(), [(6..7, 3)], "a fetch acknowledges before it locks");
    let wanted = [
        "sessions 2",
        "delivered_records_total 10",
        "acknowledged_records_total{type=\"accept\"} 3",
        "acknowledged_records_total{type=\"release\"} 3",
        "acknowledged_records_total{type=\"reject\"} 1",
    ];
    eventually("the metrics follow", || {
        let page = minreq::get(format!("http://{listener}/metrics")).send().ok()?;
        let page = page.as_str().ok()?;
        wanted.iter().all(|it| page.contains(&format!("\nmillrace_share_{it}\n"))).then_some(())
    });
}

#[test]
fn a_refused_acknowledgement_changes_nothing() {
    let (_broker, at) = start(&[("share.renew.acknowledge.enable", "false")]);
    append(at, &[8]);
    let (mut first, mut second) = (Consumer::limited(at, 4), Consumer::limited(at, 2));
    assert_eq!((first.poll(), second.poll()), (vec![(0..4, 1)], vec![(4..6, 1)]));
    let refused: [(_, &[i8], _); 10] = [
        (3..5, &[ACCEPT], ErrorCode::InvalidRecordState),
        (6..i64::MAX, &[ACCEPT], ErrorCode::InvalidRecordState),
        (2..4, &[RENEW], ErrorCode::InvalidRecordState),
        (0..2, &[ACCEPT], ErrorCode::InvalidRequest),
        (2..2, &[ACCEPT], ErrorCode::InvalidRequest),
        (i64::MIN..i64::MAX, &[ACCEPT], ErrorCode::InvalidRequest),
        (2..4, &[], ErrorCode::InvalidRequest),
        (2..4, &[5], ErrorCode::InvalidRequest),
        (2..4, &[ACCEPT; 3], ErrorCode::InvalidRequest),
        // The request does not say that it renews.
        (2..4, &[ACCEPT, RENEW], ErrorCode::InvalidRequest),
    ];
    for (offsets, types, error) in refused {
        let batches = [(0..1, &[ACCEPT][..]), (offsets, types)];
        assert_eq!(first.try_acknowledge(&batches), error, "{batches:?}");
    }
    first.acknowledge(0..4, &[RELEASE]);
    assert_eq!(second.poll(), [(0..2, 2)]);
    second.acknowledge(0..2, &[ACCEPT]);
    first.acknowledge(0..2, &[RELEASE]);
    assert_eq!(first.poll(), [(2..4, 2), (6..8, 1)], "offsets before the start are ignored");
}

#[test]
fn a_slow_consumer_loses_its_lock_to_a_waiting_one() {
    let (_broker, at) = start(&[]);
    append(at, &[4]);
    let (mut slow, mut other) = (Consumer::new(at), Consumer::new(at));
    assert_eq!(slow.poll(), [(0..4, 1)]);
    other.begin_fetch(FOR_EVER_MS);
    // A renewal restarts the lock with the duration that the group has now.
    configure_group(at, &[("share.record.lock.duration.ms", "1000")]);
    slow.acknowledge(2..4, &[RENEW]);
    assert_eq!(locks(&other.fetched()), [(2..4, 2)]);
    assert_eq!(slow.try_acknowledge(&[(2..4, &[ACCEPT])]), ErrorCode::InvalidRecordState);
    slow.acknowledge(0..2, &[ACCEPT]);
    assert_eq!(slow.fetch().acquisition_lock_timeout_ms, 1_000);
}

#[test]
fn a_poison_record_is_isolated_and_then_dropped() {
    let (_broker, at) = start(&[]);
    append(at, &[8]);
    let mut consumer = Consumer::new(at);
    for (offsets, count) in [(0..8, 1), (0..8, 2), (0..8, 3), (0..4, 4), (0..1, 5)] {
        assert_eq!(consumer.poll(), [(offsets.clone(), count)]);
        consumer.acknowledge(offsets, &[RELEASE]);
    }
    for lock in [(1..2, 5), (2..3, 5), (3..4, 5), (4..8, 4)] {
        assert_eq!(consumer.poll(), [lock]);
    }
    assert_eq!(consumer.poll(), []);
}

#[test]
fn a_fetch_obeys_its_limits_and_waits_for_the_start_to_move() {
    let (_broker, at) = start(&[("share.partition.max.record.locks", "100")]);
    append(at, &[10, 10, 10, 100, 10]);
    let mut first = Consumer::new(at);
    (first.request.max_records, first.request.batch_size) = (11, 5);
    assert_eq!(first.poll(), [(0..10, 1), (10..20, 1)]);
    first.request.max_bytes = 1;
    assert_eq!(first.poll(), [(20..30, 1)]);
    let mut second = Consumer::limited(at, 500);
    assert_eq!(second.poll(), [(30..100, 1)]);
    second.acknowledge(30..100, &[ACCEPT]);
    second.begin_fetch(FOR_EVER_MS);
    assert!(second.stays_unanswered());
    first.acknowledge(0..5, &[ACCEPT]);
    assert_eq!(locks(&second.fetched()), [(100..105, 1)]);
}

#[test]
fn one_batch_wakes_all_fetches_that_it_has_records_for() {
    let (_broker, at) = start_with(Options::default(), 2, &[]);
    let mut patient = Consumer::new(at);
    patient.request.min_bytes = 5_000;
    patient.begin_fetch(FOR_EVER_MS);
    let mut consumers = [(); 6].map(|()| Consumer::limited(at, 1));
    for round in 0..20 {
        consumers.iter_mut().for_each(|it| it.begin_fetch(FOR_EVER_MS));
        append(at, &[6]);
        let mut offsets = consumers.each_mut().map(|it| locks(&it.fetched())[0].0.start);
        offsets.sort_unstable();
        assert!(offsets.into_iter().eq(round * 6..round * 6 + 6));
    }
    append_records(at, &[("key", &"v".repeat(3_000))]);
    assert!(patient.stays_unanswered());
    connect(at).produce(TOPIC, 1, &[b'v'; 3_000]).expect("it is stored");
    assert_eq!(locks(&patient.fetched()), [(120..121, 1), (0..1, 1)]);
}

#[test]
fn a_backlog_in_one_partition_does_not_starve_the_others() {
    let (_broker, at) = start_with(Options::default(), 4, &[]);
    let mut producer = connect(at);
    for partition in (0..16).map(|it| it % 4) {
        producer.produce(TOPIC, partition, b"job").expect("it is stored");
    }
    let mut consumer = Consumer::limited(at, 1);
    (0..4).for_each(|_| assert_eq!(consumer.poll(), [(0..1, 1)]));
    consumer.request.max_records = 10;
    assert_eq!(consumer.poll().into_iter().flat_map(|it| it.0).count(), 10);
}
