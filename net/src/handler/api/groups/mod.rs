//! The consumer group APIs. Each handler turns a request of any version into a call to the group
//! coordinator, and the outcome into a response.
//!
//! The differences between protocol versions live here. The group logic lives in the coordinator,
//! which may be on another shard.

mod admin;
mod consumer;
mod gather;
mod join;
mod members;
mod not_found;
mod offset_commit;
mod offset_fetch;
mod share;
mod share_offsets;
pub(in crate::handler) mod streams;
mod sync;
mod txn_offset_commit;

use std::{sync::Arc, time::Duration};

use millrace_engine::{
    group::call::{Call, Caller, Opaque, Outcome, Refusal},
    io::Clock,
    limits::METADATA_HOLD,
    meta::{Image, Topic},
    types::{MirrorState, PartitionIndex, TopicId},
};

pub(in crate::handler) use self::{
    admin::{delete_groups, describe_groups, list_groups},
    consumer::{beating, consumer_group_describe, consumer_group_heartbeat},
    join::{join_group, joining},
    members::{heartbeat, leave_group},
    offset_commit::{offset_commit, offset_delete},
    offset_fetch::{GROUP_ERROR_SINCE, MANY_GROUPS_SINCE, offset_fetch},
    share::{share_group_describe, share_group_heartbeat, share_heartbeat_of},
    share_offsets::{
        alter_share_group_offsets, delete_share_group_offsets, describe_share_group_offsets,
    },
    sync::{sync_group, syncing},
    txn_offset_commit::txn_offset_commit,
};
use crate::{
    handler::shared::{Broker, Context, Peer, errors::code_of_group_refusal},
    wire::{
        ErrorCode,
        mirror::COPYING_CLIENT_SUFFIX,
        typed::{Bytes, StrBytes, Uuid, topic_id},
    },
};

/// From this version on OffsetCommit and OffsetFetch name topics by their ids (KIP-848).
pub(in crate::handler) const TOPIC_IDS_SINCE: i16 = 10;

/// How often [`ask_when_ready`] tries.
const READY_POLL: Duration = Duration::from_millis(10);

/// The kind of client that changes the offsets of a group.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::handler) enum OffsetWriter {
    Ordinary,
    /// `millrace mirror run`. It may have been suspended during a cut-over.
    Mirror,
}

impl OffsetWriter {
    pub(in crate::handler) fn of(client_id: Option<&str>) -> Self {
        let is_mirror = client_id.is_some_and(|it| it.ends_with(COPYING_CLIENT_SUFFIX));
        if is_mirror { Self::Mirror } else { Self::Ordinary }
    }

    /// Refuses the mirror unless the topic is being copied.
    fn check(self, image: &Image, topic: TopicId) -> Result<(), ErrorCode> {
        let is_allowed =
            self == Self::Ordinary || image.mirror_state(topic) == MirrorState::Copying;
        is_allowed.then_some(()).ok_or(ErrorCode::PolicyViolation)
    }
}

/// Asks the coordinator of the group that `call` names.
async fn ask(broker: &Broker, call: Call) -> Outcome {
    let coordinator = call.group().and_then(|group| broker.shard.coordinator_of(group));
    match coordinator {
        Some(coordinator) => broker.shard.call_group(coordinator, call).await,
        // Whoever looks it up makes its topic.
        None => Err(Refusal::NotCoordinator),
    }
}

/// As [`ask`], and lets the next request of `peer` start once the call has its place.
async fn ask_in_order(broker: &Broker, peer: &Peer, call: Call) -> Outcome {
    let coordinator = call.group().and_then(|group| broker.shard.coordinator_of(group));
    broker.in_order(peer).call_group(coordinator.ok_or(Refusal::NotCoordinator)?, call).await
}

/// As [`ask`], but a cluster member that is about to coordinate the group tries again for a moment.
/// Another node may have named it before it has opened the offsets topic, and librdkafka hands a
/// NOT_COORDINATOR of OffsetFetch to the application.
async fn ask_when_ready(broker: &Broker, call: Call) -> Outcome {
    let is_about_to_serve = || {
        let image = broker.image();
        let coordinator = call.group().and_then(|group| broker.shard.coordinator_of(group));
        let state = coordinator.and_then(|it| image.topic_by_id(it.topic)?.partition(it.partition));
        state.is_none_or(|state| state.leader == image.node_id()) && !broker.shard.is_stopping()
    };
    if broker.quorum.is_some() {
        for _ in 0..METADATA_HOLD.as_millis() / READY_POLL.as_millis() {
            match ask(broker, call.clone()).await {
                Err(Refusal::NotCoordinator) if is_about_to_serve() => {}
                outcome => return outcome,
            }
            broker.shard.env().sleep(READY_POLL).await;
        }
    }
    ask(broker, call).await
}

/// The error code for one who acts as a member: of a group that is not there nobody is one.
fn code_for_member(refusal: &Refusal) -> ErrorCode {
    match refusal {
        Refusal::NoSuchGroup => ErrorCode::UnknownMemberId,
        other => code_of_group_refusal(other),
    }
}

/// The error code of one thing out of several.
fn code_of(done: &Result<(), Refusal>) -> ErrorCode {
    done.as_ref().err().map_or(ErrorCode::None, code_of_group_refusal)
}

/// The topic that a request about offsets names.
fn topic_of<'a>(
    image: &'a Image,
    version: i16,
    name: &str,
    id: Uuid,
) -> Result<&'a Arc<Topic>, ErrorCode> {
    if version >= TOPIC_IDS_SINCE {
        image.topic_by_id(topic_id(id)).ok_or(ErrorCode::UnknownTopicId)
    } else {
        image.topic(name).ok_or(ErrorCode::UnknownTopicOrPartition)
    }
}

/// Its name, if it has that partition.
fn name_of(topic: &Topic, partition: i32) -> Result<Arc<str>, ErrorCode> {
    let known = topic.partition(PartitionIndex(partition));
    known.map(|_| topic.name.clone()).ok_or(ErrorCode::UnknownTopicOrPartition)
}

/// Who sends a request, as its fields say.
fn caller(group: &str, generation: i32, member_id: &str, instance_id: Option<&StrBytes>) -> Caller {
    Caller {
        group: group.to_owned(),
        generation,
        member_id: member_id.to_owned(),
        instance_id: text(instance_id),
    }
}

fn text(text: Option<&StrBytes>) -> Option<String> {
    text.map(ToString::to_string)
}

fn opaque(bytes: &Bytes) -> Opaque {
    Opaque::from(&bytes[..])
}

/// The same bytes, not copied.
fn bytes(opaque: Opaque) -> Bytes {
    Bytes::from_owner(opaque)
}
