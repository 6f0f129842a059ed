//! What the machines ask of the clusters, and what they learn. All requests are about the topics
//! that move. The source is the cluster that they were copied from, also on the way back to Kafka.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::Duration,
};

use millrace_net::client::admin::{MirrorState, PartitionOffsets};

use super::groups::{Edit, Groups};
use crate::mirror::checkpoints::Key;

/// One of the two clusters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Source,
    Target,
}

/// A read, named after the field of [`Facts`] or [`Logs`] that it fills.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Query {
    /// Later requests are about the partitions that this read has found.
    Copies,
    /// Later reads of the source are about the partitions that both sides have.
    Originals,
    Newcomers,
    /// Fills `stopped` and `is_checked`.
    Copier,
    Cancelled,
    Fenced,
    Refusals,
    LateRecords,
    Starts(Role),
    Stable(Role),
    Ends(Role),
    Tails(Role),
    Groups(Role),
}

/// One thing to do. Each can be repeated.
#[derive(Clone, Debug)]
pub(crate) enum Request {
    /// Announces the step with this number.
    Step(usize),
    Say(String),
    Sleep(Duration),
    Read(Query),
    /// Compares the records at these offsets, and fills `differences`.
    Compare(BTreeMap<Key, Range<i64>>),
    /// Creates the missing copies, and copies records in the background.
    StartCopier,
    StopCopier,
    /// Copies topic settings, ACLs and quotas.
    CopySettings,
    /// Copies the settings of these groups, and of those that have only settings, to that cluster.
    CopyGroupSettings(Role, Vec<String>),
    /// Changes group offsets in that cluster.
    EditOffsets(Role, Vec<Edit>),
    /// Changes group offsets on the target, except for groups that have got members.
    RepairOffsets(Vec<Edit>),
    /// Notes on the target what lifting the source's fence must restore.
    NoteFence,
    RaiseFence,
    LiftFence,
    /// Tells other cut-overs that are running not to open the copies.
    NoteCancellation,
    /// Makes sealed copies follow the source again. It fails if one is open.
    Resume,
    Seal,
    /// Opens all copies at these offsets. It fails unless all are sealed.
    Open(PartitionOffsets),
    Back(BackRequest),
}

/// What only a return to Kafka does.
#[derive(Clone, Debug)]
pub(crate) enum BackRequest {
    /// Notes a producer ID for each topic that has none.
    NoteBegun,
    NoteDone,
    /// Makes the target's topics read-only.
    Freeze,
    /// Makes them writable, and forgets the return.
    Unfreeze,
    /// Gives the source the partitions that were added since the cut-over.
    AddPartitions,
    /// Produces what the source lacks of the log that spans `offsets`, and adds the `wanted`
    /// offsets to `translated`.
    Send {
        partition: Key,
        offsets: Range<i64>,
        wanted: BTreeSet<i64>,
    },
}

/// The results of one list of requests. What was not read is empty.
#[derive(Debug, Default)]
pub(crate) struct Facts {
    pub copies: BTreeMap<String, CopiedTopic>,
    /// The source's topics, unless they were deleted or recreated.
    pub originals: BTreeMap<String, Original>,
    /// The selected topics that the source has got since the plan.
    pub newcomers: Vec<String>,
    /// The partitions that the copier has stopped, with the reasons.
    pub stopped: Vec<String>,
    /// Whether the copier has found every copy to be a prefix of the source's log.
    pub is_checked: bool,
    /// The topics whose cut-over was cancelled since the plan.
    pub cancelled: Vec<String>,
    /// The topics that take no writes on the source.
    pub fenced: BTreeSet<String>,
    /// Why the source would refuse the fence.
    pub refusals: Vec<String>,
    /// The partitions whose records differ, with the first difference.
    pub differences: Vec<String>,
    /// The partitions in which the source has records after the cut-over, with their offsets.
    pub late_records: BTreeMap<Key, String>,
    /// The source's offset for some of the target's.
    pub translated: BTreeMap<Key, BTreeMap<i64, i64>>,
    pub source: Logs,
    pub target: Logs,
}

impl Facts {
    pub(crate) fn of(&mut self, role: Role) -> &mut Logs {
        match role {
            Role::Source => &mut self.source,
            Role::Target => &mut self.target,
        }
    }

    /// The offset at which a partition was cut over. It is 0 for one that was added later.
    pub(crate) fn cut(&self, (topic, index): &Key) -> i64 {
        let cut = || self.copies.get(&**topic)?.cuts.get(usize::try_from(*index).ok()?);
        cut().copied().unwrap_or(0)
    }
}

/// A topic of the target.
#[derive(Clone, Debug)]
pub(crate) struct CopiedTopic {
    pub state: MirrorState,
    pub partitions: i32,
    /// The offsets of its cut-over.
    pub cuts: Vec<i64>,
}

/// A topic of the source.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Original {
    pub partitions: i32,
    pub has_followers: bool,
    /// Whether all replicas are in sync.
    pub is_in_sync: bool,
}

/// The partitions and groups of one cluster.
#[derive(Debug, Default)]
pub(crate) struct Logs {
    pub starts: PartitionOffsets,
    /// The last stable offsets.
    pub stable: PartitionOffsets,
    /// The high watermarks.
    pub ends: PartitionOffsets,
    pub tails: BTreeMap<Key, Tail>,
    pub groups: Groups,
}

/// The end of a leader's log.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Tail {
    pub end: i64,
    /// Whether all in-sync replicas end there. Millrace must also have applied its seal or fence.
    pub is_final: bool,
    pub has_open_transaction: bool,
    pub is_compacting: bool,
    /// A producer ID in the log that both clusters have given out.
    pub shared_producer_id: Option<i64>,
}
