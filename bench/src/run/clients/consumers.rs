//! The consuming side: what a subscription got, and when.
//!
//! Owns when a record counts as delivered: when its reader sees it whole, with the topic, key
//! and length that it was sent with. Knows no client.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use millrace_client::consumer::RecordView;
use serde::{Deserialize, Serialize};

use crate::{
    delivery::{Ledger, Received},
    latency::Distribution,
    payload::Stamp,
    recording::{Moments, Sketch},
    records::Records,
    run::job::layout::topic_of,
    scenario::Scenario,
};

/// What one subscription got, or one of its readers.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Read {
    /// From when a record was due to its delivery; of records that count.
    pub(crate) latency: Distribution,
    /// The same by the second in which they were due, in a load with events or faults.
    #[serde(default)]
    pub(crate) latency_by_second: BTreeMap<u64, Sketch>,
    /// The records that seemed to arrive before they were due. Their latency counts as zero.
    pub(crate) early: u64,
    /// Which records.
    pub(crate) received: Received,
    /// The records in the topic that the subscription has not reached.
    pub(crate) unread: Ledger,
    /// Bytes of the values of those that count.
    pub(crate) bytes: u64,
    /// With shaped batches, the records that came between the warm-up and the end of the load.
    pub(crate) during_load: u64,
    /// When the last new record came.
    #[serde(default)]
    pub(crate) last_delivered: Duration,
    /// When some of them came.
    pub(crate) moments: Moments,
    /// How long the driver took with these, from when they could be read.
    pub(crate) overheads: Moments,
    /// By partition, in a load with one topic.
    pub(crate) partitions: Vec<PartitionTotals>,
    /// Why a reader ended early.
    pub(crate) failure: Option<String>,
}

/// The records of one partition that count, with the sum and the maximum of their latencies.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct PartitionTotals {
    pub(crate) records: u64,
    pub(crate) latency: Duration,
    pub(crate) longest: Duration,
}

/// Adds `more` to the totals of partition `at`.
pub(crate) fn add_to_partition(all: &mut Vec<PartitionTotals>, at: usize, more: PartitionTotals) {
    all.resize(all.len().max(at + 1), PartitionTotals::default());
    let own = &mut all[at];
    own.records += more.records;
    own.latency += more.latency;
    own.longest = own.longest.max(more.longest);
}

impl Read {
    /// Notes the sound ones of `arrivals`, and returns how many are new. The readers of a
    /// subscription share its `ledger`, which stays small only if it has all records.
    pub(crate) fn take_all(
        &mut self,
        arrivals: &[Arrival],
        scenario: &Scenario,
        records: &Records,
        ledger: &Mutex<Ledger>,
    ) -> usize {
        let is_sound = |it: &&Arrival| it.is_intact(scenario, records);
        let mut sound: Vec<_> = arrivals.iter().filter(is_sound).map(|it| (it, false)).collect();
        let mut ledger = ledger.lock().unwrap_or_else(PoisonError::into_inner);
        for (arrival, is_new) in &mut sound {
            *is_new = ledger.insert(arrival.stamp.producer, arrival.stamp.sequence);
        }
        drop(ledger);
        sound.into_iter().filter(|(arrival, is_new)| self.take(arrival, *is_new, scenario)).count()
    }

    fn take(&mut self, arrival: &Arrival, is_new: bool, scenario: &Scenario) -> bool {
        let Arrival { partition, stamp, bytes, readable, delivered, .. } = *arrival;
        let counts = stamp.due >= scenario.warmup();
        if !self.received.note(partition, stamp, counts, is_new) {
            return false;
        }
        self.bytes += if counts { bytes as u64 } else { 0 };
        self.last_delivered = delivered;
        // A consumer that starts after the producers have finished measures no latency.
        if counts && scenario.consumers > 0 && !scenario.has_backlog() {
            let latency = delivered.saturating_sub(stamp.due);
            self.latency.record(latency);
            self.early += u64::from(delivered < stamp.due);
            if !scenario.faults.is_empty() {
                self.latency_by_second.entry(stamp.due.as_secs()).or_default().record(latency);
            }
            if scenario.topics == 1
                && let Ok(at) = usize::try_from(partition)
            {
                add_to_partition(
                    &mut self.partitions,
                    at,
                    PartitionTotals { records: 1, latency, longest: latency },
                );
            }
            self.moments.note(stamp, delivered);
            if let Some(readable) = readable {
                self.overheads.note(stamp, delivered.saturating_sub(readable));
            }
        }
        true
    }

    /// Keeps which records arrived, but not when.
    pub(crate) fn drop_latencies(&mut self) {
        (self.latency, self.latency_by_second, self.partitions, self.moments) = Default::default();
    }

    /// Adds what another reader of the same subscription got.
    pub(crate) fn add(&mut self, other: Self) {
        self.latency.add(&other.latency);
        for (second, latencies) in &other.latency_by_second {
            self.latency_by_second.entry(*second).or_default().add(latencies);
        }
        self.received.merge(&other.received);
        self.bytes += other.bytes;
        self.early += other.early;
        self.during_load += other.during_load;
        for (at, totals) in other.partitions.into_iter().enumerate() {
            add_to_partition(&mut self.partitions, at, totals);
        }
        self.last_delivered = self.last_delivered.max(other.last_delivered);
        self.moments.merge(&other.moments);
        self.overheads.merge(&other.overheads);
        self.failure = self.failure.take().or(other.failure);
    }
}

/// A record as a consumer got it; times are since the start of the load.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrival {
    /// The number of the topic that it came from.
    pub(crate) topic: usize,
    /// The partition that it came from, numbered through all topics of its consumer.
    pub(crate) partition: i32,
    /// What it says of itself.
    pub(crate) stamp: Stamp,
    /// Its key.
    pub(crate) key: Option<u64>,
    /// Length of its value.
    pub(crate) bytes: usize,
    /// When the driver learned that its answer could be read, if it tells.
    pub(crate) readable: Option<Duration>,
    /// When the application had it.
    pub(crate) delivered: Duration,
}

impl Arrival {
    /// `record` without its times, if it belongs to `run`.
    pub(crate) fn of(run: u32, topic: usize, record: &RecordView<'_>) -> Option<Self> {
        Some(Self {
            topic,
            partition: record.partition,
            stamp: Stamp::find(run, record)?,
            key: record.key.and_then(|key| key.try_into().ok()).map(u64::from_be_bytes),
            bytes: record.value.unwrap_or_default().len(),
            readable: None,
            delivered: Duration::ZERO,
        })
    }

    /// Whether it has the topic, the key and the length that it was sent with.
    pub(crate) fn is_intact(&self, scenario: &Scenario, records: &Records) -> bool {
        self.bytes == records.value(self.stamp).len()
            && self.key == records.key(self.stamp)
            && self.topic as u64 == topic_of(self.stamp, scenario)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{payload::Stamp, records::Cache};

    #[test]
    fn a_record_that_is_cut_or_has_another_key_or_topic_was_not_delivered() {
        let scenario =
            Scenario { keys: 5, topics: 2, record_size_bytes: 99, ..Scenario::default() };
        let delivered = Duration::from_secs(9);
        let stamp = Stamp { producer: 0, sequence: 7, due: delivered };
        let mut read = Read::default();
        let records = Cache::default().records(&scenario, &[]).expect("a valid scenario");
        let ledger = Mutex::default();
        let taken =
            [(1, Some(2), 98), (1, Some(3), 99), (1, None, 99), (0, Some(2), 99), (1, Some(2), 99)]
                .map(|(topic, key, bytes)| {
                    let arrival = Arrival {
                        topic,
                        partition: 0,
                        stamp,
                        key,
                        bytes,
                        readable: None,
                        delivered,
                    };
                    read.take_all(&[arrival], &scenario, &records, &ledger) == 1
                });
        assert_eq!((taken, read.bytes), ([false, false, false, false, true], 99));
    }
}
