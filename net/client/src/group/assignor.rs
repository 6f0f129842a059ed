//! Who reads which partitions, as the leader of a group decides it for all: Kafka's ways.
//!
//! Pure functions. Each gives every partition of a topic to exactly one of its subscribers, and the
//! same answer to the same question, whoever leads.

use std::{collections::BTreeMap, sync::Arc};

use millrace_base::types::lean::LeanSort;

use super::{
    sticky,
    subscription::{Partitions, Subscription},
};
use crate::error::{ClientError, Result};

/// A partition assignor: Kafka's `partition.assignment.strategy`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assignor {
    /// Gives each member a contiguous range of each topic's partitions.
    Range,
    /// Distributes all partitions round-robin.
    RoundRobin,
    /// Balances partitions with as few moves as possible. Partitions that do not move are still
    /// consumed during a rebalance.
    CooperativeSticky,
}

/// A member, as the leader sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Candidate {
    /// Its id.
    pub(crate) member_id: String,
    /// Its `group.instance.id`, if it is a static member.
    pub(crate) instance_id: Option<String>,
    /// What it wants.
    pub(crate) subscription: Subscription,
}

/// Partitions of each topic that there is.
pub(crate) type TopicSizes = BTreeMap<Arc<str>, i32>;

impl Assignor {
    /// Returns the assignor's name in the group protocol.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Range => "range",
            Self::RoundRobin => "roundrobin",
            Self::CooperativeSticky => "cooperative-sticky",
        }
    }

    /// Returns the assignor with this protocol name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        [Self::Range, Self::RoundRobin, Self::CooperativeSticky]
            .into_iter()
            .find(|assignor| assignor.name() == name)
    }

    /// Parses a comma-separated list of protocol names or Java class names.
    ///
    /// # Errors
    /// `Invalid` if the list is empty or has an unknown name.
    pub fn parse_list(value: &str) -> Result<Vec<Self>> {
        let one = |name: &str| match name.trim().rsplit('.').next().unwrap_or(name) {
            "RangeAssignor" => Some(Self::Range),
            "RoundRobinAssignor" => Some(Self::RoundRobin),
            "CooperativeStickyAssignor" => Some(Self::CooperativeSticky),
            other => Self::from_name(&other.to_ascii_lowercase()),
        };
        value.split(',').map(one).collect::<Option<_>>().ok_or_else(|| {
            ClientError::invalid(format!(
                "partition.assignment.strategy={value}: expected range, roundrobin or \
                 cooperative-sticky"
            ))
        })
    }

    /// Returns the assignment of each of `members`, in the same order.
    #[must_use]
    pub fn assign(self, members: &[Candidate], topics: &TopicSizes) -> Vec<Partitions> {
        match self {
            Self::Range => range(members, topics),
            Self::RoundRobin => round_robin(members, topics),
            Self::CooperativeSticky => sticky::assign(members, topics),
        }
    }
}

/// Indexes of members in the order in which they are served: static ones first, by their lasting
/// ids, so that a restart changes nothing.
fn in_order(members: &[Candidate]) -> Vec<usize> {
    let mut order: Vec<usize> = (0..members.len()).collect();
    order.lean_sort_by_key(|&at| {
        let member = &members[at];
        (member.instance_id.is_none(), &member.instance_id, &member.member_id)
    });
    order
}

fn range(members: &[Candidate], topics: &TopicSizes) -> Vec<Partitions> {
    let mut assigned = vec![Partitions::new(); members.len()];
    let order = in_order(members);
    for (topic, &count) in topics {
        let readers: Vec<usize> = order
            .iter()
            .copied()
            .filter(|&at| members[at].subscription.topics.contains(topic))
            .collect();
        let Ok(readers_count @ 1..) = i32::try_from(readers.len()) else { continue };
        let (each, more) = (count / readers_count, count % readers_count);
        let mut next = 0;
        for (reader, place) in readers.into_iter().zip(0..) {
            let end = next + each + i32::from(place < more);
            assigned[reader].extend((next..end).map(|partition| (topic.clone(), partition)));
            next = end;
        }
    }
    assigned
}

fn round_robin(members: &[Candidate], topics: &TopicSizes) -> Vec<Partitions> {
    let mut assigned = vec![Partitions::new(); members.len()];
    let order = in_order(members);
    let mut next = 0;
    for (topic, &count) in topics {
        if !members.iter().any(|member| member.subscription.topics.contains(topic)) {
            continue;
        }
        for partition in 0..count {
            while !members[order[next]].subscription.topics.contains(topic) {
                next = (next + 1) % order.len();
            }
            assigned[order[next]].insert((topic.clone(), partition));
            next = (next + 1) % order.len();
        }
    }
    assigned
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(crate) fn member(id: &str, instance: Option<&str>, topics: &[&str]) -> Candidate {
        let topics = topics.iter().map(|topic| Arc::from(*topic)).collect();
        Candidate {
            member_id: id.to_owned(),
            instance_id: instance.map(str::to_owned),
            subscription: Subscription { topics, generation: -1, ..Subscription::default() },
        }
    }

    pub(crate) fn sizes(list: &[(&str, i32)]) -> TopicSizes {
        list.iter().map(|(topic, count)| (Arc::from(*topic), *count)).collect()
    }

    fn shown(assigned: &[Partitions]) -> Vec<String> {
        let one = |partitions: &Partitions| {
            let all: Vec<String> =
                partitions.iter().map(|(topic, index)| format!("{topic}{index}")).collect();
            all.join(" ")
        };
        assigned.iter().map(one).collect()
    }

    /// The examples of Kafka's own documentation.
    #[test]
    fn range_gives_neighbours_of_each_topic() {
        let members = [member("c0", None, &["a", "b"]), member("c1", None, &["a", "b"])];
        let assigned = Assignor::Range.assign(&members, &sizes(&[("a", 3), ("b", 3)]));
        assert_eq!(shown(&assigned), ["a0 a1 b0 b1", "a2 b2"]);
        let members = [member("c0", None, &["a"]), member("c1", None, &["b"])];
        let assigned = Assignor::Range.assign(&members, &sizes(&[("a", 2), ("b", 1), ("c", 4)]));
        assert_eq!(shown(&assigned), ["a0 a1", "b0"]);
    }

    #[test]
    fn round_robin_gives_all_in_turn() {
        let members = [member("c0", None, &["a", "b"]), member("c1", None, &["a", "b"])];
        let assigned = Assignor::RoundRobin.assign(&members, &sizes(&[("a", 3), ("b", 3)]));
        assert_eq!(shown(&assigned), ["a0 a2 b1", "a1 b0 b2"]);
        let members = [
            member("c0", None, &["a"]),
            member("c1", None, &["a", "b"]),
            member("c2", None, &["a", "b", "c"]),
        ];
        let topics = sizes(&[("a", 1), ("b", 2), ("c", 3), ("nobody", 1)]);
        let assigned = Assignor::RoundRobin.assign(&members, &topics);
        assert_eq!(shown(&assigned), ["a0", "b0", "b1 c0 c1 c2"]);
    }

    #[test]
    fn static_members_keep_their_place_under_new_ids() {
        let topics = sizes(&[("a", 3)]);
        let members = [member("z", Some("1"), &["a"]), member("b", Some("2"), &["a"])];
        let again = [member("a", Some("1"), &["a"]), member("c", Some("2"), &["a"])];
        for assignor in [Assignor::Range, Assignor::RoundRobin] {
            let before = assignor.assign(&members, &topics);
            assert_eq!(before, assignor.assign(&again, &topics));
            let newcomer = [member("0", None, &["a"]), members[0].clone()];
            assert_eq!(assignor.assign(&newcomer, &topics)[1].len(), 2, "static ones go first");
        }
    }

    #[test]
    fn names_and_javas_classes_are_taken() {
        let java = "org.apache.kafka.clients.consumer.RangeAssignor, roundrobin";
        assert_eq!(Assignor::parse_list(java), Ok(vec![Assignor::Range, Assignor::RoundRobin]));
        assert!(Assignor::parse_list("").is_err());
        assert!(Assignor::parse_list("range,mine").is_err());
    }
}
