//! Nodes authenticate each other, and a running cluster moves to TLS.

use std::{
    io::{Read, Write},
    net::{Shutdown, SocketAddr, TcpListener, TcpStream},
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

use millrace_tests::{
    cluster::{Cluster, Node, eventually},
    cluster_admin::STEADY,
    cluster_records::Traffic,
    kernel::Signal,
    pki::Authority,
    port::free_port,
};

use super::rig::{AUTHORIZER, CLOSED, Client, assert_fails, failed_start, fixture, wait_for_log};

const MAP: &str = "listener.security.protocol.map";
const JAAS: &str = "listener.name.controller.scram-sha-256.sasl.jaas.config";

fn secure(node: &mut Node, authority: &Authority, protocol: &str) {
    let name = format!("node-{}", node.setting("node.id"));
    node.set(MAP, &format!("PLAINTEXT:PLAINTEXT,CONTROLLER:{protocol}"));
    node.set("ssl.keystore.location", &authority.keystore(&name));
    node.set("ssl.truststore.location", &authority.truststore());
    node.set("sasl.mechanism.controller.protocol", "SCRAM-SHA-256");
    let users = [1, 2, 3].map(|id| format!("user_node-{id}=hunter2-node-{id}")).join(" ");
    let module = "org.apache.kafka.common.security.scram.ScramLoginModule required";
    node.set(JAAS, &format!("{module} username={name} password=hunter2-{name} {users};"));
}

fn peer_address(node: &Node) -> SocketAddr {
    SocketAddr::new(node.address().ip(), node.address().port() - 1)
}

#[test]
fn a_plaintext_cluster_moves_to_mutual_tls_under_load() {
    let (mut cluster, authority) = (Cluster::start_steady(&[]), Authority::new("ca"));
    cluster.create_topic("orders", &[&[1, 2, 3], &[2, 3, 1]], &[("min.insync.replicas", "2")]);
    let traffic = Traffic::start(&cluster, "orders", 2);
    for allows_plaintext in ["true", "false"] {
        for id in 1..=3 {
            let node = cluster.node(id);
            assert!(node.stop(Signal::Terminate).success());
            secure(node, &authority, "SSL");
            node.set("millrace.peer.allow.plaintext", allows_plaintext);
            node.start();
            cluster.wait_for_isr("orders", &[1, 2, 3]);
            traffic.wait_for_progress();
        }
    }
    let leader = cluster.wait_for_isr("orders", &[1, 2, 3]).leader;
    cluster.node(leader).kill();
    traffic.wait_for_progress();
    traffic.verify(&mut cluster);
}

#[test]
fn nodes_replicate_after_scram_and_refuse_a_wrong_password_or_node_id() {
    for protocol in ["SASL_PLAINTEXT", "SASL_SSL"] {
        let (mut cluster, authority) =
            (Cluster::configure(&["127.0.0.1"; 3], 1, &STEADY), Authority::new("ca"));
        cluster.node(1).set("millrace.cluster.enable", "true");
        cluster.nodes().iter_mut().for_each(|node| secure(node, &authority, protocol));
        cluster.nodes().iter_mut().for_each(|it| it.set("millrace.peer.principals", "node-{id}"));
        let stolen = cluster.node(2).setting(JAAS).to_owned();
        let wrong = cluster.node(3).setting(JAAS).replace("password=", "password=x");
        (1..=2).for_each(|id| cluster.node(id).start());
        cluster.node(3).set("millrace.peer.principals", "node-{id};3:node-2");
        for (jaas, reason) in
            [(wrong, "node 3: Invalid username"), (stolen, "node-2 is not node 3")]
        {
            cluster.node(3).set(JAAS, &jaas);
            cluster.node(3).spawn();
            wait_for_log(cluster.node(1), reason);
            cluster.node(3).kill();
        }
        cluster.wait_for_brokers();
        cluster.create_topic("orders", &[&[1, 2]], &[("min.insync.replicas", "2")]);
        assert_eq!(cluster.append("orders", &[("key", &"a".repeat(600_000))]), 0);
    }
}

#[test]
fn a_certificate_speaks_only_for_its_own_node_id() {
    let (mut cluster, authority) =
        (Cluster::configure(&["127.0.0.1"; 3], 3, &[]), Authority::new("ca"));
    // Real heartbeats of node 2, recorded at the address of node 3.
    let listener = TcpListener::bind(peer_address(cluster.node(3))).expect("a free port");
    cluster.node(2).spawn();
    let mut recorded = vec![0; 300];
    eventually("node 2 sends", || listener.accept().ok()?.0.read_exact(&mut recorded).ok());
    cluster.node(2).kill();
    let node = cluster.node(1);
    secure(node, &authority, "SSL");
    node.set("millrace.authentication.timeout.ms", "600000");
    node.set("millrace.ssl.reload.interval.ms", "20");
    node.spawn();
    let address = peer_address(node);
    eventually("node 1 listens", || TcpStream::connect(address).ok());
    let replay = |keystore: String, id: u8| {
        let mut client = Client::plain(address);
        client.send(b"MRPS\xff\xff");
        let mut client = client.start_tls(&authority, &[("ssl.keystore.location", &keystore)])?;
        client.send(&[4, 0, id, 0, 0, 0]);
        assert_eq!(client.read(6)?, [4, 0, 1, 0, 0, 0]);
        client.send(&recorded[6..]);
        client.read(1)
    };
    assert!(replay(authority.keystore("node-2"), 2).is_ok());
    let foreign = Authority::new("foreign");
    for (keystore, id, reason) in [
        (authority.keystore("node-3"), 3, "poses as another node"),
        (authority.keystore("node-3"), 2, "CN=node-3 is not node 2"),
        (authority.keystore("node-17"), 17, "CN=node-17 is not node 17"),
        (authority.keystore("app"), 2, "CN=app is not node 2"),
        (authority.issue("node-2", &[], 2001), 2, "expired"),
        (foreign.keystore("node-2"), 2, "UnknownIssuer"),
        (String::new(), 2, "no certificates"),
    ] {
        assert!(replay(keystore, id).is_err(), "{reason}");
        wait_for_log(node, reason);
    }
    std::fs::rename(authority.keystore("node-2"), node.setting("ssl.keystore.location"))
        .expect("our files");
    wait_for_log(node, "the new certificate names another user");
    let path = node.setting("ssl.keystore.location");
    std::fs::rename(authority.issue("node-1", &["other"], 2090), path).expect("our files");
    wait_for_log(node, "other nodes would refuse the new ones");
    std::fs::rename(authority.keystore("node-1"), path).expect("our files");
    wait_for_log(node, "CONTROLLER has reloaded");
    for preamble in [b"MRPL\xff\xff", b"MRPL\0\0"] {
        let mut client = Client::plain(address);
        client.send(&[preamble, &recorded[6..]].concat());
        assert_fails(client.read(1), CLOSED);
    }
}

#[test]
fn a_peer_listener_never_starts_weaker_than_configured() {
    let authority = Authority::new("ca");
    let other = authority.keystore("node-2");
    for (protocol, setting, reason) in [
        ("SSL", ("ssl.keystore.location", other.as_str()), "CN=node-2 is not node 1"),
        ("SSL", ("ssl.truststore.location", ""), "need ssl.truststore.location"),
        ("SSL", (MAP, "PLAINTEXT:SSL"), "CONTROLLER has no protocol"),
        ("SASL_SSL", ("sasl.mechanism.controller.protocol", "OAUTHBEARER"), "nodes need PLAIN"),
        ("PLAINTEXT", ("security.inter.broker.protocol", "SSL"), "has no listener SSL"),
        ("PLAINTEXT", ("millrace.peer.listener", "0.0.0.0:0"), "could bypass the ACLs"),
        ("SSL", ("millrace.peer.listener", "0.0.0.0:0"), "could bypass the ACLs"),
    ] {
        let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 3, &[AUTHORIZER]);
        secure(cluster.node(1), &authority, protocol);
        cluster.node(1).set("millrace.peer.allow.plaintext", "true");
        cluster.node(1).set(setting.0, setting.1);
        let log = failed_start(cluster.node(1));
        assert!(log.contains(reason), "{log}");
    }
}

#[test]
fn a_trusted_certificate_that_is_no_authority_makes_no_node() {
    let (mut cluster, authority) =
        (Cluster::configure(&["127.0.0.1"; 3], 3, &[]), Authority::new("ca"));
    let node = cluster.node(2);
    secure(node, &authority, "SSL");
    node.set("ssl.truststore.location", &fixture("trust.pem"));
    node.set("millrace.authentication.timeout.ms", "600000");
    node.spawn();
    let address = peer_address(node);
    eventually("node 2 listens", || TcpStream::connect(address).ok());
    let introduce = |keystore: &str| {
        let mut client = Client::plain(address);
        client.send(b"MRPS\xff\xff");
        let settings = [("ssl.keystore.location", &*fixture(keystore))];
        let mut client = client.start_tls(&authority, &settings)?;
        client.send(&[4, 0, 1, 0, 0, 0]);
        client.read(6)
    };
    assert!(introduce("by-keytool.pem").is_err());
    wait_for_log(node, "the issuer is CN=keytool");
    assert_eq!(introduce("v1.pem"), Ok(vec![4, 0, 2, 0, 0, 0]));
}

#[test]
fn nodes_with_the_certificates_of_common_tutorials_replicate() {
    let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 3, &STEADY);
    for (node, name) in cluster.nodes().iter_mut().zip(["v1.pem", "self-ca.pem", "lone.pem"]) {
        node.set(MAP, "PLAINTEXT:PLAINTEXT,CONTROLLER:SSL");
        node.set("ssl.keystore.location", &fixture(name));
        node.set("ssl.truststore.location", &fixture("trust.pem"));
        node.set("ssl.endpoint.identification.algorithm", "");
    }
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster.create_topic("orders", &[&[1, 2, 3]], &[("min.insync.replicas", "3")]);
    assert_eq!(cluster.append("orders", &[("key", "value")]), 0);
}

#[test]
fn a_certificate_that_is_installed_early_is_used_once_it_is_valid() {
    let (mut cluster, authority) =
        (Cluster::configure(&["127.0.0.1"; 3], 3, &[]), Authority::new("ca"));
    let node = cluster.node(1);
    secure(node, &authority, "SSL");
    node.set("millrace.ssl.reload.interval.ms", "20");
    node.set("millrace.authentication.timeout.ms", "600000");
    node.spawn();
    eventually("node 1 listens", || TcpStream::connect(peer_address(node)).ok());
    let mut client = Client::plain(peer_address(node));
    client.send(b"MRPS\xff\xff");
    client.start_tls(&authority, &[]).expect("the node has loaded its first certificate");
    let early = authority.keystore_valid_in("node-1", 2);
    std::fs::rename(early, node.setting("ssl.keystore.location")).expect("our files");
    wait_for_log(node, "CONTROLLER has reloaded");
}

/// Forwards connections to `target`, and delays the bytes of each direction. Returns its address.
fn distant(target: SocketAddr, delay: Duration) -> SocketAddr {
    let forward = move |mut from: TcpStream, mut to: TcpStream| {
        let (sender, receiver) = mpsc::sync_channel(1024);
        thread::spawn(move || {
            let mut buffer = vec![0; 64 << 10];
            while let Ok(count @ 1..) = from.read(&mut buffer) {
                drop(sender.send((Instant::now() + delay, buffer[..count].to_vec())));
            }
        });
        thread::spawn(move || {
            drop(to.set_nodelay(true));
            for (due, bytes) in receiver {
                thread::sleep(due.saturating_duration_since(Instant::now()));
                drop(to.write_all(&bytes));
            }
            drop(to.shutdown(Shutdown::Both));
        });
    };
    let listener = TcpListener::bind(("127.0.0.1", free_port())).expect("a free port");
    let address = listener.local_addr().expect("bound");
    thread::spawn(move || {
        for near in listener.incoming().flatten() {
            let Ok(far) = TcpStream::connect(target) else { continue };
            forward(near.try_clone().expect("a socket"), far.try_clone().expect("a socket"));
            forward(far, near);
        }
    });
    address
}

#[test]
fn a_cluster_with_sasl_over_tls_forms_with_a_round_trip_of_300_ms() {
    let (mut cluster, authority) =
        (Cluster::configure(&["127.0.0.1"; 3], 3, &STEADY), Authority::new("ca"));
    let voter = |node: &Node| {
        let address = distant(peer_address(node), Duration::from_millis(150));
        format!("{}@{address}", node.setting("node.id"))
    };
    let voters = cluster.nodes().iter().map(voter).collect::<Vec<_>>().join(",");
    for node in cluster.nodes() {
        secure(node, &authority, "SASL_SSL");
        node.set("controller.quorum.voters", &voters);
    }
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster.create_topic("orders", &[&[1, 2, 3]], &[("min.insync.replicas", "3")]);
    assert_eq!(cluster.append("orders", &[("key", "value")]), 0);
}
