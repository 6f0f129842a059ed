//! The bounds of transactions that are not settings.

use std::time::Duration;

/// Open transactions in one partition. Beyond this, a new one gets POLICY_VIOLATION.
pub(crate) const OPEN_TRANSACTIONS_PER_LOG: usize = 50_000;

/// Aborted transactions whose records one partition still has, at 32 bytes each in memory and in
/// every producer snapshot. Beyond this, a new transaction gets POLICY_VIOLATION.
pub(crate) const ABORTED_TRANSACTIONS_PER_LOG: usize = 1_000_000;

/// The aborted transactions that a change of their index copies, or a search skips, at a time.
pub(crate) const ABORTED_CHUNK_ENTRIES: usize = 1_024;

/// How long a request waits for the markers of the previous transaction, in milliseconds. Then it
/// gets CONCURRENT_TRANSACTIONS.
pub(crate) const TRANSACTION_HOLD_MS: u64 = 1_000;

/// The least time for which a check for timeouts is planned ahead, in milliseconds. Transactions
/// that time out close together then share their writes.
pub(crate) const TRANSACTION_TIMEOUT_GAP_MS: u64 = 100;

/// Requests that wait for markers at one coordinator.
pub(crate) const TRANSACTION_CALLS_HELD: usize = 10_000;

/// A transactional ID counts once more towards its limit for each this many bytes of its length.
pub(crate) const TRANSACTIONAL_ID_BYTES: usize = 256;

/// Transactional IDs that one coordinator expires, times out or frees in one step.
pub(crate) const TRANSACTIONAL_IDS_EXPIRED_AT_ONCE: usize = 1_000;

/// How long a partition tries to reach a transaction coordinator, in milliseconds. Then the batch
/// gets NOT_ENOUGH_REPLICAS, which producers retry.
pub(crate) const TRANSACTION_VERIFY_MS: u64 = 5_000;

/// How long a request between a coordinator and a partition waits for its response.
pub(crate) const TRANSACTION_REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// The first and the longest pause before a verification or a marker is sent again.
pub(crate) const TRANSACTION_RETRY_PAUSES: (Duration, Duration) =
    (Duration::from_millis(5), Duration::from_millis(200));

/// Verifications and markers that are in progress for one link between two shards.
pub(crate) const TRANSACTION_REQUESTS_PER_LINK: usize = 100_000;

/// Markers of one transaction that are sent at a time to partitions with the same leader and ISR.
pub(crate) const MARKERS_AT_ONCE: usize = 256;

/// How long a leader remembers a producer's last transaction, in milliseconds. It uses that to
/// detect delayed markers and verifications of older ones.
pub(crate) const TRANSACTION_MEMORY_MS: u64 = 600_000;

/// The failed attempts to write a marker after which the coordinator logs a warning.
pub(crate) const MARKER_WARNING_ATTEMPTS: u64 = 100;

// A snapshot of the largest producer state can be read again.
const _: () = assert!(
    (ABORTED_TRANSACTIONS_PER_LOG + OPEN_TRANSACTIONS_PER_LOG) * 32
        + super::PRODUCERS_PER_LOG_MAX * 192
        < 256 << 20
        && super::PRODUCER_SNAPSHOT_CAP_BYTES >= 256 << 20
);
const _: () = assert!(OPEN_TRANSACTIONS_PER_LOG < super::PRODUCERS_PER_LOG);
