//! The records that a snapshot of an image consists of.

use super::Image;
use crate::{
    acl::Filter,
    meta::records::{features::Feature, record::Record, scram::CredentialChange},
    types::Tier,
};

impl Image {
    /// Records that make this image out of nothing.
    pub(super) fn records(&self) -> Vec<Record> {
        let mut records = vec![
            Record::FormatLevel(self.format_level()),
            Record::Identity { cluster_id: self.cluster_id().to_owned(), node_id: self.node_id() },
            Record::ProducerIdsReserved(self.next_producer_id()),
        ];
        if (1..self.next_producer_id()).contains(&self.low_producer_ids_end()) {
            records.insert(2, Record::ProducerIdsReserved(self.low_producer_ids_end()));
        }
        if self.protocol_level() > 1 {
            records.insert(1, Record::ProtocolLevel(self.protocol_level()));
        }
        records.extend(self.acls().matching(&Filter::default()).map(Record::AclCreated));
        records.extend(self.stored_credentials().map(|(user, mechanism, credential)| {
            let (user, credential) = (user.to_owned(), Some(credential.clone()));
            Record::CredentialChanged(CredentialChange { user, mechanism, credential })
        }));
        records.extend(self.directories().iter().cloned().map(Record::DirectoryAdded));
        // Before the topics, whose settings may hold only on them.
        let brokers = self.broker_overrides().iter();
        records.extend(brokers.map(|(node, overrides)| Record::BrokerConfigChanged {
            node: *node,
            overrides: overrides.clone(),
        }));
        records.extend(self.groups().map(|(group, overrides)| Record::GroupConfigChanged {
            group: group.to_string(),
            overrides: (**overrides).clone(),
        }));
        records.extend(self.quotas().iter().map(|(entity, values)| Record::QuotasChanged {
            entity: entity.clone(),
            values: *values,
        }));
        let levels = Feature::ALL.map(|feature| (feature, self.feature_level(feature)));
        let changed = levels.into_iter().filter(|(feature, level)| *level != feature.first_level());
        records
            .extend(changed.map(|(feature, level)| Record::FeatureLevelChanged { feature, level }));
        records.extend(self.topics().map(|topic| Record::TopicCreated {
            name: topic.name.to_string(),
            id: topic.id,
            partitions: topic.partitions.clone(),
            overrides: topic.overrides.clone(),
        }));
        records.extend(self.subscription_mirror_and_tier_records());
        records
    }

    fn subscription_mirror_and_tier_records(&self) -> Vec<Record> {
        let mut records = Vec::new();
        records.extend(self.metrics_subscriptions().map(|(name, it)| {
            Record::SubscriptionChanged { name: name.to_owned(), settings: it.settings().clone() }
        }));
        records.extend(
            self.mirror_records().map(|(topic, mirror)| Record::MirrorChanged {
                id: topic.id,
                mirror: mirror.clone(),
            }),
        );
        records.extend(self.tiers().map(|tier| Record::TierChanged(Tier::clone(tier))));
        records
    }
}
