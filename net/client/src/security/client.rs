//! How a client secures its connections.

use std::{fmt, sync::Arc};

use millrace_base::config::SecurityProtocol;

use super::{
    Result, Settings,
    sasl::{ClientExchange, Credentials, LagLogin, Mechanism},
    tls,
};

/// librdkafka's names, and Java's for the same settings.
const ALIASES: [(&str, &str); 6] = [
    ("sasl.mechanisms", "sasl.mechanism"),
    ("sasl.oauthbearer.client.id", "sasl.oauthbearer.client.credentials.client.id"),
    ("sasl.oauthbearer.client.secret", "sasl.oauthbearer.client.credentials.client.secret"),
    ("ssl.ca.pem", "ssl.truststore.certificates"),
    ("ssl.certificate.pem", "ssl.keystore.certificate.chain"),
    ("ssl.key.pem", "ssl.keystore.key"),
];

/// A client's certificates and credentials. Clones share them. The default is plaintext.
#[derive(Clone, Default)]
pub struct ClientSecurity {
    tls: Option<Arc<tls::Context>>,
    sasl: Option<Arc<Credentials>>,
}

impl fmt::Debug for ClientSecurity {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "ClientSecurity {{ tls: {}, sasl: {} }}", self.has_tls(), self.has_sasl())
    }
}

impl ClientSecurity {
    /// Whether `name` is for [`ClientSecurity::from_settings`].
    #[must_use]
    pub fn is_setting(name: &str) -> bool {
        name == "security.protocol" || name.starts_with("ssl.") || name.starts_with("sasl.")
    }

    /// Reads the settings of a `client.properties`, and the files that they name. Other settings
    /// are ignored, and the last value of a name wins. The error is one line without secrets.
    pub fn from_settings<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> Result<Self> {
        let java_name = |name| ALIASES.iter().find(|it| it.0 == name).map_or(name, |it| it.1);
        let settings: Settings =
            pairs.into_iter().map(|(name, it)| (java_name(name), it)).collect();
        let name = settings.get("security.protocol").unwrap_or("PLAINTEXT");
        let protocol = name.parse().map_err(|why| format!("security.protocol: {why}"))?;
        let this = Self::load(protocol, "sasl.mechanism", &settings)?;
        if this.has_tls() && settings.get("ssl.crl.location").is_some() {
            return Err("ssl.crl.location: revocation lists are not supported, so a revoked \
                        certificate would be accepted; remove the setting"
                .into());
        }
        Ok(this)
    }

    /// `mechanism_setting` is the setting that names the SASL mechanism.
    pub fn load(
        protocol: SecurityProtocol,
        mechanism_setting: &str,
        settings: &Settings,
    ) -> Result<Self> {
        let tls = protocol.has_tls().then(|| tls::Context::load(settings, tls::Role::Client));
        let sasl = protocol.has_sasl().then(|| {
            let name = settings.get(mechanism_setting).unwrap_or("GSSAPI");
            let mechanism = Mechanism::parse(mechanism_setting, name)?;
            Credentials::load(mechanism, &settings.of_mechanism(name)).map(Arc::new)
        });
        Ok(Self { tls: tls.transpose()?, sasl: sasl.transpose()? })
    }

    /// A node's client that measures consumer lag without a user of its own.
    pub fn for_lag(
        protocol: SecurityProtocol,
        settings: &Settings,
        login: LagLogin,
    ) -> Result<Self> {
        let tls = protocol.has_tls().then(|| tls::Context::load(settings, tls::Role::Client));
        Ok(Self { tls: tls.transpose()?, sasl: Some(Arc::new(Credentials::for_lag(login))) })
    }

    /// The same TLS settings with another login.
    #[doc(hidden)]
    #[must_use]
    pub fn with_login(&self, credentials: Credentials) -> Self {
        Self { tls: self.tls.clone(), sasl: Some(Arc::new(credentials)) }
    }

    /// Whether connections are encrypted.
    #[must_use]
    pub fn has_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Whether connections log in with SASL.
    #[must_use]
    pub fn has_sasl(&self) -> bool {
        self.sasl.is_some()
    }

    /// The TLS session for a new connection to `host`, which has no port.
    pub fn tls(&self, host: &str) -> Result<Option<tls::Session>> {
        self.tls.as_ref().map(|context| context.connect(host)).transpose()
    }

    /// The next login. It blocks if it has to get a token.
    pub fn sasl(&self) -> Result<Option<ClientExchange>> {
        self.sasl.as_ref().map(|credentials| credentials.exchange()).transpose()
    }

    #[doc(hidden)]
    pub fn tls_context(&self) -> Option<Arc<tls::Context>> {
        self.tls.clone()
    }
}
