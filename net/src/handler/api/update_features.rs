//! UpdateFeatures (key 57): changes the feature levels of the cluster (KIP-584, KIP-1022).

use millrace_engine::meta::{
    Command, Feature, FeatureUpdate, PROTOCOL_FEATURE, Refusal, UpgradeType,
};

use crate::{
    handler::shared::{
        Context,
        errors::code_of_refusal,
        filled,
        metadata_commands::{Deadline, submit_within},
    },
    wire::typed::update_features::{
        UpdatableFeatureResult, UpdateFeaturesRequest, UpdateFeaturesResponse,
    },
};

/// The last version whose answer names each feature.
const EACH_UNTIL: i16 = 1;

pub(in crate::handler) async fn update_features(
    Context { broker, version, .. }: Context<'_>,
    request: UpdateFeaturesRequest,
) -> UpdateFeaturesResponse {
    let deadline = Deadline::after(broker, request.timeout_ms);
    let updates = request.feature_updates.iter().map(|update| FeatureUpdate {
        feature: update.feature.to_string(),
        level: update.max_version_level,
        // Kafka's controller does not look at what the oldest version has in its place.
        upgrade_type: upgrade_type(update.upgrade_type),
    });
    let updates = updates.collect();
    let command = Command::UpdateFeatures { updates, validate_only: request.validate_only };
    if let Err(refusal) = submit_within(broker, command, deadline).await {
        return filled!(UpdateFeaturesResponse {
            error_code: code_of_refusal(&refusal).code(),
            error_message: Some(text_of(&refusal).into()),
        });
    }
    let is_named =
        |name: &str| request.feature_updates.iter().any(|update| &*update.feature == name);
    let names_each = version <= EACH_UNTIL;
    let all = Feature::ALL.map(Feature::name).into_iter().chain(Feature::FIXED.map(|it| it.0));
    let named = all.chain([PROTOCOL_FEATURE]).filter(|name| names_each && is_named(name));
    let results = named.map(|feature| {
        filled!(UpdatableFeatureResult {
            feature: feature.into(),
            error_message: Some("NONE".into()),
        })
    });
    filled!(UpdateFeaturesResponse { error_message: None, results: results.collect() })
}

fn upgrade_type(code: i8) -> UpgradeType {
    match code {
        1 => UpgradeType::Upgrade,
        2 => UpgradeType::SafeDowngrade,
        3 => UpgradeType::UnsafeDowngrade,
        _ => UpgradeType::Unknown,
    }
}

fn text_of(refusal: &Refusal) -> String {
    match refusal {
        Refusal::InvalidUpdateVersion(why) => format!(
            "The update failed for all features since the following feature had an error: {why}"
        ),
        other => other.to_string(),
    }
}
