//! Loads the security of all of a node's listeners at startup, and warns about what is left open.
//!
//! Every error stops the startup. No listener falls back to less than its settings ask for.

use std::{
    net::SocketAddr,
    os::unix::fs::MetadataExt,
    sync::{Arc, OnceLock},
    time::Duration,
};

use millrace_engine::{
    config::{BrokerConfig, METRICS_LISTENER, MemberConfig, REGISTRY_LISTENER, SecurityProtocol},
    notice,
};

use super::{
    ClientSecurity, LatestImage, ListenerSecurity, PeerSecurity, Result, Settings, UserListener,
    jaas::JaasFile,
    listener::{UNAUTHENTICATED, UNENCRYPTED},
    reload::Reloader,
    sasl::{self, LagLogins, Lookup, Mechanism},
    tls,
};
use crate::audit::AuditLog;

const INTER_BROKER_MECHANISM: &str = "sasl.mechanism.inter.broker.protocol";

/// The default has only plaintext listeners.
#[derive(Default)]
pub(crate) struct NodeSecurity {
    config: Arc<BrokerConfig>,
    /// In the order of `listeners`.
    listeners: Vec<Arc<ListenerSecurity>>,
    metrics: ListenerSecurity,
    registry: ListenerSecurity,
    reloader: Reloader,
    /// It is read for the first listener with SASL.
    jaas: OnceLock<JaasFile>,
    metadata: LatestImage,
}

impl NodeSecurity {
    pub(crate) fn load(config: &Arc<BrokerConfig>) -> Result<Self> {
        let reloader = Reloader::new(Duration::from_millis(config.security.reload_interval_ms));
        let mut this = Self { config: config.clone(), reloader, ..Self::default() };
        for (index, it) in config.listeners.iter().enumerate() {
            let listener = this.load_listener(&it.name, it.protocol)?;
            // Brokers that have a user there keep records from those who can read the metadata.
            if let Some(sasl) = listener.sasl().filter(|_| index == config.inter_broker_index())
                && settings(config, &it.name, it.protocol).is(INTER_BROKER_MECHANISM, "GSSAPI")
            {
                sasl.accept_lag_logins(LagLogins::new(this.metadata.clone()));
            }
            this.listeners.push(Arc::new(listener));
        }
        this.metrics = match config.security.metrics_tls {
            true => this.load_listener(METRICS_LISTENER, SecurityProtocol::Ssl)?,
            false => this.load_listener(METRICS_LISTENER, SecurityProtocol::Plaintext)?,
        };
        if config.registry_has_tls() && config.registry_listener().is_some() {
            this.registry = this.load_listener(REGISTRY_LISTENER, SecurityProtocol::Ssl)?;
        }
        config.files_with_secrets().for_each(|path| warn_if_readable(path));
        Ok(this)
    }

    fn load_listener(&self, name: &str, protocol: SecurityProtocol) -> Result<ListenerSecurity> {
        let placed = |why| format!("listener {name} ({}): {why}", protocol.name());
        let settings = self.settings(name, protocol);
        let listener =
            ListenerSecurity::load(name, protocol, &settings, self.audit()).map_err(placed)?;
        if tls::ClientAuth::of(&settings) != tls::ClientAuth::None {
            tls::refuse_revocation_checks(self.config.java_options()).map_err(placed)?;
        }
        listener.tls().map_or(Ok(()), |tls| self.reloader.watch(Some(name), tls.clone()))?;
        if protocol == SecurityProtocol::SaslSsl && !settings.has("ssl.client.auth") {
            warn_about_general_client_auth(&self.config, name);
        }
        Ok(listener)
    }

    /// The settings of a listener. The JAAS file fills in for a mechanism that has no
    /// `sasl.jaas.config` with its prefix, unless the one without a prefix lists users.
    pub(super) fn settings(&self, listener: &str, protocol: SecurityProtocol) -> Settings {
        let mut settings = settings(&self.config, listener, protocol);
        let general = sasl::login_module(&settings);
        if !protocol.has_sasl() || general.is_ok_and(|it| it.options_with("user_").count() > 0) {
            return settings;
        }
        let file = self.jaas.get_or_init(|| load_jaas_file(self.config.java_options()));
        for mechanism in Mechanism::ALL {
            let name = format!("{}.sasl.jaas.config", mechanism.name().to_ascii_lowercase());
            match settings
                .get(&name)
                .is_none()
                .then(|| file.server_entry(listener, &mechanism.login_module()))
            {
                Some(Ok(Some(entry))) => settings.set(&name, &entry),
                // A mechanism that needs the entry fails later.
                Some(Err(why)) => notice!("millrace: ignoring {why}"),
                Some(Ok(None)) | None => {}
            }
        }
        settings
    }

    /// The security of the peer listener at `address`. `None` if it is plaintext and open to all.
    pub(crate) fn load_peers(
        &self,
        member: &MemberConfig,
        address: SocketAddr,
    ) -> Result<Option<Arc<PeerSecurity>>> {
        let peers = PeerSecurity::load(self, member, address)?;
        let control = peers.as_ref().and_then(PeerSecurity::control);
        let is_encrypted = control.is_some_and(|it| it.tls().is_some() && !it.allows_plaintext());
        if is_public(address) && !is_encrypted {
            let logins = self.listeners.iter().filter_map(|it| it.sasl()?.lag_logins());
            logins.for_each(|it| it.distrust_incarnations());
        }
        Ok(peers.map(Arc::new))
    }

    /// Fails if the peer port at `address` would hand records to other hosts, although these need a
    /// login on every client listener. `clients` has the addresses of those listeners.
    pub(crate) fn check_records_are_protected(
        &self,
        peers: Option<&PeerSecurity>,
        address: SocketAddr,
        clients: &[SocketAddr],
    ) -> Result<()> {
        let is_open =
            peers.and_then(PeerSecurity::replication).is_none_or(|it| it.allows_anonymous());
        let mut listeners = self.listeners.iter().zip(clients);
        let has_open_listener = listeners
            .any(|(it, address)| it.weakness() == Some(UNAUTHENTICATED) && is_public(*address));
        let is_bypass = is_open && self.authenticates_clients() && !has_open_listener;
        if !is_bypass || !is_public(address) || self.config.security.allows_plaintext_peers {
            return Ok(());
        }
        Err(format!(
            "clients must log in, but the peer port {address} would serve records without a login; \
             give the controller listener SASL, or SSL with ssl.client.auth=required, or name a \
             listener with a login in inter.broker.listener.name; to secure a running cluster \
             node by node, see millrace.peer.allow.plaintext in docs/security.md"
        ))
    }

    /// Whether some client listener requires a login or a certificate.
    pub(crate) fn authenticates_clients(&self) -> bool {
        self.listeners.iter().any(|it| it.weakness() != Some(UNAUTHENTICATED))
    }

    /// How this node connects to the client listener with this index, on any broker.
    pub(crate) fn own_client(&self, index: usize) -> Result<ClientSecurity> {
        let (name, protocol) =
            (self.listeners[index].name(), self.config.listeners[index].protocol);
        let settings = self.settings(name, protocol);
        let client = match self.listeners[index].sasl().and_then(|sasl| sasl.lag_logins()) {
            Some(logins) => {
                let logins = logins.clone();
                ClientSecurity::for_lag(protocol, &settings, Box::new(move || logins.own()))?
            }
            None => ClientSecurity::load(protocol, INTER_BROKER_MECHANISM, &settings)?,
        };
        client.tls_context().map_or(Ok(()), |tls| self.reloader.watch(None, tls))?;
        Ok(client)
    }

    /// How the console connects to the client listener with this index, on any broker.
    pub(crate) fn user_listener(&self, index: usize) -> Result<UserListener> {
        let (listener, protocol) =
            (self.listeners[index].clone(), self.config.listeners[index].protocol);
        let settings = self.settings(listener.name(), protocol);
        let without_sasl =
            if protocol.has_tls() { SecurityProtocol::Ssl } else { SecurityProtocol::Plaintext };
        let transport = ClientSecurity::load(without_sasl, INTER_BROKER_MECHANISM, &settings)?;
        transport.tls_context().map_or(Ok(()), |tls| self.reloader.watch(None, tls))?;
        Ok(UserListener { index, listener, transport })
    }

    pub(super) fn config(&self) -> &Arc<BrokerConfig> {
        &self.config
    }

    pub(super) fn reloader(&self) -> &Reloader {
        &self.reloader
    }

    /// Where the node's images are to be published.
    pub(crate) fn metadata(&self) -> &LatestImage {
        &self.metadata
    }

    pub(crate) fn audit(&self) -> &AuditLog {
        self.metadata.audit()
    }

    /// Logs a warning for each weak listener that other hosts can reach.
    pub(crate) fn warn_about_listeners(&self, bound: &[SocketAddr], metrics: Option<SocketAddr>) {
        for (listener, address) in self.listeners.iter().zip(bound) {
            warn_if_public(listener.name(), *address, listener.weakness());
        }
        let weakness = match self.config.security.authorizer {
            Some(_) => self.metrics.tls().is_none().then_some(UNENCRYPTED),
            None => self.metrics.weakness(),
        };
        metrics.into_iter().for_each(|it| warn_if_public(METRICS_LISTENER, it, weakness));
    }

    /// Logs a warning if other hosts can reach a schema registry without a login or without TLS.
    pub(crate) fn warn_about_registry(&self, address: SocketAddr) {
        let weakness = match self.authenticates_clients() {
            true => self.registry.tls().is_none().then_some(UNENCRYPTED),
            false => Some(UNAUTHENTICATED),
        };
        warn_if_public(REGISTRY_LISTENER, address, weakness);
    }

    pub(crate) fn registry_tls(&self) -> Option<Arc<tls::Context>> {
        self.registry.tls().cloned()
    }

    pub(crate) fn listeners(&self) -> &[Arc<ListenerSecurity>] {
        &self.listeners
    }

    pub(crate) fn metrics_tls(&self) -> Option<Arc<tls::Context>> {
        self.metrics.tls().cloned()
    }

    /// The listener, the store and the Unix time at which its first certificate expires.
    pub(crate) fn expiries(&self) -> Vec<(String, &'static str, u64)> {
        self.reloader.expiries()
    }

    /// Whether some client listener takes the certificates that this HTTP listener takes.
    pub(super) fn takes_certificates_of(&self, listener: &str) -> bool {
        let http = if listener == REGISTRY_LISTENER { &self.registry } else { &self.metrics };
        self.listeners.iter().any(|it| it.takes_certificates_of(http))
    }

    /// Whether some client listener has this mechanism.
    pub(crate) fn enables(&self, mechanism: Mechanism) -> bool {
        let mut listeners = self.listeners.iter().filter_map(|listener| listener.sasl());
        listeners.any(|sasl| sasl.mechanisms().any(|it| it == mechanism))
    }

    /// Whether this is a PLAIN user of some listener, or a SCRAM user. It takes milliseconds.
    pub(crate) fn has_password(&self, user: &str, password: &str, lookup: Lookup<'_>) -> bool {
        let mut listeners = self.listeners.iter().filter_map(|listener| listener.sasl());
        listeners.any(|sasl| sasl.has_plain_password(user, password))
            || sasl::has_password(user, password, lookup)
    }

    /// The user of a token that some listener accepts.
    pub(crate) fn user_of_token(&self, token: &str) -> Option<String> {
        self.listeners.iter().find_map(|listener| listener.sasl()?.user_of_token(token))
    }
}

fn settings(config: &BrokerConfig, listener: &str, protocol: SecurityProtocol) -> Settings {
    config.listener_security(listener, protocol).into_iter().collect()
}

pub(super) fn is_public(address: SocketAddr) -> bool {
    !address.ip().to_canonical().is_loopback()
}

pub(super) fn warn_if_public(listener: &str, address: SocketAddr, weakness: Option<&str>) {
    if let Some(weakness) = weakness.filter(|_| is_public(address)) {
        notice!("millrace: listener {listener} on {address} {weakness}; see docs/security.md");
    }
}

fn warn_about_general_client_auth(config: &BrokerConfig, listener: &str) {
    if !settings(config, listener, SecurityProtocol::Ssl).is("ssl.client.auth", "none") {
        notice!(
            "millrace: as in Kafka, ssl.client.auth does not apply to SASL_SSL; to ask for \
             certificates there, set listener.name.{}.ssl.client.auth",
            listener.to_ascii_lowercase()
        );
    }
}

/// The file only adds users, so a node that needs them stops later, and another one need not.
fn load_jaas_file(java_options: &str) -> JaasFile {
    JaasFile::path(java_options).into_iter().for_each(warn_if_readable);
    JaasFile::load(java_options)
        .inspect_err(|why| notice!("millrace: ignoring {why}"))
        .unwrap_or_default()
}

fn warn_if_readable(path: &str) {
    if std::fs::metadata(path).is_ok_and(|it| it.is_file() && it.mode() & 0o004 != 0) {
        notice!("millrace: every user can read the secrets in {path}; use chmod 600");
    }
}
