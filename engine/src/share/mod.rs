//! A share-partition: which records of one partition a share group has locked or finished
//! (KIP-932). docs/design/share-groups.md has the rules.
//!
//! This module does no I/O and has no clock. Its caller reads the log, and saves the snapshots.

mod acquire;
mod records;
mod runs;
mod snapshot;
#[cfg(test)]
mod tests;
mod values;

pub use self::values::{Acknowledgement, Acquired, FetchLimits, Outcome, Statistics};
pub(crate) use self::{
    acquire::Acquisition,
    records::{Context, Records},
    values::{Cause, DeadLetter, Refusal, SessionId},
};
