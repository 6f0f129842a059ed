//! A fetch that waits for a quiet partition does not keep its consumer from a busy one.

use millrace_engine::types::TopicId;
use millrace_net::wire::{
    ErrorCode, Grouped, Item, Topic,
    fetch::{FetchPartition, FetchRequest},
    typed::metadata::MetadataRequest,
};
use millrace_tests::{
    broker::{Broker, Options},
    cluster::Cluster,
};

use super::{Pipeline, TOPIC};

const QUIET: &str = "quiet";

/// Sends a fetch that waits for the first record of [`QUIET`] for longer than any test runs.
fn hold_fetch(link: &mut Pipeline) {
    let partitions = [FetchPartition::new(0, 0, 1 << 20)];
    let topics = [Topic { name: QUIET.into(), topic_id: TopicId::NONE, partitions: 1 }];
    let topics = Grouped::Values { topics: &topics, partitions: &partitions };
    let request =
        FetchRequest { max_wait_ms: i32::MAX, min_bytes: 1, topics, ..FetchRequest::default() };
    link.send(12, &request);
}

/// Whether the response has records.
fn fetched(link: &mut Pipeline) -> bool {
    link.receive::<FetchRequest, _>(12, |response| {
        response.topics.iter().any(|item| match item {
            Item::Partition(it) => {
                assert_eq!(it.error_code, ErrorCode::None);
                !it.records.is_empty()
            }
            Item::Topic(_) => false,
        })
    })
}

#[test]
fn another_request_ends_the_wait_of_a_fetch_and_another_fetch_does_not() {
    let broker = Broker::start(Options::default().with_shards(2));
    let [mut link, mut other] = [(); 2].map(|()| Pipeline::open(broker.address()));
    other.link.create_topic(QUIET, 1).expect("a topic");
    hold_fetch(&mut link);
    link.send(9, &MetadataRequest::default());
    assert!(!fetched(&mut link));
    link.receive::<MetadataRequest, _>(9, |it| assert!(!it.brokers.is_empty()));
    hold_fetch(&mut link);
    hold_fetch(&mut link);
    other.link.produce(QUIET, 0, b"at last").expect("it is stored");
    assert!(fetched(&mut link) && fetched(&mut link));
}

#[test]
fn a_new_leader_answers_the_fetches_that_wait_for_its_other_partitions() {
    let mut cluster = Cluster::start_steady(&[]);
    cluster.create_topic(QUIET, &[&[2]], &[]);
    cluster.create_topic(TOPIC, &[&[1, 2, 3]], &[]);
    let mut link = Pipeline::open(cluster.node(2).address());
    link.link.end_offset(QUIET, 0).expect("node 2 leads it");
    hold_fetch(&mut link);
    assert_eq!(cluster.reassign(TOPIC, 0, Some(&[2, 1, 3])), ErrorCode::None);
    cluster.wait_for(TOPIC, "node 2 is preferred", |it| it.replicas[0] == 2);
    cluster.elect_preferred(TOPIC);
    assert!(!fetched(&mut link));
}
