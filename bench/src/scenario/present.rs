//! The producer settings from which `millrace bench tune` starts: the defaults of the user's
//! client, and the user's own file.

use std::path::Path;

use millrace_base::{
    config::{Property, parse_properties},
    text::{self, FileKind, escape_controls, split_setting},
};
use millrace_client::{
    config::ProducerConfig,
    error::{ClientError, Result},
};

use super::{
    choices::BatchAs,
    fields::{PRODUCER_FIELDS, Scenario},
};
use crate::quantity::Parsed;

/// librdkafka's default of `batch.size`, and of the requests in flight without idempotence.
const LIBRDKAFKA_BATCH_BYTES: usize = 1_000_000;
const LIBRDKAFKA_IN_FLIGHT: usize = 1_000_000;

const IDEMPOTENCE: &str = "enable.idempotence";

/// The settings that are taken from a file, because they change a producer's speed. A file may also
/// hold secrets and the names of classes, which must reach neither a driver nor a result.
const OF_BOTH: [&str; 9] = [
    "acks",
    "batch.size",
    "compression.type",
    "delivery.timeout.ms",
    IDEMPOTENCE,
    "linger.ms",
    "max.in.flight.requests.per.connection",
    "request.timeout.ms",
    "retries",
];
const OF_JAVA: [&str; 8] = [
    "buffer.memory",
    "compression.gzip.level",
    "compression.lz4.level",
    "compression.zstd.level",
    "max.block.ms",
    "max.request.size",
    "receive.buffer.bytes",
    "send.buffer.bytes",
];
const OF_LIBRDKAFKA: [&str; 13] = [
    "batch.num.messages",
    "compression.codec",
    "compression.level",
    "max.in.flight",
    "message.max.bytes",
    "queue.buffering.max.kbytes",
    "queue.buffering.max.messages",
    "queue.buffering.max.ms",
    "request.required.acks",
    "socket.nagle.disable",
    "socket.receive.buffer.bytes",
    "socket.send.buffer.bytes",
    "sticky.partitioning.linger.ms",
];

impl Scenario {
    /// The value of a producer property.
    pub(crate) fn property(&self, name: &str) -> Option<&str> {
        let mut properties = self.producer_property.iter().filter_map(|it| split_setting(it));
        properties.rfind(|it| it.0 == name).map(|it| it.1)
    }

    /// The requests in flight that its client allows by default.
    pub(crate) fn default_in_flight(&self) -> usize {
        let is_idempotent = self.asks_for_idempotence() || self.has_transactions();
        match self.client() {
            BatchAs::Librdkafka if !is_idempotent => LIBRDKAFKA_IN_FLIGHT,
            _ => Self::default().max_in_flight,
        }
    }

    /// Applies the defaults of the client, and then the user's `settings`. `flagged` is this load
    /// with its flags.
    pub(super) fn start_from(&mut self, settings: Vec<String>, mut flagged: Self) {
        let usual = Self::default();
        flagged.producer_property.splice(..0, settings.clone());
        if self.max_in_flight == usual.max_in_flight {
            self.max_in_flight = flagged.default_in_flight();
        }
        if flagged.client() == BatchAs::Librdkafka {
            if self.batch_size_bytes == usual.batch_size_bytes {
                self.batch_size_bytes = LIBRDKAFKA_BATCH_BYTES;
            }
            if flagged.property(IDEMPOTENCE).is_none() && !flagged.has_transactions() {
                self.producer_property.push(format!("{IDEMPOTENCE}=false"));
            }
        }
        // Kafka 4.0 raised the default from 0 to 5.
        if flagged.client_version.starts_with("3.") && self.linger_ms == usual.linger_ms {
            self.linger_ms = 0;
        }
        self.producer_property.extend(settings);
        self.fold_properties();
    }

    /// Whether any point has `enable.idempotence=true`. Varied values win over a property.
    pub(super) fn asks_for_idempotence(&self) -> bool {
        let settings = self.producer_property.iter().chain(&self.vary);
        let last = settings
            .filter_map(|it| split_setting(it))
            .rfind(|it| it.0.trim_start_matches("producer:") == "enable.idempotence");
        last.is_some_and(|it| it.1.split(',').any(|it| it.trim().eq_ignore_ascii_case("true")))
    }
}

/// The settings of a producer's properties file that change its speed, as `name=value`.
pub(super) fn read(path: &Path, client: BatchAs, notices: &mut Vec<String>) -> Result<Vec<String>> {
    let text = text::read(path, FileKind::Properties)
        .map_err(|error| ClientError::invalid(format!("--producer-config {error}")))?;
    parse(&path.display().to_string(), &text, client, notices)
}

fn parse(
    file: &str,
    text: &str,
    client: BatchAs,
    notices: &mut Vec<String>,
) -> Result<Vec<String>> {
    let refusal = |(line, cause): (usize, String)| {
        ClientError::invalid(escape_controls(&format!("{file}:{line}: {cause}")))
    };
    let mut tell = |text: &str| notices.push(escape_controls(&format!("{file}: {text}")).into());
    let (mut settings, mut ignored) = (Vec::new(), Vec::new());
    for property in parse_properties(text).map_err(refusal)? {
        match taken(&property, client).map_err(|cause| refusal((property.line, cause)))? {
            Some(setting) if property.value.contains('.') => {
                tell(&format!("rounding up to {setting}"));
                settings.push(setting);
            }
            Some(setting) => settings.push(setting),
            None => ignored.push(property.printable_name().to_owned()),
        }
    }
    if !ignored.is_empty() {
        tell(&format!(
            "ignoring {}; use --command-config for the address and security, and \
             --producer-property for others",
            ignored.join(", ")
        ));
    }
    if settings.is_empty() {
        tell("no setting changes a producer's speed, so the client's defaults apply");
    }
    Ok(settings)
}

/// The property as the load takes it, or `None` if it is ignored.
fn taken(property: &Property, client: BatchAs) -> Parsed<Option<String>> {
    let (name, mut value) = (property.name.as_str(), property.value.trim().to_ascii_lowercase());
    let (own, others, other) = match client {
        BatchAs::Java => (&OF_JAVA[..], &OF_LIBRDKAFKA[..], BatchAs::Librdkafka),
        BatchAs::Librdkafka => (&OF_LIBRDKAFKA[..], &OF_JAVA[..], BatchAs::Java),
    };
    if others.contains(&name) {
        return Err(format!(
            "the {client} client has no setting {name}; pass --client {other}, or remove it"
        ));
    }
    if !OF_BOTH.contains(&name) && !own.contains(&name) {
        return match meant(name) {
            Some(known) => Err(format!(
                "{} is not a producer's own name of a setting; write {known}, or remove it",
                property.printable_name()
            )),
            None => Ok(None),
        };
    }
    let name = PRODUCER_FIELDS.iter().find(|it| it.1 == name).map_or(name, |it| it.0);
    if (client, name) == (BatchAs::Librdkafka, "linger.ms")
        && let Ok(ms) = value.parse::<f64>()
    {
        value = ms.ceil().to_string();
    }
    let known = ProducerConfig::new("").set_if_known(name, &value).map_err(|it| it.to_string())?;
    let (is_valid, expected) = match name {
        "socket.nagle.disable" => (value.parse::<bool>().is_ok(), "true or false"),
        _ => (known || value.parse::<i64>().is_ok(), "an integer"),
    };
    if !is_valid {
        return Err(format!("{name}={value}: expected {expected}"));
    }
    Ok(Some(format!("{name}={value}")))
}

/// The explored setting that a framework's name stands for, as in `spring.kafka.producer.acks` or
/// `KAFKA_LINGER_MS`. To ignore it would start the search from the wrong settings.
fn meant(name: &str) -> Option<&'static str> {
    let dotted = name.to_ascii_lowercase().replace(|it: char| !it.is_ascii_alphanumeric(), ".");
    let dotted = format!(".{}", dotted.trim_end_matches('.'));
    PRODUCER_FIELDS.iter().map(|it| it.0).find(|known| dotted.ends_with(&format!(".{known}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn started(batch_as: BatchAs, text: &str) -> Result<Scenario> {
        let mut load = Scenario { batch_as, ..Scenario::default() };
        load.start_from(parse("f", text, batch_as, &mut Vec::new())?, load.clone());
        Ok(load)
    }

    #[test]
    fn a_file_changes_the_defaults_of_its_client() {
        let seen = |client, text| {
            let config = started(client, text).and_then(|it| it.producer("")).expect(text);
            (config.batch_size, config.linger_ms, config.max_in_flight, config.idempotent())
        };
        assert_eq!(seen(BatchAs::Java, "linger.ms : 20 \r\n"), (16_384, 20, 5, true));
        for (text, expected) in [
            ("", (1_000_000, 5, 1_000_000, false)),
            ("enable.idempotence=True", (1_000_000, 5, 5, true)),
            (
                "max.in.flight=5\nbatch.size=16384\nqueue.buffering.max.ms=0.5",
                (16_384, 1, 5, false),
            ),
        ] {
            assert_eq!(seen(BatchAs::Librdkafka, text), expected, "{text}");
        }
    }

    #[test]
    fn a_line_that_would_be_misread_is_refused() {
        for (text, cause) in [
            ("a=1\nqueue.buffering.max.ms=9", "f:2: the java client has no setting"),
            ("spring.kafka.producer.batch-size=9", "write batch.size"),
            ("KAFKA_LINGER_MS=9", "write linger.ms"),
            ("{\"acks\": 1}", "write acks"),
            ("linger.ms=5 # fast", "expected an integer"),
            ("send.buffer.bytes=${SIZE}", "expected an integer"),
        ] {
            let refusal = started(BatchAs::Java, text).expect_err(text).to_string();
            assert!(refusal.contains(cause), "{refusal}");
        }
    }
}
