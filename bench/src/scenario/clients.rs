//! The settings of clients and topics that follow from a scenario.

use std::time::Duration;

use millrace_base::text::split_setting;
use millrace_client::{
    config::{ConsumerConfig, ProducerConfig},
    error::Result,
    other_clients::owner_of,
    security::{ClientSecurity, SecuritySettings},
    transaction::TransactionConfig,
};

use super::{
    choices::{BatchAs, Driver, Durability, Mode},
    fields::Scenario,
    sizes::Sizes,
};
use crate::{
    security::among,
    settings::{consumer_lacks, first_broken, setting},
};

/// Beyond it, records in flight take more room in an answer than a record is long.
const REQUEST_MARGIN_BYTES: usize = 1_024;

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
        config.partitioner = self.default_partitioner();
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
                _ if ClientSecurity::is_setting(name) => {}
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
    pub(crate) fn consumer(&self, servers: &str) -> Result<ConsumerConfig> {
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
    pub(crate) fn topic_configs(&self) -> Result<Vec<(String, String)>> {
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

    /// The security settings of producers and of the benchmark's admin calls.
    #[must_use]
    pub fn producer_security(&self) -> SecuritySettings {
        among(&self.producer_property, &self.consumer_property)
    }

    /// The security settings of consumers.
    #[must_use]
    pub fn consumer_security(&self) -> SecuritySettings {
        among(&self.consumer_property, &self.producer_property)
    }

    /// The security settings of the replies' own cluster. It gets none of the other's.
    pub(crate) fn reply_security(&self) -> SecuritySettings {
        among(&self.reply_property, &[])
    }

    /// The address and the security settings for the replies to a load on `servers`.
    pub(crate) fn reply_cluster<'s>(&'s self, servers: &'s str) -> (&'s str, SecuritySettings) {
        match self.has_reply_cluster() {
            true => (&self.reply_bootstrap_server, self.reply_security()),
            false => (servers, self.consumer_security()),
        }
    }

    /// Replaces the security settings of the replies' own cluster.
    pub fn set_reply_security(&mut self, settings: &SecuritySettings) {
        self.reply_property = settings.iter().map(|it| format!("{}={}", it.0, it.1)).collect();
    }

    /// Whether any client of the load's own cluster uses TLS or SASL.
    #[must_use]
    pub fn is_secured(&self) -> bool {
        self.producer_security().is_secured() || self.consumer_security().is_secured()
    }

    /// The same load, in which all clients have `settings` and no other security settings.
    #[must_use]
    pub fn with_security(&self, settings: &SecuritySettings) -> Self {
        let mut scenario = self.clone();
        for list in [&mut scenario.producer_property, &mut scenario.consumer_property] {
            list.retain(|it| !split_setting(it).is_some_and(|it| ClientSecurity::is_setting(it.0)));
            list.extend(settings.iter().map(|(name, value)| format!("{name}={value}")));
        }
        scenario
    }
}
