//! TLS with rustls: a [`Context`] holds the current certificates and starts [`Session`]s.

mod config;
mod session;
mod transport;
mod verifier;

use std::{
    hash::{DefaultHasher, Hash, Hasher},
    sync::{Arc, Mutex},
};

use rustls::{ClientConfig, ClientConnection, ServerConfig, ServerConnection};

pub(super) use self::config::{ClientAuth, Role};
pub use self::session::Session;
pub(crate) use self::transport::Transport;
use super::{
    Result, Settings,
    certificate::Certificate,
    keystore::{KEY_FILES, TRUST_FILES},
    lock,
    principal_rules::PrincipalRules,
    settings::read_file,
};

/// The TLS settings of a listener or a client, and what was last loaded from their files.
pub(crate) struct Context {
    settings: Settings,
    role: Role,
    rules: PrincipalRules,
    loaded: Mutex<config::Loaded>,
    /// A hash of the files at the last attempt to load them.
    fingerprint: Mutex<u64>,
}

impl Context {
    pub(super) fn load(settings: &Settings, role: Role) -> Result<Arc<Self>> {
        let rules = settings.get("ssl.principal.mapping.rules").unwrap_or("DEFAULT");
        Ok(Arc::new(Self {
            rules: PrincipalRules::parse(rules)?,
            fingerprint: fingerprint(settings).into(),
            loaded: config::load(settings, role)?.into(),
            settings: settings.clone(),
            role,
        }))
    }

    /// Loads the files if they have changed, and returns whether they have. After an error the
    /// previous certificates stay in use.
    pub(super) fn reload(&self) -> Result<bool> {
        let current = fingerprint(&self.settings);
        if std::mem::replace(&mut *lock(&self.fingerprint), current) == current {
            return Ok(false);
        }
        let loaded = config::load(&self.settings, self.role)?;
        if let Some(new) = &loaded.certificate {
            if new.expiry_s() < rustls::pki_types::UnixTime::now().as_secs() {
                return Err("the new certificate has expired".into());
            }
            let names_node = matches!(self.role, Role::Peer(ClientAuth::Required));
            if names_node && self.rules.user(&new.subject()) != self.own_user() {
                return Err("the new certificate names another user, which needs a restart".into());
            }
        }
        *lock(&self.loaded) = loaded;
        Ok(true)
    }

    /// For `keystore` and `truststore`, the Unix time at which the first certificate expires.
    pub(super) fn expiries(&self) -> Vec<(&'static str, u64)> {
        lock(&self.loaded).expiries.clone()
    }

    pub(crate) fn server_config(&self) -> Arc<ServerConfig> {
        lock(&self.loaded).server.clone().expect("only a listener's context accepts")
    }

    pub(super) fn client_config(&self) -> Arc<ClientConfig> {
        lock(&self.loaded).client.clone().expect("only a client's or a peer's context connects")
    }

    /// The session of a connection that was accepted.
    pub(crate) fn accept(&self) -> Result<Session> {
        let connection = ServerConnection::new(self.server_config());
        Ok(Session::new(connection.map_err(|error| error.to_string())?.into()))
    }

    /// The session of a connection to `host`. It generates keys, so it is not for a shard's thread.
    pub(crate) fn connect(&self, host: &str) -> Result<Session> {
        let connection = ClientConnection::new(self.client_config(), server_name(host)?);
        Ok(Session::new(connection.map_err(|error| error.to_string())?.into()))
    }

    /// The user that this side's own certificate names.
    pub(super) fn own_user(&self) -> Result<String> {
        let subject = lock(&self.loaded).certificate.as_ref().map(Certificate::subject);
        self.rules.user(&subject.unwrap_or_default())
    }

    /// The user that a verified certificate names.
    pub(crate) fn user(&self, certificate: &[u8]) -> Result<String> {
        self.rules.user(&Certificate::parse(certificate)?.subject())
    }
}

pub(super) fn server_name(host: &str) -> Result<rustls::pki_types::ServerName<'static>> {
    let name = host.trim_matches(['[', ']']).to_owned();
    name.try_into().map_err(|_| format!("{host:?} is not a valid host name"))
}

fn fingerprint(settings: &Settings) -> u64 {
    let mut hasher = DefaultHasher::new();
    for path in KEY_FILES.iter().chain(&TRUST_FILES).filter_map(|name| settings.get(name)) {
        read_file(path).as_deref().hash(&mut hasher);
    }
    hasher.finish()
}
