//! Consumers of a real librdkafka in groups: they share a topic, hand it over, and go on where they
//! committed, whatever happens to them or to the broker.

use std::{
    collections::BTreeMap,
    future::Future,
    pin::pin,
    sync::atomic::{AtomicUsize, Ordering},
    task::{Context, Poll, Waker},
    thread,
    time::{Duration, Instant},
};

use millrace_tests::{server::Server, speed::TIMEOUT, wire::Connection};
use rdkafka::{
    ClientContext, Message,
    admin::{AdminClient, AdminOptions},
    client::DefaultClientContext,
    config::ClientConfig,
    consumer::{BaseConsumer, CommitMode, Consumer, ConsumerContext, Rebalance},
    error::{KafkaError, RDKafkaErrorCode},
    groups::GroupInfo,
    message::BorrowedMessage,
    producer::{BaseProducer, BaseRecord, Producer},
};

const TOPIC: &str = "shared";
const PARTITIONS: i32 = 6;
const TURN: Duration = Duration::from_millis(20);

/// How long a commit is tried again with an epoch that is over: several heartbeats.
const STALE_FOR: Duration = Duration::from_secs(3);

/// Counts how often a member was given partitions.
#[derive(Default)]
struct Assignments(AtomicUsize);

impl ClientContext for Assignments {}

impl ConsumerContext for Assignments {
    fn post_rebalance(&self, _: &BaseConsumer<Self>, rebalance: &Rebalance<'_>) {
        if matches!(rebalance, Rebalance::Assign(_)) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }
}

type Member = BaseConsumer<Assignments>;

fn member(server: &Server, group: &str, settings: &[(&str, &str)]) -> Member {
    let times = [("session.timeout.ms", "6000"), ("heartbeat.interval.ms", "300")];
    subscribed(server, group, TOPIC, &[&times[..], settings].concat())
}

/// A member of the consumer protocol, whose times are the broker's.
fn newer(server: &Server, group: &str, settings: &[(&str, &str)]) -> Member {
    subscribed(server, group, TOPIC, &[&[NEWER][..], settings].concat())
}

const NEWER: (&str, &str) = ("group.protocol", "consumer");

fn subscribed(server: &Server, group: &str, topic: &str, settings: &[(&str, &str)]) -> Member {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", server.bootstrap()).set("group.id", group);
    config.set("enable.auto.commit", "false").set("auto.offset.reset", "earliest");
    config.set("reconnect.backoff.max.ms", "200").set("client.id", "shares");
    settings.iter().for_each(|(name, value)| {
        config.set(*name, *value);
    });
    let member: Member = config.create_with_context(Assignments::default()).expect("a consumer");
    member.subscribe(&[topic]).expect("a topic's name");
    member
}

fn start() -> Server {
    let server = Server::start_with(&[
        ("group.initial.rebalance.delay.ms", "0"),
        ("group.consumer.min.heartbeat.interval.ms", "100"),
        ("group.consumer.heartbeat.interval.ms", "300"),
        ("group.consumer.min.session.timeout.ms", "1000"),
        ("group.consumer.session.timeout.ms", "6000"),
    ]);
    let mut admin = Connection::open(server.address()).expect("the broker answers");
    admin.create_topic(TOPIC, PARTITIONS).expect("the topic is made");
    server
}

/// Appends so many records to each partition.
fn produce(server: &Server, each: usize) {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", server.bootstrap()).set("linger.ms", "5");
    let producer: BaseProducer = config.create().expect("a producer");
    for _ in 0..each {
        for partition in 0..PARTITIONS {
            let record: BaseRecord<'_, str, str> =
                BaseRecord::to(TOPIC).payload("value").partition(partition);
            producer.send(record).map_err(|(error, _)| error).expect("queued");
        }
    }
    producer.flush(TIMEOUT).expect("acknowledged");
}

/// How far the members of a group are together, by partition.
#[derive(Debug, Default)]
struct Progress {
    /// The next offset that nobody has read.
    read: BTreeMap<i32, i64>,
    /// The offset whose commit was acknowledged last.
    committed: BTreeMap<i32, i64>,
}

impl Progress {
    /// Has a member read one record, if there is one, and commit it.
    fn turn(&mut self, member: &Member) {
        match member.poll(TURN) {
            Some(Ok(message)) => {
                let (partition, offset) = (message.partition(), message.offset());
                let next = self.read.entry(partition).or_default();
                assert!(offset <= *next, "{next} was left out, {offset} came");
                *next = offset + 1;
                let committed = self.committed.entry(partition).or_default();
                assert!(offset >= *committed, "sent back to {offset} from {committed}");
                if commit(member, &message) {
                    *committed = offset + 1;
                }
            }
            Some(Err(error)) => assert!(is_passing(&error), "{error}"),
            None => {}
        }
    }

    /// Gives each member its turns until `holds`.
    fn until(&mut self, members: &[&Member], holds: impl Fn(&Self) -> bool) {
        let started = Instant::now();
        while !holds(self) {
            assert!(started.elapsed() < TIMEOUT, "this takes too long: {self:?}");
            members.iter().for_each(|member| self.turn(member));
        }
    }

    fn is_at(&self, each: i64) -> bool {
        (0..PARTITIONS).all(|partition| self.committed.get(&partition) == Some(&each))
    }
}

/// Commits what a member has read; `false` where that is not its any more.
fn commit(member: &Member, message: &BorrowedMessage<'_>) -> bool {
    let started = Instant::now();
    loop {
        let Err(error) = member.commit_message(message, CommitMode::Sync) else { return true };
        // A heartbeat tells a member its next epoch, unless its partitions are others' by now.
        let is_stale = error.rdkafka_error_code() == Some(RDKafkaErrorCode::StaleMemberEpoch);
        if is_lost(&error) || is_stale && started.elapsed() > STALE_FOR {
            return false;
        }
        assert!(started.elapsed() < TIMEOUT, "{error}");
        thread::sleep(TURN);
    }
}

/// Whether the member's partitions are given to others, who read on from the last commit.
fn is_lost(error: &KafkaError) -> bool {
    matches!(
        error.rdkafka_error_code(),
        Some(
            RDKafkaErrorCode::RebalanceInProgress
                | RDKafkaErrorCode::IllegalGeneration
                | RDKafkaErrorCode::UnknownMemberId
                | RDKafkaErrorCode::FencedMemberEpoch
        )
    )
}

/// Whether a client goes on by itself after such an error.
fn is_passing(error: &KafkaError) -> bool {
    matches!(
        error.rdkafka_error_code(),
        Some(
            RDKafkaErrorCode::BrokerTransportFailure
                | RDKafkaErrorCode::AllBrokersDown
                | RDKafkaErrorCode::OperationTimedOut
        )
    )
}

fn partitions_of(member: &Member) -> Vec<i32> {
    let assigned = member.assignment().expect("a consumer has an assignment");
    let mut partitions: Vec<_> = assigned.elements().iter().map(|one| one.partition()).collect();
    partitions.sort_unstable();
    partitions
}

fn assignments_of(member: &Member) -> usize {
    member.context().0.load(Ordering::Relaxed)
}

/// How a member of a test is made.
type Make = fn(&Server, &str, &[(&str, &str)]) -> Member;

#[test]
fn two_members_share_a_topic_and_one_takes_over() {
    share_and_take_over(member);
}

#[test]
fn the_broker_shares_a_topic_out_between_newer_members() {
    share_and_take_over(newer);
}

fn share_and_take_over(make: Make) {
    let server = start();
    produce(&server, 20);
    let mut progress = Progress::default();
    let first = make(&server, "sharing", &[]);
    progress.until(&[&first], |_| partitions_of(&first).len() == 6);
    let second = make(&server, "sharing", &[]);
    let both = [&first, &second];
    progress.until(&both, |_| both.iter().all(|member| partitions_of(member).len() == 3));
    let mut all = [partitions_of(&first), partitions_of(&second)].concat();
    all.sort_unstable();
    assert_eq!(all, [0, 1, 2, 3, 4, 5], "each partition has one reader");
    progress.until(&both, |progress| progress.is_at(20));

    drop(first);
    progress.until(&[&second], |_| partitions_of(&second).len() == 6);
    produce(&server, 10);
    progress.until(&[&second], |progress| progress.is_at(30));
}

/// The broker finds the topics that a regular expression stands for.
#[test]
fn newer_members_read_the_topics_that_match() {
    let server = start();
    produce(&server, 5);
    let reader = subscribed(&server, "matching", "^sha.*", &[NEWER]);
    let mut progress = Progress::default();
    progress.until(&[&reader], |progress| progress.is_at(5));
    assert_eq!(partitions_of(&reader).len(), 6);
}

#[test]
fn a_consumer_that_comes_again_goes_on_where_it_was() {
    let server = start();
    produce(&server, 10);
    let mut progress = Progress::default();
    for round in 1..=3 {
        let member = member(&server, "returning", &[]);
        progress.until(&[&member], |progress| progress.is_at(10 * round));
        drop(member);
        produce(&server, 10);
    }
}

/// The broker's end takes neither a committed offset nor the membership.
#[test]
fn members_go_on_through_a_kill_of_the_broker() {
    survive_kills(member);
}

#[test]
fn newer_members_go_on_through_a_kill_of_the_broker() {
    survive_kills(newer);
}

fn survive_kills(make: Make) {
    let mut server = start();
    produce(&server, 10);
    let mut progress = Progress::default();
    let members = [(); 2].map(|()| make(&server, "surviving", &[]));
    let both = members.each_ref();
    progress.until(&both, |_| both.iter().all(|member| partitions_of(member).len() == 3));
    for round in 1..=3 {
        progress
            .until(&both, |progress| progress.committed.values().sum::<i64>() > 60 * round - 30);
        server.kill();
        server.restart();
        produce(&server, 10);
    }
    progress.until(&both, |progress| progress.is_at(40));
    drop(members);
    // What another consumer finds is what was acknowledged.
    let last = make(&server, "surviving", &[]);
    progress.until(&[&last], |_| partitions_of(&last).len() == 6);
    produce(&server, 1);
    progress.until(&[&last], |progress| progress.is_at(41));
}

#[test]
fn a_static_member_comes_back_without_a_rebalance() {
    let server = start();
    produce(&server, 10);
    let mut progress = Progress::default();
    let settings = |name| [("group.instance.id", name), ("session.timeout.ms", "30000")];
    let stays = member(&server, "static", &settings("stays"));
    let returns = member(&server, "static", &settings("returns"));
    let both = [&stays, &returns];
    progress.until(&both, |_| both.iter().all(|member| partitions_of(member).len() == 3));
    progress.until(&both, |progress| progress.is_at(10));
    let (kept, lost, rebalances) =
        (partitions_of(&stays), partitions_of(&returns), assignments_of(&stays));
    drop(returns);
    produce(&server, 10);
    let returns = member(&server, "static", &settings("returns"));
    progress.until(&[&stays, &returns], |progress| progress.is_at(20));
    assert_eq!((partitions_of(&stays), partitions_of(&returns)), (kept, lost));
    assert_eq!(assignments_of(&stays), rebalances, "nobody else was disturbed");
}

/// The only group of that name.
fn group_of(member: &Member, name: &str, look: impl FnOnce(&GroupInfo)) {
    for asked_for in [Some(name), None] {
        let list = member.fetch_group_list(asked_for, TIMEOUT).expect("a list of groups");
        assert_eq!(list.groups().iter().filter(|group| group.name() == name).count(), 1);
    }
    let list = member.fetch_group_list(Some(name), TIMEOUT).expect("a list of groups");
    look(&list.groups()[0]);
}

/// Waits for a future that needs nobody to go on.
fn wait_for<T>(future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    loop {
        match future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(done) => return done,
            Poll::Pending => thread::sleep(Duration::from_millis(5)),
        }
    }
}

#[test]
fn tools_see_a_group_and_delete_it_once_it_is_empty() {
    const GROUP: &str = "seen";
    let server = start();
    produce(&server, 5);
    let mut progress = Progress::default();
    let reader = member(&server, GROUP, &[]);
    progress.until(&[&reader], |progress| progress.is_at(5));
    let looks = member(&server, "looks", &[]);
    group_of(&looks, GROUP, |group| {
        assert_eq!((group.state(), group.protocol_type()), ("Stable", "consumer"));
        assert_eq!(group.protocol(), "range");
        let [member] = group.members() else { panic!("{} members", group.members().len()) };
        assert_eq!((member.client_id(), member.client_host()), ("shares", "/127.0.0.1"));
        assert!(!member.metadata().unwrap_or_default().is_empty());
        assert!(!member.assignment().unwrap_or_default().is_empty());
    });
    let mut config = ClientConfig::new();
    let config = config.set("bootstrap.servers", server.bootstrap());
    let admin: AdminClient<DefaultClientContext> = config.create().expect("a client");
    let delete = || {
        let options = AdminOptions::new().request_timeout(Some(TIMEOUT));
        let mut deleted = wait_for(admin.delete_groups(&[GROUP], &options)).expect("it answers");
        deleted.pop().expect("of the one group").map_err(|(_, code)| code)
    };
    assert_eq!(delete(), Err(RDKafkaErrorCode::NonEmptyGroup));
    drop(reader);
    group_of(&looks, GROUP, |group| {
        assert_eq!((group.state(), group.members().len()), ("Empty", 0));
    });
    assert_eq!(delete(), Ok(GROUP.to_owned()));
    assert_eq!(delete(), Err(RDKafkaErrorCode::GroupIdNotFound));
    // Its offsets went with it.
    let again = member(&server, GROUP, &[]);
    Progress::default().until(&[&again], |progress| progress.is_at(5));
}
