//! An idempotent producer and a group member of librdkafka, which note all that they are told.

use std::{
    collections::BTreeMap,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use millrace_tests::install::Outcome;
use rdkafka::{
    ClientContext, Message, Offset, TopicPartitionList,
    config::ClientConfig,
    consumer::{BaseConsumer, CommitMode, Consumer, ConsumerContext, Rebalance},
    error::{KafkaError, RDKafkaErrorCode},
    message::{BorrowedMessage, DeliveryResult},
    producer::{BaseProducer, BaseRecord, Producer, ProducerContext},
};

use crate::{
    PARTITIONS, TOPIC,
    history::{Placed, Shared},
};

/// How long a consumer reads before it commits.
const COMMIT_INTERVAL: Duration = Duration::from_millis(200);

fn settings(bootstrap: &str) -> ClientConfig {
    let mut settings = ClientConfig::new();
    // Nodes fail every few seconds, so the back-off would always be at its maximum of 10 s.
    settings.set("bootstrap.servers", bootstrap).set("reconnect.backoff.max.ms", "200");
    settings
}

fn placed(message: &BorrowedMessage<'_>) -> Placed {
    let value = String::from_utf8_lossy(message.payload().unwrap_or_default()).into_owned();
    Placed { partition: message.partition(), offset: message.offset(), value }
}

struct Reports(Shared);

impl ClientContext for Reports {}

impl ProducerContext for Reports {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &DeliveryResult<'_>, (): ()) {
        match result {
            Ok(message) => self.0.lock().acknowledge(placed(message)),
            Err((error, message)) => self.0.fail(format!("{:?}: {error}", placed(message))),
        }
    }
}

/// Sends a record to each partition once per `pace` until `stop`, and waits for the responses.
pub(crate) fn produce(
    bootstrap: &str,
    pace: Duration,
    history: &Shared,
    stop: &AtomicBool,
) -> Outcome<()> {
    let mut settings = settings(bootstrap);
    settings.set("enable.idempotence", "true").set("message.timeout.ms", "0");
    let producer: BaseProducer<_> = settings.create_with_context(Reports(history.clone()))?;
    for number in (0..).take_while(|_: &u64| !stop.load(Ordering::Relaxed)) {
        let value = format!("librdkafka:{number}");
        for partition in 0..PARTITIONS {
            let record = BaseRecord::<str, str>::to(TOPIC).partition(partition).payload(&value);
            producer.send(record).map_err(|(error, _)| error)?;
        }
        thread::sleep(pace);
        // Each call serves one event, and waiting in it would spin.
        (0..4 * PARTITIONS).for_each(|_| producer.poll(Duration::ZERO));
    }
    Ok(producer.flush(millrace_tests::speed::TIMEOUT)?)
}

/// The next offset of each partition that was read since the last commit.
#[derive(Default)]
struct Uncommitted(Mutex<BTreeMap<i32, i64>>);

impl Uncommitted {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<i32, i64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ClientContext for Uncommitted {}

impl ConsumerContext for Uncommitted {
    fn pre_rebalance(&self, _: &BaseConsumer<Self>, rebalance: &Rebalance<'_>) {
        if let Rebalance::Revoke(partitions) = rebalance {
            for revoked in partitions.elements() {
                self.lock().remove(&revoked.partition());
            }
        }
    }
}

/// Reads and commits until `stop`, as a member of the group `librdkafka-PROTOCOL`.
pub(crate) fn consume(
    bootstrap: &str,
    protocol: &str,
    history: &Shared,
    stop: &AtomicBool,
) -> Outcome<()> {
    let (mut settings, group) = (settings(bootstrap), format!("librdkafka-{protocol}"));
    settings.set("group.id", &group).set("group.protocol", protocol);
    settings.set("enable.auto.commit", "false").set("auto.offset.reset", "earliest");
    settings.set("fetch.min.bytes", "10000").set("fetch.wait.max.ms", "100");
    if protocol == "classic" {
        settings.set("heartbeat.interval.ms", "500");
    }
    let consumer: BaseConsumer<_> = settings.create_with_context(Uncommitted::default())?;
    consumer.subscribe(&[TOPIC])?;
    while !stop.load(Ordering::Relaxed) {
        read(&consumer, history)?;
        let uncommitted = consumer.context().lock().clone();
        let mut list = TopicPartitionList::new();
        for (partition, next) in &uncommitted {
            list.add_partition_offset(TOPIC, *partition, Offset::Offset(*next))?;
        }
        // A commit that fails is repeated in the next turn, unless its partition is revoked.
        if !uncommitted.is_empty() && consumer.commit(&list, CommitMode::Sync).is_ok() {
            consumer.context().lock().clear();
            for (partition, next) in uncommitted {
                history.lock().commit(&group, partition, next);
            }
        }
    }
    Ok(())
}

fn read(consumer: &BaseConsumer<Uncommitted>, history: &Shared) -> Outcome<()> {
    let end = Instant::now() + COMMIT_INTERVAL;
    while let Some(left) = end.checked_duration_since(Instant::now()) {
        match consumer.poll(left) {
            Some(Ok(message)) => {
                consumer.context().lock().insert(message.partition(), message.offset() + 1);
                history.lock().read.insert(placed(&message));
            }
            Some(Err(
                error @ (KafkaError::MessageConsumptionFatal(_)
                | KafkaError::MessageConsumption(RDKafkaErrorCode::LogTruncation)),
            )) => return Err(error.into()),
            Some(Err(_)) | None => {}
        }
    }
    Ok(())
}
