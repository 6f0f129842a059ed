//! The settings of a scenario that have a fixed list of values.

use std::{fmt, time::Duration};

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

/// How the load is put on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Mode {
    /// On a fixed schedule, however the broker responds (open loop)
    #[default]
    Paced,
    /// As fast as the broker accepts records (closed loop); measures maximum throughput, not
    /// latency
    Saturate,
    /// Search from --rate for the highest rate that builds no backlog, then measure at that rate
    Sustainable,
}

/// What a template's text becomes, unless it has a schema.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Format {
    /// By the file's name: .json, .txt or .xml; any other template must be valid JSON if it has a
    /// brace or a bracket, or starts with a quote
    #[default]
    Auto,
    /// Valid JSON, in which the placeholders are escaped
    Json,
    /// Text, in which nothing is escaped
    Text,
    /// A whole number in 8 bytes, as Kafka's LongSerializer writes it
    Long,
    /// A whole number in 4 bytes, as Kafka's IntegerSerializer writes it
    Int,
}

/// What an acknowledgement is to mean.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Durability {
    /// The broker's default
    #[default]
    Broker,
    /// Acknowledged after fsync (flush.messages=1)
    Flushed,
    /// Acknowledged before fsync
    Written,
}

/// Which client puts the load on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Driver {
    /// Millrace's built-in client
    #[default]
    Native,
    /// librdkafka, built on first use with cargo, make and a C compiler
    Librdkafka,
    /// Apache Kafka's Java client, downloaded on first use with Maven; needs JDK 17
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
    /// Sleep, which adds a few microseconds of delay and uses no CPU
    #[default]
    Sleep,
    /// Busy-wait for the last 100 microseconds; needs one core per producer
    Spin,
}

impl Pacer {
    /// How long before a record is due it is awake.
    pub(crate) fn spin(self) -> Duration {
        Duration::from_micros(if self == Self::Spin { 100 } else { 0 })
    }
}

/// What the values of records hold.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Content {
    /// Random bytes, which do not compress unless --random-bytes-ratio is below 1
    #[default]
    Random,
    /// Random capital letters, as kafka-producer-perf-test sends
    Letters,
    /// JSON documents that resemble orders
    Json,
}

/// How consumers get their partitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Assignment {
    /// The benchmark assigns them, and nothing is committed
    #[default]
    Manual,
    /// Each subscription is a temporary consumer group that commits its offsets
    Group,
}

/// Whose rules the native driver follows when it forms batches and requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum BatchAs {
    /// Apache Kafka's Java client
    #[default]
    Java,
    /// librdkafka, and the clients that are built on it
    Librdkafka,
}

impl BatchAs {
    /// The driver that runs the real client.
    pub(crate) fn driver(self) -> Driver {
        match self {
            Self::Java => Driver::Java,
            Self::Librdkafka => Driver::Librdkafka,
        }
    }
}

impl fmt::Display for BatchAs {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.driver().fmt(out)
    }
}

/// Which combinations of values are measured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Design {
    /// Every combination
    #[default]
    Grid,
    /// A small set of combinations that covers every pair of values
    Pairwise,
    /// For each guarantee, the first values and each other value by itself; other rates only with
    /// the first acks
    Star,
}
