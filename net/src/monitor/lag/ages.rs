//! The lag of a group in one topic, with the age of the oldest record that it has not read.
//!
//! An age needs a fetch. A sample is kept while an offset stays, so a stopped group costs no
//! further reads. A partition whose offset moves is sampled once in [`LAG_SAMPLE_EVERY`]
//! measurements at least, and those that were oldest are sampled every time.

use std::{cmp::Reverse, collections::HashMap, sync::Arc, time::Duration};

use millrace_engine::types::lean::{LeanCollect, LeanSort};

use super::{
    super::{own_client::OwnClient, wall_ms},
    group::TopicLag,
    links,
};
use crate::{
    client::lag::{ByPartition, TimestampReader},
    limits::{LAG_CALL_TIMEOUT_MS, LAG_EXTRA_LOOKUPS, LAG_SAMPLE_EVERY},
};

/// How long the records of one fetch may take to arrive.
const FETCH_TIMEOUT: Duration = Duration::from_millis(LAG_CALL_TIMEOUT_MS);

/// The same after a timeout in this measurement, because one outage can affect many groups.
const SHORT_FETCH_TIMEOUT: Duration = Duration::from_millis(250);

/// The partitions of one fetch. Each returns a whole batch.
const PARTITIONS_PER_FETCH: usize = 128;

/// How often a measurement halves a failed fetch, to find the partitions that fail it.
const SPLITS_MAX: usize = 32;

/// A partition and a committed offset.
pub(in crate::monitor) type Position = ((Arc<str>, i32), i64);

/// Where a group is in one partition.
pub(super) struct Standing {
    pub(super) position: Position,
    /// `None` if the partition's leader has not given its end.
    pub(super) lag: Option<u64>,
}

impl Standing {
    pub(super) fn topic(&self) -> &Arc<str> {
        &self.position.0.0
    }
}

/// What a fetch has found at a position.
#[derive(Clone, Copy)]
enum Sample {
    /// The next record has this timestamp, which is -1 if it has none.
    Record(i64),
    /// Only transaction markers or deleted records lie before this high watermark.
    NothingBefore(i64),
}

/// What a measurement knows of a group in one partition.
struct Entry {
    position: Position,
    /// Whether the leader has given its end. If not, `lag` is by the last end that it gave.
    has_end: bool,
    lag: Option<u64>,
    /// The sample at this position.
    sample: Option<Sample>,
    /// The timestamp of the last sample, at whichever position; the maximum for none.
    last_ms: i64,
    /// The measurements in a row that have not known its age.
    missed: u32,
}

impl Entry {
    fn new(standing: &Standing, before: Option<&Self>, ends: &ByPartition) -> Self {
        let (key, offset) = &standing.position;
        let has_end = standing.lag.is_some();
        let remembered = before.and_then(|it| {
            Some(it.lag?.saturating_add_signed(it.position.1.saturating_sub(*offset)))
        });
        let is_valid = |sample: &Sample| match sample {
            Sample::Record(_) => true,
            Sample::NothingBefore(end) => !has_end || ends.get(key) == Some(end),
        };
        let sample = before.filter(|it| it.position.1 == *offset).and_then(|it| it.sample);
        Self {
            position: standing.position.clone(),
            has_end,
            lag: standing.lag.or(remembered),
            sample: sample.filter(is_valid),
            last_ms: before.map_or(i64::MAX, |it| it.last_ms),
            missed: before.map_or(LAG_SAMPLE_EVERY, |it| it.missed.saturating_add(1)),
        }
    }

    fn lacks_sample(&self) -> bool {
        self.lag != Some(0) && self.sample.is_none()
    }

    fn is_due(&self) -> bool {
        self.missed >= LAG_SAMPLE_EVERY
    }

    /// The age in ms, if it is known.
    fn age_ms(&self, now_ms: i64) -> Option<i64> {
        match self.sample.filter(|_| self.lag != Some(0)) {
            Some(Sample::Record(at_ms)) => (at_ms >= 0).then(|| (now_ms - at_ms).max(0)),
            Some(Sample::NothingBefore(_)) => Some(0),
            None => (self.lag == Some(0)).then_some(0),
        }
    }
}

/// What is known of the partitions of one group, in ascending order.
#[derive(Default)]
pub(super) struct Samples(Vec<Entry>);

impl Samples {
    /// The positions at which a record waits, or a batch that cannot be read.
    pub(super) fn waiting(&self) -> impl Iterator<Item = &Position> {
        let has_record = |it: &Entry| matches!(it.sample, Some(Sample::Record(_))) || it.is_due();
        let behind = self.0.iter().filter(|it| it.has_end && it.lag != Some(0));
        behind.filter(move |it| has_record(it)).map(|it| &it.position)
    }

    fn get(&self, key: &(Arc<str>, i32)) -> Option<&Entry> {
        self.0.binary_search_by(|it| it.position.0.cmp(key)).ok().map(|index| &self.0[index])
    }
}

pub(super) struct Sampler {
    client: OwnClient,
    reader: Option<TimestampReader>,
    /// The samples of this measurement, which groups at the same position share.
    known: HashMap<Position, Sample>,
    /// What is left of [`LAG_EXTRA_LOOKUPS`].
    extra_lookups: usize,
    /// What is left of [`SPLITS_MAX`].
    splits: usize,
    lookups: u32,
    timeout: Duration,
}

impl Sampler {
    pub(super) fn new(client: &OwnClient) -> Self {
        let (reader, known, extra_lookups, splits, lookups, timeout) = Default::default();
        Self { client: client.clone(), reader, known, extra_lookups, splits, lookups, timeout }
    }

    pub(super) fn begin_measurement(&mut self) {
        self.known = HashMap::new();
        self.extra_lookups = LAG_EXTRA_LOOKUPS;
        self.splits = SPLITS_MAX;
        self.timeout = FETCH_TIMEOUT;
    }

    /// The positions that were fetched since the last call.
    pub(super) fn take_lookups(&mut self) -> u32 {
        std::mem::take(&mut self.lookups)
    }

    /// The lag for the `standings` of one group in one topic. `earlier` has the group's last
    /// samples, and `current` gets the new ones.
    pub(super) fn measure(
        &mut self,
        standings: &[Standing],
        ends: &ByPartition,
        earlier: &Samples,
        current: &mut Samples,
    ) -> TopicLag {
        let entry = |it: &Standing| Entry::new(it, earlier.get(&it.position.0), ends);
        let mut entries: Vec<_> = standings.iter().map(entry).collect();
        self.known.extend(entries.iter().filter_map(|it| Some((it.position.clone(), it.sample?))));
        for some in self.choose(&entries).chunks(PARTITIONS_PER_FETCH) {
            self.look_up(some, ends);
        }
        for entry in &mut entries {
            entry.sample = self.known.get(&entry.position).copied();
            if !entry.lacks_sample() {
                entry.missed = 0;
                entry.last_ms = match entry.sample {
                    Some(Sample::Record(at_ms @ 0..)) => at_ms,
                    _ => i64::MAX,
                };
            }
        }
        let now_ms = wall_ms();
        let age_ms = entries.iter().filter_map(|it| it.age_ms(now_ms)).max();
        let lag = TopicLag {
            topic: standings[0].topic().clone(),
            records: entries.iter().filter_map(|it| it.lag).reduce(u64::saturating_add),
            seconds: age_ms.map(|ms| ms as f64 / 1e3),
            unmeasured: entries.iter().filter(|it| !it.has_end || it.is_due()).count(),
        };
        current.0.extend(entries);
        lag
    }

    /// The positions to fetch: those that were oldest, and all that are due.
    fn choose(&mut self, entries: &[Entry]) -> Vec<Position> {
        let is_unknown =
            |it: &&Entry| it.has_end && it.lacks_sample() && !self.known.contains_key(&it.position);
        let mut unknown: Vec<_> = entries.iter().filter(is_unknown).collect();
        unknown.lean_sort_by_key(|it| (it.last_ms, Reverse(it.lag)));
        // Each topic takes a part of the rest, so that later ones get some too.
        let oldest = unknown.len().min(1 + self.extra_lookups / 4);
        self.extra_lookups -= oldest.saturating_sub(1);
        let due = unknown[oldest..].iter().filter(|it| it.is_due());
        unknown[..oldest].iter().chain(due).map(|it| it.position.clone()).collect()
    }

    /// Samples the records at `positions`. They stay unknown if that fails.
    fn look_up(&mut self, positions: &[Position], ends: &ByPartition) {
        let offsets: ByPartition = positions.iter().cloned().collect_map();
        let connect = || TimestampReader::connect_through(links(&self.client)).ok();
        let Some(mut reader) = self.reader.take().or_else(connect) else { return };
        let found = match reader.read_before(&offsets, ends, self.timeout) {
            Ok(found) => found,
            // A corrupt batch fails the whole fetch, and must not hide the other partitions.
            Err(_) if positions.len() > 1 && self.splits > 0 => {
                self.splits -= 1;
                let halves = positions.chunks(positions.len().div_ceil(2));
                return halves.for_each(|half| self.look_up(half, ends));
            }
            Err(_) => return,
        };
        self.reader = Some(reader);
        for (key, offset) in positions {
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
