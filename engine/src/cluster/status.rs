//! What the control thread tells request handlers about the quorum, off the data path.

use std::sync::{
    Arc, Mutex, PoisonError,
    atomic::{AtomicBool, AtomicU16, Ordering},
};

use super::verdicts::Waits;
use crate::{
    limits::RECENTLY_HEARD,
    meta::MIRROR_LEVEL,
    types::{ElectionWait, NodeId, TopicPartition},
};

/// The quorum as this node sees it.
#[derive(Clone, Debug, Default)]
pub struct QuorumStatus {
    /// The controller, if this node knows a live one.
    pub leader: Option<NodeId>,
    /// The Raft term.
    pub term: u64,
    /// The number of committed entries.
    pub committed: u64,
    /// Voters and observers, by ascending node ID.
    pub members: Vec<MemberStatus>,
}

/// A voter or an observer.
#[derive(Clone, Debug)]
pub struct MemberStatus {
    /// Its `node.id`.
    pub node: NodeId,
    /// A random number that changes when its disk is wiped.
    pub disk: u64,
    /// Its peer listener, as `HOST:PORT`.
    pub address: String,
    /// Whether it votes.
    pub is_voter: bool,
    /// The number of entries in its log at its last heartbeat, and the milliseconds since then.
    pub last_heard: Option<(u64, u64)>,
}

impl MemberStatus {
    /// What clients know as the ID of its metadata directory (KIP-853).
    #[must_use]
    pub fn directory_id(&self) -> [u8; 16] {
        (u128::from(self.disk >> 1) << 64 | u128::from(self.disk)).to_be_bytes()
    }

    /// Whether it has answered a heartbeat a moment ago.
    #[must_use]
    pub fn is_reachable(&self) -> bool {
        self.last_heard.is_some_and(|(_, ago_ms)| u128::from(ago_ms) <= RECENTLY_HEARD.as_millis())
    }
}

/// The latest status; clones share it.
#[derive(Clone, Debug, Default)]
pub struct SharedStatus(Arc<Status>);

#[derive(Debug, Default)]
struct Status {
    quorum: Mutex<QuorumStatus>,
    waits: Mutex<Waits>,
    is_election_imminent: AtomicBool,
    clock_differences: Mutex<Vec<(i32, i64)>>,
    is_sick: AtomicBool,
    is_stale: AtomicBool,
    supported_level: AtomicU16,
    is_cut_off: AtomicBool,
}

impl SharedStatus {
    /// The quorum as of the last heartbeat interval.
    #[must_use]
    pub fn quorum(&self) -> QuorumStatus {
        self.0.quorum.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// What a partition without a leader waits for. It is `None` if there is no controller, or if
    /// that runs a release before 0.5.0.
    #[must_use]
    pub fn election_wait(&self, id: TopicPartition) -> Option<ElectionWait> {
        let waits = self.0.waits.lock().unwrap_or_else(PoisonError::into_inner).clone();
        waits.explain(id)
    }

    pub(super) fn set_waits(&self, waits: Waits) {
        *self.0.waits.lock().unwrap_or_else(PoisonError::into_inner) = waits;
    }

    /// Whether a broker has just died that the metadata still shows as online.
    #[must_use]
    pub fn is_election_imminent(&self) -> bool {
        self.0.is_election_imminent.load(Ordering::Acquire)
    }

    /// Whether this node hands work to other nodes because it is much slower than they are.
    #[must_use]
    pub fn is_sick(&self) -> bool {
        self.0.is_sick.load(Ordering::Acquire)
    }

    /// Whether this node is sick or cut off, and its metadata may name the wrong leaders.
    #[must_use]
    pub fn is_stale(&self) -> bool {
        self.0.is_stale.load(Ordering::Acquire)
    }

    /// The IDs of the nodes whose system clocks differ from the time that this node uses, each with
    /// the milliseconds by which it is ahead. This node can be among them.
    #[must_use]
    pub fn clock_differences(&self) -> Vec<(i32, i64)> {
        self.0.clock_differences.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn set_clock_differences(&self, clocks: Vec<(i32, i64)>) {
        *self.0.clock_differences.lock().unwrap_or_else(PoisonError::into_inner) = clocks;
    }

    /// Whether every node supports mirrored topics, so that the first one can raise the level.
    #[must_use]
    pub fn supports_mirrors(&self) -> bool {
        self.0.supported_level.load(Ordering::Acquire) >= MIRROR_LEVEL
    }

    pub(super) fn set_supported_level(&self, level: u16) {
        self.0.supported_level.store(level, Ordering::Release);
    }

    /// Whether this node has just lost contact with the others, which are about to replace it.
    #[must_use]
    pub fn is_cut_off(&self) -> bool {
        self.0.is_cut_off.load(Ordering::Acquire)
    }

    pub(super) fn set_health(&self, is_sick: bool, is_stale: bool, is_cut_off: bool) {
        self.0.is_cut_off.store(is_cut_off, Ordering::Release);
        self.0.is_stale.store(is_stale || is_cut_off, Ordering::Release);
        self.0.is_sick.store(is_sick, Ordering::Release);
    }

    pub(super) fn set(&self, quorum: QuorumStatus, is_election_imminent: bool) {
        let (leader, term) = (quorum.leader, quorum.term);
        let before = std::mem::replace(
            &mut *self.0.quorum.lock().unwrap_or_else(PoisonError::into_inner),
            quorum,
        );
        self.0.is_election_imminent.store(is_election_imminent, Ordering::Release);
        if let Some(NodeId(node)) =
            leader.filter(|_| (before.leader, before.term) != (leader, term))
        {
            crate::notice!(info: "millrace: node {node} is the controller in epoch {term}");
        }
    }
}
