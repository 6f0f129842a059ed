//! From Kafka's `ssl.*` settings to the configurations of rustls.
//!
//! Sessions are never resumed, so every connection checks certificates against the current time.

use std::sync::Arc;

use rustls::{
    ClientConfig, ServerConfig, SupportedProtocolVersion,
    client::Resumption,
    crypto::{CryptoProvider, aws_lc_rs},
    server::NoServerSessionStorage,
    sign::SingleCertAndKey,
    version::{TLS12, TLS13},
};

use super::{
    Session,
    key_updates::CIPHER_SUITES,
    trust::Trust,
    verifier::{ClientVerifier, ServerVerifier},
};
use crate::security::{Result, Settings, certificate::Certificate, keystore::Store};

/// `ssl.client.auth`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ClientAuth {
    None,
    Requested,
    Required,
}

/// Which side of connections a context is for.
#[derive(Clone, Copy)]
pub enum Role {
    Server(ClientAuth),
    Client,
    /// Both sides.
    Peer(ClientAuth),
}

pub(super) struct Loaded {
    pub(super) server: Option<Arc<ServerConfig>>,
    pub(super) client: Option<Arc<ClientConfig>>,
    pub(super) certificate: Option<Certificate>,
    /// The Unix time from which the whole chain of that certificate is valid.
    pub(super) start_s: u64,
    pub(super) expiries: Vec<(&'static str, u64)>,
}

impl Loaded {
    /// Whether a node with the same trust store would accept this one at `host`.
    pub(super) fn connect_to_itself(&self, host: &str) -> Result<()> {
        let (Some(server), Some(client)) = (&self.server, &self.client) else { return Ok(()) };
        let mut server = Session::accept(server.clone())?;
        let mut client = Session::connect(client.clone(), host)?;
        while let bytes @ [_, ..] = &client.take_pending()[..] {
            server.receive_all(bytes)?;
            client.receive_all(&server.take_pending())?;
        }
        Ok(())
    }
}

struct Parts {
    provider: Arc<CryptoProvider>,
    versions: Vec<&'static SupportedProtocolVersion>,
    key: Option<Arc<SingleCertAndKey>>,
    trust: Option<Arc<Trust>>,
}

impl ClientAuth {
    pub fn of(settings: &Settings) -> Self {
        match settings.get("ssl.client.auth") {
            None | Some("none") => Self::None,
            Some("requested") => Self::Requested,
            Some(_) => Self::Required,
        }
    }
}

pub(super) fn load(settings: &Settings, role: Role) -> Result<Loaded> {
    settings.refuse_plug_in("ssl.engine.factory.class", &["DefaultSslEngineFactory"])?;
    let (identity, trusted) = (Store::identity(settings)?, Store::trusted(settings)?);
    let key = identity.as_ref().map(Store::certified_key).transpose()?;
    let own = identity.as_ref().and_then(|store| store.certificates().first());
    let parts = Parts {
        provider: provider(settings)?,
        versions: versions(settings)?,
        key: key.map(|key| Arc::new(key.into())),
        trust: trusted
            .as_ref()
            .map(|it| Trust::new(it.certificates(), own).map(Arc::new))
            .transpose()?,
    };
    let (server, client) = match role {
        Role::Server(auth) => (Some(parts.server(auth)?), None),
        Role::Client => (None, Some(parts.client(settings)?)),
        Role::Peer(auth) => (Some(parts.server(auth)?), Some(parts.client(settings)?)),
    };
    let expiry = |(name, store): (&'static str, Option<Store>)| {
        let expiry = |der: &[u8]| Some(Certificate::parse(der).ok()?.expiry_s());
        Some((name, store?.certificates().iter().filter_map(|der| expiry(der)).min()?))
    };

    let certificate = own.map(|der| Certificate::parse(der)).transpose()?;
    let chain = identity.iter().flat_map(Store::certificates);
    let start_s = chain.filter_map(|der| Some(Certificate::parse(der).ok()?.start_s())).max();
    let stores = [("keystore", identity), ("truststore", trusted)];
    Ok(Loaded {
        server,
        client,
        certificate,
        start_s: start_s.unwrap_or(0),
        expiries: stores.into_iter().filter_map(expiry).collect(),
    })
}

const NO_SUITE: &str = "ssl.cipher.suites has no supported suite for ssl.enabled.protocols; \
                        those of TLS 1.3, and ECDHE with GCM or CHACHA20, are supported";

impl Parts {
    fn server(&self, auth: ClientAuth) -> Result<Arc<ServerConfig>> {
        let key = self.key.clone().ok_or("TLS needs a certificate; set ssl.keystore.location")?;
        let builder = ServerConfig::builder_with_provider(self.provider.clone());
        let builder = builder.with_protocol_versions(&self.versions).map_err(|_| NO_SUITE)?;
        let builder = if auth == ClientAuth::None {
            builder.with_no_client_auth()
        } else {
            // The system's authorities would let anyone with a public certificate log in.
            let trust =
                self.trust.clone().ok_or("client certificates need ssl.truststore.location");
            let verifier =
                ClientVerifier::new(trust?, &self.provider, auth == ClientAuth::Required);
            builder.with_client_cert_verifier(Arc::new(verifier?))
        };
        let mut config = builder.with_cert_resolver(key);
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(Arc::new(config))
    }

    fn client(&self, settings: &Settings) -> Result<Arc<ClientConfig>> {
        let trust = self.trust.clone().unwrap_or_else(|| Arc::new(Trust::of_system()));
        let verifier = Arc::new(ServerVerifier::new(trust, &self.provider, checks_host(settings)));
        let builder = ClientConfig::builder_with_provider(self.provider.clone());
        let builder = builder.with_protocol_versions(&self.versions).map_err(|_| NO_SUITE)?;
        let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
        let mut config = match self.key.clone() {
            Some(key) => builder.with_client_cert_resolver(key),
            None => builder.with_no_client_auth(),
        };
        config.resumption = Resumption::disabled();
        Ok(Arc::new(config))
    }
}

/// Whether a server's certificate must name the host that was connected to.
pub fn checks_host(settings: &Settings) -> bool {
    const CHECK: &str = "ssl.endpoint.identification.algorithm";
    let is_empty = settings.has(CHECK) && settings.get(CHECK).is_none();
    !is_empty && !settings.is(CHECK, "none")
}

fn provider(settings: &Settings) -> Result<Arc<CryptoProvider>> {
    let (cipher_suites, wanted) = (CIPHER_SUITES.clone(), settings.list("ssl.cipher.suites"));
    let mut provider = CryptoProvider { cipher_suites, ..aws_lc_rs::default_provider() };
    provider.cipher_suites.retain(|suite| {
        let name = suite.suite().as_str().unwrap_or_default().replace("TLS13_", "TLS_");
        wanted.is_empty() || wanted.contains(&name.as_str())
    });
    if provider.cipher_suites.is_empty() { Err(NO_SUITE.into()) } else { Ok(Arc::new(provider)) }
}

fn versions(settings: &Settings) -> Result<Vec<&'static SupportedProtocolVersion>> {
    let wanted = settings.list("ssl.enabled.protocols");
    let all = [("TLSv1.3", &TLS13), ("TLSv1.2", &TLS12)].into_iter();
    let enabled = all.filter(|(name, _)| wanted.is_empty() || wanted.contains(name));
    let versions: Vec<_> = enabled.map(|(_, version)| version).collect();
    match versions.is_empty() {
        true => Err("ssl.enabled.protocols must include TLSv1.2 or TLSv1.3".into()),
        false => Ok(versions),
    }
}
