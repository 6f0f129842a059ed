//! Cluster-wide features and their levels (KIP-584), and their encoding.

use super::decoder::{Decoder, put_text};
use crate::limits;

/// A feature whose level holds for the whole cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    /// `group.version`: from level 1 on, groups of the consumer protocol are served (KIP-848).
    GroupVersion,
    /// `metadata.version`: which Kafka the cluster is like. User interfaces read it to decide what
    /// to offer; nothing here depends on it.
    MetadataVersion,
    /// `transaction.version`: at level 2, clients use the second transaction protocol (KIP-890).
    /// The broker serves both protocols at every level.
    TransactionVersion,
}

impl Feature {
    /// All of them, by name.
    pub const ALL: [Self; 3] =
        [Self::GroupVersion, Self::MetadataVersion, Self::TransactionVersion];

    /// The names and levels of further features, which no command changes.
    pub const FIXED: [(&'static str, i16); 2] = [SHARE_VERSION, STREAMS_VERSION];

    /// Kafka's name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::GroupVersion => "group.version",
            Self::MetadataVersion => "metadata.version",
            Self::TransactionVersion => "transaction.version",
        }
    }

    /// The lowest and the highest level that Kafka 4.2 can have.
    #[must_use]
    pub const fn levels(self) -> (i16, i16) {
        match self {
            Self::GroupVersion => (0, 1),
            Self::MetadataVersion => (7, 29),
            Self::TransactionVersion => (0, 2),
        }
    }

    /// The level until one is set: that of a new cluster of Kafka 4.2.
    pub(in crate::meta) const fn first_level(self) -> i16 {
        match self {
            Self::GroupVersion => 1,
            Self::MetadataVersion => 29,
            Self::TransactionVersion => 2,
        }
    }

    pub(in crate::meta) fn of_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|feature| feature.name() == name)
    }

    pub(in crate::meta) fn can_have(self, level: i16) -> bool {
        let (lowest, highest) = self.levels();
        (lowest..=highest).contains(&level)
    }
}

/// `share.version` with its level, which has dead-letter topics (KIP-1191).
pub(in crate::meta) const SHARE_VERSION: (&str, i16) = ("share.version", 2);

/// `streams.version` with its level.
pub(in crate::meta) const STREAMS_VERSION: (&str, i16) = ("streams.version", 1);

/// The level of every feature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::meta) struct Levels([i16; Feature::ALL.len()]);

impl Default for Levels {
    fn default() -> Self {
        Self(Feature::ALL.map(Feature::first_level))
    }
}

impl Levels {
    pub(in crate::meta) fn of(self, feature: Feature) -> i16 {
        self.0[feature as usize]
    }

    pub(in crate::meta) fn set(&mut self, feature: Feature, level: i16) {
        assert!(feature.can_have(level), "it was checked when it was planned or read");
        self.0[feature as usize] = level;
    }
}

/// Appends a feature and its level.
pub(super) fn put(out: &mut Vec<u8>, feature: Feature, level: i16) {
    put_text(out, feature.name());
    out.extend(level.to_le_bytes());
}

/// Takes a feature and its level from the front.
pub(super) fn take(rest: &mut Decoder<'_>) -> Result<(Feature, i16), String> {
    let name = rest.text(limits::METADATA_ID_BYTES_MAX)?;
    let level = rest.take().map(i16::from_le_bytes)?;
    let feature = Feature::of_name(&name).ok_or_else(|| format!("unknown feature {name}"))?;
    if !feature.can_have(level) {
        return Err(format!("unsupported level {level} of feature {name}"));
    }
    Ok((feature, level))
}
