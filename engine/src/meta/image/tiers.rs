//! The tiers of an image, and what a backup of the image holds.

use std::sync::Arc;

use super::{Image, Topic};
use crate::{
    config::{NodeStates, Overrides, TIER_RESTORE, TierRequest, TierSettings, TopicConfig},
    meta::records::{
        backup::BackupRecords,
        levels::{TIER_LEVEL, TIER_PAGE_LEVEL},
        record::Record,
    },
    sorted::Sorted,
    types::{LeaderEpoch, Tier, TierId, TierState, TopicId, TopicPartition},
};

#[derive(Clone, Default)]
pub(super) struct Tiers {
    all: Sorted<TierId, Arc<Tier>>,
    live: Sorted<TopicId, Arc<Tier>>,
}

impl Tiers {
    /// Stores a tier in place of the one with its ID.
    pub(super) fn put(&mut self, tier: Tier) {
        if self.live.get(&tier.topic_id).is_some_and(|it| it.id == tier.id) {
            self.live.remove(&tier.topic_id);
        }
        let tier = Arc::new(tier);
        match tier.state {
            TierState::Gone => {
                self.all.remove(&tier.id);
                return;
            }
            TierState::Live => self.live.insert(tier.topic_id, tier.clone()),
            TierState::Deleted | TierState::Emptied(_) => {}
        }
        self.all.insert(tier.id, tier);
        assert!(self.live.len() <= self.all.len(), "a live tier is in both indexes");
    }

    /// Marks the tier of a topic for deletion, if it has one.
    pub(super) fn delete_of(&mut self, topic: TopicId) {
        if let Some(tier) = self.live.get(&topic) {
            let (state, restored_ends) = (TierState::Deleted, Vec::new());
            self.put(Tier { state, restored_ends, ..(**tier).clone() });
        }
    }
}

impl Image {
    /// Whether every node understands tiers.
    pub(crate) fn supports_tiers(&self) -> bool {
        !self.is_replicated() || self.protocol_level >= TIER_LEVEL
    }

    /// Whether no node can go back to a release that cannot read the pages of a manifest.
    pub(crate) fn supports_tier_pages(&self) -> bool {
        self.protocol_level >= TIER_PAGE_LEVEL
    }

    /// The generation of the metadata backup, which rises before each change of that backup.
    pub(crate) fn tier_generation(&self) -> u32 {
        self.root_tier().map_or(0, |root| root.ready)
    }

    /// Whether a read-only restore has filled this cluster. Any other restore writes a backup of
    /// its own first, and a task that gives the cluster a new root writes one before it ends.
    pub(crate) fn is_restore_drill(&self) -> bool {
        let is_restored = || self.tiers().any(|tier| tier.first_epoch > LeaderEpoch(0));
        let request = self.restore_request().and_then(TierRequest::parse);
        self.tier_generation() == 0 && request.map_or_else(is_restored, |it| it.is_read_only)
    }

    /// All tiers, also those that wait for deletion.
    pub(crate) fn tiers(&self) -> impl Iterator<Item = &Arc<Tier>> {
        self.tiers.all.iter().map(|(_, tier)| tier)
    }

    pub(crate) fn tier_by_id(&self, id: TierId) -> Option<&Arc<Tier>> {
        self.tiers.all.get(&id)
    }

    /// The live tier of a topic.
    pub(crate) fn tier_of(&self, topic: TopicId) -> Option<&Arc<Tier>> {
        self.tiers.live.get(&topic)
    }

    /// The topics whose live tier may differ from that in `other`.
    pub(crate) fn tiers_changed_from<'a>(
        &'a self,
        other: &'a Self,
    ) -> impl Iterator<Item = &'a Arc<Topic>> {
        let (own, other) = (&self.tiers.live, &other.tiers.live);
        let unshared = own.iter_unshared(other).chain(other.iter_unshared(own));
        unshared.filter_map(|(topic, _)| self.topic_by_id(*topic))
    }

    pub(crate) fn root_tier(&self) -> Option<&Arc<Tier>> {
        self.tier_of(TopicId::NONE)
    }

    /// The tier of a partition that has a manifest. Until then, the bucket has none of its records.
    pub(crate) fn ready_tier(&self, id: TopicPartition) -> Option<&Arc<Tier>> {
        self.tier_of(id.topic).filter(|tier| tier.is_ready(id.partition))
    }

    /// Whether a topic has `remote.storage.enable=true`, or is backed up without it.
    #[must_use]
    pub fn is_tiered(&self, topic: &Topic) -> bool {
        self.tier_of(topic.id).is_some() || TierSettings::is_enabled(&topic.overrides)
    }

    /// The value of the setting that starts a restore, while one is in progress.
    pub(crate) fn restore_request(&self) -> Option<&str> {
        let value = self.broker_overrides.get(&None)?.get(TIER_RESTORE);
        value.map(String::as_str).filter(|it| !it.is_empty())
    }

    /// The encoded records that a restore needs. They say nothing about this cluster's nodes.
    pub(crate) fn encode_backup(&self) -> Vec<u8> {
        let mut records = self.records();
        records.retain_mut(|record| match record {
            Record::BrokerConfigChanged { node, overrides } => {
                overrides.retain(|name, _| !NodeStates::is_setting(name));
                node.is_none() && !overrides.is_empty()
            }
            Record::TopicCreated { .. }
            | Record::TierChanged(_)
            | Record::ProducerIdsReserved(_)
            | Record::SubscriptionChanged { .. }
            | Record::GroupConfigChanged { .. }
            | Record::QuotasChanged { .. }
            | Record::FeatureLevelChanged { .. }
            | Record::AclCreated(_)
            | Record::CredentialChanged(_) => true,
            _ => false,
        });
        let tiered = self.topics().filter(|topic| self.tier_of(topic.id).is_some());
        let settings = tiered.map(|topic| (topic.id, deletion_settings(&topic.config)));
        BackupRecords { records, deletion_settings: settings.collect() }.encode()
    }
}

/// The effective settings that decide which records are deleted. A backup has them because
/// they may come from a settings file that is lost with the cluster.
pub(in crate::meta) fn deletion_settings(config: &TopicConfig) -> Overrides {
    let limit = |limit: Option<u64>| limit.map_or("-1".to_owned(), |it| it.to_string());
    let policy = config.cleanup_policy;
    let words = [policy.compact.then_some("compact"), policy.delete.then_some("delete")];
    let settings = [
        ("cleanup.policy", words.into_iter().flatten().collect::<Vec<_>>().join(",")),
        ("retention.bytes", limit(config.retention_bytes)),
        ("retention.ms", limit(config.retention_ms)),
    ];
    settings.map(|(name, value)| (name.to_owned(), value)).into()
}
