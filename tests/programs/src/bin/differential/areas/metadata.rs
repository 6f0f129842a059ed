//! Metadata in all its versions: of topics by name and by id, of all, of none, and of those that it
//! makes.

use kafka_wire::{MetadataRequest, metadata_request::MetadataRequestTopic};
use kafka_wire_core::Uuid;

use super::{Named, Topic, UNKNOWN};
use crate::{filled::filled, session::Session};

/// From this version on a client can say that no topic is to be made.
const ASKS_TO_MAKE: i16 = 4;

const NEWEST: i16 = 13;

pub(super) fn run(session: &mut Session) {
    let topic = Topic::make(session, "described", 2, &[]);
    let other = Topic::make(session, "described-too", 1, &[]);
    for version in 0..=NEWEST {
        let request = about(version, &[(Some(topic.name), Uuid::ZERO)]);
        session.call("one topic", version, &request);
    }
    for version in [0, 1, 9, NEWEST] {
        let mut request = about(version, &[]);
        if version > 0 {
            session.call("no topic", version, &request);
            request.topics = None;
        }
        session.call("all topics", version, &request);
    }
    let nobodys = "nobodys";
    let cases: [(&str, &[i16], &[Named<'_>]); 11] = [
        ("a topic that is not there", &[4, 9, 13], &[(Some(nobodys), Uuid::ZERO)]),
        ("a topic twice", &[9], &[(Some(topic.name), Uuid::ZERO); 2]),
        ("names that are none", &[4, 13], &[(Some("a b"), Uuid::ZERO), (Some(""), Uuid::ZERO)]),
        ("a topic by its id", &[12, 13], &[(None, topic.id)]),
        ("a topic by an unknown id", &[12, 13], &[(None, UNKNOWN)]),
        ("a topic by neither name nor id", &[12], &[(None, Uuid::ZERO)]),
        ("a topic by name and id", &[12], &[(Some(topic.name), topic.id)]),
        ("a topic by the id of another", &[12], &[(Some(topic.name), other.id)]),
        ("topics by name and by id", &[12], &[(Some(topic.name), Uuid::ZERO), (None, other.id)]),
        ("a topic by its id before there were any", &[10, 11], &[(None, topic.id)]),
        ("a topic by name and id before there were any", &[11], &[(Some(topic.name), topic.id)]),
    ];
    for (case, versions, topics) in cases {
        for &version in versions {
            session.call(case, version, &about(version, topics));
        }
    }
    operations(session, &topic);
    make(session);
}

/// A request about these topics that makes none.
fn about(version: i16, topics: &[Named<'_>]) -> MetadataRequest {
    let topic = |&(name, id): &Named<'_>| {
        filled!(MetadataRequestTopic { name: name.map(Into::into), topic_id: id })
    };
    filled!(MetadataRequest {
        topics: Some(topics.iter().map(topic).collect()),
        allow_auto_topic_creation: version < ASKS_TO_MAKE,
    })
}

/// What the client may do with the topic and the cluster, as far as each version can ask.
fn operations(session: &mut Session, topic: &Topic) {
    for version in [8, 10, NEWEST] {
        let mut request = about(version, &[(Some(topic.name), Uuid::ZERO)]);
        request.include_topic_authorized_operations = true;
        request.include_cluster_authorized_operations = version <= 10;
        session.call("what is allowed", version, &request);
    }
}

/// Topics that are made because somebody asks for them.
fn make(session: &mut Session) {
    for version in [0, 9, NEWEST] {
        let name = format!("made-for-{version}");
        let mut request = about(version, &[(Some(name.as_str()), Uuid::ZERO)]);
        request.allow_auto_topic_creation = true;
        // The first answers tell that there is none yet, or no leader, as it comes.
        session.call_until("a topic that is made", version, &request, |answer| {
            answer.topics.iter().all(|topic| {
                let mut partitions = topic.partitions.iter();
                topic.error_code == 0 && partitions.all(|partition| partition.error_code == 0)
            })
        });
    }
    let mut request = about(9, &[(Some("a b"), Uuid::ZERO), (Some(""), Uuid::ZERO)]);
    request.allow_auto_topic_creation = true;
    session.call("topics that cannot be made", 9, &request);
}
