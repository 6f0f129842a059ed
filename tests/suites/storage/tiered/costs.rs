//! How much a reader makes the broker download.

use std::{thread, time::Duration};

use millrace_tests::stores::Mock;

use super::{faults::fetch, *};

const RECORD_BYTES: usize = 250_000;

fn tiered(store: &Mock, more: &[(&str, &str)], end: i64) -> Broker {
    let broker = start(&store.settings(), more);
    create(broker.address(), &[]);
    append(broker.address(), 0..end + 5);
    wait_until_at_least(broker.address(), EARLIEST_LOCAL, end);
    broker
}

#[test]
fn readers_that_need_more_blocks_than_fit_into_memory_download_each_about_once() {
    let store = Mock::start();
    let broker = tiered(&store, &[("millrace.tier.read.bytes", "3000000")], 24);
    // Six readers take turns, each a quarter of its block at a time. Two blocks fit.
    let mut readers: Vec<_> = (0..6).map(|block| 4 * block..4 * block + 4).collect();
    eventually("all have read their block", || {
        for left in readers.iter_mut().filter(|left| left.start < left.end) {
            left.start += i64::from(fetch(broker.address(), left.start, 100).1 > 0);
        }
        readers.iter().all(|left| left.is_empty()).then_some(())
    });
    let bytes = store.traffic().part_bytes;
    assert!(bytes <= 2 * 24 * RECORD_BYTES, "{bytes} bytes");
}

#[test]
#[ignore = "long: the reader pauses for 12 s"]
fn a_slow_reader_does_not_lose_its_read_ahead() {
    let store = Mock::start();
    let broker = tiered(&store, &[], 40);
    for offset in 0..4 {
        assert!(fetch(broker.address(), offset, 100_000).1 > 0);
        thread::sleep(Duration::from_secs(if offset == 1 { 12 } else { 1 }));
    }
    let bytes = store.traffic().part_bytes;
    assert!(bytes <= 41 * RECORD_BYTES, "{bytes} bytes");
}

#[test]
#[ignore = "long: an abandoned block keeps its memory for 10 s"]
fn a_reader_gets_the_memory_of_an_abandoned_block_that_is_ahead_of_it() {
    let bucket = Directory::new();
    let broker = start(&bucket.settings(), &[]);
    let at = broker.address();
    create(at, &[("max.message.bytes", "50000000"), ("segment.bytes", "50000000")]);
    // The default memory for downloads holds one of these, and none as read-ahead.
    let large = batch((-1, -1), &[("key", &"x".repeat(45_000_000))]);
    for offset in 0..3 {
        assert_eq!(produce(at, TOPIC, (-1, 100_000), &large), Ok(offset));
    }
    wait_until_at_least(at, EARLIEST_LOCAL, 2);
    // This leaves both indexes in memory.
    assert!(fetch(at, 1, 100_000).1 > 0);
    assert!(fetch(at, 0, 100_000).1 > 0);
    // A reader asks for the second block, and leaves before it has arrived.
    assert_eq!(fetch(at, 1, 0).1, 0);
    assert!(fetch(at, 0, 40_000).1 > 0, "the reader is stalled");
}
