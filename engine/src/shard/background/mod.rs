//! The long-running tasks of a shard, beside the request path.

mod cleaner;
pub(super) mod clock_record;
mod coordinator_logs;
mod maintenance;
mod partition_list;
pub(super) mod scrubber;
mod stalled_retry;
