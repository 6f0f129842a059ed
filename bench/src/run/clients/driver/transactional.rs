//! The native driver with transactions. It uses the threaded producer, and sends no record while a
//! commit is in progress.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use millrace_client::{
    error::Result,
    producer::{Callback, ProducerRecord},
};

use super::{Equipment, Producing};
use crate::{
    payload::Stamp,
    recording::Way,
    records::Stamper,
    run::{clients::producers::Share, clock::Clock},
    scenario::Mode,
    transactions::{CommitAfter, Committer},
};

/// The longest sleep before the producer checks whether the load was cancelled.
const SLEEP_MAX: Duration = Duration::from_millis(100);

/// A record with its times and the size of its batch, and its error if it failed.
type Finished = ((Stamp, Way, usize), Option<String>);

/// A transactional producer.
pub(crate) struct Writer {
    committer: Committer,
    stamper: Stamper,
    /// Filled by callbacks. `buffer.memory` bounds what arrives between two sends.
    finished: Arc<Mutex<Vec<Finished>>>,
}

/// Connects producer `number`, which gets a transactional ID of its own.
pub(crate) fn producer(
    Equipment { job, records, .. }: Equipment<'_>,
    number: u32,
) -> Result<Writer> {
    let scenario = &job.scenario;
    let mut transactions = scenario.transactions()?;
    let prefix = transactions.transactional_id.take();
    let prefix = prefix.unwrap_or_else(|| format!("millrace-bench-{:08x}", job.run));
    transactions.transactional_id = Some(format!("{prefix}-{number}"));
    let limits = CommitAfter::new(scenario.transaction_records, scenario.transaction_duration_ms);
    let config = scenario.producer(&job.servers)?;
    let (security, topics) = (scenario.producer_security().build()?, job.topics_of(number));
    let committer = Committer::connect(config, &transactions, &security, limits, &topics)?;
    committer.producer().set_batching(scenario.batching()?);
    Ok(Writer {
        committer,
        stamper: Stamper::new(records.clone(), job.run),
        finished: Arc::default(),
    })
}

impl Producing for Writer {
    fn client(&self) -> String {
        let protocol = self.committer.producer().protocol_version();
        format!("millrace {} with transaction protocol {protocol}", env!("CARGO_PKG_VERSION"))
    }

    fn produce(&mut self, share: &mut Share<'_>) -> Result<()> {
        let result = self.send_all(share).and_then(|()| self.committer.commit());
        self.note_finished(share);
        share.handed.requests = self.committer.producer().request_totals().into();
        share.handed.commits = Some(self.committer.latency().clone());
        share.handed.blocked = self.committer.committing();
        result
    }
}

impl Writer {
    fn send_all(&mut self, share: &mut Share<'_>) -> Result<()> {
        let (job, clock, producer) = (share.job, share.clock, share.number);
        let is_paced = job.scenario.mode == Mode::Paced;
        let mut schedule = is_paced.then(|| job.arrivals.of_producer(producer));
        for (sequence, topic) in (0..).zip(job.topics_of(producer).into_iter().cycle()) {
            let due = match &mut schedule {
                Some(schedule) => schedule.next(),
                None => Some(clock.now()).filter(|now| *now < job.scenario.end()),
            };
            let Some(due) = due else { break };
            let due_at = clock.start() + due;
            self.wait_until(due_at, share)?;
            if share.is_stopped() {
                break;
            }
            let stamp = Stamp { producer, sequence, due };
            let excused = self.committer.sendable_at(due_at) - due_at;
            let callback = self.callback(clock, stamp, clock.now().saturating_sub(excused));
            let (key, value, headers) = self.stamper.record(stamp);
            let record = ProducerRecord {
                topic,
                key,
                value: Some(value),
                headers: &headers,
                ..ProducerRecord::default()
            };
            self.committer.send(&record, callback, due >= job.scenario.warmup())?;
        }
        Ok(())
    }

    fn wait_until(&mut self, due: Instant, share: &mut Share<'_>) -> Result<()> {
        loop {
            self.note_finished(share);
            share.go_on()?;
            let until = due.min(Instant::now() + SLEEP_MAX);
            self.committer.sleep_until(until)?;
            if until == due || share.is_stopped() {
                return Ok(());
            }
        }
    }

    fn callback(&self, clock: Clock, stamp: Stamp, handed: Duration) -> Callback {
        let finished = self.finished.clone();
        Box::new(move |result| {
            let (due, acknowledged) = (stamp.due, clock.now());
            let timings = result.as_ref().ok().map(|metadata| metadata.passage);
            let [accepted, closed, sent] = timings
                .map_or([handed; 3], |it| [it.queued, it.closed, it.sent].map(|at| clock.at(at)));
            let way = Way { due, handed, accepted, closed, sent, acknowledged };
            let record = (stamp, way, timings.map_or(1, |it| it.batch_records));
            let failure = result.err().map(|error| error.to_string());
            finished.lock().unwrap_or_else(PoisonError::into_inner).push((record, failure));
        })
    }

    fn note_finished(&self, share: &mut Share<'_>) {
        let finished =
            std::mem::take(&mut *self.finished.lock().unwrap_or_else(PoisonError::into_inner));
        for alike in finished.chunk_by(|one, next| one.1 == next.1) {
            share.note(alike.iter().map(|it| it.0), alike[0].1.as_deref());
        }
    }
}
