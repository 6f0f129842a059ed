//! Messages between shards: their format, how they are sent, and how they are dispatched.
//!
//! Each ordered pair of shards has one bounded queue. A request waits for space in it. A response
//! never waits, so two shards cannot deadlock.

pub mod frame;
mod mailbox;
pub mod message;
pub(super) mod pending;
mod send;
