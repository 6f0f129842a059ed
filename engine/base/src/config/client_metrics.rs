//! Client metrics subscriptions (KIP-714): their settings, and which clients they apply to.

use regex::{Regex, RegexBuilder};

use super::{
    ConfigError, Overrides,
    definition::{Definition, Rule, Usage, Value, ValueType, split_list},
    describe::{Entry, EntrySource, EntrySynonym},
    topic::check,
};
use crate::limits::GROUP_EXPRESSION_PROGRAM_BYTES_MAX;

const fn row(
    name: &'static str,
    rule: Rule,
    default: &'static str,
    doc: &'static str,
) -> Definition {
    Definition { name, rule, default: Some(default), synonyms: &[], usage: Usage::Honoured, doc }
}

static INTERVAL: Definition = row(
    "interval.ms",
    Rule::Integer(ValueType::Int, 100, 3_600_000),
    "300000",
    "How often the matching clients push their metrics.",
);
static MATCH: Definition =
    row("match", Rule::List, "", "Pairs of `SELECTOR=REGEX`, all of which a client must match.");
static METRICS: Definition =
    row("metrics", Rule::List, "", "Prefixes of the metrics to collect, or `*` for all.");
pub(super) static DEFINITIONS: [&Definition; 3] = [&INTERVAL, &MATCH, &METRICS];

pub(super) fn definition(name: &str) -> Result<&'static Definition, ConfigError> {
    let unknown =
        || ConfigError::new(name, format!("Unknown client metrics configuration: {name}"));
    DEFINITIONS.into_iter().find(|it| it.name == name).ok_or_else(unknown)
}

/// Asks the matching clients to push some of their metrics.
#[derive(Debug)]
pub struct MetricsSubscription {
    settings: Overrides,
    prefixes: Vec<String>,
    interval_ms: u32,
    /// In the order of [`Self::SELECTORS`].
    patterns: [Option<Regex>; 6],
}

impl MetricsSubscription {
    /// The default of `interval.ms`. A client without a subscription asks again after this long.
    pub const DEFAULT_INTERVAL_MS: u32 = 300_000;

    /// The properties of a client that `match` can name.
    pub(crate) const SELECTORS: [&'static str; 6] = [
        "client_id",
        "client_instance_id",
        "client_software_name",
        "client_software_version",
        "client_source_address",
        "client_source_port",
    ];

    /// The subscription that these stored settings describe.
    pub fn parse(settings: &Overrides) -> Result<Self, ConfigError> {
        let mut interval_ms = Self::DEFAULT_INTERVAL_MS;
        for (name, text) in settings {
            if let Value::Integer(value) = check(definition(name)?, text)? {
                interval_ms = u32::try_from(value).expect("the rule bounds the interval");
            }
        }
        let list = |it: &Definition| settings.get(it.name).map_or(Vec::new(), |it| split_list(it));
        let mut patterns = [const { None }; 6];
        for pair in list(&MATCH) {
            let illegal = |reason: &str| {
                let message = format!("Illegal client matching pattern: {pair}: {reason}");
                ConfigError::new(MATCH.name, message)
            };
            let (selector, pattern) = pair.split_once('=').unwrap_or_default();
            let at = Self::SELECTORS.iter().position(|it| *it == selector.trim());
            let usage =
                || format!("write SELECTOR=REGEX, with one of {}", Self::SELECTORS.join(", "));
            let slot = &mut patterns[at.ok_or_else(|| illegal(&usage()))?];
            // As in Kafka, the last pattern of a selector counts.
            *slot = Some(pattern.trim().to_owned());
        }
        let mut compiled = [const { None }; 6];
        for (slot, pattern) in compiled.iter_mut().zip(patterns) {
            *slot = pattern.as_deref().map(compile).transpose()?;
        }
        let prefixes = list(&METRICS).into_iter().filter(|it| !it.is_empty()).collect();
        Ok(Self { settings: settings.clone(), prefixes, interval_ms, patterns: compiled })
    }

    /// A subscription that keeps its settings, and asks for no metrics.
    pub fn without_effect(settings: Overrides) -> Self {
        let (interval_ms, patterns) = (Self::DEFAULT_INTERVAL_MS, Default::default());
        Self { settings, prefixes: Vec::new(), interval_ms, patterns }
    }

    /// The settings as they were given.
    #[must_use]
    pub fn settings(&self) -> &Overrides {
        &self.settings
    }

    /// `metrics`.
    #[must_use]
    pub fn prefixes(&self) -> &[String] {
        &self.prefixes
    }

    /// `interval.ms`.
    #[must_use]
    pub fn interval_ms(&self) -> u32 {
        self.interval_ms
    }

    /// Whether it applies to a client that has these values for [`Self::SELECTORS`].
    #[must_use]
    pub fn matches(&self, client: [&str; 6]) -> bool {
        let mut pairs = self.patterns.iter().zip(client);
        pairs.all(|(pattern, value)| pattern.as_ref().is_none_or(|it| it.is_match(value)))
    }

    /// All settings of a subscription, which may not exist. [`EntrySource`] has no variant for
    /// subscriptions, so those that are set have the source `Group`.
    #[must_use]
    pub fn describe(subscription: Option<&Self>) -> Vec<Entry> {
        let entry = |definition: &'static Definition| {
            let name = definition.name;
            let given = subscription.and_then(|it| it.settings.get(name)).map(String::as_str);
            let source = if given.is_some() { EntrySource::Group } else { EntrySource::Default };
            let value = given.or(definition.default).map(str::to_owned);
            let own =
                given.map(|_| EntrySynonym { name: name.into(), value: value.clone(), source });
            Entry {
                name: name.into(),
                value,
                source,
                read_only: false,
                sensitive: false,
                synonyms: own.into_iter().collect(),
                value_type: definition.rule.value_type(),
                doc: definition.doc,
            }
        };
        DEFINITIONS.map(entry).into()
    }
}

/// Compiles a pattern that must match a whole value.
fn compile(pattern: &str) -> Result<Regex, ConfigError> {
    let build = |text: &str| {
        let mut builder = RegexBuilder::new(text);
        builder.size_limit(GROUP_EXPRESSION_PROGRAM_BYTES_MAX);
        builder.dfa_size_limit(GROUP_EXPRESSION_PROGRAM_BYTES_MAX).build()
    };
    // The pattern must be valid alone, or `a)|(b` would escape the anchors.
    build(pattern).and_then(|_| build(&format!("^(?:{pattern})$"))).map_err(|error| {
        let text = error.to_string();
        let reason = text.lines().last().unwrap_or_default();
        let message =
            format!("Illegal client matching pattern: {pattern}: {reason}; `.*` is any text");
        ConfigError::new(MATCH.name, message)
    })
}
