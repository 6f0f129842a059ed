//! A new node is usable from its first response, and the settings that it starts with hold.

use std::{
    fs,
    net::SocketAddr,
    thread,
    time::{Duration, Instant},
};

use millrace_net::{
    client::{
        admin::{Admin, AlterOp, Resource},
        config::ClientConfig,
    },
    wire::typed::{
        consumer_group_heartbeat::ConsumerGroupHeartbeatRequest,
        create_topics::{CreatableTopic, CreateTopicsRequest},
        find_coordinator::FindCoordinatorRequest,
    },
};
use millrace_tests::{
    broker::{Broker, Options},
    cluster::{Cluster, eventually},
    cluster_admin::{STEADY, query},
    command::{failed, run},
    filled,
    wire::Connection,
};

/// Creates a topic as soon as the port is open, and returns the error code.
fn create_topic(broker: SocketAddr, replicas: i16) -> i16 {
    let topic = filled!(CreatableTopic {
        name: format!("first-{}", broker.port()).as_str().into(),
        num_partitions: 1,
        replication_factor: replicas,
    });
    let request = filled!(CreateTopicsRequest { topics: vec![topic], timeout_ms: 600_000 });
    eventually("the port is open", || Connection::open(broker).ok());
    query(broker, 4, &request, |it| it.topics[0].error_code)
}

fn create_topics_in_a_starting_cluster(nodes: usize, replicas: i16) {
    let mut cluster = Cluster::configure(&vec!["127.0.0.1"; nodes], nodes, &STEADY);
    thread::scope(|scope| {
        for node in cluster.nodes() {
            node.spawn();
            let address = node.address();
            scope.spawn(move || assert_eq!(create_topic(address, replicas), 0));
        }
    });
}

#[test]
fn the_first_request_to_a_new_node_creates_a_topic() {
    for nodes in [1, 1, 3] {
        create_topics_in_a_starting_cluster(nodes, 1);
    }
}

#[test]
#[ignore = "all nodes must register within ten seconds, which depends on the host's speed"]
fn the_first_request_to_a_new_cluster_creates_a_replicated_topic() {
    (0..10).for_each(|_| create_topics_in_a_starting_cluster(3, 3));
}

#[test]
fn a_node_starts_with_the_longest_cluster_id_and_rack_and_prints_its_ready_message() {
    let (id, rack) = ("i".repeat(255), "r".repeat(32_767));
    let mut cluster = Cluster::configure(&["127.0.0.1"], 1, &STEADY);
    let node = cluster.node(1);
    node.set("broker.rack", &rack);
    let file = node.write_settings().display().to_string();
    let format = ["storage", "format", "--config", &file, "--cluster-id"];
    assert!(failed(&[&format[..], &[&format!("{id}i")]].concat(), "").contains("1 to 255 bytes"));
    assert!(run(&[&format[..], &[&id]].concat(), "").status.success());
    node.start();
    node.kill();
    let printed = format!("{file}.out");
    node.launch_with(&["sh", "-c", "exec \"$@\" --ready-message 'go on' > \"$0\"", &printed]);
    node.start();
    eventually("it is printed", || fs::read(&printed).ok().filter(|it| it == b"go on\n"));
    assert_eq!(cluster.admin().describe_cluster().expect("a description").cluster_id, id);
    for setting in [format!("broker.rack={rack}r"), format!("listeners=PLAINTEXT://{rack}:1")] {
        assert!(refusal_of(&setting).contains("is longer than 32767 bytes"));
    }
}

fn refusal_of(setting: &str) -> String {
    failed(&["config", "explain", "--set", setting], "")
}

#[test]
fn our_own_settings_take_units_and_listeners_may_end_in_a_comma() {
    for (name, text, value) in [
        ("millrace.cache.bytes", "1GiB", "1073741824"),
        ("millrace.cache.bytes", "-1", "-1"),
        ("millrace.scrub.bytes.per.second", "1.5 MB", "1500000"),
        ("millrace.scrub.interval.ms", "1h30m", "5400000"),
        ("millrace.spin.us", "1ms", "1000"),
        ("advertised.listeners", "PLAINTEXT://a:1,", "PLAINTEXT://a:1"),
    ] {
        let output = run(&["config", "explain", "--set", &format!("{name}={text}")], "");
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(printed.contains(&format!("{name}={value} ")), "{name}: {output:?}");
    }
    for (setting, reason) in [
        ("millrace.cache.bytes=5s", "such as 65536, 64k or 1GiB"),
        ("millrace.cache.bytes=99999999999GiB", "Not a number"),
        ("millrace.journal.bytes=2GiB", "no more than 1073741824"),
        ("millrace.scrub.interval.ms=1500us", "milliseconds"),
        ("log.segment.bytes=1GiB", "Not a number of type INT"),
    ] {
        assert!(refusal_of(setting).contains(reason), "{setting}");
    }
}

fn connect(broker: &Broker) -> Option<Connection> {
    let mut link = Connection::open(broker.address()).ok()?;
    link.api_versions().ok().map(|_| link)
}

#[test]
fn an_address_has_one_connection_limit_for_all_shards() {
    let options = Options::default().with("max.connections.per.ip", "3").with_shards(2);
    let mut broker = Broker::start(options);
    let fill = |broker: &Broker, count| {
        let links: Vec<_> = (0..count).map(|_| eventually("a place", || connect(broker))).collect();
        assert!(connect(broker).or_else(|| connect(broker)).is_none(), "more than {count}");
        links
    };
    drop(fill(&broker, 3));
    drop(fill(&broker, 3));
    broker.kill();
    broker.restart_with(&[("max.connections.per.ip.overrides", "[::1]:1,localhost:9")]);
    let admin = || Admin::connect(ClientConfig::new(broker.bootstrap())).expect("a client");
    let set = |text: &str| {
        let change = AlterOp::Set("max.connections.per.ip.overrides".into(), text.into());
        admin().alter_configs(&Resource::AllBrokers, &[change])
    };
    assert!(set("localhost").expect_err("no count").to_string().contains("HOST:COUNT"));
    set("localhost:5").expect("a valid value");
    fill(&broker, 5);
    assert!(refusal_of("max.connections.per.ip=0").contains("lock out every client"));
}

#[test]
fn new_connections_wait_for_the_creation_rate() {
    let broker = Broker::start(Options::default().with("max.connection.creation.rate", "10"));
    let start = Instant::now();
    assert!((0..21).all(|_| connect(&broker).is_some()));
    assert!(start.elapsed() >= Duration::from_secs(1));
}

/// All topics, as `NAME:PARTITIONS:REPLICAS`.
fn topics_of(broker: SocketAddr) -> Vec<String> {
    let mut admin = Admin::connect(ClientConfig::new(broker.to_string())).expect("a client");
    let topics = admin.metadata(None).expect("metadata").topics.into_values();
    topics
        .map(|it| {
            format!("{}:{}:{}", it.name, it.partitions.len(), it.partitions[0].replicas.len())
        })
        .collect()
}

#[test]
fn listed_topics_exist_for_the_first_client_and_wrong_entries_are_logged() {
    let wrong =
        ["x:two:1", "x:1:3", "x y:1:1", ":1:1", "x:1:1:shred", "x:0:1", "__consumer_offsets"];
    let settings = "compact:delete --config=retention.ms=-1 --config segment.ms=7000";
    let list = format!("a:2:1, b : 3 : 1 : {settings},,{}, c,a:5:1,", wrong.join(","));
    let mut broker = Broker::start(Options::default().with("millrace.create.topics", &list));
    assert_eq!(topics_of(broker.address()), ["a:2:1", "b:3:1", "c:1:1"]);
    let described = run(&["topics", "describe", "--topic", "b", "-b", &broker.bootstrap()], "");
    for setting in ["cleanup.policy=compact,delete", "retention.ms=-1", "segment.ms=7000"] {
        assert!(String::from_utf8_lossy(&described.stdout).contains(setting), "{described:?}");
    }
    for line in wrong.map(|entry| format!("cannot create {entry:?}")) {
        eventually(&line, || broker.log().contains(&line).then_some(()));
    }
    broker.kill();
    broker.restart_with(&[("millrace.create.topics", "a:9:1,d::1")]);
    assert_eq!(topics_of(broker.address()), ["a:2:1", "b:3:1", "c:1:1", "d:1:1"]);
}

#[test]
fn a_new_cluster_creates_a_listed_topic_with_all_its_replicas() {
    let mut cluster =
        Cluster::start(&[&STEADY[..], &[("millrace.create.topics", "a:2:3")]].concat());
    let broker = cluster.node(1).address();
    eventually("the topic exists", || (topics_of(broker) == ["a:2:3"]).then_some(()));
}

#[test]
fn a_static_member_may_repeat_its_join() {
    let options = Options::default()
        .with("offsets.topic.num.partitions", "1")
        .with("group.consumer.session.timeout.ms", "600000")
        .with("group.consumer.max.session.timeout.ms", "600000");
    let broker = Broker::start(options.with_shards(1));
    connect(&broker).expect("it serves").create_topic("t", 2).expect("a topic");
    let join = |member: &str| {
        query(broker.address(), 3, &filled!(FindCoordinatorRequest { key: "g".into() }), |_| ());
        let request = filled!(ConsumerGroupHeartbeatRequest {
            group_id: "g".into(),
            member_id: member.into(),
            instance_id: Some("one".into()),
            rebalance_timeout_ms: 600_000,
            subscribed_topic_names: Some(vec!["t".into()]),
            topic_partitions: Some(Vec::new()),
        });
        query(broker.address(), 1, &request, |it| {
            (it.error_code, it.member_epoch, it.assignment.map(|it| it.topic_partitions.len()))
        })
    };
    let (_, epoch, _) = eventually("it joins", || Some(join("a")).filter(|it| it.0 == 0));
    assert_eq!(join("a"), (0, epoch, Some(1)));
    assert_eq!(join("b").0, 111);
}
