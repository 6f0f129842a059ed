//! Fetch (key 1): reads from the shards that own the partitions, and waits for records if needed.
//! The response shares the buffers of the log.
//!
//! A request is sessionless, starts a fetch session or continues one (KIP-227, `crate::session`).
//! In each case the connection's watches spare it the partitions that have not changed.

mod answers;
mod plan;

use std::{
    future::poll_fn,
    pin::pin,
    task::{Context, Poll},
};

use millrace_engine::{
    acl::Resource,
    io::{Clock, buf::Chain, runtime::RealEnv},
    shard::{
        FetchWatch,
        reads::{FetchPartition, FetchRules, FetchedAll},
    },
};

use self::{
    answers::{aborted_in, answers},
    plan::{Plan, TOPIC_IDS_SINCE},
};
use crate::{
    handler::shared::{
        Broker, Guard, Operation, ResourceType, call::Call, handovers::await_handover,
        leader_hints::endpoints_of, response_budgets::ReadSpeed,
    },
    session::{ActiveFetch, Reader, Resumed, watch::Watched},
    wire::{
        Decode, ErrorCode, Grouped, List, Topic as WireTopic,
        fetch::{FetchRequest, FetchResponse, PartitionData},
    },
};

/// How a request uses fetch sessions.
enum SessionUse {
    /// It uses none.
    Sessionless,
    /// It asks for a new session.
    First(Reader),
    /// It continues a session.
    Next(ActiveFetch),
}

pub(in crate::handler) async fn fetch(call: Call<'_>) -> Option<Chain> {
    let request = call.decoded(FetchRequest::read(call.body, call.header.version))?;
    await_handover(call.broker.incoming_among(request.topics.iter(), |it| it.index)).await;
    let session_use = match session_use(&call, &request) {
        Ok(session_use) => session_use,
        Err(error) => return respond(&call, 0, error, 0, &[], &[]),
    };
    let (kept, budget) = call.peer.watches.take().unzip();
    let mut watched = kept.unwrap_or_else(|| {
        let mut watch = call.broker.shard.fetch_watch();
        watch.end_waits_with(call.peer.order.wait_end.clone());
        Box::new(Watched { watch, followed: None })
    });
    if watched.watch.has_slow_reads() {
        call.peer.read_speed.set(ReadSpeed::Slow);
    }
    watched.watch.set_budget(call.broker.responses.of(call.peer.read_speed.get()).clone());
    let plan = match &session_use {
        SessionUse::Next(active) => Plan::of_session(&call, &request, active, &mut watched),
        _ => Plan::of_request(&call, &request, &mut watched),
    };
    let fetched = {
        let rules = rules(&call, &request, &watched.watch);
        let mut read = pin!(watched.watch.fetch(rules));
        // Polled in place: the future of each fetch is on the heap, and is to stay small.
        poll_fn(|context| match session_use.poll_over(context) {
            Poll::Ready(()) => Poll::Ready(None),
            // Followers use the peer protocol, so a replica ID gets NotLeaderOrFollower.
            Poll::Pending if request.replica_id >= 0 => Poll::Ready(None),
            Poll::Pending => read.as_mut().poll(context).map(Some),
        })
        .await
    };
    if fetched.iter().flatten().any(|it| it.failure.is_some()) && call.broker.lags_behind_node() {
        Box::pin(call.broker.catch_up()).await;
    }
    let response = conclude(&call, &request, &session_use, &plan, &mut watched.watch, fetched);
    drop(budget);
    if request.replica_id < 0 {
        call.peer.watches.keep(watched, &call.broker.watch_budget);
    }
    response
}

/// Builds the response. Without `fetched`, nothing was read.
fn conclude(
    call: &Call<'_>,
    request: &FetchRequest<'_>,
    session_use: &SessionUse,
    plan: &Plan<'_>,
    watch: &mut FetchWatch<RealEnv>,
    mut fetched: Option<FetchedAll>,
) -> Option<Chain> {
    if let SessionUse::Next(active) = session_use
        && active.partitions().is_none()
    {
        call.quota.fetched(call.broker, call.peer, 0);
        let (error, id) = (ErrorCode::InvalidFetchSessionEpoch, active.session_id());
        return respond(call, 0, error, id, &[], &[]);
    }
    fetched.iter_mut().for_each(|it| withhold_if_access_ended(call, watch, it));
    let bytes = fetched.iter().flatten().map(|it| it.records.len()).sum();
    let decision = call.quota.fetched(call.broker, call.peer, bytes);
    let told_ms = decision.throttle_time_ms;
    if decision.is_held_back {
        return throttled_response(call, session_use, told_ms);
    }
    let aborted = aborted_in(fetched.as_deref().unwrap_or_default());
    let (tags, mut answers) = answers(call, request, plan, watch, fetched, &aborted);
    watch.settle();
    match session_use {
        SessionUse::Sessionless => {
            respond(call, told_ms, ErrorCode::None, 0, plan.topics(), &answers)
        }
        SessionUse::First(reader) => {
            let mut sessions = call.broker.sessions.borrow_mut();
            let id = sessions.begin(*reader, request, &answers, now_ms(call.broker));
            respond(call, told_ms, ErrorCode::None, id, plan.topics(), &answers)
        }
        SessionUse::Next(active) => {
            let mut partitions = active.partitions().expect("this fetch is still the active one");
            partitions.choose_news(&tags, &mut answers);
            let topics = partitions.topics_of_news();
            respond(call, told_ms, ErrorCode::None, active.session_id(), &topics, &answers)
        }
    }
}

/// Drops the records that the client may not have any more, because its SASL session has ended or
/// an ACL has changed while it waited. Its next request gets the error.
fn withhold_if_access_ended(
    call: &Call<'_>,
    watch: &FetchWatch<RealEnv>,
    fetched: &mut FetchedAll,
) {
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
        for (read, fetched) in watch.pending().filter(|it| it.remembered.is_none()).zip(fetched) {
            if guard.is_restricted() && !fetched.records.is_empty() && !may_read(read.wanted) {
                fetched.records = Chain::default();
            }
        }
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

/// How long to wait, and for how much.
fn rules(call: &Call<'_>, request: &FetchRequest<'_>, watch: &FetchWatch<RealEnv>) -> FetchRules {
    let size = |bytes: i32| usize::try_from(bytes).unwrap_or(0);
    let most_bytes = call.broker.settings.fetch_max_bytes.min(call.quota.most_bytes(call.broker));
    let max_bytes = size(request.max_bytes).min(most_bytes);
    // As in Kafka (`KafkaApis`), a partition that nobody knows ends no wait for the others: a
    // client that goes on asking for it would spin. What fails in a log is worth an answer now.
    let at_once = watch.topics().len() == 0;
    FetchRules {
        max_wait_ms: if at_once { 0 } else { request.max_wait_ms.min(call.longest_wait_ms()) },
        min_bytes: size(request.min_bytes).min(max_bytes),
        max_bytes,
    }
}
