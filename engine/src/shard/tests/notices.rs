//! What the operator hears of a disk that is full or fails: one line, which says where.
//!
//! Clients were answered with a storage error, and the broker said nothing.

use super::{
    directories::ORDERS,
    log_directories::{Node, OTHER},
    shortage::{partition_of, produce, taken},
    *,
};
use crate::{
    io::{
        Spawn,
        fake::{FakeEnv, FaultPoint},
    },
    log::Read,
    notice::TOLD,
    types::Offset,
};

/// A shard with two topics that have a record each.
fn started() -> (Node, Shard<FakeEnv>) {
    let mut node = Node::on_one_disk(1);
    node.create("orders", ORDERS);
    node.create("other", OTHER);
    let shard = node.start();
    for topic in [ORDERS, OTHER] {
        assert_eq!(taken(&produce(&node.sim, &shard, topic, 1, 10_000)), 1);
    }
    TOLD.take();
    (node, shard)
}

#[track_caller]
fn assert_told_once(parts: [&str; 2]) {
    let told = TOLD.take();
    assert!(told.len() == 1 && parts.iter().all(|part| told[0].contains(part)), "{told:?}");
}

#[test]
fn a_full_disk_is_told_of_once_and_so_is_room_on_it() {
    let (node, shard) = started();
    node.disk(0).set_room(node.disk(0).used_bytes());
    for topic in [ORDERS, OTHER] {
        assert_eq!(taken(&produce(&node.sim, &shard, topic, 1, 900_000)), 0);
    }
    node.pass(60);
    assert_told_once(["/0/orders-0", "No space left"]);
    node.disk(0).set_room(usize::MAX);
    node.pass(60);
    assert_told_once(["/0/", "writes resume"]);
}

#[test]
fn a_failed_write_or_flush_is_told_of_once() {
    for point in [FaultPoint::Write, FaultPoint::Flush] {
        let (node, shard) = started();
        node.disk(0).fail(point, 0, libc::EIO);
        for _ in 0..3 {
            assert_eq!(taken(&produce(&node.sim, &shard, ORDERS, 1, 10)), 0);
        }
        node.pass(60);
        assert_told_once(["/0/orders-0", "until a restart"]);
    }
}

#[test]
fn a_segment_that_the_disk_does_not_give_is_told_of_once() {
    let (node, shard) = started();
    drop(shard);
    let node = node.ended(|sim| sim.kill(8));
    let shard = node.start();
    node.disk(0).fail_until_healed(FaultPoint::Read, libc::EIO);
    for _ in 0..3 {
        let log = shard.find(partition_of(ORDERS)).expect("open").log();
        let Read::Cold(cold) = log.read(Offset(0), 1, Offset(1)) else { panic!("in memory") };
        node.sim.block_on(async move { log.read_cold(cold).await }).expect_err("it fails");
    }
    assert_told_once(["/0/orders-0", "Input/output error"]);
}

#[test]
fn a_topic_that_is_deleted_during_a_look_of_retention_is_not_told_of() {
    let (mut node, shard) = started();
    node.sim.env().spawn(shard.clone().run_maintenance(Duration::from_secs(1)));
    for topic in [ORDERS, OTHER] {
        // As when the deletion has come to the log while the look was at another.
        let log = shard.find(partition_of(topic)).expect("open").log();
        node.sim.block_on(async move { log.delete().await }).expect("deleted");
        node.delete(topic);
    }
    node.pass(2);
    assert_eq!(TOLD.take(), Vec::<String>::new());
}

#[test]
fn a_truncation_by_recovery_names_the_partition_and_the_offset() {
    let (node, shard) = started();
    drop(shard);
    let node = node.ended(|sim| sim.kill(8));
    node.disk(0).edit(Path::new("/0/orders-0/00000000000000000000.log"), |bytes| {
        let length = u32::from_be_bytes(bytes[8..12].try_into().expect("the batch length"));
        bytes.truncate(12 + length as usize);
        bytes.extend([0xab; 30]);
    });
    node.start();
    let truncated = "partition orders-0: recovery truncated the log at offset 1 and removed 30 ";
    assert_told_once([truncated, "acknowledged records may be lost"]);
}
