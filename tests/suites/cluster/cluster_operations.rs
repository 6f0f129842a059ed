//! An operator changes a running cluster with `millrace cluster` and with Kafka's own tools.

use std::{
    fs,
    net::SocketAddr,
    time::{Duration, Instant},
};

use millrace_net::client::admin::{NewTopic, Resource};
use millrace_tests::{
    cluster::{Cluster, eventually},
    cluster_admin::{STEADY, partitions_at, quorum_at},
    cluster_records::{Traffic, librdkafka},
    command,
    kafka::Installation,
    kernel::Signal,
    speed::TIMEOUT,
};
use rdkafka::{
    ClientContext, Offset, Statistics, TopicPartitionList,
    consumer::{BaseConsumer, Consumer, ConsumerContext},
};
use serde_json::Value;

const TOPIC: &str = "orders";

fn arguments(cluster: &mut Cluster, line: &str) -> Vec<String> {
    let server = cluster.brokers()[0].to_string();
    line.split(' ').chain(["--bootstrap-server", &server]).map(str::to_owned).collect()
}

fn run(cluster: &mut Cluster, line: &str) -> String {
    let arguments = arguments(cluster, line);
    let output = command::run(&arguments.iter().map(String::as_str).collect::<Vec<_>>(), "");
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}

fn json(cluster: &mut Cluster, line: &str) -> Value {
    serde_json::from_str(&run(cluster, &format!("{line} --json"))).expect("JSON")
}

fn assert_refused(cluster: &mut Cluster, line: &str, reason: &str) {
    let arguments = arguments(cluster, line);
    let complaint = command::failed(&arguments.iter().map(String::as_str).collect::<Vec<_>>(), "");
    assert!(complaint.contains(reason), "{line}: {complaint}");
}

/// One field of each node in `millrace cluster status`.
fn of_nodes(cluster: &mut Cluster, field: &str) -> Value {
    let status = json(cluster, "cluster status");
    status["nodes"].as_array().expect("a list").iter().map(|it| it[field].clone()).collect()
}

fn wait_for_status(cluster: &mut Cluster, field: &str, expected: impl Into<Value>) {
    let expected = expected.into();
    let what = format!("the nodes have {field} {expected}");
    eventually(&what, || (of_nodes(cluster, field) == expected).then_some(()));
}

#[test]
fn one_node_grows_to_three_replicas_and_is_decommissioned_under_load() {
    let settings = [&STEADY[..], &[("min.insync.replicas", "2")]].concat();
    let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 3, &settings);
    let voters = cluster.node(1).setting("controller.quorum.voters").to_owned();
    cluster.nodes().iter_mut().for_each(|node| node.unset("controller.quorum.voters"));
    cluster.node(1).start();
    cluster.create_topic(TOPIC, &[&[1], &[1], &[1]], &[]);
    let traffic = Traffic::start(&cluster, TOPIC, 3);
    run(&mut cluster, "consume --topic orders --group readers --from-beginning --max-messages 9");
    let offsets = cluster.admin().group_offsets("readers").expect("offsets");
    assert_refused(&mut cluster, "cluster decommission --broker 1", "the last copy");

    assert!(cluster.node(1).stop(Signal::Terminate).success());
    for node in cluster.nodes() {
        node.set(
            "controller.quorum.bootstrap.servers",
            voters.split([',', '@']).nth(1).expect("one"),
        );
        node.set("millrace.cluster.enable", "true");
    }
    cluster.start_all();
    cluster.wait_for_voters(&[1, 2, 3]);
    cluster.wait_for_brokers();
    cluster.wait_for_isr("__consumer_offsets", &[1, 2, 3]);
    let balance = "cluster balance --replication-factor 3 --throttle 1MiB";
    let plan = json(&mut cluster, &format!("{balance} --dry-run"));
    let mut moves = plan["moves"].as_array().expect("a list").iter();
    assert_eq!(moves.find(|it| it["topic"] == TOPIC).expect("a move")["from"], Value::from([1]));
    assert_eq!(partitions_at(cluster.node(1).address(), TOPIC)[0].replicas, [1]);
    run(&mut cluster, balance);
    cluster.wait_for_isr(TOPIC, &[1, 2, 3]);
    let leaders = |at| partitions_at(at, TOPIC).iter().map(|it| 1 << it.leader).sum::<i32>();
    cluster.agree("each node leads one partition", leaders, |sum| *sum == 0b1110);
    assert!(run(&mut cluster, balance).starts_with("Plan: reassign 0 partitions"));
    let throttled = run(&mut cluster, "configs describe --topic orders");
    assert!(!throttled.contains("throttled"), "{throttled}");

    assert_refused(&mut cluster, "cluster decommission --broker 1", "--allow-fewer-replicas");
    run(&mut cluster, "cluster decommission --broker 1 --allow-fewer-replicas");
    cluster.wait_for_voters(&[2, 3]);
    let placed = "topics create --topic late --replica-assignment 1";
    assert_refused(&mut cluster, placed, "broker 1, which is decommissioned");
    wait_for_status(&mut cluster, "replicas", [0, 4, 4]);
    traffic.wait_for_progress();
    assert!(cluster.node(1).stop(Signal::Terminate).success());
    fs::remove_dir_all(cluster.node(1).data_dir()).expect("our own folder");
    wait_for_status(&mut cluster, "id", [2, 3]);
    traffic.verify(&mut cluster);

    // Their files name only the node that has gone.
    cluster.nodes().iter_mut().for_each(|node| node.kill());
    [2, 3].into_iter().for_each(|id| cluster.node(id).spawn());
    [2, 3].into_iter().for_each(|id| cluster.node(id).wait_until_ready());
    assert_eq!(cluster.admin().group_offsets("readers").expect("offsets"), offsets);
}

#[test]
fn a_drained_broker_leads_nothing_and_a_dead_one_is_replaced() {
    let mut cluster = Cluster::configure(&["127.0.0.1"; 4], 3, &STEADY);
    cluster.node(2).set("millrace.shards", "2");
    cluster.node(2).set("millrace.listeners.mode", "per-core");
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster.create_topic(TOPIC, &[&[1, 2, 3], &[1, 3, 2]], &[]);
    cluster.create_topic("single", &[&[1]], &[]);
    let traffic = Traffic::start(&cluster, TOPIC, 2);
    let drained = json(&mut cluster, "cluster drain --broker 1");
    assert_eq!((&drained["moved"], &drained["still_leads"]), (&2.into(), &["single-0"].into()));
    run(&mut cluster, "cluster balance --topic single");
    cluster.wait_for(TOPIC, "node 1 leads nothing", |it| it.leader != 1);
    wait_for_status(&mut cluster, "drained", [true, false, false, false]);
    run(&mut cluster, "cluster drain --broker 1 --undo");
    cluster.wait_for(TOPIC, "node 1 leads again", |it| it.leader == 1);

    assert_eq!(cluster.wait_for_isr("single", &[4]).replicas, [4], "the empty broker got it");
    cluster.node(4).kill();
    cluster.wait_for("single", "it is offline", |it| it.leader == -1);
    assert_refused(&mut cluster, "cluster decommission --broker 4", "the last complete copy");
    assert_refused(&mut cluster, "cluster balance", "broker 4 is offline");
    cluster.node(4).start();
    cluster.node(3).kill();
    cluster.wait_for_brokers();
    cluster.wait_for_voters(&[1, 2, 3]);
    eventually("node 3 is known to be silent", || {
        let line = arguments(
            &mut cluster,
            "cluster decommission --broker 1 --dry-run --allow-fewer-replicas",
        );
        let output = command::run(&line.iter().map(String::as_str).collect::<Vec<_>>(), "");
        String::from_utf8_lossy(&output.stderr).contains("would break the quorum").then_some(())
    });
    assert_refused(&mut cluster, "cluster remove-voter --node 1", "not a majority");
    run(&mut cluster, "cluster decommission --broker 3");
    cluster.wait_for_isr(TOPIC, &[1, 2, 4]);
    wait_for_status(&mut cluster, "id", [1, 2, 4]);
    traffic.verify(&mut cluster);
}

#[test]
fn voters_are_removed_down_to_one_and_added_again() {
    let mut cluster = Cluster::start_steady(&[]);
    let mut voters = vec![1, 2, 3];
    while voters.len() > 1 {
        let leader = cluster.wait_for_voters(&voters);
        run(&mut cluster, &format!("cluster remove-voter --node {leader}"));
        voters.retain(|id| *id != leader);
    }
    let last = cluster.wait_for_voters(&voters);
    assert_refused(&mut cluster, &format!("cluster remove-voter --node {last}"), "the last one");
    assert_refused(&mut cluster, &format!("cluster add-voter --node {last}"), "already a voter");
    let file = cluster.node(last).write_settings();
    let added =
        run(&mut cluster, &format!("cluster add-voter --command-config {}", file.display()));
    assert_eq!(added.trim(), format!("Controller {last} is already a voter"));
    // The controller keeps its last voter even if the setting is changed directly.
    let all = "configs alter --broker-defaults --add-config millrace.removed.voters=[1,2,3]";
    run(&mut cluster, all);
    cluster.nodes().iter_mut().for_each(|node| node.kill());
    cluster.start_all();
    assert_eq!(quorum_at(cluster.node(last).address()).voters, voters);
    for id in 1..=3 {
        run(&mut cluster, &format!("cluster add-voter --node {id}"));
    }
    cluster.wait_for_voters(&[1, 2, 3]);
}

/// Runs `kafka-reassign-partitions` through a throttled move that is cancelled and one that ends.
/// Returns all that it has printed.
fn reassign_with(tool: impl Fn(&[&str]) -> String) -> String {
    let mut cluster = Cluster::start_steady(&[]);
    cluster.create_topic(TOPIC, &[&[1, 2]], &[]);
    for _ in 0..40 {
        cluster.append(TOPIC, &[("", &"x".repeat(10_000))]);
    }
    let (file, server) =
        (cluster.node(1).data_dir().with_file_name("plan.json"), cluster.bootstrap());
    fs::write(
        &file,
        r#"{"version":1,"partitions":[{"topic":"orders","partition":0,"replicas":[3,2]}]}"#,
    )
    .expect("written");
    let mut printed = String::new();
    let mut call = |flags: &str| {
        let flags = flags.replace("FILE", &format!("--reassignment-json-file {}", file.display()));
        printed +=
            &tool(&flags.split(' ').chain(["--bootstrap-server", &server]).collect::<Vec<_>>());
    };
    let wait_for = |cluster: &mut Cluster, replicas: &[i32]| {
        cluster.wait_for(TOPIC, "the replicas have changed", |it| it.replicas == replicas)
    };
    call("--execute FILE --throttle 1");
    wait_for(&mut cluster, &[3, 2, 1]);
    ["--list", "--verify FILE"].into_iter().for_each(&mut call);
    let moving = json(&mut cluster, "cluster status")["reassignments"][0].clone();
    assert!(moving["copied_bytes"].as_i64() < Some(11_000), "one batch at most: {moving}");
    call("--cancel FILE");
    wait_for(&mut cluster, &[2, 1]);
    let start = Instant::now();
    call("--execute FILE --throttle 400000");
    wait_for(&mut cluster, &[3, 2]);
    assert!(start.elapsed().as_millis() >= 800, "400,000 bytes take a second at that rate");
    ["--verify FILE", "--list"].into_iter().for_each(&mut call);
    for resource in [Resource::Topic(TOPIC.into()), Resource::Broker(1)] {
        eventually("the throttles are removed", || {
            let settings = cluster.admin().describe_configs(&resource, None).expect("settings");
            let mut dynamic = settings.iter().filter(|it| it.source.name().starts_with("DYNAMIC"));
            dynamic.all(|it| !it.name.contains("throttled")).then_some(())
        });
    }
    assert_eq!(cluster.values(TOPIC).len(), 40);
    printed
}

fn shim(name: &str, arguments: &[&str]) -> String {
    let output = command::run(&[&[name], arguments].concat(), "");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}

#[test]
fn a_reassignment_is_throttled_listed_cancelled_and_verified() {
    let printed = reassign_with(|arguments| shim("kafka-reassign-partitions", arguments));
    for line in [
        "orders-0: replicas: 3,2,1. adding: 3. removing: 1.",
        "Reassignment of partition orders-0 is still in progress.",
        "Successfully cancelled partition reassignment for: orders-0",
        "Reassignment of partition orders-0 is completed.",
    ] {
        assert!(printed.lines().any(|it| it == line), "{line}:\n{printed}");
    }
}

#[test]
#[ignore = "long: needs Java and Maven"]
fn kafkas_own_tools_work_and_the_shim_prints_the_same() {
    let java = Installation::fetch().expect("Kafka's jars");
    let tool = |class: &str, arguments: &[&str]| {
        java.tool(&format!("org.apache.kafka.tools.{class}"), arguments).expect("the tool succeeds")
    };
    let theirs = reassign_with(|arguments| tool("reassign.ReassignPartitionsCommand", arguments));
    let ours = reassign_with(|arguments| shim("kafka-reassign-partitions", arguments));
    // The shim moves no replicas between log directories, and does not mention them.
    let comparable = |text: &str| -> Vec<String> {
        let text = text.replace("None of the specified partition moves are active.", "");
        text.lines().filter_map(|line| line.split("log_dirs").next()).map(str::to_owned).collect()
    };
    assert_eq!(comparable(&ours), comparable(&theirs));

    let mut cluster = Cluster::start_steady(&[]);
    cluster.create_topic(TOPIC, &[&[1, 2]], &[]);
    cluster.reassign(TOPIC, 0, Some(&[2, 1]));
    cluster.wait_for(TOPIC, "the replicas are reordered", |it| it.replicas == [2, 1]);
    let server = cluster.bootstrap();
    let call = |class, line: &str| {
        tool(
            class,
            &["--bootstrap-server", &server].into_iter().chain(line.split(' ')).collect::<Vec<_>>(),
        )
    };
    call("LeaderElectionCommand", "--election-type preferred --all-topic-partitions");
    cluster.wait_for(TOPIC, "the preferred replica leads", |it| it.leader == 2);
    assert!(call("MetadataQuorumCommand", "describe --status").contains("CurrentVoters:"));
    let table = call("MetadataQuorumCommand", "describe --replication");
    let row = table.lines().find(|row| row.starts_with('3')).expect("a row for node 3");
    let directory = row.split_whitespace().nth(1).expect("a directory ID");
    call("MetadataQuorumCommand", &format!("remove-controller -i 3 -d {directory}"));
    cluster.wait_for_voters(&[1, 2]);
}

/// Keeps the bytes that librdkafka has received from each broker.
#[derive(Default)]
struct Received(std::sync::Mutex<Vec<(i32, u64)>>);

impl ClientContext for Received {
    fn stats(&self, statistics: Statistics) {
        let bytes = statistics.brokers.values().map(|it| (it.nodeid, it.rxbytes));
        *self.0.lock().expect("no holder panics") = bytes.collect();
    }
}

impl ConsumerContext for Received {}

fn consumer_in(rack: &str, broker: SocketAddr) -> BaseConsumer<Received> {
    let mut config = librdkafka(&broker.to_string());
    config.set("group.id", "unused").set("enable.auto.commit", "false").set("client.rack", rack);
    config.set("statistics.interval.ms", "500").set("fetch.error.backoff.ms", "20");
    let consumer: BaseConsumer<Received> =
        config.create_with_context(Received::default()).expect("a consumer");
    let mut list = TopicPartitionList::new();
    list.add_partition_offset(TOPIC, 0, Offset::Offset(0)).expect("a valid offset");
    consumer.fetch_metadata(Some(TOPIC), TIMEOUT).expect("metadata");
    consumer.assign(&list).expect("an assignment");
    consumer
}

/// Statistics overtake records in librdkafka's queue, so a series of short polls may see no record.
fn next_offset(consumer: &BaseConsumer<Received>) -> i64 {
    let polled = || consumer.poll(TIMEOUT)?.ok();
    eventually("a record arrives", || Some(rdkafka::Message::offset(&polled()?)))
}

/// Whether `node` alone has sent more than `bytes`, once all brokers together have.
fn has_sent(consumer: &BaseConsumer<Received>, node: i32, bytes: u64) -> bool {
    eventually("the statistics include all records", || {
        assert!(consumer.poll(Duration::from_millis(100)).is_none());
        let received = consumer.context().0.lock().expect("no holder panics");
        let total: u64 = received.iter().map(|it| it.1).sum();
        (total > bytes).then(|| received.iter().any(|it| it.0 == node && it.1 > bytes))
    })
}

#[test]
fn replicas_span_racks_and_a_consumer_reads_from_its_own() {
    let selector =
        ("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector");
    let mut cluster =
        Cluster::configure(&["127.0.0.1"; 3], 3, &[&STEADY[..], &[selector]].concat());
    for (node, rack) in cluster.nodes().iter_mut().zip(["east", "east", "west"]) {
        node.set("broker.rack", rack);
    }
    cluster.node(3).set("millrace.shards", "2");
    cluster.start_all();
    cluster.wait_for_brokers();
    let topic = NewTopic { partitions: 6, replication_factor: 2, ..NewTopic::new("spread") };
    cluster.admin().create_topic(&topic, false).expect("created");
    cluster.wait_for("spread", "each partition is in both racks", |it| it.replicas.contains(&3));

    cluster.create_topic(TOPIC, &[&[1, 2, 3]], &[]);
    let value = "x".repeat(500_000);
    cluster.append(TOPIC, &[("", &value)]);
    let mut end = 1_i64;
    // The leader serves the records itself while a stall has closed the follower's link.
    let consumer = eventually("the follower sends a consumer all records", || {
        let consumer = consumer_in("west", cluster.node(1).address());
        (0..end).for_each(|offset| assert_eq!(next_offset(&consumer), offset));
        cluster.append(TOPIC, &[("", &value)]);
        assert_eq!(next_offset(&consumer), end);
        end += 1;
        has_sent(&consumer, 3, end.unsigned_abs() * 500_000).then_some(consumer)
    });
    cluster.node(3).kill();
    cluster.wait_for_isr(TOPIC, &[1, 2]);
    cluster.append(TOPIC, &[("", "last")]);
    assert_eq!(next_offset(&consumer), end, "the consumer returns to the leader");
}

#[test]
fn balancing_by_bytes_spreads_large_partitions_that_counting_leaves_together() {
    let mut cluster = Cluster::start_steady(&[]);
    let placed: Vec<[i32; 1]> = (0..9).map(|partition| [partition / 3 + 1]).collect();
    cluster.create_topic(TOPIC, &placed.iter().map(|it| &it[..]).collect::<Vec<_>>(), &[]);
    let (servers, records) = (cluster.bootstrap(), format!("{:1000}\n", "x").repeat(50));
    for partition in ["0", "1", "2"] {
        let produce = ["produce", TOPIC, "--partition", partition, "-b", &servers];
        assert!(command::run(&produce, &records).status.success());
    }
    assert!(run(&mut cluster, "cluster balance --dry-run").starts_with("Plan: reassign 0 "));
    let plan = json(&mut cluster, "cluster balance --by bytes --dry-run");
    assert_eq!(plan["moves"].as_array().expect("a list").len(), 2, "{plan}");
    assert_eq!(plan["brokers"][2]["bytes"], 0, "{plan}");
    assert!(run(&mut cluster, "cluster balance orders --by bytes").contains("PLANNED-SIZE"));
    let is_one_share = |bytes: &Value| (50_000..60_000).contains(&bytes.as_u64().unwrap_or(0));
    eventually("each broker stores a third", || {
        of_nodes(&mut cluster, "bytes").as_array()?.iter().all(is_one_share).then_some(())
    });
    assert!(run(&mut cluster, "cluster balance --by bytes").contains("Plan: reassign 0 "));
    assert_eq!(run(&mut cluster, "consume orders --from-beginning -e"), records.repeat(3));
}
