//! Broker settings that change while the broker runs (KIP-226), for all brokers or for one.
//!
//! Owns which settings can, and the checks of Kafka's `DynamicBrokerConfig` with its words. Where
//! they are stored is for `meta`; what follows from them for the parts that obey them.

use super::{
    BrokerConfig, ConfigError, DynamicSettings, Overrides, Scope, Usage, broker_definition,
    definition::{Definition, Value},
    dynamic_layer::{ONLY_AT_A_START, checked},
    group::group_definition,
    lookup::{limited_listener, of_listener, ruling_definition},
    restrictions::CORDONED,
    source::Origin,
    topic_definition,
    topic_table::TOPIC_DEFINITIONS,
};
use crate::{
    limits::{BROKER_CHANGES_BYTES_MAX, BROKER_CHANGES_MAX, METADATA_SETTING_NAME_BYTES_MAX},
    text::escape_controls,
};

/// Where a broker setting can be changed without a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Update {
    /// Nowhere.
    ReadOnly,
    /// For one broker alone.
    PerBroker,
    /// For one broker or for all.
    ClusterWide,
}

/// Changed for one broker or for all, beside the settings that topics fall back to. Sorted.
const CLUSTER_WIDE: &[&str] = &[
    "background.threads",
    "config.providers",
    "errors.deadletterqueue.auto.create.topics.enable",
    "errors.deadletterqueue.topic.name.prefix",
    "follower.fetch.last.tiered.offset.enable",
    "follower.replication.throttled.rate",
    "group.consumer.assignment.interval.ms",
    "group.coordinator.cached.buffer.max.bytes",
    "group.share.assignment.interval.ms",
    "group.streams.assignment.interval.ms",
    "leader.replication.throttled.rate",
    "log.cleaner.backoff.ms",
    "log.cleaner.dedupe.buffer.size",
    "log.cleaner.io.buffer.load.factor",
    "log.cleaner.io.buffer.size",
    "log.cleaner.io.max.bytes.per.second",
    "log.cleaner.threads",
    "max.connection.creation.rate",
    "max.connections",
    "max.connections.per.ip",
    "max.connections.per.ip.overrides",
    "metric.reporters",
    "millrace.audit.enable",
    "millrace.decommissioned.brokers",
    "millrace.drained.brokers",
    "millrace.removed.voters",
    "millrace.schemas.topic.protected",
    "millrace.tier.restore",
    "num.io.threads",
    "num.network.threads",
    "num.recovery.threads.per.data.dir",
    "num.replica.fetchers",
    "producer.id.expiration.ms",
    "remote.fetch.max.wait.ms",
    "remote.list.offsets.request.timeout.ms",
    "remote.log.index.file.cache.total.size.bytes",
    "remote.log.manager.copier.thread.pool.size",
    "remote.log.manager.copy.max.bytes.per.second",
    "remote.log.manager.expiration.thread.pool.size",
    "remote.log.manager.fetch.max.bytes.per.second",
    "remote.log.manager.follower.thread.pool.size",
    "remote.log.reader.threads",
    "replica.alter.log.dirs.io.max.bytes.per.second",
    "share.coordinator.cached.buffer.max.bytes",
    "transaction.partition.verification.enable",
];

/// Changed for one broker alone. Sorted.
const PER_BROKER: &[&str] = &[
    "cordoned.log.dirs",
    "listener.security.protocol.map",
    "listeners",
    "millrace.node.restrictions",
    "principal.builder.class",
    "sasl.enabled.mechanisms",
    "sasl.jaas.config",
    "sasl.kerberos.kinit.cmd",
    "sasl.kerberos.min.time.before.relogin",
    "sasl.kerberos.principal.to.local.rules",
    "sasl.kerberos.service.name",
    "sasl.kerberos.ticket.renew.jitter",
    "sasl.kerberos.ticket.renew.window.factor",
    "sasl.login.refresh.buffer.seconds",
    "sasl.login.refresh.min.period.seconds",
    "sasl.login.refresh.window.factor",
    "sasl.login.refresh.window.jitter",
    "sasl.mechanism.inter.broker.protocol",
    "ssl.cipher.suites",
    "ssl.client.auth",
    "ssl.enabled.protocols",
    "ssl.endpoint.identification.algorithm",
    "ssl.engine.factory.class",
    "ssl.key.password",
    "ssl.keymanager.algorithm",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.keystore.type",
    "ssl.protocol",
    "ssl.provider",
    "ssl.secure.random.implementation",
    "ssl.trustmanager.algorithm",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.truststore.type",
];

/// Changed only under a listener's name: `listener.name.NAME.ssl.keystore.location`. Sorted.
const OF_A_LISTENER: &[&str] = &[
    "ssl.key.password",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.keystore.type",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.truststore.type",
];

/// Numbers of threads, which Kafka lets no more than double or halve at a time. Sorted.
const THREADS: [&str; 6] = [
    "background.threads",
    "log.cleaner.threads",
    "num.io.threads",
    "num.network.threads",
    "num.recovery.threads.per.data.dir",
    "num.replica.fetchers",
];

/// Where the broker setting `name` can be changed without a restart.
#[must_use]
pub fn update_of(name: &str) -> Update {
    let is_in = |table: &[&str]| table.binary_search(&name).is_ok();
    // Of several that a topic falls back to, the first alone: `log.retention.ms`, not the hours.
    let is_first = |definition: &Definition| {
        definition.synonyms.first().is_some_and(|synonym| synonym.name == name)
    };
    if is_in(CLUSTER_WIDE) || TOPIC_DEFINITIONS.iter().any(is_first) {
        Update::ClusterWide
    } else if is_in(PER_BROKER) {
        Update::PerBroker
    } else {
        Update::ReadOnly
    }
}

impl BrokerConfig {
    /// Whether `changes` can be the changed settings of this broker, or of all where `is_own` is
    /// false. The error is a line in Kafka's words. Whether all settings agree with each other then
    /// is for [`BrokerConfig::with_dynamic`] to say.
    pub fn check_dynamic(&self, changes: &Overrides, is_own: bool) -> Result<(), ConfigError> {
        check_size(changes)?;
        let refuse = |reason: &str, is_wrong: &dyn Fn(&str) -> bool| {
            let names = changes.keys().map(String::as_str);
            let wrong: Vec<&str> = names.filter(|name| is_wrong(name)).collect();
            let Some(first) = wrong.first() else { return Ok(()) };
            Err(ConfigError::new(*first, format!("{reason}: [{}]", wrong.join(", "))))
        };
        refuse("Cannot update these configs dynamically", &|name| {
            broker_definition(name).is_some() && update_of(name) == Update::ReadOnly
        })?;
        refuse(
            "These security configs can be dynamically updated only per-listener using the \
             listener prefix",
            &|name| OF_A_LISTENER.binary_search(&name).is_ok(),
        )?;
        refuse(
            "These security configs change only with a restart; the broker reloads key stores and \
             trust stores when their files change",
            &|name| changes.get(name).is_some_and(|text| self.changes_security(name, text)),
        )?;
        for (name, text) in changes {
            if let Some(definition) = ruling_definition(name) {
                let value = checked(name, definition, text)?;
                self.check_change(definition, &value)?;
            }
        }
        super::connections::check(|name| changes.get(name).or(self.given_texts().get(name)))?;
        if is_own {
            return refuse("Cannot update these configs for a single broker", &|name| {
                super::node_states::NAMES.contains(&name)
            });
        }
        refuse(
            "Cannot update these configs at default cluster level, broker id must be specified",
            &|name| {
                let of_all = |setting| update_of(setting) == Update::ClusterWide;
                update_of(name) == Update::PerBroker
                    || of_listener(name).is_some_and(|setting| !of_all(setting))
            },
        )
    }

    /// Whether a setting can go from what it is to `value` in one step.
    fn check_change(&self, definition: &Definition, value: &Value) -> Result<(), ConfigError> {
        let name = definition.name;
        let now = self.given_texts().get(name).map(String::as_str).or(definition.default);
        if name == "max.connections" && *value == Value::Integer(0) {
            let text = format!("{name}=0 would lock out every client, including admin tools");
            return Err(ConfigError::new(name, text));
        }
        // A stored value may name a directory that has been removed since.
        if name == CORDONED && now != Some(&*value.to_string()) {
            return self.check_cordoned(&value.to_string());
        }
        if ONLY_AT_A_START.contains(&name) {
            let text = value.to_string();
            return match now == Some(&*text) {
                true => Ok(()),
                false => {
                    Err(ConfigError::new(name, format!("{name} can only change with a restart")))
                }
            };
        }
        let (Value::Integer(new), true) = (value, THREADS.contains(&name)) else { return Ok(()) };
        let now = now.and_then(|text| text.parse::<i64>().ok()).unwrap_or(*new);
        let refuse = |reason: &str| {
            let message = format!(
                "Dynamic thread count update validation failed for {name}={new}, value should \
                 {reason} the current value {now}"
            );
            Err(ConfigError::new(name, message))
        };
        match *new {
            few if few < now / 2 => refuse("be at least half"),
            many if many > now * 2 => refuse("not be greater than double"),
            _ => Ok(()),
        }
    }

    /// One line for each setting that was changed while the broker ran and has no effect; start
    /// prints them once.
    #[must_use]
    pub fn dynamic_warnings(&self) -> Vec<String> {
        let DynamicSettings { all, own } = self.dynamic();
        let all = all.keys().map(|name| (name, Origin::AllBrokers));
        let changed = all.chain(own.keys().map(|name| (name, Origin::ThisBroker)));
        let ignored =
            changed.filter(|(name, _)| !is_honoured(name) || self.lacks_listener_of(name));
        ignored
            .map(|(name, origin)| format!("{origin}: {name} has no effect in Millrace"))
            .collect()
    }

    /// The warning if this broker has the dynamic setting `name`, but not the listener in it. The
    /// settings of another broker may be for a listener that only that broker has.
    pub fn unknown_listener(&self, name: &str) -> Option<String> {
        let DynamicSettings { all, own } = self.dynamic();
        let applies = own.contains_key(name) || all.contains_key(name);
        (applies && self.lacks_listener_of(name)).then(|| {
            let name = escape_controls(name);
            format!("{name} has no effect, because this broker has no such listener for clients")
        })
    }

    /// Whether `name` limits the connections of a listener that this broker does not have.
    fn lacks_listener_of(&self, name: &str) -> bool {
        limited_listener(name)
            .is_some_and(|(name, _)| self.listeners.iter().all(|it| it.name != name))
    }
}

/// Whether a dynamic value of this broker setting has an effect.
fn is_honoured(name: &str) -> bool {
    let name = limited_listener(name).map_or(name, |(_, limit)| limit);
    broker_definition(name).is_some_and(|known| known.usage == Usage::Honoured)
        && super::security::definition(name).is_none()
        && name != "config.providers"
}

/// The warning for a change at run time that is accepted but has no effect.
#[must_use]
pub fn ignored_change(scope: Scope, name: &str) -> Option<String> {
    let (resource, definition) = match scope {
        Scope::Broker if is_honoured(name) => return None,
        Scope::Broker => ("broker", ruling_definition(name)),
        Scope::Topic => ("topic", Some(topic_definition(name).ok()?)),
        Scope::Group => ("group", Some(group_definition(name).ok()?)),
    };
    let detail = match definition.map(|it| it.usage) {
        Some(Usage::Honoured) if scope != Scope::Broker => return None,
        Some(Usage::Honoured) if has_needless_prefix(name) => " with the prefix of a listener",
        Some(Usage::Honoured) => " if it is set at run time",
        Some(_) => "",
        None => "; check its spelling",
    };
    let name = escape_controls(name);
    Some(format!("the {resource} setting {name} is stored but has no effect in Millrace{detail}"))
}

/// Whether `name` is for one listener, although only the setting for all of them has an effect.
fn has_needless_prefix(name: &str) -> bool {
    of_listener(name).is_some() && super::security::definition(name).is_none()
}

/// Whether the metadata log takes them: names that nobody knows come without bound otherwise.
fn check_size(changes: &Overrides) -> Result<(), ConfigError> {
    let most = METADATA_SETTING_NAME_BYTES_MAX;
    if let Some(name) = changes.keys().find(|name| name.len() > most) {
        let start: String = name.chars().take(40).collect();
        let message = format!("The name {start}... is longer than {most} bytes");
        return Err(ConfigError::new(start, message));
    }
    let bytes: usize = changes.iter().map(|(name, text)| 4 + name.len() + text.len()).sum();
    if changes.len() > BROKER_CHANGES_MAX || bytes > BROKER_CHANGES_BYTES_MAX {
        let message = format!(
            "The change would leave {} dynamic settings of {bytes} bytes; the limit is \
             {BROKER_CHANGES_MAX} settings and {BROKER_CHANGES_BYTES_MAX} bytes",
            changes.len()
        );
        return Err(ConfigError::new("", message));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::lookup::OF_A_MECHANISM;

    #[test]
    fn the_lists_are_sorted_and_every_name_is_known() {
        for list in [CLUSTER_WIDE, PER_BROKER, OF_A_LISTENER, &THREADS, &OF_A_MECHANISM] {
            assert!(list.is_sorted(), "{list:?}");
            for name in list {
                assert!(broker_definition(name).is_some(), "{name}");
            }
        }
    }
}
