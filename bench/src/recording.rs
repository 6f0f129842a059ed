//! What is noted of each acknowledged record: how long each piece of its way took.
//!
//! Owns from which instant a latency counts: the intended one, so that whatever held a record up is
//! in it (no coordinated omission). Knows neither clients nor clocks: instants come in, as time
//! since the start of the load. Invariant: the pieces of a record's way add up to its latency.

mod gaps;
mod moments;
mod requests;
mod sketch;
pub(crate) mod truth;

use std::{fmt::Display, time::Duration};

pub(crate) use gaps::{Gaps, Partition};
pub(crate) use moments::Moments;
pub(crate) use requests::Requests;
pub(crate) use sketch::Sketch;

use serde::{Deserialize, Serialize};

use crate::{
    delivery::Ledger,
    latency::Distribution,
    payload::Stamp,
    result::{Latency, Stages},
};

/// When a record passed each station, since the start of the load.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Way {
    /// It was due.
    pub(crate) due: Duration,
    /// The load generator handed it over.
    pub(crate) handed: Duration,
    /// The driver had taken it.
    pub(crate) accepted: Duration,
    /// Its batch was closed.
    pub(crate) closed: Duration,
    /// Its request went to the socket.
    pub(crate) sent: Duration,
    /// The acknowledgement came.
    pub(crate) acknowledged: Duration,
}

/// The distributions of one or several runs.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Times {
    /// From the intended start to the acknowledgement.
    pub(crate) ack: Distribution,
    /// From when it was handed over to the acknowledgement.
    pub(crate) service: Distribution,
    accepted: Distribution,
    closed: Distribution,
    sent: Distribution,
    acknowledged: Distribution,
}

impl Times {
    /// Notes a record.
    pub(crate) fn record(&mut self, way: &Way) {
        self.ack.record(way.acknowledged.saturating_sub(way.due));
        self.service.record(way.acknowledged.saturating_sub(way.handed));
        self.accepted.record(way.accepted.saturating_sub(way.due));
        self.closed.record(way.closed.saturating_sub(way.accepted));
        self.sent.record(way.sent.saturating_sub(way.closed));
        self.acknowledged.record(way.acknowledged.saturating_sub(way.sent));
    }

    /// Adds all of another.
    pub(crate) fn add(&mut self, other: &Self) {
        self.ack.add(&other.ack);
        self.service.add(&other.service);
        self.accepted.add(&other.accepted);
        self.closed.add(&other.closed);
        self.sent.add(&other.sent);
        self.acknowledged.add(&other.acknowledged);
    }

    /// The pieces of the way to the acknowledgement, as they are published.
    pub(crate) fn stages(&self) -> Stages {
        let known = |latencies: &Distribution| -> Option<Latency> {
            (latencies.count() > 0).then(|| latencies.published())
        };
        Stages {
            accepted_us: known(&self.accepted),
            sealed_us: known(&self.closed),
            sent_us: known(&self.sent),
            acknowledged_us: known(&self.acknowledged),
            delivered_us: None,
        }
    }
}

/// One second of a run, as the acknowledgements show it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SecondOfAcks {
    /// Latencies of the records due in it.
    pub(crate) latencies: Sketch,
    /// Records acknowledged in it.
    pub(crate) acknowledged: u64,
}

/// What the acknowledgements of a run tell.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Acknowledgements {
    /// Of the records that count.
    pub(crate) times: Times,
    /// Each second from the start, the warm-up included.
    pub(crate) seconds: Vec<SecondOfAcks>,
    /// Every record that was acknowledged, the warm-up included.
    pub(crate) ledger: Ledger,
    /// When, for some of them.
    pub(crate) moments: Moments,
    /// How long these took until they were sent.
    pub(crate) overheads: Moments,
    /// Batches of the records that count; one that the warm-up ends in counts in part.
    pub(crate) batches: f64,
    /// Records that count and failed.
    pub(crate) failed: u64,
    /// Why the first record failed, of the warm-up too.
    pub(crate) first_error: Option<String>,
    /// When the last one came.
    pub(crate) last: Duration,
}

impl Acknowledgements {
    /// Notes a record that came in a batch of so many; `counts` is false in the warm-up.
    pub(crate) fn take(&mut self, stamp: Stamp, way: &Way, batch_records: usize, counts: bool) {
        self.ledger.insert(stamp.producer, stamp.sequence);
        self.moments.note(stamp, way.acknowledged);
        self.overheads.note(stamp, way.sent.saturating_sub(way.due));
        self.second(way.due).latencies.record(way.acknowledged.saturating_sub(way.due));
        self.second(way.acknowledged).acknowledged += 1;
        self.last = self.last.max(way.acknowledged);
        if counts {
            self.times.record(way);
            self.batches += 1.0 / batch_records.max(1) as f64;
        }
    }

    /// Notes a request with `records` records from `first` on, which was sent when it was due.
    pub(crate) fn take_request(&mut self, first: Stamp, records: u32, now: Duration, counts: bool) {
        let latency = now.saturating_sub(first.due);
        self.ledger.insert_many(first, records);
        self.second(first.due).latencies.record_many(latency, records);
        self.second(now).acknowledged += u64::from(records);
        self.last = self.last.max(now);
        if counts {
            let Times { ack, service, acknowledged, .. } = &mut self.times;
            for times in [ack, service, acknowledged] {
                times.record_many(latency, records);
            }
        }
    }

    /// Notes a record that was not acknowledged.
    pub(crate) fn fail(&mut self, reason: &dyn Display, counts: bool) {
        self.failed += u64::from(counts);
        self.first_error.get_or_insert_with(|| reason.to_string());
    }

    /// Adds those of other producers in the same run.
    pub(crate) fn add(&mut self, other: Self) {
        self.times.add(&other.times);
        self.ledger.merge(&other.ledger);
        self.moments.merge(&other.moments);
        self.overheads.merge(&other.overheads);
        self.batches += other.batches;
        self.failed += other.failed;
        self.first_error = self.first_error.take().or(other.first_error);
        self.last = self.last.max(other.last);
        for (second, theirs) in (0..).zip(other.seconds) {
            let mine = self.second(Duration::from_secs(second));
            mine.latencies.add(&theirs.latencies);
            mine.acknowledged += theirs.acknowledged;
        }
    }

    fn second(&mut self, at: Duration) -> &mut SecondOfAcks {
        let second = usize::try_from(at.as_secs()).expect("a run is far shorter");
        if second >= self.seconds.len() {
            self.seconds.iter_mut().rev().take(2).for_each(|it| it.latencies.shrink());
            self.seconds.resize_with(second + 1, || SecondOfAcks {
                latencies: Sketch::default(),
                acknowledged: 0,
            });
        }
        &mut self.seconds[second]
    }
}

#[cfg(test)]
mod tests;
