//! The limits on the state of idempotent producers.

/// The average number of producers in a bucket of the copy-on-write producer map.
pub(crate) const COW_MAP_BUCKET_ENTRIES: usize = 64;

/// Producers whose snapshot is encoded on the shard's core, some 0.1 ms at most; that of more goes
/// to the threads for long work.
pub(crate) const PRODUCERS_ENCODED_IN_PLACE: usize = 1_000;

/// The producers of one log that are stored in the bucket. Releases up to 0.5.0 read no more.
pub(crate) const PRODUCERS_PER_LOG: usize = 100_000;

/// The producers of one log from which its leader refuses new ones.
pub(crate) const PRODUCERS_ADMITTED_PER_LOG: usize = 1_000_000;

/// The producers of one log from which the oldest eighth is evicted. Only a replay or a copy of a
/// log gets that far, because it also meets the producers that have expired on the leader.
pub(crate) const PRODUCERS_PER_LOG_MAX: usize = 1_200_000;

/// A log admits this many producers even if other logs have used up the memory.
pub(crate) const PRODUCERS_RESERVED_PER_LOG: usize = 16;

/// The most refused batches in one generation of a shard's table, about 40 MB.
pub(crate) const REFUSED_BATCHES_PER_SHARD_MAX: usize = 500_000;

/// After a startup, no recovered producer is evicted for this long.
pub(crate) const PRODUCER_RETURN_MS: i64 = 5 * 60_000;

/// The buckets of a producer map that expiry visits in one turn.
pub(crate) const PRODUCER_BUCKETS_PER_TURN: usize = 32;

/// The largest file with a snapshot of producers that is read.
pub(crate) const PRODUCER_SNAPSHOT_CAP_BYTES: u64 = 320 << 20;

// An eviction keeps as many producers as a leader admits.
const _: () = assert!(PRODUCERS_ADMITTED_PER_LOG <= PRODUCERS_PER_LOG_MAX / 8 * 7);
