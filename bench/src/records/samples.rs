//! Values that the user supplies: the records of a file, the newest ones of a topic, or templates.
//!
//! Invariant: no error, notice or result quotes a value.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use millrace_base::text::{escape_controls, has_extension};
use millrace_client::error::{ClientError, Result};
use serde::de::IgnoredAny;

use super::source_topic::{self, Shape};
use crate::{
    lineup::nodes_of,
    payload_file::PayloadFile,
    quantity::Parsed,
    result::Lineup,
    scenario::{Overrides, Scenario},
    security,
    templates::{Schemas, Templates},
};

/// The most bytes of values that are kept of one source.
const BYTES_MAX: usize = 16 << 20;

/// With fewer bytes than this, a large batch holds the same value several times.
const BYTES_FOR_COMPRESSION: usize = 1 << 20;

/// The payload file, the payload topic, the value template and the schema of a load.
type Source = [String; 5];

fn source(it: &Scenario) -> Source {
    [&it.payload_file, &it.payload_topic, &it.value_template, &it.schema, &it.schema_file]
        .map(Clone::clone)
}

/// The values of each file and topic of a run. Each is read once, so a file may be a pipe.
#[derive(Default)]
pub struct Samples {
    sources: BTreeMap<Source, Vec<Vec<u8>>>,
    /// By all the settings that they are made from.
    templates: BTreeMap<Vec<String>, Arc<Templates>>,
    schemas: Option<Arc<dyn Schemas>>,
    notices: Vec<String>,
    /// That of the topic that was read last.
    shape: Option<Shape>,
}

impl Samples {
    /// Reads the payload files of `scenario`, so that a bad one is refused before a broker starts.
    /// `schemas` is the registry that encodes records and decodes replies.
    ///
    /// # Errors
    /// With the file or the schema, and the cause.
    pub fn of_files(scenario: &Scenario, schemas: Option<Arc<dyn Schemas>>) -> Result<Self> {
        let mut samples = Self { schemas, ..Self::default() };
        for (_, point) in &scenario.points()? {
            samples.templates(point)?;
            if !point.payload_file.is_empty() || point.has_own_values() {
                samples.values(point, "")?;
            }
        }
        Ok(samples)
    }

    /// The templates of `scenario`, if it has records of its own.
    pub(crate) fn templates(&mut self, scenario: &Scenario) -> Result<Option<Arc<Templates>>> {
        if !scenario.has_own_records() {
            return Ok(None);
        }
        let Scenario { key_template, key_schema, csv_file, message, reply_topic, .. } = scenario;
        let texts = [key_template, key_schema, csv_file, message, reply_topic, &scenario.r#match];
        let mut settings = Vec::from(source(scenario));
        settings.extend(texts.into_iter().chain(&scenario.header).cloned());
        let Scenario { key_schema_file, key_schema_id, schema_id, tombstones, seed, .. } = scenario;
        settings.push(scenario.reply_message.clone());
        let formats = [scenario.key_format, scenario.value_format];
        settings.push(format!(
            "{key_schema_file} {key_schema_id} {schema_id} {formats:?} {tombstones} {seed}"
        ));
        if !self.templates.contains_key(&settings) {
            let templates = Templates::load(scenario, self.schemas.as_deref())?;
            self.templates.insert(settings.clone(), Arc::new(templates));
        }
        Ok(self.templates.get(&settings).cloned())
    }

    pub(crate) fn schemas(&self) -> Option<Arc<dyn Schemas>> {
        self.schemas.clone()
    }

    /// The first `count` records of `scenario` as lines for a terminal, if it has templates.
    ///
    /// # Errors
    /// As [`Samples::of_files`].
    pub fn preview(&mut self, scenario: &Scenario, count: usize) -> Result<Vec<String>> {
        let first = scenario.points()?.into_iter().next();
        let templates = first.map(|it| self.templates(&it.1)).transpose()?.flatten();
        templates.map_or(Ok(Vec::new()), |it| it.preview(count))
    }

    /// Reads the payload topic of `scenario`, and gives `scenario` the mean size of its samples.
    ///
    /// # Errors
    /// If the topic cannot be read.
    pub fn complete(&mut self, scenario: &mut Scenario, lineup: &Lineup) -> Result<()> {
        let is_started = lineup.targets.first().is_some_and(|it| nodes_of(it).is_some());
        if !is_started || scenario.payload_topic.contains('@') {
            self.values(scenario, lineup.addresses().first().map_or("", String::as_str))?;
        }
        scenario.record_size_bytes =
            self.mean_bytes(scenario).unwrap_or(scenario.record_size_bytes);
        scenario.settle_rate();
        Ok(())
    }

    /// Gives `scenario` the keys, partitions and replicas of the payload topic, unless it or
    /// `flags` set them. Returns a notice about that, and how many producer IDs the sample has.
    ///
    /// # Errors
    /// If a target cannot be reached.
    pub fn copy_shape(
        &self,
        scenario: &mut Scenario,
        flags: &Overrides,
        lineup: &Lineup,
    ) -> Result<Option<(String, usize)>> {
        let Some(shape) = self.shape else { return Ok(None) };
        let mut replicas =
            lineup.targets.iter().filter_map(|it| nodes_of(it)).fold(shape.replicas, usize::min);
        for servers in lineup.addresses() {
            let mut admin = security::admin(&servers, &scenario.producer_security().build()?)?;
            replicas = replicas.min(admin.metadata(Some(&[]))?.brokers.len());
        }
        if flags.leave_open(scenario, "keys") {
            scenario.keys = shape.keys;
            if flags.leave_open(scenario, "key_skew") {
                scenario.key_skew = shape.key_skew;
            }
        }
        if flags.leave_open(scenario, "partitions") {
            scenario.partitions = i32::try_from(shape.partitions).unwrap_or(i32::MAX);
        }
        if flags.leave_open(scenario, "replication_factor") {
            scenario.replication_factor = i16::try_from(replicas).unwrap_or(-1);
        }
        let Scenario { keys, key_skew, partitions, replication_factor, .. } = scenario;
        let notice = format!(
            "--payload-topic has about {} keys, {} partitions and a replication factor of {}; the \
             load has --keys {keys} --key-skew {key_skew} --partitions {partitions} \
             --replication-factor {replication_factor}",
            shape.keys, shape.partitions, shape.replicas
        );
        Ok(Some((notice, shape.producers)))
    }

    /// The values of `scenario`, or none if it generates them. Its topic is at `servers`, unless it
    /// has an address.
    pub(crate) fn values(&mut self, scenario: &Scenario, servers: &str) -> Result<&[Vec<u8>]> {
        if !scenario.has_samples() {
            return Ok(&[]);
        }
        let key = source(scenario);
        if scenario.has_own_values()
            && !self.sources.contains_key(&key)
            && let Some(templates) = self.templates(scenario)?
        {
            self.sources.insert(key.clone(), templates.sample_values()?);
        }
        if !self.sources.contains_key(&key) {
            let (source, mut values) = match &key {
                [file, topic, ..] if file.is_empty() => {
                    let source = escape_controls(&format!("--payload-topic {topic}")).into_owned();
                    let (values, shape) =
                        source_topic::read(scenario, servers).map_err(|it| it.during(&source))?;
                    self.shape = Some(shape);
                    (source, values)
                }
                [file, ..] => (format!("--payload-file {}", escape_controls(file)), of_file(file)?),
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
    pub(crate) fn mean_bytes(&self, scenario: &Scenario) -> Option<usize> {
        let values = self.sources.get(&source(scenario))?;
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
    if count == 1 {
        return Some(format!(
            "every record gets its one value of {bytes} bytes, so batches compress better than \
             real ones; --payload-file also takes a directory with one value in each file"
        ));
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
    let text = match PayloadFile::read(Path::new(path))? {
        PayloadFile::Text(text) => text,
        PayloadFile::Binary(value) => return Ok(vec![value]),
        PayloadFile::Directory(values) => return Ok(values),
    };
    if ["json", "jsonl", "ndjson"].iter().any(|it| has_extension(path, it)) {
        return documents(&text, has_extension(path, "json"))
            .map_err(|cause| refused(format!("{}:{cause}", escape_controls(path))));
    }
    Ok(text.lines().filter(|line| !line.trim().is_empty()).map(|line| line.into()).collect())
}

/// The JSON documents of `text`, or the elements if it is one array and `splits_array`. A document
/// on several lines loses its indentation, as a serializer would send it.
pub(super) fn documents(text: &str, splits_array: bool) -> Parsed<Vec<Vec<u8>>> {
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
        && splits_array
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
