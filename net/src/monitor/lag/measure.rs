//! Chooses the groups of each measurement.
//!
//! Groups that are in use are measured every time. The others share a fixed budget, so that any
//! number of abandoned groups delays no measurement.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    sync::{Arc, atomic::AtomicBool},
    time::{Duration, Instant},
};

use millrace_engine::{
    limits::NODE_ID_STEP,
    types::{NodeId, lean::LeanSort},
};

use super::{
    super::own_client::OwnClient,
    ages::Sampler,
    group::{GroupLag, Tracked},
    links,
    round::Round,
};
use crate::client::{
    admin::{Admin, GroupListing},
    error::Result,
};

/// The checkpoints of `millrace mirror`, which stay behind for ever after a cut-over.
const MIRROR_GROUP: &str = "__millrace_mirror";

/// The unused groups that are measured before the first check of the budget.
const GROUPS_PER_STEP: usize = 16;

/// The most that are measured between two checks.
const GROUPS_PER_STEP_MAX: usize = 128;

/// The time after which a pass over unused groups ends, whatever is left of its budget.
const PASS_TIME_MAX: Duration = Duration::from_millis(500);

pub(super) struct Measurer {
    client: OwnClient,
    admin: Option<Admin>,
    sampler: Sampler,
    /// Sorted by ID.
    groups: Vec<Tracked>,
    /// The brokers that have listed them, with the versions of their lists.
    versions: Vec<(i32, Option<u64>)>,
    /// For the groups that were active last. Their consumers may have crashed.
    recent: Budget,
    /// For all other unused groups, in turn.
    rotating: Budget,
}

impl Measurer {
    pub(super) fn new(client: &OwnClient, interval: Duration) -> Self {
        Self {
            client: client.clone(),
            admin: None,
            sampler: Sampler::new(client),
            groups: Vec::new(),
            versions: Vec::new(),
            recent: Budget::new(interval / 2),
            rotating: Budget::new(interval / 2),
        }
    }

    /// The lag of the groups of `node` or of all nodes, and the shortest pause before the next
    /// measurement.
    pub(super) fn measure(
        &mut self,
        node: Option<NodeId>,
        must_stop: &AtomicBool,
    ) -> Result<(Vec<Arc<GroupLag>>, Duration)> {
        // After a failure, the next measurement connects again.
        let mut admin =
            self.admin.take().map_or_else(|| Admin::connect_through(links(&self.client)), Ok)?;
        let now = Instant::now();
        self.list_if_changed(&mut admin, node, now)?;

        let mut round = Round::new(&mut admin, &mut self.sampler, must_stop, now, node.is_none());
        let (mut in_use, mut unused): (Vec<_>, Vec<_>) =
            self.groups.iter_mut().partition(|it| it.is_in_use(now));
        let pause = round.measure(&mut in_use)?;
        unused.lean_sort_by_key(|it| (it.measured_at().is_some(), Reverse(it.active_at())));
        let new_count = unused.partition_point(|it| it.measured_at().is_none());
        let (new, known) = unused.split_at_mut(new_count);
        Budget::new(Duration::MAX).spend(&mut round, new)?;
        let recent_count = self.recent.spend(&mut round, known)?;
        let rest = &mut known[recent_count..];
        rest.lean_sort_by_key(|it| it.measured_at());
        self.rotating.spend(&mut round, rest)?;

        self.admin = Some(admin);
        Ok((self.groups.iter().filter_map(Tracked::lag).collect(), pause))
    }

    fn list_if_changed(
        &mut self,
        admin: &mut Admin,
        node: Option<NodeId>,
        now: Instant,
    ) -> Result<()> {
        // With per-core listeners, a node is several brokers.
        let is_wanted = |id| node.is_none_or(|it| it.0 % NODE_ID_STEP == id % NODE_ID_STEP);
        let versions = admin.group_list_versions(is_wanted)?;
        if versions == self.versions && versions.iter().all(|it| it.1.is_some()) {
            return Ok(());
        }
        let mut listed = BTreeMap::new();
        for &(node_id, _) in &versions {
            let groups = admin.groups_at(node_id)?.into_iter();
            listed.extend(groups.map(|it| (it.group_id.clone(), (it, node_id))));
        }
        listed.remove(MIRROR_GROUP);
        self.track(listed.into_values(), now);
        self.versions = versions;
        Ok(())
    }

    /// Adds the new groups of `listed`, which is sorted by ID, and forgets those that it lacks.
    fn track(&mut self, listed: impl Iterator<Item = (GroupListing, i32)>, now: Instant) {
        let mut earlier = std::mem::take(&mut self.groups).into_iter().peekable();
        self.groups.extend(listed.map(|(listing, node_id)| {
            while earlier.next_if(|it| it.listing().group_id < listing.group_id).is_some() {}
            match earlier.next_if(|it| it.listing().group_id == listing.group_id) {
                Some(group) => group.relisted(listing, node_id),
                None => Tracked::new(listing, node_id, now),
            }
        }));
    }
}

/// The cost that a pass may have in each measurement. An excess counts against the next ones.
struct Budget {
    limit: Duration,
    spent: Duration,
}

impl Budget {
    fn new(limit: Duration) -> Self {
        Self { limit, spent: Duration::ZERO }
    }

    /// Measures the first of `groups`, and returns how many.
    fn spend(&mut self, round: &mut Round<'_>, groups: &mut [&mut Tracked]) -> Result<usize> {
        self.spent = self.spent.saturating_sub(self.limit);
        let (start, mut count, mut step) = (Instant::now(), 0, GROUPS_PER_STEP);
        while count < groups.len() && self.spent < self.limit && start.elapsed() < PASS_TIME_MAX {
            let end = groups.len().min(count + step);
            let cost = round.measure(&mut groups[count..end])?;
            (self.spent, count) = (self.spent + cost, end);
            // Larger steps need fewer requests.
            let has_room =
                self.spent + 2 * cost <= self.limit && start.elapsed() < PASS_TIME_MAX / 4;
            step = if has_room { GROUPS_PER_STEP_MAX.min(2 * step) } else { GROUPS_PER_STEP };
        }
        Ok(count)
    }
}
