//! The rules of the requests that change settings and quotas.

use std::collections::BTreeMap;

use millrace_engine::{
    config::Overrides,
    meta::Image,
    notice::{self, Level},
    quota::Entity,
    types::lean::LeanCollect,
};
use serde_json::{Value, json};

use crate::{
    handler::{
        api::describe_configs::{BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, TOPIC},
        shared::{
            Broker,
            audit::{Audited, Changes, Place, settings_values},
        },
    },
    wire::typed::{
        alter_client_quotas::{AlterClientQuotasRequest, AlterClientQuotasResponse},
        alter_configs::{AlterConfigsRequest, AlterConfigsResponse},
        incremental_alter_configs::{
            IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
        },
    },
};

/// A resource's type and name.
type Key<'a> = (i8, &'a str);

/// Settings with their values.
type Named<'a> = BTreeMap<&'a str, Option<&'a str>>;

/// The type in an event, and the resource's own settings.
fn settings_in(image: &Image, level: Level, (kind, name): Key<'_>) -> (&'static str, Overrides) {
    let dynamic = image.config().dynamic();
    let logger = Overrides::from([("root".to_owned(), level.name().to_owned())]);
    let (kind, own) = match kind {
        TOPIC => ("Topic", image.topic(name).map(|it| &it.overrides)),
        GROUP => ("Group", image.group_overrides(name).map(|it| &**it)),
        BROKER => ("Broker", Some(if name.is_empty() { &dynamic.all } else { &dynamic.own })),
        BROKER_LOGGER => ("BrokerLogger", Some(&logger)),
        CLIENT_METRICS => {
            ("ClientMetrics", image.metrics_subscription(name).map(|it| it.settings()))
        }
        _ => ("Other", None),
    };
    (kind, own.cloned().unwrap_or_default())
}

/// Adds each resource with the settings that the request names. A request that `replaces` all
/// settings also names those that it removes. Of a resource's results, a success counts.
fn add_settings<'a>(
    changes: &mut Changes<'_>,
    asked: Vec<(Key<'a>, Named<'a>)>,
    results: Vec<(Key<'a>, i16)>,
    replaces: bool,
) {
    let mut resources = BTreeMap::<Key<'a>, (Named<'a>, i16)>::new();
    for (key, code) in results {
        let known = &mut resources.entry(key).or_insert((Named::new(), code)).1;
        *known = if code == 0 { 0 } else { *known };
    }
    for (key, named) in asked {
        resources.entry(key).or_default().0.extend(named);
    }
    for (key, (named, code)) in resources {
        let (kind, old) = settings_in(&changes.before.image, changes.before.log_level, key);
        let (_, new) = settings_in(&changes.after, notice::level(), key);
        let removed = old.keys().filter(|name| replaces && (code != 0 || !new.contains_key(*name)));
        let mut all: Named<'_> = removed.map(|name| (&**name, None)).collect_map();
        all.extend(named.iter().map(|(name, value)| (*name, *value)));
        let values = |own: &Overrides| {
            settings_values(all.keys().map(|name| (*name, own.get(*name).map(String::as_str))))
        };
        let new = if code == 0 { values(&new) } else { settings_values(all.clone().into_iter()) };
        changes.add(Place::new(kind, key.1), code, json!({ "old": values(&old), "new": new }));
    }
}

/// The two requests have their own types with the same fields.
macro_rules! settings_rule {
    ($request:ty, $response:ty, replaces: $replaces:literal) => {
        impl Audited<$response> for $request {
            fn is_change(&self, _: &Broker) -> bool {
                !self.validate_only
            }

            fn describe(&self, response: &$response, changes: &mut Changes<'_>) {
                let asked = self.resources.iter().map(|it| {
                    let named = it.configs.iter().map(|it| (&*it.name, it.value.as_deref()));
                    ((it.resource_type, &*it.resource_name), named.collect_map())
                });
                let results = response.responses.iter();
                let results =
                    results.map(|it| ((it.resource_type, &*it.resource_name), it.error_code));
                add_settings(changes, asked.collect(), results.collect(), $replaces);
            }
        }
    };
}

settings_rule!(AlterConfigsRequest, AlterConfigsResponse, replaces: true);
settings_rule!(IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse, replaces: false);

impl Audited<AlterClientQuotasResponse> for AlterClientQuotasRequest {
    fn is_change(&self, _: &Broker) -> bool {
        !self.validate_only
    }

    fn describe(&self, response: &AlterClientQuotasResponse, changes: &mut Changes<'_>) {
        let codes = response.entries.iter().map(|entry| {
            let parts = entry.entity.iter().map(|it| (&*it.entity_type, it.entity_name.as_deref()));
            (parts.collect_map(), entry.error_code)
        });
        let codes = codes.collect_map();
        for entry in &self.entries {
            let parts = entry.entity.iter().map(|it| (&*it.entity_type, it.entity_name.as_deref()));
            let entity = Entity::parse(parts.clone()).ok();
            let parts = parts.collect_map();
            let values = |image: &Image| -> Value {
                let own = entity.as_ref().map(|it| image.quotas().of(it.as_deref()));
                let of = |name: &str| Some(own.as_ref()?.iter().find(|it| it.0.name() == name)?.1);
                entry.ops.iter().map(|it| (&*it.key, of(&it.key))).collect()
            };
            let (old, now) = (values(&changes.before.image), values(&changes.after));
            let asked = entry.ops.iter().map(|it| (&*it.key, (!it.remove).then_some(it.value)));
            let asked: Value = asked.collect();
            // As in Kafka, an entity that is named twice gets its first change, and an error.
            let is_made = old != now && now == asked;
            let code = codes.get(&parts).filter(|_| !is_made).copied().unwrap_or(0);
            let part = |(kind, name): (&&str, &Option<&str>)| {
                format!("{kind}={}", name.unwrap_or("<default>"))
            };
            let name = Vec::from_iter(parts.iter().rev().map(part)).join(",");
            let data = json!({ "entity": parts, "old": old, "new": asked });
            changes.add(Place::new("Quota", &name), code, data);
        }
    }
}
