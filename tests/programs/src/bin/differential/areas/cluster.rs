//! DescribeCluster, DescribeQuorum, AddRaftVoter and RemoveRaftVoter: the nodes and the quorum.

use kafka_wire::{
    AddRaftVoterRequest, DescribeClusterRequest, DescribeQuorumRequest, RemoveRaftVoterRequest,
    add_raft_voter_request::Listener,
    describe_quorum_request::{PartitionData, TopicData},
};
use kafka_wire_core::Uuid;

use crate::{filled::filled, session::Session};

/// What is asked for beside the one there is.
const QUORUMS: [(&str, &str, &[i32]); 4] = [
    ("another partition", "__cluster_metadata", &[1]),
    ("two partitions", "__cluster_metadata", &[0, 1]),
    ("no partition", "__cluster_metadata", &[]),
    ("another topic", "nobodys", &[0]),
];

pub(super) fn run(session: &mut Session) {
    for version in 0..=2 {
        let mut request = DescribeClusterRequest::default();
        session.call("the cluster", version, &request);
        request.include_cluster_authorized_operations = true;
        session.call("the cluster and what is allowed", version, &request);
        session.call("the quorum", version, &about("__cluster_metadata", &[0]));
    }
    for (case, endpoint_type) in
        [("by its controllers", 2), ("by what nobody knows", 7), ("by nothing", 0)]
    {
        let request = filled!(DescribeClusterRequest { endpoint_type: endpoint_type });
        session.call(&format!("the cluster {case}"), 1, &request);
    }
    let request = filled!(DescribeClusterRequest { include_fenced_brokers: true });
    session.call("the cluster with who is fenced", 2, &request);
    for (case, topic, partitions) in QUORUMS {
        session.call(&format!("the quorum of {case}"), 2, &about(topic, partitions));
    }
    session.call("the quorum of nothing", 2, &DescribeQuorumRequest::default());
    change_voters(session);
}

/// Neither broker's quorum can change here. The new voter's address is the broker's own.
fn change_voters(session: &mut Session) {
    let directory = Uuid::from_bytes([2; 16]);
    let listener = filled!(Listener {
        name: "CONTROLLER".into(),
        host: "127.0.0.1".into(),
        port: session.port()
    });
    let mut add = filled!(AddRaftVoterRequest {
        cluster_id: None,
        timeout_ms: 1_000,
        voter_id: 2,
        voter_directory_id: directory,
        listeners: vec![listener],
    });
    for version in 0..=1 {
        session.call("add a voter", version, &add);
    }
    let mut remove = filled!(RemoveRaftVoterRequest {
        cluster_id: None,
        voter_id: 2,
        voter_directory_id: directory,
    });
    session.call("remove a voter", 0, &remove);
    add.cluster_id = Some("another".into());
    session.call("add a voter to another cluster", 1, &add);
    remove.cluster_id = Some("another".into());
    session.call("remove a voter from another cluster", 0, &remove);
}

fn about(topic: &str, partitions: &[i32]) -> DescribeQuorumRequest {
    let partition = |&index: &i32| filled!(PartitionData { partition_index: index });
    let topic = filled!(TopicData {
        topic_name: topic.into(),
        partitions: partitions.iter().map(partition).collect(),
    });
    filled!(DescribeQuorumRequest { topics: vec![topic] })
}
