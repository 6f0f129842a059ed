//! Plans the changes of tiers, and checks the settings that concern them.
//!
//! Two brokers may ask for the same change, so a change that does not apply does nothing.

use super::{
    command::Refusal,
    plan::{NewId, invalid},
    restore::RestoreStep,
};
use crate::{
    config::{Overrides, TIER_RESTORE, TierAction, TierRequest, TierSettings, TopicConfig},
    meta::{
        image::{
            Image, Topic,
            audit::{AUDIT_TOPIC, suits_audit_log},
            schemas::SCHEMAS_TOPIC,
            state::State,
        },
        records::{levels::TIER_LEVEL, name::CLUSTER_METADATA, record::Record},
    },
    types::{Tier, TierId, TierState, TopicId},
};

/// A change that the broker which looks after the bucket asks for.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum TierChange {
    /// Gives a topic a tier, or the cluster its root tier for [`TopicId::NONE`].
    Begin { topic: TopicId, is_backup: bool },
    /// The partitions below this index have their manifests, or the root has this generation.
    Ready(TierId, u32),
    /// The deletion of a tier has reached this state.
    Advance(TierId, TierState),
    /// A step of the restore that this value of the setting asks for.
    Restore(String, Box<RestoreStep>),
}

/// Changes of tiers, which only the engine can ask for.
#[derive(Clone, Debug, PartialEq)]
pub struct TierChanges(pub(in crate::meta) Vec<TierChange>);

impl State {
    /// The records of `changes`, each planned on the result of the earlier ones.
    pub(super) fn plan_tiers(
        &self,
        changes: &[TierChange],
        new_id: &mut NewId<'_>,
    ) -> Result<Vec<Record>, Refusal> {
        self.check_level(TIER_LEVEL).map_err(|_| unsupported())?;
        let (mut after, mut all) = (self.clone(), Vec::new());
        for change in changes {
            let mut records = after.plan_tier(change, TierId(new_id(&after)?.0))?;
            // The metadata stays readable for older releases until its first tier.
            if !records.is_empty() && after.image().protocol_level() < TIER_LEVEL {
                records.insert(0, Record::ProtocolLevel(TIER_LEVEL));
            }
            for record in &records {
                after.apply(record).map_err(|error| Refusal::InvalidRequest(error.to_string()))?;
            }
            all.extend(records);
        }
        assert!(all.is_empty() || after.image().protocol_level() >= TIER_LEVEL, "it was raised");
        Ok(all)
    }

    fn plan_tier(&self, change: &TierChange, new_id: TierId) -> Result<Vec<Record>, Refusal> {
        let image = self.image();
        let known = |id| image.tier_by_id(id).map(|tier| Tier::clone(tier));
        let tier = match *change {
            TierChange::Restore(ref request, ref step) => return self.plan_restore(request, step),
            TierChange::Begin { topic, .. } if image.tier_of(topic).is_some() => None,
            TierChange::Begin { topic: TopicId::NONE, .. } => {
                Some(Tier::new(new_id, TopicId::NONE, CLUSTER_METADATA.into(), true))
            }
            TierChange::Begin { topic, is_backup } => {
                let topic = image.topic_by_id(topic);
                let topic = topic.filter(|it| it.is_to_be_tiered() == Some(is_backup));
                topic.map(|it| Tier::new(new_id, it.id, it.name.clone(), is_backup))
            }
            TierChange::Ready(id, ready) => {
                assert!(ready > 0, "a topic has a partition, and generations count from 1");
                let tier = known(id).filter(|it| it.state == TierState::Live && it.ready < ready);
                tier.map(|tier| Tier { ready, ..tier })
            }
            TierChange::Advance(id, state) => {
                assert_ne!(state, TierState::Live, "a deleted tier never comes back");
                let tier = known(id).filter(|it| it.state != TierState::Live);
                tier.map(|tier| Tier { state, ..tier })
            }
        };
        Ok(Vec::from_iter(tier.map(Record::TierChanged)))
    }

    /// Checks the settings of the topic `name`, which is `before` unless it is new.
    pub(super) fn check_tiering(
        &self,
        name: &str,
        before: Option<&Topic>,
        overrides: &Overrides,
    ) -> Result<(), Refusal> {
        if TierSettings::is_enabled(overrides) {
            check_level(self.image())?;
            if name == "__transaction_state" {
                let message = "Remote log storage is unsupported for __transaction_state.";
                return Err(Refusal::InvalidConfig(message.to_owned()));
            }
        }
        let Some(before) = before else { return self.check_not_restoring() };
        TierSettings::check_change(&before.overrides, overrides).map_err(invalid)?;
        let config = TopicConfig::resolve(self.broker(), overrides).map_err(invalid)?;
        if TierSettings::is_enabled(overrides) && changes_mode(self.image(), before, &config) {
            return Err(Refusal::InvalidConfig(mode_refusal(name)));
        }
        Ok(())
    }

    fn check_not_restoring(&self) -> Result<(), Refusal> {
        let message = "The cluster is being restored from its bucket. Try again later.";
        self.image().restore_request().map_or(Ok(()), |_| Err(Refusal::Busy(message.to_owned())))
    }

    /// Checks a change of broker settings that leads to the image `after`.
    pub(super) fn check_tier_settings(&self, after: &Image) -> Result<(), Refusal> {
        let before = self.image();
        for topic in before.tiers().filter_map(|tier| before.topic_by_id(tier.topic_id)) {
            let config = after.topic_by_id(topic.id).map(|it| &it.config);
            if config.is_some_and(|config| changes_mode(before, topic, config)) {
                return Err(Refusal::InvalidRequest(mode_refusal(&topic.name)));
            }
        }
        let value = after.restore_request().filter(|_| before.restore_request().is_none());
        let Some(value) = value else { return Ok(()) };
        check_level(before)?;
        let request = TierRequest::parse(value);
        let takes_folders =
            |it: &TierRequest| !it.is_read_only && it.action != TierAction::StartOver;
        if before.is_restore_drill() && request.as_ref().is_some_and(takes_folders) {
            let message = "This cluster was filled by a read-only restore, and cannot own that \
                           bucket. Restore into an empty cluster instead.";
            return Err(Refusal::InvalidRequest(message.to_owned()));
        }
        if request.is_some_and(|it| it.action != TierAction::Restore) {
            return Ok(());
        }
        before.topics().find(|topic| !topic.is_automatic()).map_or(Ok(()), |topic| {
            Err(Refusal::InvalidRequest(format!(
                "{TIER_RESTORE} needs an empty cluster, but this one has the topic {}.",
                topic.name
            )))
        })
    }
}

impl Topic {
    /// Whether an empty cluster may have it: a client has looked for a coordinator, or a node has
    /// turned auditing on.
    pub(crate) fn is_automatic(&self) -> bool {
        matches!(&*self.name, "__consumer_offsets" | "__transaction_state")
            || &*self.name == AUDIT_TOPIC && suits_audit_log(self.partitions.len(), &self.overrides)
    }

    /// `Some` if it is to have a tier, with whether that is a backup.
    pub(crate) fn is_to_be_tiered(&self) -> Option<bool> {
        let holds_offsets = &*self.name == "__consumer_offsets";
        let holds_schemas = &*self.name == SCHEMAS_TOPIC && self.config.cleanup_policy.compact;
        (holds_offsets || holds_schemas || TierSettings::is_enabled(&self.overrides))
            .then_some(holds_offsets || self.config.cleanup_policy.compact)
    }
}

fn check_level(image: &Image) -> Result<(), Refusal> {
    image.supports_tiers().then_some(()).ok_or_else(unsupported)
}

fn unsupported() -> Refusal {
    let message = "Tiered storage can be used once every node of the cluster runs a release that \
                   supports it.";
    Refusal::InvalidConfig(message.to_owned())
}

/// Whether `after` turns on compaction for a topic whose old records are only in the bucket, or
/// turns it off for one that the bucket backs up.
fn changes_mode(image: &Image, topic: &Topic, after: &TopicConfig) -> bool {
    let compact = after.cleanup_policy.compact;
    compact != topic.config.cleanup_policy.compact
        && image.tier_of(topic.id).is_some_and(|tier| tier.is_backup != compact)
}

fn mode_refusal(topic: &str) -> String {
    format!("Compaction cannot be turned on or off for {topic} while it uses remote log storage.")
}
