//! The security settings of a [`BrokerConfig`]: those of each listener, and where its secrets are.

use std::collections::BTreeMap;

use super::{
    BROKER_DEFINITIONS, BrokerConfig, Origin, REGISTRY_LISTENER, SecurityProtocol,
    broker_definition,
    security::{METRICS_LISTENER, definition, is_of_listeners},
};
use crate::{text::shown_value, types::lean::LeanCollect};

const CLIENT_AUTH: &str = "ssl.client.auth";

impl BrokerConfig {
    /// The TLS and SASL settings of a listener, with defaults and secrets. A setting with the
    /// listener's prefix replaces the general one, and keeps the prefix of its SASL mechanism.
    ///
    /// As in Kafka (KIP-684), a general `ssl.client.auth` applies only to the protocol `SSL`.
    #[must_use]
    pub fn listener_security(
        &self,
        listener: &str,
        protocol: SecurityProtocol,
    ) -> BTreeMap<String, String> {
        let prefix = format!("listener.name.{}.", listener.to_ascii_lowercase());
        let given = self.startup().security.iter();
        let given = given.map(|(name, given)| (name.as_str(), given.value.to_string()));
        let is_http = [METRICS_LISTENER, REGISTRY_LISTENER].contains(&listener)
            && self.listeners.iter().all(|it| it.name != listener);
        let is_ssl = protocol == SecurityProtocol::Ssl && !is_http;
        let defaults =
            BROKER_DEFINITIONS.iter().filter_map(|it| Some((it.name, it.default?.into())));
        let general = defaults
            .chain(given.clone())
            .filter(|(name, _)| is_of_listeners(name) && (*name != CLIENT_AUTH || is_ssl));
        let own = given.filter_map(|(name, text)| Some((name.strip_prefix(&prefix)?, text)));
        general.chain(own).map(|(name, text)| (name.to_owned(), text)).collect_map()
    }

    /// The variable `KAFKA_OPTS`, which may name a JAAS file and may have secrets in it.
    #[must_use]
    pub fn java_options(&self) -> &str {
        &self.startup().java_options
    }

    /// The security settings that [`BrokerConfig::explain`] lacks, with secrets hidden.
    pub fn explain_security(&self) -> impl Iterator<Item = (&String, String, &Origin)> {
        let all = self.startup().security.iter();
        all.filter(|(name, _)| broker_definition(name).is_none())
            .map(|(name, it)| (name, shown_value(name, &it.value.to_string()), &it.origin))
    }

    /// The key stores in use, and the settings file if it has a password in it.
    pub fn files_with_secrets(&self) -> impl Iterator<Item = &String> {
        self.startup().files_with_secrets.iter()
    }

    /// Whether a dynamic change would seem to alter TLS or SASL. Setting the path that is in use,
    /// which is how Kafka is told to reload a store, is no such change.
    pub(super) fn changes_security(&self, name: &str, text: &str) -> bool {
        let Some(definition) = definition(name) else { return false };
        let (given, dynamic) = (&self.startup().security, self.dynamic());
        let current = given.get(&name.to_ascii_lowercase()).or_else(|| given.get(definition.name));
        self.startup().is_secured
            && current.is_none_or(|it| it.value.to_string() != text)
            && dynamic.own.get(name).is_none_or(|stored| stored != text)
    }
}
