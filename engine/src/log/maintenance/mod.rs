//! Operations that remove or verify a log's data: retention, scrubbing, truncation and deletion.
//! The shard decides when they run.

pub(crate) mod delete;
pub(crate) mod retention;
pub(crate) mod scrub;
pub(crate) mod set_aside;
pub(crate) mod truncate;
