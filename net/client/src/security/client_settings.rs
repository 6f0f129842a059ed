//! The TLS and SASL settings of a client, as text.

use std::{collections::BTreeMap, fmt};

use super::ClientSecurity;
use crate::error::{ClientError, Result};

/// The name of the setting that turns TLS and SASL on.
pub const PROTOCOL: &str = "security.protocol";

/// `security.protocol`, `ssl.*` and `sasl.*` as text. `Debug` shows only the names.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct SecuritySettings {
    pub(super) values: BTreeMap<String, String>,
}

impl SecuritySettings {
    /// Sets a setting by its Kafka name. Returns false if it is not a security setting.
    pub fn set_if_known(&mut self, name: &str, value: &str) -> bool {
        let is_known = ClientSecurity::is_setting(name);
        if is_known {
            self.values.insert(name.to_owned(), value.to_owned());
        }
        is_known
    }

    /// Returns the value of a setting.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    /// Returns all names and values, including secrets.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.values.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// Whether `security.protocol` asks for TLS or SASL.
    #[must_use]
    pub fn is_secured(&self) -> bool {
        self.get(PROTOCOL).is_some_and(|it| !it.trim().eq_ignore_ascii_case("PLAINTEXT"))
    }

    /// Checks that no setting is without effect because `security.protocol` is missing.
    ///
    /// # Errors
    /// `Invalid`, with the name of such a setting.
    pub fn check_protocol(&self) -> Result<()> {
        match self.values.keys().next() {
            Some(name) if self.get(PROTOCOL).is_none() => Err(ClientError::invalid(format!(
                "{name} has no effect without {PROTOCOL}; set that to SSL, SASL_SSL or \
                 SASL_PLAINTEXT"
            ))),
            _ => Ok(()),
        }
    }

    /// Checks the settings and reads the stores that they name.
    ///
    /// # Errors
    /// `Invalid`, with the setting to change.
    pub fn build(&self) -> Result<ClientSecurity> {
        if !self.is_secured() {
            return Ok(ClientSecurity::default());
        }
        ClientSecurity::from_settings(self.iter()).map_err(ClientError::invalid)
    }
}

impl fmt::Debug for SecuritySettings {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_set().entries(self.values.keys()).finish()
    }
}
