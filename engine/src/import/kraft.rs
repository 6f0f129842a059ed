//! The topics in Kafka's KRaft metadata log, with their settings and numbers of replicas.
//!
//! Only this log tells that a topic's last partitions, or all of them, are in no given directory.
//! Failure: a copy that cannot be read completely is not used.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use super::{
    batches::{Batches, base_offset, segments},
    invalid,
    settings::cluster_defaults,
    source::list,
};
use crate::{
    batch::{for_each_record, is_intact},
    config::Overrides,
    error::Result,
    fields::Fields,
    limits::DECOMPRESSED_BATCH_CAP_BYTES,
    types::{Offset, TopicId},
};

/// The version of the frame around each record.
const FRAME_VERSION: usize = 1;

// Kafka's record types.
const TOPIC_RECORD: usize = 2;
const PARTITION_RECORD: usize = 3;
const CONFIG_RECORD: usize = 4;
const PARTITION_CHANGE_RECORD: usize = 5;
const REMOVE_TOPIC_RECORD: usize = 9;

// The resource types of a `ConfigRecord`.
const TOPIC_RESOURCE: u8 = 2;
const BROKER_RESOURCE: u8 = 4;

/// The tag of the new replicas in a `PartitionChangeRecord`.
const REPLICAS_TAG: usize = 2;

/// A topic as Kafka's controller knows it.
#[derive(Clone, Debug)]
pub(super) struct Topic {
    pub(super) id: TopicId,
    pub(super) name: String,
    /// The number of replicas, by partition.
    pub(super) replicas: BTreeMap<i32, usize>,
    /// Its own settings, over the cluster's dynamic defaults.
    pub(super) settings: Overrides,
    /// Whether another copy of the log was unreadable, which may have been newer.
    pub(super) may_be_stale: bool,
}

/// One node's copy of the metadata log.
#[derive(Default)]
struct Metadata {
    end: Offset,
    topics: BTreeMap<TopicId, Topic>,
    topic_settings: BTreeMap<String, Overrides>,
    broker_settings: BTreeMap<String, Overrides>,
}

/// The topics in the newest of the copies in `dirs`.
pub(super) fn topics(dirs: &[PathBuf]) -> Vec<Topic> {
    let warn = |error: &_| crate::notice!("millrace: {error}; ignoring this copy of the metadata");
    let copies = dirs.iter().filter_map(|dir| Metadata::read(dir).inspect_err(warn).ok());
    let mut readable = 0;
    let mut newest = copies.inspect(|_| readable += 1).max_by_key(|it| it.end).unwrap_or_default();
    let defaults = cluster_defaults(&newest.broker_settings);
    for topic in newest.topics.values_mut() {
        topic.settings.clone_from(&defaults);
        topic.settings.extend(newest.topic_settings.remove(&topic.name).unwrap_or_default());
        topic.may_be_stale = readable < dirs.len();
    }
    newest.topics.into_values().collect()
}

impl Metadata {
    /// Reads the newest snapshot, and the log after it.
    fn read(dir: &Path) -> Result<Self> {
        let snapshots = list(dir)?.into_iter().filter(|name| name.ends_with(".checkpoint"));
        let newest = snapshots.filter_map(|name| Some((base_offset(&name)?, dir.join(name)))).max();
        let (start, snapshot) = newest.unzip();
        let (start, mut metadata) = (start.unwrap_or_default(), Self::default());
        let has_gap = segments(dir)?.first().is_some_and(|(base, _)| *base > start);
        let is_whole = !has_gap && metadata.replay(Batches::of(snapshot), Offset(0))?;
        // A snapshot numbers its records from 0.
        metadata.end = start;
        if !is_whole || !metadata.replay(Batches::of_log(dir)?, start)? {
            return Err(invalid(format!("{} is corrupt or incomplete", dir.display())));
        }
        Ok(metadata)
    }

    /// Applies the records from offset `start` on. Returns whether all were readable.
    fn replay(&mut self, mut batches: Batches, start: Offset) -> Result<bool> {
        let (mut bytes, mut is_readable) = (Vec::new(), true);
        while let Some(header) = batches.read(Some(&mut bytes))? {
            self.end = self.end.max(header.next_offset());
            if header.is_control() || header.last_offset() < start {
                continue;
            }
            let is_walked = is_intact(&bytes)
                && for_each_record(&bytes, DECOMPRESSED_BATCH_CAP_BYTES, |_, record| {
                    is_readable = record.value.and_then(|it| self.apply(Fields::new(it))).is_some();
                    is_readable
                })
                .is_ok();
            if !is_walked || !is_readable {
                return Ok(false);
            }
        }
        Ok(!batches.has_skipped)
    }

    /// Every version of these records starts with the same fields.
    fn apply(&mut self, mut fields: Fields<'_>) -> Option<()> {
        varint(&mut fields).filter(|version| *version == FRAME_VERSION)?;
        let (kind, _version) = (varint(&mut fields)?, varint(&mut fields)?);
        match kind {
            TOPIC_RECORD => {
                let name = nullable_string(&mut fields)??;
                let id = TopicId(fields.array()?);
                let (replicas, settings) = Default::default();
                self.topics.insert(id, Topic { id, name, replicas, settings, may_be_stale: false });
            }
            REMOVE_TOPIC_RECORD => {
                if let Some(topic) = self.topics.remove(&TopicId(fields.array()?)) {
                    self.topic_settings.remove(&topic.name);
                }
            }
            CONFIG_RECORD => self.apply_setting(fields)?,
            PARTITION_RECORD | PARTITION_CHANGE_RECORD => {
                let (index, id) = (fields.i32()?, TopicId(fields.array()?));
                let replicas = match kind {
                    PARTITION_RECORD => Some(fields),
                    _ => tagged(fields, REPLICAS_TAG)?,
                };
                if let Some(count) = replicas.and_then(|mut list| compact_length(&mut list)) {
                    self.topics.get_mut(&id)?.replicas.insert(index, count);
                }
            }
            _ => {}
        }
        Some(())
    }

    fn apply_setting(&mut self, mut fields: Fields<'_>) -> Option<()> {
        let resources = match fields.array()? {
            [TOPIC_RESOURCE] => &mut self.topic_settings,
            [BROKER_RESOURCE] => &mut self.broker_settings,
            _ => return Some(()),
        };
        let settings = resources.entry(nullable_string(&mut fields)??).or_default();
        let name = nullable_string(&mut fields)??;
        match nullable_string(&mut fields)? {
            Some(value) => settings.insert(name, value),
            None => settings.remove(&name),
        };
        Some(())
    }
}

/// Reads a string in the flexible encoding. The outer `None` means malformed.
fn nullable_string(fields: &mut Fields<'_>) -> Option<Option<String>> {
    let Some(length) = varint(fields)?.checked_sub(1) else { return Some(None) };
    Some(Some(fields.text(length)?.to_owned()))
}

fn varint(fields: &mut Fields<'_>) -> Option<usize> {
    usize::try_from(fields.unsigned_varint()?).ok()
}

/// Reads the length of an array in the flexible encoding. Null gives `None`.
fn compact_length(fields: &mut Fields<'_>) -> Option<usize> {
    varint(fields)?.checked_sub(1)
}

/// Finds one of the tagged fields, which come next. The outer `None` means malformed.
fn tagged(mut fields: Fields<'_>, wanted: usize) -> Option<Option<Fields<'_>>> {
    for _ in 0..varint(&mut fields)? {
        let (tag, length) = (varint(&mut fields)?, varint(&mut fields)?);
        let value = fields.bytes(length)?;
        if tag == wanted {
            return Some(Some(Fields::new(value)));
        }
    }
    Some(None)
}
