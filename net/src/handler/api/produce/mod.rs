//! Produce (key 0): validates each batch, has the owning shard append it in arrival order, and
//! responds when `acks` is satisfied.
//!
//! The first failed check decides the error of a partition. The order is: ACLs, `acks`, unknown
//! topic or partition, internal topic, in-sync replicas, the batch itself, and last the producer's
//! epoch and sequence. The request frame is released after the append, so a request that waits for
//! the disk holds no receive buffer.

mod backpressure;
mod frame_memory;
mod metrics;
pub(crate) mod mirrored;
mod order;
mod refused;
mod time_slice;
mod topic;

use std::{borrow::Cow, rc::Rc, sync::Arc};

use millrace_engine::{
    batch::{self, Accepted, Begun, Codec, Rejection, Rules},
    config::{CompressionType, TimestampType, TopicConfig},
    io::{Clock, buf::Chain},
    limits::{BATCH_SHARE, DECOMPRESSED_BATCH_CAP_BYTES, QUICK_RECORDS_BYTES},
    meta::{PartitionState, Topic},
    shard::{Claim, ClaimedBatch, Produced, failure::Failure, join::Join},
    types::{PartitionIndex, TopicPartition},
};
use smallvec::SmallVec;

use self::{
    frame_memory::{FrameMemory, moved_out},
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

/// From this version on a batch may be compressed with zstd (KIP-110).
const ZSTD_SINCE: i16 = 7;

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
        for (count, item) in request.topics.iter().skip(taken).enumerate() {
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
                    let Some(mut refused) =
                        start_partition(broker, self, &data, memory, keeps).await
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

/// Checks one batch and hands it to its owner; what is returned was not appended. `None` is long
/// work or a wait, to be tried again from a frame in memory of its own.
async fn start_partition(
    broker: &Broker,
    started: &Started,
    data: &PartitionProduceData,
    memory: FrameMemory,
    keeps: &impl Fn(usize) -> bool,
) -> Option<Option<Box<Refused>>> {
    let topic = match find_partition(broker, started, data.index) {
        Ok(topic) => topic,
        Err(error) => return Some(Some(Refused::plain(error))),
    };
    let now_ms = broker.shard.env().wall_ms();
    let pool_bytes = broker.shard.pool().full_budget_bytes();
    let strict = broker.config.check_records;
    let rules = Rules { strict, ..rules_of(&topic.config, started.version, pool_bytes) };
    let accepted = match begin(topic, &data.records, &rules, now_ms) {
        Ok(Step::Accepted(accepted)) => Ok(accepted),
        Ok(Step::Long(_)) if memory == FrameMemory::Shared => return None,
        Ok(Step::Long(long)) => {
            // Off this core. The connection's later requests wait, which keeps their order.
            let work = move || long.finish(&rules);
            Box::pin(backpressure::validate(broker, data.records.len(), work)).await
        }
        Err(rejection) => Err(rejection),
    };
    let accepted = match accepted {
        Ok(accepted) => accepted,
        Err(rejection) => return Some(Some(Refused::of(rejection))),
    };
    let key = TopicPartition { topic: topic.id, partition: PartitionIndex(data.index) };
    let bytes = accepted.payload.len();
    if !backpressure::is_taken_now(broker, key, bytes).await {
        (memory == FrameMemory::Own).then_some(())?;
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

/// What a batch still needs.
enum Step {
    /// Nothing.
    Accepted(Accepted),
    /// Work that a shard does not do on its core.
    Long(LongWork),
}

/// The rest of a batch's check, then its recompression.
struct LongWork {
    begun: Begun,
    /// The codec to end up with and its level, where the topic insists on one.
    wanted: Option<(Codec, Option<i32>)>,
}

impl LongWork {
    fn finish(self, rules: &Rules) -> Result<Accepted, Rejection> {
        let accepted = self.begun.finish()?;
        match self.wanted {
            None => Ok(accepted),
            Some((codec, level)) => batch::recompress(&accepted, codec, level, rules),
        }
    }
}

/// The part of the work on a batch that is quick.
fn begin(topic: &Topic, records: &Chain, rules: &Rules, now_ms: i64) -> Result<Step, Rejection> {
    let wanted = codec_of(topic.config.compression_type).map(|codec| {
        let level = match codec {
            Codec::Gzip => Some(topic.config.compression_gzip_level).filter(|level| *level != -1),
            Codec::Zstd => Some(topic.config.compression_zstd_level),
            _ => None,
        };
        (codec, level)
    });
    Ok(match batch::begin(records, rules, now_ms, QUICK_RECORDS_BYTES)? {
        Begun::Done(accepted)
            if wanted.is_none_or(|(codec, _)| accepted.header.codec() == Some(codec)) =>
        {
            Step::Accepted(accepted)
        }
        begun => Step::Long(LongWork { begun, wanted }),
    })
}

/// What a batch of a topic must keep to. One that takes most of the shard's buffers, of which there
/// are `pool_bytes`, would wait for ever, and its partition behind it.
fn rules_of(config: &TopicConfig, version: i16, pool_bytes: usize) -> Rules {
    let size = |bytes: u64| usize::try_from(bytes).unwrap_or(usize::MAX);
    Rules {
        compacted: config.cleanup_policy.compact,
        timestamp_type: match config.message_timestamp_type {
            TimestampType::CreateTime => batch::TimestampType::CreateTime,
            TimestampType::LogAppendTime => batch::TimestampType::LogAppendTime,
        },
        timestamp_before_max_ms: config.message_timestamp_before_max_ms,
        timestamp_after_max_ms: config.message_timestamp_after_max_ms,
        max_message_bytes: config.max_message_bytes.min(pool_bytes / BATCH_SHARE),
        segment_bytes: size(config.segment_bytes),
        allow_zstd: version >= ZSTD_SINCE,
        max_record_bytes: config.max_decompressed_message_bytes,
        // No setting bounds a batch, and a few KiB could ask for 2 GiB.
        decompressed_cap_bytes: DECOMPRESSED_BATCH_CAP_BYTES,
        ..Rules::default()
    }
}

/// The codec that a topic insists on; `None` keeps batches as they were sent.
fn codec_of(wanted: CompressionType) -> Option<Codec> {
    match wanted {
        CompressionType::Producer => None,
        CompressionType::Uncompressed => Some(Codec::None),
        CompressionType::Gzip => Some(Codec::Gzip),
        CompressionType::Snappy => Some(Codec::Snappy),
        CompressionType::Lz4 => Some(Codec::Lz4),
        CompressionType::Zstd => Some(Codec::Zstd),
    }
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
    use millrace_engine::{
        config::BrokerConfig, limits::BUFFER_BUDGET_PER_SHARD_BYTES, types::NodeId,
    };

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

    #[test]
    fn no_setting_lets_a_batch_grow_beyond_the_cap() {
        let broker = BrokerConfig::default();
        let rules = rules_of(&broker.topic_defaults, 9, BUFFER_BUDGET_PER_SHARD_BYTES);
        assert!(rules.decompressed_cap_bytes <= DECOMPRESSED_BATCH_CAP_BYTES);
    }

    #[test]
    fn no_setting_lets_a_batch_take_most_of_the_buffers() {
        let mut config = TopicConfig::clone(&BrokerConfig::default().topic_defaults);
        for pool_bytes in [4 << 20, BUFFER_BUDGET_PER_SHARD_BYTES] {
            // The default fits into the least that may be set.
            let least = BrokerConfig::default().topic_defaults.max_message_bytes;
            config.max_message_bytes = least;
            assert_eq!(rules_of(&config, 9, pool_bytes).max_message_bytes, least);
            config.max_message_bytes = usize::MAX;
            assert_eq!(rules_of(&config, 9, pool_bytes).max_message_bytes, pool_bytes / 2);
        }
    }
}
