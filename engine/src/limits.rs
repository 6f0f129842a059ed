//! Every bound of the engine in one place, with compile-time proofs of their relations.
//!
//! A queue, cache, buffer or wait without a limit from here does not pass review.

mod acl;
mod cluster;
mod compaction;
mod growth;
mod heartbeats;
mod log;
mod mirror;
mod overload;
mod placement;
mod producers;
mod registry;
mod responses;
mod scheduler;
mod share_groups;
mod streams;
mod tier;
mod transactions;

use std::time::Duration;

pub use self::{
    acl::*, cluster::*, compaction::*, log::*, mirror::*, producers::*, responses::*,
    share_groups::*, streams::*, transactions::*,
};
pub(crate) use self::{
    growth::*, heartbeats::*, overload::*, placement::*, registry::*, scheduler::*, tier::*,
};

/// The largest properties, TOML or YAML file that is read, in bytes.
pub const SETTINGS_FILE_BYTES_MAX: u64 = 4 << 20;

/// The largest JSON, CSV or payload file that is read, in bytes.
pub const DATA_FILE_BYTES_MAX: u64 = 256 << 20;

/// The largest trace of arrival times that is read, in bytes.
pub const TRACE_FILE_BYTES_MAX: u64 = 1 << 30;

/// The number of ignored settings that the startup warning names. The rest are counted.
pub const IGNORED_SETTINGS_NAMED_MAX: usize = 500;

/// Alignment of direct I/O in memory, file offset and length, in bytes.
pub const DIRECT_ALIGNMENT_BYTES: usize = 4096;

/// Sizes of pooled buffers, in bytes, ascending.
pub const BUFFER_CLASS_BYTES: [usize; 5] = [4 << 10, 16 << 10, 64 << 10, 256 << 10, 1 << 20];

/// Buffers in use from which on a shard takes its tail chunks out of huge pages, in bytes.
pub const HUGE_PAGES_FROM_BYTES: usize = 16 << 20;

/// A shard that takes new memory more slowly than this uses small pages for it.
pub(crate) const HUGE_PAGES_FROM_BYTES_PER_S: u64 = 32 << 20;

/// An idle shard prepares so many bytes of new memory before it looks for work again.
pub(crate) const PREFAULT_STEP_BYTES: usize = 64 << 10;

/// The memory that it prepares ahead is at most its buffer budget divided by this.
pub(crate) const PREFAULT_BUDGET_SHARE: usize = 8;

/// Free buffers of each class that a shard keeps after each maintenance pass.
pub const BUFFERS_KEPT_PER_CLASS: usize = 64;

/// Size of one receive buffer, in bytes. Both 16 KiB and 256 KiB are slower.
pub const RECEIVE_BUFFER_BYTES: usize = 64 << 10;

/// Receive buffers that one shard lends to the kernel.
pub const RECEIVE_BUFFERS_PER_SHARD: usize = 64;

/// The receive buffers that a shard lends take at most one part in this many of its budget.
pub(crate) const RECEIVE_BUDGET_SHARE: usize = 4;

/// Receive buffers that an idle shard lends; each is 64 KiB of resident memory.
pub const RECEIVE_BUFFERS_IDLE: usize = 4;

/// How long a receive that found no buffer waits for some to come back to the pool.
pub const RECEIVE_RETRY: Duration = Duration::from_millis(2);

/// Unread receive buffers of one connection, beyond which its receive stops.
pub const RECEIVE_BUFFERS_PER_CONNECTION: usize = 16;

/// Unread pieces of one connection, beyond which its receive stops: small ones share buffers but
/// take room in a queue.
pub const RECEIVED_PIECES_PER_CONNECTION: usize = 512;

/// Accepted connections nobody asked for yet, beyond which accepting stops.
pub const ACCEPTED_WAITING_MAX: usize = 64;

/// Default budget of pooled buffers of one shard, in bytes; receive, append, tail and cold reads.
pub const BUFFER_BUDGET_PER_SHARD_BYTES: usize = 256 << 20;

/// The memory that holds all default budgets of one shard at once, in bytes. If a memory limit
/// leaves a shard less, the budgets shrink in proportion.
pub const MEMORY_PER_SHARD_BYTES: u64 = 2 << 30;

/// No budget shrinks below this under a memory limit, in bytes: a dozen default-size requests fit.
pub const SCALED_BUDGET_MIN_BYTES: usize = 16 << 20;

/// The memory that a loaded shard with the smallest budgets needs, in bytes.
pub const MEMORY_PER_SHARD_MIN_BYTES: u64 = 96 << 20;

/// The number of CPUs that an affinity mask holds (`CPU_SETSIZE`).
pub const CPUS_MAX: usize = 1024;

/// The most CPUs that Linux can be built for, which bounds a list of CPUs.
pub(crate) const KERNEL_CPUS_MAX: usize = 8_192;

/// With pages above 4 KiB, the allocator is trimmed after the record caches shrink by this much.
pub(crate) const CACHE_TRIM_FROM_BYTES: usize = 32 << 20;

/// Largest request frame, in bytes: Kafka's default of `socket.request.max.bytes`.
pub const FRAME_CAP_BYTES: usize = 100 << 20;

/// Longest read of a log in one buffer, in bytes.
pub const READ_CHUNK_BYTES: usize = 256 << 10;

/// Most bytes that one send hands to a socket: the kernel copies them on the shard's core, and
/// nothing else is done there meanwhile.
pub const SEND_PIECE_BYTES: usize = 512 << 10;

/// A piece of a response is spliced into its socket, and not copied, if that spares so many bytes.
pub(crate) const SPLICE_MIN_BYTES: usize = 128 << 10;

/// A shorter part of a buffer is always copied.
pub(crate) const SPLICE_SLICE_MIN_BYTES: usize = 32 << 10;

/// The most parts of one spliced piece. Each costs a system call.
pub(crate) const SPLICE_SLICES_MAX: usize = 16;

/// Messages waiting for one shard, divided among the shards that send to it.
pub const MAILBOX_DEPTH: usize = 4096;

/// The least number of messages that may wait for a shard from the threads that are not shards.
pub const MAILBOX_QUEUE_MIN: usize = 64;

/// How long a thread that is no shard waits for room in such a queue before it looks again.
pub const MAILBOX_RETRY: Duration = Duration::from_micros(200);

/// Size of an encoded header between shards, in bytes; the largest carries a batch header.
pub const HOP_FRAME_BYTES: usize = 160;

/// How often a listening address that is in use is tried again at start, and how long apart: two
/// seconds, within which the ring of a killed predecessor is taken down even on a busy host.
pub const BIND_RETRIES: usize = 100;

/// See [`BIND_RETRIES`].
pub const BIND_RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// Submission queue entries of a shard's ring.
pub const RING_ENTRIES: u32 = 512;

/// Completion queue entries of a shard's ring.
pub const RING_COMPLETIONS: u32 = 4096;

/// Threads of the epoll backend for the reads, writes and fsyncs of one shard on one file system.
/// They start on demand.
pub const EPOLL_DISK_THREADS: usize = 8;

/// Readiness events that one call of epoll returns at most.
pub const EPOLL_EVENTS: usize = 1024;

/// How long a busy shard goes on without asking epoll for events.
pub const EPOLL_INTERVAL: Duration = Duration::from_micros(50);

/// Calls on ready sockets between two rounds of tasks on the epoll backend. They fill at most as
/// many receive buffers as io_uring is lent.
pub const EPOLL_SOCKET_CALLS_PER_TURN: usize = RECEIVE_BUFFERS_PER_SHARD;

/// Threads of a process for work that may block; more in flight than disks take does not help.
pub const BLOCKING_THREADS: usize = 4;

/// Peer addresses that are resolved at the same time, each on a thread. More fail at once.
pub(crate) const LOOKUPS_AT_ONCE: usize = 1024;

/// Descriptors a process needs besides those of its shards, one for each connection and several for
/// each partition.
pub const DESCRIPTORS_MIN: u64 = 1024;

/// Descriptors of one shard: its ring, its wake-ups and its directories.
pub const DESCRIPTORS_PER_SHARD: u64 = 32;

/// Free space of a data directory without data, below which a start is refused, in bytes.
pub const FREE_DISK_MIN_BYTES: u64 = 64 << 20;

/// Batches remembered per producer id and partition (KIP-98's five requests in flight).
pub const PRODUCER_BATCHES_KEPT: usize = 5;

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

/// Share of a shard's buffers that one batch may take; a longer one is MESSAGE_TOO_LARGE whatever
/// `max.message.bytes` says.
pub const BATCH_SHARE: usize = 2;

/// Most bytes that the records of one batch may take once decompressed. Kafka has no such bound,
/// so a few KiB of zstd can cost it gigabytes; clients fill batches by uncompressed size, about
/// `batch.size` or one record of at most `max.request.size` (1 MiB), far below.
pub const DECOMPRESSED_BATCH_CAP_BYTES: usize = 64 << 20;

/// The most bytes of records that a shard decompresses itself, which takes about 0.2 ms with gzip.
/// Validation allows faster codecs [a multiple](crate::batch::quick_cap_bytes). Larger batches go
/// to the compute pool.
pub const QUICK_RECORDS_BYTES: usize = 64 << 10;

/// Threads that validate and recompress large batches; a process with more shards has one for each
/// shard. Each thread holds one batch, as sent and decompressed. File operations have their own
/// thread pool, so that they never wait for a batch.
pub const LONG_WORK_THREADS: usize = 2;

/// Faulty records named in the answer to one batch; the rest only count.
pub const RECORD_ERRORS_MAX: usize = 1024;

/// Largest `partition.metadata` that is read, in bytes; it takes 45.
pub const PARTITION_METADATA_CAP_BYTES: u64 = 4096;

/// Directories of no topic that the line about them names.
pub const STRAYS_NAMED_MAX: usize = 5;

/// Two topic ids that differ in fewer bits are one, damaged: random ones differ in 61 of their 122
/// bits, and in fewer than 16 once in 10^17. One damaged character changes six at most.
pub const TOPIC_ID_NEAR_BITS: u32 = 16;

/// First pause before partitions that could not be opened are tried again, in milliseconds; doubles
/// with each round in vain.
pub const REOPEN_PAUSE_MIN_MS: u64 = 100;

/// Longest of these pauses, in milliseconds: an operator who made room sees it used soon.
pub const REOPEN_PAUSE_MAX_MS: u64 = 5_000;

/// Pause before a log that was short of room or descriptors tries again, in milliseconds.
pub const SHORTAGE_PAUSE_MS: u64 = 1_000;

/// Longest pause before a log that could not seal a segment for want of room or descriptors tries
/// again, in milliseconds; it doubles each time. Each try cuts a file and syncs it, and every log
/// of a full disk may wait for that.
pub const SEAL_PAUSE_MAX_MS: u64 = 64_000;

/// Longest name in a directory, in bytes: `NAME_MAX` of Linux and of all its file systems.
pub const FILE_NAME_BYTES_MAX: usize = 255;

/// Partitions opened, and partitions deleted, that are tried again in one round, so that the images
/// that wait meanwhile wait shortly.
pub const REOPEN_ROUND: usize = 64;

/// Logs that a shard recovers at the same time at its start.
pub const OPENED_AT_ONCE: usize = 64;

/// New partitions that a running shard opens at the same time. Their syncs occupy the blocking
/// threads, so more would only delay the other logs.
pub const CREATED_AT_ONCE: usize = BLOCKING_THREADS;

/// Partitions from which a starting shard syncs the whole file system instead of each log. With
/// fewer, that saves less than the dirty pages of other programs can cost.
pub const SHARED_SYNC_FROM_PARTITIONS: usize = 64;

/// A sync of the whole file system that takes longer than this is slow, in nanoseconds.
pub const SHARED_SYNC_SLOW_NS: u64 = 500_000_000;

/// Slow syncs of the whole file system after which each log syncs its own files again.
pub const SHARED_SYNCS_SLOW_MAX: u32 = 3;

/// Bytes of a shard's buffers for each log that it opens at the same time, so that every read
/// finds a buffer.
pub const OPENING_BUFFER_BYTES: usize = 8 * READ_CHUNK_BYTES;

/// Logs that one shard closes at a time at a stop; the disk is busy with fewer, and each may hold a
/// few descriptors meanwhile.
pub const LOGS_CLOSED_AT_ONCE: usize = 32;

/// Shards of one process.
pub const SHARDS_MAX: usize = 256;

// A direct write starts and ends in a pooled buffer, so every class is a multiple of the alignment.
const _: () = {
    let mut class = 0;
    while class < BUFFER_CLASS_BYTES.len() {
        assert!(BUFFER_CLASS_BYTES[class].is_multiple_of(DIRECT_ALIGNMENT_BYTES));
        class += 1;
    }
};
// Receive and cold-read buffers come from the pool, so each size is a class.
const _: () = assert!(RECEIVE_BUFFER_BYTES == BUFFER_CLASS_BYTES[2]);
const _: () = assert!(READ_CHUNK_BYTES == BUFFER_CLASS_BYTES[3]);
// A memory limit does not lower the number of receive buffers that a shard may lend.
const _: () = assert!(
    RECEIVE_BUFFERS_PER_SHARD * RECEIVE_BUFFER_BYTES * RECEIVE_BUDGET_SHARE
        <= SCALED_BUDGET_MIN_BYTES
);
const _: () = assert!(SCALED_BUDGET_MIN_BYTES <= BUFFER_BUDGET_PER_SHARD_BYTES);
// A memory limit does not lower the size of the largest group record.
const _: () = assert!(GROUP_RECORD_BYTES_MAX * BATCH_SHARE <= SCALED_BUDGET_MIN_BYTES);
// What is lent at rest is a part of what may be lent.
const _: () = assert!(RECEIVE_BUFFERS_IDLE <= RECEIVE_BUFFERS_PER_SHARD);
// One connection can never hold all receive buffers of its shard.
const _: () = assert!(RECEIVE_BUFFERS_PER_CONNECTION * 2 <= RECEIVE_BUFFERS_PER_SHARD);

/// What batches that found no room in their logs may hold together, as a share of the shard's
/// buffers, which it comes on top of. Further batches wait at their connections.
pub const STALLED_SHARE: usize = 2;

/// How long a batch that found no room waits before it is tried again.
pub const STALLED_RETRY: Duration = Duration::from_millis(1);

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
pub const STALLED_COPY_BYTES_MAX: usize = 256 << 10;

/// The most bytes that are copied while appends are paused at the end of a move to another log
/// directory: about 10 ms on a disk that keeps up with its producers.
pub const MOVE_PAUSE_BYTES: u64 = 4 << 20;

/// How long the readers of a log that has moved may still read in its old directory, in
/// milliseconds, before that is removed.
pub const MOVE_READERS_MS: u64 = 1_000;

// A chunk comes from the pool, and zeroing steps and writes are direct.
const _: () = assert!(TAIL_CHUNK_MAX_BYTES == BUFFER_CLASS_BYTES[3]);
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
pub const GROUP_LOAD_PIECE_BYTES: usize = READ_CHUNK_BYTES;

/// What each record adds to the bytes of one turn of such a load. A tiny one can create a group.
pub(crate) const GROUP_LOAD_RECORD_BYTES: usize = 128;

/// The longest pause of such a load if there is nothing to read now, in milliseconds.
pub const GROUP_LOAD_PAUSE_MS: u64 = 20;

/// Longest wait of a call for the log of its coordinator to be read, in milliseconds. Clients wait
/// 30 seconds for an answer, and members of a group have 6 at least until they count as gone.
pub const GROUP_LOAD_WAIT_MS: u64 = 5_000;

/// Calls that wait for the log of one coordinator to be read.
pub const GROUP_CALLS_WAITING: usize = 10_000;

/// First pause before the log of a coordinator that failed is read again, in milliseconds; doubles
/// with each failure.
pub const GROUP_RELOAD_PAUSE_MIN_MS: u64 = 100;

/// Longest of these pauses, in milliseconds.
pub const GROUP_RELOAD_PAUSE_MAX_MS: u64 = 5_000;

/// Bytes of a batch of groups' records beyond which the next record begins another: what consumers
/// of any topic take by default.
pub const GROUP_BATCH_BYTES: usize = 1 << 20;

/// The longest batch with one record of a group, in bytes, unless `max.message.bytes` of
/// `__consumer_offsets` is higher. A classic group's record has all subscriptions and assignments.
pub const GROUP_RECORD_BYTES_MAX: usize = 8 << 20;

/// What a batch adds to a record that it has for itself, in bytes, at most: a header and lengths.
pub const GROUP_RECORD_FRAME_BYTES: usize = 128;

/// The lowest default limit on the memory of a shard's group members, in bytes. A consumer takes 1
/// or 2 KiB.
pub const GROUP_MEMBERS_BYTES_MAX: usize = 128 << 20;

/// What their committed offsets may take is so many times that: some two million offsets.
pub const GROUP_OFFSETS_TIMES_MEMBERS: usize = 2;

/// Most of a client's own id that begins that of a member, in bytes: all of it must fit a string.
pub const GROUP_MEMBER_ID_PREFIX_BYTES: usize = 16 << 10;

/// How long a new member is kept whose join is not answered, in milliseconds: its client may have
/// given up, and then comes again under another id.
pub const GROUP_NEW_MEMBER_WAIT_MS: u64 = 5 * 60 * 1000;

/// The shortest interval between checks of a group whose static members are all away, whatever
/// their session timeouts, in milliseconds.
pub const GROUP_RECHECK_MIN_MS: u64 = 1_000;

/// The most groups that a coordinator checks, wakes or frees in one step.
pub(crate) const GROUPS_PER_STEP: usize = 500;

/// Such a step also ends once the offsets of its groups count as this many bytes.
pub(crate) const GROUP_STEP_BYTES: usize = 1 << 20;

/// The most committed offsets that such a step removes.
pub const GROUP_EXPIRED_PER_CHECK: usize = 1_000;

/// Longest assignment of a group that its shard makes itself, in steps: each is a partition, a
/// member or a name, and takes some 200 ns, so that all take a round of the shard.
pub const GROUP_ASSIGN_STEPS_MAX: usize = 5_000;

/// Longest regular expression by which a member may subscribe to topics, in bytes: of a group's
/// record a name has 32 KiB.
pub const GROUP_EXPRESSION_BYTES_MAX: usize = 16 << 10;

/// Most memory of such an expression once it is compiled, and again of what is remembered while it
/// looks, in bytes. A repetition of classes can ask for gigabytes.
pub const GROUP_EXPRESSION_PROGRAM_BYTES_MAX: usize = 1 << 20;

/// Memory of the names that regular expressions stand for, of those that are looked up together, in
/// bytes.
pub const GROUP_FOUND_BYTES_MAX: usize = 32 << 20;

// The members of a group that fits into its record fit beside others.
const _: () = assert!(4 * GROUP_RECORD_BYTES_MAX <= GROUP_MEMBERS_BYTES_MAX);
// A record may have a batch for itself, and a log takes every one of them.
const _: () = assert!(GROUP_BATCH_BYTES <= GROUP_RECORD_BYTES_MAX);
const _: () = assert!(GROUP_RECORD_BYTES_MAX <= UNWRITTEN_PER_LOG_BYTES);
// What can be written can be read.
const _: () = assert!(GROUP_RECORD_BYTES_MAX <= DECOMPRESSED_BATCH_CAP_BYTES);

/// Longest name of a topic, in bytes, as in Kafka.
pub const TOPIC_NAME_BYTES_MAX: usize = 249;

/// Partitions of one topic: what one node opens in reasonable time, as Kafka's bound per request.
pub const TOPIC_PARTITIONS_MAX: usize = 10_000;

/// The partitions of one request, and the default limit on those of all topics together.
pub const PARTITIONS_MAX: usize = 100_000;

// One regular expression may stand for every topic; a name takes 64 bytes beside its letters.
const _: () = assert!(PARTITIONS_MAX * (TOPIC_NAME_BYTES_MAX + 64) <= GROUP_FOUND_BYTES_MAX);

/// Bytes of one setting's name in the metadata log.
pub const METADATA_SETTING_NAME_BYTES_MAX: usize = 256;

/// Bytes of one setting's value in the metadata log.
pub const METADATA_VALUE_BYTES_MAX: usize = 32 << 10;

/// Settings that were changed of one broker, or of all: more than Kafka has, and some of plug-ins.
pub const BROKER_CHANGES_MAX: usize = 1_000;

/// Their bytes in the metadata log.
pub const BROKER_CHANGES_BYTES_MAX: usize = 1 << 20;

/// Bytes of a group's id in the metadata log: as many as the protocol can carry.
pub const METADATA_GROUP_ID_BYTES_MAX: usize = i16::MAX as usize;

/// Client metrics subscriptions. Each push is matched against all of them.
pub(crate) const METRICS_SUBSCRIPTIONS_MAX: usize = 100;

/// The longest name of such a subscription.
pub(crate) const METRICS_SUBSCRIPTION_NAME_BYTES_MAX: usize = 255;

/// Bytes of a feature's name, or of the ID of a data directory; Kafka's have 22.
pub const METADATA_ID_BYTES_MAX: usize = 64;

/// Longest path of a data directory, in bytes: `PATH_MAX` of Linux.
pub const PATH_BYTES_MAX: usize = 4096;

/// Largest `millrace.meta` that is read, in bytes; it takes some 150.
pub const IDENTITY_FILE_CAP_BYTES: u64 = 4096;

/// Metadata commands that wait for the writer.
pub const METADATA_COMMANDS_QUEUED: usize = 1024;

/// Memory of metadata commands that are not yet answered, in bytes, or of one alone of any size.
pub const METADATA_QUEUED_BYTES: usize = 64 << 20;

/// Bytes of records after which a group of metadata commands is committed.
pub const METADATA_GROUP_BYTES: usize = 1 << 20;

/// Longest group of records in the metadata log; a longer declared length is corruption.
pub const METADATA_FRAME_BYTES_MAX: usize = 4 << 20;

/// Metadata log length beyond which a snapshot replaces it, unless the snapshot is as long.
pub const METADATA_LOG_BYTES: u64 = 4 << 20;

/// Space that is preallocated at the end of the metadata log, in bytes. At least half of it is
/// there while the disk has free space, so a few hundred changes succeed on a full disk.
pub const METADATA_PREALLOCATE_BYTES: usize = 64 << 10;

/// Longest metadata log or snapshot that is read at start.
pub const METADATA_FILE_BYTES_MAX: u64 = 1 << 30;

/// Largest index of a metadata log or snapshot that is read: what is counted on from it has room.
pub const METADATA_INDEX_MAX: u64 = u64::MAX / 2;

/// Snapshots of the metadata that are kept: the one in use and the one before it, with the log
/// between them.
pub const METADATA_SNAPSHOTS_KEPT: usize = 2;

/// The default limit on users, client IDs, pairs of them and addresses that have quotas.
pub const QUOTA_ENTITIES_MAX: usize = 10_000;

/// Longest name of a user or client id that has quotas of its own, in bytes.
pub const QUOTA_NAME_BYTES_MAX: usize = 1 << 10;

/// Entities whose quotas one metadata command changes.
pub const QUOTA_ALTERATIONS_MAX: usize = 1_000;

/// Windows in which the rate of a client is kept; more that are asked for become longer ones.
pub const QUOTA_WINDOWS_MAX: u64 = 64;

/// The longest throttle delay that bytes from expired windows can cause, in seconds.
pub const QUOTA_DEBT_MAX_S: f64 = 60.0;

/// Clients with quotas whose rates one shard knows.
pub const QUOTA_CLIENTS_PER_SHARD: usize = 10_000;

/// How long the quota usage on one shard may take to reach the others.
pub const QUOTA_BROADCAST_INTERVAL: Duration = Duration::from_millis(100);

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

/// Receive buffers of a client's own ring, in bytes.
pub const POLLER_BUDGET_BYTES: usize =
    RECEIVE_BUDGET_SHARE * RECEIVE_BUFFERS_PER_SHARD * RECEIVE_BUFFER_BYTES;

/// What a client without a ring reads at once, in bytes: many acknowledgements.
pub const POLLER_READ_BYTES: usize = 4 << 10;

/// Logs that a shard samples for the metrics between two turns of its other tasks.
pub const LOGS_SAMPLED_AT_A_TIME: usize = 128;

/// Log lines about one kind of event, such as rebalances, in each [`EVENT_LINES_PERIOD`].
pub const EVENT_LINES_MAX: u32 = 50;

/// The period of [`EVENT_LINES_MAX`].
pub const EVENT_LINES_PERIOD: Duration = Duration::from_secs(10);

/// Characters of a group ID or a setting's value that such a line shows.
pub const EVENT_TEXT_CHARS: usize = 255;
