//! DeleteTopics (key 20): deletes topics by name or by id.

use std::collections::BTreeSet;

use millrace_engine::{
    meta::{Command, Image, Outcome, TopicRef},
    types::TopicId,
};

use crate::{
    handler::shared::{
        Broker, Context,
        duplicates::{TOPIC_NAMED_TWICE, repeated},
        errors::code_of_refusal,
        filled,
        metadata_commands::{Deadline, change_each, submit_within},
        quota_charge::QuotaCharge,
    },
    wire::{
        ErrorCode,
        typed::{
            StrBytes,
            delete_topics::{
                DeletableTopicResult, DeleteTopicState, DeleteTopicsRequest, DeleteTopicsResponse,
            },
            topic_id, uuid,
        },
    },
};

/// Clients of older versions do not know TOPIC_DELETION_DISABLED (KIP-195).
const DISABLED_SINCE: i16 = 3;

pub(in crate::handler) async fn delete_topics(
    Context { broker, peer, version, quota, .. }: Context<'_>,
    request: DeleteTopicsRequest,
) -> DeleteTopicsResponse {
    let deadline = Deadline::after(broker, request.timeout_ms);
    let named: Vec<DeleteTopicState> = if version >= 6 {
        request.topics
    } else {
        let names = request.topic_names.into_iter();
        names.map(|name| filled!(DeleteTopicState { name: Some(name) })).collect()
    };
    if !broker.config.delete_topic_enable {
        return disabled(version, named);
    }
    peer.has_deleted_topics.set(true);
    let Sorted { wanted, refused: mut responses } = sort(&broker.image(), named);
    let delete = |topic| delete(broker, quota, topic, deadline);
    responses.extend(change_each(broker, quota, wanted, delete).await);
    filled!(DeleteTopicsResponse { responses: responses })
}

/// Refuses a request as a whole, as Kafka does where `delete.topic.enable` is false: whether there
/// are such topics is not looked at.
fn disabled(version: i16, named: Vec<DeleteTopicState>) -> DeleteTopicsResponse {
    let error = if version < DISABLED_SINCE {
        ErrorCode::InvalidRequest
    } else {
        ErrorCode::TopicDeletionDisabled
    };
    let responses = named.into_iter().map(|topic| {
        filled!(DeletableTopicResult {
            name: topic.name,
            topic_id: topic.topic_id,
            error_code: error.code(),
        })
    });
    filled!(DeleteTopicsResponse { responses: responses.collect() })
}

/// The topics of a request.
struct Sorted {
    /// To be deleted.
    wanted: Vec<TopicRef>,
    /// The answers to all others.
    refused: Vec<DeletableTopicResult>,
}

/// Tells what is to be deleted from what Kafka's `ControllerApis` refuses before it deletes
/// anything, in its words: a topic named in no way, in both, or twice.
fn sort(image: &Image, named: Vec<DeleteTopicState>) -> Sorted {
    let (mut names, mut ids, mut refused) = (Vec::new(), Vec::new(), Vec::new());
    for topic in named {
        let id = topic_id(topic.topic_id);
        match topic.name {
            Some(name) if id == TopicId::NONE => names.push(name),
            None if id != TopicId::NONE => ids.push(id),
            Some(name) => {
                let text = "You may not specify both topic name and topic id.";
                refused.push(invalid(Some(name), id, text));
            }
            None => refused.push(invalid(None, id, "Neither topic name nor id were specified.")),
        }
    }
    let (names_twice, ids_twice) = (repeated(names.iter().cloned()), repeated(ids.iter().copied()));
    refused.extend(
        names_twice
            .iter()
            .map(|name| invalid(Some(name.clone()), TopicId::NONE, TOPIC_NAMED_TWICE)),
    );
    refused.extend(ids_twice.iter().map(|id| invalid(None, *id, "Duplicate topic id.")));
    names.retain(|name| !names_twice.contains(name));
    let (given, mut named_too) = (BTreeSet::from_iter(ids.iter().copied()), BTreeSet::new());
    let mut wanted = Vec::with_capacity(names.len() + ids.len());
    for name in names {
        match image.topic(&name).map(|topic| topic.id).filter(|id| given.contains(id)) {
            None => wanted.push(TopicRef::Name(name.to_string())),
            Some(id) => {
                let text = "The provided topic name maps to an ID that was already supplied.";
                refused.push(invalid(Some(name), id, text));
                named_too.insert(id);
            }
        }
    }
    let once = |id: &TopicId| !ids_twice.contains(id) && !named_too.contains(id);
    wanted.extend(ids.into_iter().filter(once).map(TopicRef::Id));
    Sorted { wanted, refused }
}

fn invalid(name: Option<StrBytes>, id: TopicId, text: &str) -> DeletableTopicResult {
    filled!(DeletableTopicResult {
        name: name,
        topic_id: uuid(id),
        error_code: ErrorCode::InvalidRequest.code(),
        error_message: Some(text.into()),
    })
}

async fn delete(
    broker: &Broker,
    quota: &QuotaCharge,
    topic: TopicRef,
    deadline: Deadline,
) -> DeletableTopicResult {
    let image = broker.image();
    let (known, name, id) = match &topic {
        TopicRef::Name(name) => (image.topic(name), Some(name), TopicId::NONE),
        TopicRef::Id(id) => (image.topic_by_id(*id), None, *id),
    };
    let mut result = filled!(DeletableTopicResult {
        name: known.map(|known| &*known.name).or(name.map(String::as_str)).map(Into::into),
        topic_id: uuid(known.map_or(id, |known| known.id)),
    });
    if known.is_some() && quota.mutations.is_spent(broker) {
        let (error, text) = quota.mutations.refuse(broker);
        (result.error_code, result.error_message) = (error.code(), Some(text.into()));
        return result;
    }
    match submit_within(broker, Command::DeleteTopic(topic), deadline).await {
        Ok(Outcome::TopicDeleted(gone)) => quota.mutations.count(broker, gone.partitions.len()),
        Ok(_) => {}
        Err(refusal) => {
            result.error_code = code_of_refusal(&refusal).code();
            result.error_message = Some(refusal.message().into());
        }
    }
    result
}
