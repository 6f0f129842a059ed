//! Making, widening and deleting topics.

use std::time::Instant;

use millrace_base::types::TopicId;

use super::{Admin, checked, doubt::Doubt, missing, settled};
use crate::{
    cluster::TopicInfo,
    error::{ClientError, Result},
    links::Links,
    wire::{
        ErrorCode,
        typed::{
            self, StrBytes,
            create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic},
            create_topics::{
                CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
                CreateTopicsRequest,
            },
            delete_topics::{DeleteTopicState, DeleteTopicsRequest},
        },
    },
};

/// A topic to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewTopic {
    /// Its name.
    pub name: String,
    /// Number of partitions; -1 for the broker's `num.partitions`.
    pub partitions: i32,
    /// Replicas per partition; -1 for the broker's `default.replication.factor`.
    pub replication_factor: i16,
    /// The replica node IDs of each partition, which replace the two counts above. If empty, the
    /// broker assigns the replicas.
    pub assignments: Vec<Vec<i32>>,
    /// Topic settings that differ from the broker's.
    pub configs: Vec<(String, String)>,
}

impl NewTopic {
    /// A topic with the broker's defaults.
    #[must_use]
    pub fn new(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            partitions: -1,
            replication_factor: -1,
            assignments: Vec::new(),
            configs: Vec::new(),
        }
    }
}

/// A created topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicCreated {
    /// Its id; zero from a broker older than 2.8.
    pub topic_id: TopicId,
    /// Its partitions; -1 from a broker older than 2.4.
    pub partitions: i32,
    /// Its replication factor; -1 from a broker older than 2.4.
    pub replication_factor: i16,
}

impl Admin {
    /// Creates a topic, or with `validate_only` only validates the request.
    ///
    /// # Errors
    /// If the topic exists, or its name, counts or settings are invalid.
    pub fn create_topic(&mut self, topic: &NewTopic, validate_only: bool) -> Result<TopicCreated> {
        let mut request = CreateTopicsRequest::default();
        request.timeout_ms = self.broker_timeout_ms();
        request.validate_only = validate_only;
        request.topics = vec![creatable(topic)];
        let is_new = !validate_only
            && self.before_change(&topic.name)?.is_err_and(|error| error.is_unknown_topic());
        let mut doubt = Doubt::default();
        let result = self.call(|links, deadline| {
            let created = links.call_any(&request, deadline).and_then(|response| {
                let result = response.topics.first().ok_or_else(|| missing("the topic"))?;
                checked(result.error_code, result.error_message.as_deref())?;
                Ok(TopicCreated {
                    topic_id: typed::topic_id(result.topic_id),
                    partitions: result.num_partitions,
                    replication_factor: result.replication_factor,
                })
            });
            match doubt.note(created) {
                Err(error) if is_new && doubt.explains(&error, ErrorCode::TopicAlreadyExists) => {
                    topic.created_as(&described(links, &topic.name, deadline)??).ok_or(error)
                }
                created => created,
            }
        });
        if validate_only { result } else { doubt.conclude(result) }
    }

    /// Deletes topics by name; one result per name, in order. After a topic for which no broker has
    /// responded, the others are not tried.
    ///
    /// # Errors
    /// If no broker responds for the first topic.
    pub fn delete_topics(&mut self, names: &[&str]) -> Result<Vec<Result<()>>> {
        let mut results = Vec::with_capacity(names.len());
        for name in names {
            match self.delete_topic(name, None) {
                Ok(result) => results.push(result),
                Err(error) if results.is_empty() => return Err(error),
                Err(error) => {
                    let text = format!("not deleted, because the deletion of {name} has failed");
                    let skipped = ClientError::new(error.kind(), text);
                    results.push(Err(error));
                    results.resize(names.len(), Err(skipped));
                    break;
                }
            }
        }
        Ok(results)
    }

    /// Deletes the topic `name` only if it has this ID. A broker before Kafka 2.8 goes by the name.
    ///
    /// # Errors
    /// If no topic has the ID, or the broker refuses to delete it.
    pub fn delete_topic_with_id(&mut self, name: &str, id: TopicId) -> Result<()> {
        self.delete_topic(name, Some(id))?
    }

    /// A retry names the topic's ID, because a client may have created the topic again.
    fn delete_topic(&mut self, name: &str, given: Option<TopicId>) -> Result<Result<()>> {
        let timeout_ms = self.broker_timeout_ms();
        let known = given.or(self.before_change(name)?.ok().map(|it| it.topic_id));
        let mut doubt = Doubt::default();
        let result = self.call(|links, deadline| {
            let version = links.version_at_any::<DeleteTopicsRequest>(deadline)?;
            let id = known.filter(|id| (given.is_some() || doubt.exists()) && *id != TopicId::NONE);
            let request = deletion(name, id, version, timeout_ms);
            let deleted = links.call_any(&request, deadline).and_then(|response| {
                let result = response.responses.first().ok_or_else(|| missing("the topic"))?;
                checked(result.error_code, result.error_message.as_deref())
            });
            let gone = [ErrorCode::UnknownTopicId, ErrorCode::UnknownTopicOrPartition];
            match doubt.note(deleted) {
                Err(error)
                    if known.is_some() && gone.iter().any(|it| doubt.explains(&error, *it)) =>
                {
                    Ok(Ok(()))
                }
                Err(error) if error.is_retriable() && !error.is_unknown_topic() => Err(error),
                deleted => Ok(deleted),
            }
        });
        doubt.conclude(result)
    }

    /// Increases a topic's partition count to `count`.
    ///
    /// # Errors
    /// If the topic is unknown or already has at least that many partitions.
    pub fn create_partitions(&mut self, topic: &str, count: i32) -> Result<()> {
        let request = self.partitions_request(topic, count);
        let had_fewer = self.before_change(topic)?.is_ok_and(|it| partition_count(&it) < count);
        let mut doubt = Doubt::default();
        let result = self.call(|links, deadline| {
            let added = links.call_any(&request, deadline).and_then(|response| {
                let result = response.results.first().ok_or_else(|| missing("the topic"))?;
                settled(result.error_code, result.error_message.as_deref())
            });
            match doubt.note(added)? {
                Err(error) if had_fewer && doubt.explains(&error, ErrorCode::InvalidPartitions) => {
                    let is_done = partition_count(&described(links, topic, deadline)??) == count;
                    Ok(is_done.then_some(()).ok_or(error))
                }
                added => Ok(added),
            }
        });
        doubt.conclude(result)?
    }

    /// Asks whether [`Admin::create_partitions`] would succeed. Nothing is changed.
    ///
    /// # Errors
    /// As [`Admin::create_partitions`].
    pub fn validate_partitions(&mut self, topic: &str, count: i32) -> Result<()> {
        let mut request = self.partitions_request(topic, count);
        request.validate_only = true;
        self.call(|links, deadline| {
            let response = links.call_any(&request, deadline)?;
            let result = response.results.first().ok_or_else(|| missing("the topic"))?;
            settled(result.error_code, result.error_message.as_deref())
        })?
    }

    fn partitions_request(&self, topic: &str, count: i32) -> CreatePartitionsRequest {
        let mut entry = CreatePartitionsTopic::default();
        entry.name = StrBytes::from(topic);
        entry.count = count;
        entry.assignments = None;
        let mut request = CreatePartitionsRequest::default();
        request.timeout_ms = self.broker_timeout_ms();
        request.topics = vec![entry];
        request
    }

    /// A topic before a change, by which a retry recognizes the work of an earlier attempt.
    fn before_change(&mut self, name: &str) -> Result<Result<TopicInfo>> {
        self.call(|links, deadline| described(links, name, deadline))
    }
}

impl NewTopic {
    /// `None` if `found` has other counts, so that another client has created it.
    fn created_as(&self, found: &TopicInfo) -> Option<TopicCreated> {
        let partitions = partition_count(found);
        let replication_factor = i16::try_from(found.partitions.first()?.replicas.len()).ok()?;
        let is_same = match self.assignments.len() {
            0 => {
                [-1, partitions].contains(&self.partitions)
                    && [-1, replication_factor].contains(&self.replication_factor)
            }
            count => count == found.partitions.len(),
        };
        is_same.then_some(TopicCreated { topic_id: found.topic_id, partitions, replication_factor })
    }
}

/// The topic, or its own error, from fresh metadata.
fn described(links: &mut Links, name: &str, deadline: Instant) -> Result<Result<TopicInfo>> {
    links.refresh(Some(&[name]), false, deadline)?;
    let found = links.cluster().topics.get(name).ok_or_else(|| missing("the topic"));
    Ok(found.and_then(|it| it.failure().map_or_else(|| Ok(it.clone()), Err)))
}

fn partition_count(topic: &TopicInfo) -> i32 {
    i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX)
}

fn creatable(topic: &NewTopic) -> CreatableTopic {
    let mut entry = CreatableTopic::default();
    entry.name = StrBytes::from(topic.name.as_str());
    let placed = !topic.assignments.is_empty();
    entry.num_partitions = if placed { -1 } else { topic.partitions };
    entry.replication_factor = if placed { -1 } else { topic.replication_factor };
    entry.assignments = (0..)
        .zip(&topic.assignments)
        .map(|(partition, nodes)| {
            let mut assignment = CreatableReplicaAssignment::default();
            assignment.partition_index = partition;
            assignment.broker_ids.clone_from(nodes);
            assignment
        })
        .collect();
    entry.configs = topic
        .configs
        .iter()
        .map(|(name, value)| {
            let mut config = CreatableTopicConfig::default();
            config.name = StrBytes::from(name.as_str());
            config.value = Some(StrBytes::from(value.as_str()));
            config
        })
        .collect();
    entry
}

/// Names moved into a structure with version 6 (KIP-516); each version says only its own.
fn deletion(name: &str, id: Option<TopicId>, version: i16, timeout_ms: i32) -> DeleteTopicsRequest {
    let mut request = DeleteTopicsRequest::default();
    request.timeout_ms = timeout_ms;
    let name = StrBytes::from(name);
    if version >= 6 {
        let mut state = DeleteTopicState::default();
        state.name = id.is_none().then_some(name);
        state.topic_id = typed::uuid(id.unwrap_or(TopicId::NONE));
        request.topics = vec![state];
    } else {
        request.topic_names = vec![name];
    }
    request
}
