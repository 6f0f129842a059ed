//! The state machine: records go in, the image follows.
//!
//! Owns what each record means. Sans-I/O: no clock, no randomness, no file. `plans` decides which
//! records a command becomes.
//!
//! Failure behaviour: a record that contradicts the image is corruption; the image is then of no
//! further use and the process must not start.

use std::sync::Arc;

use super::{BrokerOverrides, Image, Topic};
use crate::{
    acl::{Acl, Acls},
    config::{
        BrokerConfig, DynamicSettings, MetricsSubscription, Overrides, TierSettings, TopicConfig,
    },
    error::{Error, Kind, Result},
    limits,
    meta::records::{
        levels::{CLUSTER_FORMAT_LEVEL, PROTOCOL_LEVEL_MAX},
        partition::PartitionState,
        record::Record,
        registration::{ControllerRun, Registration},
        scram::CredentialChange,
        tier,
    },
    quota::{Entity, Values},
    types::{Mirror, NodeId, Tier, TierState, TopicId},
};

/// The metadata at one point, and the settings that this broker was started with. A clone is cheap.
#[derive(Clone, Debug)]
pub(crate) struct State {
    image: Image,
    started_with: Arc<BrokerConfig>,
    /// Whether settings are only taken down: a log is being read.
    settles_later: bool,
    /// Whether committed records are being applied, which this node's settings must not refuse.
    tolerates_conflicts: bool,
    /// The highest protocol level that a plan may raise a cluster to, and the node that limits it.
    supported_level: Option<(u16, NodeId)>,
    /// The shard count of a single node. A cluster has the counts in its registrations.
    own_shards: u16,
    /// The brokers that a plan avoids, because they have a full disk.
    full_brokers: Vec<NodeId>,
}

impl State {
    /// The state before the first record.
    pub(crate) fn new(broker: Arc<BrokerConfig>) -> Self {
        let mut image = Image::empty();
        image.set_config(broker.clone(), Arc::default());
        Self {
            image,
            started_with: broker,
            settles_later: false,
            tolerates_conflicts: false,
            supported_level: None,
            own_shards: 1,
            full_brokers: Vec::new(),
        }
    }

    pub(in crate::meta) fn set_own_shards(&mut self, shards: u16) {
        self.own_shards = shards;
    }

    pub(in crate::meta) fn own_shards(&self) -> u16 {
        self.own_shards
    }

    pub(crate) fn set_full_brokers(&mut self, brokers: Vec<NodeId>) {
        self.full_brokers = brokers;
    }

    pub(in crate::meta) fn full_brokers(&self) -> &[NodeId] {
        &self.full_brokers
    }

    pub(crate) fn set_supported_level(&mut self, supported: Option<(u16, NodeId)>) {
        self.supported_level = supported;
    }

    /// Checks that the metadata has this protocol level or may be raised to it, or says why not.
    pub(in crate::meta) fn check_level(&self, level: u16) -> std::result::Result<(), String> {
        match self.supported_level {
            _ if !self.image.is_replicated() || self.image.protocol_level() >= level => Ok(()),
            Some((supported, _)) if supported >= level => Ok(()),
            Some((0, NodeId(node))) => {
                Err(format!("Node {node} does not respond. Start it, or remove it for good."))
            }
            Some((_, NodeId(node))) => Err(format!("Node {node} runs an older release.")),
            None => Err("The controller runs an older release, or has just changed.".to_owned()),
        }
    }

    /// The settings that this node was started with.
    pub(super) fn started_with(&self) -> Arc<BrokerConfig> {
        self.started_with.clone()
    }

    /// Runs `change` so that settings which contradict this node's own are reported and ignored.
    pub(super) fn tolerating_conflicts<T>(&mut self, change: impl FnOnce(&mut Self) -> T) -> T {
        self.tolerates_conflicts = true;
        let result = change(self);
        self.tolerates_conflicts = false;
        result
    }

    /// The image as it is now.
    pub(crate) fn image(&self) -> &Image {
        &self.image
    }

    /// The broker's settings that hold, and that topics fall back to.
    pub(crate) fn broker(&self) -> &BrokerConfig {
        self.image.config()
    }

    /// Applies the record at the end of the log. `Corrupt` if it contradicts what came before,
    /// `Invalid` if it cannot hold under the broker's settings or needs a newer program.
    pub(crate) fn apply(&mut self, record: &Record) -> Result<()> {
        self.apply_content(record)?;
        self.image.set_version(self.image.version() + 1);
        Ok(())
    }

    /// Applies the records of a snapshot that holds the log's first `version` records.
    pub(in crate::meta) fn load(&mut self, records: &[Record], version: u64) -> Result<()> {
        assert_eq!(self.image.version(), 0, "a snapshot comes before everything else");
        let settles_later = std::mem::replace(&mut self.settles_later, true);
        records.iter().try_for_each(|record| self.apply_content(record))?;
        self.image.set_version(version);
        if settles_later { Ok(()) } else { self.settle() }
    }

    /// Has settings only taken down until [`State::settle`]. Those of one record may contradict the
    /// next one's, or what the broker is started with now, and have been taken back since.
    pub(in crate::meta) fn settle_later(&mut self) {
        self.settles_later = true;
    }

    /// Looks at all settings together, as the last record has left them. `Invalid` if they
    /// contradict each other.
    pub(in crate::meta) fn settle(&mut self) -> Result<()> {
        self.settles_later = false;
        let changed = self.image.broker_overrides().clone();
        let config = self.config_with(&changed)?;
        self.image.set_config(Arc::new(config), changed);
        self.settle_topics()
    }

    /// Records that make this image out of nothing.
    pub(in crate::meta) fn snapshot(&self) -> Vec<Record> {
        self.image.records()
    }

    fn apply_content(&mut self, record: &Record) -> Result<()> {
        match record {
            Record::FormatLevel(level) => self.format(*level),
            Record::Identity { cluster_id, node_id } => {
                self.image.set_identity(cluster_id, *node_id);
                Ok(())
            }
            Record::TopicCreated { name, id, partitions, overrides } => self.create_topic(Topic {
                name: Arc::from(name.as_str()),
                id: *id,
                partitions: partitions.clone(),
                config: self.config(name, overrides)?,
                overrides: overrides.clone(),
            }),
            Record::TopicRemoved(id) => self.remove_topic(*id),
            Record::PartitionsAdded { id, partitions } => {
                let mut topic = self.topic(*id)?;
                topic.partitions.extend_from_slice(partitions);
                self.put(topic)
            }
            Record::ConfigChanged { id, overrides } => self.change_topic(*id, overrides),
            Record::ProducerIdsReserved(next) => self.reserve_producer_ids(*next),
            Record::DirectoryAdded(directory) => {
                self.image.put_directory(directory.clone());
                Ok(())
            }
            Record::DirectoryRemoved(id) => self.remove_directory(id),
            Record::AclCreated(acl) => self.change_acl(acl, Acls::insert),
            Record::AclDeleted(acl) => self.change_acl(acl, Acls::remove),
            Record::CredentialChanged(change) => self.set_credential(change),
            Record::BrokerChanged(broker) => self.set_broker(broker.node, Some(broker)),
            Record::ProtocolLevel(level) => self.raise_protocol_level(*level),
            Record::BrokerRemoved(node) => self.set_broker(*node, None),
            Record::QuotasChanged { entity, values } => self.set_quotas(entity, *values),
            Record::FeatureLevelChanged { feature, level } => {
                self.image.set_feature_level(*feature, *level);
                Ok(())
            }
            Record::PartitionChanged { id, partition, state } => {
                self.change_partitions(*id, &[(*partition, state.clone())])
            }
            Record::PartitionsChanged { id, changes } => self.change_partitions(*id, changes),
            Record::BrokerConfigChanged { node, overrides } => self.change_broker(*node, overrides),
            Record::GroupConfigChanged { group, overrides } => {
                self.image.set_group(group, overrides.clone());
                Ok(())
            }
            Record::MirrorChanged { id, mirror } => self.change_mirror(*id, mirror),
            Record::SubscriptionChanged { name, settings } => self.subscribe(name, settings),
            Record::TierChanged(tier) => self.change_tier(tier),
            Record::ControllerChanged(run) => self.set_controller_run(*run),
        }
    }

    fn subscribe(&mut self, name: &str, settings: &Overrides) -> Result<()> {
        // Another release may have accepted a pattern that this one cannot compile.
        let subscription = MetricsSubscription::parse(settings).unwrap_or_else(|_| {
            crate::notice!("millrace: the client metrics subscription {name:?} is invalid");
            MetricsSubscription::without_effect(settings.clone())
        });
        self.image.set_subscription(name, subscription);
        Ok(())
    }

    /// Replaces a topic's settings.
    fn change_topic(&mut self, id: TopicId, overrides: &Overrides) -> Result<()> {
        let mut topic = self.topic(id)?;
        if TierSettings::is_enabled(&topic.overrides) && !TierSettings::is_enabled(overrides) {
            self.image.tiers.delete_of(id);
        }
        topic.config = self.config(&topic.name, overrides)?;
        topic.overrides.clone_from(overrides);
        self.put(topic)
    }

    /// The image also gets a new `Arc` of the topic, which makes the shards reconfigure its logs.
    fn change_mirror(&mut self, id: TopicId, mirror: &Mirror) -> Result<()> {
        let topic = self.topic(id)?;
        self.image.set_mirror(id, mirror.clone());
        self.put(topic)
    }

    fn change_tier(&mut self, tier: &Tier) -> Result<()> {
        let has_topic = tier.is_root() || self.image.topic_by_id(tier.topic_id).is_some();
        let is_only = self.image.tier_of(tier.topic_id).is_none_or(|it| it.id == tier.id);
        let has_place = tier.state != TierState::Live || (has_topic && is_only);
        if !(has_place && tier::is_valid(tier)) {
            return Err(corrupt(format!("the record of tier {} is malformed", tier.id)));
        }
        self.image.tiers.put(tier.clone());
        Ok(())
    }

    /// Sets what was changed of a broker or of all, and what follows for the topics.
    fn change_broker(&mut self, node: Option<NodeId>, overrides: &Overrides) -> Result<()> {
        let mut changed = (**self.image.broker_overrides()).clone();
        match overrides.is_empty() {
            true => drop(changed.remove(&node)),
            false => drop(changed.insert(node, overrides.clone())),
        }
        if self.settles_later {
            let config = self.image.config().clone();
            self.image.set_config(config, Arc::new(changed));
            return Ok(());
        }
        let config = self.config_with(&changed)?;
        let is_same = config.topic_defaults == self.image.config().topic_defaults;
        self.image.set_config(Arc::new(config), Arc::new(changed));
        if is_same { Ok(()) } else { self.settle_topics() }
    }

    /// The settings of this broker with what was changed.
    fn config_with(&self, changed: &BrokerOverrides) -> Result<BrokerConfig> {
        let of = |node: Option<NodeId>| changed.get(&node).cloned().unwrap_or_default();
        let dynamic = DynamicSettings { all: of(None), own: of(Some(self.image.node_id())) };
        let config = self.started_with.with_dynamic(dynamic);
        config.or_else(|error| {
            self.refuse_conflict(&error.to_string())?;
            Ok(self.broker().clone())
        })
    }

    fn refuse_conflict(&self, message: &str) -> Result<()> {
        if !self.tolerates_conflicts {
            return Err(Error::new(Kind::Invalid, message));
        }
        crate::notice!(error: "millrace: {message}; the cluster's settings conflict with this \
                               node's; give all nodes the same defaults");
        Ok(())
    }

    /// Gives each topic the settings that follow from its own and the broker's.
    fn settle_topics(&mut self) -> Result<()> {
        let topics: Vec<_> = self.image.topics().cloned().collect();
        for topic in topics {
            let config = self.config(&topic.name, &topic.overrides)?;
            if config != topic.config {
                self.image.put(Topic { config, ..(*topic).clone() });
            }
        }
        Ok(())
    }

    fn reserve_producer_ids(&mut self, next: i64) -> Result<()> {
        if next < self.image.next_producer_id() {
            return Err(corrupt(format!("the metadata log lowers the next producer ID to {next}")));
        }
        self.image.set_next_producer_id(next);
        Ok(())
    }

    fn set_quotas(&mut self, entity: &Entity, values: Values) -> Result<()> {
        self.image.set_quotas(entity, values);
        Ok(())
    }

    fn change_acl(&mut self, acl: &Acl, change: fn(&mut Acls, &Acl) -> bool) -> Result<()> {
        let repeated = || corrupt("the metadata log creates or deletes an ACL twice".to_owned());
        change(self.image.acls_mut(), acl).then_some(()).ok_or_else(repeated)
    }

    pub(super) fn inherit_scram_generations(&mut self, before: &Image) {
        self.image.inherit_scram_generations(before);
    }

    fn set_credential(&mut self, change: &CredentialChange) -> Result<()> {
        self.image.set_credential(change);
        Ok(())
    }

    fn create_topic(&mut self, topic: Topic) -> Result<()> {
        if self.image.topic(&topic.name).is_some() || self.image.topic_by_id(topic.id).is_some() {
            return Err(corrupt(format!("the metadata log creates topic {} twice", topic.name)));
        }
        self.put(topic)
    }

    fn remove_topic(&mut self, id: TopicId) -> Result<()> {
        let unknown = || corrupt(format!("the metadata log deletes the unknown topic {id}"));
        self.image.remove(id).then(|| self.image.removals.note((id, None))).ok_or_else(unknown)
    }

    fn remove_directory(&mut self, id: &str) -> Result<()> {
        let unknown = || corrupt(format!("the metadata log removes the unknown directory {id}"));
        self.image.remove_directory(id).then_some(()).ok_or_else(unknown)
    }

    fn raise_protocol_level(&mut self, level: u16) -> Result<()> {
        if level > PROTOCOL_LEVEL_MAX {
            let message = format!(
                "the cluster uses protocol level {level}, but this release supports only up to \
                 {PROTOCOL_LEVEL_MAX}; run the newer release that the other nodes run"
            );
            return Err(Error::new(Kind::Invalid, message));
        }
        self.image.raise_protocol_level(level);
        Ok(())
    }

    fn set_broker(&mut self, node: NodeId, registration: Option<&Registration>) -> Result<()> {
        if !self.image.is_replicated() {
            return Err(corrupt("the metadata log of a single node registers a broker".to_owned()));
        }
        self.image.set_broker(node, registration.cloned());
        Ok(())
    }

    fn set_controller_run(&mut self, run: ControllerRun) -> Result<()> {
        if !self.image.is_replicated() {
            let text = "the metadata log of a single node registers a controller";
            return Err(corrupt(text.to_owned()));
        }
        self.image.set_controller_run(run);
        Ok(())
    }

    fn change_partitions(&mut self, id: TopicId, changes: &[(u32, PartitionState)]) -> Result<()> {
        let mut topic = self.topic(id)?;
        for (partition, state) in changes {
            let wrong = |what: &str| corrupt(format!("the metadata log {what} {id}-{partition}"));
            let old = topic.partitions.get_mut(*partition as usize);
            let old = old.ok_or_else(|| wrong("changes the unknown partition"))?;
            if state.leader_epoch < old.leader_epoch || state.partition_epoch < old.partition_epoch
            {
                return Err(wrong("lowers the leader epoch of"));
            }
            let own = self.image.node_id();
            if old.replicas.contains(&own) && !state.replicas.contains(&own) {
                self.image.removals.note((id, Some(*partition)));
            }
            old.clone_from(state);
        }
        self.put(topic)
    }

    fn format(&mut self, level: u16) -> Result<()> {
        if level > CLUSTER_FORMAT_LEVEL {
            let message = format!(
                "the metadata has format level {level}, but this release supports only up to \
                 {CLUSTER_FORMAT_LEVEL}; run the newer release that wrote it"
            );
            return Err(Error::new(Kind::Invalid, message));
        }
        let before = self.image.format_level();
        if level < before {
            return Err(corrupt(format!(
                "the metadata log lowers the format level from {before} to {level}"
            )));
        }
        self.image.set_format_level(level);
        Ok(())
    }

    fn topic(&self, id: TopicId) -> Result<Topic> {
        let topic = self.image.topic_by_id(id);
        topic
            .map(|topic| (**topic).clone())
            .ok_or_else(|| corrupt(format!("the metadata log changes the unknown topic {id}")))
    }

    fn put(&mut self, topic: Topic) -> Result<()> {
        let count = topic.partitions.len();
        if count == 0 || count > limits::TOPIC_PARTITIONS_MAX {
            return Err(corrupt(format!(
                "topic {} has an invalid partition count of {count}",
                topic.name
            )));
        }
        self.image.put(topic);
        Ok(())
    }

    /// A topic's settings. Those without overrides share one set.
    fn config(&self, topic: &str, overrides: &Overrides) -> Result<Arc<TopicConfig>> {
        if overrides.is_empty() || self.settles_later {
            return Ok(self.broker().topic_defaults.clone());
        }
        TopicConfig::resolve_stored(self.broker(), overrides).map(Arc::new).or_else(|error| {
            self.refuse_conflict(&format!("invalid settings for topic {topic}: {error}"))?;
            let neutral = TopicConfig::resolve_stored(&BrokerConfig::default(), overrides);
            Ok(neutral.map_or_else(|_| self.broker().topic_defaults.clone(), Arc::new))
        })
    }
}

fn corrupt(message: String) -> Error {
    Error::new(Kind::Corrupt, message)
}
