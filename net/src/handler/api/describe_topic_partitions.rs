//! DescribeTopicPartitions (key 75): topics sorted by name, in pages of partitions. The client
//! resumes from the cursor in the response (KIP-966).

use std::{collections::BTreeSet, ops::Range};

use millrace_engine::{
    meta::{Image, Topic, check_topic_name},
    types::{NodeId, PartitionIndex, TopicId, TopicPartition},
};

use crate::{
    handler::shared::{
        Broker, Context, Guard, Operation, Peer, ResourceType, filled,
        internal_topics::is_internal, permission::NOT_TOLD,
    },
    wire::{
        ApiKey, EncodedList, ErrorCode, PartitionEntry, election_wait,
        typed::describe_topic_partitions::{
            DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse, response::Cursor,
        },
    },
};

pub(in crate::handler) async fn describe_topic_partitions(
    Context { broker, peer, version, .. }: Context<'_>,
    request: DescribeTopicPartitionsRequest,
) -> EncodedList<DescribeTopicPartitionsResponse> {
    let image = broker.image();
    let guard = Guard::new(&image, peer, ApiKey::DescribeTopicPartitions);
    let mut page = Page {
        broker,
        peer,
        image: &image,
        guard,
        tells_waits: election_wait::TAG.is_in(&request.unknown_tagged_fields),
        entry: PartitionEntry::default(),
        response: EncodedList::new(DescribeTopicPartitionsResponse::default(), version),
    };
    let names = request.topics.iter().map(|topic| topic.name.as_str());
    let Some(start) = Start::of(&request) else {
        // As in Kafka, each name gets the error, and nothing is described.
        names.for_each(|name| page.refuse(name, ErrorCode::InvalidRequest));
        return page.response;
    };
    let most = broker.config.max_request_partition_size_limit;
    let limit = usize::try_from(request.response_partition_limit).unwrap_or(0).clamp(1, most);
    if request.topics.is_empty() {
        let topics = image.topics().skip_while(|topic| &*topic.name < start.topic);
        let visible = topics.filter(|topic| guard.sees_topic(&topic.name));
        page.fill(visible.map(|topic| (&*topic.name, Some(&**topic))), start, limit);
        return page.response;
    }
    // Each topic once, however often it is named.
    let names: BTreeSet<&str> = names.filter(|name| *name >= start.topic).collect();
    let is_allowed =
        |name: &&str| guard.require(Operation::Describe, ResourceType::Topic.named(name)).is_ok();
    let (allowed, denied): (Vec<_>, Vec<_>) = names.into_iter().partition(is_allowed);
    let topics = allowed.into_iter().map(|name| (name, image.topic(name).map(|topic| &**topic)));
    page.fill(topics, start, limit);
    denied.into_iter().for_each(|name| page.refuse(name, ErrorCode::TopicAuthorizationFailed));
    page.response
}

/// Where an answer begins.
#[derive(Clone, Copy)]
struct Start<'a> {
    topic: &'a str,
    partition: usize,
}

impl<'a> Start<'a> {
    /// What the request's cursor says; `None` where it names no partition, or a topic that is not
    /// among those asked for.
    fn of(request: &'a DescribeTopicPartitionsRequest) -> Option<Self> {
        let Some(cursor) = &request.cursor else { return Some(Self { topic: "", partition: 0 }) };
        let mut topics = request.topics.iter();
        let is_asked =
            request.topics.is_empty() || topics.any(|topic| topic.name == cursor.topic_name);
        let partition = usize::try_from(cursor.partition_index).ok()?;
        is_asked.then_some(Self { topic: &cursor.topic_name, partition })
    }
}

/// A response that is being built.
struct Page<'a> {
    broker: &'a Broker,
    peer: &'a Peer,
    image: &'a Image,
    guard: Guard<'a>,
    /// Whether the client has asked what the partitions without a leader wait for.
    tells_waits: bool,
    entry: PartitionEntry,
    response: EncodedList<DescribeTopicPartitionsResponse>,
}

impl Page<'_> {
    fn refuse(&mut self, name: &str, error: ErrorCode) {
        self.response.begin_topic(error, (Some(name), TopicId::NONE), false, 0);
        self.response.end_topic(NOT_TOLD);
    }

    /// Describes `topics`, whose names ascend, up to `left` partitions, and says where to go on.
    fn fill<'t>(
        &mut self,
        topics: impl Iterator<Item = (&'t str, Option<&'t Topic>)>,
        start: Start<'_>,
        mut left: usize,
    ) {
        for (name, topic) in topics {
            if left == 0 {
                return self.response.set_cursor(cursor(name, 0));
            }
            let count = topic.map_or(0, |topic| topic.partitions.len());
            let first = if name == start.topic { start.partition.min(count) } else { 0 };
            let end = count.min(first + left);
            left -= end - first;
            match topic {
                Some(topic) => self.begin_described(topic, first..end),
                None => self.begin_missing(name),
            }
            self.response.end_topic(self.guard.operations(ResourceType::Topic.named(name), true));
            if end < count {
                return self.response.set_cursor(cursor(name, end));
            }
        }
    }

    /// As in Metadata, but a partition without a leader has no error, as in Kafka.
    fn begin_described(&mut self, topic: &Topic, indexes: Range<usize>) {
        let Self { broker, peer, image, tells_waits, ref mut entry, ref mut response, .. } = *self;
        let is_internal = is_internal(&topic.name) || image.is_audit_log(topic);
        let name = Some(&*topic.name);
        response.begin_topic(ErrorCode::None, (name, topic.id), is_internal, indexes.len());
        for (index, state) in (0..).zip(&topic.partitions).take(indexes.end).skip(indexes.start) {
            let partition = TopicPartition { topic: topic.id, partition: PartitionIndex(index) };
            broker.describe_partition((image, peer), partition, state, entry);
            let id = |host: &NodeId| broker.replica_id(image, *host, partition);
            entry.eligible = state.eligible.iter().map(id).collect();
            entry.last_known_leader = state.last_known_leader().as_ref().map(id);
            let status = broker.quorum.as_ref().filter(|_| tells_waits && entry.leader < 0);
            let wait = status.and_then(|it| it.election_wait(partition));
            entry.tags = wait.as_ref().map(election_wait::encode).unwrap_or_default();
            response.add_partition(entry);
        }
    }

    fn begin_missing(&mut self, name: &str) {
        let error = match check_topic_name(name) {
            Ok(()) => ErrorCode::UnknownTopicOrPartition,
            Err(_) => ErrorCode::InvalidTopicException,
        };
        self.response.begin_topic(error, (Some(name), TopicId::NONE), is_internal(name), 0);
    }
}

fn cursor(topic: &str, partition: usize) -> Cursor {
    let partition = i32::try_from(partition).expect("a topic has few partitions");
    filled!(Cursor { topic_name: topic.into(), partition_index: partition })
}
