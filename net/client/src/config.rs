//! Client settings, with the names and defaults of Kafka's Java client 4.x.
//!
//! This module parses and validates the settings. An unknown setting, an invalid value or a
//! conflict between settings is reported before anything is sent.

use std::ops::RangeInclusive;

use millrace_base::{batch::Codec, text::escape_controls};

use super::{
    error::{ClientError, Result},
    group::GroupConfig,
    partitioner::Strategy,
    security::ClientSecurity,
    wire::Forwarded,
};

/// The settings that producers, consumers and admin clients share.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ClientConfig {
    /// `bootstrap.servers`: `host:port`, several separated by commas.
    pub bootstrap_servers: String,
    /// `client.id`: shown in the broker's logs and metrics.
    pub client_id: String,
    /// `request.timeout.ms`: the timeout of one request.
    pub request_timeout_ms: u64,
    /// `retry.backoff.ms`: the first wait before a retry; it doubles up to one second.
    pub retry_backoff_ms: u64,
    /// `metadata.max.age.ms`: the interval between metadata refreshes.
    pub metadata_max_age_ms: u64,
    /// `socket.connection.setup.timeout.ms`: the timeout for opening a connection.
    pub connection_setup_timeout_ms: u64,
    /// `default.api.timeout.ms`: how long an admin or metadata call may take, retries included.
    pub default_api_timeout_ms: u64,
    /// For whom the client acts. No setting names it.
    #[doc(hidden)]
    pub forwarded: Option<Forwarded>,
}

impl ClientConfig {
    /// Returns the default settings with the given `bootstrap_servers`.
    #[must_use]
    pub fn new(bootstrap_servers: impl Into<String>) -> Self {
        Self {
            bootstrap_servers: bootstrap_servers.into(),
            client_id: "millrace".to_owned(),
            request_timeout_ms: 30_000,
            retry_backoff_ms: 100,
            metadata_max_age_ms: 300_000,
            connection_setup_timeout_ms: 10_000,
            default_api_timeout_ms: 60_000,
            forwarded: None,
        }
    }

    /// Sets a setting by its Kafka name. Returns `Ok(false)` if the name is unknown.
    ///
    /// # Errors
    /// `Invalid` if the value has the wrong type, or if `security.protocol` is not `PLAINTEXT`.
    pub fn set_if_known(&mut self, name: &str, value: &str) -> Result<bool> {
        match name {
            "bootstrap.servers" => value.clone_into(&mut self.bootstrap_servers),
            "client.id" => value.clone_into(&mut self.client_id),
            "request.timeout.ms" => self.request_timeout_ms = number(name, value)?,
            "retry.backoff.ms" => self.retry_backoff_ms = number(name, value)?,
            "metadata.max.age.ms" => self.metadata_max_age_ms = number(name, value)?,
            "socket.connection.setup.timeout.ms" => {
                self.connection_setup_timeout_ms = number(name, value)?;
            }
            "default.api.timeout.ms" => self.default_api_timeout_ms = number(name, value)?,
            "security.protocol" => plaintext(value)?,
            _ => return Ok(false),
        }
        Ok(true)
    }
}

/// Kafka's `acks`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Acks {
    /// `0`: does not wait for a response, so a record may be lost unnoticed.
    None,
    /// `1`: waits for the leader only.
    Leader,
    /// `all` (`-1`): every in-sync replica.
    #[default]
    All,
}

impl Acks {
    /// The number on the wire.
    #[must_use]
    pub fn code(self) -> i16 {
        match self {
            Self::None => 0,
            Self::Leader => 1,
            Self::All => -1,
        }
    }

    /// Reads `0`, `1`, `all` or `-1`.
    ///
    /// # Errors
    /// `Invalid` for anything else.
    pub fn parse(value: &str) -> Result<Self> {
        match value.to_ascii_lowercase().as_str() {
            "0" => Ok(Self::None),
            "1" => Ok(Self::Leader),
            "all" | "-1" => Ok(Self::All),
            _ => Err(ClientError::invalid(format!("acks={value}: expected 0, 1 or all"))),
        }
    }
}

/// Settings of a producer.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ProducerConfig {
    /// How to reach the cluster.
    pub client: ClientConfig,
    /// `batch.size`: bytes of records after which a batch is sent without waiting for `linger.ms`.
    pub batch_size: usize,
    /// `linger.ms`: how long a batch that is not full waits for more records.
    pub linger_ms: u64,
    /// `buffer.memory`: bytes of unacknowledged records, beyond which `send` blocks.
    pub buffer_memory: usize,
    /// `max.block.ms`: how long `send` blocks for memory or metadata before it fails.
    pub max_block_ms: u64,
    /// `acks`.
    pub acks: Acks,
    /// `retries`: attempts after the first, within `delivery.timeout.ms`.
    pub retries: u32,
    /// `delivery.timeout.ms`: the longest time from `send` until success or failure.
    pub delivery_timeout_ms: u64,
    /// `max.in.flight.requests.per.connection`.
    pub max_in_flight: usize,
    /// `enable.idempotence`: retries cause no duplicates and no reordering. `None` enables it
    /// unless another setting conflicts, as in Kafka.
    pub enable_idempotence: Option<bool>,
    /// `compression.type`.
    pub compression_type: Codec,
    /// `compression.gzip.level`: up to 9, or -1 for the library's default.
    pub compression_gzip_level: i32,
    /// `compression.zstd.level`: -131072 to 22.
    pub compression_zstd_level: i32,
    /// `partitioner.class` and `partitioner.ignore.keys`, or librdkafka's `partitioner`.
    pub partitioner: Strategy,
    /// `max.request.size`: the largest record and request, in bytes.
    pub max_request_size: usize,
}

/// The most in-flight requests that idempotence allows, because brokers keep five batches per
/// producer (KIP-98).
pub const IDEMPOTENT_IN_FLIGHT_MAX: usize = millrace_base::limits::PRODUCER_BATCHES_KEPT;

impl ProducerConfig {
    /// Returns the default settings with the given `bootstrap_servers`.
    #[must_use]
    pub fn new(bootstrap_servers: impl Into<String>) -> Self {
        Self {
            client: ClientConfig::new(bootstrap_servers),
            batch_size: 16_384,
            linger_ms: 5,
            buffer_memory: 32 << 20,
            max_block_ms: 60_000,
            acks: Acks::All,
            retries: u32::MAX >> 1,
            delivery_timeout_ms: 120_000,
            max_in_flight: 5,
            enable_idempotence: None,
            compression_type: Codec::None,
            compression_gzip_level: -1,
            compression_zstd_level: 3,
            partitioner: Strategy::Sticky,
            max_request_size: 1 << 20,
        }
    }

    /// Sets one setting by Kafka's name.
    ///
    /// # Errors
    /// `Invalid` when the name is unknown or the value is not of its type.
    pub fn set(&mut self, name: &str, value: &str) -> Result<()> {
        known(self.set_if_known(name, value)?, name)
    }

    /// Sets one setting by Kafka's name. `Ok(false)` when this client has none of that name.
    ///
    /// # Errors
    /// `Invalid` when the value is not of the setting's type.
    pub fn set_if_known(&mut self, name: &str, value: &str) -> Result<bool> {
        match name {
            "batch.size" => self.batch_size = number(name, value)?,
            "linger.ms" => self.linger_ms = number(name, value)?,
            "buffer.memory" => self.buffer_memory = number(name, value)?,
            "max.block.ms" => self.max_block_ms = number(name, value)?,
            "acks" => self.acks = Acks::parse(value)?,
            "retries" => self.retries = number(name, value)?,
            "delivery.timeout.ms" => self.delivery_timeout_ms = number(name, value)?,
            "max.in.flight.requests.per.connection" => {
                self.max_in_flight = number(name, value)?;
            }
            "enable.idempotence" => self.enable_idempotence = Some(boolean(name, value)?),
            "compression.type" => self.compression_type = codec(value)?,
            "compression.gzip.level" => self.compression_gzip_level = level(name, value, -1..=9)?,
            // It is only checked, because this client's lz4 has one level.
            "compression.lz4.level" => _ = level(name, value, 1..=17)?,
            "compression.zstd.level" => {
                self.compression_zstd_level = level(name, value, -131_072..=22)?;
            }
            "partitioner.class" => self.partitioner = strategy(value)?,
            "partitioner" => self.partitioner = librdkafka_strategy(value)?,
            // As in Java, a partitioner's class wins over it.
            "partitioner.ignore.keys" => match (boolean(name, value)?, self.partitioner) {
                (true, Strategy::Sticky) => self.partitioner = Strategy::IgnoreKeys,
                (false, Strategy::IgnoreKeys) => self.partitioner = Strategy::Sticky,
                _ => {}
            },
            "max.request.size" => self.max_request_size = number(name, value)?,
            _ => return self.client.set_if_known(name, value),
        }
        Ok(true)
    }

    /// The level of the chosen codec, if it has levels.
    pub(super) fn compression_level(&self) -> Option<i32> {
        match self.compression_type {
            Codec::Gzip => Some(self.compression_gzip_level),
            Codec::Zstd => Some(self.compression_zstd_level),
            Codec::None | Codec::Snappy | Codec::Lz4 => None,
        }
    }

    /// Whether idempotence is enabled. If it was not set explicitly, it is enabled when `acks`,
    /// `retries` and the in-flight limit allow it.
    #[must_use]
    pub fn idempotent(&self) -> bool {
        self.enable_idempotence.unwrap_or_else(|| self.idempotence_obstacle().is_none())
    }

    pub(super) fn idempotence_obstacle(&self) -> Option<&'static str> {
        if self.acks != Acks::All {
            return Some("acks=all");
        }
        if self.retries == 0 {
            return Some("retries above 0");
        }
        (self.max_in_flight > IDEMPOTENT_IN_FLIGHT_MAX)
            .then_some("max.in.flight.requests.per.connection of at most 5")
    }

    /// Checks that the settings are consistent with each other.
    ///
    /// # Errors
    /// `Invalid`, with a message that names the setting to change.
    pub fn validate(&self) -> Result<()> {
        if self.enable_idempotence == Some(true)
            && let Some(needed) = self.idempotence_obstacle()
        {
            return Err(ClientError::invalid(format!(
                "enable.idempotence=true requires {needed}; change that setting or disable \
                 idempotence"
            )));
        }
        if self.max_in_flight == 0 {
            return Err(ClientError::invalid(
                "max.in.flight.requests.per.connection must be at least 1",
            ));
        }
        if self.delivery_timeout_ms < self.linger_ms + self.client.request_timeout_ms {
            return Err(ClientError::invalid(
                "delivery.timeout.ms must be at least linger.ms + request.timeout.ms; raise it",
            ));
        }
        if self.buffer_memory < self.batch_size {
            return Err(ClientError::invalid(
                "buffer.memory must be at least batch.size; raise it or lower batch.size",
            ));
        }
        Ok(())
    }
}

/// Kafka's `auto.offset.reset`: where to start if there is no valid position.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OffsetReset {
    /// The log start offset.
    Earliest,
    /// The end of the log, so that only new records are read.
    #[default]
    Latest,
    /// Fail the poll.
    None,
}

/// Kafka's `isolation.level`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum IsolationLevel {
    /// Every record below the high watermark.
    #[default]
    ReadUncommitted,
    /// Only records of committed transactions, below the last stable offset.
    ReadCommitted,
}

impl IsolationLevel {
    /// The number on the wire.
    #[must_use]
    pub fn code(self) -> i8 {
        match self {
            Self::ReadUncommitted => 0,
            Self::ReadCommitted => 1,
        }
    }
}

/// Settings of a consumer.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ConsumerConfig {
    /// How to reach the cluster.
    pub client: ClientConfig,
    /// `fetch.min.bytes`: the broker responds as soon as this much data is available.
    pub fetch_min_bytes: i32,
    /// `fetch.max.wait.ms`: how long a broker waits for `fetch.min.bytes`.
    pub fetch_max_wait_ms: i32,
    /// `fetch.max.bytes`: the size limit of a response. A larger first batch is still returned.
    pub fetch_max_bytes: i32,
    /// `max.partition.fetch.bytes`: the size limit per partition, with the same exception.
    pub max_partition_fetch_bytes: i32,
    /// `max.poll.records`: the most records that one poll returns.
    pub max_poll_records: usize,
    /// `auto.offset.reset`.
    pub auto_offset_reset: OffsetReset,
    /// `isolation.level`.
    pub isolation_level: IsolationLevel,
    /// `check.crcs`: verify each batch before its records are returned.
    pub check_crcs: bool,
    /// `allow.auto.create.topics`: whether reading an unknown topic may create it.
    pub allow_auto_create_topics: bool,
    /// The consumer group settings.
    pub group: GroupConfig,
}

impl ConsumerConfig {
    /// Returns the default settings with the given `bootstrap_servers`.
    #[must_use]
    pub fn new(bootstrap_servers: impl Into<String>) -> Self {
        Self {
            client: ClientConfig::new(bootstrap_servers),
            fetch_min_bytes: 1,
            fetch_max_wait_ms: 500,
            fetch_max_bytes: 50 << 20,
            max_partition_fetch_bytes: 1 << 20,
            max_poll_records: 500,
            auto_offset_reset: OffsetReset::Latest,
            isolation_level: IsolationLevel::ReadUncommitted,
            check_crcs: true,
            allow_auto_create_topics: true,
            group: GroupConfig::default(),
        }
    }

    /// Sets one setting by Kafka's name.
    ///
    /// # Errors
    /// `Invalid` when the name is unknown or the value is not of its type.
    pub fn set(&mut self, name: &str, value: &str) -> Result<()> {
        known(self.set_if_known(name, value)?, name)
    }

    /// Sets one setting by Kafka's name. `Ok(false)` when this client has none of that name.
    ///
    /// # Errors
    /// `Invalid` when the value is not of the setting's type.
    pub fn set_if_known(&mut self, name: &str, value: &str) -> Result<bool> {
        match name {
            "fetch.min.bytes" => self.fetch_min_bytes = number(name, value)?,
            "fetch.max.wait.ms" => self.fetch_max_wait_ms = number(name, value)?,
            "fetch.max.bytes" => self.fetch_max_bytes = number(name, value)?,
            "max.partition.fetch.bytes" => self.max_partition_fetch_bytes = number(name, value)?,
            "max.poll.records" => self.max_poll_records = number(name, value)?,
            "auto.offset.reset" => self.auto_offset_reset = reset(value)?,
            "isolation.level" => self.isolation_level = isolation(value)?,
            "check.crcs" => self.check_crcs = boolean(name, value)?,
            "allow.auto.create.topics" => {
                self.allow_auto_create_topics = boolean(name, value)?;
            }
            _ if self.group.set_if_known(name, value)? => {}
            _ => return self.client.set_if_known(name, value),
        }
        Ok(true)
    }
}

pub(super) fn known(found: bool, name: &str) -> Result<()> {
    if found {
        return Ok(());
    }
    if ClientSecurity::is_setting(name) {
        return Err(ClientError::invalid(format!("{name} belongs in SecuritySettings")));
    }
    if ["transactional.id", "transaction.timeout.ms"].contains(&name) {
        return Err(ClientError::invalid(format!(
            "{name} is not a setting of this client, which sends no transactions; remove it"
        )));
    }
    if let Some(owner) = super::other_clients::owner_of(name) {
        return Err(ClientError::invalid(format!(
            "{name} is a setting of the {owner} client that this client lacks; remove it"
        )));
    }
    Err(ClientError::invalid(format!(
        "{name} is not a setting that this client supports; check its spelling"
    )))
}

pub(super) fn number<T: std::str::FromStr>(name: &str, value: &str) -> Result<T> {
    value.parse().map_err(|_| ClientError::invalid(format!("{name}={value}: expected an integer")))
}

pub(super) fn boolean(name: &str, value: &str) -> Result<bool> {
    value
        .to_ascii_lowercase()
        .parse()
        .map_err(|_| ClientError::invalid(format!("{name}={value}: expected true or false")))
}

/// Records that were to go encrypted must not go in the clear instead.
fn plaintext(value: &str) -> Result<()> {
    if value.eq_ignore_ascii_case("PLAINTEXT") {
        return Ok(());
    }
    Err(ClientError::invalid(format!(
        "security.protocol={value} belongs in SecuritySettings; without them a client can only \
         use a PLAINTEXT listener"
    )))
}

fn codec(value: &str) -> Result<Codec> {
    Codec::from_name(&value.to_ascii_lowercase()).ok_or_else(|| {
        let message = format!("compression.type={value}: expected none, gzip, snappy, lz4 or zstd");
        ClientError::invalid(message)
    })
}

fn level(name: &str, value: &str, range: RangeInclusive<i32>) -> Result<i32> {
    value.parse().ok().filter(|it| range.contains(it)).ok_or_else(|| {
        let (value, least, most) = (escape_controls(value), range.start(), range.end());
        ClientError::invalid(format!("{name}={value}: expected a level from {least} to {most}"))
    })
}

fn strategy(value: &str) -> Result<Strategy> {
    // Kafka takes a Java class; its last part is enough here.
    match value.rsplit('.').next().unwrap_or(value) {
        "RoundRobinPartitioner" => Ok(Strategy::RoundRobin),
        "DefaultPartitioner" => Ok(Strategy::Sticky),
        "UniformStickyPartitioner" => Ok(Strategy::IgnoreKeys),
        _ => Err(ClientError::invalid(format!(
            "partitioner.class={value}: expected DefaultPartitioner or RoundRobinPartitioner"
        ))),
    }
}

fn librdkafka_strategy(value: &str) -> Result<Strategy> {
    match value {
        "consistent_random" => Ok(Strategy::ConsistentRandom),
        "murmur2_random" => Ok(Strategy::Sticky),
        "fnv1a_random" => Ok(Strategy::Fnv1aRandom),
        "consistent" => Ok(Strategy::Consistent),
        "murmur2" => Ok(Strategy::Murmur2),
        "fnv1a" => Ok(Strategy::Fnv1a),
        "random" => Ok(Strategy::Random),
        _ => Err(ClientError::invalid(format!(
            "partitioner={}: expected consistent_random, murmur2_random, fnv1a_random, \
             consistent, murmur2, fnv1a or random",
            escape_controls(value)
        ))),
    }
}

fn reset(value: &str) -> Result<OffsetReset> {
    match value.to_ascii_lowercase().as_str() {
        "earliest" => Ok(OffsetReset::Earliest),
        "latest" => Ok(OffsetReset::Latest),
        "none" => Ok(OffsetReset::None),
        _ => Err(ClientError::invalid(format!(
            "auto.offset.reset={value}: expected earliest, latest or none"
        ))),
    }
}

fn isolation(value: &str) -> Result<IsolationLevel> {
    match value.to_ascii_lowercase().as_str() {
        "read_uncommitted" => Ok(IsolationLevel::ReadUncommitted),
        "read_committed" => Ok(IsolationLevel::ReadCommitted),
        _ => Err(ClientError::invalid(format!(
            "isolation.level={value}: expected read_uncommitted or read_committed"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn takes_kafkas_names_and_refuses_others() {
        let mut config = ProducerConfig::new("a:1");
        config.set("linger.ms", "20").expect("a known setting");
        config.set("client.id", "me").expect("a setting of every client");
        assert_eq!((config.linger_ms, config.client.client_id.as_str()), (20, "me"));
        let error = config.set("lingerms", "20").expect_err("unknown");
        assert!(error.to_string().starts_with("lingerms is not a setting"), "{error}");
        assert!(config.set("linger.ms", "soon").is_err());
        assert_eq!(config.set_if_known("lingerms", "soon"), Ok(false));
    }

    #[test]
    fn only_the_level_of_the_chosen_codec_applies() {
        let mut config = ProducerConfig::new("a:1");
        for (codec, level) in [("gzip", "7"), ("lz4", "17"), ("zstd", "-5")] {
            let name = format!("compression.{codec}.level");
            config.set(&name, level).expect("in range");
            let error = config.set(&name, "23").expect_err("out of range");
            assert!(error.to_string().contains("expected a level from"), "{error}");
        }
        for (codec, level) in [("gzip", Some(7)), ("lz4", None), ("zstd", Some(-5))] {
            config.set("compression.type", codec).expect("a codec");
            assert_eq!(config.compression_level(), level);
        }
    }

    #[test]
    fn nothing_goes_in_the_clear_that_was_to_be_encrypted() {
        let mut config = ConsumerConfig::new("a:1");
        config.set("security.protocol", "PLAINTEXT").expect("what we speak");
        let error = config.set("security.protocol", "SASL_SSL").expect_err("not spoken");
        assert!(error.to_string().contains("a PLAINTEXT listener"), "{error}");
    }

    #[test]
    fn idempotence_is_on_unless_something_rules_it_out() {
        let mut config = ProducerConfig::new("a:1");
        assert!(config.idempotent());
        config.acks = Acks::Leader;
        assert!(!config.idempotent());
        config.validate().expect("only asked-for idempotence conflicts");
        config.enable_idempotence = Some(true);
        let error = config.validate().expect_err("acks=1 rules it out");
        assert!(error.to_string().contains("acks=all"), "{error}");
    }

    #[test]
    fn refuses_a_delivery_timeout_that_no_request_fits_in() {
        let mut config = ProducerConfig::new("a:1");
        config.delivery_timeout_ms = 1_000;
        assert!(config.validate().is_err());
    }
}
