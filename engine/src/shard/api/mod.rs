//! The operations that request handlers call on a shard, one file for each kind of request.
//!
//! An operation on a partition can be called on any shard. It runs locally if that shard owns the
//! partition, and otherwise sends one request to the owner. Each file holds both ends of that
//! exchange.

pub mod calls;
pub(super) mod connections;
mod credit;
pub(super) mod fetch_watch;
pub(super) mod handovers;
pub mod limit_use;
pub mod load;
mod mirror;
pub(super) mod ordered_calls;
mod produce;
pub(super) mod produce_group;
pub mod query;
pub mod reads;
mod share;
pub(super) mod statistics;
pub(super) mod stored;
mod tiers;
