//! Whether the fields of a scenario go together, and the settings of clients that follow from them.

use std::time::Duration;

use millrace_net::client::{
    config::{ConsumerConfig, ProducerConfig},
    error::Result,
    other_clients::owner_of,
    security::ClientSecurity,
    transaction::TransactionConfig,
};

use super::{BatchAs, Driver, Durability, Mode, Pattern, Scenario};
use crate::{
    compression,
    limit::Limit,
    payload, queue,
    records::{self, Sizes},
    settings::{consumer_lacks, first_broken, setting},
};

/// Beyond it, records in flight take more room in an answer than a record is long.
const REQUEST_MARGIN_BYTES: usize = 1_024;

/// The most topics of a load, as in the largest workloads of the OpenMessaging Benchmark.
const TOPICS_MAX: u32 = 1_000_000;

/// The most buffer memory that faults give all producers together, in MiB: half of the Java
/// driver's heap.
const OUTAGE_BUFFERS_MAX_MIB: u32 = 512;

/// The default buffer memory of all saturating producers together. They keep it full, and a load
/// lasts until it is empty.
const SATURATED_BUFFERS_BYTES: usize = 256 << 20;

/// The bytes of a record beside its value: the key, the framing and its share of a batch header.
const RECORD_OVERHEAD: f64 = 32.0;

/// `client.id` of the load.
const CLIENT_ID: &str = "millrace-bench";

impl Scenario {
    /// Checks how the fields relate.
    ///
    /// # Errors
    /// With the flag to change.
    pub fn validate(&self) -> Result<()> {
        let rules = [
            (self.duration_s > 0, "--duration must be at least 1 second"),
            (
                self.end() < payload::DUE_MAX,
                "--duration and --warmup together must be under 78 hours",
            ),
            (self.preheat_limit_s < 86_400, "--preheat-limit must be less than a day"),
            ((1..=10_000).contains(&self.repetitions), "--repetitions must be 1 to 10000"),
            (i64::try_from(self.seed | self.keys).is_ok(), "--seed and --keys must be below 2^63"),
            (
                self.record_size_bytes.max(self.batch_size_bytes) <= 1 << 30,
                "--record-size and --batch-size must be at most 1 GiB",
            ),
            (
                self.record_size_bytes >= payload::MIN_BYTES || self.has_samples(),
                "--record-size must be at least 16 bytes, to hold the scheduled send time",
            ),
            (
                (1..=payload::PRODUCERS_MAX).contains(&self.producers),
                "--producers must be 1 to 4096",
            ),
            (
                (self.consumers.min(1)..=4_096).contains(&self.subscriptions),
                "--subscriptions must be 1 to 4096; use --consumers 0 to run without consumers",
            ),
            (i32::try_from(self.linger_ms).is_ok(), "--linger-ms must be below 2^31"),
            (
                i32::try_from(self.transaction_records | self.transaction_duration_ms).is_ok(),
                "--transaction-records and --transaction-duration-ms must be below 2^31",
            ),
            (self.partitions > 0, "--partitions must be at least 1"),
            (
                self.consumer_delay_s < self.end().as_secs() || self.has_backlog(),
                "--consumer-delay must be shorter than the run, or `end`",
            ),
        ];
        first_broken(&rules)?;
        self.validate_application()?;
        self.validate_shape()?;
        self.validate_client_version()?;
        self.validate_backlog()?;
        records::validate(self)?;
        self.validate_topics()?;
        if self.mode != Mode::Saturate {
            self.validate_schedule()?;
        }
        self.validate_faults()?;
        self.validate_transactions()?;
        self.validate_clients()?;
        self.limit.iter().try_for_each(|text| Limit::parse(text)?.check_against(self))?;
        self.topic_configs().map(drop)
    }

    fn validate_clients(&self) -> Result<()> {
        if self.driver == Driver::Native {
            self.compression_level(&self.producer("")?)?;
            self.batching()?;
            self.producer_security().check_protocol()?;
        }
        self.producer("")?;
        if self.is_queue() {
            self.validate_queue()?;
        } else {
            self.consumer("")?;
        }
        Ok(())
    }

    /// Whether each subscription is a share group.
    pub(crate) fn is_queue(&self) -> bool {
        queue::is_wanted(&self.consumer_property)
    }

    fn validate_queue(&self) -> Result<()> {
        first_broken(&[
            (
                self.driver == Driver::Native,
                "only the native driver joins share groups; use --driver native",
            ),
            (self.topics == 1, "a share group reads one topic here; use --topics 1"),
            (!self.has_transactions(), "share groups are not measured with transactions"),
            (
                !self.has_backlog(),
                "the read of a backlog would include the share group's joins; remove the backlog",
            ),
        ])?;
        queue::config("", "", &self.consumer_property).map(drop)
    }

    /// The version becomes the name of a folder and an argument of Maven.
    fn validate_client_version(&self) -> Result<()> {
        if self.client_version.is_empty() {
            return Ok(());
        }
        let parts: Vec<_> = self.client_version.split('.').map(str::parse::<u8>).collect();
        first_broken(&[
            (
                self.client() == BatchAs::Java,
                "only the Java client's version can be chosen; remove --client-version",
            ),
            (
                matches!(parts[..], [Ok(3..), Ok(_), Ok(_)]),
                "--client-version must be 3.0.0 or later, with three numbers, such as 3.9.1",
            ),
        ])
    }

    fn validate_topics(&self) -> Result<()> {
        let has_own_clients =
            self.producers >= self.topics && (self.consumers == 0 || self.consumers >= self.topics);
        first_broken(&[
            ((1..=TOPICS_MAX).contains(&self.topics), "--topics must be 1 to 1000000"),
            (
                self.driver == Driver::Native || has_own_clients,
                "only the native driver lets a client use several topics; raise --producers and \
                 --consumers to --topics, or use --driver native",
            ),
        ])
    }

    fn validate_schedule(&self) -> Result<()> {
        let is_rate = |rate: f64| rate.is_finite() && rate > 0.0;
        let has_steps = !self.steps()?.is_empty();
        let rules = [
            (
                !has_steps
                    || self.mode == Mode::Paced
                        && [Pattern::Constant, Pattern::Poisson].contains(&self.arrivals),
                "--rate-steps needs --mode paced, with constant or poisson arrivals",
            ),
            (
                is_rate(self.rate) || self.arrivals == Pattern::Ramp && self.rate == 0.0,
                "--rate must be above 0, unless you use --mode saturate",
            ),
            (
                self.arrivals != Pattern::Ramp
                    || self.ramp_from.is_finite()
                        && self.ramp_from >= 0.0
                        && self.ramp_from + self.rate > 0.0,
                "--ramp-from must be 0 or more, and above 0 if --rate is 0",
            ),
            (
                self.arrivals != Pattern::Bursts || self.burst_period_ms > 0,
                "--burst-period-ms must be above 0",
            ),
            (
                self.arrivals != Pattern::Trace || !self.trace.is_empty(),
                "--arrivals trace needs --trace FILE",
            ),
            (
                self.mode != Mode::Sustainable
                    || self.consumer_delay_s == 0
                        && ![Pattern::Ramp, Pattern::Trace].contains(&self.arrivals),
                "--mode sustainable needs a steady load; remove --consumer-delay, the ramp or the \
                 trace",
            ),
        ];
        first_broken(&rules)
    }

    /// Settings of each producer, of a cluster behind `servers`. Another driver than ours judges
    /// the given properties itself.
    ///
    /// # Errors
    /// When a setting is unknown or contradicts another.
    pub fn producer(&self, servers: &str) -> Result<ProducerConfig> {
        let mut config = ProducerConfig::new(servers);
        CLIENT_ID.clone_into(&mut config.client.client_id);
        config.set("acks", &self.acks)?;
        config.set("compression.type", &self.compression_type)?;
        config.linger_ms = self.linger_ms;
        config.batch_size = self.batch_size_bytes;
        config.max_in_flight = self.max_in_flight;
        let value = Sizes::of(self).map_or(self.record_size_bytes, |sizes| sizes.largest());
        let record = value + self.header.iter().map(String::len).sum::<usize>();
        let largest = self.batch_size_bytes.max(record) + REQUEST_MARGIN_BYTES;
        config.max_request_size = config.max_request_size.max(largest);
        if !self.faults.is_empty() {
            config.buffer_memory = config.buffer_memory.max(self.outage_bytes(&config));
        }
        if self.mode == Mode::Saturate {
            let share = SATURATED_BUFFERS_BYTES / self.producers.max(1) as usize;
            let in_flight = largest.saturating_mul(self.max_in_flight.saturating_add(1));
            config.buffer_memory =
                config.buffer_memory.min(share.max(in_flight).max(config.max_request_size));
        }
        for property in &self.native_properties() {
            let (name, value) = setting("--producer-property", property)?;
            match self.driver {
                _ if ClientSecurity::is_setting(name) || compression::is_level(name) => {}
                _ if TransactionConfig::default().set_if_known(name, value)? => {}
                Driver::Native if owner_of(name).is_none() => config.set(name, value)?,
                _ => drop(config.set_if_known(name, value)),
            }
        }
        self.fit_to_client(&mut config)?;
        config.validate()?;
        Ok(config)
    }

    /// Applies the rules of the load's client. The native client checks those of Java.
    fn fit_to_client(&self, config: &mut ProducerConfig) -> Result<()> {
        let is_timeout = |it: &String| it.starts_with("delivery.timeout.ms=");
        if !self.native_properties().iter().any(is_timeout) {
            // As in Kafka, the default makes room for a long linger or request timeout.
            let least_ms = config.linger_ms.saturating_add(config.client.request_timeout_ms);
            config.delivery_timeout_ms = config.delivery_timeout_ms.max(least_ms);
        } else if self.client() == BatchAs::Librdkafka {
            // librdkafka takes 0 for no limit, and ends a request when its records time out.
            if config.delivery_timeout_ms == 0 {
                config.delivery_timeout_ms = i32::MAX.unsigned_abs().into();
            }
            let left_ms = config.delivery_timeout_ms.saturating_sub(config.linger_ms);
            first_broken(&[(
                left_ms > 0,
                "delivery.timeout.ms must be above linger.ms; raise it",
            )])?;
            config.client.request_timeout_ms = config.client.request_timeout_ms.min(left_ms);
        }
        if self.client() == BatchAs::Librdkafka {
            // Its batch.size is only a limit, which may exceed its queue.
            config.batch_size = config.batch_size.min(config.buffer_memory);
        }
        Ok(())
    }

    /// The bytes that one producer sends during the longest outage that its records survive. With a
    /// buffer of this size, the load stays on its schedule during a fault.
    fn outage_bytes(&self, config: &ProducerConfig) -> usize {
        let outage = Duration::from_millis(config.delivery_timeout_ms).min(self.end());
        let rate = self.rate.max(self.ramp_from) / f64::from(self.producers.max(1));
        // Java reserves whole batches, and each partition has one that is not full.
        let (record, batch) =
            (self.record_size_bytes as f64 + RECORD_OVERHEAD, config.batch_size as f64);
        let batches = rate * outage.as_secs_f64() / (batch / record).floor().max(1.0);
        let bytes = (batches + f64::from(self.partitions)) * batch.max(record);
        let most = OUTAGE_BUFFERS_MAX_MIB / self.producers.max(1);
        let mib = (1..=most).find(|mib| f64::from(mib << 20) >= bytes).unwrap_or(most);
        (mib as usize) << 20
    }

    /// Settings of each consumer, of a cluster behind `servers`.
    ///
    /// # Errors
    /// When a setting is unknown.
    pub fn consumer(&self, servers: &str) -> Result<ConsumerConfig> {
        let mut config = ConsumerConfig::new(servers);
        CLIENT_ID.clone_into(&mut config.client.client_id);
        if self.has_transactions() || !self.reply_topic.is_empty() {
            config.set("isolation.level", "read_committed")?;
        }
        for property in &self.consumer_property {
            let (name, value) = setting("--consumer-property", property)?;
            match self.driver {
                _ if ClientSecurity::is_setting(name) => {}
                Driver::Native if !consumer_lacks(name) => config.set(name, value)?,
                _ => drop(config.set_if_known(name, value)),
            }
        }
        Ok(config)
    }

    /// Settings of a topic that is made.
    ///
    /// # Errors
    /// When one is not `name=value`.
    pub fn topic_configs(&self) -> Result<Vec<(String, String)>> {
        let flush = match self.durability {
            Durability::Broker => None,
            Durability::Flushed => Some("1".to_owned()),
            Durability::Written => Some(i64::MAX.to_string()),
        };
        let mut configs: Vec<(String, String)> =
            flush.map(|count| ("flush.messages".to_owned(), count)).into_iter().collect();
        for text in &self.topic_config {
            let (name, value) = setting("--topic-config", text)?;
            configs.retain(|(known, _)| known != name);
            configs.push((name.to_owned(), value.to_owned()));
        }
        Ok(configs)
    }
}
