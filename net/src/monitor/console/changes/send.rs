//! The job that sends one record, or a tombstone.

use millrace_engine::acl::{Operation, ResourceType};
use serde::Deserialize;
use serde_json::json;

use super::{
    Command, Item, Job, Plan, Report, User,
    sender::{Contents, Sender, partition_for, readers},
};
use crate::{
    client::{
        error::{ClientError, Result},
        partitioner::Strategy,
    },
    layout::counted,
};

/// Such as `{"topic": "t", "key": "k", "value": [0, 255], "headers": [["name", "value"]]}`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct SendRecord {
    topic: String,
    partition: Option<i32>,
    key: Option<Bytes>,
    /// It must be given, so that only an explicit null makes a tombstone.
    #[serde(deserialize_with = "Option::deserialize")]
    value: Option<Bytes>,
    #[serde(default)]
    headers: Vec<(String, String)>,
    /// The preview sets it, so that applying skips the survey of the groups.
    #[serde(default)]
    is_previewed: bool,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Bytes {
    Text(String),
    Binary(Vec<u8>),
}

impl Bytes {
    fn get(&self) -> &[u8] {
        match self {
            Self::Text(text) => text.as_bytes(),
            Self::Binary(bytes) => bytes,
        }
    }

    fn text(&self) -> Option<&str> {
        str::from_utf8(self.get()).ok()
    }
}

impl Job for SendRecord {
    type Work = i32;

    fn commands(&self) -> Vec<Command> {
        Vec::from_iter(self.command())
    }

    fn plan(&self, user: &mut User) -> Result<(Plan, i32)> {
        let topic = user.topic(&self.topic)?;
        let key = self.key.as_ref().map(Bytes::get);
        let [java, librdkafka] = [Strategy::Sticky, Strategy::ConsistentRandom]
            .map(|it| partition_for(&topic, it, key, user.action.as_fields().0));
        let index = self.partition.unwrap_or(java);
        if topic.partition(index).is_none() {
            let last = topic.partitions.len().saturating_sub(1);
            return Err(ClientError::invalid(format!("The topic has the partitions 0 to {last}.")));
        }
        let mut warnings = Vec::new();
        if self.partition.is_none() && key.is_some() && java != librdkafka {
            warnings.push(format!(
                "Java's producer sends this key to partition {java}, but librdkafka's by default \
                 to {librdkafka}. Choose the partition that has the key's other records."
            ));
        }
        let what = match (&self.value, key) {
            (Some(value), _) => format!("A value of {}", counted(value.get().len(), "byte")),
            (None, Some(_)) => {
                warnings.push("A compacted topic deletes the key's earlier records.".to_owned());
                "A tombstone".to_owned()
            }
            (None, None) => return Err(ClientError::invalid("A tombstone needs a key.")),
        };
        let key =
            key.map_or("no key".to_owned(), |it| format!("a key of {}", counted(it.len(), "byte")));
        let topics: &[&str] = &[&self.topic];
        let note = (!self.is_previewed).then(|| readers(&mut user.admin, topics).concat());
        let item =
            Item::new(format!("{}-{index}", self.topic), None, Some(format!("{what} with {key}")));
        let plan = Plan {
            title: format!("Send a record to the topic {}", self.topic),
            items: vec![item.with_note(note.unwrap_or_default())],
            basis: topic.topic_id.to_string().into(),
            pinned: json!({ "partition": index, "isPreviewed": true }),
            warnings,
            needs: vec![(Operation::Write, ResourceType::Topic, self.topic.clone())],
            ..Plan::default()
        };
        Ok((plan, index))
    }

    fn apply(&self, index: i32, user: &mut User) -> Result<Report> {
        let [key, value] = [&self.key, &self.value].map(|it| Some(it.as_ref()?.get().to_vec()));
        let headers = self.headers.iter().cloned().map(|it| (it.0.into(), Some(it.1.into())));
        let contents = Contents { key, value, headers: headers.collect() };
        let mut sender = Sender::new(&mut user.admin)?;
        let sent = sender.send(&mut user.admin, (&self.topic, index), &contents);
        sender.finish(user, "SendRecord");
        Ok(Report { summary: format!("The record has the offset {}.", sent?), ..Report::default() })
    }
}

impl SendRecord {
    /// `millrace produce` takes only a line of text as a value.
    fn command(&self) -> Option<Command> {
        let mut command = Command::new("produce").option("topic", &self.topic);
        if let Some(index) = self.partition {
            command = command.option("partition", index);
        }
        if let Some(key) = &self.key {
            command = command.option("key", key.text()?);
        }
        for (name, value) in &self.headers {
            command = command.option("header", format!("{name}={value}"));
        }
        Some(match &self.value {
            Some(value) => command.reading(value.text().filter(|it| !it.contains('\n'))?),
            None => command.option("null-marker", "NULL").reading("NULL"),
        })
    }
}
