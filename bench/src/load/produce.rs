//! The producing side of a run.

use std::{
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use millrace_client::{
    config::ProducerConfig,
    error::{ClientError, Result},
    producer::ProducerRecord,
    transaction::TransactionConfig,
};

use super::{
    Load, Mode, PerfOptions,
    consume::Tail,
    latency::Latency,
    progress::{Progress, SentWindow},
    report::{self, Punctuality, Report, count_as_f64, used_between},
    schedule::{Next, Schedule},
    sender::Sender,
    values::{self, Values},
};
use crate::{
    accounting::process::Usage,
    arrivals::LATE_AFTER,
    payload::{Stamp, new_run},
    topic::Topic,
};

/// How long the end of a run waits for acknowledgements and records to be read.
const DRAIN_LIMIT: Duration = Duration::from_secs(60);

/// What the callbacks add to.
#[derive(Debug)]
struct Acknowledged {
    latency: Latency,
    count: AtomicU64,
    bytes: AtomicU64,
    failed: AtomicU64,
    first_error: Mutex<Option<String>>,
    /// When the last one came, in ns since the start.
    last_ns: AtomicU64,
    window: Option<Mutex<SentWindow>>,
    /// The same for the records after `--warmup-records`.
    steady: Option<Box<Self>>,
}

/// What was handed to the producer.
struct Sent {
    measured: u64,
    late: u64,
    lateness: Latency,
    at_warmup: Snapshot,
    /// When the first record after `--warmup-records` was due.
    steady_from: Duration,
}

/// Both processes and the clock at one moment.
#[derive(Clone, Copy)]
struct Snapshot {
    elapsed: Duration,
    broker: Option<Usage>,
    own: Option<Usage>,
}

impl Snapshot {
    fn take(load: &Load, start: Instant) -> Self {
        Self {
            elapsed: start.elapsed(),
            broker: load.broker_pid.and_then(Usage::of),
            own: Usage::own(),
        }
    }
}

/// Runs the load with a producer, and a consumer behind it if asked for.
pub(crate) fn run(
    load: &Load,
    options: PerfOptions,
    config: (ProducerConfig, TransactionConfig),
    topic: Topic,
    progress: Option<Progress>,
) -> Result<Report> {
    if let Some(pid) = load.broker_pid
        && Usage::of(pid).is_none()
    {
        return Err(ClientError::invalid(format!("--broker-pid {pid}: no such process")));
    }
    let run = new_run();
    let values = Values::of(load, options, run)?;
    let schedule = Schedule::of(load);
    let mut producer = Sender::connect(load, config)?;
    let tail = match load.mode {
        Mode::Both => Some(Tail::start(load, &topic, run, schedule)?),
        Mode::Produce | Mode::Consume => None,
    };
    let window = progress.map(|progress| SentWindow::new(progress, load.warmup()));
    let steady = (options.warmup_records > 0).then(|| Box::new(Acknowledged::new(None)));
    let acknowledged = Arc::new(Acknowledged { steady, ..Acknowledged::new(window) });
    if let Some(progress) = progress.filter(|_| options.warmup_records > 0) {
        progress.say(&format!(
            "Warmup first {} records. Steady state results will print after the complete test \
             summary.",
            options.warmup_records
        ));
    }
    let start = Instant::now();
    if let Some(tail) = &tail {
        tail.begin(start);
    }
    let sent = send_all((load, options), &mut producer, schedule, values, start, &acknowledged);
    let since = sent.as_ref().map_or(start, |sent| start + sent.at_warmup.elapsed);
    let commits = producer.finish(since);
    let end = Snapshot::take(load, start);
    let (sent, commits) = (sent?, commits?);
    let wanted = acknowledged.count.load(Ordering::Relaxed);
    let read = tail.map(|tail| tail.finish(wanted, DRAIN_LIMIT)).transpose()?;
    let throttling = producer.requests().throttling();
    drop(producer);
    Ok(Report {
        commits,
        throttling,
        ..report(load, topic, schedule, &sent, &acknowledged, end, read)
    })
}

fn send_all(
    (load, options): (&Load, PerfOptions),
    producer: &mut Sender,
    schedule: Schedule,
    mut values: Values,
    start: Instant,
    acknowledged: &Arc<Acknowledged>,
) -> Result<Sent> {
    let mut sent = Sent {
        measured: 0,
        late: 0,
        lateness: Latency::new(),
        at_warmup: Snapshot::take(load, start),
        steady_from: Duration::ZERO,
    };
    for number in 0.. {
        let Next::Due(due) = schedule.next(number, sent.measured, start.elapsed()) else { break };
        producer.wait(start, due)?;
        let is_measured = schedule.is_measured(due);
        if is_measured {
            if sent.measured == 0 {
                sent.at_warmup = Snapshot::take(load, start);
            }
            sent.measured += 1;
            let late = start.elapsed().saturating_sub(producer.sendable_at(start, due));
            sent.late += u64::from(late > LATE_AFTER);
            if schedule.is_open_loop() {
                sent.lateness.record(late);
            }
        }
        let is_steady = sent.measured > options.warmup_records;
        if sent.measured == options.warmup_records + 1 {
            sent.steady_from = due;
        }
        let key = values::key(options, number);
        let key = key.as_ref().map(String::as_bytes);
        let told = acknowledged.clone();
        let value = values.next(Stamp { producer: 0, sequence: number, due });
        let bytes = value.len() as u64;
        let record = ProducerRecord {
            topic: &load.topic,
            key,
            value: Some(value),
            ..ProducerRecord::default()
        };
        producer.send(
            &record,
            Box::new(move |result| {
                if is_measured {
                    let steady = told.steady.as_deref().filter(|_| is_steady);
                    for tally in steady.into_iter().chain([&*told]) {
                        tally.take(start, due, bytes, result.as_ref().err());
                    }
                }
            }),
            is_measured,
        )?;
    }
    Ok(sent)
}

impl Acknowledged {
    fn new(window: Option<SentWindow>) -> Self {
        Self {
            latency: Latency::new(),
            count: AtomicU64::new(0),
            bytes: AtomicU64::new(0),
            failed: AtomicU64::new(0),
            first_error: Mutex::new(None),
            last_ns: AtomicU64::new(0),
            window: window.map(Mutex::new),
            steady: None,
        }
    }

    fn take(&self, start: Instant, due: Duration, bytes: u64, error: Option<&ClientError>) {
        let now = start.elapsed();
        if let Some(error) = error {
            self.failed.fetch_add(1, Ordering::Relaxed);
            let mut first = self.first_error.lock().unwrap_or_else(PoisonError::into_inner);
            first.get_or_insert_with(|| error.to_string());
            return;
        }
        self.latency.record(now.saturating_sub(due));
        self.count.fetch_add(1, Ordering::Relaxed);
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        let now_ns = u64::try_from(now.as_nanos()).unwrap_or(u64::MAX);
        self.last_ns.fetch_max(now_ns, Ordering::Relaxed);
        if let Some(window) = &self.window {
            let mut window = window.lock().unwrap_or_else(PoisonError::into_inner);
            window.record(now, now.saturating_sub(due), bytes);
        }
    }
}

fn report(
    load: &Load,
    topic: Topic,
    schedule: Schedule,
    sent: &Sent,
    acknowledged: &Acknowledged,
    end: Snapshot,
    read: Option<super::consume::Read>,
) -> Report {
    let records = acknowledged.count.load(Ordering::Relaxed);
    let last = Duration::from_nanos(acknowledged.last_ns.load(Ordering::Relaxed));
    let first_error =
        acknowledged.first_error.lock().unwrap_or_else(PoisonError::into_inner).clone();
    Report {
        load: load.clone(),
        topic,
        records,
        bytes: acknowledged.bytes.load(Ordering::Relaxed),
        failed: acknowledged.failed.load(Ordering::Relaxed),
        elapsed: last.saturating_sub(sent.at_warmup.elapsed),
        joining: Duration::ZERO,
        ack: Some(acknowledged.latency.quantiles()),
        end_to_end: read.map(|read| read.latency),
        missing: read.map_or(0, |read| records.saturating_sub(read.records)),
        punctuality: schedule.is_open_loop().then(|| Punctuality {
            lateness: sent.lateness.quantiles(),
            late_share: count_as_f64(sent.late) / count_as_f64(sent.measured.max(1)),
        }),
        broker: used_between(sent.at_warmup.broker, end.broker),
        own: used_between(sent.at_warmup.own, end.own),
        first_error,
        commits: None,
        throttling: None,
        steady: acknowledged.steady.as_ref().map(|it| report::Sent {
            bytes: it.bytes.load(Ordering::Relaxed),
            elapsed: last.saturating_sub(sent.steady_from),
            latency: it.latency.quantiles(),
        }),
    }
}
