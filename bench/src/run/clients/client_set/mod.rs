//! A client set: the producers and consumers of one process, with one thread each unless the
//! batches are [`shaped`].
//!
//! All clients connect first, start on one clock and stop when the load ends. A client that cannot
//! connect fails the preparation. Later failures are reported in the [`ClientResults`].

mod shaped;

use std::{
    sync::{
        Arc, Mutex, OnceLock, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
        mpsc::{self, SyncSender},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use millrace_client::{
    error::{ClientError, Result},
    keep_on,
};
use serde::{Deserialize, Serialize};

use super::{
    consumers::Read,
    driver::{self, Consuming, Equipment, Process, Processes},
    producers::{Handed, Share},
};
use crate::{
    accounting::process::Usage,
    broker,
    delivery::Ledger,
    hosts::Host,
    latency::Distribution,
    partition_counts::PartitionCounts,
    recording::{Acknowledgements, SecondOfAcks},
    records::{Cache, Records},
    result::WorkerClock,
    run::{
        application::{Application, Latest, Observed, Watch},
        clock::{Clock, wake_on_time},
        job::{Job, SetPosition, layout::TopicPart},
    },
};

/// Producers share so many records of acknowledgements, each under a lock: enough for the threads
/// that run at once, few enough for thousands of producers.
const RECORDERS: u32 = 8;

/// How much of a late wake-up a slow consumer makes up for with its next records.
const WORK_CREDIT: Duration = Duration::from_millis(1);

/// The clients of one process, local or remote. Each load calls these methods in order.
pub(crate) trait ClientSet {
    /// Connects its clients of `job`; returns what client its producers are, if it has any.
    fn prepare(&mut self, job: &Job, place: SetPosition) -> Result<Option<String>>;
    /// Lets the load begin `at`, which is a little ahead.
    fn start(&mut self, at: Instant) -> Result<()>;
    /// Lets its consumers read, which may be long after the start.
    fn read(&mut self) -> Result<()>;
    /// Takes one step in the replacement of its consumer number `index`, at any time in the load.
    fn replace_consumer(&mut self, index: usize, step: Replacement) -> Result<()>;
    /// Makes its producers send nothing more, before their schedule has ended.
    fn stop(&mut self) -> Result<()>;
    /// How far it is.
    fn status(&mut self) -> Result<Status>;
    /// Whether it still waits for replies or for the lag, in a load that has ended at `end`.
    fn awaits_application(&mut self, end: Duration) -> Result<bool>;
    /// Ends the load.
    fn finish(&mut self) -> Result<ClientResults>;
    /// The latest that is known of its latencies.
    fn latest_checkpoint(&self) -> Option<Checkpoint> {
        None
    }
    /// How its clock stands to ours, where it has another.
    fn clock(&self) -> Option<WorkerClock> {
        None
    }
    /// How far the correction of its clock may have been off in the latest load.
    fn clock_error(&self) -> Duration {
        Duration::ZERO
    }
    /// The round trip from its clients to the first of `servers`.
    fn round_trip_to(&self, servers: &str) -> Option<Duration> {
        broker::round_trip(servers)
    }
    /// Its worker, if it is in another process.
    fn host(&self) -> Option<Arc<Host>> {
        None
    }
    /// How long a call takes to reach it and to return.
    fn round_trip(&self) -> Duration {
        Duration::ZERO
    }
}

/// The two steps in which a member of a group is replaced.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Replacement {
    StartNew,
    StopOld,
}

/// The acknowledgements so far. It is small, because the producers wait while it is copied.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Checkpoint {
    latency: Distribution,
    /// Empty unless the job is live.
    end_to_end: Distribution,
    by_second: Vec<u64>,
    last: Duration,
    application: Latest,
}

impl Checkpoint {
    pub(crate) fn is_empty(&self) -> bool {
        self.latency.count() == 0
    }

    pub(crate) fn ack_latency(&self) -> &Distribution {
        &self.latency
    }

    pub(crate) fn end_to_end_latency(&self) -> &Distribution {
        &self.end_to_end
    }

    pub(crate) fn application(&self) -> &Latest {
        &self.application
    }

    pub(crate) fn into_results(self) -> ClientResults {
        let mut results = ClientResults::default();
        let second = |acknowledged| SecondOfAcks { latencies: Default::default(), acknowledged };
        results.handed.counted = self.latency.count();
        results.acks.seconds = self.by_second.into_iter().map(second).collect();
        (results.acks.times.ack, results.acks.last) = (self.latency, self.last);
        results
    }
}

/// How far a load is; the warm-up counts here.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Status {
    /// Whether a record's fate is open.
    pub(crate) is_producing: bool,
    /// Whether a consumer is left that has not failed.
    pub(crate) is_reading: bool,
    /// Whether a consumer has failed.
    pub(crate) has_failed_reader: bool,
    /// Records acknowledged.
    pub(crate) acknowledged: u64,
    /// Different records that each subscription got, added up.
    pub(crate) delivered: u64,
    /// What its processes have used.
    pub(crate) usage: Usage,
}

/// What a client set recorded during one load.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct ClientResults {
    /// What was handed over.
    pub(crate) handed: Handed,
    /// What was acknowledged.
    pub(crate) acks: Acknowledgements,
    /// What each reader got, with the number of its subscription.
    pub(crate) read: Vec<(usize, Read)>,
    /// What became of its own records, if they have no stamp.
    pub(crate) application: Option<Observed>,
}

/// The client set of this process.
#[derive(Default)]
pub(crate) struct Local {
    processes: Processes,
    records: Cache,
    load: Option<Load>,
    producer_cpu: Option<usize>,
}

struct Load {
    shared: Arc<Shared>,
    producers: Vec<JoinHandle<Option<Handed>>>,
    readers: Vec<Reader>,
    /// The consumers that have a successor, each with its place in `readers`.
    replaced: Vec<(usize, Reader)>,
    shaped: shaped::Threads,
    watch: Option<Watch>,
}

/// The thread of one consumer.
struct Reader {
    subscription: usize,
    parts: Arc<[TopicPart]>,
    must_leave: Arc<AtomicBool>,
    thread: JoinHandle<Option<Read>>,
}

struct Shared {
    job: Job,
    records: Arc<Records>,
    application: Option<Arc<Application>>,
    partition_counts: Option<Arc<PartitionCounts>>,
    /// What each subscription has received.
    ledgers: Vec<Mutex<Ledger>>,
    is_stopped: AtomicBool,
    producer_cpu: Option<usize>,
    process: Option<Arc<Process>>,
    /// `None` where the load was given up before its start.
    clock: OnceLock<Option<Clock>>,
    may_read: OnceLock<()>,
    over: OnceLock<()>,
    /// Producers of which every record has come to its end.
    finished: AtomicU64,
    recorders: Vec<Mutex<Acknowledgements>>,
    end_to_end: Mutex<Distribution>,
    acknowledged: AtomicU64,
    delivered: AtomicU64,
}

type Ready = SyncSender<Result<Option<String>>>;

impl Local {
    /// One whose native producers run on this CPU alone, if one is given.
    pub(crate) fn producing_on(producer_cpu: Option<usize>) -> Self {
        Self { producer_cpu, ..Self::default() }
    }

    pub(crate) fn checkpoint(&self) -> Result<Checkpoint> {
        let shared = &self.load()?.shared;
        let end_to_end = shared.end_to_end.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let application = shared.application.as_ref().map(|it| it.latest()).unwrap_or_default();
        let mut all = Checkpoint { end_to_end, application, ..Checkpoint::default() };
        for recorder in &shared.recorders {
            let acks = recorder.lock().unwrap_or_else(PoisonError::into_inner);
            all.by_second.resize(all.by_second.len().max(acks.seconds.len()), 0);
            all.by_second
                .iter_mut()
                .zip(&acks.seconds)
                .for_each(|(sum, it)| *sum += it.acknowledged);
            all.last = all.last.max(acks.last);
            let latency = acks.times.ack.clone();
            drop(acks);
            all.latency.add(&latency);
        }
        Ok(all)
    }

    fn load(&self) -> Result<&Load> {
        self.load.as_ref().ok_or_else(unprepared)
    }
}

impl ClientSet for Local {
    fn prepare(&mut self, job: &Job, place: SetPosition) -> Result<Option<String>> {
        let watch = job.watch_application(place)?;
        let shared = Arc::new(Shared {
            job: job.clone(),
            application: watch.as_ref().map(|it| it.application().clone()),
            partition_counts: job.watch_partitions(place)?,
            records: self.records.records(&job.scenario, &job.samples)?,
            ledgers: (0..job.subscriptions()).map(|_| Mutex::default()).collect(),
            is_stopped: AtomicBool::new(false),
            producer_cpu: self.producer_cpu,
            process: self.processes.of(&job.scenario)?,
            clock: OnceLock::new(),
            may_read: OnceLock::new(),
            over: OnceLock::new(),
            finished: AtomicU64::new(0),
            recorders: (0..RECORDERS.min(job.scenario.producers))
                .map(|_| Mutex::default())
                .collect(),
            end_to_end: Mutex::default(),
            acknowledged: AtomicU64::new(0),
            delivered: AtomicU64::new(0),
        });
        if let Some(process) = &shared.process {
            process.load_records(&shared.records)?;
        }
        let mut load = Load {
            shared,
            producers: Vec::new(),
            readers: Vec::new(),
            replaced: Vec::new(),
            shaped: shaped::Threads::default(),
            watch,
        };
        if job.scenario.is_shaped() {
            load.shaped = shaped::Threads::spawn(&load, place)?;
            return Ok(self.load.insert(load).shaped.client());
        }
        let mut client = None;
        for (index, number) in job.producers(place).enumerate() {
            let (thread, name) =
                load.spawn(move |shared, ready| shared.produce(number, index, &ready))?;
            load.producers.push(thread);
            client = name;
        }
        for (subscription, parts) in job.consumers(place) {
            load.readers.push(load.spawn_reader(subscription, parts.into())?);
        }
        self.load = Some(load);
        Ok(client)
    }

    fn latest_checkpoint(&self) -> Option<Checkpoint> {
        self.checkpoint().ok()
    }

    fn start(&mut self, at: Instant) -> Result<()> {
        let load = self.load()?;
        load.watch.iter().for_each(|it| it.start(Clock::new(at)));
        load.shared.clock.get_or_init(|| Some(Clock::new(at)));
        Ok(())
    }

    fn read(&mut self) -> Result<()> {
        self.load()?.shared.may_read.get_or_init(|| ());
        Ok(())
    }

    fn replace_consumer(&mut self, index: usize, step: Replacement) -> Result<()> {
        let load = self.load.as_mut().ok_or_else(unprepared)?;
        match step {
            Replacement::StartNew => {
                let old = load.readers.get(index).ok_or_else(unprepared)?;
                let new = load.spawn_reader(old.subscription, old.parts.clone())?;
                load.replaced.push((index, std::mem::replace(&mut load.readers[index], new)));
            }
            Replacement::StopOld => {
                let old = load.replaced.iter().filter(|it| it.0 == index);
                old.for_each(|it| it.1.must_leave.store(true, Relaxed));
            }
        }
        Ok(())
    }

    fn stop(&mut self) -> Result<()> {
        let shared = &self.load()?.shared;
        shared.is_stopped.store(true, Relaxed);
        shared.process.as_ref().map_or(Ok(()), |process| process.stop())
    }

    fn status(&mut self) -> Result<Status> {
        let Load { shared, producers, readers, shaped, .. } = self.load()?;
        let driver = shared.process.as_ref().and_then(|process| Usage::of(process.pid()));
        Ok(Status {
            is_producing: shared.finished.load(Relaxed) < producers.len() as u64
                && !producers.iter().any(JoinHandle::is_finished)
                || shaped.is_producing(),
            is_reading: !readers.iter().all(|it| it.thread.is_finished()) || shaped.is_reading(),
            has_failed_reader: readers.iter().any(|it| it.thread.is_finished()),
            acknowledged: shared.acknowledged.load(Relaxed),
            delivered: shared.delivered.load(Relaxed),
            usage: Usage::own().unwrap_or_default() + driver.unwrap_or_default(),
        })
    }

    fn awaits_application(&mut self, end: Duration) -> Result<bool> {
        let load = self.load.as_mut().ok_or_else(unprepared)?;
        Ok(load.watch.as_mut().is_some_and(|it| it.is_waiting(end)))
    }

    fn finish(&mut self) -> Result<ClientResults> {
        let mut load = self.load.take().ok_or_else(unprepared)?;
        load.shared.end();
        let mut results = load.shaped.join()?;
        results.application = load.watch.take().map(Watch::finish);
        for thread in load.producers.drain(..) {
            results.handed.add(joined(thread)?);
        }
        for reader in load.readers.drain(..).chain(load.replaced.drain(..).map(|it| it.1)) {
            results.read.push((reader.subscription, joined(reader.thread)?));
        }
        for (subscription, read) in &mut results.read {
            let mut ledger =
                load.shared.ledgers[*subscription].lock().unwrap_or_else(PoisonError::into_inner);
            read.received.ledger = std::mem::take(&mut ledger);
        }
        for recorder in &load.shared.recorders {
            let mut recorder = recorder.lock().unwrap_or_else(PoisonError::into_inner);
            results.acks.add(std::mem::take(&mut recorder));
        }
        Ok(results)
    }
}

fn unprepared() -> ClientError {
    ClientError::invalid("no load has been prepared")
}

/// A thread that panicked has said why on standard error.
fn joined<T>(thread: JoinHandle<Option<T>>) -> Result<T> {
    thread
        .join()
        .ok()
        .flatten()
        .ok_or_else(|| ClientError::invalid("a client thread ended without a result"))
}

impl Load {
    fn spawn_reader(&self, subscription: usize, parts: Arc<[TopicPart]>) -> Result<Reader> {
        let must_leave = Arc::new(AtomicBool::new(false));
        let own = (parts.clone(), must_leave.clone());
        let (thread, _) =
            self.spawn(move |shared, ready| shared.consume(subscription, &own.0, &own.1, &ready))?;
        Ok(Reader { subscription, parts, must_leave, thread })
    }

    /// Waits until the thread has connected: thousands at once would overrun a broker's backlog.
    fn spawn<T: Send + 'static>(
        &self,
        body: impl FnOnce(&Shared, Ready) -> T + Send + 'static,
    ) -> Result<(JoinHandle<T>, Option<String>)> {
        let (shared, (ready, connected)) = (self.shared.clone(), mpsc::sync_channel(1));
        let thread =
            thread::Builder::new().spawn(move || body(&shared, ready)).map_err(|error| {
                ClientError::invalid(format!(
                    "cannot start a client thread: {error}; use fewer producers or consumers"
                ))
            })?;
        Ok((thread, connected.recv().map_err(|_| unprepared())??))
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.shared.end();
    }
}

impl Shared {
    fn end(&self) {
        self.over.get_or_init(|| ());
        self.clock.get_or_init(|| None);
        self.may_read.get_or_init(|| ());
    }

    fn equipment(&self) -> Equipment<'_> {
        Equipment {
            job: &self.job,
            records: &self.records,
            process: self.process.as_deref(),
            application: self.application.as_ref(),
            partition_counts: self.partition_counts.as_ref(),
        }
    }

    fn produce(&self, number: u32, index: usize, ready: &Ready) -> Option<Handed> {
        wake_on_time();
        self.producer_cpu.map_or(Ok(()), |cpu| keep_on(&[cpu])).ok()?;
        let producer = driver::producer(self.equipment(), number);
        ready.send(producer.as_ref().map(|it| Some(it.client())).map_err(Clone::clone)).ok()?;
        let mut producer = producer.ok()?;
        let mut share = Share {
            job: &self.job,
            clock: (*self.clock.wait())?,
            number,
            handed: Handed::default(),
            recorder: &self.recorders[index % self.recorders.len()],
            acknowledged: &self.acknowledged,
            over: &self.over,
            records: &self.records,
            is_stopped: &self.is_stopped,
        };
        if let Err(error) = producer.produce(&mut share) {
            share.handed.refused.get_or_insert_with(|| error.to_string());
        }
        self.finished.fetch_add(1, Relaxed);
        // Its connections are part of the load for as long as that lasts.
        self.over.wait();
        Some(share.handed)
    }

    fn consume(
        &self,
        subscription: usize,
        parts: &[TopicPart],
        must_leave: &AtomicBool,
        ready: &Ready,
    ) -> Option<Read> {
        let consumer = driver::consumer(self.equipment(), subscription, parts);
        ready.send(consumer.as_ref().map(|_| None).map_err(Clone::clone)).ok()?;
        let (mut consumer, mut read) = (consumer.ok()?, Read::default());
        let mut outcome = Ok(());
        if self.job.joins_first() {
            outcome = consumer.join(&|| self.clock.get().is_some());
        }
        if outcome.is_ok() {
            let clock = (*self.clock.wait())?;
            self.may_read.wait();
            let ledger = &self.ledgers[subscription];
            outcome = self.read(&mut *consumer, (clock, must_leave), ledger, &mut read);
        }
        read.failure = outcome.err().map(|it| it.to_string());
        Some(read)
    }

    /// Until the load is over and nothing comes any more, so that late duplicates are seen too.
    /// A consumer that `must_leave` ends before that.
    fn read(
        &self,
        consumer: &mut dyn Consuming,
        (clock, must_leave): (Clock, &AtomicBool),
        ledger: &Mutex<Ledger>,
        read: &mut Read,
    ) -> Result<()> {
        let scenario = &self.job.scenario;
        // Another client library works in its own process, between its polls.
        let work = Duration::from_micros(if self.process.is_some() {
            0
        } else {
            scenario.consumer_work_us
        });
        let (mut arrivals, mut free_at) = (Vec::new(), Duration::ZERO);
        loop {
            let is_last = self.over.get().is_some();
            arrivals.clear();
            let leaves = must_leave.load(Relaxed);
            match leaves {
                true => consumer.leave(clock, &mut arrivals),
                false => consumer.poll(clock, &mut arrivals)?,
            }
            if is_last && (arrivals.is_empty() || self.is_stopped.load(Relaxed)) {
                return Ok(());
            }
            for at_once in arrivals.chunks_mut(if work.is_zero() { usize::MAX } else { 1 }) {
                if !work.is_zero() && self.over.get().is_none() {
                    clock.sleep_until(free_at);
                    at_once[0].delivered = clock.now();
                    free_at = free_at.max(clock.now().saturating_sub(WORK_CREDIT)) + work;
                }
                let new = read.take_all(at_once, scenario, &self.records, ledger);
                self.delivered.fetch_add(new as u64, Relaxed);
                if self.job.is_live {
                    let mut live = self.end_to_end.lock().unwrap_or_else(PoisonError::into_inner);
                    let counted = at_once.iter().filter(|it| it.stamp.due >= scenario.warmup());
                    counted.for_each(|it| live.record(it.delivered.saturating_sub(it.stamp.due)));
                }
            }
            if leaves {
                return Ok(());
            }
        }
    }
}
