//! Starts a shard, dispatches its messages, and stops it.

mod mailbox;
pub(super) mod shutdown;
mod startup;
