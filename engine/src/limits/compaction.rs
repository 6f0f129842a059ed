//! The limits of log compaction.

use std::time::Duration;

use super::DIRECT_ALIGNMENT_BYTES;

/// The bytes that compaction reads at once. The batches that end in them are one job of the compute
/// pool, so the validation of a produced batch waits for at most one such job per shard.
pub(crate) const CLEAN_PIECE_BYTES: usize = 256 << 10;

/// The largest filtered piece that a shard frees itself, in bytes.
pub(crate) const CLEAN_FREE_ON_SHARD_BYTES: usize = 4 << 20;

/// The write buffer of a compacted segment, in bytes. It is outside the shard's pool.
pub(crate) const CLEAN_BUFFER_BYTES: usize = 256 << 10;

/// The backoff of a pass while the shard is short of buffers, in milliseconds.
pub(crate) const CLEAN_MEMORY_PAUSE_MS: u64 = 50;

/// The smallest budget for a shard's key map, in bytes: about 40,000 keys.
pub const CLEAN_KEYS_MIN_BYTES: u64 = 1 << 20;

/// The largest budget for a shard's key map, in bytes. Kafka has the same limit per thread.
pub const CLEAN_KEYS_MAX_BYTES: u64 = 2 << 30;

/// The time for which a segment stays active before `max.compaction.lag.ms` may roll it, in
/// milliseconds since it was created or opened. A shorter lag replaces this time.
pub(crate) const OVERDUE_SEGMENT_MS: i64 = 600_000;

/// The backoff of a log whose pass ran out of disk space, in milliseconds.
pub(crate) const CLEAN_FULL_PAUSE_MS: u64 = 300_000;

/// The shortest interval between checks for logs that are due, in milliseconds.
pub(crate) const CLEAN_BACKOFF_MIN_MS: u64 = 10;

/// The longest time until a change of that interval takes effect.
pub(crate) const CLEAN_BACKOFF_PIECE: Duration = Duration::from_secs(15);

/// The size from which the active segment of a coordinator's log is rolled early, in bytes. A
/// coordinator loads that much in about 10 ms.
pub(crate) const EARLY_ROLL_BYTES: u64 = 1 << 20;

/// The pause of a shard between two rounds of such rolls, in nanoseconds.
pub(crate) const EARLY_ROLL_PAUSE_NS: u64 = 250_000_000;

/// How long compaction waits for such a roll, and for the transactions that are open before it.
pub(crate) const EARLY_ROLL_WAIT: Duration = Duration::from_secs(1);

// Compaction writes with direct I/O.
const _: () = assert!(CLEAN_BUFFER_BYTES.is_multiple_of(DIRECT_ALIGNMENT_BYTES));

/// The longest time until a throttled transfer notices that its rate has changed.
pub(crate) const RATE_CHECK_INTERVAL: Duration = Duration::from_millis(500);
