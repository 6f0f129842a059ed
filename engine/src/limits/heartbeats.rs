//! The heartbeats that a shard asks for, if the operator has set no interval.

/// The heartbeats of one class of members.
#[derive(Clone, Copy)]
pub(crate) struct HeartbeatBudget {
    /// What all of them send together, until their interval reaches the default one.
    pub(crate) per_second: usize,
    /// The interval of few members.
    pub(crate) shortest_ms: i32,
}

/// For members of stable groups. This rate takes under two percent of a core.
pub(crate) const CALM_HEARTBEATS: HeartbeatBudget =
    HeartbeatBudget { per_second: 250, shortest_ms: 200 };

/// For members of changing groups.
pub(crate) const CHANGING_HEARTBEATS: HeartbeatBudget =
    HeartbeatBudget { per_second: 2_000, shortest_ms: 100 };

/// How long a group counts as changing after a new epoch, in milliseconds. In a deployment, the
/// next member follows soon.
pub(crate) const GROUP_CHANGING_MS: u64 = 10_000;

/// The shortest interval, in round trips, of a client that takes it as its timeout.
pub(crate) const HEARTBEAT_ROUND_TRIPS: i32 = 4;
