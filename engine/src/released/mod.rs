//! Released items that the engine no longer uses, because they cannot grow.
//!
//! Each is re-exported at its old path, and converts to or from the type that replaced it. No other
//! module uses them, and nothing new is added to them. See `docs/rust-api.md`.

pub(crate) mod cluster;
pub(crate) mod commands;
pub(crate) mod records;
