//! What the mirror commands must remember, kept in a compacted topic of the target.

use std::{collections::BTreeMap, sync::Arc};

use millrace_engine::{
    batch::{BatchBuilder, BatchOptions, NewRecord},
    types::TopicId,
};
use millrace_net::client::{
    admin::{Admin, NewTopic, OffsetSpec},
    config::IsolationLevel,
    error::{ClientError, Result},
};
use millrace_net::wire::ErrorCode;

use crate::groups::now_ms;

/// The topic of the notes. The names of the mirror's own groups start with it.
pub(crate) const TOPIC: &str = "__millrace_mirror";

const NOTES_PER_BATCH: usize = 200;

/// The notes about one source cluster.
#[derive(Clone, Debug)]
pub(crate) struct Notes {
    /// The start of each record's key.
    prefix: String,
    values: BTreeMap<String, String>,
    /// The ID of the topic, if it exists, and the offset up to which it was read.
    position: Option<(TopicId, i64)>,
}

impl Notes {
    /// Reads the notes about the cluster `source_id`.
    pub(crate) fn read(target: &mut Admin, source_id: &str) -> Result<Self> {
        let prefix = format!("{source_id} ");
        let mut notes = Self { prefix, values: BTreeMap::new(), position: None };
        notes.refresh(target).map(|()| notes)
    }

    /// Reads what was written since the last read.
    pub(crate) fn refresh(&mut self, target: &mut Admin) -> Result<()> {
        let described = target.fresh_metadata(Some(&[TOPIC]))?.topics.remove(TOPIC);
        if described.as_ref().and_then(|it| it.failure()).is_some_and(|it| it.is_unknown_topic()) {
            // A broker may not know the topic yet that this process has created.
            self.position = None;
            return Ok(());
        }
        let id = described.map_or(TopicId::NONE, |it| it.topic_id);
        let end = target.list_offset(TOPIC, 0, OffsetSpec::Latest)?.offset;
        let read = self.position.filter(|it| it.0 == id && it.1 <= end).map_or(0, |it| it.1);
        let start = target.list_offset(TOPIC, 0, OffsetSpec::Earliest)?.offset.max(read);
        let Self { prefix, values, .. } = self;
        let (topic, level) = (Arc::from(TOPIC), IsolationLevel::ReadUncommitted);
        target.read_records((&topic, 0), start..end, level, |_, record| {
            let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
            if let Some(key) = record.key.and_then(|key| key.strip_prefix(prefix.as_bytes())) {
                match record.value {
                    Some(value) => values.insert(text(key), text(value)),
                    None => values.remove(&text(key)),
                };
            }
            Ok(())
        })?;
        self.position = Some((id, end));
        Ok(())
    }

    /// The note with this key.
    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        self.values.get(key).map(String::as_str)
    }

    /// Stores notes durably. A value of `None` removes the note.
    pub(crate) fn write(
        &mut self,
        target: &mut Admin,
        notes: impl IntoIterator<Item = (String, Option<String>)>,
    ) -> Result<()> {
        let changed = notes.into_iter().filter(|(key, value)| self.get(key) != value.as_deref());
        for chunk in Vec::from_iter(changed).chunks(NOTES_PER_BATCH) {
            if self.position.is_none() {
                create_topic(target)?;
                self.position = Some((TopicId::NONE, 0));
            }
            target.produce_batch((TOPIC, 0), &self.encode(chunk)?)?;
            for (key, value) in chunk.iter().cloned() {
                match value {
                    Some(value) => self.values.insert(key, value),
                    None => self.values.remove(&key),
                };
            }
        }
        Ok(())
    }

    fn encode(&self, notes: &[(String, Option<String>)]) -> Result<Vec<u8>> {
        let timestamp_ms = now_ms();
        let (mut builder, mut batch) = (BatchBuilder::new(), Vec::new());
        let pushed = notes.iter().try_for_each(|(key, value)| {
            let key = format!("{}{key}", self.prefix);
            let (key, value) = (Some(key.as_bytes()), value.as_deref().map(str::as_bytes));
            builder.push(&NewRecord { timestamp_ms, key, value, headers: &[] }).map(drop)
        });
        let built = pushed.and_then(|()| builder.finish(&BatchOptions::default(), &mut batch));
        built.map(|_| batch).map_err(|error| ClientError::invalid(error.to_string()))
    }
}

fn create_topic(target: &mut Admin) -> Result<()> {
    let settings = [
        ("cleanup.policy", "compact"),
        ("flush.messages", "1"),
        ("max.message.bytes", "4194304"),
        ("segment.bytes", "4194304"),
        ("message.timestamp.type", "LogAppendTime"),
    ];
    let configs = settings.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec();
    let mut topic =
        NewTopic { partitions: 1, replication_factor: 3, configs, ..NewTopic::new(TOPIC) };
    loop {
        match target.create_topic(&topic, false) {
            Err(error)
                if error.code() == ErrorCode::InvalidReplicationFactor
                    && topic.replication_factor > 1 =>
            {
                topic.replication_factor -= 1;
            }
            Err(error) if !error.is_topic_exists() => {
                return Err(error.during(&format!("cannot create topic {TOPIC}")));
            }
            _ => return Ok(()),
        }
    }
}
