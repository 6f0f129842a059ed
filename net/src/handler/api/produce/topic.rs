//! Looks up a topic of a Produce request, and decides whether the client may write to it.

use std::sync::Arc;

use millrace_engine::{meta::Topic, types::TopicId};

use crate::{
    handler::shared::{Broker, Guard, Operation::Write, Peer, ResourceType},
    wire::{ApiKey, ErrorCode, Topic as WireTopic},
};

/// The topic as the request named it, independent of the request's frame.
pub(super) enum StartedName {
    Known(Arc<Topic>),
    Unknown(String, TopicId),
}

pub(super) struct StartedTopic {
    pub(super) name: StartedName,
    pub(super) partitions: usize,
    /// The error of all its partitions, if the ACLs deny the write.
    pub(super) denial: Option<ErrorCode>,
}

impl StartedTopic {
    /// Memory that it takes, in bytes.
    pub(super) fn held_bytes(&self) -> usize {
        let name = match &self.name {
            StartedName::Known(_) => 0,
            StartedName::Unknown(name, _) => name.len(),
        };
        size_of::<Self>() + name
    }
}

/// A denied topic is kept as an unknown one, so the response tells nothing about it.
pub(super) fn find_topic(
    broker: &Broker,
    peer: &Peer,
    transactional_id: Option<&str>,
    topic: &WireTopic<'_>,
) -> StartedTopic {
    let image = broker.image();
    let is_named = topic.topic_id == TopicId::NONE;
    let known = if is_named { image.topic(&topic.name) } else { image.topic_by_id(topic.topic_id) };
    let guard = Guard::new(&image, peer, ApiKey::Produce);
    let denial = guard.is_restricted().then(|| {
        let name = if is_named { Some(&*topic.name) } else { known.map(|known| &*known.name) };
        let id = transactional_id.map(|id| ResourceType::TransactionalId.named(id));
        let mut resources = id.into_iter().chain(name.map(|it| ResourceType::Topic.named(it)));
        resources.find_map(|resource| guard.require(Write, resource).err())
    });
    let denial = denial.flatten();
    let name = match known.filter(|_| denial.is_none()) {
        Some(known) => StartedName::Known(known.clone()),
        None => StartedName::Unknown(topic.name.to_string(), topic.topic_id),
    };
    StartedTopic { name, partitions: topic.partitions, denial }
}
