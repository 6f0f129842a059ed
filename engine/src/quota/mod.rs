//! Client quotas: whom they are set for, which one holds for a client, and how fast it is.
//!
//! Owns Kafka's rules for entities, keys and values, the order in which quotas are looked for, and
//! the rates. Sans-I/O: no clock, no socket; times come in as numbers. Knows neither requests nor
//! connections, nor where quotas are kept.

mod bucket;
mod byte_rate;
mod clients;
mod entity;
mod filter;
mod key;
mod rate;
mod set;

pub use clients::{Account, Settings};
pub(crate) use clients::{Clients, Usage};
pub use entity::{Entity, Name};
pub use filter::{Filter, Match};
pub use key::{Key, Values};
pub use rate::Span;
pub(crate) use set::Limit;
pub use set::{Alteration, Quotas};

#[cfg(test)]
mod tests;
