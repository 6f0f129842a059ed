//! `meta::Record`, which [`MetaRecord`] replaced.

use crate::{
    acl::Acl,
    config::Overrides,
    error::{Error, Kind, Result},
    meta::{
        CredentialChange, Directory, Feature, LocalMetadata, MetaRecord, PartitionState,
        Registration, State, encode_id_and_fields, subscription_fields,
    },
    quota::{Entity, Values},
    types::{NodeId, TopicId},
};

/// One change of the metadata.
#[derive(Clone, Debug, PartialEq)]
pub enum Record {
    /// What the records from here on may contain.
    FormatLevel(u16),
    /// Which cluster this is, and which node wrote it.
    Identity {
        /// The cluster's id.
        cluster_id: String,
        /// The node.
        node_id: NodeId,
    },
    /// A topic was made.
    TopicCreated {
        /// Its name.
        name: String,
        /// Its id.
        id: TopicId,
        /// Its partitions by index.
        partitions: Vec<PartitionState>,
        /// Its settings.
        overrides: Overrides,
    },
    /// A topic was removed.
    TopicRemoved(TopicId),
    /// A topic got partitions behind those it had.
    PartitionsAdded {
        /// The topic.
        id: TopicId,
        /// The new partitions.
        partitions: Vec<PartitionState>,
    },
    /// A topic's settings are now these. If the names start with `@`, they are the fields of its
    /// mirror instead, and its settings stay, or those of a tier, which has the ID `id`.
    ConfigChanged {
        /// The topic.
        id: TopicId,
        /// All its settings.
        overrides: Overrides,
    },
    /// Producer ids below this one have been handed out.
    ProducerIdsReserved(i64),
    /// A partition's leader, epoch or in-sync replicas changed.
    PartitionChanged {
        /// The topic.
        id: TopicId,
        /// The partition.
        partition: u32,
        /// All that is now so.
        state: PartitionState,
    },
    /// The node has a data directory, or has it in another place.
    DirectoryAdded(Directory),
    /// The data directory with this id is gone for good.
    DirectoryRemoved(String),
    /// The changed settings of a broker are now these.
    BrokerConfigChanged {
        /// The broker, or `None` for all of them.
        node: Option<NodeId>,
        /// All that were changed.
        overrides: Overrides,
    },
    /// A consumer group's settings are now these. With the field `@client-metrics`, which no group
    /// can have, they are those of a client metrics subscription instead.
    GroupConfigChanged {
        /// The group's id.
        group: String,
        /// All its settings.
        overrides: Overrides,
    },
    /// An entity's client quotas are now these.
    QuotasChanged {
        /// Whose.
        entity: Entity,
        /// All its quotas; none takes it out.
        values: Values,
    },
    /// A feature of the cluster is now at this level.
    FeatureLevelChanged {
        /// Which.
        feature: Feature,
        /// Its level, one that it can have.
        level: i16,
    },
    /// Partitions of a replicated topic changed.
    PartitionsChanged {
        /// The topic.
        id: TopicId,
        /// The index and the whole new state of each.
        changes: Vec<(u32, PartitionState)>,
    },
    /// A broker registered, or was fenced or unfenced.
    BrokerChanged(Registration),
    /// A broker was unregistered.
    BrokerRemoved(NodeId),
    /// Every member of the cluster supports this protocol level, so it takes effect.
    ProtocolLevel(u16),
    /// An ACL was created.
    AclCreated(Acl),
    /// An ACL was deleted.
    AclDeleted(Acl),
    /// A SCRAM credential was set or deleted.
    CredentialChanged(CredentialChange),
}

impl Record {
    /// Appends the record's bytes.
    pub fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::ConfigChanged { id, overrides } => encode_id_and_fields(out, *id, overrides),
            _ => self.clone().into_current().expect("it has no named fields").encode(out),
        }
    }

    /// The record that `bytes` are, all of them. The error says what is wrong.
    pub fn decode(bytes: &[u8]) -> std::result::Result<Self, String> {
        let too_new = || "this type cannot represent a record of a later release".to_owned();
        Self::of(MetaRecord::decode(bytes)?).ok_or_else(too_new)
    }

    /// `Corrupt` if the fields of a mirror or a tier are malformed.
    pub(super) fn into_current(self) -> Result<MetaRecord> {
        Ok(match self {
            Self::ConfigChanged { id, overrides } => MetaRecord::of_id_and_fields(id, overrides)
                .map_err(|reason| Error::new(Kind::Corrupt, reason))?,
            Self::GroupConfigChanged { group, overrides } => {
                MetaRecord::of_name_and_fields(group, overrides)
            }
            Self::FormatLevel(it) => MetaRecord::FormatLevel(it),
            Self::Identity { cluster_id, node_id } => MetaRecord::Identity { cluster_id, node_id },
            Self::TopicCreated { name, id, partitions, overrides } => {
                MetaRecord::TopicCreated { name, id, partitions, overrides }
            }
            Self::TopicRemoved(it) => MetaRecord::TopicRemoved(it),
            Self::PartitionsAdded { id, partitions } => {
                MetaRecord::PartitionsAdded { id, partitions }
            }
            Self::ProducerIdsReserved(it) => MetaRecord::ProducerIdsReserved(it),
            Self::PartitionChanged { id, partition, state } => {
                MetaRecord::PartitionChanged { id, partition, state }
            }
            Self::DirectoryAdded(it) => MetaRecord::DirectoryAdded(it),
            Self::DirectoryRemoved(it) => MetaRecord::DirectoryRemoved(it),
            Self::BrokerConfigChanged { node, overrides } => {
                MetaRecord::BrokerConfigChanged { node, overrides }
            }
            Self::QuotasChanged { entity, values } => MetaRecord::QuotasChanged { entity, values },
            Self::FeatureLevelChanged { feature, level } => {
                MetaRecord::FeatureLevelChanged { feature, level }
            }
            Self::PartitionsChanged { id, changes } => {
                MetaRecord::PartitionsChanged { id, changes }
            }
            Self::BrokerChanged(it) => MetaRecord::BrokerChanged(it),
            Self::BrokerRemoved(it) => MetaRecord::BrokerRemoved(it),
            Self::ProtocolLevel(it) => MetaRecord::ProtocolLevel(it),
            Self::AclCreated(it) => MetaRecord::AclCreated(it),
            Self::AclDeleted(it) => MetaRecord::AclDeleted(it),
            Self::CredentialChanged(it) => MetaRecord::CredentialChanged(it),
        })
    }

    /// `None` is the result for a kind of record that is added after release 0.3.0.
    fn of(record: MetaRecord) -> Option<Self> {
        Some(match record {
            MetaRecord::MirrorChanged { id, mirror } => {
                Self::ConfigChanged { id, overrides: mirror.fields() }
            }
            MetaRecord::TierChanged(tier) => {
                Self::ConfigChanged { id: TopicId(tier.id.0), overrides: tier.fields() }
            }
            MetaRecord::SubscriptionChanged { name, settings } => {
                Self::GroupConfigChanged { group: name, overrides: subscription_fields(&settings) }
            }
            MetaRecord::FormatLevel(it) => Self::FormatLevel(it),
            MetaRecord::Identity { cluster_id, node_id } => Self::Identity { cluster_id, node_id },
            MetaRecord::TopicCreated { name, id, partitions, overrides } => {
                Self::TopicCreated { name, id, partitions, overrides }
            }
            MetaRecord::TopicRemoved(it) => Self::TopicRemoved(it),
            MetaRecord::PartitionsAdded { id, partitions } => {
                Self::PartitionsAdded { id, partitions }
            }
            MetaRecord::ConfigChanged { id, overrides } => Self::ConfigChanged { id, overrides },
            MetaRecord::ProducerIdsReserved(it) => Self::ProducerIdsReserved(it),
            MetaRecord::PartitionChanged { id, partition, state } => {
                Self::PartitionChanged { id, partition, state }
            }
            MetaRecord::DirectoryAdded(it) => Self::DirectoryAdded(it),
            MetaRecord::DirectoryRemoved(it) => Self::DirectoryRemoved(it),
            MetaRecord::BrokerConfigChanged { node, overrides } => {
                Self::BrokerConfigChanged { node, overrides }
            }
            MetaRecord::GroupConfigChanged { group, overrides } => {
                Self::GroupConfigChanged { group, overrides }
            }
            MetaRecord::QuotasChanged { entity, values } => Self::QuotasChanged { entity, values },
            MetaRecord::FeatureLevelChanged { feature, level } => {
                Self::FeatureLevelChanged { feature, level }
            }
            MetaRecord::PartitionsChanged { id, changes } => {
                Self::PartitionsChanged { id, changes }
            }
            MetaRecord::BrokerChanged(it) => Self::BrokerChanged(it),
            MetaRecord::BrokerRemoved(it) => Self::BrokerRemoved(it),
            MetaRecord::ProtocolLevel(it) => Self::ProtocolLevel(it),
            MetaRecord::AclCreated(it) => Self::AclCreated(it),
            MetaRecord::AclDeleted(it) => Self::AclDeleted(it),
            MetaRecord::CredentialChanged(it) => Self::CredentialChanged(it),
            MetaRecord::ControllerChanged(_) => return None,
        })
    }

    /// Those of `records` that this type can represent.
    pub(super) fn of_all(records: Vec<MetaRecord>) -> Vec<Self> {
        records.into_iter().filter_map(Self::of).collect()
    }
}

impl State {
    /// Applies the record at the end of the log. `Corrupt` if it contradicts what came before,
    /// `Invalid` if it cannot hold under the broker's settings or needs a newer program.
    pub fn apply(&mut self, record: &Record) -> Result<()> {
        self.apply_record(&record.clone().into_current()?)
    }
}

impl LocalMetadata {
    /// What the node had when it was converted, or the users that it was formatted with. This
    /// becomes the first metadata of the quorum that the node founds.
    #[must_use]
    pub fn converted_records(&self) -> Vec<Record> {
        Record::of_all(self.founding_records())
    }
}
