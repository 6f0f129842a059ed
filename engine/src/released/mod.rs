//! Released items that the engine no longer uses, because they were renamed or cannot grow.
//!
//! Each is re-exported at its old path, and leads to the item that replaced it. No other
//! module uses them, and they never grow. See `docs/reference/rust-api.md`.

pub(crate) mod cluster;
pub(crate) mod commands;
pub(crate) mod limits;
#[cfg(feature = "fake-io")]
pub(crate) mod planted;
pub(crate) mod records;
pub(crate) mod renamed;
pub(crate) mod shard;
