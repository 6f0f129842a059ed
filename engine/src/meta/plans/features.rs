//! Plans changes to the levels of features (KIP-584).

use std::collections::BTreeMap;

use super::command::{FeatureUpdate, Refusal, UpgradeType};
use crate::meta::{
    image::state::State,
    records::{
        features::Feature,
        levels::{PROTOCOL_FEATURE, PROTOCOL_LEVEL_MAX, SHARE_LEVEL},
        record::Record,
    },
};

/// The last `metadata.version` that changed Kafka's records (4.0-IV1): none goes back below it.
const METADATA_CHANGED_AT: i16 = 23;

impl State {
    /// Returns a record for each feature whose level changes. One invalid update refuses them all.
    /// As in Kafka, the last update of a feature counts.
    pub(super) fn plan_features(&self, updates: &[FeatureUpdate]) -> Result<Vec<Record>, Refusal> {
        let mut last = BTreeMap::new();
        for update in updates {
            last.insert(update.feature.as_str(), update);
        }
        let mut records = Vec::new();
        for update in last.into_values() {
            let is_fixed = Feature::FIXED.contains(&(&update.feature, update.level));
            if is_fixed && self.check_level(SHARE_LEVEL).is_ok() {
                let is_new = !self.image().has_fixed_features();
                records.extend(is_new.then_some(Record::ProtocolLevel(SHARE_LEVEL)));
                continue;
            }
            if update.feature == PROTOCOL_FEATURE && self.image().is_replicated() {
                records.extend(self.plan_level(update).map_err(|why| {
                    let text = format!("Cannot use protocol level {}. {why}", update.level);
                    Refusal::InvalidUpdateVersion(text)
                })?);
                continue;
            }
            let feature = self.check_update(update).map_err(Refusal::InvalidUpdateVersion)?;
            if update.level != self.image().feature_level(feature) {
                records.push(Record::FeatureLevelChanged { feature, level: update.level });
            }
        }
        Ok(records)
    }

    /// The record that finalizes an upgrade, unless the cluster has that level already.
    fn plan_level(&self, update: &FeatureUpdate) -> Result<Option<Record>, String> {
        let (before, level) =
            (self.image().protocol_level(), u16::try_from(update.level).unwrap_or(0));
        if level < before || update.upgrade_type != UpgradeType::Upgrade {
            return Err(format!("The cluster has level {before}, which cannot be lowered."));
        }
        if level > PROTOCOL_LEVEL_MAX {
            return Err(format!("This release supports levels up to {PROTOCOL_LEVEL_MAX}."));
        }
        self.check_level(level)?;
        Ok((level > before).then_some(Record::ProtocolLevel(level)))
    }

    /// Returns the feature of a valid update, or the reason why it is invalid.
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
        if let Some((_, fixed)) = Feature::FIXED.iter().find(|(known, _)| known == name) {
            return invalid(&format!("It is always at level {fixed} once every node supports it."));
        }
        let node = self.image().node_id().0;
        let Some(feature) = Feature::of_name(name) else {
            // An unknown feature counts as being at level 0.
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

/// The message that refuses a downgrade of `metadata.version` which could lose metadata.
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
