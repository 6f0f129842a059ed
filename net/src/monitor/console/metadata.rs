//! Topic settings, ACLs, users, quotas, subscriptions and reassignments, from this node's copy of
//! the metadata.

use std::collections::BTreeMap;

use millrace_engine::{
    acl::{Acl, Filter, Operation, Resource},
    config::{Entry, EntrySource, TOPIC_DEFINITIONS, TopicConfig, Usage},
    meta::{Image, PartitionState, Topic},
    text::shown_value,
    types::{NodeId, lean::LeanSort},
};
use serde_json::{Value, json};

use super::{
    Viewer,
    refusal::{Refusal, Result},
    tables::{contains, paged},
    traffic::Sample,
};

/// All settings of the topic `name`, those that differ from the default first.
pub(super) fn settings(viewer: &Viewer, name: &str) -> Result<Value> {
    let topic = viewer.topic(Operation::DescribeConfigs, name)?;
    let entries = TopicConfig::describe(viewer.image().config(), &topic.overrides);
    let mut entries = entries.map_err(|error| Refusal::unavailable(error.to_string()))?;
    let source = |entry: &Entry| match entry.source {
        EntrySource::DynamicTopic => (0, "topic"),
        EntrySource::DynamicDefaultBroker => (1, "cluster"),
        EntrySource::Default => (3, "default"),
        _ => (2, "broker"),
    };
    entries.lean_sort_by_key(source);
    let row = |entry: &Entry| {
        let definition = TOPIC_DEFINITIONS.iter().find(|it| it.name == entry.name);
        json!({
            "name": entry.name,
            "value": entry.value.as_ref().map(|value| shown_value(&entry.name, value)),
            "source": source(entry).1,
            "doc": entry.doc,
            "hasEffect": definition.is_some_and(|it| it.usage == Usage::Honoured),
        })
    };
    Ok(json!({ "rows": entries.iter().map(row).collect::<Vec<_>>() }))
}

/// The ACLs whose principal or resource name contains `filter`.
pub(super) fn acls(viewer: &Viewer, filter: &str, page: usize) -> Result<Value> {
    viewer.require_cluster()?;
    let (image, all) = (viewer.image(), Filter::default());
    let filter = contains(filter);
    let is_wanted = |acl: &Acl| filter(&acl.name) || filter(&acl.entry.principal);
    let rows: Vec<_> = image.acls().matching(&all).filter(is_wanted).collect();
    let mut table = paged(&rows, page, |acl| {
        json!({
            "principal": &*acl.entry.principal,
            "permission": acl.entry.permission.name(),
            "operation": acl.entry.operation.name(),
            "type": acl.kind.name(),
            "name": &*acl.name,
            "pattern": acl.pattern.name(),
            "host": &*acl.entry.host,
        })
    });
    table["hasAuthorizer"] = image.config().security.authorizer.is_some().into();
    Ok(table)
}

/// The SCRAM users whose name contains `filter`, with their mechanisms.
pub(super) fn users(viewer: &Viewer, filter: &str, page: usize) -> Result<Value> {
    let filter = contains(filter);
    let all = viewer.require_cluster()?.image().scram_credentials();
    let mut users = BTreeMap::<_, Vec<_>>::new();
    for (user, mechanism, _) in all.filter(|it| filter(it.0)) {
        users.entry(user).or_default().push(mechanism.name());
    }
    Ok(paged(&Vec::from_iter(users), page, |it| json!({ "name": it.0, "mechanisms": it.1 })))
}

/// The quotas of the entities that have a name which contains `filter`.
pub(super) fn quotas(viewer: &Viewer, filter: &str, page: usize) -> Result<Value> {
    viewer.require(Operation::DescribeConfigs, Resource::CLUSTER)?;
    let filter = contains(filter);
    let mut rows = Vec::from_iter(viewer.image().quotas().iter());
    rows.retain(|(entity, _)| entity.parts().any(|it| filter(it.1.text().unwrap_or_default())));
    Ok(paged(&rows, page, |(entity, values)| {
        let entity: Value = entity.parts().map(|(kind, name)| (kind, name.text())).collect();
        let values: Value = values.iter().map(|(key, value)| (key.name(), value)).collect();
        json!({ "entity": entity, "values": values })
    }))
}

/// The subscriptions to client metrics.
pub(super) fn subscriptions(viewer: &Viewer, page: usize) -> Result<Value> {
    viewer.require(Operation::DescribeConfigs, Resource::CLUSTER)?;
    let rows: Vec<_> = viewer.image().metrics_subscriptions().collect();
    Ok(paged(&rows, page, |(name, subscription)| {
        json!({
            "name": name,
            "metrics": subscription.prefixes().join(", "),
            "match": subscription.settings().get("match"),
            "intervalMs": subscription.interval_ms(),
        })
    }))
}

/// The partitions that are being reassigned, with the bytes that their new replicas have copied.
pub(super) fn reassignments(image: &Image, sample: Option<&Sample>, page: usize) -> Value {
    let mut rows: Vec<(&Topic, i32, &PartitionState)> = Vec::new();
    for topic in image.topics() {
        let moving = (0..).zip(&topic.partitions).filter(|(_, state)| state.is_reassigning());
        rows.extend(moving.map(|(index, state)| (&**topic, index, state)));
    }
    paged(&rows, page, |(topic, index, state)| {
        let size_on = |node| sample?.log(topic.id, *index)?.size_on(node);
        let without = |nodes: &[NodeId]| -> Vec<i32> {
            state.replicas.iter().filter(|it| !nodes.contains(it)).map(|it| it.0).collect()
        };
        let copy = |node: &NodeId| {
            let (is_in_sync, bytes) = (state.isr.contains(node), size_on(*node));
            json!({ "node": node.0, "isInSync": is_in_sync, "bytes": bytes })
        };
        json!({
            "topic": &*topic.name,
            "partition": index,
            "from": without(&state.adding),
            "to": without(&state.removing),
            "sizeBytes": size_on(state.leader),
            "copies": state.adding.iter().map(copy).collect::<Vec<_>>(),
        })
    })
}
