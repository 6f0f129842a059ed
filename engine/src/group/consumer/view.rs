//! A group as tools see it.

use super::{
    super::call::consumer::{DescribedConsumer, DescribedConsumers},
    Group,
};
use crate::config::ConsumerGroupConfig;

impl Group {
    pub(in super::super) fn described(&self, settings: &ConsumerGroupConfig) -> DescribedConsumers {
        let members = self.members.iter().map(|(id, member)| DescribedConsumer {
            member_id: id.to_string(),
            epoch: member.progress().epoch,
            profile: (**member.profile()).clone(),
            assigned: member.progress().assigned.clone(),
            target: (*self.members.target(id)).clone(),
        });
        DescribedConsumers {
            state: self.members.state(),
            epoch: self.members.epoch(),
            assignment_epoch: self.members.target_epoch(),
            assignor: self.assignor(settings).name(),
            members: members.collect(),
        }
    }
}
