//! What one client listener asks of its connections.

use std::sync::Arc;

use millrace_engine::config::SecurityProtocol;

use super::{
    Result, Settings,
    keystore::TRUST_FILES,
    sasl::{Authenticator, Mechanism},
    tls::{self, ClientAuth, Role},
};
use crate::audit::AuditLog;

/// The default asks nothing.
#[derive(Default)]
pub(crate) struct ListenerSecurity {
    name: String,
    tls: Option<Arc<tls::Context>>,
    sasl: Option<Arc<Authenticator>>,
    requires_certificate: bool,
    /// The settings that name whose certificates it takes as logins. `None` if it takes none.
    trust: Option<[Option<String>; 3]>,
    audit: AuditLog,
}

impl ListenerSecurity {
    pub(super) fn load(
        name: &str,
        protocol: SecurityProtocol,
        settings: &Settings,
        audit: &AuditLog,
    ) -> Result<Self> {
        if protocol != SecurityProtocol::Plaintext {
            settings
                .refuse_plug_in("principal.builder.class", &["DefaultKafkaPrincipalBuilder"])?;
        }
        let auth = ClientAuth::of(settings);
        if auth != ClientAuth::None && !protocol.has_tls() {
            return Err("ssl.client.auth is set for it, but it does not use TLS".into());
        }
        let tls = protocol.has_tls().then(|| tls::Context::load(settings, Role::Server(auth)));
        Ok(Self {
            name: name.to_owned(),
            tls: tls.transpose()?,
            sasl: protocol.has_sasl().then(|| Authenticator::load(settings)).transpose()?,
            requires_certificate: auth == ClientAuth::Required,
            trust: (auth != ClientAuth::None && !protocol.has_sasl()).then(|| {
                [TRUST_FILES[0], TRUST_FILES[1], "ssl.truststore.certificates"]
                    .map(|name| settings.get(name).map(str::to_owned))
            }),
            audit: audit.clone(),
        })
    }

    pub(crate) fn audit(&self) -> &AuditLog {
        &self.audit
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn tls(&self) -> Option<&Arc<tls::Context>> {
        self.tls.as_ref()
    }

    pub(crate) fn sasl(&self) -> Option<&Arc<Authenticator>> {
        self.sasl.as_ref()
    }

    /// Whether a certificate that logs in at `other` does here too.
    pub(super) fn takes_certificates_of(&self, other: &Self) -> bool {
        self.trust.is_some() && self.trust == other.trust
    }

    /// What an operator must know if other hosts can reach the listener.
    pub(super) fn weakness(&self) -> Option<&'static str> {
        let reveals_secret = |it| !matches!(it, Mechanism::Scram(_));
        match (&self.sasl, &self.tls) {
            (None, _) if !self.requires_certificate => Some(UNAUTHENTICATED),
            (Some(sasl), None) if sasl.mechanisms().any(reveals_secret) => Some(UNENCRYPTED),
            _ => None,
        }
    }
}

pub(super) const UNAUTHENTICATED: &str = "accepts connections without authentication";
pub(super) const UNENCRYPTED: &str = "takes passwords or tokens without TLS";
