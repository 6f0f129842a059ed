//! A cluster keeps serving while a name server or most of its controllers do not respond.

use std::{
    collections::BTreeSet,
    fs,
    net::{Ipv4Addr, UdpSocket},
    thread,
};

use millrace_engine::limits::{BLOCKING_THREADS, PEER_CONNECT_TIMEOUT, PRODUCER_ID_BLOCK};
use millrace_tests::{
    broker::fresh_folder,
    cluster::{Cluster, eventually},
    cluster_admin::{STEADY, quorum_at},
    command::run,
    kernel::Signal,
    mount::may_mount_with,
    speed::TIMEOUT,
    wire::Connection,
};

/// Gives a process the resolver files of the folder `$0`, in a mount namespace of its own.
const WITH_RESOLVER: &str = r#"for file in hosts resolv.conf nsswitch.conf; do
    mount --bind "$0/$file" "/etc/$file"; done; exec "$@""#;

#[test]
fn a_name_lookup_that_hangs_delays_neither_other_nodes_nor_shutdown() {
    if !may_mount_with(&["unshare"]) {
        return;
    }
    // This name server never responds, and the resolver waits for longer than the test does.
    let [_, _, high, low] = std::process::id().to_be_bytes();
    let address = Ipv4Addr::new(127, 53, high, low);
    let name_server = UdpSocket::bind((address, 53)).expect("a free loopback address");
    let folder = fresh_folder("resolver");
    let write = |name, text: &str| fs::write(folder.path().join(name), text).expect("our folder");
    write("resolv.conf", &format!("nameserver {address}\noptions timeout:30 attempts:5\n"));
    write("nsswitch.conf", "hosts: files dns\n");
    write("hosts", "127.0.0.1 node-1.test node-2.test node-3.test\n");

    let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 3, &STEADY);
    let files = folder.path().to_string_lossy();
    for (id, node) in (1..).zip(cluster.nodes()) {
        let named = |text: String, id| {
            text.replace(&format!("{id}@127.0.0.1"), &format!("{id}@node-{id}.test"))
        };
        let voters = (1..=3).fold(node.setting("controller.quorum.voters").to_owned(), named);
        node.set("controller.quorum.voters", &voters);
        let own = format!("CONTROLLER://node-{id}.test");
        node.set("listeners", &node.setting("listeners").replace("CONTROLLER://127.0.0.1", &own));
        node.launch_with(&["unshare", "--mount", "sh", "-ec", WITH_RESOLVER, &files]);
    }
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster.create_topic("orders", &[&[1, 2, 3]], &[]);
    assert!(cluster.node(3).stop(Signal::Terminate).success());
    cluster.wait_for_isr("orders", &[1, 2]);

    write("hosts", "127.0.0.1 node-1.test node-2.test\n");
    name_server.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    name_server.recv(&mut [0; 512]).expect("a node looks up node 3");
    // The nodes try often enough to occupy a whole pool of threads.
    thread::sleep(PEER_CONNECT_TIMEOUT * u32::try_from(BLOCKING_THREADS).expect("a few"));
    cluster.node(2).kill();
    cluster.node(2).start();
    cluster.wait_for_isr("orders", &[1, 2]);
    assert_eq!(cluster.append("orders", &[("key", "value")]), 0);
    assert!(cluster.node(2).stop(Signal::Terminate).success());
}

/// Takes producer IDs from a connection until the broker refuses one, or `count` are taken.
fn take_ids(connection: &mut Connection, count: i32) -> Vec<i64> {
    (0..count).map_while(|_| connection.producer_id().ok()).collect()
}

#[test]
fn producers_start_without_a_quorum_and_the_tools_name_the_cause_of_a_failure() {
    let mut cluster = Cluster::configure(&["127.0.0.1"; 5], 3, &STEADY);
    for node in &mut cluster.nodes()[..3] {
        let listener = node.setting("listeners").split(',').next_back().map(str::to_owned);
        node.set("listeners", &listener.expect("the controller's listener"));
        node.set("process.roles", "controller");
    }
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster.create_topic("orders", &[&[4, 5]], &[]);
    let brokers = [4, 5].map(|id| cluster.node(id).address());
    let servers = brokers.map(|it| it.to_string());
    let [mut busy, mut unused] = brokers.map(|it| Connection::open(it).expect("it listens"));
    let mut ids = take_ids(&mut busy, PRODUCER_ID_BLOCK);
    // A broker commits its commands in order, so its reservations are complete after this.
    for server in &servers {
        let topic = server.replace(':', "-");
        let created =
            run(&["topics", "create", "--topic", &topic, "--bootstrap-server", server], "");
        assert!(created.status.success(), "{created:?}");
    }
    (1..=2).for_each(|id| cluster.node(id).kill());
    cluster.agree("there is no controller", |it| quorum_at(it).leader, |leader| *leader < 0);

    let produce = |timeouts: &[&str]| {
        let command = ["produce", "--topic", "orders", "--bootstrap-server", &servers[1]];
        run(&[&command, timeouts].concat(), "record\n")
    };
    ids.push(unused.producer_id().expect("a broker that no producer has used has IDs"));
    ids.push(busy.producer_id().expect("a broker that has used up a block has another"));
    assert!(produce(&[]).status.success());
    for connection in [&mut busy, &mut unused] {
        ids.extend(take_ids(connection, 3 * PRODUCER_ID_BLOCK));
        assert_eq!(connection.producer_id().expect_err("none is left").to_string(), "error 14");
    }

    let admin = |command: &[&str]| {
        run(&[command, &["--timeout-ms", "500", "--bootstrap-server", &servers[0]]].concat(), "")
    };
    let brief = ["delivery.timeout.ms=600", "request.timeout.ms=500"];
    let brief = brief.map(|it| ["--producer-property", it]).concat();
    let tools: [&dyn Fn() -> std::process::Output; 3] = [
        &|| admin(&["cluster", "quorum"]),
        &|| admin(&["topics", "create", "--topic", "other"]),
        &|| produce(&brief),
    ];
    for tool in tools {
        // On a slow host, a tool can time out before it reaches the broker.
        eventually("the tool says that there is no quorum", || {
            let output = tool();
            let said = String::from_utf8_lossy(&output.stderr);
            assert!(!output.status.success(), "{said}");
            said.contains("the cluster has no metadata quorum").then_some(())
        });
    }

    cluster.node(1).start();
    ids.push(eventually("there are IDs again", || busy.producer_id().ok()));
    assert_eq!(ids.iter().collect::<BTreeSet<_>>().len(), ids.len(), "no ID is given twice");
}
