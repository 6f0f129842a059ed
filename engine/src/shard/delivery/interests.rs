//! What a share session knows about each of its partitions, and which of them a fetch must visit.

use std::collections::BTreeMap;

use super::waiters::Availability;
use crate::types::TopicPartition;

#[derive(Default)]
struct Interest {
    is_wanted: bool,
    /// `None` if the session must attach before it fetches.
    availability: Option<Availability>,
    /// Whether the share-partition is known to have the session among its waiters.
    is_waiter: bool,
}

/// The partitions in which a session may have locks.
#[derive(Default)]
pub(super) struct Interests {
    all: BTreeMap<TopicPartition, Interest>,
    /// The list of the last fetch, unless a partition has been forgotten since.
    wanted: Option<Vec<TopicPartition>>,
}

impl Interests {
    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(super) fn into_partitions(self) -> impl Iterator<Item = TopicPartition> {
        self.all.into_keys()
    }

    /// Takes the partitions of a fetch. Returns those of the last fetch that it lacks.
    pub(super) fn want(&mut self, wanted: &[TopicPartition]) -> Vec<TopicPartition> {
        if self.wanted.as_deref() == Some(wanted) {
            return Vec::new();
        }
        let mut dropped = Vec::new();
        for (id, interest) in &mut self.all {
            dropped.extend(std::mem::take(&mut interest.is_wanted).then_some(*id));
        }
        wanted.iter().for_each(|id| self.all.entry(*id).or_default().is_wanted = true);
        self.wanted = Some(wanted.to_vec());
        dropped.retain(|id| !self.all[id].is_wanted);
        dropped
    }

    pub(super) fn forget(&mut self, id: TopicPartition, is_deleted: bool) {
        if is_deleted {
            self.all.remove(&id);
            self.wanted = None;
        }
        self.expire_attachment(id);
    }

    pub(super) fn attach(&mut self, id: TopicPartition, availability: Availability) {
        let interest = self.all.get_mut(&id).expect("only a wanted partition is attached");
        (interest.availability, interest.is_waiter) = (Some(availability), false);
    }

    pub(super) fn expire_attachment(&mut self, id: TopicPartition) {
        self.all.entry(id).and_modify(|it| it.availability = None);
    }

    pub(super) fn expire_attachments(&mut self) {
        self.all.values_mut().for_each(|it| it.availability = None);
    }

    pub(super) fn set_waiter(&mut self, id: TopicPartition, is_waiter: bool) {
        self.all.entry(id).and_modify(|it| it.is_waiter = is_waiter);
    }

    pub(super) fn unattached(&self) -> Vec<TopicPartition> {
        self.select(|it| it.availability.is_none())
    }

    /// The attached partitions that may have records for the session, from `first` on.
    pub(super) fn due(&self, first: Option<TopicPartition>) -> Vec<TopicPartition> {
        let mut due = self
            .select(|it| it.availability.as_ref().is_some_and(|has| !it.is_waiter || has.get()));
        let before_first = due.partition_point(|id| Some(*id) < first);
        due.rotate_left(before_first);
        due
    }

    fn select(&self, is_chosen: impl Fn(&Interest) -> bool) -> Vec<TopicPartition> {
        self.all.iter().filter(|(_, it)| it.is_wanted && is_chosen(it)).map(|it| *it.0).collect()
    }
}
