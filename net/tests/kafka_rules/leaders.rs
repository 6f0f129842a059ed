//! Who leads a partition that did not open: nobody, until it does.

use std::{
    fs, thread,
    time::{Duration, Instant},
};

use millrace_net::wire::{ErrorCode, typed::metadata::MetadataRequest};

use crate::rig::{Connection, Rig};
use crate::speed::TIMEOUT;

/// The file of partition 1 of "orders" that names its topic.
const MARK: &str = "orders-1/partition.metadata";

/// Leader, error and offline replicas of the partitions of "orders", in their order.
fn leaders(connection: &Connection, version: i16) -> Vec<(i32, i16, Vec<i32>)> {
    let mut request = MetadataRequest::default();
    request.topics = None;
    connection.call(version, &request, |response| {
        let partitions = response.topics[0].partitions.iter();
        partitions.map(|it| (it.leader_id, it.error_code, it.offline_replicas.clone())).collect()
    })
}

/// Metadata named its leader, and producers went on sending there what could go elsewhere.
#[test]
fn a_partition_that_does_not_open_has_no_leader_until_it_does() {
    let mut rig = Rig::start();
    let mut good = Vec::new();
    rig.restart(|data| {
        good = fs::read(data.join(MARK)).expect("made with the partition");
        fs::write(data.join(MARK), b"damaged").expect("our own folder");
    });
    // Connections are dealt out in turn: each shard answers one.
    let connections = [rig.connect(), rig.connect()];
    let (led, not_available) = ((1, 0, vec![]), ErrorCode::LeaderNotAvailable.code());
    for connection in &connections {
        for (version, offline) in [(1, vec![]), (12, vec![1])] {
            let mut expected = vec![led.clone(); 4];
            expected[1] = (-1, not_available, offline);
            assert_eq!(leaders(connection, version), expected, "version {version}");
        }
    }
    fs::write(rig.data().join(MARK), good).expect("our own folder");
    let repaired = Instant::now();
    while leaders(&connections[0], 12) != vec![led.clone(); 4] {
        assert!(repaired.elapsed() < TIMEOUT, "{:?}", leaders(&connections[0], 12));
        thread::sleep(Duration::from_millis(10));
    }
}
