//! Finds the definition of a broker setting in the tables.

use super::{
    accepted_table::ACCEPTED_DEFINITIONS,
    authorizer_table::AUTHORIZER_DEFINITIONS,
    broker_table::BROKER_DEFINITIONS,
    client_metrics,
    definition::{Definition, ValueType},
    group_table::GROUP_DEFINITIONS,
    topic_table::TOPIC_DEFINITIONS,
};

/// The settings that a listener can have once for each SASL mechanism, prefixed with its name.
pub(super) const OF_A_MECHANISM: [&str; 5] = [
    "connections.max.reauth.ms",
    "sasl.jaas.config",
    "sasl.login.callback.handler.class",
    "sasl.login.class",
    "sasl.server.callback.handler.class",
];

/// The definition of the broker setting `name`, or `None` for one that is not known.
#[must_use]
pub fn broker_definition(name: &str) -> Option<&'static Definition> {
    [BROKER_DEFINITIONS, ACCEPTED_DEFINITIONS].into_iter().find_map(|table| {
        let at = table.binary_search_by(|known| known.name.cmp(name)).ok()?;
        table.get(at)
    })
}

/// Whether `name` is a setting of any resource that is known not to be a secret.
#[must_use]
pub fn is_public_setting(name: &str) -> bool {
    let tables = [TOPIC_DEFINITIONS, GROUP_DEFINITIONS];
    let other = || {
        tables.into_iter().flatten().chain(client_metrics::DEFINITIONS).find(|it| it.name == name)
    };
    let definition = ruling_definition(name).or_else(other);
    definition.is_some_and(|it| it.rule.value_type() != ValueType::Password)
}

/// The names of all broker settings.
pub(super) fn all_names() -> impl Iterator<Item = &'static str> {
    let tables = [BROKER_DEFINITIONS, ACCEPTED_DEFINITIONS, &AUTHORIZER_DEFINITIONS];
    tables.into_iter().flatten().map(|definition| definition.name)
}

/// Returns `SETTING` if `name` is `listener.name.NAME.SETTING`.
pub(super) fn of_listener(name: &str) -> Option<&str> {
    name.strip_prefix("listener.name.")?.split_once('.').map(|(_, setting)| setting)
}

pub(super) const CONNECTIONS: &str = "max.connections";
pub(super) const CREATION_RATE: &str = "max.connection.creation.rate";

/// The listener in upper case and the limit, if `name` is `listener.name.NAME.LIMIT`.
pub(super) fn limited_listener(name: &str) -> Option<(String, &'static str)> {
    let rest = name.strip_prefix("listener.name.")?;
    [CONNECTIONS, CREATION_RATE].into_iter().find_map(|limit| {
        let listener = rest.strip_suffix(limit)?.strip_suffix('.')?;
        Some((listener.to_ascii_uppercase(), limit))
    })
}

/// The definition that the value of `name` is checked against. If `name` has the prefix of a
/// listener, this is the definition of the setting without that prefix.
pub(super) fn ruling_definition(name: &str) -> Option<&'static Definition> {
    if let Some(definition) = broker_definition(name) {
        return Some(definition);
    }
    let setting = of_listener(name)?;
    let of_oauth = setting.strip_prefix("oauthbearer.").filter(|it| it.starts_with("sasl."));
    let setting = of_oauth.unwrap_or(setting);
    let of_mechanism = || OF_A_MECHANISM.into_iter().find(|known| setting.ends_with(known));
    broker_definition(setting).or_else(|| broker_definition(of_mechanism()?))
}
