//! A broker with a listener for each security protocol, and the logins that clients try on it.
//!
//! The user is alice. The plaintext listener is for the test itself.

use std::{fs, path::Path};

use tempfile::TempDir;

use crate::{
    broker::{Broker, Options, fresh_folder},
    command::done,
    pki::{self, Authority, TokenIssuer},
    port::free_ports,
};

/// alice's password.
pub const PASSWORD: &str = "hunter2 =,+";

/// The SASL mechanisms.
pub const MECHANISMS: [&str; 4] = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"];

/// Names and protocols, in the order of their ports. `MUTUAL` requires a client certificate, and
/// the sessions of `BRIEF` last [`BRIEF_SESSION_MS`].
const LISTENERS: [(&str, &str); 6] = [
    ("PLAINTEXT", "PLAINTEXT"),
    ("SSL", "SSL"),
    ("MUTUAL", "SSL"),
    ("SASL_SSL", "SASL_SSL"),
    ("SASL_PLAINTEXT", "SASL_PLAINTEXT"),
    ("BRIEF", "SASL_SSL"),
];

/// The lifetime of a session on the listener `BRIEF`.
pub const BRIEF_SESSION_MS: u64 = 3_000;

/// One attempt to connect. A field that does not apply is empty.
#[derive(Clone, Debug, Default)]
pub struct Login {
    /// What it tries.
    pub name: String,
    /// The listener's address.
    pub address: String,
    /// `security.protocol`.
    pub protocol: &'static str,
    /// The PEM file of the trusted authority.
    pub ca: String,
    /// The PEM file with the client's key and certificate.
    pub identity: String,
    /// `sasl.mechanism`.
    pub mechanism: &'static str,
    /// The password or token.
    pub secret: String,
}

/// The ports, certificates and settings, which suit Millrace and Apache Kafka.
pub struct Listeners {
    first_port: u16,
    authority: Authority,
    stranger: Authority,
    issuer: TokenIssuer,
    folder: TempDir,
}

impl Default for Listeners {
    fn default() -> Self {
        Self {
            first_port: free_ports(LISTENERS.len().try_into().expect("a few")),
            authority: Authority::new("ours"),
            stranger: Authority::new("foreign"),
            issuer: TokenIssuer::default(),
            folder: fresh_folder("logins"),
        }
    }
}

fn login_module(mechanism: &str, options: &str) -> String {
    let class = match mechanism {
        "PLAIN" => "plain.Plain",
        "OAUTHBEARER" => "oauthbearer.OAuthBearer",
        _ => "scram.Scram",
    };
    format!(
        "sasl.jaas.config=org.apache.kafka.common.security.{class}LoginModule required {options};"
    )
}

impl Listeners {
    /// The port of the plaintext listener.
    #[must_use]
    pub fn plaintext_port(&self) -> u16 {
        self.first_port
    }

    /// The path of a scratch file.
    #[must_use]
    pub fn path(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }

    /// A broker's settings for these mechanisms.
    #[must_use]
    pub fn settings(&self, mechanisms: &[&str]) -> Vec<(String, String)> {
        let urls = LISTENERS.map(|(name, _)| format!("{name}://{}", self.login(name, "").address));
        let map = LISTENERS.map(|(name, protocol)| format!("{name}:{protocol}"));
        let mut lines = vec![
            format!("listeners={}", urls.join(",")),
            format!("advertised.listeners={}", urls.join(",")),
            format!("listener.security.protocol.map={},CONTROLLER:PLAINTEXT", map.join(",")),
            format!("ssl.keystore.location={}", self.authority.keystore("broker")),
            format!("ssl.truststore.location={}", self.authority.truststore()),
            format!("sasl.enabled.mechanisms={}", mechanisms.join(",")),
            "ssl.keystore.type=PEM".to_owned(),
            "ssl.truststore.type=PEM".to_owned(),
            "listener.name.mutual.ssl.client.auth=required".to_owned(),
            format!("listener.name.brief.connections.max.reauth.ms={BRIEF_SESSION_MS}"),
            "group.initial.rebalance.delay.ms=0".to_owned(),
        ];
        lines.extend(self.issuer.broker_settings());
        for (listener, _) in LISTENERS.iter().filter(|it| it.1.starts_with("SASL")) {
            for mechanism in mechanisms {
                let prefix = format!("listener.name.{listener}.{mechanism}.").to_lowercase();
                let users = (*mechanism == "PLAIN").then(|| format!("user_alice=\"{PASSWORD}\""));
                lines.push(prefix + &login_module(mechanism, &users.unwrap_or_default()));
            }
        }
        let pairs = lines.iter().filter_map(|line| line.split_once('='));
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    /// Starts Millrace with `more` settings, the SCRAM user alice and the topic `logins`.
    #[must_use]
    pub fn start(&self, more: &[(&str, &str)]) -> Broker {
        let (port, settings) = (Some(self.first_port), self.settings(&MECHANISMS));
        let options = Options { port, settings, ..Options::default() }.with_shards(1);
        let broker = Broker::start(more.iter().fold(options, |all, it| all.with(it.0, it.1)));
        done(&broker, &["users", "set", "--user=alice"], PASSWORD);
        done(&broker, &["topics", "create", "--topic=logins", "--partitions=1"], "");
        broker
    }

    /// A valid login.
    #[must_use]
    pub fn login(&self, listener: &str, mechanism: &'static str) -> Login {
        let found = (self.first_port..).zip(LISTENERS).find(|(_, it)| it.0 == listener);
        let (port, (_, protocol)) = found.expect("one of the listeners");
        let identity = (listener == "MUTUAL").then(|| self.authority.keystore("alice"));
        let token = (mechanism == "OAUTHBEARER").then(|| self.issuer.token("alice", 3_600));
        Login {
            name: format!("{listener} {mechanism}").trim_end().to_owned(),
            address: format!("127.0.0.1:{port}"),
            protocol,
            ca: self.authority.truststore(),
            identity: identity.unwrap_or_default(),
            mechanism,
            secret: token.unwrap_or_else(|| PASSWORD.to_owned()),
        }
    }

    /// TLS, mutual TLS, and each mechanism with and without TLS.
    #[must_use]
    pub fn valid_logins(&self) -> Vec<Login> {
        let sasl = MECHANISMS.map(|it| ["SASL_SSL", "SASL_PLAINTEXT"].map(|on| self.login(on, it)));
        let tls = ["SSL", "MUTUAL"].map(|on| self.login(on, ""));
        tls.into_iter().chain(sasl.into_iter().flatten()).collect()
    }

    /// Logins that each differ from a valid one in one credential.
    #[must_use]
    pub fn invalid_logins(&self) -> Vec<Login> {
        let secret = |name, mechanism, secret| Login {
            name: format!("{mechanism}, {name}"),
            secret,
            ..self.login("SASL_SSL", mechanism)
        };
        let identity = |name, identity| Login {
            name: format!("{name} certificate"),
            identity,
            ..self.login("MUTUAL", "")
        };
        let (name, ca) = ("untrusted broker".to_owned(), self.stranger.truststore());
        let mut logins = vec![
            Login { name, ca, ..self.login("SSL", "") },
            identity("missing", String::new()),
            identity("foreign", self.stranger.keystore("alice")),
            identity("expired", self.authority.issue("alice", &[], 2001)),
            secret("expired token", "OAUTHBEARER", self.issuer.token("alice", -3_600)),
            secret("foreign token", "OAUTHBEARER", TokenIssuer::default().token("alice", 3_600)),
        ];
        logins.extend(MECHANISMS.map(|it| secret("wrong secret", it, "hunter2".to_owned())));
        logins
    }

    /// Writes the `client.properties` of a login, with Java's names, and returns its path.
    #[must_use]
    pub fn properties(&self, login: &Login) -> String {
        let Login { address, protocol, ca, identity, mechanism, secret, .. } = login;
        let number = fs::read_dir(self.folder.path()).expect("our folder").count();
        let path = self.path(&format!("{number}.properties"));
        let mut text = format!(
            "bootstrap.servers={address}\nsecurity.protocol={protocol}\n\
             ssl.truststore.type=PEM\nssl.truststore.location={ca}\n"
        );
        if !identity.is_empty() {
            text += &format!("ssl.keystore.type=PEM\nssl.keystore.location={identity}\n");
        }
        let mut options = format!("\\\n  username=\"alice\" password=\"{secret}\"");
        if *mechanism == "OAUTHBEARER" {
            options.clear();
            pki::replace(format!("{path}.jwt").as_ref(), secret);
            text += &format!(
                "sasl.oauthbearer.token.endpoint.url=file:{path}.jwt\n\
                 sasl.login.callback.handler.class=\
                 org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler\n"
            );
        }
        if !mechanism.is_empty() {
            text += &format!("sasl.mechanism={mechanism}\n{}\n", login_module(mechanism, &options));
        }
        pki::replace(Path::new(&path), &text);
        path
    }
}
