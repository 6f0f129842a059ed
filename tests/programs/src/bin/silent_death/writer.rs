//! An idempotent librdkafka producer with `acks=all` that times its probe writes.

use std::{
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Duration, Instant, SystemTime},
};

use millrace_tests::{install::Outcome, timeouts};
use rdkafka::{
    ClientContext,
    config::{ClientConfig, RDKafkaLogLevel},
    message::DeliveryResult,
    producer::{BaseRecord, Producer, ProducerContext, ThreadedProducer},
};

use crate::TOPIC;

/// The time between two writes of the steady load, which go to the partitions in turn.
const PACE: Duration = Duration::from_millis(10);

/// What has become of the writes.
#[derive(Debug, Default)]
pub(crate) struct Results {
    /// Writes that were acknowledged.
    pub acknowledged: usize,
    /// Writes that failed.
    pub failed: usize,
    /// When each write of the current probe was acknowledged.
    probes: Vec<Instant>,
}

struct Write {
    is_probe: bool,
}

#[derive(Default)]
struct Reports(Mutex<Results>);

impl Reports {
    fn lock(&self) -> MutexGuard<'_, Results> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ClientContext for Reports {
    /// Prints the lines that `--producer-property debug=…` asks for.
    fn log(&self, level: RDKafkaLogLevel, facility: &str, message: &str) {
        if matches!(level, RDKafkaLogLevel::Debug) {
            let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
            eprintln!("{:.3} {facility} {message}", now.as_secs_f64());
        }
    }
}

impl ProducerContext for Reports {
    type DeliveryOpaque = Box<Write>;

    fn delivery(&self, result: &DeliveryResult<'_>, write: Box<Write>) {
        let mut results = self.lock();
        if let Err((error, _)) = result {
            eprintln!("a write failed: {error}");
            results.failed += 1;
            return;
        }
        results.acknowledged += 1;
        results.probes.extend(write.is_probe.then(Instant::now));
    }
}

/// The producer, with a steady load that runs until it is dropped.
pub(crate) struct Writer {
    producer: Arc<ThreadedProducer<Reports>>,
    stop: Arc<AtomicBool>,
}

impl Writer {
    /// Starts it, with `more` settings of the form `NAME=VALUE`.
    pub(crate) fn start(bootstrap: &str, partitions: i32, more: &[String]) -> Outcome<Self> {
        let mut settings = ClientConfig::new();
        settings.set("bootstrap.servers", bootstrap).set("enable.idempotence", "true");
        // Java's default. With librdkafka's 10 s, a round would inherit the back-off of the last.
        settings.set("reconnect.backoff.max.ms", "1000");
        settings.set_log_level(RDKafkaLogLevel::Debug);
        for setting in more {
            let (name, value) = setting.split_once('=').ok_or("a setting is NAME=VALUE")?;
            settings.set(name, value);
        }
        let producer = Arc::new(settings.create_with_context(Reports::default())?);
        let writer = Self { producer: Arc::clone(&producer), stop: Arc::default() };
        let stop = Arc::clone(&writer.stop);
        thread::spawn(move || {
            for partition in (0..partitions).cycle().take_while(|_| !stop.load(Ordering::Relaxed)) {
                send(&producer, partition, false);
                thread::sleep(PACE);
            }
        });
        Ok(writer)
    }

    /// Writes to each of `partitions` now; returns the first and the last acknowledgement's time.
    pub(crate) fn probe(&self, partitions: &[i32]) -> Outcome<(Instant, Instant)> {
        let reports = self.producer.context();
        reports.lock().probes.clear();
        partitions.iter().for_each(|partition| send(&self.producer, *partition, true));
        timeouts::until("acknowledgements", || reports.lock().probes.len() == partitions.len())?;
        let probes = &reports.lock().probes;
        Ok((*probes.first().ok_or("no partitions")?, probes[probes.len() - 1]))
    }

    /// The results since the last call.
    pub(crate) fn take_results(&self) -> Results {
        std::mem::take(&mut self.producer.context().lock())
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        thread::sleep(2 * PACE);
        let _is_not_measured = self.producer.flush(Duration::from_secs(5));
    }
}

fn send(producer: &ThreadedProducer<Reports>, partition: i32, is_probe: bool) {
    let write = Box::new(Write { is_probe });
    let record = BaseRecord::<[u8], [u8], _>::with_opaque_to(TOPIC, write);
    if let Err((error, _)) = producer.send(record.partition(partition).payload(&[b'x'; 100])) {
        let cause = producer.client().fatal_error().map_or(error.to_string(), |(_, text)| text);
        eprintln!("a write was refused: {cause}");
        producer.context().lock().failed += 1;
    }
}
