//! The settings of one group, which win over the broker's for all groups (KIP-848).
//!
//! Owns how they are checked, with Kafka's words, and what holds for a group. Knows nothing of how
//! they are stored.

use super::{
    BrokerConfig, ConfigError, Overrides,
    definition::{Definition, Value},
    describe::{Entry, EntrySource, EntrySynonym},
    group_table::{GROUP_DEFINITIONS, UNLISTED},
    lookup::broker_definition,
    topic::{check, fallback},
};

/// What holds for one group of the newer consumer protocol. Field names are Kafka's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupSettings {
    /// `consumer.session.timeout.ms`, within the bounds that the broker has for all groups.
    pub session_timeout_ms: i32,
    /// `consumer.heartbeat.interval.ms`, likewise.
    pub heartbeat_interval_ms: i32,
}

impl GroupSettings {
    /// What holds for a group with `overrides` on `broker`. An override that the broker's bounds no
    /// longer allow counts as the nearest that they do.
    #[must_use]
    pub fn resolve(broker: &BrokerConfig, overrides: &Overrides) -> Self {
        let number = |name| GroupValues::new(broker, overrides).number(name);
        Self {
            session_timeout_ms: number("consumer.session.timeout.ms"),
            heartbeat_interval_ms: number("consumer.heartbeat.interval.ms"),
        }
    }

    /// Whether `overrides` can be those of a group on `broker`. The error names the setting: one
    /// that is not known, has a wrong value or one beyond the broker's bounds, or a session that
    /// would end before the next heartbeat.
    pub fn check(broker: &BrokerConfig, overrides: &Overrides) -> Result<(), ConfigError> {
        for (name, text) in overrides {
            let definition = group_definition(name)?;
            let Some(value) = integer(check(definition, text)?) else { continue };
            let (least, most) = bounds(broker, definition);
            let refuse = |relation: &str, bound: &str| {
                let message = format!("{name} must be {relation} than or equal to {bound}");
                Err(ConfigError::new(name, message))
            };
            match (least, most) {
                (Some((bound, least)), _) if value < least => return refuse("greater", &bound),
                (_, Some((bound, most))) if value > most => return refuse("less", &bound),
                _ => {}
            }
        }
        for kind in ["consumer", "share", "streams"] {
            check_session(broker, overrides, kind)?;
        }
        Ok(())
    }

    /// The settings of a group that Kafka describes, sorted by name.
    #[must_use]
    pub fn describe(broker: &BrokerConfig, overrides: &Overrides) -> Vec<Entry> {
        let is_listed =
            |it: &&Definition| overrides.contains_key(it.name) || !UNLISTED.contains(&it.name);
        GROUP_DEFINITIONS.iter().filter(is_listed).map(|it| entry(broker, overrides, it)).collect()
    }
}

/// Reads the settings that hold for one group by name: its own, and the broker's.
#[derive(Clone, Copy)]
pub struct GroupValues<'a> {
    broker: &'a BrokerConfig,
    overrides: &'a Overrides,
}

impl<'a> GroupValues<'a> {
    /// A group's own settings, over the broker's defaults.
    pub fn new(broker: &'a BrokerConfig, overrides: &'a Overrides) -> Self {
        Self { broker, overrides }
    }

    /// A group's own value is kept within the broker's bounds, which may have changed since.
    pub fn number(self, name: &str) -> i32 {
        let mut value = self.value(name).and_then(integer).unwrap_or_default();
        if let Some(definition) = definition_of(name).filter(|_| self.overrides.contains_key(name))
        {
            let (least, most) = bounds(self.broker, definition);
            value = least.map_or(value, |(_, least)| value.max(least));
            value = most.map_or(value, |(_, most)| value.min(most));
        }
        i32::try_from(value).unwrap_or(i32::MAX)
    }

    /// The minimum that the operator has set for the heartbeat interval `name`, or else 0. It is
    /// `None` if the interval itself is set, for the group or for the broker.
    pub fn least_interval_ms(self, name: &str) -> Option<i32> {
        let minimum = match name {
            "consumer.heartbeat.interval.ms" => "group.consumer.min.heartbeat.interval.ms",
            "share.heartbeat.interval.ms" => "group.share.min.heartbeat.interval.ms",
            _ => "group.streams.min.heartbeat.interval.ms",
        };
        let (given, of_broker) =
            (self.broker.given_texts(), definition_of(name)?.synonyms.first()?);
        let is_set = self.overrides.contains_key(name) || given.contains_key(of_broker.name);
        (!is_set).then(|| given.get(minimum).and_then(|it| it.parse().ok()).unwrap_or(0))
    }

    pub(super) fn text(self, name: &str) -> String {
        self.value(name).map(|value| value.to_string()).unwrap_or_default()
    }

    /// The built-in default of the numeric setting `name`.
    pub fn default_number(name: &str) -> i32 {
        let definition = definition_of(name).or_else(|| broker_definition(name));
        definition.and_then(|it| it.default?.parse().ok()).expect("a numeric setting is read")
    }

    fn value(self, name: &str) -> Option<Value> {
        if let Some(definition) = definition_of(name) {
            return value_of(self.broker, self.overrides, definition).ok();
        }
        let definition = broker_definition(name).expect("a setting that is read is in a table");
        let given = self.broker.given_texts().get(name).map(String::as_str);
        definition.rule.check(given.or(definition.default)?).ok()
    }
}

/// The definition of the group setting `name`, or an error in Kafka's words.
pub(super) fn group_definition(name: &str) -> Result<&'static Definition, ConfigError> {
    let unknown = || ConfigError::new(name, format!("Unknown group config name: {name}"));
    definition_of(name).ok_or_else(unknown)
}

fn definition_of(name: &str) -> Option<&'static Definition> {
    let at = GROUP_DEFINITIONS.binary_search_by(|known| known.name.cmp(name)).ok()?;
    GROUP_DEFINITIONS.get(at)
}

fn integer(value: Value) -> Option<i64> {
    match value {
        Value::Integer(value) => Some(value),
        _ => None,
    }
}

fn value_of(
    broker: &BrokerConfig,
    overrides: &Overrides,
    definition: &Definition,
) -> Result<Value, ConfigError> {
    match overrides.get(definition.name) {
        Some(text) => check(definition, text),
        None => fallback(definition, broker.given_texts()),
    }
}

/// A broker setting that bounds a group's, by name, and its value.
type Bound = (String, i64);

/// The least and the most that the broker allows a group: of `group.consumer.session.timeout.ms`
/// those are `group.consumer.min.session.timeout.ms` and `group.consumer.max.session.timeout.ms`.
fn bounds(broker: &BrokerConfig, definition: &Definition) -> (Option<Bound>, Option<Bound>) {
    let bound = |which: &str| {
        let all = definition.synonyms.first()?.name.strip_prefix("group.")?;
        let (kind, setting) = all.split_once('.')?;
        // The one that has another name there.
        let setting = setting.strip_prefix("num.").unwrap_or(setting);
        let name = format!("group.{kind}.{which}.{setting}");
        let known = broker_definition(&name)?;
        let given = broker.given_texts().get(known.name).map(String::as_str);
        Some((name, given.or(known.default)?.parse().ok()?))
    };
    (bound("min"), bound("max"))
}

/// A session that ends before the next heartbeat would end each time.
fn check_session(
    broker: &BrokerConfig,
    overrides: &Overrides,
    kind: &str,
) -> Result<(), ConfigError> {
    let session = format!("{kind}.session.timeout.ms");
    let heartbeat = format!("{kind}.heartbeat.interval.ms");
    if !overrides.contains_key(&session) && !overrides.contains_key(&heartbeat) {
        return Ok(());
    }
    let number = |name| value_of(broker, overrides, group_definition(name)?).map(integer);
    if number(&session)? <= number(&heartbeat)? {
        let message = format!("{session} must be greater than {heartbeat}");
        return Err(ConfigError::new(session, message));
    }
    Ok(())
}

/// A setting under its own name, and below it the broker's for all groups, where there is one.
fn entry(broker: &BrokerConfig, overrides: &Overrides, definition: &'static Definition) -> Entry {
    let name = definition.name;
    let value = value_of(broker, overrides, definition).ok().map(|value| value.to_string());
    let own = |value, source| EntrySynonym { name: name.into(), value, source };
    let mut synonyms = match definition.synonyms.first() {
        Some(first) => broker.broker_synonyms(definition.synonyms, first.name),
        None => vec![own(definition.default.map(str::to_owned), EntrySource::Default)],
    };
    if overrides.contains_key(name) {
        synonyms.insert(0, own(value.clone(), EntrySource::Group));
    }
    Entry {
        name: name.into(),
        value,
        source: synonyms.first().map_or(EntrySource::Default, |strongest| strongest.source),
        read_only: false,
        sensitive: false,
        synonyms,
        value_type: definition.rule.value_type(),
        doc: definition.doc,
    }
}
