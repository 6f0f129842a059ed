//! What a coordinator knows of the cluster's topics: their names, ids and sizes.
//!
//! A group of the consumer protocol is assigned anew when a topic that it reads appears, grows or
//! vanishes. It tells so by a hash of them all, which its record keeps (KIP-1101) and which is
//! Kafka's to the bit, so that neither a restart nor a move between brokers assigns anything anew.

use std::{fmt::Debug, sync::Arc};

use twox_hash::XxHash3_64;

use crate::{acl::Identity, config::GroupSettings, types::TopicId};

/// A topic that there is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownTopic {
    /// Its name.
    pub name: Arc<str>,
    /// Its id.
    pub id: TopicId,
    /// How many partitions it has.
    pub partitions: i32,
}

/// The topics of the cluster at one time, and what was set for single groups by then.
pub trait Topics: Debug + Send + Sync {
    /// Grows with each change.
    fn version(&self) -> u64;

    /// The topic of that name.
    fn by_name(&self, name: &str) -> Option<KnownTopic>;

    /// The topic with that id.
    fn by_id(&self, id: TopicId) -> Option<KnownTopic>;

    /// The names of all.
    fn names(&self) -> Vec<Arc<str>>;

    /// Whether the client may describe the topic of that name.
    fn is_visible(&self, _name: &str, _to: &Identity) -> bool {
        true
    }

    /// The times of a group that has some of its own; `None` where those of all groups hold.
    fn times_of(&self, group: &str) -> Option<GroupSettings>;

    /// The value for `group` of a numeric group or broker setting. `None` stands for the default.
    fn setting(&self, _group: &str, _name: &str) -> Option<i32> {
        None
    }

    /// The least value that the coordinator may choose for the heartbeat interval with the setting
    /// `name`. `None` means that the interval of `group` is fixed.
    fn least_interval_ms(&self, _group: &str, _name: &str) -> Option<i32> {
        None
    }
}

/// The topics as the groups of one coordinator are shown them; none where it was told of none.
#[derive(Clone, Debug, Default)]
pub(super) struct View {
    topics: Option<Arc<dyn Topics>>,
    /// The version that had new topics last.
    newest_version: u64,
}

impl View {
    /// Takes over newer topics; `are_new` says whether some were not there before.
    pub(super) fn update(&mut self, topics: Arc<dyn Topics>, are_new: bool) {
        if are_new || self.topics.is_none() {
            self.newest_version = topics.version();
        }
        self.topics = Some(topics);
    }

    pub(super) fn topics(&self) -> Option<&Arc<dyn Topics>> {
        self.topics.as_ref()
    }

    pub(super) fn version(&self) -> u64 {
        self.topics.as_ref().map_or(0, |topics| topics.version())
    }

    pub(super) fn newest_version(&self) -> u64 {
        self.newest_version
    }

    pub(super) fn by_name(&self, name: &str) -> Option<KnownTopic> {
        self.topics.as_ref()?.by_name(name)
    }

    pub(super) fn by_id(&self, id: TopicId) -> Option<KnownTopic> {
        self.topics.as_ref()?.by_id(id)
    }

    pub(super) fn times_of(&self, group: &str) -> Option<GroupSettings> {
        self.topics.as_ref()?.times_of(group)
    }

    /// Summarizes the topics with these names, which are in ascending order.
    pub(super) fn summarize<'a>(&self, names: impl IntoIterator<Item = &'a str>) -> TopicSummary {
        let (mut hashes, mut partitions) = (Vec::new(), 0);
        for topic in names.into_iter().filter_map(|name| self.by_name(name)) {
            hashes.extend_from_slice(&hash_of(&topic).to_le_bytes());
            partitions += usize::try_from(topic.partitions).unwrap_or(0);
        }
        let hash = if hashes.is_empty() { 0 } else { XxHash3_64::oneshot(&hashes).cast_signed() };
        TopicSummary { hash, partitions }
    }
}

/// A summary of the existing topics among those that a group subscribes to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct TopicSummary {
    /// Kafka's hash of them; 0 of none.
    pub(super) hash: i64,
    /// Their partitions together.
    pub(super) partitions: usize,
}

/// Of one topic: a zero, its id as two numbers, its name in UTF-16 with its length behind, and each
/// partition, where Kafka adds the racks of its replicas.
fn hash_of(topic: &KnownTopic) -> u64 {
    let partitions = usize::try_from(topic.partitions).unwrap_or(0);
    let mut bytes = Vec::with_capacity(32 + 2 * topic.name.len() + 4 * partitions);
    bytes.push(0);
    let (high, low) = topic.id.0.split_at(8);
    bytes.extend(high.iter().rev().chain(low.iter().rev()));
    bytes.extend(topic.name.encode_utf16().flat_map(u16::to_le_bytes));
    let length = i32::try_from(topic.name.encode_utf16().count()).unwrap_or(i32::MAX);
    bytes.extend_from_slice(&length.to_le_bytes());
    bytes.extend_from_slice(&topic.partitions.to_le_bytes());
    for partition in 0..topic.partitions {
        bytes.extend_from_slice(&partition.to_le_bytes());
    }
    XxHash3_64::oneshot(&bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug)]
    struct Two;

    impl Topics for Two {
        fn version(&self) -> u64 {
            1
        }

        fn by_name(&self, name: &str) -> Option<KnownTopic> {
            let (first, partitions) = match name {
                "offers" => (0x11, 300),
                "orders" => (0x01, 4),
                _ => return None,
            };
            let id = [first, 2, 3, 4, 5, 6, 7, 8, first + 8, 10, 11, 12, 13, 14, 15, 16];
            Some(KnownTopic { name: name.into(), id: TopicId(id), partitions })
        }

        fn by_id(&self, _: TopicId) -> Option<KnownTopic> {
            None
        }

        fn names(&self) -> Vec<Arc<str>> {
            Vec::new()
        }

        fn times_of(&self, _: &str) -> Option<GroupSettings> {
            None
        }
    }

    /// The numbers are from `computeTopicHash` and `computeGroupHash` of Apache Kafka 4.2.
    #[test]
    fn hashes_are_those_of_apache_kafka() {
        let hash = |name| hash_of(&Two.by_name(name).expect("known")).cast_signed();
        assert_eq!(hash("orders"), -7_240_866_991_083_736_570);
        assert_eq!(hash("offers"), -1_680_697_232_389_951_730);
        let mut view = View::default();
        assert_eq!(view.summarize(["offers", "orders"]), TopicSummary::default());
        view.update(Arc::new(Two), true);
        let summary = view.summarize(["nowhere", "offers", "orders"]);
        assert_eq!(summary, TopicSummary { hash: -8_958_659_279_996_484_347, partitions: 304 });
        assert_eq!(view.summarize(["nowhere"]), TopicSummary::default());
    }
}
