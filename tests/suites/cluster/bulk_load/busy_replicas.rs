//! A disk is slow if it serves a request slowly, and not if it has a queue.

use std::time::{Duration, Instant};

use millrace_tests::{cluster_records::Traffic, imitated::Model, speed};

use super::{producers::backfill, rig::Rig};

#[test]
#[ignore = "needs root, and an idle host for the default fail-over timers"]
fn the_only_node_that_reaches_the_cap_of_its_volume_is_not_slow() {
    backfill_with_caps([30; 3]);
    // Two cores cannot fill faster volumes, which would leave the others as idle as these are.
    backfill_with_caps([125, 125, 30]);
}

fn backfill_with_caps(caps: [u32; 3]) {
    let devices = caps.map(|mb_per_s| Some(Model { mb_per_s, ..Model::BASIC }));
    let Some(mut rig) = Rig::start(&devices, &[("millrace.shards", "2")]) else { return };
    let replicas = [&[&[1, 3][..], &[2, 3]].repeat(5)[..], &[&[1, 2], &[2, 1]]].concat();
    rig.cluster.create_topic("bulk", &replicas, &[]);
    // A light topic would keep the device's queue short.
    rig.cluster.create_topic("idle", &[&[1, 2, 3]], &[]);
    backfill(&rig, 8, 4_000);
    let log = rig.cluster.node(3).log();
    assert!(!log.contains("is slow") && rig.isr_shrinks() == 0, "{log}");
}

/// Without a journal and without a volatile cache, the write takes the time and the fsync none.
#[test]
#[ignore = "needs root, and an idle host on which the other nodes are fast"]
fn a_volume_whose_writes_take_200_ms_leaves_the_isr_without_a_journal() {
    let slow = Model { latency: Duration::from_millis(200), ..Model::BASIC };
    let devices = [Some(Model::BASIC); 3];
    let Some(mut rig) = Rig::start(&devices, &[("millrace.journal.bytes", "0")]) else { return };
    rig.cluster.create_topic("orders", &[&[1, 2, 3], &[2, 1, 3]], &[]);
    let traffic = Traffic::start(&rig.cluster, "orders", 2);
    (0..10).for_each(|_| traffic.wait_for_progress());
    let began = Instant::now();
    rig.volume(3).set_model(slow);
    rig.cluster.wait_for_isr("orders", &[1, 2]);
    println!("it has left after {:.1?}", began.elapsed());
    assert!(began.elapsed() < speed::limit(Duration::from_secs(5)), "{:?}", began.elapsed());
    rig.volume(3).set_model(Model::BASIC);
    traffic.verify(&mut rig.cluster);
}
