//! Finds the positions of groups that lie beyond the end of a restored partition.
//!
//! The bucket may have a later copy of `__consumer_offsets` than of a topic. A group that kept
//! such a position would skip the records that are written after the restore.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    call::Committed,
    record::{self, Record, Stored},
    share,
};
use crate::{
    batch::{self, Header, Marker, RecordError},
    limits::DECOMPRESSED_BATCH_CAP_BYTES,
    types::{Offset, ProducerId, TopicId},
};

/// A topic as a record names it.
#[derive(Clone, Copy)]
pub(crate) enum Named<'a> {
    Name(&'a str),
    Id(TopicId),
}

/// A position that is too high.
pub(crate) struct Lowered {
    /// The record that moves the group back to the partition's end.
    pub(crate) record: Record,
    /// The topic and the partition of a committed offset, and that offset.
    pub(crate) committed: Option<(std::sync::Arc<str>, i32, Offset)>,
}

/// Replays one partition of `__consumer_offsets`. `ends` gives the restored end of a partition.
pub(crate) struct Lowering<F> {
    ends: F,
    lowered: BTreeMap<Vec<u8>, Lowered>,
    /// For each key, the values of open transactions in the order of their records.
    pending: BTreeMap<Vec<u8>, Vec<(ProducerId, Option<Lowered>)>>,
    /// The keys that each open transaction has written.
    written: BTreeMap<ProducerId, BTreeSet<Vec<u8>>>,
}

impl<F: Fn(Named<'_>, i32) -> Option<Offset>> Lowering<F> {
    pub(crate) fn new(ends: F) -> Self {
        Self { ends, lowered: BTreeMap::new(), pending: BTreeMap::new(), written: BTreeMap::new() }
    }

    /// Takes the next batches.
    pub(crate) fn add(&mut self, mut batches: &[u8]) -> Result<(), RecordError> {
        while let Some(header) = Header::from_prefix(batches) {
            let (batch, rest) = batches.split_at(header.size_bytes().min(batches.len()));
            batch::for_each_record(batch, DECOMPRESSED_BATCH_CAP_BYTES, |header, record| {
                self.replay(header, record);
                true
            })?;
            batches = rest;
        }
        Ok(())
    }

    fn replay(&mut self, header: &Header, record: &batch::Record<'_>) {
        let Some(key) = record.key else { return };
        if header.is_control() {
            return Marker::of(record).into_iter().for_each(|it| self.end(header.producer_id, it));
        }
        let lowered = record.value.and_then(|value| self.lower(key, value));
        if header.is_transactional() {
            self.written.entry(header.producer_id).or_default().insert(key.to_vec());
            let pending = self.pending.entry(key.to_vec()).or_default();
            pending.retain(|(producer, _)| *producer != header.producer_id);
            return pending.push((header.producer_id, lowered));
        }
        self.pending.remove(key);
        set(&mut self.lowered, key, lowered);
    }

    /// Ends the transaction of `producer`. As in the coordinator, the later record wins.
    pub(crate) fn end(&mut self, producer: ProducerId, outcome: Marker) {
        for key in &self.written.remove(&producer).unwrap_or_default() {
            let Some(pending) = self.pending.get_mut(key) else { continue };
            let Some(at) = pending.iter().position(|it| it.0 == producer) else { continue };
            let (_, lowered) = pending.remove(at);
            if outcome == Marker::Commit {
                pending.drain(..at);
                set(&mut self.lowered, key, lowered);
            }
            if pending.is_empty() {
                self.pending.remove(key);
            }
        }
    }

    fn lower(&self, key: &[u8], value: &[u8]) -> Option<Lowered> {
        let Ok(Stored::Offset { group, topic, partition, value }) = record::parse(key, Some(value))
        else {
            let end_of = |topic, partition| (self.ends)(Named::Id(topic), partition);
            let record = share::lowered_state(key, value, end_of)?;
            return Some(Lowered { record, committed: None });
        };
        let (old, end) = (value?, (self.ends)(Named::Name(&topic), partition)?);
        let committed = Some((topic.clone(), partition, Offset(old.offset)));
        let new =
            Committed { topic, partition, offset: end.0, leader_epoch: -1, metadata: old.metadata };
        let record = record::offset(&group, &new, old.commit_timestamp_ms, old.expire_timestamp_ms);
        (old.offset > end.0).then_some(Lowered { record, committed })
    }

    /// The positions that are too high at the end of the log.
    pub(crate) fn finish(self) -> impl Iterator<Item = Lowered> {
        self.lowered.into_values()
    }
}

fn set(all: &mut BTreeMap<Vec<u8>, Lowered>, key: &[u8], lowered: Option<Lowered>) {
    match lowered {
        Some(lowered) => drop(all.insert(key.to_vec(), lowered)),
        None => drop(all.remove(key)),
    }
}
