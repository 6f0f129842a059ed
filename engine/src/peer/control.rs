//! The messages of a control link. The node that connects sends requests, and the other responds.
//!
//! The quorum's messages have types of their own here, so that an upgrade of the Raft library
//! changes neither the protocol nor the quorum's file.

use std::{fmt, time::Duration};

use rkyv::{Archive, Deserialize, Serialize};

use crate::limits::QUORUM_RECOVERY_NUMBERS;

/// A member of the quorum. A node whose disk was wiped is a new member with the same node ID.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Archive, Serialize, Deserialize,
)]
pub(crate) struct MemberId {
    pub(crate) node: i32,
    /// A random number that is stored in the quorum's file.
    pub(crate) disk: u64,
}

impl fmt::Display for MemberId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}/{:016x}", self.node, self.disk)
    }
}

/// What a node says about itself in each heartbeat and in each response to one.
#[derive(Clone, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub(crate) struct Heartbeat {
    pub(crate) node: i32,
    /// A random number that is new at every start.
    pub(crate) incarnation: u64,
    /// `None` until an empty node has learned it, or another node has read its quorum's file. If
    /// the cluster has an [origin](Heartbeat::origin), that follows after a tab.
    pub(crate) cluster_id: Option<String>,
    /// The node IDs of its `controller.quorum.voters`, ascending.
    pub(crate) voters: Vec<i32>,
    /// Whether it has the controller role and, while it has no log, may found a cluster.
    pub(crate) is_controller: bool,
    /// The highest protocol level that its release supports.
    pub(crate) max_level: u16,
    /// The number of entries that its quorum log has had. It is 0 until the node has joined.
    pub(crate) log_end: u64,
}

impl Heartbeat {
    /// The cluster ID that users see.
    pub(crate) fn cluster(&self) -> Option<&str> {
        self.cluster_id.as_deref()?.split('\t').next()
    }

    /// The random number that the founder has drawn. It tells apart two clusters that were founded
    /// with one ID. Clusters of earlier releases have none.
    pub(crate) fn origin(&self) -> Option<u64> {
        u64::from_str_radix(self.cluster_id.as_deref()?.split_once('\t')?.1, 16).ok()
    }

    pub(crate) fn set_cluster(&mut self, id: &str, origin: Option<u64>) {
        let with_origin = |origin| format!("{id}\t{origin:016x}");
        self.cluster_id = Some(origin.map_or_else(|| id.to_owned(), with_origin));
    }

    /// Whether the two nodes have different cluster IDs.
    pub(crate) fn has_other_id_than(&self, other: &Self) -> bool {
        self.cluster().zip(other.cluster()).is_some_and(|(one, other)| one != other)
    }

    /// Whether the two nodes are in two clusters with the same ID.
    pub(crate) fn is_rival_of(&self, other: &Self) -> bool {
        let is_settled = |it: &Self| it.log_end > 0 || it.origin().is_some();
        let has_same_id = self.cluster().is_some() && self.cluster() == other.cluster();
        has_same_id && is_settled(self) && is_settled(other) && self.origin() != other.origin()
    }
}

/// The protocol level from which a node understands origins and the responses to a `Join`.
pub(crate) const ORIGIN_LEVEL: u16 = 4;

/// The protocol level from which a node understands a [`HealthReport`].
pub(crate) const HEALTH_REPORT_LEVEL: u16 = 4;

/// Whether a node makes progress. A node of an older release counts as the default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub(crate) struct HealthReport {
    /// One of its disks or shards, or its metadata, has stood still for half of the limit.
    pub(crate) is_stalled: bool,
    /// It is a voter, and most of the brokers or most of the voters that it hears are stalled.
    pub(crate) sees_common_stall: bool,
    /// It is to lead only what no healthier node can. Before 0.4.0, a controller fences it.
    pub(crate) is_sick: bool,
    /// One of its log directories has no space left for records.
    pub(crate) is_full: bool,
    /// The longest recent stall of its disks and shards.
    pub(crate) stall: Tenths,
    /// The stall that most brokers or most voters have reached, if it has the controller role.
    pub(crate) common_stall: Tenths,
    pub(crate) metadata_version: u64,
}

// The stalls take the place of padding, which releases before 0.4.0 fill with zeros and ignore.
const _: () = assert!(size_of::<ArchivedHealthReport>() == 16);

// A new variant must not change the size that older releases expect.
const _: () = assert!(size_of::<ArchivedPartitionAction>() == 16);
const _: () = assert!(size_of::<ArchivedControllerRequest>() == 40);

/// A duration in tenths of a second. The largest value stands for all longer ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub(crate) struct Tenths(u16);

impl From<Duration> for Tenths {
    fn from(duration: Duration) -> Self {
        Self(duration.as_millis().div_ceil(100).try_into().unwrap_or(u16::MAX))
    }
}

impl From<Tenths> for Duration {
    fn from(Tenths(count): Tenths) -> Self {
        if count == u16::MAX { Self::MAX } else { Self::from_millis(u64::from(count) * 100) }
    }
}

/// The protocol level from which a node understands a [`PositionReport`] and the runs in it.
pub(crate) const POSITION_LEVEL: u16 = 8;

/// A node's [`Position`], which both sides of a link send once per heartbeat.
#[derive(Clone, Debug, Archive, Serialize, Deserialize)]
pub(crate) struct PositionReport {
    pub(crate) sender: Heartbeat,
    pub(crate) position: Position,
}

/// A node numbers its runs separately for each role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Archive, Serialize, Deserialize)]
pub(crate) enum Role {
    Broker,
    /// The numbers hold for one [`MemberId::disk`].
    OnlyController {
        disk: u64,
    },
}

/// Where a node stands in the quorum's log.
#[derive(Clone, Copy, Debug, Archive, Serialize, Deserialize)]
pub(crate) struct Position {
    pub(crate) member: MemberId,
    pub(crate) last: Option<EntryId>,
    /// The last entry that it has seen committed, which its log may lack.
    pub(crate) committed: Option<EntryMark>,
    /// Whether its log has had a topic at any time since it started.
    pub(crate) has_topics: bool,
    pub(crate) state: QuorumState,
    /// The run that its directories are from. `None` if that is unknown, or once it is registered.
    pub(crate) run: Option<(Role, u64)>,
    /// `None` unless it is the controller.
    pub(crate) level: Option<SupportedLevel>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub(crate) enum QuorumState {
    /// `recover-quorum` has run on the node, and has not taken effect yet.
    Recovering,
    NoMajority,
    /// It hears most of its voters, and one of them has every committed entry.
    Majority,
    /// It has also seen a commit since it started.
    Working,
}

/// The highest protocol level that all members support, and a node that supports no more.
#[derive(Clone, Copy, Debug, Archive, Serialize, Deserialize)]
pub(crate) struct SupportedLevel {
    /// It is 0 if that node does not respond.
    pub(crate) level: u16,
    pub(crate) node: i32,
}

/// Names an entry. Its ID is not enough, because a restored leader can use one twice.
#[derive(Clone, Copy, Debug, Archive, Serialize, Deserialize)]
pub(crate) struct EntryMark {
    pub(crate) id: EntryId,
    /// The ID of its change, or 0 if it has none. `None` if a snapshot has replaced the entry.
    pub(crate) change: Option<u64>,
}

impl EntryMark {
    /// Whether no log can have both entries.
    pub(crate) fn contradicts(self, other: Self) -> bool {
        let has_other_change = self.change.zip(other.change).is_some_and(|(a, b)| a != b);
        self.id.contradicts(other.id) || (self.id == other.id && has_other_change)
    }
}

/// The contents of `quorum.checkpoint`.
#[derive(Clone, Copy, Debug, Archive, Serialize, Deserialize)]
pub(crate) struct Checkpoint {
    pub(crate) origin: Option<u64>,
    pub(crate) committed: EntryMark,
}

/// A request with the number that its response repeats.
#[derive(Clone, Debug, Archive, Serialize, Deserialize)]
pub(crate) struct Request {
    pub(crate) id: u64,
    pub(crate) body: RequestBody,
}

#[derive(Clone, Debug, Archive, Serialize, Deserialize)]
pub(crate) enum RequestBody {
    Heartbeat(Heartbeat),
    Raft(MemberId, RaftRequest),
    /// It has no response. The sender repeats it until the metadata shows its effect.
    Controller(ControllerRequest),
    /// A sick node asks for the metadata. The controller, or else any node, responds.
    /// Protocol level 4.
    Metadata,
    /// It follows each response to a heartbeat, and has no response. Protocol level 8.
    Position(Box<PositionReport>),
    /// The controller is about to end these leader epochs. Protocol level 9.
    Drain(Vec<Leadership>),
}

/// The protocol level from which a node understands [`RequestBody::Drain`].
pub(crate) const DRAIN_LEVEL: u16 = 9;

/// One leader epoch of a partition.
#[derive(Clone, Copy, Debug, Archive, Serialize, Deserialize)]
pub(crate) struct Leadership {
    pub(crate) topic: [u8; 16],
    pub(crate) partition: i32,
    pub(crate) leader_epoch: i32,
}

#[derive(Clone, Debug, Archive, Serialize, Deserialize)]
pub(crate) struct Response {
    pub(crate) id: u64,
    pub(crate) body: ResponseBody,
}

#[derive(Clone, Debug, Archive, Serialize, Deserialize)]
pub(crate) enum ResponseBody {
    /// The responder's own heartbeat, and its objection to the requester's, if it has one.
    Heartbeat(Heartbeat, Option<Objection>),
    /// `None` if the member that was addressed does not run here.
    Raft(Option<RaftResponse>),
    /// It precedes a heartbeat if it has changed. Protocol level 4.
    Health(HealthReport),
    /// The version and the records of the controller's metadata. Protocol level 4.
    Metadata(u64, Vec<u8>),
    /// The controller's address, from another node that got a `Join`. Protocol level 4.
    ControllerAt(String),
    /// Why the controller cannot reach the address in a `Join`. Protocol level 4.
    Unreachable(String),
    /// It precedes each heartbeat. Protocol level 8.
    Position(Box<PositionReport>),
    /// The leaders have committed what they had appended, or have given up. Protocol level 9.
    Drained,
}

/// Why two nodes do not work together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub(crate) enum Objection {
    OtherCluster,
    OtherVoters,
    DuplicateNodeId,
}

/// What a node asks of the controller.
#[derive(Clone, Debug, Archive, Serialize, Deserialize)]
pub(crate) enum ControllerRequest {
    /// Adds the member to the quorum, as a voter if it has the controller role.
    Join {
        member: MemberId,
        address: String,
        is_controller: bool,
    },
    /// One encoded broker registration record.
    Register(Vec<u8>),
    /// The broker has opened its logs and can lead.
    Unfence {
        node: i32,
        incarnation: u64,
        run: u64,
    },
    /// The broker is about to stop.
    Fence {
        node: i32,
        incarnation: u64,
    },
    Partitions {
        node: i32,
        incarnation: u64,
        requests: Vec<PartitionRequest>,
    },
    /// The records of admin commands.
    Commit(Change),
    /// The broker's logs of partitions without a leader. Protocol level 8.
    Logs {
        /// The run file proves that the broker has had later disks than these.
        is_old_copy: bool,
        node: i32,
        incarnation: u64,
        reports: Vec<LogReport>,
    },
    /// Registers a node that is only a controller. Protocol level 8.
    Run {
        node: i32,
        disk: u64,
        incarnation: u64,
        /// 0 until it has stored the number of this run.
        run: u64,
    },
}

impl ControllerRequest {
    /// The protocol level that a node must support to understand this request.
    pub(crate) fn level(&self) -> u16 {
        match self {
            Self::Logs { .. } => LOG_REPORT_LEVEL,
            Self::Run { .. } => POSITION_LEVEL,
            _ => 1,
        }
    }
}

/// The protocol level from which a node sends and understands a [`LogReport`].
pub(crate) const LOG_REPORT_LEVEL: u16 = 8;

/// One replica's log, in a leader epoch in which its partition has no leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub(crate) struct LogReport {
    pub(crate) topic: [u8; 16],
    pub(crate) partition: i32,
    pub(crate) leader_epoch: i32,
    pub(crate) log: ReportedLog,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub(crate) enum ReportedLog {
    Unusable,
    Missing,
    Present {
        last_epoch: Option<i32>,
        start: i64,
        /// The start that the log would have without its own retention.
        requested_start: i64,
        end: i64,
        committed: i64,
        /// The leader epochs with records before the last one, each with its end offset.
        earlier_epochs: [Option<(i32, i64)>; crate::limits::LOG_REPORT_EPOCHS],
        /// Whether the records from `committed` on have been read, and their checksums hold.
        /// `None` while they are being read.
        has_intact_tail: Option<bool>,
        /// Whether the records before `start` are known to have been deleted on purpose.
        has_recorded_start: bool,
    },
}

/// What a shard asks of the controller about one partition.
#[derive(Clone, Debug, Archive, Serialize, Deserialize)]
pub(crate) struct PartitionRequest {
    pub(crate) topic: [u8; 16],
    pub(crate) partition: i32,
    pub(crate) action: PartitionAction,
}

#[derive(Clone, Debug, Archive, Serialize, Deserialize)]
pub(crate) enum PartitionAction {
    /// The leader proposes these in-sync replicas, each with its incarnation.
    AlterIsr { partition_epoch: i32, isr: Vec<(i32, u64)> },
    /// The replica may lack committed records. With `is_empty`, its log is missing or an old copy.
    Disqualify { leader_epoch: i32, is_empty: bool },
    /// The same for the last electable replica, whose recovery has dropped corrupt records. The
    /// next election then waits for all replicas. It needs [`LOG_REPORT_LEVEL`].
    Suspect { leader_epoch: i32 },
    /// The leader's disk is impaired. It asks to leave the ISR, and names the next leader.
    /// Protocol level 9.
    HandOver { partition_epoch: i32, successor: i32 },
}

/// Metadata records that take effect only if the metadata still has the version they were planned
/// on. A repeated or delayed change is therefore harmless.
#[derive(Clone, Debug, Archive, Serialize, Deserialize)]
pub(crate) struct Change {
    /// A random number by which the author recognizes the change in the log.
    pub(crate) id: u64,
    pub(crate) base_version: u64,
    pub(crate) records: Vec<u8>,
}

impl fmt::Display for Change {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} bytes on version {}", self.records.len(), self.base_version)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub(crate) struct Vote {
    pub(crate) term: u64,
    pub(crate) candidate: MemberId,
    pub(crate) is_committed: bool,
}

/// Of two logs, the one whose last entry has the greater ID is the newer one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Archive, Serialize, Deserialize)]
pub(crate) struct EntryId {
    pub(crate) term: u64,
    pub(crate) index: u64,
}

impl EntryId {
    /// Whether no log can have entries with both IDs, because terms never fall within a log.
    pub(crate) fn contradicts(self, other: Self) -> bool {
        self.cmp(&other) != self.index.cmp(&other.index)
    }

    /// How often the quorum was recovered before this entry.
    pub(crate) fn recoveries(self) -> u64 {
        self.term / QUORUM_RECOVERY_NUMBERS
    }
}

#[derive(Clone, Debug, Archive, Serialize, Deserialize)]
pub(crate) struct Members {
    /// One set of voters, or two during a change.
    pub(crate) voters: Vec<Vec<MemberId>>,
    pub(crate) addresses: Vec<(MemberId, String)>,
}

#[derive(Clone, Debug, Archive, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(crate) id: EntryId,
    pub(crate) payload: Payload,
}

#[derive(Clone, Debug, Archive, Serialize, Deserialize)]
pub(crate) enum Payload {
    Blank,
    Change(Change),
    Members(Members),
}

/// The metadata as of one entry.
#[derive(Clone, Debug, Archive, Serialize, Deserialize)]
pub(crate) struct Snapshot {
    pub(crate) last: Option<EntryId>,
    pub(crate) members_entry: Option<EntryId>,
    pub(crate) members: Members,
    pub(crate) version: u64,
    pub(crate) records: Vec<u8>,
}

#[derive(Clone, Debug, Archive, Serialize, Deserialize)]
pub(crate) enum RaftRequest {
    Append { vote: Vote, previous: Option<EntryId>, entries: Vec<Entry>, commit: Option<EntryId> },
    Vote { vote: Vote, last: Option<EntryId>, is_pre_vote: bool, is_transfer: bool },
    Snapshot { vote: Vote, snapshot: Snapshot },
    TransferLeader { vote: Vote, to: MemberId, last: Option<EntryId> },
}

#[derive(Clone, Copy, Debug, Archive, Serialize, Deserialize)]
pub(crate) enum RaftResponse {
    Done,
    AppendedUpTo(Option<EntryId>),
    Conflict,
    /// The responder's vote, after an append that it refused or after a snapshot.
    CurrentVote(Vote),
    Voted {
        vote: Vote,
        is_granted: bool,
        last: Option<EntryId>,
    },
}

/// A record of the quorum's file. A frame's header is a list of them.
#[derive(Clone, Debug, Archive, Serialize, Deserialize)]
pub(crate) enum Stored {
    Member(MemberId),
    Vote(Vote),
    Snapshot(Snapshot),
    Entry(Entry),
    /// Removes the entries from this index on.
    Truncate(u64),
    /// The cluster's [origin](Heartbeat::origin). It is stored with the first entry.
    Origin(u64),
}

/// The contents of `millrace.run`.
#[derive(Clone, Copy, Debug, Archive, Serialize, Deserialize)]
pub(crate) struct Run {
    pub(crate) number: u64,
    pub(crate) boot_id: u64,
    pub(crate) has_stopped_cleanly: bool,
}
