//! Bounds on the work of spreading new partitions over shards. It runs on the controller's control
//! thread, which also answers heartbeats.

/// Exchanges of two partitions' replicas that one round of the search tries.
pub(crate) const PLACEMENT_EXCHANGES_TRIED_MAX: usize = 1 << 17;

/// Partitions that are tried as the partner of one that only has a follower on a busy shard.
pub(crate) const PLACEMENT_FOLLOWER_PARTNERS: usize = 64;

/// Up to this many partitions, a new topic's ID is chosen by the load of the shards, and added
/// partitions may start at any broker.
pub(crate) const PLACEMENT_FEW_PARTITIONS: usize = 128;

/// Topic IDs that are drawn for a new topic, per shard of a broker. With four, the chance that none
/// starts at the best shard is below 2 %.
pub(crate) const PLACEMENT_IDS_PER_SHARD: usize = 4;

/// With more partitions than this in a cluster, the load of its shards is not counted for a new
/// topic's ID. Random IDs then spread well enough.
pub(crate) const PLACEMENT_COUNTED_PARTITIONS_MAX: usize = 10_000;
