//! Who may commit, fetch and delete the offsets of a streams group.

use std::{collections::BTreeMap, sync::Arc};

use super::Group;
use crate::group::{
    call::{CommitOffsets, Committed, Refusal},
    offsets::Use,
    streams::Role,
};

impl Group {
    /// The topics that the topology reads, each with the ID of its subtopology.
    fn input_topics(&self) -> impl Iterator<Item = (&str, &Arc<str>)> {
        let all = self.application.iter().flat_map(|it| &it.topology().subtopologies);
        all.flat_map(|it| it.inputs().map(move |topic| (topic, &it.id)))
    }

    pub(in crate::group) fn use_of_offsets(&self) -> Use {
        let read = self.input_topics().filter(|_| !self.is_empty());
        let topics = read.map(|(topic, _)| topic.to_owned()).collect();
        Use { topics: Some(topics), is_settled: true, unused_since_ms: None }
    }

    /// An older member epoch is valid if the member has owned all these tasks ever since. A
    /// rebalance would otherwise abort the transactions of tasks that it does not move.
    pub(in crate::group) fn check_commit(&self, commit: &CommitOffsets) -> Result<(), Refusal> {
        let caller = &commit.caller;
        if caller.generation < 0 && self.is_empty() {
            return Ok(());
        }
        let member = self.members.get(&caller.member_id).ok_or(Refusal::UnknownMember)?;
        if !commit.can_tell_epochs {
            return Err(Refusal::UnsupportedVersion);
        }
        if caller.generation >= member.progress().epoch {
            return self.check_epoch(&caller.member_id, caller.generation);
        }
        let readers: BTreeMap<_, _> = self.input_topics().collect();
        let is_still_owned = |offset: &Committed| {
            let key = readers.get(&*offset.topic).map(|id| (Role::Active, Arc::clone(id)));
            let since = key.and_then(|key| member.assignment_epoch(key, offset.partition));
            since.is_some_and(|epoch| epoch <= caller.generation)
        };
        if commit.offsets.iter().all(is_still_owned) { Ok(()) } else { Err(Refusal::StaleEpoch) }
    }

    pub(in crate::group) fn check_epoch(&self, member_id: &str, epoch: i32) -> Result<(), Refusal> {
        let member = self.members.get(member_id).ok_or(Refusal::UnknownMember)?;
        if member.progress().epoch == epoch { Ok(()) } else { Err(Refusal::StaleEpoch) }
    }
}
