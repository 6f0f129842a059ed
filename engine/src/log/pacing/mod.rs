//! Policies for when disk I/O may start. They do no I/O and know neither logs nor files.

pub(crate) mod flush_backoff;
pub(crate) mod group_commit;
pub(crate) mod throttler;
