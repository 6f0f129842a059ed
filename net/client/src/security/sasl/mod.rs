//! SASL without I/O: a client's side of PLAIN, SCRAM and OAUTHBEARER, and what servers share.

mod client;
pub mod scram;

pub use self::client::{ClientExchange, Credentials, LagLogin};
use super::{
    Result, Settings,
    jaas::LoginModule,
    scram::{ScramCredential, ScramMechanism},
};

/// A supported mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanism {
    Plain,
    Scram(ScramMechanism),
    OAuthBearer,
    /// How nodes log in to measure consumer lag. No setting names it, and no response lists it.
    Lag,
}

impl Mechanism {
    /// Those that settings can name.
    pub const ALL: [Self; 4] = [
        Self::Plain,
        Self::Scram(ScramMechanism::Sha256),
        Self::Scram(ScramMechanism::Sha512),
        Self::OAuthBearer,
    ];

    /// The Java class that has its options in a JAAS file.
    pub fn login_module(self) -> String {
        let class = match self {
            Self::Plain => "plain.PlainLoginModule",
            Self::Scram(_) | Self::Lag => "scram.ScramLoginModule",
            Self::OAuthBearer => "oauthbearer.OAuthBearerLoginModule",
        };
        format!("org.apache.kafka.common.security.{class}")
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::Scram(ScramMechanism::Sha256) => "SCRAM-SHA-256",
            Self::Scram(ScramMechanism::Sha512) => "SCRAM-SHA-512",
            Self::OAuthBearer => "OAUTHBEARER",
            Self::Lag => "MILLRACE-LAG",
        }
    }

    /// The mechanism that `setting` names.
    pub fn parse(setting: &str, name: &str) -> Result<Self> {
        Self::ALL.into_iter().find(|it| it.name().eq_ignore_ascii_case(name)).ok_or_else(|| {
            let name = if name == "GSSAPI" { "Kerberos (GSSAPI, Kafka's default)" } else { name };
            let all = Self::ALL.map(Self::name).join(", ");
            format!("{setting}: {name} is not supported; choose from {all}")
        })
    }
}

/// The hash function of [`Mechanism::Lag`].
pub const LAG_HASH: ScramMechanism = ScramMechanism::Sha256;

/// Finds the SCRAM credential of a user.
pub type Lookup<'a> = &'a dyn Fn(&str, ScramMechanism) -> Option<ScramCredential>;

/// A user who has authenticated.
#[derive(Debug, PartialEq, Eq)]
pub struct Identity {
    pub user: String,
    /// How long its token is valid.
    pub lifetime_ms: Option<u64>,
}

/// Why a login failed.
#[derive(Debug, PartialEq, Eq)]
pub struct Rejection {
    /// The name that the client has claimed.
    pub user: Option<String>,
    /// It has no secret, and does not tell whether the user exists.
    pub reason: &'static str,
}

impl From<&'static str> for Rejection {
    fn from(reason: &'static str) -> Self {
        Self { user: None, reason }
    }
}

impl Rejection {
    pub fn of(user: &str, reason: &'static str) -> Self {
        Self { user: Some(user.to_owned()), reason }
    }
}

pub const WRONG_PASSWORD: &str = "Invalid username or password";
pub const RESERVED_USER: &str = "This username is reserved";
pub const DELETED_USER: &str = "the session ends, because its SCRAM user was deleted";
pub const MALFORMED: &str = "The SASL message is malformed";
pub const OTHER_AUTHORIZATION_ID: &str = "The authorization ID differs from the username";

/// The `sasl.jaas.config` of `settings`, which has no options if it is not set.
pub fn login_module(settings: &Settings) -> Result<LoginModule> {
    let Some(text) = settings.get("sasl.jaas.config") else { return Ok(LoginModule::default()) };
    let module = LoginModule::parse(text)?;
    let own =
        ["plain.PlainLoginModule", "scram.ScramLoginModule", "oauthbearer.OAuthBearerLoginModule"];
    match module.class().split_once("org.apache.kafka.common.security.") {
        Some((_, class)) if own.contains(&class) => Ok(module),
        _ => Err(format!(
            "sasl.jaas.config: Kerberos and custom login modules are not supported; use one of \
             org.apache.kafka.common.security.{{{}}}",
            own.join(", ")
        )),
    }
}

/// Splits `n,a=NAME,REST` (RFC 5801) into the authorization ID, if there is one, and the rest.
pub fn split_header(message: &str) -> Option<(Option<String>, &str)> {
    let rest = message.strip_prefix("n,").or_else(|| message.strip_prefix("y,"))?;
    match rest.split_once(',')? {
        ("" | "a=", rest) => Some((None, rest)),
        (name, rest) => Some((Some(unescape(name.strip_prefix("a=")?)?), rest)),
    }
}

/// A name in which `=2C` stands for a comma and `=3D` for an equals sign.
fn unescape(name: &str) -> Option<String> {
    let is_escape = |rest: &str| rest.starts_with("2C") || rest.starts_with("3D");
    let is_valid = !name.is_empty() && name.split('=').skip(1).all(is_escape);
    is_valid.then(|| name.replace("=2C", ",").replace("=3D", "="))
}
