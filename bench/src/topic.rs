//! The topic under load: made if it is not there, and described for the report.

use std::{
    collections::BTreeMap,
    ops::Range,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use millrace_base::text::escape_controls;
use millrace_client::{
    admin::{Admin, ConfigEntry, ConfigSource, NewTopic, OffsetSpec, Operation, Resource},
    cluster::{PartitionInfo, TopicInfo},
    error::{ClientError, Kind, Result},
};
use serde::{Deserialize, Serialize};

/// How the name of a topic or a group starts that is created for one load.
pub(crate) const TEMPORARY_TOPIC: &str = "millrace-bench-";

/// How long a topic that was made may be without leaders.
const LEADERS_LIMIT: Duration = Duration::from_secs(60);

/// How often a broker is asked about it meanwhile.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Stands for a setting that the broker does not tell.
const UNKNOWN: &str = "unknown";

/// The settings that a result has even at their defaults.
const ALWAYS: [&str; 3] = ["compression.type", "flush.messages", "min.insync.replicas"];

/// What a report says about the topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Topic {
    /// Its name.
    pub(crate) name: String,
    /// Its partitions.
    pub(crate) partitions: Vec<i32>,
    /// Its `flush.messages`: 1 means that what is acknowledged is on disk.
    pub(crate) flush_messages: String,
    /// Whether it was made here, and holds nothing yet.
    pub(crate) is_new: bool,
    /// `partitions`, `replication.factor` and the settings that matter, as the broker reports them.
    pub(crate) facts: BTreeMap<String, String>,
}

impl Topic {
    /// Makes the topic if it is not there, waits for its leaders, and looks at it.
    pub(crate) fn prepare(admin: &mut Admin, wanted: &NewTopic) -> Result<Self> {
        let name = &wanted.name;
        let is_new = match described(admin, name)? {
            Some(_) => false,
            None => create(admin, wanted)?,
        };
        let partitions = partitions(admin, name)?;
        let is_told = |it: &ConfigEntry| {
            let is_wanted = ALWAYS.contains(&&*it.name)
                || wanted.configs.iter().any(|(name, _)| *name == it.name);
            !it.sensitive && (is_wanted || it.source != ConfigSource::DefaultConfig)
        };
        let told = settings(admin, name)?.into_iter().filter(is_told);
        let mut facts: BTreeMap<_, _> = told.filter_map(|it| Some((it.name, it.value?))).collect();
        facts.insert("partitions".to_owned(), partitions.len().to_string());
        facts.insert("replication.factor".to_owned(), partitions[0].replicas.len().to_string());
        let flush_messages = facts.get("flush.messages").map_or(UNKNOWN, |it| it).to_owned();
        let partitions: Vec<i32> = partitions.iter().map(|it| it.partition).collect();
        if is_new {
            // If a Kafka leader starts to serve between two batches of an idempotent producer, it
            // stores the second one, and then refuses the first for good (KAFKA-15591).
            let _served_or_left_to_the_load = offsets(admin, name, &partitions, OffsetSpec::Latest);
        }
        Ok(Self { name: name.clone(), partitions, flush_messages, is_new, facts })
    }

    /// The durability mode in words.
    pub(crate) fn durability(&self) -> String {
        let meaning = match self.flush_messages.as_str() {
            "1" => "acknowledged means flushed",
            UNKNOWN => "not reported by the broker",
            _ => "acknowledged before it is flushed",
        };
        format!("flush.messages={} ({meaning})", self.flush_messages)
    }
}

/// The names of `count` topics for the flag `--topic prefix`.
pub(crate) fn names(prefix: &str, count: u32) -> Vec<String> {
    let name = |number| if count == 1 { prefix.to_owned() } else { format!("{prefix}-{number}") };
    (0..count).map(name).collect()
}

/// The partitions of a topic that an application uses, and that `flag` names.
pub(crate) fn existing_partitions(admin: &mut Admin, flag: &str, name: &str) -> Result<Vec<i32>> {
    let what = format!("{flag}: topic {}", escape_controls(name));
    let topic = admin.metadata(Some(&[name]))?.topics.remove(name);
    match topic.as_ref().and_then(TopicInfo::failure) {
        Some(error) if error.is_unknown_topic() => Err(ClientError::invalid(format!(
            "{what} does not exist; check its name, or create it and start the application first"
        ))),
        Some(error) if !error.is_retriable() => Err(error.during(&what)),
        _ => Ok(partitions(admin, name)?.iter().map(|it| it.partition).collect()),
    }
}

/// Fails if the topic that `flag` names may not be read.
pub(crate) fn require_read(admin: &mut Admin, flag: &str, name: &str) -> Result<()> {
    if admin.permissions(&[name])?.1.into_iter().any(|it| it.1.lacks(Operation::Read)) {
        return Err(ClientError::invalid(format!(
            "{flag}: you lack Read on topic {name} (TOPIC_AUTHORIZATION_FAILED); ask for that ACL"
        )));
    }
    Ok(())
}

/// Each of these `partitions` with its offset `spec`, in one request for each leader.
pub(crate) fn offsets(
    admin: &mut Admin,
    topic: &str,
    partitions: &[i32],
    spec: OffsetSpec,
) -> Result<Vec<(i32, i64)>> {
    let name: Arc<str> = Arc::from(topic);
    let places = partitions.iter().map(|it| (name.clone(), *it)).collect();
    let deadline = Instant::now() + LEADERS_LIMIT;
    loop {
        let found = admin.list_offsets_of(&places, spec)?.into_iter();
        match found.map(|((_, index), it)| Ok((index, it?.offset))).collect::<Result<_>>() {
            // Apache Kafka names the leaders of a new topic before they serve.
            Err(error)
                if (error.is_retriable() || error.is_unknown_topic())
                    && Instant::now() < deadline =>
            {
                thread::sleep(POLL_INTERVAL)
            }
            all => return all,
        }
    }
}

/// The offsets of the records in each partition of `topic`.
pub(crate) fn offset_ranges(
    admin: &mut Admin,
    topic: &TopicInfo,
) -> Result<Vec<(i32, Range<i64>)>> {
    let partitions = Vec::from_iter(topic.partitions.iter().map(|it| it.partition));
    let mut at = |spec| offsets(admin, &topic.name, &partitions, spec);
    let ends = at(OffsetSpec::Earliest)?.into_iter().zip(at(OffsetSpec::Latest)?);
    Ok(ends.map(|(first, end)| (first.0, first.1..end.1)).collect())
}

fn described(admin: &mut Admin, name: &str) -> Result<Option<TopicInfo>> {
    let mut cluster = admin.metadata(Some(&[name]))?;
    Ok(cluster.topics.remove(name).filter(|topic| topic.failure().is_none()))
}

/// Makes the topic; false when somebody was faster.
fn create(admin: &mut Admin, wanted: &NewTopic) -> Result<bool> {
    match admin.create_topic(wanted, false) {
        Ok(_) => Ok(true),
        Err(error) if error.is_topic_exists() => Ok(false),
        Err(error) => Err(error.during(&format!("topic {}", wanted.name))),
    }
}

/// The broker that is asked may not have heard of a new topic yet.
fn settings(admin: &mut Admin, name: &str) -> Result<Vec<ConfigEntry>> {
    let (deadline, topic) = (Instant::now() + LEADERS_LIMIT, Resource::Topic(name.to_owned()));
    loop {
        match admin.describe_configs(&topic, None) {
            Err(error) if error.is_unknown_topic() && Instant::now() < deadline => {
                thread::sleep(POLL_INTERVAL);
            }
            // The ACLs of a producer or a consumer do not include DescribeConfigs.
            Err(error) if error.is_authorization_failure() => return Ok(Vec::new()),
            entries => return entries,
        }
    }
}

/// All partitions, once each has a leader: brokers hear of a new topic one after another.
fn partitions(admin: &mut Admin, name: &str) -> Result<Vec<PartitionInfo>> {
    let deadline = Instant::now() + LEADERS_LIMIT;
    loop {
        let partitions = described(admin, name)?.map_or_else(Vec::new, |topic| topic.partitions);
        if !partitions.is_empty() && partitions.iter().all(|it| it.leader >= 0) {
            return Ok(partitions);
        }
        if Instant::now() >= deadline {
            let text = format!(
                "timed out waiting for the partitions of topic {name} to get leaders; \
                    check that all brokers are running"
            );
            return Err(ClientError::new(Kind::TimedOut, text));
        }
        thread::sleep(POLL_INTERVAL);
    }
}
