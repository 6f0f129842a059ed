//! Takes the batches of a Produce request in order: checks each, and hands it to its owner.
//!
//! Most batches are valid and wait for nothing, and those for one shard travel together. Any other
//! batch takes a slower path, after the batches before it have been sent.

use std::collections::VecDeque;

use millrace_engine::{
    batch::{Codec, TimestampType},
    io::{buf::Chain, runtime::RealEnv},
    meta::{AUDIT_TOPIC, PartitionState, Topic},
    shard::{Claim, ClaimedBatch, ProduceGroup},
    types::{PartitionIndex, TopicPartition},
};

use super::{
    ADDS_PARTITIONS_SINCE, Started, StartedPartition, TOPIC_IDS_SINCE, backpressure,
    check::{Checked, Checker, Step},
    frame_memory::FrameMemory,
    order,
    refused::Refused,
    time_slice::TimeSlice,
    topic::{StartedName, find_topic},
};
use crate::{
    handler::shared::{Broker, Peer, internal_topics},
    wire::{
        ErrorCode, Item,
        produce::{PartitionProduceData, ProduceRequest},
    },
};

/// How far a request was taken.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Taken {
    All,
    /// Up to a batch that is long work.
    Part,
}

/// What stays the same for all batches of a request.
pub(super) struct Intake<'a, K> {
    pub(super) broker: &'a Broker,
    pub(super) peer: &'a Peer,
    pub(super) memory: FrameMemory,
    /// See [`super::start`].
    pub(super) keeps: &'a K,
}

/// The topic of a batch and the quick part of its check, or why its partition takes no batch.
type Begun<'a> = Result<(&'a Topic, Step), ErrorCode>;

impl<K: Fn(usize) -> bool> Intake<'_, K> {
    /// Takes what is left of the request. It stops at long work if the frame is in a shared place.
    /// `None` if the request is given up.
    pub(super) async fn take_items(
        &self,
        started: &mut Started,
        request: &ProduceRequest<'_>,
    ) -> Option<Taken> {
        let (shard, taken) = (&self.broker.shard, started.topics.len() + started.partitions.len());
        let mut group = ProduceGroup::new(shard, started.acks(), request.topics.partitions());
        let mut time_slice = TimeSlice::new(shard.env());
        let mut items = request.topics.iter().skip(taken).enumerate();
        let mut checked_ahead = VecDeque::new();
        while let Some((count, item)) = items.next() {
            // One topic with one partition, as at the tail of a log, is a turn of its own.
            let must_yield = count > 1 && time_slice.is_due() && time_slice.is_over();
            if must_yield || group.is_full() {
                group.send().await;
                time_slice.count_unknown();
            }
            if must_yield {
                (self.keeps)(started.bytes).then_some(())?;
                time_slice.end().await;
            }
            let data = match item {
                Item::Partition(data) => data,
                Item::Topic(topic) => {
                    let id = started.transactional_id.as_deref();
                    let topic = find_topic(self.broker, self.peer, id, &topic);
                    started.bytes += topic.held_bytes();
                    started.topics.push(topic);
                    time_slice.count_unknown();
                    continue;
                }
            };
            let (checked, mut refused) = (checked_ahead.pop_front(), None);
            if let Some(begun) =
                self.try_start(started, &data, checked, &mut group, &mut time_slice)
            {
                group.send().await;
                let following = items.clone().map_while(|(_, item)| batch_of(item));
                let ahead = (&mut checked_ahead, following);
                let starting = Box::pin(self.start_slowly(started, &data, *begun, ahead));
                let Some(outcome) = starting.await else { return Some(Taken::Part) };
                refused = outcome;
                time_slice.count_unknown();
            }
            started.add_partition(&data, refused);
        }
        if !group.is_empty() {
            group.send().await;
        }
        Some(Taken::All)
    }

    /// Checks a batch unless it is `checked` already, and adds it to `group`. Returns how far the
    /// check has come if the batch needs [`Intake::start_slowly`].
    fn try_start<'a>(
        &self,
        started: &'a Started,
        data: &PartitionProduceData,
        checked: Option<Checked>,
        group: &mut ProduceGroup<'_, RealEnv>,
        time_slice: &mut TimeSlice<'_>,
    ) -> Option<Box<Begun<'a>>> {
        let topic = match find_partition(self.broker, started, data.index) {
            Ok(topic) => topic,
            Err(error) => return Some(Box::new(Err(error))),
        };
        let checker = Checker::new(self.broker, &topic.config, started.version);
        let key = TopicPartition { topic: topic.id, partition: PartitionIndex(data.index) };
        match checked.map_or_else(|| checker.begin(&data.records, time_slice.wall_ms()), Step::Done)
        {
            Step::Done((Ok(batch), now_ms))
                if !batch.header.is_transactional()
                    && self.peer.unrouted_batches.is_empty()
                    && backpressure::has_credit(self.broker, key, batch.payload.len()) =>
            {
                match batch.header.codec() {
                    // The batch may have been sent compressed, in more bytes or in fewer.
                    Some(Codec::None) => {
                        time_slice.count_batch(batch.payload.len().max(data.records.len()));
                    }
                    _ => time_slice.count_unknown(),
                }
                group.add(key, batch, now_ms, started.join.slot(started.partitions.len()));
                None
            }
            step => Some(Box::new(Ok((topic, step)))),
        }
    }

    /// Takes a batch that is refused, needs long work or must wait, and returns its refusal. `None`
    /// if it must be tried again from a frame in memory of its own.
    ///
    /// `ahead` has the verdicts that are known for the next batches, and the later batches of its
    /// topic.
    async fn start_slowly(
        &self,
        started: &Started,
        data: &PartitionProduceData,
        begun: Begun<'_>,
        ahead: (&mut VecDeque<Checked>, impl Iterator<Item = Chain>),
    ) -> Option<Option<Box<Refused>>> {
        if !self.peer.unrouted_batches.is_empty() {
            Box::pin(order::report_earlier(self.broker, self.peer, started, data)).await;
        }
        let refused = match begun {
            Ok((topic, step)) => self.hand_over(started, (topic, data.index), step, ahead).await?,
            Err(error) => Some(Refused::plain(error)),
        };
        if refused.is_some() {
            Box::pin(order::report_refused(self.broker, self.peer, started, data)).await;
        }
        Some(refused)
    }

    /// Finishes the check of a batch, and waits until its owner takes it.
    async fn hand_over(
        &self,
        started: &Started,
        (topic, index): (&Topic, i32),
        step: Step,
        (checked_ahead, following): (&mut VecDeque<Checked>, impl Iterator<Item = Chain>),
    ) -> Option<Option<Box<Refused>>> {
        let broker = self.broker;
        let (accepted, now_ms) = match step {
            Step::Done(checked) => checked,
            Step::Long(_) if self.memory == FrameMemory::Shared => return None,
            Step::Long(work) => {
                // The connection's later requests wait, which keeps their order.
                let checker = Checker::new(broker, &topic.config, started.version);
                *checked_ahead = Box::pin(checker.finish_together(work, following)).await;
                checked_ahead.pop_front().expect("the first batch has a verdict")
            }
        };
        let accepted = match accepted {
            Ok(accepted) => accepted,
            Err(rejection) => return Some(Some(Refused::of(rejection))),
        };
        let key = TopicPartition { topic: topic.id, partition: PartitionIndex(index) };
        let bytes = accepted.payload.len();
        if !backpressure::is_taken_now(broker, key, bytes).await {
            (self.memory == FrameMemory::Own).then_some(())?;
            if accepted.header.timestamp_type() == TimestampType::LogAppendTime {
                // The later batches must not get a time from before the wait.
                checked_ahead.clear();
            }
            let is_wanted = || (self.keeps)(started.bytes);
            if !Box::pin(backpressure::wait_for_disk(broker, key, bytes, &is_wanted)).await {
                return Some(Some(Refused::hung()));
            }
        }
        let slot = || started.join.slot(started.partitions.len());
        match &started.transactional_id {
            _ if !accepted.header.is_transactional() => {
                broker.shard.produce(key, accepted, started.acks(), now_ms, slot()).await
            }
            Some(id) => {
                let adds_partition = started.version >= ADDS_PARTITIONS_SINCE;
                let (claim, acks) = (Claim { id: id.clone(), adds_partition }, started.acks());
                let claimed = ClaimedBatch { partition: key, batch: accepted, claim, acks, now_ms };
                Box::pin(broker.shard.produce_claimed(claimed, slot())).await;
            }
            None => {
                return Some(Some(Refused::plain(ErrorCode::TransactionalIdAuthorizationFailed)));
            }
        }
        Some(None)
    }
}

impl Started {
    fn add_partition(&mut self, data: &PartitionProduceData, mut refused: Option<Box<Refused>>) {
        if let Some(refused) = &mut refused {
            self.named.count(refused);
            self.bytes += refused.held_bytes();
            // No shard sends a result for it.
            drop(self.join.slot(self.partitions.len()));
        }
        let bytes = u32::try_from(data.records.len()).unwrap_or(u32::MAX);
        self.partitions.push(StartedPartition { index: data.index, bytes, refused });
    }
}

fn batch_of(item: Item<'_, PartitionProduceData>) -> Option<Chain> {
    match item {
        Item::Partition(data) => Some(data.records),
        Item::Topic(_) => None,
    }
}

/// The topic named last, if it has the partition and as many replicas as the acks ask for.
fn find_partition<'a>(
    broker: &Broker,
    started: &'a Started,
    index: i32,
) -> Result<&'a Topic, ErrorCode> {
    if let Some(error) = started.topics.last().and_then(|topic| topic.denial) {
        return Err(error);
    }
    if started.acks.is_none() {
        return Err(ErrorCode::InvalidRequiredAcks);
    }
    let topic = match started.topics.last().map(|topic| &topic.name) {
        Some(StartedName::Known(topic)) => topic,
        None => return Err(ErrorCode::UnknownTopicOrPartition),
        Some(StartedName::Unknown(..)) if started.version < TOPIC_IDS_SINCE => {
            return Err(ErrorCode::UnknownTopicOrPartition);
        }
        Some(StartedName::Unknown(..)) => return Err(ErrorCode::UnknownTopicId),
    };
    let state = usize::try_from(index).ok().and_then(|index| topic.partitions.get(index));
    let state = state.ok_or(ErrorCode::UnknownTopicOrPartition)?;
    if (!started.may_write_internal && internal_topics::is_internal(&topic.name))
        || (&*topic.name == AUDIT_TOPIC && broker.image().protects_audit_log_in(topic))
    {
        return Err(ErrorCode::InvalidTopicException);
    }
    if state.isr.len() > 1 && broker.is_cut_off() {
        return Err(ErrorCode::NotLeaderOrFollower);
    }
    // A partition without a leader is refused by its shard, so that the client looks for one.
    if started.acks == Some(-1)
        && !state.isr.is_empty()
        && !are_enough_in_sync(state, topic.config.min_insync_replicas)
    {
        return Err(ErrorCode::NotEnoughReplicas);
    }
    Ok(topic)
}

/// Whether `wanted` replicas are in sync, or as many as there are. As in Kafka
/// (`Partition.effectiveMinIsr`), a topic of one replica takes writes whatever
/// `min.insync.replicas` says.
fn are_enough_in_sync(state: &PartitionState, wanted: usize) -> bool {
    state.isr.len() >= state.min_isr(wanted)
}

#[cfg(test)]
mod tests {
    use millrace_engine::types::NodeId;

    use super::*;

    /// With `min.insync.replicas=2` for all topics, those of one replica took no writes.
    #[test]
    fn no_more_replicas_are_waited_for_than_there_are() {
        let mut state = PartitionState::new_on(NodeId(1));
        assert!([1, 2].iter().all(|wanted| are_enough_in_sync(&state, *wanted)));
        state.replicas.push(NodeId(2));
        assert!(are_enough_in_sync(&state, 1) && !are_enough_in_sync(&state, 2));
        state.isr.push(NodeId(2));
        assert!(are_enough_in_sync(&state, 2) && are_enough_in_sync(&state, 3));
    }
}
