//! Values that the user supplies: the records of a file, or the newest ones of a topic.
//!
//! Invariant: no error, notice or result quotes a value.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use millrace_engine::text::{self, FileKind, escape_controls, has_extension};
use millrace_net::client::{
    admin::OffsetSpec,
    config::{ConsumerConfig, IsolationLevel},
    consumer::Consumer,
    error::{ClientError, Result},
};
use serde::de::IgnoredAny;

use crate::{quantity::Parsed, scenario::Workload, security};

/// The most bytes of values that are kept of one source.
const BYTES_MAX: usize = 16 << 20;

/// With fewer bytes than this, a large batch holds the same value several times.
const BYTES_FOR_COMPRESSION: usize = 1 << 20;

/// The most partitions of a topic that are sampled, and the most records of all of them.
const PARTITIONS_MAX: usize = 16;
const RECORDS_MAX: i64 = 20_000;

/// The values of each file and topic of a run. Each is read once, so a file may be a pipe.
#[derive(Default)]
pub struct Samples {
    sources: BTreeMap<(String, String), Vec<Vec<u8>>>,
    notices: Vec<String>,
}

impl Samples {
    /// Reads the payload files of `scenario`, so that a bad one is refused before a broker starts.
    ///
    /// # Errors
    /// With the file, the line and the cause.
    pub fn of_files(scenario: &Workload) -> Result<Self> {
        let mut samples = Self::default();
        for (_, point) in scenario.points()?.iter().filter(|it| !it.1.payload_file.is_empty()) {
            samples.values(point, "")?;
        }
        Ok(samples)
    }

    /// The values of `scenario`, or none if it generates them. Its topic is at `servers`, unless it
    /// has an address.
    pub(crate) fn values(&mut self, scenario: &Workload, servers: &str) -> Result<&[Vec<u8>]> {
        if !scenario.has_samples() {
            return Ok(&[]);
        }
        let key = (scenario.payload_file.clone(), scenario.payload_topic.clone());
        if !self.sources.contains_key(&key) {
            let (source, mut values) = match &key {
                (file, topic) if file.is_empty() => {
                    let source = escape_controls(&format!("--payload-topic {topic}")).into_owned();
                    let values = of_topic(scenario, servers).map_err(|it| it.during(&source))?;
                    (source, values)
                }
                (file, _) => (format!("--payload-file {}", escape_controls(file)), of_file(file)?),
            };
            if values.iter().all(Vec::is_empty) {
                return Err(ClientError::invalid(format!(
                    "{source}: it has no record with a value"
                )));
            }
            self.notices.extend(trim(&mut values).map(|it| format!("{source}: {it}")));
            self.sources.insert(key.clone(), values);
        }
        Ok(&self.sources[&key])
    }

    /// The mean length of the values of `scenario`, once they have been read.
    pub(crate) fn mean_bytes(&self, scenario: &Workload) -> Option<usize> {
        let values =
            self.sources.get(&(scenario.payload_file.clone(), scenario.payload_topic.clone()))?;
        values.iter().map(Vec::len).sum::<usize>().checked_div(values.len())
    }

    /// What the user should know about the sources that were read.
    pub(crate) fn notices(&self) -> &[String] {
        &self.notices
    }
}

/// Drops the values beyond the limit. Returns a notice if there were too many or too few.
fn trim(values: &mut Vec<Vec<u8>>) -> Option<String> {
    let (count, mut bytes) = (values.len(), 0);
    values.retain(|value| {
        let has_room = bytes < BYTES_MAX;
        bytes += value.len();
        has_room
    });
    if values.len() < count {
        return Some(format!("only the first {} of its {count} values are sent", values.len()));
    }
    (bytes < BYTES_FOR_COMPRESSION).then(|| {
        format!(
            "its {count} values have only {bytes} bytes, so batches may repeat them and compress \
             better than real ones"
        )
    })
}

fn of_file(path: &str) -> Result<Vec<Vec<u8>>> {
    let refused = |cause: String| ClientError::invalid(format!("--payload-file {cause}"));
    let text =
        text::read(Path::new(path), FileKind::Payload).map_err(|it| refused(it.to_string()))?;
    if ["json", "jsonl", "ndjson"].iter().any(|it| has_extension(path, it)) {
        return documents(&text)
            .map_err(|cause| refused(format!("{}:{cause}", escape_controls(path))));
    }
    Ok(text.lines().filter(|line| !line.trim().is_empty()).map(|line| line.into()).collect())
}

/// The JSON documents of `text`, or the elements if it is one array. A document on several lines
/// loses its indentation, as a serializer would send it.
pub(super) fn documents(text: &str) -> Parsed<Vec<Vec<u8>>> {
    let mut stream = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
    let (mut found, mut start) = (Vec::new(), 0);
    while let Some(document) = stream.next() {
        document.map_err(|error| {
            format!(
                "{}: invalid JSON ({error}); rename the file to .txt to send its lines",
                error.line()
            )
        })?;
        found.push(text[start..stream.byte_offset()].trim());
        start = stream.byte_offset();
    }
    if let [array] = found[..]
        && array.starts_with('[')
    {
        found = elements(&array[1..array.len() - 1]);
    }
    let compact = |document: &str| -> Vec<u8> {
        let is_indented = document.contains('\n');
        let kept = scanned(document)
            .filter(|(byte, in_string)| !is_indented || *in_string || !byte.is_ascii_whitespace());
        kept.map(|it| it.0).collect()
    };
    Ok(found.into_iter().map(compact).collect())
}

/// Each byte of valid JSON, and whether it is part of a string.
fn scanned(json: &str) -> impl Iterator<Item = (u8, bool)> {
    let (mut in_string, mut is_escaped) = (false, false);
    json.bytes().map(move |byte| {
        in_string ^= byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        (byte, in_string)
    })
}

/// Splits the inside of a valid JSON array at its own commas.
fn elements(inside: &str) -> Vec<&str> {
    let (mut found, mut start, mut depth) = (Vec::new(), 0, 0_usize);
    for (at, (byte, _)) in scanned(inside).enumerate().filter(|(_, it)| !it.1) {
        match byte {
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth = depth.saturating_sub(1),
            b',' if depth == 0 => {
                found.push(inside[start..at].trim());
                start = at + 1;
            }
            _ => {}
        }
    }
    found.push(inside[start..].trim());
    found
}

/// Joins no group, commits nothing and creates no topic.
fn of_topic(scenario: &Workload, servers: &str) -> Result<Vec<Vec<u8>>> {
    let (name, servers) =
        scenario.payload_topic.split_once('@').unwrap_or((&scenario.payload_topic, servers));
    let security = scenario.consumer_security().build()?;
    let mut admin = security::admin(servers, &security)?;
    let topic = admin.metadata(Some(&[name]))?.topics.remove(name);
    let topic = topic.ok_or_else(|| ClientError::invalid("there is no such topic"))?;
    topic.failure().map_or(Ok(()), Err)?;
    let step = topic.partitions.len().div_ceil(PARTITIONS_MAX).max(1);
    let partitions: Vec<i32> =
        topic.partitions.iter().step_by(step).map(|it| it.partition).collect();
    let shares = partitions.len().max(1);
    let records = RECORDS_MAX / i64::try_from(shares).unwrap_or(1);
    let mut offsets = Consumer::connect_secured(ConsumerConfig::new(servers), &security)?;
    let (name, mut values) = (Arc::from(name), Vec::new());
    for partition in partitions {
        let first = offsets.offset(&name, partition, OffsetSpec::Earliest)?.offset;
        let end = offsets.offset(&name, partition, OffsetSpec::Latest)?.offset;
        let (range, mut bytes) = (first.max(end - records)..end, 0);
        let enough = ClientError::invalid("enough");
        let read = admin.read_records(
            (&name, partition),
            range,
            IsolationLevel::ReadUncommitted,
            |header, record| {
                if let Some(value) = record.value.filter(|_| !header.is_control()) {
                    bytes += value.len();
                    values.push(value.to_vec());
                }
                if bytes < BYTES_MAX / 2 / shares { Ok(()) } else { Err(enough.clone()) }
            },
        );
        read.or_else(|error| if error == enough { Ok(()) } else { Err(error) })?;
    }
    Ok(values)
}
