//! One profile: the address of a cluster, and the settings that a client needs to reach it.

use std::{collections::BTreeMap, fmt};

use millrace_engine::text::shown_value;
use millrace_net::client::{
    config::ClientConfig,
    error::ClientError,
    links::bootstrap,
    security::{ClientSecurity, SecuritySettings},
};

use crate::failure::{Failure, Outcome};

/// The setting that every profile has.
pub(crate) const SERVERS: &str = "bootstrap.servers";

/// The address of a schema registry. These three have the names of Confluent's clients.
pub(crate) const URL: &str = "schema.registry.url";

/// `USER:PASSWORD` for that registry.
pub(crate) const LOGIN: &str = "basic.auth.user.info";

/// A PEM file with the authorities of its certificate.
pub(crate) const TRUSTSTORE: &str = "schema.registry.ssl.truststore.location";

/// The settings that are not for a Kafka client.
pub(crate) const REGISTRY_SETTINGS: [&str; 3] = [URL, LOGIN, TRUSTSTORE];

const NAME_BYTES_MAX: usize = 64;

/// A profile with a valid name, a valid address and only connection settings. Settings of producers
/// and consumers are left out, so that no `group.id` or `acks` applies unnoticed.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Profile {
    name: String,
    settings: BTreeMap<String, String>,
}

impl Profile {
    /// The error is one line without secrets.
    pub(crate) fn new(name: &str, settings: BTreeMap<String, String>) -> Result<Self, String> {
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
        let starts_well = name.starts_with(|letter: char| letter.is_ascii_alphanumeric());
        if !starts_well || name.len() > NAME_BYTES_MAX || !name.chars().all(is_plain) {
            return Err(format!(
                "'{name}' is not a profile name; use up to {NAME_BYTES_MAX} ASCII letters, digits, \
                 dots, hyphens and underscores, starting with a letter or digit"
            ));
        }
        let profile = Self { name: name.to_owned(), settings };
        profile.check().map_err(|error| format!("profile {name}: {error}"))?;
        Ok(profile)
    }

    fn check(&self) -> Result<(), ClientError> {
        self.apply(&mut ClientConfig::new(""))?;
        if self.servers().contains('@') {
            return Err(ClientError::invalid("an address cannot hold a login; expected HOST:PORT"));
        }
        bootstrap(self.servers()).map_err(|error| error.during(SERVERS))?;
        self.security().check_protocol()
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn servers(&self) -> &str {
        self.settings.get(SERVERS).map_or("", String::as_str)
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.settings.get(name).map(String::as_str)
    }

    /// All settings, including secrets.
    pub(super) fn settings(&self) -> impl Iterator<Item = (&str, &str)> {
        self.settings.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// All settings, with secrets hidden.
    pub(super) fn shown(&self) -> impl Iterator<Item = (&str, String)> {
        self.settings().map(|(name, value)| (name, shown_value(name, value)))
    }

    pub(super) fn security(&self) -> SecuritySettings {
        let mut security = SecuritySettings::default();
        self.settings().for_each(|(name, value)| _ = security.set_if_known(name, value));
        security
    }

    /// Sets the address and the other settings that are not about security.
    pub(crate) fn apply(&self, config: &mut ClientConfig) -> Result<(), ClientError> {
        for (name, value) in self.settings().filter(|it| !ClientSecurity::is_setting(it.0)) {
            if !REGISTRY_SETTINGS.contains(&name) && !config.set_if_known(name, value)? {
                return Err(ClientError::invalid(format!(
                    "{name} is not a connection setting; check its spelling or remove it"
                )));
            }
        }
        Ok(())
    }

    /// Adds the security settings that `own` lacks. If the command has any SASL setting, of the
    /// profile's login only the mechanism is added. Another token endpoint, for example, must not
    /// get the profile's secret.
    pub(crate) fn add_security(&self, own: &mut SecuritySettings, has_own_sasl: bool) {
        let has_mechanism = own.iter().any(|(name, _)| name.starts_with("sasl.mechanism"));
        for (name, value) in self.security().iter() {
            let is_replaced = match name.strip_prefix("sasl.") {
                Some("mechanism" | "mechanisms") => has_mechanism,
                Some(_) => has_own_sasl,
                None => own.get(name).is_some(),
            };
            if !is_replaced {
                own.set_if_known(name, value);
            }
        }
    }

    /// Fails if the profile has TLS or SASL settings, and `servers` has an address that it lacks.
    pub(crate) fn check_destination(&self, servers: &str) -> Outcome {
        if self.security().iter().all(|(_, value)| value.eq_ignore_ascii_case("PLAINTEXT")) {
            return Ok(());
        }
        let own = bootstrap(self.servers())?;
        let is_foreign = |address: &&str| !own.iter().any(|it| it.eq_ignore_ascii_case(address));
        match bootstrap(servers)?.into_iter().find(is_foreign) {
            None => Ok(()),
            Some(address) => Err(Failure::line(format!(
                "the credentials of profile {} are only for {}, not for {address}; create a \
                 profile for that address, or pass --command-config instead of --profile",
                self.name,
                self.servers()
            ))),
        }
    }
}

impl fmt::Debug for Profile {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Profile({})", self.name)
    }
}
