//! The layer of dynamic broker settings, which overrides the settings given at startup.

use super::{
    ConfigError, Overrides, broker_definition,
    definition::{Definition, Value, ValueType},
    source::{Given, Origin, Settings},
};

/// The settings that were changed while the broker ran, as text. Unknown names are kept, as in
/// Kafka, whose plug-ins may read them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DynamicSettings {
    /// The cluster-wide defaults.
    pub all: Overrides,
    /// The settings of this broker, which override the cluster-wide defaults.
    pub own: Overrides,
}

/// Kafka's tools send these settings along with others, so a change to the current value is
/// accepted. The value given at startup stays in effect.
pub(super) const ONLY_AT_A_START: [&str; 2] = ["listeners", "listener.security.protocol.map"];

/// Overrides `settings` with the dynamic settings. Fails if one of them has an invalid value.
pub(super) fn put_over(
    settings: &mut Settings,
    dynamic: &DynamicSettings,
) -> Result<(), ConfigError> {
    for (changes, origin) in
        [(&dynamic.all, Origin::AllBrokers), (&dynamic.own, Origin::ThisBroker)]
    {
        for (name, text) in changes {
            // An unknown setting is stored, but has no effect.
            let Some(definition) = broker_definition(name) else { continue };
            if ONLY_AT_A_START.contains(&definition.name) {
                continue;
            }
            let value = checked(name, definition, text)?;
            let origin = origin.clone();
            settings.insert(definition.name, Given { definition, value, origin });
        }
    }
    Ok(())
}

/// Parses the dynamic value of `name`. The error hides a password.
pub(super) fn checked(
    name: &str,
    definition: &Definition,
    text: &str,
) -> Result<Value, ConfigError> {
    definition.rule.check(text).map_err(|reason| {
        let is_secret = definition.rule.value_type() == ValueType::Password;
        let shown = if is_secret { "[hidden]" } else { text };
        ConfigError::new(name, format!("Invalid value {shown} for configuration {name}: {reason}"))
    })
}
