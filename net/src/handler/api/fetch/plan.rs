//! Checks the partitions of a Fetch against the metadata and the ACLs, and tells the connection's
//! watch which of them to read. The next request of a session checks only what it changes.

use std::sync::Arc;

use millrace_engine::{
    acl::Resource,
    io::runtime::RealEnv,
    meta::{Image, Topic},
    shard::{
        FetchWatch,
        reads::{FetchPartition, ReadSpec},
    },
    types::{NodeId, PartitionIndex, TopicPartition},
};
use smallvec::SmallVec;

use crate::{
    handler::shared::{DEBUGGING_CONSUMER, Guard, Operation, ResourceType, call::Call},
    session::{
        ActiveFetch,
        watch::{Followed, Terms, Watched},
    },
    wire::{
        ErrorCode, Item, Topic as WireTopic,
        fetch::{FetchPartition as Asked, FetchRequest},
    },
};

/// From this version on topics are named by their ids (KIP-516).
pub(super) const TOPIC_IDS_SINCE: i16 = 13;

/// From this version on a consumer names its rack, and may read from a follower (KIP-392).
const FOLLOWERS_SINCE: i16 = 11;

pub(super) const READ_COMMITTED: i8 = 1;

/// What a response needs besides the watch. The tag of a partition is its place in the request, or
/// its number in the session.
#[derive(Default)]
pub(super) struct Plan<'a> {
    /// The topics that the request names. It is empty if the session names them.
    topics: SmallVec<[WireTopic<'a>; 1]>,
    /// In the order of their turn.
    refused: Vec<Refused>,
}

/// A partition that gets an error without a read.
pub(super) struct Refused {
    pub(super) tag: u32,
    pub(super) turn: u64,
    pub(super) index: i32,
    pub(super) error: ErrorCode,
}

impl<'a> Plan<'a> {
    pub(super) fn topics(&self) -> &[WireTopic<'a>] {
        &self.topics
    }

    pub(super) fn refused(&self) -> &[Refused] {
        &self.refused
    }

    /// Plans a request that names all its partitions.
    pub(super) fn of_request(
        call: &Call<'_>,
        request: &FetchRequest<'a>,
        watched: &mut Watched,
    ) -> Self {
        let (image, mut plan) = (call.broker.image(), Self::default());
        let checks = Checks::new(call, request, &image);
        watched.followed = None;
        watched.watch.clear();
        let (mut topic, mut tag) = (Err(ErrorCode::UnknownTopicOrPartition), 0);
        for item in request.topics.iter() {
            match item {
                Item::Topic(named) => {
                    topic = checks.topic(&named);
                    plan.topics.push(named);
                }
                Item::Partition(asked) => {
                    let read = topic.and_then(|topic| checks.partition(topic, &asked));
                    plan.add(&mut watched.watch, (tag, tag.into()), asked.index, read);
                    tag += 1;
                }
            }
        }
        plan
    }

    /// Plans the request that has just become the active fetch of its session.
    pub(super) fn of_session(
        call: &Call<'_>,
        request: &FetchRequest<'_>,
        active: &ActiveFetch,
        watched: &mut Watched,
    ) -> Self {
        let (image, mut plan) = (call.broker.image(), Self::default());
        let checks = Checks::new(call, request, &image);
        let partitions = active.partitions().expect("this fetch has just become active");
        let (terms, mut numbers) = match watched.followed.take() {
            Some(mut last) if active.follows(&last.session) && checks.keeps(&last.terms) => {
                last.refused.extend(partitions.changed());
                last.refused.sort_unstable_by_key(|it| (partitions.get(*it).map(|it| it.2), *it));
                last.refused.dedup();
                (last.terms, last.refused)
            }
            _ => {
                watched.watch.clear();
                (checks.terms(), partitions.in_turn())
            }
        };
        let mut checked = None;
        for number in numbers.drain(..) {
            let Some((named, asked, turn)) = partitions.get(number) else {
                watched.watch.unwant(number);
                continue;
            };
            checked.take_if(|(last, _)| !std::ptr::eq(*last, named));
            let (_, topic) = *checked.get_or_insert_with(|| (named, checks.topic(named)));
            let read = topic.and_then(|topic| checks.partition(topic, asked));
            plan.add(&mut watched.watch, (number, turn), asked.index, read);
        }
        numbers.extend(plan.refused.iter().map(|it| it.tag));
        watched.followed = Some(Followed { session: active.mark(), terms, refused: numbers });
        plan
    }

    fn add(
        &mut self,
        watch: &mut FetchWatch<RealEnv>,
        (tag, turn): (u32, u64),
        index: i32,
        read: Result<FetchPartition, ErrorCode>,
    ) {
        match read {
            Ok(read) => watch.want(tag, turn, read),
            Err(error) => {
                watch.unwant(tag);
                self.refused.push(Refused { tag, turn, index, error });
            }
        }
    }
}

/// The checks of one request in one image.
struct Checks<'a> {
    call: &'a Call<'a>,
    request: &'a FetchRequest<'a>,
    image: &'a Image,
    guard: Guard<'a>,
    allows_follower: bool,
    redirects: bool,
}

impl<'a> Checks<'a> {
    fn new(call: &'a Call<'a>, request: &'a FetchRequest<'a>, image: &'a Image) -> Self {
        // A follower serves a consumer with a rack whatever its own setting is: during a rolling
        // restart, a leader may have the setting first.
        let has_rack = call.header.version >= FOLLOWERS_SINCE && !request.rack_id.is_empty();
        // Another consumer is sent on to the leader, which has the high watermark sooner.
        let allows_follower = has_rack || request.replica_id == DEBUGGING_CONSUMER;
        let redirects = has_rack && call.broker.shard.serves_from_followers();
        let guard = Guard::new(image, call.peer, call.header.key);
        Self { call, request, image, guard, allows_follower, redirects }
    }

    fn terms(&self) -> Terms {
        Terms {
            image_version: self.image.version(),
            api_version: self.call.header.version,
            isolation_level: self.request.isolation_level,
            rack: (*self.request.rack_id).into(),
        }
    }

    /// Whether the checks of a consumer's earlier request under `terms` still hold.
    fn keeps(&self, terms: &Terms) -> bool {
        let Terms { image_version, api_version, isolation_level, rack } = terms;
        self.request.replica_id < 0
            && *image_version == self.image.version()
            && *api_version == self.call.header.version
            && *isolation_level == self.request.isolation_level
            && **rack == *self.request.rack_id
    }

    fn topic(&self, named: &WireTopic<'_>) -> Result<&'a Arc<Topic>, ErrorCode> {
        let version = self.call.header.version;
        if self.guard.is_restricted() {
            authorize(self.image, self.guard, self.request.replica_id, named, version)?;
        }
        match version >= TOPIC_IDS_SINCE {
            true => self.image.topic_by_id(named.topic_id).ok_or(ErrorCode::UnknownTopicId),
            false => self.image.topic(&named.name).ok_or(ErrorCode::UnknownTopicOrPartition),
        }
    }

    fn partition(&self, topic: &Topic, asked: &Asked) -> Result<FetchPartition, ErrorCode> {
        let partition = TopicPartition { topic: topic.id, partition: PartitionIndex(asked.index) };
        topic.partition(partition.partition).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        let rack = &self.request.rack_id;
        let preferred =
            self.redirects.then(|| follower_in_rack(self.call, self.image, partition, rack));
        let read = ReadSpec {
            offset: asked.fetch_offset,
            max_bytes: u32::try_from(asked.max_bytes).unwrap_or(0),
            // As in Kafka, no number below 0 names an epoch.
            leader_epoch: asked.current_leader_epoch.max(-1),
            last_epoch: asked.last_fetched_epoch,
            read_committed: self.request.isolation_level == READ_COMMITTED,
            allows_follower: self.allows_follower,
            preferred_replica: preferred.flatten().map_or(-1, |node| node.0),
        };
        Ok(FetchPartition { partition, read })
    }
}

/// An in-sync follower with the consumer's rack and listener, unless the leader is in that rack.
/// Only the leader redirects.
fn follower_in_rack(
    call: &Call<'_>,
    image: &Image,
    id: TopicPartition,
    rack: &str,
) -> Option<NodeId> {
    let state = image.topic_by_id(id.topic)?.partition(id.partition)?;
    if state.leader != image.node_id() {
        return None;
    }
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
