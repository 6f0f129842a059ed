//! Fetch (key 1): reads from the shards that own the partitions, and waits for records if needed.
//! The response shares the buffers of the log.
//!
//! A request is sessionless, starts a fetch session or continues one (KIP-227, `crate::session`).

use std::{
    future::poll_fn,
    pin::pin,
    task::{Context, Poll},
};

use millrace_engine::{
    acl::Resource,
    config::CompressionType,
    io::{Clock, buf::Chain},
    meta::Image,
    shard::{
        failure::Failure,
        reads::{FetchPartition, FetchRules, Fetched, FetchedAll, ReadSpec},
    },
    types::{NodeId, PartitionIndex, TopicPartition},
};
use smallvec::SmallVec;

use crate::{
    handler::shared::{
        Broker, Guard, Operation, ResourceType,
        call::Call,
        errors::code_of_failure,
        leader_hints::{endpoints_of, leader_of},
    },
    session::{ActiveFetch, Answers, Reader, Resumed},
    wire::{
        Decode, ErrorCode, Grouped, Item, List, Topic as WireTopic,
        fetch::{
            AbortedTransaction, EpochEndOffset, FetchPartition as Asked, FetchRequest,
            FetchResponse, PartitionData,
        },
    },
};

/// Before this version a reader may not know zstd (KIP-110).
const ZSTD_SINCE: i16 = 10;

/// From this version on topics are named by their ids (KIP-516).
const TOPIC_IDS_SINCE: i16 = 13;

/// From this version on an answer says who leads a partition that is not led here (KIP-951).
const LEADER_HINTS_SINCE: i16 = 16;

/// From this version on a consumer names its rack, and may read from a follower (KIP-392).
const FOLLOWERS_SINCE: i16 = 11;

const READ_COMMITTED: i8 = 1;

/// How a request uses fetch sessions.
enum SessionUse {
    /// It uses none.
    Sessionless,
    /// It asks for a new session.
    First(Reader),
    /// It continues a session.
    Next(ActiveFetch),
}

/// The partitions to answer for, sorted into what is read and what is refused at once. A fetch of a
/// single one, as at the tail of a log, takes no memory for its plan.
#[derive(Default)]
struct Plan<'a> {
    /// The topics that the request names; none where the session does.
    topics: SmallVec<[WireTopic<'a>; 1]>,
    /// One per partition, in order.
    entries: SmallVec<[Entry; 1]>,
    reads: SmallVec<[FetchPartition; 1]>,
}

struct Entry {
    index: i32,
    refused: Option<ErrorCode>,
}

pub(in crate::handler) async fn fetch(call: Call<'_>) -> Option<Chain> {
    let request = call.decoded(FetchRequest::read(call.body, call.header.version))?;
    let session_use = match session_use(&call, &request) {
        Ok(session_use) => session_use,
        Err(error) => return respond(&call, 0, error, 0, &[], &[]),
    };
    let plan = plan(&call, &request, &session_use);
    let mut read = pin!(call.broker.shard.fetch(&plan.reads, rules(&call, &request, &plan)));
    // Polled in place: the future of each fetch is on the heap, and is to stay small.
    let fetched = poll_fn(|context| match session_use.poll_over(context) {
        Poll::Ready(()) => Poll::Ready(None),
        // Followers use the peer protocol, so a Fetch with a replica ID gets NotLeaderOrFollower.
        Poll::Pending if request.replica_id >= 0 => Poll::Ready(None),
        Poll::Pending => read.as_mut().poll(context).map(Some),
    });
    let mut fetched = fetched.await.unwrap_or_default();
    withhold_if_access_ended(&call, &plan, &mut fetched);
    let aborted = aborted_in(&fetched);
    let mut answers = answers(&call, &request, &plan, fetched, &aborted);
    let bytes = answers.iter().map(|data| data.records.len()).sum();
    let decision = call.quota.fetched(call.broker, call.peer, bytes);
    let told_ms = decision.throttle_time_ms;
    if decision.is_held_back {
        return throttled_response(&call, &session_use, told_ms);
    }
    record_traffic(call.broker, &plan, &answers);
    match &session_use {
        SessionUse::Sessionless => {
            respond(&call, told_ms, ErrorCode::None, 0, &plan.topics, &answers)
        }
        SessionUse::First(reader) => {
            let mut sessions = call.broker.sessions.borrow_mut();
            let id = sessions.begin(*reader, &request, &answers, now_ms(call.broker));
            respond(&call, told_ms, ErrorCode::None, id, &plan.topics, &answers)
        }
        SessionUse::Next(active) => {
            let id = active.session_id();
            let Some(mut partitions) = active.partitions() else {
                let error = ErrorCode::InvalidFetchSessionEpoch;
                return respond(&call, told_ms, error, id, &[], &[]);
            };
            partitions.choose_news(&mut answers);
            let topics = partitions.topics_of_news();
            respond(&call, told_ms, ErrorCode::None, id, &topics, &answers)
        }
    }
}

/// Drops the records that the client may not have any more, because its SASL session has ended or
/// an ACL has changed while it waited. Its next request gets the error.
fn withhold_if_access_ended(call: &Call<'_>, plan: &Plan<'_>, fetched: &mut FetchedAll) {
    if call.peer.login.has_expired(call.broker.shard.env()) {
        fetched.iter_mut().for_each(|it| it.records = Chain::default());
    } else if call.broker.config.security.authorizer.is_some() {
        let image = call.broker.image();
        let guard = Guard::new(&image, call.peer, call.header.key);
        let may_read = |read: &FetchPartition| {
            let topic = image.topic_by_id(read.partition.topic);
            topic.is_some_and(|it| {
                guard.allows(Operation::Read, ResourceType::Topic.named(&it.name))
            })
        };
        for (read, fetched) in plan.reads.iter().zip(fetched) {
            if guard.is_restricted() && !fetched.records.is_empty() && !may_read(read) {
                fetched.records = Chain::default();
            }
        }
    }
}

/// Counts the reads of a response by topic.
fn record_traffic(broker: &Broker, plan: &Plan<'_>, answers: &[PartitionData<'_>]) {
    if !broker.recorder.is_on() {
        return;
    }
    let read = plan.entries.iter().zip(answers).filter(|(entry, _)| entry.refused.is_none());
    for ((_, data), FetchPartition { partition, .. }) in read.zip(&plan.reads) {
        let bytes = data.error_code.is_none().then(|| data.records.len());
        broker.recorder.fetched(partition.topic, bytes);
    }
}

fn now_ms(broker: &Broker) -> u64 {
    broker.shard.env().monotonic_ns() / 1_000_000
}

/// Finds the session that a request goes on with, or ends the one that it replaces.
fn session_use(call: &Call<'_>, request: &FetchRequest<'_>) -> Result<SessionUse, ErrorCode> {
    let reader = Reader {
        names_ids: call.header.version >= TOPIC_IDS_SINCE,
        // The sessions of followers evict those of consumers.
        is_follower: request.replica_id >= 0
            && Guard::new(&call.broker.image(), call.peer, call.header.key)
                .allows(Operation::ClusterAction, Resource::CLUSTER),
    };
    let mut sessions = call.broker.sessions.borrow_mut();
    if !request.session.is_full() {
        let resumed = sessions.resume(reader, request, now_ms(call.broker))?;
        return Ok(match resumed {
            Resumed::Turn(active) => SessionUse::Next(active),
            Resumed::Ended => SessionUse::Sessionless,
        });
    }
    sessions.end(request.session.id);
    Ok(if request.session.wants_one() {
        SessionUse::First(reader)
    } else {
        SessionUse::Sessionless
    })
}

impl SessionUse {
    /// Ready once nobody waits for the answer any more.
    fn poll_over(&self, context: &mut Context<'_>) -> Poll<()> {
        match self {
            Self::Next(active) => active.poll_over(context),
            Self::Sessionless | Self::First(_) => Poll::Pending,
        }
    }
}

/// The empty response to a throttled Fetch. It neither starts a session nor updates one.
fn throttled_response(
    call: &Call<'_>,
    session_use: &SessionUse,
    throttle_time_ms: i32,
) -> Option<Chain> {
    let session_id = match session_use {
        SessionUse::Next(active) if active.partitions().is_none() => {
            let (error, id) = (ErrorCode::InvalidFetchSessionEpoch, active.session_id());
            return respond(call, 0, error, id, &[], &[]);
        }
        SessionUse::Next(active) => active.session_id(),
        SessionUse::Sessionless | SessionUse::First(_) => 0,
    };
    let response = FetchResponse { throttle_time_ms, session_id, ..FetchResponse::default() };
    encode(call, &response)
}

fn respond(
    call: &Call<'_>,
    throttle_time_ms: i32,
    error_code: ErrorCode,
    session_id: i32,
    topics: &[WireTopic<'_>],
    partitions: &[PartitionData<'_>],
) -> Option<Chain> {
    for code in partitions.iter().map(|data| data.error_code).chain([error_code]) {
        call.broker.recorder.error(call.header.key, code);
    }
    let leaders = partitions.iter().filter_map(|data| data.current_leader);
    let endpoints = endpoints_of(call.broker, call.peer, leaders);
    let response = FetchResponse {
        throttle_time_ms,
        error_code,
        session_id,
        topics: Grouped::Values { topics, partitions },
        node_endpoints: List::Values(endpoints.as_slice()),
    };
    encode(call, &response)
}

fn encode(call: &Call<'_>, response: &FetchResponse<'_>) -> Option<Chain> {
    let header = &call.header;
    call.broker.encoder.borrow_mut().response(header.version, header.correlation_id, response).ok()
}

fn plan<'a>(call: &Call<'_>, request: &FetchRequest<'a>, session_use: &SessionUse) -> Plan<'a> {
    let (image, version) = (call.broker.image(), call.header.version);
    let read_committed = request.isolation_level == READ_COMMITTED;
    let mut plan = Plan::default();
    // A follower serves a consumer with a rack whatever its own setting is: during a rolling
    // restart, a leader may have the setting first.
    let allows_follower = version >= FOLLOWERS_SINCE && !request.rack_id.is_empty();
    let redirects = allows_follower && call.broker.shard.serves_from_followers();
    let spec = |partition: TopicPartition, asked: &Asked| {
        let rack = &request.rack_id;
        let preferred = redirects.then(|| follower_in_rack(call, &image, partition, rack));
        ReadSpec {
            offset: asked.fetch_offset,
            max_bytes: u32::try_from(asked.max_bytes).unwrap_or(0),
            // As in Kafka, no number below 0 names an epoch.
            leader_epoch: asked.current_leader_epoch.max(-1),
            last_epoch: asked.last_fetched_epoch,
            read_committed,
            allows_follower,
            preferred_replica: preferred.flatten().map_or(-1, |node| node.0),
        }
    };
    let guard = Guard::new(&image, call.peer, call.header.key);
    let authorize = |topic: &WireTopic<'_>| match guard.is_restricted() {
        true => authorize(&image, guard, request.replica_id, topic, version),
        false => Ok(()),
    };
    let mut decision = Ok(());
    if let SessionUse::Next(active) = session_use {
        let partitions = active.partitions().expect("this fetch has just become active");
        let mut decided = None;
        for (topic, asked) in partitions.iter() {
            if !decided.replace(topic).is_some_and(|last| std::ptr::eq(last, topic)) {
                decision = authorize(topic);
            }
            plan.add(decision.and_then(|()| locate(&image, topic, version, asked)), asked, spec);
        }
        return plan;
    }
    for item in request.topics.iter() {
        match item {
            Item::Topic(topic) => {
                decision = authorize(&topic);
                plan.topics.push(topic);
            }
            Item::Partition(asked) => {
                let topic = plan.topics.last().expect("a partition comes behind its topic");
                let located = decision.and_then(|()| locate(&image, topic, version, &asked));
                plan.add(located, &asked, spec);
            }
        }
    }
    plan
}

impl Plan<'_> {
    fn add(
        &mut self,
        located: Result<TopicPartition, ErrorCode>,
        asked: &Asked,
        spec: impl Fn(TopicPartition, &Asked) -> ReadSpec,
    ) {
        if let Ok(partition) = located {
            self.reads.push(FetchPartition { partition, read: spec(partition, asked) });
        }
        self.entries.push(Entry { index: asked.index, refused: located.err() });
    }
}

/// An in-sync follower with the consumer's rack and listener, unless the leader is in that rack.
fn follower_in_rack(
    call: &Call<'_>,
    image: &Image,
    id: TopicPartition,
    rack: &str,
) -> Option<NodeId> {
    let state = image.topic_by_id(id.topic)?.partition(id.partition)?;
    let is_near = |node: &NodeId| {
        image.broker(*node).is_some_and(|it| it.rack.as_deref() == Some(rack))
            && !call.broker.lacks_listener(image, call.peer, *node)
    };
    state.isr.iter().copied().find(is_near).filter(|_| !is_near(&state.leader))
}

/// A consumer needs Read on the topic. A client with a replica ID needs ClusterAction instead.
fn authorize(
    image: &Image,
    guard: Guard<'_>,
    replica_id: i32,
    named: &WireTopic<'_>,
    version: i16,
) -> Result<(), ErrorCode> {
    if replica_id >= 0 {
        let decision = guard.require(Operation::ClusterAction, Resource::CLUSTER);
        return decision.map_err(|_| ErrorCode::TopicAuthorizationFailed);
    }
    let name: &str = match version >= TOPIC_IDS_SINCE {
        true => &image.topic_by_id(named.topic_id).ok_or(ErrorCode::UnknownTopicId)?.name,
        false => &named.name,
    };
    guard.require(Operation::Read, ResourceType::Topic.named(name))
}

fn locate(
    image: &Image,
    named: &WireTopic<'_>,
    version: i16,
    asked: &Asked,
) -> Result<TopicPartition, ErrorCode> {
    let by_id = version >= TOPIC_IDS_SINCE;
    let topic = if by_id { image.topic_by_id(named.topic_id) } else { image.topic(&named.name) };
    let unknown =
        if by_id { ErrorCode::UnknownTopicId } else { ErrorCode::UnknownTopicOrPartition };
    let topic = topic.ok_or(unknown)?;
    let index = usize::try_from(asked.index).map_err(|_| ErrorCode::UnknownTopicOrPartition)?;
    if topic.partitions.get(index).is_none() {
        return Err(ErrorCode::UnknownTopicOrPartition);
    }
    if version < ZSTD_SINCE && topic.config.compression_type == CompressionType::Zstd {
        return Err(ErrorCode::UnsupportedCompressionType);
    }
    Ok(TopicPartition { topic: topic.id, partition: PartitionIndex(asked.index) })
}

/// How long to wait, and for how much.
fn rules(call: &Call<'_>, request: &FetchRequest<'_>, plan: &Plan<'_>) -> FetchRules {
    let size = |bytes: i32| usize::try_from(bytes).unwrap_or(0);
    let most_bytes = call.broker.settings.fetch_max_bytes.min(call.quota.most_bytes(call.broker));
    let max_bytes = size(request.max_bytes).min(most_bytes);
    // As in Kafka (`KafkaApis`), a partition that nobody knows ends no wait for the others: a
    // client that goes on asking for it would spin. What fails in a log is worth an answer now.
    let at_once = plan.reads.is_empty();
    FetchRules {
        max_wait_ms: if at_once { 0 } else { request.max_wait_ms.min(call.longest_wait_ms()) },
        min_bytes: size(request.min_bytes).min(max_bytes),
        max_bytes,
    }
}

/// The aborted transactions of all partitions, one after the other.
fn aborted_in(fetched: &FetchedAll) -> Vec<AbortedTransaction> {
    let all = fetched.iter().flat_map(|it| it.aborted.as_deref().unwrap_or_default());
    all.map(|(producer, first)| AbortedTransaction {
        producer_id: producer.0,
        first_offset: first.0,
    })
    .collect()
}

/// One for each entry of the plan, in order.
fn answers<'a>(
    call: &Call<'_>,
    request: &FetchRequest<'_>,
    plan: &Plan<'_>,
    fetched: FetchedAll,
    mut aborted: &'a [AbortedTransaction],
) -> Answers<'a> {
    let read_committed = request.isolation_level == READ_COMMITTED;
    let mut reads = plan.reads.iter();
    let mut fetched = fetched.into_iter();
    let answer = |entry: &Entry| {
        if let Some(error) = entry.refused {
            return PartitionData::refused(entry.index, error);
        }
        let (read, fetched) = (reads.next().expect("what is not refused is read"), fetched.next());
        let is_redirected = fetched.as_ref().is_some_and(|it| it.is_redirected);
        let count = fetched.as_ref().and_then(|it| it.aborted.as_deref()).map_or(0, <[_]>::len);
        let own = aborted.split_off(..count).filter(|_| read_committed);
        let mut data = answer(entry.index, fetched, own);
        if is_redirected {
            let (image, host) = (call.broker.image(), NodeId(read.read.preferred_replica));
            data.preferred_read_replica = call.broker.replica_id(&image, host, read.partition);
        }
        let sends_elsewhere = matches!(
            data.error_code,
            ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch
        );
        if sends_elsewhere && call.header.version >= LEADER_HINTS_SINCE {
            data.current_leader = Some(leader_of(call.broker, call.peer, read.partition));
        }
        data
    };
    plan.entries.iter().map(answer).collect()
}

fn answer<'a>(
    index: i32,
    fetched: Option<Fetched>,
    aborted: Option<&'a [AbortedTransaction]>,
) -> PartitionData<'a> {
    let Some(fetched) = fetched else {
        return PartitionData::refused(index, ErrorCode::NotLeaderOrFollower);
    };
    let mut data = match fetched.failure {
        Some(Failure::Corrupt) => PartitionData::refused(index, ErrorCode::CorruptMessage),
        Some(failure) => PartitionData::refused(index, code_of_failure(failure)),
        None => PartitionData::refused(index, ErrorCode::None),
    };
    data.high_watermark = fetched.high_watermark;
    data.last_stable_offset = fetched.last_stable_offset;
    data.log_start_offset = fetched.log_start;
    data.records = fetched.records;
    data.diverging_epoch = fetched.diverging.map(|diverging| {
        let (epoch, end_offset) = *diverging;
        EpochEndOffset { epoch, end_offset }
    });
    data.aborted_transactions = aborted.filter(|_| fetched.failure.is_none()).map(List::Values);
    data
}
