//! Producers and readers that outlive brokers and remember all that those have told them.
//!
//! They speak raw frames, as a library would hide what is to be seen: it takes a new epoch where a
//! broker has forgotten it, and sends again before a log was looked at. Failure behaviour: the
//! first error ends the work with that broker.

use std::{
    net::SocketAddr,
    sync::atomic::{AtomicUsize, Ordering},
    thread,
    time::{Duration, UNIX_EPOCH},
};

use millrace_engine::{
    batch::{BatchBuilder, BatchOptions, NewRecord},
    types::ProducerId,
};
use millrace_tests::{
    install::Outcome,
    random::Random,
    wire::{self, ApiKey, Connection},
};

use crate::check::Batch;

/// What all write and read.
pub(crate) const TOPIC: &str = "faults";

/// A broker knows a producer's last five batches; one is for that which is sent again on purpose.
const IN_FLIGHT_MAX: usize = 4;

/// Writes to one partition.
pub(crate) struct Producer {
    /// Where to.
    pub partition: i32,
    /// Each batch once, in order.
    pub sent: Vec<Batch>,
    /// A batch at its offset for each acknowledgement.
    pub promised: Vec<Batch>,
    /// Longest value in bytes, if all its batches are to be large.
    pub heavy_bytes: Option<usize>,
    /// So many of `sent` are acknowledged.
    acknowledged: usize,
    next: BatchOptions,
    time_ms: i64,
    random: Random,
}

impl Producer {
    /// One that is idempotent if it has an id.
    pub(crate) fn new(partition: i32, id: Option<i64>, random: Random) -> Outcome<Self> {
        let mut next = BatchOptions::default();
        if let Some(id) = id {
            (next.producer_id, next.producer_epoch, next.base_sequence) = (ProducerId(id), 0, 0);
        }
        let time_ms = UNIX_EPOCH.elapsed()?.as_millis().try_into()?;
        let (sent, promised) = (Vec::new(), Vec::new());
        Ok(Self {
            partition,
            sent,
            promised,
            heavy_bytes: None,
            acknowledged: 0,
            next,
            time_ms,
            random,
        })
    }

    /// How many of its records are acknowledged.
    pub(crate) fn records(&self) -> usize {
        let records = |batch: &Batch| batch.records().unsigned_abs() as usize;
        self.sent[..self.acknowledged].iter().map(records).sum()
    }

    /// How many of its batches are not.
    pub(crate) fn unanswered(&self) -> usize {
        self.sent.len() - self.acknowledged
    }

    /// Sends again what has no answer, then `more` new batches, and counts the answers. It begins
    /// with the last batch that has one, as if that had been lost: so each start is tempted.
    pub(crate) fn run(
        &mut self,
        broker: SocketAddr,
        more: usize,
        answers: &AtomicUsize,
    ) -> Outcome<()> {
        let mut link = Connection::open(broker)?;
        let end = self.sent.len() + more;
        let first = self.acknowledged.saturating_sub(1);
        let mut next = first;
        for awaited in first..end {
            let window_end = end.min(awaited + 1 + self.random.below(IN_FLIGHT_MAX));
            while next < window_end {
                thread::sleep(Duration::from_micros(self.random.between(0, 2_000)));
                if next == self.sent.len() {
                    self.make_batch();
                }
                let body = wire::produce_body(TOPIC, self.partition, &self.sent[next].0);
                link.send(ApiKey::Produce, 7, &body)?;
                next += 1;
            }
            let offset = wire::produced_at(&link.receive()?.1)?;
            self.promised.push(self.sent[awaited].at(offset));
            self.acknowledged = awaited + 1;
            answers.fetch_add(1, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Most share a block with others, some span many. Each is a millisecond after the last.
    fn make_batch(&mut self) {
        let mut builder = BatchBuilder::new();
        let longest = if self.random.below(8) == 0 { 20_000 } else { 400 };
        let longest = self.heavy_bytes.unwrap_or(longest);
        self.time_ms += 1;
        for _ in 0..self.random.between(1, 4) {
            let length = 8 + self.random.below(longest);
            let value = Some(&self.random.noise(length)[..]);
            let record = NewRecord { timestamp_ms: self.time_ms, key: None, value, headers: &[] };
            builder.push(&record).expect("a small record");
        }
        let mut batch = Batch(Vec::new());
        builder.finish(&self.next, &mut batch.0).expect("a small batch");
        if self.next.producer_id != ProducerId::NONE {
            self.next.base_sequence += batch.records();
        }
        self.sent.push(batch);
    }
}

/// Reads one partition.
pub(crate) struct Reader {
    /// Which one.
    pub partition: i32,
    /// Where the partition began when it was last asked.
    pub start: i64,
    /// All that it was served, from there on.
    pub log: Vec<Batch>,
    /// What it was served before retention overtook it.
    pub passed: Vec<Batch>,
}

impl Reader {
    /// One that has read nothing.
    pub(crate) fn new(partition: i32) -> Self {
        Self { partition, start: 0, log: Vec::new(), passed: Vec::new() }
    }

    /// Reads all that there is.
    pub(crate) fn catch_up(&mut self, link: &mut Connection) -> Outcome<()> {
        let end = link.end_offset(TOPIC, self.partition)?;
        while self.end() < end {
            self.read(link)?;
        }
        Ok(())
    }

    /// Reads what comes, until the broker fails.
    pub(crate) fn follow(&mut self, broker: SocketAddr) -> Outcome<()> {
        let mut link = Connection::open(broker)?;
        loop {
            self.read(&mut link)?;
        }
    }

    fn read(&mut self, link: &mut Connection) -> Outcome<()> {
        let from = self.end();
        let bytes = match link.fetch(TOPIC, self.partition, from) {
            Ok(bytes) => bytes,
            Err(error) => {
                let start = link.start_offset(TOPIC, self.partition)?;
                if start <= from {
                    return Err(error.into());
                }
                self.start = start;
                self.passed.append(&mut self.log);
                return Ok(());
            }
        };
        self.log.extend(Batch::split(&bytes));
        if !bytes.is_empty() && self.end() <= from {
            return Err(
                format!("the fetch at offset {from} returned no batch with that offset").into()
            );
        }
        Ok(())
    }

    fn end(&self) -> i64 {
        self.log.last().map_or(self.start, Batch::end)
    }
}
