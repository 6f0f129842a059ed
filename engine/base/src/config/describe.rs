//! Settings as DescribeConfigs reports them: value, where it holds from, and what it would fall
//! back to (KIP-226, KIP-569).
//!
//! Owns the order of synonyms, which is Kafka's: the topic's override, what was changed for this
//! broker, for all brokers, what the start was given, the defaults. Knows no number of the
//! protocol.

use std::borrow::Cow;

use super::{
    ACCEPTED_DEFINITIONS, BROKER_DEFINITIONS, BrokerConfig, ConfigError, Overrides, TopicConfig,
    broker_definition,
    definition::{Definition, Synonym, ValueType},
    dynamic::{Update, update_of},
    lookup::ruling_definition,
    topic::{check, fallback},
    topic_table::TOPIC_DEFINITIONS,
};
use crate::types::{NodeId, lean::LeanSort};

/// Where a value holds from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntrySource {
    /// An override of the topic; 1 in the protocol.
    DynamicTopic,
    /// Changed for this broker while it ran; 2 in the protocol.
    DynamicBroker,
    /// Changed for all brokers while they ran; 3 in the protocol.
    DynamicDefaultBroker,
    /// The broker's file, environment or command line; 4 in the protocol.
    StaticBroker,
    /// The default; 5 in the protocol.
    Default,
    /// The level of a logger; 6 in the protocol.
    BrokerLogger,
    /// Set for the consumer group; 8 in the protocol.
    Group,
}

/// One setting, as DescribeConfigs reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Its name.
    pub name: Cow<'static, str>,
    /// Its value in canonical text; `None` where it has none or is sensitive.
    pub value: Option<String>,
    /// Where the value holds from.
    pub source: EntrySource,
    /// Whether only a restart can change it.
    pub read_only: bool,
    /// Whether the value is hidden.
    pub sensitive: bool,
    /// What holds and what would hold without it, strongest first.
    pub synonyms: Vec<EntrySynonym>,
    /// Its type.
    pub value_type: ValueType,
    /// What it is for.
    pub doc: &'static str,
}

/// One value that a setting could take.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EntrySynonym {
    /// The setting that gives the value; for a topic it can be the broker's.
    pub name: Cow<'static, str>,
    /// The value in the unit of that setting; `None` where it is sensitive.
    pub value: Option<String>,
    /// Where it holds from.
    pub source: EntrySource,
}

impl TopicConfig {
    /// All topic settings, sorted by name, for a topic with `overrides` on `broker`. Fails as
    /// [`TopicConfig::resolve`] does on overrides that are not valid.
    pub fn describe(
        broker: &BrokerConfig,
        overrides: &Overrides,
    ) -> Result<Vec<Entry>, ConfigError> {
        let defaults = TopicDefaults::of(broker);
        Ok(defaults.with(overrides)?.into_iter().map(Cow::into_owned).collect())
    }
}

/// The settings of a topic without overrides. A request about many topics resolves them once.
pub struct TopicDefaults(Vec<Entry>);

impl TopicDefaults {
    /// Resolves them from the settings of `broker`.
    pub fn of(broker: &BrokerConfig) -> Self {
        Self(TOPIC_DEFINITIONS.iter().map(|it| topic_default(broker, it)).collect())
    }

    /// As [`TopicConfig::describe`].
    pub fn with(&self, overrides: &Overrides) -> Result<Vec<Cow<'_, Entry>>, ConfigError> {
        let mut entries: Vec<_> = self.0.iter().map(Cow::Borrowed).collect();
        for (name, text) in overrides {
            let Ok(at) = self.0.binary_search_by(|it| (*it.name).cmp(name)) else { continue };
            let entry = entries[at].to_mut();
            entry.value = Some(check(&TOPIC_DEFINITIONS[at], text)?.to_string());
            entry.source = EntrySource::DynamicTopic;
            let Entry { name, value, source, synonyms, .. } = entry;
            let own = EntrySynonym { name: name.clone(), value: value.clone(), source: *source };
            synonyms.insert(0, own);
        }
        Ok(entries)
    }
}

impl BrokerConfig {
    /// The broker settings that are `wanted`, sorted by name, of the broker that is `node`; those
    /// last that were changed and that nobody here knows.
    pub fn describe(&self, node: NodeId, wanted: impl Fn(&str) -> bool) -> Vec<Entry> {
        let rows = BROKER_DEFINITIONS.iter().chain(ACCEPTED_DEFINITIONS);
        let mut rows: Vec<_> = rows.filter(|definition| wanted(definition.name)).collect();
        rows.lean_sort_by_key(|definition| definition.name);
        let known = rows.into_iter().map(|definition| self.entry(definition, node));
        let is_other = |name: &str| wanted(name) && broker_definition(name).is_none();
        let changed = self.dynamic().all.keys().chain(self.dynamic().own.keys());
        let mut others: Vec<&String> = changed.filter(|name| is_other(name)).collect();
        others.sort_unstable();
        others.dedup();
        known.chain(others.into_iter().map(|name| self.changed_entry(name, true))).collect()
    }

    /// Those of the settings changed for all brokers that are `wanted`, sorted by name.
    pub fn describe_changed_for_all(&self, wanted: impl Fn(&str) -> bool) -> Vec<Entry> {
        let names = self.dynamic().all.keys().filter(|name| wanted(name));
        names.map(|name| self.changed_entry(name, false)).collect()
    }

    fn entry(&self, definition: &'static Definition, node: NodeId) -> Entry {
        let name = definition.name;
        let sensitive = definition.rule.value_type() == ValueType::Password;
        let synonyms = self.broker_synonyms(synonyms_of(name), name);
        let value = self.given_texts().get(name).cloned();
        let value = match name {
            // It may come from the data directory, which no layer knows.
            "node.id" | "broker.id" => Some(node.0.to_string()),
            _ => value.or_else(|| definition.default.map(str::to_owned)),
        };
        Entry {
            name: name.into(),
            value: value.filter(|_| !sensitive),
            source: synonyms.first().map_or(EntrySource::Default, |strongest| strongest.source),
            read_only: update_of(name) == Update::ReadOnly,
            sensitive,
            synonyms,
            value_type: definition.rule.value_type(),
            doc: definition.doc,
        }
    }

    /// A setting by the name under which it was changed, for all brokers or also for this one.
    /// What nobody knows may be a secret, as in Kafka.
    fn changed_entry(&self, name: &str, with_own: bool) -> Entry {
        let definition = ruling_definition(name);
        let value_type = definition.map_or(ValueType::Unknown, |it| it.rule.value_type());
        let sensitive = matches!(value_type, ValueType::Unknown | ValueType::Password);
        let own = self.dynamic().own.get(name).filter(|_| with_own);
        let layers = [
            (own, EntrySource::DynamicBroker),
            (self.dynamic().all.get(name), EntrySource::DynamicDefaultBroker),
        ];
        let synonyms = layers.into_iter().filter_map(|(text, source)| {
            let value = text?.clone();
            let name = Cow::Owned(name.to_owned());
            Some(EntrySynonym { name, value: (!sensitive).then_some(value), source })
        });
        let synonyms: Vec<_> = synonyms.collect();
        let strongest = synonyms.first().expect("it was changed for one or all");
        Entry {
            name: Cow::Owned(name.to_owned()),
            value: strongest.value.clone(),
            source: strongest.source,
            read_only: update_of(name) == Update::ReadOnly,
            sensitive,
            value_type,
            doc: definition.map_or("Millrace does not know this setting.", |it| it.doc),
            synonyms,
        }
    }

    /// The values that hold for `wanted` or would, of all that stand for one another with it. As in
    /// Kafka nothing that is stronger than its own name is told: a topic whose retention is that of
    /// `log.retention.hours` names no synonym.
    pub(super) fn broker_synonyms(
        &self,
        names: &[Synonym],
        wanted: &'static str,
    ) -> Vec<EntrySynonym> {
        let layers = [
            EntrySource::DynamicBroker,
            EntrySource::DynamicDefaultBroker,
            EntrySource::StaticBroker,
            EntrySource::Default,
        ];
        let own = [Synonym { name: wanted, factor: 1 }];
        let names = if names.is_empty() { &own } else { names };
        let all = layers.into_iter().flat_map(|source| {
            names.iter().filter_map(move |&Synonym { name, .. }| {
                let value = self.text_of(name, source)?;
                let is_secret = ruling_definition(name)?.rule.value_type() == ValueType::Password;
                let value = (!is_secret).then_some(value);
                Some(EntrySynonym { name: name.into(), value, source })
            })
        });
        all.skip_while(|synonym| synonym.name != wanted).collect()
    }

    /// What one layer says of the broker setting `name`.
    fn text_of(&self, name: &str, source: EntrySource) -> Option<String> {
        match source {
            EntrySource::DynamicTopic | EntrySource::BrokerLogger | EntrySource::Group => None,
            EntrySource::DynamicBroker => self.dynamic().own.get(name).cloned(),
            EntrySource::DynamicDefaultBroker => self.dynamic().all.get(name).cloned(),
            EntrySource::StaticBroker => self.given().get(name).map(|it| it.value.to_string()),
            EntrySource::Default => Some(broker_definition(name)?.default?.to_owned()),
        }
    }
}

/// The broker settings that stand for one another with `name` (hours, minutes, milliseconds).
fn synonyms_of(name: &str) -> &'static [Synonym] {
    TOPIC_DEFINITIONS
        .iter()
        .map(|definition| definition.synonyms)
        .find(|synonyms| synonyms.iter().any(|synonym| synonym.name == name))
        .unwrap_or_default()
}

fn topic_default(broker: &BrokerConfig, definition: &'static Definition) -> Entry {
    let synonyms = match definition.synonyms.first() {
        Some(first) => broker.broker_synonyms(definition.synonyms, first.name),
        None => Vec::new(),
    };
    let value = fallback(definition, broker.given_texts()).expect("a broker's defaults are valid");
    Entry {
        name: definition.name.into(),
        value: Some(value.to_string()),
        source: synonyms.first().map_or(EntrySource::Default, |strongest| strongest.source),
        read_only: false,
        sensitive: false,
        synonyms,
        value_type: definition.rule.value_type(),
        doc: definition.doc,
    }
}
