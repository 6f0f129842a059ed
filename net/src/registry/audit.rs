//! The registry's audit events. Their values come from the records that a request stores.

use millrace_engine::types::lean::LeanCollect;
use serde_json::{Value, json};

use super::{
    keys::Dek,
    record::{Fields, Key, Record, number},
    request::Request,
    store::{Store, Version},
    subject::{IDS_NAME, name_of},
};
use crate::audit::{Activity, Outcome, Resource};

const SUBJECT: &str = "Subject";
const CONTEXT: &str = "Context";
const KEY: &str = "EncryptionKey";

/// The only fields that are copied. Schema texts and key material are not among them.
const SHOWN: [&str; 13] = [
    "alias",
    "aliasForDeks",
    "compatibility",
    "compatibilityGroup",
    "compatibilityLevel",
    "compatibilityPolicy",
    "deleted",
    "id",
    "kmsType",
    "mode",
    "normalize",
    "validateFields",
    "validateNewSchemas",
];

/// These may hold a KMS's credentials, so an event only says that they are set.
const HIDDEN: [&str; 5] =
    ["defaultMetadata", "defaultRuleSet", "kmsProps", "overrideMetadata", "overrideRuleSet"];

fn values(fields: &Fields) -> Value {
    let value = |(name, it): (&String, &Value)| match &**name {
        name if SHOWN.contains(&name) && !it.is_object() && !it.is_array() => Some(it.clone()),
        name if HIDDEN.contains(&name) && !it.is_null() => Some(json!({ "hidden": true })),
        _ => None,
    };
    fields.iter().filter_map(|field| Some((field.0.clone(), value(field)?))).collect()
}

fn resource(kind: &'static str, name: &str, data: Value) -> Resource {
    Resource { kind, name: name.to_owned(), data, outcome: Outcome::Success }
}

/// The operation of a request that asks for a change, and its resource in case it stores nothing.
pub(super) fn operation_of(request: &Request) -> Option<(&'static str, Activity, Resource)> {
    let path = Vec::from_iter(request.path.iter().map(String::as_str));
    let method = request.method.as_str();
    let subject = |path: &[&str]| request.qualified(path.first().copied().unwrap_or_default());
    let (operation, kind, name) = match (method, &path[..]) {
        ("POST", ["subjects", name, "versions"]) => ("RegisterSchema", SUBJECT, subject(&[*name])),
        ("DELETE", ["subjects", rest @ ..]) => ("DeleteSchema", SUBJECT, subject(rest)),
        ("PUT" | "DELETE", ["config", rest @ ..]) => {
            ("AlterRegistryConfig", SUBJECT, subject(rest))
        }
        ("PUT" | "DELETE", ["mode", rest @ ..]) => ("AlterRegistryMode", SUBJECT, subject(rest)),
        ("DELETE", ["contexts", name]) => ("DeleteRegistryContext", CONTEXT, (*name).to_owned()),
        ("POST" | "PUT" | "DELETE", ["dek-registry", "v1", "keks", rest @ ..]) => {
            let name = rest.first().copied().or_else(|| request.body.get("name")?.as_str());
            ("AlterEncryptionKey", KEY, name.unwrap_or_default().to_owned())
        }
        _ => return None,
    };
    let (activity, new) = match method {
        "POST" => (Activity::Create, values(&request.body)),
        "PUT" => (Activity::Update, values(&request.body)),
        _ => (Activity::Delete, Value::Null),
    };
    Some((operation, activity, resource(kind, &name, json!({ "new": new }))))
}

/// What `records` will change in `store`.
pub(super) fn changes_of(store: &Store, records: &[Record]) -> Vec<Resource> {
    let parsed = records.iter().filter_map(|record| {
        let value = record.value.as_ref().and_then(|it| serde_json::from_slice::<Fields>(it).ok());
        Some((Key::parse(&record.key)?.0, value))
    });
    let stored = |it: &Version| json!({ "id": it.id, "deleted": it.is_deleted });
    let mut changes = Vec::new();
    for (key, fields) in parsed.collect_map() {
        let (kind, name, mut data) = match &key {
            Key::Schema(subject, version) => {
                let old = store.versions(subject).get(version).map(stored);
                (SUBJECT, subject, json!({ "version": version, "old": old }))
            }
            Key::DeleteSubject(subject) => {
                let last = fields.and_then(|it| number(&it, "version")).unwrap_or(0);
                let all = store.versions(subject).range(..=last);
                changes.extend(all.filter(|it| !it.1.is_deleted).map(|(version, it)| {
                    let new = json!({ "id": it.id, "deleted": true });
                    let data = json!({ "version": version, "old": stored(it), "new": new });
                    resource(SUBJECT, subject, data)
                }));
                continue;
            }
            Key::Setting(setting, scope) if name_of(scope) != IDS_NAME => {
                (SUBJECT, scope, json!({ "old": store.setting(*setting, scope).map(values) }))
            }
            Key::Context(context) => {
                let old = store.context(context).is_recorded.then(|| json!({}));
                (CONTEXT, context, json!({ "old": old }))
            }
            Key::Encryption(id) => {
                let dek = id.dek.as_ref().map(|Dek { subject, algorithm, version }| {
                    json!({ "subject": subject, "algorithm": algorithm, "version": version })
                });
                let mut data = dek.unwrap_or_default();
                data["old"] = store.keys().get(id).map(values).into();
                (KEY, &id.kek, data)
            }
            Key::Setting(..) | Key::ClearSubject(_) | Key::Other => continue,
        };
        data["new"] = fields.as_ref().map(values).into();
        if !(data["old"].is_null() && data["new"].is_null()) {
            changes.push(resource(kind, name, data));
        }
    }
    changes
}
