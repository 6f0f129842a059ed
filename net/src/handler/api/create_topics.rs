//! CreateTopics (key 19) and CreatePartitions (key 37).

use millrace_engine::{
    config::{Entry, TopicDefaults},
    io::Spawn,
    meta::{Command, NewTopic, Outcome},
    types::lean::LeanCollect,
};

use super::describe_configs::source_code;
use crate::{
    handler::shared::{
        Broker, Context,
        duplicates::{TOPIC_NAMED_TWICE, repeated},
        errors::code_of_refusal,
        filled,
        internal_topics::why_fixed,
        metadata_commands::{Deadline, change_each, submit_placement},
        quota_charge::QuotaCharge,
    },
    limits::{DESCRIBED_AT_A_TIME, DESCRIBED_BYTES_MAX},
    wire::{
        ErrorCode,
        typed::{
            create_partitions::{
                CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopic,
                CreatePartitionsTopicResult,
            },
            create_topics::{
                CreatableTopic, CreatableTopicConfigs, CreatableTopicResult, CreateTopicsRequest,
                CreateTopicsResponse,
            },
            uuid,
        },
    },
};

/// From this version on the answer has the settings of each topic (KIP-525).
const CONFIGS_SINCE: i16 = 5;

/// The answers to topics that were named twice: each of the two requests has a type of its own for
/// them, with the same fields.
macro_rules! refused {
    ($kind:ident, $twice:expr) => {{
        let refused = $twice.iter().map(|name| {
            filled!($kind {
                name: (*name).into(),
                error_code: ErrorCode::InvalidRequest.code(),
                error_message: Some(TOPIC_NAMED_TWICE.into()),
            })
        });
        refused.collect::<Vec<_>>()
    }};
}

pub(in crate::handler) async fn create_topics(
    Context { broker, version, quota, .. }: Context<'_>,
    request: CreateTopicsRequest,
) -> CreateTopicsResponse {
    let deadline = Deadline::after(broker, request.timeout_ms);
    let twice = repeated(request.topics.iter().map(|topic| &*topic.name));
    let mut topics = refused!(CreatableTopicResult, twice);
    let once = request.topics.iter().filter(|topic| !twice.contains(&*topic.name));
    let create = |topic| create(broker, quota, topic, request.validate_only, deadline);
    topics.extend(change_each(broker, quota, once.clone(), create).await);
    if version >= CONFIGS_SINCE {
        let asked: Vec<_> = once.collect();
        add_settings(broker, &asked, &mut topics[twice.len()..]).await;
    }
    filled!(CreateTopicsResponse { topics: topics })
}

pub(super) async fn create(
    broker: &Broker,
    quota: &QuotaCharge,
    topic: &CreatableTopic,
    validate_only: bool,
    deadline: Deadline,
) -> CreatableTopicResult {
    let assignments = topic.assignments.iter().map(|assignment| {
        let hosts = assignment.broker_ids.iter().map(|id| broker.host_of(*id)).collect();
        (assignment.partition_index, hosts)
    });
    let configs = topic
        .configs
        .iter()
        .map(|config| (config.name.to_string(), config.value.as_ref().map(ToString::to_string)));
    // What is wrong with it comes before a quota.
    let is_spent = quota.mutations.is_spent(broker);
    let command = Command::CreateTopic(NewTopic {
        name: topic.name.to_string(),
        partitions: topic.num_partitions,
        replication_factor: topic.replication_factor,
        assignments: assignments.collect(),
        configs: configs.collect_map(),
        validate_only: validate_only || is_spent,
    });
    match submit_placement(broker, command, deadline).await {
        Ok(_) if is_spent => {
            let (error, text) = quota.mutations.refuse(broker);
            created_failure(topic, error, Some(text.to_owned()))
        }
        Ok(Outcome::TopicCreated(made)) => {
            quota.mutations.count(broker, made.partitions.len());
            let replicas = made.partitions.first().map_or(1, |it| it.replicas.len());
            filled!(CreatableTopicResult {
                name: topic.name.clone(),
                topic_id: uuid(made.id),
                error_message: None,
                num_partitions: i32::try_from(made.partitions.len()).unwrap_or(i32::MAX),
                replication_factor: i16::try_from(replicas).unwrap_or(i16::MAX),
            })
        }
        Ok(_) => created_failure(topic, ErrorCode::UnknownServerError, None),
        Err(refusal) => {
            created_failure(topic, code_of_refusal(&refusal), Some(refusal.to_string()))
        }
    }
}

/// Adds to the answers to `asked` the settings of those topics that were made, some 6 KB each: they
/// count nowhere before the answer is encoded. So they are added when nothing else is waited for,
/// to one long answer at a time, and only as many as DescribeConfigs would tell at once.
async fn add_settings(
    broker: &Broker,
    asked: &[&CreatableTopic],
    answers: &mut [CreatableTopicResult],
) {
    let is_long = asked.len() >= DESCRIBED_AT_A_TIME;
    let _turn = if is_long { Some(broker.describing.acquire(1).await) } else { None };
    let mut room_bytes = DESCRIBED_BYTES_MAX;
    let defaults = TopicDefaults::of(broker.image().config());
    let made = answers.iter_mut().zip(asked).filter(|(answer, _)| answer.error_code == 0);
    for (before, (answer, topic)) in made.enumerate() {
        if before > 0 && before.is_multiple_of(DESCRIBED_AT_A_TIME) {
            broker.shard.env().yield_now().await;
        }
        answer.configs = created_configs(&defaults, topic, &mut room_bytes);
        if answer.configs.is_none() {
            // Without it Kafka's client takes the null for a list.
            answer.topic_config_error_code = ErrorCode::InvalidRequest.code();
        }
    }
}

/// The settings of a topic that was made as asked for, taken from `room_bytes`; `None` from the
/// first on that finds too little.
fn created_configs(
    defaults: &TopicDefaults,
    topic: &CreatableTopic,
    room_bytes: &mut usize,
) -> Option<Vec<CreatableTopicConfigs>> {
    if *room_bytes == 0 {
        return None;
    }
    let given = topic.configs.iter();
    let overrides =
        given.filter_map(|it| Some((it.name.to_string(), it.value.as_ref()?.to_string())));
    let entries = defaults.with(&overrides.collect_map()).unwrap_or_default();
    let configs: Vec<_> = entries.iter().map(|it| created_config(it)).collect();
    let left_bytes = room_bytes.checked_sub(configs.iter().map(held_bytes).sum());
    *room_bytes = left_bytes.unwrap_or(0);
    left_bytes.map(|_| configs)
}

/// Memory of one setting in an answer, in bytes, about.
fn held_bytes(config: &CreatableTopicConfigs) -> usize {
    let value_bytes = config.value.as_ref().map_or(0, |value| value.len());
    size_of::<CreatableTopicConfigs>() + config.name.len() + value_bytes
}

fn created_config(entry: &Entry) -> CreatableTopicConfigs {
    filled!(CreatableTopicConfigs {
        name: (&*entry.name).into(),
        value: entry.value.as_deref().map(Into::into),
        read_only: entry.read_only,
        config_source: source_code(entry.source),
        is_sensitive: entry.sensitive,
    })
}

fn created_failure(
    topic: &CreatableTopic,
    error: ErrorCode,
    text: Option<String>,
) -> CreatableTopicResult {
    filled!(CreatableTopicResult {
        name: topic.name.clone(),
        error_code: error.code(),
        error_message: text.map(Into::into),
        num_partitions: -1,
        replication_factor: -1,
    })
}

pub(in crate::handler) async fn create_partitions(
    Context { broker, quota, .. }: Context<'_>,
    request: CreatePartitionsRequest,
) -> CreatePartitionsResponse {
    let deadline = Deadline::after(broker, request.timeout_ms);
    let twice = repeated(request.topics.iter().map(|topic| &*topic.name));
    let mut results = refused!(CreatePartitionsTopicResult, twice);
    let once = request.topics.iter().filter(|topic| !twice.contains(&*topic.name));
    let grow = |topic| grow(broker, quota, topic, request.validate_only, deadline);
    results.extend(change_each(broker, quota, once, grow).await);
    filled!(CreatePartitionsResponse { results: results })
}

async fn grow(
    broker: &Broker,
    quota: &QuotaCharge,
    topic: &CreatePartitionsTopic,
    validate_only: bool,
    deadline: Deadline,
) -> CreatePartitionsTopicResult {
    let assignments = topic.assignments.as_ref().map(|all| {
        let host = |id: &i32| broker.host_of(*id);
        all.iter().map(|one| one.broker_ids.iter().map(host).collect::<Vec<_>>()).collect()
    });
    let is_spent = quota.mutations.is_spent(broker);
    let command = Command::CreatePartitions {
        topic: topic.name.to_string(),
        count: topic.count,
        assignments,
        validate_only: validate_only || is_spent,
    };
    let before = broker.image().topic(&topic.name).map_or(0, |known| known.partitions.len());
    let mut result = filled!(CreatePartitionsTopicResult { name: topic.name.clone() });
    if let Some(reason) = why_fixed(&topic.name).filter(|_| before > 0) {
        result.error_code = ErrorCode::InvalidPartitions.code();
        result.error_message = Some(reason.into());
        return result;
    }
    match submit_placement(broker, command, deadline).await {
        Ok(_) if is_spent => {
            let (error, text) = quota.mutations.refuse(broker);
            (result.error_code, result.error_message) = (error.code(), Some(text.into()));
        }
        Ok(Outcome::PartitionsCreated(made)) => {
            quota.mutations.count(broker, made.partitions.len().saturating_sub(before));
        }
        Ok(_) => {}
        Err(refusal) => {
            result.error_code = code_of_refusal(&refusal).code();
            result.error_message = Some(refusal.message().into());
        }
    }
    result
}
