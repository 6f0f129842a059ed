//! DescribeLogDirs: what lies where, and how large it is.

use kafka_wire::{DescribeLogDirsRequest, describe_log_dirs_request::DescribableLogDirTopic};

use super::{Topic, produce::producing};
use crate::{batches, filled::filled, session::Session};

/// Topics and their partitions; everything where there is no list.
type Question = (&'static str, Option<&'static [(&'static str, &'static [i32])]>);

const QUESTIONS: [Question; 7] = [
    ("a partition", Some(&[("stored", &[0])])),
    ("a topic", Some(&[("stored", &[0, 1])])),
    ("a partition twice", Some(&[("stored", &[0, 0]), ("stored", &[0])])),
    ("no partition of a topic", Some(&[("stored", &[9])])),
    ("a topic without partitions", Some(&[("stored", &[])])),
    ("a topic that is not there", Some(&[("nobodys", &[0])])),
    ("nothing", Some(&[])),
];

pub(super) fn run(session: &mut Session) {
    let topic = Topic::make(session, "stored", 2, &[]);
    session.ask(12, &producing(&topic, 0, batches::one("a")));
    for version in 1..=4 {
        session.call("describe a topic's", version, &about(QUESTIONS[1].1));
    }
    for (case, topics) in QUESTIONS {
        session.call(&format!("describe {case}"), 4, &about(topics));
    }
    session.call("describe all", 4, &about(None));
}

fn about(topics: Option<&[(&str, &[i32])]>) -> DescribeLogDirsRequest {
    let topic = |&(name, partitions): &(&str, &[i32])| {
        filled!(DescribableLogDirTopic { topic: name.into(), partitions: partitions.to_vec() })
    };
    let topics = topics.map(|topics| topics.iter().map(topic).collect());
    filled!(DescribeLogDirsRequest { topics: topics })
}
