//! What each member is to have, computed apart from the group.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::super::{
    assignor::{Assignment, Assignor, Reader, Readers},
    record::{
        Record,
        consumer::{Matches, Part, Profile, record},
    },
    topics::View,
};
use crate::types::TopicId;

/// A group at one of its epochs, whose partitions are to be shared out.
#[derive(Clone, Debug)]
pub struct Assign {
    pub(super) group: String,
    /// The group keeps the same one for as long as it wants the answer.
    pub(super) token: Arc<()>,
    pub(super) epoch: i32,
    pub(super) assignor: Assignor,
    pub(super) members: Vec<Candidate>,
    pub(super) view: View,
}

/// A member at that epoch.
#[derive(Clone, Debug)]
pub(super) struct Candidate {
    pub(super) id: Arc<str>,
    pub(super) profile: Arc<Profile>,
    /// What its regular expression stands for, as far as that is known.
    pub(super) matches: Option<Arc<Matches>>,
    /// What it was to have before; `None` where that was never said.
    pub(super) before: Option<Arc<Assignment>>,
}

/// What each member is to have from an epoch on.
#[derive(Clone, Debug)]
pub struct Assigned {
    pub(super) group: String,
    pub(super) token: Arc<()>,
    pub(super) epoch: i32,
    /// Of those members alone for whom it is something else than before.
    pub(super) targets: Vec<Target>,
}

/// What a member is to have.
#[derive(Clone, Debug)]
pub(super) struct Target {
    pub(super) member_id: Arc<str>,
    pub(super) instance_id: Option<String>,
    pub(super) partitions: Arc<Assignment>,
    /// That says so.
    pub(super) record: Record,
}

impl Assign {
    /// Shares them out.
    pub(super) fn run(self) -> Assigned {
        let nothing = Assignment::new();
        let assignments = self.assignor.assign(&self.readers(&nothing));
        let members = self.members.iter().zip(assignments);
        let changed =
            members.filter(|(member, partitions)| member.before.as_deref() != Some(partitions));
        let target = |(member, partitions): (&Candidate, Assignment)| {
            let part = Part::Target(member.id.to_string(), Some(partitions.clone()));
            Target {
                member_id: member.id.clone(),
                instance_id: member.profile.instance_id.clone(),
                partitions: Arc::new(partitions),
                record: record(&self.group, &part),
            }
        };
        let targets = changed.map(target).collect();
        Assigned { group: self.group, token: self.token, epoch: self.epoch, targets }
    }

    /// The members as assignors see them. Those who say the same are looked at once.
    fn readers<'a>(&'a self, nothing: &'a Assignment) -> Readers<'a> {
        let mut readers = Readers::default();
        let mut indexes = BTreeMap::<(&BTreeSet<String>, &str), usize>::new();
        for member in &self.members {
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
        let matched = member.matches.iter().flat_map(|matches| &matches.topics);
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
