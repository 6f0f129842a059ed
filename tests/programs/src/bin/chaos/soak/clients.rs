//! The native clients: a transactional producer, a producer of jobs and numbers, the members of the
//! share group, and a reader of whole topics.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use millrace_net::client::{
    admin::End,
    config::{ConsumerConfig, IsolationLevel, OffsetReset, ProducerConfig},
    consumer::{Consumer, Record},
    producer::{Producer, ProducerRecord},
    share::{Acknowledgement, ShareConfig, ShareConsumer},
    transaction::{Status, TransactionConfig, TransactionalProducer},
};
use millrace_tests::{
    install::Outcome,
    jobs::{self, JOBS},
    random::Random,
    speed::TIMEOUT,
    stream_workers::{INPUT, Input},
    view::{self, Servers},
};

use crate::history::Shared;

/// Each transaction writes its number to every partition of this topic. It is the transactional ID
/// too.
pub(crate) const LEDGER: &str = "ledger";
pub(crate) const LEDGER_PARTITIONS: i32 = 3;

/// Each transaction also writes its [`balance`] to this compacted topic.
pub(crate) const BALANCES: &str = "balances";

/// The time between two jobs, and between two numbers for the Streams worker.
const STEP_MS: u8 = 250;

/// How long a transaction stays open, a job stays locked, and the pause between transactions lasts.
const WORK: Duration = Duration::from_millis(500);

/// What the producer knows of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    Committed,
    Aborted,
    /// The commit failed, and may have taken effect.
    Unknown,
}

/// The key and the value that a transaction writes to [`BALANCES`]. Some are tombstones.
pub(crate) fn balance(number: usize) -> (String, Option<String>) {
    (format!("k{}", number % 5), (!number.is_multiple_of(7)).then(|| number.to_string()))
}

/// What the threads share.
struct State {
    must_stop: AtomicBool,
    endings: Mutex<Vec<Ending>>,
    /// The numbers that were sent. There are as many jobs.
    input: Mutex<Input>,
    journal: Mutex<String>,
    confirmed_jobs: AtomicUsize,
}

impl State {
    fn goes_on(&self) -> bool {
        !self.must_stop.load(Ordering::Relaxed)
    }

    /// Adds a line to the journal. The journal's length serves as the time.
    fn note(&self, event: &str, worker: usize, job: i32) {
        let mut journal = lock(&self.journal);
        let line = format!("{event} {worker} {job} {}\n", journal.len());
        journal.push_str(&line);
    }
}

fn lock<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The running clients. The share consumers end with the process.
pub(crate) struct NativeClients {
    state: Arc<State>,
    producers: [JoinHandle<()>; 2],
}

impl NativeClients {
    /// Starts them. One that gives up notes its failure in `history`.
    pub(crate) fn start(servers: &Servers, history: &Shared, seed: u64) -> Self {
        let state = Arc::new(State {
            must_stop: AtomicBool::new(false),
            endings: Mutex::default(),
            input: Mutex::new(Input::with_step(STEP_MS)),
            journal: Mutex::default(),
            confirmed_jobs: AtomicUsize::new(0),
        });
        let shared = || (servers.clone(), state.clone());
        for worker in 0..2 {
            let (servers, state) = shared();
            history.spawn(move |_| work(&servers, &state, worker));
        }
        let (first, second) = (shared(), shared());
        let producers = [
            history.spawn(move |_| transact(&first.0, &first.1, Random::new(seed))),
            history.spawn(move |history| feed(&second.0, &second.1, history)),
        ];
        Self { state, producers }
    }

    /// The counts of committed transactions and of confirmed jobs.
    pub(crate) fn progress(&self) -> [usize; 2] {
        let endings = lock(&self.state.endings);
        let committed = endings.iter().filter(|it| **it == Ending::Committed).count();
        [committed, self.state.confirmed_jobs.load(Ordering::Relaxed)]
    }

    /// Names a client that has made no progress since `before`.
    pub(crate) fn stuck_since(&self, before: [usize; 2]) -> Option<String> {
        let now = self.progress();
        let stuck = (0..2).find(|it| now[*it] == before[*it])?;
        Some(["no transaction commits", "no job is confirmed"][stuck].to_owned())
    }

    /// Tells the producers to stop, and returns whether they have.
    pub(crate) fn stop_producers(&self) -> bool {
        self.state.must_stop.store(true, Ordering::Relaxed);
        self.producers.iter().all(JoinHandle::is_finished)
    }

    /// How each transaction has ended, by its number.
    pub(crate) fn endings(&self) -> Vec<Ending> {
        lock(&self.state.endings).clone()
    }

    /// The numbers that were sent. There are as many jobs.
    pub(crate) fn input(&self) -> Input {
        *lock(&self.state.input)
    }

    /// The share consumers' journal.
    pub(crate) fn journal(&self) -> String {
        lock(&self.state.journal).clone()
    }
}

/// An idempotent producer that outlasts every fault.
pub(crate) fn producer(servers: &Servers) -> Outcome<Producer> {
    let mut config = ProducerConfig::new(&servers.bootstrap);
    (config.delivery_timeout_ms, config.max_block_ms) = (3_600_000, 3_600_000);
    config.client.metadata_max_age_ms = 10_000;
    view::patiently(|| Ok(Producer::connect_secured(config.clone(), &servers.security)?))
}

/// A record without a key.
pub(crate) fn record<'a>(topic: &'a str, partition: i32, value: &'a str) -> ProducerRecord<'a> {
    let (partition, value) = (Some(partition), Some(value.as_bytes()));
    ProducerRecord { topic, partition, value, ..ProducerRecord::default() }
}

/// Writes jobs and numbers. Every write must succeed.
fn feed(servers: &Servers, state: &State, history: &Shared) -> Outcome<()> {
    let (producer, started) = (producer(servers)?, Instant::now());
    let send = |record: &ProducerRecord<'_>| {
        let history = history.clone();
        let note = move |result| match result {
            Ok(_) => {}
            Err(error) => history.fail(format!("a write failed: {error}")),
        };
        producer.send(record, Some(Box::new(note)))
    };
    for job in (0..).take_while(|_: &u32| state.goes_on()) {
        let number = lock(&state.input).add_number();
        let (key, timestamp_ms) = (Some(number.key.as_bytes()), Some(number.timestamp_ms));
        send(&ProducerRecord {
            key,
            timestamp_ms,
            ..record(INPUT, number.partition, &number.value)
        })?;
        let partition = job % u32::try_from(producer.partitions(JOBS)?)?;
        send(&record(JOBS, partition.try_into()?, &number.value))?;
        let next = started + Duration::from_millis(STEP_MS.into()) * (job + 1);
        thread::sleep(next.saturating_duration_since(Instant::now()));
    }
    Ok(producer.close(TIMEOUT)?)
}

/// Runs transactions. Each new producer ends the transaction that its predecessor has left open.
fn transact(servers: &Servers, state: &State, mut random: Random) -> Outcome<()> {
    let (config, id) = (ProducerConfig::new(&servers.bootstrap), TransactionConfig::new(LEDGER));
    let connect = || TransactionalProducer::connect_secured(config.clone(), &id, &servers.security);
    loop {
        let mut producer = view::patiently(|| Ok(connect()?))?;
        while producer.status() == Status::Ready {
            if !state.goes_on() {
                return Ok(());
            }
            let (number, mut ending) = (lock(&state.endings).len(), Ending::Aborted);
            let result = write_transaction(&mut producer, number).and_then(|()| {
                match random.below(20) {
                    // The producer is dropped, as if it had crashed.
                    0 => {}
                    1..5 => producer.abort()?,
                    _ => {
                        ending = Ending::Unknown;
                        producer.commit()?;
                        ending = Ending::Committed;
                    }
                }
                Ok(())
            });
            if let Err(error) = result {
                println!("transaction {number} failed: {error}");
            }
            lock(&state.endings).push(ending);
            thread::sleep(WORK);
        }
    }
}

fn write_transaction(producer: &mut TransactionalProducer, number: usize) -> Outcome<()> {
    producer.begin()?;
    // The padding makes the record cache fill.
    let padded = format!("{number:<2000}");
    for partition in 0..LEDGER_PARTITIONS {
        producer.send(&record(LEDGER, partition, &padded), None)?;
    }
    let (key, value) = balance(number);
    let (key, value) = (Some(key.as_bytes()), value.as_deref().map(str::as_bytes));
    producer.send(&ProducerRecord { key, value, ..record(BALANCES, 0, "") }, None)?;
    producer.flush();
    thread::sleep(WORK);
    Ok(())
}

/// Works off jobs. Of 50, one is rejected, one always fails, and one fails at its first attempt.
fn work(servers: &Servers, state: &State, worker: usize) -> Outcome<()> {
    let mut config = ShareConfig::new(&servers.bootstrap, jobs::GROUP);
    config.fetch_max_wait_ms = 1000;
    let connect = || ShareConsumer::connect_secured(config.clone(), &[JOBS], &servers.security);
    let mut consumer = view::patiently(|| Ok(connect()?))?;
    loop {
        let (deliveries, mut finished) = (consumer.poll(Duration::from_secs(1))?, Vec::new());
        thread::sleep(WORK);
        for (record, delivery) in deliveries {
            let job: i32 = text(record.value.as_deref()).parse()?;
            let (verdict, event) = match (job % 50, delivery.count()) {
                (0, _) => (Acknowledgement::Reject, "reject"),
                (1, _) | (2, 1) => (Acknowledgement::Release, "release"),
                _ => (Acknowledgement::Accept, "accept"),
            };
            state.note(event, worker, job);
            consumer.acknowledge(&delivery, verdict);
            if verdict != Acknowledgement::Release {
                finished.push(((record.topic, record.partition), job));
            }
        }
        let failed = consumer.commit();
        // A leader that is cut off may deliver a finished job again, but must not confirm it. So
        // only a confirmed delivery counts as `got`.
        for (_, job) in finished.iter().filter(|(partition, _)| !failed.contains_key(partition)) {
            state.note("got", worker, *job);
            state.note("confirmed", worker, *job);
            state.confirmed_jobs.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// A key or a value without its padding.
pub(crate) fn text(bytes: Option<&[u8]>) -> String {
    String::from_utf8_lossy(bytes.unwrap_or_default()).trim_end().to_owned()
}

/// The records of a topic up to its high watermarks, by partition and offset.
pub(crate) fn read(
    servers: &Servers,
    topic: &str,
    isolation: IsolationLevel,
) -> Outcome<Vec<Record>> {
    let ends = view::patiently(|| {
        let mut admin = view::admin(servers)?;
        let metadata = admin.metadata(Some(&[topic]))?;
        let found = metadata.topics.get(topic).filter(|it| !it.partitions.is_empty());
        let partitions = found.ok_or("the topic is missing")?.partitions.iter();
        let partitions = partitions.map(|it| (topic.into(), it.partition)).collect();
        Ok(admin.partition_ends(&partitions, End::HighWatermark)?)
    })?;
    let mut unread: BTreeMap<_, _> = ends.into_iter().map(|((_, it), end)| (it, end)).collect();
    let mut config = ConsumerConfig::new(&servers.bootstrap);
    (config.isolation_level, config.auto_offset_reset) = (isolation, OffsetReset::Earliest);
    let connect = || Consumer::connect_secured(config.clone(), &servers.security);
    let mut consumer = view::patiently(|| Ok(connect()?))?;
    consumer.assign(&unread.keys().map(|it| (topic, *it)).collect::<Vec<_>>());
    let (mut records, mut progress) = (Vec::new(), Instant::now());
    while !unread.is_empty() {
        let polled = consumer.poll(Duration::from_millis(100))?;
        if !polled.is_empty() {
            progress = Instant::now();
        } else if progress.elapsed() > TIMEOUT {
            return Err(format!("{topic} cannot be read up to the offsets {unread:?}").into());
        }
        records.extend(polled);
        unread.retain(|it, end| !consumer.position(topic, *it).is_ok_and(|next| next >= *end));
    }
    records.sort_by_key(|it| it.partition);
    Ok(records)
}
