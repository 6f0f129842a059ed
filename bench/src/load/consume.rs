//! The consuming side of a run: behind the producer, or alone over what a topic holds.

use std::{
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
        mpsc,
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use millrace_client::{
    admin::OffsetSpec,
    config::ConsumerConfig,
    consumer::{Consumer, RecordView},
    error::{ClientError, Kind, Result},
    share::ShareConsumer,
};

use super::{
    Load,
    latency::Latency,
    progress::{Drained, Progress, ReadWindow},
    report::{Report, used_between},
    schedule::Schedule,
};
use crate::{
    accounting::process::Usage, allocator::keep_freed_memory, latency::Quantiles,
    partition_counts::NewPartitions, payload::Stamp, queue, topic::Topic,
};

/// Longest wait for records before the end of the run is looked for.
const POLL: Duration = Duration::from_millis(100);

/// Longest wait for a group to assign partitions, unless `--wait-ms` is given.
const JOIN_LIMIT: Duration = Duration::from_secs(60);

/// Largest number of bytes of one partition in one answer, when reading alone.
const BULK_FETCH_BYTES: i32 = 4 << 20;

/// The same for the tail reader: Kafka's `max.partition.fetch.bytes`.
const TAIL_FETCH_BYTES: i32 = 1 << 20;

/// What the tail reader found.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Read {
    /// From when a record was due to when it was read.
    pub(crate) latency: Quantiles,
    /// Records of the run that count.
    pub(crate) records: u64,
}

#[derive(Debug)]
struct Shared {
    latency: Latency,
    records: AtomicU64,
    over: AtomicBool,
    failure: Mutex<Option<ClientError>>,
}

/// A thread that reads what the run writes.
#[derive(Debug)]
pub(crate) struct Tail {
    shared: Arc<Shared>,
    begin: mpsc::SyncSender<Instant>,
    thread: JoinHandle<()>,
}

impl Tail {
    /// Starts behind everything that the topic holds now.
    pub(crate) fn start(load: &Load, topic: &Topic, run: u32, schedule: Schedule) -> Result<Self> {
        let mut consumer = assigned(load, load.consumer_config(TAIL_FETCH_BYTES)?, topic)?;
        for &partition in &topic.partitions {
            let end = consumer.offset(&topic.name, partition, OffsetSpec::Latest)?.offset;
            consumer.seek(&topic.name, partition, end)?;
        }
        let cluster = (load.servers(), load.consumer_security()?);
        let mut added = NewPartitions::of_topic(cluster, &topic.name, &topic.partitions)?;
        let shared = Arc::new(Shared {
            latency: Latency::new(),
            records: AtomicU64::new(0),
            over: AtomicBool::new(false),
            failure: Mutex::new(None),
        });
        let (begin, began) = mpsc::sync_channel(1);
        let theirs = shared.clone();
        let thread = thread::spawn(move || {
            let Ok(start) = began.recv() else { return };
            if let Err(error) = theirs.read((&mut consumer, &mut added), run, schedule, start) {
                let mut failure = theirs.failure.lock().unwrap_or_else(PoisonError::into_inner);
                *failure = Some(error);
            }
        });
        Ok(Self { shared, begin, thread })
    }

    /// The run begins at `start`.
    pub(crate) fn begin(&self, start: Instant) {
        // The thread listens until it is told, so it is there.
        let _ = self.begin.send(start);
    }

    /// Waits until `records` were read, for at most `limit`.
    pub(crate) fn finish(self, records: u64, limit: Duration) -> Result<Read> {
        let deadline = Instant::now() + limit;
        while self.shared.records.load(Ordering::Relaxed) < records
            && Instant::now() < deadline
            && !self.thread.is_finished()
        {
            thread::sleep(POLL / 10);
        }
        self.shared.over.store(true, Ordering::Relaxed);
        if self.thread.join().is_err() {
            return Err(ClientError::new(Kind::Closed, "the consumer thread panicked"));
        }
        let failure = self.shared.failure.lock().unwrap_or_else(PoisonError::into_inner).take();
        failure.map_or(Ok(()), Err)?;
        Ok(Read {
            latency: self.shared.latency.quantiles(),
            records: self.shared.records.load(Ordering::Relaxed),
        })
    }
}

impl Shared {
    fn read(
        &self,
        (consumer, added): (&mut Consumer, &mut NewPartitions),
        run: u32,
        schedule: Schedule,
        start: Instant,
    ) -> Result<()> {
        while !self.over.load(Ordering::Relaxed) {
            added.assign_to(consumer)?;
            consumer.poll_each(POLL, &mut |record| {
                let due = record.value.and_then(|value| Stamp::read(run, value)).map(|it| it.due);
                if let Some(due) = due.filter(|due| schedule.is_measured(*due)) {
                    self.latency.record(start.elapsed().saturating_sub(due));
                    self.records.fetch_add(1, Ordering::Relaxed);
                }
            })?;
        }
        Ok(())
    }
}

fn assigned(load: &Load, config: ConsumerConfig, topic: &Topic) -> Result<Consumer> {
    let mut consumer = Consumer::connect_secured(config, &load.consumer_security()?)?;
    let partitions: Vec<(&str, i32)> =
        topic.partitions.iter().map(|&partition| (topic.name.as_str(), partition)).collect();
    consumer.assign(&partitions);
    Ok(consumer)
}

/// A consumer at the place where the load starts, and how many offsets the topic has.
fn positioned(load: &Load, topic: &Topic) -> Result<(Consumer, u64)> {
    let mut config = load.consumer_config(BULK_FETCH_BYTES)?;
    let mut consumer = match &load.group {
        None => assigned(load, config, topic)?,
        Some(group) => {
            config.set("group.id", group)?;
            config
                .set("auto.offset.reset", if load.from_latest { "latest" } else { "earliest" })?;
            let mut member = Consumer::connect_secured(config, &load.consumer_security()?)?;
            member.subscribe(&[&topic.name])?;
            member
        }
    };
    let mut held = 0;
    for &partition in &topic.partitions {
        let end = consumer.offset(&topic.name, partition, OffsetSpec::Latest)?.offset;
        let first = consumer.offset(&topic.name, partition, OffsetSpec::Earliest)?.offset;
        if load.group.is_none() {
            consumer.seek(&topic.name, partition, if load.from_latest { end } else { first })?;
        }
        held += u64::try_from(end - first).unwrap_or(0);
    }
    Ok((consumer, held))
}

/// The consumer of a load that only reads.
enum Reader {
    Plain(Box<Consumer>),
    Shared(Box<ShareConsumer>),
}

impl Reader {
    /// Also returns how many records it can expect at most.
    fn connect(load: &Load, topic: &Topic) -> Result<(Self, u64)> {
        keep_freed_memory();
        if !load.is_queue() {
            return positioned(load, topic).map(|(it, held)| (Self::Plain(Box::new(it)), held));
        }
        let group = load.group.as_deref().unwrap_or("perf-share-consumer");
        let config = queue::config(load.servers(), group, &load.consumer_property)?;
        let consumer =
            ShareConsumer::connect_secured(config, &[&topic.name], &load.consumer_security()?)?;
        Ok((Self::Shared(Box::new(consumer)), u64::MAX))
    }

    fn poll(&mut self, visit: &mut dyn FnMut(&RecordView<'_>)) -> Result<usize> {
        match self {
            Self::Plain(consumer) => consumer.poll_each(POLL, visit),
            Self::Shared(consumer) => queue::accept_next(consumer, POLL, visit),
        }
    }

    fn has_partitions(&self) -> bool {
        match self {
            Self::Plain(consumer) => !consumer.assignment().is_empty(),
            Self::Shared(consumer) => !consumer.assignment().is_empty(),
        }
    }
}

/// Returns what was read, and the time at the end that does not count because nothing was left.
fn read_alone(
    load: &Load,
    consumer: &mut Reader,
    wanted: u64,
    progress: Option<Progress>,
) -> Result<(Drained, Duration)> {
    let mut window = progress.map(ReadWindow::begin);
    let start = Instant::now();
    let limit = load.duration.map(Duration::from_secs);
    let (mut read, mut idle_since) = (Drained::default(), start);
    let mut waited = Duration::ZERO;
    let mut is_joining = load.group.is_some() || load.is_queue();
    while read.records < wanted && limit.is_none_or(|limit| start.elapsed() < limit) {
        let count = consumer.poll(&mut |record| {
            let length = record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len);
            read.bytes += length as u64;
        })?;
        read.records += u64::try_from(count).unwrap_or(0);
        if let Some(window) = &mut window {
            window.update(start.elapsed(), read);
        }
        if is_joining && !consumer.has_partitions() {
            // The poll that brings partitions may fetch as well, and counts as fetching.
            read.joining = start.elapsed();
        } else if is_joining || count > 0 {
            (is_joining, idle_since) = (false, Instant::now());
            continue;
        }
        let timeout = if is_joining { JOIN_LIMIT } else { POLL * 20 };
        if idle_since.elapsed() > load.wait_ms.map_or(timeout, Duration::from_millis) {
            // Offsets without a record, as behind compaction or a marker, or read by the group.
            waited = idle_since.elapsed();
            break;
        }
    }
    if let Some(window) = &mut window {
        window.flush(start.elapsed(), read);
    }
    // Kafka's perf test counts its timeout as part of the run.
    Ok((read, if load.wait_ms.is_some() { Duration::ZERO } else { waited }))
}

/// Reads what the topic holds, up to its present end, or `--records` of it; with `--wait-ms` also
/// what comes meanwhile.
pub(crate) fn drain(load: &Load, topic: Topic, progress: Option<Progress>) -> Result<Report> {
    let (mut consumer, held) = Reader::connect(load, &topic)?;
    let wanted = match load.wait_ms {
        Some(_) => load.records.unwrap_or(u64::MAX),
        None => load.records.unwrap_or(held).min(held),
    };
    let start = Instant::now();
    let broker = load.broker_pid.and_then(Usage::of);
    let own = Usage::own();
    let (Drained { records, bytes, joining }, waited) =
        read_alone(load, &mut consumer, wanted, progress)?;
    let elapsed = start.elapsed().saturating_sub(waited);
    match consumer {
        Reader::Plain(consumer) if load.group.is_some() => consumer.close()?,
        Reader::Plain(_) => {}
        Reader::Shared(consumer) => consumer.close()?,
    }
    Ok(Report {
        load: load.clone(),
        topic,
        records,
        bytes,
        failed: 0,
        elapsed,
        joining,
        ack: None,
        end_to_end: None,
        missing: 0,
        punctuality: None,
        broker: used_between(broker, load.broker_pid.and_then(Usage::of)),
        own: used_between(own, Usage::own()),
        first_error: None,
        commits: None,
        throttling: None,
        steady: None,
    })
}
