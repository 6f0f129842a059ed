//! The topic that the broker writes itself: who makes it, and what clients may not do with it.

use millrace_engine::types::TopicId;
use millrace_net::wire::{
    ErrorCode, Topic,
    typed::{
        create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic},
        delete_topics::DeleteTopicsRequest,
        find_coordinator::FindCoordinatorRequest,
        metadata::{MetadataRequest, MetadataRequestTopic},
    },
};

use crate::{
    delete_records,
    rig::{BY_NAME, Connection, Rig, batch},
};

const OFFSETS: &str = "__consumer_offsets";

/// The first version of FindCoordinator with many keys.
const MANY_KEYS: i16 = 4;

/// Error code, node, host and port for each key.
type Found = (i16, i32, String, i32);

pub(crate) fn find(link: &Connection, version: i16, key_type: i8, keys: &[&str]) -> Vec<Found> {
    let mut request = FindCoordinatorRequest::default();
    request.key_type = key_type;
    if version < MANY_KEYS {
        request.key = keys[0].into();
        return link.call(version, &request, |found| {
            vec![(found.error_code, found.node_id, found.host.to_string(), found.port)]
        });
    }
    request.coordinator_keys = keys.iter().map(|&key| key.into()).collect();
    link.call(version, &request, |found| {
        assert!(found.coordinators.iter().map(|one| &*one.key).eq(keys.iter().copied()));
        let found = found.coordinators.iter();
        found.map(|one| (one.error_code, one.node_id, one.host.to_string(), one.port)).collect()
    })
}

/// Whether the topic of that name is internal, and its number of partitions.
fn look(link: &Connection, name: &str, may_make: bool) -> (i16, bool, usize) {
    let mut topic = MetadataRequestTopic::default();
    topic.name = Some(name.into());
    let mut request = MetadataRequest::default();
    request.topics = Some(vec![topic]);
    request.allow_auto_topic_creation = may_make;
    link.call(12, &request, |response| {
        let topic = &response.topics[0];
        (topic.error_code, topic.is_internal, topic.partitions.len())
    })
}

#[test]
fn who_looks_for_a_coordinator_finds_this_node() {
    let rig = Rig::start_with(&["auto.create.topics.enable=false"]);
    let link = rig.connect();
    let unknown = ErrorCode::UnknownTopicOrPartition.code();
    assert_eq!(look(&link, OFFSETS, true), (unknown, true, 0));
    let address = rig.address();
    let this = (0, 1, address.ip().to_string(), i32::from(address.port()));
    for version in 0..=6 {
        let found = find(&link, version, 0, &["a group"]);
        assert_eq!(found, std::slice::from_ref(&this), "version {version}");
    }
    assert_eq!(find(&link, 6, 0, &["a", "b", "", "a"]), vec![this.clone(); 4]);
    assert_eq!(look(&link, OFFSETS, false), (0, true, 50));
    let none = |error: ErrorCode| (error.code(), -1, String::new(), -1);
    for version in 1..=6 {
        let found = find(&link, version, 1, &["a transaction"]);
        assert_eq!(found, std::slice::from_ref(&this));
        assert_eq!(find(&link, version, 2, &["a share"]), [none(ErrorCode::InvalidRequest)]);
    }
    assert_eq!(look(&link, "__transaction_state", false), (0, true, 50));
}

#[test]
fn the_offsets_topic_is_made_as_such_whoever_asks_first() {
    let rig = Rig::start_with(&["offsets.topic.num.partitions=3", "num.partitions=2"]);
    let link = rig.connect();
    assert_eq!(look(&link, "plain", true), (0, false, 2));
    assert_eq!(look(&link, OFFSETS, true), (0, true, 3));
}

#[test]
fn clients_leave_the_offsets_topic_as_it_is() {
    let rig = Rig::start();
    let link = rig.connect();
    find(&link, 6, 0, &["a group"]);
    let invalid = ErrorCode::InvalidTopicException;
    assert_eq!(link.append(OFFSETS, 0, &batch(10)), (invalid, -1));
    assert_eq!(delete_records(&link, OFFSETS), invalid.code());
    let nowhere = Topic { name: OFFSETS.into(), topic_id: TopicId::NONE, partitions: 1 };
    let (error, _) = link.produce_to(BY_NAME, nowhere, 50, 10, 30_000);
    assert_eq!(error, ErrorCode::UnknownTopicOrPartition);
    // The topic is compacted: a record needs a key, which is looked at behind the name.
    let admin = rig.connect_as("__admin_client");
    assert_eq!(admin.append(OFFSETS, 0, &batch(10)).0, ErrorCode::InvalidRecord);

    let mut topic = CreatePartitionsTopic::default();
    topic.name = OFFSETS.into();
    topic.count = 60;
    topic.assignments = None;
    let mut request = CreatePartitionsRequest::default();
    request.topics = vec![topic];
    request.timeout_ms = 30_000;
    let error = link.call(3, &request, |response| response.results[0].error_code);
    assert_eq!(error, ErrorCode::InvalidPartitions.code());
    assert_eq!(look(&link, OFFSETS, false), (0, true, 50));
}

/// kafka-go lets every question make topics: none that it had deleted ever seemed to be gone.
#[test]
fn who_has_deleted_a_topic_hears_that_it_is_gone_though_asking_makes_it_again() {
    let rig = Rig::start();
    let link = rig.connect();
    for name in [OFFSETS, "orders"] {
        assert_eq!(look(&rig.connect(), name, true).0, 0, "others need not ask twice");
        let mut request = DeleteTopicsRequest::default();
        (request.topic_names, request.timeout_ms) = (vec![name.into()], 30_000);
        assert_eq!(link.call(1, &request, |answer| answer.responses[0].error_code), 0);
        let asked = [(); 2].map(|()| look(&link, name, true).0);
        assert_eq!(asked, [ErrorCode::UnknownTopicOrPartition.code(), 0], "{name}");
    }
}
