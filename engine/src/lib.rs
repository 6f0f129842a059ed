//! The data of Millrace: record batches, partition logs, metadata and the shards that own them.
//!
//! Knows nothing of sockets outside [`io`], of Kafka API versions, of Kafka error codes or of the
//! command line.

#![deny(clippy::print_stderr, reason = "ends the process where nobody reads: `notice!`")]

pub mod acl;
pub mod batch;
pub mod cluster;
pub mod config;
mod coordination;
#[cfg(test)]
#[path = "../tests/memory/counting.rs"]
mod counting;
mod crc;
pub mod error;
#[doc(hidden)]
pub mod fields;
#[cfg(any(test, feature = "fake-io"))]
pub mod fuzz;
pub mod group;
pub mod import;
pub mod io;
pub mod limits;
pub mod log;
pub mod meta;
pub mod metrics;
pub mod node_files;
pub mod notice;
mod peer;
#[cfg(not(feature = "fake-io"))]
mod planted;
#[cfg(feature = "fake-io")]
pub mod planted;
pub mod quota;
#[doc(hidden)]
pub mod random;
mod replica;
pub mod shard;
pub mod share;
mod sorted;
#[cfg(test)]
#[path = "../../tests/src/speed.rs"]
mod speed;
pub mod text;
pub mod tier;
pub mod txn;
pub mod types;

#[cfg(any(test, feature = "fake-io"))]
pub use crc::checksummed_bytes;
