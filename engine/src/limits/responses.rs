//! The size of fetch responses while memory is short, and the time that they may take.

use std::time::Duration;

/// A response with at most this many bytes of records never waits for memory. An empty socket
/// takes about as much at once.
pub const SMALL_RESPONSE_BYTES: usize = 64 << 10;

/// The least that a fetch reserves: about the largest batch that a topic accepts by default.
pub(crate) const RESPONSE_RESERVATION_MIN_BYTES: usize = 1 << 20;

/// A fetch reserves at most the plentiful part of the free memory, divided by this.
pub(crate) const RESPONSE_RESERVATION_DIVISOR: usize = 3;

/// How long a fetch waits for memory at a time. It does not depend on `max_wait_ms`, or a consumer
/// with a short one would never reach the front of the queue.
pub(crate) const RESPONSE_MEMORY_WAIT: Duration = Duration::from_secs(1);

/// A fetch that has records starts no further read after this many nanoseconds of reading.
pub(crate) const FETCH_READ_TIME_NS: u64 = 2_500_000_000;

/// A consumer's read from disk ends with the batches that it has after this many nanoseconds.
pub(crate) const COLD_READ_TIME_NS: u64 = 2 * FETCH_READ_TIME_NS;

/// After a read of this many nanoseconds, a consumer counts as slow.
pub(crate) const SLOW_FETCH_READ_NS: u64 = 250_000_000;

/// A read that takes this long hangs, and loses its reservation.
pub(crate) const HUNG_FETCH_READ: Duration = Duration::from_secs(10);
