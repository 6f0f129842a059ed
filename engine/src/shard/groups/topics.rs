//! The metadata image as coordinators of groups see it.

use std::sync::Arc;

use crate::{
    acl::{Identity, Operation, ResourceType},
    config::GroupSettings,
    group::{KnownTopic, Topics},
    meta::{Image, Topic},
    types::TopicId,
};

fn known(topic: &Topic) -> KnownTopic {
    KnownTopic {
        name: topic.name.clone(),
        id: topic.id,
        partitions: i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX),
    }
}

impl Topics for Image {
    fn version(&self) -> u64 {
        Image::version(self)
    }

    fn by_name(&self, name: &str) -> Option<KnownTopic> {
        self.topic(name).map(|topic| known(topic))
    }

    fn by_id(&self, id: TopicId) -> Option<KnownTopic> {
        self.topic_by_id(id).map(|topic| known(topic))
    }

    fn names(&self) -> Vec<Arc<str>> {
        self.topics().map(|topic| topic.name.clone()).collect()
    }

    fn is_visible(&self, name: &str, to: &Identity) -> bool {
        self.access(&to.user, to.address)
            .forwarded_for(to.origin)
            .allows(Operation::Describe, ResourceType::Topic.named(name))
    }

    fn setting(&self, group: &str, name: &str) -> Option<i32> {
        Some(self.group_values(group).number(name))
    }

    fn least_interval_ms(&self, group: &str, name: &str) -> Option<i32> {
        self.group_values(group).least_interval_ms(name)
    }

    fn times_of(&self, group: &str) -> Option<GroupSettings> {
        self.group_overrides(group)?;
        Some(self.group_settings(group))
    }
}
