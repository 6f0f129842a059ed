//! Policies for when disk I/O may start.

pub(crate) mod flush_backoff;
pub(crate) mod group_commit;
pub(crate) mod throttler;
