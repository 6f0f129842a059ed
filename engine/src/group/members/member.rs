//! One member: its profile, how far it has followed its group, and its deadlines.

use std::{collections::BTreeMap, sync::Arc};

use super::{Protocol, Units, assignment_epochs::AssignmentEpochs};
use crate::group::{
    call::{Refusal, consumer::epoch},
    memory::{Held, Memory},
    pace::Seat,
    record::consumer::Phase,
};

/// The approximate memory of each partition or task of a member.
const UNIT_BYTES: usize = 128;

/// How far a member has followed its group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::group) struct Progress<K> {
    /// The member epoch: 0 for a new member, and -2 for a static member that is away.
    pub(in crate::group) epoch: i32,
    /// The epoch that the member sends if it has missed the last response.
    pub(in crate::group) previous_epoch: i32,
    pub(in crate::group) phase: Phase,
    pub(in crate::group) assigned: Units<K>,
    /// What the member must revoke. It owns these until it reports that it has.
    pub(in crate::group) revoking: Units<K>,
}

impl<K> Default for Progress<K> {
    fn default() -> Self {
        let (assigned, revoking) = (Units::new(), Units::new());
        Self { epoch: 0, previous_epoch: 0, phase: Phase::Stable, assigned, revoking }
    }
}

impl<K: Clone + Ord> Progress<K> {
    /// Every partition or task that the member owns.
    pub(super) fn owned(&self) -> impl Iterator<Item = (K, i32)> {
        let all = self.assigned.iter().chain(&self.revoking);
        all.flat_map(|(key, indexes)| indexes.iter().map(move |index| (key.clone(), *index)))
    }

    pub(in crate::group) fn has_reached(&self, target_epoch: i32) -> bool {
        self.phase == Phase::Stable && self.epoch == target_epoch
    }

    /// Checks the epoch of a heartbeat. The previous epoch is valid too, if the member reports
    /// nothing as `owned` that it is not assigned: it has then only missed a response.
    pub(in crate::group) fn check_epoch(
        &self,
        sent: i32,
        owned: Option<&Units<K>>,
    ) -> Result<(), Refusal> {
        let is_assigned = |owned: &Units<K>| {
            owned.iter().all(|(key, it)| self.assigned.get(key).is_some_and(|of| it.is_subset(of)))
        };
        let is_valid = [epoch::JOIN, self.epoch].contains(&sent)
            || sent < self.epoch && sent == self.previous_epoch && owned.is_some_and(is_assigned);
        if is_valid { Ok(()) } else { Err(Refusal::FencedEpoch) }
    }
}

/// See the module.
#[derive(Debug)]
pub(in crate::group) struct Member<P: Protocol> {
    profile: Arc<P::Profile>,
    progress: Progress<P::Key>,
    assignment_epochs: AssignmentEpochs<P::Key>,
    /// The end of its session, in monotonic ms.
    expires_at_ms: u64,
    revoke_by_ms: Option<u64>,
    held: Held,
    pub(super) seat: Seat,
    pub(in crate::group) local: P::Local,
}

impl<P: Protocol> Member<P> {
    pub(super) fn new() -> Self {
        Self {
            profile: Arc::default(),
            progress: Progress::default(),
            assignment_epochs: AssignmentEpochs::new(),
            expires_at_ms: u64::MAX,
            revoke_by_ms: None,
            held: Held::default(),
            seat: Seat::default(),
            local: P::Local::default(),
        }
    }

    pub(in crate::group) fn profile(&self) -> &Arc<P::Profile> {
        &self.profile
    }

    pub(in crate::group) fn progress(&self) -> &Progress<P::Key> {
        &self.progress
    }

    /// The member epoch since which it owns a partition or task, if it does.
    pub(in crate::group) fn assignment_epoch(&self, key: P::Key, index: i32) -> Option<i32> {
        self.assignment_epochs.of(&(key, index))
    }

    /// Takes the assignment epochs from a record that has them.
    pub(in crate::group) fn restore_assignment_epochs(
        &mut self,
        stored: &BTreeMap<(P::Key, i32), i32>,
    ) {
        self.assignment_epochs.restore(stored);
    }

    /// Whether it is a static member that has left and will be back.
    pub(in crate::group) fn is_away(&self) -> bool {
        self.progress.epoch == epoch::LEAVE_FOR_NOW
    }

    /// Restarts its session.
    pub(in crate::group) fn heard_of(&mut self, now_ms: u64, session_timeout_ms: i32) {
        let timeout_ms = P::session_timeout_ms(&self.profile).unwrap_or(session_timeout_ms);
        self.expires_at_ms = after(now_ms, timeout_ms);
    }

    pub(super) fn set_profile(&mut self, profile: Arc<P::Profile>) {
        self.profile = profile;
    }

    pub(super) fn move_to(&mut self, progress: Progress<P::Key>) {
        self.assignment_epochs = self.assignment_epochs.next(&self.progress, &progress);
        self.progress = progress;
    }

    /// Restarts its time to revoke, if it has anything to revoke.
    pub(super) fn watch_revocation(&mut self, now_ms: u64) {
        let is_due = self.progress.phase == Phase::Unrevoked && !self.is_away();
        let timeout_ms = P::revocation_timeout_ms(&self.profile).filter(|_| is_due);
        self.revoke_by_ms = timeout_ms.map(|timeout_ms| after(now_ms, timeout_ms));
    }

    /// Its earliest deadline.
    pub(super) fn due_ms(&self) -> u64 {
        let others = [self.revoke_by_ms, P::deadline_ms(&self.local)];
        others.into_iter().flatten().fold(self.expires_at_ms, u64::min)
    }

    /// Counts its memory, in place of what was counted before.
    pub(super) fn count(&mut self, memory: &Memory, group: &str, id: &str) {
        let units_bytes = UNIT_BYTES * self.progress.owned().count();
        let own_bytes = id.len() + P::profile_bytes(&self.profile) + units_bytes;
        self.held = Held::new(memory, group, own_bytes);
    }
}

fn after(now_ms: u64, timeout_ms: i32) -> u64 {
    now_ms + u64::from(timeout_ms.max(0).unsigned_abs())
}
