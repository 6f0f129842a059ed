//! What is measured: a load in every detail, from a named scenario, a file, and flags over both.
//!
//! Owns names, defaults and bounds of all fields. Each is a key of a scenario file and a flag of
//! the command line at once, so that neither can do what the other cannot. Knows no broker. A field
//! that contradicts another is one line of error before anything is sent.

mod check;
mod library;
mod openmessaging;
mod overrides;
mod sweep;

use std::{fmt, time::Duration};

use clap::{Args, ValueEnum};
pub use library::names;
use millrace_net::client::error::{ClientError, Result};
pub use overrides::Overrides;
use serde::{Deserialize, Serialize};
pub use sweep::Design;

use crate::arrivals::{Arrivals, Pattern, Shape, read_trace};

/// How the load is put on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Mode {
    /// At the instants of a schedule, whatever the broker does (open loop)
    #[default]
    Paced,
    /// As fast as the broker takes records (closed loop): for the highest rate, not for latency
    Saturate,
}

/// What an acknowledgement is to mean.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Durability {
    /// What the broker has it mean without being told
    #[default]
    Broker,
    /// The record is on the disk (flush.messages=1)
    Flushed,
    /// The record is written, and flushed when the system likes
    Written,
}

/// Which client puts the load on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Driver {
    /// The one of this program
    #[default]
    Native,
    /// librdkafka, built on first use with cargo, make and a C compiler
    Librdkafka,
    /// Apache Kafka's Java client, fetched on first use with Maven; wants a JDK 17
    Java,
}

impl fmt::Display for Driver {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.to_possible_value().ok_or(fmt::Error)?.get_name())
    }
}

/// How the load generator waits for the next record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Pacer {
    /// Asleep, which costs some microseconds of delay and no CPU
    #[default]
    Sleep,
    /// Awake for the last 100 microseconds, which wants a core for each producer
    Spin,
}

impl Pacer {
    /// How long before a record is due it is awake.
    #[must_use]
    pub fn spin(self) -> Duration {
        Duration::from_micros(if self == Self::Spin { 100 } else { 0 })
    }
}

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
    /// How the load is put on
    #[arg(long, value_enum)]
    pub mode: Mode,
    /// Records per second of all producers together
    #[arg(long, value_name = "RECORDS/S")]
    pub rate: f64,
    /// How records are spread over time
    #[arg(long, value_enum)]
    pub arrivals: Pattern,
    /// From one burst to the next, in ms, where records come in bursts
    #[arg(long, value_name = "MS")]
    pub burst_period_ms: u64,
    /// Records per second at the start of a ramp; it ends at --rate
    #[arg(long, value_name = "RECORDS/S")]
    pub ramp_from: f64,
    /// File with one instant a line, in seconds since the start, for arrivals as in a trace
    #[arg(long, value_name = "FILE")]
    pub trace: String,
    /// Length of the measurement, in seconds
    #[arg(long = "duration", value_name = "SECONDS")]
    pub duration_s: u64,
    /// Load before it that no figure includes, in seconds
    #[arg(long = "warmup", value_name = "SECONDS")]
    pub warmup_s: u64,
    /// How often each target is measured; with several targets in rotated order
    #[arg(long, value_name = "N")]
    pub repetitions: u32,
    /// Bytes of a record's value
    #[arg(long = "record-size", value_name = "BYTES")]
    pub record_size_bytes: usize,
    /// Different keys of records; 0 for records without a key
    #[arg(long, value_name = "N")]
    pub keys: u64,
    /// Topic to use and keep; if empty, one is made for each run and deleted after it
    #[arg(long, value_name = "NAME")]
    pub topic: String,
    /// Partitions of a topic that is made
    #[arg(long, value_name = "N")]
    pub partitions: i32,
    /// Replicas of each; -1 for the broker's default
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub replication_factor: i16,
    /// What an acknowledgement is to mean on a topic that is made
    #[arg(long, value_enum)]
    pub durability: Durability,
    /// A setting of a topic that is made; may be given several times
    #[arg(long, value_name = "NAME=VALUE")]
    pub topic_config: Vec<String>,
    /// Producers, each with connections and a thread of its own
    #[arg(long, value_name = "N")]
    pub producers: u32,
    /// Groups of consumers that each read every record
    #[arg(long, value_name = "N")]
    pub subscriptions: u32,
    /// Consumers of each subscription, which share its partitions; 0 to read only after the run,
    /// for the delivery check
    #[arg(long, value_name = "N")]
    pub consumers: u32,
    /// Consumers begin so many seconds after the load, and catch up
    #[arg(long = "consumer-delay", value_name = "SECONDS")]
    pub consumer_delay_s: u64,
    /// 0, 1 or all
    #[arg(long)]
    pub acks: String,
    /// linger.ms
    #[arg(long, value_name = "MS")]
    pub linger_ms: u64,
    /// batch.size
    #[arg(long = "batch-size", value_name = "BYTES")]
    pub batch_size_bytes: usize,
    /// max.in.flight.requests.per.connection
    #[arg(long, value_name = "N")]
    pub max_in_flight: usize,
    /// none, gzip, snappy, lz4 or zstd; what records hold does not compress
    #[arg(long, value_name = "CODEC")]
    pub compression_type: String,
    /// Any other setting of the producers, under Kafka's name; may be given several times
    #[arg(long, value_name = "NAME=VALUE")]
    pub producer_property: Vec<String>,
    /// Any setting of the consumers, under Kafka's name; may be given several times
    #[arg(long, value_name = "NAME=VALUE")]
    pub consumer_property: Vec<String>,
    /// The client that puts the load on
    #[arg(long, value_enum)]
    pub driver: Driver,
    /// How the load generator waits for the next record
    #[arg(long, value_enum)]
    pub pacer: Pacer,
    /// Seed of all chance in the run
    #[arg(long, value_name = "N")]
    pub seed: u64,
    /// A field to sweep over, by the name of its flag or of Kafka's setting, as in
    /// linger.ms=0,5,20; may be given several times
    #[arg(long, value_name = "NAME=VALUE,...")]
    pub vary: Vec<String>,
    /// Which combinations of those values are measured
    #[arg(long, value_enum)]
    pub design: Design,
}

impl Default for Scenario {
    fn default() -> Self {
        Self {
            name: "custom".to_owned(),
            description: String::new(),
            mode: Mode::Paced,
            rate: 1_000.0,
            arrivals: Pattern::Constant,
            burst_period_ms: 100,
            ramp_from: 0.0,
            trace: String::new(),
            duration_s: 30,
            warmup_s: 5,
            repetitions: 1,
            record_size_bytes: 1_024,
            keys: 0,
            topic: String::new(),
            partitions: 12,
            replication_factor: -1,
            durability: Durability::Broker,
            topic_config: Vec::new(),
            producers: 1,
            subscriptions: 1,
            consumers: 1,
            consumer_delay_s: 0,
            acks: "all".to_owned(),
            linger_ms: 5,
            batch_size_bytes: 16_384,
            max_in_flight: 5,
            compression_type: "none".to_owned(),
            producer_property: Vec::new(),
            consumer_property: Vec::new(),
            driver: Driver::Native,
            pacer: Pacer::Sleep,
            seed: 1,
            vary: Vec::new(),
            design: Design::Grid,
        }
    }
}

impl Scenario {
    /// The scenario of this name, or in this file: TOML, or where its name ends in `.yaml` a
    /// workload of the OpenMessaging Benchmark.
    ///
    /// # Errors
    /// When there is none, or with the line that says nothing known.
    pub fn find(word: &str) -> Result<Self> {
        if let Some(text) = library::text(word) {
            return Self::parse(word, text);
        }
        let text = std::fs::read_to_string(word).map_err(|error| {
            let names = names().collect::<Vec<_>>().join(", ");
            ClientError::invalid(format!(
                "{word} is no scenario ({names}) and no file that can be read: {error}"
            ))
        })?;
        let is_yaml = [".yaml", ".yml"].iter().any(|end| word.ends_with(end));
        if is_yaml { openmessaging::parse(word, &text) } else { Self::parse(word, &text) }
    }

    /// Reads a scenario file; `origin` is its name, for errors.
    ///
    /// # Errors
    /// With the line that says nothing known.
    pub fn parse(origin: &str, text: &str) -> Result<Self> {
        toml::from_str(text).map_err(|error| {
            let at = error.span().map_or(0, |span| span.start);
            let line = 1 + text[..at].matches('\n').count();
            ClientError::invalid(format!("{origin}:{line}: {}", error.message()))
        })
    }

    /// Every field, as a file that [`Scenario::parse`] reads.
    #[must_use]
    pub fn to_toml(&self) -> String {
        toml::to_string(self).expect("numbers, words and lists of words are TOML")
    }

    /// When the load ends, since its start.
    #[must_use]
    pub fn end(&self) -> Duration {
        self.warmup().saturating_add(Duration::from_secs(self.duration_s))
    }

    /// When the measurement begins, since the start of the load.
    #[must_use]
    pub fn warmup(&self) -> Duration {
        Duration::from_secs(self.warmup_s)
    }

    /// The schedule.
    ///
    /// # Errors
    /// When the trace cannot be read.
    pub fn schedule(&self) -> Result<Arrivals> {
        let rate = self.rate;
        let shape = match self.arrivals {
            Pattern::Constant => Shape::Constant { rate },
            Pattern::Poisson => Shape::Poisson { rate, seed: self.seed },
            Pattern::Bursts => {
                Shape::Bursts { rate, period: Duration::from_millis(self.burst_period_ms) }
            }
            Pattern::Ramp => Shape::Ramp { from: self.ramp_from, to: rate },
            Pattern::Trace => Shape::Trace { instants: read_trace(&self.trace)? },
        };
        Ok(Arrivals { end: self.end(), producers: self.producers, shape })
    }
}

impl fmt::Display for Scenario {
    /// What is put on a broker, in one line for people.
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.mode {
            Mode::Saturate => write!(out, "records")?,
            Mode::Paced => write!(out, "{} records/s", self.rate)?,
        }
        write!(out, " of {} B", self.record_size_bytes)?;
        if self.mode == Mode::Saturate {
            write!(out, " as fast as they are taken")?;
        } else if self.arrivals != Pattern::Constant {
            let pattern = self.arrivals.to_possible_value();
            write!(out, " ({})", pattern.as_ref().map_or("", |it| it.get_name()))?;
        }
        write!(
            out,
            " for {} s after {} s of warm-up, acks={}, linger.ms={}, batch.size={}, {} partitions, \
             {} producers, {} x {} consumers, {} driver{}",
            self.duration_s,
            self.warmup_s,
            self.acks,
            self.linger_ms,
            self.batch_size_bytes,
            self.partitions,
            self.producers,
            self.subscriptions,
            self.consumers,
            self.driver,
            if self.pacer == Pacer::Spin { ", spinning pacer" } else { "" },
        )?;
        if !self.vary.is_empty() {
            write!(out, "; but with {}", self.vary.join(" and "))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
