//! The consuming side: what a subscription got, and when.
//!
//! Owns when a record counts as delivered: when its reader sees it whole, with the topic, key
//! and length that it was sent with. Knows no client.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{driver::Arrival, layout::topic_of};
use crate::{delivery::Received, latency::Distribution, recording::Moments, scenario::Workload};

/// What one subscription got, or one of its readers.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Read {
    /// From when a record was due to its delivery; of records that count.
    pub latency: Distribution,
    /// Which records.
    pub received: Received,
    /// Bytes of the values of those that count.
    pub bytes: u64,
    /// When the last new record came.
    #[serde(default)]
    pub last_delivered: Duration,
    /// When some of them came.
    pub moments: Moments,
    /// How long the driver took with these, from when they could be read.
    pub overheads: Moments,
    /// Why a reader ended early.
    pub failure: Option<String>,
}

impl Read {
    /// Notes a record; says whether it is sound and new.
    pub fn take(&mut self, arrival: &Arrival, scenario: &Workload) -> bool {
        let Arrival { topic, partition, stamp, key, bytes, readable, delivered } = *arrival;
        let is_sound = bytes == scenario.record_size_bytes
            && key == stamp.key(scenario.keys)
            && topic as u64 == topic_of(stamp, scenario);
        let counts = stamp.due >= scenario.warmup();
        if !is_sound || !self.received.take(partition, stamp, counts) {
            return false;
        }
        self.bytes += if counts { bytes as u64 } else { 0 };
        self.last_delivered = delivered;
        // A consumer that starts after the producers have finished measures no latency.
        if counts && scenario.consumers > 0 && !scenario.has_backlog() {
            self.latency.record(delivered.saturating_sub(stamp.due));
            self.moments.note(stamp, delivered);
            if let Some(readable) = readable {
                self.overheads.note(stamp, delivered.saturating_sub(readable));
            }
        }
        true
    }

    /// Adds what another reader of the same subscription got.
    pub fn add(&mut self, other: Self) {
        self.latency.add(&other.latency);
        self.received.merge(&other.received);
        self.bytes += other.bytes;
        self.last_delivered = self.last_delivered.max(other.last_delivered);
        self.moments.merge(&other.moments);
        self.overheads.merge(&other.overheads);
        self.failure = self.failure.take().or(other.failure);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::payload::Stamp;

    #[test]
    fn a_record_that_is_cut_or_has_another_key_or_topic_was_not_delivered() {
        let scenario =
            Workload { keys: 5, topics: 2, record_size_bytes: 99, ..Workload::default() };
        let delivered = Duration::from_secs(9);
        let stamp = Stamp { producer: 0, sequence: 7, due: delivered };
        let mut read = Read::default();
        let taken =
            [(1, Some(2), 98), (1, Some(3), 99), (1, None, 99), (0, Some(2), 99), (1, Some(2), 99)]
                .map(|(topic, key, bytes)| {
                    read.take(
                        &Arrival {
                            topic,
                            partition: 0,
                            stamp,
                            key,
                            bytes,
                            readable: None,
                            delivered,
                        },
                        &scenario,
                    )
                });
        assert_eq!((taken, read.bytes), ([false, false, false, false, true], 99));
    }
}
