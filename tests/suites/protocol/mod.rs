//! Kafka's protocol as clients see it: versions, producing, fetching, overload and bad input.

mod admin_turns;
pub(crate) mod connection_tuning;
mod every_version;
pub(crate) mod fetch_watches;
mod first_use;
mod hostile;
mod http_client;
mod large_batches;
mod long_changes;
mod many_producers;
mod native_client;
mod overload;
mod producer_sequences;
mod record_validation;
mod stopped_broker;
mod virtual_brokers;
