//! How far reading has come, against where it is to stop.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use millrace_net::client::{
    admin::OffsetSpec,
    consumer::{Consumer, RecordView},
    error::ClientError,
};

use crate::failure::Outcome;

/// How often all partitions are checked while one is known to be before its end. That check finds
/// newly assigned partitions, and repeats failed lookups.
const FULL_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Counts records and looks for the end.
pub struct Progress {
    left: Option<u64>,
    count: u64,
    /// Where each partition is to stop, as its end was when it was first looked at; `None` where
    /// ends are not looked at.
    ends: Option<BTreeMap<Arc<str>, BTreeMap<i32, i64>>>,
    is_at_end: bool,
    /// Partitions with their end offsets. Those that are found to have reached it are removed.
    unfinished: Vec<(Arc<str>, i32, i64)>,
    next_full_check: Instant,
    /// Since when the end of some partition cannot be looked up, and why.
    unknown_end: Option<(Instant, ClientError)>,
    /// How long an end is looked for: `default.api.timeout.ms`.
    lookup_limit: Duration,
    /// The first record of each partition that came with the last poll and was not wanted.
    refused: BTreeMap<(Arc<str>, i32), i64>,
    last_record: Instant,
    idle_limit: Option<Duration>,
    /// How many more stalls do not count as idle time.
    stalls_left: u8,
}

impl Progress {
    /// To stop after `left` records, at the end of what there is, or when none came for
    /// `idle_limit`; whichever is first.
    pub fn new(
        left: Option<u64>,
        exit_at_end: bool,
        idle_limit: Option<Duration>,
        lookup_limit: Duration,
    ) -> Self {
        Self {
            left,
            count: 0,
            ends: exit_at_end.then(BTreeMap::new),
            is_at_end: false,
            unfinished: Vec::new(),
            next_full_check: Instant::now(),
            unknown_end: None,
            lookup_limit,
            refused: BTreeMap::new(),
            last_record: Instant::now(),
            idle_limit,
            stalls_left: 2,
        }
    }

    /// Notes a step that was to take `wait`. A leader that does not respond delays the first
    /// fetches from the others, which must not count as time without records.
    pub fn note_step(&mut self, began: Instant, wait: Duration) {
        let stall = began.max(self.last_record).elapsed().saturating_sub(wait);
        if stall > Duration::from_secs(1) && self.stalls_left > 0 {
            (self.last_record, self.stalls_left) = (self.last_record + stall, self.stalls_left - 1);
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
    /// offsets hold no record. Without any there is nothing that could be at its end. A partition
    /// whose end cannot be looked up is given up after the lookup limit.
    pub fn check_end_offsets(&mut self, consumer: &mut Consumer) -> Outcome {
        let Some(ends) = &mut self.ends else { return Ok(()) };
        let is_over = |(topic, partition, end): &mut (Arc<str>, i32, i64)| {
            !consumer.known_position(topic, *partition).is_ok_and(|at| at < *end)
        };
        while self.unfinished.pop_if(is_over).is_some() {}
        if !self.unfinished.is_empty() && Instant::now() < self.next_full_check {
            return Ok(());
        }
        let read = consumer.assignment();
        let mut unknown = read.clone();
        unknown.retain(|(topic, at)| ends.get(topic).is_none_or(|ends| !ends.contains_key(at)));
        let mut failure = None;
        for ((topic, partition), found) in consumer.try_offsets(&unknown, OffsetSpec::Latest)? {
            match found {
                Ok(end) => drop(ends.entry(topic).or_default().insert(partition, end.offset)),
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        let since = self.unknown_end.as_ref().map_or_else(Instant::now, |(since, _)| *since);
        self.unknown_end = failure.map(|error| (since, error));
        let positions = consumer.consumed();
        let is_at_end =
            |key: &(Arc<str>, i32)| match ends.get(&key.0).and_then(|ends| ends.get(&key.1)) {
                Some(end) => positions.get(key).is_some_and(|at| at.offset >= *end),
                None => since.elapsed() >= self.lookup_limit,
            };
        self.is_at_end = !read.is_empty() && read.iter().all(is_at_end);
        let with_end = |(topic, partition): (Arc<str>, i32)| {
            let end = *ends.get(&topic)?.get(&partition)?;
            Some((topic, partition, end))
        };
        self.unfinished = read.into_iter().filter_map(with_end).collect();
        self.next_full_check = Instant::now() + FULL_CHECK_INTERVAL;
        Ok(())
    }

    /// Names the partitions that were unavailable at the end, unless enough records were printed.
    /// Returns an error if one of them was to be read to its end.
    pub fn report_unavailable(&self, consumer: &Consumer) -> Option<ClientError> {
        let unavailable = consumer.unavailable().into_iter();
        let names: Vec<_> = unavailable.map(|(topic, at)| format!("{topic}-{at}")).collect();
        if self.left == Some(0) {
            return None;
        }
        let message =
            format!("records of these unavailable partitions may be missing: {}", names.join(", "));
        if let Some((_, error)) = &self.unknown_end {
            return Some(ClientError::invalid(format!("{error}; {message}")));
        }
        if !names.is_empty() && !self.is_at_end {
            millrace_engine::notice!("millrace: {message}");
        }
        None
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
