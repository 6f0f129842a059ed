//! The limits on state that grows with the number of clients. Each share is a divisor of the memory
//! of the host or the cgroup.

/// The names of all entities with quotas, in bytes. Only a raised limit on their number can reach
/// it.
pub(crate) const QUOTA_TOTAL_BYTES_MAX: usize =
    super::QUOTA_ENTITIES_MAX * 2 * super::QUOTA_NAME_BYTES_MAX;

/// A group whose offsets count as more bytes than this is deleted in steps.
pub(crate) const GROUP_DELETED_AT_ONCE_BYTES: usize = 256 << 10;

/// The idle partitions that each periodic round of a shard visits in turn.
pub(crate) const IDLE_PARTITIONS_PER_ROUND: usize = 128;

/// The replicas that get a new role, a follower or a check before other tasks run.
pub(crate) const REPLICAS_PER_TURN: usize = 128;

/// A directory's modification time has at most this granularity, in nanoseconds.
pub(crate) const MODIFICATION_TIME_STEP_NS: u64 = 2_000_000_000;
