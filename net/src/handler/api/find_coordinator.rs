//! FindCoordinator (key 10): the node that coordinates a group or a transactional ID. The first
//! request of each kind creates `__consumer_offsets` or `__transaction_state`.
//!
//! The API must be offered from version 0: librdkafka takes that as the sign that a broker supports
//! LZ4, and otherwise sends such batches uncompressed.

use millrace_engine::{group::OFFSETS_TOPIC, txn::TRANSACTION_STATE_TOPIC, types::TopicPartition};

use crate::{
    handler::shared::{Broker, Context, Peer, filled, handovers::await_handover},
    wire::{
        ErrorCode,
        typed::find_coordinator::{Coordinator, FindCoordinatorRequest, FindCoordinatorResponse},
    },
};

/// From this version on a request names several keys.
pub(in crate::handler) const MANY_KEYS_SINCE: i16 = 4;

/// The types of keys (KIP-98). Share groups use `GROUP`. Only Kafka's brokers send type 2, to
/// find a share coordinator, which Millrace does not have.
const GROUP: i8 = 0;
pub(in crate::handler) const TRANSACTION: i8 = 1;

/// Why there is no coordinator.
type Missing = (ErrorCode, &'static str);

const NOT_READY: Missing =
    (ErrorCode::CoordinatorNotAvailable, "The coordinator is not available yet; retry.");

const NO_LISTENER: Missing = (
    ErrorCode::CoordinatorNotAvailable,
    "The coordinator does not have the listener that this client uses.",
);

pub(in crate::handler) async fn find_coordinator(
    Context { broker, peer, version, .. }: Context<'_>,
    request: FindCoordinatorRequest,
) -> FindCoordinatorResponse {
    broker.wait_for_election().await;
    if !broker.handovers().is_calm() {
        let keys = request.coordinator_keys.iter().chain([&request.key]);
        let handover = (keys.filter_map(|key| partition_of(broker, request.key_type, key)))
            .find_map(|partition| broker.handovers().of_partition(partition));
        await_handover(handover).await;
    }
    let ready = prepare(broker, request.key_type).await.map(|()| request.key_type);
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
    if broker.has_stale_metadata() {
        return Err(NOT_READY);
    }
    let topic = match key_type {
        GROUP => OFFSETS_TOPIC,
        TRANSACTION if broker.image().supports_transactions() => TRANSACTION_STATE_TOPIC,
        TRANSACTION => {
            let text = "Transactions are available once every node runs a release that has them.";
            return Err((ErrorCode::CoordinatorNotAvailable, text));
        }
        _ => {
            return Err((ErrorCode::InvalidRequest, "This coordinator key type is not supported."));
        }
    };
    broker.create_internal_topic(topic).await;
    Ok(())
}

/// The partition whose leader coordinates `key`.
fn partition_of(broker: &Broker, key_type: i8, key: &str) -> Option<TopicPartition> {
    match key_type {
        GROUP => broker.shard.coordinator_of(key),
        _ => broker.shard.transaction_coordinator_of(key),
    }
}

/// The node of the shard that coordinates `key`. `ready` is its type, if that has coordinators.
fn answer(broker: &Broker, peer: &Peer, ready: Result<i8, Missing>, key: &str) -> Coordinator {
    let coordinator = |key_type| {
        let partition = partition_of(broker, key_type, key);
        let (image, partition) = (broker.image(), partition.ok_or(NOT_READY)?);
        let topic = image.topic_by_id(partition.topic).ok_or(NOT_READY)?;
        let state = topic.partition(partition.partition).ok_or(NOT_READY)?;
        if broker.lacks_listener(&image, peer, state.leader) {
            return Err(NO_LISTENER);
        }
        let id = broker.replica_id(&image, state.leader, partition);
        broker.online_nodes(peer).into_iter().find(|node| node.id == id).ok_or(NOT_READY)
    };
    match ready.and_then(coordinator) {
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
