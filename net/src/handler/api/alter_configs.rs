//! AlterConfigs (key 33): replaces all settings of a resource. KIP-339 deprecated it, but clients
//! such as kafkajs use nothing else.

use millrace_engine::{
    acl::{self, Resource},
    config::{Change, MetricsSubscription, NodeStates, Operation, Overrides},
    meta::{Command, ConfigResource},
    types::lean::LeanCollect,
};

use super::{
    describe_configs::{CLIENT_METRICS, Refused},
    incremental_alter_configs::{
        alter_each, alter_subscription, answers, check_entries, resource_of, submit_change,
    },
};
use crate::{
    handler::shared::{Broker, Context, Guard, Peer, filled},
    wire::{
        ApiKey,
        typed::alter_configs::{
            AlterConfigsRequest, AlterConfigsResource, AlterConfigsResourceResponse,
            AlterConfigsResponse,
        },
    },
};

pub(in crate::handler) async fn alter_configs(
    Context { broker, peer, quota, .. }: Context<'_>,
    request: AlterConfigsRequest,
) -> AlterConfigsResponse {
    let key = |it: &AlterConfigsResource| (it.resource_type, it.resource_name.clone());
    let replace = async |it: &_| replace(broker, peer, it, request.validate_only).await;
    let altered = alter_each(broker, quota, &request.resources, key, replace).await;
    filled!(AlterConfigsResponse { responses: answers!(AlterConfigsResourceResponse, altered) })
}

async fn replace(
    broker: &Broker,
    peer: &Peer,
    resource: &AlterConfigsResource,
    validate_only: bool,
) -> Result<(), Refused> {
    let (kind, name) = (resource.resource_type, &*resource.resource_name);
    let lacking = resource.configs.iter().map(|config| (&*config.name, config.value.is_none()));
    let mut overrides = overrides_of(resource);
    if kind == CLIENT_METRICS {
        check_entries(lacking)?;
        let names = MetricsSubscription::describe(None).into_iter().map(|it| it.name.to_string());
        return alter_subscription(broker, name, replacing(names, overrides), validate_only).await;
    }
    let resource = resource_of(broker, kind, name, lacking)?;
    let is_operator = Guard::new(&broker.image(), peer, ApiKey::AlterConfigs)
        .allows(acl::Operation::Alter, Resource::CLUSTER);
    if resource == ConfigResource::Broker(None) && !is_operator {
        // The authorizer has found the lists unchanged, but the controller may have newer ones.
        overrides.retain(|name, _| !NodeStates::is_setting(name));
    }
    submit_change(broker, Command::ReplaceConfig { resource, overrides, validate_only }).await
}

/// The settings that the resource is to have.
pub(in crate::handler) fn overrides_of(resource: &AlterConfigsResource) -> Overrides {
    let pairs = resource.configs.iter().filter_map(|it| Some((&it.name, it.value.as_ref()?)));
    pairs.map(|(name, value)| (name.to_string(), value.to_string())).collect_map()
}

/// The changes that set `after`, and delete the others of `names`.
fn replacing(names: impl Iterator<Item = String>, after: Overrides) -> Vec<Change> {
    let omitted = names.filter(|name| !after.contains_key(name));
    let omitted: Vec<_> = omitted.map(|name| (name, Operation::Delete)).collect();
    let all = after.into_iter().map(|(name, value)| (name, Operation::Set(value))).chain(omitted);
    all.map(|(name, operation)| Change { name, operation }).collect()
}
