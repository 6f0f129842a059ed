//! Loads the security of all of a node's listeners at startup, and warns about what is left open.
//!
//! Every error stops the startup. No listener falls back to less than its settings ask for.

use std::{net::SocketAddr, os::unix::fs::MetadataExt, sync::Arc, time::Duration};

use millrace_engine::{
    config::{BrokerConfig, METRICS_LISTENER, MemberConfig, SecurityProtocol},
    notice,
};

use super::{
    ClientSecurity, ListenerSecurity, PeerSecurity, Result, Settings,
    listener::{UNAUTHENTICATED, UNENCRYPTED},
    reload::Reloader,
    sasl::{self, Lookup},
    tls,
};

/// The default has only plaintext listeners.
#[derive(Default)]
pub(crate) struct NodeSecurity {
    config: Arc<BrokerConfig>,
    /// In the order of `listeners`.
    listeners: Vec<Arc<ListenerSecurity>>,
    metrics: ListenerSecurity,
    reloader: Reloader,
}

impl NodeSecurity {
    pub(crate) fn load(config: &Arc<BrokerConfig>) -> Result<Self> {
        let reloader = Reloader::new(Duration::from_millis(config.security.reload_interval_ms));
        let load = |name: &str, protocol| -> Result<ListenerSecurity> {
            let settings = settings(config, name, protocol);
            let listener = ListenerSecurity::load(name, protocol, &settings);
            let listener =
                listener.map_err(|why| format!("listener {name} ({}): {why}", protocol.name()))?;
            listener.tls().map_or(Ok(()), |tls| reloader.watch(Some(name), tls.clone()))?;
            if protocol == SecurityProtocol::SaslSsl && !settings.has("ssl.client.auth") {
                warn_about_general_client_auth(config, name);
            }
            Ok(listener)
        };
        let listeners = config.listeners.iter().map(|it| load(&it.name, it.protocol).map(Arc::new));
        let listeners = listeners.collect::<Result<_>>()?;
        let metrics = match config.security.metrics_tls {
            true => load(METRICS_LISTENER, SecurityProtocol::Ssl)?,
            false => load(METRICS_LISTENER, SecurityProtocol::Plaintext)?,
        };
        warn_about_readable_secrets(config);
        Ok(Self { config: config.clone(), listeners, metrics, reloader })
    }

    /// The security of the peer listener at `address`. `None` if it is plaintext.
    pub(crate) fn load_peers(
        &self,
        member: &MemberConfig,
        address: SocketAddr,
    ) -> Result<Option<Arc<PeerSecurity>>> {
        let config = &self.config.security;
        let (name, protocol) = self.config.peer_protocol().map_err(|error| error.to_string())?;
        let is_plaintext = protocol == SecurityProtocol::Plaintext;
        let super_users = config.authorizer.as_ref().map(|it| &it.super_users);
        let restricts = super_users.is_some_and(|it| !it.contains(&"User:ANONYMOUS".into()));
        if (is_plaintext || config.allows_plaintext_peers) && restricts && is_public(address) {
            return Err(format!(
                "listener {name} takes plaintext, so anyone who reaches {address} could bypass \
                 the ACLs; give it SSL or SASL, without millrace.peer.allow.plaintext"
            ));
        }
        if is_plaintext {
            warn_if_public(&name, address, Some(UNAUTHENTICATED));
            return Ok(None);
        }
        let settings = settings(&self.config, &name, protocol);
        let peers = PeerSecurity::load((&name, protocol), member.node.0, config, &settings);
        let peers = peers.map_err(|why| format!("listener {name} ({}): {why}", protocol.name()))?;
        if let Some(Err(why)) = peers.tls().map(|tls| tls.verify_as(&member.advertised.0)) {
            notice!("millrace: other nodes will probably refuse this node's certificate: {why}");
        }
        peers.tls().map_or(Ok(()), |tls| self.reloader.watch(Some(&name), tls.clone()))?;
        if config.allows_plaintext_peers {
            notice!(
                "millrace: listener {name} {UNAUTHENTICATED}; remove \
                 millrace.peer.allow.plaintext once every node uses {}",
                protocol.name()
            );
        }
        Ok(Some(Arc::new(peers)))
    }

    /// How this node connects to the client listener with this index, on any broker.
    pub(crate) fn own_client(&self, index: usize) -> Result<ClientSecurity> {
        let listener = &self.config.listeners[index];
        let settings = settings(&self.config, &listener.name, listener.protocol);
        let mechanism = "sasl.mechanism.inter.broker.protocol";
        let client = ClientSecurity::load(listener.protocol, mechanism, &settings)?;
        client.tls_context().map_or(Ok(()), |tls| self.reloader.watch(None, tls))?;
        Ok(client)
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

fn is_public(address: SocketAddr) -> bool {
    !address.ip().to_canonical().is_loopback()
}

fn warn_if_public(listener: &str, address: SocketAddr, weakness: Option<&str>) {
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

fn warn_about_readable_secrets(config: &BrokerConfig) {
    for path in config.files_with_secrets() {
        if std::fs::metadata(path).is_ok_and(|it| it.is_file() && it.mode() & 0o004 != 0) {
            notice!("millrace: every user can read the secrets in {path}; use chmod 600");
        }
    }
}
