//! Released items that this crate no longer uses, because they were renamed or cannot grow.
//!
//! Each is re-exported at its old path, and leads to the item that replaced it. They never grow.
//! Other modules name `ApiKey` only where a released signature has it. See
//! `docs/reference/rust-api.md`.

pub(crate) mod api_key;
pub(crate) mod limits;
pub(crate) mod renamed;
pub(crate) mod tables;
