//! The age of the oldest record that a group has not read.
//!
//! An age needs a fetch, so only some partitions of each group and topic are sampled: first those
//! whose offset has not moved, then those with the most lag. A sample is kept while an offset
//! stays, so a stopped group costs no further reads.

use std::{cmp::Reverse, collections::HashMap, sync::Arc, time::Duration};

use millrace_engine::types::lean::LeanCollect;

use super::{
    super::{own_client::OwnClient, wall_ms},
    links,
};
use crate::{
    client::lag::{ByPartition, TimestampReader},
    limits::{LAG_CALL_TIMEOUT_MS, LAG_EXTRA_LOOKUPS},
};

/// How long the records of one group and topic may take to arrive.
const FETCH_TIMEOUT: Duration = Duration::from_millis(LAG_CALL_TIMEOUT_MS);

/// The same after a timeout in this measurement, because one outage can affect many groups.
const SHORT_FETCH_TIMEOUT: Duration = Duration::from_millis(250);

/// A partition and a committed offset.
pub(super) type Position = ((Arc<str>, i32), i64);

/// What a fetch has found at a position.
#[derive(Clone, Copy)]
enum Sample {
    /// The next record has this timestamp, which is -1 if it has none.
    Record(i64),
    /// Only transaction markers or deleted records lie before this high watermark.
    NothingBefore(i64),
}

/// The positions at which one group has lag, in ascending order.
#[derive(Default)]
pub(super) struct Samples(Vec<(Position, Option<Sample>)>);

impl Samples {
    /// The outer `None` means that the group was not at `position`.
    fn get(&self, position: &Position) -> Option<Option<Sample>> {
        self.0.binary_search_by(|it| it.0.cmp(position)).ok().map(|index| self.0[index].1)
    }
}

pub(super) struct Sampler {
    client: OwnClient,
    reader: Option<TimestampReader>,
    /// The samples of this measurement, which groups at the same position share.
    known: HashMap<Position, Sample>,
    /// What is left of [`LAG_EXTRA_LOOKUPS`].
    extra_lookups: usize,
    lookups: u32,
    timeout: Duration,
}

impl Sampler {
    pub(super) fn new(client: &OwnClient) -> Self {
        let (reader, known, extra_lookups, lookups, timeout) = Default::default();
        Self { client: client.clone(), reader, known, extra_lookups, lookups, timeout }
    }

    pub(super) fn begin_measurement(&mut self) {
        self.known = HashMap::new();
        (self.extra_lookups, self.timeout) = (LAG_EXTRA_LOOKUPS, FETCH_TIMEOUT);
    }

    /// The positions that were fetched since the last call.
    pub(super) fn take_lookups(&mut self) -> u32 {
        std::mem::take(&mut self.lookups)
    }

    /// The age in seconds for the `lags` of one group in one topic, or `None` if no record could be
    /// read. `earlier` has the group's last samples, and `current` gets the new ones.
    pub(super) fn age(
        &mut self,
        lags: &[(Position, u64)],
        ends: &ByPartition,
        earlier: &Samples,
        current: &mut Samples,
    ) -> Option<f64> {
        let behind = lags.iter().filter(|(_, lag)| *lag > 0);
        let mut unknown = Vec::new();
        for (position, lag) in behind.clone() {
            let before = earlier.get(position);
            let is_valid = |sample: &Sample| match sample {
                Sample::Record(_) => true,
                Sample::NothingBefore(end) => ends.get(&position.0) == Some(end),
            };
            if let Some(sample) = before.flatten().filter(is_valid) {
                self.known.insert(position.clone(), sample);
            } else if !self.known.contains_key(position) {
                unknown.push((before.is_none(), Reverse(*lag), position));
            }
        }
        unknown.sort_unstable();
        // Each topic takes a part of the rest, so that later ones get some too.
        unknown.truncate(1 + self.extra_lookups / 4);
        self.extra_lookups -= unknown.len().saturating_sub(1);
        self.look_up(&unknown.into_iter().map(|it| it.2.clone()).collect_map(), ends);

        let (first, now_ms) = (current.0.len(), wall_ms());
        current.0.extend(behind.map(|(at, _)| (at.clone(), self.known.get(at).copied())));
        let samples = &current.0[first..];
        let ages_ms = samples.iter().filter_map(|(_, sample)| match (*sample)? {
            Sample::Record(at_ms) => (at_ms >= 0).then(|| (now_ms - at_ms).max(0)),
            Sample::NothingBefore(_) => Some(0),
        });
        if samples.is_empty() { Some(0.0) } else { ages_ms.max().map(|ms| ms as f64 / 1e3) }
    }

    /// Samples the records at `offsets`. They stay unknown if that fails.
    fn look_up(&mut self, offsets: &ByPartition, ends: &ByPartition) {
        if offsets.is_empty() {
            return;
        }
        let connect = || TimestampReader::connect_through(links(&self.client)).ok();
        let Some(mut reader) = self.reader.take().or_else(connect) else { return };
        let Ok(found) = reader.read_before(offsets, ends, self.timeout) else { return };
        self.reader = Some(reader);
        for (key, offset) in offsets {
            self.lookups += 1;
            let Some(timestamp_ms) = found.get(key) else {
                self.timeout = SHORT_FETCH_TIMEOUT;
                continue;
            };
            let nothing = ends.get(key).copied().map(Sample::NothingBefore);
            let sample = timestamp_ms.map(Sample::Record).or(nothing);
            self.known.extend(sample.map(|it| ((key.clone(), *offset), it)));
        }
    }
}
