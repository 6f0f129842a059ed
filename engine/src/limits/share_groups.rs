//! The bounds on the stored state of share groups.

use std::time::Duration;

/// Runs of offsets with one state and delivery count in the snapshot of a share-partition.
pub const SHARE_SNAPSHOT_RUNS_MAX: usize = 32_768;

/// How long a request between a partition's leader and a share group's coordinator waits.
pub const SHARE_STATE_TIMEOUT: Duration = Duration::from_secs(3);
