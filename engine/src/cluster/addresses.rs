//! Which addresses a node connects to, and which of them it trusts to lead to its own cluster.
//!
//! A copy of a cluster has the live nodes' addresses in its metadata, and the same IDs. Only its
//! settings differ. A node therefore works with a peer at a stored address only after that peer has
//! connected to it too, which a live node never does with a copy.

use std::collections::BTreeMap;

/// When the node at an address counts as a peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Trust {
    Always,
    /// Once it has sent a heartbeat to this node.
    #[default]
    IfItCalls,
}

pub(super) type Addresses<'a> = BTreeMap<&'a str, Trust>;

/// The `listed` addresses of the settings, and the `stored` ones of the voters. Settings that
/// merely list some of the stored voters replace none of the others.
pub(super) fn of_voters<'a>(listed: &[&'a str], stored: &[&'a str]) -> Addresses<'a> {
    let is_subset = listed.iter().all(|address| stored.contains(address));
    let trust = if is_subset { Trust::Always } else { Trust::IfItCalls };
    let mut addresses = Addresses::new();
    addresses.extend(stored.iter().map(|address| (*address, trust)));
    addresses.extend(listed.iter().map(|address| (*address, Trust::Always)));
    addresses
}
