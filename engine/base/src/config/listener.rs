//! Listeners: where to bind and what address to tell clients.
//!
//! Owns the syntax of `listeners`, `advertised.listeners` and `listener.security.protocol.map`.
//! Knows no socket and resolves no name. Every refusal is one line that names the setting.

use std::fmt;

use super::ConfigError;

/// One address that the broker binds, and the address that clients who came through it are told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listener {
    /// Its name, in upper case (`PLAINTEXT`, `INTERNAL`).
    pub name: String,
    /// How it talks.
    pub protocol: SecurityProtocol,
    /// Host to bind: a name or an address without brackets; empty for every address.
    pub host: String,
    /// Port to bind; 0 lets the system choose, and then the chosen one is advertised.
    pub port: u16,
    /// Host that clients are told.
    pub advertised_host: String,
    /// Port that clients are told; 0 stands for the bound one.
    pub advertised_port: u16,
}

/// Whether a listener encrypts, and whether it asks for a login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecurityProtocol {
    /// Neither encrypted nor authenticated.
    Plaintext,
    /// TLS, with or without client certificates.
    Ssl,
    /// SASL without encryption.
    SaslPlaintext,
    /// SASL over TLS.
    SaslSsl,
}

impl SecurityProtocol {
    /// Kafka's name for it.
    #[must_use]
    pub fn name(self) -> &'static str {
        KAFKA_PROTOCOLS[self as usize]
    }

    /// Whether it uses TLS.
    #[must_use]
    pub fn has_tls(self) -> bool {
        matches!(self, Self::Ssl | Self::SaslSsl)
    }

    /// Whether it uses SASL.
    #[must_use]
    pub fn has_sasl(self) -> bool {
        matches!(self, Self::SaslPlaintext | Self::SaslSsl)
    }
}

impl std::str::FromStr for SecurityProtocol {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let all = [Self::Plaintext, Self::Ssl, Self::SaslPlaintext, Self::SaslSsl];
        all.into_iter().find(|it| it.name().eq_ignore_ascii_case(name)).ok_or_else(|| {
            let all = KAFKA_PROTOCOLS.join(", ");
            format!("{name} is not a security protocol; the valid ones are {all}")
        })
    }
}

impl fmt::Display for Listener {
    /// As the setting is written: `NAME://HOST:PORT` of the bound address.
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, host, port, .. } = self;
        if host.contains(':') {
            write!(out, "{name}://[{host}]:{port}")
        } else {
            write!(out, "{name}://{host}:{port}")
        }
    }
}

/// Texts of the settings that listeners are made of.
pub(super) struct Texts<'a> {
    /// Items of `listeners`.
    pub(crate) listeners: &'a [String],
    /// Items of `advertised.listeners`; empty where it is not set.
    pub(crate) advertised: &'a [String],
    /// `listener.security.protocol.map`.
    pub(crate) protocols: &'a str,
    /// `controller.listener.names`: listeners that clients cannot use.
    pub(crate) controllers: &'a [String],
}

const MAP: &str = "listener.security.protocol.map";
const KAFKA_PROTOCOLS: [&str; 4] = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];

/// The listeners to bind. Refuses what cannot work: no listener, the same name or port twice, a
/// protocol that is unknown, every address bound but none to tell.
pub(super) fn parse(texts: &Texts<'_>) -> Result<Vec<Listener>, ConfigError> {
    let ours = |name: &str| !texts.controllers.iter().any(|other| other.eq_ignore_ascii_case(name));
    let mut advertised = Vec::new();
    for text in texts.advertised {
        advertised.push(Address::parse("advertised.listeners", text)?);
    }
    let mut listeners: Vec<Listener> = Vec::new();
    for text in texts.listeners {
        let address = Address::parse("listeners", text)?;
        if !ours(&address.name) {
            continue;
        }
        let at = advertised.iter().position(|other| other.name == address.name);
        let told = at.map(|at| advertised.swap_remove(at));
        let listener = join(address, told, texts.protocols)?;
        refuse_twice(&listeners, &listener)?;
        listeners.push(listener);
    }
    if listeners.is_empty() {
        return Err(error("listeners", "set at least one listener as NAME://HOST:PORT"));
    }
    if let Some(other) = advertised.iter().find(|other| ours(&other.name)) {
        let reason = format!("{} is not in listeners; add it there or remove it", other.name);
        return Err(error("advertised.listeners", &reason));
    }
    Ok(listeners)
}

fn join(bound: Address, told: Option<Address>, map: &str) -> Result<Listener, ConfigError> {
    let protocol = protocol(&bound.name, map)?;
    let (advertised_host, advertised_port) = match told {
        Some(told) if is_wildcard(&told.host) => {
            let reason = format!(
                "{}://{} is a wildcard address; use an address that clients can reach",
                told.name, told.host
            );
            return Err(error("advertised.listeners", &reason));
        }
        Some(told) => (told.host, told.port),
        None if is_wildcard(&bound.host) => {
            let Address { name, port, .. } = bound;
            let reason = format!(
                "{name} binds all interfaces and needs an address for clients: set \
                 advertised.listeners={name}://HOST:{port} (or --advertise HOST:{port})"
            );
            return Err(error("listeners", &reason));
        }
        None => (bound.host.clone(), bound.port),
    };
    let Address { name, host, port } = bound;
    Ok(Listener { name, protocol, host, port, advertised_host, advertised_port })
}

fn refuse_twice(listeners: &[Listener], new: &Listener) -> Result<(), ConfigError> {
    if listeners.iter().any(|other| other.name == new.name) {
        return Err(error("listeners", &format!("{} is listed twice", new.name)));
    }
    let every = is_wildcard(&new.host);
    let same = |host: &str| host == new.host || every && is_wildcard(host);
    if new.port != 0 && listeners.iter().any(|other| other.port == new.port && same(&other.host)) {
        return Err(error("listeners", &format!("port {} is used by two listeners", new.port)));
    }
    Ok(())
}

fn protocol(name: &str, map: &str) -> Result<SecurityProtocol, ConfigError> {
    let missing = || error(MAP, &format!("listener {name} has no protocol; add {name}:PLAINTEXT"));
    mapped(name, map)?.ok_or_else(missing)
}

/// The protocol that `map` gives the listener `name`.
pub(super) fn mapped(name: &str, map: &str) -> Result<Option<SecurityProtocol>, ConfigError> {
    let mut found = None;
    for pair in map.split(',').map(str::trim).filter(|pair| !pair.is_empty()) {
        let (key, value) = pair
            .split_once(':')
            .ok_or_else(|| error(MAP, &format!("{pair} is not NAME:PROTOCOL")))?;
        if key.trim().eq_ignore_ascii_case(name) {
            found = Some(value.trim().to_ascii_uppercase());
        }
    }
    found.map(|name| name.parse().map_err(|why: String| error(MAP, &why))).transpose()
}

/// The name of the listener that other nodes connect to, given `controller.listener.names`.
pub(super) fn peer_name(controllers: &[String]) -> String {
    controllers.first().map_or("CONTROLLER", String::as_str).to_ascii_uppercase()
}

/// Whether the host stands for every address of the machine.
pub(super) fn is_wildcard(host: &str) -> bool {
    host.is_empty()
        || host.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_unspecified())
}

/// Whether the host names the loopback interface on every machine.
pub(super) fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost")
        || host.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_loopback())
}

pub(super) struct Address {
    pub(super) name: String,
    pub(super) host: String,
    pub(super) port: u16,
}

impl Address {
    pub(super) fn parse(setting: &str, text: &str) -> Result<Self, ConfigError> {
        let wrong = || error(setting, &format!("{text} is not NAME://HOST:PORT"));
        let (name, rest) = text.split_once("://").ok_or_else(wrong)?;
        let (host, port) = host_and_port(rest).ok_or_else(wrong)?;
        let allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-' | b'.');
        if name.is_empty() || !name.bytes().all(allowed) {
            return Err(wrong());
        }
        Ok(Self { name: name.to_ascii_uppercase(), host, port })
    }
}

/// The parts of `HOST:PORT`, an address of IPv6 without its brackets.
pub(super) fn host_and_port(text: &str) -> Option<(String, u16)> {
    let (host, port) = text.rsplit_once(':')?;
    let host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        Some(inside) => inside,
        None if host.contains(['[', ']', ':', '/', ' ']) => return None,
        None => host,
    };
    Some((host.to_owned(), port.parse().ok()?))
}

fn error(setting: &str, reason: &str) -> ConfigError {
    ConfigError::new(setting, format!("{setting}: {reason}"))
}
