//! Where replicas are and who leads: AlterPartitionReassignments, ListPartitionReassignments and
//! ElectLeaders, as far as a single node can be asked.

use kafka_wire::{
    AlterPartitionReassignmentsRequest, ElectLeadersRequest, ListPartitionReassignmentsRequest,
    alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic},
    elect_leaders_request::TopicPartitions,
    list_partition_reassignments_request::ListPartitionReassignmentsTopics,
};

use super::Topic;
use crate::{filled::filled, session::Session};

/// A topic, a partition, and the brokers that are to have it; none to go back.
type Move = (&'static str, &'static str, i32, Option<&'static [i32]>);

const MOVES: [Move; 10] = [
    ("move to where it is", "placed", 0, Some(&[1])),
    ("move to who is not there", "placed", 0, Some(&[9])),
    ("move to one more who is not there", "placed", 0, Some(&[1, 9])),
    ("move to nobody", "placed", 0, Some(&[])),
    ("move to one twice", "placed", 0, Some(&[1, 1])),
    ("move to who cannot be there", "placed", 0, Some(&[-1])),
    ("go back where nothing moves", "placed", 0, None),
    ("move no partition of a topic", "placed", 9, Some(&[1])),
    ("move what is not there", "nobodys", 0, Some(&[1])),
    ("go back with what is not there", "nobodys", 0, None),
];

pub(super) fn run(session: &mut Session) {
    Topic::make(session, "placed", 2, &[]);
    for (case, topic, partition, brokers) in MOVES {
        session.call(case, 1, &moving(topic, partition, brokers));
    }
    session.call("move in the first version", 0, &moving("placed", 1, Some(&[1])));
    let mut request = moving("placed", 0, Some(&[1]));
    request.allow_replication_factor_change = false;
    session.call("move to as many as there are", 1, &request);
    request.topics.clear();
    session.call("move nothing", 1, &request);
    list(session);
    elect(session);
}

fn moving(
    topic: &str,
    partition: i32,
    brokers: Option<&[i32]>,
) -> AlterPartitionReassignmentsRequest {
    let partition = filled!(ReassignablePartition {
        partition_index: partition,
        replicas: brokers.map(<[i32]>::to_vec),
    });
    let topic = filled!(ReassignableTopic { name: topic.into(), partitions: vec![partition] });
    filled!(AlterPartitionReassignmentsRequest { topics: vec![topic] })
}

fn list(session: &mut Session) {
    session.call("list all that moves", 0, &ListPartitionReassignmentsRequest::default());
    for (case, topic, partitions) in [
        ("of a topic", "placed", vec![0, 1]),
        ("of no partition of a topic", "placed", vec![9]),
        ("of a topic that is not there", "nobodys", vec![0]),
    ] {
        let topic = filled!(ListPartitionReassignmentsTopics {
            name: topic.into(),
            partition_indexes: partitions,
        });
        let request = filled!(ListPartitionReassignmentsRequest { topics: Some(vec![topic]) });
        session.call(&format!("list what moves {case}"), 0, &request);
    }
}

fn elect(session: &mut Session) {
    for version in 0..=2 {
        session.call("elect who leads", version, &electing("placed", &[0, 1]));
    }
    let unclean = filled!(ElectLeadersRequest {
        election_type: 1,
        topic_partitions: electing("placed", &[0]).topic_partitions,
    });
    session.call("elect anybody", 2, &unclean);
    let strange = filled!(ElectLeadersRequest { election_type: 7, topic_partitions: None });
    session.call("elect as nobody knows", 2, &strange);
    session.call("elect for no partition of a topic", 2, &electing("placed", &[9]));
    session.call("elect for what is not there", 2, &electing("nobodys", &[0]));
    session.call("elect for a topic without partitions", 2, &electing("placed", &[]));
    session.call("elect for nothing", 2, &ElectLeadersRequest::default());
    session.call("elect for all", 2, &filled!(ElectLeadersRequest { topic_partitions: None }));
}

fn electing(topic: &str, partitions: &[i32]) -> ElectLeadersRequest {
    let topic = filled!(TopicPartitions { topic: topic.into(), partitions: partitions.to_vec() });
    filled!(ElectLeadersRequest { topic_partitions: Some(vec![topic]) })
}
