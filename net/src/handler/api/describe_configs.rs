//! DescribeConfigs (key 32): the settings of topics, brokers, broker loggers, groups and client
//! metrics subscriptions.

use std::{borrow::Cow, cell::OnceCell, collections::HashSet};

use millrace_engine::{
    config::{
        Entry, EntrySource, GroupSettings, MetricsSubscription, Overrides, TopicDefaults, ValueType,
    },
    meta::{DEFAULT_REPLICATION_FACTOR, Image, check_topic_name},
    types::NodeId,
};

use super::broker_loggers;
use crate::{
    handler::shared::{Broker, Context, Steps, filled},
    limits::{DESCRIBED_AT_A_TIME, DESCRIBED_BYTES_MAX, MESSAGE_CHARS},
    wire::{
        EncodedList, ErrorCode, SettingEntry,
        typed::{
            StrBytes,
            describe_configs::{
                DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse,
                DescribeConfigsResult,
            },
        },
    },
};

/// An error code and a line for the client.
pub(in crate::handler) type Refused = (ErrorCode, String);

/// Kafka's number of topics among what has settings.
pub(in crate::handler) const TOPIC: i8 = 2;
/// Of brokers; no name stands for all of them.
pub(in crate::handler) const BROKER: i8 = 4;
/// Of the loggers of a broker.
pub(in crate::handler) const BROKER_LOGGER: i8 = 8;
/// Of client metrics subscriptions.
pub(in crate::handler) const CLIENT_METRICS: i8 = 16;
/// Of consumer groups.
pub(in crate::handler) const GROUP: i8 = 32;

/// The part of a full response that is left for the errors of the resources that do not fit.
const RESERVED_BYTES: usize = 8 << 20;

/// Finding the settings of a resource counts as this many entries, however few are wanted.
const ENTRIES_PER_RESOURCE: usize = 32;

pub(in crate::handler) async fn describe_configs(
    Context { broker, version, .. }: Context<'_>,
    request: DescribeConfigsRequest,
) -> EncodedList<DescribeConfigsResponse> {
    // Without a turn there is no pause either, in which others could begin. The request itself is
    // decoded already: whoever takes both takes this one last.
    let is_long = request.resources.len() >= DESCRIBED_AT_A_TIME;
    let _permit = if is_long { Some(broker.describing.acquire(1).await) } else { None };
    let mut results = EncodedList::new(DescribeConfigsResponse::default(), version);
    let mut seen = HashSet::new();
    let mut steps = Steps::new(broker.shard.env());
    let image = broker.image();
    let defaults = OnceCell::new();
    for resource in &request.resources {
        // Each question is answered, those for other settings of the same resource too; the same
        // one again would only make the answer longer.
        let question = (resource.resource_type, &*resource.resource_name);
        if !seen.insert((question, resource.configuration_keys.as_deref())) {
            continue;
        }
        let entries = match results.bytes() >= DESCRIBED_BYTES_MAX - RESERVED_BYTES {
            true => {
                Err(invalid("The response would be too large; request fewer resources at a time."))
            }
            false => wanted_entries(broker, &image, &defaults, resource),
        };
        match &entries {
            Ok(entries) => describe(&mut results, &request, question, entries),
            Err((error, text)) => {
                let result = filled!(DescribeConfigsResult {
                    resource_type: resource.resource_type,
                    resource_name: resource.resource_name.clone(),
                    error_code: error.code(),
                    error_message: Some(shortened(text)),
                });
                results.push(&result, result.error_code);
            }
        }
        if is_long {
            steps.count(ENTRIES_PER_RESOURCE + entries.map_or(0, |it| it.len())).await;
        }
    }
    results
}

/// The settings of a resource that the request names.
fn wanted_entries<'a>(
    broker: &Broker,
    image: &Image,
    defaults: &'a OnceCell<TopicDefaults>,
    resource: &DescribeConfigsResource,
) -> Result<Vec<Cow<'a, Entry>>, Refused> {
    // A null list of names asks for all; so does an empty one of Kafka's older clients.
    let names = resource.configuration_keys.iter().flatten();
    let names: HashSet<&str> = names.map(|name| &**name).collect();
    let is_wanted = |name: &str| names.is_empty() || names.contains(name);
    let mut entries = if resource.resource_type == TOPIC {
        let name = &*resource.resource_name;
        check_topic_name(name).map_err(|text| (ErrorCode::InvalidTopicException, text))?;
        let unknown =
            || (ErrorCode::UnknownTopicOrPartition, format!("Topic {name} does not exist."));
        let topic = image.topic(name).ok_or_else(unknown)?;
        let entries =
            defaults.get_or_init(|| TopicDefaults::of(image.config())).with(&topic.overrides);
        entries.map_err(|error| (ErrorCode::InvalidConfig, error.to_string()))?
    } else {
        entries_of(broker, image, resource, &is_wanted)?.into_iter().map(Cow::Owned).collect()
    };
    entries.retain(|entry| is_wanted(&entry.name));
    Ok(entries)
}

/// A line for the client. It may repeat what the client sent, and older versions of the protocol
/// carry no text of more than 32 KiB.
pub(in crate::handler) fn shortened(text: &str) -> StrBytes {
    text.char_indices().nth(MESSAGE_CHARS).map_or(text, |(end, _)| &text[..end]).into()
}

/// The settings of a resource other than a topic. A broker has hundreds, so only its wanted ones
/// are resolved.
fn entries_of(
    broker: &Broker,
    image: &Image,
    resource: &DescribeConfigsResource,
    is_wanted: &impl Fn(&str) -> bool,
) -> Result<Vec<Entry>, Refused> {
    let name = &*resource.resource_name;
    let config = image.config();
    match resource.resource_type {
        BROKER if name.is_empty() => Ok(config.describe_changed_for_all(is_wanted)),
        BROKER => host_of(broker, name).map(|host| {
            let mut entries = config.describe(host, is_wanted);
            // Some clients, such as Debezium, create topics with the value that they read here.
            if let Some(entry) = entries.iter_mut().find(|it| it.name == DEFAULT_REPLICATION_FACTOR)
            {
                entry.value = Some(image.default_replication_factor().to_string());
                entry.synonyms.iter_mut().take(1).for_each(|it| it.value.clone_from(&entry.value));
            }
            entries
        }),
        BROKER_LOGGER if name.is_empty() => Err(invalid("Broker id must not be empty")),
        BROKER_LOGGER => host_of(broker, name).map(|_| broker_loggers::describe()),
        GROUP if name.is_empty() => Err(invalid("Group name must not be empty")),
        GROUP => {
            let none = Overrides::new();
            let overrides = image.group_overrides(name).map_or(&none, |overrides| overrides);
            Ok(GroupSettings::describe(config, overrides))
        }
        CLIENT_METRICS if name.is_empty() => {
            Err(invalid("Client metrics subscription name must not be empty"))
        }
        CLIENT_METRICS => Ok(MetricsSubscription::describe(image.metrics_subscription(name))),
        other => Err(invalid(&format!("Resource type {other} has no settings."))),
    }
}

/// The host that is meant by `name`, the id of any of its nodes, which have their settings
/// together. Only this host knows its own.
pub(in crate::handler) fn host_of(broker: &Broker, name: &str) -> Result<NodeId, Refused> {
    let this = broker.image().node_id();
    match name.parse::<i32>() {
        // Nor in another form: each would have all settings told once more in the same answer.
        Ok(asked) if broker.nodes.host_of(asked) == this && name == asked.to_string() => Ok(this),
        Ok(asked) => {
            let NodeId(node) = this;
            let text = format!("Unexpected broker id, expected {node}, but received {asked}");
            Err(invalid(&text))
        }
        Err(_) => Err(invalid(&format!("Broker id must be an integer, but it is: {name}"))),
    }
}

pub(in crate::handler) fn invalid(text: &str) -> Refused {
    (ErrorCode::InvalidRequest, text.to_owned())
}

fn describe(
    results: &mut EncodedList<DescribeConfigsResponse>,
    request: &DescribeConfigsRequest,
    (resource_type, name): (i8, &str),
    entries: &[Cow<'_, Entry>],
) {
    const CLIENT_METRICS_SOURCE: i8 = 7;
    let source_code = |source| match (resource_type, source) {
        (CLIENT_METRICS, EntrySource::Group) => CLIENT_METRICS_SOURCE,
        _ => source_code(source),
    };
    results.begin_resource(resource_type, name, entries.len());
    for entry in entries {
        let setting = SettingEntry {
            name: &entry.name,
            value: entry.value.as_deref(),
            read_only: entry.read_only,
            source: source_code(entry.source),
            sensitive: entry.sensitive,
            value_type: type_code(entry.value_type),
            doc: Some(entry.doc).filter(|doc| request.include_documentation && !doc.is_empty()),
        };
        let synonyms = if request.include_synonyms { &entry.synonyms[..] } else { &[] };
        let synonyms =
            synonyms.iter().map(|it| (&*it.name, it.value.as_deref(), source_code(it.source)));
        results.add_setting(&setting, synonyms);
    }
    results.end_entry();
}

/// The numbers of Kafka's config sources.
pub(in crate::handler) fn source_code(source: EntrySource) -> i8 {
    match source {
        EntrySource::DynamicTopic => 1,
        EntrySource::DynamicBroker => 2,
        EntrySource::DynamicDefaultBroker => 3,
        EntrySource::StaticBroker => 4,
        EntrySource::Default => 5,
        EntrySource::BrokerLogger => 6,
        EntrySource::Group => 8,
    }
}

/// The numbers of Kafka's config types (KIP-569).
fn type_code(value_type: ValueType) -> i8 {
    match value_type {
        ValueType::Unknown => 0,
        ValueType::Boolean => 1,
        ValueType::String => 2,
        ValueType::Int => 3,
        ValueType::Short => 4,
        ValueType::Long => 5,
        ValueType::Double => 6,
        ValueType::List => 7,
        ValueType::Class => 8,
        ValueType::Password => 9,
    }
}
