//! Makes the fields of a scenario say what its clients get.
//!
//! Invariant: in a settled load, no property overrides a field, so labels can be made from
//! the fields.

use millrace_base::text::split_setting;
use millrace_client::config::ProducerConfig;

use super::{
    choices::{BatchAs, Content, Mode},
    fields::{PRODUCER_FIELDS, Scenario},
};
use crate::quantity;

/// A producer property that has replaced the value of its field.
pub(super) struct Folded {
    pub(crate) name: &'static str,
    pub(crate) key: &'static str,
    pub(crate) value: String,
    pub(crate) replaced: String,
}

/// Removes the settings with these `names` from `list`, and returns the last one.
pub(super) fn remove(list: &mut Vec<String>, names: &[&str]) -> Option<String> {
    list.extract_if(.., |it| split_setting(it).is_some_and(|it| names.contains(&it.0))).last()
}

impl Scenario {
    /// The value of one of [`PRODUCER_FIELDS`], by Kafka's name.
    pub(super) fn field_value(&self, name: &str) -> String {
        match name {
            "acks" => self.acks.clone(),
            "linger.ms" => self.linger_ms.to_string(),
            "batch.size" => self.batch_size_bytes.to_string(),
            "compression.type" => self.compression_type.to_ascii_lowercase(),
            _ => self.max_in_flight.to_string(),
        }
    }

    /// The same, or the property that no field can hold, such as librdkafka's `linger.ms=0.5`.
    pub(super) fn producer_value(&self, name: &str) -> String {
        let other = PRODUCER_FIELDS.iter().find(|it| it.0 == name).map_or(name, |it| it.1);
        let mut properties = self.producer_property.iter().filter_map(|it| split_setting(it));
        let property = properties.rfind(|it| [name, other].contains(&it.0));
        property.map_or_else(|| self.field_value(name), |(_, value)| value.to_owned())
    }

    /// Moves the producer properties that have a field into that field.
    pub(super) fn fold_properties(&mut self) -> Vec<Folded> {
        let mut folded = Vec::new();
        for (name, other, key) in PRODUCER_FIELDS {
            let names = [name, if self.client() == BatchAs::Librdkafka { other } else { name }];
            let mut rest = self.producer_property.clone();
            let Some(property) = remove(&mut rest, &names) else { continue };
            let value = split_setting(&property).unwrap_or_default().1;
            let (mut config, replaced) = (ProducerConfig::new(""), self.field_value(name));
            if config.set(name, value).is_err() {
                continue;
            }
            self.producer_property = rest;
            match name {
                "acks" => self.acks = quantity::acks(value).unwrap_or_default(),
                "linger.ms" => self.linger_ms = config.linger_ms,
                "batch.size" => self.batch_size_bytes = config.batch_size,
                "compression.type" => self.compression_type = value.to_ascii_lowercase(),
                _ => self.max_in_flight = config.max_in_flight,
            }
            folded.push(Folded { name, key, value: self.field_value(name), replaced });
        }
        folded
    }

    /// The load as it runs. With steps or a distribution, the rate and the size are their means.
    pub(crate) fn settled(mut self) -> Self {
        self.fold_properties();
        self.settle_rate();
        self.rate = self.mean_step_rate().unwrap_or(self.rate);
        self.record_size_bytes = self.mean_record_bytes();
        self
    }

    /// Converts a rate in bytes to records of the present size.
    pub(crate) fn settle_rate(&mut self) {
        if self.byte_rate > 0 {
            self.rate = quantity::Rate::Bytes(self.byte_rate).records(self.mean_record_bytes());
        }
    }

    /// Removes what would keep the field `key` from having an effect, and returns its name. A rate
    /// ends saturation only if `may_pace`.
    pub(super) fn make_way_for(&mut self, key: &str, may_pace: bool) -> Option<String> {
        let clear = |key: &str, value: &mut String| {
            let value = std::mem::take(value);
            (!value.is_empty()).then(|| format!("{key}={value}"))
        };
        match key {
            "rate" | "rate_steps" if may_pace && self.mode == Mode::Saturate => {
                self.mode = Mode::Paced;
                self.rate_steps.clear();
                Some("mode=saturate".to_owned())
            }
            "rate" => clear("rate_steps", &mut self.rate_steps),
            "record_size_bytes" => clear("record_sizes", &mut self.record_sizes),
            "durability" => remove(&mut self.topic_config, &["flush.messages"]),
            "payload" | "random_bytes_ratio" | "payload_topic" => {
                if key == "random_bytes_ratio" {
                    self.payload = Content::Random;
                }
                let topic = clear("payload_topic", &mut self.payload_topic);
                clear("payload_file", &mut self.payload_file)
                    .or(topic.filter(|_| key != "payload_topic"))
            }
            _ => {
                let (name, other, _) = PRODUCER_FIELDS.iter().find(|it| it.2 == key)?;
                remove(&mut self.producer_property, &[name, other])
            }
        }
    }
}
