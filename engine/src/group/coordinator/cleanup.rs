//! Removes the offsets of deleted topics, in steps that each take a short time.
//!
//! Invariant: no topic that waits for the removal of its offsets exists. So no offset for a new
//! topic of the same name precedes the last tombstone in the log.

use std::{collections::BTreeSet, ops::Bound, sync::Arc};

use super::Coordinator;
use crate::{
    group::{actions::Actions, entry::Group},
    limits::{GROUP_EXPIRED_PER_CHECK, GROUP_STEP_BYTES, GROUPS_PER_STEP},
};

/// Deleted topics whose offsets are being removed.
#[derive(Debug, Default)]
pub(super) struct Deletion {
    topics: BTreeSet<Arc<str>>,
    /// The groups before this ID are done.
    from: String,
}

impl Coordinator {
    /// Removes all offsets of a deleted topic at once.
    #[cfg(test)]
    pub(crate) fn forget_topic(&mut self, topic: &str) -> Actions {
        let mut out = Actions::default();
        self.forget_now(&[topic.into()].into(), &mut out);
        out
    }

    /// Notes deleted topics. [`Coordinator::wake`] removes their offsets, and also the
    /// share-partitions of all unknown topics. [`Coordinator::forget_recreated`] must follow.
    pub(crate) fn forget_later(&mut self, topics: impl IntoIterator<Item = Arc<str>>) {
        match self.deletions.back_mut() {
            _ if self.groups.is_empty() => {}
            Some(last) if last.from.is_empty() => last.topics.extend(topics),
            _ => {
                let topics = topics.into_iter().collect();
                self.deletions.push_back(Deletion { topics, from: String::new() });
            }
        }
    }

    /// Removes the remaining offsets of the deleted topics whose names are in use again.
    pub(crate) fn forget_recreated(&mut self) -> Actions {
        let mut out = Actions::default();
        let deleted = self.deletions.iter().flat_map(|it| &it.topics);
        let recreated = deleted.filter(|it| self.view.by_name(it).is_some()).cloned().collect();
        self.forget_now(&recreated, &mut out);
        out
    }

    /// Whether the offsets of `topic` wait for their removal.
    pub(super) fn is_deleted(&self, topic: &str) -> bool {
        self.deletions.iter().any(|it| it.topics.contains(topic))
    }

    /// Removes such offsets from one group ahead of its turn, so that a response neither shows them
    /// nor leaves before their removal is durable.
    pub(super) fn forget_deleted_in(&mut self, id: &str, out: &mut Actions) {
        for Deletion { topics, .. } in &self.deletions {
            let Some(entry) = self.groups.get_mut(id) else { return };
            entry.offsets.remove_topics(id, |it| topics.contains(it), usize::MAX, &mut out.records);
            entry.count_offsets(&self.memory);
            self.expiries.note_removal(id, entry);
        }
    }

    pub(super) fn forget_now(&mut self, topics: &BTreeSet<Arc<str>>, out: &mut Actions) {
        if topics.is_empty() {
            return;
        }
        for (id, entry) in &mut self.groups {
            entry.offsets.remove_topics(id, |it| topics.contains(it), usize::MAX, &mut out.records);
            entry.count_offsets(&self.memory);
            self.expiries.note_removal(id, entry);
        }
        self.deletions.iter_mut().for_each(|it| it.topics.retain(|topic| !topics.contains(topic)));
    }

    /// Takes the next step of the oldest deletion, if there is one.
    pub(super) fn continue_deletion(&mut self, out: &mut Actions) {
        let Some(Deletion { topics, from }) = self.deletions.pop_front() else { return };
        if let Some(from) = self.step(&topics, &from, out) {
            self.deletions.push_front(Deletion { topics, from });
        }
    }

    /// Removes `topics` from the next groups, beginning at the ID `from`. Returns the ID at which
    /// the next step begins, or `None` at the end.
    fn step(
        &mut self,
        topics: &BTreeSet<Arc<str>>,
        from: &str,
        out: &mut Actions,
    ) -> Option<String> {
        let records = &mut out.records;
        let (records_max, mut bytes) = (records.len() + GROUP_EXPIRED_PER_CHECK, 0);
        let groups = self.groups.range_mut::<str, _>((Bound::Included(from), Bound::Unbounded));
        for (count, (id, entry)) in groups.enumerate() {
            if count == GROUPS_PER_STEP || bytes >= GROUP_STEP_BYTES {
                return Some(id.clone());
            }
            bytes += entry.offsets_bytes();
            let most = records_max - records.len();
            entry.offsets.remove_topics(id, |it| topics.contains(it), most, records);
            if let Group::Share(share) = &mut entry.group {
                share.states.remove_topics(|id| self.view.by_id(id).is_none(), records);
            }
            entry.count_offsets(&self.memory);
            self.expiries.note_removal(id, entry);
            if records.len() >= records_max {
                return Some(id.clone());
            }
        }
        None
    }

    /// Frees some groups of a coordinator that has ended. Returns whether any are left.
    pub(crate) fn free_some(&mut self) -> bool {
        let mut bytes = 0;
        for _ in 0..GROUPS_PER_STEP {
            let Some((id, entry)) = self.groups.first_key_value() else { break };
            bytes += entry.offsets_bytes();
            self.forget(&id.clone());
            if bytes >= GROUP_STEP_BYTES {
                break;
            }
        }
        !self.groups.is_empty()
    }
}
