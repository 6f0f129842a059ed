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
mod preflight;
mod produce;
mod progress;
mod report;
mod schedule;
mod sender;
mod values;

use std::{path::PathBuf, time::Duration};

use clap::{Args, ValueEnum};
use millrace_client::{
    admin::NewTopic,
    config::{ConsumerConfig, ProducerConfig},
    error::{ClientError, Result},
    other_clients::owner_of,
    security::ClientSecurity,
    transaction::TransactionConfig,
};
pub use progress::Progress;
pub use report::Report;

use crate::{
    compression, payload, quantity, queue, security,
    settings::{consumer_lacks, first_broken, lacking, setting},
    topic::Topic,
};

/// Whom a load is put on that is told of no server.
const DEFAULT_SERVERS: &str = "localhost:9092";

/// What is done to the topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Mode {
    /// Send records and measure acknowledgement latency
    Produce,
    /// Read the topic's existing records as fast as possible
    Consume,
    /// Send and read records, and measure both latencies
    Both,
}

/// Load one topic and print throughput, latency and CPU cost
#[derive(Clone, Debug, Args)]
pub struct Load {
    /// Comma-separated bootstrap brokers [default: localhost:9092]
    #[arg(long, short = 'b', value_name = "HOST:PORT")]
    pub bootstrap_server: Option<String>,
    /// Whether to produce, consume or both
    #[arg(long, value_enum, default_value = "produce")]
    pub mode: Mode,
    /// Topic name; the topic is created if it does not exist
    #[arg(long, default_value = "millrace-bench")]
    pub topic: String,
    /// Partition count if the topic is created; -1 uses the broker's num.partitions
    #[arg(long, default_value_t = 12, allow_negative_numbers = true)]
    pub partitions: i32,
    /// A topic setting, applied if the topic is created; may be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    pub topic_config: Vec<String>,
    /// Number of records after the warm-up; without this or --duration, the run lasts 30 s
    #[arg(long, conflicts_with = "duration", value_parser = quantity::count)]
    pub records: Option<u64>,
    /// Length of the measurement after the warm-up, in seconds
    #[arg(long, value_name = "SECONDS", value_parser = quantity::seconds)]
    pub duration: Option<u64>,
    /// Length of the unmeasured warm-up, in seconds
    #[arg(long, default_value_t = 0, value_name = "SECONDS", value_parser = quantity::seconds)]
    pub warmup: u64,
    /// Records per second, or bytes such as 50MB/s, sent on a fixed schedule (open loop) [default:
    /// as fast as possible (closed loop)]
    #[arg(long, value_name = "RECORDS/S", value_parser = quantity::rate)]
    pub rate: Option<f64>,
    /// Size of each record's value, in bytes
    #[arg(long, default_value_t = 1024, value_name = "BYTES", value_parser = quantity::bytes)]
    pub record_size: usize,
    /// Pick each value at random from this text file or directory; a binary file is one value
    #[arg(long, value_name = "FILE", conflicts_with = "record_size")]
    pub payload_file: Option<PathBuf>,
    /// Separator between the values in the payload file: plain text with \n, \r or \t, not a
    /// regular expression
    #[arg(long, default_value = r"\n", value_name = "TEXT", requires = "payload_file")]
    pub payload_delimiter: String,
    /// Use 0, 1, 2 and so on as text values
    #[arg(long, conflicts_with_all = ["record_size", "payload_file"])]
    pub payload_monotonic: bool,
    /// Required acknowledgements: 0, 1, or all (-1)
    #[arg(long, default_value = "all", allow_negative_numbers = true)]
    pub acks: String,
    /// How long a batch waits for more records, in ms (linger.ms)
    #[arg(long, default_value_t = 5, value_parser = quantity::milliseconds)]
    pub linger_ms: u64,
    /// Maximum batch size in bytes (batch.size)
    #[arg(long, default_value_t = 16_384, value_name = "BYTES", value_parser = quantity::bytes)]
    pub batch_size: usize,
    /// Compression codec: none, gzip, snappy, lz4 or zstd
    #[arg(long, default_value = "none")]
    pub compression_type: String,
    /// Send in transactions with this transactional.id [default: a random ID if another
    /// transaction flag is given]
    #[arg(long, value_name = "ID")]
    pub transactional_id: Option<String>,
    /// Commit each transaction after this many ms [default: 3000, unless --transaction-records is
    /// given]
    #[arg(long, value_name = "MS", value_parser = quantity::milliseconds)]
    pub transaction_duration_ms: Option<u64>,
    /// Commit each transaction after this many records
    #[arg(long, value_name = "N", value_parser = quantity::count)]
    pub transaction_records: Option<u64>,
    /// Any other producer setting, with Kafka's name; may be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    pub producer_property: Vec<String>,
    /// A consumer setting, with Kafka's name; may be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    pub consumer_property: Vec<String>,
    /// With --mode consume, wait this many ms for new records
    #[arg(long, value_name = "MS", value_parser = quantity::milliseconds)]
    pub wait_ms: Option<u64>,
    /// With --mode consume, join this consumer group and resume from its committed offsets
    #[arg(long, value_name = "ID")]
    pub group: Option<String>,
    /// With --mode consume, start at the latest offset; with a group, only in partitions without a
    /// committed offset
    #[arg(long, requires = "wait_ms")]
    pub from_latest: bool,
    /// Process ID of a local broker, to measure its CPU time and memory
    #[arg(long, value_name = "PID")]
    pub broker_pid: Option<u32>,
}

/// How the keys of a load are chosen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum KeyDistribution {
    /// No keys
    #[default]
    None,
    /// 0, 1, 2 and so on in turn
    Range,
    /// At random
    Random,
}

/// Further options of a [`Load`], which Kafka's producer perf test has.
#[derive(Clone, Copy, Debug, Default, Args)]
pub struct PerfOptions {
    /// With --as-kafka, also print the figures without so many first records of --records
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = quantity::count)]
    pub warmup_records: u64,
    /// How keys are chosen; they are numbers as text
    #[arg(long, value_enum, default_value = "none", ignore_case = true)]
    pub key_distribution: KeyDistribution,
    /// Number of distinct keys, for --key-distribution
    #[arg(long, value_name = "N", value_parser = quantity::count)]
    pub record_key_range: Option<u64>,
    /// Seed of random keys and values
    #[arg(long, value_name = "N", default_value_t = 0, allow_negative_numbers = true)]
    pub random_seed: i64,
    /// Whether values are random capital letters, as in Kafka's tool, and the output is Kafka's.
    #[arg(skip)]
    pub is_as_kafka: bool,
}

impl PerfOptions {
    fn validate(&self, load: &Load) -> Result<()> {
        let has_keys = self.key_distribution != KeyDistribution::None;
        first_broken(&[
            (
                self.warmup_records == 0 || self.is_as_kafka,
                "--warmup-records needs --as-kafka; use --warmup",
            ),
            (
                self.warmup_records == 0 || load.records.is_some_and(|it| it > self.warmup_records),
                "--warmup-records must be fewer than the number of records",
            ),
            (self.record_key_range != Some(0), "--record-key-range must be above 0"),
            (
                has_keys == self.record_key_range.is_some(),
                "--key-distribution range or random and --record-key-range need each other",
            ),
        ])
    }
}

impl Load {
    /// Runs the load. With `progress`, it prints lines in the format of Kafka's perf tests.
    ///
    /// # Errors
    /// When options contradict each other or the broker cannot be reached. Records that failed are
    /// counted in the report.
    pub fn run(&self, options: PerfOptions, progress: Option<Progress>) -> Result<Report> {
        self.validate()?;
        options.validate(self)?;
        let config = self.producer_config()?;
        let topic = self.topic()?;
        match self.mode {
            Mode::Consume => consume::drain(self, topic, progress),
            Mode::Produce | Mode::Both => produce::run(self, options, config, topic, progress),
        }
    }

    /// Checks the flags, and returns the settings with which the load connects.
    ///
    /// # Errors
    /// `Invalid`, with the flag or setting to change.
    pub fn connection(&self, options: &PerfOptions) -> Result<(ProducerConfig, ClientSecurity)> {
        self.validate()?;
        options.validate(self)?;
        Ok((self.producer_config()?.0, self.producer_security()?))
    }

    fn validate(&self) -> Result<()> {
        let longest_s = self.warmup.max(self.duration.unwrap_or(0));
        first_broken(&[
            (self.record_size <= 1 << 30, "--record-size must be at most 1 GiB"),
            (i32::try_from(self.batch_size).is_ok(), "--batch-size must be below 2 GiB"),
            (u32::try_from(longest_s).is_ok(), "--duration and --warmup must be below 2^32 s"),
            (self.transaction_duration_ms != Some(0), "--transaction-duration-ms must be above 0"),
            (
                !self.is_queue() || self.mode == Mode::Consume && !self.from_latest,
                "a share group needs --mode consume, without --from-latest",
            ),
            (self.transaction_records != Some(0), "--transaction-records must be above 0"),
            (
                self.mode != Mode::Consume || !self.has_transaction_flag(),
                "transactions need --mode produce or --mode both",
            ),
        ])?;
        if self.mode == Mode::Both && self.record_size < payload::MIN_BYTES {
            return Err(ClientError::invalid(format!(
                "--record-size {} is too small for --mode both; a record needs {} bytes to hold \
                 its scheduled send time",
                self.record_size,
                payload::MIN_BYTES
            )));
        }
        if self.mode != Mode::Produce && (self.payload_file.is_some() || self.payload_monotonic) {
            return Err(ClientError::invalid(
                "--payload-file and --payload-monotonic need --mode produce, because their \
                 records hold no send time",
            ));
        }
        if self.mode != Mode::Consume && (self.group.is_some() || self.from_latest) {
            return Err(ClientError::invalid("--group and --from-latest need --mode consume"));
        }
        if self.rate.is_some_and(|rate| !rate.is_finite() || rate <= 0.0) {
            return Err(ClientError::invalid("--rate must be above 0"));
        }
        Ok(())
    }

    fn is_queue(&self) -> bool {
        queue::is_wanted(&self.consumer_property)
    }

    fn has_transaction_flag(&self) -> bool {
        self.transactional_id.is_some()
            || self.transaction_duration_ms.or(self.transaction_records).is_some()
    }

    /// The topic, made if it is not there.
    fn topic(&self) -> Result<Topic> {
        let mut topic = NewTopic::new(&self.topic);
        topic.partitions = self.partitions;
        for text in &self.topic_config {
            let (name, value) = setting("--topic-config", text)?;
            topic.configs.push((name.to_owned(), value.to_owned()));
        }
        Topic::prepare(&mut security::admin(self.servers(), &self.producer_security()?)?, &topic)
    }

    fn producer_security(&self) -> Result<ClientSecurity> {
        let settings = security::among(&self.producer_property, &self.consumer_property);
        settings.check_protocol()?;
        settings.build()
    }

    fn consumer_security(&self) -> Result<ClientSecurity> {
        security::among(&self.consumer_property, &self.producer_property).build()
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
        if self.mode == Mode::Both && self.producer_config()?.1.transactional_id.is_some() {
            config.set("isolation.level", "read_committed")?;
        }
        for property in &self.consumer_property {
            let (name, value) = setting("--consumer-property", property)?;
            if !ClientSecurity::is_setting(name) && !consumer_lacks(name) {
                config.set(name, value)?;
            }
        }
        Ok(config)
    }

    fn producer_config(&self) -> Result<(ProducerConfig, TransactionConfig)> {
        let mut transactions = TransactionConfig::default();
        let mut config = ProducerConfig::new(self.servers());
        config.client.client_id = "millrace-bench".to_owned();
        config.set("acks", &self.acks)?;
        config.set("compression.type", &self.compression_type)?;
        config.linger_ms = self.linger_ms;
        config.batch_size = self.batch_size;
        config.max_request_size = config.max_request_size.max(self.batch_size + 1024);
        for property in &self.producer_property {
            let (name, value) = setting("--producer-property", property)?;
            if !ClientSecurity::is_setting(name)
                && owner_of(name).is_none()
                && !transactions.set_if_known(name, value)?
            {
                config.set(name, value)?;
            }
        }
        config.validate()?;
        if self.has_transaction_flag() {
            let given = self.transactional_id.clone().or(transactions.transactional_id.take());
            let random = || format!("performance-producer-{:08x}", payload::new_run());
            transactions.transactional_id = Some(given.unwrap_or_else(random));
        }
        Ok((config, transactions))
    }

    /// The value of a producer setting: the last property of that `name`, or else its `flag`.
    fn producer_value(&self, name: &str, flag: &dyn ToString) -> String {
        let property = self
            .producer_property
            .iter()
            .filter_map(|it| it.split_once('='))
            .rfind(|it| it.0 == name);
        property.map_or_else(|| flag.to_string(), |it| it.1.to_owned())
    }

    /// A line for each producer setting that does not have the effect that it asks for.
    #[must_use]
    pub fn notices(&self) -> Vec<String> {
        let flags = [
            ("acks", self.acks.clone(), "all"),
            ("linger.ms", self.linger_ms.to_string(), "5"),
            ("batch.size", self.batch_size.to_string(), "16384"),
            ("compression.type", self.compression_type.clone(), "none"),
        ];
        let conflict = |(name, flag, default): (&str, String, &str)| {
            let value = self.producer_value(name, &flag);
            (flag != default && flag != value)
                .then(|| format!("the producer property {name}={value} wins over {name}={flag}"))
        };
        flags
            .into_iter()
            .filter_map(conflict)
            .chain(lacking(&self.producer_property, &self.consumer_property, true))
            .chain(compression::ignored_level(&self.producer_property))
            .collect()
    }

    fn warmup(&self) -> Duration {
        Duration::from_secs(self.warmup)
    }
}
