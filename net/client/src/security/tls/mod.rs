//! TLS with rustls: a `Context` holds the current certificates and starts [`Session`]s.

mod chain_builder;
mod config;
mod key_updates;
mod session;
mod transport;
mod trust;
mod verifier;

use std::{
    hash::{DefaultHasher, Hash, Hasher},
    sync::{Arc, Mutex, OnceLock},
};

use millrace_base::config::LAG_USER;
use rustls::{ClientConfig, ServerConfig, pki_types::UnixTime};

pub(crate) use self::chain_builder::ChainBuilder;
pub(super) use self::session::server_name;
pub use self::{
    config::{ClientAuth, Role, checks_host},
    session::Session,
    transport::Transport,
};
use super::{
    Result, Settings,
    certificate::Certificate,
    jaas::java_property,
    keystore::{KEY_FILES, TRUST_FILES},
    lock,
    principal_rules::PrincipalRules,
    sasl::RESERVED_USER,
    settings::read_file,
};

/// The TLS settings of a listener or a client, and what was last loaded from their files.
pub struct Context {
    settings: Settings,
    role: Role,
    rules: PrincipalRules,
    loaded: Mutex<config::Loaded>,
    /// A hash of the files at the last attempt to load them.
    fingerprint: Mutex<u64>,
    /// The Unix time from which these files are valid, if they were refused as too early.
    retry_at_s: Mutex<Option<u64>>,
    /// The host for which reloaded certificates must stay valid.
    own_host: OnceLock<String>,
}

impl Context {
    pub fn load(settings: &Settings, role: Role) -> Result<Arc<Self>> {
        let rules = settings.get("ssl.principal.mapping.rules").unwrap_or("DEFAULT");
        Ok(Arc::new(Self {
            rules: PrincipalRules::parse(rules)?,
            fingerprint: fingerprint(settings).into(),
            loaded: config::load(settings, role)?.into(),
            settings: settings.clone(),
            role,
            retry_at_s: Mutex::default(),
            own_host: OnceLock::new(),
        }))
    }

    /// Loads the files if they have changed, and returns whether they have. After an error the
    /// previous certificates stay in use. Files that are not valid yet are loaded once they are.
    pub fn reload(&self) -> Result<bool> {
        let current = fingerprint(&self.settings);
        let is_new = std::mem::replace(&mut *lock(&self.fingerprint), current) != current;
        let now_s = UnixTime::now().as_secs();
        let is_due = lock(&self.retry_at_s).take_if(|at_s| is_new || *at_s <= now_s).is_some();
        if !is_new && !is_due {
            return Ok(false);
        }
        let loaded = config::load(&self.settings, self.role)?;
        if let Some(new) = &loaded.certificate {
            if new.expiry_s() < now_s {
                return Err("the new certificate has expired".into());
            }
            let names_node = matches!(self.role, Role::Peer(ClientAuth::Required));
            if names_node && self.rules.user(&new.subject()) != self.own_user() {
                return Err(format!(
                    "the new certificate names another user than {}",
                    self.own_user()?
                ));
            }
        }
        if let wait_s @ 1.. = loaded.start_s.saturating_sub(now_s) {
            *lock(&self.retry_at_s) = Some(loaded.start_s);
            return Err(format!(
                "the new certificate becomes valid in {wait_s} s, and is used then"
            ));
        }
        let accepted = self.own_host.get().map(|host| loaded.connect_to_itself(host)).transpose();
        accepted.map_err(|why| format!("other nodes would refuse the new ones: {why}"))?;
        *lock(&self.loaded) = loaded;
        Ok(true)
    }

    /// Checks a node's certificate against its own trust store and `host`. If it passes, every
    /// reload must pass too.
    pub fn verify_as(&self, host: &str) -> Result<()> {
        lock(&self.loaded).connect_to_itself(host)?;
        self.own_host.get_or_init(|| host.to_owned());
        Ok(())
    }

    /// For `keystore` and `truststore`, the Unix time at which the first certificate expires.
    pub fn expiries(&self) -> Vec<(&'static str, u64)> {
        lock(&self.loaded).expiries.clone()
    }

    pub fn server_config(&self) -> Arc<ServerConfig> {
        lock(&self.loaded).server.clone().expect("only a listener's context accepts")
    }

    pub(super) fn client_config(&self) -> Arc<ClientConfig> {
        lock(&self.loaded).client.clone().expect("only a client's or a peer's context connects")
    }

    /// The session of a connection that was accepted.
    pub fn accept(&self) -> Result<Session> {
        Session::accept(self.server_config())
    }

    /// The session of a connection to `host`. It generates keys, so it is not for a shard's thread.
    pub fn connect(&self, host: &str) -> Result<Session> {
        Session::connect(self.client_config(), host)
    }

    /// The user that this side's own certificate names.
    pub fn own_user(&self) -> Result<String> {
        let subject = lock(&self.loaded).certificate.as_ref().map(Certificate::subject);
        self.rules.user(&subject.unwrap_or_default())
    }

    /// The user that a verified certificate names.
    pub fn user(&self, certificate: &[u8]) -> Result<String> {
        let user = self.rules.user(&Certificate::parse(certificate)?.subject())?;
        if user == LAG_USER { Err(RESERVED_USER.into()) } else { Ok(user) }
    }
}

/// Fails if Java's options ask for revoked certificates to be refused, as Kafka then does.
pub fn refuse_revocation_checks(java_options: &str) -> Result<()> {
    const NAME: &str = "com.sun.net.ssl.checkRevocation";
    if java_property(java_options, NAME).is_some_and(|it| it.eq_ignore_ascii_case("true")) {
        return Err(format!(
            "KAFKA_OPTS has -D{NAME}=true, but Millrace reads no revocation lists and would accept \
             revoked certificates; deny their users with ACLs or replace their authority, and \
             remove that option"
        ));
    }
    Ok(())
}

fn fingerprint(settings: &Settings) -> u64 {
    let mut hasher = DefaultHasher::new();
    for path in KEY_FILES.iter().chain(&TRUST_FILES).filter_map(|name| settings.get(name)) {
        read_file(path).as_deref().hash(&mut hasher);
    }
    hasher.finish()
}
