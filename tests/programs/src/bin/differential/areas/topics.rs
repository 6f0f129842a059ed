//! CreateTopics and DeleteTopics, with every way to be wrong.

use kafka_wire::{
    CreateTopicsRequest, DeleteTopicsRequest,
    create_topics_request::{CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig},
    delete_topics_request::DeleteTopicState,
};
use kafka_wire_core::Uuid;

use super::{Named, Topic, UNKNOWN};
use crate::{filled::filled, session::Session};

pub(super) fn run(session: &mut Session) {
    create(session);
    name(session);
    count(session);
    assign(session);
    set(session);
    delete(session);
}

fn creatable(name: &str, partitions: i32, replicas: i16) -> CreatableTopic {
    filled!(CreatableTopic {
        name: name.into(),
        num_partitions: partitions,
        replication_factor: replicas,
    })
}

fn creation(topics: Vec<CreatableTopic>) -> CreateTopicsRequest {
    filled!(CreateTopicsRequest { topics: topics })
}

/// Asks whether the topic could be made.
fn check(session: &mut Session, name: &str, topic: CreatableTopic) {
    let request = filled!(CreateTopicsRequest { topics: vec![topic], validate_only: true });
    session.call(&format!("check {name}"), 7, &request);
}

fn create(session: &mut Session) {
    for version in 2..=7 {
        let request = creation(vec![creatable(&format!("made-in-{version}"), 2, 1)]);
        session.call("create a topic", version, &request);
    }
    for version in [2, 7] {
        let request = creation(vec![creatable("made-in-7", 2, 1)]);
        session.call("create what is there", version, &request);
    }
    for version in [3, 4, 7] {
        let request = creation(vec![creatable(&format!("default-in-{version}"), -1, -1)]);
        session.call("create with default counts", version, &request);
    }
    check(session, "a topic", creatable("checked", 1, 1));
    check(session, "what is there", creatable("made-in-7", 1, 1));
    session.call("create nothing", 7, &creation(vec![]));
    let named = |names: &[&str]| creation(names.iter().map(|it| creatable(it, 1, 1)).collect());
    session.call("create one twice", 7, &named(&["twice", "once", "twice"]));
    session.call("create good ones and bad ones", 7, &named(&["good", "made-in-2", "b/d", "fair"]));
}

fn name(session: &mut Session) {
    let (longest, longer) = ("x".repeat(249), "x".repeat(250));
    for (case, name) in [
        ("an empty name", ""),
        ("a dot as name", "."),
        ("two dots as name", ".."),
        ("a name with a space", "a b"),
        ("a name with a slash", "a/b"),
        ("a name with a colon", "a:b"),
        ("a name with an umlaut", "\u{fc}"),
        ("the longest name", longest.as_str()),
        ("a name that is too long", longer.as_str()),
        ("the name of the groups' topic", "__consumer_offsets"),
        ("the name of the metadata log", "__cluster_metadata"),
    ] {
        check(session, case, creatable(name, 1, 1));
    }
    session.call("create a name with a dot", 7, &creation(vec![creatable("one.name", 1, 1)]));
    check(session, "a name with that dot as underscore", creatable("one_name", 1, 1));
}

fn count(session: &mut Session) {
    for (case, partitions, replicas) in [
        ("no partitions", 0, 1),
        ("fewer partitions than none", -2, 1),
        ("more partitions than a request may have", 10_001, 1),
        ("no replicas", 1, 0),
        ("fewer replicas than none", 1, -2),
        ("more replicas than brokers", 1, 2),
    ] {
        check(session, case, creatable("counted", partitions, replicas));
    }
}

/// What is wrong, if anything, the number of partitions, and the brokers of some.
type Assignment = (&'static str, i32, &'static [(i32, &'static [i32])]);

const ASSIGNMENTS: [Assignment; 9] = [
    ("replicas by hand", -1, &[(0, &[1]), (1, &[1])]),
    ("replicas by hand in another order", -1, &[(1, &[1]), (0, &[1])]),
    ("replicas by hand beside a count", 2, &[(0, &[1]), (1, &[1])]),
    ("replicas with a gap among partitions", -1, &[(0, &[1]), (2, &[1])]),
    ("replicas with a partition twice", -1, &[(0, &[1]), (0, &[1])]),
    ("replicas on a broker that is not there", -1, &[(0, &[9])]),
    ("replicas on no broker", -1, &[(0, &[])]),
    ("replicas on a broker twice", -1, &[(0, &[1, 1])]),
    ("replicas in different numbers", -1, &[(0, &[1]), (1, &[1, 2])]),
];

fn assign(session: &mut Session) {
    for (case, partitions, brokers) in ASSIGNMENTS {
        let mut topic = creatable("assigned", partitions, -1);
        let assignment = |&(partition, brokers): &(i32, &[i32])| {
            filled!(CreatableReplicaAssignment {
                partition_index: partition,
                broker_ids: brokers.to_vec(),
            })
        };
        topic.assignments = brokers.iter().map(assignment).collect();
        check(session, case, topic);
    }
}

/// What is wrong, if anything, and the settings of a topic.
type Settings = (&'static str, &'static [(&'static str, Option<&'static str>)]);

const SETTINGS: [Settings; 19] = [
    ("a setting", &[("retention.ms", Some("1000"))]),
    ("several settings", &[("segment.bytes", Some("2000000")), ("compression.type", Some("lz4"))]),
    ("a setting that nobody knows", &[("no.such.setting", Some("1"))]),
    ("a setting that is no number", &[("retention.ms", Some("long"))]),
    ("a setting that is too small", &[("retention.ms", Some("-2"))]),
    ("a setting that is too large", &[("max.message.bytes", Some("2147483648"))]),
    ("a setting of nothing", &[("retention.ms", None)]),
    ("a setting without a name", &[("", Some("1"))]),
    ("a setting twice", &[("retention.ms", Some("1")), ("retention.ms", Some("2"))]),
    ("one good setting and a bad one", &[("retention.ms", Some("1")), ("flush.ms", Some("x"))]),
    ("segments that are too small", &[("segment.bytes", Some("1"))]),
    ("both policies", &[("cleanup.policy", Some("compact,delete"))]),
    ("no policy", &[("cleanup.policy", Some(""))]),
    ("an unknown policy", &[("cleanup.policy", Some("forget"))]),
    ("an unknown codec", &[("compression.type", Some("rar"))]),
    ("an unknown kind of time", &[("message.timestamp.type", Some("SunTime"))]),
    ("more replicas in sync than replicas", &[("min.insync.replicas", Some("2"))]),
    ("no replicas in sync", &[("min.insync.replicas", Some("0"))]),
    ("storage elsewhere", &[("remote.storage.enable", Some("true"))]),
];

fn set(session: &mut Session) {
    for (case, settings) in SETTINGS {
        let mut topic = creatable("set", 1, 1);
        let setting = |&(name, value): &(&str, Option<&str>)| {
            filled!(CreatableTopicConfig { name: name.into(), value: value.map(Into::into) })
        };
        topic.configs = settings.iter().map(setting).collect();
        check(session, case, topic);
    }
}

/// How long a deletion may take, in ms. The protocol's default is no time at all.
const DELETION_MS: i32 = 30_000;

fn delete(session: &mut Session) {
    let named = |names: &[&str]| {
        let names = names.iter().map(|&name| name.into()).collect();
        filled!(DeleteTopicsRequest { topic_names: names, timeout_ms: DELETION_MS })
    };
    for version in 1..=5 {
        let name = format!("made-in-{}", version + 1);
        session.call("delete a topic", version, &named(&[&*name]));
    }
    session.call("delete what is gone", 5, &named(&["made-in-6"]));
    session.call("delete one twice", 5, &named(&["good", "good", "fair"]));
    session.call("delete a name that is none", 5, &named(&["", "a/b"]));
    session.call("delete nothing", 5, &named(&[]));
    let mut request = named(&["once"]);
    request.timeout_ms = 0;
    session.call("delete in no time", 5, &request);
    delete_by_id(session);
}

fn delete_by_id(session: &mut Session) {
    let known = Topic::make(session, "known-by-id", 1, &[]);
    let other = Topic::make(session, "known-by-both", 1, &[]);
    let cases: [(&str, &[Named<'_>]); 8] = [
        ("by its name", &[(Some("made-in-7"), Uuid::ZERO)]),
        ("by an unknown name", &[(Some("made-in-7"), Uuid::ZERO)]),
        ("by its id", &[(None, known.id)]),
        ("by an unknown id", &[(None, UNKNOWN)]),
        ("by name and id", &[(Some(other.name), other.id)]),
        ("by neither name nor id", &[(None, Uuid::ZERO)]),
        ("by its name, then by its id", &[(Some(other.name), Uuid::ZERO), (None, other.id)]),
        ("by its id, twice", &[(None, other.id), (None, other.id)]),
    ];
    for (case, topics) in cases {
        let topic = |&(name, id): &Named<'_>| {
            filled!(DeleteTopicState { name: name.map(Into::into), topic_id: id })
        };
        let topics = topics.iter().map(topic).collect();
        let request = filled!(DeleteTopicsRequest { topics: topics, timeout_ms: DELETION_MS });
        session.call(&format!("delete {case}"), 6, &request);
    }
}
