//! A blocking Kafka client library with a producer, a consumer and an admin client.
//!
//! It works with any Kafka-compatible broker. Start with [`producer::Producer`],
//! [`consumer::Consumer`] or [`admin::Admin`]; their settings are in [`config`]. For transactions,
//! use [`transaction::TransactionalProducer`]. For queues, see [`share`], and for TLS and SASL,
//! [`security`].
//!
//! The accumulator, the partitioner and the sequence numbers do no I/O and take the time as an
//! argument. Like Kafka's Java client, the library retries until `delivery.timeout.ms` or
//! `default.api.timeout.ms` expires and then returns a one-line error.

#![deny(clippy::print_stderr, reason = "ends the process where nobody reads: `notice!`")]

pub mod admin;
#[doc(hidden)]
pub mod cluster;
mod codes;
pub mod config;
pub mod consumer;
#[cfg(test)]
#[path = "../../../engine/tests/memory/counting.rs"]
mod counting;
#[doc(hidden)]
pub mod diagnosis;
pub mod error;
pub mod group;
#[doc(hidden)]
pub mod lag;
mod leader_hints;
#[doc(hidden)]
pub mod limits;
#[doc(hidden)]
pub mod link;
#[doc(hidden)]
pub mod links;
#[doc(hidden)]
pub mod mirror;
#[doc(hidden)]
pub mod murmur2;
#[doc(hidden)]
pub mod other_clients;
#[doc(hidden)]
pub mod partitioner;
pub mod producer;
#[doc(hidden)]
pub mod protocol;
#[doc(hidden)]
pub mod registry;
pub mod security;
#[doc(hidden)]
pub mod shaped;
pub mod share;
#[doc(hidden)]
pub mod sink;
#[cfg(test)]
mod tests;
pub mod transaction;
#[doc(hidden)]
pub mod visits;
#[doc(hidden)]
pub mod wire;

#[doc(hidden)]
pub use millrace_base::{
    io::{allowed_cpus, keep_on},
    text,
};

#[doc(hidden)]
pub use crate::security::http_client::get_page;
