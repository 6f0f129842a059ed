//! What is in the topics and files of a run: gives programs their input and reads what they leave.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use millrace_net::client::{
    admin::{Admin, NewTopic},
    config::{ClientConfig, ConsumerConfig, ProducerConfig},
    consumer::{Consumer, Record},
    producer::{Producer, ProducerRecord},
};
use millrace_tests::install::Outcome;

use crate::words::{self, Source};

/// Of one look at the topics.
const LOOK: Duration = Duration::from_millis(200);

/// Makes the topics and fills those that programs read; the first line is of `start_ms`.
///
/// # Errors
/// The broker's.
pub(crate) fn give(bootstrap: &str, start_ms: i64) -> Outcome<()> {
    let mut admin = Admin::connect(ClientConfig::new(bootstrap))?;
    for (name, partitions) in words::TOPICS {
        admin.create_topic(&NewTopic { partitions, ..NewTopic::new(name) }, false)?;
    }
    let producer = Producer::connect(ProducerConfig::new(bootstrap))?;
    let send = |topic: &str, timestamp_ms: i64, key: Option<&str>, value: &str| {
        let (key, value) = (key.map(str::as_bytes), Some(value.as_bytes()));
        let timestamp_ms = Some(timestamp_ms);
        let rest = ProducerRecord::default();
        producer.send_and_wait(&ProducerRecord { topic, timestamp_ms, key, value, ..rest })
    };
    // Who joins both has them in the order of their times.
    for (word, colour) in words::COLOURS {
        send(words::COLOURS_TOPIC, start_ms - 1, Some(word), colour)?;
    }
    for (time_ms, line) in words::timed(start_ms) {
        send(words::LINES_TOPIC, time_ms, None, line)?;
    }
    Ok(())
}

/// All that is read so far.
pub(crate) struct Results {
    consumer: Consumer,
    folder: PathBuf,
    records: Vec<Record>,
}

impl Results {
    /// Reads all topics from their beginning, and files in `folder`.
    ///
    /// # Errors
    /// The broker's.
    pub(crate) fn connect(bootstrap: &str, folder: &Path) -> Outcome<Self> {
        let mut config = ConsumerConfig::new(bootstrap);
        config.set("auto.offset.reset", "earliest")?;
        config.set("isolation.level", "read_committed")?;
        let mut consumer = Consumer::connect(config)?;
        let partitions = words::TOPICS.into_iter();
        let partitions: Vec<(&str, i32)> =
            partitions.flat_map(|(name, count)| (0..count).map(move |it| (name, it))).collect();
        consumer.assign(&partitions);
        Ok(Self { consumer, folder: folder.to_owned(), records: Vec::new() })
    }

    /// Looks for more for a moment; the first difference from what is wanted, if there is one.
    ///
    /// # Errors
    /// The broker's.
    pub(crate) fn difference(
        &mut self,
        wanted: &[(Source, Vec<String>)],
    ) -> Outcome<Option<String>> {
        self.records.extend(self.consumer.poll(LOOK)?);
        let differs = |(source, lines): &&(Source, Vec<String>)| self.lines(*source) != *lines;
        let tell = |(source, lines): &(Source, Vec<String>)| {
            format!("{source:?} has {:?}, not {lines:?}", self.lines(*source))
        };
        Ok(wanted.iter().find(differs).map(tell))
    }

    fn lines(&self, source: Source) -> Vec<String> {
        match source {
            Source::Table(topic) => table(self.records_of(topic)),
            Source::Topic(topic) => {
                self.records_of(topic).map(|record| text(record.value.as_deref())).collect()
            }
            Source::File(name) => {
                let text = fs::read_to_string(self.folder.join(name)).unwrap_or_default();
                text.lines().map(str::to_owned).collect()
            }
        }
    }

    fn records_of(&self, topic: &str) -> impl Iterator<Item = &Record> {
        self.records.iter().filter(move |record| &*record.topic == topic)
    }
}

/// The last value of each key, "key value"; a key without one is not in the table.
fn table<'a>(records: impl Iterator<Item = &'a Record>) -> Vec<String> {
    let mut rows = BTreeMap::new();
    for record in records {
        let key = text(record.key.as_deref());
        match &record.value {
            Some(value) => rows.insert(key, text(Some(value))),
            None => rows.remove(&key),
        };
    }
    rows.into_iter().map(|(key, value)| format!("{key} {value}")).collect()
}

fn text(bytes: Option<&[u8]>) -> String {
    bytes.map_or_else(|| "null".to_owned(), |bytes| String::from_utf8_lossy(bytes).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_has_the_last_value_of_each_key() {
        let record = |key: &str, value: Option<&str>| Record {
            topic: "counts".into(),
            partition: 0,
            offset: 0,
            timestamp_ms: 0,
            key: Some(key.into()),
            value: value.map(Into::into),
            headers: Vec::new(),
        };
        let records = [
            record("b", Some("1")),
            record("a", Some("1")),
            record("b", Some("2")),
            record("a", None),
        ];
        assert_eq!(table(records.iter()), ["b 2"]);
    }
}
