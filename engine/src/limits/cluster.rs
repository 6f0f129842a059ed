//! Limits and intervals of the metadata quorum and of replication.

use std::time::Duration;

/// The largest frame between nodes. A metadata snapshot travels in one frame.
pub(crate) const PEER_FRAME_BYTES_MAX: usize = 256 << 20;

/// The clocks of two nodes count as equal if they differ by at most this.
pub(crate) const CLOCK_TOLERANCE_MS: u64 = 60_000;

/// How long the reading of a peer's clock counts, from the request on. It bounds the error too.
pub(crate) const CLOCK_READING_AGE_MS: i64 = 5_000;

/// How long a node keeps data for the sake of the other nodes before it logs that.
pub(crate) const DISAGREEMENT_WARNING_DELAY: Duration = Duration::from_secs(3);

/// How often a follower that is out of space asks its leader for the log start.
pub(crate) const FULL_FOLLOWER_POLL: Duration = Duration::from_millis(500);

/// How long DeleteRecords waits for followers to free their disks and to catch up.
pub(crate) const DELETION_CATCH_UP: Duration = Duration::from_secs(10);

/// The leader epochs and partition epochs that a recovery of the quorum skips.
pub(crate) const QUORUM_RECOVERY_EPOCHS: i32 = 100_000;

/// The terms, entries, metadata versions and producer IDs that it skips.
pub(crate) const QUORUM_RECOVERY_NUMBERS: u64 = 1_000_000_000;

/// How long a recovered node listens for the old quorum before the recovery takes effect.
pub(crate) const RECOVERY_DELAY: Duration = Duration::from_secs(2);

/// How long a restarted voter waits for the positions of other nodes before it votes: if those that
/// are missing are unreachable, and at most.
pub(crate) const VOTE_DELAY: (Duration, Duration) =
    (Duration::from_millis(500), Duration::from_secs(5));

/// The pause between two writes of `quorum.checkpoint`.
pub(crate) const QUORUM_CHECKPOINT_PAUSE: Duration = Duration::from_secs(1);

/// How long the controller holds back other admin changes for a node that must plan again.
pub(crate) const ADMIN_TURN_MAX: Duration = Duration::from_secs(1);

/// The bytes of an incomplete frame that may stay in the shared receive buffers.
pub(crate) const PEER_PINNED_BYTES_MAX: usize = 256 << 10;

/// The record bytes in one frame, unless a batch is larger. A follower reads such a frame in place.
pub(crate) const PEER_FRAME_RECORD_BYTES: usize = PEER_PINNED_BYTES_MAX / 2;

/// From this size on, deriving a frame's checksum from a batch's CRC is faster than reading it.
pub(crate) const DERIVED_CHECKSUM_BYTES_MIN: usize = 8 << 10;

/// How long a node waits for a connection to a peer, and for the first bytes of one from a peer.
pub const PEER_CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// The pause before a node connects to a peer again.
pub(crate) const PEER_RECONNECT_PAUSE: Duration = Duration::from_millis(50);

/// The longest cluster ID.
pub(crate) const CLUSTER_ID_BYTES_MAX: usize = 255;

/// How long a node listens for members of an existing cluster before it founds one without having
/// heard every voter, or as the only one.
pub(crate) const FOUNDING_DELAY: Duration = Duration::from_millis(500);

/// The same if the only static voter is `localhost`, as in tests and on laptops. Members that are
/// running call twice in this time.
pub(crate) const LOCAL_FOUNDING_DELAY: Duration = PEER_RECONNECT_PAUSE.saturating_mul(2);

/// How much longer it waits for each silent voter that is listed before it.
pub(crate) const FOUNDING_STAGGER: Duration = Duration::from_secs(2);

/// The memory of the Kafka clients of the controller listener: this much for those that have
/// authenticated, and as much for the others.
pub const CONTROLLER_CLIENTS_BYTES: usize = 2 << 20;

/// The longest request of such a client, unless it is a SASL message.
pub const CONTROLLER_REQUEST_BYTES_MAX: usize = 4 << 10;

/// Requests that may be in progress or queued on one control link.
pub(crate) const PEER_REQUESTS_MAX: usize = 256;

/// The interval of heartbeats between nodes, and of the replication checks of a shard.
pub const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(100);

/// The controller gives leadership only to a node that answered a heartbeat within this time.
pub(crate) const RECENTLY_HEARD: Duration = Duration::from_secs(1);

/// The controller fences a broker for its silence only if most voters answered within this time.
/// Otherwise the controller itself may be the one that is cut off.
pub(crate) const MAJORITY_HEARD: Duration = Duration::from_millis(400);

/// The share of `millrace.broker.silence.max.ms`, in percent, after which a node is dead if its
/// host acknowledges no TCP segment either.
pub(crate) const HOST_SILENCE_PERCENT: u32 = 30;

/// The least such time. A live host may delay an acknowledgement by 200 ms.
pub(crate) const HOST_SILENCE_MIN: Duration = Duration::from_millis(500);

/// The least time for which a disk, a shard or the metadata stands still before its node is sick.
pub(crate) const STALL_MIN: Duration = Duration::from_secs(2);

/// A stall makes a node sick only if it is this many times as long as those of most nodes.
pub(crate) const STALL_RATIO: u32 = 4;

/// The least time over which the commits of a disk are averaged.
pub(crate) const DISK_SAMPLE_INTERVAL: Duration = Duration::from_millis(500);

/// A disk without a commit for this long is compared with no other.
pub(crate) const DISK_IDLE: Duration = Duration::from_secs(10);

/// A disk becomes slow only after so many slow samples in a row.
pub(crate) const SLOW_DISK_SAMPLES: u32 = 3;

/// A disk's latency counts as at most the time in which it completes so many requests.
pub(crate) const SLOW_DISK_QUEUE: u32 = 16;

/// The ratios of its commit time to that of other nodes at which a disk becomes and stays slow.
pub(crate) const SLOW_DISK_RATIOS: (u32, u32) = (8, 4);

/// For how long a slow disk must be fast before it returns: the first time, and after relapses.
pub(crate) const SLOW_DISK_HOLD: (Duration, Duration) =
    (Duration::from_secs(10), Duration::from_secs(300));

/// A load of so many bytes per second slows no disk down, so even an idle one is comparable.
pub(crate) const LIGHT_LOAD_BYTES_PER_S: u64 = 1 << 20;

/// The most nodes whose disk loads one response to a heartbeat has.
pub(crate) const DISK_LOADS_MAX: usize = 64;

/// How often a follower on an impaired disk tells its leader so, in nanoseconds.
pub(crate) const IMPAIRMENT_REPORT_NS: u64 = 1_000_000_000;

/// For how many milliseconds the leader believes that.
pub(crate) const IMPAIRMENT_EXPIRY_MS: u64 = 3_000;

/// The longest wait of the controller for leaders to commit their appends, beyond two round trips.
pub(crate) const DRAIN_WAIT: Duration = Duration::from_millis(100);

/// How often a leader checks meanwhile whether it is done.
pub(crate) const DRAIN_POLL: Duration = Duration::from_millis(1);

/// For how many nanoseconds such a leader pauses its appends, unless its epoch ends before.
pub(crate) const DRAIN_PAUSE_NS: u64 = 1_000_000_000;

/// How long a sick node tries to copy the metadata before it stops serving.
pub(crate) const METADATA_COPY_WAIT: Duration = Duration::from_secs(1);

/// For how long a leader that is cut off from the other nodes sends its clients away.
pub(crate) const CUT_OFF_REDIRECT: Duration = Duration::from_millis(1_500);

/// How long its followers must have acknowledged nothing before that, in milliseconds.
pub(crate) const CUT_OFF_LAG_MS: u64 = 500;

/// How long a sick node must make progress before it has recovered.
pub(crate) const RECOVERY_HOLD: Duration = Duration::from_secs(2);

/// The rate at which a sick node copies the controller's metadata, if it keeps changing.
pub(crate) const METADATA_COPY_BYTES_PER_MS: u64 = 4 << 10;

/// The pause before a sick or full controller tries again to hand the quorum over.
pub(crate) const HANDOVER_RETRY: Duration = Duration::from_secs(1);

/// The interval at which a sick node closes its client connections.
pub const SICK_DISCONNECT_INTERVAL: Duration = Duration::from_secs(1);

/// The interval at which a node checks its free disk space, and applies retention if it is full.
pub const SPACE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The most time that counts between two readings of the failure detector's clock. A stall of the
/// node itself therefore makes no peer look silent.
pub(crate) const CLOCK_STEP_MAX: Duration = Duration::from_millis(150);

/// The range of the quorum's election timeout in milliseconds. The upper end is also the lease.
pub(crate) const ELECTION_TIMEOUT_MS: (u64, u64) = (1_100, 1_400);

/// The time that an election gets doubles with each failure, up to this and a random part.
pub(crate) const ELECTION_BACKOFF_MAX: Duration = Duration::from_secs(8);

/// How long a candidate waits for a vote, which the voter must store first.
pub(crate) const VOTE_WAIT: Duration = Duration::from_secs(60);

/// Queued appends to the quorum's file that share one write.
pub(crate) const QUORUM_APPENDS_PER_WRITE: usize = 4;

/// The interval of the quorum leader's heartbeats, in milliseconds.
pub(crate) const QUORUM_HEARTBEAT_MS: u64 = 250;

/// Half of the lease of the quorum's leader. A heartbeat's response may take all of it.
pub(crate) const QUORUM_RESPONSE_WAIT_MIN: Duration =
    Duration::from_millis(ELECTION_TIMEOUT_MS.1 / 2);

/// The delay between the campaigns of two voters after the death of the quorum's leader.
pub(crate) const CAMPAIGN_DELAY: Duration = Duration::from_millis(100);

/// The pause before a request to the controller is repeated.
pub(crate) const CONTROLLER_RETRY: Duration = Duration::from_millis(200);

/// Requests that may wait for the controller. Further ones are dropped, and their senders retry.
pub(crate) const CONTROLLER_QUEUE_MAX: usize = 1_024;

/// How long a command without a deadline waits for the controller.
pub const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a stopping node waits for its partitions to get other leaders.
pub(crate) const HANDOVER_TIMEOUT: Duration = Duration::from_secs(3);

/// How long Metadata and FindCoordinator responses wait for the election after a broker's death.
pub const METADATA_HOLD: Duration = Duration::from_millis(750);

/// The window that a follower wants for each microsecond of a link's round trip: 2 GB/s.
pub(crate) const REPLICATION_WINDOW_BYTES_PER_US: usize = 2_000;

/// The largest window.
pub(crate) const REPLICATION_WINDOW_BYTES_MAX: usize = 256 << 20;

/// The grants of a follower's shard add up to at most one part in this many of its buffer budget.
pub(crate) const REPLICATION_GRANT_SHARE: usize = 4;

/// A replica that lacks at most this many bytes does not queue behind those that lack more.
pub(crate) const SMALL_BACKLOG_BYTES: usize = 4 << 20;

/// The partitions that one lane of a link reads from disk at a time.
pub(crate) const LANE_READS_MAX: usize = 4;

/// The catch-up rate limit that allows one such read. A low limit is not exceeded in bursts.
pub(crate) const LANE_READ_BYTES_PER_SECOND: u64 = 8 << 20;

/// How often a follower that catches up moves its goal.
pub(crate) const BACKLOG_TREND_NS: u64 = 1_000_000_000;

/// The record bytes that a leader reads from one partition at a time.
pub(crate) const REPLICATION_READ_BYTES: usize = 512 << 10;

/// Partitions that a shard truncates or recreates at a time.
pub(crate) const REPAIRS_AT_ONCE: usize = 16;

/// Up to this `retention.ms`, followers adopt their leader's retention even if a clock differs. A
/// follower with the right clock would delete the records before an operator could save them.
pub(crate) const BRIEF_RETENTION_MS: i64 = 600_000;

/// How many more early checks of retention follow after a member's disk has been full.
pub(crate) const RETENTION_CHECKS_AFTER_FULL: u32 = 120;

/// How often a replica of a partition without a leader repeats the report of its log.
pub(crate) const LOG_REPORT_INTERVAL: Duration = Duration::from_millis(500);

/// How many leader epochs before its last one such a report describes. The stored high watermark
/// lags by seconds, so it normally covers the older ones. This number is part of the peer protocol.
pub(crate) const LOG_REPORT_EPOCHS: usize = 3;

/// How long an election waits after a replica's report for other brokers that are starting.
pub(crate) const LOG_REPORT_WAIT: Duration = Duration::from_secs(5);

/// The same for an unclean election, which also waits for brokers with slow disks. A clean
/// election waits as long for the read of a longer log's tail.
pub(crate) const UNCLEAN_LOG_REPORT_WAIT: Duration = Duration::from_secs(60);

/// How long a replica's report waits for the read of its uncommitted tail. It must leave the report
/// time to arrive within [`LOG_REPORT_WAIT`].
pub(crate) const TAIL_CHECK_WAIT: Duration = Duration::from_secs(2);

/// The partitions without a leader whose verdicts the controller sends to the other nodes.
pub(crate) const ELECTION_WAITS_MAX: usize = 20_000;

/// The distance between the numbers of a member's runs. Runs on substitute disks use those between.
pub(crate) const RUN_NUMBER_STEP: u64 = 1 << 24;

/// The highest number that the run after `last` can get.
pub(crate) const fn next_run_number(last: u64) -> u64 {
    (last / RUN_NUMBER_STEP + 1).saturating_mul(RUN_NUMBER_STEP)
}

/// The size of the files into which a follower copies the batches that it sets aside.
pub(crate) const SET_ASIDE_FILE_BYTES: usize = 4 << 20;

/// How long a broker that was fenced stays in the Metadata responses for named topics.
pub const FENCED_BROKER_LISTED: Duration = Duration::from_secs(2);

/// With per-core listeners, the broker IDs of one node differ by multiples of this.
pub const NODE_ID_STEP: i32 = 1_000_000;

/// A throttled copy that has been idle may catch up on this much of its unused rate.
pub(crate) const THROTTLE_BURST_MS: u64 = 500;
