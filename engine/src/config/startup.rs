//! From the text that a startup was given to checked values, and what is ignored on the way.

use std::collections::BTreeMap;

use super::{
    ConfigError, Definition, Rule, Sources, Usage, Value, broker_definition,
    definition::split_list,
    environment::KafkaVariables,
    host_name,
    ignored::Ignored,
    layers::{self, Written},
    providers::Providers,
    source::{Given, Settings},
};
use crate::text::{escape_controls, shown_value};

const STRICT: &str = "millrace.config.strict";

/// The settings of a startup.
#[derive(Clone, Debug, Default)]
pub(super) struct Startup {
    /// Those that the tables know.
    pub settings: Settings,
    /// Each `listener.name.NAME.max.connections`, by the listener's name in upper case.
    pub connection_limits: BTreeMap<String, Given>,
    /// One line about the ignored settings, and one about an advertised host name.
    pub warnings: Vec<String>,
}

impl Startup {
    /// Reads all layers. The first invalid value is an error with its origin.
    pub(super) fn read(sources: &Sources, kafka: KafkaVariables) -> Result<Self, ConfigError> {
        let all = layers::collect(sources, kafka)?;
        let providers = Providers::new(&all, &sources.environment);
        let (mut startup, mut ignored) = (Self::default(), Ignored::default());
        for written in all.iter().filter(|it| !providers.is_configured_by(&it.name)) {
            if !startup.take(written, &providers)? && limited_listener(&written.name).is_none() {
                ignored.add(written)?;
            }
        }
        // These depend on `listeners`, which may be written after them.
        for written in &all {
            let Some(listener) = limited_listener(&written.name) else { continue };
            match broker_definition("max.connections").filter(|_| startup.binds(&listener)) {
                Some(definition) => {
                    let given = check(definition, written, &providers)?;
                    startup.connection_limits.insert(listener, given);
                }
                None => ignored.add(written)?,
            }
        }
        if let Some(line) = ignored.line() {
            if startup.settings.get(STRICT).is_some_and(|it| it.value == Value::Boolean(true)) {
                let message = format!("{line}; correct or remove them, or turn off {STRICT}");
                return Err(ConfigError::new(STRICT, message));
            }
            startup.warnings.push(format!("ignoring {}", escape_controls(&line)));
        }
        startup.warnings.extend(host_name::advertise(&mut startup.settings));
        Ok(startup)
    }

    /// Keeps a setting that the tables know, and returns whether it has an effect.
    fn take(&mut self, written: &Written, providers: &Providers<'_>) -> Result<bool, ConfigError> {
        let Some(definition) = broker_definition(&written.name) else { return Ok(false) };
        let has_effect = definition.usage != Usage::Accepted;
        // Most references are to passwords. A broker that does not use them need not read them.
        if has_effect || !providers.are_used_in(&written.text) {
            self.settings.insert(definition.name, check(definition, written, providers)?);
        }
        Ok(has_effect)
    }

    /// Whether `name`, in upper case, is a listener for clients.
    fn binds(&self, name: &str) -> bool {
        let list = |setting| {
            let given = self.settings.get(setting).map(|it| it.value.to_string());
            let default = || Some(broker_definition(setting)?.default?.to_owned());
            split_list(&given.or_else(default).unwrap_or_default().to_ascii_uppercase())
        };
        list("listeners").iter().any(|it| it.split("://").next() == Some(name))
            && !list("controller.listener.names").iter().any(|it| it == name)
    }
}

/// The listener, in upper case, if `name` is `listener.name.NAME.max.connections`.
fn limited_listener(name: &str) -> Option<String> {
    let listener = name.strip_prefix("listener.name.")?.strip_suffix(".max.connections")?;
    Some(listener.to_ascii_uppercase())
}

/// The checked value. An error quotes the text as it was written, never what a provider gave.
fn check(
    definition: &'static Definition,
    written: &Written,
    providers: &Providers<'_>,
) -> Result<Given, ConfigError> {
    let Written { name, text, origin } = written;
    let resolved = providers.resolve(text);
    let value = resolved.and_then(|text| definition.rule.check(&respelled(definition, text)));
    let value = value.map_err(|reason| {
        let shown = shown_value(name, text.trim());
        ConfigError::new(name, format!("{origin}: {name}={shown}: {reason}"))
    })?;
    Ok(Given { definition, value, origin: origin.clone() })
}

/// `text` with the words of an enumeration spelled as in the table.
fn respelled(definition: &Definition, text: String) -> String {
    let (Rule::OneOf(words) | Rule::ListOf(words)) = definition.rule else { return text };
    let respell = |item: &str| {
        // Kafka also takes its built-in assignors by their class names.
        let class = item.strip_prefix("org.apache.kafka.coordinator.group.assignor.");
        let short = class.and_then(|class| class.strip_suffix("Assignor")).unwrap_or(item);
        words.iter().find(|word| word.eq_ignore_ascii_case(short)).map_or(item, |it| it).to_owned()
    };
    split_list(&text).iter().map(|item| respell(item)).collect::<Vec<_>>().join(",")
}
