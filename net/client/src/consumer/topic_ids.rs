//! The IDs by which fetches name their topics. Only such fetches get leader hints.

use std::{collections::HashMap, sync::Arc};

use millrace_base::types::TopicId;

use crate::wire::Topic;

/// The newest version that names topics. Later ones have IDs.
pub(crate) const FETCH_VERSION_CAP: i16 = 12;

/// The first version with leader hints (KIP-951).
const HINTS_VERSION: i16 = 16;

/// The IDs of all topics that a consumer has read. Its sessions may still hold any of them.
#[derive(Debug, Default)]
pub(super) struct TopicIds {
    ids: HashMap<Arc<str>, TopicId>,
    names: HashMap<TopicId, Arc<str>>,
}

impl TopicIds {
    /// Notes the ID of a topic. Returns whether the fetch sessions so far must end.
    pub(super) fn note(&mut self, name: &Arc<str>, id: TopicId) -> bool {
        let (cap, before) = (self.version_cap(), self.ids.insert(name.clone(), id));
        let outdated = before.filter(|it| *it != id);
        if let Some(outdated) = outdated.filter(|it| *it != TopicId::NONE) {
            self.names.remove(&outdated);
        }
        self.names.insert(id, name.clone());
        outdated.is_some() || cap != self.version_cap()
    }

    /// Once a topic has had no ID, all fetches use names.
    pub(super) fn version_cap(&self) -> i16 {
        if self.names.contains_key(&TopicId::NONE) { FETCH_VERSION_CAP } else { HINTS_VERSION }
    }

    /// The name of a topic in a response of this version.
    pub(super) fn name_of(&self, topic: &Topic<'_>, version: i16) -> Arc<str> {
        match version > FETCH_VERSION_CAP {
            true => self.names.get(&topic.topic_id).cloned().unwrap_or_default(),
            false => (&*topic.name).into(),
        }
    }

    /// The form of a request: the topics in a row, each with how many of the entries are its own.
    pub(super) fn by_topic<'a, P>(
        &self,
        named: impl IntoIterator<Item = (&'a str, P)>,
    ) -> (Vec<Topic<'a>>, Vec<P>) {
        let (mut topics, mut entries) = (Vec::<Topic<'a>>::new(), Vec::new());
        for (name, entry) in named {
            entries.push(entry);
            match topics.last_mut() {
                Some(last) if last.name == name => last.partitions += 1,
                _ => {
                    let topic_id = self.ids.get(name).copied().unwrap_or(TopicId::NONE);
                    topics.push(Topic { name: name.into(), topic_id, partitions: 1 });
                }
            }
        }
        (topics, entries)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sessions_end_if_a_topic_is_recreated_or_has_no_id() {
        let (mut ids, name) = (TopicIds::default(), Arc::from("t"));
        let ends = [1, 1, 2].map(|it| ids.note(&name, TopicId([it; 16])));
        assert_eq!((ends, ids.version_cap()), ([false, false, true], 16));
        assert!(ids.note(&"old".into(), TopicId::NONE));
        assert_eq!(ids.version_cap(), 12);
    }
}
