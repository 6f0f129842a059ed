//! The transaction coordinator of one partition of `__transaction_state` (KIP-98, KIP-890).
//!
//! It does no I/O: a call or the time goes in, and `Actions` come out. Its driver appends the
//! records, and releases the responses and sends the markers once they are committed. If an append
//! fails, the driver drops the coordinator and loads another from the log.
//!
//! Invariant: the outcome of a transaction never changes after its prepare record, and the next
//! transaction of an ID begins only after all markers of the previous one are written.

pub mod call;
mod coordinator;
mod record;
#[cfg(test)]
mod tests;
mod timers;
mod transaction;

pub use self::{
    coordinator::Statistics,
    transaction::{State, needs_fresh_id},
};
pub(crate) use self::{
    coordinator::{Actions, Coordinator, Markers},
    record::no_op_record,
};

/// The name of the topic that holds the state of all transactional IDs.
pub const TRANSACTION_STATE_TOPIC: &str = "__transaction_state";
