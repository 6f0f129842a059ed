//! The metadata at one point of the log, and the state machine (`state`) that applies records.
//!
//! An image is immutable and shared. A reader keeps its image until it is given a newer one. A new
//! image per change is cheap, because images share their topics and most of their indexes.

pub(super) mod audit;
mod changes;
mod credentials;
pub(super) mod ignored_settings;
mod limit_use;
mod records;
mod removals;
mod replicated;
mod restrictions;
pub(super) mod schemas;
pub(super) mod state;
pub(super) mod tiers;

use std::{collections::BTreeMap, fmt, net::IpAddr, sync::Arc};

use super::records::{
    features::{Feature, Levels, SHARE_VERSION, STREAMS_VERSION},
    levels::{CLUSTER_FORMAT_LEVEL, MIRROR_LEVEL, SHARE_LEVEL},
    name,
    partition::PartitionState,
    record::Directory,
    registration::{ControllerRun, Registration},
};
use crate::{
    acl::{Access, Acls},
    config::{
        BrokerConfig, GroupSettings, GroupValues, MetricsSubscription, Overrides, ShareSettings,
        TopicConfig,
    },
    limits::PRODUCER_ID_RANGE,
    quota::{Entity, Quotas, Values},
    sorted::Sorted,
    types::{Mirror, MirrorState, NodeId, PartitionIndex, TopicId},
};

/// One topic.
#[derive(Clone, Debug, PartialEq)]
pub struct Topic {
    /// Its name.
    pub name: Arc<str>,
    /// Its id, of this topic alone even if the name is used again.
    pub id: TopicId,
    /// Its partitions by index.
    pub partitions: Vec<PartitionState>,
    /// Settings that were given, as text.
    pub overrides: Overrides,
    /// The settings that hold.
    pub config: Arc<TopicConfig>,
}

impl Topic {
    /// Partition `index`, if there is one.
    #[must_use]
    pub fn partition(&self, index: PartitionIndex) -> Option<&PartitionState> {
        self.partitions.get(usize::try_from(index.0).ok()?)
    }
}

/// The settings that were changed of each broker, and with `None` of all.
pub(super) type BrokerOverrides = BTreeMap<Option<NodeId>, Overrides>;

/// The cluster at one point of the metadata log.
#[derive(Clone)]
pub struct Image {
    version: u64,
    cluster_id: Arc<str>,
    node_id: NodeId,
    format_level: u16,
    protocol_level: u16,
    next_producer_id: i64,
    low_producer_ids_end: i64,
    directories: Arc<[Directory]>,
    brokers: Arc<BTreeMap<NodeId, Registration>>,
    quotas: Arc<Quotas>,
    acls: Arc<Acls>,
    credentials: Arc<credentials::Credentials>,
    features: Levels,
    partitions: usize,
    config: Arc<BrokerConfig>,
    broker_overrides: Arc<BrokerOverrides>,
    group_overrides: Sorted<Arc<str>, Arc<Overrides>>,
    by_name: Sorted<Arc<str>, Arc<Topic>>,
    by_id: Sorted<TopicId, Arc<Topic>>,
    folded: Sorted<String, Arc<str>>,
    mirrors: Sorted<TopicId, Arc<Mirror>>,
    subscriptions: Sorted<Arc<str>, Arc<MetricsSubscription>>,
    controller_runs: Sorted<NodeId, ControllerRun>,
    tiers: tiers::Tiers,
    removals: removals::Removals,
}

impl fmt::Debug for Image {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Image(version {}, {} topics)", self.version, self.by_name.len())
    }
}

impl Image {
    /// An image before the first record.
    pub(crate) fn empty() -> Self {
        Self {
            version: 0,
            cluster_id: Arc::from(""),
            node_id: NodeId(0),
            format_level: 0,
            protocol_level: 1,
            next_producer_id: 0,
            low_producer_ids_end: 0,
            directories: Arc::default(),
            brokers: Arc::default(),
            quotas: Arc::default(),
            acls: Arc::default(),
            credentials: Arc::default(),
            features: Levels::default(),
            partitions: 0,
            config: Arc::default(),
            broker_overrides: Arc::default(),
            group_overrides: Sorted::default(),
            by_name: Sorted::default(),
            by_id: Sorted::default(),
            folded: Sorted::default(),
            mirrors: Sorted::default(),
            subscriptions: Sorted::default(),
            controller_runs: Sorted::default(),
            tiers: tiers::Tiers::default(),
            removals: removals::Removals::default(),
        }
    }

    /// Records of the metadata log that are in the image: its offset there, never falling.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.version
    }

    /// The cluster's id: 22 characters of base64url, as Kafka makes them.
    #[must_use]
    pub fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    /// This node.
    #[must_use]
    pub fn node_id(&self) -> NodeId {
        self.node_id
    }

    /// What the records may contain; a newer level is refused by an older program.
    pub(crate) fn format_level(&self) -> u16 {
        self.format_level
    }

    /// Whether this is the metadata of a cluster rather than of a single node.
    #[must_use]
    pub fn is_replicated(&self) -> bool {
        self.format_level >= CLUSTER_FORMAT_LEVEL
    }

    /// The level of the peer protocol and the replicated records that the cluster uses.
    #[must_use]
    pub fn protocol_level(&self) -> u16 {
        self.protocol_level
    }

    /// Whether every node understands the peer messages of transactions, which came with level 2.
    #[must_use]
    pub fn supports_transactions(&self) -> bool {
        !self.is_replicated() || self.protocol_level >= 2
    }

    pub(super) fn raise_protocol_level(&mut self, level: u16) {
        self.protocol_level = self.protocol_level.max(level);
    }

    /// The registered brokers by ascending ID. A single node does not register.
    pub fn brokers(&self) -> impl Iterator<Item = &Registration> {
        self.brokers.values()
    }

    /// The registration of `node`.
    #[must_use]
    pub fn broker(&self, node: NodeId) -> Option<&Registration> {
        self.brokers.get(&node)
    }

    /// Whether `node` can be given replicas.
    #[must_use]
    pub fn has_broker(&self, node: NodeId) -> bool {
        if self.is_replicated() { self.brokers.contains_key(&node) } else { node == self.node_id }
    }

    /// The brokers that can lead, by ascending ID.
    #[must_use]
    pub fn unfenced_brokers(&self) -> Vec<NodeId> {
        if !self.is_replicated() {
            return vec![self.node_id];
        }
        self.brokers().filter(|broker| !broker.is_fenced).map(|broker| broker.node).collect()
    }

    /// Replaces the registration of `node`, or removes it.
    pub(super) fn set_broker(&mut self, node: NodeId, registration: Option<Registration>) {
        let brokers = Arc::make_mut(&mut self.brokers);
        brokers.remove(&node);
        brokers.extend(registration.map(|registration| (node, registration)));
    }

    /// The first producer id that has not been handed out.
    #[must_use]
    pub fn next_producer_id(&self) -> i64 {
        self.next_producer_id
    }

    /// The cluster has given out the IDs below this one before it had a range of its own. Another
    /// cluster may have given them out too.
    pub(crate) fn low_producer_ids_end(&self) -> i64 {
        self.low_producer_ids_end
    }

    /// Whether every node understands mirrored topics.
    #[must_use]
    pub fn supports_mirrors(&self) -> bool {
        !self.is_replicated() || self.protocol_level >= MIRROR_LEVEL
    }

    /// The mirror of a topic. `None` if the topic was never mirrored and is not fenced.
    pub(crate) fn mirror(&self, topic: TopicId) -> Option<&Mirror> {
        self.mirrors.get(&topic).map(|mirror| &**mirror).filter(|it| **it != Mirror::ORDINARY)
    }

    /// Whether a topic has ever been mirrored or fenced.
    pub(crate) fn has_mirror_record(&self, topic: TopicId) -> bool {
        self.mirrors.get(&topic).is_some()
    }

    /// Who may write to a topic. An ordinary topic is open.
    #[must_use]
    pub fn mirror_state(&self, topic: TopicId) -> MirrorState {
        self.mirror(topic).map_or(MirrorState::Open, |mirror| mirror.state)
    }

    /// All topics that have a mirror, by ID.
    pub fn mirrors(&self) -> impl Iterator<Item = (&Arc<Topic>, &Mirror)> {
        self.mirror_records().filter(|(_, mirror)| **mirror != Mirror::ORDINARY)
    }

    /// The same, and the ordinary topics whose fence was lifted.
    fn mirror_records(&self) -> impl Iterator<Item = (&Arc<Topic>, &Mirror)> {
        self.mirrors.iter().filter_map(|(id, mirror)| Some((self.by_id.get(id)?, &**mirror)))
    }

    pub(super) fn set_mirror(&mut self, topic: TopicId, mirror: Mirror) {
        assert!(self.by_id.get(&topic).is_some(), "a mirror belongs to a topic");
        self.mirrors.insert(topic, Arc::new(mirror));
    }

    /// The data directories that the node has had and has not given up.
    pub(crate) fn directories(&self) -> &[Directory] {
        &self.directories
    }

    /// The settings of this broker that hold: what its start was given, and over it what was
    /// changed since.
    #[must_use]
    pub fn config(&self) -> &Arc<BrokerConfig> {
        &self.config
    }

    /// The settings that were given to a consumer group.
    #[must_use]
    pub fn group_overrides(&self, group: &str) -> Option<&Arc<Overrides>> {
        self.group_overrides.get(group)
    }

    /// What holds for a consumer group: its own settings, else the broker's for all groups.
    pub(crate) fn group_settings(&self, group: &str) -> GroupSettings {
        let none = Overrides::new();
        let overrides = self.group_overrides(group).map_or(&none, |overrides| overrides);
        GroupSettings::resolve(&self.config, overrides)
    }

    /// The delivery settings of a share group. It parses them, so keep the result.
    #[must_use]
    pub fn share_settings(&self, group: &str) -> ShareSettings {
        ShareSettings::of(self.group_values(group))
    }

    pub(crate) fn group_values(&self, group: &str) -> GroupValues<'_> {
        static NONE: Overrides = Overrides::new();
        GroupValues::new(&self.config, self.group_overrides(group).map_or(&NONE, |it| it))
    }

    /// Whether every node has the features of [`Feature::FIXED`].
    #[must_use]
    pub fn has_fixed_features(&self) -> bool {
        !self.is_replicated() || self.protocol_level >= SHARE_LEVEL
    }

    /// The level of `share.version`, which is 0 until every node has share groups.
    #[must_use]
    pub fn share_version(&self) -> i16 {
        if self.has_fixed_features() { SHARE_VERSION.1 } else { 0 }
    }

    /// The level of `streams.version`, which is 0 until every node has streams groups.
    #[must_use]
    pub fn streams_version(&self) -> i16 {
        if self.has_fixed_features() { STREAMS_VERSION.1 } else { 0 }
    }

    /// The client quotas.
    #[must_use]
    pub fn quotas(&self) -> &Arc<Quotas> {
        &self.quotas
    }

    /// The ACLs.
    #[must_use]
    pub fn acls(&self) -> &Acls {
        &self.acls
    }

    pub(super) fn acls_mut(&mut self) -> &mut Acls {
        Arc::make_mut(&mut self.acls)
    }

    /// What `user` (without `User:`) may do from `address`: everything, without an authorizer.
    #[must_use]
    pub fn access<'a>(&'a self, user: &'a str, address: IpAddr) -> Access<'a> {
        Access::new(&self.acls, self.config.security.authorizer.as_ref(), user, address)
    }

    /// The level of a feature of the cluster.
    #[must_use]
    pub fn feature_level(&self, feature: Feature) -> i16 {
        self.features.of(feature)
    }

    /// The topic called `name`.
    #[must_use]
    pub fn topic(&self, name: &str) -> Option<&Arc<Topic>> {
        self.by_name.get(name)
    }

    /// The topic with `id`.
    #[must_use]
    pub fn topic_by_id(&self, id: TopicId) -> Option<&Arc<Topic>> {
        self.by_id.get(&id)
    }

    /// All topics by name, ascending.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.by_name.iter().map(|(_, topic)| topic)
    }

    /// Number of topics.
    #[must_use]
    pub fn topic_count(&self) -> usize {
        self.by_name.len()
    }

    /// Number of partitions of all topics.
    #[must_use]
    pub fn partition_count(&self) -> usize {
        self.partitions
    }

    /// A topic whose name is the same as `name` but for `.` and `_`.
    pub(super) fn colliding(&self, name: &str) -> Option<&Arc<str>> {
        self.folded.get(name::folded(name).as_str())
    }

    pub(super) fn set_version(&mut self, version: u64) {
        assert!(version >= self.version, "an image never goes back");
        self.version = version;
    }

    pub(super) fn set_identity(&mut self, cluster_id: &str, node_id: NodeId) {
        let same = self.cluster_id.is_empty() || &*self.cluster_id == cluster_id;
        assert!(same, "a cluster keeps its id");
        self.cluster_id = Arc::from(cluster_id);
        self.node_id = node_id;
    }

    /// The settings that were changed of brokers.
    pub(super) fn broker_overrides(&self) -> &Arc<BrokerOverrides> {
        &self.broker_overrides
    }

    /// The value that a setting was given at run time for `node`, or else for all brokers.
    pub(crate) fn dynamic_setting(&self, node: NodeId, name: &str) -> Option<&str> {
        let of = |node: Option<NodeId>| self.broker_overrides.get(&node)?.get(name);
        of(Some(node)).or_else(|| of(None)).map(String::as_str)
    }

    /// Sets what holds for this broker, and the changes that it comes from.
    pub(super) fn set_config(&mut self, config: Arc<BrokerConfig>, changed: Arc<BrokerOverrides>) {
        assert!(changed.values().all(|overrides| !overrides.is_empty()), "each has a setting");
        self.config = config;
        self.broker_overrides = changed;
    }

    /// All groups with settings of their own, by id.
    pub fn groups(&self) -> impl Iterator<Item = (&Arc<str>, &Arc<Overrides>)> {
        self.group_overrides.iter()
    }

    /// How many groups have settings of their own.
    pub(super) fn group_count(&self) -> usize {
        self.group_overrides.len()
    }

    /// Sets all settings of a group; without any it is forgotten.
    pub(super) fn set_group(&mut self, group: &str, overrides: Overrides) {
        match overrides.is_empty() {
            true => drop(self.group_overrides.remove(group)),
            false => self.group_overrides.insert(Arc::from(group), Arc::new(overrides)),
        }
    }

    pub(crate) fn controller_run(&self, node: NodeId) -> Option<ControllerRun> {
        self.controller_runs.get(&node).copied()
    }

    pub(super) fn controller_runs(&self) -> impl Iterator<Item = ControllerRun> {
        self.controller_runs.iter().map(|(_, run)| *run)
    }

    pub(super) fn set_controller_run(&mut self, run: ControllerRun) {
        self.controller_runs.insert(run.node, run);
    }

    /// All client metrics subscriptions, by name.
    pub fn metrics_subscriptions(&self) -> impl Iterator<Item = (&str, &MetricsSubscription)> {
        self.subscriptions.iter().map(|(name, subscription)| (&**name, &**subscription))
    }

    /// The client metrics subscription with this name.
    #[must_use]
    pub fn metrics_subscription(&self, name: &str) -> Option<&MetricsSubscription> {
        self.subscriptions.get(name).map(|subscription| &**subscription)
    }

    pub(super) fn set_subscription(&mut self, name: &str, subscription: MetricsSubscription) {
        match subscription.settings().is_empty() {
            true => drop(self.subscriptions.remove(name)),
            false => self.subscriptions.insert(Arc::from(name), Arc::new(subscription)),
        }
    }

    /// Puts a data directory in, in place of the one with its id if there is one.
    pub(super) fn put_directory(&mut self, directory: Directory) {
        let others = self.directories.iter().filter(|other| other.id != directory.id).cloned();
        self.directories = others.chain([directory.clone()]).collect();
    }

    /// Takes a data directory out; whether it was there.
    pub(super) fn remove_directory(&mut self, id: &str) -> bool {
        let before = self.directories.len();
        self.directories =
            self.directories.iter().filter(|other| other.id != id).cloned().collect();
        self.directories.len() < before
    }

    /// Gives an entity these client quotas in place of those it had.
    pub(super) fn set_quotas(&mut self, entity: &Entity, values: Values) {
        Arc::make_mut(&mut self.quotas).set(entity, values);
    }

    pub(super) fn set_feature_level(&mut self, feature: Feature, level: i16) {
        self.features.set(feature, level);
    }

    pub(super) fn set_format_level(&mut self, level: u16) {
        assert!(level >= self.format_level, "the format never goes back");
        self.format_level = level;
    }

    pub(super) fn set_next_producer_id(&mut self, next: i64) {
        assert!(next >= self.next_producer_id, "a producer id is never handed out twice");
        self.next_producer_id = next;
        if next < PRODUCER_ID_RANGE {
            self.low_producer_ids_end = next;
        }
    }

    /// Puts a topic in, in place of the one with its id if there is one.
    pub(super) fn put(&mut self, topic: Topic) {
        assert!(!topic.name.is_empty(), "a topic has a name");
        if let Some(old) = self.by_id.get(&topic.id) {
            assert!(topic.partitions.len() >= old.partitions.len(), "partitions are never taken");
            assert_eq!(old.name, topic.name, "a topic keeps its name");
            self.partitions -= old.partitions.len();
        }
        self.partitions += topic.partitions.len();
        let topic = Arc::new(topic);
        self.folded.insert(name::folded(&topic.name), topic.name.clone());
        self.by_id.insert(topic.id, topic.clone());
        self.by_name.insert(topic.name.clone(), topic);
        assert_eq!(self.by_id.len(), self.by_name.len(), "both indexes hold the same topics");
    }

    /// Takes a topic out; whether it was there.
    pub(super) fn remove(&mut self, id: TopicId) -> bool {
        let Some(topic) = self.by_id.get(&id).cloned() else { return false };
        assert!(self.partitions >= topic.partitions.len(), "the count holds every partition");
        self.partitions -= topic.partitions.len();
        self.folded.remove(name::folded(&topic.name).as_str());
        self.by_id.remove(&id);
        self.mirrors.remove(&id);
        self.tiers.delete_of(id);
        self.by_name.remove(&*topic.name);
        assert_eq!(self.by_id.len(), self.by_name.len(), "both indexes hold the same topics");
        true
    }
}
