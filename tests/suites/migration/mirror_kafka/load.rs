//! librdkafka producers of seeded records.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use millrace_tests::{
    cluster::eventually, cluster_records::librdkafka, random::Random, speed::TIMEOUT,
};
use rdkafka::{
    error::KafkaResult,
    message::{Header, OwnedHeaders},
    producer::{BaseRecord, DefaultProducerContext, Producer, ThreadedProducer},
};

/// The partitions of every topic that is written here.
pub(crate) const PARTITIONS: i32 = 3;

/// A producer whose keys repeat, so that compaction has work.
pub(crate) struct Writer {
    producer: ThreadedProducer<DefaultProducerContext>,
    random: Random,
    has_headers: bool,
}

impl Writer {
    /// A producer without idempotence or headers, which the old message formats lack.
    pub(crate) fn plain(bootstrap: &str, codec: &str, seed: u64) -> Self {
        Self { has_headers: false, ..Self::new(bootstrap, codec, ("acks", "all"), seed) }
    }

    pub(crate) fn idempotent(bootstrap: &str, codec: &str, seed: u64) -> Self {
        Self::new(bootstrap, codec, ("enable.idempotence", "true"), seed)
    }

    pub(crate) fn transactional(bootstrap: &str, id: &str, seed: u64) -> Self {
        let writer = Self::new(bootstrap, "lz4", ("transactional.id", id), seed);
        writer.producer.init_transactions(TIMEOUT).expect("a producer ID");
        writer
    }

    fn new(bootstrap: &str, codec: &str, (name, value): (&str, &str), seed: u64) -> Self {
        let mut config = librdkafka(bootstrap);
        config.set("compression.type", codec).set(name, value);
        let producer = config.create().expect("a producer");
        Self { producer, random: Random::new(seed), has_headers: true }
    }

    /// Writes `count` records to each partition. One in eight is a tombstone.
    pub(crate) fn write(&mut self, topics: &[&str], count: u64) -> KafkaResult<()> {
        for topic in topics {
            for partition in (0..count).flat_map(|_| 0..PARTITIONS) {
                // Some keys are rare, so that compaction leaves records between its gaps.
                let keys = if self.random.below(30) == 0 { 100_000 } else { 10 };
                let key = format!("k{}", self.random.below(keys));
                let value = self.random.noise(8).repeat(self.random.below(30));
                let mut record = BaseRecord::to(topic).partition(partition).key(&key);
                record.payload = (self.random.below(8) > 0).then_some(&value);
                let header = Header { key: "key", value: Some(&key) };
                record.headers = self.has_headers.then(|| OwnedHeaders::new().insert(header));
                self.producer.send(record).map_err(|it| it.0)?;
            }
        }
        eventually("records are sent", || (self.producer.in_flight_count() == 0).then_some(()));
        Ok(())
    }

    /// The same in a transaction.
    pub(crate) fn transact(
        &mut self,
        topics: &[&str],
        count: u64,
        commits: bool,
    ) -> KafkaResult<()> {
        self.producer.begin_transaction()?;
        self.write(topics, count)?;
        match commits {
            true => self.producer.commit_transaction(TIMEOUT),
            false => self.producer.abort_transaction(TIMEOUT),
        }
    }
}

/// Threads that write until they are stopped.
#[derive(Default)]
pub(crate) struct Load {
    must_stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl Load {
    /// Keeps writing batches of varying sizes.
    pub(crate) fn add(&mut self, mut writer: Writer, topics: &'static [&str]) {
        self.repeat(move || {
            let count = writer.random.between(1, 6);
            writer.write(topics, count).expect("queued");
        });
    }

    /// Keeps writing transactions, and aborts a third. After an error, a new producer takes over.
    pub(crate) fn add_transactions(&mut self, bootstrap: &str, seed: u64, topics: &'static [&str]) {
        let (bootstrap, id) = (bootstrap.to_owned(), format!("load-{seed}"));
        let mut writer = Writer::transactional(&bootstrap, &id, seed);
        self.repeat(move || {
            let (count, commits) = (writer.random.between(1, 6), writer.random.below(3) > 0);
            if writer.transact(topics, count, commits).is_err() {
                writer = Writer::transactional(&bootstrap, &id, writer.random.bits());
            }
        });
    }

    fn repeat(&mut self, mut write: impl FnMut() + Send + 'static) {
        let must_stop = self.must_stop.clone();
        self.threads.push(thread::spawn(move || {
            while !must_stop.load(Ordering::Acquire) {
                write();
                thread::sleep(Duration::from_millis(150));
            }
        }));
    }

    pub(crate) fn stop(mut self) {
        self.must_stop.store(true, Ordering::Release);
        self.threads.drain(..).for_each(|it| it.join().expect("the producer ends"));
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.must_stop.store(true, Ordering::Release);
    }
}
