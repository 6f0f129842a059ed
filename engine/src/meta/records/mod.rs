//! The metadata records, the values in them, and their encoding.

mod acls;
pub(super) mod backup;
mod decoder;
pub(super) mod features;
pub(super) mod levels;
mod mirror;
pub(super) mod name;
pub(super) mod partition;
mod quotas;
pub(super) mod record;
pub(super) mod registration;
pub(crate) mod replicated;
pub(super) mod scram;
pub(super) mod tier;
