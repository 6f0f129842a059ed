//! The topic under load: made if it is not there, and described for the report.

use std::{
    thread,
    time::{Duration, Instant},
};

use millrace_net::client::{
    admin::{Admin, NewTopic, Resource},
    cluster::TopicInfo,
    error::{ClientError, Kind, Result},
};

/// How long a topic that was made may be without leaders.
const LEADERS_LIMIT: Duration = Duration::from_secs(60);

/// How often a broker is asked about it meanwhile.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Stands for a setting that the broker does not tell.
const UNKNOWN: &str = "unknown";

/// What a report says about the topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Topic {
    /// Its name.
    pub name: String,
    /// Its partitions.
    pub partitions: Vec<i32>,
    /// Its `flush.messages`: 1 means that what is acknowledged is on disk.
    pub flush_messages: String,
    /// Whether it was made here, and holds nothing yet.
    pub is_new: bool,
}

impl Topic {
    /// Makes the topic if it is not there, waits for its leaders, and looks at it.
    pub fn prepare(admin: &mut Admin, wanted: &NewTopic) -> Result<Self> {
        let name = &wanted.name;
        let is_new = match described(admin, name)? {
            Some(_) => false,
            None => create(admin, wanted)?,
        };
        let partitions = partitions(admin, name)?;
        let flush_messages = flush_messages(admin, name)?;
        Ok(Self { name: name.clone(), partitions, flush_messages, is_new })
    }

    /// The durability mode in words.
    pub fn durability(&self) -> String {
        let meaning = match self.flush_messages.as_str() {
            "1" => "acknowledged means flushed",
            UNKNOWN => "not reported by the broker",
            _ => "acknowledged before it is flushed",
        };
        format!("flush.messages={} ({meaning})", self.flush_messages)
    }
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
fn flush_messages(admin: &mut Admin, name: &str) -> Result<String> {
    let (deadline, topic) = (Instant::now() + LEADERS_LIMIT, Resource::Topic(name.to_owned()));
    loop {
        match admin.describe_configs(&topic, Some(&["flush.messages"])) {
            Err(error) if error.is_unknown_topic() && Instant::now() < deadline => {
                thread::sleep(POLL_INTERVAL);
            }
            // The ACLs of a producer or a consumer do not include DescribeConfigs.
            Err(error) if error.is_authorization_failure() => return Ok(UNKNOWN.to_owned()),
            entries => {
                let value = entries?.into_iter().find_map(|entry| entry.value);
                return Ok(value.unwrap_or_else(|| UNKNOWN.to_owned()));
            }
        }
    }
}

/// All partitions, once each has a leader: brokers hear of a new topic one after another.
fn partitions(admin: &mut Admin, name: &str) -> Result<Vec<i32>> {
    let deadline = Instant::now() + LEADERS_LIMIT;
    loop {
        let partitions = described(admin, name)?.map_or_else(Vec::new, |topic| topic.partitions);
        if !partitions.is_empty() && partitions.iter().all(|it| it.leader >= 0) {
            return Ok(partitions.iter().map(|it| it.partition).collect());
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
