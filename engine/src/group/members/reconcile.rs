//! Moves a member to its target: it revokes first, and then takes what others have released.

use std::collections::BTreeSet;

use super::{Members, Progress, Protocol, Units};
use crate::group::{context::Context, record::consumer::Phase};

/// What a heartbeat says about its member.
pub(in crate::group) struct Report<'a, K> {
    /// What the member holds. `None` if it did not say.
    pub(in crate::group) owned: Option<&'a Units<K>>,
    /// Whether it subscribes to a key now. Its target may be older than its subscription.
    pub(in crate::group) subscribes: &'a dyn Fn(&K) -> bool,
    /// Whether it has just changed its subscription.
    pub(in crate::group) has_resubscribed: bool,
}

/// The inputs of one step.
struct Step<'a, K> {
    /// The epoch of the target.
    epoch: i32,
    target: &'a Units<K>,
    report: &'a Report<'a, K>,
    is_taken: &'a dyn Fn(&K, i32) -> bool,
}

impl<K: Clone + Ord> Step<'_, K> {
    /// Whether the member still holds any of `revoking`. A member that does not say so does.
    fn holds_any(&self, revoking: &Units<K>) -> bool {
        self.report.owned.is_none_or(|owned| {
            owned.iter().any(|(key, indexes)| {
                revoking.get(key).is_some_and(|revoking| !revoking.is_disjoint(indexes))
            })
        })
    }

    fn next(&self, from: &Progress<K>) -> Progress<K> {
        let waits = match from.phase {
            Phase::Stable => from.epoch == self.epoch,
            Phase::Unrevoked => self.holds_any(&from.revoking),
            Phase::Unreleased => false,
        };
        match waits {
            true if self.report.has_resubscribed => self.drop_unsubscribed(from),
            true => from.clone(),
            false => self.advance(from),
        }
    }

    /// Has a waiting member revoke what it no longer subscribes to.
    fn drop_unsubscribed(&self, from: &Progress<K>) -> Progress<K> {
        let (assigned, dropped): (Units<K>, Units<K>) =
            from.assigned.clone().into_iter().partition(|(key, _)| (self.report.subscribes)(key));
        if dropped.is_empty() {
            return from.clone();
        }
        let mut revoking = from.revoking.clone();
        for (key, indexes) in dropped {
            put(&mut revoking, &key, indexes);
        }
        if self.holds_any(&revoking) {
            Progress { phase: Phase::Unrevoked, assigned, revoking, ..from.clone() }
        } else {
            Progress { assigned, ..from.clone() }
        }
    }

    /// Moves a member as far towards its target as it can go now.
    fn advance(&self, from: &Progress<K>) -> Progress<K> {
        let (mut assigned, mut revoking) = (Units::new(), Units::new());
        for (key, indexes) in &from.assigned {
            let target = self.target.get(key).filter(|_| (self.report.subscribes)(key));
            let keeps = |index: &i32| target.is_some_and(|target| target.contains(index));
            let (kept, lost): (BTreeSet<i32>, _) = indexes.iter().copied().partition(keeps);
            put(&mut assigned, key, kept);
            put(&mut revoking, key, lost);
        }
        let moved = Progress { previous_epoch: from.epoch, ..Progress::default() };
        if !revoking.is_empty() && self.holds_any(&revoking) {
            // It keeps its epoch until it has revoked them.
            let (epoch, phase) = (from.epoch, Phase::Unrevoked);
            return Progress { epoch, phase, assigned, revoking, ..moved };
        }
        let mut phase = Phase::Stable;
        for (key, target) in self.target.iter().filter(|(key, _)| (self.report.subscribes)(key)) {
            let (taken, free): (BTreeSet<i32>, _) =
                target.iter().copied().partition(|index| (self.is_taken)(key, *index));
            if !taken.is_empty() {
                phase = Phase::Unreleased;
            }
            put(&mut assigned, key, free);
        }
        Progress { epoch: self.epoch, phase, assigned, ..moved }
    }
}

fn put<K: Clone + Ord>(units: &mut Units<K>, key: &K, indexes: BTreeSet<i32>) {
    if !indexes.is_empty() {
        units.entry(key.clone()).or_default().extend(indexes);
    }
}

impl<P: Protocol> Members<P> {
    /// A member's progress after one step towards `target`.
    pub(in crate::group) fn step(
        &self,
        id: &str,
        target: &Units<P::Key>,
        report: &Report<'_, P::Key>,
    ) -> Progress<P::Key> {
        let is_taken = &|key: &P::Key, index| P::is_taken(self, id, key, index);
        Step { epoch: self.target_epoch, target, report, is_taken }.next(self.member(id).progress())
    }

    /// Moves a member one step, if it can move. Returns whether its assignment has changed.
    pub(in crate::group) fn reconcile(
        &mut self,
        id: &str,
        report: &Report<'_, P::Key>,
        context: &mut Context<'_>,
    ) -> bool {
        let progress = self.member(id).progress();
        if progress.has_reached(self.target_epoch) && !report.has_resubscribed {
            return false;
        }
        let next = self.step(id, &self.target(id), report);
        if next == *progress {
            return false;
        }
        let has_changed = next.assigned != progress.assigned;
        self.set_progress(id, next, context);
        has_changed
    }
}
