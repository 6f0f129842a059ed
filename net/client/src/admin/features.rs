//! What a broker can do: requests and their versions, features and their levels.

use millrace_base::types::lean::LeanSort;

use super::{Admin, checked};
use crate::{
    error::Result,
    protocol,
    wire::{
        ApiKey,
        api_versions::{ApiVersionsRequest, ApiVersionsResponse},
        typed::update_features::{FeatureUpdateKey, UpdateFeaturesRequest},
    },
};

/// The name of the protocol level in ApiVersions and UpdateFeatures.
const PROTOCOL_FEATURE: &str = "millrace.protocol.level";

/// The APIs and features that one broker supports (KIP-35, KIP-584).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeFeatures {
    /// The supported APIs, sorted by key.
    pub apis: Vec<ApiRange>,
    /// Features that it knows.
    pub features: Vec<Feature>,
    /// The finalized features epoch, or -1 if unknown.
    pub epoch: i64,
}

/// The supported versions of one API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiRange {
    /// Its key.
    pub key: i16,
    /// Its name, if this client knows it.
    pub name: Option<String>,
    /// Lowest version.
    pub min: i16,
    /// Highest version.
    pub max: i16,
    /// The version that this client would use, or `None` if there is no common version.
    pub usable: Option<i16>,
}

/// A feature and its levels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Feature {
    /// Its name, such as `metadata.version`.
    pub name: String,
    /// Lowest level that the broker can serve.
    pub min: i16,
    /// Highest level that the broker can serve.
    pub max: i16,
    /// The finalized level in the cluster, or 0 if the feature is disabled.
    pub level: i16,
}

impl Admin {
    /// Returns the APIs and features of the broker `node_id`.
    ///
    /// # Errors
    /// If the broker does not respond.
    pub fn features(&mut self, node_id: i32) -> Result<NodeFeatures> {
        self.call(|links, deadline| {
            links.with_link(node_id, |link| {
                let (frame, version) =
                    link.exchange(&protocol::api_versions_request(), i16::MAX, deadline)?;
                let response = link.read::<ApiVersionsRequest<'_>>(&frame, version)?;
                checked(response.error_code.code(), None)?;
                let mut apis: Vec<ApiRange> = response
                    .api_keys
                    .iter()
                    .map(|it| {
                        let known = ApiKey::from_i16(it.api_key);
                        ApiRange {
                            key: it.api_key,
                            name: known.map(|key| format!("{key:?}")),
                            min: it.min_version,
                            max: it.max_version,
                            usable: known.and_then(|key| link.versions().pick(key, i16::MAX).ok()),
                        }
                    })
                    .collect();
                apis.lean_sort_by_key(|api| api.key);
                let features = features_of(&response);
                Ok(NodeFeatures { apis, features, epoch: response.finalized_features_epoch })
            })
        })
    }

    /// Returns the cluster's protocol level, and the levels that one of its brokers supports. The
    /// level of a single node is 0. `None` if that broker is not Millrace 0.4.0 or later.
    ///
    /// # Errors
    /// If no broker responds.
    pub fn protocol_level(&mut self) -> Result<Option<Feature>> {
        let client_software_name = PROTOCOL_FEATURE.into();
        let request =
            ApiVersionsRequest { client_software_name, ..protocol::api_versions_request() };
        self.call(|links, deadline| {
            links.on_any(deadline, |links, node_id| {
                links.with_link(node_id, |link| {
                    let (frame, version) = link.exchange(&request, i16::MAX, deadline)?;
                    let response = link.read::<ApiVersionsRequest<'_>>(&frame, version)?;
                    checked(response.error_code.code(), None)?;
                    Ok(features_of(&response).into_iter().find(|it| it.name == PROTOCOL_FEATURE))
                })
            })
        })
    }

    /// Raises the cluster's protocol level. Releases without that level can then no longer join.
    ///
    /// # Errors
    /// If the request is denied, or a node is down or does not support the level.
    pub fn raise_protocol_level(&mut self, level: i16, validate_only: bool) -> Result<()> {
        let mut update = FeatureUpdateKey::default();
        (update.feature, update.max_version_level) = (PROTOCOL_FEATURE.into(), level);
        let mut request = UpdateFeaturesRequest::default();
        (request.timeout_ms, request.validate_only) = (self.broker_timeout_ms(), validate_only);
        request.feature_updates = vec![update];
        self.call(|links, deadline| {
            let response = links.call_any(&request, deadline)?;
            checked(response.error_code, response.error_message.as_deref())
        })
    }
}

fn features_of(response: &ApiVersionsResponse<'_>) -> Vec<Feature> {
    let level = |name: &str| {
        let mut finalized = response.finalized_features.iter();
        finalized.find(|it| it.name == name).map_or(0, |it| it.max_version_level)
    };
    let feature = |it: crate::wire::api_versions::Feature<'_>| Feature {
        level: level(&it.name),
        name: it.name.into_owned(),
        min: it.min_version,
        max: it.max_version,
    };
    response.supported_features.iter().map(feature).collect()
}
