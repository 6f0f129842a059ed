//! The records that wait for one partition of the topic. They stay here until they are committed.

use std::{
    collections::VecDeque,
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use millrace_engine::io::oneshot;

use super::lock;
use crate::limits::{AUDIT_COMMIT_WAIT, AUDIT_PART_BYTES, AUDIT_QUEUE_BYTES};

#[derive(Default)]
pub(crate) struct Queue {
    sequence: AtomicU64,
    waiting: Mutex<Waiting>,
}

#[derive(Default)]
struct Waiting {
    entries: VecDeque<Entry>,
    bytes: usize,
    dropped: u64,
    /// How many of the dropped events the topic has been told of.
    reported: u64,
    /// Dropping it wakes the writer.
    bell: Option<oneshot::Sender<()>>,
}

struct Entry {
    record: String,
    since: Instant,
    /// Dropping it ends the wait of a response.
    _waiter: Option<oneshot::Sender<()>>,
}

impl Waiting {
    fn delay(&self) -> Duration {
        self.entries.front().map(|it| it.since.elapsed()).unwrap_or_default()
    }
}

impl Queue {
    /// The first of `count` new sequence numbers. Dropped events use up theirs too.
    pub(super) fn take_sequences(&self, count: usize) -> u64 {
        self.sequence.fetch_add(count as u64, Ordering::Relaxed)
    }

    /// Takes all `records`, which stand for `count` events, or none of them.
    pub(super) fn push(
        &self,
        records: Vec<String>,
        count: u64,
        waiter: Option<oneshot::Sender<()>>,
    ) {
        let mut waiting = lock(&self.waiting);
        if waiting.bytes >= AUDIT_QUEUE_BYTES {
            waiting.dropped += count;
            return;
        }
        // While the topic is known to be late, a wait would only slow down every change.
        let mut waiter = waiter.filter(|_| waiting.delay() < AUDIT_COMMIT_WAIT);
        let since = Instant::now();
        let last = records.len();
        for (number, record) in (1..).zip(records) {
            waiting.bytes += record.len();
            let entry = Entry { record, since, _waiter: waiter.take_if(|_| number == last) };
            waiting.entries.push_back(entry);
        }
        waiting.bell = None;
    }

    /// Counts events that never got here.
    pub(super) fn count_dropped(&self, count: u64) {
        lock(&self.waiting).dropped += count;
    }

    /// The number of events dropped since the last call, once there is space to say so.
    pub(super) fn take_overflow(&self) -> u64 {
        let waiting = &mut *lock(&self.waiting);
        if waiting.bytes >= AUDIT_QUEUE_BYTES {
            return 0;
        }
        waiting.dropped - std::mem::replace(&mut waiting.reported, waiting.dropped)
    }

    /// Copies of the oldest records for one batch, once there is one. Only one task may call it.
    pub(crate) async fn oldest(&self) -> Vec<String> {
        loop {
            let (bell, rung) = oneshot::channel();
            {
                let mut waiting = lock(&self.waiting);
                let mut bytes = 0;
                if !waiting.entries.is_empty() {
                    let records = waiting.entries.iter().map(|it| &it.record).take_while(|it| {
                        bytes += it.len();
                        bytes - it.len() < AUDIT_PART_BYTES
                    });
                    return records.cloned().collect();
                }
                waiting.bell = Some(bell);
            }
            let _is_dropped = rung.await;
        }
    }

    /// Removes the `count` oldest records.
    pub(crate) fn remove(&self, count: usize) {
        let waiting = &mut *lock(&self.waiting);
        for entry in waiting.entries.drain(..count) {
            waiting.bytes -= entry.record.len();
        }
    }

    /// The number of records, and how long the oldest has waited.
    pub(crate) fn backlog(&self) -> (usize, Duration) {
        let waiting = lock(&self.waiting);
        (waiting.entries.len(), waiting.delay())
    }

    /// The events that have been dropped since startup.
    pub(crate) fn dropped(&self) -> u64 {
        lock(&self.waiting).dropped
    }
}
