//! What administrative requests are answered: once for each thing asked for, and in time.

use millrace_net::wire::{
    ErrorCode,
    typed::{
        StrBytes, Uuid,
        create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic},
        create_topics::{CreatableTopic, CreateTopicsRequest},
        delete_topics::{DeleteTopicState, DeleteTopicsRequest},
        describe_configs::{DescribeConfigsRequest, DescribeConfigsResource},
        metadata::{MetadataRequest, MetadataRequestTopic},
    },
};

use crate::rig::{Connection, Rig};

/// Kafka's type of topics among the resources with settings.
const TOPIC: i8 = 2;

/// Error codes and numbers of partitions of topics, each asked for by its name.
fn partitions(link: &Connection, names: &[&str]) -> Vec<(i16, usize)> {
    let topic = |name: &&str| {
        let mut topic = MetadataRequestTopic::default();
        topic.name = Some((*name).into());
        topic
    };
    let mut request = MetadataRequest::default();
    request.topics = Some(names.iter().map(topic).collect());
    request.allow_auto_topic_creation = false;
    link.call(9, &request, |response| {
        let topics = response.topics.iter();
        topics.map(|topic| (topic.error_code, topic.partitions.len())).collect()
    })
}

/// What Metadata in `version` tells of topics asked for by name or id: brokers, then name and error
/// of each topic.
fn asked(version: i16, link: &Connection, topics: &[(Option<&str>, Uuid)]) -> (usize, Vec<Topic>) {
    let topic = |(name, id): &(Option<&str>, Uuid)| {
        let mut topic = MetadataRequestTopic::default();
        topic.name = name.map(Into::into);
        topic.topic_id = *id;
        topic
    };
    let mut request = MetadataRequest::default();
    request.topics = Some(topics.iter().map(topic).collect());
    link.call(version, &request, |response| {
        let topics = response.topics.iter();
        let topics = topics.map(|topic| (text(topic.name.as_ref()), topic.error_code));
        (response.brokers.len(), topics.collect())
    })
}

/// Of one topic: its name and the error code.
type Topic = (Option<String>, i16);

/// The answer had no place for a topic without a name, so none was sent.
#[test]
fn versions_that_know_no_topic_ids_refuse_them() {
    let rig = Rig::start();
    let link = rig.connect();
    let (none, unknown, known) = (Uuid::ZERO, Uuid::from_bytes([9; 16]), id_of(&link, "orders"));
    let told = |name: Option<&str>, error: ErrorCode| (name.map(str::to_owned), error.code());
    let invalid = |name| told(Some(name), ErrorCode::InvalidRequest);
    for version in [10, 11] {
        for id in [none, unknown, known] {
            let answer = asked(version, &link, &[(None, id), (Some("orders"), none)]);
            assert_eq!(answer, (0, vec![invalid(""), invalid("orders")]), "{version} {id:?}");
        }
        let answer = asked(version, &link, &[(Some("orders"), known)]);
        assert_eq!(answer, (0, vec![invalid("orders")]), "{version}");
        let answer = asked(version, &link, &[(Some("orders"), none)]);
        assert_eq!(answer, (1, vec![told(Some("orders"), ErrorCode::None)]), "{version}");
    }
    let answer = asked(12, &link, &[(None, unknown), (None, known)]);
    let found = told(Some("orders"), ErrorCode::None);
    assert_eq!(answer, (1, vec![told(None, ErrorCode::UnknownTopicId), found]));
}

/// The name was looked at first, and one topic told for the other.
#[test]
fn a_topic_with_an_id_is_not_looked_for_by_its_name() {
    let rig = Rig::start();
    let link = rig.connect();
    rig.create("other", &[]);
    let (known, unknown) = (id_of(&link, "other"), Uuid::from_bytes([9; 16]));
    let answer = asked(12, &link, &[(Some("orders"), known), (Some("orders"), unknown)]);
    let found = (Some("other".to_owned()), 0);
    assert_eq!(answer, (1, vec![found, (None, ErrorCode::UnknownTopicId.code())]));
}

/// 65,536 times the name of a topic of 1,000 partitions were 13 GB of answer.
#[test]
fn a_topic_named_often_is_described_once() {
    let rig = Rig::start();
    let link = rig.connect();
    let unknown = ErrorCode::UnknownTopicOrPartition.code();
    let names = ["orders", "nowhere", "orders", "nowhere"].repeat(1000);
    assert_eq!(partitions(&link, &names), [(0, 4), (unknown, 0)]);

    let resource = |name: &&str| {
        let mut resource = DescribeConfigsResource::default();
        resource.resource_type = TOPIC;
        resource.resource_name = (*name).into();
        resource
    };
    let mut request = DescribeConfigsRequest::default();
    request.resources = names.iter().map(resource).collect();
    let described = link.call(4, &request, |response| {
        let results = response.results.iter();
        results.map(|result| (result.error_code, result.configs.is_empty())).collect::<Vec<_>>()
    });
    assert_eq!(described, [(0, false), (unknown, true)]);
}

/// A topic to be made.
pub(crate) fn creatable(name: &str, partitions: i32) -> CreatableTopic {
    let mut topic = CreatableTopic::default();
    topic.name = name.to_owned().into();
    topic.num_partitions = partitions;
    topic.replication_factor = 1;
    topic
}

fn create(link: &Connection, topics: Vec<CreatableTopic>, timeout_ms: i32) -> Vec<i16> {
    let mut request = CreateTopicsRequest::default();
    request.topics = topics;
    request.timeout_ms = timeout_ms;
    link.call(7, &request, |answer| answer.topics.iter().map(|topic| topic.error_code).collect())
}

fn growing(name: &str, count: i32) -> CreatePartitionsTopic {
    let mut topic = CreatePartitionsTopic::default();
    topic.name = name.to_owned().into();
    topic.assignments = None;
    topic.count = count;
    topic
}

fn grow(link: &Connection, topics: Vec<CreatePartitionsTopic>, timeout_ms: i32) -> Vec<Told> {
    let mut request = CreatePartitionsRequest::default();
    request.topics = topics;
    request.timeout_ms = timeout_ms;
    link.call(3, &request, |answer| {
        let told = answer.results.iter().map(|topic| {
            (Some(topic.name.to_string()), topic.error_code, text(topic.error_message.as_ref()))
        });
        told.collect()
    })
}

/// Of one topic: its name, the error code and the text.
type Told = (Option<String>, i16, Option<String>);

fn text(text: Option<&StrBytes>) -> Option<String> {
    text.map(ToString::to_string)
}

fn told(name: Option<&str>, error: ErrorCode, text: Option<&str>) -> Told {
    (name.map(str::to_owned), error.code(), text.map(str::to_owned))
}

fn by_name(name: &str) -> DeleteTopicState {
    let mut state = DeleteTopicState::default();
    state.name = Some(name.to_owned().into());
    state
}

fn by_id(id: Uuid) -> DeleteTopicState {
    let mut state = DeleteTopicState::default();
    state.name = None;
    state.topic_id = id;
    state
}

/// What is told of each topic, in the order of their names.
fn delete(link: &Connection, topics: Vec<DeleteTopicState>, timeout_ms: i32) -> Vec<Told> {
    let mut request = DeleteTopicsRequest::default();
    request.topics = topics;
    request.timeout_ms = timeout_ms;
    link.call(6, &request, |answer| {
        let told = answer.responses.iter().map(|topic| {
            (text(topic.name.as_ref()), topic.error_code, text(topic.error_message.as_ref()))
        });
        let mut told: Vec<_> = told.collect();
        told.sort();
        told
    })
}

fn id_of(link: &Connection, name: &str) -> Uuid {
    let mut topic = MetadataRequestTopic::default();
    topic.name = Some(name.to_owned().into());
    let mut request = MetadataRequest::default();
    request.topics = Some(vec![topic]);
    link.call(12, &request, |answer| answer.topics[0].topic_id)
}

/// The first of two entries was acted on, and the second one told that there is no such topic.
#[test]
fn a_topic_that_a_deletion_names_twice_is_not_deleted() {
    let rig = Rig::start();
    let link = rig.connect();
    for name in ["twice", "by-id", "both", "once", "once-by-id"] {
        rig.create(name, &[]);
    }
    let ids = ["by-id", "both", "once-by-id"].map(|name| by_id(id_of(&link, name)));
    let [twice_by_id, both_by_id, once_by_id] = ids;
    let topics = vec![
        by_name("twice"),
        twice_by_id.clone(),
        by_name("both"),
        by_name("once"),
        by_name("twice"),
        both_by_id,
        twice_by_id.clone(),
        once_by_id,
        by_name("twice"),
        twice_by_id,
    ];
    let invalid = |name, text| told(name, ErrorCode::InvalidRequest, Some(text));
    let done = |name| told(Some(name), ErrorCode::None, None);
    let maps = "The provided topic name maps to an ID that was already supplied.";
    let expected = [
        invalid(None, "Duplicate topic id."),
        invalid(Some("both"), maps),
        done("once"),
        done("once-by-id"),
        invalid(Some("twice"), "Duplicate topic name."),
    ];
    assert_eq!(delete(&link, topics, 30_000), expected);
    let unknown = (ErrorCode::UnknownTopicOrPartition.code(), 0);
    let left = partitions(&link, &["twice", "by-id", "both", "once", "once-by-id"]);
    assert_eq!(left, [(0, 4), (0, 4), (0, 4), unknown, unknown]);
}

/// Topics that there are not were told to be unknown, and old clients a code that they do not know.
#[test]
fn where_deletion_is_disabled_no_topic_is_looked_at() {
    let rig = Rig::start_with(&["delete.topic.enable=false"]);
    let link = rig.connect();
    for (version, error) in [
        (2, ErrorCode::InvalidRequest),
        (3, ErrorCode::TopicDeletionDisabled),
        (6, ErrorCode::TopicDeletionDisabled),
    ] {
        let mut request = DeleteTopicsRequest::default();
        let names = ["orders", "nope"];
        if version < 6 {
            request.topic_names = names.map(Into::into).into();
        } else {
            request.topics = names.map(by_name).into();
        }
        request.timeout_ms = 30_000;
        let told = link.call(version, &request, |answer| {
            let responses = answer.responses.iter();
            responses.map(|one| (text(one.name.as_ref()), one.error_code)).collect::<Vec<_>>()
        });
        assert_eq!(told, names.map(|name| (Some(name.to_owned()), error.code())));
    }
    assert_eq!(partitions(&link, &["orders"]), [(0, 4)]);
}

/// Each entry was acted on by itself.
#[test]
fn a_topic_that_is_to_grow_or_to_be_made_twice_is_left_alone() {
    let rig = Rig::start();
    let link = rig.connect();
    rig.create("other", &[]);
    let topics = vec![growing("orders", 5), growing("other", 6), growing("orders", 7)];
    let twice = "Duplicate topic name.";
    let expected = [
        told(Some("orders"), ErrorCode::InvalidRequest, Some(twice)),
        told(Some("other"), ErrorCode::None, None),
    ];
    assert_eq!(grow(&link, topics, 30_000), expected);
    assert_eq!(partitions(&link, &["orders", "other"]), [(0, 4), (0, 6)]);

    let topics = ["new", "newer", "new", "new"].map(|name| creatable(name, 1));
    let invalid = ErrorCode::InvalidRequest.code();
    assert_eq!(create(&link, topics.into(), 30_000), [invalid, 0]);
    let unknown = (ErrorCode::UnknownTopicOrPartition.code(), 0);
    assert_eq!(partitions(&link, &["new", "newer"]), [unknown, (0, 1)]);
}

/// Answers once all that was given to the metadata's writer before is done, and known.
fn wait_for_the_writer(link: &Connection) {
    let mut request = CreateTopicsRequest::default();
    request.topics = vec![creatable("never", 1)];
    request.validate_only = true;
    request.timeout_ms = 30_000;
    assert_eq!(link.call(7, &request, |answer| answer.topics[0].error_code), 0);
}

/// All of it was still done, one thing after the other, for nobody.
#[test]
fn nothing_is_begun_for_who_waits_no_longer() {
    let rig = Rig::start();
    let link = rig.connect();
    let timed_out = ErrorCode::RequestTimedOut.code();
    let errors = |told: Vec<Told>| told.iter().map(|(_, error, _)| *error).collect::<Vec<_>>();
    for timeout_ms in [0, -1, i32::MIN] {
        let new = vec![creatable("new", 1), creatable("newer", 1)];
        assert_eq!(create(&link, new, timeout_ms), [timed_out; 2]);
        assert_eq!(errors(grow(&link, vec![growing("orders", 5)], timeout_ms)), [timed_out]);
        assert_eq!(errors(delete(&link, vec![by_name("orders")], timeout_ms)), [timed_out]);
    }
    wait_for_the_writer(&link);
    let unknown = (ErrorCode::UnknownTopicOrPartition.code(), 0);
    assert_eq!(partitions(&link, &["orders", "new", "newer"]), [(0, 4), unknown, unknown]);
}

/// `timeout.ms` was not looked at: a client that asked for two seconds was kept for as long as the
/// slowest disk took.
#[test]
fn who_waits_no_longer_is_told_so_and_the_work_goes_on() {
    const MANY: i32 = 200;
    let rig = Rig::start();
    let link = rig.connect();
    let timed_out = ErrorCode::RequestTimedOut.code();
    // In a millisecond a command may or may not be begun; it is not done.
    while partitions(&link, &["many"]) != [(0, 200)] {
        assert_eq!(create(&link, vec![creatable("many", MANY)], 1), [timed_out]);
        wait_for_the_writer(&link);
    }
    while partitions(&link, &["many"]) != [(0, 400)] {
        assert_eq!(grow(&link, vec![growing("many", 2 * MANY)], 1)[0].1, timed_out);
        wait_for_the_writer(&link);
    }
    assert_eq!(grow(&link, vec![growing("many", 2 * MANY + 1)], 30_000)[0].1, 0);
    assert_eq!(partitions(&link, &["many"]), [(0, 401)]);
}
