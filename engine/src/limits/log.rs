//! The bounds of a log and of the volume that it lies on.

use std::time::Duration;

use super::{READ_CHUNK_BYTES, TAIL_CHUNK_MAX_BYTES};

/// Bytes of batches between two remembered batch positions of a log's tail in memory.
pub(crate) const TAIL_INDEX_INTERVAL_BYTES: u64 = 4096;

/// Bytes of one log appended but not yet taken by the device, beyond which appends wait.
pub(crate) const UNWRITTEN_PER_LOG_BYTES: usize = 16 << 20;

/// The size of a write that no acknowledgement waits for: of journaled batches, or of zeros.
pub(crate) const SEGMENT_WRITE_BYTES: u64 = 256 << 10;

/// The synced journal grows until each of its files has so many bytes for each log that uses it.
pub(crate) const JOURNAL_BYTES_PER_LOG: u64 = 128 << 10;

/// Each file grows to at most so many bytes, which a startup reads into memory.
pub const JOURNAL_GROWN_FILE_BYTES_MAX: u64 = 512 << 20;

/// The writes of the synced journal that one shard may have in flight. With so many evenly spaced
/// writes, a commit waits for an eighth of a write on average before its own one starts.
pub(crate) const JOURNAL_WRITES_PER_SHARD: usize = 4;

/// One part in so many of a journal file is only for revocations.
pub(crate) const JOURNAL_SPARE_SHARE: usize = 32;

/// A checkpoint ends when this share of the other file is used.
pub(crate) const CHECKPOINT_SPAN: f64 = 2.0 / 3.0;

/// A shard without appends is woken for its checkpoint at most so often while a file fills.
pub(crate) const CHECKPOINT_STEPS: usize = 32;

/// The most logs whose entries one record of a journal revokes.
pub(crate) const JOURNAL_REVOCATIONS_AT_ONCE: usize = 1_024;

/// The logs of a deleted topic that leave the journals together.
pub(crate) const LOGS_LEAVING_AT_ONCE: usize = 64;

/// A roll by `segment.ms` is deferred only for a batch that is at most so much newer than the rest.
pub(crate) const ROLL_DEFERRAL_GAP_MS: i64 = 60_000;

/// A log creates its next file in the last part in so many of `segment.ms`.
pub(crate) const NEXT_FILE_LEAD_SHARE: i64 = 4;

/// The size of the file that a new partition creates ahead. It holds a default batch of Java.
pub(crate) const FIRST_FILE_BYTES: u64 = 32 << 10;

/// The shortest and the longest pause between two jobs that create or seal files, in nanoseconds.
pub(crate) const HOUSEKEEPING_PAUSE_NS: (u64, u64) = (500_000, 50_000_000);

/// A roll or seal that has waited for so many nanoseconds starts without a pause.
pub(crate) const HOUSEKEEPING_LATE_NS: u64 = 5_000_000_000;

/// The largest `millrace.journal.bytes`.
pub(crate) const JOURNAL_BYTES_MAX: u64 = 1 << 30;

/// A journal is created only on a disk with free space of so many times its size.
pub(crate) const JOURNAL_FREE_SPACE_TIMES: u64 = 8;

/// The time until a journal that could not be created is tried again, in nanoseconds.
pub(crate) const JOURNAL_RETRY_NS: u64 = 60_000_000_000;

/// The largest record of a journal, in bytes. Larger appends go to their segments.
pub(crate) const JOURNAL_RECORD_BYTES: usize = 1 << 20;

/// Recovery tells a flipped bit from a torn write in batches of up to so many bytes.
pub(crate) const BIT_FLIP_SEARCH_BYTES: usize = 2 << 20;

/// Recovery looks this far past a torn write or an intact batch for another intact batch, in bytes.
pub(crate) const SALVAGE_SEARCH_BYTES: u64 = 2 << 20;

/// The search for intact batches ends after wrong checksums over so many times the file's size.
pub(crate) const SALVAGE_WASTE_TIMES: u64 = 4;

/// By default, set-aside records may take the size of their file system divided by this.
pub(crate) const SET_ASIDE_SHARE: u64 = 10;

/// How often a cluster member looks for set-aside directories that no repair has announced.
pub(crate) const SET_ASIDE_LIST_INTERVAL: Duration = Duration::from_secs(60);

/// The first and the longest pause between two comparisons of such a directory with its replica.
pub(crate) const SET_ASIDE_BACKOFF: (Duration, Duration) =
    (Duration::from_millis(500), Duration::from_secs(6 * 3600));

/// The most set-aside records that are searched for at other offsets. Each takes up to 200 bytes.
pub(crate) const SET_ASIDE_SEARCH_RECORDS: usize = 1 << 18;

/// The most bytes of a log that such a search reads.
pub(crate) const SET_ASIDE_SEARCH_BYTES: usize = 1 << 30;

/// One step of all copies that replace set-aside logs takes the free space divided by this.
pub(crate) const COPY_STEP_SHARE: u64 = 4;

/// One step takes at most so many bytes, or one segment, which keeps the pause after it short.
pub(crate) const COPY_STEP_BYTES: u64 = 1 << 30;

/// A leader delays compaction so long for a paused copy, which would otherwise start again.
pub(crate) const COPY_PAUSE_MAX_MS: u64 = 120_000;

/// A node remembers at least so many of the last deletions of topics and of its own replicas.
pub(crate) const REMOVALS_KEPT: usize = 100_000;

/// The least time between two updates of a single node's partition list, in milliseconds.
pub(crate) const PARTITION_LIST_PAUSE_MS: u64 = 200;

/// The names of a partition directory with more files than this are parsed on the compute pool.
pub(crate) const NAMES_PARSED_IN_PLACE: usize = 2048;

/// Sealed segments that recovery adds to a log before it lets other tasks run.
pub(crate) const RECOVERED_SEGMENTS_PER_TURN: usize = 1024;

/// Segments that the replay of a journal writes concurrently.
pub const JOURNAL_REPLAYS_AT_ONCE: usize = 64;

/// A shard with so many logs leaves their active segments unsealed at a clean shutdown.
pub(crate) const UNSEALED_CLOSE_FROM_LOGS: usize = 256;

/// It still seals a segment that ends in more preallocated bytes than this, which startup reads.
pub(crate) const UNSEALED_CLOSE_ZEROS_BYTES: u64 = 384 << 10;

/// It writes a recovery point if startup would scan more bytes of batches than this.
pub(crate) const UNSEALED_CLOSE_SCAN_BYTES: u64 = 64 << 10;

/// Partitions of a fetch that are read in one round, and whose owners are asked at a time.
pub(crate) const PARTITIONS_READ_AT_ONCE: usize = 1024;

/// A consumer gets slots for watches on twice the partitions that it wants, and so many more.
pub(crate) const SPARE_WATCH_SLOTS: usize = 64;

/// It may use more slots than that for so many fetches, because it may soon want more again.
pub(crate) const SPARSE_FETCHES_MAX: usize = 100;

/// The memory that the owner of a partition needs for a watch on it, in bytes.
pub(crate) const OWNER_BYTES_PER_WATCH: usize = 48;

/// The longest sleep of the `flush.ms` timer, after which it reads the setting again.
pub(crate) const FLUSH_TIMER_STEP: std::time::Duration = std::time::Duration::from_secs(1);

/// The smallest and first step of preallocation, in bytes.
pub const PREALLOCATE_STEP_MIN_BYTES: u64 = 64 << 10;

/// The most bytes by which a segment or a journal grows between two fsyncs.
pub(crate) const PREALLOCATE_STEP_MAX_BYTES: u64 = 8 << 20;

/// Offsets at which a segment may begin: no log that is found reaches the last of [`OFFSETS`] by
/// appends either.
pub(crate) const SEGMENT_BASES: std::ops::RangeInclusive<i64> = 0..=i64::MAX / 4;

/// Offsets that one segment spans at most, its first and its last included: Kafka's indexes have 31
/// bits for them.
pub(crate) const SEGMENT_OFFSETS_MAX: i64 = 1 << 31;

/// Longest time from a startup to the first round of the scrubber.
pub(crate) const SCRUB_FIRST_AFTER: Duration = Duration::from_secs(600);

/// The least and the most bytes per second that a node scrubs if no rate is set.
pub(crate) const SCRUB_RATES: (u64, u64) = (8 << 20, 256 << 20);

/// The time that a round may then take, unless the interval between rounds is longer.
pub(crate) const SCRUB_ROUND: Duration = Duration::from_secs(86_400);

/// How often a shard that scrubs checks whether that rate has changed.
pub(crate) const SCRUB_RATE_POLL: Duration = Duration::from_secs(1);

/// Largest jump ahead of the wall clock that retention and compaction follow, in milliseconds.
pub(crate) const CLOCK_JUMP_GUARD_MS: i64 = 300_000;

/// How often a node stores the time. It is well below that jump, so a restart is not taken for one.
pub(crate) const CLOCK_RECORD_INTERVAL_MS: u64 = 60_000;

/// The most startups whose gaps in the clock wait for their own grace periods.
pub(crate) const CLOCK_GAPS_MAX: usize = 64;

/// A log that grows by so many bytes between two flushes has its space reserved instead of zeroed.
pub(crate) const RESERVE_FROM_BYTES_PER_FLUSH: u64 = 48 << 10;

/// Largest index file read into memory, in bytes: twice Kafka's default of `segment.index.bytes`.
pub(crate) const INDEX_FILE_CAP_BYTES: u64 = 20 << 20;

/// Index entries are at least their file position divided by this apart.
pub(crate) const INDEX_SPACING_SHARE: u64 = 64;

/// That spacing stops growing at so many bytes, which a seek may have to skip. The indexes then
/// take 80 KiB per GiB of a segment.
pub(crate) const INDEX_SPACING_MAX_BYTES: u64 = 256 << 10;

/// An index file with at most so many entries keeps all of them when it is loaded.
pub(crate) const INDEX_UNTHINNED_ENTRIES: usize = 256;

/// The cold readers of one log whose file positions it remembers.
pub(crate) const RECENT_READS: usize = 32;

/// Largest of the log's other small files, in bytes.
pub(crate) const SMALL_FILE_CAP_BYTES: u64 = 64 << 20;

/// Memory of the indexes of sealed segments that one volume caches, in bytes.
pub(crate) const INDEX_CACHE_BYTES: usize = 32 << 20;

/// Files of sealed segments that one volume keeps open for readers.
pub const OPEN_SEALED_FILES: usize = 256;

/// Complete segments of one log that may wait for their seal before the next one waits for them.
/// Each holds a descriptor, is out of retention's reach, and is read by a startup after a crash.
pub(crate) const UNSEALED_SEGMENTS_MAX: usize = 8;

/// Bytes by which a file that is given up shrinks at a time, where that keeps ahead of the writes.
/// Measured: a device takes half a millisecond to discard them, and answers no flush meanwhile.
pub(crate) const RECLAIM_STEP_MIN_BYTES: u64 = 2 << 20;

/// The files other than segments that one step removes from a deleted partition's directory.
pub(crate) const RECLAIM_SMALL_FILES_PER_STEP: usize = 8;

/// Bytes by which a file shrinks at a time at most.
pub(crate) const RECLAIM_STEP_MAX_BYTES: u64 = 64 << 20;

/// Bytes that a volume frees in a second, where that keeps ahead of the writes. For file systems
/// that discard later, and so do not show what a step costs.
pub(crate) const RECLAIM_BYTES_PER_S: u64 = 1 << 30;

/// While files wait to be freed, so many bytes are freed at least for each that is written.
pub(crate) const RECLAIM_TIMES_WRITTEN: u64 = 2;

/// The pause after a step of freeing space, as a multiple of the time that the step took.
pub(crate) const RECLAIM_PAUSE_FACTOR: u64 = 2;

/// Pauses between such steps add up until they reach this many nanoseconds and are worth a timer.
pub(crate) const RECLAIM_PAUSE_MIN_NS: u64 = 500_000;

/// The longest pause after a step of freeing space, in nanoseconds.
pub(crate) const RECLAIM_PAUSE_MAX_NS: u64 = 100_000_000;

const _: () = assert!(RECLAIM_STEP_MIN_BYTES <= RECLAIM_STEP_MAX_BYTES);
const _: () = assert!(RECLAIM_PAUSE_MIN_NS < RECLAIM_PAUSE_MAX_NS);
const _: () = assert!(RECLAIM_TIMES_WRITTEN > 1, "or what waits would never get less");

/// Bytes read at a time in a search by timestamp.
pub(crate) const TIMESTAMP_READ_BYTES: usize = 64 << 10;

/// A tail of more than so many bytes leaves all tails one part in so many of that share.
pub(crate) const LONG_TAIL: (usize, usize) = (4 * TAIL_CHUNK_MAX_BYTES, 3);

/// A batch of more than one part in this many of a shard's buffers may exceed their budget. A
/// smaller one fits beside the stalled batches, the lent receive buffers and the logs' last blocks.
pub(crate) const OVERDRAFT_BATCH_SHARE: usize = 16;

/// It may do so only while the tails of its volume hold at most one part in this many.
pub(crate) const OVERDRAFT_TAIL_SHARE: usize = 4;

/// The wakers that an event keeps for dropped waits, beyond one for each wait in progress.
pub(crate) const ABANDONED_WAKERS: usize = 64;

/// The most that is read ahead for a reader that has not had to wait: Kafka's default of
/// `max.partition.fetch.bytes`, and what is cut off at its end.
pub(crate) const READ_AHEAD_WINDOW_BYTES: usize = (1 << 20) + READ_CHUNK_BYTES;

/// Readers from disk, by their place in a log, that one volume remembers.
pub(crate) const READ_AHEAD_STREAMS: usize = 256;

/// Share of the memory for written tail chunks that may be held besides by what is read ahead.
pub(crate) const READ_AHEAD_BUDGET_SHARE: usize = 4;

/// Silence of a reader from disk after which what was read ahead for it goes, in milliseconds.
pub(crate) const READ_AHEAD_IDLE_MS: u64 = 10_000;

/// A cold read loads at least this much, because a smaller request is no cheaper for the disk.
pub(crate) const SMALL_READ_BYTES: usize = 16 << 10;

/// The batches after which a cold read ends, because it verifies all of them in one turn.
pub(crate) const BATCHES_PER_COLD_READ: usize = 8_192;

/// A larger producer snapshot or recovery point is decoded on the compute pool.
pub(crate) const SNAPSHOT_DECODED_IN_PLACE_BYTES: usize = 128 << 10;

/// A smaller read from disk is not cached, because its entry would cost more than its batches.
pub(crate) const CACHE_RUN_MIN_BYTES: usize = 4 << 10;

/// A record cache keeps so many bytes of written batches, and as many from disk, for any reader.
pub(crate) const CACHE_INITIAL_BYTES: usize = 64 << 20;

/// The memory of deleted batches is freed after so many of these checks, unless it is reused first.
pub(crate) const CACHE_UNUSED_CHECKS: u64 = 120;

/// A record cache grows for a reader until it has been silent for so many of these checks. That
/// outlasts a consumer's restart or a rebalance.
pub(crate) const CACHE_READER_CHECKS: u64 = 120;

/// The same for the slowest of a log's readers, which is forgotten soon after it has caught up.
pub(crate) const CACHE_SLOWEST_CHECKS: u64 = 20;

/// Runs of batches that a record cache frees before it lets other tasks run.
pub(crate) const CACHE_TRIM_RUNS: usize = 8;

/// Silence after which a log gives its tail back, in milliseconds.
pub(crate) const TAIL_IDLE_MS: i64 = 10_000;

/// The interval between two rounds of a volume's periodic check, in milliseconds.
pub const PERIODIC_CHECK_INTERVAL_MS: u64 = 2_000;

/// The number of logs whose files one blocking call looks for.
pub(crate) const LOGS_CHECKED_AT_A_TIME: usize = 128;

/// Bytes written since the last checkpoint, from which on the periodic check writes a new one for
/// the next flush to cover.
pub(crate) const DURABLE_RECORD_BYTES: u64 = 1 << 20;

/// Bytes written since the last durable-end record, beyond which the next one is synced by itself.
pub(crate) const DURABLE_RECORD_SYNC_BYTES: u64 = 64 << 20;

/// Longest time for which a segment in a recycled file stays the active one, in milliseconds:
/// deleted records lie behind its end. Only logs that end segments twice as fast recycle files.
pub(crate) const RECYCLED_SEGMENT_MS: i64 = 600_000;

/// The number of logs that may sync a small file in one round of the periodic check. Each sync
/// delays the flushes of appends, so thousands of idle logs must be spread over many rounds.
pub(crate) const PERIODIC_CHECK_SYNCS_PER_ROUND: usize = 16;

/// A round may do one such sync for so many appended bytes, if that allows more.
pub(crate) const PERIODIC_CHECK_BYTES_PER_SYNC: u64 = 2 << 20;

/// The pause after each of those syncs.
pub(crate) const PERIODIC_CHECK_PAUSE: Duration = Duration::from_millis(20);

/// A busy log keeps a spare file for at most so many times `file.delete.delay.ms`.
pub(crate) const SPARE_KEPT_DELAYS: i64 = 10;

/// It does so only while one part in so many of the disk is free, beside the headroom.
pub(crate) const SPARE_FREE_SHARE: u64 = 20;

/// How often it checks that.
pub(crate) const SPARE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Bytes of a growing segment behind its recovery point from which on the next one is due.
pub(crate) const RECOVERY_POINT_BYTES: u64 = 64 << 20;

/// The same for a log that is quiet, or whose point is [`RECOVERY_POINT_MS`] old.
pub(crate) const RECOVERY_POINT_MIN_BYTES: u64 = 1 << 20;

/// Kafka's default of `log.flush.offset.checkpoint.interval.ms`.
pub(crate) const RECOVERY_POINT_MS: i64 = 60_000;

/// The least bytes between two recovery points for each producer and aborted transaction. Every
/// point has all of them, and could otherwise be much larger than the batches that it covers.
pub(crate) const RECOVERY_POINT_BYTES_PER_ENTRY: u64 = 256;

/// Open and aborted transactions that one cleaning keeps track of, some 50 bytes each; it ends
/// before the next one.
pub(crate) const CLEAN_TRANSACTIONS_MAX: usize = 100_000;

/// Longest wait of retention for one log's seal before it goes on to the next.
pub(crate) const SEAL_WAIT: Duration = Duration::from_millis(100);

/// A log may have this many unwritten bytes although the tails of its volume exceed their budget.
pub(crate) const QUIET_LOG_UNWRITTEN_BYTES: u64 = 16 << 10;

/// That budget delays no batch up to this size, such as an offset commit or a transaction marker.
pub(crate) const TINY_BATCH_BYTES: usize = 1 << 10;

/// The unwritten tail chunks in a row after which an eviction stops. The next one continues there.
pub(crate) const EVICTION_MISSES_MAX: usize = 128;
