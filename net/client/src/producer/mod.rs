//! The producer, which batches per partition, pipelines per broker and retries in order.
//!
//! It runs one metadata thread and two threads per broker around the `accumulator`. `send` only
//! copies the record, and the result goes to a callback on a producer thread.
//!
//! A batch is retried until `delivery.timeout.ms` expires, and then its callbacks get the error.
//! With idempotence (the default), retries neither duplicate nor reorder records.

pub(crate) mod accumulator;
#[doc(hidden)]
pub mod batch;
mod batching;
mod control;
mod direct;
mod request;
mod sender;
pub(crate) mod sequences;
mod state;
mod transactional;
mod wall_clock;

use std::{
    hash::{BuildHasher, RandomState},
    sync::{Arc, MutexGuard, mpsc},
    thread::JoinHandle,
    time::{Duration, Instant},
};

use accumulator::Added;
pub use batch::{Callback, RecordMetadata, Timings};
pub use batching::{Batching, RequestTotals};
pub(super) use control::new_producer_id;
pub use direct::DirectProducer;
use millrace_base::batch::{NewRecord, NewRecordHeader};
pub(super) use request::PRODUCE_VERSION_CAP;
use state::{Observer, Shared, State, Transactional};
pub(super) use wall_clock::wall_ms;

use super::{
    config::ProducerConfig,
    error::{ClientError, Kind, Result},
    links::Links,
    security::ClientSecurity,
};

/// A record to be sent.
#[derive(Clone, Copy, Debug, Default)]
pub struct ProducerRecord<'a> {
    /// Its topic.
    pub topic: &'a str,
    /// Its partition; `None` leaves the choice to the partitioner.
    pub partition: Option<i32>,
    /// Its timestamp in ms since the epoch; `None` is now.
    pub timestamp_ms: Option<i64>,
    /// Its key; `None` is null.
    pub key: Option<&'a [u8]>,
    /// Its value; `None` is null.
    pub value: Option<&'a [u8]>,
    /// Its headers, in order.
    pub headers: &'a [NewRecordHeader<'a>],
}

/// A producer; may be shared between threads.
#[derive(Debug)]
pub struct Producer {
    shared: Arc<Shared>,
    control: Option<JoinHandle<()>>,
}

impl Producer {
    /// Connects to one bootstrap server and starts the producer's threads.
    ///
    /// # Errors
    /// `Invalid` when settings contradict each other; at once when no bootstrap server answers.
    pub fn connect(config: ProducerConfig) -> Result<Self> {
        Self::connect_secured(config, &ClientSecurity::default())
    }

    /// As [`Producer::connect`], with TLS and SASL as `security` says.
    ///
    /// # Errors
    /// As [`Producer::connect`], and `Refused` if authentication fails.
    pub fn connect_secured(config: ProducerConfig, security: &ClientSecurity) -> Result<Self> {
        Self::start(config, security, None)
    }

    fn start(
        config: ProducerConfig,
        security: &ClientSecurity,
        transactional: Option<Transactional>,
    ) -> Result<Self> {
        config.validate()?;
        let mut links = Links::secured(config.client.clone(), security);
        let deadline = links.deadline();
        links.refresh(Some(&[]), false, deadline)?;
        let seed = RandomState::new().hash_one(0);
        let shared = Arc::new(Shared::new(config, security.clone(), transactional, seed));
        let theirs = shared.clone();
        let control =
            control::spawn("producer-control".to_owned(), move || control::run(theirs, links))?;
        Ok(Self { shared, control: Some(control) })
    }

    /// Chooses whose batching rules to follow. Call it before the first record.
    pub fn set_batching(&self, batching: Batching) {
        self.shared.lock().queues.batching = batching;
    }

    /// Calls `observer` for each finished batch, with its number of records that have no callback,
    /// and with its error. This costs nothing per record. Only the first observer is kept.
    #[doc(hidden)]
    pub fn observe(&self, observer: Observer) {
        self.shared.observer.get_or_init(|| observer);
    }

    /// Returns what has been sent, and for how long the brokers have throttled it.
    #[must_use]
    pub fn request_totals(&self) -> RequestTotals {
        self.shared.lock().totals
    }

    /// Queues a record. `callback` is called exactly once if this succeeds, and never if it fails.
    ///
    /// Blocks for at most `max.block.ms`, while the topic is not known or `buffer.memory` is full.
    ///
    /// # Errors
    /// `Invalid` for a record too large or a partition that does not exist; `TimedOut` after
    /// `max.block.ms`; the broker's refusal to describe the topic.
    pub fn send(&self, record: &ProducerRecord<'_>, callback: Option<Callback>) -> Result<()> {
        let mut callback = callback;
        let mut deadline = None;
        let mut state = self.known_topic(record.topic, &mut deadline)?;
        let mut now = Instant::now();
        let (slot, encoded) = place(&mut state, now, record)?;
        loop {
            if state.stopped {
                return Err(closed());
            }
            match state.queues.add(now, slot, &encoded, &mut callback)? {
                Added::Waiting { wake } => {
                    if wake {
                        self.shared.wake_senders(&state);
                        if state.queues.wants_producer_id() {
                            self.shared.wake_control();
                        }
                    }
                    return Ok(());
                }
                Added::Full => {
                    self.shared.wake_senders(&state);
                    let (next, in_time) = self.block(state, &mut deadline);
                    if !in_time {
                        let max_block_ms = self.shared.config.max_block_ms;
                        return Err(buffer_full(next.queues.refusal(), max_block_ms));
                    }
                    state = next;
                    now = Instant::now();
                }
            }
        }
    }

    /// Sends a record and waits for its acknowledgement.
    ///
    /// # Errors
    /// Those of [`Producer::send`] and of the delivery.
    pub fn send_and_wait(&self, record: &ProducerRecord<'_>) -> Result<RecordMetadata> {
        let (tell, told) = mpsc::sync_channel(1);
        let callback: Callback = Box::new(move |result| {
            // Nobody listens only if the waiting thread is gone.
            let _ = tell.send(result);
        });
        self.send(record, Some(callback))?;
        self.while_flushing(|| told.recv().unwrap_or_else(|_| Err(closed())))
    }

    /// Number of partitions of a topic, once it is known.
    ///
    /// # Errors
    /// As [`Producer::send`].
    pub fn partitions(&self, topic: &str) -> Result<usize> {
        let state = self.known_topic(topic, &mut None)?;
        Ok(state.topics.get(topic).map_or(0, |found| found.slots.len()))
    }

    /// Sends all queued records without waiting for `linger.ms`, and blocks until all their
    /// callbacks have returned. Only the callbacks see failures.
    pub fn flush(&self) {
        let far = Instant::now() + Duration::from_secs(u64::from(u32::MAX));
        self.flush_until(far);
    }

    /// As [`Producer::flush`] until `deadline`; whether all came to its end.
    pub(super) fn flush_until(&self, deadline: Instant) -> bool {
        self.while_flushing(|| {
            let mut state = self.shared.lock();
            let mark = state.queues.mark();
            while !state.queues.is_complete_below(mark) {
                let (next, in_time) = self.shared.wait_as_caller(state, deadline);
                if !in_time {
                    return false;
                }
                state = next;
            }
            true
        })
    }

    fn while_flushing<T>(&self, wait: impl FnOnce() -> T) -> T {
        let mut state = self.shared.lock();
        state.queues.set_flushing(true);
        self.shared.wake_senders(&state);
        drop(state);
        let waited = wait();
        self.shared.lock().queues.set_flushing(false);
        waited
    }

    /// Flushes for at most `timeout`, fails what is then left, and stops the threads.
    ///
    /// # Errors
    /// `TimedOut` when records were left.
    pub fn close(mut self, timeout: Duration) -> Result<()> {
        let all = self.flush_until(Instant::now() + timeout);
        self.stop();
        if all {
            return Ok(());
        }
        let message = format!(
            "the producer closed after {} ms with unacknowledged records, which may be lost",
            timeout.as_millis()
        );
        Err(ClientError::new(Kind::TimedOut, message))
    }

    fn stop(&mut self) {
        let Some(control) = self.control.take() else { return };
        let mut state = self.shared.lock();
        state.stopped = true;
        self.shared.wake_senders(&state);
        drop(state);
        self.shared.wake_control();
        // A control thread that panicked has said so on standard error.
        let _ = control.join();
        let mut state = self.shared.lock();
        let done = state.queues.abort(&closed());
        self.shared.wake_callers(&state);
        drop(state);
        self.shared.tell(done);
    }

    /// Waits for progress. A call's first wait sets its `deadline` from `max.block.ms`.
    fn block<'s>(
        &self,
        state: MutexGuard<'s, State>,
        deadline: &mut Option<Instant>,
    ) -> (MutexGuard<'s, State>, bool) {
        let limit = Duration::from_millis(self.shared.config.max_block_ms);
        self.shared.wait_as_caller(state, *deadline.get_or_insert_with(|| Instant::now() + limit))
    }

    /// The state, once the topic's partitions are known.
    fn known_topic(
        &self,
        topic: &str,
        deadline: &mut Option<Instant>,
    ) -> Result<MutexGuard<'_, State>> {
        let mut state = self.shared.lock();
        loop {
            if state.stopped {
                return Err(closed());
            }
            if state.topics.get(topic).is_some_and(|found| !found.slots.is_empty()) {
                return Ok(state);
            }
            let failure = state.topic(topic, &self.shared.config).failure.clone();
            if let Some(error) = failure.clone().filter(|error| !error.is_retriable()) {
                return Err(error);
            }
            self.shared.wake_control();
            let (next, in_time) = self.block(state, deadline);
            if !in_time {
                return Err(unknown_topic(topic, failure, self.shared.config.max_block_ms));
            }
            state = next;
        }
    }
}

impl Drop for Producer {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Chooses the queue and the timestamp of `record`.
fn place<'a, O>(
    state: &mut State<O>,
    now: Instant,
    record: &ProducerRecord<'a>,
) -> Result<(usize, NewRecord<'a>)> {
    let timestamp_ms = record.timestamp_ms.unwrap_or_else(|| state.wall_clock.ms(now));
    let stamped =
        NewRecord { timestamp_ms, key: record.key, value: record.value, headers: record.headers };
    let Some(topic) = state.topics.get_mut(record.topic) else { return Err(closed()) };
    let is_sticky = record.partition.is_none() && topic.partitioner.is_sticky(record.key);
    if let Some(sticky) = topic.sticky.filter(|_| is_sticky)
        && let Some(slot) = state.queues.stay_on(now, sticky, &stamped)
    {
        return Ok((slot, stamped));
    }
    let count = topic.slots.len();
    let chosen = record.partition.or_else(|| {
        let partitions = u32::try_from(count).unwrap_or(u32::MAX);
        topic.partitioner.choose(record.key, 0, partitions, &topic.available)
    });
    let index = chosen.and_then(|partition| usize::try_from(partition).ok());
    let slot = index.and_then(|index| topic.slots.get(index)).copied().ok_or_else(|| {
        ClientError::invalid(format!(
            "partition {} does not exist in topic {} (partition count: {count})",
            chosen.unwrap_or(-1),
            record.topic,
        ))
    })?;
    if is_sticky {
        topic.sticky = Some(state.queues.stick_to(now, slot));
    }
    Ok((slot, stamped))
}

fn buffer_full(refusal: Option<&ClientError>, max_block_ms: u64) -> ClientError {
    let advice = "send more slowly or raise buffer.memory";
    let message = format!(
        "buffer.memory stayed full for max.block.ms ({max_block_ms} ms), so the record was not \
         sent; {}",
        refusal.map_or(advice.into(), ToString::to_string)
    );
    ClientError::new(Kind::TimedOut, message)
}

fn unknown_topic(topic: &str, failure: Option<ClientError>, max_block_ms: u64) -> ClientError {
    let waited = format!("after max.block.ms ({max_block_ms} ms)");
    match failure {
        Some(error) if error.is_unknown_topic() => ClientError::new(
            Kind::TimedOut,
            format!("topic {topic} does not exist {waited}; create it first"),
        ),
        Some(error) => error.during(&waited),
        None => ClientError::new(
            Kind::TimedOut,
            format!("no metadata for topic {topic} {waited}; check that the cluster is reachable"),
        ),
    }
}

fn closed() -> ClientError {
    ClientError::new(Kind::Closed, "the producer is closed")
}
