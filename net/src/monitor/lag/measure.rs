//! One measurement of lag: committed offsets against high watermarks, and unread records' ages.
//!
//! An age needs a fetch, so only some partitions of each group and topic are sampled: first those
//! whose offset has not moved, then those with the most lag. A timestamp is kept while an offset
//! stays, so a stopped group costs no further reads.

use std::{
    cmp::Reverse,
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use millrace_engine::types::lean::LeanCollect;

use super::super::{own_client::OwnClient, wall_ms};
use crate::{
    client::{
        admin::{Admin, GroupKind, GroupListing, GroupProgress, OffsetSpec},
        error::Result,
        group::Partitions,
        lag::{ByPartition, TimestampReader},
        links::Links,
    },
    limits::{LAG_CALL_TIMEOUT_MS, LAG_EXTRA_LOOKUPS, LAG_PAUSE_PER_CALL, LAG_PAUSE_PER_OFFSET},
};

/// Partitions of one ListOffsets request, which stays below 1 MiB with the longest topic names.
const PARTITIONS_PER_REQUEST: usize = 3_000;

/// The checkpoints of `millrace mirror`, which stay behind for ever after a cut-over.
const MIRROR_GROUP: &str = "__millrace_mirror";

/// How long the records of one group and topic may take to arrive.
const FETCH_TIMEOUT: Duration = Duration::from_millis(LAG_CALL_TIMEOUT_MS);

pub(in crate::monitor) struct GroupLag {
    pub(in crate::monitor) id: String,
    pub(in crate::monitor) kind: GroupKind,
    pub(in crate::monitor) state: String,
    /// `None` if the group could not be described.
    pub(in crate::monitor) members: Option<usize>,
    pub(in crate::monitor) topics: Vec<TopicLag>,
    /// Whether it is a share group that waits for an operator.
    pub(in crate::monitor) is_stalled: bool,
}

pub(in crate::monitor) struct TopicLag {
    pub(in crate::monitor) topic: Arc<str>,
    /// The sum over the partitions that have a committed offset and a leader.
    pub(in crate::monitor) records: u64,
    /// The age of the oldest unread record that was sampled; `None` if none could be read.
    pub(in crate::monitor) seconds: Option<f64>,
}

/// A topic, a partition and a committed offset below its high watermark.
type Position = (Arc<str>, i32, i64);

/// Positions, each with the timestamp of its record if that has been read.
type Timestamps = HashMap<Position, Option<i64>>;

pub(super) struct Measurer {
    client: OwnClient,
    admin: Option<Admin>,
    reader: Option<TimestampReader>,
    /// Those of the last measurement, and of the one in progress.
    earlier: Timestamps,
    current: Timestamps,
    /// What is left of [`LAG_EXTRA_LOOKUPS`].
    extra_lookups: usize,
    /// The pause that the work of this measurement calls for.
    cost: Duration,
}

impl Measurer {
    pub(super) fn new(client: &OwnClient) -> Self {
        Self {
            client: client.clone(),
            admin: None,
            reader: None,
            earlier: Timestamps::new(),
            current: Timestamps::new(),
            extra_lookups: 0,
            cost: Duration::ZERO,
        }
    }

    /// The lag of the wanted groups, and the shortest pause before the next measurement.
    pub(super) fn measure(
        &mut self,
        is_wanted: impl Fn(&str) -> bool,
        must_stop: &AtomicBool,
    ) -> Result<(Vec<GroupLag>, Duration)> {
        (self.extra_lookups, self.cost) = (LAG_EXTRA_LOOKUPS, Duration::ZERO);
        let goes_on = || !must_stop.load(Ordering::Acquire);
        // After a failure, the next measurement connects again.
        let mut admin =
            self.admin.take().map_or_else(|| Admin::connect_through(links(&self.client)), Ok)?;
        let mut groups: Vec<(GroupLag, GroupProgress)> = Vec::new();
        for listing in admin.list_groups()? {
            if goes_on() && listing.group_id != MIRROR_GROUP && is_wanted(&listing.group_id) {
                self.cost += LAG_PAUSE_PER_CALL;
                groups.extend(describe(&mut admin, listing)?);
            }
        }
        let partitions = groups.iter().flat_map(|(_, it)| it.offsets().keys().cloned()).collect();
        let ends = high_watermarks(&mut admin, partitions)?;
        self.admin = Some(admin);
        for (group, progress) in groups.iter_mut().take_while(|_| goes_on()) {
            group.topics = self.topics(progress, &ends);
        }
        self.earlier = std::mem::take(&mut self.current);
        Ok((groups.into_iter().map(|(group, _)| group).collect(), self.cost))
    }

    fn topics(&mut self, progress: &GroupProgress, ends: &ByPartition) -> Vec<TopicLag> {
        let mut lags: Vec<(Position, u64)> = Vec::new();
        for (key, committed) in progress.offsets() {
            self.cost += LAG_PAUSE_PER_OFFSET;
            if let Some(lag) = progress.lag(key, ends.get(key).copied()) {
                lags.push(((key.0.clone(), key.1, committed.offset), lag.unsigned_abs()));
            }
        }
        let by_topic = lags.chunk_by(|(one, _), (other, _)| one.0 == other.0);
        by_topic.map(|lags| self.topic(lags)).collect()
    }

    /// `lags` are those of one topic, and not empty.
    fn topic(&mut self, lags: &[(Position, u64)]) -> TopicLag {
        let behind: Vec<_> = lags.iter().filter(|(_, lag)| *lag > 0).collect();
        let mut unknown = Vec::new();
        for (position, lag) in &behind {
            let earlier = self.earlier.get(position).copied();
            if self.current.entry(position.clone()).or_insert(earlier.flatten()).is_none() {
                unknown.push((earlier.is_none(), Reverse(*lag), position));
            }
        }
        unknown.sort_unstable();
        // Each topic takes a part of the rest, so that later ones get some too.
        unknown.truncate(1 + self.extra_lookups / 4);
        self.extra_lookups -= unknown.len().saturating_sub(1);
        self.look_up(&unknown.into_iter().map(|(_, _, position)| position).collect::<Vec<_>>());
        let oldest_ms = behind.iter().filter_map(|(at, _)| *self.current.get(at)?);
        // A record without a timestamp has -1.
        let oldest_ms = oldest_ms.filter(|timestamp_ms| *timestamp_ms >= 0).min();
        let age = oldest_ms.map(|oldest_ms| (wall_ms() - oldest_ms).max(0) as f64 / 1e3);
        TopicLag {
            topic: lags[0].0.0.clone(),
            records: behind.iter().map(|(_, lag)| lag).sum(),
            seconds: if behind.is_empty() { Some(0.0) } else { age },
        }
    }

    /// Reads the timestamps at `positions`. They stay unknown if that fails.
    fn look_up(&mut self, positions: &[&Position]) {
        if positions.is_empty() {
            return;
        }
        let connect = || TimestampReader::connect_through(links(&self.client)).ok();
        let Some(mut reader) = self.reader.take().or_else(connect) else { return };
        let offsets = positions.iter().map(|(topic, index, at)| ((topic.clone(), *index), *at));
        let Ok(found) = reader.read(offsets.collect_map(), FETCH_TIMEOUT) else { return };
        self.reader = Some(reader);
        for position in positions {
            self.cost += LAG_PAUSE_PER_CALL;
            let timestamp_ms = found.get(&(position.0.clone(), position.1)).copied();
            self.current.insert((*position).clone(), timestamp_ms);
        }
    }
}

fn links(client: &OwnClient) -> Links {
    client.links("millrace-lag", LAG_CALL_TIMEOUT_MS)
}

/// A group without its lag, and its offsets. `None` if the broker refuses this group alone.
fn describe(admin: &mut Admin, listing: GroupListing) -> Result<Option<(GroupLag, GroupProgress)>> {
    let kind = listing.kind();
    let progress = match admin.group_progress(&listing.group_id, kind) {
        Ok(progress) => progress,
        Err(error) if error.is_retriable() => return Err(error),
        Err(_) => return Ok(None),
    };
    let members = match listing.state.as_str() {
        "Empty" => Some(0),
        _ => {
            admin.group_details(&listing.group_id, Some(kind)).ok().map(|it| it.group.members.len())
        }
    };
    let GroupListing { group_id: id, state, .. } = listing;
    let is_stalled = !progress.stalls().is_empty();
    Ok(Some((GroupLag { id, kind, state, members, topics: Vec::new(), is_stalled }, progress)))
}

fn high_watermarks(admin: &mut Admin, partitions: Partitions) -> Result<ByPartition> {
    let mut ends = ByPartition::new();
    for some in Vec::from_iter(partitions).chunks(PARTITIONS_PER_REQUEST) {
        let listed = admin.list_offsets_of(&some.iter().cloned().collect(), OffsetSpec::Latest)?;
        ends.extend(listed.into_iter().filter_map(|(key, end)| Some((key, end.ok()?.offset))));
    }
    Ok(ends)
}
