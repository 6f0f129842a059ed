//! A fetch locks only what the broker can send, and only a response that was sent uses an attempt.

use std::{
    sync::atomic::{AtomicI64, Ordering},
    thread,
    time::Instant,
};

use millrace_tests::{broker::fresh_folder, speed::TIMEOUT};

use super::*;

/// The consumer has locked more than its socket holds, and reads none of it.
fn stop_reading(group: &[(&str, &str)]) -> (Broker, Consumer) {
    let (broker, at) = start(group);
    let job = "v".repeat(900_000);
    (0..24).for_each(|_| _ = append_records(at, &[("key", &job)]));
    let mut consumer = Consumer::new(at);
    consumer.begin_fetch(FOR_EVER_MS);
    consumer.connection.stream().peek(&mut [0]).expect("the response begins");
    (broker, consumer)
}

#[test]
fn a_response_that_is_dropped_uses_no_attempt() {
    let (broker, consumer) = stop_reading(&[]);
    drop(consumer);
    assert_eq!(Consumer::limited(broker.address(), 1).take(), [(0..1, 1)]);
}

#[test]
fn a_lock_that_expires_before_its_response_is_sent_uses_no_attempt() {
    let (broker, _stuck) = stop_reading(&[("share.record.lock.duration.ms", "1000")]);
    let [(_, count)] = &Consumer::limited(broker.address(), 1).take()[..] else { panic!("one") };
    assert_eq!(*count, 1);
}

#[test]
fn a_fetch_locks_less_or_waits_while_memory_is_short() {
    let options = Options::default().with("millrace.buffer.bytes", "4194304");
    let (_broker, at) = start_with(options.with("socket.send.buffer.bytes", "65536"), 1, &[]);
    let job = "v".repeat(900_000);
    (0..8).for_each(|_| _ = append_records(at, &[("key", &job)]));
    let work = || {
        let mut worker = Consumer::new(at);
        worker.begin_fetch(FOR_EVER_MS);
        let locked = locks(&worker.fetched_slowly());
        assert!(matches!(&locked[..], [(it, 1)] if it.end == it.start + 1), "{locked:?}");
        worker
    };
    // Each worker keeps its lock until all have one.
    thread::scope(|scope| [(); 8].map(|()| scope.spawn(work)).map(|it| it.join().expect("a job")));
}

#[test]
fn a_response_takes_only_its_share_of_the_records_that_are_downloaded() {
    const JOBS: i64 = 32;
    let bucket = fresh_folder("bucket");
    let (_broker, at) = start_tiered(bucket.path(), &[]);
    append_large(at, 34);
    wait_for_bucket(at, JOBS);
    // These downloads stay in memory, so only the budget ends a response.
    for offset in 0..JOBS {
        eventually("it is downloaded", || {
            connect(at).fetch(TOPIC, 0, offset).ok().filter(|it| !it.is_empty())
        });
    }
    let (mut worker, mut next) = (Consumer::new(at), 0);
    worker.request.max_bytes = 50 << 20;
    while next < JOBS {
        let [(offsets, 1)] = &worker.take()[..] else { panic!("each job comes once") };
        // An eighth of 64 MiB is 14 jobs, and the last read may exceed it.
        assert!(offsets.start == next && offsets.end.min(JOBS) - next <= 15, "{offsets:?}");
        next = offsets.end;
    }
}

#[test]
#[ignore = "long: 24 slow workers read 600 MB from a bucket"]
fn workers_that_read_from_the_bucket_keep_their_connections_and_get_each_job_once() {
    const JOBS: i64 = 2_000;
    let bucket = fresh_folder("bucket");
    let (_broker, at) = start_tiered(bucket.path(), &[("share.delivery.count.limit", "2")]);
    configure(at, (TOPIC_RESOURCE, TOPIC), &[("segment.bytes", "16777216")]);
    let job = batch((-1, -1), &[("key", &"v".repeat(300_000))]);
    (0..JOBS).for_each(|_| _ = produce(at, TOPIC, (-1, 600_000), &job).expect("it is stored"));
    wait_for_bucket(at, JOBS - 199);
    let (accepted, start) = (AtomicI64::new(0), Instant::now());
    let work = || {
        let mut worker = Consumer::new(at);
        worker.request.max_bytes = 50 << 20;
        while accepted.load(Ordering::Relaxed) < JOBS && start.elapsed() < TIMEOUT {
            worker.begin_fetch(500);
            for (offsets, count) in locks(&worker.fetched_slowly()) {
                assert_eq!(count, 1, "{offsets:?} came again");
                worker.acknowledge(offsets.clone(), &[ACCEPT]);
                accepted.fetch_add(offsets.end - offsets.start, Ordering::Relaxed);
            }
        }
    };
    thread::scope(|scope| (0..24).for_each(|_| _ = scope.spawn(work)));
    assert_eq!(accepted.into_inner(), JOBS);
}
