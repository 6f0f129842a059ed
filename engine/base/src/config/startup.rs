//! From the text that a startup was given to checked values, and what is ignored on the way.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::{
    ConfigError, Definition, Origin, Rule, Sources, Usage, Value,
    authorizer_table::{AUTHORIZER, AUTHORIZER_DEFINITIONS},
    broker_definition,
    definition::split_list,
    environment::KafkaVariables,
    host_name,
    ignored::Ignored,
    layers,
    lookup::{limited_listener, ruling_definition},
    providers::Providers,
    reader::Reader,
    security,
    source::{Given, Settings, Written},
};
use crate::text::{escape_controls, parse_bytes, parse_time, shown_value};

const STRICT: &str = "millrace.config.strict";

/// The settings that decide whether those of TLS, SASL and the authorizer are in use.
const DECIDE_SECURITY: [&str; 6] = [
    AUTHORIZER,
    "controller.listener.names",
    "listener.security.protocol.map",
    "listeners",
    "millrace.metrics.ssl.enable",
    "millrace.registry.ssl.enable",
];

/// The settings of a startup.
#[derive(Clone, Debug, Default)]
pub(super) struct Startup {
    /// Those that the tables know.
    pub(crate) settings: Settings,
    /// The limits of single listeners, by the listener's name in upper case and the limit's.
    pub(crate) connection_limits: BTreeMap<(String, &'static str), Given>,
    /// The value of `zookeeper.connect`, unless it is empty.
    pub(crate) zookeeper: Option<String>,
    /// The settings of TLS, SASL and the authorizer that are in use, by their names in lower case.
    pub(crate) security: BTreeMap<String, Given>,
    /// The files that hold the secrets among them.
    pub(crate) files_with_secrets: BTreeSet<String>,
    /// The variable `KAFKA_OPTS`.
    pub(crate) java_options: String,
    /// Whether some listener uses TLS or SASL.
    pub(crate) is_secured: bool,
    /// One line about the ignored settings, and one about an advertised host name.
    pub(crate) warnings: Vec<String>,
}

impl Startup {
    /// Reads all layers. The first invalid value is an error with its origin.
    pub(super) fn read(sources: &Sources, kafka: KafkaVariables) -> Result<Self, ConfigError> {
        let all = layers::collect(sources, kafka)?;
        let providers = Providers::new(&all, &sources.environment);
        let (mut startup, mut ignored) = (Self::default(), Ignored::default());
        for written in all.iter().filter(|it| DECIDE_SECURITY.contains(&it.name.as_str())) {
            startup.take(written, &providers)?;
        }
        startup.is_secured = !security::secured_listeners(&Reader(&startup.settings)).is_empty();
        for written in all.iter().filter(|it| !providers.is_configured_by(&it.name)) {
            startup.refuse_plug_in(written)?;
            let has_effect =
                startup.take(written, &providers)? | startup.take_security(written, &providers)?;
            if !has_effect && limited_listener(&written.name).is_none() {
                ignored.add(written)?;
            }
        }
        // These depend on `listeners`, which may be written after them.
        for written in &all {
            let Some((listener, limit)) = limited_listener(&written.name) else { continue };
            match broker_definition(limit).filter(|_| startup.binds(&listener)) {
                Some(definition) => {
                    let given = check(definition, written, &providers)?;
                    startup.connection_limits.insert((listener, limit), given);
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
        let java_options = sources.environment.iter().find(|(name, _)| name == "KAFKA_OPTS");
        startup.java_options = java_options.map(|(_, text)| text.clone()).unwrap_or_default();
        let zookeeper = all.iter().rfind(|it| it.name == "zookeeper.connect");
        startup.zookeeper =
            zookeeper.map(|it| it.text.trim().to_owned()).filter(|it| !it.is_empty());
        startup.warnings.extend(host_name::advertise(&mut startup.settings));
        Ok(startup)
    }

    /// Fails for a Java class that would restrict clients, as a Kafka without that class does.
    fn refuse_plug_in(&self, written: &Written) -> Result<(), ConfigError> {
        let Written { name, text, origin } = written;
        let restricts = match name.as_str() {
            "alter.config.policy.class.name"
            | "client.quota.callback.class"
            | "create.topic.policy.class.name" => true,
            "security.providers" => self.is_secured,
            // A secured listener checks this itself. On the others it matters only to ACLs.
            _ if ruling_definition(name).is_some_and(|it| it.name == "principal.builder.class") => {
                let authorizer = Reader(&self.settings).text(AUTHORIZER);
                authorizer.is_some_and(|it| !it.is_empty())
                    && !text.trim().ends_with("DefaultKafkaPrincipalBuilder")
            }
            _ => false,
        };
        if !restricts || text.trim().is_empty() {
            return Ok(());
        }
        let message = format!(
            "{origin}: {name} is set, but Millrace cannot load Java classes, so its rules would \
             not apply; remove it, and restrict clients with ACLs or quotas"
        );
        Err(ConfigError::new(name, message))
    }

    /// Keeps a setting that the tables know, and returns whether it has an effect.
    fn take(&mut self, written: &Written, providers: &Providers<'_>) -> Result<bool, ConfigError> {
        let Some(definition) = broker_definition(&written.name) else { return Ok(false) };
        let has_effect = definition.usage != Usage::Accepted
            && (security::definition(&written.name).is_none()
                || security::applies(&Reader(&self.settings), &written.name, definition));
        // Most references are to passwords. A broker that does not use them need not read them.
        if has_effect || !providers.are_used_in(&written.text) {
            self.settings.insert(definition.name, check(definition, written, providers)?);
        }
        Ok(has_effect)
    }

    /// Keeps a setting of TLS, SASL or the authorizer, and returns whether it has an effect. A
    /// mistake in its name is an error, because ignoring it could leave a listener open.
    fn take_security(
        &mut self,
        written: &Written,
        providers: &Providers<'_>,
    ) -> Result<bool, ConfigError> {
        let (Written { name, origin, .. }, reader) = (written, Reader(&self.settings));
        let wrong = |why: &str| Err(ConfigError::new(name, format!("{origin}: {name} {why}")));
        let has_authorizer = reader.text(AUTHORIZER).is_some_and(|class| !class.is_empty());
        let own = AUTHORIZER_DEFINITIONS.iter().find(|it| has_authorizer && it.name == name);
        let Some(definition) = own.or(security::definition(name).filter(|_| self.is_secured))
        else {
            let is_unknown = self.is_secured && ruling_definition(name).is_none();
            return match is_unknown.then(|| security::resembled(name)).flatten() {
                Some(meant) => wrong(&format!("is unknown, but looks like {meant}; correct it")),
                None => Ok(false),
            };
        };
        if !security::has_known_prefix(&reader, name, definition) {
            return wrong("names an unknown listener or SASL mechanism; correct or remove it");
        }
        let given = check(definition, written, providers)?;
        let is_literal = !providers.are_used_in(&written.text);
        let is_secret =
            name.ends_with("password") || name.ends_with(".key") || written.text.contains('"');
        self.files_with_secrets.extend(match (definition.name, definition.rule, origin) {
            ("ssl.keystore.location", ..) => Some(given.value.to_string()),
            (_, Rule::Password, Origin::File(file, _)) if is_literal && is_secret => {
                Some(file.clone())
            }
            _ => None,
        });
        self.security.insert(name.to_ascii_lowercase(), given);
        Ok(own.is_some()
            || definition.usage == Usage::Honoured && security::applies(&reader, name, definition))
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

/// Settings whose text goes into a broker's registration and into strings of Kafka's protocol.
const REGISTERED: [&str; 4] =
    ["advertised.listeners", "broker.rack", "controller.quorum.voters", "listeners"];

/// The checked value. An error quotes the text as it was written, never what a provider gave.
fn check(
    definition: &'static Definition,
    written: &Written,
    providers: &Providers<'_>,
) -> Result<Given, ConfigError> {
    let Written { name, text, origin } = written;
    let resolved = providers.resolve(text);
    let most = usize::from(i16::MAX.unsigned_abs());
    if REGISTERED.contains(&definition.name) && resolved.as_ref().is_ok_and(|it| it.len() > most) {
        return Err(ConfigError::new(
            name,
            format!("{origin}: {name} is longer than {most} bytes"),
        ));
    }
    let value = resolved.and_then(|text| definition.rule.check(&canonical(definition, text)?));
    let value = value.map_err(|reason| {
        let shown = shown_value(name, text.trim());
        ConfigError::new(name, format!("{origin}: {name}={shown}: {reason}"))
    })?;
    Ok(Given { definition, value, origin: origin.clone() })
}

/// `text` in the form that the rule of its setting takes.
fn canonical(definition: &Definition, text: String) -> Result<String, String> {
    let name = definition.name;
    let has_unit = matches!(definition.rule, Rule::Integer(..))
        && name.starts_with("millrace.")
        && text.contains(char::is_alphabetic);
    let (number, example) = match name.trim_end_matches(".per.second").rsplit('.').next() {
        Some("bytes") if has_unit => (parse_bytes(&text), "bytes, such as 65536, 64k or 1GiB"),
        Some("ms") if has_unit => {
            (parse_time(&text, Duration::from_millis(1)), "milliseconds, such as 500 or 30s")
        }
        Some("us") if has_unit => {
            (parse_time(&text, Duration::from_micros(1)), "microseconds, such as 20 or 1ms")
        }
        // Scripts that join listeners leave a comma at the end, which Kafka 3 accepts.
        Some("listeners") => {
            return Ok(text
                .trim_end_matches(|it: char| it == ',' || it.is_whitespace())
                .to_owned());
        }
        _ => return Ok(respelled(definition, text)),
    };
    number.map(|it| it.to_string()).ok_or_else(|| format!("Not a number of {example}"))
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
