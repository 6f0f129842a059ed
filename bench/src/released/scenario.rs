//! Scenarios with the fields of release 0.3.0.

use std::{fmt, time::Duration};

use clap::Args;
use millrace_net::client::{
    config::{ConsumerConfig, ProducerConfig},
    error::Result,
    security::SecuritySettings,
};
use serde::{Deserialize, Serialize};

use crate::{
    arrivals::{Arrivals, Pattern},
    quantity::{self, field},
    scenario::{
        Design, Driver, Durability, Fault, Inputs, Mode, Overrides, Pacer, Workload, backlog,
        parse_toml,
    },
};

/// A load, in every detail. The flags override the scenario's own.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Args)]
#[serde(default, deny_unknown_fields)]
pub struct Scenario {
    /// Name, for reports.
    #[arg(skip)]
    pub name: String,
    /// What it is for, in a sentence.
    #[arg(skip)]
    pub description: String,
    /// How to generate the load
    #[arg(long, value_enum)]
    pub mode: Mode,
    /// Total records per second across all producers, such as 500 or 20k
    #[arg(long, value_name = "RECORDS/S", value_parser = quantity::rate)]
    #[serde(deserialize_with = "field::rate")]
    pub rate: f64,
    /// How send times are distributed
    #[arg(long, value_enum)]
    pub arrivals: Pattern,
    /// Interval between bursts in ms, for --arrivals bursts
    #[arg(long, value_name = "MS", value_parser = quantity::milliseconds)]
    #[serde(deserialize_with = "field::milliseconds")]
    pub burst_period_ms: u64,
    /// Initial records per second for --arrivals ramp; the ramp ends at --rate
    #[arg(long, value_name = "RECORDS/S", value_parser = quantity::rate)]
    #[serde(deserialize_with = "field::rate")]
    pub ramp_from: f64,
    /// File with one send time per line, in seconds since the start, for --arrivals trace
    #[arg(long, value_name = "FILE")]
    pub trace: String,
    /// Length of the measurement after the warm-up, in seconds or with a unit, such as 5m
    #[arg(long = "duration", value_name = "SECONDS", value_parser = quantity::seconds)]
    #[serde(deserialize_with = "field::seconds")]
    pub duration_s: u64,
    /// Length of the unmeasured warm-up, in seconds
    #[arg(long = "warmup", value_name = "SECONDS", value_parser = quantity::seconds)]
    #[serde(deserialize_with = "field::seconds")]
    pub warmup_s: u64,
    /// Number of measurements per target; several targets run in rotating order
    #[arg(long, value_name = "N")]
    pub repetitions: u32,
    /// Size of each record's value, in bytes or with a unit, such as 16k or 1MiB
    #[arg(long = "record-size", value_name = "BYTES", value_parser = quantity::bytes)]
    #[serde(deserialize_with = "field::bytes")]
    pub record_size_bytes: usize,
    /// Number of distinct keys; 0 sends records without a key
    #[arg(long, value_name = "N", value_parser = quantity::count)]
    #[serde(deserialize_with = "field::count")]
    pub keys: u64,
    /// Topic to use and keep; if empty, each run creates and deletes a temporary topic
    #[arg(long, value_name = "NAME")]
    pub topic: String,
    /// Number of topics, which share the rate, the producers and the consumers; with --topic, they
    /// are named NAME-0, NAME-1 and so on
    #[arg(long, value_name = "N")]
    pub topics: u32,
    /// Partition count of each topic that is created
    #[arg(long, value_name = "N")]
    pub partitions: i32,
    /// Replication factor if the topic is created; -1 uses the broker's default
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub replication_factor: i16,
    /// What an acknowledgement guarantees, if the topic is created
    #[arg(long, value_enum)]
    pub durability: Durability,
    /// A topic setting, applied if the topic is created; may be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    pub topic_config: Vec<String>,
    /// Number of producers, each with its own thread and connections
    #[arg(long, value_name = "N")]
    pub producers: u32,
    /// Number of independent consumer sets that each read every record
    #[arg(long, value_name = "N")]
    pub subscriptions: u32,
    /// Consumers per subscription, which share its partitions; 0 reads only after the run, to check
    /// delivery
    #[arg(long, value_name = "N")]
    pub consumers: u32,
    /// Start the consumers this many seconds late, so that they must catch up; with `end`, they
    /// start after the producers have finished, and their read of the backlog is measured
    #[arg(long = "consumer-delay", value_name = "SECONDS", value_parser = backlog::parse_delay)]
    #[serde(deserialize_with = "backlog::read_delay", serialize_with = "backlog::write_delay")]
    pub consumer_delay_s: u64,
    /// Required acknowledgements: 0, 1, or all (-1)
    #[arg(long, allow_negative_numbers = true, value_parser = quantity::acks)]
    #[serde(deserialize_with = "field::acks")]
    pub acks: String,
    /// How long a batch waits for more records, in ms (linger.ms)
    #[arg(long, value_name = "MS", value_parser = quantity::milliseconds)]
    #[serde(deserialize_with = "field::milliseconds")]
    pub linger_ms: u64,
    /// Maximum batch size in bytes (batch.size)
    #[arg(long = "batch-size", value_name = "BYTES", value_parser = quantity::bytes)]
    #[serde(deserialize_with = "field::bytes")]
    pub batch_size_bytes: usize,
    /// Maximum unacknowledged requests per connection (max.in.flight.requests.per.connection)
    #[arg(long, value_name = "N")]
    pub max_in_flight: usize,
    /// Compression codec: none, gzip, snappy, lz4 or zstd; the payloads are incompressible
    #[arg(long, value_name = "CODEC")]
    pub compression_type: String,
    /// Send in transactions, and commit each after this many records; 0 sets no such limit
    #[arg(long, value_name = "N", value_parser = quantity::count)]
    #[serde(deserialize_with = "field::count")]
    pub transaction_records: u64,
    /// Send in transactions, and commit each after this many ms; 0 sets no such limit
    #[arg(long, value_name = "MS", value_parser = quantity::milliseconds)]
    #[serde(deserialize_with = "field::milliseconds")]
    pub transaction_duration_ms: u64,
    /// Any other producer setting, with Kafka's name; may be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    pub producer_property: Vec<String>,
    /// A consumer setting, with Kafka's name; may be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    pub consumer_property: Vec<String>,
    /// Client library that generates the load
    #[arg(long, value_enum)]
    pub driver: Driver,
    /// How the load generator waits for the next record
    #[arg(long, value_enum)]
    pub pacer: Pacer,
    /// Random seed
    #[arg(long, value_name = "N")]
    pub seed: u64,
    /// Comma-separated faults for the nodes that the benchmark starts, such as "kill leader at 10s
    /// for 5s", "pause 2 at 30s for 2s" or "rolling-restart at 40s"; they replace the scenario's
    #[arg(long, alias = "fault", value_name = "FAULT", value_delimiter = ',')]
    pub faults: Vec<Fault>,
    /// A parameter to sweep, named like its flag or Kafka setting, such as linger.ms=0,5,20; may be
    /// repeated
    #[arg(long, value_name = "NAME=VALUE,...")]
    pub vary: Vec<String>,
    /// Which combinations of the --vary values to measure
    #[arg(long, value_enum)]
    pub design: Design,
}

twins!(Scenario, Workload, copied: [
    name, description, mode, rate, arrivals, burst_period_ms, ramp_from, trace, duration_s,
    warmup_s, repetitions, record_size_bytes, keys, topic, topics, partitions,
    replication_factor, durability, topic_config, producers, subscriptions, consumers,
    consumer_delay_s, acks, linger_ms, batch_size_bytes, max_in_flight, compression_type,
    transaction_records, transaction_duration_ms, producer_property, consumer_property,
    driver, pacer, seed, faults, vary, design
], lists: [], options: []);

impl Default for Scenario {
    fn default() -> Self {
        Workload::default().released()
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.workload().fmt(out)
    }
}

impl Scenario {
    pub(super) fn workload(&self) -> Workload {
        self.clone().grown()
    }

    fn edit<T>(&mut self, change: impl FnOnce(&mut Workload) -> T) -> T {
        let mut workload = self.workload();
        let changed = change(&mut workload);
        *self = workload.released();
        changed
    }

    /// As [`Workload::find`].
    ///
    /// # Errors
    /// The same.
    pub fn find(word: &str) -> Result<Self> {
        Workload::find(word).map(Workload::released)
    }

    /// As [`Workload::parse`].
    ///
    /// # Errors
    /// The same.
    pub fn parse(origin: &str, text: &str) -> Result<Self> {
        parse_toml(origin, text)
    }

    /// As [`Workload::to_toml`].
    #[must_use]
    pub fn to_toml(&self) -> String {
        self.workload().to_toml()
    }

    /// As [`Workload::end`].
    #[must_use]
    pub fn end(&self) -> Duration {
        self.workload().end()
    }

    /// As [`Workload::warmup`].
    #[must_use]
    pub fn warmup(&self) -> Duration {
        self.workload().warmup()
    }

    /// As [`Workload::schedule`].
    ///
    /// # Errors
    /// The same.
    pub fn schedule(&self) -> Result<Arrivals> {
        self.workload().schedule()
    }

    /// As [`Workload::validate`].
    ///
    /// # Errors
    /// The same.
    pub fn validate(&self) -> Result<()> {
        self.workload().validate()
    }

    /// As [`Workload::producer`].
    ///
    /// # Errors
    /// The same.
    pub fn producer(&self, servers: &str) -> Result<ProducerConfig> {
        self.workload().producer(servers)
    }

    /// As [`Workload::consumer`].
    ///
    /// # Errors
    /// The same.
    pub fn consumer(&self, servers: &str) -> Result<ConsumerConfig> {
        self.workload().consumer(servers)
    }

    /// As [`Workload::topic_configs`].
    ///
    /// # Errors
    /// The same.
    pub fn topic_configs(&self) -> Result<Vec<(String, String)>> {
        self.workload().topic_configs()
    }

    /// As [`Workload::points`].
    ///
    /// # Errors
    /// The same.
    pub fn points(&self) -> Result<Vec<(Vec<String>, Self)>> {
        let points = self.workload().points()?.into_iter();
        Ok(points.map(|(settings, point)| (settings, point.released())).collect())
    }

    /// As [`Workload::producer_security`].
    #[must_use]
    pub fn producer_security(&self) -> SecuritySettings {
        self.workload().producer_security()
    }

    /// As [`Workload::consumer_security`].
    #[must_use]
    pub fn consumer_security(&self) -> SecuritySettings {
        self.workload().consumer_security()
    }

    /// As [`Workload::is_secured`].
    #[must_use]
    pub fn is_secured(&self) -> bool {
        self.workload().is_secured()
    }

    /// As [`Workload::with_security`].
    #[must_use]
    pub fn with_security(&self, settings: &SecuritySettings) -> Self {
        self.workload().with_security(settings).released()
    }

    /// As [`Workload::remove_hidden_settings`].
    pub fn remove_hidden_settings(&mut self) -> Vec<String> {
        self.edit(Workload::remove_hidden_settings)
    }

    /// As [`Workload::remove_foreign_settings`].
    pub fn remove_foreign_settings(&mut self) -> Vec<String> {
        self.edit(Workload::remove_foreign_settings)
    }
}

impl Inputs {
    /// The load, without the settings that were added after 0.3.0. [`Inputs::workload`] has all.
    #[must_use]
    pub fn scenario(&self) -> &Scenario {
        &self.view
    }
}

impl Overrides {
    /// As [`Overrides::apply_to`], for the fields of release 0.3.0.
    ///
    /// # Errors
    /// The same.
    pub fn apply(&self, scenario: &mut Scenario) -> std::result::Result<(), clap::Error> {
        scenario.edit(|workload| self.apply_to(workload)).map(drop)
    }
}
