//! Share sessions: their epochs, their end, their limits and their quotas.

use millrace_net::wire::typed::{
    alter_client_quotas::{AlterClientQuotasRequest, OpData, request},
    delete_groups::DeleteGroupsRequest,
    share_fetch::{FetchPartition, ForgottenTopic},
};

use super::*;

fn recreate_group(at: SocketAddr) {
    heartbeat(at, -1);
    let request = filled!(DeleteGroupsRequest { groups_names: vec![GROUP.into()] });
    assert_eq!(ask(at, 2, &request, |it| it.results[0].error_code), 0);
    create_group(at);
}

#[test]
fn requests_need_the_next_epoch_of_their_session() {
    let (_broker, at) = start(&[]);
    append(at, &[3]);
    let mut consumer = Consumer::new(at);
    assert_eq!(consumer.try_acknowledge(&[]), ErrorCode::InvalidShareSessionEpoch);
    assert_eq!(error_of(&consumer.fetch()), ErrorCode::ShareSessionNotFound);
    consumer.request.share_session_epoch = 0;
    assert_eq!(consumer.poll(), [(0..3, 1)]);
    consumer.request.share_session_epoch = 7;
    assert_eq!(error_of(&consumer.fetch()), ErrorCode::InvalidShareSessionEpoch);
    consumer.request.share_session_epoch = 0;
    assert_eq!(consumer.poll(), [], "a session that is opened again keeps its locks");
    consumer.request.share_session_epoch = -1;
    consumer.acknowledge(0..1, &[ACCEPT]);
    assert_eq!(Consumer::new(at).poll(), [(1..3, 2)], "closing releases the other locks");
    consumer.request.member_id = None;
    assert_eq!(error_of(&consumer.fetch()), ErrorCode::InvalidRequest);
}

#[test]
fn a_connection_that_ends_during_a_fetch_frees_its_locks_and_its_session() {
    let options = Options::default().with("group.share.max.size", "2");
    let (_broker, at) = start_with(options.with("group.share.max.share.sessions", "2"), 2, &[]);
    for partition in 0..2 {
        connect(at).produce(TOPIC, partition, b"job").expect("it is stored");
    }
    let (mut first, mut second) = (Consumer::new(at), Consumer::limited(at, 1));
    assert_eq!((first.poll().len(), second.poll().len()), (2, 0));
    assert_eq!(error_of(&Consumer::new(at).fetch()), ErrorCode::ShareSessionLimitReached);
    first.begin_fetch(FOR_EVER_MS);
    second.begin_fetch(FOR_EVER_MS);
    drop(first);
    assert_eq!(locks(&second.fetched()), [(0..1, 2)]);
    assert_eq!(Consumer::new(at).take(), [(0..1, 2)]);
}

#[test]
fn unknown_groups_and_partitions_get_errors() {
    let (_broker, at) = start(&[]);
    let mut stranger = Consumer::new(at);
    stranger.request.group_id = Some("nobody".into());
    assert_eq!(error_of(&stranger.fetch()), ErrorCode::NotLeaderOrFollower);
    let mut consumer = Consumer::new(at);
    let mut unknown = (1..2_000).map(|index| filled!(FetchPartition { partition_index: index }));
    consumer.request.topics[0].partitions.extend(unknown.next());
    assert_eq!(error_of(&consumer.fetch()), ErrorCode::UnknownTopicOrPartition);
    consumer.begin_fetch(FOR_EVER_MS);
    connect(at).delete_topic(TOPIC).expect("it is deleted");
    assert_ne!(consumer.fetched().responses[0].partitions[0].error_code, 0);
    assert_eq!(error_of(&consumer.fetch()), ErrorCode::UnknownTopicId);
    consumer.request.topics[0].partitions.extend(unknown);
    assert_eq!(error_of(&consumer.fetch()), ErrorCode::ShareSessionNotFound);
}

#[test]
fn a_leader_drops_the_state_of_a_deleted_group() {
    let (_broker, at) = start(&[]);
    append(at, &[3]);
    let (mut old, mut new) = (Consumer::new(at), Consumer::new(at));
    assert_eq!(old.poll(), [(0..3, 1)]);
    old.acknowledge(0..3, &[ACCEPT]);
    recreate_group(at);
    assert_eq!(new.poll(), [(0..3, 1)]);
    recreate_group(at);
    assert_eq!(new.try_acknowledge(&[(0..3, &[ACCEPT])]), ErrorCode::NotLeaderOrFollower);
    assert_eq!(old.poll(), [(0..3, 1)]);

    let forgotten = filled!(ForgottenTopic { topic_id: old.topic_id(), partitions: vec![0] });
    old.request.forgotten_topics_data = vec![forgotten];
    append(at, &[1]);
    assert_eq!(old.poll(), []);
    old.acknowledge(0..3, &[ACCEPT]);
    recreate_group(at);
    old.request.forgotten_topics_data.clear();
    assert_eq!(old.poll(), [(0..4, 1)]);
}

#[test]
fn a_consumer_over_its_quota_gets_its_locked_records_and_is_throttled() {
    let (mut broker, at) = start_with(Options::default().with("quota.window.num", "1000"), 1, &[]);
    // Another shard would hear of the usage only a moment later.
    broker.kill();
    broker.restart_with_shards(1);
    progress(at);
    let client = filled!(request::EntityData {
        entity_type: "client-id".into(),
        entity_name: Some("worker".into()),
    });
    let rate = filled!(OpData { key: "consumer_byte_rate".into(), value: 1.0 });
    let entry = filled!(request::EntryData { entity: vec![client], ops: vec![rate] });
    let request = filled!(AlterClientQuotasRequest { entries: vec![entry] });
    assert_eq!(ask(at, 1, &request, |it| it.entries[0].error_code), 0);
    append(at, &[400, 400]);
    let mut first = Consumer::new(at);
    let response = first.fetch();
    assert_eq!(locks(&response), [(0..400, 1)]);
    assert!(response.throttle_time_ms > 0);
    let response = Consumer::new(at).fetch();
    assert_eq!(locks(&response), [], "its acknowledgements would come after its locks expire");
    assert!(response.throttle_time_ms > 0);
}

#[test]
#[ignore = "long: the token is checked every 10 s"]
fn a_session_at_the_log_end_notices_that_its_offsets_are_gone() {
    let (_broker, at) = start(&[]);
    append(at, &[3]);
    let mut consumer = Consumer::new(at);
    assert_eq!(consumer.poll(), [(0..3, 1)]);
    consumer.acknowledge(0..3, &[ACCEPT]);
    recreate_group(at);
    assert_eq!(consumer.take(), [(0..3, 1)]);
}

#[test]
fn one_connection_cannot_take_all_sessions() {
    let (_broker, at) = start(&[]);
    let mut greedy = Consumer::new(at);
    let refused = (0..20).position(|member| {
        greedy.request.member_id = Some(member.to_string().into());
        greedy.request.share_session_epoch = 0;
        error_of(&greedy.fetch()) == ErrorCode::ShareSessionLimitReached
    });
    assert_eq!((refused, Consumer::new(at).poll()), (Some(16), vec![]));
}
