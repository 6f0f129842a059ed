//! What each member is to have, and until when that holds.

use std::{collections::BTreeMap, sync::Arc};

use super::{
    super::{assignor::Assignor, context::Context, record::consumer::Part, topics::View},
    Group,
    assign::{Assign, Assigned, Candidate, Target},
    work::Work,
};
use crate::config::ConsumerGroupConfig;

/// Names of topics that are passed over in the time of one step, where all members say the same.
const NAMES_PER_STEP: usize = 16;

impl Group {
    /// The assignor that most members ask for, or the first of the broker's.
    pub(super) fn assignor(&self, settings: &ConsumerGroupConfig) -> Assignor {
        let mut votes = BTreeMap::<&str, usize>::new();
        for name in self.members.values().filter_map(|member| member.profile.assignor.as_deref()) {
            *votes.entry(name).or_default() += 1;
        }
        let best = votes.into_iter().max_by_key(|(_, count)| *count);
        let best = best.and_then(|(name, _)| Assignor::of_name(name));
        best.unwrap_or_else(|| settings.default_assignor())
    }

    /// Has all targets computed anew if the group's epoch is ahead of them: at once where that is
    /// quick, else elsewhere, one after the other, while the members go on with the last ones.
    pub(super) fn assign(&mut self, context: &mut Context<'_>) {
        if self.epoch.epoch <= self.target_epoch || self.awaited.is_some() {
            return;
        }
        let is_quick = self.steps(context.view) <= context.settings.assign_steps_max;
        if !is_quick && self.target_epoch == 0 {
            // Nobody can be told the epoch 0, by which members join: first all have nothing.
            self.set_target_epoch(self.epoch.epoch, context);
            self.next_epoch(context);
        }
        let assign = self.question(context);
        if is_quick {
            self.take_assigned(assign.run(), context);
        } else {
            context.out.work.push(Work::Assign(assign));
        }
    }

    /// About how long it takes to compute all targets, in steps of some 200 ns.
    fn steps(&mut self, view: &View) -> usize {
        let partitions = self.summarize(view).partitions;
        let matched = self.tally.expressions().map(|(text, members)| {
            members * self.matches.get(text).map_or(0, |matched| matched.matches.topics.len())
        });
        let names = self.tally.names() + matched.sum::<usize>();
        let are_alike = self.tally.are_alike(self.members.len());
        let names = if are_alike { names / NAMES_PER_STEP } else { names };
        self.members.len() + partitions + names
    }

    /// The group as it is now, to be assigned. Only the answer to the last question is taken.
    fn question(&mut self, context: &Context<'_>) -> Assign {
        let token = Arc::new(());
        self.awaited = Some(token.clone());
        let members = self.members.iter().map(|(id, member)| Candidate {
            id: id.clone(),
            profile: member.profile.clone(),
            matches: self.matches.get(&member.profile.expression).map(|it| it.matches.clone()),
            before: self.targets.get(id).cloned(),
        });
        Assign {
            group: self.id.clone(),
            token,
            epoch: self.epoch.epoch,
            assignor: self.assignor(&context.settings.consumer),
            members: members.collect(),
            view: context.view.clone(),
        }
    }

    /// Takes new targets. Where the group has changed since they were asked for, they hold for the
    /// epoch that it had then, and the next ones are computed at once: a group that never comes to
    /// rest would else never be assigned. An answer to a group that was here before is dropped.
    pub(super) fn take_assigned(&mut self, assigned: Assigned, context: &mut Context<'_>) {
        let is_awaited = |token: &mut Arc<()>| Arc::ptr_eq(token, &assigned.token);
        if self.awaited.take_if(is_awaited).is_none() {
            return;
        }
        assert!(assigned.epoch > self.target_epoch, "targets are computed one after the other");
        for target in assigned.targets {
            self.set_target(target, context);
        }
        self.set_target_epoch(assigned.epoch, context);
        self.assign(context);
    }

    /// What a member is to have, or the next process of a static one that took its place since.
    fn set_target(&mut self, target: Target, context: &mut Context<'_>) {
        let Target { member_id, instance_id, partitions, record } = target;
        if self.members.contains_key(&member_id) {
            context.out.records.push(record);
            self.targets.insert(member_id, partitions);
            return;
        }
        let heir = instance_id.and_then(|instance_id| self.tally.instance(&instance_id).cloned());
        if let Some(heir) = heir {
            let part = Part::Target(heir.to_string(), Some((*partitions).clone()));
            self.write(&mut context.out.records, &part);
            self.targets.insert(heir, partitions);
        }
    }

    fn set_target_epoch(&mut self, epoch: i32, context: &mut Context<'_>) {
        self.target_epoch = epoch;
        self.write(&mut context.out.records, &Part::TargetEpoch(Some(epoch)));
    }

    /// The epoch that members can be led to: that of the group, or the one before it for which
    /// there are targets while those of the group's are being computed.
    pub(super) fn open_epoch(&self) -> i32 {
        if self.awaited.is_some() { self.target_epoch } else { self.epoch.epoch }
    }
}
