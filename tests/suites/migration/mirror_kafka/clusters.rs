//! The two sides of a migration.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use millrace_tests::{
    cluster::Cluster, install, kafka::Installation, mirror::Process, port::free_port,
    stream_workers::QUICK_START,
};

/// The replicas of three partitions, so that each node leads one.
pub(crate) const SPREAD: &[&[i32]] = &[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]];

const OLD_VERSION: &str = "3.9.2";

/// For both sides.
const SETTINGS: [(&str, &str); 6] = [
    ("offsets.topic.num.partitions", "3"),
    ("transaction.state.log.num.partitions", "3"),
    ("transaction.abort.timed.out.transaction.cleanup.interval.ms", "500"),
    ("group.initial.rebalance.delay.ms", "0"),
    ("auto.create.topics.enable", "false"),
    ("log.cleaner.backoff.ms", "500"),
];

/// A small heap, and quick fail-overs.
const KAFKA_SETTINGS: [(&str, &str); 7] = [
    ("log.cleaner.dedupe.buffer.size", "4194304"),
    ("log.index.size.max.bytes", "65536"),
    ("num.io.threads", "2"),
    ("num.network.threads", "1"),
    ("broker.heartbeat.interval.ms", "500"),
    ("broker.session.timeout.ms", "4000"),
    ("replica.fetch.backoff.ms", "100"),
];

fn configure(nodes: usize, more: &[(&str, &str)]) -> Cluster {
    let (all, most) = (nodes.to_string(), (nodes / 2 + 1).to_string());
    let replication = [
        ("default.replication.factor", all.as_str()),
        ("offsets.topic.replication.factor", &all),
        ("transaction.state.log.replication.factor", &all),
        ("transaction.state.log.min.isr", &most),
        ("min.insync.replicas", &most),
    ];
    let settings = [&SETTINGS[..], &replication, more].concat();
    Cluster::configure(&vec!["127.0.0.1"; nodes], nodes, &settings)
}

/// Starts all nodes, and waits until they know each other.
pub(crate) fn started(mut cluster: Cluster) -> Cluster {
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster
}

/// Stopped nodes of Millrace.
pub(crate) fn millrace(nodes: usize) -> Cluster {
    configure(nodes, &[])
}

/// The same with the built-in replication factor and minimum.
pub(crate) fn with_defaults(nodes: usize) -> Cluster {
    let mut cluster = millrace(nodes);
    for node in cluster.nodes() {
        node.unset("default.replication.factor");
        node.unset("min.insync.replicas");
    }
    cluster
}

/// Stopped, formatted nodes of Kafka 4.4.
pub(crate) fn kafka(nodes: usize) -> Cluster {
    let mut cluster = configure(nodes, &KAFKA_SETTINGS);
    for node in cluster.nodes() {
        node.run_kafka(java_arguments(&jars(), "kafka.Kafka"));
        node.set("share.coordinator.state.topic.num.partitions", "1");
        node.set("share.coordinator.state.topic.replication.factor", "1");
        node.set("share.coordinator.state.topic.min.isr", "1");
        let mut format = tool("kafka.tools.StorageTool");
        format.args(["format", "-t", "bWlsbHJhY2UtY29tcGFyZQ", "-c"]).arg(node.write_settings());
        let mut format = Process::spawn(&mut format);
        assert!(format.wait().success());
    }
    cluster
}

/// Three stopped brokers of Kafka 3.9, and their running ZooKeeper. Only with ZooKeeper and an
/// inter-broker protocol below 3.0 does Kafka write the message formats v0 and v1.
pub(crate) fn old_kafka() -> (Cluster, Process) {
    let (mut cluster, zookeeper) = zookeeper_kafka(OLD_VERSION, 3);
    cluster.nodes().iter_mut().for_each(|it| it.set("inter.broker.protocol.version", "2.8"));
    (cluster, zookeeper)
}

/// Stopped brokers of a release before 4.0, and their running ZooKeeper.
pub(crate) fn zookeeper_kafka(version: &str, nodes: usize) -> (Cluster, Process) {
    let (jars, port) = (old_jars(version), free_port().to_string());
    let mut cluster = configure(nodes, &KAFKA_SETTINGS);
    for node in cluster.nodes() {
        node.run_kafka(java_arguments(&jars, "kafka.Kafka"));
        for name in ["process.roles", "controller.quorum.voters", "controller.listener.names"] {
            node.unset(name);
        }
        let id = node.setting("node.id").to_owned();
        node.set("broker.id", &id);
        node.set("listeners", &format!("PLAINTEXT://{}", node.address()));
        node.set("zookeeper.connect", &format!("127.0.0.1:{port}"));
        node.set("zookeeper.session.timeout.ms", "4000");
        node.set("zookeeper.connection.timeout.ms", "120000");
    }
    let data = cluster.node(1).data_dir().with_file_name("zookeeper");
    let file = data.with_extension("properties");
    let settings = format!(
        "dataDir={}\nclientPortAddress=127.0.0.1\nclientPort={port}\ntickTime=500\n\
         admin.enableServer=false\nforceSync=no\n",
        data.display()
    );
    fs::write(&file, settings).expect("our own folder");
    let arguments = java_arguments(&jars, "org.apache.zookeeper.server.ZooKeeperServerMain");
    (cluster, Process::spawn(Command::new("java").args(arguments).arg(file)))
}

/// One of the tools of Kafka 4.4.
pub(crate) fn tool(class: &str) -> Command {
    let mut java = Command::new("java");
    java.args(java_arguments(&jars(), class));
    java
}

fn java_arguments(jars: &Path, class: &str) -> Vec<String> {
    let path = jars.join("*").display().to_string();
    let own = ["-XX:+UseSerialGC", "-Xmx400m", "-Dlog4j2.level=WARN", "-cp", &path, class];
    QUICK_START.split(' ').chain(own).map(str::to_owned).collect()
}

fn jars() -> PathBuf {
    Installation::fetch().expect("Kafka's jars").lib().to_owned()
}

fn old_jars(version: &str) -> PathBuf {
    let home = install::cache(&format!("kafka-{version}")).expect("a cache folder");
    let fetch = |home: &Path| {
        let mut maven = Command::new("mvn");
        maven.args(["-q", "-B", "dependency:copy-dependencies", "-f"]);
        maven.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("../bench/kafka/pom.xml"));
        maven.arg(format!("-Dkafka.version={version}"));
        maven.arg("-DexcludeArtifactIds=slf4j-reload4j,slf4j-log4j12");
        install::run(maven.arg(format!("-DoutputDirectory={}", home.display())))
    };
    install::once(&home, version, fetch).expect("Kafka's jars");
    home
}
