//! The long-running tasks of a shard, beside the request path.

mod cleaner;
mod coordinator_logs;
mod maintenance;
mod partition_list;
pub(super) mod scrubber;
mod stalled_retry;
