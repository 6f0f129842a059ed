//! The states of mirrored topics and their changes, which the broker and its clients share.

use super::{LeaderEpoch, Offset, TopicId};

/// Who may write to a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MirrorState {
    /// Only the mirror.
    Copying,
    /// Nobody. The topic is a copy that has not been opened.
    Sealed,
    /// Producers.
    Open,
    /// Nobody. The topic was writable before, and its open transactions can still end.
    Fenced,
}

impl MirrorState {
    /// All states.
    pub const ALL: &[Self] = &[Self::Copying, Self::Sealed, Self::Open, Self::Fenced];

    /// Its name in records, messages and metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Copying => "copying",
            Self::Sealed => "sealed",
            Self::Open => "open",
            Self::Fenced => "fenced",
        }
    }

    /// The state with this name.
    #[must_use]
    pub fn of_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|state| state.name() == name)
    }

    /// Whether the topic's records and its number of partitions must stay as they are.
    #[must_use]
    pub fn is_frozen(self) -> bool {
        matches!(self, Self::Sealed | Self::Fenced)
    }

    /// Whether the source may still have records that this topic lacks.
    #[must_use]
    pub fn awaits_cut_over(self) -> bool {
        matches!(self, Self::Copying | Self::Sealed)
    }
}

/// The topic that a mirror copies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MirrorSource {
    /// The ID of its cluster.
    pub cluster_id: String,
    /// Its ID there, or [`TopicId::NONE`] if that cluster has no topic IDs.
    pub topic_id: TopicId,
}

impl MirrorSource {
    /// The topic `topic_id` of the cluster `cluster_id`.
    #[must_use]
    pub fn new(cluster_id: &str, topic_id: TopicId) -> Self {
        Self { cluster_id: cluster_id.to_owned(), topic_id }
    }
}

/// The metadata of a topic that is or was mirrored, or is fenced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mirror {
    /// Who may write.
    pub state: MirrorState,
    /// `None` if the topic was never mirrored.
    pub source: Option<MirrorSource>,
    /// The leader epoch with which the copy began. Lower epochs belong to the source.
    pub first_epoch: LeaderEpoch,
    /// The end of each partition at the cut-over. It is empty before the cut-over.
    pub ends: Vec<Offset>,
}

impl Mirror {
    /// A topic that is neither mirrored nor fenced. It has a record only if it was fenced once.
    pub const ORDINARY: Self = Self::new(MirrorState::Open, None, LeaderEpoch(0));

    /// A mirror without cut-over offsets.
    #[must_use]
    pub const fn new(
        state: MirrorState,
        source: Option<MirrorSource>,
        first_epoch: LeaderEpoch,
    ) -> Self {
        Self { state, source, first_epoch, ends: Vec::new() }
    }
}

/// A change of who may write to a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MirrorChange {
    /// Creates a topic in the state `Copying`, unless it exists with this source in any state.
    Create {
        /// The topic to copy.
        source: MirrorSource,
        /// The highest leader epoch of the source's partitions, or -1.
        source_epoch: LeaderEpoch,
        /// The number of partitions.
        partitions: i32,
        /// The replicas of each partition, or -1 for the default.
        replication_factor: i16,
        /// The topic's settings.
        configs: Vec<(String, String)>,
    },
    /// From `Copying` to `Sealed`.
    Seal,
    /// From `Sealed` back to `Copying`.
    Resume,
    /// From `Sealed` to `Open`.
    Open {
        /// The end of the copied records in each partition.
        ends: Vec<Offset>,
    },
    /// From an ordinary or `Open` topic to `Fenced`.
    Fence,
    /// From `Fenced` back to the state before.
    Unfence,
    /// From `Fenced` to `Copying`. Each log must be a prefix of the source's.
    Attach {
        /// The topic to copy.
        source: MirrorSource,
        /// The highest leader epoch of the source's partitions, or -1.
        source_epoch: LeaderEpoch,
    },
}

impl MirrorChange {
    /// The approximate memory that it takes, in bytes.
    #[must_use]
    pub fn held_bytes(&self) -> usize {
        let parts = match self {
            Self::Create { source, configs, .. } => {
                let texts = configs.iter().map(|(name, value)| name.len() + value.len());
                source.cluster_id.len() + size_of_val(&configs[..]) + texts.sum::<usize>()
            }
            Self::Attach { source, .. } => source.cluster_id.len(),
            Self::Open { ends } => size_of_val(&ends[..]),
            Self::Seal | Self::Resume | Self::Fence | Self::Unfence => 0,
        };
        size_of::<(String, Self)>() + parts
    }
}

/// What the cut-over must know about a partition, according to its leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MirrorEnd {
    /// The state that the leader has applied. `None` for an ordinary topic.
    pub state: Option<MirrorState>,
    /// The log start offset.
    pub log_start: i64,
    /// The log end offset.
    pub log_end: i64,
    /// Whether every in-sync replica has confirmed to this leader that it ends at `log_end`.
    pub is_committed: bool,
    /// Whether a transaction has no marker yet.
    pub has_open_transaction: bool,
    /// Whether a compaction is running. One that began before a seal or a fence still finishes.
    pub is_compacting: bool,
    /// A producer ID that the log remembers, and that this cluster gave out before it had a range
    /// of its own.
    pub shared_producer_id: Option<i64>,
}

impl MirrorEnd {
    /// Whether nothing can follow `log_end`, except the marker of an open transaction.
    #[must_use]
    pub fn is_final(&self) -> bool {
        self.is_committed && self.state.is_some_and(MirrorState::is_frozen)
    }
}
