//! Consumer groups as one coordinator sees them: members, what they are assigned and committed
//! offsets of the groups that fall on one partition of `__consumer_offsets`.
//!
//! Sans-I/O: a call or the time goes in, [`Actions`] come out. Knows no clock, no randomness, no
//! log and no connection; what it decides is records, and an answer says nothing that is not in
//! them. Failure behaviour: an action whose records were not written has happened all the same in
//! here, so the coordinator is thrown away then and made anew from the log.
//!
//! Each file or folder imports only from those before it in `tests/tidy/src/group_parts.rs`.

mod actions;
pub mod assignor;
pub mod call;
mod classic;
mod consumer;
mod context;
mod coordinator;
mod entry;
mod member;
mod members;
mod memory;
mod offsets;
pub(crate) mod pace;
pub mod record;
mod request;
pub(crate) mod restored;
pub mod share;
mod share_requests;
mod state;
pub mod streams;
mod streams_requests;
mod subscription;
#[cfg(test)]
mod tests;
mod topics;
mod values;
mod work;

pub(crate) use self::work::search::check_expression;
pub use self::{
    actions::{Actions, Rebalance},
    coordinator::Coordinator,
    memory::Memory,
    request::{GroupExists, GroupRequest},
    state::State,
    topics::{KnownTopic, Topics},
    work::{Done, Work, search::matcher},
};
pub use crate::{
    config::CoordinatorConfig as Settings,
    coordination::{Now, Ticket},
};

/// Name of the topic that holds the groups' records.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// The partition of `__consumer_offsets`, out of `partitions`, that a group belongs to: Java's
/// `String.hashCode` of its id, made positive, modulo the number. Clients and tools compute it too.
///
/// # Panics
/// `partitions` is not positive.
#[must_use]
pub fn partition_of(group: &str, partitions: i32) -> i32 {
    assert!(partitions > 0, "a topic has a partition");
    let add = |hash: i32, unit: u16| hash.wrapping_mul(31).wrapping_add(i32::from(unit));
    // The smallest number has no positive counterpart, and counts as 0 there.
    group.encode_utf16().fold(0, add).checked_abs().unwrap_or(0) % partitions
}
