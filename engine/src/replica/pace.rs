//! Compares the pace of a replica with that of its peers, over all partitions that a shard leads.
//!
//! Under load every replica is late with some partitions. A node that still stores records may
//! therefore lag for a multiple of what other nodes have needed recently. A lag counts only when
//! records get stored, so a hung node excuses nobody.

use std::collections::BTreeMap;

use crate::types::NodeId;

/// A replica that makes progress may lag this many times as long as its peers recently have.
const PEER_LAG_RATIO: u64 = 4;

/// A follower's node, or `None` for the leader's own.
type Peer = Option<NodeId>;

#[derive(Debug, Default)]
struct Progress {
    /// The time since it last stored anything.
    idle_ms: u64,
    /// The lag that it excuses in other nodes. It shrinks as time passes.
    excused_ms: u64,
}

/// The recent progress of each node.
#[derive(Debug, Default)]
pub(crate) struct Pace(BTreeMap<Peer, Progress>);

impl Pace {
    /// Lets `elapsed_ms` pass. No lag beyond `longest_ms` is excused.
    pub(crate) fn tick(&mut self, elapsed_ms: u64, longest_ms: u64) {
        self.0.retain(|_, it| {
            it.idle_ms += elapsed_ms;
            it.excused_ms = it.excused_ms.min(longest_ms).saturating_sub(elapsed_ms);
            it.idle_ms <= longest_ms
        });
    }

    /// Notes that `peer` has stored records of a partition, with a lag of `lag_ms`.
    pub(super) fn note_progress(&mut self, peer: Peer, lag_ms: u64) {
        let progress = self.0.entry(peer).or_default();
        progress.idle_ms = 0;
        progress.excused_ms = progress.excused_ms.max(lag_ms.saturating_mul(PEER_LAG_RATIO));
    }

    /// Whether `peer` is at fault for a lag of `lag_ms`, if `limit_ms` applies without load.
    pub(super) fn is_at_fault(&self, peer: Peer, lag_ms: u64, limit_ms: u64) -> bool {
        let is_hung = || self.0.get(&peer).is_none_or(|it| it.idle_ms > limit_ms);
        let mut others = self.0.iter().filter(|(other, _)| **other != peer);
        lag_ms > limit_ms && (is_hung() || others.all(|(_, it)| it.excused_ms < lag_ms))
    }
}
