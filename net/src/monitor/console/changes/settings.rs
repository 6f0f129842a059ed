//! The job that changes a topic's settings.

use std::collections::BTreeMap;

use millrace_engine::config::{Overrides, Scope, TopicConfig, ignored_change};
use serde::Deserialize;
use serde_json::json;

use super::{
    Command, Item, Job, Plan, Report, User,
    usage::{Usage, sizes},
};
use crate::{
    client::{
        admin::{AlterOp, ConfigSource, Resource},
        cluster::TopicInfo,
        error::{ClientError, Result},
    },
    layout::counted,
};

/// The settings that the form does not name stay as they are. `None` removes the topic's own value.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Settings {
    topic: String,
    settings: BTreeMap<String, Option<String>>,
}

impl Job for Settings {
    type Work = Vec<AlterOp>;

    fn commands(&self) -> Vec<Command> {
        let command = Command::new("topics alter").option("topic", &self.topic);
        vec![self.settings.iter().fold(command, |all, (name, value)| match value {
            Some(value) => all.option("config", format_args!("{name}={value}")),
            None => all.option("delete-config", name),
        })]
    }

    fn plan(&self, user: &mut User) -> Result<(Plan, Self::Work)> {
        let topic = user.topic(&self.topic)?;
        let all = user.admin.describe_configs(&Resource::Topic(self.topic.clone()), None)?;
        let own = all.into_iter().filter(|it| it.source == ConfigSource::DynamicTopicConfig);
        let old: Overrides = own.filter_map(|it| Some((it.name, it.value?))).collect();
        let mut changed = self.settings.clone();
        changed.retain(|name, value| old.get(name) != value.as_ref());
        let mut new = old.clone();
        let change = |(name, value): (&String, &Option<String>)| {
            let Some(value) = value else {
                new.remove(name);
                return AlterOp::Delete(name.clone());
            };
            new.insert(name.clone(), value.clone());
            AlterOp::Set(name.clone(), value.clone())
        };
        let changes = Vec::from_iter(changed.iter().map(change));
        let request = [(self.topic.clone(), changes.clone())];
        if let Some((_, error)) = user.admin.validate_topic_configs(&request)?.pop() {
            return Err(error);
        }
        let defaults = TopicConfig::describe(user.viewer.image().config(), &Overrides::new());
        let item = |(name, value): (&String, &Option<String>)| {
            let default = defaults.iter().flatten().find(|it| it.name == *name);
            let default = default.and_then(|it| it.value.as_ref()).filter(|it| !it.is_empty());
            let note = default.map(|it| format!("The default is {it}.")).unwrap_or_default();
            Item::new(name, old.get(name).cloned(), value.clone()).with_note(note)
        };
        let undo = BTreeMap::from_iter(changed.keys().map(|name| (name, old.get(name))));
        let mut warnings = losses(user, &topic, &old, &new)?;
        warnings.extend(without_effect(changed.keys().filter(|it| new.contains_key(*it))));
        let plan = Plan {
            title: format!("Change the settings of the topic {}", self.topic),
            items: changed.iter().map(item).collect(),
            basis: json!(topic.topic_id.to_string()),
            warnings,
            undo: Some(("topic-settings", json!({ "topic": self.topic, "settings": undo }))),
            ..Plan::default()
        };
        Ok((plan, changes))
    }

    fn apply(&self, changes: Self::Work, user: &mut User) -> Result<Report> {
        let topic = Resource::Topic(self.topic.clone());
        user.admin.alter_configs(&topic, &changes).map(|()| Report::default())
    }
}

/// A warning for each of these topic settings that Millrace ignores.
pub(super) fn without_effect<'a>(names: impl Iterator<Item = &'a String>) -> Vec<String> {
    names.filter_map(|name| ignored_change(Scope::Topic, name)).collect()
}

/// A warning for each way in which the `new` settings delete records that the `old` ones keep.
fn losses(
    user: &mut User,
    topic: &TopicInfo,
    old: &Overrides,
    new: &Overrides,
) -> Result<Vec<String>> {
    let is_tiered = |own: &Overrides| {
        own.get("remote.storage.enable").is_some_and(|it| it.trim().eq_ignore_ascii_case("true"))
    };
    let was_tiered = is_tiered(old);
    let mut warnings = Vec::new();
    if was_tiered && !is_tiered(new) {
        warnings.push("The records that are only in the bucket will be deleted.".to_owned());
    }
    let resolve = |own| {
        TopicConfig::resolve(user.viewer.image().config(), own)
            .map_err(|error| ClientError::invalid(error.to_string()))
    };
    let old = resolve(old)?;
    let new = resolve(new)?;
    let tighter = |limit: fn(&TopicConfig) -> Option<u64>| {
        let of = |it: &TopicConfig| limit(it).filter(|_| it.cleanup_policy.delete);
        of(&new).filter(|new| of(&old).is_none_or(|old| *new < old))
    };
    if let Some(age_ms) = tighter(|it| it.retention_ms) {
        warnings.push(match Usage::read(user, topic)?.older_than(user, age_ms)? {
            Some(0) => "Retention gets shorter. No record is old enough to be deleted yet.".into(),
            Some(count) => format!("Retention will delete up to {}.", counted(count, "record")),
            None => "Retention gets shorter, so it may delete records.".into(),
        });
    }
    if let Some(most) = tighter(|it| it.retention_bytes) {
        let sizes = sizes(user, topic).filter(|_| !was_tiered);
        let excess = sizes.map(|all| all.iter().map(|it| it.saturating_sub(most)).sum::<u64>());
        warnings.push(match excess {
            Some(0) => "The size limit gets lower. No partition is above it yet.".into(),
            Some(bytes) => format!("Retention will delete up to {bytes} bytes of old records."),
            None => "The size limit gets lower, so retention may delete records.".into(),
        });
    }
    if new.cleanup_policy.compact && !old.cleanup_policy.compact {
        let text = "Compaction will delete all but the latest record of each key, and producers \
                    cannot write records without a key.";
        warnings.push(text.to_owned());
    }
    if !warnings.is_empty() {
        warnings.push("An undo restores the settings, but no deleted record.".to_owned());
    }
    Ok(warnings)
}
