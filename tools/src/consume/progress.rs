//! How far reading has come, against where it is to stop.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use millrace_net::client::consumer::{Consumer, RecordView};

use super::start::Start;
use crate::failure::Outcome;

/// Counts records and looks for the end.
pub struct Progress {
    left: Option<u64>,
    count: u64,
    /// Where each partition is to stop, as its end was when it was first looked at; `None` where
    /// ends are not looked at.
    ends: Option<BTreeMap<Arc<str>, BTreeMap<i32, i64>>>,
    is_at_end: bool,
    /// The first record of each partition that came with the last poll and was not wanted.
    refused: BTreeMap<(Arc<str>, i32), i64>,
    last_record: Instant,
    idle_limit: Option<Duration>,
}

impl Progress {
    /// To stop after `left` records, at the end of what there is, or when none came for
    /// `idle_limit`; whichever is first.
    pub fn new(left: Option<u64>, exit_at_end: bool, idle_limit: Option<Duration>) -> Self {
        Self {
            left,
            count: 0,
            ends: exit_at_end.then(BTreeMap::new),
            is_at_end: false,
            refused: BTreeMap::new(),
            last_record: Instant::now(),
            idle_limit,
        }
    }

    /// Counts a record; whether it is to be printed.
    pub fn take(&mut self, record: &RecordView<'_>) -> bool {
        self.last_record = Instant::now();
        let end =
            self.ends.as_ref().and_then(|ends| ends.get(record.topic)?.get(&record.partition));
        let is_beyond = end.is_some_and(|&end| record.offset >= end);
        if is_beyond || self.left == Some(0) {
            self.refuse(record);
            return false;
        }
        self.left = self.left.map(|left| left - 1);
        self.count += 1;
        true
    }

    /// Notes that a record was not printed.
    pub fn refuse(&mut self, record: &RecordView<'_>) {
        self.refused.entry((record.topic.into(), record.partition)).or_insert(record.offset);
    }

    /// Records that were to be printed so far.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Looks whether all partitions that are read were read to their end, also where the last
    /// offsets hold no record. Without any there is nothing that could be at its end.
    pub fn check_end_offsets(&mut self, consumer: &mut Consumer) -> Outcome {
        let Some(ends) = &mut self.ends else { return Ok(()) };
        let read = consumer.assignment();
        let mut is_at_end = !read.is_empty();
        for (topic, partition) in read {
            let ends = ends.entry(topic.clone()).or_default();
            let end = match ends.get(&partition) {
                Some(&end) => end,
                None => {
                    let end = Start::Latest.resolve(consumer, &topic, partition)?;
                    ends.insert(partition, end);
                    end
                }
            };
            // Where it is not known yet, the next poll asks again.
            is_at_end &= consumer.position(&topic, partition).is_ok_and(|at| at >= end);
        }
        self.is_at_end = is_at_end;
        Ok(())
    }

    /// Whether it is time to stop.
    pub fn is_done(&self) -> bool {
        self.left == Some(0)
            || self.is_at_end
            || self.idle_limit.is_some_and(|limit| self.last_record.elapsed() >= limit)
    }

    /// Goes back to what came and was not printed, so that it is not committed as read.
    pub fn give_back(&mut self, consumer: &mut Consumer) {
        for ((topic, partition), offset) in std::mem::take(&mut self.refused) {
            // What is not this consumer's any more is not committed either.
            let _ = consumer.seek(&topic, partition, offset);
        }
    }
}
