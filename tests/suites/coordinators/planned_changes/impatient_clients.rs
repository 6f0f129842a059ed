//! librdkafka takes its heartbeat interval as a timeout. It gets none that it cannot keep, and a
//! response that it misses costs it no partition.

use std::{
    net::SocketAddr,
    sync::Mutex,
    thread,
    time::{Duration, Instant},
};

use millrace_net::wire::{
    api_versions::ApiVersionsRequest,
    typed::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest,
};
use millrace_tests::{
    cluster::eventually, delayed::delayed, filled, suspend::Suspended, wire::Connection,
};
use rdkafka::{
    ClientConfig, ClientContext, Offset, TopicPartitionList,
    config::RDKafkaLogLevel,
    consumer::{BaseConsumer, CommitMode, Consumer, ConsumerContext},
};

use super::{
    GROUP, Pipeline, TOPIC, await_coordinator,
    commits::{self, commit, expect_committed},
    heartbeats::{self, joining},
};

/// Kafka's interval.
const FULL_MS: i32 = 5_000;
const FENCED_MEMBER_EPOCH: i16 = 110;

/// A response to a heartbeat.
#[derive(Debug)]
struct Told {
    error: i16,
    epoch: i32,
    interval_ms: i32,
    partitions: Option<usize>,
}

fn connect(broker: SocketAddr, software: &str) -> Pipeline {
    let mut link = Pipeline::open(broker);
    let request = ApiVersionsRequest {
        client_software_name: software.into(),
        client_software_version: "2.12.1".into(),
        forwarded: None,
    };
    link.send(3, &request);
    link.receive::<ApiVersionsRequest<'_>, _>(3, |_| ());
    link
}

fn heartbeat(link: &mut Pipeline, request: &ConsumerGroupHeartbeatRequest) -> Told {
    link.send(1, request);
    link.receive::<ConsumerGroupHeartbeatRequest, _>(1, |it| Told {
        error: it.error_code,
        epoch: it.member_epoch,
        interval_ms: it.heartbeat_interval_ms,
        partitions: it
            .assignment
            .map(|it| it.topic_partitions.iter().map(|it| it.partitions.len()).sum()),
    })
}

fn alive(group: &str, epoch: i32) -> ConsumerGroupHeartbeatRequest {
    filled!(ConsumerGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: "m".into(),
        member_epoch: epoch,
    })
}

#[test]
fn a_stable_member_gets_the_full_interval_unless_its_client_is_known_to_wait() {
    let broker = heartbeats::start(&[]);
    let names = ["librdkafka", "confluent-kafka-python", "a-proxy", "apache-kafka-java", "kgo"];
    let mut members = names.map(|name| {
        let mut link = connect(broker.address(), name);
        let request = alive(name, heartbeat(&mut link, &joining(name)).epoch);
        (link, request)
    });
    // The groups become stable in this order, so the last one tells when all are.
    let intervals = eventually("the groups are stable", || {
        let (link, request) = members.last_mut()?;
        (heartbeat(link, request).interval_ms > 100).then_some(())?;
        Some(members.each_mut().map(|(link, request)| heartbeat(link, request).interval_ms))
    });
    assert_eq!(intervals, [FULL_MS, FULL_MS, FULL_MS, 200, 200]);
}

#[test]
fn the_interval_in_a_changing_group_follows_the_round_trip() {
    let broker = heartbeats::start(&[]);
    for (software, round_trip_ms, least_ms) in
        [("librdkafka", 300, 1_200), ("kcat", 80, 320), ("rust-rdkafka", 1_300, FULL_MS)]
    {
        let mut link = connect(broker.address(), software);
        thread::sleep(Duration::from_millis(round_trip_ms));
        let told = heartbeat(&mut link, &joining(software));
        assert!((least_ms..=FULL_MS).contains(&told.interval_ms), "{software}: {told:?}");
    }
    // Each attempt is a new member, so a busy host only takes more of them.
    let mut attempts = 0..;
    eventually("a near client gets the shortest interval", || {
        let request = joining(&format!("near-{}", attempts.next()?));
        let told = heartbeat(&mut connect(broker.address(), "librdkafka"), &request);
        (told.interval_ms == 100).then_some(())
    });
}

#[test]
fn a_member_that_reconnects_is_told_what_it_may_have_missed() {
    let broker = heartbeats::start(&[]);
    let reconnected =
        |software, epoch| heartbeat(&mut connect(broker.address(), software), &alive(GROUP, epoch));
    let mut link = connect(broker.address(), "librdkafka");
    let first = heartbeat(&mut link, &joining(GROUP)).epoch;
    assert_eq!(heartbeat(&mut link, &alive(GROUP, first)).partitions, None);
    assert_eq!(reconnected("librdkafka", first).partitions, Some(1));

    // A second member raises the epoch, and the first one misses the response that says so.
    let mut other = joining(GROUP);
    other.member_id = "other".into();
    heartbeat(&mut connect(broker.address(), "kgo"), &other);
    let missed = eventually("the epoch is raised", || {
        Some(heartbeat(&mut link, &alive(GROUP, first)).epoch).filter(|it| *it > first)
    });
    let told = reconnected("librdkafka", first);
    assert_eq!((told.error, told.epoch, told.partitions), (0, missed, Some(1)));
    assert_eq!(reconnected("librdkafka", missed + 1).error, FENCED_MEMBER_EPOCH);
    assert_eq!(reconnected("apache-kafka-java", first).error, FENCED_MEMBER_EPOCH);
}

#[test]
fn a_heartbeat_without_news_does_not_wait_for_the_commits_of_others() {
    let (mut cluster, coordinator) = commits::start();
    let mut member = connect(coordinator, "librdkafka");
    let epoch = heartbeat(&mut member, &joining("readers")).epoch;
    let mut committer = Pipeline::open(coordinator);
    commits::pile_up(&mut cluster, |offset| {
        // From the second on, it comes after a commit that waits for the paused follower.
        assert_eq!(heartbeat(&mut member, &alive("readers", epoch)).error, 0);
        committer.send(7, &commit(offset));
    });
    expect_committed(&mut committer);
}

/// Keeps the log lines of librdkafka about timeouts.
#[derive(Default)]
struct Timeouts(Mutex<Vec<String>>);

impl ClientContext for Timeouts {
    fn log(&self, _: RDKafkaLogLevel, facility: &str, line: &str) {
        if facility == "REQTMOUT" {
            self.0.lock().expect("no thread panics").push(line.to_owned());
        }
    }
}

impl ConsumerContext for Timeouts {}

fn librdkafka(bootstrap: &str) -> BaseConsumer<Timeouts> {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", bootstrap).set("group.id", GROUP);
    config.set("group.protocol", "consumer").set_log_level(RDKafkaLogLevel::Info);
    let member: BaseConsumer<_> = config.create_with_context(Timeouts::default()).expect("valid");
    member.subscribe(&[TOPIC]).expect("a valid name");
    eventually("it has the partition", || {
        member.poll(Duration::from_millis(20));
        member.assignment().ok().filter(|it| it.count() == 1)
    });
    member
}

/// Polls and commits all the time.
fn work(member: &BaseConsumer<Timeouts>, time: Duration) {
    let mut offsets = TopicPartitionList::new();
    offsets.add_partition_offset(TOPIC, 0, Offset::Offset(0)).expect("a valid offset");
    let started = Instant::now();
    while started.elapsed() < time {
        member.poll(Duration::from_millis(50));
        member.commit(&offsets, CommitMode::Async).expect("it is queued");
    }
}

fn timeouts(member: &BaseConsumer<Timeouts>) -> Vec<String> {
    member.context().0.lock().expect("no thread panics").clone()
}

#[test]
#[ignore = "needs an idle host"]
fn librdkafka_has_no_timeout_at_a_distance_of_300_ms() {
    let broker = delayed(|_| Duration::from_millis(300));
    let created = Connection::open(broker.address()).and_then(|mut it| it.create_topic(TOPIC, 1));
    created.expect("a topic");
    await_coordinator(broker.address());
    let member = librdkafka(&broker.bootstrap());
    work(&member, Duration::from_secs(15));
    assert_eq!(timeouts(&member), [""; 0]);
}

#[test]
#[ignore = "needs an idle host"]
fn librdkafka_has_no_timeout_while_a_follower_holds_up_its_commits() {
    let (mut cluster, coordinator) = commits::start();
    let member = librdkafka(&coordinator.to_string());
    work(&member, Duration::from_secs(11));
    for _ in 0..3 {
        let paused = Suspended::new(cluster.node(3).pid()).expect("it runs");
        work(&member, Duration::from_millis(1_500));
        drop(paused);
        work(&member, Duration::from_millis(500));
    }
    assert_eq!(timeouts(&member), [""; 0]);
}
