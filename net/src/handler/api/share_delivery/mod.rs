//! ShareFetch (key 78) and ShareAcknowledge (key 79). Both need Read on the group and the topics.
//!
//! A request first waits until its acknowledgements are durable, for all partitions at once. A
//! fetch locks records only then, so that a slow disk uses up none of their lock time. Their
//! delivery counts as an attempt once the connection has sent the response. A ShareAcknowledge
//! request hands its session on before it waits, so that the next one shares its write.

mod request;
mod response;

use std::{collections::BTreeMap, time::Duration};

use millrace_engine::{
    io::{Clock, buf::Chain, race},
    shard::Receipt,
    types::{TopicPartition, lean::LeanCollect},
};

use self::{
    request::{Acknowledgements, Fetch, ShareRequest, invalid},
    response::{acknowledge_status, encode, fetch_status},
};
use crate::{
    handler::shared::{
        Guard, Operation, ResourceType, Steps, call::Call, fan_out, handovers::await_handover,
    },
    limits::{SHARE_QUOTA_DIVISOR, SHARE_UNKNOWN_PARTITIONS_MAX},
    session::share::{CLOSING_EPOCH, OPENING_EPOCH, Session},
    wire::{
        ErrorCode,
        share::{PartitionResult, ShareResponse, Status},
    },
};

type Results = BTreeMap<TopicPartition, PartitionResult>;

pub(in crate::handler) async fn serve(call: Call<'_>, request: ShareRequest) -> Option<Chain> {
    let wait_ms = request.fetch.as_ref().map_or(0, |it| it.max_wait_ms.min(call.longest_wait_ms()));
    let wait = Duration::from_millis(u64::try_from(wait_ms).unwrap_or(0));
    let until = now(&call) + wait;
    let mut added = request.fetch.iter().flat_map(|it| &it.added);
    await_handover(added.find_map(|id| call.broker.handovers().incoming(*id))).await;
    let mut session = match take_session(&call, &request) {
        Ok(session) => session,
        Err(status) => {
            drop(request);
            if status.0 == ErrorCode::ShareSessionLimitReached {
                // As in Kafka, or the client would repeat its request at once.
                race(call.broker.shard.env().sleep(wait), call.closed.wait()).await;
            }
            return encode(&call, ShareResponse { status, ..ShareResponse::default() });
        }
    };
    if let Some(name) = session.holder.dead_letter_topic_to_create() {
        call.broker.create_dead_letter_topic(call.peer, &name);
    }
    let lock_duration_ms =
        session.holder.settings().lock_duration_ms.try_into().unwrap_or(i32::MAX);
    let durable = acknowledge(&call, &session, request.acknowledgements).await;
    let respond = async |partitions: Results| {
        if call.broker.lags_behind_node() {
            Box::pin(call.broker.catch_up()).await;
        }
        encode(&call, ShareResponse { lock_duration_ms, partitions, ..ShareResponse::default() })
    };
    if request.fetch.is_none() && request.epoch != CLOSING_EPOCH {
        call.peer.share_sessions.put(request.member, session);
        call.peer.order.placed.fire();
        return respond(durable.await).await;
    }
    let mut partitions = durable.await;
    if request.epoch == OPENING_EPOCH {
        partitions.extend(session.partitions().iter().map(|id| (*id, PartitionResult::default())));
    }
    let is_closed = match &request.fetch {
        _ if request.epoch == CLOSING_EPOCH => true,
        Some(asked) if asked.limits.max_records > 0 => {
            let fetching = fetch(&call, &mut session, asked, until, &mut partitions);
            // The end of the connection comes first, so that nothing is locked for nobody.
            race(call.closed.wait(), fetching).await.is_some()
        }
        _ => false,
    };
    if !is_closed {
        call.peer.share_sessions.put(request.member, session);
    } else if request.epoch == CLOSING_EPOCH {
        session.holder.close().await;
    }
    respond(partitions).await
}

fn now(call: &Call<'_>) -> Duration {
    Duration::from_nanos(call.broker.shard.env().monotonic_ns())
}

/// Checks the request as a whole, and returns its session with the request's partitions.
fn take_session(call: &Call<'_>, request: &ShareRequest) -> Result<Session, Status> {
    let (image, group) = (call.broker.image(), request.member.0.as_str());
    if image.share_version() < 1 {
        return Err(ErrorCode::UnsupportedVersion.into());
    }
    if group.is_empty() {
        return Err(invalid("Invalid group id in the request."));
    }
    let guard = Guard::new(&image, call.peer, call.header.key);
    guard.require(Operation::Read, ResourceType::Group.named(group))?;
    request.check()?;
    let mut session = match call.peer.share_sessions.take(&request.member, request.epoch) {
        Err(_) if request.epoch == OPENING_EPOCH => {
            let mut holder = call.broker.shard.share_session(group.into());
            holder.end_waits_with(call.peer.order.wait_end.clone());
            if request.fetch.as_ref().is_some_and(|it| it.spares_last_attempts) {
                holder.spare_last_attempts();
            }
            let count = call.broker.nodes.share_sessions(call.broker.shard.id());
            let counted = count.add(holder.settings().max_sessions);
            let counted = counted.filter(|_| !call.peer.share_sessions.is_full());
            Session::new(holder, counted.ok_or(ErrorCode::ShareSessionLimitReached)?)
        }
        found => found?,
    };
    if let Some(fetch) = &request.fetch {
        session.update(fetch.added.iter().copied(), &fetch.forgotten);
    }
    let named = session.partitions().len().max(request.acknowledgements.len());
    if named > image.partition_count() + SHARE_UNKNOWN_PARTITIONS_MAX {
        // Clients open a new session after this error, with their current partitions.
        let message = "The share session was closed because it names too many unknown partitions.";
        return Err(Status(ErrorCode::ShareSessionNotFound, Some(message)));
    }
    Ok(session)
}

/// Checks that the partition exists, and that the client may read it.
fn admit(call: &Call<'_>, id: TopicPartition) -> Result<(), Status> {
    let image = call.broker.image();
    let topic = image.topic_by_id(id.topic).ok_or(ErrorCode::UnknownTopicId)?;
    let guard = Guard::new(&image, call.peer, call.header.key);
    guard.require(Operation::Read, ResourceType::Topic.named(&topic.name))?;
    topic.partition(id.partition).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    Ok(())
}

/// Sends the acknowledgements to their partitions. The returned future waits until all are durable.
async fn acknowledge(
    call: &Call<'_>,
    session: &Session,
    all: Acknowledgements,
) -> impl Future<Output = Results> + use<> {
    let (mut begun, mut steps) = (Vec::new(), Steps::new(call.broker.shard.env()));
    for (id, list) in all {
        let list = list.ok_or(invalid("An acknowledgement batch has invalid offsets or types."));
        let saving = match admit(call, id).and(list) {
            Ok(list) if list.is_empty() => Err(Status::default()),
            Ok(list) => Ok(session.holder.begin_acknowledge(id, list).await),
            Err(status) => Err(status),
        };
        begun.push((id, saving));
        steps.count(1).await;
    }
    let results = fan_out::answers(begun, |(id, saving)| async move {
        let outcome = async { saving?.await.map_err(acknowledge_status) };
        let acknowledge = outcome.await.err().unwrap_or_default();
        (id, PartitionResult { acknowledge, ..PartitionResult::default() })
    });
    async { results.await.into_iter().collect_map() }
}

async fn fetch(
    call: &Call<'_>,
    session: &mut Session,
    asked: &Fetch,
    until: Duration,
    results: &mut Results,
) {
    let wanted = session.admitted(call.broker.image().version(), |id| {
        admit(call, id).map_err(|status| results.entry(id).or_default().fetch = status).is_ok()
    });
    // Acknowledgements wait for a throttle too, so it must stay shorter than the locks.
    if wanted.is_empty() || call.quota.is_exceeded(call.broker) {
        return;
    }
    let (broker, mut limits) = (call.broker, asked.limits);
    let most_bytes =
        broker.settings.fetch_max_bytes.min(call.quota.most_bytes(broker) / SHARE_QUOTA_DIVISOR);
    limits.max_bytes = limits.max_bytes.min(most_bytes);
    limits.min_bytes = limits.min_bytes.min(limits.max_bytes);
    session.holder.set_budget(broker.responses.of(call.peer.read_speed.get()).clone());
    let wait = until.saturating_sub(now(call));
    let (receipt, mut is_whole) = (Receipt::new(&broker.share_downloads), true);
    for (id, outcome) in session.holder.fetch(&wanted, limits, wait, &receipt).await {
        broker.recorder.fetched(id.topic, outcome.as_ref().ok().map(|it| it.records.len()));
        let (result, has_locks) = (results.entry(id).or_default(), outcome.is_ok());
        // An ACL may have changed during the wait, or the SASL session may have ended.
        match admit(call, id).and(outcome.map_err(fetch_status)) {
            Ok(_) if call.peer.login.has_expired(broker.shard.env()) => {}
            Ok(found) => {
                result.records = found.records;
                result.acquired.extend(found.acquired.into_iter().map(|it| (it.offsets, it.count)));
            }
            Err(status) => result.fetch = status,
        }
        is_whole &= !has_locks || !result.acquired.is_empty();
    }
    if is_whole {
        call.peer.share_sessions.expect_send(receipt);
    }
}
