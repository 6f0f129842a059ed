//! Incremental changes to the settings of a resource (KIP-339).
//!
//! Owns what SET, DELETE, APPEND and SUBTRACT do to the stored texts. Whether the result is valid
//! is for the resource's own checks to say. On a refusal nothing has changed.

use std::collections::BTreeSet;

use super::{
    BrokerConfig, ConfigError, Overrides, broker_definition, client_metrics,
    definition::{Definition, Value, ValueType, split_list},
    group::group_definition,
    topic::{fallback, topic_definition},
};

/// One change to one setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The setting.
    pub name: String,
    /// What to do with it.
    pub operation: Operation,
}

/// What to do with a setting; APPEND and SUBTRACT are for lists alone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// The override becomes this text.
    Set(String),
    /// The override goes; the broker's setting or the default holds again.
    Delete,
    /// The items of this comma separated text join the list, unless there already.
    Append(String),
    /// The items of this comma separated text leave the list.
    Subtract(String),
}

/// What the settings belong to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// A topic.
    Topic,
    /// A broker, or all of them.
    Broker,
    /// A consumer group.
    Group,
}

/// The settings of a resource after `changes`, where it had `overrides` on `broker`. A setting
/// named twice, one that a topic or a group does not have (unless deleted) or a list operation on
/// something else is an error.
pub fn apply(
    scope: Scope,
    broker: &BrokerConfig,
    overrides: &Overrides,
    changes: &[Change],
) -> Result<Overrides, ConfigError> {
    let check_name = |name: &str| match scope {
        Scope::Broker => Ok(()),
        _ => scope.definition(name).map(drop),
    };
    apply_with(overrides, changes, check_name, |all, name, operation| {
        scope.list(broker, all, name, operation)
    })
}

/// As [`apply`], for a client metrics subscription.
pub fn apply_to_subscription(
    overrides: &Overrides,
    changes: &[Change],
) -> Result<Overrides, ConfigError> {
    let check_name = |name: &str| client_metrics::definition(name).map(drop);
    apply_with(overrides, changes, check_name, |all, name, operation| {
        check_is_list(client_metrics::definition(name)?, name, operation)?;
        Ok(all.get(name).map_or(Vec::new(), |text| split_list(text)))
    })
}

fn check_is_list(definition: &Definition, name: &str, operation: &str) -> Result<(), ConfigError> {
    if definition.rule.value_type() != ValueType::List {
        let message = format!("Can't {operation} to key {name} because its type is not LIST.");
        return Err(ConfigError::new(name, message));
    }
    Ok(())
}

fn apply_with(
    overrides: &Overrides,
    changes: &[Change],
    check_name: impl Fn(&str) -> Result<(), ConfigError>,
    list: impl Fn(&Overrides, &str, &str) -> Result<Vec<String>, ConfigError>,
) -> Result<Overrides, ConfigError> {
    let mut result = overrides.clone();
    let mut named = BTreeSet::new();
    for Change { name, operation } in changes {
        if !named.insert(name) {
            let message = format!("Error due to duplicate config keys: {name}");
            return Err(ConfigError::new(name.as_str(), message));
        }
        match operation {
            Operation::Set(text) => {
                check_name(name)?;
                result.insert(name.clone(), text.clone());
            }
            Operation::Delete => {
                result.remove(name);
            }
            Operation::Append(text) => {
                let mut items = list(&result, name, "APPEND")?;
                let mut known: BTreeSet<_> = items.iter().cloned().collect();
                items.extend(split_list(text).into_iter().filter(|it| known.insert(it.clone())));
                result.insert(name.clone(), items.join(","));
            }
            Operation::Subtract(text) => {
                let gone = BTreeSet::from_iter(split_list(text));
                let mut items = list(&result, name, "SUBTRACT")?;
                items.retain(|item| !gone.contains(item));
                result.insert(name.clone(), items.join(","));
            }
        }
    }
    Ok(result)
}

impl Scope {
    fn definition(self, name: &str) -> Result<&'static Definition, ConfigError> {
        match self {
            Self::Topic => topic_definition(name),
            Self::Group => group_definition(name),
            Self::Broker => broker_definition(name)
                .ok_or_else(|| ConfigError::new(name, format!("Unknown config name: {name}"))),
        }
    }

    /// The items that the list `name` has now, by override, broker setting or default; a broker's
    /// own list does not begin with what its file says.
    fn list(
        self,
        broker: &BrokerConfig,
        overrides: &Overrides,
        name: &str,
        operation: &str,
    ) -> Result<Vec<String>, ConfigError> {
        let definition = self.definition(name)?;
        check_is_list(definition, name, operation)?;
        if let Some(text) = overrides.get(name) {
            return Ok(split_list(text));
        }
        if self == Self::Broker {
            return Ok(split_list(definition.default.unwrap_or_default()));
        }
        match fallback(definition, broker.given_texts())? {
            Value::List(items) => Ok(items),
            other => unreachable!("{name} is a list, not {other:?}"),
        }
    }
}
