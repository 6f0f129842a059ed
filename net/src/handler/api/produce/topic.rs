//! Looks up a topic of a Produce request, and decides whether the client may write to it.

use std::rc::Rc;

use millrace_engine::types::{MirrorState, PartitionIndex, TopicId, TopicPartition};

use crate::{
    handler::shared::{
        Broker, Guard, Operation::Write, Peer, ResourceType, local_topics::LocalTopic,
    },
    wire::{ApiKey, ErrorCode, Topic as WireTopic, produce::PartitionProduceResponse},
};

/// The topic as the request named it, independent of the request's frame.
pub(super) enum StartedName {
    Known(Rc<LocalTopic>),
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
        Some(known) => StartedName::Known(broker.topics.hold(&image, known)),
        None => StartedName::Unknown(topic.name.to_string(), topic.topic_id),
    };
    StartedTopic { name, partitions: topic.partitions, denial }
}

/// Adds the real reason to the retriable error of a topic that is mirrored or fenced.
pub(super) fn explain_mirrors(
    broker: &Broker,
    topics: &[StartedTopic],
    answers: &mut [PartitionProduceResponse<'_>],
) {
    let names = topics.iter().flat_map(|it| std::iter::repeat_n(&it.name, it.partitions));
    for (name, answer) in names.zip(answers) {
        let (StartedName::Known(topic), ErrorCode::NotEnoughReplicas) = (name, answer.error_code)
        else {
            continue;
        };
        let message = match broker.image().mirror_state(topic.id) {
            MirrorState::Open => continue,
            MirrorState::Fenced => "The topic is fenced, because it moves to another cluster.",
            _ => "The topic is a mirror, and is read-only until `millrace mirror cut-over`.",
        };
        answer.error_message = Some(message.into());
    }
}

/// Gives a batch that is out of order behind a refused one the error of that one.
pub(super) fn hide_gaps(
    peer: &Peer,
    topics: &[StartedTopic],
    answers: &mut [PartitionProduceResponse<'_>],
) {
    let names = topics.iter().flat_map(|it| std::iter::repeat_n(&it.name, it.partitions));
    for (name, answer) in names.zip(answers) {
        let StartedName::Known(topic) = name else { continue };
        let id = TopicPartition { topic: topic.id, partition: PartitionIndex(answer.index) };
        answer.error_code = peer.retried_batches.error_for(id, answer.error_code);
    }
}
