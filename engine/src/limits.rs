//! Every bound of the engine in one place, with compile-time proofs of their relations.
//!
//! A queue, cache, buffer or wait without a limit from here does not pass review.

mod acl;
mod cluster;
mod compaction;
mod heartbeats;
mod log;
mod overload;
mod placement;
mod producers;
mod responses;
mod scheduler;
mod share_groups;
mod tier;
mod transactions;

use std::time::Duration;

pub use millrace_base::limits::*;

pub(crate) use self::{
    acl::*, heartbeats::*, overload::*, placement::*, producers::*, scheduler::*, tier::*,
    transactions::*,
};
pub use self::{cluster::*, compaction::*, log::*, responses::*, share_groups::*};

/// Free buffers of each class that a shard keeps after each maintenance pass.
pub(crate) const BUFFERS_KEPT_PER_CLASS: usize = 64;

/// The memory that a loaded shard with the smallest budgets needs, in bytes.
pub const MEMORY_PER_SHARD_MIN_BYTES: u64 = 96 << 20;

/// Size of an encoded header between shards, in bytes; the largest carries a batch header.
pub(crate) const HOP_FRAME_BYTES: usize = 160;

/// Sequence numbers before a producer's remembered batches that count as stored. Numbers wrap at
/// 2^31, so with more a future one could pass for an old one.
pub(crate) const STORED_SEQUENCES_MAX: u32 = 1 << 30;

/// The refused batches that a shard remembers at least, one for each producer and partition.
pub(crate) const REFUSED_BATCHES_PER_SHARD: usize = 50_000;

/// How long a refused batch holds back the later batches of its producer. That is twice as long as
/// librdkafka retries by default.
pub const REFUSED_BATCH_MEMORY_MS: u64 = 600_000;

/// Deleted topics whose producers may continue their sequences in a new topic of the same name.
pub(crate) const DELETED_TOPICS_REMEMBERED: usize = 10_000;

/// The most bytes of records that a shard decompresses itself, which takes about 0.2 ms with gzip.
/// Validation allows faster codecs [a multiple](crate::batch::quick_cap_bytes). Larger batches go
/// to the compute pool.
pub const QUICK_RECORDS_BYTES: usize = 64 << 10;

/// Largest `partition.metadata` that is read, in bytes; it takes 45.
pub(crate) const PARTITION_METADATA_CAP_BYTES: u64 = 4096;

/// Directories of no topic that the line about them names.
pub(crate) const STRAYS_NAMED_MAX: usize = 5;

/// Two topic ids that differ in fewer bits are one, damaged: random ones differ in 61 of their 122
/// bits, and in fewer than 16 once in 10^17. One damaged character changes six at most.
pub(crate) const TOPIC_ID_NEAR_BITS: u32 = 16;

/// First pause before partitions that could not be opened are tried again, in milliseconds; doubles
/// with each round in vain.
pub(crate) const REOPEN_PAUSE_MIN_MS: u64 = 100;

/// Longest of these pauses, in milliseconds: an operator who made room sees it used soon.
pub(crate) const REOPEN_PAUSE_MAX_MS: u64 = 5_000;

/// Pause before a log that was short of room or descriptors tries again, in milliseconds.
pub(crate) const SHORTAGE_PAUSE_MS: u64 = 1_000;

/// Longest pause before a log that could not seal a segment for want of room or descriptors tries
/// again, in milliseconds; it doubles each time. Each try cuts a file and syncs it, and every log
/// of a full disk may wait for that.
pub(crate) const SEAL_PAUSE_MAX_MS: u64 = 64_000;

/// Partitions opened, and partitions deleted, that are tried again in one round, so that the images
/// that wait meanwhile wait shortly.
pub(crate) const REOPEN_ROUND: usize = 64;

/// Logs that a shard recovers at the same time at its start.
pub(crate) const OPENED_AT_ONCE: usize = 64;

/// New partitions that a running shard opens at the same time. Their syncs occupy the blocking
/// threads, so more would only delay the other logs.
pub(crate) const CREATED_AT_ONCE: usize = BLOCKING_THREADS;

/// Partitions from which a starting shard syncs the whole file system instead of each log. With
/// fewer, that saves less than the dirty pages of other programs can cost.
pub(crate) const SHARED_SYNC_FROM_PARTITIONS: usize = 64;

/// A sync of the whole file system that takes longer than this is slow, in nanoseconds.
pub(crate) const SHARED_SYNC_SLOW_NS: u64 = 500_000_000;

/// Slow syncs of the whole file system after which each log syncs its own files again.
pub(crate) const SHARED_SYNCS_SLOW_MAX: u32 = 3;

/// Bytes of a shard's buffers for each log that it opens at the same time, so that every read
/// finds a buffer.
pub(crate) const OPENING_BUFFER_BYTES: usize = 8 * READ_CHUNK_BYTES;

/// Logs that one shard closes at a time at a stop; the disk is busy with fewer, and each may hold a
/// few descriptors meanwhile.
pub(crate) const LOGS_CLOSED_AT_ONCE: usize = 32;

/// What batches that found no room in their logs may hold together, as a share of the shard's
/// buffers, which it comes on top of. Further batches wait at their connections.
pub(crate) const STALLED_SHARE: usize = 2;

/// How long a batch that found no room waits before it is tried again.
pub(crate) const STALLED_RETRY: Duration = Duration::from_millis(1);

/// The partitions, groups or transactions that a shard adds to a list before it yields.
pub const LISTED_AT_A_TIME: usize = 1_000;

/// A response that is half full takes no more records after this many batches did not fit.
pub(crate) const FETCH_MISFITS_MAX: usize = 4;

/// The most batches, or results of batches, in one message between shards.
pub(crate) const HOP_GROUP_FRAMES_MAX: usize = 64;

/// A request sends the batches that it holds for other shards once they have so many bytes.
pub(crate) const HOP_GROUP_BYTES: usize = 128 << 10;

/// Each batch or result of such a message counts as at least so many bytes of a turn.
pub(crate) const MAILBOX_FRAME_BYTES_MIN: usize = 1 << 10;

/// The bytes of batches that a shard takes from other shards before it yields.
pub(crate) const MAILBOX_TURN_BYTES: usize = 2 << 20;

/// The stalled partitions that a shard retries per [`STALLED_RETRY`], and in one turn.
pub(crate) const STALLED_RETRIES_AT_A_TIME: usize = 8;

/// Longest batch that is copied out of memory that it keeps without need while it waits for room,
/// in bytes. A longer one fills most of what it lies in.
pub(crate) const STALLED_COPY_BYTES_MAX: usize = 256 << 10;

/// The most bytes that are copied while appends are paused at the end of a move to another log
/// directory: about 10 ms on a disk that keeps up with its producers.
pub(crate) const MOVE_PAUSE_BYTES: u64 = 4 << 20;

/// How long the readers of a log that has moved may still read in its old directory, in
/// milliseconds, before that is removed.
pub(crate) const MOVE_READERS_MS: u64 = 1_000;
const _: () = assert!(PREALLOCATE_STEP_MIN_BYTES.is_multiple_of(DIRECT_ALIGNMENT_BYTES as u64));
const _: () = assert!(PREALLOCATE_STEP_MAX_BYTES.is_multiple_of(PREALLOCATE_STEP_MIN_BYTES));
// What is read ahead and the tails leave a quarter of the buffers to what cannot do without.
const _: () = assert!(TAIL_BUDGET_SHARE * READ_AHEAD_BUDGET_SHARE >= 8);
const _: () = assert!(
    (READ_AHEAD_WINDOW_BYTES + READ_CHUNK_BYTES) * 8
        <= BUFFER_BUDGET_PER_SHARD_BYTES / TAIL_BUDGET_SHARE / READ_AHEAD_BUDGET_SHARE
);
// One log alone never takes the larger part of the buffers from the others.
const _: () = assert!(UNWRITTEN_PER_LOG_BYTES * 4 <= BUFFER_BUDGET_PER_SHARD_BYTES);

/// Bytes of batches that are read at a time where a coordinator of consumer groups is made out of
/// its log.
pub(crate) const GROUP_LOAD_PIECE_BYTES: usize = READ_CHUNK_BYTES;

/// What each record adds to the bytes of one turn of such a load. A tiny one can create a group.
pub(crate) const GROUP_LOAD_RECORD_BYTES: usize = 128;

/// The longest pause of such a load if there is nothing to read now, in milliseconds.
pub(crate) const GROUP_LOAD_PAUSE_MS: u64 = 20;

/// Longest wait of a call for the log of its coordinator to be read, in milliseconds. Clients wait
/// 30 seconds for an answer, and members of a group have 6 at least until they count as gone.
pub(crate) const GROUP_LOAD_WAIT_MS: u64 = 5_000;

/// Calls that wait for the log of one coordinator to be read.
pub(crate) const GROUP_CALLS_WAITING: usize = 10_000;

/// First pause before the log of a coordinator that failed is read again, in milliseconds; doubles
/// with each failure.
pub(crate) const GROUP_RELOAD_PAUSE_MIN_MS: u64 = 100;

/// Longest of these pauses, in milliseconds.
pub(crate) const GROUP_RELOAD_PAUSE_MAX_MS: u64 = 5_000;

/// Bytes of a batch of groups' records beyond which the next record begins another: what consumers
/// of any topic take by default.
pub(crate) const GROUP_BATCH_BYTES: usize = 1 << 20;

/// Most of a client's own id that begins that of a member, in bytes: all of it must fit a string.
pub(crate) const GROUP_MEMBER_ID_PREFIX_BYTES: usize = 16 << 10;

/// How long a new member is kept whose join is not answered, in milliseconds: its client may have
/// given up, and then comes again under another id.
pub(crate) const GROUP_NEW_MEMBER_WAIT_MS: u64 = 5 * 60 * 1000;

/// The shortest interval between checks of a group whose static members are all away, whatever
/// their session timeouts, in milliseconds.
pub(crate) const GROUP_RECHECK_MIN_MS: u64 = 1_000;

/// The most groups that a coordinator checks, wakes or frees in one step.
pub(crate) const GROUPS_PER_STEP: usize = 500;

/// Such a step also ends once the offsets of its groups count as this many bytes.
pub(crate) const GROUP_STEP_BYTES: usize = 1 << 20;

/// The most committed offsets that such a step removes.
pub(crate) const GROUP_EXPIRED_PER_CHECK: usize = 1_000;

/// Longest regular expression by which a member may subscribe to topics, in bytes: of a group's
/// record a name has 32 KiB.
pub(crate) const GROUP_EXPRESSION_BYTES_MAX: usize = 16 << 10;

/// Memory of the names that regular expressions stand for, of those that are looked up together, in
/// bytes.
pub(crate) const GROUP_FOUND_BYTES_MAX: usize = 32 << 20;
// A record may have a batch for itself, and a log takes every one of them.
const _: () = assert!(GROUP_BATCH_BYTES <= GROUP_RECORD_BYTES_MAX);
const _: () = assert!(GROUP_RECORD_BYTES_MAX <= UNWRITTEN_PER_LOG_BYTES);

/// Longest name of a topic, in bytes, as in Kafka.
pub(crate) const TOPIC_NAME_BYTES_MAX: usize = 249;

/// Partitions of one topic: what one node opens in reasonable time, as Kafka's bound per request.
pub(crate) const TOPIC_PARTITIONS_MAX: usize = 10_000;

// One regular expression may stand for every topic; a name takes 64 bytes beside its letters.
const _: () = assert!(PARTITIONS_MAX * (TOPIC_NAME_BYTES_MAX + 64) <= GROUP_FOUND_BYTES_MAX);

/// Bytes of one setting's value in the metadata log.
pub(crate) const METADATA_VALUE_BYTES_MAX: usize = 32 << 10;

/// Bytes of a new value of a setting: as many as DescribeConfigs can return.
pub const SETTING_VALUE_BYTES_MAX: usize = i16::MAX as usize;

/// Bytes of a group's id in the metadata log: as many as the protocol can carry.
pub(crate) const METADATA_GROUP_ID_BYTES_MAX: usize = i16::MAX as usize;

/// Client metrics subscriptions. Each push is matched against all of them.
pub(crate) const METRICS_SUBSCRIPTIONS_MAX: usize = 100;

/// The longest name of such a subscription.
pub(crate) const METRICS_SUBSCRIPTION_NAME_BYTES_MAX: usize = 255;

/// Bytes of a feature's name, or of the ID of a data directory; Kafka's have 22.
pub(crate) const METADATA_ID_BYTES_MAX: usize = 64;

/// Longest path of a data directory, in bytes: `PATH_MAX` of Linux.
pub(crate) const PATH_BYTES_MAX: usize = 4096;

/// Largest `millrace.meta` that is read, in bytes; it takes some 150.
pub(crate) const IDENTITY_FILE_CAP_BYTES: u64 = 4096;

/// Metadata commands that wait for the writer.
pub(crate) const METADATA_COMMANDS_QUEUED: usize = 1024;

/// Memory of metadata commands that are not yet answered, in bytes, or of one alone of any size.
pub(crate) const METADATA_QUEUED_BYTES: usize = 64 << 20;

/// Bytes of records after which a group of metadata commands is committed.
pub(crate) const METADATA_GROUP_BYTES: usize = 1 << 20;

/// Longest group of records in the metadata log; a longer declared length is corruption.
pub(crate) const METADATA_FRAME_BYTES_MAX: usize = 4 << 20;

/// Metadata log length beyond which a snapshot replaces it, unless the snapshot is as long.
pub(crate) const METADATA_LOG_BYTES: u64 = 4 << 20;

/// Space that is preallocated at the end of the metadata log, in bytes. At least half of it is
/// there while the disk has free space, so a few hundred changes succeed on a full disk.
pub(crate) const METADATA_PREALLOCATE_BYTES: usize = 64 << 10;

/// Longest metadata log or snapshot that is read at start.
pub(crate) const METADATA_FILE_BYTES_MAX: u64 = 1 << 30;

/// Largest index of a metadata log or snapshot that is read: what is counted on from it has room.
pub(crate) const METADATA_INDEX_MAX: u64 = u64::MAX / 2;

/// Snapshots of the metadata that are kept: the one in use and the one before it, with the log
/// between them.
pub(crate) const METADATA_SNAPSHOTS_KEPT: usize = 2;

/// The default limit on users, client IDs, pairs of them and addresses that have quotas.
pub(crate) const QUOTA_ENTITIES_MAX: usize = 10_000;

/// Longest name of a user or client id that has quotas of its own, in bytes.
pub(crate) const QUOTA_NAME_BYTES_MAX: usize = 1 << 10;

/// Entities whose quotas one metadata command changes.
pub const QUOTA_ALTERATIONS_MAX: usize = 1_000;

/// Windows in which the rate of a client is kept; more that are asked for become longer ones.
pub(crate) const QUOTA_WINDOWS_MAX: u64 = 64;

/// The longest throttle delay that bytes from expired windows can cause, in seconds.
pub(crate) const QUOTA_DEBT_MAX_S: f64 = 60.0;

/// Clients with quotas whose rates one shard knows.
pub(crate) const QUOTA_CLIENTS_PER_SHARD: usize = 10_000;

/// How long the quota usage on one shard may take to reach the others.
pub(crate) const QUOTA_BROADCAST_INTERVAL: Duration = Duration::from_millis(100);

/// Producer ids reserved at a time (KIP-730).
pub const PRODUCER_ID_BLOCK: i32 = 1000;

// A partition's directory is called after its topic, a dash and its number.
const _: () = assert!(
    TOPIC_NAME_BYTES_MAX + 1 + ((TOPIC_PARTITIONS_MAX - 1).ilog10() as usize + 1)
        <= FILE_NAME_BYTES_MAX
);
// A group of commands that is just short of its bound plus all settings of a broker, or of a
// consumer group with 64 of them, still is one frame.
const _: () = {
    let longest_setting = METADATA_SETTING_NAME_BYTES_MAX + METADATA_VALUE_BYTES_MAX;
    let frame = METADATA_FRAME_BYTES_MAX - METADATA_GROUP_BYTES;
    assert!(BROKER_CHANGES_BYTES_MAX + 64 <= frame);
    assert!(METADATA_GROUP_ID_BYTES_MAX + 64 * longest_setting <= frame);
};
// A group that is just short of its bound plus the longest record (a topic with all partitions, 64
// bytes each being generous, and 64 settings of the longest name and value) still is one frame.
const _: () = assert!(
    METADATA_GROUP_BYTES
        + TOPIC_NAME_BYTES_MAX
        + TOPIC_PARTITIONS_MAX * 64
        + 64 * (METADATA_SETTING_NAME_BYTES_MAX + METADATA_VALUE_BYTES_MAX)
        <= METADATA_FRAME_BYTES_MAX
);
// And so is one plus the longest change of quotas: two names for each entity, and 64 bytes.
const _: () = assert!(
    METADATA_GROUP_BYTES + QUOTA_ALTERATIONS_MAX * (2 * QUOTA_NAME_BYTES_MAX + 64)
        <= METADATA_FRAME_BYTES_MAX
);

/// Logs that a shard samples for the metrics between two turns of its other tasks.
pub(crate) const LOGS_SAMPLED_AT_A_TIME: usize = 128;

/// Log lines about one kind of event, such as rebalances, in each [`EVENT_LINES_PERIOD`].
pub const EVENT_LINES_MAX: u32 = 50;

/// The period of [`EVENT_LINES_MAX`].
pub const EVENT_LINES_PERIOD: Duration = Duration::from_secs(10);

/// The largest batch of the registry. The smallest `millrace.buffer.bytes` can take it.
pub(crate) const SCHEMA_BATCH_BYTES_MAX: usize = 2 << 20;

/// How long a node waits for the leader of the topic before it asks again.
pub(crate) const SCHEMA_CALL_TIMEOUT: Duration = Duration::from_secs(3);

/// The subtopologies, topics, topic settings and copartition entries of one topology, together.
pub(crate) const STREAMS_TOPOLOGY_ENTRIES_MAX: usize = 20_000;

/// The longest subtopology ID, in bytes. Kafka Streams uses numbers.
pub(crate) const STREAMS_SUBTOPOLOGY_ID_BYTES_MAX: usize = 64;

/// The longest host name of an endpoint, in bytes. Every member receives all endpoints.
pub const STREAMS_ENDPOINT_HOST_BYTES_MAX: usize = 255;

/// How far the first leader epoch of a mirrored topic is above the source's.
pub(crate) const MIRROR_EPOCH_JUMP: i32 = 1 << 20;

/// The highest first leader epoch. It leaves room for later elections.
pub(crate) const MIRROR_FIRST_EPOCH_MAX: i32 = i32::MAX - (1 << 24);

/// The longest ID of a source cluster, in bytes.
pub(crate) const MIRROR_CLUSTER_ID_BYTES_MAX: usize = 255;

/// The size of a cluster's own range of producer IDs. Kafka and older releases use the first range.
pub const PRODUCER_ID_RANGE: i64 = 1 << 32;

/// The number of such ranges. All IDs stay below 2^52, where a JavaScript number is exact.
pub(crate) const PRODUCER_ID_RANGES: i64 = 1 << 20;

/// The names of all entities with quotas, in bytes. Only a raised limit on their number can reach
/// it.
pub(crate) const QUOTA_TOTAL_BYTES_MAX: usize = QUOTA_ENTITIES_MAX * 2 * QUOTA_NAME_BYTES_MAX;

/// A group whose offsets count as more bytes than this is deleted in steps.
pub(crate) const GROUP_DELETED_AT_ONCE_BYTES: usize = 256 << 10;

/// The idle partitions that each periodic round of a shard visits in turn.
pub(crate) const IDLE_PARTITIONS_PER_ROUND: usize = 128;

/// The replicas that get a new role, a follower or a check before other tasks run.
pub(crate) const REPLICAS_PER_TURN: usize = 128;

/// A directory's modification time has at most this granularity, in nanoseconds.
pub(crate) const MODIFICATION_TIME_STEP_NS: u64 = 2_000_000_000;
