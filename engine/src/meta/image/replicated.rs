//! The state machine as the metadata quorum uses it: committed records and snapshots.

use std::sync::Arc;

use super::state::State;
use crate::{
    config::BrokerConfig,
    error::Result,
    meta::records::{levels::CLUSTER_FORMAT_LEVEL, record::Record, replicated::is_local},
    types::NodeId,
};

impl State {
    /// The replicated metadata before its first record, as `node` sees it.
    pub(crate) fn replicated(config: Arc<BrokerConfig>, cluster_id: &str, node: NodeId) -> Self {
        let identity = Record::Identity { cluster_id: cluster_id.to_owned(), node_id: node };
        let mut state = Self::new(config);
        let local = [Record::FormatLevel(CLUSTER_FORMAT_LEVEL), identity];
        state.load(&local, 0).expect("the settings were checked at startup");
        assert!(state.image().is_replicated(), "the format level is that of a cluster");
        state
    }

    /// The records that make the replicated part of this state out of nothing.
    pub(crate) fn replicated_snapshot(&self) -> Vec<Record> {
        let mut records = self.snapshot();
        records.retain(|record| !is_local(record));
        let image = self.image();
        records.extend(image.brokers().cloned().map(Record::BrokerChanged));
        records.extend(image.controller_runs().map(Record::ControllerChanged));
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
        after.inherit_scram_generations(image);
        Ok(after)
    }
}
