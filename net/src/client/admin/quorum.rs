//! Who keeps the log of the cluster's metadata, and how far (KIP-595).

use super::{Admin, checked, missing};
use crate::{
    client::error::Result,
    wire::{
        ErrorCode,
        typed::describe_quorum::{
            DescribeQuorumRequest, Node, ReplicaState,
            request::{PartitionData, TopicData},
        },
    },
};

/// The one topic that has a quorum; its partition is 0.
const METADATA_LOG: &str = "__cluster_metadata";

const NO_QUORUM: &str =
    "the cluster has no metadata quorum; check that most controllers are running and reachable";

/// The state of the metadata quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quorum {
    /// Node id of the leader; -1 while there is none.
    pub leader_id: i32,
    /// Its epoch.
    pub leader_epoch: i32,
    /// The offset up to which the metadata log is committed.
    pub high_watermark: i64,
    /// The voters.
    pub voters: Vec<QuorumNode>,
    /// The observers, which replicate the log but do not vote.
    pub observers: Vec<QuorumNode>,
}

/// One node of a quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumNode {
    /// Its node id.
    pub node_id: i32,
    /// The ID of the node's metadata directory, or zero if it has none.
    pub directory_id: [u8; 16],
    /// The node's log end offset.
    pub log_end_offset: i64,
    /// The time of the node's last fetch from the leader, in ms since the epoch.
    pub last_fetch_ms: Option<i64>,
    /// The last time the node was caught up with the leader, in ms since the epoch.
    pub last_caught_up_ms: Option<i64>,
    /// Where it listens, as `NAME://host:port`.
    pub endpoints: Vec<String>,
}

impl Admin {
    /// Describes the metadata quorum.
    ///
    /// # Errors
    /// If no broker responds or the request is rejected.
    pub fn describe_quorum(&mut self) -> Result<Quorum> {
        let mut topic = TopicData::default();
        topic.topic_name = METADATA_LOG.into();
        topic.partitions = vec![PartitionData::default()];
        let mut request = DescribeQuorumRequest::default();
        request.topics = vec![topic];
        self.call(|links, deadline| {
            let response = links.call_any(&request, deadline)?;
            checked(response.error_code, response.error_message.as_deref())?;
            let partition = response.topics.first().and_then(|topic| topic.partitions.first());
            let partition = partition.ok_or_else(|| missing("the quorum"))?;
            let has_no_leader = partition.error_code == ErrorCode::NotLeaderOrFollower.code();
            let message = has_no_leader.then_some(NO_QUORUM).or(partition.error_message.as_deref());
            checked(partition.error_code, message)?;
            let nodes = |states: &[ReplicaState]| {
                states.iter().map(|state| node(state, &response.nodes)).collect()
            };
            Ok(Quorum {
                leader_id: partition.leader_id,
                leader_epoch: partition.leader_epoch,
                high_watermark: partition.high_watermark,
                voters: nodes(&partition.current_voters),
                observers: nodes(&partition.observers),
            })
        })
    }
}

fn node(state: &ReplicaState, nodes: &[Node]) -> QuorumNode {
    let known_ms = |time_ms: i64| (time_ms >= 0).then_some(time_ms);
    let listeners = nodes.iter().filter(|node| node.node_id == state.replica_id);
    let listeners = listeners.flat_map(|node| &node.listeners);
    QuorumNode {
        node_id: state.replica_id,
        directory_id: state.replica_directory_id.to_bytes(),
        log_end_offset: state.log_end_offset,
        last_fetch_ms: known_ms(state.last_fetch_timestamp),
        last_caught_up_ms: known_ms(state.last_caught_up_timestamp),
        endpoints: listeners.map(|it| format!("{}://{}:{}", it.name, it.host, it.port)).collect(),
    }
}
