//! The types that the group coordinator and the transaction coordinator share: the time of a call,
//! the ticket of a waiting request, and the records of their internal topics.
//!
//! This module knows neither coordinator. Its public types are exported through [`crate::group`].

pub(crate) mod record;

/// The time of a call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// Milliseconds on a clock that never goes back. Timeouts use it.
    pub(crate) monotonic_ms: u64,
    /// Milliseconds since the Unix epoch. Times that must survive a restart use it.
    pub(crate) wall_ms: i64,
    /// The part of `wall_ms` that expiry ignores: jumps of the system clock, and the time for which
    /// the other nodes of a cluster would keep the state longer.
    pub(crate) jumped_ms: i64,
}

/// Identifies a request that waits for its response. The caller of a coordinator chooses it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);
