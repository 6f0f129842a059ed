//! The data of Millrace: partition logs, metadata and the shards that own them.
//!
//! Knows nothing of sockets outside [`io`], of Kafka API versions, of Kafka error codes or of the
//! command line.

#![deny(clippy::print_stderr, reason = "ends the process where nobody reads: `notice!`")]

#[doc(hidden)]
pub mod cluster;
mod coordination;
#[cfg(test)]
#[path = "../tests/memory/counting.rs"]
mod counting;
#[doc(hidden)]
pub mod group;
#[doc(hidden)]
pub mod import;
#[doc(hidden)]
pub mod limits;
#[doc(hidden)]
pub mod log;
#[doc(hidden)]
pub mod meta;
#[doc(hidden)]
pub mod metrics;
#[doc(hidden)]
pub mod node_files;
mod peer;
#[doc(hidden)]
pub mod quota;
mod replica;
#[doc(hidden)]
pub mod shard;
#[doc(hidden)]
pub mod share;
#[cfg(test)]
#[path = "../../tests/src/speed.rs"]
mod speed;
#[doc(hidden)]
pub mod tier;
#[doc(hidden)]
pub mod txn;

#[doc(hidden)]
pub use millrace_base::{acl, batch, fields, notice, planted, random, text, types};
pub use millrace_base::{config, error, io};
use millrace_base::{crc, sorted};
#[cfg(any(test, feature = "fake-io"))]
#[doc(hidden)]
pub use millrace_base::{crc::checksummed_bytes, fuzz};
