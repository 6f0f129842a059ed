//! The bounds and thresholds of `millrace tune`.

use std::time::Duration;

/// The size of the temporary file on which fsync latency is measured.
pub(crate) const FSYNC_FILE_BYTES: usize = 1 << 20;

/// The most writes of one measurement.
pub(crate) const FSYNC_SAMPLES_MAX: usize = 1_000;

/// A measurement starts no further write after this time.
pub(crate) const FSYNC_TIME_MAX: Duration = Duration::from_secs(1);

/// A p99 fsync latency above this gets a note.
pub(crate) const FSYNC_SLOW: Duration = Duration::from_millis(10);

/// The recommended limit of open files. Kafka's documentation recommends the same.
pub(crate) const OPEN_FILES_RECOMMENDED: u64 = 100_000;

/// The recommended limit of locked memory for each shard's io_uring, with a margin.
pub(crate) const LOCKED_BYTES_PER_SHARD: u64 = 1 << 20;

/// An idle state that takes longer to wake, in microseconds, gets a note.
pub(crate) const IDLE_EXIT_US_MAX: u64 = 20;

/// The most queues of one network card that one free core is given.
pub(crate) const QUEUES_PER_CORE_MAX: usize = 8;

/// The socket buffer that a distant client or replica should get: over 250 MB/s at 30 ms.
pub(crate) const SOCKET_BUFFER_BYTES_RECOMMENDED: usize = 16 << 20;
