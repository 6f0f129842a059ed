//! What the metadata knows about a folder of the bucket.

use std::sync::Arc;

use super::{LeaderEpoch, Offset, PartitionIndex, TopicId};

/// The random ID of a folder. A topic gets a new one each time tiering is turned on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TierId(pub [u8; 16]);

impl std::fmt::Display for TierId {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        TopicId(self.0).fmt(out)
    }
}

impl TierId {
    /// The inverse of `Display`.
    pub fn parse(text: &str) -> Option<Self> {
        let id = Self(u128::from_str_radix(text, 16).ok()?.to_be_bytes());
        (id.to_string() == text).then_some(id)
    }
}

/// How far a folder is on its way to deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TierState {
    Live,
    /// Its topic was deleted, or has turned tiering off.
    Deleted,
    /// It was emptied at this wall time in ms. Late uploads may still arrive.
    Emptied(i64),
    /// Only in a record, which removes the tier from the metadata.
    Gone,
}

/// The folder of one topic. The *root* tier has no topic: its folder holds the metadata backup,
/// and its ID names the cluster in every manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tier {
    pub id: TierId,
    /// [`TopicId::NONE`] for the root.
    pub topic_id: TopicId,
    pub topic: Arc<str>,
    pub state: TierState,
    /// Whether the whole log stays local, and the bucket only has a copy.
    pub is_backup: bool,
    /// The partitions below this index have a manifest. For the root, it is the *generation* of
    /// the metadata backup, which is 0 until there is one.
    pub ready: u32,
    /// If it was restored: the first leader epoch of this cluster. Else 0.
    pub first_epoch: LeaderEpoch,
    /// If it was restored: where each partition ended then.
    pub restored_ends: Vec<Offset>,
}

impl Tier {
    /// Leaves room for the ID in a file name of 255 bytes.
    const NAME_BYTES_MAX: usize = 200;

    pub fn new(id: TierId, topic_id: TopicId, topic: Arc<str>, is_backup: bool) -> Self {
        let (state, first_epoch, restored_ends) = (TierState::Live, LeaderEpoch(0), Vec::new());
        Self { id, topic_id, topic, state, is_backup, ready: 0, first_epoch, restored_ends }
    }

    pub fn is_root(&self) -> bool {
        self.topic_id == TopicId::NONE
    }

    pub fn is_ready(&self, partition: PartitionIndex) -> bool {
        u32::try_from(partition.0).is_ok_and(|index| index < self.ready)
    }

    /// Where a partition ended when it was restored, or 0.
    pub fn restored_end(&self, partition: PartitionIndex) -> Offset {
        let end = usize::try_from(partition.0).ok().and_then(|at| self.restored_ends.get(at));
        end.copied().unwrap_or_default()
    }

    /// The name of its folder.
    pub fn folder(&self) -> String {
        format!("{:.*}-{}", Self::NAME_BYTES_MAX, self.topic, self.id)
    }
}

/// What one broker says about its bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TierStatus {
    /// The ID of its cluster's metadata backup, once it has one.
    pub backup: Option<String>,
    /// Whether it has proof that it may change the bucket.
    pub may_write: bool,
    /// What is wrong: the name of a [`TierProblem`], and a line that explains it.
    pub problems: Vec<(String, String)>,
}

/// What can be wrong with tiered storage on a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TierProblem {
    /// The cluster uses a bucket, but this broker has no `millrace.tier.url`.
    NotSet,
    /// The store does not respond, or refuses requests.
    StoreFailing,
    /// The store has failed the test of conditional writes.
    StoreUnsafe,
    /// The bucket belongs to another cluster, or to a later copy of this one.
    LockedOut,
    /// The metadata backup, a restore or the deletion of a topic does not get on.
    BackupStalled,
    /// Partitions cannot upload, delete or start from the bucket.
    PartitionsFailing,
}

impl TierProblem {
    /// Its name for programs, which does not change.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::NotSet => "bucket_not_set",
            Self::StoreFailing => "bucket_store_failing",
            Self::StoreUnsafe => "bucket_store_unsafe",
            Self::LockedOut => "bucket_locked_out",
            Self::BackupStalled => "bucket_backup_stalled",
            Self::PartitionsFailing => "bucket_partitions_failing",
        }
    }
}
