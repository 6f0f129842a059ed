//! The records of the metadata log, byte by byte.
//!
//! A record is a type and a version, both 16 bits, then its fields; all integers little-endian.
//! Decoding is strict: every byte is used, every count fits the bytes that are there, and a type or
//! version that is not known is refused, never skipped. `docs/design/format-metadata.md` has the
//! layouts.

use std::path::PathBuf;

use super::{
    acls,
    decoder::{Decoder, put_count, put_text},
    features::{self, Feature},
    mirror, name,
    partition::PartitionState,
    quotas,
    registration::{ControllerRun, Registration},
    scram::CredentialChange,
    tier,
};
use crate::{
    acl::Acl,
    config::Overrides,
    limits,
    quota::{Entity, Values},
    types::{Mirror, NodeId, Tier, TopicId},
};

/// A data directory and its permanent ID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Directory {
    /// Its current or last known path.
    pub(crate) path: PathBuf,
    /// Kafka's `directory.id`: 22 characters of base64url.
    pub(crate) id: String,
}

/// One change of the metadata.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Record {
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
    /// A topic's settings are now these.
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
    /// A consumer group's settings are now these.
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
    /// A topic's mirror state changed.
    MirrorChanged {
        /// The topic.
        id: TopicId,
        /// Its whole new state.
        mirror: Mirror,
    },
    /// A client metrics subscription was created, changed or deleted.
    SubscriptionChanged {
        /// Its name.
        name: String,
        /// All its settings. Without any, it is deleted.
        settings: Overrides,
    },
    /// A tier was added, changed or removed.
    TierChanged(Tier),
    /// A node that is only a controller has registered its process or its run number.
    ControllerChanged(ControllerRun),
}

const VERSION: u16 = 1;
const FORMAT_LEVEL: u16 = 1;
const IDENTITY: u16 = 2;
const TOPIC_CREATED: u16 = 3;
const TOPIC_REMOVED: u16 = 4;
const PARTITIONS_ADDED: u16 = 5;
const CONFIG_CHANGED: u16 = 6;
const PRODUCER_IDS_RESERVED: u16 = 7;
const PARTITION_CHANGED: u16 = 8;
const DIRECTORY_ADDED: u16 = 9;
const DIRECTORY_REMOVED: u16 = 10;
const BROKER_CONFIG_CHANGED: u16 = 11;
const GROUP_CONFIG_CHANGED: u16 = 13;
const FEATURE_LEVEL_CHANGED: u16 = 14;
const PARTITIONS_CHANGED: u16 = 15;
const BROKER_CHANGED: u16 = 16;
const BROKER_REMOVED: u16 = 17;
const PROTOCOL_LEVEL: u16 = 18;
const ACL_CREATED: u16 = 19;
const ACL_DELETED: u16 = 20;
const CREDENTIAL_CHANGED: u16 = 21;
const MIRROR_CHANGED: u16 = 22;
const SUBSCRIPTION_CHANGED: u16 = 23;
const TIER_CHANGED: u16 = 24;
const CONTROLLER_CHANGED: u16 = 25;

/// An empty field that is stored with the settings of a client metrics subscription.
const SUBSCRIPTION_FIELD: &str = "@client-metrics";

/// Stands for all brokers; no node has a negative id.
const ALL_BROKERS: i32 = -1;
const QUOTAS_CHANGED: u16 = 12;

impl Record {
    /// The record that is stored as an ID and named fields: a topic's settings, a mirror or a tier.
    fn of_id_and_fields(id: TopicId, fields: Overrides) -> Result<Self, String> {
        match kind_of(&fields) {
            MIRROR_CHANGED => mirror::of_fields(&fields)
                .map(|mirror| Self::MirrorChanged { id, mirror })
                .ok_or_else(|| format!("the mirror record of topic {id} is malformed")),
            TIER_CHANGED => tier::of_fields(id, &fields)
                .map(Self::TierChanged)
                .ok_or_else(|| format!("the record of tier {id} is malformed")),
            _ => Ok(Self::ConfigChanged { id, overrides: fields }),
        }
    }

    /// The record that is stored as a name and named fields: a group's settings or a subscription.
    fn of_name_and_fields(name: String, mut fields: Overrides) -> Self {
        match fields.remove(SUBSCRIPTION_FIELD) {
            Some(_) => Self::SubscriptionChanged { name, settings: fields },
            None => Self::GroupConfigChanged { group: name, overrides: fields },
        }
    }

    /// Appends the record's bytes.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_header(out, self.kind());
        match self {
            Self::FormatLevel(level) | Self::ProtocolLevel(level) => {
                out.extend(level.to_le_bytes())
            }
            Self::Identity { cluster_id, node_id } => {
                put_text(out, cluster_id);
                out.extend(node_id.0.to_le_bytes());
            }
            Self::TopicCreated { name, id, partitions, overrides } => {
                put_text(out, name);
                out.extend(id.0);
                put_partitions(out, partitions);
                put_overrides(out, overrides);
            }
            Self::TopicRemoved(id) => out.extend(id.0),
            Self::PartitionsAdded { id, partitions } => {
                out.extend(id.0);
                put_partitions(out, partitions);
            }
            Self::ConfigChanged { id, overrides } => put_by_id(out, *id, overrides),
            Self::MirrorChanged { id, mirror } => put_by_id(out, *id, &mirror::to_fields(mirror)),
            Self::TierChanged(tier) => put_by_id(out, TopicId(tier.id.0), &tier::to_fields(tier)),
            Self::ProducerIdsReserved(next) => out.extend(next.to_le_bytes()),
            Self::PartitionChanged { id, partition, state } => {
                out.extend(id.0);
                out.extend(partition.to_le_bytes());
                state.put_basic(out);
            }
            Self::DirectoryAdded(directory) => {
                put_text(out, &directory.id);
                put_text(out, &directory.path.to_string_lossy());
            }
            Self::DirectoryRemoved(id) => put_text(out, id),
            Self::BrokerConfigChanged { node, overrides } => {
                let node = node.map_or(ALL_BROKERS, |node| node.0);
                out.extend(node.to_le_bytes());
                put_overrides(out, overrides);
            }
            Self::GroupConfigChanged { group, overrides } => put_by_name(out, group, overrides),
            Self::SubscriptionChanged { name, settings } => {
                put_by_name(out, name, &subscription_fields(settings));
            }
            Self::QuotasChanged { entity, values } => quotas::put(out, entity, values),
            Self::FeatureLevelChanged { feature, level } => features::put(out, *feature, *level),
            Self::PartitionsChanged { id, changes } => put_changes(out, *id, changes),
            Self::BrokerChanged(registration) => registration.put(out),
            Self::ControllerChanged(run) => run.put(out),
            Self::BrokerRemoved(node) => out.extend(node.0.to_le_bytes()),
            Self::AclCreated(acl) | Self::AclDeleted(acl) => acls::put(out, acl),
            Self::CredentialChanged(change) => change.put(out),
        }
    }

    fn kind(&self) -> u16 {
        match self {
            Self::FormatLevel(_) => FORMAT_LEVEL,
            Self::Identity { .. } => IDENTITY,
            Self::TopicCreated { .. } => TOPIC_CREATED,
            Self::TopicRemoved(_) => TOPIC_REMOVED,
            Self::PartitionsAdded { .. } => PARTITIONS_ADDED,
            Self::ConfigChanged { .. } => CONFIG_CHANGED,
            Self::ProducerIdsReserved(_) => PRODUCER_IDS_RESERVED,
            Self::PartitionChanged { .. } => PARTITION_CHANGED,
            Self::DirectoryAdded(_) => DIRECTORY_ADDED,
            Self::DirectoryRemoved(_) => DIRECTORY_REMOVED,
            Self::BrokerConfigChanged { .. } => BROKER_CONFIG_CHANGED,
            Self::GroupConfigChanged { .. } => GROUP_CONFIG_CHANGED,
            Self::QuotasChanged { .. } => QUOTAS_CHANGED,
            Self::FeatureLevelChanged { .. } => FEATURE_LEVEL_CHANGED,
            Self::PartitionsChanged { .. } => PARTITIONS_CHANGED,
            Self::BrokerChanged(_) => BROKER_CHANGED,
            Self::BrokerRemoved(_) => BROKER_REMOVED,
            Self::ProtocolLevel(_) => PROTOCOL_LEVEL,
            Self::AclCreated(_) => ACL_CREATED,
            Self::AclDeleted(_) => ACL_DELETED,
            Self::CredentialChanged(_) => CREDENTIAL_CHANGED,
            Self::MirrorChanged { .. } => MIRROR_CHANGED,
            Self::SubscriptionChanged { .. } => SUBSCRIPTION_CHANGED,
            Self::TierChanged(_) => TIER_CHANGED,
            Self::ControllerChanged(_) => CONTROLLER_CHANGED,
        }
    }

    /// The record that `bytes` are, all of them. The error says what is wrong.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, String> {
        let mut rest = Decoder::new(bytes);
        let kind = rest.u16()?;
        let version = rest.u16()?;
        if version != VERSION {
            return Err(format!(
                "record type {kind} has version {version}, but this release supports version \
                 {VERSION}"
            ));
        }
        let record = match kind {
            FORMAT_LEVEL => Self::FormatLevel(rest.u16()?),
            IDENTITY => Self::Identity {
                cluster_id: rest.text(limits::CLUSTER_ID_BYTES_MAX)?,
                node_id: rest.node()?,
            },
            TOPIC_CREATED => Self::TopicCreated {
                name: rest.topic_name()?,
                id: rest.id()?,
                partitions: rest.partitions()?,
                overrides: rest.overrides()?,
            },
            TOPIC_REMOVED => Self::TopicRemoved(rest.id()?),
            PARTITIONS_ADDED => {
                Self::PartitionsAdded { id: rest.id()?, partitions: rest.partitions()? }
            }
            CONFIG_CHANGED | MIRROR_CHANGED | TIER_CHANGED => take_topic_change(&mut rest, kind)?,
            PRODUCER_IDS_RESERVED => Self::ProducerIdsReserved(rest.i64()?),
            PARTITION_CHANGED => Self::PartitionChanged {
                id: rest.id()?,
                partition: rest.u32()?,
                state: PartitionState::take_basic(&mut rest)?,
            },
            DIRECTORY_ADDED => Self::DirectoryAdded(rest.directory()?),
            DIRECTORY_REMOVED => Self::DirectoryRemoved(rest.text(limits::METADATA_ID_BYTES_MAX)?),
            BROKER_CONFIG_CHANGED => Self::BrokerConfigChanged {
                node: Some(rest.node()?).filter(|node| node.0 != ALL_BROKERS),
                overrides: rest.overrides()?,
            },
            GROUP_CONFIG_CHANGED | SUBSCRIPTION_CHANGED => take_named_change(&mut rest, kind)?,
            QUOTAS_CHANGED => take_quotas(&mut rest)?,
            FEATURE_LEVEL_CHANGED => take_feature_level(&mut rest)?,
            PARTITIONS_CHANGED => rest.changes()?,
            BROKER_CHANGED => Self::BrokerChanged(Registration::take(&mut rest)?),
            CONTROLLER_CHANGED => Self::ControllerChanged(ControllerRun::take(&mut rest)?),
            PROTOCOL_LEVEL => Self::ProtocolLevel(rest.u16()?),
            BROKER_REMOVED => Self::BrokerRemoved(rest.node()?),
            ACL_CREATED => Self::AclCreated(acls::take(&mut rest)?),
            ACL_DELETED => Self::AclDeleted(acls::take(&mut rest)?),
            CREDENTIAL_CHANGED => Self::CredentialChanged(CredentialChange::take(&mut rest)?),
            other => return Err(format!("unknown record type {other}")),
        };
        match rest.remaining() {
            0 => Ok(record),
            extra => Err(format!("{extra} extra bytes after a record of type {kind}")),
        }
    }
}

fn take_topic_change(rest: &mut Decoder<'_>, kind: u16) -> Result<Record, String> {
    check_kind(Record::of_id_and_fields(rest.id()?, rest.overrides()?)?, kind)
}

fn take_named_change(rest: &mut Decoder<'_>, kind: u16) -> Result<Record, String> {
    let (name, fields) = (rest.text(limits::METADATA_GROUP_ID_BYTES_MAX)?, rest.overrides()?);
    if fields.get(SUBSCRIPTION_FIELD).is_some_and(|value| !value.is_empty()) {
        return Err("the record of a client metrics subscription is malformed".to_owned());
    }
    check_kind(Record::of_name_and_fields(name, fields), kind)
}

fn check_kind(record: Record, kind: u16) -> Result<Record, String> {
    let mismatch = || format!("a record of type {kind} has the fields of another type");
    (record.kind() == kind).then_some(record).ok_or_else(mismatch)
}

fn take_quotas(rest: &mut Decoder<'_>) -> Result<Record, String> {
    quotas::take(rest).map(|(entity, values)| Record::QuotasChanged { entity, values })
}

fn take_feature_level(rest: &mut Decoder<'_>) -> Result<Record, String> {
    features::take(rest).map(|(feature, level)| Record::FeatureLevelChanged { feature, level })
}

/// The fields that store a client metrics subscription with these settings.
fn subscription_fields(settings: &Overrides) -> Overrides {
    let mut fields = settings.clone();
    fields.insert(SUBSCRIPTION_FIELD.to_owned(), String::new());
    fields
}

/// The type of a record that is stored as an ID and `fields`.
fn kind_of(fields: &Overrides) -> u16 {
    match (mirror::is_in(fields), tier::is_in(fields)) {
        (true, _) => MIRROR_CHANGED,
        (false, true) => TIER_CHANGED,
        (false, false) => CONFIG_CHANGED,
    }
}

fn put_header(out: &mut Vec<u8>, kind: u16) {
    out.extend(kind.to_le_bytes());
    out.extend(VERSION.to_le_bytes());
}

fn put_by_id(out: &mut Vec<u8>, id: TopicId, fields: &Overrides) {
    out.extend(id.0);
    put_overrides(out, fields);
}

fn put_by_name(out: &mut Vec<u8>, name: &str, fields: &Overrides) {
    put_text(out, name);
    put_overrides(out, fields);
}

fn put_partitions(out: &mut Vec<u8>, partitions: &[PartitionState]) {
    put_count(out, partitions.len());
    partitions.iter().for_each(|state| state.put_basic(out));
}

fn put_changes(out: &mut Vec<u8>, id: TopicId, changes: &[(u32, PartitionState)]) {
    out.extend(id.0);
    put_count(out, changes.len());
    for (index, state) in changes {
        out.extend(index.to_le_bytes());
        state.put_full(out);
    }
}

fn put_overrides(out: &mut Vec<u8>, overrides: &Overrides) {
    put_count(out, overrides.len());
    for (name, value) in overrides {
        put_text(out, name);
        put_text(out, value);
    }
}

impl Decoder<'_> {
    fn directory(&mut self) -> Result<Directory, String> {
        let id = self.text(limits::METADATA_ID_BYTES_MAX)?;
        Ok(Directory { id, path: self.text(limits::PATH_BYTES_MAX)?.into() })
    }

    fn topic_name(&mut self) -> Result<String, String> {
        let name = self.text(limits::TOPIC_NAME_BYTES_MAX)?;
        name::check(&name)?;
        Ok(name)
    }

    fn partitions(&mut self) -> Result<Vec<PartitionState>, String> {
        let count = self.count(12, limits::TOPIC_PARTITIONS_MAX)?;
        (0..count).map(|_| PartitionState::take_basic(self)).collect()
    }

    fn changes(&mut self) -> Result<Record, String> {
        let (id, count) = (self.id()?, self.count(32, limits::TOPIC_PARTITIONS_MAX)?);
        let changes = (0..count).map(|_| Ok((self.u32()?, PartitionState::take_full(self)?)));
        Ok(Record::PartitionsChanged { id, changes: changes.collect::<Result<_, String>>()? })
    }

    fn overrides(&mut self) -> Result<Overrides, String> {
        let count = self.count(4, usize::from(u16::MAX))?;
        let mut overrides = Overrides::new();
        for _ in 0..count {
            let name = self.text(limits::METADATA_SETTING_NAME_BYTES_MAX)?;
            let value = self.text(limits::METADATA_VALUE_BYTES_MAX)?;
            if overrides.last_key_value().is_some_and(|(last, _)| *last >= name) {
                return Err("settings are not sorted".to_owned());
            }
            overrides.insert(name, value);
        }
        Ok(overrides)
    }
}
