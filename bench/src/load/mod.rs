//! One load on one topic: a producer, and a consumer where end-to-end latency is asked for.
//!
//! Open loop (`--rate`): the instant each record is due is fixed before the run, and its latency
//! counts from there, so that a stall of the broker is charged to every record that it delays (no
//! coordinated omission). Closed loop: as fast as `buffer.memory` allows, for the highest rate.
//!
//! Failure behaviour: a run whose schedule was not held is reported and marked invalid.

mod consume;
mod kafka;
mod latency;
mod produce;
mod report;
mod schedule;
mod values;

use std::{path::PathBuf, time::Duration};

use clap::{Args, ValueEnum};
use millrace_net::client::{
    admin::{Admin, NewTopic},
    config::{ClientConfig, ConsumerConfig, ProducerConfig},
    error::{ClientError, Result},
};
pub use report::Report;

use crate::{payload, settings::setting, topic::Topic};

/// Whom a load is put on that is told of no server.
const DEFAULT_SERVERS: &str = "localhost:9092";

/// What is done to the topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Mode {
    /// Send records and time their acknowledgement
    Produce,
    /// Read what the topic holds, as fast as it comes
    Consume,
    /// Send records, read them back, and time both
    Both,
}

/// Put load on one topic and print rate, latency and cost
#[derive(Clone, Debug, Args)]
pub struct Load {
    /// Brokers to ask first, HOST:PORT, separated by commas; localhost:9092 if not given
    #[arg(long, value_name = "HOST:PORT")]
    pub bootstrap_server: Option<String>,
    /// What is done to the topic
    #[arg(long, value_enum, default_value = "produce")]
    pub mode: Mode,
    /// Name of the topic; created if it does not exist
    #[arg(long, default_value = "millrace-bench")]
    pub topic: String,
    /// Partitions of a topic that is created; -1 for the broker's num.partitions
    #[arg(long, default_value_t = 12)]
    pub partitions: i32,
    /// A setting of a topic that is created; may be given several times
    #[arg(long, value_name = "NAME=VALUE")]
    pub topic_config: Vec<String>,
    /// Records after the warm-up; without this and --duration, 30 s
    #[arg(long, conflicts_with = "duration")]
    pub records: Option<u64>,
    /// Length of the run after the warm-up, in seconds
    #[arg(long, value_name = "SECONDS")]
    pub duration: Option<u64>,
    /// Seconds at the start that are not measured
    #[arg(long, default_value_t = 0, value_name = "SECONDS")]
    pub warmup: u64,
    /// Records per second, on a schedule fixed beforehand (open loop); as fast as possible if not
    /// given (closed loop)
    #[arg(long, value_name = "RECORDS/S")]
    pub rate: Option<f64>,
    /// Bytes of a record's value
    #[arg(long, default_value_t = 1024, value_name = "BYTES")]
    pub record_size: usize,
    /// Take each value at random from those in this file
    #[arg(long, value_name = "FILE", conflicts_with = "record_size")]
    pub payload_file: Option<PathBuf>,
    /// Between the values of that file: text with \n, \r and \t, not a regular expression
    #[arg(long, default_value = r"\n", value_name = "TEXT", requires = "payload_file")]
    pub payload_delimiter: String,
    /// Values are 0, 1, 2 and so on, as text
    #[arg(long, conflicts_with_all = ["record_size", "payload_file"])]
    pub payload_monotonic: bool,
    /// 0, 1 or all
    #[arg(long, default_value = "all")]
    pub acks: String,
    /// linger.ms
    #[arg(long, default_value_t = 5)]
    pub linger_ms: u64,
    /// batch.size
    #[arg(long, default_value_t = 16_384, value_name = "BYTES")]
    pub batch_size: usize,
    /// none, gzip, snappy, lz4 or zstd
    #[arg(long, default_value = "none")]
    pub compression_type: String,
    /// Any other setting of the producer, under Kafka's name; may be given several times
    #[arg(long, value_name = "NAME=VALUE")]
    pub producer_property: Vec<String>,
    /// Any setting of the consumer, under Kafka's name; may be given several times
    #[arg(long, value_name = "NAME=VALUE")]
    pub consumer_property: Vec<String>,
    /// When only reading, wait so long for records beyond those that are there, in ms
    #[arg(long, value_name = "MS")]
    pub wait_ms: Option<u64>,
    /// When only reading, do so as a member of this group, from where it has read to
    #[arg(long, value_name = "ID")]
    pub group: Option<String>,
    /// When only reading, start at the end; of a group, where it has read nothing yet
    #[arg(long, requires = "wait_ms")]
    pub from_latest: bool,
    /// The broker's process on this host, for its CPU time and memory
    #[arg(long, value_name = "PID")]
    pub broker_pid: Option<u32>,
}

impl Load {
    /// Runs the load.
    ///
    /// # Errors
    /// When options contradict each other or the broker cannot be reached. Records that failed are
    /// counted in the report.
    pub fn run(&self) -> Result<Report> {
        self.validate()?;
        let config = self.producer_config()?;
        let topic = self.topic()?;
        match self.mode {
            Mode::Consume => consume::drain(self, topic),
            Mode::Produce | Mode::Both => produce::run(self, config, topic),
        }
    }

    fn validate(&self) -> Result<()> {
        if self.record_size < payload::MIN_BYTES {
            return Err(ClientError::invalid(format!(
                "--record-size {}: give at least {} bytes, which hold the record's due time",
                self.record_size,
                payload::MIN_BYTES
            )));
        }
        if self.mode != Mode::Produce && (self.payload_file.is_some() || self.payload_monotonic) {
            return Err(ClientError::invalid(
                "--payload-file, --payload-monotonic: give --mode produce; such records hold no \
                 due time",
            ));
        }
        if self.mode != Mode::Consume && (self.group.is_some() || self.from_latest) {
            return Err(ClientError::invalid("--group, --from-latest: give --mode consume"));
        }
        if self.rate.is_some_and(|rate| !rate.is_finite() || rate <= 0.0) {
            return Err(ClientError::invalid("--rate: give a number above 0"));
        }
        Ok(())
    }

    /// The topic, made if it is not there.
    fn topic(&self) -> Result<Topic> {
        let mut topic = NewTopic::new(&self.topic);
        topic.partitions = self.partitions;
        for text in &self.topic_config {
            let (name, value) = setting("--topic-config", text)?;
            topic.configs.push((name.to_owned(), value.to_owned()));
        }
        Topic::prepare(&mut Admin::connect(ClientConfig::new(self.servers()))?, &topic)
    }

    fn servers(&self) -> &str {
        self.bootstrap_server.as_deref().unwrap_or(DEFAULT_SERVERS)
    }

    /// Settings of a consumer, which gets so many bytes of a partition at a time unless
    /// `--consumer-property` says otherwise.
    fn consumer_config(&self, partition_fetch_bytes: i32) -> Result<ConsumerConfig> {
        let mut config = ConsumerConfig::new(self.servers());
        config.client.client_id = "millrace-bench".to_owned();
        config.max_partition_fetch_bytes = partition_fetch_bytes;
        for property in &self.consumer_property {
            let (name, value) = setting("--consumer-property", property)?;
            config.set(name, value)?;
        }
        Ok(config)
    }

    fn producer_config(&self) -> Result<ProducerConfig> {
        let mut config = ProducerConfig::new(self.servers());
        config.client.client_id = "millrace-bench".to_owned();
        config.set("acks", &self.acks)?;
        config.set("compression.type", &self.compression_type)?;
        config.linger_ms = self.linger_ms;
        config.batch_size = self.batch_size;
        config.max_request_size = config.max_request_size.max(self.batch_size + 1024);
        for property in &self.producer_property {
            let (name, value) = setting("--producer-property", property)?;
            config.set(name, value)?;
        }
        config.validate()?;
        Ok(config)
    }

    fn warmup(&self) -> Duration {
        Duration::from_secs(self.warmup)
    }
}
