//! The requests of one measurement: committed offsets against high watermarks.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::{Duration, Instant},
};

use super::{
    ages::{Position, Sampler, Samples},
    group::{TopicLag, Tracked},
};
use crate::{
    client::{
        admin::{Admin, GroupProgress, OffsetSpec},
        error::Result,
        group::Partitions,
        lag::ByPartition,
    },
    limits::{LAG_PAUSE_PER_CALL, LAG_PAUSE_PER_OFFSET},
};

/// Partitions of one ListOffsets request, which stays below 1 MiB with the longest topic names.
const PARTITIONS_PER_REQUEST: usize = 3_000;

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
        for group in groups.iter_mut().take_while(|_| goes_on()) {
            cost += LAG_PAUSE_PER_CALL;
            match self.admin.group_progress(&group.listing().group_id, group.listing().kind()) {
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
        Ok(cost + LAG_PAUSE_PER_CALL * self.sampler.take_lookups())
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
        let mut lags: Vec<(Position, u64)> = Vec::new();
        for (key, committed) in progress.offsets() {
            if let Some(lag) = progress.lag(key, self.ends.get(key).copied()) {
                lags.push(((key.clone(), committed.offset), lag.unsigned_abs()));
            }
        }
        let (mut topics, mut samples) = (Vec::new(), Samples::default());
        for lags in lags.chunk_by(|((one, _), _), ((other, _), _)| one.0 == other.0) {
            let ((topic, _), _) = &lags[0].0;
            topics.push(TopicLag {
                topic: topic.clone(),
                records: lags.iter().map(|(_, lag)| lag).sum(),
                seconds: self.sampler.age(lags, &self.ends, earlier, &mut samples),
            });
        }
        (topics, samples)
    }
}
