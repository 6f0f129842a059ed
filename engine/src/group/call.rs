//! What clients and tools ask of a group's coordinator, and what it answers.
//!
//! Owns nouns only. Kafka's versions and error codes are `net`'s: it fills a [`Call`] from a
//! request of any version and makes a response of the [`Outcome`].

pub mod consumer;

use std::sync::Arc;

use self::consumer::{DescribedConsumers, HeartbeatRequest, HeartbeatResponse};
pub use super::{
    state::State,
    values::{Committed, Opaque},
};
use crate::types::ProducerIdAndEpoch;

/// A question to the coordinator of the group that it names.
#[derive(Clone, Debug)]
pub enum Call {
    /// JoinGroup.
    Join(Box<Join>),
    /// SyncGroup.
    Sync(Box<Sync>),
    /// Heartbeat.
    Heartbeat(Caller),
    /// ConsumerGroupHeartbeat.
    Beat(Box<HeartbeatRequest>),
    /// LeaveGroup.
    Leave(Leave),
    /// OffsetCommit.
    CommitOffsets(CommitOffsets),
    /// TxnOffsetCommit: the offsets count once this producer commits its transaction.
    CommitInTransaction(ProducerIdAndEpoch, CommitOffsets),
    /// OffsetFetch.
    FetchOffsets(FetchOffsets),
    /// OffsetFetch with `require_stable` (KIP-447).
    FetchStableOffsets(FetchOffsets),
    /// OffsetDelete.
    DeleteOffsets(DeleteOffsets),
    /// DescribeGroups, one group.
    Describe(String),
    /// ConsumerGroupDescribe, one group.
    DescribeConsumers(String),
    /// DeleteGroups, one group.
    Delete(String),
    /// The classic and consumer groups of this coordinator.
    List,
}

impl Call {
    /// The group that is asked about; `None` for all.
    #[must_use]
    pub fn group(&self) -> Option<&str> {
        Some(match self {
            Self::Join(join) => &join.group,
            Self::Sync(sync) => &sync.caller.group,
            Self::Heartbeat(caller) => &caller.group,
            Self::Beat(request) => &request.group,
            Self::Leave(leave) => &leave.group,
            Self::CommitOffsets(commit) | Self::CommitInTransaction(_, commit) => {
                &commit.caller.group
            }
            Self::FetchOffsets(fetch) | Self::FetchStableOffsets(fetch) => &fetch.group,
            Self::DeleteOffsets(delete) => &delete.group,
            Self::Describe(group) | Self::DescribeConsumers(group) | Self::Delete(group) => group,
            Self::List => return None,
        })
    }
}

/// Who calls, as a member of which generation.
#[derive(Clone, Debug, Default)]
pub struct Caller {
    /// The group's id.
    pub group: String,
    /// The generation that the member believes in, or its epoch; -1 for none.
    pub generation: i32,
    /// Its member id; empty for none.
    pub member_id: String,
    /// `group.instance.id` of a static member (KIP-345).
    pub instance_id: Option<String>,
}

/// Joins a group, or joins it again.
#[derive(Clone, Debug, Default)]
pub struct Join {
    /// The group's id.
    pub group: String,
    /// The member's id; empty for one that has none yet.
    pub member_id: String,
    /// `group.instance.id` of a static member.
    pub instance_id: Option<String>,
    /// `client.id`.
    pub client_id: String,
    /// Where the client is, as Kafka writes it: a slash and the address.
    pub client_host: String,
    /// `session.timeout.ms`.
    pub session_timeout_ms: i32,
    /// How long the member may take to join a rebalance (`max.poll.interval.ms`); below version 1
    /// it is the session timeout.
    pub rebalance_timeout_ms: i32,
    /// What kind of group it is, such as `consumer` or `connect`.
    pub protocol_type: String,
    /// The protocols that the member speaks, best first, each with its metadata.
    pub protocols: Vec<(String, Opaque)>,
    /// Whether a new member is given its id first and joins with it (KIP-394, from version 4 on).
    pub must_know_its_id: bool,
    /// Whether a returning static leader can be told to keep the assignment (version 9).
    pub can_skip_assignment: bool,
}

/// Hands in the assignment, as the leader, or asks for the own part.
#[derive(Clone, Debug, Default)]
pub struct Sync {
    /// Who asks.
    pub caller: Caller,
    /// The protocol type that the member believes in (version 5).
    pub protocol_type: Option<String>,
    /// The protocol that the member believes in (version 5).
    pub protocol: Option<String>,
    /// Of the leader: each member's part, by member id.
    pub assignments: Vec<(String, Opaque)>,
}

/// Members that leave.
#[derive(Clone, Debug, Default)]
pub struct Leave {
    /// The group's id.
    pub group: String,
    /// Who leaves, by member id, by instance id, or both (version 3); one, by member id, before.
    pub members: Vec<Leaver>,
}

/// A member that leaves or is removed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leaver {
    /// Its member id; empty where a tool removes a static member.
    pub member_id: String,
    /// Its instance id, if static.
    pub instance_id: Option<String>,
}

/// Offsets to be committed.
#[derive(Clone, Debug, Default)]
pub struct CommitOffsets {
    /// Who commits; without generation and member id a consumer that assigned itself, or a tool.
    pub caller: Caller,
    /// One entry for each partition.
    pub offsets: Vec<Committed>,
    /// How long they are kept from now on, in milliseconds, where the request says so (versions 2
    /// to 4); else `offsets.retention.minutes` decides.
    pub retention_ms: Option<i64>,
    /// Whether the request can be of a member of the consumer protocol (from version 9 on).
    pub can_tell_epochs: bool,
}

/// Committed offsets that are asked for.
#[derive(Clone, Debug, Default)]
pub struct FetchOffsets {
    /// The group's id.
    pub group: String,
    /// Topic and partition of each; `None` for all that the group has.
    pub partitions: Option<Vec<(Arc<str>, i32)>>,
    /// Member id and epoch of one who asks as a member (version 9).
    pub member: Option<(String, i32)>,
}

/// Committed offsets to be forgotten.
#[derive(Clone, Debug, Default)]
pub struct DeleteOffsets {
    /// The group's id.
    pub group: String,
    /// Topic and partition of each.
    pub partitions: Vec<(Arc<str>, i32)>,
}

/// What a coordinator answers.
pub type Outcome = Result<GroupResponse, Refusal>;

/// The response to a [`Call`] of the same name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupResponse {
    /// The member is in the next generation.
    Joined(Box<Joined>),
    /// The member's part.
    Synced(Synced),
    /// The member is known, and nothing happens.
    Alive,
    /// The member of the consumer protocol is known, and told what it may read.
    Beaten(Box<HeartbeatResponse>),
    /// Of each that was to leave, in order.
    Left(Vec<Result<(), Refusal>>),
    /// Of each offset, in order.
    Committed(Vec<Result<(), Refusal>>),
    /// Of each partition asked for, in order, or of all that the group has. Where nothing is
    /// committed the offset is -1, which is no error.
    Offsets(Vec<Committed>),
    /// As `Offsets`, each with whether it is stable: no open transaction may still replace it.
    StableOffsets(Vec<(Committed, bool)>),
    /// Of each partition, in order.
    OffsetsDeleted(Vec<Result<(), Refusal>>),
    /// The group as tools show it.
    Described(Box<Described>),
    /// The group of the consumer protocol as tools show it.
    ConsumersDescribed(Box<DescribedConsumers>),
    /// The group is gone, with its offsets.
    Deleted,
    /// All groups.
    Listed(Vec<Listed>),
}

/// A generation as one of its members is told of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Joined {
    /// Number of the generation.
    pub generation: i32,
    /// What kind of group it is.
    pub protocol_type: Option<String>,
    /// The protocol that all members speak.
    pub protocol: Option<String>,
    /// Member id of the leader.
    pub leader: String,
    /// The member's own id.
    pub member_id: String,
    /// Whether the leader is to keep the assignment that there is.
    pub skip_assignment: bool,
    /// For the leader, all members; else empty.
    pub members: Vec<JoinedMember>,
}

/// A member as the leader sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinedMember {
    /// Its member id.
    pub member_id: String,
    /// Its instance id, if static.
    pub instance_id: Option<String>,
    /// Its metadata for the protocol in use.
    pub metadata: Opaque,
}

/// A member's part of the assignment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Synced {
    /// What kind of group it is.
    pub protocol_type: Option<String>,
    /// The protocol in use.
    pub protocol: Option<String>,
    /// Its part; empty where the leader named none.
    pub assignment: Opaque,
}

/// A group as tools show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Described {
    /// Its state.
    pub state: State,
    /// What kind of group it is; empty for one that only has offsets.
    pub protocol_type: String,
    /// The protocol in use; empty but in a stable group.
    pub protocol: String,
    /// Its members.
    pub members: Vec<DescribedMember>,
}

/// A member as tools show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedMember {
    /// Its member id.
    pub member_id: String,
    /// Its instance id, if static.
    pub instance_id: Option<String>,
    /// `client.id`.
    pub client_id: String,
    /// Where it is.
    pub client_host: String,
    /// Its metadata for the protocol in use; empty but in a stable group.
    pub metadata: Opaque,
    /// Its part; empty but in a stable group.
    pub assignment: Opaque,
}

/// A group in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    /// The group's id.
    pub(crate) group: String,
    /// What kind of group it is; empty for one that only has offsets.
    pub(crate) protocol_type: String,
    /// The protocol by which its members join.
    pub(crate) group_type: GroupType,
    /// Its state.
    pub(crate) state: State,
}

/// A group of any type in a list, with Kafka's names for its type and state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listing {
    /// The group's ID.
    pub group: String,
    /// Its protocol type, which is empty if it has only offsets.
    pub protocol_type: String,
    /// `classic`, `consumer`, `share` or `streams`.
    pub group_type: &'static str,
    /// Its state.
    pub state: &'static str,
}

/// The protocols by which members join a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GroupType {
    /// JoinGroup and SyncGroup: the members assign.
    Classic,
    /// ConsumerGroupHeartbeat: the coordinator assigns (KIP-848).
    Consumer,
}

impl GroupType {
    /// Both.
    pub(crate) const ALL: [Self; 2] = [Self::Classic, Self::Consumer];

    /// Kafka's name, which tools print and filter by.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Consumer => "consumer",
        }
    }
}

/// Why a coordinator did not do what it was asked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The group's id is empty.
    InvalidGroupId,
    /// There is no such group.
    NoSuchGroup,
    /// There is no such member, or the caller names none where it must.
    UnknownMember,
    /// Another member has taken the place of this static one.
    FencedInstance,
    /// The caller's generation is not the group's.
    IllegalGeneration,
    /// The members are gathering: join again.
    RebalanceInProgress,
    /// The member's epoch is not one that it can have: it is to drop all and join again.
    FencedEpoch,
    /// The member has another epoch by now: it is to ask again with that.
    StaleEpoch,
    /// A static member of that instance id is still there.
    UnreleasedInstance,
    /// No such assignor may be used.
    UnsupportedAssignor,
    /// The regular expression cannot be understood; why.
    InvalidExpression(String),
    /// The request's version is too old for a member of the consumer protocol.
    UnsupportedVersion,
    /// No protocol is common to all, or the group is of another kind.
    InconsistentProtocol,
    /// The session timeout is outside what the broker allows.
    InvalidSessionTimeout,
    /// `group.max.size` is reached.
    GroupIsFull,
    /// The members and their parts do not fit into the group's record.
    GroupTooLarge,
    /// There is no memory for more members, or for longer ones; the same call may succeed later.
    NoMemory,
    /// Join again with this member id (KIP-394).
    MemberIdRequired(String),
    /// The group has members.
    NotEmpty,
    /// A member of the group is subscribed to the topic.
    SubscribedToTopic,
    /// The text of a committed offset is longer than `offset.metadata.max.bytes`.
    MetadataTooLarge,
    /// The records of one commit would be longer than those of a group may be.
    CommitTooLarge,
    /// The group's coordinator is not here, or has just given up: look it up again.
    NotCoordinator,
    /// The group's records are being read; the same call may succeed later.
    Unavailable,
    /// The group's records cannot be read: nobody here knows anything of it.
    Unreadable,
}

impl Refusal {
    /// Whether all that it says is to join. That is right whatever a power cut takes back, so it
    /// need not wait for the log.
    pub(crate) fn is_to_join(&self) -> bool {
        matches!(self, Self::MemberIdRequired(_) | Self::RebalanceInProgress)
    }

    /// Whether it depends on the group's state, and clients treat it as fatal for a member.
    pub(crate) fn stops_member(&self) -> bool {
        matches!(self, Self::NoSuchGroup | Self::FencedInstance | Self::UnreleasedInstance)
    }
}
