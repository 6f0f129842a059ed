//! Single decisions of the controller. The cluster simulator tests them together.

use std::sync::Arc;

use super::*;
use crate::{
    meta::{Command, NewTopic, PROTOCOL_LEVEL_MAX, State, replicated},
    types::TopicId,
};

const ID: TopicPartition = TopicPartition { topic: TopicId([1; 16]), partition: PartitionIndex(0) };

/// Three brokers, and one partition on all of them with this setting.
fn cluster(name: &str, value: &str) -> State {
    let broker = |node| {
        Record::BrokerChanged(Registration {
            node: NodeId(node),
            incarnation: 7,
            run: 1,
            is_fenced: false,
            peer_address: "host:1".to_owned(),
            rack: None,
            shards: 1,
            endpoints: vec![Vec::new()],
        })
    };
    let empty = State::replicated(Arc::default(), "cluster", NodeId(1));
    let mut state = empty.with_committed(&[1, 2, 3].map(broker)).expect("valid");
    let configs = [(name.to_owned(), Some(value.to_owned()))].into();
    let topic = NewTopic { replication_factor: 3, configs, ..NewTopic::with_defaults("topic") };
    state.execute(&Command::CreateTopic(topic), ID.topic).expect("valid");
    state
}

/// One round in which only the brokers `alive` run, and ask to be unfenced. Returns the leader,
/// the ISR and the eligible replicas.
fn round(state: &mut State, alive: &[i32]) -> (i32, Vec<i32>, Vec<i32>) {
    let liveness = |it: &Registration| match alive.contains(&it.node.0) {
        true => Liveness::Alive,
        false => Liveness::Dead,
    };
    let mut decisions = Decisions::new(state.image(), &liveness);
    alive.iter().for_each(|node| decisions.unfence(NodeId(*node), 7, 1));
    let bytes = replicated::encode_records(&decisions.finish(false));
    *state =
        state.with_committed(&replicated::decode_records(&bytes).expect("valid")).expect("valid");
    let partition = &state.image().topic("topic").expect("made").partitions[0];
    let ids = |nodes: &Replicas| nodes.iter().map(|node| node.0).collect();
    (partition.leader.0, ids(&partition.isr), ids(&partition.eligible))
}

#[test]
fn a_partition_waits_for_a_replica_that_has_everything() {
    let mut state = cluster("min.insync.replicas", "2");
    assert_eq!(round(&mut state, &[2, 3]), (2, vec![2, 3], vec![]));
    assert_eq!(round(&mut state, &[3]), (3, vec![3], vec![2]));
    assert_eq!(round(&mut state, &[1]), (-1, vec![], vec![2, 3]));
    assert_eq!(round(&mut state, &[1, 2]), (2, vec![2], vec![3]));
}

#[test]
fn an_unclean_election_takes_the_first_replica_that_is_back() {
    let mut state = cluster("unclean.leader.election.enable", "true");
    assert_eq!(round(&mut state, &[3]), (3, vec![3], vec![]));
    assert_eq!(round(&mut state, &[]), (-1, vec![], vec![3]));
    assert_eq!(round(&mut state, &[1]), (1, vec![1], vec![]));
    let partition = &state.image().topic("topic").expect("made").partitions[0];
    assert_eq!(partition.unclean_epoch, Some(partition.leader_epoch));
}

#[test]
fn a_protocol_level_takes_effect_only_when_every_member_supports_it() {
    let state = cluster("min.insync.replicas", "1");
    let raised = |levels: [Option<u16>; 3]| upgrade(state.image(), levels.into_iter());
    assert_eq!(raised([Some(2), Some(1), Some(2)]), None);
    assert_eq!(raised([Some(2), None, Some(2)]), None);
    assert_eq!(raised([Some(3), Some(2), Some(3)]), Some(Record::ProtocolLevel(2)));
    let too_new = state.with_committed(&[Record::ProtocolLevel(PROTOCOL_LEVEL_MAX + 1)]);
    assert!(too_new.is_err_and(|error| error.to_string().contains("run the newer release")));
}
