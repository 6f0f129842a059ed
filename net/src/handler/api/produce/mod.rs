//! Produce (key 0): validates each batch, has the owning shard append it in arrival order, and
//! responds when `acks` is satisfied.
//!
//! The first failed check decides the error of a partition. The order is: ACLs, `acks`, unknown
//! topic or partition, internal topic, in-sync replicas, the batch itself, and last the producer's
//! epoch and sequence. The request frame is released after the append, so a request that waits for
//! the disk holds no receive buffer.

mod backpressure;
mod check;
mod frame_memory;
mod metrics;
pub(crate) mod mirrored;
mod order;
mod refused;
mod time_slice;
mod topic;

use std::{borrow::Cow, collections::VecDeque, rc::Rc, sync::Arc};

use millrace_engine::{
    batch::TimestampType,
    io::{Clock, buf::Chain},
    meta::{PartitionState, Topic},
    shard::{Claim, ClaimedBatch, Produced, failure::Failure, join::Join},
    types::{PartitionIndex, TopicPartition},
};
use smallvec::SmallVec;

pub(crate) use self::frame_memory::moved_out;
use self::{
    check::{Checked, Checker, Step},
    frame_memory::FrameMemory,
    refused::{Named, Refused},
    time_slice::TimeSlice,
    topic::{StartedName, StartedTopic, explain_mirrors, find_topic, hide_gaps},
};
use crate::{
    handler::shared::{
        Broker, Peer,
        errors::code_of_failure,
        internal_topics,
        leader_hints::{endpoints_of, leader_of},
        produce_timeout::ProduceTimeout,
    },
    limits::SHORT_RESPONSE_PARTITIONS_MAX,
    wire::{
        ApiHeader, Cursor, Decode, DecodeError, ErrorCode, Grouped, InvalidRequest, Item, List,
        Topic as WireTopic,
        produce::{
            PartitionProduceData, PartitionProduceResponse, ProduceRequest, ProduceResponse,
            RecordError,
        },
    },
};

/// From this version on an answer says who leads a partition that is not led here (KIP-951).
const LEADER_HINTS_SINCE: i16 = 10;

/// From this version on a producer knows TRANSACTION_ABORTABLE (KIP-890).
const ABORTABLE_SINCE: i16 = 11;

/// From this version on a transactional batch adds its partition to the transaction (KIP-890).
const ADDS_PARTITIONS_SINCE: i16 = 12;

/// From this version on topics are named by their ids (KIP-516).
const TOPIC_IDS_SINCE: i16 = 13;

const POSSIBLY_STORED: &str = "The batch may have been stored: the broker's disk is full or failed \
                               after the append. A retry without idempotence can duplicate it.";

/// A request whose batches have their places; the answer is due when the acks rule holds.
pub struct Started {
    version: i16,
    correlation_id: i32,
    /// `None` is a number that means nothing.
    acks: Option<i8>,
    /// Whether it may write to the topics that are written from within.
    may_write_internal: bool,
    transactional_id: Option<Arc<str>>,
    /// When the producer stops waiting for the acks rule, on the monotonic clock.
    deadline_ns: u64,
    topics: SmallVec<[StartedTopic; 1]>,
    partitions: SmallVec<[StartedPartition; 4]>,
    named: Named,
    /// Memory that it takes until it is answered, about.
    bytes: usize,
    /// What its client is told of its quotas.
    throttle_time_ms: i32,
    join: Join<Produced>,
}

struct StartedPartition {
    index: i32,
    /// The size of its batch as it was sent.
    bytes: u32,
    refused: Option<Box<Refused>>,
}

/// Takes a request, a whole frame: completes when each batch has its place in its log's order.
/// `None` closes the connection: the frame is no Produce request, or the rest of it was given up.
///
/// `keeps` is asked whenever other tasks have a turn, and told how many bytes of memory the request
/// takes by then; `false` gives it up.
pub async fn start(
    broker: &Broker,
    peer: &Peer,
    frame: Chain,
    keeps: impl Fn(usize) -> bool,
) -> Option<Started> {
    let report = |error| broker.report_invalid(peer, &InvalidRequest::of_frame(&frame, error));
    let (header, request) = request_of(&frame).map_err(report).ok()?;
    let mut started = Started::new(&header, &request);
    let timeout_ms = u64::try_from(request.timeout_ms).unwrap_or(0);
    let memory = FrameMemory::of(&frame);
    if started.take_items(broker, peer, &request, memory, &keeps).await? == Taken::Part {
        // While the request waits, it holds no receive buffers.
        let frame = moved_out(broker.shard.env(), frame).await;
        let (_, request) = request_of(&frame).ok()?;
        let taken = started.take_items(broker, peer, &request, FrameMemory::Own, &keeps).await?;
        assert!(taken == Taken::All, "nothing stops work on a frame in a place of its own");
    }
    // As in Kafka, the time that the request has waited for its turn does not count.
    started.deadline_ns = broker.shard.env().monotonic_ns() + timeout_ms * 1_000_000;
    Some(started)
}

/// Whether the request in `frame` is valid, and gets a response of less than 16 MiB.
pub(crate) fn has_short_response(frame: &Chain) -> bool {
    request_of(frame).is_ok_and(|(_, request)| {
        request.acks != 0 && request.topics.partitions() <= SHORT_RESPONSE_PARTITIONS_MAX
    })
}

fn request_of(frame: &Chain) -> Result<(ApiHeader<'_>, ProduceRequest<'_>), DecodeError> {
    let mut body = Cursor::new(frame);
    let header = ApiHeader::parse(&mut body)?;
    let request = ProduceRequest::read(body, header.version)?;
    Ok((header, request))
}

/// How far a request was taken.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Taken {
    All,
    /// Up to a batch that is long work.
    Part,
}

impl Started {
    fn new(header: &ApiHeader<'_>, request: &ProduceRequest<'_>) -> Self {
        let count = request.topics.partitions();
        Self {
            version: header.version,
            correlation_id: header.correlation_id,
            acks: i8::try_from(request.acks).ok().filter(|acks| (-1..=1).contains(acks)),
            may_write_internal: internal_topics::may_write(header.client_id.as_deref()),
            transactional_id: request.transactional_id.as_deref().map(Arc::from),
            deadline_ns: 0,
            topics: SmallVec::new(),
            partitions: SmallVec::with_capacity(count),
            named: Named::default(),
            bytes: count * (size_of::<StartedPartition>() + size_of::<Option<Produced>>())
                + request.transactional_id.as_deref().map_or(0, str::len),
            throttle_time_ms: 0,
            join: Join::new(count),
        }
    }

    /// Takes what is left of the request; stops at long work if the frame is in a shared place.
    /// `None` once `keeps` says so, see [`start`].
    async fn take_items(
        &mut self,
        broker: &Broker,
        peer: &Peer,
        request: &ProduceRequest<'_>,
        memory: FrameMemory,
        keeps: &impl Fn(usize) -> bool,
    ) -> Option<Taken> {
        let taken = self.topics.len() + self.partitions.len();
        let mut time_slice = TimeSlice::new(broker.shard.env());
        let mut items = request.topics.iter().skip(taken).enumerate();
        let mut checked_ahead = VecDeque::new();
        while let Some((count, item)) = items.next() {
            // One topic with one partition, as at the tail of a log, is a turn of its own.
            if count > 1 && time_slice.is_over() {
                if !keeps(self.bytes) {
                    return None;
                }
                time_slice.end().await;
            }
            match item {
                Item::Topic(topic) => {
                    let topic = find_topic(broker, peer, self.transactional_id.as_deref(), &topic);
                    self.bytes += topic.held_bytes();
                    self.topics.push(topic);
                }
                Item::Partition(data) => {
                    let index = data.index;
                    let bytes = u32::try_from(data.records.len()).unwrap_or(u32::MAX);
                    if !peer.unrouted_batches.is_empty() {
                        Box::pin(order::report_earlier(broker, peer, self, &data)).await;
                    }
                    let following = || items.clone().map_while(|(_, item)| batch_of(item));
                    let ahead = (&mut checked_ahead, following);
                    let Some(mut refused) =
                        start_partition(broker, self, &data, ahead, memory, keeps).await
                    else {
                        return Some(Taken::Part);
                    };
                    if let Some(refused) = &mut refused {
                        Box::pin(order::report_refused(broker, peer, self, &data)).await;
                        self.named.count(refused);
                        self.bytes += refused.held_bytes();
                        // Nobody else answers for it.
                        drop(self.join.slot(self.partitions.len()));
                    }
                    self.partitions.push(StartedPartition { index, bytes, refused });
                }
            }
        }
        Some(Taken::All)
    }
}

fn batch_of(item: Item<'_, PartitionProduceData>) -> Option<Chain> {
    match item {
        Item::Partition(data) => Some(data.records),
        Item::Topic(_) => None,
    }
}

/// Checks one batch and hands it to its owner; what is returned was not appended. `None` is long
/// work or a wait, to be tried again from a frame in memory of its own.
///
/// `checked_ahead` has the verdicts that are known, from this batch on. `following` gives the later
/// batches of its topic.
async fn start_partition<I: Iterator<Item = Chain>>(
    broker: &Broker,
    started: &Started,
    data: &PartitionProduceData,
    (checked_ahead, following): (&mut VecDeque<Checked>, impl FnOnce() -> I),
    memory: FrameMemory,
    keeps: &impl Fn(usize) -> bool,
) -> Option<Option<Box<Refused>>> {
    let checked = checked_ahead.pop_front();
    let topic = match find_partition(broker, started, data.index) {
        Ok(topic) => topic,
        Err(error) => return Some(Some(Refused::plain(error))),
    };
    let checker = Checker::new(broker, &topic.config, started.version);
    let (accepted, now_ms) = match checked.map_or_else(|| checker.begin(&data.records), Step::Done)
    {
        Step::Done(checked) => checked,
        Step::Long(_) if memory == FrameMemory::Shared => return None,
        Step::Long(work) => {
            // The connection's later requests wait, which keeps their order.
            *checked_ahead = Box::pin(checker.finish_together(work, following())).await;
            checked_ahead.pop_front().expect("the first batch has a verdict")
        }
    };
    let accepted = match accepted {
        Ok(accepted) => accepted,
        Err(rejection) => return Some(Some(Refused::of(rejection))),
    };
    let key = TopicPartition { topic: topic.id, partition: PartitionIndex(data.index) };
    let bytes = accepted.payload.len();
    if !backpressure::is_taken_now(broker, key, bytes).await {
        (memory == FrameMemory::Own).then_some(())?;
        if accepted.header.timestamp_type() == TimestampType::LogAppendTime {
            // The later batches must not get a time from before the wait.
            checked_ahead.clear();
        }
        let is_wanted = || keeps(started.bytes);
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
        None => return Some(Some(Refused::plain(ErrorCode::TransactionalIdAuthorizationFailed))),
    }
    Some(None)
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
    if !started.may_write_internal && internal_topics::is_internal(&topic.name) {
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

impl Started {
    /// The acks asked for; what means nothing is answered as all.
    fn acks(&self) -> i8 {
        self.acks.unwrap_or(-1)
    }

    /// Memory that it takes until it is answered, in bytes, about.
    #[must_use]
    pub fn held_bytes(&self) -> usize {
        self.bytes
    }

    /// Whether its client gets an answer.
    #[must_use]
    pub fn is_answered(&self) -> bool {
        self.acks != Some(0)
    }

    /// Has the answer tell for how long the client is held back.
    pub fn tell_throttle_time(&mut self, throttle_time_ms: i32) {
        self.throttle_time_ms = throttle_time_ms;
    }

    /// Waits for the acks rule and encodes the answer: `None` closes the connection (acks 0 and
    /// something failed, as in Kafka), `Some(None)` sends nothing. What is appended when the time
    /// is up stays so.
    pub async fn finish(
        self,
        broker: &Rc<Broker>,
        peer: &Peer,
        produce_timeout: &ProduceTimeout,
    ) -> Option<Option<Chain>> {
        let Self { version, correlation_id, acks, deadline_ns, .. } = self;
        let Self { topics, partitions, join, throttle_time_ms, .. } = self;
        let mut missing = ErrorCode::NotLeaderOrFollower;
        if acks == Some(0) {
            join.settled().await;
        } else if produce_timeout.wait(join.settled(), deadline_ns).await.is_none() {
            missing = ErrorCode::RequestTimedOut;
        }
        let produced = join.take();
        metrics::record(&broker.recorder, &topics, &partitions, &produced, missing);
        if acks == Some(0) {
            let failed = partitions.iter().zip(&produced).any(|(partition, produced)| {
                partition.refused.is_some() || !matches!(produced, Some(Ok(_)))
            });
            return (!failed).then_some(None);
        }
        let errors: SmallVec<[SmallVec<[RecordError<'_>; 0]>; 4]> =
            partitions.iter().map(record_errors).collect();
        let mut answers: SmallVec<[PartitionProduceResponse<'_>; 4]> = partitions
            .iter()
            .zip(&produced)
            .zip(&errors)
            .map(|((partition, produced), errors)| {
                answer(partition, produced.as_ref(), errors, missing, version)
            })
            .collect();
        hide_gaps(peer, &topics, &mut answers);
        explain_mirrors(broker, &topics, &mut answers);
        if version >= LEADER_HINTS_SINCE {
            tell_leaders(broker, peer, &topics, &mut answers);
        }
        let leaders = answers.iter().filter_map(|answer| answer.current_leader);
        let endpoints = endpoints_of(broker, peer, leaders);
        let topics: SmallVec<[WireTopic<'_>; 1]> = topics.iter().map(wire_topic).collect();
        let response = ProduceResponse {
            topics: Grouped::Values { topics: &topics, partitions: &answers },
            throttle_time_ms,
            node_endpoints: List::Values(endpoints.as_slice()),
        };
        let mut encoder = broker.encoder.borrow_mut();
        encoder.response(version, correlation_id, &response).ok().map(Some)
    }
}

/// Says of each partition that is not led here who leads it.
fn tell_leaders(
    broker: &Broker,
    peer: &Peer,
    topics: &[StartedTopic],
    mut answers: &mut [PartitionProduceResponse<'_>],
) {
    for topic in topics {
        let (own, others) = answers.split_at_mut(topic.partitions);
        answers = others;
        let StartedName::Known(known) = &topic.name else { continue };
        for answer in own {
            if answer.error_code == ErrorCode::NotLeaderOrFollower {
                let partition = PartitionIndex(answer.index);
                let id = TopicPartition { topic: known.id, partition };
                answer.current_leader = Some(leader_of(broker, peer, id));
            }
        }
    }
}

fn wire_topic(topic: &StartedTopic) -> WireTopic<'_> {
    let (name, topic_id) = match &topic.name {
        StartedName::Known(known) => (&*known.name, known.id),
        StartedName::Unknown(name, id) => (name.as_str(), *id),
    };
    WireTopic { name: Cow::Borrowed(name), topic_id, partitions: topic.partitions }
}

fn record_errors(partition: &StartedPartition) -> SmallVec<[RecordError<'_>; 0]> {
    let records = partition.refused.as_ref().map_or(&[][..], |refused| &refused.records);
    records
        .iter()
        .map(|(index, message)| RecordError {
            batch_index: *index,
            message: Some(Cow::Borrowed(message)),
        })
        .collect()
}

fn answer<'a>(
    partition: &'a StartedPartition,
    produced: Option<&Produced>,
    errors: &'a [RecordError<'a>],
    missing: ErrorCode,
    version: i16,
) -> PartitionProduceResponse<'a> {
    let index = partition.index;
    if let Some(refused) = &partition.refused {
        let mut answer = PartitionProduceResponse::refused(index, refused.error);
        answer.error_message = refused.message.as_deref().map(Cow::Borrowed);
        answer.record_errors = List::Values(errors);
        return answer;
    }
    match produced {
        // The batch is stored, and its offsets are forgotten. Clients report that as a success.
        Some(Ok(appended)) if appended.base_offset.0 < 0 => {
            PartitionProduceResponse::refused(index, ErrorCode::DuplicateSequenceNumber)
        }
        Some(Ok(appended)) => PartitionProduceResponse::appended(
            index,
            appended.base_offset.0,
            appended.log_append_time_ms,
            appended.log_start.0,
        ),
        Some(Err(Failure::NotInTransaction)) if version >= ABORTABLE_SINCE => {
            PartitionProduceResponse::refused(index, ErrorCode::TransactionAbortable)
        }
        Some(Err(failure)) => {
            let mut answer = PartitionProduceResponse::refused(index, code_of_failure(*failure));
            answer.error_message = match failure {
                Failure::PossiblyStored => Some(POSSIBLY_STORED.into()),
                Failure::NotInTransaction => {
                    Some("Partition was not added to the transaction".into())
                }
                _ => None,
            };
            answer
        }
        None => PartitionProduceResponse::refused(index, missing),
    }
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
