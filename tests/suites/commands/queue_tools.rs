//! The native share consumer, and the commands and scripts for share groups, streams groups and
//! client metrics. With `MILLRACE_TEST_AGAINST=kafka`, they run against Apache Kafka.

use std::{net::SocketAddr, time::Duration};

use millrace_bench::result::RunResult;
use millrace_net::{
    client::{
        config::ClientConfig,
        links::Links,
        share::{Acknowledgement, Delivery, ShareConfig, ShareConsumer},
    },
    wire::typed::{
        find_coordinator::FindCoordinatorRequest,
        streams_group_heartbeat::request::{
            StreamsGroupHeartbeatRequest, Subtopology, TopicInfo, Topology,
        },
    },
};
use millrace_tests::{
    broker::fresh_folder,
    cluster::{Cluster, eventually},
    command,
    server::Server,
};

const POLL: Duration = Duration::from_millis(50);

pub(crate) const SETTINGS: [(&str, &str); 5] = [
    ("offsets.topic.num.partitions", "1"),
    ("share.coordinator.state.topic.num.partitions", "1"),
    ("group.share.assignment.interval.ms", "0"),
    ("group.streams.assignment.interval.ms", "0"),
    ("group.streams.initial.rebalance.delay.ms", "0"),
];

/// Runs commands against these bootstrap servers.
pub(crate) struct Shell(pub String);

impl Shell {
    fn words<'a>(&'a self, line: &'a str) -> Vec<&'a str> {
        line.split(' ').chain(["--bootstrap-server", &self.0]).collect()
    }

    /// The lines that a command prints, with single spaces between their words.
    pub(crate) fn feed(&self, line: &str, input: &str) -> Vec<String> {
        let output = command::run(&self.words(line), input);
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        let printed = String::from_utf8(output.stdout).expect("text");
        let lines = printed.lines().filter(|it| !it.is_empty());
        lines.map(|it| Vec::from_iter(it.split_whitespace()).join(" ")).collect()
    }

    pub(crate) fn run(&self, line: &str) -> Vec<String> {
        self.feed(line, "")
    }

    fn wait_for(&self, line: &str, expected: &[&str]) {
        let what = format!("`{line}` prints {expected:?}");
        eventually(&what, || (self.run(line) == expected).then_some(()));
    }

    fn fails(&self, line: &str, reason: &str) {
        let complaint = command::failed(&self.words(line), "");
        assert!(complaint.contains(reason), "{line}: {complaint}");
    }

    /// Creates the topic `jobs` with the records a to d, and the share group `g` at its start.
    pub(crate) fn fill_queue(&self) {
        self.run("topics create jobs --partitions 1");
        self.feed("produce jobs", "a\nb\nc\nd\n");
        self.run("groups reset-offsets g jobs --share --to-earliest --execute");
    }

    pub(crate) fn consumer(&self) -> ShareConsumer {
        ShareConsumer::connect(ShareConfig::new(&self.0, "g"), &["jobs"]).expect("it listens")
    }
}

fn start() -> (Server, Shell) {
    let server = Server::start_with(&SETTINGS);
    let shell = Shell(server.bootstrap());
    shell.fill_queue();
    (server, shell)
}

/// Polls for records, each of which is written as its value and its delivery count.
pub(crate) fn expect(consumer: &mut ShareConsumer, expected: &[&str]) -> Vec<Delivery> {
    let mut all = Vec::new();
    eventually("the records arrive", || {
        for (record, delivery) in consumer.poll(POLL).expect("polled") {
            let value = String::from_utf8(record.value.expect("a value")).expect("text");
            all.push((format!("{value}{}", delivery.count()), delivery));
        }
        (all.len() >= expected.len()).then_some(())
    });
    all.sort_by(|one, other| one.0.cmp(&other.0));
    let (values, deliveries): (Vec<_>, _) = all.into_iter().unzip();
    assert_eq!(values, expected);
    deliveries
}

#[test]
fn the_native_consumer_accepts_releases_rejects_and_renews() {
    use Acknowledgement::{Accept, Reject, Release, Renew};
    let (_server, shell) = start();
    let mut consumer = shell.consumer();
    let held = expect(&mut consumer, &["a1", "b1", "c1", "d1"]);
    for (delivery, acknowledgement) in held.iter().zip([Renew, Accept, Release, Reject]) {
        consumer.acknowledge(delivery, acknowledgement);
    }
    assert_eq!(consumer.commit().pop_first(), None);
    shell
        .wait_for("groups describe g", &["GROUP TOPIC PARTITION START-OFFSET LAG", "g jobs 0 0 2"]);
    consumer.acknowledge(&held[1], Accept);
    let (_, error) = consumer.commit().pop_first().expect("it is finished already");
    assert!(error.to_string().contains("INVALID_RECORD_STATE"), "{error}");

    // This one travels with the fetch.
    consumer.acknowledge(&held[0], Accept);
    expect(&mut consumer, &["c2"]);
    let members = shell.run("kafka-share-groups --describe --group g --members");
    assert_eq!(members[0], "GROUP CONSUMER-ID HOST CLIENT-ID #PARTITIONS ASSIGNMENT");
    assert!(members[1].ends_with(" 1 jobs:0"), "{members:?}");
    shell.fails("groups reset-offsets g jobs --to-latest --execute", "has active members");
    consumer.close().expect("all is confirmed");
    assert_eq!(shell.run("groups list --share --state"), ["GROUP STATE", "g Empty"]);
    expect(&mut shell.consumer(), &["c3"]);
}

#[test]
fn the_native_consumer_reports_lost_locks_and_follows_a_fail_over() {
    let mut cluster = Cluster::start_steady(&[]);
    cluster.create_topic("jobs", &[&[1, 2, 3], &[2, 3, 1]], &[]);
    let shell = Shell(cluster.bootstrap());
    shell.feed("produce jobs --partition 0", "a\nb\n");
    shell.feed("produce jobs --partition 1", "c\n");
    shell.run("groups reset-offsets g jobs --share --to-earliest --execute");
    let mut consumer = shell.consumer();
    let held = expect(&mut consumer, &["a1", "b1", "c1"]);
    held[1..].iter().for_each(|it| consumer.acknowledge(it, Acknowledgement::Accept));
    assert_eq!(consumer.commit().pop_first(), None);
    cluster.node(1).kill();
    consumer.acknowledge(&held[0], Acknowledgement::Accept);
    assert_eq!(Vec::from_iter(consumer.commit().into_keys()), [("jobs".into(), 0)]);
    let again = eventually("a record returns", || {
        Some(consumer.poll(POLL).expect("polled")).filter(|it| !it.is_empty())
    });
    assert_eq!(Vec::from_iter(again.iter().map(|(it, _)| (it.partition, it.offset))), [(0, 0)]);
}

#[test]
fn consume_uses_no_delivery_attempt_of_the_records_that_it_leaves_on_other_leaders() {
    let mut cluster = Cluster::start_steady(&SETTINGS[2..]);
    cluster.create_topic("jobs", &[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]], &[]);
    let shell = Shell(cluster.bootstrap());
    for partition in 0..3 {
        shell.feed(&format!("produce jobs --partition {partition}"), "a\nb\n");
    }
    shell.run("groups reset-offsets g jobs --share --to-earliest --execute");
    let consume = "consume jobs --share --group g --timeout-ms 120s -f %p%v%d\\n --max-messages";
    let mut printed = [1, 1, 3, 1].map(|count| shell.run(&format!("{consume} {count}"))).concat();
    printed.sort();
    assert_eq!(printed, ["0a1", "0b1", "1a1", "1b1", "2a1", "2b1"]);
    assert_eq!(shell.run("groups describe g")[1..], [0, 1, 2].map(|it| format!("g jobs {it} 2 0")));
}

#[test]
fn consume_acknowledges_only_what_it_prints() {
    let (_server, shell) = start();
    let consume = "consume jobs --share --group g --timeout-ms 120s -f %v%d\\n --max-messages";
    assert_eq!(shell.run(&format!("{consume} 1 --release")), ["a1"]);
    assert_eq!(shell.run(&format!("{consume} 2")), ["a2", "b1"]);
    let long =
        "--property value.deserializer=org.apache.kafka.common.serialization.LongDeserializer";
    shell.fails(&format!("{consume} 1 {long}"), "--reject-message-on-error");
    assert_eq!(shell.run(&format!("{consume} 1 --reject")), ["c2"]);
    let script = "kafka-console-share-consumer --topic jobs --group g --max-messages 1 \
                  --timeout-ms 120000 --formatter-property print.delivery=true";
    assert_eq!(shell.run(script), ["Delivery:1 d"]);
    shell.fails("consume jobs --share --from-beginning", "--to-earliest");
    shell.fails("consume jobs --share --isolation-level read_committed", "share.isolation.level");
    shell.fails("consume jobz --share", "jobz");
    shell.run("groups reset-offsets plain jobs --to-earliest --execute");
    shell.fails("consume jobs --share --group plain", "GROUP_ID_NOT_FOUND");
}

#[test]
fn consume_with_release_discards_no_record_however_often_it_runs() {
    let (server, shell) = start();
    let consume = "consume jobs --share --group g --timeout-ms 120s -f %v%d\\n --max-messages";
    assert_eq!(shell.run(&format!("{consume} 20 --release")), ["a1", "b1", "c1", "d1"]);
    // Kafka counts every release.
    if matches!(server, Server::Millrace(_)) {
        for expected in ["a2", "a3", "a4", "a5", "a5", "a5"] {
            assert_eq!(shell.run(&format!("{consume} 1 --release")), [expected]);
        }
        assert_eq!(shell.run(&format!("{consume} 4")), ["a5", "b2", "c2", "d2"]);
    }
}

#[test]
fn share_groups_are_listed_reset_and_deleted_apart_from_consumer_groups() {
    let (_server, shell) = start();
    shell.run("groups reset-offsets plain jobs --to-earliest --execute");
    assert_eq!(shell.run("groups list"), ["plain"]);
    assert_eq!(shell.run("kafka-share-groups --list"), ["g"]);
    assert_eq!(shell.run("groups list --type share"), ["GROUP TYPE", "g Share"]);
    assert_eq!(shell.run("kafka-groups --list --share"), ["GROUP TYPE PROTOCOL", "g Share share"]);
    shell.run("groups reset-offsets g --all-topics --shift-by 3 --execute");
    let json = &shell.run("groups describe g --json")[0];
    assert!(json.contains(r#""offset":3,"#) && json.contains(r#""type":"share""#), "{json}");
    let perf = "kafka-share-consumer-perf-test --topic jobs --group g --num-records 1";
    let lines = shell.run(&format!("{perf} --timeout 120000"));
    let column = Vec::from_iter(lines.iter().filter_map(|it| it.split(", ").nth(5)));
    assert_eq!(column, ["data.consumed.in.nMsg", "1"]);
    eventually("there is no lag", || {
        shell.run("groups describe g")[1].ends_with(" 0").then_some(())
    });

    shell.fails("groups delete-offsets g jobs:0", "whole topics");
    assert_eq!(shell.run("groups delete-offsets g jobs"), ["TOPIC STATUS", "jobs Successful"]);
    assert_eq!(shell.run("groups describe g"), [""; 0]);
    shell.fails("kafka-share-groups --delete --group plain", "not a share group");
    let deleted = shell.run("kafka-share-groups --delete --all-groups");
    assert_eq!(deleted, ["Deletion of requested share groups ('g') was successful."]);
    assert_eq!(shell.run("kafka-groups --list")[1..], ["plain Classic -"]);
}

/// Joins the streams group `app`, whose one task reads `jobs`. The result leaves it.
pub(crate) fn join_streams_group(broker: SocketAddr) -> impl FnOnce() {
    let mut part = Subtopology::default();
    (part.subtopology_id, part.source_topics) = ("0".into(), vec!["jobs".into()]);
    for name in ["app-counts-changelog", "foreign-changelog"] {
        let mut changelog = TopicInfo::default();
        changelog.name = name.into();
        part.state_changelog_topics.push(changelog);
    }
    let mut request = StreamsGroupHeartbeatRequest::default();
    (request.group_id, request.member_id) = ("app".into(), "m".into());
    (request.process_id, request.rebalance_timeout_ms) = (Some("p".into()), 120_000);
    request.topology.insert(Topology::default()).subtopologies = vec![part];
    request.active_tasks = Some(Vec::new());
    (request.standby_tasks, request.warmup_tasks) = (Some(Vec::new()), Some(Vec::new()));
    let mut links = Links::new(ClientConfig::new(broker.to_string()));
    let mut find = FindCoordinatorRequest::default();
    find.coordinator_keys = vec!["app".into()];
    let node = links.call_any(&find, links.deadline()).expect("a response").coordinators[0].node_id;
    let mut send = move |request: &StreamsGroupHeartbeatRequest| {
        let response = links.call_node(node, request, links.deadline()).expect("a response");
        assert_eq!(response.error_code, 0, "{response:?}");
        response
    };
    eventually("the member has a task", || {
        let response = send(&request);
        (request.member_epoch, request.topology) = (response.member_epoch, None);
        response.active_tasks?.pop()
    });
    request.member_epoch = -1;
    move || drop(send(&request))
}

#[test]
fn a_streams_group_shows_its_tasks_and_is_deleted_with_its_own_topics() {
    let (server, shell) = start();
    let leave = join_streams_group(server.address());
    assert_eq!(shell.run("kafka-streams-groups --list"), ["app"]);
    let members = shell.run("groups describe app --members");
    assert!(members[1].starts_with("app m p ") && members[1].ends_with(" ACTIVE: 0:[0];"));
    let json = &shell.run("groups describe app --json")[0];
    assert!(json.contains(r#"{"role":"active","subtopology":"0","partitions":[0]}"#), "{json}");
    let script = "kafka-streams-groups --group app";
    let delete = format!("{script} --delete --delete-all-internal-topics");
    shell.fails(&delete, "NON_EMPTY_GROUP");
    leave();
    let reset = format!("{script} --reset-offsets --all-input-topics --to-offset 1 --execute");
    shell.fails(&format!("{reset} --delete-internal-topic jobs"), "not an internal topic");
    shell.run(&reset);
    let lag = ["GROUP TOPIC PARTITION OFFSET-LAG", "app jobs 0 3"];
    assert_eq!(shell.run(&format!("{script} --describe")), lag);
    let deleted = shell.run(&format!("{script} --delete-offsets --all-input-topics"));
    assert_eq!(deleted[2..], ["jobs 0 Successful"]);
    let topics = "topics list --exclude-internal";
    assert_eq!(shell.run(topics), ["app-counts-changelog", "foreign-changelog", "jobs"]);
    shell.run(&delete);
    shell.wait_for(topics, &["foreign-changelog", "jobs"]);
    assert_eq!(shell.run("groups list --streams"), [""; 0]);
}

#[test]
fn both_scripts_change_subscriptions_to_client_metrics() {
    let server = Server::start_with(&[]);
    let shell = Shell(server.bootstrap());
    shell.run("kafka-client-metrics --alter --name s --metrics a.,b. --match client_id=x.*");
    shell.wait_for("kafka-client-metrics --list", &["s"]);
    let described = shell.run("kafka-client-metrics --describe --name s");
    assert_eq!(described[0], "Client metrics configs for s are:");
    assert!(described.contains(&"metrics=a.,b.".to_owned()), "{described:?}");
    shell.run("kafka-client-metrics --alter --name s --match=");
    let alter = "kafka-configs --alter --client-metrics s --add-config interval.ms";
    shell.fails(&format!("{alter}=1"), "interval");
    shell.run(&format!("{alter}=1000 --delete-config metrics"));
    let left = eventually("one setting is left", || {
        let lines = shell.run("configs describe --entity-type client-metrics");
        Some(lines).filter(|it| it.len() == 2 && it[1].starts_with("interval.ms=1000 "))
    });
    assert_eq!(left[0], "Dynamic configs for client-metric s are:");
    shell.run("kafka-client-metrics --delete --name s");
    shell.wait_for("kafka-client-metrics --list", &[]);
    shell.fails("kafka-client-metrics --describe --name s", "no client metrics subscription");
}

#[test]
fn the_queue_scenario_delivers_every_record_once_and_removes_its_group() {
    let (_server, shell) = start();
    let out = fresh_folder("queue");
    let line = "bench run queue --rate 200 --duration 1 --warmup 0";
    let flag = format!("--out={}", out.path().display());
    let output = command::run(&[shell.words(line), vec![&flag]].concat(), "");
    // A busy host misses the schedule, which is exit code 3.
    assert!(matches!(output.status.code(), Some(0 | 3)), "{output:?}");
    let delivery = RunResult::read(out.path()).expect("a result").targets[0].delivery;
    assert_eq!((delivery.delivered_bytes, delivery.lost, delivery.duplicated), (200 << 10, 0, 0));
    assert_eq!(shell.run("groups list --share"), ["g"]);
    shell.fails("bench run queue --driver java", "native");
}
