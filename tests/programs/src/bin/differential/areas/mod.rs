//! The script: what a broker is asked, an area a file.
//!
//! An area makes what it needs, so that it can run alone, and leaves the broker's settings as they
//! were. What it asks may name ids of earlier answers, but which calls it makes never depends on
//! any answer: both brokers are asked the same.

mod alterations;
mod client_metrics;
mod cluster;
mod commits;
mod configs;
mod consumer_groups;
mod epochs;
mod fetch;
mod groups;
mod isolation;
mod log_dirs;
mod members;
mod metadata;
mod offsets;
mod partitions;
mod produce;
mod producers;
mod quotas;
mod records;
mod replicas;
mod sessions;
mod share_delivery;
mod share_groups;
mod streams_groups;
mod topics;
mod transactional_commits;
mod transactional_producer;
mod transactions;
mod versions;

use std::net::SocketAddr;

use kafka_wire::{
    CreateTopicsRequest,
    create_topics_request::{CreatableTopic, CreatableTopicConfig},
};
use kafka_wire_core::Uuid;

use crate::{
    filled::filled,
    session::{Answer, Session},
};

/// An area's name, and what asks all of it.
type Area = (&'static str, fn(&mut Session));

/// Every area. Coordinators make topics of their own, which lists of all topics then
/// tell of: so the areas of groups and transactions come last.
const AREAS: [Area; 28] = [
    ("versions", versions::run),
    ("topics", topics::run),
    ("partitions", partitions::run),
    ("metadata", metadata::run),
    ("configs", configs::run),
    ("alterations", alterations::run),
    ("produce", produce::run),
    ("records", records::run),
    ("producers", producers::run),
    ("fetch", fetch::run),
    ("sessions", sessions::run),
    ("offsets", offsets::run),
    ("epochs", epochs::run),
    ("log-dirs", log_dirs::run),
    ("cluster", cluster::run),
    ("replicas", replicas::run),
    ("quotas", quotas::run),
    ("groups", groups::run),
    ("members", members::run),
    ("commits", commits::run),
    ("consumer-groups", consumer_groups::run),
    ("transactions", transactions::run),
    ("isolation", isolation::run),
    ("transactional-commits", transactional_commits::run),
    ("streams-groups", streams_groups::run),
    ("share-groups", share_groups::run),
    ("share-delivery", share_delivery::run),
    ("client-metrics", client_metrics::run),
];

/// What the broker at that address answers to all calls whose names begin so, in order. Whole areas
/// run, as a call may need what comes before it. Without an address the script is rehearsed.
pub(crate) fn answers(address: Option<SocketAddr>, only: &str) -> Vec<Answer> {
    let mut session = Session::new(address);
    for (area, run) in AREAS {
        let beginning = format!("{area}/");
        if beginning.starts_with(only) || only.starts_with(&beginning) {
            session.enter(area);
            run(&mut session);
        }
    }
    let mut answers = session.answers();
    answers.retain(|answer| answer.call.starts_with(only));
    answers
}

/// A topic under both its names, of which each version takes its own.
struct Topic {
    name: &'static str,
    id: Uuid,
}

impl Topic {
    /// Makes a topic that an area works with.
    fn make(
        session: &mut Session,
        name: &'static str,
        partitions: i32,
        settings: &[(&str, &str)],
    ) -> Self {
        let setting = |&(name, value): &(&str, &str)| {
            filled!(CreatableTopicConfig { name: name.into(), value: Some(value.into()) })
        };
        let topic = filled!(CreatableTopic {
            name: name.into(),
            num_partitions: partitions,
            replication_factor: 1,
            configs: settings.iter().map(setting).collect(),
        });
        let answer = session.ask(7, &filled!(CreateTopicsRequest { topics: vec![topic] }));
        let id = answer.topics.first().map_or(Uuid::ZERO, |topic| topic.topic_id);
        Self { name, id }
    }
}

/// What a request calls a topic by: its name, its id, both or neither.
type Named<'a> = (Option<&'a str>, Uuid);

/// The id of no topic.
const UNKNOWN: Uuid = Uuid::from_bytes([9; 16]);

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Each request can be said in its version, and each call has a name of its own.
    #[test]
    fn the_script_can_be_rehearsed() {
        let answers = answers(None, "");
        let names: BTreeSet<&str> = answers.iter().map(|answer| &*answer.call).collect();
        assert_eq!(names.len(), answers.len(), "{:?}", twice(&answers));
        assert!(names.len() >= 400, "{} calls", names.len());
    }

    fn twice(answers: &[Answer]) -> Vec<&str> {
        let mut seen = BTreeSet::new();
        answers.iter().map(|answer| &*answer.call).filter(|call| !seen.insert(*call)).collect()
    }

    #[test]
    fn areas_run_by_the_beginning_of_a_name() {
        let all = answers(None, "topics/");
        assert!(all.iter().all(|answer| answer.call.starts_with("topics/")));
        let some = answers(None, "topics/delete");
        assert!(!some.is_empty() && some.len() < all.len());
        assert!(answers(None, "no such call").is_empty());
    }
}
