//! A broker whose settings describe several brokers does not serve alone.

use std::{
    collections::BTreeMap,
    io::{self, Read, Write},
    net::{TcpListener, TcpStream},
    sync::{Arc, Mutex},
    thread,
    time::Duration,
};

use millrace_tests::{
    broker::{Broker, Options},
    cluster::{Node, eventually},
    command::done,
    kernel::Signal,
};

use super::{BOOTSTRAP, VOTERS, assert_one_cluster, configure, format};

type Nodes = Arc<Mutex<BTreeMap<String, Vec<u8>>>>;

/// The address of a mock ZooKeeper on `host`, which closes its first `ignored` connections.
fn zookeeper(host: &str, ignored: usize, nodes: &Nodes) -> String {
    let listener = TcpListener::bind((host, 0)).expect("a free port");
    let address = listener.local_addr().expect("it is bound").to_string();
    let nodes = nodes.clone();
    thread::spawn(move || {
        for (_, stream) in listener.incoming().flatten().enumerate().filter(|it| it.0 >= ignored) {
            let nodes = nodes.clone();
            thread::spawn(move || {
                let mut ephemeral = Vec::new();
                let _closed = serve_session(stream, &nodes, &mut ephemeral);
                // They outlive the connection for a while.
                thread::sleep(Duration::from_millis(100));
                nodes.lock().expect("not poisoned").retain(|path, _| !ephemeral.contains(path));
            });
        }
    });
    address
}

/// Takes a field from the start of `bytes`, after its length.
fn take(bytes: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    bytes.read_exact(&mut length)?;
    let mut field = vec![0; u32::from_be_bytes(length) as usize];
    bytes.read_exact(&mut field).map(|()| field)
}

fn sized(bytes: &[u8]) -> Vec<u8> {
    [&u32::try_from(bytes.len()).expect("it is short").to_be_bytes(), bytes].concat()
}

fn serve_session(mut stream: TcpStream, nodes: &Nodes, own: &mut Vec<String>) -> io::Result<()> {
    take(&mut stream)?;
    stream.write_all(&sized(&[0, 500, 0, 1, 0].map(i32::to_be_bytes).concat()))?;
    loop {
        let request = take(&mut stream)?;
        let mut body = &request[8..];
        let path = String::from_utf8(take(&mut body).unwrap_or_default()).expect("text");
        let mut nodes = nodes.lock().expect("not poisoned");
        let (code, result): (i32, _) = match request[7] {
            1 if path.ends_with("locked") => (-102, Vec::new()),
            1 if nodes.contains_key(&path) => (-110, Vec::new()),
            1 => {
                own.extend(request.ends_with(&[1]).then(|| path.clone()));
                nodes.insert(path, take(&mut body)?);
                (0, Vec::new())
            }
            4 => (0, sized(&nodes[&path])),
            8 => match nodes.keys().find_map(|it| it.strip_prefix(&format!("{path}/"))) {
                Some(child) => (0, [vec![0, 0, 0, 1], sized(child.as_bytes())].concat()),
                None => (-101, Vec::new()),
            },
            _ => (0, Vec::new()),
        };
        stream.write_all(&sized(&[&[0; 12][..], &code.to_be_bytes(), &result].concat()))?;
    }
}

fn with_zookeeper(connect: &str, name: &str, value: &str) -> Options {
    Options::default().with_shards(1).with("zookeeper.connect", connect).with(name, value)
}

fn assert_refuses(node: &mut Node, reason: &str) {
    node.spawn();
    eventually("the node exits", || {
        assert!(!node.latest_log().contains(" ready on "), "{}", node.latest_log());
        node.has_exited().then_some(())
    });
    assert_eq!(node.wait_for_exit().code(), Some(1));
    assert!(node.latest_log().contains(reason), "{}", node.latest_log());
}

fn assert_finds_another(options: Options, node: &str) {
    let said = Broker::try_start(options).expect_err(node).stderr;
    assert!(said.contains(&format!("registered at {node} ")) && said.contains(VOTERS), "{said}");
}

#[test]
fn only_the_first_broker_of_a_zookeeper_starts() {
    // The first broker waits for it.
    let server = zookeeper("127.0.0.2", 3, &Nodes::default());
    for (chroot, node, ids) in [("", "/millrace", ["0", "1"]), ("/a", "/millrace-a", ["2", "0"])] {
        let connect = format!("{server}{chroot}");
        let [first, second] = ids.map(|id| with_zookeeper(&connect, "broker.id", id));
        let mut first = Broker::start(first);
        first.kill();
        assert_finds_another(second.clone(), node);
        first.restart();
        // A node that has topics starts all the same.
        let mut alone = Broker::start(second.with("millrace.cluster.enable", "false"));
        done(&alone, &["topics", "create", "--topic", "kept"], "");
        alone.stop(Signal::Terminate);
        let options = Options { data_dir: Some(alone.data_dir().into()), ..Options::default() };
        let options = options.with_shards(1).with("zookeeper.connect", &connect);
        drop(Broker::start(options.with("broker.id", ids[1])));
    }
}

#[test]
fn a_broker_with_the_same_settings_starts_only_in_place_of_the_first() {
    let server = zookeeper("127.0.0.1", 0, &Nodes::default());
    for (chroot, name) in [("same", "broker.id"), ("scaled", "num.partitions")] {
        let options = with_zookeeper(&format!("{server}/{chroot}"), name, "1");
        let mut first = Broker::start(options.clone());
        assert_finds_another(options.clone(), &format!("/millrace-{chroot}/running"));
        first.kill();
        drop(Broker::start(options));
    }
}

#[test]
fn a_new_broker_does_not_start_beside_those_of_kafka() {
    let nodes = Nodes::new(BTreeMap::from([("/prod/brokers/ids/3".into(), Vec::new())]).into());
    let server = zookeeper("127.0.0.1", 0, &nodes);
    let broker = |chroot, id| with_zookeeper(&format!("{server}/{chroot}"), "broker.id", id);
    assert_finds_another(broker("prod", "1"), "/prod/brokers/ids");
    assert_eq!(nodes.lock().expect("not poisoned").len(), 1, "it has written nothing");
    drop(Broker::start(broker("prod", "3")));
    let said = Broker::try_start(broker("locked", "2")).expect_err("refused").stderr;
    assert!(said.contains("refuses the registration with error -102"), "{said}");
}

#[test]
fn without_a_response_from_zookeeper_the_settings_decide() {
    let silent = zookeeper("127.0.0.1", usize::MAX, &Nodes::default());
    for (name, value) in [
        ("broker.id", "2"),
        ("broker.id", "102"),
        ("broker.id", "20"),
        ("min.insync.replicas", "2"),
        ("offsets.topic.replication.factor", "3"),
        ("millrace.create.topics", "a:1:1,b:6:2"),
    ] {
        let said = Broker::try_start(with_zookeeper(&silent, name, value)).expect_err(value).stderr;
        assert!(said.contains("suggests several brokers") && said.contains(VOTERS), "{said}");
    }
    let mut cluster = configure(1, 1);
    let node = cluster.node(1);
    ["node.id", "process.roles", VOTERS].into_iter().for_each(|name| node.unset(name));
    node.set("zookeeper.connect", &silent);
    node.set("advertised.listeners", "PLAINTEXT://kafka-2.invalid:9092");
    assert_refuses(node, "the host name kafka-2.invalid suggests several brokers");
}

#[test]
fn a_single_broker_with_zookeeper_starts() {
    let silent = zookeeper("127.0.0.1", usize::MAX, &Nodes::default());
    drop(Broker::start(
        with_zookeeper(&silent, "broker.id", "2").with("millrace.cluster.enable", "false"),
    ));
    let mut broker = Broker::start(with_zookeeper(&silent, "broker.id", "1001"));
    assert!(broker.log().contains("this broker runs alone"), "{}", broker.log());
    done(&broker, &["topics", "create", "--topic", "kept"], "");
    broker.stop(Signal::Terminate);
    broker.restart_with(&[("offsets.topic.replication.factor", "3")]);
}

#[test]
fn a_single_nodes_directory_does_not_ignore_other_voters() {
    let mut cluster = configure(3, 3);
    let voters = cluster.node(1).setting(VOTERS).to_owned();
    let other = voters.split(',').nth(1).expect("three voters");
    cluster.node(1).set("millrace.cluster.enable", "false");
    cluster.node(1).start();
    assert_one_cluster(&mut cluster, "kept", &[1]);
    let node = cluster.node(1);
    node.kill();
    node.unset("millrace.cluster.enable");
    let reason = "to stay alone, set millrace.cluster.enable=false";
    assert_refuses(node, reason);
    node.set(VOTERS, other);
    assert_refuses(node, reason);
    node.unset(VOTERS);
    node.set(BOOTSTRAP, "controller.invalid:9093");
    assert_refuses(node, reason);
    node.set("millrace.cluster.enable", "false");
    node.start();
    assert_eq!(cluster.values("kept"), ["kept"]);

    // New directories, with both roles and another node as the only voter.
    cluster.node(3).set(VOTERS, other);
    assert_refuses(cluster.node(3), "node 3 must be listed");
}

#[test]
fn a_standalone_voter_that_has_run_alone_restarts_with_the_same_settings() {
    let mut cluster = configure(1, 1);
    let node = cluster.node(1);
    node.unset(VOTERS);
    node.set(BOOTSTRAP, "kafka.invalid:9093");
    node.set("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:SSL");
    format(node, &["--standalone"]);
    node.start();
    assert!(node.latest_log().contains("no other node can join"), "{}", node.latest_log());
    assert_one_cluster(&mut cluster, "kept", &[1]);
    cluster.node(1).kill();
    cluster.node(1).start();
    assert_eq!(cluster.values("kept"), ["kept"]);
}
