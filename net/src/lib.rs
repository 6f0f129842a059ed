//! The conversation of Millrace: the wire codec, connections, handlers and the native client.
//!
//! Knows nothing of files, flushes or segments.

#![deny(clippy::print_stderr, reason = "ends the process where nobody reads: `notice!`")]

mod admin;
pub mod broker;
pub mod bucket;
pub mod client;
pub mod conn;
#[cfg(test)]
#[path = "../../engine/tests/memory/counting.rs"]
mod counting;
pub mod handler;
pub mod limits;
pub mod metrics_page;
mod monitor;
mod peer;
pub mod recorder;
mod registry;
pub mod security;
pub mod session;
pub mod sink;
#[cfg(test)]
#[path = "../../tests/src/speed.rs"]
mod speed;
mod telemetry;
pub mod wire;
