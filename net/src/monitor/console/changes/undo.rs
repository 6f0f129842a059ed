//! The forms that undo the change of an audit event, whichever client has made it.
//!
//! An undo is an ordinary job with the event's old values, so it has its own preview.

use std::collections::BTreeMap;

use millrace_engine::{meta::Image, types::uuid_text};
use serde_json::{Map, Value, json};

use crate::activity::{Entry, Resource};

/// The name of a job, and its form.
type Undo = (&'static str, Value);

/// An undo for each thing in `shown` that has one, with the index `at` of its first resource.
pub(in crate::monitor::console) fn undos(
    image: &Image,
    entry: &Entry,
    shown: &[Resource<'_>],
) -> Vec<Value> {
    let undo: fn(&[Resource<'_>]) -> Option<Undo> = match entry.operation() {
        // Some of the old values are missing.
        _ if entry.part().is_some() => return Vec::new(),
        "OffsetCommit" | "OffsetDelete" | "DeleteGroups" => offsets,
        "AlterShareGroupOffsets" | "DeleteShareGroupOffsets" => offsets,
        "AlterConfigs" | "IncrementalAlterConfigs" => settings,
        "AlterClientQuotas" => quotas,
        "CreateAcls" | "DeleteAcls" => acls,
        _ => return Vec::new(),
    };
    let mut changed = BTreeMap::<_, Vec<_>>::new();
    for it in entry.resources().filter(|it| is_changed(image, it)) {
        changed.entry((it.kind, it.name)).or_default().push(it);
    }
    let undos = shown.iter().enumerate().filter_map(|(at, it)| {
        let resources = changed.remove(&(it.kind, it.name))?;
        let (job, form) = undo(&resources)?;
        Some(json!({ "at": at, "job": job, "form": form, "after": after(&resources) }))
    });
    undos.collect()
}

/// The values that the event has left, by the names of its undo's items. The page warns if an item
/// has another value now.
fn after(resources: &[Resource<'_>]) -> Map<String, Value> {
    let mut all = Map::new();
    for Resource { data, .. } in resources {
        if let Some(topic) = data["topic"].as_str() {
            all.insert(format!("{topic}-{}", data["partition"]), data["new"]["offset"].clone());
        } else if let Some(new) = data["new"].as_object() {
            all.extend(new.clone());
        }
    }
    all
}

/// Whether the request may have changed it, and its topic has not been deleted or replaced since.
fn is_changed(image: &Image, resource: &Resource<'_>) -> bool {
    let Resource { name, data, .. } = *resource;
    let topic = image.topic(data["topic"].as_str().unwrap_or(name));
    let is_current = |id: &Value| topic.is_some_and(|it| *id == uuid_text(&it.id.0));
    resource.status() != "Failure"
        && (data.get("old") != data.get("new") || data["is_truncated"] == true)
        && data.get("topic_id").is_none_or(is_current)
}

fn offsets(resources: &[Resource<'_>]) -> Option<Undo> {
    let (group, share) = (resources[0].name, resources[0].kind == "ShareGroup");
    let mut offsets = json!({});
    for Resource { data, .. } in resources {
        let (topic, index) = (data["topic"].as_str()?, data["partition"].as_i64()?);
        let old = &data.get("old")?["offset"];
        // A share group cannot lose the start offset of a single partition.
        if !(share && old.is_null()) {
            offsets[topic][index.to_string()] = old.clone();
        }
    }
    let form = json!({ "group": group, "share": share, "to": "offsets", "offsets": offsets });
    (offsets != json!({})).then_some(("reset-offsets", form))
}

/// The old value of each setting or quota that has changed, unless one of them is hidden.
fn old_values(resources: &[Resource<'_>]) -> Option<Map<String, Value>> {
    let mut all = Map::new();
    for Resource { data, .. } in resources.iter().rev() {
        let old = data["old"].as_object()?.iter();
        let changed = old.filter(|(name, it)| it.is_object() || data["new"][name.as_str()] != **it);
        all.extend(changed.map(|(name, it)| (name.clone(), it.clone())));
    }
    (!all.values().any(Value::is_object)).then_some(all)
}

fn settings(resources: &[Resource<'_>]) -> Option<Undo> {
    let topic = resources.first().filter(|it| it.kind == "Topic")?.name;
    Some(("topic-settings", json!({ "topic": topic, "settings": old_values(resources)? })))
}

fn quotas(resources: &[Resource<'_>]) -> Option<Undo> {
    let entity = &resources[0].data["entity"];
    // A client that is named `<default>` has the same name in an event as the default.
    let is_one = resources.iter().all(|it| it.data["entity"] == *entity);
    is_one.then_some(("quotas", json!({ "entity": entity, "quotas": old_values(resources)? })))
}

fn acls(resources: &[Resource<'_>]) -> Option<Undo> {
    let remove = resources[0].data["new"].is_object();
    let acl = |it: &Resource<'_>| {
        let mut acl = it.data[if remove { "new" } else { "old" }].as_object()?.clone();
        acl.insert("name".to_owned(), it.name.into());
        // Without old values, the ACL may have existed before.
        it.data.get("old").map(|_| acl)
    };
    let acls = Vec::from_iter(resources.iter().filter_map(acl));
    (!acls.is_empty()).then(|| ("acls", json!({ "remove": remove, "acls": acls })))
}
