//! Proof: what the suites of this crate share.
//!
//! Owns real processes (ours and Apache Kafka's), and a raw protocol connection that trusts nothing
//! of ours. Knows no inside of a broker: a suite sees one only through a socket, a signal or a
//! file, so that what it shows holds for any build.

pub mod audit_log;
pub mod broker;
pub mod bystander;
pub mod cgroup;
pub mod cluster;
pub mod cluster_admin;
pub mod cluster_records;
pub mod command;
pub mod corpus;
pub mod delayed;
pub mod exchange;
pub mod fleet;
pub mod imitated;
pub mod install;
pub mod java;
pub mod jobs;
pub mod kafka;
pub mod kernel;
pub mod line;
pub mod logins;
pub mod manifest;
pub mod mirror;
pub mod mount;
pub mod network;
pub mod pattern;
pub mod pki;
pub mod port;
pub mod power;
pub mod proxy;
pub use millrace_engine::random;
pub mod reaction;
pub mod ready;
pub mod registry;
pub mod relay;
pub mod results;
pub mod server;
pub mod share_groups;
pub mod slow_sync;
pub mod speed;
pub use millrace_bench::spread;
pub mod stores;
pub mod stream_workers;
pub mod streams;
pub mod suspend;
pub mod timeouts;
pub mod transactions;
pub mod transcript;
pub mod view;
pub mod wanted;
pub mod wire;
pub mod wrong_clock;

/// The folder `tests` of the repository.
#[must_use]
pub fn folder() -> &'static std::path::Path {
    std::path::Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Compiles the examples of the manual.
#[cfg(doctest)]
#[doc = include_str!("../../docs/reference/rust-api.md")]
struct RustApiPage;
