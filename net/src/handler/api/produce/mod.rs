//! Produce (key 0): validates each batch, has the owning shard append it in arrival order, and
//! responds when `acks` is satisfied.
//!
//! The first failed check decides the error of a partition. The order is: ACLs, `acks`, unknown
//! topic or partition, internal topic, in-sync replicas, the batch itself, and last the producer's
//! epoch and sequence. The request frame is released after the append, so a request that waits for
//! the disk holds no receive buffer.

mod backpressure;
mod batches;
mod check;
mod frame_memory;
mod metrics;
pub(crate) mod mirrored;
mod order;
mod refused;
mod time_slice;
mod topic;

use std::{borrow::Cow, rc::Rc, slice, sync::Arc};

use millrace_engine::{
    io::{Clock, buf::Chain},
    shard::{Produced, failure::Failure, join::Join},
    types::{PartitionIndex, TopicPartition},
};
use smallvec::SmallVec;

pub(crate) use self::frame_memory::moved_out;
use self::{
    batches::{Intake, Taken},
    frame_memory::FrameMemory,
    refused::{Named, Refused},
    topic::{StartedName, StartedTopic, explain_mirrors, hide_gaps},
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
        Cursor, Decode, DecodeError, ErrorCode, Grouped, InvalidRequest, List, RequestHeader,
        Topic as WireTopic,
        produce::{PartitionProduceResponse, ProduceRequest, ProduceResponse, RecordError},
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

const DISK_FULL: &str = "The broker's disk is full, and this batch was not stored. Free disk space \
                         there, and writes resume.";

/// A request whose batches have their places; the answer is due when the acks rule holds.
pub(crate) struct Started {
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
pub(crate) async fn start(
    broker: &Broker,
    peer: &Peer,
    frame: Chain,
    keeps: impl Fn(usize) -> bool,
) -> Option<Started> {
    let frame = match broker.handovers().is_calm() {
        true => frame,
        false => Box::pin(after_handover(broker, frame)).await,
    };
    let report = |error| broker.report_invalid(peer, &InvalidRequest::of_frame(&frame, error));
    let (header, request) = request_of(&frame).map_err(report).ok()?;
    let mut started = Started::new(&header, &request);
    let timeout_ms = u64::try_from(request.timeout_ms).unwrap_or(0);
    if !peer.unrouted_batches.is_empty() {
        peer.unrouted_batches.expire(order::now_ms(broker));
    }
    let intake = Intake { broker, peer, memory: FrameMemory::of(&frame), keeps: &keeps };
    if intake.take_items(&mut started, &request).await? == Taken::Part {
        // While the request waits, it holds no receive buffers.
        let frame = moved_out(broker.shard.env(), frame).await;
        let (_, request) = request_of(&frame).ok()?;
        let intake = Intake { memory: FrameMemory::Own, ..intake };
        let taken = Box::pin(intake.take_items(&mut started, &request)).await?;
        assert!(taken == Taken::All, "nothing stops work on a frame in a place of its own");
    }
    // As in Kafka, the time that the request has waited for its turn does not count.
    started.deadline_ns = broker.shard.env().monotonic_ns() + timeout_ms * 1_000_000;
    Some(started)
}

/// Returns the frame after the planned change that may give this node one of its partitions.
async fn after_handover(broker: &Broker, frame: Chain) -> Chain {
    let request = request_of(&frame).ok();
    let incoming = request.and_then(|it| broker.incoming_among(it.1.topics.iter(), |it| it.index));
    let Some(handover) = incoming else { return frame };
    let frame = moved_out(broker.shard.env(), frame).await;
    handover.over().await;
    frame
}

/// Whether the request in `frame` is valid, and gets a response of less than 16 MiB.
pub(crate) fn has_short_response(frame: &Chain) -> bool {
    request_of(frame).is_ok_and(|(_, request)| {
        request.acks != 0 && request.topics.partitions() <= SHORT_RESPONSE_PARTITIONS_MAX
    })
}

fn request_of(frame: &Chain) -> Result<(RequestHeader<'_>, ProduceRequest<'_>), DecodeError> {
    let mut body = Cursor::new(frame);
    let header = RequestHeader::read(&mut body)?;
    let request = ProduceRequest::read(body, header.version)?;
    Ok((header, request))
}

impl Started {
    fn new(header: &RequestHeader<'_>, request: &ProduceRequest<'_>) -> Self {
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

    /// The acks asked for; what means nothing is answered as all.
    fn acks(&self) -> i8 {
        self.acks.unwrap_or(-1)
    }

    /// Memory that it takes until it is answered, in bytes, about.
    pub(crate) fn held_bytes(&self) -> usize {
        self.bytes
    }

    /// Whether its client gets an answer.
    pub(crate) fn is_answered(&self) -> bool {
        self.acks != Some(0)
    }

    /// Completes when each batch has its result.
    pub(crate) async fn settled(&self) {
        self.join.settled().await;
    }

    /// Has the answer tell for how long the client is held back.
    pub(crate) fn tell_throttle_time(&mut self, throttle_time_ms: i32) {
        self.throttle_time_ms = throttle_time_ms;
    }

    /// Waits for the acks rule and encodes the answer: `None` closes the connection (acks 0 and
    /// something failed, as in Kafka), `Some(None)` sends nothing. What is appended when the time
    /// is up stays so.
    pub(crate) async fn finish(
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
        let is_refused = |it: &Option<Produced>| matches!(it, Some(Err(Failure::NotOwner)));
        if produced.iter().any(is_refused) && broker.lags_behind_node() {
            Box::pin(broker.catch_up()).await;
        }
        let refusals = partitions.iter().filter_map(|it| it.refused.as_deref());
        let errors = Vec::from_iter(refusals.map(record_errors));
        let errors = &mut errors.iter();
        let mut answers: SmallVec<[PartitionProduceResponse<'_>; 4]> = partitions
            .iter()
            .zip(&produced)
            .map(|(partition, produced)| {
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

fn record_errors(refused: &Refused) -> Vec<RecordError<'_>> {
    refused
        .records
        .iter()
        .map(|(index, message)| RecordError {
            batch_index: *index,
            message: Some(Cow::Borrowed(message)),
        })
        .collect()
}

/// `errors` has those of each refused partition, from this one on.
fn answer<'a>(
    partition: &'a StartedPartition,
    produced: Option<&Produced>,
    errors: &mut slice::Iter<'a, Vec<RecordError<'a>>>,
    missing: ErrorCode,
    version: i16,
) -> PartitionProduceResponse<'a> {
    let index = partition.index;
    if let Some(refused) = &partition.refused {
        let mut answer = PartitionProduceResponse::refused(index, refused.error);
        answer.error_message = refused.message.as_deref().map(Cow::Borrowed);
        answer.record_errors = List::Values(errors.next().expect("each refusal has a list"));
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
                Failure::Full => Some(DISK_FULL.into()),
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
