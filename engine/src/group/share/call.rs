//! The requests to a share group's coordinator, and their responses.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::{History, Snapshot, Token};
use crate::{
    group::{assignor::Assignment, state::State},
    types::{LeaderEpoch, Offset, TopicId, TopicPartition},
};

/// ShareGroupHeartbeat. Optional fields are `None` if they have not changed.
#[derive(Clone, Debug, Default)]
pub struct Heartbeat {
    /// The group's ID.
    pub group: String,
    /// The member's ID, which the client chooses.
    pub member_id: String,
    /// The member epoch: 0 to join, and -1 to leave.
    pub epoch: i32,
    /// `client.rack`.
    pub rack_id: Option<String>,
    /// `client.id`.
    pub client_id: String,
    /// A slash and the client's address.
    pub client_host: String,
    /// The subscribed topics.
    pub topics: Option<BTreeSet<String>>,
}

/// The stored metadata of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Profile {
    /// `client.rack`.
    pub rack_id: Option<String>,
    /// `client.id`.
    pub client_id: String,
    /// A slash and the client's address.
    pub client_host: String,
    /// The subscribed topics.
    pub topics: BTreeSet<String>,
}

/// ShareGroupDescribe, for one group.
#[derive(Clone, Debug, Default)]
pub struct Describe {
    /// The group's ID.
    pub group: String,
}

/// The response to [`Describe`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Described {
    /// Empty or stable.
    pub state: State,
    /// The group epoch.
    pub epoch: i32,
    /// The epoch of the target assignment.
    pub assignment_epoch: i32,
    /// The members.
    pub members: Vec<DescribedMember>,
}

/// A member in [`Described`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedMember {
    /// Its ID.
    pub member_id: String,
    /// Its epoch.
    pub epoch: i32,
    /// Its metadata.
    pub profile: Profile,
    /// The partitions that it fetches from.
    pub assigned: Assignment,
}

/// DescribeShareGroupOffsets, for one group. The response has the share-partitions that exist.
#[derive(Clone, Debug, Default)]
pub struct DescribeOffsets {
    /// The group's ID.
    pub group: String,
    /// `None` asks for all.
    pub partitions: Option<BTreeSet<TopicPartition>>,
}

/// A share-partition that has a start offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    /// The partition.
    pub partition: TopicPartition,
    /// The epoch of the leader that opened it last.
    pub leader_epoch: LeaderEpoch,
    pub(super) snapshot: Snapshot,
}

impl Position {
    /// The offset before which every record is finished.
    #[must_use]
    pub fn start(&self) -> Offset {
        self.snapshot.start
    }

    /// The number of unfinished offsets in a log that has these bounds (KIP-1226).
    #[must_use]
    pub fn lag(&self, log_start: Offset, end: Offset) -> i64 {
        self.snapshot.lag(log_start, end)
    }

    /// The memory that it takes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        size_of::<Self>() + size_of_val(&*self.snapshot.runs)
    }
}

/// AlterShareGroupOffsets. It creates the group if there is none.
#[derive(Clone, Debug, Default)]
pub struct ResetOffsets {
    /// The group's ID.
    pub group: String,
    /// The new start offsets. After a negative one, `share.auto.offset.reset` applies again.
    pub starts: Vec<(TopicPartition, Offset)>,
    /// The current leader epochs of these partitions. A start offset without one is not lowered
    /// after an unclean election.
    pub leader_epochs: BTreeMap<TopicPartition, LeaderEpoch>,
}

/// DeleteShareGroupOffsets. The response has those of the topics for which the group had state.
#[derive(Clone, Debug, Default)]
pub struct DeleteOffsets {
    /// The group's ID.
    pub group: String,
    /// The topics.
    pub topics: BTreeSet<TopicId>,
}

/// A partition's leader takes over a share-partition.
#[derive(Clone, Debug)]
pub(crate) struct Open {
    pub(crate) group: String,
    pub(crate) partition: TopicPartition,
    pub(crate) leader_epoch: LeaderEpoch,
    /// The new token, which is not 0.
    pub(crate) token: Token,
    /// `None` from release 0.3.0, and while a mirror copies the partition.
    pub(crate) history: Option<History>,
}

/// The ends that logs had before they took any new record.
pub(crate) type LogEnds = Arc<BTreeMap<TopicPartition, Offset>>;

/// Makes all share groups of a coordinator forget the offsets from these ends on. The response has
/// the partitions in which a group had such offsets.
#[derive(Clone, Debug)]
pub(crate) struct Truncate(pub(crate) Vec<LogEnds>);

/// A partition's leader replaces the state of a share-partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Save {
    pub(crate) group: String,
    pub(crate) partition: TopicPartition,
    pub(crate) token: Token,
    /// It rises from 1, so that a delayed Save cannot undo a later one.
    pub(crate) number: u64,
    /// `None` only checks the token.
    pub(crate) snapshot: Option<Snapshot>,
}
