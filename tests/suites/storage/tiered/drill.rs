//! A read-only restore beside a running cluster.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::Duration,
};

use millrace_tests::stores::{Mock, ReadOnlyProxy};

use super::{
    restore::{COMPACTED, restore},
    *,
};

/// Restores `store` into a second cluster while `live`, the leader of [`TOPIC`], gets records.
pub(super) fn rehearse(store: &Settings, live: SocketAddr) {
    append(live, 0..13);
    wait_until_at_least(live, EARLIEST_LOCAL, 8);
    let (proxy, is_over) = (ReadOnlyProxy::start(store), AtomicBool::new(false));
    let drill = start(&proxy.settings(), &[("millrace.tier.read.only", "true")]);
    let end = thread::scope(|scope| {
        let load = scope.spawn(|| {
            let offsets = (13..300).take_while(|_| !is_over.load(Ordering::Relaxed));
            offsets.fold(13, |_, offset| {
                append(live, offset..offset + 1);
                thread::sleep(Duration::from_millis(100));
                offset + 1
            })
        });
        wait_until_at_least(live, LATEST_TIERED, 14);
        let uploaded = offset(live, LATEST_TIERED) + 1;
        let refusal = complaint(&restore(&proxy.settings(), &drill.bootstrap(), &[]));
        assert!(refusal.contains("--read-only"), "{refusal}");
        json(&restore(&proxy.settings(), &drill.bootstrap(), &["--read-only"]));
        let end = offset(drill.address(), -1);
        assert!(end >= uploaded, "{end} of {uploaded}");
        wait_until_at_least(live, LATEST_TIERED, end);
        let own = (end, "own".to_owned(), "record".to_owned());
        let stored =
            produce(drill.address(), TOPIC, (-1, 100_000), &batch((-1, -1), &[(&own.1, &own.2)]));
        assert_eq!(stored, Ok(end));
        assert_reads(
            &drill.bootstrap(),
            Isolation::Committed,
            &[records(0..end), vec![own]].concat(),
        );
        is_over.store(true, Ordering::Relaxed);
        load.join().expect("the live cluster takes records")
    });
    assert_eq!(bucket_problems(&drill.bootstrap()), "");
    admin(drill.address()).delete_topics(&[TOPIC]).expect("a response").remove(0).expect("deleted");
    append(live, end..end + 5);
    wait_until_at_least(live, LATEST_TIERED, end + 4);
    { drill }.stop(Signal::Terminate);
    assert_eq!(proxy.writes(), [""; 0]);
    assert_reads(&live.to_string(), Isolation::Committed, &records(0..end + 5));
}

#[test]
fn a_drill_reads_a_live_bucket_and_sends_no_write() {
    let store = Mock::start();
    let live = start(&store.settings(), &[AT_ONCE]);
    create(live.address(), &[]);
    try_create(live.address(), "table", &COMPACTED).expect("a topic");
    produce(live.address(), "table", (-1, 100_000), &batch((-1, -1), &[("k", "v")]))
        .expect("stored");
    super::restore::commit(&live, "readers", TOPIC, 0);
    rehearse(&store.settings(), live.address());
    wait_for_health(&live.bootstrap());
}

#[test]
fn a_drill_that_is_started_without_its_setting_sends_no_write_and_cannot_take_the_bucket() {
    let store = Mock::start();
    let mut old = start(&store.settings(), &[AT_ONCE]);
    fill(&old);
    stop_when_uploaded(&mut old);
    let proxy = ReadOnlyProxy::start(&store.settings());
    let mut drill = start(&proxy.settings(), &[AT_ONCE, ("millrace.tier.read.only", "true")]);
    json(&restore(&proxy.settings(), &drill.bootstrap(), &["--read-only"]));
    drill.stop(Signal::Terminate);
    drill.restart_with(&[("millrace.tier.read.only", "false")]);
    append(drill.address(), 13..17);
    wait_for_problem(&drill.bootstrap(), "filled by a read-only restore");
    assert_has(&drill, 0..17);
    let refusal = complaint(&against(&drill.bootstrap(), &["tier", "take-back", "--yes"]));
    assert!(refusal.contains("cannot own that bucket"), "{refusal}");
    drill.stop(Signal::Terminate);
    assert_eq!(proxy.writes(), [""; 0]);
}
