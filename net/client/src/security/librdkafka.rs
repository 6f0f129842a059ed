//! The same settings for librdkafka, which reads neither JAAS nor JKS.

use std::collections::BTreeMap;

use super::{PROTOCOL, SecuritySettings};
use crate::{
    error::{ClientError, Result},
    security::{Settings, jaas::LoginModule, keystore::Store},
};

/// The settings that need no translation.
const UNCHANGED: [&str; 10] = [
    PROTOCOL,
    "sasl.mechanism",
    "sasl.mechanisms",
    "sasl.password",
    "sasl.username",
    "ssl.ca.pem",
    "ssl.certificate.pem",
    "ssl.curves.list",
    "ssl.key.password",
    "ssl.key.pem",
];

const HOST_CHECK: &str = "ssl.endpoint.identification.algorithm";

impl SecuritySettings {
    /// Returns librdkafka's settings for the same protocol, credentials and stores. Keys are PEM
    /// text without encryption. TLS versions and cipher suites are left to OpenSSL, and
    /// OAUTHBEARER also needs [`SecuritySettings::oauth_token`].
    ///
    /// # Errors
    /// As [`SecuritySettings::build`].
    pub fn for_librdkafka(&self) -> Result<BTreeMap<String, String>> {
        let (security, mut translated) = (self.build()?, BTreeMap::new());
        let mut set = |name: &str, value: &str| drop(translated.insert(name.into(), value.into()));
        self.iter().filter(|(name, _)| UNCHANGED.contains(name)).for_each(|it| set(it.0, it.1));
        if security.has_tls() {
            let stores: Settings = self.iter().collect();
            if let Some(store) = Store::trusted(&stores).map_err(ClientError::invalid)? {
                set("ssl.ca.pem", &store.certificates_pem());
            }
            if let Some(store) = Store::identity(&stores).map_err(ClientError::invalid)? {
                set("ssl.certificate.pem", &store.certificates_pem());
                set("ssl.key.pem", &store.key_pem());
            }
            if let Some(algorithm) = self.get(HOST_CHECK) {
                set(HOST_CHECK, if algorithm.is_empty() { "none" } else { algorithm });
            }
        }
        if let Some(text) = self.get("sasl.jaas.config").filter(|_| security.has_sasl()) {
            let module = LoginModule::parse(text).map_err(ClientError::invalid)?;
            for option in ["username", "password"] {
                if let Some(value) = module.option(option) {
                    set(&format!("sasl.{option}"), value);
                }
            }
        }
        Ok(translated)
    }

    /// Gets a token, if the mechanism is OAUTHBEARER.
    ///
    /// # Errors
    /// As [`SecuritySettings::build`], or if the token endpoint fails.
    pub fn oauth_token(&self) -> Result<Option<String>> {
        let exchange = self.build()?.sasl().map_err(ClientError::invalid)?;
        let Some(mut exchange) = exchange.filter(|it| it.mechanism() == "OAUTHBEARER") else {
            return Ok(None);
        };
        // The fields of the first message, as in RFC 7628.
        let message = exchange.step(&[]).map_err(ClientError::invalid)?.unwrap_or_default();
        let message = String::from_utf8_lossy(&message);
        Ok(message.split('\x01').find_map(|it| it.strip_prefix("auth=Bearer ")).map(str::to_owned))
    }
}
