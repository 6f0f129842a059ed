//! What changes of settings come to, for each kind of what has them.
//!
//! Owns which refusal each fault is, as Kafka's controller and brokers have them: a broker's
//! settings that cannot be are an invalid request, those of a topic or a group an invalid setting.

use super::{
    command::{ConfigResource, Refusal},
    plan::{Plan, PlanOutcome, check_lengths, invalid},
};
use crate::{
    config::{
        self, Change, ConfigError, DynamicSettings, GroupSettings, NodeStates, Overrides,
        RESTRICTIONS, Scope,
    },
    limits,
    meta::{
        image::state::State,
        records::{name, record::Record},
    },
    types::NodeId,
};

const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";

/// Refuses a name that no dead-letter topic can have. An empty one turns dead letters off.
fn check_dead_letter_topic(name: &str) -> Result<(), Refusal> {
    let checked = match name {
        "" => Ok(()),
        _ if name.starts_with("__") => Err("The name must not start with '__'.".to_owned()),
        _ => name::check(name),
    };
    checked.map_err(|why| {
        invalid(ConfigError::new(DEAD_LETTER_TOPIC, format!("{DEAD_LETTER_TOPIC}: {why}")))
    })
}

impl State {
    pub(super) fn plan_changes(
        &self,
        resource: &ConfigResource,
        changes: &[Change],
        validate_only: bool,
    ) -> Result<Plan, Refusal> {
        let none = Overrides::new();
        let (scope, before) = match resource {
            ConfigResource::Topic(name) => (Scope::Topic, &self.known(name)?.overrides),
            ConfigResource::Broker(node) => {
                (Scope::Broker, self.image().broker_overrides().get(node).unwrap_or(&none))
            }
            ConfigResource::Group(group) => {
                let known = self.image().group_overrides(group);
                (Scope::Group, known.map_or(&none, |overrides| overrides))
            }
        };
        let after = config::apply(scope, self.broker(), before, changes).map_err(invalid)?;
        self.plan_settings(resource, after, validate_only)
    }

    /// Plans to replace all settings of `resource`. The [`NodeStates`] that are left out stay.
    pub(super) fn plan_replacement(
        &self,
        resource: &ConfigResource,
        mut overrides: Overrides,
        validate_only: bool,
    ) -> Result<Plan, Refusal> {
        let defaults = self.image().broker_overrides().get(&None);
        if let (ConfigResource::Broker(None), Some(before)) = (resource, defaults) {
            overrides = NodeStates::carry_over(before, overrides);
        }
        self.plan_settings(resource, overrides, validate_only)
    }

    /// Plans that `resource` has these settings and no others.
    fn plan_settings(
        &self,
        resource: &ConfigResource,
        overrides: Overrides,
        validate_only: bool,
    ) -> Result<Plan, Refusal> {
        match resource {
            ConfigResource::Topic(name) => {
                self.plan_topic_settings(self.known(name)?, overrides, validate_only)
            }
            ConfigResource::Broker(node) => {
                self.plan_broker_settings(*node, overrides, validate_only)
            }
            ConfigResource::Group(group) => {
                self.plan_group_settings(group, overrides, validate_only)
            }
        }
    }

    fn plan_broker_settings(
        &self,
        node: Option<NodeId>,
        mut overrides: Overrides,
        validate_only: bool,
    ) -> Result<Plan, Refusal> {
        let is_own = node == Some(self.image().node_id());
        if let Some(other) = node.filter(|node| !is_own && !self.image().has_broker(*node)) {
            return Err(Refusal::InvalidRequest(format!("Broker {} does not exist.", other.0)));
        }
        check_lengths(&overrides)?;
        let checked = self.broker().check_dynamic(&overrides, node.is_some());
        checked.map_err(|error| Refusal::InvalidRequest(error.to_string()))?;
        if is_own {
            self.put_restrictions(&mut overrides)?;
        }
        let before = self.image().broker_overrides().get(&node);
        let is_same = before.map_or(overrides.is_empty(), |before| *before == overrides);
        let record = Record::BrokerConfigChanged { node, overrides };
        // A topic's own settings may not go together with the new ones that it falls back to.
        let mut after = self.clone();
        after.apply(&record).map_err(|error| Refusal::InvalidRequest(error.to_string()))?;
        self.check_tier_settings(after.image())?;
        self.keep_schemas_compacted_by_default(after.image())?;
        let begins_auditing = after.broker().audits() && !self.broker().audits();
        let mut records =
            Vec::from_iter(if begins_auditing { self.plan_auditing()? } else { None });
        records.extend((!is_same).then_some(record));
        Ok(Plan { records, validate_only, answer: PlanOutcome::SettingsAltered })
    }

    /// Adds the restrictions that follow from a member's new dynamic settings to those settings.
    fn put_restrictions(&self, own: &mut Overrides) -> Result<(), Refusal> {
        let dynamic = DynamicSettings { own: own.clone(), ..self.broker().dynamic().clone() };
        let after = self.broker().with_dynamic(dynamic);
        let after = after.map_err(|error| Refusal::InvalidRequest(error.to_string()))?;
        match after.restrictions().filter(|_| self.image().is_replicated()) {
            Some(value) => own.insert(RESTRICTIONS.to_owned(), value),
            None => own.remove(RESTRICTIONS),
        };
        Ok(())
    }

    fn plan_group_settings(
        &self,
        group: &str,
        overrides: Overrides,
        validate_only: bool,
    ) -> Result<Plan, Refusal> {
        if group.is_empty() {
            let message = "Default group resources are not allowed.";
            return Err(Refusal::InvalidRequest(message.to_owned()));
        }
        let most = limits::METADATA_GROUP_ID_BYTES_MAX;
        if group.len() > most {
            let message = format!("The group ID is longer than {most} bytes.");
            return Err(Refusal::InvalidRequest(message));
        }
        check_lengths(&overrides)?;
        GroupSettings::check(self.broker(), &overrides).map_err(invalid)?;
        let most = self.broker().metadata_limits().group_settings;
        let before = self.image().group_overrides(group);
        // A name that an earlier release has stored does not keep other settings from changing.
        let name = overrides.get(DEAD_LETTER_TOPIC);
        if name != before.and_then(|it| it.get(DEAD_LETTER_TOPIC)) {
            check_dead_letter_topic(name.map_or("", |it| it.trim()))?;
        }
        if before.is_none() && !overrides.is_empty() && self.image().group_count() >= most {
            let message = format!(
                "At most {most} groups can have their own configuration. Raise \
                 millrace.max.group.settings."
            );
            return Err(Refusal::InvalidRequest(message));
        }
        let is_same = before.map_or(overrides.is_empty(), |before| **before == overrides);
        let record = Record::GroupConfigChanged { group: group.to_owned(), overrides };
        let records = if is_same { Vec::new() } else { vec![record] };
        Ok(Plan { records, validate_only, answer: PlanOutcome::SettingsAltered })
    }
}
