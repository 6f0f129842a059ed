//! Describes and alters the settings of topics, brokers and groups.

use std::collections::BTreeMap;

use millrace_base::types::lean::LeanCollect;

use super::{Admin, missing, old_configs, settled};
use crate::{
    error::{ClientError, Result},
    links::Links,
    wire::typed::{
        StrBytes,
        describe_configs::{
            DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
            DescribeConfigsSynonym,
        },
        incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
        },
    },
};

/// The resource type of a topic.
const TOPIC: i8 = 2;

/// The most topics that one request names.
const TOPICS_PER_REQUEST: usize = 500;

/// The settings of each topic, or the error for it.
pub type TopicConfigs = BTreeMap<String, Result<Vec<ConfigEntry>>>;

/// The resource that a setting belongs to, like Kafka's `ConfigResource`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Resource {
    /// A topic, by name.
    Topic(String),
    /// A broker, by node id.
    Broker(i32),
    /// The cluster-wide broker defaults.
    AllBrokers,
    /// The log levels of a broker, by node ID (KIP-412).
    BrokerLogger(i32),
    /// A consumer group, by group ID (KIP-848).
    Group(String),
}

impl Resource {
    fn kind(&self) -> i8 {
        match self {
            Self::Topic(_) => TOPIC,
            Self::Broker(_) | Self::AllBrokers => 4,
            Self::BrokerLogger(_) => 8,
            Self::Group(_) => 32,
        }
    }

    fn name(&self) -> String {
        match self {
            Self::Topic(name) | Self::Group(name) => name.clone(),
            Self::AllBrokers => String::new(),
            Self::Broker(node_id) | Self::BrokerLogger(node_id) => node_id.to_string(),
        }
    }
}

/// Where the value of a setting comes from, under Kafka's names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigSource {
    /// The broker did not report a source.
    Unknown,
    /// Set on this topic.
    DynamicTopicConfig,
    /// Set on this broker at run time.
    DynamicBrokerConfig,
    /// Set on all brokers at run time.
    DynamicDefaultBrokerConfig,
    /// In the broker's properties file.
    StaticBrokerConfig,
    /// The built-in default.
    DefaultConfig,
    /// The level of one of this broker's loggers.
    DynamicBrokerLoggerConfig,
    /// Set on this group.
    DynamicGroupConfig,
    /// A source that this client has no name for, with its code.
    Other(i8),
}

impl ConfigSource {
    /// Set on this subscription to client metrics.
    pub const CLIENT_METRICS: Self = Self::Other(7);

    fn of(code: i8) -> Self {
        match code {
            0 => Self::Unknown,
            1 => Self::DynamicTopicConfig,
            2 => Self::DynamicBrokerConfig,
            3 => Self::DynamicDefaultBrokerConfig,
            4 => Self::StaticBrokerConfig,
            5 => Self::DefaultConfig,
            6 => Self::DynamicBrokerLoggerConfig,
            8 => Self::DynamicGroupConfig,
            other => Self::Other(other),
        }
    }

    /// Kafka's name, as its tools print it.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Unknown => "UNKNOWN",
            Self::DynamicTopicConfig => "DYNAMIC_TOPIC_CONFIG",
            Self::DynamicBrokerConfig => "DYNAMIC_BROKER_CONFIG",
            Self::DynamicDefaultBrokerConfig => "DYNAMIC_DEFAULT_BROKER_CONFIG",
            Self::StaticBrokerConfig => "STATIC_BROKER_CONFIG",
            Self::DefaultConfig => "DEFAULT_CONFIG",
            Self::DynamicBrokerLoggerConfig => "DYNAMIC_BROKER_LOGGER_CONFIG",
            Self::DynamicGroupConfig => "DYNAMIC_GROUP_CONFIG",
            Self::CLIENT_METRICS => "DYNAMIC_CLIENT_METRICS_CONFIG",
            Self::Other(_) => "OTHER",
        }
    }
}

/// The value of a setting at one level of precedence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigSynonym {
    /// Name at that level.
    pub name: String,
    /// Value there.
    pub value: Option<String>,
    /// Which level.
    pub source: ConfigSource,
}

/// One setting as the broker describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigEntry {
    /// Its name.
    pub name: String,
    /// Its value; `None` when it has none or is sensitive.
    pub value: Option<String>,
    /// Where the value comes from.
    pub source: ConfigSource,
    /// Whether the setting is read-only.
    pub read_only: bool,
    /// Whether its value is a secret.
    pub sensitive: bool,
    /// The values at all levels, highest precedence first.
    pub synonyms: Vec<ConfigSynonym>,
    /// The broker's explanation, if asked for.
    pub documentation: Option<String>,
}

/// A change of one setting (KIP-339).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AlterOp {
    /// Sets it to a value.
    Set(String, String),
    /// Resets the setting to its default.
    Delete(String),
    /// Appends a value to a list setting.
    Append(String, String),
    /// Removes a value from a list setting.
    Subtract(String, String),
}

impl Admin {
    /// Describes all settings of `resource`, or only those in `names`.
    ///
    /// # Errors
    /// The broker's error, for example for an unknown topic.
    pub fn describe_configs(
        &mut self,
        resource: &Resource,
        names: Option<&[&str]>,
    ) -> Result<Vec<ConfigEntry>> {
        self.describe_resource((resource.kind(), &resource.name()), node_of(resource), names)
    }

    pub(super) fn describe_resource(
        &mut self,
        (kind, name): (i8, &str),
        node: Option<i32>,
        names: Option<&[&str]>,
    ) -> Result<Vec<ConfigEntry>> {
        let mut entry = DescribeConfigsResource::default();
        (entry.resource_type, entry.resource_name) = (kind, name.into());
        entry.configuration_keys =
            names.map(|names| names.iter().map(|name| StrBytes::from(*name)).collect());
        let mut request = DescribeConfigsRequest::default();
        request.include_synonyms = true;
        request.resources = vec![entry];
        self.call(|links, deadline| {
            let response = match node {
                Some(node_id) => links.call_node(node_id, &request, deadline)?,
                None => links.call_any(&request, deadline)?,
            };
            let result = response.results.into_iter().next();
            let result = result.ok_or_else(|| missing("the settings"))?;
            let settled = settled(result.error_code, result.error_message.as_deref())?;
            Ok(settled.map(|()| result.configs.into_iter().map(config_entry).collect()))
        })?
    }

    /// Describes all settings of many topics, or only those in `names`, as `broker` or any broker
    /// knows them.
    ///
    /// # Errors
    /// If the broker does not respond.
    pub fn topic_configs(
        &mut self,
        topics: &[&str],
        names: Option<&[&str]>,
        broker: Option<i32>,
    ) -> Result<TopicConfigs> {
        let resource = |topic: &&str| {
            let mut entry = DescribeConfigsResource::default();
            (entry.resource_type, entry.resource_name) = (TOPIC, StrBytes::from(*topic));
            entry.configuration_keys =
                names.map(|names| names.iter().map(|name| StrBytes::from(*name)).collect());
            entry
        };
        let absent = |topic: &&str| ((*topic).to_owned(), Err(missing("the settings")));
        let mut found: TopicConfigs = topics.iter().map(absent).collect_map();
        for chunk in topics.chunks(TOPICS_PER_REQUEST) {
            let mut request = DescribeConfigsRequest::default();
            request.resources = chunk.iter().map(resource).collect();
            self.call(|links, deadline| {
                let describe = |links: &mut Links, node_id| {
                    links.with_link(node_id, |link| old_configs::describe(link, &request, deadline))
                };
                let response = match broker {
                    Some(node_id) => describe(links, node_id)?,
                    None => links.on_any(deadline, describe)?,
                };
                for it in response.results {
                    let settled = settled(it.error_code, it.error_message.as_deref())?;
                    if let Some(entry) = found.get_mut(it.resource_name.as_str()) {
                        *entry =
                            settled.map(|()| it.configs.into_iter().map(config_entry).collect());
                    }
                }
                Ok(())
            })?;
        }
        Ok(found)
    }

    /// Changes the settings of many topics.
    ///
    /// # Errors
    /// That of the first topic that was rejected. Others may have been changed.
    pub fn alter_topic_configs(&mut self, changes: &[(String, Vec<AlterOp>)]) -> Result<()> {
        changes.chunks(TOPICS_PER_REQUEST).try_for_each(|chunk| {
            let refused = self.alter_some_topics(chunk, false)?.into_iter().next();
            refused.map_or(Ok(()), |(topic, error)| {
                Err(error.during(&format!("settings of topic {topic}")))
            })
        })
    }

    /// Asks whether the broker would accept these changes, and returns the error of each topic that
    /// it would reject. Nothing is changed.
    ///
    /// # Errors
    /// If no broker responds.
    pub fn validate_topic_configs(
        &mut self,
        changes: &[(String, Vec<AlterOp>)],
    ) -> Result<Vec<(String, ClientError)>> {
        let mut refused = Vec::new();
        for chunk in changes.chunks(TOPICS_PER_REQUEST) {
            refused.extend(self.alter_some_topics(chunk, true)?);
        }
        Ok(refused)
    }

    /// Sends one request, and returns the rejected topics.
    fn alter_some_topics(
        &mut self,
        changes: &[(String, Vec<AlterOp>)],
        validate_only: bool,
    ) -> Result<Vec<(String, ClientError)>> {
        let resource = |(topic, changes): &(String, Vec<AlterOp>)| {
            let mut entry = AlterConfigsResource::default();
            (entry.resource_type, entry.resource_name) = (TOPIC, topic.as_str().into());
            entry.configs = changes.iter().map(alterable).collect();
            entry
        };
        let mut request = IncrementalAlterConfigsRequest::default();
        request.resources = changes.iter().map(resource).collect();
        request.validate_only = validate_only;
        self.call(|links, deadline| {
            let (results, mut refused) =
                (links.call_any(&request, deadline)?.responses, Vec::new());
            for it in &results {
                let error = settled(it.error_code, it.error_message.as_deref())?.err();
                refused.extend(error.map(|error| (it.resource_name.as_str().to_owned(), error)));
            }
            if results.len() == changes.len() { Ok(refused) } else { Err(missing("a topic")) }
        })
    }

    /// Applies `changes` to the settings of `resource` atomically.
    ///
    /// # Errors
    /// The broker's error, for example for an unknown setting or a value out of range.
    pub fn alter_configs(&mut self, resource: &Resource, changes: &[AlterOp]) -> Result<()> {
        self.alter_resource((resource.kind(), &resource.name()), node_of(resource), changes)
    }

    pub(super) fn alter_resource(
        &mut self,
        (kind, name): (i8, &str),
        node: Option<i32>,
        changes: &[AlterOp],
    ) -> Result<()> {
        let mut entry = AlterConfigsResource::default();
        (entry.resource_type, entry.resource_name) = (kind, name.into());
        entry.configs = changes.iter().map(alterable).collect();
        let mut request = IncrementalAlterConfigsRequest::default();
        request.resources = vec![entry];
        self.call(|links: &mut Links, deadline| {
            let response = match node {
                Some(node_id) => links.call_node(node_id, &request, deadline)?,
                None => links.call_any(&request, deadline)?,
            };
            let result = response.responses.first().ok_or_else(|| missing("the result"))?;
            settled(result.error_code, result.error_message.as_deref())
        })?
    }
}

/// A broker's own settings are asked of that broker; all else of any.
fn node_of(resource: &Resource) -> Option<i32> {
    match resource {
        Resource::Broker(node_id) | Resource::BrokerLogger(node_id) => Some(*node_id),
        Resource::Topic(_) | Resource::AllBrokers | Resource::Group(_) => None,
    }
}

fn alterable(change: &AlterOp) -> AlterableConfig {
    let (operation, name, value) = match change {
        AlterOp::Set(name, value) => (0, name, Some(value)),
        AlterOp::Delete(name) => (1, name, None),
        AlterOp::Append(name, value) => (2, name, Some(value)),
        AlterOp::Subtract(name, value) => (3, name, Some(value)),
    };
    let mut config = AlterableConfig::default();
    config.name = StrBytes::from(name.as_str());
    config.config_operation = operation;
    config.value = value.map(|value| StrBytes::from(value.as_str()));
    config
}

fn config_entry(answer: DescribeConfigsResourceResult) -> ConfigEntry {
    ConfigEntry {
        name: answer.name.into_string(),
        value: answer.value.map(StrBytes::into_string),
        source: ConfigSource::of(answer.config_source),
        read_only: answer.read_only,
        sensitive: answer.is_sensitive,
        synonyms: answer.synonyms.into_iter().map(synonym).collect(),
        documentation: answer.documentation.map(StrBytes::into_string),
    }
}

fn synonym(answer: DescribeConfigsSynonym) -> ConfigSynonym {
    ConfigSynonym {
        name: answer.name.into_string(),
        value: answer.value.map(StrBytes::into_string),
        source: ConfigSource::of(answer.source),
    }
}
