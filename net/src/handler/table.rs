//! The table of APIs: how each is ordered in its connection, what it may cost, who may call it, and
//! its handler. A row does not compile without a permission and an effect, nor a typed request
//! without an ACL rule, nor an administrative one without an audit rule.

use super::{
    Operation::{
        Alter, AlterConfigs, Create, Delete, Describe, DescribeConfigs, IdempotentWrite, Read,
        Write,
    },
    Permission::{Anyone, Authenticated, To},
    Resource::{Cluster, Group, Topic, TransactionalId},
    api,
    row::{Effect, Kind, Row, audited_call, converting_call, typed_call, waiting_call},
};
use crate::wire::typed::{
    share_acknowledge::ShareAcknowledgeRequest, share_fetch::ShareFetchRequest,
};
use crate::{
    limits,
    wire::{ApiKey, typed::REQUEST_BODY_CAP_BYTES},
};

macro_rules! typed_row {
    ($key:ident, $permission:expr, Reads, $($rest:tt)*) => {
        typed_row!(@ $key, $permission, Reads, typed_call, $($rest)*)
    };
    ($key:ident, $permission:expr, Traffic, $($rest:tt)*) => {
        typed_row!(@ $key, $permission, Traffic, typed_call, $($rest)*)
    };
    (@ $key:ident, $permission:expr, $effect:tt, $call:ident, $factor:literal, $handler:path) => {
        Row {
            api_key: ApiKey::$key,
            kind: Kind::Plain,
            permission: $permission,
            effect: Effect::$effect,
            memory_factor: 1,
            decoded_factor: $factor,
            run: |call| Box::pin($call(call, $factor, $handler)),
        }
    };
}

/// A request that implements `Audited`.
macro_rules! audited_row {
    ($key:ident, $permission:expr, $factor:literal, $handler:path) => {
        typed_row!(@ $key, $permission, Administers, audited_call, $factor, $handler)
    };
}

/// A request in a share session.
macro_rules! share_row {
    ($key:ident, $factor:literal, $request:ty) => {
        Row {
            api_key: ApiKey::$key,
            kind: Kind::Member,
            permission: To(Read, Group),
            effect: Effect::Traffic,
            memory_factor: limits::FETCH_MEMORY_FACTOR,
            decoded_factor: $factor,
            run: |call| {
                Box::pin(converting_call::<$request, _>(call, $factor, api::share_delivery::serve))
            },
        }
    };
}

macro_rules! waiting_row {
    ($key:ident, $permission:expr, $factor:literal, $ask:path, $handler:path) => {
        Row {
            api_key: ApiKey::$key,
            kind: Kind::Member,
            permission: $permission,
            // A member whose connection has ended asks again, or its session does.
            effect: Effect::Reads,
            // What the coordinator is asked is a copy of it.
            memory_factor: 2,
            decoded_factor: $factor,
            run: |call| {
                Box::pin(waiting_call(call, $factor, $ask, |broker, _, it| $handler(broker, it)))
            },
        }
    };
}

/// See [`Row::decoded_factor`].
const HEARTBEAT_FACTOR: usize = 65;
const STREAMS_HEARTBEAT_FACTOR: usize = 69;

/// Every API that is served.
pub const ROWS: &[Row] = &[
    Row {
        api_key: ApiKey::Produce,
        kind: Kind::Produce,
        permission: To(Write, Topic),
        effect: Effect::Traffic,
        memory_factor: 0,
        decoded_factor: 0,
        run: |_| Box::pin(async { None }),
    },
    Row {
        api_key: ApiKey::Fetch,
        kind: Kind::Fetch,
        permission: To(Read, Topic),
        effect: Effect::Reads,
        memory_factor: limits::FETCH_MEMORY_FACTOR,
        decoded_factor: 0,
        run: |call| Box::pin(api::fetch::fetch(call)),
    },
    share_row!(ShareFetch, 35, ShareFetchRequest),
    share_row!(ShareAcknowledge, 35, ShareAcknowledgeRequest),
    Row {
        api_key: ApiKey::ApiVersions,
        kind: Kind::Plain,
        permission: Anyone,
        effect: Effect::Reads,
        memory_factor: 1,
        decoded_factor: 0,
        run: |call| Box::pin(api::api_versions::api_versions(call)),
    },
    typed_row!(SaslHandshake, Anyone, Reads, 2, api::sasl::sasl_handshake),
    typed_row!(SaslAuthenticate, Anyone, Reads, 2, api::sasl::sasl_authenticate),
    typed_row!(ListOffsets, To(Describe, Topic), Reads, 65, api::list_offsets::list_offsets),
    // It makes topics where `auto.create.topics.enable` says so.
    typed_row!(Metadata, To(Describe, Topic), Traffic, 77, api::metadata::metadata),
    audited_row!(OffsetCommit, To(Read, Group), 72, api::groups::offset_commit),
    typed_row!(OffsetFetch, To(Describe, Group), Reads, 81, api::groups::offset_fetch),
    // It makes the topic of the groups' records.
    typed_row!(
        FindCoordinator,
        To(Describe, Group),
        Traffic,
        65,
        api::find_coordinator::find_coordinator
    ),
    waiting_row!(JoinGroup, To(Read, Group), 69, api::groups::joining, api::groups::join_group),
    typed_row!(Heartbeat, To(Read, Group), Reads, 2, api::groups::heartbeat),
    audited_row!(LeaveGroup, To(Read, Group), 81, api::groups::leave_group),
    waiting_row!(SyncGroup, To(Read, Group), 69, api::groups::syncing, api::groups::sync_group),
    typed_row!(DescribeGroups, To(Describe, Group), Reads, 65, api::groups::describe_groups),
    typed_row!(ListGroups, To(Describe, Group), Reads, 65, api::groups::list_groups),
    audited_row!(CreateTopics, To(Create, Topic), 69, api::create_topics::create_topics),
    audited_row!(DeleteTopics, To(Delete, Topic), 65, api::delete_topics::delete_topics),
    audited_row!(DeleteRecords, To(Delete, Topic), 65, api::delete_records::delete_records),
    typed_row!(
        InitProducerId,
        To(IdempotentWrite, Cluster),
        Traffic,
        2,
        api::init_producer_id::init_producer_id
    ),
    typed_row!(
        OffsetForLeaderEpoch,
        To(Describe, Topic),
        Reads,
        65,
        api::offset_for_leader_epoch::offset_for_leader_epoch
    ),
    typed_row!(
        AddPartitionsToTxn,
        To(Write, TransactionalId),
        Traffic,
        65,
        api::transactions::add_partitions_to_txn
    ),
    typed_row!(
        AddOffsetsToTxn,
        To(Write, TransactionalId),
        Traffic,
        2,
        api::transactions::add_offsets_to_txn
    ),
    typed_row!(EndTxn, To(Write, TransactionalId), Traffic, 2, api::transactions::end_txn),
    audited_row!(WriteTxnMarkers, To(Alter, Cluster), 65, api::transactions::write_txn_markers),
    typed_row!(
        TxnOffsetCommit,
        To(Write, TransactionalId),
        Traffic,
        72,
        api::groups::txn_offset_commit
    ),
    typed_row!(DescribeAcls, To(Describe, Cluster), Reads, 2, api::acls::describe_acls),
    audited_row!(CreateAcls, To(Alter, Cluster), 43, api::acls::create_acls),
    audited_row!(DeleteAcls, To(Alter, Cluster), 43, api::acls::delete_acls),
    typed_row!(
        DescribeConfigs,
        To(DescribeConfigs, Topic),
        Reads,
        68,
        api::describe_configs::describe_configs
    ),
    audited_row!(AlterConfigs, To(AlterConfigs, Topic), 79, api::alter_configs::alter_configs),
    audited_row!(
        AlterReplicaLogDirs,
        To(Alter, Cluster),
        65,
        api::alter_replica_log_dirs::alter_replica_log_dirs
    ),
    typed_row!(
        DescribeLogDirs,
        To(Describe, Cluster),
        Reads,
        65,
        api::describe_log_dirs::describe_log_dirs
    ),
    audited_row!(CreatePartitions, To(Alter, Topic), 65, api::create_topics::create_partitions),
    typed_row!(CreateDelegationToken, Authenticated, Reads, 69, api::delegation_tokens::create),
    typed_row!(RenewDelegationToken, Authenticated, Reads, 2, api::delegation_tokens::renew),
    typed_row!(ExpireDelegationToken, Authenticated, Reads, 2, api::delegation_tokens::expire),
    typed_row!(DescribeDelegationToken, Authenticated, Reads, 69, api::delegation_tokens::describe),
    audited_row!(DeleteGroups, To(Delete, Group), 65, api::groups::delete_groups),
    audited_row!(ElectLeaders, To(Alter, Cluster), 65, api::elect_leaders::elect_leaders),
    audited_row!(
        IncrementalAlterConfigs,
        To(AlterConfigs, Topic),
        75,
        api::incremental_alter_configs::incremental_alter_configs
    ),
    audited_row!(
        AlterPartitionReassignments,
        To(Alter, Cluster),
        65,
        api::reassignments::alter_partition_reassignments
    ),
    typed_row!(
        ListPartitionReassignments,
        To(Describe, Cluster),
        Reads,
        65,
        api::reassignments::list_partition_reassignments
    ),
    audited_row!(OffsetDelete, To(Delete, Group), 19, api::groups::offset_delete),
    typed_row!(
        DescribeClientQuotas,
        To(DescribeConfigs, Cluster),
        Reads,
        60,
        api::client_quotas::describe_client_quotas
    ),
    audited_row!(
        AlterClientQuotas,
        To(AlterConfigs, Cluster),
        69,
        api::client_quotas::alter_client_quotas
    ),
    typed_row!(
        DescribeUserScramCredentials,
        To(Describe, Cluster),
        Reads,
        69,
        api::scram_credentials::describe
    ),
    audited_row!(AlterUserScramCredentials, To(Alter, Cluster), 59, api::scram_credentials::alter),
    typed_row!(
        DescribeQuorum,
        To(Describe, Cluster),
        Reads,
        65,
        api::describe_quorum::describe_quorum
    ),
    audited_row!(UpdateFeatures, To(Alter, Cluster), 43, api::update_features::update_features),
    typed_row!(DescribeCluster, Authenticated, Reads, 2, api::describe_cluster::describe_cluster),
    typed_row!(
        DescribeProducers,
        To(Read, Topic),
        Reads,
        65,
        api::describe_producers::describe_producers
    ),
    audited_row!(
        UnregisterBroker,
        To(Alter, Cluster),
        2,
        api::unregister_broker::unregister_broker
    ),
    typed_row!(
        DescribeTransactions,
        To(Describe, TransactionalId),
        Reads,
        65,
        api::transactions::describe_transactions
    ),
    typed_row!(
        ListTransactions,
        To(Describe, TransactionalId),
        Reads,
        65,
        api::transactions::list_transactions
    ),
    Row {
        api_key: ApiKey::ConsumerGroupHeartbeat,
        kind: Kind::Plain,
        permission: To(Read, Group),
        effect: Effect::Traffic,
        // What the coordinator is asked is a copy of it.
        memory_factor: 2,
        decoded_factor: HEARTBEAT_FACTOR,
        run: |call| {
            let (ask, handler) = (api::groups::beating, api::groups::consumer_group_heartbeat);
            Box::pin(waiting_call(call, HEARTBEAT_FACTOR, ask, handler))
        },
    },
    typed_row!(
        ConsumerGroupDescribe,
        To(Describe, Group),
        Reads,
        65,
        api::groups::consumer_group_describe
    ),
    typed_row!(
        GetTelemetrySubscriptions,
        Authenticated,
        Reads,
        2,
        api::telemetry::get_subscriptions
    ),
    typed_row!(PushTelemetry, Authenticated, Reads, 2, api::telemetry::push),
    typed_row!(
        ListConfigResources,
        To(DescribeConfigs, Cluster),
        Reads,
        3,
        api::list_config_resources::list_config_resources
    ),
    typed_row!(
        DescribeTopicPartitions,
        To(Describe, Topic),
        Reads,
        69,
        api::describe_topic_partitions::describe_topic_partitions
    ),
    Row {
        api_key: ApiKey::ShareGroupHeartbeat,
        kind: Kind::Plain,
        permission: To(Read, Group),
        effect: Effect::Traffic,
        memory_factor: 2,
        decoded_factor: HEARTBEAT_FACTOR,
        run: |call| {
            let (ask, handler) =
                (api::groups::share_heartbeat_of, api::groups::share_group_heartbeat);
            Box::pin(waiting_call(call, HEARTBEAT_FACTOR, ask, handler))
        },
    },
    typed_row!(
        ShareGroupDescribe,
        To(Describe, Group),
        Reads,
        65,
        api::groups::share_group_describe
    ),
    audited_row!(AddRaftVoter, To(Alter, Cluster), 52, api::voters::add_raft_voter),
    audited_row!(RemoveRaftVoter, To(Alter, Cluster), 2, api::voters::remove_raft_voter),
    Row {
        api_key: ApiKey::StreamsGroupHeartbeat,
        kind: Kind::Plain,
        permission: To(Read, Group),
        effect: Effect::Traffic,
        // The coordinator gets a copy, with a string for each short name.
        memory_factor: 16,
        decoded_factor: STREAMS_HEARTBEAT_FACTOR,
        run: |call| {
            let (ask, handler) = (api::groups::streams::prepare, api::groups::streams::heartbeat);
            Box::pin(waiting_call(call, STREAMS_HEARTBEAT_FACTOR, ask, handler))
        },
    },
    typed_row!(
        StreamsGroupDescribe,
        To(Describe, Group),
        Reads,
        65,
        api::groups::streams::describe
    ),
    typed_row!(
        DescribeShareGroupOffsets,
        To(Describe, Group),
        Reads,
        65,
        api::groups::describe_share_group_offsets
    ),
    audited_row!(
        AlterShareGroupOffsets,
        To(Read, Group),
        65,
        api::groups::alter_share_group_offsets
    ),
    audited_row!(
        DeleteShareGroupOffsets,
        To(Delete, Group),
        69,
        api::groups::delete_share_group_offsets
    ),
];

/// Whether the next such request of a connection may start while this one waits for a coordinator's
/// log. Its handler fires `RequestOrder::placed` when nothing can overtake it any more.
pub(crate) fn overlaps(api: ApiKey) -> bool {
    matches!(
        api,
        ApiKey::OffsetCommit
            | ApiKey::OffsetDelete
            | ApiKey::TxnOffsetCommit
            | ApiKey::Heartbeat
            | ApiKey::ConsumerGroupHeartbeat
            | ApiKey::ShareGroupHeartbeat
            | ApiKey::StreamsGroupHeartbeat
            | ApiKey::LeaveGroup
            | ApiKey::ShareAcknowledge
            | ApiKey::InitProducerId
            | ApiKey::AddPartitionsToTxn
            | ApiKey::AddOffsetsToTxn
            | ApiKey::EndTxn
    )
}

// Every decoded request fits beside others, and what needs an administrator's rights is audited.
const _: () = {
    let mut at = 0;
    while at < ROWS.len() {
        let worst_bytes = ROWS[at].decoded_factor * REQUEST_BODY_CAP_BYTES;
        assert!(worst_bytes < limits::DECODED_LARGE_BYTES_PER_SHARD);
        let is_administrative =
            matches!(ROWS[at].permission, To(Alter | AlterConfigs | Create | Delete, _));
        assert!(!is_administrative || matches!(ROWS[at].effect, Effect::Administers));
        at += 1;
    }
};

#[cfg(test)]
mod tests {
    use super::*;

    /// The end of its connection must not cut a change short.
    #[test]
    fn what_needs_more_than_to_look_changes_something() {
        let looks = |permission| match permission {
            Anyone | Authenticated => true,
            To(operation, _) => matches!(operation, Read | Describe | DescribeConfigs),
        };
        // Asking for a topic may make it, and a member needs no more to commit and to leave.
        let others = [
            ApiKey::Metadata,
            ApiKey::OffsetCommit,
            ApiKey::FindCoordinator,
            ApiKey::ShareFetch,
            ApiKey::ShareAcknowledge,
            ApiKey::LeaveGroup,
            ApiKey::StreamsGroupHeartbeat,
            ApiKey::ConsumerGroupHeartbeat,
            ApiKey::ShareGroupHeartbeat,
            ApiKey::AlterShareGroupOffsets,
        ];
        for row in ROWS {
            let is_other = others.contains(&row.api_key);
            let is_expected = (row.effect == Effect::Reads) == looks(row.permission);
            assert_eq!(is_expected, !is_other, "{:?}", row.api_key);
        }
    }
}
