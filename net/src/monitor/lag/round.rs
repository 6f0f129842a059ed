//! The requests of one measurement: committed offsets against high watermarks.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use super::{
    ages::{Sampler, Samples, Standing},
    group::{Members, TopicLag, Tracked},
};
use crate::{
    client::{
        admin::{Admin, GroupKind, GroupProgress, OffsetSpec},
        error::Result,
        group::Partitions,
        lag::ByPartition,
    },
    limits::{LAG_PAUSE_PER_CALL, LAG_PAUSE_PER_LOOKUP, LAG_PAUSE_PER_OFFSET},
};

/// Partitions of one ListOffsets request, which stays below 1 MiB with the longest topic names.
const PARTITIONS_PER_REQUEST: usize = 3_000;

/// Groups of one OffsetFetch request, which stays below 1 MiB with the longest IDs.
const GROUPS_PER_REQUEST: usize = 30;

pub(super) struct Round<'a> {
    admin: &'a mut Admin,
    sampler: &'a mut Sampler,
    must_stop: &'a AtomicBool,
    start: Instant,
    is_for_console: bool,
    /// The partitions whose high watermark was requested, and the results.
    requested: Partitions,
    ends: ByPartition,
}

impl<'a> Round<'a> {
    pub(super) fn new(
        admin: &'a mut Admin,
        sampler: &'a mut Sampler,
        must_stop: &'a AtomicBool,
        start: Instant,
        is_for_console: bool,
    ) -> Self {
        sampler.begin_measurement();
        let (requested, ends) = Default::default();
        Self { admin, sampler, must_stop, start, is_for_console, requested, ends }
    }

    /// Measures `groups`, and returns the cost: the pause that this work calls for.
    pub(super) fn measure(&mut self, groups: &mut [&mut Tracked]) -> Result<Duration> {
        let must_stop = self.must_stop;
        let goes_on = || !must_stop.load(Ordering::Acquire);
        let (mut read, mut cost) = (Vec::new(), Duration::ZERO);
        let found = self.read_together(groups)?;
        for (group, found) in groups.iter_mut().zip(found).take_while(|_| goes_on()) {
            cost += LAG_PAUSE_PER_CALL;
            let (id, kind) = (&group.listing().group_id, group.listing().kind());
            match found.map_or_else(|| self.admin.group_progress(id, kind), Ok) {
                Ok(progress) => read.push((self.members(group), group, progress)),
                Err(error) if error.is_retriable() => return Err(error),
                Err(_) => group.note_refusal(self.start),
            }
        }
        let counted = read.iter().filter(|_| self.is_for_console);
        let fresh: Partitions = counted.flat_map(|it| uncommitted(&it.0, &it.2).cloned()).collect();
        let partitions = read.iter().flat_map(|it| it.2.offsets().keys()).chain(&fresh).cloned();
        let new: Vec<_> = partitions.filter(|key| self.requested.insert(key.clone())).collect();
        let starts = self.list(&Vec::from_iter(fresh), OffsetSpec::Earliest)?;
        let ends = self.list(&new, OffsetSpec::Latest)?;
        self.ends.extend(ends);
        for (members, group, progress) in read.into_iter().take_while(|_| goes_on()) {
            let (topics, samples) = self.topics(&progress, group.samples());
            let retained = self.retained(uncommitted(&members, &progress), &starts);
            let unknown = self.unknown(&members, &progress);
            group.note_progress(&progress, samples, self.start);
            group.publish(&members, topics, retained, unknown, !progress.stalls().is_empty());
            cost += LAG_PAUSE_PER_OFFSET.mul_f64(progress.offsets().len() as f64);
        }
        Ok(cost + LAG_PAUSE_PER_LOOKUP * self.sampler.take_lookups())
    }

    /// The progress of each group, or `None` if it needs a request of its own.
    fn read_together(&mut self, groups: &[&mut Tracked]) -> Result<Vec<Option<GroupProgress>>> {
        let (mut by_node, mut found) = (BTreeMap::<_, Vec<_>>::new(), vec![None; groups.len()]);
        for (at, group) in groups.iter().enumerate() {
            if group.listing().kind() != GroupKind::Share {
                by_node.entry(group.node_id()).or_default().push(at);
            }
        }
        for (node_id, places) in by_node {
            let goes_on = |_: &_| !self.must_stop.load(Ordering::Acquire);
            for some in places.chunks(GROUPS_PER_REQUEST).take_while(goes_on) {
                let ids: Vec<_> = some.iter().map(|at| &*groups[*at].listing().group_id).collect();
                let each = self.admin.progress_at(node_id, &ids)?;
                some.iter().zip(each).for_each(|(at, progress)| found[*at] = progress);
            }
        }
        Ok(found)
    }

    /// The offsets that the leaders have given.
    fn list(&mut self, partitions: &[(Arc<str>, i32)], spec: OffsetSpec) -> Result<ByPartition> {
        let mut offsets = ByPartition::new();
        for some in partitions.chunks(PARTITIONS_PER_REQUEST) {
            let listed = self.admin.list_offsets_of(&some.iter().cloned().collect(), spec)?;
            offsets.extend(listed.into_iter().filter_map(|(key, it)| Some((key, it.ok()?.offset))));
        }
        Ok(offsets)
    }

    /// The records that `partitions` hold, by topic.
    fn retained<'b>(
        &self,
        partitions: impl Iterator<Item = &'b (Arc<str>, i32)>,
        starts: &ByPartition,
    ) -> Vec<(Arc<str>, u64)> {
        let mut topics = BTreeMap::<_, u64>::new();
        for key in partitions {
            if let Some((start, end)) = starts.get(key).zip(self.ends.get(key)) {
                *topics.entry(key.0.clone()).or_default() += (end - start).max(0).unsigned_abs();
            }
        }
        topics.into_iter().collect()
    }

    /// The topic of each partition whose lag could not be measured.
    fn unknown(&self, members: &Members, progress: &GroupProgress) -> Vec<Arc<str>> {
        let committed = progress.offsets().iter().filter(|it| it.1.offset >= 0).map(|it| it.0);
        let committed =
            committed.filter(|key| progress.lag(key, self.ends.get(*key).copied()).is_none());
        let fresh = uncommitted(members, progress)
            .filter(|key| self.is_for_console && !self.ends.contains_key(*key));
        committed.chain(fresh).chain(progress.errors().keys()).map(|key| key.0.clone()).collect()
    }

    fn members(&mut self, group: &Tracked) -> Members {
        if !group.has_members() {
            return Members { count: Some(0), ..Members::default() };
        }
        let listing = group.listing();
        let details = self.admin.group_details(&listing.group_id, Some(listing.kind()));
        details.map_or_else(
            |_| Members::default(),
            |it| Members {
                count: Some(it.group.members.len()),
                assigned: it.group.members.into_iter().flat_map(|it| it.partitions).collect(),
            },
        )
    }

    fn topics(&mut self, progress: &GroupProgress, earlier: &Samples) -> (Vec<TopicLag>, Samples) {
        let committed = progress.offsets().iter().filter(|(_, it)| it.offset >= 0);
        let standings = committed.map(|(key, committed)| Standing {
            position: (key.clone(), committed.offset),
            lag: progress.lag(key, self.ends.get(key).copied()).map(i64::unsigned_abs),
        });
        let standings: Vec<_> = standings.collect();
        let mut samples = Samples::default();
        let topics = standings.chunk_by(|one, other| one.topic() == other.topic());
        let topics = topics.map(|it| self.sampler.measure(it, &self.ends, earlier, &mut samples));
        let topics = topics.collect();
        (topics, samples)
    }
}

/// The assigned partitions without a committed offset.
fn uncommitted<'a>(
    members: &'a Members,
    progress: &'a GroupProgress,
) -> impl Iterator<Item = &'a (Arc<str>, i32)> {
    members
        .assigned
        .iter()
        .filter(|key| progress.offsets().get(*key).is_none_or(|it| it.offset < 0))
}
