//! The encoding of the metadata in a backup.

use std::collections::BTreeMap;

use super::{
    record::Record,
    replicated::{decode_records, encode_records},
};
use crate::{config::Overrides, types::TopicId};

/// An effective setting is stored among the topic's own settings, with this before its name.
const EFFECTIVE: char = '@';

/// The metadata that a restore needs.
pub(in crate::meta) struct BackupRecords {
    pub(in crate::meta) records: Vec<Record>,
    /// For each tiered topic, the effective settings that decide which records are deleted.
    pub(in crate::meta) deletion_settings: BTreeMap<TopicId, Overrides>,
}

impl BackupRecords {
    pub(in crate::meta) fn encode(mut self) -> Vec<u8> {
        for record in &mut self.records {
            if let Record::TopicCreated { id, overrides, .. } = record {
                let settings = self.deletion_settings.remove(id).into_iter().flatten();
                overrides.extend(settings.map(|(name, it)| (format!("{EFFECTIVE}{name}"), it)));
            }
        }
        assert!(self.deletion_settings.is_empty(), "each topic with settings has a record");
        encode_records(&self.records)
    }

    /// The inverse of [`BackupRecords::encode`]. `None` if a record is malformed.
    pub(in crate::meta) fn decode(bytes: &[u8]) -> Option<Self> {
        let (mut records, mut deletion_settings) = (decode_records(bytes).ok()?, BTreeMap::new());
        for record in &mut records {
            if let Record::TopicCreated { id, overrides, .. } = record {
                let settings: &mut Overrides = deletion_settings.entry(*id).or_default();
                overrides.retain(|name, value| {
                    let effective = name.strip_prefix(EFFECTIVE);
                    settings.extend(effective.map(|name| (name.to_owned(), value.clone())));
                    effective.is_none()
                });
            }
        }
        Some(Self { records, deletion_settings })
    }
}
