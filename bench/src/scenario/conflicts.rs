//! Two settings that ask for different things: which one wins, and the notice that says so.
//!
//! A varied value wins over everything, and a flag wins over the scenario's file. Within the file
//! or within the flags, a property wins over the field of the same meaning. Invariant: in a settled
//! load, the fields are what the clients get, so labels can be made from the fields.

use std::collections::BTreeSet;

use millrace_engine::text::{shown_value, split_setting};
use millrace_net::client::config::ProducerConfig;

use super::{BatchAs, Content, Driver, Durability, Mode, Scenario, sweep::FIELDS};
use crate::{compression, quantity, records::Sizes};

/// The producer settings that have a field: Kafka's name, librdkafka's other name, and the key.
pub(super) const PRODUCER_FIELDS: [(&str, &str, &str); 5] = [
    ("acks", "request.required.acks", "acks"),
    ("linger.ms", "queue.buffering.max.ms", "linger_ms"),
    ("batch.size", "batch.size", "batch_size_bytes"),
    ("compression.type", "compression.codec", "compression_type"),
    ("max.in.flight.requests.per.connection", "max.in.flight", "max_in_flight"),
];

/// A producer property that has replaced the value of its field.
pub(super) struct Folded {
    name: &'static str,
    key: &'static str,
    value: String,
    replaced: String,
}

/// Removes the settings with these `names` from `list`, and returns the last one.
pub(super) fn remove(list: &mut Vec<String>, names: &[&str]) -> Option<String> {
    list.extract_if(.., |it| split_setting(it).is_some_and(|it| names.contains(&it.0))).last()
}

/// The flag of the field `key`.
fn flag(key: &str) -> String {
    format!("--{}", key.trim_end_matches("_bytes").trim_end_matches("_s").replace('_', "-"))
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

    pub(super) fn mean_record_bytes(&self) -> usize {
        Sizes::of(self)
            .ok()
            .filter(|_| !self.has_samples())
            .map_or(self.record_size_bytes, |it| it.mean())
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

    /// Makes way for the fields whose flags are `given`, and returns the notices.
    pub(super) fn make_way_for_flags(&mut self, given: &dyn Fn(&str) -> bool) -> Vec<String> {
        let notice = |key: &String| {
            let loser = self.make_way_for(key, !given("mode"))?;
            Some(format!("{} wins over {loser} of the scenario", flag(key)))
        };
        FIELDS.keys().filter(|key| given(key)).filter_map(notice).collect()
    }

    /// The notices about this load, after the `folded` properties and the `given` flags.
    pub(super) fn conflicts(&self, folded: &[Folded], given: &dyn Fn(&str) -> bool) -> Vec<String> {
        let mut notices: Vec<String> = folded.iter().filter_map(|it| self.outcome(it)).collect();
        notices.extend(self.sweep_conflicts());
        for list in [&self.producer_property, &self.consumer_property, &self.topic_config] {
            notices.extend(repeated(list));
        }
        if self.durability != Durability::Broker && !self.varies("durability") {
            let winner = remove(&mut self.topic_config.clone(), &["flush.messages"]);
            notices
                .extend(winner.map(|it| format!("the topic setting {it} wins over --durability")));
        }
        if self.joins_groups()
            && remove(&mut self.consumer_property.clone(), &["group.id"]).is_some()
        {
            notices.push("group.id has no effect; the consumers join a temporary group".to_owned());
        }
        let Ok(points) = self.points() else { return notices };
        notices.extend(BTreeSet::from_iter(points.iter().flat_map(|it| it.1.lacking_settings())));
        notices.extend(BTreeSet::from_iter(points.iter().flat_map(|it| it.1.unjudged_rates())));
        notices.extend(compression::level_codecs().filter_map(|it| idle_level(it, &points)));
        let has_own_rate =
            self.rate != Self::default().rate && !given("mode") && self.mode == Mode::Saturate;
        let is_set = |key: &str| given(key) || self.varies(key) || key == "rate" && has_own_rate;
        for key in FIELDS.keys().filter(|key| is_set(key)) {
            let causes: Option<Vec<_>> = points.iter().map(|it| it.1.why_unused(key)).collect();
            let cause = causes.and_then(|it| it.first().copied());
            notices.extend(cause.map(|cause| format!("{} has no effect {cause}", flag(key))));
        }
        notices
    }

    fn outcome(&self, Folded { name, key, value, replaced }: &Folded) -> Option<String> {
        let (property, now) =
            (format!("the producer property {name}={value}"), self.field_value(name));
        if self.varies(key) {
            Some(format!("the varied values of {name} win over {property}"))
        } else if now != *value {
            Some(format!("{name}={now} of the command line wins over {property}"))
        } else {
            (replaced != value).then(|| format!("{property} wins over {name}={replaced}"))
        }
    }
}

/// A notice if some `points` have the compression level `name` of `codec`, and none applies it.
fn idle_level((name, codec): (&str, &str), points: &[(Vec<String>, Scenario)]) -> Option<String> {
    let loads = || points.iter().map(|it| &it.1);
    loads().find_map(|it| remove(&mut it.producer_property.clone(), &[name]))?;
    let users = || loads().filter(|it| it.compression_type.eq_ignore_ascii_case(codec));
    if users().next().is_none() {
        return Some(format!("{name} has no effect without compression.type={codec}"));
    }
    (codec == "lz4" && users().any(|it| it.driver == Driver::Native))
        .then(|| format!("{name} has no effect: the native lz4 has one level"))
}

/// A notice for each name that `list` has with different values.
fn repeated(list: &[String]) -> Vec<String> {
    let settings: Vec<_> = list.iter().filter_map(|it| split_setting(it)).collect();
    let notice = |(name, value): &(&str, &str)| {
        let (_, last) = settings.iter().rfind(|it| it.0 == *name).filter(|it| it.1 != *value)?;
        let [winner, loser] = [last, value].map(|it| shown_value(name, it));
        Some(format!("{name} is set more than once; {winner} wins over {loser}"))
    };
    settings.iter().filter_map(notice).collect()
}
