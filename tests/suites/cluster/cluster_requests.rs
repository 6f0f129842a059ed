//! Every node answers admin requests, and bytes sent to the wrong port close only their connection.

use std::{
    io::{ErrorKind, Read},
    net::SocketAddr,
};

use millrace_engine::types::TopicId;
use millrace_net::{
    client::admin::{AlterOp, Resource},
    wire::{
        ErrorCode, Grouped, Item, Topic,
        fetch::{FetchPartition, FetchRequest},
        typed::{
            consumer_group_describe::ConsumerGroupDescribeRequest,
            share_group_describe::ShareGroupDescribeRequest,
            streams_group_describe::StreamsGroupDescribeRequest,
        },
    },
};
use millrace_tests::{
    broker::{Broker, Options},
    cluster::{Cluster, eventually},
    cluster_admin::{ask, partitions_at, quorum_at},
    command::run,
    random::Random,
    wire::{self, Connection},
};

/// Runs one of our commands with one broker as its bootstrap server.
fn tool(broker: SocketAddr, command: &str) -> String {
    let command = format!("{command} --bootstrap-server {broker}");
    let output = run(&command.split(' ').collect::<Vec<_>>(), "");
    assert!(output.status.success(), "{command}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

/// Changes the metadata through one broker, and finds the changes on all.
fn administer_through(cluster: &mut Cluster, id: i32) {
    let (broker, topic) = (cluster.node(id).address(), format!("made-by-{id}"));
    let mut connection = Connection::open(broker).expect("the broker listens");
    connection.create_topic(&topic, 2).expect("a topic");
    assert_eq!(partitions_at(broker, &topic).len(), 2, "a broker sees its own change");
    cluster.wait_for(&topic, "it has leaders", |it| it.leader > 0);
    tool(broker, &format!("topics alter --topic {topic} --partitions 3"));
    cluster.agree("it has grown", |it| partitions_at(it, &topic).len(), |count| *count == 3);
    for (entity, setting) in [
        (format!("--entity-type topics --entity-name {topic}"), "retention.ms=123456"),
        (format!("--entity-type clients --entity-name {topic}"), "producer_byte_rate=123456"),
        (format!("--entity-type brokers --entity-name {id}"), "log.retention.ms=123456"),
    ] {
        tool(broker, &format!("configs alter {entity} --add-config {setting}"));
        let is_set = |it| tool(it, &format!("configs describe {entity}")).contains(setting);
        cluster.agree(setting, is_set, |is_set| *is_set);
    }
    connection.delete_topic(&topic).expect("a deletion");
    cluster.agree("it is deleted", |it| partitions_at(it, &topic), Vec::is_empty);
}

#[test]
fn every_node_answers_admin_requests_and_describes_the_quorum() {
    let mut cluster = Cluster::start_steady(&[]);
    let start = quorum_at(cluster.node(1).address()).high_watermark;
    (1..=3).for_each(|id| administer_through(&mut cluster, id));
    let producer_id = |it| Connection::open(it).ok()?.producer_id().ok();
    let brokers = cluster.brokers();
    let ids: Vec<_> = brokers.iter().map(|it| eventually("an ID", || producer_id(*it))).collect();
    assert!(ids[0] != ids[1] && ids[1] != ids[2] && ids[0] != ids[2], "{ids:?}");
    assert_eq!(cluster.reassign("unknown", 0, Some(&[1])), ErrorCode::UnknownTopicOrPartition);

    let before = cluster.agree("all voters have caught up", quorum_at, |it| {
        it.leader > 0 && it.log_ends == [it.high_watermark; 3]
    });
    assert!(before.voters == [1, 2, 3] && before.high_watermark > start, "{before:?}");
    cluster.node(before.leader).kill();
    let dead = usize::try_from(before.leader - 1).expect("a node ID");
    let after = cluster.agree("another voter leads, and the dead one lags", quorum_at, |it| {
        it.leader > 0 && it.leader != before.leader && it.log_ends[dead] < it.high_watermark
    });
    assert!(after.voters == [1, 2, 3] && after.epoch > before.epoch, "{after:?}");
    let follower = 6 - before.leader - after.leader;
    cluster.node(follower).kill();
    cluster.agree("a minority names no leader", quorum_at, |it| it.leader == -1);
}

#[test]
fn a_missing_group_is_told_from_one_of_another_type() {
    let broker = Broker::start(Options::default().with("offsets.topic.num.partitions", "1"));
    let at = broker.address();
    tool(at, "topics create t");
    tool(at, "groups reset-offsets classic --topic t --to-latest --execute");
    macro_rules! check {
        ($request:ident, $version:literal, $kind:literal) => {
            let mut request = $request::default();
            request.group_ids = vec!["".into(), "missing".into(), "classic".into()];
            let groups = ask(at, $version, &request, |it| it.groups);
            let messages: Vec<_> =
                groups[1..].iter().map(|it| it.error_message.as_deref()).collect();
            let other = concat!("Group classic is not a ", $kind, " group.");
            assert_eq!(messages, [Some("Group missing not found."), Some(other)]);
        };
    }
    check!(ConsumerGroupDescribeRequest, 1, "consumer");
    check!(ShareGroupDescribeRequest, 1, "share");
    check!(StreamsGroupDescribeRequest, 0, "streams");
}

#[test]
fn no_position_in_the_quorum_is_beyond_the_leaders_log_end() {
    let mut cluster = Cluster::start_steady(&[]);
    let brokers = cluster.brokers();
    let mut admin = cluster.admin();
    for round in 1..=20 {
        let change = AlterOp::Set("log.cleaner.backoff.ms".into(), format!("{round}000"));
        admin.alter_configs(&Resource::AllBrokers, &[change]).expect("changed");
        for broker in &brokers {
            let quorum =
                eventually("a leader", || Some(quorum_at(*broker)).filter(|it| it.leader > 0));
            let leader = quorum.voters.iter().position(|it| *it == quorum.leader).expect("a voter");
            let highest = quorum.log_ends.iter().chain([&quorum.high_watermark]).max();
            assert_eq!(highest, Some(&quorum.log_ends[leader]), "{quorum:?}");
        }
    }
}

#[test]
fn a_tool_can_compare_replicas_and_a_consumer_without_a_rack_is_sent_to_the_leader() {
    let mut cluster = Cluster::start_steady(&[]);
    cluster.create_topic("t", &[&[1, 2, 3]], &[]);
    cluster.append("t", &[("", "a"), ("", "b")]);
    let leader = cluster.wait_for_isr("t", &[1, 2, 3]).leader;
    let topic_id = cluster.admin().metadata(Some(&["t"])).expect("metadata").topics["t"].topic_id;
    let topics = [Topic { topic_id, name: "t".into(), partitions: 1 }];
    let partitions = [FetchPartition::new(0, 0, 1 << 20)];
    let mut fetch = |node, version, replica_id| {
        let topics = Grouped::Values { topics: &topics, partitions: &partitions };
        let request = FetchRequest { replica_id, topics, ..FetchRequest::default() };
        ask(cluster.node(node).address(), version, &request, |response| {
            let Some(Item::Partition(it)) = response.topics.iter().nth(1) else { panic!("none") };
            (it.error_code, it.high_watermark, it.records.to_vec())
        })
    };
    for version in [4, 11, 17] {
        let (expected, follower) = (fetch(leader, version, -2), leader % 3 + 1);
        assert!(expected.1 == 2 && !expected.2.is_empty(), "{expected:?}");
        eventually("the follower serves it", || {
            (fetch(follower, version, -2) == expected).then_some(())
        });
        assert_eq!(fetch(follower, version, -1).0, ErrorCode::NotLeaderOrFollower);
    }
    let mut follower =
        Connection::open(cluster.node(leader % 3 + 1).address()).expect("it listens");
    let offsets = [-2, -1, 0].map(|timestamp| follower.offset_for(-2, "t", 0, timestamp).ok());
    assert_eq!(offsets, [Some(0), Some(2), Some(0)]);
    assert!(follower.end_offset("t", 0).is_err_and(|it| it.to_string() == "error 6"));
}

#[test]
fn an_old_fetch_reads_a_zstd_topic() {
    let broker = Broker::start(Options::default().with_shards(1));
    tool(broker.address(), "topics create t --config compression.type=zstd");
    let mut connection = Connection::open(broker.address()).expect("it listens");
    assert_eq!(connection.produce("t", 0, b"a").ok(), Some(0));
    let (topics, partitions) = (
        [Topic { name: "t".into(), partitions: 1, topic_id: TopicId::NONE }],
        [FetchPartition::new(0, 0, 1 << 20)],
    );
    for version in [4, 9] {
        let topics = Grouped::Values { topics: &topics, partitions: &partitions };
        let request = FetchRequest { topics, ..FetchRequest::default() };
        let (error, records) = ask(broker.address(), version, &request, |response| {
            let Some(Item::Partition(it)) = response.topics.iter().nth(1) else { panic!("none") };
            (it.error_code, it.records.len())
        });
        assert!(error == ErrorCode::None && records > 0, "{error:?}");
    }
}

/// A peer frame with a correct checksum.
fn peer_frame(version: u32, header: &[u8]) -> Vec<u8> {
    let length = u32::try_from(header.len()).expect("a short header");
    let prefix = [version, length, 0].map(u32::to_le_bytes).concat();
    let checksum = crc32c::crc32c(&[&prefix, header].concat());
    [&prefix[..], &checksum.to_le_bytes(), header].concat()
}

fn assert_closed_without_a_response(address: SocketAddr, bytes: &[u8]) {
    let mut connection = Connection::open(address).expect("the node listens");
    let _may_be_closed_already = connection.send_raw(bytes);
    let read = connection.stream().read(&mut [0; 64]).map_err(|error| error.kind());
    assert!(matches!(read, Ok(0) | Err(ErrorKind::ConnectionReset)), "{read:?} for {bytes:?}");
}

#[test]
fn garbage_on_a_peer_port_and_peer_frames_on_a_client_port_close_only_their_connection() {
    const CONTROL_LINK: &[u8] = b"MRPL\xff\xff";
    const SHARD_LINK: &[u8] = b"MRPL\0\0";
    let mut cluster = Cluster::start_steady(&[]);
    cluster.create_topic("kept", &[&[1, 2, 3]], &[]);
    let before = cluster.wait_for_isr("kept", &[1, 2, 3]);
    let noise = Random::new(21).noise(200);
    let mut flipped = peer_frame(1, &noise);
    flipped[20] ^= 1;
    let too_long = [1, u32::MAX, u32::MAX, 0].map(u32::to_le_bytes).concat();
    let frames =
        [peer_frame(1, &noise), peer_frame(1, &[]), peer_frame(99, &[]), flipped, too_long];
    for clients in cluster.brokers() {
        let peers = SocketAddr::new(clients.ip(), clients.port() - 1);
        for bytes in [&noise[..], &wire::request(3, 1, 1, &[0; 4]), b"MRPL\x07\0"] {
            assert_closed_without_a_response(peers, bytes);
        }
        for frame in &frames {
            for link in [CONTROL_LINK, SHARD_LINK] {
                assert_closed_without_a_response(peers, &[link, frame].concat());
                assert_closed_without_a_response(clients, &[link, frame].concat());
            }
        }
    }
    cluster.append("kept", &[("", "after")]);
    assert_eq!(cluster.wait_for_isr("kept", &[1, 2, 3]), before);
    cluster.wait_for_equal_replicas("kept-0", &[1, 2, 3]);
}
