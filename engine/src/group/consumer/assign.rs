//! What each member is to have, computed apart from the group.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::{
    super::{
        assignor::{self, Assignment, Assignor, Reader, Readers},
        members,
        record::consumer::Matches,
        topics::View,
    },
    protocol::Consumer,
};
use crate::types::TopicId;

type Candidate = members::Candidate<Consumer>;

/// What an assignment depends on, apart from the members.
pub(super) struct Inputs {
    pub(super) assignor: Assignor,
    /// The topics of each regular expression that has been resolved.
    pub(super) matches: BTreeMap<String, Arc<Matches>>,
    pub(super) view: View,
}

impl Inputs {
    /// The target of each member, in their order.
    pub(super) fn assign(&self, members: &[Candidate]) -> Vec<Assignment> {
        assignor::assign(self.assignor, &self.readers(members, &Assignment::new()))
    }

    /// The members as assignors see them. Those who say the same are looked at once.
    fn readers<'a>(&self, members: &'a [Candidate], nothing: &'a Assignment) -> Readers<'a> {
        let mut readers = Readers::default();
        let mut indexes = BTreeMap::<(&BTreeSet<String>, &str), usize>::new();
        for member in members {
            let profile = &*member.profile;
            let index = indexes.entry((&profile.topics, profile.expression.as_str()));
            let subscription = *index.or_insert_with(|| {
                readers.subscriptions.push(self.topics_of(member, &mut readers.topics));
                readers.subscriptions.len() - 1
            });
            readers.all.push(Reader {
                member_id: &member.id,
                instance_id: profile.instance_id.as_deref(),
                subscription,
                before: member.before.as_deref().unwrap_or(nothing),
            });
        }
        readers
    }

    /// The topics that a member reads, as far as they exist; notes how many partitions each has.
    fn topics_of(
        &self,
        member: &Candidate,
        partitions: &mut BTreeMap<TopicId, i32>,
    ) -> BTreeSet<TopicId> {
        let matches = self.matches.get(&member.profile.expression);
        let matched = matches.into_iter().flat_map(|matches| &matches.topics);
        let names = member.profile.topics.iter().chain(matched);
        let known = names.filter_map(|name| self.view.by_name(name));
        known
            .map(|topic| {
                partitions.insert(topic.id, topic.partitions);
                topic.id
            })
            .collect()
    }
}
