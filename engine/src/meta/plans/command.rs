//! What can be asked of the metadata, and how it is answered.
//!
//! The vocabulary between handlers and the writer, which is a single node's own thread or the
//! quorum of a cluster. Knows no Kafka error code; `net` maps each [`Refusal`] to one.

use std::{collections::BTreeMap, fmt, sync::Arc};

use super::tier::TierChanges;
use crate::{
    acl::{Acl, Filter},
    config::{Change, Operation, Overrides},
    meta::{image::Topic, records::scram::CredentialChange},
    quota::{Alteration, Key},
    types::{MirrorChange, NodeId, ProducerId, TopicId, TopicPartition},
};

/// A change asked for. With `validate_only` all is checked and answered, and nothing changes.
#[derive(Clone, Debug, PartialEq)]
pub enum Command {
    /// Makes a topic.
    CreateTopic(NewTopic),
    /// Removes a topic for good.
    DeleteTopic(TopicRef),
    /// Adds partitions to a topic.
    CreatePartitions {
        /// The topic.
        topic: String,
        /// Partitions that it is to have in all.
        count: i32,
        /// Replicas of each added partition, or `None` to choose.
        assignments: Option<Vec<Vec<NodeId>>>,
        /// Check alone.
        validate_only: bool,
    },
    /// Changes some settings of a resource (IncrementalAlterConfigs).
    AlterConfig {
        /// What they belong to.
        resource: ConfigResource,
        /// The changes, in order.
        changes: Vec<Change>,
        /// Check alone.
        validate_only: bool,
    },
    /// Replaces all settings of a resource (AlterConfigs).
    ReplaceConfig {
        /// What they belong to.
        resource: ConfigResource,
        /// All settings that it is to have.
        overrides: Overrides,
        /// Check alone.
        validate_only: bool,
    },
    /// Changes client quotas, all or none.
    AlterQuotas {
        /// The changes, in order; at most [`crate::limits::QUOTA_ALTERATIONS_MAX`].
        alterations: Vec<Alteration>,
        /// Check alone.
        validate_only: bool,
    },
    /// Changes levels of features of the cluster, all or none.
    UpdateFeatures {
        /// The levels wanted.
        updates: Vec<FeatureUpdate>,
        /// Check alone.
        validate_only: bool,
    },
    /// Takes a block of producer ids that nobody else gets.
    ReserveProducerIds,
    /// Reassigns partitions or elects their leaders. Each succeeds or fails by itself.
    ChangePartitions(Vec<(TopicPartition, PartitionChange)>),
    /// Forgets a broker that has stopped and has no replicas.
    UnregisterBroker(NodeId),
    /// Creates ACLs, all or none. One that exists stays as it is.
    CreateAcls(Vec<Acl>),
    /// Deletes the ACLs that match any of the filters.
    DeleteAcls(Vec<Filter>),
    /// Sets and deletes SCRAM credentials, all or none.
    AlterCredentials(Vec<CredentialChange>),
    /// Changes the mirror states of the named topics, all or none.
    ChangeMirrors(Vec<(String, MirrorChange)>),
    /// Changes a client metrics subscription. One that is left without settings is deleted.
    AlterSubscription {
        /// Its name.
        name: String,
        /// The changes, in order.
        changes: Vec<Change>,
        /// Check alone.
        validate_only: bool,
    },
    /// Changes tiers, all or none.
    ChangeTiers(TierChanges),
}

/// What an operator wants for one partition of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PartitionChange {
    /// Moves it to other replicas.
    Reassign {
        /// The new replicas, the preferred leader first.
        replicas: Vec<NodeId>,
        /// Whether their number may differ from the present one.
        may_resize: bool,
    },
    /// Returns it to the replicas that it had before its reassignment.
    CancelReassignment,
    /// Makes its first replica the leader.
    ElectPreferred,
    /// Makes any live replica the leader if it has none, which may lose records.
    ElectUnclean,
}

/// Why a [`PartitionChange`] was not made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PartitionRefusal {
    /// There is no such partition.
    UnknownPartition,
    /// The replica list is invalid, for this reason.
    InvalidAssignment(String),
    /// The replication factor would change, which the request forbids.
    ReplicationFactorChanged,
    /// No reassignment is in progress.
    NoReassignment,
    /// The partition already has the leader that the election would choose.
    ElectionNotNeeded,
    /// The preferred leader is not in sync, or is drained.
    PreferredLeaderNotAvailable,
    /// No replica is alive.
    NoReplicaAvailable,
}

/// What has settings that are kept in the metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigResource {
    /// The topic of this name.
    Topic(String),
    /// A broker, or `None` for all of them.
    Broker(Option<NodeId>),
    /// The consumer group of this id, whether there is one or not.
    Group(String),
}

impl ConfigResource {
    fn held_bytes(&self) -> usize {
        match self {
            Self::Topic(name) | Self::Group(name) => name.len(),
            Self::Broker(_) => 0,
        }
    }
}

/// Bytes that a piece of memory takes besides what is asked for, about, and what is asked for at
/// the least.
const ALLOCATED_BYTES: usize = 32;

impl Command {
    /// Memory that it takes until it is carried out, in bytes, about.
    pub(crate) fn held_bytes(&self) -> usize {
        let parts = match self {
            Self::CreateTopic(topic) => topic.held_bytes(),
            Self::DeleteTopic(TopicRef::Name(name)) => name.len(),
            Self::DeleteTopic(TopicRef::Id(_))
            | Self::ReserveProducerIds
            | Self::UnregisterBroker(_) => 0,
            Self::CreateAcls(acls) => {
                2 * size_of_val(&acls[..]) + acls.iter().map(Acl::text_bytes).sum::<usize>()
            }
            Self::DeleteAcls(filters) => {
                2 * size_of_val(&filters[..])
                    + filters.iter().map(Filter::text_bytes).sum::<usize>()
            }
            Self::AlterCredentials(changes) => {
                changes.iter().map(CredentialChange::held_bytes).sum()
            }
            Self::ChangePartitions(changes) => 2 * size_of_val(&changes[..]),
            Self::CreatePartitions { topic, assignments, .. } => {
                let nodes = assignments.iter().flatten().map(|nodes| nodes_bytes(nodes));
                topic.len() + nodes.sum::<usize>()
            }
            Self::AlterConfig { resource, changes, .. } => {
                resource.held_bytes() + changes.iter().map(change_bytes).sum::<usize>()
            }
            Self::ReplaceConfig { resource, overrides, .. } => {
                let texts = overrides.iter().map(|(name, value)| pair_bytes(name, Some(value)));
                resource.held_bytes() + texts.sum::<usize>()
            }
            Self::AlterQuotas { alterations, .. } => {
                alterations.iter().map(alteration_bytes).sum::<usize>()
            }
            Self::UpdateFeatures { updates, .. } => updates.iter().map(update_bytes).sum::<usize>(),
            Self::ChangeMirrors(all) => {
                all.iter().map(|(name, change)| name.len() + change.held_bytes()).sum()
            }
            Self::AlterSubscription { name, changes, .. } => {
                name.len() + changes.iter().map(change_bytes).sum::<usize>()
            }
            Self::ChangeTiers(changes) => size_of_val(&changes.0[..]),
        };
        size_of::<Self>() + ALLOCATED_BYTES + parts
    }
}

fn nodes_bytes(nodes: &[NodeId]) -> usize {
    size_of::<(i32, Vec<NodeId>)>() + ALLOCATED_BYTES + size_of_val(nodes)
}

fn change_bytes(change: &Change) -> usize {
    let value = match &change.operation {
        Operation::Set(value) | Operation::Append(value) | Operation::Subtract(value) => {
            ALLOCATED_BYTES + value.len()
        }
        Operation::Delete => 0,
    };
    size_of::<Change>() + ALLOCATED_BYTES + change.name.len() + value
}

fn alteration_bytes(alteration: &Alteration) -> usize {
    let names = alteration.entity.parts().filter_map(|(_, name)| name.text());
    let names = names.map(|name| ALLOCATED_BYTES + name.len()).sum::<usize>();
    let changes = alteration.changes.len() * size_of::<(Key, Option<f64>)>();
    size_of::<Alteration>() + ALLOCATED_BYTES + names + changes
}

fn update_bytes(update: &FeatureUpdate) -> usize {
    size_of::<FeatureUpdate>() + ALLOCATED_BYTES + update.feature.len()
}

/// Of a setting in a map, whose nodes are up to half empty.
fn pair_bytes(name: &str, value: Option<&str>) -> usize {
    let value = value.map_or(0, |value| ALLOCATED_BYTES + value.len());
    2 * size_of::<(String, Option<String>)>() + ALLOCATED_BYTES + name.len() + value
}

/// A topic to be made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewTopic {
    /// Its name.
    pub name: String,
    /// Partitions, or -1 for `num.partitions` (or as many as are assigned).
    pub partitions: i32,
    /// Replicas of each partition, or -1 for `default.replication.factor` (or as assigned).
    pub replication_factor: i16,
    /// Replicas by partition; empty to choose. Then the two above must be -1.
    pub assignments: Vec<(i32, Vec<NodeId>)>,
    /// Settings; a null value, which the protocol allows, is refused.
    pub configs: BTreeMap<String, Option<String>>,
    /// Check alone.
    pub validate_only: bool,
}

impl NewTopic {
    fn held_bytes(&self) -> usize {
        let nodes = self.assignments.iter().map(|(_, nodes)| nodes_bytes(nodes));
        let configs = self.configs.iter().map(|(name, value)| pair_bytes(name, value.as_deref()));
        self.name.len() + nodes.sum::<usize>() + configs.sum::<usize>()
    }

    /// A topic with the broker's default of partitions, replicas and settings.
    #[must_use]
    pub fn with_defaults(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            partitions: -1,
            replication_factor: -1,
            assignments: Vec::new(),
            configs: BTreeMap::new(),
            validate_only: false,
        }
    }
}

/// A level asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeatureUpdate {
    /// The feature's name, known or not.
    pub feature: String,
    /// The level that it is to have.
    pub level: i16,
    /// Which way it may go.
    pub upgrade_type: UpgradeType,
}

/// Which way a level may go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpgradeType {
    /// Up.
    Upgrade,
    /// Down, where no metadata is lost.
    SafeDowngrade,
    /// Down, whatever is lost.
    UnsafeDowngrade,
    /// One that Kafka does not know either.
    Unknown,
}

/// Which topic is meant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TopicRef {
    /// The one of this name.
    Name(String),
    /// The one with this id.
    Id(TopicId),
}

/// What a command did, or with `validate_only` would have done.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// The topic was made.
    TopicCreated(Arc<Topic>),
    /// The topic, as it last was, is gone.
    TopicDeleted(Arc<Topic>),
    /// The topic now has its new partitions.
    PartitionsCreated(Arc<Topic>),
    /// The topic now has its new settings.
    ConfigAltered(Arc<Topic>),
    /// The settings of brokers, a group or a subscription, or the mirrors or tiers, have changed.
    SettingsAltered,
    /// The client quotas are as asked for.
    QuotasAltered,
    /// The features have the levels asked for.
    FeaturesUpdated,
    /// The result for each partition, in the order of the command.
    PartitionsChanged(Vec<Result<(), PartitionRefusal>>),
    /// The broker is no longer registered.
    BrokerUnregistered,
    /// The ACLs exist.
    AclsCreated,
    /// The ACLs that each filter matched.
    AclsDeleted(Vec<Vec<Acl>>),
    /// For each change, whether the user had such a credential before.
    CredentialsAltered(Vec<bool>),
    /// Producer ids from `first`, `count` of them, belong to the caller.
    ProducerIds {
        /// The first.
        first: ProducerId,
        /// How many.
        count: i32,
    },
}

/// Why a command was not done; each with a line for the client. Nothing has changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The name is not one that a topic may have, or collides (INVALID_TOPIC_EXCEPTION).
    InvalidTopic(String),
    /// There is a topic of that name (TOPIC_ALREADY_EXISTS).
    TopicExists(String),
    /// No topic has that name (UNKNOWN_TOPIC_OR_PARTITION).
    UnknownTopic(String),
    /// No topic has that id (UNKNOWN_TOPIC_ID).
    UnknownTopicId(String),
    /// The number of partitions cannot be (INVALID_PARTITIONS).
    InvalidPartitions(String),
    /// The number of replicas cannot be (INVALID_REPLICATION_FACTOR).
    InvalidReplicationFactor(String),
    /// The assignment cannot be (INVALID_REPLICA_ASSIGNMENT).
    InvalidReplicaAssignment(String),
    /// A setting is unknown or its value wrong (INVALID_CONFIG).
    InvalidConfig(String),
    /// The command contradicts itself (INVALID_REQUEST).
    InvalidRequest(String),
    /// A feature cannot have that level (INVALID_UPDATE_VERSION).
    InvalidUpdateVersion(String),
    /// Not every node of the cluster supports it yet (UNSUPPORTED_VERSION).
    Unsupported(String),
    /// It would be more than this node takes (POLICY_VIOLATION).
    TooMany(String),
    /// The broker's settings forbid deletion (TOPIC_DELETION_DISABLED).
    TopicDeletionDisabled(String),
    /// Too many commands wait, or it waited for too long; the same one may do later
    /// (REQUEST_TIMED_OUT).
    Busy(String),
    /// The writer has stopped or is stopping (REQUEST_TIMED_OUT, which clients retry).
    Stopping(String),
    /// The metadata log cannot be written any more in this process (KAFKA_STORAGE_ERROR).
    Failed(String),
}

impl Refusal {
    /// The line for the client.
    #[must_use]
    pub fn message(&self) -> &str {
        match self {
            Self::InvalidTopic(message)
            | Self::TopicExists(message)
            | Self::UnknownTopic(message)
            | Self::UnknownTopicId(message)
            | Self::InvalidPartitions(message)
            | Self::InvalidReplicationFactor(message)
            | Self::InvalidReplicaAssignment(message)
            | Self::InvalidConfig(message)
            | Self::InvalidRequest(message)
            | Self::InvalidUpdateVersion(message)
            | Self::Unsupported(message)
            | Self::TooMany(message)
            | Self::TopicDeletionDisabled(message)
            | Self::Busy(message)
            | Self::Stopping(message)
            | Self::Failed(message) => message,
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.message())
    }
}

impl std::error::Error for Refusal {}
