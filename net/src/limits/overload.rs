//! The limits that slow producers down under overload. See `docs/design/connections.md`.

use std::time::Duration;

/// The measure of one shard's memory for requests that have not reached their partitions. Their
/// reservations add up to this, and half as much is read without one.
pub const BEGUN_BYTES_PER_SHARD: usize = 128 << 20;

/// A request up to this size needs no reservation, so heartbeats and most fetches never wait.
pub(crate) const UNRESERVED_REQUEST_BYTES: usize = 4 << 10;

/// Produce requests up to this size wait in a queue of their own.
pub(crate) const SMALL_PRODUCE_BYTES: usize = 128 << 10;

/// So do those above this size.
pub(crate) const HUGE_REQUEST_BYTES: usize = 4 << 20;

/// The most that one read takes from a socket that is not read ahead.
pub(crate) const METERED_READ_BYTES: usize = 256 << 10;

/// The shortest time for which a shard requires reservations. A change visits all its connections.
pub(crate) const OVERLOAD_DURATION_MIN: Duration = Duration::from_secs(1);

/// How far a client may fall behind the minimum rate while others wait for its memory.
pub(crate) const STALL_GRACE: Duration = Duration::from_secs(5);

/// The same right after stalled clients were closed, because many more may be in the queue.
pub(crate) const STALL_GRACE_SHORT: Duration = Duration::from_secs(1);

/// The interval at which a request that waits for a disk or for the queue checks if it may go on.
pub(crate) const BACKPRESSURE_POLL: Duration = Duration::from_millis(5);

/// The longest wait of a large fetch while queued requests use over half of their memory.
pub(crate) const CROWDED_FETCH_WAIT_MS: i32 = 500;

/// The partitions that one shard checks in that interval.
pub(crate) const BACKPRESSURE_POLLS_PER_INTERVAL: usize = 16;

/// If a disk makes no progress for this long, the batches that wait for it are refused.
pub(crate) const HUNG_DISK_AFTER: Duration = Duration::from_secs(30);

/// The bytes of produced batches that one shard has at the compute pool, or one batch of any size.
/// Further batches wait.
pub(crate) const LONG_FRAMES_BYTES_PER_SHARD: usize = 4 << 20;

/// The most batches of one request that are at the compute pool together.
pub(crate) const VALIDATED_TOGETHER_MAX: usize = 8;

/// The largest buffer of a Produce request that waits: the default `max.request.size`.
pub(crate) const MOVED_BUFFER_BYTES: usize = 1 << 20;

/// A smaller batch counts as this much, because it has at least as many bytes of records.
pub(crate) const VALIDATION_BYTES_MIN: usize = millrace_engine::limits::QUICK_RECORDS_BYTES;

/// The size that the kernel's receive buffer of any connection may have. Kafka's default gives it.
pub(crate) const SOCKET_BUFFER_BYTES_MIN: usize = 200 << 10;

/// How much the receive buffers of one shard's connections may grow beyond that, together.
pub(crate) const SOCKET_GROWTH_BYTES_PER_SHARD: usize = 256 << 20;

/// The bytes that a connection receives between two checks of its receive buffer.
pub(crate) const SOCKET_CHECK_BYTES: usize = 256 << 10;

/// The receive buffer of a producer grows to the burst of its quota, divided by this. By default
/// that is what it may send in 0.4 s.
pub(crate) const SOCKET_QUOTA_DIVISOR: usize = 25;

/// After a throttle delay of this length, the broker checks that the producer is still there.
pub(crate) const PROBE_AFTER_THROTTLE: Duration = Duration::from_millis(50);

/// The same after a wait for memory.
pub(crate) const PROBE_AFTER_WAIT: Duration = Duration::from_secs(5);

/// The longest wait for the result of that check.
pub(crate) const PROBE_WAIT_MAX: Duration = Duration::from_millis(500);

/// The check needs a response of less than 16 MiB, so it is skipped for a request with more
/// partitions.
pub(crate) const SHORT_RESPONSE_PARTITIONS_MAX: usize = 10_000;

/// The time over which a shard's CPU use is averaged, and in which new connections form a burst.
pub(crate) const SHARD_LOAD_PERIOD_NS: u64 = 1_000_000_000;

/// The CPU use that a new connection is assumed to add. Smaller differences between shards are
/// ignored.
pub(crate) const NEW_CONNECTION_PERCENT: u64 = 25;

/// A shard admits at most one part in this many of its buffers.
pub(crate) const ADMITTED_SHARE: usize = 4;

/// For so many nanoseconds after a wait for admission, a connection buffers as little as it can.
pub(crate) const HELD_BACK_NS: u64 = 1_000_000_000;

/// The bytes of large Produce requests that a shard starts before its other tasks run.
pub(crate) const PRODUCE_TURN_BYTES: usize = 256 << 10;

/// The receive buffer of a producer that is held back stops growing at this size.
pub(crate) const HELD_BACK_BUFFER_BYTES: usize = 1 << 20;

/// The longest time for which a request with `acks=1` or `acks=0` counts until it is stored.
pub(crate) const UNAWAITED_REQUEST_MAX: Duration = Duration::from_secs(5);

/// The most bulk topics that the metrics name.
pub(crate) const BULK_TOPICS_NAMED_MAX: usize = 100;

/// The heaviest partitions and clients that are named for each shard.
pub(crate) const HEAVIEST_SHOWN: usize = 10;

/// The most connections that a shard hands to others at a time.
pub(crate) const MOVES_AT_ONCE: usize = 256;

/// A connection with more unread bytes than this finishes its request before it moves.
pub(crate) const MOVED_UNREAD_BYTES_MAX: usize = 2 << 20;

/// A connection stays on its shard if its open requests take longer than this.
pub(crate) const MOVE_DRAIN_MAX: Duration = Duration::from_secs(1);
