//! Who keeps the log of the cluster's metadata, and how far (KIP-595).

use std::time::Instant;

use millrace_base::text::escape_controls;

use super::{Admin, broker, checked, missing};
use crate::{
    config::ClientConfig,
    error::{ClientError, Kind, Result},
    link::Link,
    links::{Links, SASL_ADVICE, bootstrap},
    security::ClientSecurity,
    wire::{
        ErrorCode,
        typed::{
            describe_cluster::{DescribeClusterRequest, DescribeClusterResponse},
            describe_quorum::{
                DescribeQuorumRequest, DescribeQuorumResponse, Node, ReplicaState,
                request::{PartitionData, TopicData},
            },
        },
    },
};

/// The one topic that has a quorum; its partition is 0.
const METADATA_LOG: &str = "__cluster_metadata";

/// The endpoint type of controllers in DescribeCluster (KIP-919).
const CONTROLLERS: i8 = 2;

const NO_QUORUM: &str = "the cluster has no metadata quorum";
const NO_QUORUM_ADVICE: &str = "check that most controllers are running and reachable";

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
        self.call(|links, deadline| read(&links.call_any(&request(), deadline)?))
    }

    /// As [`Admin::describe_quorum`]. If there is still no leader at the timeout, returns the
    /// members that the broker knows, with the leader -1.
    ///
    /// # Errors
    /// If no broker responds or the request is rejected.
    pub fn describe_quorum_without_leader(&mut self) -> Result<Quorum> {
        let mut last = None;
        let outcome =
            self.call(|links, deadline| read(last.insert(links.call_any(&request(), deadline)?)));
        match (outcome, last) {
            (Err(error), Some(last)) if has_no_leader(&error) => {
                Ok(Quorum { leader_id: -1, ..members(&last)? })
            }
            (outcome, _) => outcome,
        }
    }

    /// As [`Admin::describe_quorum_without_leader`], but it does not wait for an election.
    ///
    /// # Errors
    /// If no broker responds or the request is rejected.
    pub fn describe_quorum_now(&mut self) -> Result<Quorum> {
        self.call(|links, deadline| {
            let response = links.call_any(&request(), deadline)?;
            match read(&response) {
                Err(it) if has_no_leader(&it) => {
                    Ok(Quorum { leader_id: -1, ..members(&response)? })
                }
                outcome => outcome,
            }
        })
    }

    /// Asks the controller listeners in `config.bootstrap_servers` for the cluster ID and the
    /// quorum, without any broker (KIP-919). `on_long_retry` is as in [`Admin::on_long_retry`].
    ///
    /// # Errors
    /// Fails without retrying if no controller responds or the request is rejected, and at the
    /// timeout if the quorum has no leader.
    pub fn describe_quorum_at_controllers(
        config: ClientConfig,
        security: &ClientSecurity,
        on_long_retry: fn(&ClientError),
    ) -> Result<(String, Quorum)> {
        let servers = config.bootstrap_servers.clone();
        let (addresses, mut links) = (bootstrap(&servers)?, Links::secured(config, security));
        links.on_long_retry(on_long_retry);
        let (deadline, mut has_responded) = (links.deadline(), false);
        links.retry(deadline, |links| {
            let mut failure = None;
            for address in &addresses {
                let opened = open_controller(links, address, deadline);
                has_responded |= opened.is_ok();
                match opened.and_then(|(link, cluster)| ask(links, link, &cluster, deadline)) {
                    Ok(described) => return Ok(Ok(described)),
                    // A controller's own report says more than a failed connection to another.
                    Err(error) if error.kind() == Kind::Refused => failure = Some(error),
                    Err(error) => failure = failure.or(Some(error)),
                }
            }
            let failure = failure.expect("there is a bootstrap address");
            if has_responded { Err(failure) } else { Ok(Err(failure)) }
        })?
    }
}

/// Connects to a controller listener, and asks it for the cluster ID and the controllers.
fn open_controller(
    links: &Links,
    address: &str,
    deadline: Instant,
) -> Result<(Link, DescribeClusterResponse)> {
    let (mut link, mut request) = (links.open_link(address)?, DescribeClusterRequest::default());
    request.endpoint_type = CONTROLLERS;
    let cluster = link.call(&request, deadline).map_err(|error| error.if_dropped(SASL_ADVICE))?;
    if cluster.error_code == ErrorCode::MismatchedEndpointType.code() {
        let text = format!("{address} is a broker's listener; pass it as --bootstrap-server");
        return Err(ClientError::invalid(text));
    }
    checked(cluster.error_code, cluster.error_message.as_deref())?;
    Ok((link, cluster))
}

fn ask(
    links: &Links,
    mut link: Link,
    cluster: &DescribeClusterResponse,
    deadline: Instant,
) -> Result<(String, Quorum)> {
    let leader = cluster.brokers.iter().find(|node| node.broker_id == cluster.controller_id);
    let quorum = match (read(&link.call(&request(), deadline)?), leader) {
        // In Kafka, only the leader describes the quorum.
        (Err(error), Some(leader)) if has_no_leader(&error) => {
            read(&links.open_link(&broker(leader).address())?.call(&request(), deadline)?)
        }
        (outcome, _) => outcome,
    };
    Ok((cluster.cluster_id.as_str().to_owned(), quorum?))
}

fn request() -> DescribeQuorumRequest {
    let mut topic = TopicData::default();
    topic.topic_name = METADATA_LOG.into();
    topic.partitions = vec![PartitionData::default()];
    let mut request = DescribeQuorumRequest::default();
    request.topics = vec![topic];
    request
}

fn has_no_leader(error: &ClientError) -> bool {
    error.code() == ErrorCode::NotLeaderOrFollower
}

fn read(response: &DescribeQuorumResponse) -> Result<Quorum> {
    checked(response.error_code, response.error_message.as_deref())?;
    let partition = response.topics.first().and_then(|topic| topic.partitions.first());
    let partition = partition.ok_or_else(|| missing("the quorum"))?;
    let (code, message) = (partition.error_code, partition.error_message.as_deref());
    if code == ErrorCode::NotLeaderOrFollower.code() {
        // Millrace names the node that it speaks for. Kafka's text is about partitions.
        let cause = message.filter(|text| text.starts_with("node "));
        let parts: Vec<_> =
            [NO_QUORUM].into_iter().chain(cause).chain([NO_QUORUM_ADVICE]).collect();
        let text = escape_controls(&parts.join("; ")).into_owned();
        return Err(ClientError::coded(Kind::Refused, ErrorCode::NotLeaderOrFollower, text));
    }
    checked(code, message)?;
    members(response)
}

/// What a response says about the quorum, whatever its error is.
fn members(response: &DescribeQuorumResponse) -> Result<Quorum> {
    let partition = response.topics.first().and_then(|topic| topic.partitions.first());
    let partition = partition.ok_or_else(|| missing("the quorum"))?;
    let nodes =
        |states: &[ReplicaState]| states.iter().map(|state| node(state, &response.nodes)).collect();
    Ok(Quorum {
        leader_id: partition.leader_id,
        leader_epoch: partition.leader_epoch,
        high_watermark: partition.high_watermark,
        voters: nodes(&partition.current_voters),
        observers: nodes(&partition.observers),
    })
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
