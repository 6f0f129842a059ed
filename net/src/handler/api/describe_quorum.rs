//! DescribeQuorum (key 55): the leader, the voters and the end offset of the metadata log
//! (KIP-595).

use millrace_engine::{
    cluster::{MemberStatus, QuorumStatus},
    config::BrokerConfig,
    io::Clock,
    meta::CLUSTER_METADATA,
    types::NodeId,
};

use crate::{
    handler::shared::{Context, filled},
    wire::{
        ErrorCode,
        typed::Uuid,
        typed::describe_quorum::{
            DescribeQuorumRequest, DescribeQuorumResponse, Listener, Node, ReplicaState,
            response::{PartitionData, TopicData},
        },
    },
};

/// From this version on an answer has the addresses of the nodes, and texts (KIP-853).
const NODES_SINCE: i16 = 2;

/// The epoch of a single node, which always leads.
const LEADER_EPOCH: i32 = 0;

pub(in crate::handler) async fn describe_quorum(
    Context { broker, peer, version, .. }: Context<'_>,
    request: DescribeQuorumRequest,
) -> DescribeQuorumResponse {
    let (image, now_ms) = (broker.image(), broker.shard.env().wall_ms());
    if let Some(status) = &broker.quorum {
        let (config, own) = (&broker.config, image.node_id());
        return of_cluster(config, own, &status.quorum(), now_ms, version, request);
    }
    if !names_the_metadata(&request) {
        return unknown(version, request);
    }
    let node = broker.nodes.first(peer.listener);
    let end = i64::try_from(image.version()).unwrap_or(i64::MAX);
    let this = filled!(ReplicaState {
        replica_id: node.id,
        log_end_offset: end,
        last_fetch_timestamp: now_ms,
        last_caught_up_timestamp: now_ms,
    });
    let partition = filled!(PartitionData {
        leader_id: node.id,
        leader_epoch: LEADER_EPOCH,
        high_watermark: end,
        current_voters: vec![this],
    });
    let topic =
        filled!(TopicData { topic_name: CLUSTER_METADATA.into(), partitions: vec![partition] });
    let mut response = filled!(DescribeQuorumResponse { topics: vec![topic] });
    if version >= NODES_SINCE {
        // There is no listener for controllers: the node is reached by that of the client.
        let listener = filled!(Listener {
            name: node.at.listener.as_str().into(),
            host: node.at.host.as_str().into(),
            port: node.at.port,
        });
        response.nodes = vec![filled!(Node { node_id: node.id, listeners: vec![listener] })];
    }
    response
}

/// The quorum as the node `own` knows it from Raft and from the members' heartbeats.
pub(in crate::handler) fn of_cluster(
    config: &BrokerConfig,
    own: NodeId,
    status: &QuorumStatus,
    now_ms: i64,
    version: i16,
    request: DescribeQuorumRequest,
) -> DescribeQuorumResponse {
    if !names_the_metadata(&request) {
        return unknown(version, request);
    }
    let signed = |it: u64| i64::try_from(it).unwrap_or(-1);
    let state = |member: &MemberStatus| {
        let heard_ms = member.last_heard.map_or(-1, |(_, ago_ms)| now_ms - signed(ago_ms));
        let log_end = member.last_heard.map_or(-1, |(log_end, _)| signed(log_end));
        filled!(ReplicaState {
            replica_id: member.node.0,
            replica_directory_id: Uuid::from_bytes(match version >= NODES_SINCE {
                true => member.directory_id(),
                false => [0; 16],
            }),
            log_end_offset: log_end,
            last_fetch_timestamp: heard_ms,
            last_caught_up_timestamp: if log_end >= signed(status.committed) {
                heard_ms
            } else {
                -1
            },
        })
    };
    let members = |are_voters| status.members.iter().filter(move |it| it.is_voter == are_voters);
    let mut partition = filled!(PartitionData {
        leader_id: status.leader.map_or(-1, |leader| leader.0),
        leader_epoch: i32::try_from(status.term).unwrap_or(i32::MAX),
        high_watermark: signed(status.committed),
        current_voters: members(true).map(state).collect(),
        observers: members(false).map(state).collect(),
    });
    bound_by_leader(&mut partition);
    if status.leader.is_none() {
        partition.error_code = ErrorCode::NotLeaderOrFollower.code();
        if version >= NODES_SINCE {
            partition.error_message = Some(why_no_leader(own, status).into());
        }
    }
    let name = config.peer_protocol().map_or_else(|_| "CONTROLLER".into(), |(name, _)| name);
    let nodes = members(true).filter(|_| version >= NODES_SINCE).filter_map(|member| {
        let (host, port) = host_and_port(&member.address)?;
        let listener =
            filled!(Listener { name: name.as_str().into(), host: host.into(), port: port });
        Some(filled!(Node { node_id: member.node.0, listeners: vec![listener] }))
    });
    let topic =
        filled!(TopicData { topic_name: CLUSTER_METADATA.into(), partitions: vec![partition] });
    filled!(DescribeQuorumResponse { topics: vec![topic], nodes: nodes.collect() })
}

/// The positions come from heartbeats of different ages. The leader has every committed record, and
/// no lag is negative. Without a leader they stay as they are, because recovery compares them.
fn bound_by_leader(quorum: &mut PartitionData) {
    let mut members: Vec<_> =
        quorum.current_voters.iter_mut().chain(&mut quorum.observers).collect();
    let Some(leader) = members.iter_mut().find(|it| it.replica_id == quorum.leader_id) else {
        return;
    };
    let end = leader.log_end_offset.max(quorum.high_watermark);
    (leader.log_end_offset, leader.last_caught_up_timestamp) = (end, leader.last_fetch_timestamp);
    members.iter_mut().for_each(|it| it.log_end_offset = it.log_end_offset.min(end));
}

/// The parts of `HOST:PORT`, without the brackets of an IPv6 address.
pub(in crate::handler) fn host_and_port(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    Some((host.trim_matches(['[', ']']), port.parse().ok()?))
}

fn why_no_leader(NodeId(own): NodeId, status: &QuorumStatus) -> String {
    let voters = || status.members.iter().filter(|member| member.is_voter);
    let silent = voters().filter(|voter| !voter.is_reachable());
    let silent: Vec<_> = silent.map(|it| format!("node {} at {}", it.node.0, it.address)).collect();
    match (voters().count(), silent.len()) {
        (0, _) => format!("node {own} has not joined a quorum yet, and its log says why"),
        (all, count) if count * 2 < all => {
            format!("node {own} reaches most voters, but is sick or knows no leader yet")
        }
        (all, count) => {
            format!("node {own} cannot reach {count} of {all} voters: {}", silent.join(", "))
        }
    }
}

/// Whether a request asks for the one partition of the one log that has a quorum, and nothing else.
fn names_the_metadata(request: &DescribeQuorumRequest) -> bool {
    let [topic] = &request.topics[..] else { return false };
    let [partition] = &topic.partitions[..] else { return false };
    topic.topic_name.as_str() == CLUSTER_METADATA && partition.partition_index == 0
}

/// Refuses whatever a request names, as Kafka does: also the one right name among others.
fn unknown(version: i16, request: DescribeQuorumRequest) -> DescribeQuorumResponse {
    let text =
        if version < NODES_SINCE { "" } else { "This server does not host this topic-partition." };
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            filled!(PartitionData {
                partition_index: partition.partition_index,
                error_code: ErrorCode::UnknownTopicOrPartition.code(),
                error_message: Some(text.into()),
            })
        });
        let partitions = partitions.collect();
        filled!(TopicData { topic_name: topic.topic_name, partitions: partitions })
    });
    filled!(DescribeQuorumResponse { topics: topics.collect() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_are_bounded_only_by_a_leader() {
        for (leader_id, heard, shown) in [
            (0, [37, 39, 36], [38, 38, 36]),
            (0, [40, -1, 41], [40, -1, 40]),
            (1, [38, -1, 39], [38, 38, 38]),
            (-1, [37, 39, 41], [37, 39, 41]),
        ] {
            let state = |(id, end)| filled!(ReplicaState { replica_id: id, log_end_offset: end });
            let mut quorum = filled!(PartitionData { leader_id: leader_id, high_watermark: 38 });
            quorum.current_voters = (0..).zip(heard).map(state).collect();
            quorum.observers = quorum.current_voters.split_off(2);
            bound_by_leader(&mut quorum);
            let members = quorum.current_voters.iter().chain(&quorum.observers);
            assert!(members.map(|it| it.log_end_offset).eq(shown), "{quorum:?}");
        }
    }
}
