//! Features of the whole cluster and their levels (KIP-584): their record, and what a change of a
//! level comes to.

use std::collections::BTreeMap;

use super::{
    command::{FeatureUpdate, Refusal, UpgradeType},
    decoder::{Decoder, put_text},
    record::Record,
    state::State,
};
use crate::limits;

/// The last `metadata.version` that changed Kafka's records (4.0-IV1): none goes back below it.
const METADATA_CHANGED_AT: i16 = 23;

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
    pub(super) const fn first_level(self) -> i16 {
        match self {
            Self::GroupVersion => 1,
            Self::MetadataVersion => 29,
            Self::TransactionVersion => 2,
        }
    }

    fn of_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|feature| feature.name() == name)
    }

    fn can_have(self, level: i16) -> bool {
        let (lowest, highest) = self.levels();
        (lowest..=highest).contains(&level)
    }
}

/// The level of every feature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Levels([i16; Feature::ALL.len()]);

impl Default for Levels {
    fn default() -> Self {
        Self(Feature::ALL.map(Feature::first_level))
    }
}

impl Levels {
    pub(super) fn of(self, feature: Feature) -> i16 {
        self.0[feature as usize]
    }

    pub(super) fn set(&mut self, feature: Feature, level: i16) {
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
pub(super) fn take(rest: &mut Decoder<'_>) -> Result<Record, String> {
    let name = rest.text(limits::METADATA_ID_BYTES_MAX)?;
    let level = rest.take().map(i16::from_le_bytes)?;
    let feature = Feature::of_name(&name).ok_or_else(|| format!("unknown feature {name}"))?;
    if !feature.can_have(level) {
        return Err(format!("unsupported level {level} of feature {name}"));
    }
    Ok(Record::FeatureLevelChanged { feature, level })
}

impl State {
    /// The records of those features whose levels come out different. One update that cannot be
    /// refuses all; of several for the same feature the last one counts, as in Kafka.
    pub(super) fn plan_features(&self, updates: &[FeatureUpdate]) -> Result<Vec<Record>, Refusal> {
        let mut last = BTreeMap::new();
        for update in updates {
            last.insert(update.feature.as_str(), update);
        }
        let mut records = Vec::new();
        for update in last.into_values() {
            let feature = self.check_update(update).map_err(Refusal::InvalidUpdateVersion)?;
            if update.level != self.image().feature_level(feature) {
                records.push(Record::FeatureLevelChanged { feature, level: update.level });
            }
        }
        Ok(records)
    }

    /// The feature of an update that can be, else why it cannot.
    fn check_update(&self, update: &FeatureUpdate) -> Result<Feature, String> {
        let FeatureUpdate { feature: name, level, upgrade_type } = update;
        let invalid =
            |why: &str| Err(format!("Invalid update version {level} for feature {name}. {why}"));
        if *upgrade_type == UpgradeType::Unknown {
            return invalid("The controller does not support the given upgrade type.");
        }
        if *level < 0 {
            return invalid("A feature version cannot be less than 0.");
        }
        let node = self.image().node_id().0;
        let Some(feature) = Feature::of_name(name) else {
            // At level 0 is whatever is not there.
            return match level {
                0 => invalid(&format!("Feature {name} not found.")),
                _ => invalid(&format!("Local controller {node} does not support this feature.")),
            };
        };
        if feature == Feature::TransactionVersion && !self.image().supports_transactions() {
            return invalid("A node of the cluster runs a release without transactions.");
        }
        if !feature.can_have(*level) {
            let (lowest, highest) = feature.levels();
            let range = format!("{lowest}-{highest}");
            return invalid(&format!("Local controller {node} only supports versions {range}"));
        }
        let is_upgrade = *upgrade_type == UpgradeType::Upgrade;
        let before = self.image().feature_level(feature);
        if *level < before && is_upgrade {
            return invalid(
                "Can't downgrade the version of this feature without setting the upgrade type to \
                 either safe or unsafe downgrade.",
            );
        }
        if *level > before && !is_upgrade {
            return invalid("Can't downgrade to a newer version.");
        }
        if feature == Feature::MetadataVersion && *level < before.min(METADATA_CHANGED_AT) {
            return Err(lossy_downgrade(before, *level, *upgrade_type));
        }
        Ok(feature)
    }
}

/// Why `metadata.version` cannot go down so far.
fn lossy_downgrade(before: i16, level: i16, upgrade_type: UpgradeType) -> String {
    let why = match upgrade_type {
        UpgradeType::UnsafeDowngrade => {
            "Unsafe metadata downgrade is not supported in this version."
        }
        _ => {
            "Refusing to perform the requested downgrade because it might delete metadata \
             information."
        }
    };
    format!("Unsupported metadata.version downgrade from {before} to {level}. {why}")
}
