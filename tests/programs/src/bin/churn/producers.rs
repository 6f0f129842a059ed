//! Producers that number the records of each partition, at a steady pace and through the broker's
//! deaths.
//!
//! The value of a record is its own offset as text: they are idempotent, so nothing is lost,
//! doubled or exchanged.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use millrace_tests::install::Outcome;
use rdkafka::{
    ClientContext, Message,
    config::ClientConfig,
    error::{KafkaError, RDKafkaErrorCode},
    message::DeliveryResult,
    producer::{BaseProducer, BaseRecord, Producer, ProducerContext},
};

use crate::TOPIC;

/// Producers, each with partitions of its own.
const PRODUCERS: i32 = 2;
/// Between two records of a partition.
const PACE: Duration = Duration::from_millis(100);
/// All records are acknowledged this long after the last one was sent.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Running producers.
pub(crate) struct Producers {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<Outcome<BTreeMap<i32, i64>>>>,
}

impl Producers {
    /// Starts them for a topic with so many partitions.
    pub(crate) fn start(bootstrap: &str, partitions: i32) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let start = |number: i32| {
            let (bootstrap, stop) = (bootstrap.to_owned(), Arc::clone(&stop));
            let own = (0..partitions).filter(move |partition| partition % PRODUCERS == number);
            let own: Vec<i32> = own.collect();
            thread::spawn(move || produce(&bootstrap, &own, &stop))
        };
        let threads = (0..PRODUCERS).map(start).collect();
        Self { stop, threads }
    }

    /// Stops them once all is acknowledged, and says how many records each partition has.
    ///
    /// # Errors
    /// A record that was not acknowledged, or not at its place.
    pub(crate) fn finish(self) -> Outcome<BTreeMap<i32, i64>> {
        self.stop.store(true, Ordering::Relaxed);
        let mut sent = BTreeMap::new();
        for thread in self.threads {
            sent.extend(thread.join().map_err(|_| "a producer panicked")??);
        }
        Ok(sent)
    }
}

/// Keeps the first report that is not as it should be.
#[derive(Default)]
struct Reports(Mutex<Option<String>>);

impl ClientContext for Reports {}

impl ProducerContext for Reports {
    type DeliveryOpaque = usize;

    fn delivery(&self, result: &DeliveryResult<'_>, number: usize) {
        let fault = match result {
            Ok(message) if usize::try_from(message.offset()) == Ok(number) => return,
            Ok(message) => {
                let (partition, offset) = (message.partition(), message.offset());
                format!("partition {partition}: record {number} was given offset {offset}")
            }
            Err((error, message)) => {
                format!("partition {}: record {number}: {error}", message.partition())
            }
        };
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert(fault);
    }
}

fn produce(bootstrap: &str, partitions: &[i32], stop: &AtomicBool) -> Outcome<BTreeMap<i32, i64>> {
    let mut settings = ClientConfig::new();
    settings.set("bootstrap.servers", bootstrap).set("enable.idempotence", "true");
    settings.set("reconnect.backoff.max.ms", "200").set("message.timeout.ms", "600000");
    let producer: BaseProducer<Reports> = settings.create_with_context(Reports::default())?;
    let mut number = 0;
    while !stop.load(Ordering::Relaxed) {
        for partition in partitions {
            send(&producer, *partition, number)?;
        }
        number += 1;
        producer.poll(Duration::ZERO);
        thread::sleep(PACE);
    }
    producer.flush(TIMEOUT)?;
    let fault = producer.context().0.lock().unwrap_or_else(PoisonError::into_inner).take();
    match fault {
        Some(fault) => Err(fault.into()),
        None => {
            let each = i64::try_from(number)?;
            Ok(partitions.iter().map(|partition| (*partition, each)).collect())
        }
    }
}

fn send(producer: &BaseProducer<Reports>, partition: i32, number: usize) -> Outcome<()> {
    let value = number.to_string();
    let mut record: BaseRecord<'_, str, str, usize> =
        BaseRecord::with_opaque_to(TOPIC, number).partition(partition).payload(value.as_str());
    loop {
        match producer.send(record) {
            Ok(()) => return Ok(()),
            Err((KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull), back)) => {
                producer.poll(Duration::from_millis(10));
                record = back;
            }
            Err((error, _)) => return Err(error.into()),
        }
    }
}
