//! Retention, scrubbing, truncation and deletion.

pub(crate) mod delete;
pub(crate) mod retention;
pub(crate) mod scrub;
pub(crate) mod truncate;
