//! FindCoordinator (key 10): the node that coordinates a group. The first request creates
//! `__consumer_offsets`.
//!
//! There is no transaction coordinator. A request for one gets an error that is not retriable,
//! because clients would otherwise wait forever. The API must be offered from version 0: librdkafka
//! takes that as the sign that a broker supports LZ4, and otherwise sends such batches
//! uncompressed.

use millrace_engine::{group::OFFSETS_TOPIC, meta::Command};

use crate::{
    handler::shared::{
        Broker, Peer, filled, internal_topics,
        metadata_commands::{Deadline, submit_within},
    },
    limits,
    wire::{
        ErrorCode,
        typed::find_coordinator::{Coordinator, FindCoordinatorRequest, FindCoordinatorResponse},
    },
};

/// From this version on a request names several keys.
const MANY_KEYS_SINCE: i16 = 4;

/// The types of keys (KIP-98); share groups, 2, are not known here.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

/// Why there is no coordinator.
type Missing = (ErrorCode, &'static str);

const NOT_READY: Missing =
    (ErrorCode::CoordinatorNotAvailable, "The group coordinator is not available yet; retry.");

pub(in crate::handler) async fn find_coordinator(
    broker: &Broker,
    peer: &Peer,
    version: i16,
    request: FindCoordinatorRequest,
) -> FindCoordinatorResponse {
    broker.wait_for_election().await;
    let ready = prepare(broker, request.key_type).await;
    if version < MANY_KEYS_SINCE {
        let answer = answer(broker, peer, ready, &request.key);
        return filled!(FindCoordinatorResponse {
            error_code: answer.error_code,
            error_message: answer.error_message,
            node_id: answer.node_id,
            host: answer.host,
            port: answer.port,
        });
    }
    let coordinators = request.coordinator_keys.into_iter().map(|key| {
        let mut answer = answer(broker, peer, ready, &key);
        answer.key = key;
        answer
    });
    filled!(FindCoordinatorResponse { coordinators: coordinators.collect() })
}

/// Sees to it that keys of that type have coordinators, where they can have any.
async fn prepare(broker: &Broker, key_type: i8) -> Result<(), Missing> {
    match key_type {
        GROUP if has_offsets_topic(broker).await => Ok(()),
        GROUP => Err(NOT_READY),
        TRANSACTION => {
            let text = "Millrace does not support transactions.";
            Err((ErrorCode::TransactionalIdAuthorizationFailed, text))
        }
        _ => Err((ErrorCode::InvalidRequest, "This coordinator key type is not supported.")),
    }
}

/// Makes the topic of the groups' records where there is none, whatever
/// `auto.create.topics.enable` says; `false` where that takes too long or fails.
async fn has_offsets_topic(broker: &Broker) -> bool {
    let is_there = || broker.image().topic(OFFSETS_TOPIC).is_some();
    if !is_there() {
        let brokers = broker.image().unfenced_brokers().len();
        let command = Command::CreateTopic(internal_topics::new_topic(
            &broker.config,
            brokers,
            OFFSETS_TOPIC,
        ));
        let deadline = Deadline::after(broker, limits::OFFSETS_TOPIC_WAIT_MS);
        // Another client may have made it meanwhile, which is as good.
        let _ = submit_within(broker, command, deadline).await;
    }
    is_there()
}

/// The node of the shard that coordinates the group `key`, once there can be any.
fn answer(broker: &Broker, peer: &Peer, ready: Result<(), Missing>, key: &str) -> Coordinator {
    let coordinator = || {
        let (image, partition) = (broker.image(), broker.shard.coordinator_of(key)?);
        let state = image.topic_by_id(partition.topic)?.partition(partition.partition)?;
        let id = broker.replica_id(&image, state.leader, partition);
        broker.online_nodes(peer).into_iter().find(|node| node.id == id)
    };
    match ready.and_then(|()| coordinator().ok_or(NOT_READY)) {
        Ok(node) => {
            filled!(Coordinator { node_id: node.id, host: node.host.into(), port: node.port })
        }
        Err((error, text)) => filled!(Coordinator {
            node_id: -1,
            port: -1,
            error_code: error.code(),
            error_message: Some(text.into()),
        }),
    }
}
