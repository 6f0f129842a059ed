//! The ACL operation and resource that each request needs (KIP-11).
//!
//! There is no authorizer yet, so nothing checks them. As in Kafka without an authorizer, every
//! client may do everything.

/// What a client must be allowed to send a request of one API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permission {
    /// Nothing, before authentication as well.
    Anyone,
    /// Nothing, once it has said who it is.
    Authenticated,
    /// The operation on each resource that the request names.
    To(Operation, Resource),
}

/// What is done to a resource, with Kafka's number of it. Where Kafka takes a wider right as well,
/// such as CREATE on the cluster for CREATE on a topic, the narrower one stands here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Operation {
    /// READ
    Read = 3,
    /// WRITE
    Write = 4,
    /// CREATE
    Create = 5,
    /// DELETE
    Delete = 6,
    /// ALTER
    Alter = 7,
    /// DESCRIBE
    Describe = 8,
    /// CLUSTER_ACTION
    ClusterAction = 9,
    /// DESCRIBE_CONFIGS
    DescribeConfigs = 10,
    /// ALTER_CONFIGS
    AlterConfigs = 11,
    /// IDEMPOTENT_WRITE
    IdempotentWrite = 12,
}

/// What it is done to. Settings of brokers are of the cluster, whatever stands here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    /// TOPIC
    Topic,
    /// GROUP
    Group,
    /// CLUSTER
    Cluster,
    /// TRANSACTIONAL_ID
    TransactionalId,
}

impl Resource {
    /// All that can be done to one.
    const fn operations(self) -> &'static [Operation] {
        use Operation::{
            Alter, AlterConfigs, ClusterAction, Create, Delete, Describe, DescribeConfigs,
            IdempotentWrite, Read, Write,
        };
        match self {
            Self::Topic => {
                &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs]
            }
            Self::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            Self::Cluster => &[
                Create,
                Alter,
                Describe,
                ClusterAction,
                DescribeConfigs,
                AlterConfigs,
                IdempotentWrite,
            ],
            Self::TransactionalId => &[Write, Describe],
        }
    }

    /// What a client may do to one, a bit for the number of each operation, where it has asked for
    /// that (KIP-430); else the number that says
    /// so. All, as there is no authorizer.
    pub(in crate::handler) fn authorized_operations(self, is_asked: bool) -> i32 {
        if !is_asked {
            return i32::MIN;
        }
        self.operations().iter().fold(0, |bits, operation| bits | 1 << (*operation as u8))
    }
}

#[cfg(test)]
mod tests {
    use super::{
        Operation::{
            Alter, AlterConfigs, Create, Delete, Describe, DescribeConfigs, IdempotentWrite, Read,
            Write,
        },
        Permission::{Anyone, Authenticated, To},
        Resource::{Cluster, Group, Topic, TransactionalId},
        *,
    };
    use crate::handler::HANDLERS;
    use crate::wire::ApiKey;

    /// What `KafkaApis` and `ControllerApis` of Apache Kafka 4.4 ask the authorizer for, where
    /// nothing of transactions is asked for.
    const IN_KAFKA: [(ApiKey, Permission); 51] = [
        (ApiKey::Produce, To(Write, Topic)),
        (ApiKey::Fetch, To(Read, Topic)),
        (ApiKey::ListOffsets, To(Describe, Topic)),
        (ApiKey::Metadata, To(Describe, Topic)),
        (ApiKey::OffsetCommit, To(Read, Group)),
        (ApiKey::OffsetFetch, To(Describe, Group)),
        (ApiKey::FindCoordinator, To(Describe, Group)),
        (ApiKey::JoinGroup, To(Read, Group)),
        (ApiKey::Heartbeat, To(Read, Group)),
        (ApiKey::LeaveGroup, To(Read, Group)),
        (ApiKey::SyncGroup, To(Read, Group)),
        (ApiKey::DescribeGroups, To(Describe, Group)),
        (ApiKey::ListGroups, To(Describe, Group)),
        (ApiKey::ApiVersions, Anyone),
        (ApiKey::CreateTopics, To(Create, Topic)),
        (ApiKey::DeleteTopics, To(Delete, Topic)),
        (ApiKey::DeleteRecords, To(Delete, Topic)),
        (ApiKey::InitProducerId, To(IdempotentWrite, Cluster)),
        (ApiKey::OffsetForLeaderEpoch, To(Describe, Topic)),
        (ApiKey::AddPartitionsToTxn, To(Write, TransactionalId)),
        (ApiKey::AddOffsetsToTxn, To(Write, TransactionalId)),
        (ApiKey::EndTxn, To(Write, TransactionalId)),
        (ApiKey::WriteTxnMarkers, To(Alter, Cluster)),
        (ApiKey::TxnOffsetCommit, To(Write, TransactionalId)),
        (ApiKey::DescribeAcls, To(Describe, Cluster)),
        (ApiKey::DescribeConfigs, To(DescribeConfigs, Topic)),
        (ApiKey::AlterConfigs, To(AlterConfigs, Topic)),
        (ApiKey::AlterReplicaLogDirs, To(Alter, Cluster)),
        (ApiKey::DescribeLogDirs, To(Describe, Cluster)),
        (ApiKey::CreatePartitions, To(Alter, Topic)),
        (ApiKey::DeleteGroups, To(Delete, Group)),
        (ApiKey::ElectLeaders, To(Alter, Cluster)),
        (ApiKey::IncrementalAlterConfigs, To(AlterConfigs, Topic)),
        (ApiKey::AlterPartitionReassignments, To(Alter, Cluster)),
        (ApiKey::ListPartitionReassignments, To(Describe, Cluster)),
        (ApiKey::OffsetDelete, To(Delete, Group)),
        (ApiKey::DescribeClientQuotas, To(DescribeConfigs, Cluster)),
        (ApiKey::AlterClientQuotas, To(AlterConfigs, Cluster)),
        (ApiKey::DescribeQuorum, To(Describe, Cluster)),
        (ApiKey::UpdateFeatures, To(Alter, Cluster)),
        (ApiKey::DescribeCluster, Authenticated),
        (ApiKey::DescribeProducers, To(Read, Topic)),
        (ApiKey::UnregisterBroker, To(Alter, Cluster)),
        (ApiKey::DescribeTransactions, To(Describe, TransactionalId)),
        (ApiKey::ListTransactions, To(Describe, TransactionalId)),
        (ApiKey::ConsumerGroupHeartbeat, To(Read, Group)),
        (ApiKey::ConsumerGroupDescribe, To(Describe, Group)),
        (ApiKey::ListConfigResources, To(DescribeConfigs, Cluster)),
        (ApiKey::DescribeTopicPartitions, To(Describe, Topic)),
        (ApiKey::AddRaftVoter, To(Alter, Cluster)),
        (ApiKey::RemoveRaftVoter, To(Alter, Cluster)),
    ];

    /// The numbers that Apache Kafka 4.2 answers without an authorizer.
    #[test]
    fn what_may_be_done_is_told_in_kafkas_numbers() {
        let told = [Topic, Group, Cluster].map(|resource| resource.authorized_operations(true));
        assert_eq!(told, [3576, 3400, 8096]);
        assert_eq!(Topic.authorized_operations(false), i32::MIN);
    }

    /// "Topic" alone stood for all that may be done to one, and anybody could ask for a group's
    /// coordinator.
    #[test]
    fn every_row_needs_what_kafka_asks_for() {
        for row in HANDLERS {
            let expected = IN_KAFKA.iter().find(|(key, _)| *key == row.api_key);
            assert_eq!(expected, Some(&(row.api_key, row.permission)));
        }
        assert_eq!(HANDLERS.len(), IN_KAFKA.len());
    }
}
