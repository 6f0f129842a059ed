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

pub mod admin;
pub mod cluster;
pub mod codes;
pub mod config;
pub mod consumer;
pub mod diagnosis;
pub mod error;
pub mod group;
pub mod lag;
mod leader_hints;
pub mod link;
pub mod links;
pub mod mirror;
pub mod murmur2;
pub mod other_clients;
pub mod partitioner;
pub mod producer;
pub mod protocol;
pub mod registry;
pub mod security;
pub mod shaped;
pub mod share;
#[cfg(test)]
mod tests;
pub mod transaction;
mod visits;

/// CPU affinity functions, for callers that pin a client thread to a core.
pub use millrace_engine::io::{allowed_cpus, keep_on};
/// Reading users' text files and displaying their text, for programs built on this client.
pub use millrace_engine::text;

#[doc(hidden)]
pub use crate::security::http_client::get_page;
