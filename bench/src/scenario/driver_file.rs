//! Kafka driver files of the OpenMessaging Benchmark: the address, and topic and client settings.

use millrace_base::config::{SecurityProtocol, parse_properties};
use millrace_client::{
    config::{ConsumerConfig, ProducerConfig},
    error::Result,
    security::{ClientSecurity, PROTOCOL, SecuritySettings},
};

use super::{
    choices::Driver,
    fields::Scenario,
    yaml::{Document, Entry},
};
use crate::quantity::{self, Parsed};

/// The keys that set something. `commonConfig` is first, because the others override it.
const KEYS: [&str; 5] =
    ["commonConfig", "producerConfig", "consumerConfig", "topicConfig", "replicationFactor"];

/// Endings of the driver classes that take these keys.
const CLASSES: [&str; 2] = ["KafkaBenchmarkDriver", "RedpandaBenchmarkDriver"];

const SERVERS: &str = "bootstrap.servers";

/// Whether `file` is a driver file and not a workload.
pub(super) fn is_one(file: &Document) -> bool {
    ["driverClass", "commonConfig"].iter().any(|key| file.get(key).is_some())
}

/// Applies `file` to `scenario`, for a load that `driver` generates. Returns the file's bootstrap
/// servers, and adds to `notices` what was ignored.
pub(super) fn apply(
    file: &Document,
    driver: Driver,
    scenario: &mut Scenario,
    notices: &mut Vec<String>,
) -> Result<Option<String>> {
    if let Some(entry) = file.get("driverClass") {
        let class = entry.text().map_err(|cause| file.error(entry, cause))?;
        if !CLASSES.iter().any(|ending| class.ends_with(ending)) {
            return Err(file.error(entry, format!("{class} is not the Kafka driver")));
        }
    }
    let mut settings = Settings { scenario, driver, servers: None, unknown: Vec::new() };
    for entry in KEYS.iter().filter_map(|key| file.get(key)) {
        settings.take(entry).map_err(|cause| file.error(entry, cause))?;
    }
    if driver == Driver::Native
        && let Err(error) = settings.scenario.producer_security().check_protocol()
    {
        notices.push(file.about(error.to_string()));
        *settings.scenario = settings.scenario.with_security(&SecuritySettings::default());
    }
    let is_read = |name: &&str| KEYS.contains(name) || ["name", "driverClass"].contains(name);
    let ignored: Vec<_> =
        file.entries().iter().map(Entry::name).filter(|it| !is_read(it)).collect();
    if !ignored.is_empty() {
        let names = ignored.join(", ");
        notices
            .push(file.about(format!("ignoring keys that are unknown or change no load: {names}")));
    }
    if !settings.unknown.is_empty() {
        settings.unknown.dedup();
        let names = settings.unknown.join(", ");
        notices.push(file.about(format!(
            "ignoring settings that the native client lacks: {names}; --driver java applies them"
        )));
    }
    Ok(settings.servers)
}

/// Where the settings of a file go.
struct Settings<'s> {
    scenario: &'s mut Scenario,
    driver: Driver,
    servers: Option<String>,
    /// Names that the native client does not have.
    unknown: Vec<String>,
}

impl Settings<'_> {
    fn take(&mut self, entry: &Entry) -> Parsed<()> {
        let text = entry.text()?;
        if entry.name() == "replicationFactor" {
            let factor = text.parse().map_err(|_| format!("{text:?}: expected a whole number"))?;
            self.scenario.replication_factor = factor;
            return Ok(());
        }
        let properties = parse_properties(text).map_err(|(_, cause)| cause)?;
        for property in properties {
            let (name, value) = (property.name.as_str(), property.value.trim());
            // Such a line may be a piece of a key, which must not be stored in a result.
            let is_passed_on = self.driver != Driver::Native || entry.name() == "topicConfig";
            if is_passed_on && property.printable_name() != name {
                return Err(format!(
                    "its line {} has no value; join the lines of one value with backslashes",
                    property.line
                ));
            }
            if name == PROTOCOL {
                value.parse::<SecurityProtocol>().map_err(|cause| format!("{name}: {cause}"))?;
            }
            let is_known = match entry.name() {
                "topicConfig" => {
                    self.scenario.topic_config.push(format!("{name}={value}"));
                    true
                }
                _ if name == SERVERS => {
                    self.servers = Some(value.to_owned());
                    true
                }
                "producerConfig" => self.set_producer(name, value)?,
                "consumerConfig" => self.set_consumer(name, value)?,
                _ => self.set_producer(name, value)? | self.set_consumer(name, value)?,
            };
            if !is_known {
                self.unknown.push(property.printable_name().to_owned());
            }
        }
        Ok(())
    }

    /// Returns whether the producer takes the setting. One that has a flag sets that flag's field,
    /// so that the flag can override it and the report shows it.
    fn set_producer(&mut self, name: &str, value: &str) -> Parsed<bool> {
        let mut config = ProducerConfig::new("");
        let known = config.set_if_known(name, value);
        let scenario = &mut *self.scenario;
        match (name, known.is_ok()) {
            ("acks", true) => scenario.acks = quantity::acks(value)?,
            ("linger.ms", true) => scenario.linger_ms = config.linger_ms,
            ("batch.size", true) => scenario.batch_size_bytes = config.batch_size,
            ("compression.type", true) => value.clone_into(&mut scenario.compression_type),
            ("max.in.flight.requests.per.connection", true) => {
                scenario.max_in_flight = config.max_in_flight;
            }
            _ if ClientSecurity::is_setting(name) || self.passes_on(known)? => {
                self.scenario.producer_property.push(format!("{name}={value}"));
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Returns whether the consumer takes the setting.
    fn set_consumer(&mut self, name: &str, value: &str) -> Parsed<bool> {
        let is_taken = ClientSecurity::is_setting(name)
            || self.passes_on(ConsumerConfig::new("").set_if_known(name, value))?;
        if is_taken {
            self.scenario.consumer_property.push(format!("{name}={value}"));
        }
        Ok(is_taken)
    }

    /// Whether a client gets a setting, given whether the native client has it. Other client
    /// libraries check their settings themselves.
    fn passes_on(&self, known: Result<bool>) -> Parsed<bool> {
        if self.driver == Driver::Native { known.map_err(|it| it.to_string()) } else { Ok(true) }
    }
}
