//! The requests of one measurement: committed offsets against high watermarks.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, Ordering},
    time::{Duration, Instant},
};

use super::{
    ages::{Sampler, Samples, Standing},
    group::{TopicLag, Tracked},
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
    ) -> Self {
        sampler.begin_measurement();
        let (requested, ends) = Default::default();
        Self { admin, sampler, must_stop, start, requested, ends }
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
                Ok(progress) => read.push((group, progress)),
                Err(error) if error.is_retriable() => return Err(error),
                Err(_) => group.note_refusal(self.start),
            }
        }
        let partitions = read.iter().flat_map(|(_, it)| it.offsets().keys().cloned());
        let new: Vec<_> = partitions.filter(|key| self.requested.insert(key.clone())).collect();
        for some in new.chunks(PARTITIONS_PER_REQUEST) {
            let some = some.iter().cloned().collect();
            let listed = self.admin.list_offsets_of(&some, OffsetSpec::Latest)?.into_iter();
            self.ends.extend(listed.filter_map(|(key, end)| Some((key, end.ok()?.offset))));
        }
        for (group, progress) in read.into_iter().take_while(|_| goes_on()) {
            let (topics, samples) = self.topics(&progress, group.samples());
            let members = self.members(group);
            group.note_progress(&progress, samples, self.start);
            group.publish(members, topics, !progress.stalls().is_empty());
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

    fn members(&mut self, group: &Tracked) -> Option<usize> {
        if !group.has_members() {
            return Some(0);
        }
        let listing = group.listing();
        let details = self.admin.group_details(&listing.group_id, Some(listing.kind()));
        details.ok().map(|it| it.group.members.len())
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
