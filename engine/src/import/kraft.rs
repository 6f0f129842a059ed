//! The topics in Kafka's KRaft metadata log, with the number of replicas of each partition.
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
    source::list,
};
use crate::{
    batch::{for_each_record, is_intact},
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
const PARTITION_CHANGE_RECORD: usize = 5;
const REMOVE_TOPIC_RECORD: usize = 9;

/// The tag of the new replicas in a `PartitionChangeRecord`.
const REPLICAS_TAG: usize = 2;

/// A topic as Kafka's controller knows it.
#[derive(Clone, Debug)]
pub(super) struct Topic {
    pub(super) id: TopicId,
    pub(super) name: String,
    /// The number of replicas, by partition.
    pub(super) replicas: BTreeMap<i32, usize>,
}

/// One node's copy of the metadata log.
#[derive(Default)]
struct Metadata {
    end: Offset,
    topics: BTreeMap<TopicId, Topic>,
}

/// The topics in the newest of the copies in `dirs`.
pub(super) fn topics(dirs: &[PathBuf]) -> Vec<Topic> {
    let warn = |error: &_| crate::notice!("millrace: {error}; ignoring this copy of the metadata");
    let copies = dirs.iter().filter_map(|dir| Metadata::read(dir).inspect_err(warn).ok());
    copies.max_by_key(|it| it.end).unwrap_or_default().topics.into_values().collect()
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
                let length = compact_length(&mut fields)?;
                let name = fields.text(length)?.to_owned();
                let id = TopicId(fields.array()?);
                self.topics.insert(id, Topic { id, name, replicas: BTreeMap::new() });
            }
            REMOVE_TOPIC_RECORD => drop(self.topics.remove(&TopicId(fields.array()?))),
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
}

fn varint(fields: &mut Fields<'_>) -> Option<usize> {
    usize::try_from(fields.unsigned_varint()?).ok()
}

/// Reads the length of a string or an array in the flexible encoding. Null gives `None`.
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
