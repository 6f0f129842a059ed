//! The settings of TLS, SASL and the authorizer. They are fixed at startup.
//!
//! This module decides which settings apply to a listener. If no listener is secured, the TLS and
//! SASL settings are ignored with a warning.

use std::collections::BTreeMap;

use super::{
    BROKER_DEFINITIONS, ConfigError, Definition, SecurityProtocol,
    authorizer_table::{ALLOW_EVERYONE, AUTHORIZER, SUPER_USERS},
    ignored::is_of_other_software,
    listener,
    lookup::ruling_definition,
    nearest::nearest,
    reader::Reader,
    registry::{self, REGISTRY_LISTENER},
    source::Given,
};

const AUTHORIZERS: [&str; 2] = [
    "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "kafka.security.authorizer.AclAuthorizer",
];

/// The name of `millrace.metrics.listener` in `listener.name.NAME.` prefixes.
pub const METRICS_LISTENER: &str = "METRICS";

/// The user as which a node measures consumer lag. It is a super user, so no client may log in
/// under this name.
pub const LAG_USER: &str = "<millrace-lag>";

/// The security settings that belong to no listener.
#[derive(Clone, Debug, Default)]
pub struct SecurityConfig {
    /// `None` allows every request.
    pub authorizer: Option<AuthorizerConfig>,
    /// `millrace.authentication.timeout.ms`.
    pub authentication_timeout_ms: u64,
    /// `millrace.ssl.reload.interval.ms`.
    pub reload_interval_ms: u64,
    /// `millrace.metrics.ssl.enable`.
    pub metrics_tls: bool,
    /// `millrace.peer.allow.plaintext`.
    pub allows_plaintext_peers: bool,
    /// `millrace.peer.principals`.
    pub peer_principals: String,
}

/// The settings of the authorizer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuthorizerConfig {
    /// `super.users` and [`LAG_USER`], each as `User:NAME`.
    pub super_users: Vec<String>,
    /// `allow.everyone.if.no.acl.found`.
    pub allow_everyone_if_no_acl: bool,
}

/// `given` has the settings of TLS, SASL and the authorizer that are in use.
pub(super) fn read(
    reader: &Reader<'_>,
    given: &BTreeMap<String, Given>,
) -> Result<SecurityConfig, ConfigError> {
    Ok(SecurityConfig {
        authorizer: authorizer(reader, given)?,
        authentication_timeout_ms: reader.number("millrace.authentication.timeout.ms"),
        reload_interval_ms: reader.number("millrace.ssl.reload.interval.ms"),
        metrics_tls: reader.boolean("millrace.metrics.ssl.enable"),
        allows_plaintext_peers: reader.boolean("millrace.peer.allow.plaintext"),
        peer_principals: peer_principals(reader),
    })
}

/// The default names no other node ID, because a client may well be called `node-17`.
fn peer_principals(reader: &Reader<'_>) -> String {
    reader.text("millrace.peer.principals").unwrap_or_else(|| {
        let voters = reader.list("controller.quorum.voters");
        let ids = voters.iter().filter_map(|voter| Some(voter.split_once('@')?.0.trim()));
        ids.map(|id| format!("{id}:node-{id};{id}:CN=node-{id};")).collect()
    })
}

fn authorizer(
    reader: &Reader<'_>,
    given: &BTreeMap<String, Given>,
) -> Result<Option<AuthorizerConfig>, ConfigError> {
    let Some(class) = reader.text(AUTHORIZER).filter(|it| !it.is_empty()) else { return Ok(None) };
    if !AUTHORIZERS.contains(&class.as_str()) {
        let text = format!("{AUTHORIZER}: authorization works only with {}", AUTHORIZERS[0]);
        return Err(reader.placed(ConfigError::new(AUTHORIZER, text)));
    }
    let text = |name| given.get(name).map(|it| it.value.to_string()).unwrap_or_default();
    let users = text(SUPER_USERS);
    let users: Vec<_> = users.split(';').map(str::trim).filter(|it| !it.is_empty()).collect();
    let is_wrong = |user: &&&str| user.strip_prefix("User:").is_none_or(|it| it.contains("User:"));
    if let Some(user) = users.iter().find(is_wrong) {
        let text =
            format!("{SUPER_USERS}: {user} is not User:NAME; separate users with semicolons");
        return Err(ConfigError::new(SUPER_USERS, text));
    }
    let users = users.into_iter().map(str::to_owned);
    Ok(Some(AuthorizerConfig {
        super_users: users.chain([format!("User:{LAG_USER}")]).collect(),
        allow_everyone_if_no_acl: text(ALLOW_EVERYONE) == "true",
    }))
}

/// Whether `setting` is a TLS or SASL setting without the prefix of a listener.
pub(super) fn is_of_listeners(setting: &str) -> bool {
    let starts = ["ssl.", "sasl.", "principal.builder.", "delegation.token."];
    let others = ["connections.max.reauth.ms", "connection.failed.authentication.delay.ms"];
    starts.iter().any(|start| setting.starts_with(start)) || others.contains(&setting)
}

/// The definition of a TLS or SASL setting, with or without the prefix of a listener.
pub(super) fn definition(name: &str) -> Option<&'static Definition> {
    ruling_definition(name).filter(|definition| is_of_listeners(definition.name))
}

/// The TLS or SASL setting that the unknown `name` is a typing error away from.
pub(super) fn resembled(name: &str) -> Option<&'static str> {
    let name = name.strip_prefix("MILLRACE_").unwrap_or(name).split_whitespace().next()?;
    let name = name.to_ascii_lowercase().replace(['_', '-'], ".");
    let known = || BROKER_DEFINITIONS.iter().map(|it| it.name).filter(|it| is_of_listeners(it));
    let tails = name.match_indices('.').map(|(at, _)| &name[at + 1..]);
    let tails = tails.filter(|_| name.starts_with("listen"));
    let mut own =
        [name.as_str()].into_iter().chain(tails).take_while(|it| !is_of_other_software(it));
    own.find_map(|tail| nearest(tail, known()))
}

/// The names and protocols of this node's listeners that use TLS or SASL.
pub(super) fn secured_listeners(reader: &Reader<'_>) -> Vec<(String, SecurityProtocol)> {
    let map = reader.text("listener.security.protocol.map").unwrap_or_default();
    let mut names = reader.list("listeners");
    names.push(listener::peer_name(&reader.list("controller.listener.names")));
    let names = names.iter().filter_map(|text| text.split("://").next());
    let all = names.filter_map(|name| Some((name, listener::mapped(name, &map).ok()??)));
    let http =
        [(METRICS_LISTENER, "millrace.metrics.ssl.enable"), (REGISTRY_LISTENER, registry::TLS)];
    let https = http.into_iter().filter(|(_, setting)| reader.boolean(setting));
    let all = all.chain(https.map(|(name, _)| (name, SecurityProtocol::Ssl)));
    let secured = all.filter(|(_, protocol)| *protocol != SecurityProtocol::Plaintext);
    secured.map(|(name, protocol)| (name.to_ascii_lowercase(), protocol)).collect()
}

/// Whether a TLS or SASL setting applies to a listener that has this protocol.
pub(super) fn applies(reader: &Reader<'_>, name: &str, definition: &Definition) -> bool {
    let name = name.to_ascii_lowercase();
    secured_listeners(reader).iter().any(|(listener, protocol)| {
        (name == definition.name || name.starts_with(&format!("listener.name.{listener}.")))
            && (protocol.has_tls() || !definition.name.starts_with("ssl."))
            && (protocol.has_sasl() || !definition.name.starts_with("sasl."))
    })
}

/// Whether the prefix of a setting names a known listener, and at most a SASL mechanism after it.
pub(super) fn has_known_prefix(reader: &Reader<'_>, name: &str, definition: &Definition) -> bool {
    let Some(rest) = name.strip_prefix("listener.name.") else { return true };
    let prefix = rest.strip_suffix(definition.name).unwrap_or_default().to_ascii_uppercase();
    let (listener, mechanism) = prefix.split_once('.').unwrap_or_default();
    let map = reader.text("listener.security.protocol.map").unwrap_or_default();
    let mechanisms = ["", "PLAIN.", "SCRAM-SHA-256.", "SCRAM-SHA-512.", "OAUTHBEARER.", "GSSAPI."];
    let peer = listener::peer_name(&reader.list("controller.listener.names"));
    let is_known = [METRICS_LISTENER, REGISTRY_LISTENER, &peer].contains(&listener)
        || !matches!(listener::mapped(listener, &map), Ok(None));
    is_known && mechanisms.contains(&mechanism)
}
