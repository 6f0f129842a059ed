//! CreatePartitions, and DescribeTopicPartitions, which goes through long lists in pieces.

use kafka_wire::{
    CreatePartitionsRequest, DescribeTopicPartitionsRequest,
    create_partitions_request::{CreatePartitionsAssignment, CreatePartitionsTopic},
    describe_topic_partitions_request::{Cursor, TopicRequest},
};

use super::Topic;
use crate::{filled::filled, session::Session};

pub(super) fn run(session: &mut Session) {
    Topic::make(session, "growing", 1, &[]);
    Topic::make(session, "grown", 3, &[]);
    for version in 0..=3 {
        let request = creation(&[("growing", i32::from(version) + 2, None)]);
        session.call("add a partition", version, &request);
    }
    for (case, topics) in CASES {
        session.call(case, 3, &creation(topics));
    }
    let mut request = creation(&[("growing", 99, None)]);
    request.validate_only = true;
    session.call("check whether there could be more", 3, &request);
    describe(session);
}

/// A topic, how many partitions it is to have, and the brokers of each new one, if they are chosen.
type Growth = (&'static str, i32, Option<&'static [&'static [i32]]>);

/// The topic has five partitions by then, and six in the end.
const CASES: [(&str, &[Growth]); 13] = [
    ("add none", &[("growing", 5, None)]),
    ("have fewer", &[("growing", 4, None)]),
    ("have none", &[("growing", 0, None)]),
    ("have fewer than none", &[("growing", -1, None)]),
    ("add to what is not there", &[("shrinking", 5, None)]),
    ("add to what cannot be there", &[("", 5, None)]),
    ("add to one twice", &[("growing", 6, None), ("growing", 7, None)]),
    ("add on a broker", &[("growing", 6, Some(&[&[1]]))]),
    ("add on fewer brokers than partitions", &[("growing", 8, Some(&[&[1]]))]),
    ("add on a broker that is not there", &[("growing", 7, Some(&[&[9]]))]),
    ("add on no broker", &[("growing", 7, Some(&[&[]]))]),
    ("add on a broker twice", &[("growing", 7, Some(&[&[1, 1]]))]),
    ("add with an empty list of brokers", &[("growing", 7, Some(&[]))]),
];

fn creation(topics: &[Growth]) -> CreatePartitionsRequest {
    let assignment =
        |brokers: &&[i32]| filled!(CreatePartitionsAssignment { broker_ids: brokers.to_vec() });
    let topic = |&(name, count, brokers): &Growth| {
        filled!(CreatePartitionsTopic {
            name: name.into(),
            count: count,
            assignments: brokers.map(|brokers| brokers.iter().map(assignment).collect()),
        })
    };
    let topics = topics.iter().map(topic).collect();
    filled!(CreatePartitionsRequest { topics: topics, timeout_ms: 30_000 })
}

/// Names of topics, how many partitions to tell, and where to go on.
type Question = (&'static str, &'static [&'static str], i32, Option<(&'static str, i32)>);

const QUESTIONS: [Question; 12] = [
    ("describe a topic", &["grown"], 2_000, None),
    ("describe one twice", &["grown", "grown"], 2_000, None),
    ("describe what is not there", &["shrunk"], 2_000, None),
    ("describe what cannot be there", &["", "a/b"], 2_000, None),
    ("describe the first partitions", &["grown", "growing"], 2, None),
    ("go on in a topic", &["grown", "growing"], 2, Some(("grown", 2))),
    ("go on behind a topic", &["grown", "growing"], 9, Some(("grown", 3))),
    ("go on in what is not there", &["grown", "growing"], 9, Some(("grows", 0))),
    ("go on before the first partition", &["grown"], 9, Some(("grown", -1))),
    ("describe no partition", &["grown"], 0, None),
    ("describe fewer partitions than none", &["grown"], -1, None),
    ("describe all topics", &[], 7, None),
];

fn describe(session: &mut Session) {
    for (case, names, limit, cursor) in QUESTIONS {
        let topic = |&name: &&str| filled!(TopicRequest { name: name.into() });
        let cursor = cursor.map(|(topic, partition)| {
            filled!(Cursor { topic_name: topic.into(), partition_index: partition })
        });
        let request = filled!(DescribeTopicPartitionsRequest {
            topics: names.iter().map(topic).collect(),
            response_partition_limit: limit,
            cursor: cursor,
        });
        session.call(case, 0, &request);
    }
}
