//! The limits of the disk scheduler.

use std::time::Duration;

/// Longest read of a log in one buffer, in bytes.
pub const READ_CHUNK_BYTES: usize = 256 << 10;

/// For how long a volume tells bulk topics from light ones after such a backlog, in ns. This is
/// also the half-life of a topic's recent bytes.
pub const BACKLOG_MEMORY_NS: u64 = 1_000_000_000;

/// For how long a device or a link keeps its queue short after a light commit, in ns. Consumers
/// commit their offsets every 5 s by default.
pub const PROTECTION_NS: u64 = 6_000_000_000;

/// The smallest and the largest window of a device, in bytes. With two chunks, one can be
/// transferred while the other is on its way.
pub const DEVICE_WINDOW_BYTES: (u64, u64) = (2 * READ_CHUNK_BYTES as u64, 64 << 20);

/// What a request is taken to cost a device in bytes, where its own costs are not used.
pub(crate) const REQUEST_COST_BYTES: u64 = 48 << 10;

/// From this size on, a write of a bulk topic gains little by waiting for more bytes.
pub(crate) const LARGE_WRITE_BYTES: u64 = 96 << 10;

/// At least so many smaller writes of bulk topics may be in flight.
pub(crate) const SMALL_WRITES_MIN: u64 = 4;

/// So may those of one part in this many of the logs that have something to write.
pub(crate) const SMALL_WRITES_SHARE: u64 = 16;

/// On ext4, the syncs of bulk topics wait for so many times that number of writes.
pub(crate) const ROUNDS_PER_SYNC: u64 = 4;

/// The length of one measurement of a device and of its load, in nanoseconds.
pub const DEVICE_SAMPLE_NS: u64 = 100_000_000;

/// The weight of such a measurement in each moving average.
pub const SAMPLE_WEIGHT: f64 = 0.25;

/// A device is full from this share of its bandwidth on.
pub(crate) const DEVICE_FULL_SHARE: f64 = 0.8;

/// The first and the longest time for which a bandwidth keeps appends from the journal although the
/// device shows no backlog, in nanoseconds.
pub(crate) const BANDWIDTH_TRUST_NS: (u64, u64) = (2_000_000_000, 600_000_000_000);

/// The share by which an estimate falls with each sample that does not confirm it.
pub const SAMPLE_DECAY: f64 = 0.015;

/// The window may delay a request by this much, or by two fifths of the device's own latency.
pub(crate) const DEVICE_DELAY_NS: u64 = 1_500_000;

/// The window may add this much if no commit needs protection.
pub(crate) const DEVICE_SPARE_DELAY_NS: u64 = 25_000_000;

/// A device's own latency is the median of so many measurements.
pub(crate) const DEVICE_PROBES: usize = 9;

/// A busy device's own latency is measured again after so many times the window's target.
pub(crate) const DEVICE_PROBE_TARGETS: u64 = 64;

/// Requests stop counting against a window in which none has started or completed for so long.
pub const DEVICE_STALL: Duration = Duration::from_millis(250);
