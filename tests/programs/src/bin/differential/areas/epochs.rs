//! OffsetForLeaderEpoch: where each leader's records end.

use kafka_wire::{
    OffsetForLeaderEpochRequest,
    offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic},
};

use super::{Topic, produce::producing};
use crate::{batches, filled::filled, session::Session};

/// What is asked for: the partition, the epoch, and that of the leader as the client knows it.
const CASES: [(&str, i32, i32, i32); 7] = [
    ("an epoch to come", 0, 5, -1),
    ("no epoch", 0, -1, -1),
    ("an epoch without records", 1, 0, -1),
    ("an epoch of the leader there is", 0, 0, 0),
    ("an epoch of a leader to come", 0, 0, 5),
    ("an epoch of a leader before the first", 0, 0, -2),
    ("an epoch of no partition of a topic", 9, 0, -1),
];

pub(super) fn run(session: &mut Session) {
    let topic = Topic::make(session, "led", 2, &[]);
    session.ask(12, &producing(&topic, 0, batches::one("a")));
    for version in 2..=4 {
        session.call("an epoch", version, &asking(topic.name, 0, 0, -1));
    }
    for (case, partition, epoch, leader) in CASES {
        session.call(case, 4, &asking(topic.name, partition, epoch, leader));
    }
    session.call("an epoch of a topic that is not there", 4, &asking("nobodys", 0, 0, -1));
    let mut request = asking(topic.name, 0, 0, -1);
    request.topics.clear();
    session.call("no epoch of anything", 4, &request);
}

fn asking(topic: &str, partition: i32, epoch: i32, leader: i32) -> OffsetForLeaderEpochRequest {
    let partition = filled!(OffsetForLeaderPartition {
        partition: partition,
        current_leader_epoch: leader,
        leader_epoch: epoch,
    });
    let topic = filled!(OffsetForLeaderTopic { topic: topic.into(), partitions: vec![partition] });
    filled!(OffsetForLeaderEpochRequest { replica_id: -1, topics: vec![topic] })
}
