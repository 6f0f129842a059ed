//! What each member is to have, and until when that holds.

use std::collections::BTreeMap;

use super::{
    super::{
        assignor::Assignor, context::Context, record::consumer::Profile, topics::View,
        work::assign::Assigned,
    },
    Group,
    assign::Inputs,
};
use crate::config::ConsumerGroupConfig;

/// Names of topics that are passed over in the time of one step, where all members say the same.
const NAMES_PER_STEP: usize = 16;

impl Group {
    /// The assignor that most members ask for, or the first of the broker's.
    pub(super) fn assignor(&self, settings: &ConsumerGroupConfig) -> Assignor {
        let mut votes = BTreeMap::<&str, usize>::new();
        for name in self.members.profiles().filter_map(|profile| profile.assignor.as_deref()) {
            *votes.entry(name).or_default() += 1;
        }
        let best = votes.into_iter().max_by_key(|(_, count)| *count);
        let best = best.and_then(|(name, _)| Assignor::of_name(name));
        best.unwrap_or_else(|| settings.default_assignor())
    }

    /// Has all targets computed anew if the group's epoch is ahead of them: at once where that is
    /// quick, else elsewhere, one after the other, while the members go on with the last ones.
    pub(super) fn assign(&mut self, context: &mut Context<'_>) {
        if !self.members.needs_targets() {
            return;
        }
        let is_quick = self.steps(context.view) <= context.settings.assign_steps_max;
        if !is_quick && self.members.start_with_empty_targets(&mut context.out.records) {
            self.next_epoch(context);
        }
        let matches = self.matches.iter().map(|(text, it)| (text.clone(), it.matches.clone()));
        let inputs = Inputs {
            assignor: self.assignor(&context.settings.consumer),
            matches: matches.collect(),
            view: context.view.clone(),
        };
        self.members.assign(is_quick, move |members| inputs.assign(members), context);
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

    /// Takes targets from the compute pool, and starts the next ones if the group has changed.
    pub(super) fn take_assigned(&mut self, assigned: Assigned, context: &mut Context<'_>) {
        let successor = |old: &Profile| self.tally.instance(old.instance_id.as_ref()?).cloned();
        if self.members.take_assigned(assigned, successor, &mut context.out.records) {
            self.assign(context);
        }
    }
}
