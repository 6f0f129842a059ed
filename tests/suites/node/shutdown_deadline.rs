//! A node stops within `millrace.shutdown.timeout.ms`, whatever its peers, clients and disks do,
//! and starts again with every acknowledged record.

use std::{
    fs,
    io::Write,
    net::{SocketAddr, TcpStream},
    thread,
    time::{Duration, Instant},
};

use millrace_tests::{
    broker::{Broker, Options, may_use_io_uring},
    cluster::{Cluster, Node, eventually},
    cluster_records::batch,
    kernel::{self, Signal},
    mount::{Frozen, Mount, may_mount_with},
    network::{HOSTS, Network},
    port::free_ports,
    slow_sync::SlowSync,
    speed,
    suspend::Suspended,
    wire::{ApiKey, Connection, Writer},
};

const TIMEOUT: &str = "millrace.shutdown.timeout.ms";
const SHORT: Duration = Duration::from_secs(2);
const MISSED: &str = "took longer than millrace.shutdown.timeout.ms";
const CLEAN: &str = "stopped; the shards sent";

/// The executor and the backend of each node.
const RUNTIMES: [(&str, &str); 3] = [("native", "auto"), ("native", "epoll"), ("glommio", "auto")];

/// Three nodes, and the values that they have acknowledged for the topic `t`.
struct Rig {
    cluster: Cluster,
    values: Vec<String>,
}

impl Rig {
    fn start(mut cluster: Cluster) -> Self {
        cluster.start_all();
        cluster.wait_for_brokers();
        // Every node leads and follows.
        cluster.create_topic("t", &[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]], &[]);
        let mut rig = Self { cluster, values: Vec::new() };
        rig.check_and_write();
        rig
    }

    /// Checks that all replicas have every acknowledged record, and adds one.
    fn check_and_write(&mut self) {
        self.cluster.wait_for_isr("t", &[1, 2, 3]);
        let value = format!("record {}", self.values.len());
        let producer = self.cluster.producer_id();
        self.cluster.send("t", &batch((producer, 0), &[("", &value)]));
        self.values.push(value);
        assert_eq!(self.cluster.values("t"), self.values);
        self.cluster.wait_for_equal_replicas("t-0", &[1, 2, 3]);
    }

    fn suspend(&mut self, node: i32) -> Suspended {
        Suspended::new(self.cluster.node(node).pid()).expect("our own child")
    }
}

fn on_each_runtime(hosts: &[&str]) -> Cluster {
    let mut cluster = Cluster::configure(hosts, 3, &[]);
    for (node, (executor, backend)) in cluster.nodes().iter_mut().zip(RUNTIMES) {
        node.set("millrace.executor", if may_use_io_uring() { executor } else { "native" });
        node.set("millrace.io.backend", backend);
    }
    cluster
}

/// A node that had reached its deadline would exit with an error.
fn assert_stops_cleanly(node: &mut Node) {
    let status = node.stop(Signal::Terminate);
    let log = node.latest_log();
    assert!(status.success() && log.contains(CLEAN), "{status}\n{log}");
}

#[test]
fn a_node_stops_cleanly_while_its_peers_are_frozen() {
    let mut rig = Rig::start(on_each_runtime(&["127.0.0.1"; 3]));
    for (stopped, frozen) in [(1, &[2][..]), (2, &[3]), (3, &[1, 2])] {
        let frozen: Vec<_> = frozen.iter().map(|node| rig.suspend(*node)).collect();
        // The links to the frozen nodes are idle by now, and have not timed out.
        thread::sleep(Duration::from_millis(300));
        assert_stops_cleanly(rig.cluster.node(stopped));
        drop(frozen);
        rig.cluster.node(stopped).start();
        rig.check_and_write();
    }
}

#[test]
fn nodes_stop_cleanly_while_they_are_cut_off_without_a_reset() {
    if !may_mount_with(&["ip", "nsenter"]) {
        return;
    }
    kernel::leave_network().expect("a network namespace");
    let network = Network::create().expect("a private network");
    let mut cluster = on_each_runtime(&HOSTS);
    for id in 1..=3 {
        let launcher = network.launcher(id);
        let node = cluster.node(id);
        node.launch_with(&launcher.iter().map(String::as_str).collect::<Vec<_>>());
        // The links outlast the handover.
        node.set("replica.socket.timeout.ms", "60000");
    }
    let mut rig = Rig::start(cluster);
    (1..=3).for_each(|id| network.unplug(id).expect("our own network"));
    thread::scope(|scope| {
        for node in rig.cluster.nodes() {
            scope.spawn(|| assert_stops_cleanly(node));
        }
    });
    (1..=3).for_each(|id| network.plug_in(id).expect("our own network"));
    rig.cluster.start_all();
    rig.check_and_write();
}

/// Asks for far more than the sockets hold, and returns when the responses have begun.
fn client_that_reads_nothing(broker: SocketAddr) -> Connection {
    let mut fetch = Writer::default();
    fetch.i32(-1).i32(0).i32(1).i32(8 << 20).u8(0);
    fetch.i32(1).string("t").i32(1).i32(0).i64(0).i32(8 << 20);
    let mut link = Connection::open(broker).expect("it listens");
    for _ in 0..16 {
        link.send(ApiKey::Fetch, 4, &fetch.bytes).expect("sent");
    }
    link.stream().peek(&mut [0]).expect("a response begins");
    link
}

fn half_a_request(address: &str, bytes: &[u8]) -> TcpStream {
    let mut stream = eventually("it listens", || TcpStream::connect(address).ok());
    stream.write_all(bytes).expect("sent");
    stream
}

fn stop_with_stuck_clients(executor: &str, backend: &str) {
    let port = free_ports(2);
    let [metrics, registry] = [port, port + 1].map(|port| format!("127.0.0.1:{port}"));
    let options = Options::default()
        .with("millrace.executor", executor)
        .with("millrace.io.backend", backend)
        .with("millrace.metrics.listener", &metrics)
        .with("millrace.registry.listener", &registry);
    let mut broker = Broker::start(options);
    let mut link = Connection::open(broker.address()).expect("it listens");
    link.create_topic("t", 1).expect("created");
    for _ in 0..4 {
        link.produce("t", 0, &vec![b'x'; 900_000]).expect("acknowledged");
    }
    let _consumer = client_that_reads_nothing(broker.address());
    let _others = [
        half_a_request(&broker.bootstrap(), &[0, 0, 1, 0, 0]),
        half_a_request(&metrics, b"GET /metrics HTTP/1.1\r\n"),
        half_a_request(&registry, b"POST /subjects/a HTTP/1.1\r\nContent-Length: 9\r\n\r\n{"),
    ];
    assert!(kernel::signal(broker.pid(), Signal::Terminate));
    eventually("the broker exits", || (!broker.is_running()).then_some(()));
    assert!(broker.log().contains(CLEAN), "{executor} on {backend}:\n{}", broker.log());
    broker.restart();
    let mut link = Connection::open(broker.address()).expect("it listens");
    assert_eq!(link.end_offset("t", 0).expect("an offset"), 4);
}

#[test]
fn a_node_stops_cleanly_while_its_clients_read_nothing() {
    thread::scope(|scope| {
        for (executor, backend) in RUNTIMES {
            if executor == "native" || may_use_io_uring() {
                scope.spawn(move || stop_with_stuck_clients(executor, backend));
            }
        }
    });
}

#[test]
fn a_node_with_a_hung_disk_exits_at_the_deadline() {
    let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 3, &[]);
    cluster.node(1).set(TIMEOUT, &SHORT.as_millis().to_string());
    let disks = SlowSync::attach(&mut cluster);
    let mut rig = Rig::start(cluster);
    disks.set(&[1], (1_000_000, 1_000_000));
    let began = Instant::now();
    let status = rig.cluster.node(1).stop(Signal::Terminate);
    assert!((SHORT..speed::limit(2 * SHORT)).contains(&began.elapsed()), "{:?}", began.elapsed());
    let log = rig.cluster.node(1).latest_log();
    assert!(status.code() == Some(1) && log.contains(MISSED), "{status}\n{log}");
    disks.set(&[1], (0, 0));
    rig.cluster.node(1).start();
    rig.check_and_write();
}

/// Linux keeps a thread that waits for a frozen file system, even after SIGKILL. The main thread's
/// end shows that the process has exited. Standard error is on that file system, and blocks too.
#[test]
fn a_node_on_a_frozen_file_system_exits_at_the_deadline() {
    if !may_mount_with(&["mkfs.ext4", "fsfreeze"]) {
        return;
    }
    let disk = Mount::ext4(96, 2_000);
    let options = Options { data_dir: Some(disk.path().join("data")), ..Options::default() };
    let mut broker = Broker::start(options.with(TIMEOUT, &SHORT.as_millis().to_string()));
    let mut link = Connection::open(broker.address()).expect("it listens");
    link.create_topic("t", 1).expect("created");
    link.produce("t", 0, b"value").expect("acknowledged");
    let frozen = Frozen::new(&disk);
    assert!(kernel::signal(broker.pid(), Signal::Terminate));
    let state = format!("/proc/{}/stat", broker.pid());
    eventually("it exits", || fs::read_to_string(&state).ok().filter(|it| it.contains(") Z ")));
    drop(frozen);
    assert_eq!(broker.stop(Signal::Terminate).0.code(), Some(1));
    broker.restart();
    let mut link = Connection::open(broker.address()).expect("it listens");
    assert_eq!(link.end_offset("t", 0).expect("an offset"), 1);
}
