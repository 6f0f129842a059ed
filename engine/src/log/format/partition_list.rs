//! The file `millrace.partitions`, which lists the partitions that have a directory on a node.

use std::collections::BTreeSet;

use super::{
    durable_end,
    frame::Format,
    names::{LOG_SUFFIX, parse_name},
};
use crate::{
    fields::Fields,
    types::{PartitionIndex, TopicId, TopicPartition},
};

/// The file's name, in the first log directory.
pub(crate) const FILE_NAME: &str = "millrace.partitions";
const FORMAT: Format = Format { magic: *b"MRPL", version: 1 };
const ENTRY_BYTES: usize = 16 + 4;

/// The contents of the file.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Contents {
    /// The checksum of `millrace.forgotten.directory.ids`, whose change gives partitions up once.
    /// It is `None` if there is no valid file.
    pub(crate) forgotten: Option<u32>,
    /// The member's run that wrote it. A later run of an older release leaves it incomplete.
    pub(crate) run: u64,
    pub(crate) partitions: BTreeSet<TopicPartition>,
    /// Whether each of them has a file that [`is_log_file`]. Releases up to 0.7.0 create none
    /// before the first record.
    pub(crate) have_log_files: bool,
}

/// Whether a file of this name is a segment or `durable-end`. A log never removes the last of them.
pub(crate) fn is_log_file(name: &str) -> bool {
    name == durable_end::FILE_NAME || parse_name(name, LOG_SUFFIX).is_some()
}

impl Contents {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut content = self.forgotten.unwrap_or_default().to_be_bytes().to_vec();
        content.extend(self.run.to_be_bytes());
        for id in &self.partitions {
            content.extend(id.topic.0.into_iter().chain(id.partition.0.to_be_bytes()));
        }
        content.push(self.have_log_files.into());
        FORMAT.encode(&content)
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut fields = Fields::new(FORMAT.decode(bytes)?);
        let (forgotten, run) = (Some(fields.u32()?), fields.u64()?);
        let have_log_files = fields.rest().as_chunks::<ENTRY_BYTES>().1.first() == Some(&1);
        let next = || {
            let topic = TopicId(fields.array()?);
            Some(TopicPartition { topic, partition: PartitionIndex(fields.i32()?) })
        };
        Some(Self {
            forgotten,
            run,
            partitions: std::iter::from_fn(next).collect(),
            have_log_files,
        })
    }

    /// Whether the partition is known to have had a file that [`is_log_file`].
    pub(crate) fn has_had_log_file(&self, id: TopicPartition) -> bool {
        self.have_log_files && self.partitions.contains(&id)
    }
}
