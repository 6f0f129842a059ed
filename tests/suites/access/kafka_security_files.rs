//! Clusters start from the security settings of Kafka's files, with at least Kafka's protection.
//!
//! The tests write and read through an extra plaintext listener. INTERNAL is the inter-broker one.

use std::{
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
};

use base64::{Engine, prelude::BASE64_STANDARD};
use millrace_tests::{
    broker::{binary, millrace},
    cluster::{Cluster, Node, eventually},
    cluster_admin::STEADY,
    command,
    pki::{Authority, replace},
    port::free_port,
    speed::TIMEOUT,
};

const AUTHORIZER: (&str, &str) =
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required";
const MAP: &str = "listener.security.protocol.map";

fn port_after(node: &Node, step: i16) -> SocketAddr {
    SocketAddr::new(node.address().ip(), node.address().port().wrapping_add_signed(step))
}

fn peer_address(node: &Node) -> SocketAddr {
    port_after(node, -1)
}

fn internal_address(node: &Node) -> SocketAddr {
    port_after(node, 1)
}

/// Three stopped nodes. With one voter, that is a dedicated controller.
fn configure(voters: usize, [controller, internal]: [&str; 2], more: &[(&str, &str)]) -> Cluster {
    let map = format!("PLAINTEXT:PLAINTEXT,CONTROLLER:{controller},INTERNAL:{internal}");
    let base = [(MAP, map.as_str()), ("inter.broker.listener.name", "INTERNAL")];
    let settings = [&STEADY[..], &base, more].concat();
    let mut cluster = Cluster::configure(&["127.0.0.1"; 3], voters, &settings);
    for node in cluster.nodes() {
        let listeners = node.setting("listeners");
        node.set("listeners", &format!("{listeners},INTERNAL://{}", internal_address(node)));
    }
    if voters == 1 {
        let node = cluster.node(1);
        node.set("process.roles", "controller");
        node.set("listeners", &format!("CONTROLLER://{}", peer_address(node)));
    }
    cluster
}

fn login(module: &str, user: &str, more: &str) -> String {
    format!("{module} username=\"{user}\" password=\"hunter2-{user}\" {more};")
}

/// Writes a private file beside the node's log directory, and returns its path.
fn write_file(node: &Node, name: &str, text: &str) -> String {
    let path = node.data_dir().with_file_name(name);
    replace(&path, text);
    path.display().to_string()
}

fn add_scram(node: &Node, users: &[&str]) {
    let mut format = millrace(binary());
    format.args(["storage", "format", "--cluster-id", "q1Sh-9_ISia_zwGINzRvyQ", "--config"]);
    format.arg(node.write_settings());
    for user in users {
        format.arg(format!("--add-scram=SCRAM-SHA-256=[name={user},password=hunter2-{user}]"));
    }
    let output = command::finish(format, "");
    assert!(output.status.success(), "{output:?}");
}

fn wait_for_log(node: &Node, text: &str) {
    eventually(&format!("the log has {text:?}"), || node.log().contains(text).then_some(()));
    assert!(!node.log().contains("hunter2"), "{}", node.log());
}

fn assert_replicates(cluster: &mut Cluster, brokers: &[i32]) {
    cluster.start_all();
    cluster.wait_for_brokers();
    let count = brokers.len().to_string();
    cluster.create_topic("orders", &[brokers], &[("min.insync.replicas", &count)]);
    assert_eq!(cluster.append("orders", &[("key", "value")]), 0);
    assert_eq!(cluster.values("orders"), ["value"]);
}

/// Opens a plaintext link to the first shard of a node, which must close it without a byte.
fn assert_refuses_plaintext_replication(node: &Node) {
    let mut socket = TcpStream::connect(peer_address(node)).expect("it listens");
    socket.set_read_timeout(Some(TIMEOUT)).and(socket.write_all(b"MRPL\0\0")).expect("sent");
    assert_eq!(socket.read(&mut [0]).expect("it is closed"), 0);
    wait_for_log(node, "listener=INTERNAL reason=\"the other node uses PLAINTEXT\"");
}

/// Runs a command as a client of INTERNAL. The error is what it has printed.
fn run_as(node: &Node, line: &str, settings: &str, java_options: &str) -> Result<(), String> {
    let mut command = millrace(binary());
    command.args(line.split(' ')).env("KAFKA_OPTS", java_options);
    command.arg("--bootstrap-server").arg(internal_address(node).to_string());
    command.arg("--command-config").arg(write_file(node, "client.properties", settings));
    let output = command::finish(command, "a\nb\nc\n");
    output.status.success().then_some(()).ok_or(String::from_utf8_lossy(&output.stderr).into())
}

#[test]
fn a_jaas_file_with_one_plain_user_for_all_nodes_forms_a_cluster() {
    let mut cluster = configure(
        3,
        ["SASL_PLAINTEXT"; 2],
        &[
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("sasl.mechanism.controller.protocol", "PLAIN"),
            ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
            AUTHORIZER,
            ("super.users", "User:ANONYMOUS;User:quorum;User:broker"),
        ],
    );
    let start_as = |node: &mut Node, user: &str, client: &str| {
        let general = login(PLAIN, user, "user_quorum=hunter2-quorum user_ops=hunter2-ops");
        let internal = login(PLAIN, "broker", "user_broker=hunter2-broker user_app=hunter2-app");
        let text = format!(
            "// Users\nKafkaServer {{\n {general}\n}};\ninternal.KafkaServer {{ {internal} }};\n\
             KafkaClient {{ {} }};",
            login(PLAIN, client, "")
        );
        let options =
            format!("-Xss1m -Djava.security.auth.login.config={}", write_file(node, "jaas", &text));
        node.launch_with(&["env", &format!("KAFKA_OPTS={options}")]);
        node.spawn();
        options
    };
    let as_app = start_as(cluster.node(1), "quorum", "app");
    let as_ops = start_as(cluster.node(2), "quorum", "ops");
    start_as(cluster.node(3), "ops", "app");
    wait_for_log(cluster.node(1), "the user ops lacks ClusterAction");
    cluster.node(3).kill();
    start_as(cluster.node(3), "quorum", "app");
    assert_replicates(&mut cluster, &[1, 2, 3]);
    let (node, client) =
        (cluster.node(1), "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN");
    assert_eq!(run_as(node, "topics list", client, &as_app), Ok(()));
    let refused = run_as(node, "topics list", client, &as_ops);
    assert!(refused.is_err_and(|it| it.contains("Invalid username or password")));
    wait_for_log(node, "can act as any node, and links between nodes are not encrypted");
}

#[test]
fn nodes_share_a_certificate_subject_and_refuse_that_of_an_application() {
    let authority = Authority::new("ca");
    let (keystore, truststore) = (authority.keystore("kafka"), authority.truststore());
    let mut cluster = configure(
        3,
        ["SSL"; 2],
        &[
            ("ssl.keystore.location", &keystore),
            ("ssl.truststore.location", &truststore),
            ("ssl.client.auth", "required"),
            AUTHORIZER,
            ("super.users", "User:ANONYMOUS;User:CN=kafka"),
        ],
    );
    (1..=2).for_each(|id| cluster.node(id).spawn());
    cluster.node(3).set("ssl.keystore.location", &authority.keystore("app"));
    cluster.node(3).spawn();
    wait_for_log(cluster.node(1), "the user CN=app lacks ClusterAction");
    cluster.node(3).kill();
    cluster.node(3).set("ssl.keystore.location", &keystore);
    assert_replicates(&mut cluster, &[1, 2, 3]);
    wait_for_log(cluster.node(1), "listener CONTROLLER: as in Kafka, every super user");
}

#[test]
fn brokers_replicate_over_tls_beside_a_plaintext_controller_without_a_key_store() {
    let (mut cluster, authority) = (configure(1, ["PLAINTEXT", "SSL"], &[]), Authority::new("ca"));
    for node in &mut cluster.nodes()[1..] {
        // The certificate names the host of INTERNAL, and not that of the peer port.
        node.set("ssl.keystore.location", &authority.issue("kafka", &["localhost"], 2090));
        let port = internal_address(node).port();
        node.set("advertised.listeners", &format!("INTERNAL://localhost:{port}"));
        node.set("millrace.peer.listener", &peer_address(node).to_string());
        node.set("ssl.truststore.location", &authority.truststore());
        node.set("ssl.client.auth", "required");
        // Container images and vendors leave these in the file.
        for name in ["ssl.keystore.filename", "ssl.key.credentials", "kafka.rest.ssl.key.password"]
        {
            node.set(name, "hunter2");
        }
    }
    assert_replicates(&mut cluster, &[2, 3]);
    assert_refuses_plaintext_replication(cluster.node(2));
    wait_for_log(cluster.node(2), "can change the metadata");
}

#[test]
fn scram_users_from_the_format_command_replicate_only_with_cluster_action() {
    const JAAS: &str = "listener.name.internal.scram-sha-256.sasl.jaas.config";
    let mut cluster = configure(
        3,
        ["PLAINTEXT", "SASL_PLAINTEXT"],
        &[
            ("sasl.enabled.mechanisms", "SCRAM-SHA-256"),
            ("sasl.mechanism.inter.broker.protocol", "SCRAM-SHA-256"),
            AUTHORIZER,
            ("super.users", "User:ANONYMOUS;User:first;User:second"),
        ],
    );
    let users = ["first", "second", "third"];
    for (node, user) in cluster.nodes().iter_mut().zip(users) {
        node.set(JAAS, &login(SCRAM, user, ""));
        add_scram(node, &users);
    }
    assert_replicates(&mut cluster, &[1, 2]);
    assert_refuses_plaintext_replication(cluster.node(1));
    cluster.reassign("orders", 0, Some(&[1, 2, 3]));
    wait_for_log(cluster.node(1), "listener=INTERNAL reason=\"the user third lacks ClusterAction");
    assert_eq!(cluster.node(3).stored("orders-0").filter(|it| !it.is_empty()), None);
    let bootstrap = cluster.bootstrap();
    let run = |line: &str| {
        let output = command::run(&Vec::from_iter(line.split(' ').chain(["-b", &bootstrap])), "");
        assert!(output.status.success(), "{output:?}");
    };
    let acl = "--allow-principal User:third --operation ClusterAction --cluster";
    run(&format!("acls add {acl}"));
    cluster.wait_for_isr("orders", &[1, 2, 3]);

    run(&format!("acls remove --force {acl}"));
    wait_for_log(cluster.node(1), "closing a link: the user third lacks ClusterAction");
    run("users delete --user second");
    wait_for_log(cluster.node(1), "closing a link: the session ends, because its SCRAM user");
}

#[test]
fn brokers_that_know_only_their_own_user_work_with_a_controller_that_has_another() {
    let mut cluster = configure(
        1,
        ["SASL_PLAINTEXT"; 2],
        &[
            ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256"),
            ("sasl.mechanism.controller.protocol", "PLAIN"),
            ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
            ("listener.name.internal.plain.sasl.jaas.config", &login(PLAIN, "all", "user_a=b")),
            AUTHORIZER,
            ("super.users", "User:ANONYMOUS;User:second;User:third"),
        ],
    );
    let plain = "listener.name.controller.plain.sasl.jaas.config";
    cluster.node(1).set(plain, &login(PLAIN, "first", "user_second=hunter2-second"));
    cluster.node(2).set(plain, &login(PLAIN, "second", ""));
    let scram = "listener.name.controller.scram-sha-256.sasl.jaas.config";
    cluster.node(3).set("sasl.mechanism.controller.protocol", "SCRAM-SHA-256");
    cluster.node(3).set(scram, &login(SCRAM, "third", "").replace("hunter2-", "wrong-"));
    add_scram(cluster.node(1), &["third"]);
    cluster.node(1).start();
    cluster.node(3).spawn();
    wait_for_log(cluster.node(1), "node 3: Invalid username or password");
    cluster.node(3).kill();
    cluster.node(3).set(scram, &login(SCRAM, "third", ""));
    assert_replicates(&mut cluster, &[2, 3]);
}

#[test]
fn nodes_do_without_client_certificates_and_host_names_if_the_file_says_so() {
    let authority = Authority::new("ca");
    let mut cluster = configure(
        3,
        ["SSL"; 2],
        &[
            ("ssl.keystore.location", &authority.issue("kafka", &["elsewhere"], 2090)),
            ("ssl.truststore.location", &authority.truststore()),
            ("listener.name.controller.ssl.client.auth", "none"),
            ("listener.name.internal.ssl.client.auth", "required"),
            ("ssl.endpoint.identification.algorithm", ""),
        ],
    );
    assert_replicates(&mut cluster, &[1, 2, 3]);
    let node = cluster.node(1);
    wait_for_log(node, "a client without a certificate can act as any node, and host names");
    node.kill();
    node.set(AUTHORIZER.0, AUTHORIZER.1);
    node.spawn();
    assert_eq!(node.wait_for_exit().code(), Some(1));
    wait_for_log(node, "set listener.name.controller.ssl.client.auth=required");
}

/// Three running nodes that admit each other only because the cluster resource has no ACL.
fn start_anonymous() -> Cluster {
    let settings = [AUTHORIZER, ("allow.everyone.if.no.acl.found", "true")];
    let mut cluster = configure(3, ["PLAINTEXT"; 2], &settings);
    for node in cluster.nodes() {
        node.set("millrace.peer.listener", &format!("0.0.0.0:{}", peer_address(node).port()));
    }
    assert_replicates(&mut cluster, &[1, 2, 3]);
    cluster
}

fn add_cluster_acl(node: &Node) {
    let allow = "acls add --allow-principal User:ops --operation Alter --cluster";
    let line = format!("{allow} --bootstrap-server {}", node.address());
    assert!(command::run(&line.split(' ').collect::<Vec<_>>(), "").status.success());
}

fn wait_for_refusal(node: &Node) {
    eventually("a new link is refused", || {
        TcpStream::connect(peer_address(node)).ok()?.write_all(b"MRPL\xff\xff").ok()?;
        node.latest_log().contains("the user ANONYMOUS lacks ClusterAction").then_some(())
    });
}

#[test]
fn a_plaintext_controller_listener_is_open_only_until_the_cluster_has_an_acl() {
    let mut cluster = start_anonymous();
    let node = cluster.node(1);
    wait_for_log(node, "will refuse each other once the cluster resource has an ACL");
    add_cluster_acl(node);
    wait_for_refusal(node);
    // Alone it never catches up, so it has only the ACLs on its disk.
    cluster.nodes().iter_mut().for_each(Node::kill);
    cluster.node(1).spawn();
    wait_for_refusal(cluster.node(1));
}

#[test]
fn an_anonymous_link_to_a_starting_node_is_closed_once_that_node_has_the_acls() {
    let mut cluster = start_anonymous();
    cluster.node(3).kill();
    // The other nodes allow anonymous links, so that node 3 can catch up.
    for id in [1, 2] {
        cluster.node(id).kill();
        cluster.node(id).set("super.users", "User:ANONYMOUS");
    }
    [1, 2].into_iter().for_each(|id| cluster.node(id).spawn());
    [1, 2].into_iter().for_each(|id| cluster.node(id).wait_until_ready());
    add_cluster_acl(cluster.node(1));
    cluster.node(3).spawn();
    wait_for_log(cluster.node(3), "closing a link from this node's startup: the user ANONYMOUS");
}

/// The nodes of the manual, whose only client listener has SCRAM over TLS, with metrics on.
fn assert_measures_lag(mut cluster: Cluster, authority: &Authority) {
    let truststore = authority.truststore();
    for node in cluster.nodes() {
        let name = format!("node-{}", node.setting("node.id"));
        let (client, peer) = (internal_address(node), peer_address(node));
        node.set("listeners", &format!("CLIENT://{client},CONTROLLER://{peer}"));
        node.set(MAP, "CLIENT:SASL_SSL,CONTROLLER:SSL");
        node.set("ssl.keystore.location", &authority.keystore(&name));
        node.set("ssl.truststore.location", &truststore);
        node.set("sasl.enabled.mechanisms", "SCRAM-SHA-256");
        node.set(AUTHORIZER.0, AUTHORIZER.1);
        node.set("super.users", "User:admin");
        node.set("millrace.metrics.listener", &format!("127.0.0.1:{}", free_port()));
        node.set("millrace.metrics.lag.interval.ms", "100");
        node.set("group.initial.rebalance.delay.ms", "0");
        add_scram(node, &["admin", "<millrace-lag>"]);
    }
    cluster.start_all();
    let client = |user| {
        format!(
            "security.protocol=SASL_SSL\nssl.truststore.location={truststore}\n\
             sasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config={}",
            login(SCRAM, user, "")
        )
    };
    for line in [
        "topics create --topic orders --partitions 1",
        "produce --topic orders",
        "consume --topic orders --group billing --from-beginning --max-messages 1",
    ] {
        run_as(cluster.node(1), line, &client("admin"), "").expect(line);
    }
    let series =
        |name: &str| format!("millrace_group_lag_{name}{{group=\"billing\",topic=\"orders\"}} ");
    eventually("the lag is measured", || {
        let pages: String = cluster.nodes().iter().filter_map(metrics).collect();
        (pages.contains(&(series("records") + "2")) && pages.contains(&series("seconds")))
            .then_some(())
    });
    let refused = run_as(cluster.node(1), "topics list", &client("<millrace-lag>"), "");
    assert!(refused.is_err_and(|it| it.contains("reserved")));
    for log in cluster.nodes().iter().map(Node::log) {
        assert!(!log.contains("Kerberos") && !log.contains("as in Kafka"), "{log}");
    }
}

fn metrics(node: &Node) -> Option<String> {
    let mut socket = TcpStream::connect(node.setting("millrace.metrics.listener")).ok()?;
    let login = BASE64_STANDARD.encode("admin:hunter2-admin");
    let headers = format!("Host: localhost\r\nAuthorization: Basic {login}");
    socket.write_all(format!("GET /metrics HTTP/1.1\r\n{headers}\r\n\r\n").as_bytes()).ok()?;
    std::io::read_to_string(socket).ok()
}

#[test]
fn a_secured_cluster_measures_lag_without_a_user_for_it() {
    assert_measures_lag(Cluster::configure(&["127.0.0.1"; 3], 3, &STEADY), &Authority::new("ca"));
}

#[test]
fn a_secured_single_node_measures_lag_without_a_user_for_it() {
    let settings = [&STEADY[..], &[("millrace.cluster.enable", "false")]].concat();
    assert_measures_lag(Cluster::configure(&["127.0.0.1"], 1, &settings), &Authority::new("ca"));
}
