//! A setting that restricts something in Kafka is enforced, or stops the startup.

use std::{
    fs,
    net::SocketAddr,
    path::Path,
    process::Output,
    time::{Duration, Instant},
};

use millrace_net::wire::{
    ErrorCode,
    typed::alter_replica_log_dirs::{
        AlterReplicaLogDirsRequest,
        request::{AlterReplicaLogDir, AlterReplicaLogDirTopic},
    },
};
use millrace_tests::{
    broker::{Broker, Options, fresh_folder},
    cluster::{Cluster, eventually},
    cluster_admin::{STEADY, ask, partitions_at},
    command::run,
    filled,
    kernel::Signal,
    wire::Connection,
};

const CORDONED: &str = "cordoned.log.dirs";

fn run_at(broker: SocketAddr, line: &str) -> Output {
    run(&Vec::from_iter(format!("{line} --bootstrap-server {broker}").split(' ')), "")
}

fn done(broker: SocketAddr, line: &str) {
    let output = run_at(broker, line);
    assert!(output.status.success(), "{line}: {output:?}");
}

fn assert_refused(broker: SocketAddr, line: &str, reason: &str) {
    let output = run_at(broker, line);
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && said.contains(reason), "{line}: {output:?}");
}

fn count_partitions(directory: &Path, topic: &str) -> usize {
    let entries = fs::read_dir(directory).expect("a log directory").flatten();
    entries.filter(|it| it.file_name().to_string_lossy().starts_with(topic)).count()
}

#[test]
fn a_plug_in_that_restricts_stops_the_startup() {
    let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let options = Options::default().with_shards(1).with("authorizer.class.name", authorizer);
    for name in [
        "create.topic.policy.class.name",
        "alter.config.policy.class.name",
        "client.quota.callback.class",
        "listener.name.plaintext.principal.builder.class",
    ] {
        let failed = Broker::try_start(options.clone().with(name, "org.example.Rules"));
        let said = failed.expect_err(name).stderr;
        assert!(said.contains(name) && said.contains("remove it"), "{said}");
    }
    // Templates leave empty values.
    drop(Broker::start(options.with("create.topic.policy.class.name", "")));
}

#[test]
fn a_cordoned_directory_gets_no_partitions() {
    let folder = fresh_folder("cordoned");
    let [first, second] = ["first", "second"].map(|name| folder.path().join(name));
    let options = Options {
        data_dir: Some(first.clone()),
        more_data_dirs: vec![second.clone()],
        ..Options::default().with_shards(2)
    };
    let broker = Broker::start(options.with(CORDONED, &format!("{}/", first.display())));
    let address = broker.address();
    let assert_created_in = |topic: &str, directory: &Path| {
        done(address, &format!("topics create --topic {topic} --partitions 4"));
        let both = || count_partitions(&first, topic) + count_partitions(&second, topic);
        eventually("the partitions exist", || (both() == 4).then_some(()));
        assert_eq!(count_partitions(directory, topic), 4);
    };
    assert_created_in("early", &second);
    let balanced = run_at(address, "cluster balance");
    assert!(balanced.stdout.ends_with(b"Balanced. Moved 0 leaders.\n"), "{balanced:?}");

    let topic = filled!(AlterReplicaLogDirTopic { name: "early".into(), partitions: vec![0] });
    let path = first.to_str().expect("our own name").into();
    let dirs = vec![filled!(AlterReplicaLogDir { path: path, topics: vec![topic] })];
    let request = filled!(AlterReplicaLogDirsRequest { dirs: dirs });
    let code = ask(address, 2, &request, |it| it.results[0].partitions[0].error_code);
    assert_eq!(ErrorCode::from_i16(code), ErrorCode::InvalidReplicaAssignment);

    let cordon = format!("configs alter --broker 1 --add-config {CORDONED}");
    done(address, &format!("{cordon}={}", second.display()));
    assert_created_in("late", &first);
    assert_refused(address, &format!("{cordon}=/misspelled"), "not in log.dirs");
    done(address, &format!("{cordon}=*"));
    assert_refused(address, "topics create --topic none", "cordoned");
    let failed = Broker::try_start(Options::default().with_shards(1).with(CORDONED, "/misspelled"));
    assert!(failed.expect_err("it would cordon nothing").stderr.contains("not in log.dirs"));
}

#[test]
fn a_listener_has_a_connection_rate_of_its_own() {
    const RATE: &str = "listener.name.plaintext.max.connection.creation.rate";
    let broker = Broker::start(Options::default().with_shards(1).with(RATE, "10"));
    let assert_waits = |connections: usize| {
        let start = Instant::now();
        for _ in 0..connections {
            let mut connection = Connection::open(broker.address()).expect("it listens");
            connection.api_versions().expect("a response");
        }
        assert!(start.elapsed() >= Duration::from_secs(1));
    };
    assert_waits(21);
    done(broker.address(), &format!("configs alter --broker-defaults --add-config {RATE}=3"));
    assert_waits(7);
    assert!(!broker.log().contains("no effect"), "{}", broker.log());
}

#[test]
fn the_restrictions_in_one_nodes_file_hold_at_every_broker() {
    let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 1, &STEADY);
    let controller = cluster.node(1);
    let listener = controller.setting("listeners").split_once(',').expect("two").1.to_owned();
    controller.set("listeners", &listener);
    controller.set("process.roles", "controller");
    controller.set("delete.topic.enable", "false");
    cluster.node(3).set(CORDONED, "*");
    cluster.start_all();
    cluster.wait_for_brokers();
    let other = cluster.node(2).address();
    done(other, "topics create --topic orders --partitions 4 --replication-factor 1");
    assert!(partitions_at(other, "orders").iter().all(|it| it.replicas == [2]));
    assert_refused(other, "topics create --topic chosen --replica-assignment 3", CORDONED);
    assert_eq!(cluster.reassign("orders", 0, Some(&[3])), ErrorCode::InvalidReplicaAssignment);
    assert_refused(other, "topics delete --topic orders", "delete.topic.enable is false on node 1");
    let balanced = run_at(other, "cluster balance");
    assert!(balanced.stdout.ends_with(b"Balanced. Moved 0 leaders.\n"), "{balanced:?}");
    assert_refused(other, "cluster decommission --broker 2 --dry-run", CORDONED);

    done(cluster.node(3).address(), &format!("configs alter --broker 3 --add-config {CORDONED}="));
    done(other, "topics create --topic chosen --replica-assignment 3");
    assert!(cluster.node(1).stop(Signal::Terminate).success());
    cluster.node(1).unset("delete.topic.enable");
    cluster.node(1).start();
    done(other, "topics delete --topic orders");
}
