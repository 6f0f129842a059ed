//! Consumers of our own client in groups: among themselves, and beside a real librdkafka, which
//! reads what they say of themselves and assigns them partitions, or is assigned some.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use millrace_net::{
    client::{
        admin::Admin,
        config::{ClientConfig as OurConfig, ConsumerConfig, ProducerConfig},
        consumer::Consumer,
        group::Leaving,
        producer::{Producer, ProducerRecord},
    },
    wire::ErrorCode,
};
use millrace_tests::{server::Server, speed::TIMEOUT, wire::Connection};
use rdkafka::{
    config::ClientConfig,
    consumer::{BaseConsumer, Consumer as _},
};

const TOPIC: &str = "shared";
const PARTITIONS: i32 = 6;
const TURN: Duration = Duration::from_millis(100);

fn start() -> Server {
    let server = Server::start_with(&[("group.initial.rebalance.delay.ms", "0")]);
    let mut admin = Connection::open(server.address()).expect("the broker answers");
    admin.create_topic(TOPIC, PARTITIONS).expect("the topic is made");
    server
}

fn member(server: &Server, group: &str, settings: &[(&str, &str)]) -> Consumer {
    let mut config = ConsumerConfig::new(server.bootstrap());
    let common = [
        ("group.id", group),
        ("auto.offset.reset", "earliest"),
        ("session.timeout.ms", "6000"),
        ("heartbeat.interval.ms", "200"),
    ];
    for (name, value) in common.iter().chain(settings) {
        config.set(name, value).expect("a setting of Kafka's");
    }
    let mut consumer = Consumer::connect(config).expect("it answers");
    consumer.subscribe(&[TOPIC]).expect("it has a group");
    consumer
}

/// Appends so many records to each partition.
fn produce(server: &Server, each: usize) {
    let producer = Producer::connect(ProducerConfig::new(server.bootstrap())).expect("it answers");
    for partition in 0..PARTITIONS {
        for _ in 0..each {
            let record = ProducerRecord {
                topic: TOPIC,
                partition: Some(partition),
                timestamp_ms: None,
                key: None,
                value: Some(b"value"),
                headers: &[],
            };
            producer.send(&record, None).expect("queued");
        }
    }
    producer.close(TIMEOUT).expect("acknowledged");
}

fn partitions_of(member: &Consumer) -> Vec<i32> {
    member.assignment().into_iter().map(|(_, partition)| partition).collect()
}

/// The next offset of each partition, and how many records came more than once.
#[derive(Debug, Default)]
struct Read {
    next: BTreeMap<i32, i64>,
    again: usize,
}

impl Read {
    /// Gives each member its turns until `holds`; no record is left out.
    fn until(&mut self, members: &mut [&mut Consumer], holds: impl Fn(&Self, &[Vec<i32>]) -> bool) {
        let started = Instant::now();
        loop {
            let assigned: Vec<Vec<i32>> = members.iter().map(|it| partitions_of(it)).collect();
            if holds(self, &assigned) {
                return;
            }
            assert!(started.elapsed() < TIMEOUT, "{self:?}, {assigned:?}");
            for member in members.iter_mut() {
                for record in member.poll(TURN).expect("it reads") {
                    let next = self.next.entry(record.partition).or_default();
                    assert!(record.offset <= *next, "{next} was left out: {record:?}");
                    self.again += usize::from(record.offset < *next);
                    *next = record.offset + 1;
                }
            }
        }
    }

    fn is_at(&self, each: i64) -> bool {
        (0..PARTITIONS).all(|partition| self.next.get(&partition) == Some(&each))
    }
}

fn sizes(assigned: &[Vec<i32>]) -> Vec<usize> {
    assigned.iter().map(Vec::len).collect()
}

#[test]
fn members_share_a_topic_and_hand_it_over_without_reading_twice() {
    let server = start();
    for strategy in ["range", "roundrobin", "cooperative-sticky"] {
        // A session that expires on a slow host would have records read again.
        let settings =
            [("partition.assignment.strategy", strategy), ("session.timeout.ms", "120000")];
        let each = server_end(&server) + 20;
        produce(&server, 20);
        let mut read = Read::default();
        let mut first = member(&server, strategy, &settings);
        read.until(&mut [&mut first], |_, assigned| sizes(assigned) == [6]);
        let mut second = member(&server, strategy, &settings);
        read.until(&mut [&mut first, &mut second], |read, assigned| {
            sizes(assigned) == [3, 3] && read.is_at(each)
        });
        let mut all = [partitions_of(&first), partitions_of(&second)].concat();
        all.sort_unstable();
        assert_eq!(all, [0, 1, 2, 3, 4, 5], "each partition has one reader");
        first.close().expect("committed");
        produce(&server, 10);
        read.until(&mut [&mut second], |read, assigned| {
            sizes(assigned) == [6] && read.is_at(each + 10)
        });
        second.close().expect("committed");
        produce(&server, 1);
        let mut third = member(&server, strategy, &settings);
        read.until(&mut [&mut third], |read, _| read.is_at(each + 11));
        assert_eq!(read.again, 0, "{strategy}");
    }
}

fn server_end(server: &Server) -> i64 {
    let mut link = Connection::open(server.address()).expect("the broker answers");
    link.end_offset(TOPIC, 0).expect("it has one")
}

#[test]
fn members_of_both_clients_share_a_group_whoever_leads() {
    let server = start();
    for (group, is_first) in [("ours-leads", true), ("theirs-leads", false)] {
        let theirs = || {
            let mut config = ClientConfig::new();
            config.set("bootstrap.servers", server.bootstrap()).set("group.id", group);
            config.set("session.timeout.ms", "6000").set("heartbeat.interval.ms", "200");
            let member: BaseConsumer = config.create().expect("a consumer");
            member.subscribe(&[TOPIC]).expect("a topic's name");
            member
        };
        let of_theirs = |member: &BaseConsumer| {
            let assigned = member.assignment().expect("a consumer has an assignment");
            assigned.elements().iter().map(|one| one.partition()).collect::<Vec<_>>()
        };
        let started = Instant::now();
        let mut ours = is_first.then(|| member(&server, group, &[]));
        let other = (!is_first).then(&theirs);
        // Alone, each gets all; who joined first leads.
        while ours.as_ref().is_some_and(|it| partitions_of(it).len() < 6)
            || other.as_ref().is_some_and(|it| of_theirs(it).len() < 6)
        {
            assert!(started.elapsed() < TIMEOUT);
            ours.iter_mut().for_each(|it| drop(it.poll(TURN).expect("it reads")));
            other.iter().for_each(|it| drop(it.poll(TURN)));
        }
        let mut ours = ours.unwrap_or_else(|| member(&server, group, &[]));
        let other = other.unwrap_or_else(theirs);
        let both = loop {
            assert!(started.elapsed() < TIMEOUT);
            ours.poll(TURN).expect("it reads");
            drop(other.poll(TURN));
            let (mut both, others) = (partitions_of(&ours), of_theirs(&other));
            if (both.len(), others.len()) == (3, 3) {
                both.extend(others);
                both.sort_unstable();
                break both;
            }
        };
        assert_eq!(both, [0, 1, 2, 3, 4, 5], "{group}");
    }
}

/// The session is kept while the caller works, and lost when it never comes back.
#[test]
#[ignore = "long: waits for a session timeout and then for max.poll.interval.ms"]
fn a_member_may_work_longer_than_its_session_but_not_for_ever() {
    let server = start();
    produce(&server, 1);
    let mut read = Read::default();
    let mut slow = member(&server, "slow", &[("max.poll.interval.ms", "12000")]);
    read.until(&mut [&mut slow], |read, _| read.is_at(1));
    std::thread::sleep(Duration::from_secs(8));
    let mut other = member(&server, "slow", &[]);
    // Still a member: the other one gets its half once the first has joined again.
    read.until(&mut [&mut slow, &mut other], |_, assigned| sizes(assigned) == [3, 3]);
    read.until(&mut [&mut other], |_, assigned| sizes(assigned) == [6]);
    produce(&server, 1);
    read.until(&mut [&mut slow, &mut other], |read, assigned| {
        sizes(assigned) == [3, 3] && read.is_at(2)
    });
    assert_eq!(read.again, 0);
}

fn admin(server: &Server) -> Admin {
    Admin::connect(OurConfig::new(server.bootstrap())).expect("it answers")
}

/// The ids of a group's members.
fn ids(server: &Server, group: &str) -> BTreeSet<String> {
    let described = admin(server).describe_group(group).expect("there is one");
    described.members.into_iter().map(|member| member.member_id).collect()
}

/// Once the group had let it in, nobody heard of it until it polled, and its session was over.
#[test]
fn a_member_may_work_longer_than_its_session_in_a_rebalance_too() {
    let server = start();
    let settings = [("partition.assignment.strategy", "cooperative-sticky")];
    let mut read = Read::default();
    let [mut busy, mut late] = [(); 2].map(|()| member(&server, "rebalancing", &settings));
    read.until(&mut [&mut busy, &mut late], |_, assigned| sizes(assigned) == [3, 3]);
    let before = ids(&server, "rebalancing");
    // All have to join for a third member: one waits there for the late one, and then works on.
    let mut third = member(&server, "rebalancing", &settings);
    let begun = Instant::now();
    read.until(&mut [&mut third, &mut busy], |_, _| begun.elapsed() > Duration::from_secs(2));
    read.until(&mut [&mut third, &mut late], |_, _| begun.elapsed() > Duration::from_secs(12));
    assert!(ids(&server, "rebalancing").is_superset(&before), "nobody was thrown out");
    read.until(&mut [&mut busy, &mut late, &mut third], |_, assigned| sizes(assigned) == [2, 2, 2]);
    assert!(ids(&server, "rebalancing").is_superset(&before));
}

/// Its commit said that all was well, and others read again what it had read.
#[test]
fn who_commits_by_hand_hears_that_its_partitions_were_lost() {
    let server = start();
    produce(&server, 1);
    let mut read = Read::default();
    let mut ours = member(&server, "by-hand", &[("enable.auto.commit", "false")]);
    read.until(&mut [&mut ours], |read, _| read.is_at(1));
    let all: Vec<_> = ids(&server, "by-hand").into_iter().map(Leaving::Dynamic).collect();
    admin(&server).remove_members("by-hand", &all, "a test").expect("it answers");
    // Its heartbeats are refused from now on.
    std::thread::sleep(Duration::from_secs(2));
    ours.poll(Duration::ZERO).expect("it joins anew");
    let refused = ours.commit().expect_err("what was read is not its own to commit");
    assert_eq!(refused.code(), ErrorCode::UnknownMemberId, "{refused}");
    read.until(&mut [&mut ours], |read, _| read.again == 6);
    ours.commit().expect("it is a member again");
}

#[test]
fn members_go_on_through_a_kill_of_the_broker() {
    let mut server = start();
    let mut read = Read::default();
    let [mut one, mut two] = [(); 2].map(|()| member(&server, "surviving", &[]));
    read.until(&mut [&mut one, &mut two], |_, assigned| sizes(assigned) == [3, 3]);
    for round in 1..=3 {
        produce(&server, 10);
        read.until(&mut [&mut one, &mut two], |read, _| read.is_at(10 * round));
        server.kill();
        server.restart();
    }
    produce(&server, 10);
    read.until(&mut [&mut one, &mut two], |read, _| read.is_at(40));
}
