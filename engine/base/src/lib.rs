//! What the broker and the client of Millrace share: basic types, record batches, settings, and
//! buffers and I/O.
//!
//! Programs name its supported items through `millrace_engine` or `millrace_client`. It knows
//! nothing of logs, metadata or shards.

#![deny(clippy::print_stderr, reason = "ends the process where nobody reads: `notice!`")]

#[doc(hidden)]
pub mod acl;
#[doc(hidden)]
pub mod batch;
pub mod config;
#[cfg(test)]
#[path = "../../tests/memory/counting.rs"]
mod counting;
#[doc(hidden)]
pub mod crc;
pub mod error;
#[doc(hidden)]
pub mod fields;
#[cfg(any(test, feature = "fake-io"))]
#[doc(hidden)]
pub mod fuzz;
pub mod io;
#[doc(hidden)]
pub mod limits;
#[doc(hidden)]
pub mod notice;
#[doc(hidden)]
pub mod planted;
#[doc(hidden)]
pub mod random;
#[doc(hidden)]
pub mod scram;
#[doc(hidden)]
pub mod sorted;
#[cfg(test)]
#[path = "../../../tests/src/speed.rs"]
mod speed;
#[doc(hidden)]
pub mod text;
#[doc(hidden)]
pub mod types;
