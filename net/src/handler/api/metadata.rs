//! Metadata (key 3): lists brokers and topics, and creates topics automatically.

use std::{collections::HashSet, sync::Arc};

use millrace_engine::{
    acl::Resource,
    meta::{Command, Image, Outcome, PartitionState, Refusal, Topic, check_topic_name},
    shard::Handover,
    types::{NodeId, PartitionIndex, TopicId, TopicPartition, lean::LeanCollect},
};

use crate::{
    handler::shared::{
        Broker, Context, Guard, Operation, Peer, ResourceType, Steps,
        audit::record_automatic_creation,
        errors::code_of_refusal,
        filled,
        handovers::await_handover,
        internal_topics::{is_internal, new_topic},
        leader_hints::NO_LEADER,
        metadata_commands::submit,
        permission::NOT_TOLD,
    },
    wire::{
        ApiKey, EncodedList, ErrorCode, PartitionEntry,
        typed::{
            metadata::{MetadataRequest, MetadataResponse, MetadataResponseBroker},
            topic_id,
        },
    },
};

/// From this version on topics may be asked for by their ids (KIP-516). The two versions before
/// have a place for an id in the request, and none for a topic without a name in the answer.
const TOPIC_IDS_SINCE: i16 = 12;

/// From this version on a leader without the client's listener has an error of its own.
const LISTENER_NOT_FOUND_SINCE: i16 = 6;

type Response = EncodedList<MetadataResponse>;

pub(in crate::handler) async fn metadata(
    context: Context<'_>,
    request: MetadataRequest,
) -> Response {
    let Context { broker, peer, version, .. } = context;
    if version < TOPIC_IDS_SINCE && names_an_id(&request) {
        return refused(&request, version);
    }
    broker.wait_for_election().await;
    await_handover(handover_in(broker, version, &request)).await;
    let mut image = broker.image();
    let found_in = image.version();
    let (mut found, mut steps) = (Vec::new(), Steps::new(broker.shard.env()));
    if let Some(wanted) = wanted(version, &request) {
        let may_create = request.allow_auto_topic_creation
            && broker.settings.auto_create_topics
            && peer.user() != millrace_engine::config::LAG_USER;
        for topic in wanted {
            let outcome = find(&context, &mut image, topic, may_create).await;
            found.push(outcome.map_err(|error| (topic, error)));
            steps.count(1).await;
        }
    } else {
        let guard = Guard::new(&image, peer, ApiKey::Metadata);
        for topic in image.topics() {
            found.extend(guard.sees_topic(&topic.name).then(|| Ok(topic.clone())));
            steps.count(1).await;
        }
    }
    respond(&context, &request, found, found_in).await
}

/// A planned leader change that would outdate the response at once. The client would back off
/// before it asked again.
fn handover_in(broker: &Broker, version: i16, request: &MetadataRequest) -> Option<Handover> {
    let (handovers, image) = (broker.handovers(), broker.image());
    if handovers.is_calm() {
        return None;
    }
    let Some(wanted) = wanted(version, request) else {
        return image.topics().find_map(|topic| handovers.of_topic(topic.id));
    };
    wanted.into_iter().find_map(|topic| match topic {
        Wanted::Name(name) => handovers.of_topic(image.topic(name)?.id),
        Wanted::Id(id) => handovers.of_topic(id),
    })
}

/// Describes the topics after all have been created, because descriptions take far more memory.
async fn respond(
    &Context { broker, peer, version, .. }: &Context<'_>,
    request: &MetadataRequest,
    found: Vec<Result<Arc<Topic>, Missing<'_>>>,
    found_in: u64,
) -> Response {
    // Brokers and leaders come from one image, which may be newer than that of the look-up.
    let image = broker.image();
    let guard = Guard::new(&image, peer, ApiKey::Metadata);
    let head = filled!(MetadataResponse {
        brokers: brokers(broker, peer, request.topics.as_ref().is_some_and(|it| !it.is_empty())),
        cluster_id: Some(image.cluster_id().into()),
        controller_id: broker.controller_id(peer),
        cluster_authorized_operations: guard
            .operations(Resource::CLUSTER, request.include_cluster_authorized_operations),
    });
    let mut response = Response::new(head, version);
    let partitions: usize = found.iter().flatten().map(|it| it.partitions.len()).sum();
    let _permit = broker.wide_responses.admit_metadata(found.len() + partitions).await;
    let mut steps = Steps::new(broker.shard.env());
    let mut entry = PartitionEntry::default();
    let operations = |name: Option<&str>, error| {
        let is_told = request.include_topic_authorized_operations
            && error != ErrorCode::TopicAuthorizationFailed;
        guard.operations(ResourceType::Topic.named(name.unwrap_or_default()), is_told)
    };
    for outcome in &found {
        steps.count(1).await;
        let topic = match outcome {
            Ok(it) if broker.has_stale_metadata() => {
                Err((Wanted::Name(&it.name), ErrorCode::LeaderNotAvailable))
            }
            Ok(it) if image.version() == found_in => Ok(it),
            Ok(it) => Ok(image.topic_by_id(it.id).unwrap_or(it)),
            Err(missing) => Err(*missing),
        };
        let (name, id, error) = match topic {
            Ok(it) => (Some(&*it.name), it.id, ErrorCode::None),
            Err((Wanted::Name(name), error)) => (Some(name), TopicId::NONE, error),
            // Null is only for a topic asked for by its ID: versions below 12 cannot carry it.
            Err((Wanted::Id(id), error)) => (None, id, error),
        };
        let is_internal =
            name.is_some_and(is_internal) || topic.is_ok_and(|it| image.is_audit_log(it));
        let states = topic.map_or(&[][..], |it| &it.partitions);
        response.begin_topic(error, (name, id), is_internal, states.len());
        for (index, state) in (0..).zip(states) {
            let partition = TopicPartition { topic: id, partition: PartitionIndex(index) };
            describe_partition(broker, &image, (peer, version), partition, state, &mut entry);
            response.add_partition(&entry);
            steps.count(1).await;
        }
        response.end_topic(operations(name, error));
    }
    response
}

fn names_an_id(request: &MetadataRequest) -> bool {
    let mut topics = request.topics.iter().flatten();
    topics.any(|topic| topic.name.is_none() || topic_id(topic.topic_id) != TopicId::NONE)
}

/// Refuses a request as a whole, as Kafka does: an error for each topic as it is called, and
/// nothing else.
fn refused(request: &MetadataRequest, version: i16) -> Response {
    let mut response = Response::new(MetadataResponse::default(), version);
    let topics = request.topics.iter().flatten();
    let called = topics.map(|it| (it.name.as_deref().unwrap_or_default(), topic_id(it.topic_id)));
    for (name, id) in called.collect_set() {
        response.begin_topic(ErrorCode::InvalidRequest, (Some(name), id), false, 0);
        response.end_topic(NOT_TOLD);
    }
    response
}

/// A topic asked for, by name or by id.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Wanted<'a> {
    Name(&'a str),
    Id(TopicId),
}

/// Each topic once, however often it is named, as in Kafka: the answer grows with the topics that
/// there are, not with the request. Where one has an id, its name does not count. `None` asks for
/// all: a null list, or an empty one in version 0.
fn wanted(version: i16, request: &MetadataRequest) -> Option<Vec<Wanted<'_>>> {
    let topics = request.topics.as_ref()?;
    if version == 0 && topics.is_empty() {
        return None;
    }
    let wanted = topics.iter().map(|topic| match (topic_id(topic.topic_id), &topic.name) {
        (TopicId::NONE, Some(name)) => Wanted::Name(name),
        (id, _) => Wanted::Id(id),
    });
    let mut seen = HashSet::with_capacity(topics.len());
    Some(wanted.filter(|topic| seen.insert(*topic)).collect())
}

/// Admin clients name no topic when they look for brokers, and get only those that are online.
fn brokers(broker: &Broker, peer: &Peer, names_topics: bool) -> Vec<MetadataResponseBroker> {
    let nodes =
        if names_topics { broker.recently_online_nodes(peer) } else { broker.online_nodes(peer) };
    let brokers = nodes.into_iter().map(|node| {
        filled!(MetadataResponseBroker {
            node_id: node.id,
            host: node.host.into(),
            port: node.port,
            rack: node.rack.map(Into::into),
        })
    });
    brokers.collect()
}

/// A topic that is not there, and why.
type Missing<'a> = (Wanted<'a>, ErrorCode);

/// A client may learn of a topic that it may describe, and cause one that it may also create.
fn authorize(
    image: &Image,
    peer: &Peer,
    wanted: Wanted<'_>,
    may_create: bool,
) -> Result<(), ErrorCode> {
    let guard = Guard::new(image, peer, ApiKey::Metadata);
    let topic = ResourceType::Topic.named(match wanted {
        Wanted::Name(name) => name,
        Wanted::Id(id) => &image.topic_by_id(id).ok_or(ErrorCode::UnknownTopicId)?.name,
    });
    guard.require(Operation::Describe, topic)?;
    if !may_create
        || guard.allows(Operation::Create, Resource::CLUSTER)
        || image.topic(topic.name).is_some()
    {
        return Ok(());
    }
    guard.require(Operation::Create, topic)
}

async fn find(
    context: &Context<'_>,
    image: &mut Arc<Image>,
    wanted: Wanted<'_>,
    may_create: bool,
) -> Result<Arc<Topic>, ErrorCode> {
    let Context { broker, peer, quota, .. } = *context;
    authorize(image, peer, wanted, may_create)?;
    if broker.has_stale_metadata() {
        return Err(ErrorCode::LeaderNotAvailable);
    }
    let name = match wanted {
        Wanted::Id(id) => return image.topic_by_id(id).cloned().ok_or(ErrorCode::UnknownTopicId),
        Wanted::Name(name) => name,
    };
    if let Some(topic) = image.topic(name) {
        return Ok(topic.clone());
    }
    if check_topic_name(name).is_err() {
        return Err(ErrorCode::InvalidTopicException);
    }
    if !may_create {
        return Err(ErrorCode::UnknownTopicOrPartition);
    }
    // As in Kafka, where a quota is in the way the topic is not there yet.
    if quota.mutations.is_spent(broker) {
        return Err(ErrorCode::UnknownTopicOrPartition);
    }
    let made = create(context, image, name).await?;
    // Kafka says of every topic that it makes this way that it is not there. Only who looks whether
    // a deletion is done relies on that, and would wait for ever.
    // A leader on another node may not have opened its partition yet. With Kafka's response the
    // client backs off and asks again, instead of being refused by that leader.
    let is_led_elsewhere = made.partitions.iter().any(|it| it.leader != image.node_id());
    if peer.has_deleted_topics.get() || (image.is_replicated() && is_led_elsewhere) {
        return Err(ErrorCode::UnknownTopicOrPartition);
    }
    Ok(made)
}

/// Makes the topic and answers when its partitions are served, so that no client has to ask twice.
async fn create(
    &Context { broker, peer, quota, client_id, .. }: &Context<'_>,
    image: &mut Arc<Image>,
    name: &str,
) -> Result<Arc<Topic>, ErrorCode> {
    let command =
        Command::CreateTopic(new_topic(&broker.config, image.established_broker_count(), name));
    if command.needs_default_replicas() && broker.awaits_default_replicas() {
        return Err(ErrorCode::LeaderNotAvailable);
    }
    let expects_brokers = broker.expects_brokers();
    let outcome = submit(broker, command).await;
    if let Ok(Outcome::TopicCreated(made)) = &outcome {
        quota.mutations.count(broker, made.partitions.len());
    }
    let code = outcome.as_ref().map_or_else(code_of_refusal, |_| ErrorCode::None);
    record_automatic_creation(broker, (peer, client_id), name, code);
    *image = broker.image();
    match (image.topic(name), outcome) {
        // Another client may have made it meanwhile, which is as good.
        (Some(topic), _) => Ok(topic.clone()),
        // In a cluster the topic may be on its way, and the client must ask again.
        (None, Err(Refusal::Busy(_))) if image.is_replicated() => {
            Err(ErrorCode::LeaderNotAvailable)
        }
        (None, Err(Refusal::InvalidReplicationFactor(_))) if expects_brokers => {
            Err(ErrorCode::LeaderNotAvailable)
        }
        (None, Err(refusal)) => Err(code_of_refusal(&refusal)),
        (None, Ok(_)) => Err(ErrorCode::LeaderNotAvailable),
    }
}

/// One that did not open has no leader, as where Kafka's log directory is offline: producers send
/// what has no key elsewhere, and consumers look again for who serves it.
fn describe_partition(
    broker: &Broker,
    image: &Image,
    (peer, version): (&Peer, i16),
    partition: TopicPartition,
    state: &PartitionState,
    entry: &mut PartitionEntry,
) {
    broker.describe_partition((image, peer), partition, state, entry);
    // Clients of version 0 expect an address for every replica that the response names.
    if version == 0 {
        let is_listed = |host: &&NodeId| broker.is_available(image, peer, **host);
        let id = |host: &NodeId| broker.replica_id(image, *host, partition);
        entry.replicas = state.replicas.iter().filter(is_listed).map(id).collect();
        entry.isr = state.isr.iter().filter(is_listed).map(id).collect();
    }
    let names_listener = version >= LISTENER_NOT_FOUND_SINCE;
    entry.error = match entry.leader {
        NO_LEADER if names_listener && broker.lacks_listener(image, peer, state.leader) => {
            ErrorCode::ListenerNotFound
        }
        NO_LEADER => ErrorCode::LeaderNotAvailable,
        _ if entry.replicas.len() < state.replicas.len() => ErrorCode::ReplicaNotAvailable,
        _ => ErrorCode::None,
    };
}
