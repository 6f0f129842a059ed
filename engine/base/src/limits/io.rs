//! The limits of buffers, rings, files, sockets and the queues between cores.

use std::time::Duration;

use super::*;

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

/// Size of one receive buffer, in bytes. Both 16 KiB and 256 KiB are slower.
pub const RECEIVE_BUFFER_BYTES: usize = 64 << 10;

/// Receive buffers that one shard lends to the kernel.
pub(crate) const RECEIVE_BUFFERS_PER_SHARD: usize = 64;

/// The receive buffers that a shard lends take at most one part in this many of its budget.
pub(crate) const RECEIVE_BUDGET_SHARE: usize = 4;

/// Receive buffers that an idle shard lends; each is 64 KiB of resident memory.
pub(crate) const RECEIVE_BUFFERS_IDLE: usize = 4;

/// How long a receive that found no buffer waits for some to come back to the pool.
pub(crate) const RECEIVE_RETRY: Duration = Duration::from_millis(2);

/// Unread receive buffers of one connection, beyond which its receive stops.
pub const RECEIVE_BUFFERS_PER_CONNECTION: usize = 16;

/// Unread pieces of one connection, beyond which its receive stops: small ones share buffers but
/// take room in a queue.
pub(crate) const RECEIVED_PIECES_PER_CONNECTION: usize = 512;

/// Accepted connections nobody asked for yet, beyond which accepting stops.
pub(crate) const ACCEPTED_WAITING_MAX: usize = 64;

/// Default budget of pooled buffers of one shard, in bytes; receive, append, tail and cold reads.
pub const BUFFER_BUDGET_PER_SHARD_BYTES: usize = 256 << 20;

/// The memory that holds all default budgets of one shard at once, in bytes. If a memory limit
/// leaves a shard less, the budgets shrink in proportion.
pub(crate) const MEMORY_PER_SHARD_BYTES: u64 = 2 << 30;

/// No budget shrinks below this under a memory limit, in bytes: a dozen default-size requests fit.
pub const SCALED_BUDGET_MIN_BYTES: usize = 16 << 20;

/// The number of CPUs that an affinity mask holds (`CPU_SETSIZE`).
pub(crate) const CPUS_MAX: usize = 1024;

/// The most CPUs that Linux can be built for, which bounds a list of CPUs.
pub(crate) const KERNEL_CPUS_MAX: usize = 8_192;

/// With pages above 4 KiB, the allocator is trimmed after the record caches shrink by this much.
pub(crate) const CACHE_TRIM_FROM_BYTES: usize = 32 << 20;

/// Most bytes that one send hands to a socket: the kernel copies them on the shard's core, and
/// nothing else is done there meanwhile.
pub(crate) const SEND_PIECE_BYTES: usize = 512 << 10;

/// A piece of a response is spliced into its socket, and not copied, if that spares so many bytes.
pub(crate) const SPLICE_MIN_BYTES: usize = 128 << 10;

/// A shorter part of a buffer is always copied.
pub(crate) const SPLICE_SLICE_MIN_BYTES: usize = 32 << 10;

/// The most parts of one spliced piece. Each costs a system call.
pub(crate) const SPLICE_SLICES_MAX: usize = 16;

/// Messages waiting for one shard, divided among the shards that send to it.
pub const MAILBOX_DEPTH: usize = 4096;

/// The least number of messages that may wait for a shard from the threads that are not shards.
pub(crate) const MAILBOX_QUEUE_MIN: usize = 64;

/// How long a thread that is no shard waits for room in such a queue before it looks again.
pub(crate) const MAILBOX_RETRY: Duration = Duration::from_micros(200);

/// How often a listening address that is in use is tried again at start, and how long apart: two
/// seconds, within which the ring of a killed predecessor is taken down even on a busy host.
pub(crate) const BIND_RETRIES: usize = 100;

/// See [`BIND_RETRIES`].
pub(crate) const BIND_RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// Submission queue entries of a shard's ring.
pub(crate) const RING_ENTRIES: u32 = 512;

/// Completion queue entries of a shard's ring.
pub(crate) const RING_COMPLETIONS: u32 = 4096;

/// Threads of the epoll backend for the reads, writes and fsyncs of one shard on one file system.
/// They start on demand.
pub(crate) const EPOLL_DISK_THREADS: usize = 8;

/// Readiness events that one call of epoll returns at most.
pub(crate) const EPOLL_EVENTS: usize = 1024;

/// How long a busy shard goes on without asking epoll for events.
pub(crate) const EPOLL_INTERVAL: Duration = Duration::from_micros(50);

/// Calls on ready sockets between two rounds of tasks on the epoll backend. They fill at most as
/// many receive buffers as io_uring is lent.
pub(crate) const EPOLL_SOCKET_CALLS_PER_TURN: usize = RECEIVE_BUFFERS_PER_SHARD;

/// Threads of a process for work that may block; more in flight than disks take does not help.
pub const BLOCKING_THREADS: usize = 4;

/// Peer addresses that are resolved at the same time, each on a thread. More fail at once.
pub(crate) const LOOKUPS_AT_ONCE: usize = 1024;

/// Descriptors a process needs besides those of its shards, one for each connection and several for
/// each partition.
pub(crate) const DESCRIPTORS_MIN: u64 = 1024;

/// Descriptors of one shard: its ring, its wake-ups and its directories.
pub(crate) const DESCRIPTORS_PER_SHARD: u64 = 32;

/// Free space of a data directory without data, below which a start is refused, in bytes.
pub(crate) const FREE_DISK_MIN_BYTES: u64 = 64 << 20;

/// Share of a shard's buffers that one batch may take; a longer one is MESSAGE_TOO_LARGE whatever
/// `max.message.bytes` says.
pub const BATCH_SHARE: usize = 2;

/// Threads that validate and recompress large batches; a process with more shards has one for each
/// shard. Each thread holds one batch, as sent and decompressed. File operations have their own
/// thread pool, so that they never wait for a batch.
pub(crate) const LONG_WORK_THREADS: usize = 2;

/// Longest name in a directory, in bytes: `NAME_MAX` of Linux and of all its file systems.
pub const FILE_NAME_BYTES_MAX: usize = 255;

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

// A chunk comes from the pool, and zeroing steps and writes are direct.
const _: () = assert!(TAIL_CHUNK_MAX_BYTES == BUFFER_CLASS_BYTES[3]);

/// Receive buffers of a client's own ring, in bytes.
pub(crate) const POLLER_BUDGET_BYTES: usize =
    RECEIVE_BUDGET_SHARE * RECEIVE_BUFFERS_PER_SHARD * RECEIVE_BUFFER_BYTES;

/// What a client without a ring reads at once, in bytes: many acknowledgements.
pub(crate) const POLLER_READ_BYTES: usize = 4 << 10;

/// Connections that the peer listener serves at a time, per thread.
pub const PEER_CONNECTIONS_MAX: usize = 4_096;

/// The logs leave one part in this many of a file system free.
pub(crate) const HEADROOM_SHARE: u64 = 16;

/// The least and the most that they leave free.
pub(crate) const HEADROOM_BYTES: (u64, u64) = (4 << 20, 128 << 20);

/// A copy of a partition leaves one more part in this many of a file system free.
pub(crate) const COPY_RESERVE_SHARE: u64 = 20;

/// A small copy instead leaves this many times its own size, so that it fits on a fuller disk.
pub(crate) const COPY_RESERVE_TIMES: u64 = 100;

/// The largest size of a reserve file.
pub(crate) const RESERVE_FILE_BYTES_MAX: u64 = 16 << 20;

/// The record bytes that a leader may send on one link before the follower has appended them,
/// unless the follower grants more.
pub const REPLICATION_WINDOW_BYTES: usize = 4 << 20;

/// The time that the bytes of a window of 1 MiB may take until they are stored, in ns. A window of
/// four times the size gets half of the time.
pub(crate) const DELAY_TARGET_NS: u64 = 1_500_000_000;

/// The same while a shard protects light topics, unless that is under `LINK_QUEUE_BYTES`.
pub const LINK_SHORT_QUEUE_NS: u64 = 5_000_000;

/// For how long the round trip to a follower counts without a sample that confirms it, in ns.
pub(crate) const ROUND_TRIP_MEMORY_NS: u64 = 60_000_000_000;

/// For how long the links then drain their queues to measure it again, in ns.
pub(crate) const ROUND_TRIP_PROBE_NS: u64 = 2_000_000_000;

/// Largest append chunk of one log, in bytes; a quiet log starts with the smallest buffer class.
pub const TAIL_CHUNK_MAX_BYTES: usize = 256 << 10;

/// Longest flush that the operator does not hear of.
pub const FLUSH_BUDGET: Duration = Duration::from_millis(500);

/// Share of a shard's buffers that written tail chunks may hold for readers.
pub const TAIL_BUDGET_SHARE: usize = 2;

/// The bytes of a small file that a shard copies in one turn, before another thread writes them.
pub(crate) const FILE_BYTES_COPIED_PER_TURN: usize = 1 << 20;

/// Recently written batches leave one part in so many of the record cache to batches from disk.
pub(crate) const CACHE_READ_SHARE: usize = 8;

/// A tail buffer is spliced after so many sends. Two followers and a consumer get copies.
pub(crate) const SPLICE_AFTER_SENDS: usize = 3;

/// How often the free memory is measured while a record cache is in use, in milliseconds.
pub const CACHE_CHECK_INTERVAL_MS: u64 = 500;

/// The record caches hold at most this much for each mapping that `vm.max_map_count` allows. A huge
/// page of 2 MiB can be a mapping of its own.
pub(crate) const CACHE_BYTES_PER_MAPPING: u64 = 1 << 20;

/// The kernel may run at least so many of a shard's fsyncs and blocking writes at once.
pub(crate) const RING_WORKERS_MIN: u32 = 32;
