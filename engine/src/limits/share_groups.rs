//! The bounds on the stored state of share groups.

use std::time::Duration;

/// Runs of offsets with one state and delivery count in the snapshot of a share-partition.
pub(crate) const SHARE_SNAPSHOT_RUNS_MAX: usize = 32_768;

/// The runs up to which a snapshot may grow while its coordinator's memory is full.
pub(crate) const SHARE_SNAPSHOT_RUNS_RESERVED: usize = 8;

/// How long a request between a partition's leader and a share group's coordinator waits.
pub const SHARE_STATE_TIMEOUT: Duration = Duration::from_secs(3);

/// No record is locked this far after the start offset, even if its batch is longer. It is twice
/// the largest `share.partition.max.record.locks`, and bounds the size of a snapshot.
pub(crate) const SHARE_LOCKED_SPAN_MAX: i64 = 20_000;

/// The latest leader epochs of its log that a leader sends when it opens a share-partition.
pub(crate) const SHARE_EPOCHS_SENT: usize = 1_000;

/// Those of them that are stored with every snapshot.
pub(crate) const SHARE_EPOCHS_STORED: usize = 4;

/// How long a single node waits for its coordinators to learn a log's end, before that log serves.
pub(crate) const SHARE_TRUNCATION_WAIT: Duration = Duration::from_secs(30);

/// A share fetch may take the memory that is left for downloaded records, divided by this.
pub(crate) const SHARE_DOWNLOAD_DIVISOR: usize = 8;

/// The saves of one share-partition that may be in flight.
pub(crate) const SHARE_SAVES_AT_ONCE: usize = 4;

/// How long an acknowledgement waits while saves fail. Clients give up after 30 s by default.
pub(crate) const SHARE_ACKNOWLEDGE_TIMEOUT_MS: u64 = 15_000;

/// The longest pause before a failed request to a coordinator or a dead-letter topic is repeated.
pub(crate) const SHARE_RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The shortest `share.record.lock.duration.ms`.
pub(crate) const SHARE_LOCK_MIN_MS: u64 = 1_000;

/// The reads of one partition before a share fetch goes on to the next.
pub(crate) const SHARE_READS_PER_VISIT: usize = 256;

/// The dead letters that are written with one request.
pub(crate) const DEAD_LETTERS_AT_ONCE: usize = 1_000;

/// How long a write of dead letters may take before it is repeated.
pub(crate) const DEAD_LETTER_TIMEOUT: Duration = Duration::from_secs(10);

/// The failed writes of dead letters before a warning. The pause between them grows until then.
pub(crate) const DEAD_LETTER_FAILURES_UNLOGGED: u32 = 5;

/// How often a session asks whether its group's offsets have been reset.
pub(crate) const SHARE_TOKEN_CHECK_INTERVAL: Duration = Duration::from_secs(10);
