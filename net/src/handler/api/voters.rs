//! AddRaftVoter (key 80) and RemoveRaftVoter (key 81), from KIP-853.
//!
//! Both change `millrace.removed.voters`, and wait until the controller has changed the quorum. A
//! node with the controller role that was never removed becomes a voter by itself.

use millrace_engine::{
    cluster::{MemberStatus, SharedStatus},
    config::{Change, Operation, REMOVED_VOTERS},
    io::Clock,
    limits::{COMMAND_TIMEOUT, HEARTBEAT_INTERVAL},
    meta::{Command, ConfigResource},
    types::NodeId,
};

use crate::{
    handler::shared::{
        Broker, Context,
        errors::code_of_refusal,
        filled,
        metadata_commands::{Deadline, submit_within},
    },
    wire::{
        ErrorCode,
        typed::{
            add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse},
            remove_raft_voter::{RemoveRaftVoterRequest, RemoveRaftVoterResponse},
        },
    },
};

type Outcome<T = ()> = Result<T, (ErrorCode, String)>;

pub(in crate::handler) async fn add_raft_voter(
    Context { broker, .. }: Context<'_>,
    request: AddRaftVoterRequest,
) -> AddRaftVoterResponse {
    let (code, text) = parts(add(broker, &request).await);
    filled!(AddRaftVoterResponse { error_code: code, error_message: text.map(Into::into) })
}

pub(in crate::handler) async fn remove_raft_voter(
    Context { broker, .. }: Context<'_>,
    request: RemoveRaftVoterRequest,
) -> RemoveRaftVoterResponse {
    let (code, text) = parts(remove(broker, &request).await);
    filled!(RemoveRaftVoterResponse { error_code: code, error_message: text.map(Into::into) })
}

fn parts(outcome: Outcome) -> (i16, Option<String>) {
    outcome.map_or_else(|(error, text)| (error.code(), Some(text)), |()| (0, None))
}

fn quorum_of<'a>(broker: &'a Broker, cluster_id: Option<&str>) -> Outcome<&'a SharedStatus> {
    let image = broker.image();
    if cluster_id.is_some_and(|id| id != image.cluster_id()) {
        let text = format!("The given cluster ID does not match {}.", image.cluster_id());
        return Err((ErrorCode::InconsistentClusterId, text));
    }
    let text = "A single node has no quorum whose voters could change.";
    broker.quorum.as_ref().ok_or_else(|| (ErrorCode::UnsupportedVersion, text.to_owned()))
}

fn is_removed(broker: &Broker, node: NodeId) -> bool {
    broker.image().config().cluster.nodes.is_removed_voter(node)
}

/// The node is known by its ID alone. It has told the controller its address and its directory.
async fn add(broker: &Broker, request: &AddRaftVoterRequest) -> Outcome {
    let status = quorum_of(broker, request.cluster_id.as_deref())?;
    let (id, members) = (request.voter_id, status.quorum().members);
    let invalid = |text| Err((ErrorCode::InvalidRequest, text));
    match members.iter().find(|member| member.node.0 == id) {
        _ if is_removed(broker, NodeId(id)) => {}
        Some(member) if member.is_voter => {
            return Err((ErrorCode::DuplicateVoter, format!("Node {id} is already a voter.")));
        }
        _ => {
            return invalid(format!(
                "Node {id} was not removed from the voters. Start it with the controller role, \
                 and it becomes a voter by itself."
            ));
        }
    }
    let deadline = Deadline::after(broker, request.timeout_ms);
    change(broker, Operation::Subtract(id.to_string()), deadline).await?;
    let text = "becomes a voter once it runs with the controller role and has caught up";
    wait_until(broker, status, (id, true), deadline, text).await
}

async fn remove(broker: &Broker, request: &RemoveRaftVoterRequest) -> Outcome {
    let status = quorum_of(broker, request.cluster_id.as_deref())?;
    let (id, directory) = (request.voter_id, request.voter_directory_id.to_bytes());
    let mut voters = status.quorum().members;
    voters.retain(|member| member.is_voter);
    let is_named = |it: &MemberStatus| {
        it.node.0 == id && (directory == [0; 16] || directory == it.directory_id())
    };
    if !voters.iter().any(is_named) {
        let text = format!("Node {id} is not a voter, or has another directory ID.");
        return Err((ErrorCode::VoterNotFound, text));
    }
    voters.retain(|it| it.node.0 != id && !is_removed(broker, it.node));
    let reachable = voters.iter().filter(|it| it.is_reachable()).count();
    if reachable * 2 <= voters.len() {
        let reason = match voters.len() {
            0 => "it is the last one".to_owned(),
            all => format!("only {reachable} of the other {all} can be reached, not a majority"),
        };
        return Err((ErrorCode::InvalidRequest, format!("Cannot remove voter {id}: {reason}.")));
    }
    let timeout_ms = i32::try_from(COMMAND_TIMEOUT.as_millis() * 2).expect("a few seconds");
    let deadline = Deadline::after(broker, timeout_ms);
    change(broker, Operation::Append(id.to_string()), deadline).await?;
    let text = "stops voting once most of the other voters have caught up";
    wait_until(broker, status, (id, false), deadline, text).await
}

async fn change(broker: &Broker, operation: Operation, deadline: Deadline) -> Outcome {
    let changes = vec![Change { name: REMOVED_VOTERS.to_owned(), operation }];
    let resource = ConfigResource::Broker(None);
    let command = Command::AlterConfig { resource, changes, validate_only: false };
    let outcome = submit_within(broker, command, deadline).await;
    outcome.map(drop).map_err(|it| (code_of_refusal(&it), it.message().to_owned()))
}

/// Waits until node `id` votes, or does not. `pending` says what happens after a timeout.
async fn wait_until(
    broker: &Broker,
    status: &SharedStatus,
    (id, votes): (i32, bool),
    deadline: Deadline,
    pending: &str,
) -> Outcome {
    let env = broker.shard.env();
    let limit_ns = env.monotonic_ns() + 2_000_000_000 * COMMAND_TIMEOUT.as_secs();
    while status.quorum().members.iter().any(|it| it.node.0 == id && it.is_voter) != votes {
        if deadline.left(broker).is_zero() || env.monotonic_ns() > limit_ns {
            let text =
                format!("The request timed out, but the change stands: node {id} {pending}.");
            return Err((ErrorCode::RequestTimedOut, text));
        }
        env.sleep(HEARTBEAT_INTERVAL / 4).await;
    }
    Ok(())
}
