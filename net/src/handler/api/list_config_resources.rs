//! ListConfigResources (key 74): the resources that have settings (KIP-1142).

use std::collections::BTreeSet;

use super::describe_configs::{BROKER, BROKER_LOGGER, GROUP, TOPIC};
use crate::{
    handler::shared::{Broker, Peer, filled},
    wire::{
        ErrorCode,
        typed::list_config_resources::{
            ConfigResource, ListConfigResourcesRequest, ListConfigResourcesResponse,
        },
    },
};

/// Versions before ask for subscriptions to clients' metrics alone, of which there are none.
const TYPES_SINCE: i16 = 1;

/// Subscriptions to clients' metrics, of which there are none.
const CLIENT_METRICS: i8 = 16;

/// What there may be, in the order of the answer; a request without types asks for all of it.
const TYPES: [i8; 5] = [BROKER, BROKER_LOGGER, TOPIC, GROUP, CLIENT_METRICS];

pub(in crate::handler) async fn list_config_resources(
    broker: &Broker,
    peer: &Peer,
    version: i16,
    request: ListConfigResourcesRequest,
) -> ListConfigResourcesResponse {
    if version < TYPES_SINCE {
        return ListConfigResourcesResponse::default();
    }
    let mut types: BTreeSet<i8> = request.resource_types.into_iter().collect();
    if types.is_empty() {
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
    filled!(ListConfigResourcesResponse { config_resources: resources })
}
