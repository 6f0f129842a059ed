//! Tells a partition about the idempotent batches that this handler has refused, so that no later
//! batch of their producer overtakes them.

use millrace_engine::{
    batch::Header,
    io::Clock,
    types::{PartitionIndex, TopicId, TopicPartition},
};

use super::{Started, TOPIC_IDS_SINCE, topic::StartedName};
use crate::{
    handler::shared::{Broker, Peer},
    wire::produce::PartitionProduceData,
};

/// A batch of an idempotent producer, for the topic that its request has named last.
struct Sent<'a> {
    header: Header,
    /// The topic's name or ID and the partition's index, as in the request.
    named: (&'a str, TopicId, i32),
    /// `None` if the partition is unknown or denied.
    partition: Option<TopicPartition>,
}

impl<'a> Sent<'a> {
    fn of(started: &'a Started, data: &PartitionProduceData) -> Option<Self> {
        let header = Header::from_chain(&data.records, 0).filter(Header::is_idempotent)?;
        let partition = PartitionIndex(data.index);
        let (name, topic, exists) = match &started.topics.last()?.name {
            StartedName::Known(it) => (&*it.name, it.id, it.partition(partition).is_some()),
            StartedName::Unknown(name, id) => (name.as_str(), *id, false),
        };
        let named = match started.version < TOPIC_IDS_SINCE {
            true => (name, TopicId::NONE, data.index),
            false => ("", topic, data.index),
        };
        let partition = exists.then_some(TopicPartition { topic, partition });
        Some(Self { header, named, partition })
    }
}

pub(super) fn now_ms(broker: &Broker) -> u64 {
    broker.shard.env().monotonic_ns() / 1_000_000
}

/// Reports the refusal of the batch in `data`, or keeps it until its partition is known.
pub(super) async fn report_refused(
    broker: &Broker,
    peer: &Peer,
    started: &Started,
    data: &PartitionProduceData,
) {
    let Some(sent) = Sent::of(started, data) else { return };
    match sent.partition {
        Some(partition) => broker.shard.note_refused(partition, sent.header).await,
        None => peer.unrouted_batches.keep(sent.named, sent.header, now_ms(broker)),
    }
}

/// Reports a kept refusal that the batch in `data` could overtake.
pub(super) async fn report_earlier(
    broker: &Broker,
    peer: &Peer,
    started: &Started,
    data: &PartitionProduceData,
) {
    if let Some(Sent { header, named, partition: Some(partition) }) = Sent::of(started, data)
        && let Some(earlier) = peer.unrouted_batches.take(named, &header, now_ms(broker))
    {
        broker.shard.note_refused(partition, earlier).await;
    }
}
