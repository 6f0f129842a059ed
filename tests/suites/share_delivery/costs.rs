//! A share fetch visits only the partitions that have records.

use std::time::Instant;

use millrace_tests::broker::Options;

use super::{Consumer, FOR_EVER_MS, TOPIC, connect, eventually, locks, start_with};
use crate::fetch_watches::counters::{Counters, VISITS};

/// A session attaches to all its partitions again after so many seconds, and then visits them.
const TOKEN_CHECK_SECONDS: u64 = 10;

#[test]
fn a_record_costs_one_visit_and_wakes_a_worker_in_any_partition() {
    let (options, counters) = Counters::enable(Options::default());
    let (_broker, address) = start_with(options, 40, &[]);
    let (mut worker, mut producer) = (Consumer::new(address), connect(address));
    let started = Instant::now();
    eventually("it has attached to all partitions", || worker.poll().is_empty().then_some(()));
    let [before] = counters.now([VISITS]);
    for (offset, index) in (0..5).flat_map(|offset| (0..40).map(move |index| (offset, index))) {
        worker.begin_fetch(FOR_EVER_MS);
        producer.produce(TOPIC, index, b"job").expect("stored");
        assert_eq!(locks(&worker.fetched()), [(offset..offset + 1, 1)]);
    }
    let visits = counters.now([VISITS])[0] - before;
    let checks = started.elapsed().as_secs() / TOKEN_CHECK_SECONDS;
    assert!((200..=200 + 40 * checks).contains(&visits), "{visits} visits, {checks} checks");
}
