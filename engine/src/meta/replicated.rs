//! The state machine as the metadata quorum uses it: lists of records as bytes, and snapshots.
//!
//! The identity and the log directories of a node are local, and never in a replicated record.

use std::sync::Arc;

use super::{CLUSTER_FORMAT_LEVEL, record::Record, state::State};
use crate::{
    config::BrokerConfig,
    error::{Error, Kind, Result},
    types::NodeId,
};

/// The size of the length field that precedes each record in a list.
pub(super) const LENGTH_BYTES: usize = size_of::<u32>();

/// Encodes a list of records, each preceded by its length.
pub(crate) fn encode_records(records: &[Record]) -> Vec<u8> {
    let mut out = Vec::new();
    for record in records {
        let mut bytes = Vec::new();
        record.encode(&mut bytes);
        out.extend(u32::try_from(bytes.len()).expect("limits bound a record").to_le_bytes());
        out.extend(bytes);
    }
    out
}

/// The inverse of [`encode_records`]. `Corrupt` also if a record is one that stays local.
pub(crate) fn decode_records(mut bytes: &[u8]) -> Result<Vec<Record>> {
    let corrupt = |reason: &str| Error::new(Kind::Corrupt, format!("metadata records: {reason}"));
    let mut records = Vec::new();
    while !bytes.is_empty() {
        let (record, rest) = bytes
            .split_first_chunk()
            .and_then(|(length, rest)| rest.split_at_checked(u32::from_le_bytes(*length) as usize))
            .ok_or_else(|| corrupt("a record is truncated"))?;
        records.push(Record::decode(record).map_err(|reason| corrupt(&reason))?);
        bytes = rest;
    }
    if records.iter().any(is_local) { Err(corrupt("a record is local")) } else { Ok(records) }
}

fn is_local(record: &Record) -> bool {
    matches!(
        record,
        Record::FormatLevel(_)
            | Record::Identity { .. }
            | Record::DirectoryAdded(_)
            | Record::DirectoryRemoved(_)
    )
}

impl State {
    /// The replicated metadata before its first record, as `node` sees it.
    pub(crate) fn replicated(config: Arc<BrokerConfig>, cluster_id: &str, node: NodeId) -> Self {
        let identity = Record::Identity { cluster_id: cluster_id.to_owned(), node_id: node };
        let mut state = Self::new(config);
        let local = [Record::FormatLevel(CLUSTER_FORMAT_LEVEL), identity];
        state.load(&local, 0).expect("the settings were checked at startup");
        state
    }

    /// The records that make the replicated part of this state out of nothing.
    pub(crate) fn replicated_snapshot(&self) -> Vec<Record> {
        let mut records = self.snapshot();
        records.retain(|record| !is_local(record));
        let image = self.image();
        records.extend(image.brokers().cloned().map(Record::BrokerChanged));
        records.extend(image.topics().map(|topic| Record::PartitionsChanged {
            id: topic.id,
            changes: (0..).zip(topic.partitions.iter().cloned()).collect(),
        }));
        records
    }

    /// The state after committed `records`. The result does not depend on this node's settings, so
    /// every node accepts or refuses the same records.
    pub(crate) fn with_committed(&self, records: &[Record]) -> Result<Self> {
        let mut after = self.clone();
        after.tolerating_conflicts(|state| records.iter().try_for_each(|it| state.apply(it)))?;
        Ok(after)
    }

    /// The state of a snapshot, for the node of this state.
    pub(crate) fn with_snapshot(&self, records: &[Record], version: u64) -> Result<Self> {
        let image = self.image();
        let mut after = Self::replicated(self.started_with(), image.cluster_id(), image.node_id());
        after.tolerating_conflicts(|state| state.load(records, version))?;
        Ok(after)
    }
}
