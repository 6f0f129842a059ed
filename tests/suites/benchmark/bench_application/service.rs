//! An application on librdkafka that answers `orders` in `confirmations`.

use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use millrace_tests::{cluster::eventually, cluster_records::librdkafka};
use rdkafka::{
    Message,
    consumer::{BaseConsumer, Consumer},
    message::OwnedMessage,
    producer::{BaseProducer, BaseRecord, Producer},
};

pub(super) const GROUP: &str = "service";

/// The replies to a record, each after its delay. The number counts the records from 0.
pub(super) type Answer = Box<dyn FnMut(u64, OwnedMessage) -> Vec<(Duration, OwnedMessage)> + Send>;

/// It runs until it is dropped.
pub(super) struct Service {
    is_stopped: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Service {
    /// Returns once it has its partitions. It commits five times a second.
    pub(super) fn start(bootstrap: &str, mut answer: Answer) -> Self {
        let mut config = librdkafka(bootstrap);
        config.set("socket.nagle.disable", "true");
        let producer: BaseProducer = config.clone().set("linger.ms", "0").create().expect("valid");
        config.set("group.id", GROUP).set("auto.offset.reset", "earliest");
        config.set("auto.commit.interval.ms", "200");
        let consumer: BaseConsumer = config.create().expect("valid");
        consumer.subscribe(&["orders"]).expect("a topic");
        eventually("the service has its partitions", || {
            assert!(!matches!(consumer.poll(Duration::from_millis(50)), Some(Ok(_))));
            (consumer.assignment().ok()?.count() > 0).then_some(())
        });
        let is_stopped = Arc::new(AtomicBool::new(false));
        let must_stop = is_stopped.clone();
        let thread = thread::spawn(move || {
            let mut waiting = VecDeque::<(Instant, OwnedMessage)>::new();
            let mut numbers = 0..;
            while !must_stop.load(Relaxed) {
                if let Some(Ok(record)) = consumer.poll(Duration::from_millis(1)) {
                    let replies = answer(numbers.next().unwrap_or(0), record.detach());
                    for (delay, reply) in replies {
                        let due = Instant::now() + delay;
                        waiting.insert(waiting.partition_point(|it| it.0 <= due), (due, reply));
                    }
                }
                while let Some((_, reply)) = waiting.pop_front_if(|it| it.0 <= Instant::now()) {
                    send(&producer, &reply);
                }
                producer.poll(Duration::ZERO);
            }
            let _or_nobody_waits = producer.flush(Duration::from_secs(1));
        });
        Self { is_stopped, thread: Some(thread) }
    }
}

pub(super) fn send(producer: &BaseProducer, reply: &OwnedMessage) {
    let topic = if reply.topic() == "orders" { "confirmations" } else { reply.topic() };
    let mut record = BaseRecord::<[u8], [u8]>::to(topic);
    record.key = reply.key();
    record.payload = reply.payload();
    record.headers = reply.headers().cloned();
    producer.send(record).expect("the queue has room");
}

/// Sends each record back at once.
pub(super) fn echo() -> Answer {
    Box::new(|_, record| vec![(Duration::ZERO, record)])
}

impl Drop for Service {
    fn drop(&mut self) {
        self.is_stopped.store(true, Relaxed);
        let outcome = self.thread.take().map(JoinHandle::join);
        assert!(thread::panicking() || matches!(outcome, Some(Ok(()))), "the service has failed");
    }
}
