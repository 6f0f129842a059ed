//! The limits of connections, requests and responses, all in one place. A cgroup memory limit
//! scales the per-shard memory budgets down, see `MemoryScale`.

mod audit;
mod overload;
mod registry;

use std::time::Duration;

pub use millrace_client::limits::*;

pub(crate) use self::audit::*;
pub use self::overload::*;
pub(crate) use self::registry::*;

/// Connections over their rate quota that a listener keeps open for the throttle delay. It closes
/// further ones at once.
pub(crate) const THROTTLED_CONNECTIONS_MAX: usize = 1_000;

/// Most nodes that one host is to its clients. To each of them every client has a connection and
/// long polls of its own, and some a thread, which would cost more than the hops that it saves.
pub(crate) const NODES_PER_HOST_MAX: u16 = 8;

/// How far apart the ids of a host's nodes are. The hosts' own ids are below it, so that no two
/// nodes of a cluster have the same one.
pub(crate) const NODE_ID_STEP: i32 = millrace_engine::limits::NODE_ID_STEP;

// The last node of any host has an id.
const _: () = assert!(NODE_ID_STEP.checked_mul(NODES_PER_HOST_MAX as i32).is_some());

/// Partitions that one request asks their owners about at a time, off the hot path.
pub(crate) const PARTITIONS_ASKED_AT_ONCE: usize = 64;

/// Topics of one request that a node creates, grows, alters or deletes at a time.
pub(crate) const TOPICS_CHANGED_AT_ONCE: usize = 32;

/// The same for all requests to a node, beside one for each request. It is half of the metadata
/// writer's queue. The shards divide it.
pub(crate) const TOPICS_CHANGED_PER_NODE: usize = 512;

/// How long the heartbeat of a streams group waits for its internal topics to be created.
pub(crate) const STREAMS_TOPIC_CREATION_WAIT_MS: i32 = 3_000;

/// Groups that one request asks their coordinators about at a time. The answer about one may tell
/// of all partitions that there are, so few of them are under way.
pub(crate) const GROUPS_ASKED_AT_ONCE: usize = 16;

/// Longest wait of a FindCoordinator for the topic that holds the groups' records to be made, in
/// milliseconds; its client asks again.
pub(crate) const OFFSETS_TOPIC_WAIT_MS: i32 = 5_000;

/// Protocols that one member of a group may name. Kafka's clients name one for each way to assign
/// partitions; each is kept for as long as the member lives.
pub(crate) const MEMBER_PROTOCOLS_MAX: usize = 128;

/// Requests of one connection that are read and not yet answered. Kafka's clients send at most
/// five at a time; more are for clients that pipeline without waiting.
pub(crate) const REQUESTS_OPEN_PER_CONNECTION: usize = 32;

/// A begun frame that gets no bytes for this long leaves the shared receive buffers.
pub const STALL_SETTLE: Duration = Duration::from_millis(200);

/// A connection that holds up to this many bytes is the last to be closed for memory.
pub(crate) const SMALL_FRAME_BYTES: usize = 64 << 10;

/// Unsettled pieces of a begun frame, beyond which small ones are copied together.
pub(crate) const FRAME_PIECES_MAX: usize = 32;

/// Pieces of a begun frame shorter than this on average are small, in bytes.
pub(crate) const FRAME_PIECE_BYTES_MIN: usize = 2 << 10;

/// How often a shard looks for idle and stalled connections.
pub(crate) const SWEEP_INTERVAL: Duration = Duration::from_millis(200);

/// Looks in the time after which a connection idles too long, while none holds anything.
pub(crate) const IDLE_SWEEPS_PER_TIMEOUT: u32 = 8;

/// The longest pause between two such looks.
pub(crate) const IDLE_SWEEP_INTERVAL_MAX: Duration = Duration::from_secs(10);

/// How often a stopping shard looks whether its connections have ended.
pub(crate) const DRAIN_INTERVAL: Duration = Duration::from_millis(5);

/// A begun frame that gets no bytes for this long ends its connection, and so does one that is not
/// complete this long after its first byte and the time that its bytes take at the least rate.
pub(crate) const FRAME_DEADLINE: Duration = Duration::from_secs(30);

/// The least rate of a client's frames, see [`FRAME_DEADLINE`].
pub(crate) const FRAME_RATE_MIN_BYTES_PER_S: u64 = 16 << 10;

/// Most bytes of an answer handed to the kernel at a time; taken pieces give their memory back.
pub(crate) const SEND_PIECE_BYTES: usize = 1 << 20;

/// The fetch responses of fast consumers may hold a shard's buffers divided by this. Those of slow
/// consumers may hold as much again.
pub(crate) const UNSENT_SHARE: usize = 4;

/// A consumer is slow if its socket needs this long to take a response.
pub(crate) const SLOW_RESPONSE_TIME: Duration = Duration::from_secs(1);

/// The size of the buffers of a response that is copied out of the pools.
pub(crate) const RESPONSE_COPY_BYTES: usize = 64 << 10;

/// How long a client may read nothing while others wait for the memory of its queued requests.
pub(crate) const UNSENT_GRACE: Duration = Duration::from_secs(5);

/// How long a consumer may read nothing while the memory for responses is short. This is the Java
/// client's default `request.timeout.ms`.
pub(crate) const UNREAD_RECORDS_TIMEOUT: Duration = Duration::from_secs(30);

/// Shortest time that DeleteRecords waits for a disk, in milliseconds, whatever its `timeout.ms`.
pub(crate) const DELETION_WAIT_MIN_MS: i32 = 1_000;

/// Memory of answers that clients have not taken outside the shard's pools, in bytes; beyond it the
/// largest ones end their connections at once. Answers lie there while [`ANSWER_BUDGET_BYTES`] are
/// spent.
pub(crate) const UNSENT_OWN_BYTES_PER_SHARD: usize = 128 << 20;

/// The part of that for records from the bucket in share responses. Beyond it, share fetches wait.
pub(crate) const SHARE_DOWNLOAD_BYTES_PER_SHARD: usize = UNSENT_OWN_BYTES_PER_SHARD / 2;

/// A node's budget that is left at its default is divided into at most this many parts, and each
/// shard gets one.
pub(crate) const DEFAULT_BUDGET_PARTS_MAX: u16 = 2;

/// How often a shard checks whether it must warn of a limit.
pub(crate) const LIMIT_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The shortest time after which it repeats such a warning.
pub(crate) const LIMIT_WARNING_INTERVAL: Duration = Duration::from_secs(3_600);

/// A share fetch takes the bytes that its quota allows at once, divided by this.
pub(crate) const SHARE_QUOTA_DIVISOR: usize = 8;

// The longest answer fits beside others.
const _: () = assert!(UNSENT_OWN_BYTES_PER_SHARD >= 2 * DESCRIBED_BYTES_MAX);

/// Longest header of a request, in bytes: a client id of 32 KiB, and as much again for the tagged
/// fields that nobody knows yet.
pub(crate) const REQUEST_HEADER_BYTES_MAX: usize = 64 << 10;

/// The largest request other than Produce, Fetch, JoinGroup and SyncGroup, in bytes.
pub(crate) const PLAIN_REQUEST_CAP_BYTES: usize = (1 << 20) + REQUEST_HEADER_BYTES_MAX;

/// Largest Fetch, in bytes: all partitions that there may be, each of a topic of its own and in a
/// consumer's longest form of those versions that name topics by their ids. The versions before
/// name them in full: there it is all partitions as long as names are 26 bytes on average, or
/// topics have several partitions each.
pub(crate) const FETCH_REQUEST_CAP_BYTES: usize = 6 << 20;

/// Bytes of one partition of a Fetch: index, epochs, offsets, limit, and no tags.
const FETCH_PARTITION_BYTES: usize = 33;

/// Bytes of one topic around its partitions: its id, their count, and no tags.
const FETCH_TOPIC_BYTES: usize = 18;

const _: () = assert!(
    FETCH_REQUEST_CAP_BYTES
        > REQUEST_HEADER_BYTES_MAX
            + millrace_engine::limits::PARTITIONS_MAX * (FETCH_PARTITION_BYTES + FETCH_TOPIC_BYTES)
);

/// What a Fetch takes while it waits, in units of its own length: for each of its partitions, which
/// are 16 bytes or more, what to read and who waits for it.
pub(crate) const FETCH_MEMORY_FACTOR: usize = 10;

/// The share sessions of one connection. A consumer needs one.
pub(crate) const SHARE_SESSIONS_PER_CONNECTION: usize = 16;

/// How many more partitions a share session may name than the cluster has. They may be deleted
/// ones, or new ones that this node does not know yet.
pub(crate) const SHARE_UNKNOWN_PARTITIONS_MAX: usize = 1_000;

/// Memory of the fetch sessions of one shard, in bytes. Beyond it readers get none, and name all of
/// their partitions in each request.
pub(crate) const SESSIONS_BYTES_PER_SHARD: usize = 64 << 20;

/// Memory of the watches that a shard's connections keep between their fetches, in bytes. A
/// partition takes 200 to 400. Beyond it, each fetch of a connection visits all its partitions.
pub(crate) const WATCH_BYTES_PER_SHARD: usize = 64 << 20;

/// Memory of a single fetch session, in bytes: some sixteen thousand partitions.
pub(crate) const SESSION_BYTES_MAX: usize = 8 << 20;

/// What a partition takes in a fetch session, in bytes, about: itself with its place there, and as
/// part of the fetch that waits for all of them, see [`FETCH_MEMORY_FACTOR`].
pub(crate) const SESSION_PARTITION_BYTES: usize = 512;

/// What a topic takes in a fetch session besides its name, in bytes, about.
pub(crate) const SESSION_TOPIC_BYTES: usize = 256;

// One session leaves room for others, and a usual one is small beside it.
const _: () = assert!(
    SESSIONS_BYTES_PER_SHARD >= 4 * SESSION_BYTES_MAX
        && SESSION_BYTES_MAX > 10_000 * (SESSION_PARTITION_BYTES + SESSION_TOPIC_BYTES)
);

/// After this long without a request a fetch session gives way to any other, and after this long a
/// smaller one to a larger, in milliseconds; Kafka's.
pub(crate) const SESSION_SETTLED_MS: u64 = 120_000;

/// Memory of the requests of one shard that wait for their turn or for their answer, in bytes;
/// beyond it those connections end whose requests are largest.
pub const QUEUED_BYTES_PER_SHARD: usize = 128 << 20;

// The largest request fits beside many others.
const _: () = assert!(QUEUED_BYTES_PER_SHARD > 2 * FETCH_REQUEST_CAP_BYTES * FETCH_MEMORY_FACTOR);

/// Memory of the large decoded requests of one shard, in bytes, or one alone of any size; others
/// wait for their turn as they came, see `handler::ROWS` for what each may take.
pub(crate) const DECODED_LARGE_BYTES_PER_SHARD: usize = 96 << 20;

/// The same for small ones, which wait for no large one.
pub(crate) const DECODED_SMALL_BYTES_PER_SHARD: usize = 32 << 20;

/// Most memory that a small one may take when it is decoded, in bytes; some hundred topics fit.
pub(crate) const DECODED_SMALL_BYTES: usize = 1 << 20;

/// A body up to this long is decoded whatever others hold, in bytes: when a disk is stuck and large
/// requests wait for it, clients still find their leaders. Some dozens of topics fit.
pub const DECODED_AT_ONCE_BYTES: usize = 2 << 10;

/// How long a shard works on one Produce request before it yields to other tasks, in nanoseconds.
/// It finishes the current batch first.
pub(crate) const PRODUCE_TIME_SLICE_NS: u64 = 200_000;

/// The bytes of uncompressed batches after which a Produce request reads the clocks again.
pub(crate) const PRODUCE_UNTIMED_BYTES: usize = 16 << 10;

/// A smaller batch counts as this many of those bytes.
pub(crate) const UNTIMED_BATCH_BYTES_MIN: usize = 1 << 10;

/// Faulty records that the answer to one Produce names: as many as it may of one batch, four times.
/// Further batches are refused without.
pub const RECORDS_NAMED_PER_PRODUCE: usize = 4 * millrace_engine::limits::RECORD_ERRORS_MAX;

/// Bytes of a request that a shard copies between two turns of its other tasks.
pub(crate) const MOVED_AT_A_TIME_BYTES: usize = 256 << 10;

/// Largest Fetch or commit that lets later requests of its connection start, in bytes; some
/// thousand partitions. A longer one waits alone, so that waiting copies stay small together.
pub(crate) const WAITING_REQUEST_BYTES: usize = 64 << 10;

/// For how long fetches wait only briefly after their consumer may have found a new partition here.
pub(crate) const SHORT_FETCHES_FOR: Duration = Duration::from_secs(1);

/// The shortest of those waits.
pub(crate) const SHORT_FETCH_WAIT_MIN: Duration = Duration::from_millis(5);

/// What each held fetch of a shard adds to that. A shard so repeats at most 10,000 in a second.
pub(crate) const SHORT_FETCH_SPACING: Duration = Duration::from_micros(100);

// What a connection's waiting requests hold together is no more than its longest one may.
const _: () =
    assert!(REQUESTS_OPEN_PER_CONNECTION * WAITING_REQUEST_BYTES <= FETCH_REQUEST_CAP_BYTES);

/// Memory of what one answer describes, in bytes: the settings of thousands of topics, the members
/// of thousands of groups, or their offsets. What does not fit is refused by itself.
pub const DESCRIBED_BYTES_MAX: usize = 64 << 20;

/// Characters of a refusal that a client is told.
pub(crate) const MESSAGE_CHARS: usize = 1_000;

/// An answer about groups that takes more than this waits for its turn among the long ones, in
/// bytes; the offsets of some hundred partitions fit.
pub(crate) const DESCRIBED_AT_ONCE_BYTES: usize = 64 << 10;

/// Resources, new topics or groups that a shard describes between two turns of its other tasks.
/// Requests about as many resources or topics are answered one at a time.
pub(crate) const DESCRIBED_AT_A_TIME: usize = 64;

/// The partitions, settings or other small entries that a shard adds to a response in one step.
pub(crate) const ENTRIES_PER_STEP: usize = 500;

/// A longer request body is decoded on the compute pool, in bytes.
pub(crate) const DECODED_IN_PLACE_BYTES: usize = 64 << 10;

/// A response that takes more memory than this is encoded and freed on the compute pool, in bytes.
pub(crate) const ENCODED_IN_PLACE_BYTES: usize = 256 << 10;

/// DeleteRecords of single partitions that one shard has under way: they go on when their clients
/// wait no longer.
pub(crate) const DELETING_PER_SHARD: usize = 1024;

/// Memory of one shard for the headers of answers, in bytes.
pub(crate) const ANSWER_BUDGET_BYTES: usize = 32 << 20;

/// Longest wait at a stop for connections to get the answers they are owed.
pub const DRAIN_DEADLINE: Duration = Duration::from_secs(5);

/// How often a node checks that its log directories are still the ones that it has opened.
pub(crate) const DIRECTORY_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// How often a starting broker checks whether it, or the rest of its cluster, is online.
pub(crate) const STARTUP_POLL: Duration = Duration::from_millis(2);

/// How long after its own startup a broker expects the other new members to come online. A member
/// that is only a controller never does.
pub(crate) const NEW_BROKERS_WAIT: Duration = Duration::from_secs(10);

/// How long a starting broker waits for the creation of a topic of `millrace.create.topics`.
pub(crate) const STARTUP_TOPIC_TIMEOUT: Duration = Duration::from_secs(60);

/// The pause before it tries again to create such a topic.
pub(crate) const STARTUP_TOPIC_BACKOFF: Duration = Duration::from_millis(100);

/// Pause after a failed accept: descriptors or memory are short, and come back with connections
/// that end. The backlog keeps clients waiting meanwhile.
pub(crate) const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Shortest time between two complaints about failed accepts.
pub(crate) const ACCEPT_REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// Connections to the metrics listener; the oldest gives way to one more.
pub(crate) const METRICS_CLIENTS: usize = 16;

/// Longest life of such a connection: as long as Prometheus waits by default.
pub(crate) const METRICS_DEADLINE: Duration = Duration::from_secs(10);

/// How much longer the connection of a POST request lives while a worker owes its response.
pub(crate) const METRICS_POST_DEADLINE: Duration = Duration::from_secs(50);

/// The longest body of such a request, in bytes.
pub(crate) const METRICS_BODY_BYTES: usize = 1 << 20;

/// Longest request for that page, in bytes.
pub(crate) const METRICS_REQUEST_BYTES: usize = 8 << 10;

/// Most header fields of one.
pub(crate) const METRICS_HEADERS: usize = 64;

/// How often a shard reports to the metrics, and the console's charts get a point.
pub const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Reports of one shard that wait for the metrics thread. After that the shard keeps its counts.
pub(crate) const REPORTS_QUEUED_MAX: usize = 8;

/// The bytes of the name and attributes of a series that a client pushes.
pub(crate) const CLIENT_SERIES_BYTES_MAX: usize = 1024;

/// The series of one client. This also bounds the work for one push.
pub(crate) const SERIES_PER_CLIENT_MAX: usize = 2_500;

/// The attributes of a series that a client pushes.
pub(crate) const CLIENT_SERIES_ATTRIBUTES_MAX: usize = 32;

/// A client's series stay for three push intervals, and at least this long.
pub(crate) const CLIENT_SERIES_KEPT_MIN: Duration = Duration::from_secs(60);

/// Client metrics use so many characters of a client's ID, software name and version.
pub(crate) const CLIENT_LABEL_CHARS: usize = 255;

/// A shard samples its logs once per [`REPORT_INTERVAL`] for each so many logs that it has.
pub(crate) const LOGS_SAMPLED_PER_INTERVAL: usize = 2_000;

/// The traffic rates of a shard count as 0 after it has not reported for this long.
pub(crate) const RATES_STALE_AFTER: Duration = Duration::from_secs(3);

/// `/livez` fails after a shard has not reported for this long.
pub(crate) const SHARD_STUCK_AFTER: Duration = Duration::from_secs(30);

/// The latency quantiles under the JMX exporter's names cover between one and two of these.
pub(crate) const QUANTILE_WINDOW: Duration = Duration::from_secs(30);

/// Log lines about refused connections, per shard and `EVENT_LINES_PERIOD` of the engine.
pub(crate) const REFUSAL_LINES_MAX: u32 = 3;

/// Partitions that one log line about elections or ISR changes lists.
pub(crate) const PARTITIONS_PER_LINE: usize = 8;

/// The longest group ID that is a label, in bytes. Groups with longer ones count as `(other)`.
pub(crate) const GROUP_LABEL_BYTES_MAX: usize = 255;

/// The timeout of each call that measures consumer lag.
pub(crate) const LAG_CALL_TIMEOUT_MS: u64 = 2_000;

/// The lag in seconds of every partition is sampled once in so many measurements at least.
pub(crate) const LAG_SAMPLE_EVERY: u32 = 3;

/// Records that one lag measurement fetches for their timestamps, beyond those that are due.
pub(crate) const LAG_EXTRA_LOOKUPS: usize = 128;

/// The pause after a lag measurement for each group, which bounds its CPU.
pub(crate) const LAG_PAUSE_PER_CALL: Duration = Duration::from_millis(10);

/// The same for each fetched record.
pub(crate) const LAG_PAUSE_PER_LOOKUP: Duration = Duration::from_millis(2);

/// The same for each committed offset.
pub(crate) const LAG_PAUSE_PER_OFFSET: Duration = Duration::from_micros(500);

/// Lag of groups on other nodes is measured for this long after a console has asked for it.
pub(crate) const CONSOLE_WATCH: Duration = Duration::from_secs(15);

/// Points of the console's charts.
pub(crate) const CONSOLE_POINTS: usize = 300;

/// Rows of one page of a table in the console.
pub(crate) const CONSOLE_ROWS: usize = 25;

/// Threads that ask the cluster on behalf of the console.
pub(crate) const CONSOLE_WORKERS: usize = 3;

/// Requests of the console that wait for one of these threads.
pub(crate) const CONSOLE_QUEUE: usize = 8;

/// The timeout of each call that such a thread makes.
pub(crate) const CONSOLE_CALL_TIMEOUT_MS: u64 = 2_000;

/// The same for a call that previews or applies a change.
pub(crate) const CONSOLE_CHANGE_CALL_TIMEOUT_MS: u64 = 15_000;

/// Changes that wait for the one thread that applies them.
pub(crate) const CONSOLE_CHANGES_QUEUE: usize = 4;

/// Such a thread replaces its connections and cached metadata after this long, or just drops them.
pub(crate) const CONSOLE_CLIENT_LIFETIME: Duration = Duration::from_secs(60);

/// A request for records begins no further batch after this long.
pub(crate) const CONSOLE_SCAN_TIME: Duration = Duration::from_millis(250);

/// A step of resending begins no further letter after this long. Its preview may take five steps.
pub(crate) const CONSOLE_RESEND_TIME: Duration = Duration::from_secs(1);

/// The bytes that one fetch of a search asks for. Browsing asks for an eighth.
pub(crate) const CONSOLE_FETCH_BYTES: i32 = 2 << 20;

/// The console skips a batch that is larger than this, stored or decompressed.
pub(crate) const CONSOLE_BATCH_BYTES: usize = 16 << 20;

/// Records in one response of the console.
pub(crate) const CONSOLE_RECORDS: usize = 100;

/// Partitions that one request for records may name.
pub(crate) const CONSOLE_RANGES: usize = 64;

/// The longest text that the console searches for.
pub(crate) const CONSOLE_SEARCH_BYTES: usize = 1 << 10;

/// The bytes that a list of records shows of a key, of a value, and of all headers together.
pub(crate) const CONSOLE_PREVIEW_BYTES: usize = 512;

/// The same for a record that has been opened.
pub(crate) const CONSOLE_DETAIL_BYTES: usize = 64 << 10;

/// The headers that the console shows of a record.
pub(crate) const CONSOLE_HEADERS: usize = 64;

/// The shortest time between two samples of the cluster's traffic.
pub(crate) const CONSOLE_SAMPLE_INTERVAL: Duration = Duration::from_millis(1_500);

/// The same for each replica, which bounds the CPU time of sampling a large cluster.
pub(crate) const CONSOLE_SAMPLE_PAUSE_PER_REPLICA: Duration = Duration::from_micros(200);

/// The console checks an unchanged cluster's health once in the time of so many samples.
pub(crate) const CONSOLE_CHECK_SAMPLES: u32 = 3;

/// The memory of a shard's client connections that have not authenticated yet, in bytes.
pub(crate) const UNAUTHENTICATED_BYTES_PER_SHARD: usize = 32 << 20;

/// The same for the connections of other nodes, on each shard and on the control thread.
pub(crate) const UNAUTHENTICATED_PEERS_BYTES: usize = 8 << 20;

/// What such a connection is charged before it has sent anything, in bytes.
pub(crate) const UNAUTHENTICATED_BASE_BYTES: usize = 24 << 10;

/// The bytes after which a handshake between nodes must be complete.
pub(crate) const PEER_HANDSHAKE_BYTES_MAX: usize = 64 << 10;

/// How often a starting node looks whether it has the ACLs, to check its anonymous links again.
pub(crate) const PEER_ACL_POLL: Duration = Duration::from_millis(50);

/// How often a node checks that the user of a link with another node still has its access.
pub(crate) const PEER_ACCESS_POLL: Duration = Duration::from_secs(1);

/// How long a starting broker waits until the secret for unknown SCRAM users is stored, in ms.
pub(crate) const DECOY_SECRET_WAIT_MS: i32 = 5_000;

/// The pause before a node tries again to authenticate to another.
pub(crate) const PEER_REFUSED_PAUSE: Duration = Duration::from_millis(500);

/// The longest SASL session that a client is told, in ms. Clients convert it to nanoseconds.
pub(crate) const SASL_SESSION_MAX_MS: u64 = 365 * 24 * 3_600_000;

/// The time limit of a request to the bucket, without the time for its bytes.
pub(crate) const BUCKET_TIMEOUT: Duration = Duration::from_secs(30);

/// The rate by which a large request to the bucket gets more time.
pub(crate) const BUCKET_SLOWEST_BYTES_PER_S: usize = 256 << 10;

/// The time limit of a connection to the store, with its TLS handshake.
pub(crate) const BUCKET_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The blocks that a broker downloads at a time.
pub(crate) const BUCKET_READS_AT_ONCE: usize = 128;

/// All other requests that a broker sends to the bucket at a time.
pub(crate) const BUCKET_WRITES_AT_ONCE: usize = 64;

/// The threads that resolve the store's name, or that read and write its directory.
pub(crate) const BUCKET_BLOCKING_THREADS: usize = 16;

/// The memory that is reserved for a response before its bytes have arrived.
pub(crate) const BUCKET_RESERVED_BYTES_MAX: usize = 2 << 20;

/// The longest error of a store that is quoted.
pub(crate) const BUCKET_ERROR_CHARS_MAX: usize = 300;

/// The keys in one page of a directory's listing.
pub(crate) const BUCKET_PAGE_KEYS: usize = 1000;

/// The age at which a temporary file in that directory is taken for the leftover of a crash.
pub(crate) const BUCKET_LEFTOVER_AGE: Duration = Duration::from_secs(3600);

/// The pause before keys are fetched again after a failure, or for a token with an unknown key.
pub(crate) const KEY_SET_PAUSE: Duration = Duration::from_secs(10);

/// With an authorizer, the longest wait of a Fetch, which ACLs are checked before.
pub(crate) const AUTHORIZED_FETCH_WAIT_MAX_MS: i32 = 30_000;

/// A Fetch stops waiting this long before its SASL session ends, so that the requests which are
/// queued after it still run within the session.
pub(crate) const SESSION_END_MARGIN_MS: u64 = 100;

/// How long a connection stays open after the response to a failed login. kafka-python discards a
/// response that it reads together with the end of the connection.
pub(crate) const FAILED_LOGIN_LINGER: Duration = Duration::from_millis(100);

/// How long the metrics listener checks no password of a user at an address after a wrong one.
pub(crate) const HTTP_LOGIN_PAUSE: Duration = Duration::from_millis(100);

/// The wrong passwords of all users at one address within this many such pauses.
pub(crate) const HTTP_LOGIN_FAILURES: u32 = 10;

/// A shard of a cluster member reserves another block once it has fewer producer IDs than this.
pub(crate) const PRODUCER_IDS_LOW: i64 = 500;

/// The pause before a shard repeats a failed reservation of producer IDs.
pub(crate) const PRODUCER_IDS_RETRY: Duration = Duration::from_secs(1);

/// Mirrored batches that a shard appends before other tasks run.
pub(crate) const MIRROR_BATCHES_AT_A_TIME: usize = 128;

/// The attempts at a write to the bucket that the store refuses as too frequent.
pub(crate) const BUCKET_THROTTLED_ATTEMPTS: u32 = 8;

/// The pause between them.
pub(crate) const BUCKET_THROTTLED_PAUSE: Duration = Duration::from_secs(1);

/// How often `millrace.tier.credentials.file` is read again.
pub(crate) const BUCKET_KEYS_RELOAD: Duration = Duration::from_secs(1);

/// How long one ListOffsets request waits for the bucket, for all its partitions together.
pub(crate) const BUCKET_LIST_OFFSETS_WAIT: Duration = Duration::from_secs(10);

/// The partitions for which one connection remembers that a batch is to be retried.
pub(crate) const RETRIED_PARTITIONS_MAX: usize = 1024;

/// How often a member's shards look whether they are to upload the rest before a shutdown.
pub(crate) const BUCKET_STOP_POLL: Duration = Duration::from_millis(100);

/// How long that can delay the handover of its partitions, and how long a shard waits for the last
/// uploads of the others.
pub(crate) const BUCKET_STOP_WAIT: Duration = Duration::from_secs(7);
