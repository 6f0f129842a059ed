//! Starts a shard, dispatches its messages, and stops it.

mod mailbox;
mod released;
pub(super) mod shutdown;
mod startup;
