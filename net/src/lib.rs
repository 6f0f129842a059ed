//! The [`broker`] of Millrace, with its connections and handlers, and the [`client`].
//!
//! Knows nothing of files, flushes or segments.

#![deny(clippy::print_stderr, reason = "ends the process where nobody reads: `notice!`")]

#[doc(hidden)]
pub mod activity;
mod admin;
mod audit;
pub mod broker;
#[doc(hidden)]
pub mod bucket;
#[doc(hidden)]
pub mod conn;
#[cfg(test)]
#[path = "../../engine/tests/memory/counting.rs"]
mod counting;
#[doc(hidden)]
pub mod handler;
#[doc(hidden)]
pub mod health;
#[doc(hidden)]
pub mod layout;
#[doc(hidden)]
pub mod limits;
#[doc(hidden)]
pub mod metrics_page;
mod monitor;
mod peer;
mod recorder;
mod registry;
#[doc(hidden)]
pub mod security;
#[doc(hidden)]
pub mod session;
#[cfg(test)]
#[path = "../../tests/src/speed.rs"]
mod speed;
mod telemetry;

#[doc(inline)]
pub use millrace_client as client;
#[doc(hidden)]
pub use millrace_client::{sink, wire};
