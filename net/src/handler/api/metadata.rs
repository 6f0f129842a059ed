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
    },
    wire::{
        ApiKey, ErrorCode,
        typed::{
            metadata::{
                MetadataRequest, MetadataResponse, MetadataResponseBroker,
                MetadataResponsePartition, MetadataResponseTopic,
            },
            topic_id, uuid,
        },
    },
};

/// From this version on topics may be asked for by their ids (KIP-516). The two versions before
/// have a place for an id in the request, and none for a topic without a name in the answer.
const TOPIC_IDS_SINCE: i16 = 12;

/// From this version on a leader without the client's listener has an error of its own.
const LISTENER_NOT_FOUND_SINCE: i16 = 6;

pub(in crate::handler) async fn metadata(
    context: Context<'_>,
    request: MetadataRequest,
) -> MetadataResponse {
    let Context { broker, peer, version, .. } = context;
    if version < TOPIC_IDS_SINCE && names_an_id(&request) {
        return refused(request);
    }
    broker.wait_for_election().await;
    await_handover(handover_in(broker, version, &request)).await;
    let mut image = broker.image();
    let (mut found, mut steps) = (Vec::new(), Steps::new(broker.shard.env()));
    if let Some(wanted) = wanted(version, &request) {
        let may_create = request.allow_auto_topic_creation
            && broker.settings.auto_create_topics
            && peer.user() != millrace_engine::config::LAG_USER;
        for topic in wanted {
            found.push(find(&context, &mut image, topic, may_create).await);
            steps.count(1).await;
        }
    } else {
        let guard = Guard::new(&image, peer, ApiKey::Metadata);
        for topic in image.topics() {
            found.extend(guard.sees_topic(&topic.name).then(|| Ok(topic.clone())));
            steps.count(1).await;
        }
    }
    respond(broker, peer, version, &request, found).await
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
        Wanted::Name(name) => handovers.of_topic(image.topic(&name)?.id),
        Wanted::Id(id) => handovers.of_topic(id),
    })
}

/// Describes the topics after all have been created, because descriptions take far more memory.
async fn respond(
    broker: &Broker,
    peer: &Peer,
    version: i16,
    request: &MetadataRequest,
    found: Vec<Result<Arc<Topic>, Missing>>,
) -> MetadataResponse {
    // Brokers and leaders come from one image, which may be newer than that of the look-up.
    let image = broker.image();
    let guard = Guard::new(&image, peer, ApiKey::Metadata);
    let mut response = filled!(MetadataResponse {
        brokers: brokers(broker, peer, request.topics.as_ref().is_some_and(|it| !it.is_empty())),
        cluster_id: Some(image.cluster_id().into()),
        controller_id: broker.controller_id(peer),
        cluster_authorized_operations: guard
            .operations(Resource::CLUSTER, request.include_cluster_authorized_operations),
    });
    let partitions: usize = found.iter().flatten().map(|it| it.partitions.len()).sum();
    let _permit = broker.wide_responses.admit_metadata(found.len() + partitions).await;
    let mut steps = Steps::new(broker.shard.env());
    response.topics.reserve_exact(found.len());
    for outcome in found {
        let mut topic = match outcome {
            Ok(topic) => {
                let topic = image.topic_by_id(topic.id).unwrap_or(&topic);
                describe(broker, &image, peer, version, topic, &mut steps).await
            }
            Err(missing) => failed(missing),
        };
        let is_told = request.include_topic_authorized_operations
            && topic.error_code != ErrorCode::TopicAuthorizationFailed.code();
        let resource = ResourceType::Topic.named(topic.name.as_deref().unwrap_or_default());
        topic.topic_authorized_operations = guard.operations(resource, is_told);
        response.topics.push(topic);
        steps.count(1).await;
    }
    response
}

fn names_an_id(request: &MetadataRequest) -> bool {
    let mut topics = request.topics.iter().flatten();
    topics.any(|topic| topic.name.is_none() || topic_id(topic.topic_id) != TopicId::NONE)
}

/// Refuses a request as a whole, as Kafka does: an error for each topic as it is called, and
/// nothing else.
fn refused(request: MetadataRequest) -> MetadataResponse {
    let topics = request.topics.into_iter().flatten();
    let called = topics.map(|topic| (topic.name.unwrap_or_default(), topic.topic_id));
    let topics = called.collect_set().into_iter().map(|(name, id)| {
        filled!(MetadataResponseTopic {
            error_code: ErrorCode::InvalidRequest.code(),
            name: Some(name),
            topic_id: id,
        })
    });
    filled!(MetadataResponse { topics: topics.collect() })
}

/// A topic asked for, by name or by id.
#[derive(Clone, PartialEq, Eq, Hash)]
enum Wanted {
    Name(String),
    Id(TopicId),
}

/// Each topic once, however often it is named, as in Kafka: the answer grows with the topics that
/// there are, not with the request. Where one has an id, its name does not count. `None` asks for
/// all: a null list, or an empty one in version 0.
fn wanted(version: i16, request: &MetadataRequest) -> Option<Vec<Wanted>> {
    let topics = request.topics.as_ref()?;
    if version == 0 && topics.is_empty() {
        return None;
    }
    let wanted = topics.iter().map(|topic| match (topic_id(topic.topic_id), &topic.name) {
        (TopicId::NONE, Some(name)) => Wanted::Name(name.to_string()),
        (id, _) => Wanted::Id(id),
    });
    let mut seen = HashSet::new();
    Some(wanted.filter(|topic| seen.insert(topic.clone())).collect())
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
type Missing = (Wanted, ErrorCode);

/// A client may learn of a topic that it may describe, and cause one that it may also create.
fn authorize(
    image: &Image,
    peer: &Peer,
    wanted: &Wanted,
    may_create: bool,
) -> Result<(), ErrorCode> {
    let guard = Guard::new(image, peer, ApiKey::Metadata);
    let topic = ResourceType::Topic.named(match wanted {
        Wanted::Name(name) => name,
        Wanted::Id(id) => &image.topic_by_id(*id).ok_or(ErrorCode::UnknownTopicId)?.name,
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
    wanted: Wanted,
    may_create: bool,
) -> Result<Arc<Topic>, Missing> {
    let Context { broker, peer, quota, .. } = *context;
    if let Err(error) = authorize(image, peer, &wanted, may_create) {
        return Err((wanted, error));
    }
    if broker.has_stale_metadata() {
        return Err((wanted, ErrorCode::LeaderNotAvailable));
    }
    let name = match wanted {
        Wanted::Id(id) => {
            let known = image.topic_by_id(id).cloned();
            return known.ok_or((wanted, ErrorCode::UnknownTopicId));
        }
        Wanted::Name(name) => name,
    };
    if let Some(topic) = image.topic(&name) {
        return Ok(topic.clone());
    }
    if check_topic_name(&name).is_err() {
        return Err((Wanted::Name(name), ErrorCode::InvalidTopicException));
    }
    if !may_create {
        return Err((Wanted::Name(name), ErrorCode::UnknownTopicOrPartition));
    }
    // As in Kafka, where a quota is in the way the topic is not there yet.
    if quota.mutations.is_spent(broker) {
        return Err((Wanted::Name(name), ErrorCode::UnknownTopicOrPartition));
    }
    let made = create(context, image, name.clone()).await?;
    // Kafka says of every topic that it makes this way that it is not there. Only who looks whether
    // a deletion is done relies on that, and would wait for ever.
    // A leader on another node may not have opened its partition yet. With Kafka's response the
    // client backs off and asks again, instead of being refused by that leader.
    let is_led_elsewhere = made.partitions.iter().any(|it| it.leader != image.node_id());
    if peer.has_deleted_topics.get() || (image.is_replicated() && is_led_elsewhere) {
        return Err((Wanted::Name(name), ErrorCode::UnknownTopicOrPartition));
    }
    Ok(made)
}

/// Makes the topic and answers when its partitions are served, so that no client has to ask twice.
async fn create(
    &Context { broker, peer, quota, client_id, .. }: &Context<'_>,
    image: &mut Arc<Image>,
    name: String,
) -> Result<Arc<Topic>, Missing> {
    let command =
        Command::CreateTopic(new_topic(&broker.config, image.established_broker_count(), &name));
    if command.needs_default_replicas() && broker.awaits_default_replicas() {
        return Err((Wanted::Name(name), ErrorCode::LeaderNotAvailable));
    }
    let expects_brokers = broker.expects_brokers();
    let outcome = submit(broker, command).await;
    if let Ok(Outcome::TopicCreated(made)) = &outcome {
        quota.mutations.count(broker, made.partitions.len());
    }
    let code = outcome.as_ref().map_or_else(code_of_refusal, |_| ErrorCode::None);
    record_automatic_creation(broker, (peer, client_id), &name, code);
    *image = broker.image();
    match (image.topic(&name), outcome) {
        // Another client may have made it meanwhile, which is as good.
        (Some(topic), _) => Ok(topic.clone()),
        // In a cluster the topic may be on its way, and the client must ask again.
        (None, Err(Refusal::Busy(_))) if image.is_replicated() => {
            Err((Wanted::Name(name), ErrorCode::LeaderNotAvailable))
        }
        (None, Err(Refusal::InvalidReplicationFactor(_))) if expects_brokers => {
            Err((Wanted::Name(name), ErrorCode::LeaderNotAvailable))
        }
        (None, Err(refusal)) => Err((Wanted::Name(name), code_of_refusal(&refusal))),
        (None, Ok(_)) => Err((Wanted::Name(name), ErrorCode::LeaderNotAvailable)),
    }
}

async fn describe(
    broker: &Broker,
    image: &Image,
    peer: &Peer,
    version: i16,
    topic: &Topic,
    steps: &mut Steps<'_>,
) -> MetadataResponseTopic {
    if broker.has_stale_metadata() {
        return failed((Wanted::Name(topic.name.to_string()), ErrorCode::LeaderNotAvailable));
    }
    let mut partitions = Vec::with_capacity(topic.partitions.len());
    for (index, state) in (0..).zip(&topic.partitions) {
        let partition = TopicPartition { topic: topic.id, partition: PartitionIndex(index) };
        partitions.push(describe_partition(broker, image, peer, version, partition, state));
        steps.count(1).await;
    }
    filled!(MetadataResponseTopic {
        name: Some((&*topic.name).into()),
        topic_id: uuid(topic.id),
        is_internal: is_internal(&topic.name) || image.is_audit_log(topic),
        partitions: partitions,
    })
}

/// One that did not open has no leader, as where Kafka's log directory is offline: producers send
/// what has no key elsewhere, and consumers look again for who serves it.
fn describe_partition(
    broker: &Broker,
    image: &Image,
    peer: &Peer,
    version: i16,
    partition: TopicPartition,
    state: &PartitionState,
) -> MetadataResponsePartition {
    // Clients of version 0 expect an address for every replica that the response names.
    let is_listed = |host: &&NodeId| version > 0 || broker.is_available(image, peer, **host);
    let id = |host: &NodeId| broker.replica_id(image, *host, partition);
    let mut described = filled!(MetadataResponsePartition {
        partition_index: partition.partition.0,
        leader_id: broker.leader_id(image, peer, partition, state),
        offline_replicas: broker.offline_replicas(image, peer, partition, state),
        leader_epoch: state.leader_epoch.0,
        replica_nodes: state.replicas.iter().filter(is_listed).map(id).collect(),
        isr_nodes: state.isr.iter().filter(is_listed).map(id).collect(),
    });
    let names_listener = version >= LISTENER_NOT_FOUND_SINCE;
    let error = match described.leader_id {
        NO_LEADER if names_listener && broker.lacks_listener(image, peer, state.leader) => {
            ErrorCode::ListenerNotFound
        }
        NO_LEADER => ErrorCode::LeaderNotAvailable,
        _ if described.replica_nodes.len() < state.replicas.len() => ErrorCode::ReplicaNotAvailable,
        _ => ErrorCode::None,
    };
    described.error_code = error.code();
    described
}

fn failed((wanted, error): Missing) -> MetadataResponseTopic {
    let (name, id) = match wanted {
        Wanted::Name(name) => (Some(name), TopicId::NONE),
        Wanted::Id(id) => (None, id),
    };
    filled!(MetadataResponseTopic {
        error_code: error.code(),
        is_internal: name.as_deref().is_some_and(is_internal),
        // Null is only for a topic asked for by its ID: versions below 12 cannot carry it.
        name: name.map(Into::into),
        topic_id: uuid(id),
    })
}
