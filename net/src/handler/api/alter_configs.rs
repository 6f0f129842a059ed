//! AlterConfigs (key 33): replaces all settings of a resource. KIP-339 deprecated it, but clients
//! such as kafkajs use nothing else.

use millrace_engine::meta::Command;

use super::{
    describe_configs::Refused,
    incremental_alter_configs::{alter_each, answers, resource_of, submit_change},
};
use crate::{
    handler::shared::{Broker, Peer, filled},
    wire::typed::alter_configs::{
        AlterConfigsRequest, AlterConfigsResource, AlterConfigsResourceResponse,
        AlterConfigsResponse,
    },
};

pub(in crate::handler) async fn alter_configs(
    broker: &Broker,
    _peer: &Peer,
    _version: i16,
    request: AlterConfigsRequest,
) -> AlterConfigsResponse {
    let key = |it: &AlterConfigsResource| (it.resource_type, it.resource_name.clone());
    let replace = async |it: &_| replace(broker, it, request.validate_only).await;
    let altered = alter_each(&request.resources, key, replace).await;
    filled!(AlterConfigsResponse { responses: answers!(AlterConfigsResourceResponse, altered) })
}

async fn replace(
    broker: &Broker,
    resource: &AlterConfigsResource,
    validate_only: bool,
) -> Result<(), Refused> {
    let (kind, name) = (resource.resource_type, &*resource.resource_name);
    let configs = resource.configs.iter();
    let lacking = configs.clone().map(|config| (&*config.name, config.value.is_none()));
    let resource = resource_of(broker, kind, name, lacking)?;
    let overrides = configs.filter_map(|config| {
        let value = config.value.as_ref()?;
        Some((config.name.to_string(), value.to_string()))
    });
    let overrides = overrides.collect();
    submit_change(broker, Command::ReplaceConfig { resource, overrides, validate_only }).await
}
