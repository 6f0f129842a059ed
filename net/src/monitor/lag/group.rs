//! What is remembered of a group between measurements, and whether the group is in use.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use super::{
    ages::Samples,
    stuck::{Stuck, Waits},
};
use crate::client::{
    admin::{GroupKind, GroupListing, GroupProgress},
    group::Partitions,
};

/// How long a group without members is in use after its offsets were seen to move. Flink, for
/// example, assigns partitions itself, and commits only at checkpoints.
const IN_USE_AFTER_COMMIT: Duration = Duration::from_secs(15 * 60);

const EMPTY: &str = "Empty";

pub(in crate::monitor) struct GroupLag {
    pub(in crate::monitor) id: String,
    pub(in crate::monitor) kind: GroupKind,
    pub(in crate::monitor) state: String,
    /// `None` if the group could not be described.
    pub(in crate::monitor) members: Option<usize>,
    pub(in crate::monitor) topics: Vec<TopicLag>,
    /// Whether it is a share group that waits for an operator.
    pub(in crate::monitor) is_stalled: bool,
    pub(in crate::monitor) stuck: Vec<Stuck>,
    /// For each topic, the records of the assigned partitions that have no committed offset. They
    /// are counted only for the console.
    pub(in crate::monitor) uncommitted: Vec<(Arc<str>, u64)>,
    /// The topic of each partition whose lag is unknown, or only known from an earlier end.
    pub(in crate::monitor) unknown: Vec<Arc<str>>,
    pub(in crate::monitor) measured_at: Option<Instant>,
    /// The start of the last measurement that has found it in use.
    pub(in crate::monitor) used_at: Option<Instant>,
}

pub(in crate::monitor) struct TopicLag {
    pub(in crate::monitor) topic: Arc<str>,
    /// The sum over the partitions with a committed offset; `None` if no partition's end is known.
    pub(in crate::monitor) records: Option<u64>,
    /// The age of the oldest unread record that was sampled; `None` if none could be read.
    pub(in crate::monitor) seconds: Option<f64>,
    /// The partitions whose end or record could not be read. Both figures may then be too low.
    pub(in crate::monitor) unmeasured: usize,
}

/// What is known of a group's members.
#[derive(Default)]
pub(super) struct Members {
    /// `None` if the group could not be described.
    pub(super) count: Option<usize>,
    pub(super) assigned: Partitions,
}

/// A listed group. Each of its times is the start of a measurement.
pub(super) struct Tracked {
    listing: GroupListing,
    /// The broker that has listed it.
    node_id: i32,
    /// `None` if the broker refuses to show the group's offsets.
    lag: Option<Arc<GroupLag>>,
    samples: Samples,
    waits: Waits,
    /// The number and the sum of its offsets, if it had no members when they were read.
    offsets: Option<(usize, i64)>,
    appeared_at: Instant,
    measured_at: Option<Instant>,
    committed_at: Option<Instant>,
    used_at: Option<Instant>,
}

impl Tracked {
    pub(super) fn new(listing: GroupListing, node_id: i32, appeared_at: Instant) -> Self {
        let (lag, samples, offsets, measured_at, committed_at, used_at) = Default::default();
        let mut group = Self {
            listing,
            node_id,
            lag,
            samples,
            waits: Waits::default(),
            offsets,
            appeared_at,
            measured_at,
            committed_at,
            used_at,
        };
        let members = Members { count: Some(0), ..Members::default() };
        group.publish(&members, Vec::new(), Vec::new(), Vec::new(), false);
        group
    }

    /// Takes a newer listing. A group whose state has changed is measured as if it were new.
    pub(super) fn relisted(self, listing: GroupListing, node_id: i32) -> Self {
        let measured_at = self.measured_at.filter(|_| listing == self.listing);
        Self { listing, node_id, measured_at, ..self }
    }

    pub(super) fn listing(&self) -> &GroupListing {
        &self.listing
    }

    pub(super) fn node_id(&self) -> i32 {
        self.node_id
    }

    pub(super) fn lag(&self) -> Option<Arc<GroupLag>> {
        self.lag.clone()
    }

    pub(super) fn samples(&self) -> &Samples {
        &self.samples
    }

    pub(super) fn measured_at(&self) -> Option<Instant> {
        self.measured_at
    }

    /// When it was last in use, or else when it appeared.
    pub(super) fn active_at(&self) -> Instant {
        self.used_at.unwrap_or(self.appeared_at)
    }

    pub(super) fn has_members(&self) -> bool {
        self.listing.state != EMPTY
    }

    pub(super) fn is_in_use(&self, now: Instant) -> bool {
        self.has_members() || self.committed_at.is_some_and(|at| now - at < IN_USE_AFTER_COMMIT)
    }

    pub(super) fn note_refusal(&mut self, now: Instant) {
        (self.lag, self.measured_at) = (None, Some(now));
    }

    pub(super) fn note_progress(
        &mut self,
        progress: &GroupProgress,
        samples: Samples,
        now: Instant,
    ) {
        let count = progress.offsets().len();
        let sum = progress.offsets().values().map(|it| it.offset).fold(0, i64::wrapping_add);
        // Offsets that expire or go with their topic change the count, and are no sign of use.
        if !self.has_members() && self.offsets.is_some_and(|it| it.0 == count && it.1 != sum) {
            self.committed_at = Some(now);
        }
        self.offsets = (!self.has_members()).then_some((count, sum));
        (self.samples, self.measured_at) = (samples, Some(now));
        if self.is_in_use(now) {
            self.used_at = Some(now);
        }
    }

    /// Sets what the metrics and the console show until the group is measured again.
    pub(super) fn publish(
        &mut self,
        members: &Members,
        topics: Vec<TopicLag>,
        uncommitted: Vec<(Arc<str>, u64)>,
        unknown: Vec<Arc<str>>,
        is_stalled: bool,
    ) {
        let waiting = self.samples.waiting().filter(|it| members.assigned.contains(&it.0));
        let stuck = self.waits.update(waiting, self.measured_at.unwrap_or(self.appeared_at));
        let members = members.count;
        let (id, state) = (self.listing.group_id.clone(), self.listing.state.clone());
        let (kind, used_at) = (self.listing.kind(), self.used_at);
        self.lag = Some(Arc::new(GroupLag {
            id,
            kind,
            state,
            members,
            topics,
            is_stalled,
            stuck,
            uncommitted,
            unknown,
            measured_at: self.measured_at,
            used_at,
        }));
    }
}
