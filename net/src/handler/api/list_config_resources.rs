//! ListConfigResources (key 74): the resources that have settings (KIP-1142).

use std::collections::BTreeSet;

use millrace_engine::types::lean::LeanCollect;

use super::describe_configs::{BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, TOPIC};
use crate::{
    handler::shared::{Context, filled},
    wire::{
        ErrorCode,
        typed::list_config_resources::{
            ConfigResource, ListConfigResourcesRequest, ListConfigResourcesResponse,
        },
    },
};

/// Earlier versions ask only for client metrics subscriptions.
const TYPES_SINCE: i16 = 1;

/// What there may be, in the order of the answer; a request without types asks for all of it.
const TYPES: [i8; 5] = [BROKER, BROKER_LOGGER, TOPIC, GROUP, CLIENT_METRICS];

pub(in crate::handler) async fn list_config_resources(
    Context { broker, peer, version, .. }: Context<'_>,
    request: ListConfigResourcesRequest,
) -> ListConfigResourcesResponse {
    let mut types: BTreeSet<i8> = request.resource_types.into_iter().collect_set();
    if version < TYPES_SINCE {
        types.insert(CLIENT_METRICS);
    } else if types.is_empty() {
        types.extend(TYPES);
    }
    if !types.iter().all(|it| TYPES.contains(it)) {
        return filled!(ListConfigResourcesResponse {
            error_code: ErrorCode::UnsupportedVersion.code(),
        });
    }
    let image = broker.image();
    let resource = |resource_type, name: &str| {
        filled!(ConfigResource { resource_name: name.into(), resource_type: resource_type })
    };
    let mut resources = Vec::new();
    for of_node in [BROKER, BROKER_LOGGER].into_iter().filter(|it| types.contains(it)) {
        resources.extend(
            broker.online_nodes(peer).iter().map(|it| resource(of_node, &it.id.to_string())),
        );
    }
    if types.contains(&TOPIC) {
        resources.extend(image.topics().map(|topic| resource(TOPIC, &topic.name)));
    }
    if types.contains(&GROUP) {
        resources.extend(image.groups().map(|(group, _)| resource(GROUP, group)));
    }
    if types.contains(&CLIENT_METRICS) {
        resources
            .extend(image.metrics_subscriptions().map(|(name, _)| resource(CLIENT_METRICS, name)));
    }
    filled!(ListConfigResourcesResponse { config_resources: resources })
}
