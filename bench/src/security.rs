//! The TLS and SASL settings of a load, which are among its producer and consumer properties.

use millrace_engine::text::split_setting;
use millrace_net::client::{
    admin::Admin,
    config::{ClientConfig, ConsumerConfig, ProducerConfig},
    error::Result,
    security::{ClientSecurity, PROTOCOL, SecuritySettings},
};

use crate::scenario::Scenario;

/// The security settings in `own`. If those name no protocol, they add to the settings of the
/// `other` kind of client, so that securing one kind never leaves the other in plaintext.
pub(crate) fn among(own: &[String], other: &[String]) -> SecuritySettings {
    let collect = |lists: &[&[String]]| {
        let mut settings = SecuritySettings::default();
        for (name, value) in lists.iter().copied().flatten().filter_map(|it| split_setting(it)) {
            settings.set_if_known(name, value);
        }
        settings
    };
    let settings = collect(&[own]);
    if settings.get(PROTOCOL).is_some() { settings } else { collect(&[other, own]) }
}

/// Connects an admin client.
pub(crate) fn admin(servers: &str, security: &ClientSecurity) -> Result<Admin> {
    Admin::connect_secured(ClientConfig::new(servers), security)
}

impl Scenario {
    /// The security settings of producers and of the benchmark's admin calls.
    #[must_use]
    pub fn producer_security(&self) -> SecuritySettings {
        among(&self.producer_property, &self.consumer_property)
    }

    /// The security settings of consumers.
    #[must_use]
    pub fn consumer_security(&self) -> SecuritySettings {
        among(&self.consumer_property, &self.producer_property)
    }

    /// Whether any client uses TLS or SASL.
    #[must_use]
    pub fn is_secured(&self) -> bool {
        self.producer_security().is_secured() || self.consumer_security().is_secured()
    }

    /// Removes addresses and the settings that only other clients know, which could redirect
    /// credentials, turn verification off or load code. Returns their names.
    pub fn remove_foreign_settings(&mut self) -> Vec<String> {
        let is_foreign = |setting: &mut String| {
            let (name, value) = split_setting(setting).unwrap_or_default();
            let is_known = crate::compression::is_level(name)
                || ProducerConfig::new("").set_if_known(name, value).unwrap_or(false)
                || ConsumerConfig::new("").set_if_known(name, value).unwrap_or(false);
            !is_known || name == "bootstrap.servers"
        };
        let varied = self.remove_foreign_variations();
        let lists = [&mut self.producer_property, &mut self.consumer_property];
        let removed = lists.into_iter().flat_map(|list| list.extract_if(.., is_foreign));
        removed.filter_map(|it| Some(split_setting(&it)?.0.to_owned())).chain(varied).collect()
    }

    /// The same load, in which all clients have `settings` and no other security settings.
    #[must_use]
    pub fn with_security(&self, settings: &SecuritySettings) -> Self {
        let mut scenario = self.clone();
        for list in [&mut scenario.producer_property, &mut scenario.consumer_property] {
            list.retain(|it| !split_setting(it).is_some_and(|it| ClientSecurity::is_setting(it.0)));
            list.extend(settings.iter().map(|(name, value)| format!("{name}={value}")));
        }
        scenario
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_scenario_cannot_redirect_credentials() {
        let foreign = ["metadata.broker.list", "enable.ssl.certificate.verification"];
        let mut scenario = Scenario::parse("test", "name = 'a'").expect("valid");
        scenario.producer_property = vec![format!("{}=a:1", foreign[0]), "linger.ms=1".into()];
        scenario.consumer_property = vec![format!("{}=false", foreign[1])];
        assert_eq!(scenario.remove_foreign_settings(), foreign);
        assert_eq!(
            [scenario.producer_property, scenario.consumer_property].concat(),
            ["linger.ms=1"]
        );
    }
}
