//! How a member comes from what it has to what it is to have: it gives up first, then it takes what
//! others have given up.

use std::collections::BTreeSet;

use super::{
    super::{
        assignor::Assignment,
        context::Context,
        record::consumer::{Phase, Standing},
    },
    Group,
};
use crate::types::TopicId;

/// Where a member is to go, and what stands in its way.
pub(super) struct Way<'a> {
    /// The epoch of the target.
    pub(super) epoch: i32,
    pub(super) target: &'a Assignment,
    /// Whether it reads a topic by now; the target may be older.
    pub(super) reads: &'a dyn Fn(TopicId) -> bool,
    /// Whether it has just changed what it reads.
    pub(super) has_resubscribed: bool,
    /// What it has in its hands; `None` where it did not say.
    pub(super) owned: Option<&'a Assignment>,
    /// Whether somebody else owns a partition.
    pub(super) is_taken: &'a dyn Fn(TopicId, i32) -> bool,
}

impl Way<'_> {
    /// Whether the member still holds some of what it is to give up. Who says nothing does.
    fn holds_any(&self, revoking: &Assignment) -> bool {
        self.owned.is_none_or(|owned| {
            owned.iter().any(|(topic, partitions)| {
                revoking.get(topic).is_some_and(|revoking| !revoking.is_disjoint(partitions))
            })
        })
    }

    /// The next step from where a member stands; the same where there is none.
    pub(super) fn next(&self, from: &Standing) -> Standing {
        let waits = match from.phase {
            Phase::Stable => from.epoch == self.epoch,
            Phase::Unrevoked => self.holds_any(&from.revoking),
            Phase::Unreleased => false,
        };
        match waits {
            true if self.has_resubscribed => self.drop_unread(from),
            true => from.clone(),
            false => self.advance(from),
        }
    }

    /// Has a member that waits give up what it does not read any more.
    fn drop_unread(&self, from: &Standing) -> Standing {
        let (assigned, unread): (Assignment, Assignment) =
            from.assigned.clone().into_iter().partition(|(topic, _)| (self.reads)(*topic));
        if unread.is_empty() {
            return from.clone();
        }
        let mut revoking = from.revoking.clone();
        for (topic, partitions) in unread {
            revoking.entry(topic).or_default().extend(partitions);
        }
        if self.holds_any(&revoking) {
            Standing { phase: Phase::Unrevoked, assigned, revoking, ..from.clone() }
        } else {
            Standing { assigned, ..from.clone() }
        }
    }

    /// Leads a member towards its target as far as it can go now.
    fn advance(&self, from: &Standing) -> Standing {
        let (mut assigned, mut revoking) = (Assignment::new(), Assignment::new());
        for (topic, partitions) in &from.assigned {
            let target = self.target.get(topic).filter(|_| (self.reads)(*topic));
            let keeps = |partition: &i32| target.is_some_and(|target| target.contains(partition));
            let (kept, lost): (BTreeSet<i32>, _) = partitions.iter().copied().partition(keeps);
            put(&mut assigned, *topic, kept);
            put(&mut revoking, *topic, lost);
        }
        let moved = Standing { previous_epoch: from.epoch, ..Standing::default() };
        if !revoking.is_empty() && self.holds_any(&revoking) {
            // It keeps its epoch until it has given them up.
            let (epoch, phase) = (from.epoch, Phase::Unrevoked);
            return Standing { epoch, phase, assigned, revoking, ..moved };
        }
        let mut phase = Phase::Stable;
        for (topic, target) in self.target.iter().filter(|(topic, _)| (self.reads)(**topic)) {
            let (taken, free): (BTreeSet<i32>, _) =
                target.iter().copied().partition(|partition| (self.is_taken)(*topic, *partition));
            if !taken.is_empty() {
                phase = Phase::Unreleased;
            }
            put(&mut assigned, *topic, free);
        }
        Standing { epoch: self.epoch, phase, assigned, ..moved }
    }
}

fn put(assignment: &mut Assignment, topic: TopicId, partitions: BTreeSet<i32>) {
    if !partitions.is_empty() {
        assignment.entry(topic).or_default().extend(partitions);
    }
}

impl Group {
    /// Leads a member one step on, if there is one. Returns whether it may read other partitions
    /// now.
    pub(super) fn reconcile(
        &mut self,
        id: &str,
        owned: Option<&Assignment>,
        has_resubscribed: bool,
        context: &mut Context<'_>,
    ) -> bool {
        let member = self.member(id);
        let standing = &member.standing;
        let is_there = standing.phase == Phase::Stable && standing.epoch == self.target_epoch;
        if is_there && !has_resubscribed {
            return false;
        }
        let nothing = Assignment::new();
        let next = Way {
            epoch: self.target_epoch,
            target: self.targets.get(id).map_or(&nothing, |target| target),
            reads: &|topic| self.is_read(&member.profile, topic, context.view),
            has_resubscribed,
            owned,
            is_taken: &|topic, partition| {
                self.owners.get(&(topic, partition)).is_some_and(|owner| &**owner != id)
            },
        }
        .next(standing);
        if next == *standing {
            return false;
        }
        let has_others = next.assigned != standing.assigned;
        self.set_standing(id, next, context.now, &mut context.out.records);
        self.count(id, context.memory);
        has_others
    }
}
