//! The nodes that an operator has drained, decommissioned or removed from the quorum's voters.
//!
//! Each list is a cluster-wide dynamic setting. That keeps it in the quorum, so every controller
//! decides by the same lists, and a node can be listed while it is down.

use std::collections::BTreeSet;

use super::{
    ConfigError, Overrides, TIER_RESTORE, definition::split_list, reader::Reader, source::Settings,
};
use crate::types::NodeId;

/// The setting that lists the brokers that lead only what no other replica can lead.
pub const DRAINED_BROKERS: &str = "millrace.drained.brokers";

/// The setting that lists the brokers that get no new partitions.
pub const DECOMMISSIONED_BROKERS: &str = "millrace.decommissioned.brokers";

/// The setting that lists the nodes that have the controller role and do not vote.
pub const REMOVED_VOTERS: &str = "millrace.removed.voters";

/// The setting that turns the audit log on.
pub const AUDIT_ENABLE: &str = "millrace.audit.enable";

const LISTS: [&str; 3] = [DRAINED_BROKERS, DECOMMISSIONED_BROKERS, REMOVED_VOTERS];

/// The lists, and two settings that are guarded alike. One starts a restore, which creates ACLs.
pub(super) const NAMES: [&str; 5] = [LISTS[0], LISTS[1], LISTS[2], TIER_RESTORE, AUDIT_ENABLE];

/// See the module.
#[derive(Clone, Debug)]
pub struct NodeStates {
    drained: Vec<NodeId>,
    decommissioned: Vec<NodeId>,
    removed_voters: Vec<NodeId>,
}

impl NodeStates {
    pub(super) fn read(reader: &Reader<'_>) -> Self {
        let [drained, decommissioned, removed_voters] = LISTS
            .map(|name| reader.list(name).iter().flat_map(|id| id.parse().map(NodeId)).collect());
        Self { drained, decommissioned, removed_voters }
    }

    /// Whether `name` is one of the lists. They stand for APIs that need Alter on the cluster.
    #[must_use]
    pub fn is_setting(name: &str) -> bool {
        NAMES.contains(&name)
    }

    /// Adds the lists of `before` that `after` leaves out. A tool that replaces all cluster-wide
    /// settings does not know them, because Kafka stores no such state there.
    #[must_use]
    pub fn carry_over(before: &Overrides, mut after: Overrides) -> Overrides {
        for (name, value) in before.iter().filter(|(name, _)| Self::is_setting(name)) {
            after.entry(name.clone()).or_insert_with(|| value.clone());
        }
        after
    }

    /// Whether two sets of cluster-wide settings list different nodes.
    #[must_use]
    pub fn differ(before: &Overrides, after: &Overrides) -> bool {
        NAMES.iter().any(|name| {
            let [before, after] = [before, after].map(|it| {
                BTreeSet::from_iter(split_list(it.get(*name).map_or("", String::as_str)))
            });
            before != after
        })
    }

    /// Whether `node` leads only partitions that have no other in-sync replica.
    #[must_use]
    pub fn is_drained(&self, node: NodeId) -> bool {
        self.drained.contains(&node)
    }

    /// Whether `node` gets no new partitions, and is unregistered once it is empty and has stopped.
    #[must_use]
    pub fn is_decommissioned(&self, node: NodeId) -> bool {
        self.decommissioned.contains(&node)
    }

    /// Whether `node` is only an observer of the quorum, even if it has the controller role.
    #[must_use]
    pub fn is_removed_voter(&self, node: NodeId) -> bool {
        self.removed_voters.contains(&node)
    }
}

/// Refuses these settings in a file, a variable or a flag, where only one node would see them.
pub(super) fn refuse_at_startup(settings: &Settings) -> Result<(), ConfigError> {
    let Some(given) = NAMES.iter().find_map(|name| settings.get(name)) else { return Ok(()) };
    let name = given.definition.name;
    let command = match name {
        TIER_RESTORE => "tier restore",
        AUDIT_ENABLE => "configs alter",
        _ => "cluster",
    };
    let advice =
        format!("is stored in the cluster; remove it here, and see `millrace {command} --help`");
    Err(ConfigError::new(name, format!("{}: {name} {advice}", given.origin)))
}
