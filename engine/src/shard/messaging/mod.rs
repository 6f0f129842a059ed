//! Messages between shards: their format, and how they are sent.
//!
//! Each ordered pair of shards has one bounded queue. A request waits for space in it. A response
//! never waits, so two shards cannot deadlock.

pub mod frame;
pub mod message;
mod pending;
pub(super) mod postbox;
pub(super) mod wake_up;
