//! The nouns of the engine: offsets, epochs and identities, each a type of its own so that none
//! can be passed for another.
//!
//! Knows nothing: no I/O, no protocol, no other module.

mod bypass;
mod election;
mod impairment;
pub mod lean;
mod limit_use;
mod log_fault;
mod mirror;
pub mod owner;
mod set_aside;
mod stalled_queue;
mod tier;
mod work;

use std::fmt;

use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD};

pub use self::{
    impairment::Impairment,
    limit_use::{Limit, LimitUse},
    log_fault::LogFault,
    mirror::{Mirror, MirrorChange, MirrorEnd, MirrorSource, MirrorState},
    set_aside::SetAsideUsage,
    stalled_queue::StalledQueue,
    tier::{Tier, TierId, TierProblem, TierState, TierStatus},
    work::{RecentWork, Work},
};
pub use bypass::Bypass;
pub use election::ElectionWait;

/// A log directory has this file once it belongs to a node.
pub const IDENTITY_FILE_NAME: &str = "millrace.meta";

/// A log directory has this file once it has been online in a cluster.
pub const RUN_FILE_NAME: &str = "millrace.run";

/// The clock of a batch's timestamps (bit 3 of its attributes, and `message.timestamp.type`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum TimestampType {
    /// Each record carries its producer's time.
    #[default]
    CreateTime,
    /// Every record has the batch's maximum timestamp: the broker's time of append.
    LogAppendTime,
}

/// A map whose keys no client chooses freely, such as the IDs of partitions that exist. Its hash is
/// fast and has no random key, so that a simulation is repeatable.
pub type IdMap<K, V> = rustc_hash::FxHashMap<K, V>;

/// A set of such keys.
pub type IdSet<K> = rustc_hash::FxHashSet<K>;

/// Position of a record in a partition, from 0. `Offset(-1)` never occurs in a log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Offset(pub i64);

impl Offset {
    /// The offset `count` records further on. Panics on overflow of `i64`, which no log reaches.
    #[must_use]
    #[inline]
    pub fn plus(self, count: i64) -> Self {
        Self(self.0.checked_add(count).expect("an offset stays below i64::MAX"))
    }

    /// Records from `earlier` up to `self`; negative when `earlier` is ahead.
    #[must_use]
    pub fn distance_from(self, earlier: Self) -> i64 {
        self.0 - earlier.0
    }
}

impl fmt::Display for Offset {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(out)
    }
}

/// Leader epoch of a partition (KIP-101): grows by one with each new leader, never falls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LeaderEpoch(pub i32);

/// Topic id (KIP-516): 16 random bytes given at creation, never used again; zero means "none".
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicId(pub [u8; 16]);

impl TopicId {
    /// The id that stands for "no id given".
    pub const NONE: Self = Self([0; 16]);
}

impl fmt::Display for TopicId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(out, "{byte:02x}"))
    }
}

/// The UUID in the text that [`uuid_text`] makes of it; `None` for any other text.
#[must_use]
pub fn parse_uuid(text: &str) -> Option<[u8; 16]> {
    BASE64_URL_SAFE_NO_PAD.decode(text).ok()?.try_into().ok()
}

/// The 22 characters of base64url by which Kafka shows a UUID.
#[must_use]
pub fn uuid_text(uuid: &[u8; 16]) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(uuid)
}

/// Index of a partition in its topic, from 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PartitionIndex(pub i32);

/// One partition of one topic, the key of every partition table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicPartition {
    /// The topic.
    pub topic: TopicId,
    /// The partition in it.
    pub partition: PartitionIndex,
}

/// Kafka's `node.id` of a broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub i32);

/// A shard of this process, from 0. Appears nowhere on disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ShardId(pub u16);

/// Producer id (KIP-98), or -1 for none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProducerId(pub i64);

impl ProducerId {
    /// No producer id: the batch is neither idempotent nor transactional.
    pub const NONE: Self = Self(-1);
}

/// One incarnation of a producer. A higher epoch fences all lower ones of the same ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerIdAndEpoch {
    /// The producer ID.
    pub id: ProducerId,
    /// The producer epoch.
    pub epoch: i16,
}
