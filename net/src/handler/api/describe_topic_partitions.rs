//! DescribeTopicPartitions (key 75): topics sorted by name, in pages of partitions. The client
//! resumes from the cursor in the response (KIP-966).

use std::collections::BTreeSet;

use millrace_engine::{
    meta::{Image, PartitionState, Replicas, Topic, check_topic_name},
    types::{NodeId, PartitionIndex, TopicPartition},
};

use crate::{
    handler::shared::{
        Broker, Context, Guard, Operation, Peer, ResourceType, filled, internal_topics::is_internal,
    },
    wire::{
        ApiKey, ErrorCode, election_wait,
        typed::{
            describe_topic_partitions::{
                DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse,
                DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
                response::Cursor,
            },
            uuid,
        },
    },
};

pub(in crate::handler) async fn describe_topic_partitions(
    Context { broker, peer, .. }: Context<'_>,
    request: DescribeTopicPartitionsRequest,
) -> DescribeTopicPartitionsResponse {
    let mut response = respond(broker, peer, &request);
    if election_wait::TAG.is_in(&request.unknown_tagged_fields) {
        response.topics.iter_mut().for_each(|topic| add_waits(broker, topic));
    }
    response
}

fn add_waits(broker: &Broker, described: &mut DescribeTopicPartitionsResponseTopic) {
    let image = broker.image();
    let topic = described.name.as_deref().and_then(|name| image.topic(name));
    let Some((status, topic)) = broker.quorum.as_ref().zip(topic) else { return };
    for it in described.partitions.iter_mut().filter(|it| it.leader_id < 0) {
        let id = TopicPartition { topic: topic.id, partition: PartitionIndex(it.partition_index) };
        if let Some(wait) = status.election_wait(id) {
            it.unknown_tagged_fields = election_wait::encode(&wait);
        }
    }
}

fn respond(
    broker: &Broker,
    peer: &Peer,
    request: &DescribeTopicPartitionsRequest,
) -> DescribeTopicPartitionsResponse {
    let Some(start) = Start::of(request) else { return refused(request) };
    let most = broker.config.max_request_partition_size_limit;
    let limit = usize::try_from(request.response_partition_limit).unwrap_or(0).clamp(1, most);
    let image = broker.image();
    let guard = Guard::new(&image, peer, ApiKey::DescribeTopicPartitions);
    if request.topics.is_empty() {
        let names = image.topics().map(|topic| &*topic.name).filter(|name| *name >= start.topic);
        let visible = names.filter(|name| guard.sees_topic(name));
        return page(broker, peer, &image, visible, start, limit);
    }
    // Each topic once, however often it is named.
    let names = request.topics.iter().map(|topic| topic.name.as_str());
    let names: BTreeSet<&str> = names.filter(|name| *name >= start.topic).collect();
    let is_allowed =
        |name: &&str| guard.require(Operation::Describe, ResourceType::Topic.named(name)).is_ok();
    let (allowed, denied): (Vec<_>, Vec<_>) = names.into_iter().partition(is_allowed);
    let mut response = page(broker, peer, &image, allowed.into_iter(), start, limit);
    response.topics.extend(denied.into_iter().map(|name| {
        filled!(DescribeTopicPartitionsResponseTopic {
            error_code: ErrorCode::TopicAuthorizationFailed.code(),
            name: Some(name.into())
        })
    }));
    response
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

/// Refuses a request as a whole, as Kafka does: an error for each name, and nothing else.
fn refused(request: &DescribeTopicPartitionsRequest) -> DescribeTopicPartitionsResponse {
    let topics = request.topics.iter().map(|topic| {
        filled!(DescribeTopicPartitionsResponseTopic {
            error_code: ErrorCode::InvalidRequest.code(),
            name: Some(topic.name.clone()),
        })
    });
    filled!(DescribeTopicPartitionsResponse { topics: topics.collect() })
}

/// Describes `names`, which ascend, up to `limit` partitions, and says where to go on.
fn page<'a>(
    broker: &Broker,
    peer: &Peer,
    image: &Image,
    names: impl Iterator<Item = &'a str>,
    start: Start<'_>,
    limit: usize,
) -> DescribeTopicPartitionsResponse {
    let mut response = DescribeTopicPartitionsResponse::default();
    let mut left = limit;
    for name in names {
        if left == 0 {
            response.next_cursor = Some(cursor(name, 0));
            break;
        }
        let Some(topic) = image.topic(name) else {
            response.topics.push(missing(name));
            continue;
        };
        let first = if name == start.topic { start.partition } else { 0 };
        let end = topic.partitions.len().min(first.saturating_add(left));
        let described = describe(broker, peer, topic, first, end);
        left -= described.partitions.len();
        response.topics.push(described);
        if end < topic.partitions.len() {
            response.next_cursor = Some(cursor(name, end));
            break;
        }
    }
    let guard = Guard::new(image, peer, ApiKey::DescribeTopicPartitions);
    for topic in &mut response.topics {
        let resource = ResourceType::Topic.named(topic.name.as_deref().unwrap_or_default());
        topic.topic_authorized_operations = guard.operations(resource, true);
    }
    response
}

fn cursor(topic: &str, partition: usize) -> Cursor {
    let partition = i32::try_from(partition).expect("a topic has few partitions");
    filled!(Cursor { topic_name: topic.into(), partition_index: partition })
}

/// The partitions from `first` on and before `end`, of which there are none where the client was
/// further.
fn describe(
    broker: &Broker,
    peer: &Peer,
    topic: &Topic,
    first: usize,
    end: usize,
) -> DescribeTopicPartitionsResponseTopic {
    let states = (0..).zip(&topic.partitions).take(end).skip(first);
    let partitions = states.map(|(index, state)| {
        let partition = TopicPartition { topic: topic.id, partition: PartitionIndex(index) };
        describe_partition(broker, peer, partition, state)
    });
    filled!(DescribeTopicPartitionsResponseTopic {
        name: Some((&*topic.name).into()),
        topic_id: uuid(topic.id),
        is_internal: is_internal(&topic.name) || broker.image().is_audit_log(topic),
        partitions: partitions.collect(),
    })
}

/// As Metadata describes one, but for the error of a partition without a leader: here Kafka has
/// none.
fn describe_partition(
    broker: &Broker,
    peer: &Peer,
    partition: TopicPartition,
    state: &PartitionState,
) -> DescribeTopicPartitionsResponsePartition {
    let image = broker.image();
    let id = |host: &NodeId| broker.replica_id(&image, *host, partition);
    let ids = |hosts: &Replicas| hosts.iter().map(id).collect();
    filled!(DescribeTopicPartitionsResponsePartition {
        partition_index: partition.partition.0,
        leader_id: broker.leader_id(&image, peer, partition, state),
        leader_epoch: state.leader_epoch.0,
        replica_nodes: ids(&state.replicas),
        isr_nodes: ids(&state.isr),
        eligible_leader_replicas: Some(ids(&state.eligible)),
        last_known_elr: Some(state.last_known_leader().iter().map(id).collect()),
        offline_replicas: broker.offline_replicas(&image, peer, partition, state),
    })
}

fn missing(name: &str) -> DescribeTopicPartitionsResponseTopic {
    let error = match check_topic_name(name) {
        Ok(()) => ErrorCode::UnknownTopicOrPartition,
        Err(_) => ErrorCode::InvalidTopicException,
    };
    filled!(DescribeTopicPartitionsResponseTopic {
        error_code: error.code(),
        name: Some(name.into()),
        is_internal: is_internal(name),
    })
}
