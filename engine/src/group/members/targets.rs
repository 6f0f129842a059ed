//! The target assignment. A large one is computed on the compute pool, while the members continue
//! with the previous one.

use std::{any::Any, sync::Arc};

use super::{Members, Protocol, Units};
use crate::group::{
    context::Context,
    record::Record,
    work::{
        Work,
        assign::{Assign, Assigned},
    },
};

/// A member as an assignor sees it.
#[derive(Clone, Debug)]
pub(in crate::group) struct Candidate<P: Protocol> {
    pub(in crate::group) id: Arc<str>,
    pub(in crate::group) profile: Arc<P::Profile>,
    /// Its previous target, if it has had one.
    pub(in crate::group) before: Option<Arc<Units<P::Key>>>,
}

/// A member's changed target, with its record.
#[derive(Clone)]
struct Target<P: Protocol> {
    id: Arc<str>,
    profile: Arc<P::Profile>,
    units: Arc<Units<P::Key>>,
    record: Record,
}

impl<P: Protocol> Members<P> {
    pub(in crate::group) fn target_epoch(&self) -> i32 {
        self.target_epoch
    }

    pub(in crate::group) fn target(&self, id: &str) -> Arc<Units<P::Key>> {
        self.targets.get(id).cloned().unwrap_or_default()
    }

    /// The epoch that members can reach: the group epoch, or the target epoch while new targets
    /// are being computed.
    pub(in crate::group) fn open_epoch(&self) -> i32 {
        if self.awaited.is_some() { self.target_epoch } else { self.epoch }
    }

    /// Whether the targets are out of date, and none are being computed.
    pub(in crate::group) fn needs_targets(&self) -> bool {
        self.epoch > self.target_epoch && self.awaited.is_none()
    }

    /// Gives a group without targets empty ones, because no member can be told the epoch 0 while it
    /// waits. Returns whether it did, in which case the caller must raise the epoch.
    pub(in crate::group) fn start_with_empty_targets(&mut self, records: &mut Vec<Record>) -> bool {
        let is_first = self.target_epoch == 0;
        if is_first {
            self.set_target_epoch(self.epoch, records);
        }
        is_first
    }

    /// Computes the targets of the group epoch: at once if `is_quick`, and else as [`Work`].
    /// `assignor` returns a target for each candidate, in their order.
    pub(in crate::group) fn assign(
        &mut self,
        is_quick: bool,
        assignor: impl Fn(&[Candidate<P>]) -> Vec<Units<P::Key>> + Send + Sync + 'static,
        context: &mut Context<'_>,
    ) {
        let (group, token, epoch) = (self.group.clone(), Arc::new(()), self.epoch);
        self.awaited = Some(token.clone());
        let candidates = self.by_id.iter().map(|(id, member)| Candidate {
            id: id.clone(),
            profile: member.profile().clone(),
            before: self.targets.get(id).cloned(),
        });
        let candidates: Vec<Candidate<P>> = candidates.collect();
        let compute = move || {
            let targets = Arc::new(changed(&group, &candidates, assignor(&candidates)));
            Assigned { group: group.clone(), token: token.clone(), epoch, targets }
        };
        if is_quick {
            self.take_assigned(compute(), |_| None, &mut context.out.records);
        } else {
            context.out.work.push(Work::Assign(Assign(Arc::new(compute))));
        }
    }

    /// Takes new targets, and returns whether they were awaited. They hold for their own epoch even
    /// if the group has changed since, or a group that keeps changing would never be assigned.
    /// `successor` finds the member that has replaced a static one meanwhile.
    pub(in crate::group) fn take_assigned(
        &mut self,
        assigned: Assigned,
        successor: impl Fn(&P::Profile) -> Option<Arc<str>>,
        records: &mut Vec<Record>,
    ) -> bool {
        if self.awaited.take_if(|token| Arc::ptr_eq(token, &assigned.token)).is_none() {
            return false;
        }
        assert!(assigned.epoch > self.target_epoch, "targets are computed one after the other");
        let targets: Arc<dyn Any + Send + Sync> = assigned.targets;
        let targets = targets.downcast::<Vec<Target<P>>>().expect("the token is this group's");
        for Target { id, profile, units, record } in Arc::unwrap_or_clone(targets) {
            if self.contains(&id) {
                records.push(record);
                self.targets.insert(id, units);
            } else if let Some(successor) = successor(&profile) {
                self.set_target(successor, units, records);
            }
        }
        self.set_target_epoch(assigned.epoch, records);
        true
    }

    pub(super) fn set_target(
        &mut self,
        id: Arc<str>,
        units: Arc<Units<P::Key>>,
        records: &mut Vec<Record>,
    ) {
        records.push(P::target_record(&self.group, &id, Some(&units)));
        self.targets.insert(id, units);
    }

    fn set_target_epoch(&mut self, epoch: i32, records: &mut Vec<Record>) {
        self.target_epoch = epoch;
        records.push(P::target_epoch_record(&self.group, Some(epoch)));
    }
}

/// Those of `targets` that differ from their candidates' previous ones.
fn changed<P: Protocol>(
    group: &str,
    candidates: &[Candidate<P>],
    targets: Vec<Units<P::Key>>,
) -> Vec<Target<P>> {
    let all = candidates.iter().zip(targets);
    let changed = all.filter(|(member, units)| member.before.as_deref() != Some(units));
    let targets = changed.map(|(member, units)| Target {
        id: member.id.clone(),
        profile: member.profile.clone(),
        record: P::target_record(group, &member.id, Some(&units)),
        units: Arc::new(units),
    });
    targets.collect()
}
