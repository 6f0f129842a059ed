//! How far reading has come, against where it is to stop.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use millrace_net::client::{
    admin::{OffsetSpec, PartitionErrors},
    consumer::{Consumer, RecordView},
};

use super::CONFIRMATION_MAX;
use crate::{failure::Outcome, gaps::Gaps};

/// How often all partitions are checked while one is known to be before its end. That check finds
/// newly assigned partitions, and repeats failed lookups.
const FULL_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Counts records and looks for the end. Silence does not prove that a partition has no records, so
/// the idle limit too ends with a look at the end offsets.
pub(crate) struct Progress {
    left: Option<u64>,
    count: u64,
    exit_at_end: bool,
    /// Where each partition is to stop, as its end was when it was first looked at. Without
    /// `exit_at_end`, each record discards them.
    ends: BTreeMap<Arc<str>, BTreeMap<i32, i64>>,
    is_at_end: bool,
    /// Partitions with their end offsets. Those that are found to have reached it are removed.
    unfinished: Vec<(Arc<str>, i32, i64)>,
    next_full_check: Instant,
    /// Since when the ends of some partitions cannot be looked up, and why.
    unknown_ends: Option<(Instant, PartitionErrors)>,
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
    pub(crate) fn new(
        left: Option<u64>,
        exit_at_end: bool,
        idle_limit: Option<Duration>,
        lookup_limit: Duration,
    ) -> Self {
        Self {
            left,
            count: 0,
            exit_at_end,
            ends: BTreeMap::new(),
            is_at_end: false,
            unfinished: Vec::new(),
            next_full_check: Instant::now(),
            unknown_ends: None,
            lookup_limit,
            refused: BTreeMap::new(),
            last_record: Instant::now(),
            idle_limit,
            stalls_left: 2,
        }
    }

    /// Notes a step that was to take `wait`. A leader that does not respond delays the first
    /// fetches from the others, which must not count as time without records.
    pub(crate) fn note_step(&mut self, began: Instant, wait: Duration) {
        let stall = began.max(self.last_record).elapsed().saturating_sub(wait);
        if stall > Duration::from_secs(1) && self.stalls_left > 0 {
            (self.last_record, self.stalls_left) = (self.last_record + stall, self.stalls_left - 1);
        }
    }

    /// Follows the output of a poll's records, so that a slow reader causes no idle time.
    pub(crate) fn note_records(&mut self) {
        self.last_record = Instant::now();
    }

    /// Counts a record; whether it is to be printed.
    pub(crate) fn take(&mut self, record: &RecordView<'_>) -> bool {
        if !self.exit_at_end {
            self.ends.clear();
            self.unfinished.clear();
            self.unknown_ends = None;
        }
        let end = self.ends.get(record.topic).and_then(|ends| ends.get(&record.partition));
        let is_beyond = end.is_some_and(|&end| record.offset >= end);
        if is_beyond || self.has_enough() {
            self.refuse(record);
            return false;
        }
        self.left = self.left.map(|left| left - 1);
        self.count += 1;
        true
    }

    /// Notes that a record was not printed.
    pub(crate) fn refuse(&mut self, record: &RecordView<'_>) {
        self.refused.entry((record.topic.into(), record.partition)).or_insert(record.offset);
    }

    /// Records that were to be printed so far.
    pub(crate) fn count(&self) -> u64 {
        self.count
    }

    /// Looks whether all partitions that are read were read to their end, also where the last
    /// offsets hold no record. A member without partitions waits for the idle limit. A partition
    /// whose end cannot be looked up is given up after the lookup limit.
    pub(crate) fn check_end_offsets(&mut self, consumer: &mut Consumer) -> Outcome {
        let is_idle = self.is_idle();
        if !self.exit_at_end && !is_idle {
            return Ok(());
        }
        let ends = &mut self.ends;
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
        let mut failures = PartitionErrors::new();
        for ((topic, partition), found) in consumer.try_offsets(&unknown, OffsetSpec::Latest)? {
            match found {
                Ok(end) => drop(ends.entry(topic).or_default().insert(partition, end.offset)),
                Err(error) => drop(failures.insert((topic, partition), error)),
            }
        }
        let since = self.unknown_ends.as_ref().map_or_else(Instant::now, |(since, _)| *since);
        self.unknown_ends = (!failures.is_empty()).then_some((since, failures));
        let positions = consumer.consumed();
        let is_at_end =
            |key: &(Arc<str>, i32)| match ends.get(&key.0).and_then(|ends| ends.get(&key.1)) {
                Some(end) => positions.get(key).is_some_and(|at| at.offset >= *end),
                None => since.elapsed() >= self.lookup_limit,
            };
        let is_assigned = !read.is_empty() || (is_idle && consumer.join_problem().is_none());
        self.is_at_end = is_assigned && read.iter().all(is_at_end);
        let with_end = |(topic, partition): (Arc<str>, i32)| {
            let end = *ends.get(&topic)?.get(&partition)?;
            Some((topic, partition, end))
        };
        self.unfinished = read.into_iter().filter_map(with_end).collect();
        self.next_full_check = Instant::now() + FULL_CHECK_INTERVAL;
        Ok(())
    }

    /// The partitions that were not read to their end, unless enough records were printed.
    pub(crate) fn gaps(&self, consumer: &Consumer) -> Gaps {
        let mut gaps = Gaps::default();
        if self.has_enough() {
            return gaps;
        }
        let read = consumer.assignment();
        if let Some(error) = consumer.join_problem().filter(|_| read.is_empty()) {
            gaps.add("the group's partitions", error);
        }
        let positions = consumer.consumed();
        for key in &read {
            let end = self.ends.get(&key.0).and_then(|ends| ends.get(&key.1));
            let error = self.unknown_ends.as_ref().and_then(|(_, errors)| errors.get(key));
            match (positions.get(key).map(|it| it.offset), end, error) {
                (Some(at), Some(end), _) if at >= *end => {}
                (_, _, Some(error)) => gaps.add_partition(key, error),
                (Some(at), Some(end), _) => {
                    gaps.add_partition(
                        key,
                        format_args!("offsets {at} to {} were not read", end - 1),
                    );
                }
                _ => gaps.add_partition(key, "its offsets could not be looked up"),
            }
        }
        gaps
    }

    /// Whether no record has arrived for the idle limit.
    pub(crate) fn is_idle(&self) -> bool {
        self.is_idle_beyond(Duration::ZERO)
    }

    fn is_idle_beyond(&self, more: Duration) -> bool {
        self.idle_limit
            .is_some_and(|limit| self.last_record.elapsed() >= limit.saturating_add(more))
    }

    /// Whether `--max-messages` is reached.
    pub(crate) fn has_enough(&self) -> bool {
        self.left == Some(0)
    }

    /// Whether it is time to stop.
    pub(crate) fn is_done(&self) -> bool {
        self.has_enough()
            || self.is_at_end
            || self.is_idle_beyond(self.lookup_limit.min(CONFIRMATION_MAX))
    }

    /// Goes back to what came and was not printed, so that it is not committed as read.
    pub(crate) fn give_back(&mut self, consumer: &mut Consumer) {
        for ((topic, partition), offset) in std::mem::take(&mut self.refused) {
            // The position stays before a corrupt batch. A lost partition is not committed anyway.
            if consumer.known_position(&topic, partition).is_ok_and(|at| at > offset) {
                let _ = consumer.seek(&topic, partition, offset);
            }
        }
    }
}
