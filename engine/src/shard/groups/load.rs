//! The state of a group coordinator, as it is built from the records of `__consumer_offsets`.

use std::{collections::BTreeMap, sync::Arc};

use super::record_limit::LargeRecords;
use crate::{
    batch::{Header, Marker, Record},
    group::{
        Coordinator,
        record::{self, RecordError, Stored},
    },
    shard::coordinator::{batches::TOPIC_ID_HEADER, load::Replay},
    types::TopicId,
};

/// What a log has said so far.
pub(in crate::shard) struct Loaded {
    pub(super) coordinator: Coordinator,
    /// Topics that offsets were committed for; those of some may be gone again. Each has the ID
    /// that its last offset was committed for, if the record says.
    pub(super) topics: BTreeMap<Arc<str>, Option<TopicId>>,
    pub(super) large_records: LargeRecords,
}

impl Loaded {
    /// Nothing yet, for a coordinator that knows of no group.
    pub(super) fn new(coordinator: Coordinator) -> Self {
        Self { coordinator, topics: BTreeMap::new(), large_records: LargeRecords::default() }
    }
}

impl Replay for Loaded {
    fn replay(&mut self, header: &Header, record: &Record<'_>) -> Result<(), RecordError> {
        // Without a key it says nothing of any group.
        let Some(key) = record.key else { return Ok(()) };
        if header.is_control() {
            if let Some(outcome) = Marker::of(record) {
                self.coordinator.end_transaction(header.producer_id, outcome);
            }
            return Ok(());
        }
        if let Stored::Offset { topic, .. } = record::parse(key, None)? {
            let id = record.headers.clone().find(|(name, _)| *name == TOPIC_ID_HEADER);
            let id = id.and_then(|(_, id)| id?.try_into().ok()).map(TopicId);
            let known = self.topics.entry(topic).or_default();
            *known = if record.value.is_some() { id } else { *known };
        }
        self.large_records.note(key, record.value);
        match header.is_transactional() {
            true => self.coordinator.replay_in_transaction(header.producer_id, key, record.value),
            false => self.coordinator.replay(key, record.value),
        }
    }
}

#[cfg(test)]
mod tests;
