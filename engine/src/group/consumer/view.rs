//! A group as tools see it.

use super::{
    super::{
        State,
        assignor::Assignment,
        call::consumer::{DescribedConsumer, DescribedConsumers},
        record::consumer::Phase,
    },
    Group, Member,
};
use crate::config::ConsumerGroupConfig;

impl Group {
    pub(in super::super) fn generation_and_size(&self) -> (i32, usize) {
        (self.target_epoch, self.members.len())
    }

    pub(in super::super) fn state(&self) -> State {
        let is_there = |member: &Member| {
            let standing = &member.standing;
            standing.phase == Phase::Stable && standing.epoch == self.target_epoch
        };
        if self.members.is_empty() {
            State::Empty
        } else if self.epoch.epoch > self.target_epoch {
            State::Assigning
        } else if self.members.values().all(is_there) {
            State::Stable
        } else {
            State::Reconciling
        }
    }

    pub(in super::super) fn described(&self, settings: &ConsumerGroupConfig) -> DescribedConsumers {
        let members = self.members.iter().map(|(id, member)| DescribedConsumer {
            member_id: id.to_string(),
            epoch: member.standing.epoch,
            profile: (*member.profile).clone(),
            assigned: member.standing.assigned.clone(),
            target: self.targets.get(id).map_or_else(Assignment::new, |it| (**it).clone()),
        });
        DescribedConsumers {
            state: self.state(),
            epoch: self.epoch.epoch,
            assignment_epoch: self.target_epoch,
            assignor: self.assignor(settings).name(),
            members: members.collect(),
        }
    }
}
