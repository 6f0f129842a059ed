//! Plans the steps that fill an empty cluster from a metadata backup.
//!
//! Repeating a step does nothing, so another broker can continue a restore.

use super::{command::Refusal, plan::invalid};
use crate::{
    config::{NodeStates, Overrides, TIER_RESTORE, TopicConfig},
    limits::RESTORE_PRODUCER_ID_JUMP,
    meta::{
        image::{state::State, tiers::deletion_settings},
        records::{backup::BackupRecords, record::Record},
    },
    types::{LeaderEpoch, Tier, TierId, TierState, TopicId},
};

/// A topic as the backup has it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct SavedTopic {
    pub(crate) name: String,
    pub(crate) id: TopicId,
    pub(crate) partitions: usize,
    pub(crate) replication_factor: usize,
    /// The highest leader epoch of its partitions.
    pub(crate) leader_epoch: LeaderEpoch,
    pub(crate) overrides: Overrides,
    /// Its effective retention and cleanup policy in the old cluster, if it has a tier.
    pub(crate) deletion_settings: Overrides,
    pub(crate) tier: Option<Tier>,
}

/// The contents of a metadata backup.
#[derive(Clone, Debug, Default)]
pub(crate) struct Saved {
    pub(crate) topics: Vec<SavedTopic>,
    /// The tiers that waited for deletion.
    pub(crate) deleted: Vec<Tier>,
    /// The generation of the root tier.
    pub(crate) generation: u32,
    /// ACLs, credentials, quotas, settings, features and producer IDs.
    pub(crate) others: Vec<Record>,
}

impl Saved {
    /// Reads what `Image::encode_backup` wrote. `None` if it is malformed.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let BackupRecords { records, mut deletion_settings } = BackupRecords::decode(bytes)?;
        let (mut saved, mut live) = (Self::default(), std::collections::BTreeMap::new());
        for record in records {
            match record {
                Record::TopicCreated { name, id, partitions, overrides } => {
                    let factor = partitions.first().map(|it| it.replicas.len().max(1))?;
                    saved.topics.push(SavedTopic {
                        name,
                        id,
                        partitions: partitions.len(),
                        replication_factor: factor,
                        leader_epoch: partitions.iter().map(|it| it.leader_epoch).max()?,
                        overrides,
                        deletion_settings: deletion_settings.remove(&id).unwrap_or_default(),
                        tier: None,
                    });
                }
                Record::TierChanged(tier) if tier.state == TierState::Live => {
                    live.insert(tier.topic_id, tier);
                }
                Record::TierChanged(tier) => saved.deleted.push(tier),
                Record::ConfigChanged { .. } | Record::MirrorChanged { .. } => return None,
                other => saved.others.push(other),
            }
        }
        saved.topics.iter_mut().for_each(|topic| topic.tier = live.remove(&topic.id));
        saved.generation = live.get(&TopicId::NONE).map_or(0, |root| root.ready);
        Some(saved)
    }
}

/// One step of a restore, or of another task of `millrace tier`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum RestoreStep {
    /// One of [`Saved::others`].
    Record(Record),
    /// Creates a topic whose partitions start in its `leader_epoch`, with its tier.
    Topic(SavedTopic),
    /// Takes over the deletion of a folder.
    Deleted(Tier),
    /// Removes an internal topic that a client has created in the empty cluster.
    Remove(TopicId),
    /// Forgets a tier, and leaves its objects in the bucket.
    Forget(TierId),
    /// Ends the task.
    Finish,
}

impl State {
    pub(super) fn plan_restore(
        &self,
        request: &str,
        step: &RestoreStep,
    ) -> Result<Vec<Record>, Refusal> {
        if self.image().restore_request() != Some(request) {
            return Err(Refusal::InvalidRequest("The restore has ended or changed.".to_owned()));
        }
        let deleted = |tier: &Tier| {
            let record = Record::TierChanged(Tier { state: TierState::Deleted, ..tier.clone() });
            self.image().tier_by_id(tier.id).is_none().then_some(record)
        };
        Ok(match step {
            RestoreStep::Record(record) => Vec::from_iter(self.plan_restored_record(record)),
            RestoreStep::Topic(topic) => self.plan_restored_topic(topic)?,
            RestoreStep::Deleted(tier) => Vec::from_iter(deleted(tier)),
            RestoreStep::Remove(id) => {
                let topic = self.image().topic_by_id(*id);
                assert!(topic.is_none_or(|it| it.is_automatic()), "no user's topic is removed");
                Vec::from_iter(topic.map(|_| Record::TopicRemoved(*id)))
            }
            RestoreStep::Forget(id) => {
                let gone = |tier| Tier { state: TierState::Gone, ..Tier::clone(tier) };
                let known = self.image().tier_by_id(*id).map(|tier| gone(&**tier));
                Vec::from_iter(known.map(Record::TierChanged))
            }
            RestoreStep::Finish => {
                let mut overrides = self.cluster_settings();
                assert!(overrides.remove(TIER_RESTORE).is_some(), "a restore is in progress");
                vec![Record::BrokerConfigChanged { node: None, overrides }]
            }
        })
    }

    fn cluster_settings(&self) -> Overrides {
        self.image().broker_overrides().get(&None).cloned().unwrap_or_default()
    }

    /// What the new cluster has been given already stays, so that its operator can still log in.
    fn plan_restored_record(&self, record: &Record) -> Option<Record> {
        let image = self.image();
        match record {
            Record::ProducerIdsReserved(saved) => {
                let next = saved.saturating_add(RESTORE_PRODUCER_ID_JUMP);
                (*saved > 0 && next > image.next_producer_id())
                    .then_some(Record::ProducerIdsReserved(next))
            }
            Record::BrokerConfigChanged { node: None, overrides } => {
                let mut overrides = overrides.clone();
                overrides.retain(|name, _| !NodeStates::is_setting(name));
                overrides.extend(self.cluster_settings());
                Some(Record::BrokerConfigChanged { node: None, overrides })
            }
            Record::AclCreated(acl) => (!image.acls().contains(acl)).then(|| record.clone()),
            Record::CredentialChanged(change) => {
                let is_new = image.stored_credential(&change.user, change.mechanism).is_none();
                is_new.then(|| record.clone())
            }
            Record::GroupConfigChanged { .. }
            | Record::SubscriptionChanged { .. }
            | Record::QuotasChanged { .. }
            | Record::FeatureLevelChanged { .. } => Some(record.clone()),
            _ => None,
        }
    }

    /// Keeps this cluster's defaults from deleting what the old cluster has kept.
    fn restored_overrides(&self, topic: &SavedTopic) -> Result<Overrides, Refusal> {
        let mut overrides = topic.overrides.clone();
        let config = TopicConfig::resolve(self.broker(), &overrides).map_err(invalid)?;
        for (name, value) in deletion_settings(&config) {
            let saved = topic.deletion_settings.get(&name).filter(|it| **it != value);
            overrides.extend(saved.map(|saved| (name, saved.clone())));
        }
        Ok(overrides)
    }

    fn plan_restored_topic(&self, topic: &SavedTopic) -> Result<Vec<Record>, Refusal> {
        let image = self.image();
        if image.topic_by_id(topic.id).is_some() {
            return Ok(Vec::new());
        }
        if image.partition_count() + topic.partitions > self.broker().metadata_limits().partitions {
            return Err(Refusal::TooMany("The backup exceeds millrace.max.partitions.".to_owned()));
        }
        let factor = topic.replication_factor.min(image.established_broker_count()).max(1);
        let factor = i16::try_from(factor).unwrap_or(i16::MAX);
        let mut partitions = self.place(topic.id, topic.partitions, factor)?;
        assert!(topic.leader_epoch.0 > 0, "a restored topic starts above its saved epochs");
        partitions.iter_mut().for_each(|state| state.leader_epoch = topic.leader_epoch);
        let (name, overrides) = (topic.name.clone(), self.restored_overrides(topic)?);
        let created = Record::TopicCreated { name, id: topic.id, partitions, overrides };
        Ok([created].into_iter().chain(topic.tier.clone().map(Record::TierChanged)).collect())
    }
}
