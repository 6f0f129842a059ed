//! The producing side: what is taken down of a producer's share of the schedule.
//!
//! Owns when a record was late, and whether for want of room. Knows no client. Failure behaviour: a
//! share ends with its first record that fails, as the load is invalid from then on.

use std::{
    collections::BTreeMap,
    sync::{
        Mutex, OnceLock, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use millrace_client::error::{ClientError, Kind, Result};
use serde::{Deserialize, Serialize};

use crate::{
    arrivals::LATE_AFTER,
    latency::Distribution,
    payload::Stamp,
    recording::{Acknowledgements, Gaps, Partition, Requests, Way},
    records::Records,
    run::{clock::Clock, job::Job},
    tally::Tally,
};

/// A driver that has room takes a record within this time, unless this host is busy.
const TAKEN_WITHIN: Duration = Duration::from_micros(20);

/// What was handed to the drivers.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Handed {
    /// Records due in each second from the start, the warm-up included.
    pub(crate) due: Vec<u64>,
    /// Records that count.
    pub(crate) counted: u64,
    /// The bytes of their values.
    pub(crate) value_bytes: u64,
    /// The settings that another client library reports of itself.
    pub(crate) settings: BTreeMap<String, String>,
    /// Those of them that were late.
    pub(crate) late: u64,
    /// How late the latest was.
    pub(crate) latest: Duration,
    /// How long drivers held up who wanted to hand over a record, for want of room.
    pub(crate) blocked: Duration,
    /// By producer, the sequence of its first record that counts.
    pub(crate) first: Vec<u64>,
    /// Why a producer took no more.
    pub(crate) refused: Option<String>,
    /// How long the commits that count took, in a load with transactions.
    pub(crate) commits: Option<Distribution>,
    /// The records that count, by their due time. This and the next fields are filled only in a
    /// load with faults.
    pub(crate) counted_by_time: Tally,
    /// Those of them that were late.
    pub(crate) late_by_time: Tally,
    /// Those of them that failed.
    pub(crate) failed_by_time: Tally,
    /// When partitions acknowledged nothing.
    pub(crate) gaps: Gaps,
    /// The requests, and their throttle times.
    #[serde(default)]
    pub(crate) requests: Requests,
    /// With shaped batches, the share of the measured time in which the busiest thread worked.
    pub(crate) busy_share: f64,
    /// When the write limit stopped the last producer.
    pub(crate) limited_at: Option<Duration>,
}

/// One producer's part of the load.
pub(crate) struct Share<'j> {
    /// The whole.
    pub(crate) job: &'j Job,
    /// Its values and keys.
    pub(crate) records: &'j Records,
    /// Its clock.
    pub(crate) clock: Clock,
    /// Number of the producer.
    pub(crate) number: u32,
    /// Its records that have come to their end.
    pub(crate) handed: Handed,
    /// Where their times go.
    pub(crate) recorder: &'j Mutex<Acknowledgements>,
    /// Acknowledged records of the client set.
    pub(crate) acknowledged: &'j AtomicU64,
    /// Set when the load is given up.
    pub(crate) over: &'j OnceLock<()>,
    /// Set when no more records are to be sent, although the schedule has some.
    pub(crate) is_stopped: &'j AtomicBool,
}

impl Share<'_> {
    /// Whether the producer is to send nothing more, and only wait for what it has sent.
    pub(crate) fn is_stopped(&self) -> bool {
        self.is_stopped.load(Relaxed)
    }

    /// Fails when the producer is to stop.
    pub(crate) fn go_on(&self) -> Result<()> {
        if self.handed.refused.is_some() || self.over.get().is_some() {
            return Err(ClientError::new(Kind::Closed, "the load was cancelled"));
        }
        Ok(())
    }

    /// Takes down records, each with the number of records in its batch, that were acknowledged or
    /// met with `failure`.
    pub(crate) fn note(
        &mut self,
        records: impl IntoIterator<Item = (Stamp, Way, usize)>,
        failure: Option<&str>,
    ) {
        let mut recorder = self.recorder.lock().unwrap_or_else(PoisonError::into_inner);
        let mut count = 0;
        for (stamp, way, batch_records) in records {
            let counts = stamp.due >= self.job.scenario.warmup();
            self.handed.note(stamp, way.handed, counts);
            if counts && self.job.extras.recipe.is_none() {
                self.handed.value_bytes += self.records.value(stamp).len() as u64;
            }
            if counts && !self.job.scenario.faults.is_empty() {
                let partition = self.job.partition_of(stamp, self.records);
                self.handed.note_for_faults(&way, partition, failure.is_some());
            }
            if way.accepted > way.handed + TAKEN_WITHIN {
                self.handed.blocked += way.accepted - way.handed;
            }
            match failure {
                None => recorder.take(stamp, &way, batch_records, counts),
                Some(reason) => recorder.fail(&reason, counts),
            }
            count += 1;
        }
        match failure {
            None => drop(self.acknowledged.fetch_add(count, Relaxed)),
            Some(reason) => self.handed.refused = Some(reason.to_owned()),
        }
    }
}

impl Handed {
    /// Notes a record that was handed over at `now`, in any order.
    pub(crate) fn note(&mut self, stamp: Stamp, now: Duration, counts: bool) {
        self.note_many(stamp, 1, now, counts);
    }

    /// The same for `records` records from `stamp` on.
    pub(crate) fn note_many(&mut self, stamp: Stamp, records: u64, now: Duration, counts: bool) {
        let second = usize::try_from(stamp.due.as_secs()).expect("a run lasts hours at most");
        if second >= self.due.len() {
            self.due.resize(second + 1, 0);
        }
        self.due[second] += records;
        if !counts {
            let own = index(stamp.producer);
            self.first.resize(self.first.len().max(own + 1), 0);
            self.first[own] = self.first[own].max(stamp.sequence + records);
            return;
        }
        let late = now.saturating_sub(stamp.due);
        self.counted += records;
        self.late += u64::from(late > LATE_AFTER) * records;
        self.latest = self.latest.max(late);
    }

    /// Notes what is needed to assign a record to a fault later.
    pub(crate) fn note_for_faults(
        &mut self,
        way: &Way,
        partition: Option<Partition>,
        has_failed: bool,
    ) {
        self.counted_by_time.note(way.due);
        if way.handed > way.due + LATE_AFTER {
            self.late_by_time.note(way.due);
        }
        if has_failed {
            self.failed_by_time.note(way.due);
        }
        if let Some(partition) = partition {
            self.gaps.note(partition, way.due, way.acknowledged);
        }
    }

    /// Adds another producer's.
    pub(crate) fn add(&mut self, other: Self) {
        let sum = |mine: &mut Vec<u64>, theirs: Vec<u64>| {
            mine.resize(mine.len().max(theirs.len()), 0);
            mine.iter_mut().zip(theirs).for_each(|(mine, theirs)| *mine += theirs);
        };
        sum(&mut self.due, other.due);
        // Each producer fills its own place only.
        sum(&mut self.first, other.first);
        self.counted += other.counted;
        self.value_bytes += other.value_bytes;
        self.settings.extend(other.settings);
        self.late += other.late;
        self.busy_share = self.busy_share.max(other.busy_share);
        self.limited_at = self.limited_at.max(other.limited_at);
        self.latest = self.latest.max(other.latest);
        self.blocked = self.blocked.max(other.blocked);
        self.counted_by_time.add(&other.counted_by_time);
        self.late_by_time.add(&other.late_by_time);
        self.failed_by_time.add(&other.failed_by_time);
        self.gaps.add(&other.gaps);
        self.requests = self.requests.plus(other.requests);
        if let Some(commits) = &other.commits {
            self.commits.get_or_insert_default().add(commits);
        }
        self.refused = self.refused.take().or(other.refused);
    }
}

fn index(producer: u32) -> usize {
    usize::try_from(producer).expect("there are few producers")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_handed_over_is_counted_behind_the_warm_up() {
        let ms = Duration::from_millis;
        let mut all = Handed::default();
        for producer in 0..2 {
            let mut handed = Handed::default();
            for (sequence, due_ms, late_ms) in [(0, 10, 900), (1, 1_000, 10), (2, 1_500, 11)] {
                let due = ms(due_ms);
                let stamp = Stamp { producer, sequence, due };
                handed.note(stamp, due + ms(late_ms), due >= ms(1_000));
            }
            all.add(handed);
        }
        assert_eq!((all.due, all.first), (vec![2, 4], vec![1, 1]));
        assert_eq!((all.counted, all.late, all.latest), (4, 2, ms(11)));
    }
}
