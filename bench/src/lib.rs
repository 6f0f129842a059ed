//! Load and measurement for Millrace; sees a broker only through the protocol.
//!
//! Owns when each record is due, how long it took and what the broker's process used. Knows nothing
//! of the inside of a broker: whatever speaks Kafka's protocol can be measured.

pub mod accounting;
mod advice;
mod allocator;
pub mod arrivals;
mod bootstrap;
mod broker;
mod cache;
pub mod cleanup;
pub mod compare;
mod compression;
pub mod conclusion;
pub mod csv_rows;
mod delivery;
mod figure;
pub mod hosts;
pub mod kafka;
pub mod latency;
mod lineup;
pub mod load;
mod partition_counts;
mod payload;
mod payload_file;
pub mod preflight;
mod product;
pub mod quantity;
mod queue;
mod recording;
mod records;
mod redaction;
pub mod report;
pub mod result;
pub mod round_trip;
pub mod run;
pub mod scenario;
mod secrets;
mod security;
mod settings;
mod space;
pub mod spread;
mod tally;
pub mod target;
pub mod templates;
mod topic;
mod transactions;
mod units;
mod volume;

use millrace_base::random;
