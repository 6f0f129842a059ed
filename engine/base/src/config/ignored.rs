//! The settings that were given at startup and have no effect, and the one line that lists them.

use super::{
    ConfigError, Origin, TOPIC_DEFINITIONS,
    authorizer_table::AUTHORIZER,
    broker_definition, environment_name,
    lookup::{all_names, ruling_definition},
    nearest::nearest,
    source::Written,
};
use crate::limits::IGNORED_SETTINGS_NAMED_MAX;

/// Starts of names that Kafka 4 ignores too: removed settings, and those of vendors and plug-ins.
const FOREIGN_PREFIXES: [&str; 14] = [
    "broker.id.generation.",
    "client.quota.callback.static.",
    "confluent.",
    "cruise.control.",
    "kafka.",
    "kafka.rest.",
    "ldap.",
    "listener.name.",
    "log.message.downconversion.",
    "password.encoder.",
    "rlmm.config.",
    "rsm.config.",
    "strimzi.",
    "zookeeper.",
];

/// Settings that Kafka or Millrace has removed, or that only Kafka's authorizer or clients read.
const FOREIGN_NAMES: [&str; 27] = [
    "acks",
    "advertised.host.name",
    "advertised.port",
    "allow.everyone.if.no.acl.found",
    "auto.include.jmx.reporter",
    "auto.offset.reset",
    "bootstrap.servers",
    "control.plane.listener.name",
    "controlled.shutdown.max.retries",
    "controlled.shutdown.retry.backoff.ms",
    "delegation.token.master.key",
    "group.id",
    "host.name",
    "inter.broker.protocol.version",
    "leader.imbalance.per.broker.percentage",
    "log.message.format.version",
    "log.message.timestamp.difference.max.ms",
    "max.partition.fetch.bytes",
    "max.request.size",
    "millrace.journal.min.appends.per.second",
    "offsets.commit.required.acks",
    "port",
    "quota.consumer.default",
    "quota.producer.default",
    "reserved.broker.max.id",
    "security.protocol",
    "super.users",
];

/// What the scripts of container images read, and then leave in the settings file.
const IMAGE_NAMES: [&str; 5] = [
    "ssl.key.credentials",
    "ssl.keystore.credentials",
    "ssl.keystore.filename",
    "ssl.truststore.credentials",
    "ssl.truststore.filename",
];

/// The ignored settings, in the order in which they were written.
#[derive(Clone, Debug, Default)]
pub(super) struct Ignored {
    /// Names that are spelled correctly.
    known: Vec<String>,
    /// Other names, each with its origin and the likely correction.
    unknown: Vec<String>,
    /// The number of those beyond [`IGNORED_SETTINGS_NAMED_MAX`].
    unnamed: usize,
}

impl Ignored {
    /// Adds a setting that has no effect. Fails if it was meant to be one of Millrace's own,
    /// or to turn ACLs on.
    pub(super) fn add(&mut self, written: &Written) -> Result<(), ConfigError> {
        let Written { name, origin, .. } = written;
        let is_variable = matches!(origin, Origin::Environment(variable) if variable == name);
        let setting = name.strip_prefix("MILLRACE_").filter(|_| is_variable).unwrap_or(name);
        if resembles_authorizer(setting) {
            let message =
                format!("{origin}: {name} looks like {AUTHORIZER}, so authorization would be off");
            return Err(ConfigError::new(name, message));
        }
        if !is_variable && is_meant_for_millrace(name) {
            return Err(ConfigError::new(name, format!("{origin}: {}", unknown_setting(name))));
        }
        if self.known.len() + self.unknown.len() == IGNORED_SETTINGS_NAMED_MAX {
            self.unnamed += 1;
        } else if is_known_elsewhere(name) {
            self.known.push(format!("{name}{}", remark(name)));
        } else {
            let (place, meant) = match is_variable {
                true => ("environment".to_owned(), variable_correction(name)),
                false => (origin.to_string(), correction(name).map(str::to_owned)),
            };
            let hint = meant.map(|it| format!("; did you mean {it}?")).unwrap_or_default();
            self.unknown.push(format!("{name} ({place}{hint})"));
        }
        Ok(())
    }

    /// The line that lists them all, likely mistakes first. `None` if there are none.
    pub(super) fn line(&self) -> Option<String> {
        let parts = [
            ("unknown settings", &self.unknown),
            ("settings that have no effect in Millrace", &self.known),
        ];
        let parts = parts.into_iter().filter(|(_, names)| !names.is_empty());
        let mut parts: Vec<_> =
            parts.map(|(title, names)| format!("{title}: {}", names.join(", "))).collect();
        if self.unnamed > 0 {
            parts.push(format!("and {} more", self.unnamed));
        }
        (!parts.is_empty()).then(|| parts.join("; "))
    }
}

/// Fails, with the likely correction, if neither Millrace nor Kafka knows the broker setting
/// `name`. A setting that merely has no effect passes.
pub fn check_setting_name(name: &str) -> Result<(), ConfigError> {
    let is_known = broker_definition(name).is_some()
        || name.starts_with("config.providers.")
        || is_known_elsewhere(name);
    if is_known { Ok(()) } else { Err(ConfigError::new(name, unknown_setting(name))) }
}

/// What the list of settings without effect adds to `name`.
fn remark(name: &str) -> &'static str {
    match name {
        "advertised.host.name" | "advertised.port" => " (use advertised.listeners)",
        "host.name" | "port" => " (use listeners)",
        _ => "",
    }
}

fn unknown_setting(name: &str) -> String {
    let hint = correction(name).map(|it| format!("; did you mean {it}?"));
    format!("unknown setting {name}{}", hint.unwrap_or_default())
}

/// Whether an unknown setting of this name is an error instead of a warning.
pub(super) fn stops_startup(name: &str) -> bool {
    is_meant_for_millrace(name) || resembles_authorizer(name)
}

/// Whether `name` is a typing error away from the setting that turns ACLs on.
fn resembles_authorizer(name: &str) -> bool {
    // A no-break space does not end a name in a properties file.
    let word = name.split_whitespace().next().unwrap_or_default();
    let word = word.to_ascii_lowercase().replace(['_', '-'], ".");
    word.len() < 2 * AUTHORIZER.len()
        && nearest(&word, [AUTHORIZER].into_iter()).is_some()
        && !is_known_elsewhere(name)
}

/// Whether the first word is `millrace`, or a typing error away from it.
fn is_meant_for_millrace(name: &str) -> bool {
    let first = name.split(['.', '_', '-']).next().unwrap_or_default().to_ascii_lowercase();
    first.len() < 11
        && nearest(&first, ["millrace"].into_iter()).is_some()
        && !FOREIGN_NAMES.contains(&name)
}

/// Whether `name` belongs to ZooKeeper, a vendor or a plug-in, each with its own TLS settings.
/// A name that starts with `kafka.` or `listener.name.` may be meant for this broker.
pub(super) fn is_of_other_software(name: &str) -> bool {
    let mut others =
        FOREIGN_PREFIXES.iter().filter(|it| !["kafka.", "listener.name."].contains(it));
    others.any(|prefix| name.starts_with(prefix)) || IMAGE_NAMES.contains(&name)
}

fn is_known_elsewhere(name: &str) -> bool {
    ruling_definition(name).is_some()
        || FOREIGN_NAMES.contains(&name)
        || IMAGE_NAMES.contains(&name)
        || FOREIGN_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

/// The broker setting that `name` was most likely meant to be.
fn correction(name: &str) -> Option<&'static str> {
    let name = name.to_ascii_lowercase().replace(['_', '-'], ".");
    let of_topic = TOPIC_DEFINITIONS.iter().find(|it| it.name == name);
    let synonym = of_topic.and_then(|it| it.synonyms.first());
    synonym.map(|it| it.name).or_else(|| nearest(&name, all_names()))
}

fn variable_correction(variable: &str) -> Option<String> {
    // Without the common prefix, which would make all short names look alike.
    let rest = variable.strip_prefix("MILLRACE_")?.to_ascii_lowercase().replace('_', ".");
    let short_names = all_names().map(|name| name.strip_prefix("millrace.").unwrap_or(name));
    nearest(&rest, short_names).map(environment_name)
}
