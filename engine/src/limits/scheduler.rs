//! The bounds of a device's scheduler, and of parallel reads.

use std::time::Duration;

use super::READ_CHUNK_BYTES;

/// The smallest and the largest window of a device, in bytes. With two chunks, one can be
/// transferred while the other is on its way.
pub(crate) const DEVICE_WINDOW_BYTES: (u64, u64) = (2 * READ_CHUNK_BYTES as u64, 64 << 20);

/// A smaller request counts as so many bytes, because devices also limit requests per second.
pub(crate) const REQUEST_COST_MIN_BYTES: u64 = 48 << 10;

/// The window may delay a request by this much, or by two fifths of the device's own latency.
pub(crate) const DEVICE_DELAY_NS: u64 = 1_500_000;

/// The window may add this much if no commit needs protection.
pub(crate) const DEVICE_SPARE_DELAY_NS: u64 = 25_000_000;

/// A device's own latency is the median of so many measurements.
pub(crate) const DEVICE_PROBES: usize = 9;

/// A busy device's own latency is measured again after so many times the window's target.
pub(crate) const DEVICE_PROBE_TARGETS: u64 = 64;

/// Requests stop counting against a window in which none has started or completed for so long.
pub(crate) const DEVICE_STALL: Duration = Duration::from_millis(250);

/// The lowest and the highest limit on the small commits that a device has in flight.
pub(crate) const DEVICE_COMMITS: (u64, u64) = (3, 1024);

/// After a commit that took fewer nanoseconds, a journal neither obeys that limit nor gathers.
pub(crate) const SLOW_COMMIT_NS: u64 = 1_000_000;

/// The most bytes that are requested at once for one reader of one log.
pub(crate) const PARALLEL_READ_BYTES: usize = 16 << 20;

/// The same for compaction.
pub(crate) const CLEAN_READ_AHEAD_BYTES: usize = 2 << 20;

/// The tasks that a volume keeps for its next parallel reads.
pub(crate) const IDLE_READ_TASKS: usize = 12;
