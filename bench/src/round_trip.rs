//! The round trip of one record at a time, as `kafka-e2e-latency.sh` measures and prints it.
//!
//! The next record waits for the previous one, so a stall counts only once. `millrace bench run`
//! does not have that flaw.

use std::time::{Duration, Instant};

use clap::Args;
use millrace_client::{
    admin::{NewTopic, OffsetSpec},
    config::{ConsumerConfig, ProducerConfig},
    consumer::Consumer,
    error::{ClientError, Kind, Result},
    producer::{Producer, ProducerRecord},
    security::ClientSecurity,
};

use crate::{
    latency::Distribution,
    partition_counts::NewPartitions,
    preflight::{Access, Preflight, is_letters},
    quantity,
    random::Random,
    records::append_letters,
    security,
    settings::first_broken,
    topic::Topic,
    volume::Volume,
};

/// How long a record may take to come back, as in Kafka's tool.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The records to send.
#[derive(Clone, Debug, Args)]
pub struct RoundTrips {
    /// Topic name; the topic is created with one partition if it does not exist
    #[arg(long)]
    pub(crate) topic: String,
    /// Number of records
    #[arg(long, value_parser = quantity::count)]
    pub(crate) records: u64,
    /// Required acknowledgements: 1 or all
    #[arg(long, default_value = "all", value_parser = ["1", "all"])]
    pub(crate) acks: String,
    /// Size of each record's value, in bytes
    #[arg(long, default_value_t = 100, value_name = "BYTES", value_parser = quantity::bytes)]
    pub(crate) record_size: usize,
    /// Size of each record's key, in bytes; 0 sends no key
    #[arg(long, default_value_t = 0, value_name = "BYTES", value_parser = quantity::bytes)]
    pub(crate) record_key_size: usize,
    /// Number of headers of each record
    #[arg(long, default_value_t = 0, value_name = "N")]
    pub(crate) num_headers: u16,
    /// Size of each header's name, in bytes
    #[arg(long, default_value_t = 0, value_name = "BYTES")]
    pub(crate) record_header_key_size: u16,
    /// Size of each header's value, in bytes; -1 sends null
    #[arg(long, default_value_t = 0, value_name = "BYTES", allow_negative_numbers = true)]
    pub(crate) record_header_size: i32,
}

impl RoundTrips {
    /// Checks the permissions and the topic.
    ///
    /// # Errors
    /// If the cluster cannot be reached, or a permission is missing.
    pub fn preflight(&self, servers: &str, security: &ClientSecurity) -> Result<Preflight> {
        let mut volume = Volume::default();
        volume.add_records(
            self.records as f64,
            self.record_size.saturating_add(self.record_key_size),
        );
        let mut found = Preflight::new(&volume, servers);
        found.check(&Access {
            servers,
            topics: std::slice::from_ref(&self.topic),
            is_temporary: false,
            admin: security,
            writer: Some(security),
            reader: Some(security),
            has_groups: false,
            sends: &|value| is_letters(value, self.record_size),
        })?;
        Ok(found)
    }

    /// Sends each record, waits until it has been read, and gives `print` the lines of Kafka's
    /// tool.
    ///
    /// # Errors
    /// If a record fails, comes back changed, or does not come back within a minute.
    pub fn run(
        &self,
        (mut producer, consumer): (ProducerConfig, ConsumerConfig),
        security: &ClientSecurity,
        print: fn(&str),
    ) -> Result<()> {
        let header_size = usize::try_from(self.record_header_size).ok();
        let largest = self.record_size.max(self.record_key_size).max(header_size.unwrap_or(0));
        first_broken(&[
            (self.records > 0, "the number of records must be above 0"),
            (largest <= 1 << 30 && self.record_header_size >= -1, "sizes must be from 0 to 1 GiB"),
        ])?;
        producer.set("acks", &self.acks)?;
        producer.linger_ms = 0;
        let (mut consumer, mut added) = self.consumer(consumer, security, print)?;
        let producer = Producer::connect_secured(producer, security)?;
        producer.partitions(&self.topic)?;
        let (mut latencies, mut random) = (Distribution::new(), Random::new(0));
        let mut letters = |length| {
            let mut bytes = Vec::new();
            append_letters(length, &mut random, &mut bytes);
            bytes
        };
        let (name, header) =
            (letters(self.record_header_key_size.into()), header_size.map(&mut letters));
        let headers = vec![(&name[..], header.as_deref()); self.num_headers.into()];
        for number in 0..self.records {
            let (key, value) = (letters(self.record_key_size), letters(self.record_size));
            let key = (!key.is_empty()).then_some(&key[..]);
            let record = ProducerRecord {
                topic: &self.topic,
                key,
                value: Some(&value),
                headers: &headers,
                ..ProducerRecord::default()
            };
            added.assign_to(&mut consumer)?;
            let began = Instant::now();
            producer.send_and_wait(&record)?;
            receive(&mut consumer, &record)?;
            let took = began.elapsed();
            latencies.record(took);
            if number % 1_000 == 0 {
                print(&format!("{number}\t{:?}", took.as_nanos() as f64 / 1e6));
            }
        }
        let all = latencies.quantiles();
        let [p50, p99, p999] = [all.p50, all.p99, all.p999].map(|it| it.as_millis());
        print(&format!("Avg latency: {:.4} ms", all.mean.as_secs_f64() * 1e3));
        print(&format!("Percentiles: 50th = {p50}, 99th = {p99}, 99.9th = {p999}"));
        Ok(())
    }

    /// A consumer at the end of the topic, which is created if it is missing.
    fn consumer(
        &self,
        mut config: ConsumerConfig,
        security: &ClientSecurity,
        print: fn(&str),
    ) -> Result<(Consumer, NewPartitions)> {
        let wanted =
            NewTopic { partitions: 1, replication_factor: 1, ..NewTopic::new(&self.topic) };
        let topic = Topic::prepare(
            &mut security::admin(&config.client.bootstrap_servers, security)?,
            &wanted,
        )?;
        if topic.is_new {
            print(&format!(
                "Topic \"{}\" does not exist. Will create topic with 1 partition(s) and \
                 replication factor = 1",
                self.topic
            ));
        }
        config.group.group_id = None;
        let cluster = (config.client.bootstrap_servers.as_str(), security.clone());
        let added = NewPartitions::of_topic(cluster, &self.topic, &topic.partitions)?;
        let mut consumer = Consumer::connect_secured(config, security)?;
        consumer.assign(&Vec::from_iter(topic.partitions.iter().map(|it| (&*self.topic, *it))));
        for &partition in &topic.partitions {
            let end = consumer.offset(&self.topic, partition, OffsetSpec::Latest)?.offset;
            consumer.seek(&self.topic, partition, end)?;
        }
        Ok((consumer, added))
    }
}

fn receive(consumer: &mut Consumer, sent: &ProducerRecord<'_>) -> Result<()> {
    let mut is_same = false;
    let count = consumer.poll_each(TIMEOUT, &mut |read| {
        is_same = (read.key, read.value) == (sent.key, sent.value)
            && read.headers.eq(sent.headers.iter().copied());
    })?;
    match count {
        0 => Err(ClientError::new(
            Kind::TimedOut,
            "an acknowledged record did not arrive within 60 s",
        )),
        1 if is_same => Ok(()),
        _ => Err(ClientError::invalid(
            "another record arrived than was sent; use a topic that no other producer writes to",
        )),
    }
}
