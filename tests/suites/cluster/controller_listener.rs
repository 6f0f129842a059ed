//! Kafka's requests on the controller listener, and what the tools say of a cluster in trouble.

use std::{fs, net::SocketAddr, path::Path, process::Output};

use millrace_engine::io::buf::{Chain, Slice};
use millrace_net::wire::{
    ErrorCode, Item, Request,
    produce::ProduceRequest,
    typed::{
        describe_cluster::DescribeClusterRequest,
        describe_topic_partitions::{DescribeTopicPartitionsRequest, TopicRequest},
        find_coordinator::FindCoordinatorRequest,
        metadata::{MetadataRequest, MetadataRequestTopic},
    },
};
use millrace_tests::{
    broker::{Broker, Options, fresh_folder, millrace},
    cluster::{Cluster, Node, eventually},
    cluster_admin::{STEADY, ask, query},
    command::{failed, finish, run},
    exchange::filled,
    kafka::Installation,
    pki::Authority,
    port::free_port,
    wire::{self, ApiKey, Connection, Reader, Writer},
};

const LOOPBACK: &str = "127.0.0.1";
const MAP: &str = "listener.security.protocol.map";
const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required";
const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";

pub(crate) fn controller(node: &Node) -> SocketAddr {
    SocketAddr::new(node.address().ip(), node.address().port() - 1)
}

fn tool(line: &str) -> Output {
    run(&line.split(' ').collect::<Vec<_>>(), "")
}

fn printed(output: Output) -> String {
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("text")
}

fn refusal(line: &str) -> String {
    failed(&line.split(' ').collect::<Vec<_>>(), "")
}

/// The cells of the table row that starts with this node ID.
fn row(table: &str, id: i32) -> Vec<&str> {
    let mut rows = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    rows.find(|cells| cells.first() == Some(&&*id.to_string())).unwrap_or_default()
}

/// Three controllers without a client listener, and the broker 4. None of them runs yet.
fn dedicated_controllers() -> Cluster {
    let mut cluster = Cluster::configure(&[LOOPBACK; 4], 3, &STEADY);
    for node in &mut cluster.nodes()[..3] {
        node.set("process.roles", "controller");
        node.set("listeners", &format!("CONTROLLER://{}", controller(node)));
    }
    cluster
}

fn start_controllers(cluster: &mut Cluster) {
    cluster.nodes()[..3].iter_mut().for_each(Node::spawn);
    cluster.nodes()[..3].iter_mut().for_each(Node::wait_until_ready);
}

/// Checks what `script`, a `kafka-metadata-quorum.sh`, prints for each of the three controllers.
fn assert_describes(cluster: &mut Cluster, script: impl Fn(&[&str]) -> Output) {
    let addresses = [1, 2, 3].map(|id| controller(cluster.node(id)).to_string());
    let log = cluster.node(1).log();
    let cluster_id = log.split_once(" of cluster ").and_then(|(_, rest)| rest.lines().next());
    let cluster_id = cluster_id.expect("the ready line has it");
    for address in &addresses {
        let describe =
            |flag| printed(script(&["--bootstrap-controller", address, "describe", flag]));
        eventually("all voters have a log", || {
            let table = describe("--replication");
            let has_log = |id| row(&table, id).get(2)?.parse::<i64>().ok().filter(|end| *end > 0);
            let parts = [table.matches("Leader").count(), table.matches("Follower").count()];
            ([1, 2, 3].map(has_log).iter().all(Option::is_some) && parts == [1, 2]).then_some(())
        });
        let status = describe("--status");
        assert!(status.starts_with(&format!("ClusterId:              {cluster_id}\n")), "{status}");
        let is_listed = |it: &String| status.contains(&format!("\"CONTROLLER://{it}\""));
        assert!(addresses.iter().all(is_listed), "{status}");
    }
}

fn shim(arguments: &[&str]) -> Output {
    let folder = fresh_folder("scripts");
    printed(run(&["shims", "install", folder.path().to_str().expect("our own name")], ""));
    let mut command = millrace(Path::new("sh"));
    command.arg(folder.path().join("kafka-metadata-quorum.sh")).args(arguments);
    finish(command, "")
}

#[test]
fn combined_nodes_describe_the_quorum_and_nothing_else_on_their_controller_listener() {
    let mut cluster = Cluster::start_steady(&[]);
    assert_describes(&mut cluster, shim);
    let (broker, port) = (cluster.node(1).address(), controller(cluster.node(1)));
    let closed = format!("{LOOPBACK}:{}", free_port());
    printed(tool(&format!("cluster quorum --bootstrap-controller {closed},{port}")));
    for (line, expected) in [
        (format!("cluster quorum --bootstrap-controller {closed}"), "refused"),
        (format!("cluster quorum --bootstrap-controller {broker}"), "is a broker's listener"),
        (format!("topics list --bootstrap-server {port}"), "is a controller listener"),
        (format!("cluster remove-voter --node 3 --bootstrap-controller {port}"), "only describes"),
    ] {
        let said = refusal(&line);
        assert!(said.contains(expected), "{line}: {said}");
    }

    let mut connection = Connection::open(port).expect("it listens");
    let keys: Vec<_> =
        connection.api_versions().expect("a response").iter().map(|it| it.0).collect();
    assert_eq!(keys, [17, 18, 36, 55, 60]);
    assert!(connection.call(ApiKey::Metadata, 1, &[0; 4]).is_err());
    let line = "controller listener, client \"proof\" sent Metadata version 1, which this listener";
    eventually("the request is logged", || cluster.node(1).log().contains(line).then_some(()));
    let for_brokers =
        |version| ask(port, version, &DescribeClusterRequest::default(), |it| it.error_code);
    assert_eq!(for_brokers(0), ErrorCode::InvalidRequest.code());
    assert_eq!(for_brokers(1), ErrorCode::MismatchedEndpointType.code());
    assert_bounded(port);
}

/// Long requests are refused, and the oldest idle connections make room for new ones.
fn assert_bounded(port: SocketAddr) {
    let open = || Connection::open(port).expect("it listens");
    for request in [wire::request(18, 0, 1, &[0; 5_000]), 70_000_i32.to_be_bytes().to_vec()] {
        let mut connection = open();
        connection.send_raw(&request).expect("sent");
        assert_eq!(connection.receive_frame().expect("no timeout"), None);
    }
    let served = |_| {
        let mut connection = open();
        connection.api_versions().expect("a new client is served");
        connection
    };
    let mut idle: Vec<_> = (0..100).map(served).collect();
    assert_eq!(idle[0].receive_frame().expect("no timeout"), None);
    idle[99].api_versions().expect("the newest is still served");
    printed(tool(&format!("cluster quorum --bootstrap-controller {port}")));
}

#[test]
fn dedicated_controllers_describe_the_quorum_and_the_tools_name_those_that_are_down() {
    let mut cluster = dedicated_controllers();
    start_controllers(&mut cluster);
    assert_describes(&mut cluster, shim);
    cluster.node(4).start();
    let [first, second, third] = [1, 2, 3].map(|id| controller(cluster.node(id)));
    let broker = format!("--timeout-ms 500 --bootstrap-server {}", cluster.node(4).address());
    let status_with = |flags: &str, wanted: &[&str]| {
        eventually(&format!("the status has {wanted:?}"), || {
            let status = tool(&format!("cluster status {broker}{flags}")).stdout;
            String::from_utf8(status).ok().filter(|it| wanted.iter().all(|part| it.contains(part)))
        })
    };
    eventually("all are online", || {
        let status = status_with("", &["Controller:  node "]);
        let is_online = |id| row(&status, id).get(3) == Some(&"online");
        ((1..=4).all(is_online) && !status.contains("Voters:")).then_some(())
    });

    cluster.node(3).kill();
    let voters = format!("Voters:      2 of 3 reachable; no response from node 3 at {third}\n");
    let status = status_with("", &["Controller:  node ", &voters]);
    assert_eq!(row(&status, 3)[1..5], [&*third.to_string(), "-", "unreachable", "voter"]);
    status_with(" --json", &["\"reachable\":false"]);

    cluster.node(2).kill();
    let silent = format!("node 2 at {second}, node 3 at {third}");
    let status = status_with("", &["Controller:  none; most voters are unreachable", &silent]);
    assert_eq!([1, 2].map(|id| row(&status, id)[3]), ["online", "unreachable"]);
    let assert_says = |flags: &str, node: i32| {
        let cause = format!("no metadata quorum; node {node} cannot reach 2 of 3 voters: {silent}");
        eventually("the tool names the voters", || {
            let output = tool(&format!("cluster quorum {flags}"));
            let said = String::from_utf8_lossy(&output.stderr);
            assert!(!output.status.success() && !said.contains("partition"), "{output:?}");
            said.contains(&cause).then_some(())
        });
    };
    assert_says(&broker, 4);
    // A controller that starts without a quorum is never ready, and responds all the same.
    cluster.node(1).kill();
    cluster.node(1).spawn();
    assert_says(&format!("--timeout-ms 500 --bootstrap-controller {third},{first}"), 1);
}

/// One node whose controller listener has this protocol. Only `admin` may do anything there.
fn secured(protocol: &str, authority: &Authority) -> Cluster {
    let mut cluster = Cluster::configure(&[LOOPBACK], 1, &STEADY);
    let scram = format!("{SCRAM} username=node-1 password=secret-1 user_admin=secret;");
    let plain = format!("{PLAIN} user_admin=secret user_app=secret;");
    for (name, value) in [
        ("millrace.cluster.enable", "true"),
        (MAP, &format!("PLAINTEXT:PLAINTEXT,CONTROLLER:{protocol}")),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS;User:admin"),
        ("ssl.keystore.location", &authority.keystore("node-1")),
        ("ssl.truststore.location", &authority.truststore()),
        ("ssl.principal.mapping.rules", "RULE:^CN=(.*)$/$1/"),
        ("millrace.peer.principals", "node-{id}"),
        ("millrace.authentication.timeout.ms", "600000"),
        ("sasl.mechanism.controller.protocol", "SCRAM-SHA-256"),
        ("listener.name.controller.sasl.enabled.mechanisms", "SCRAM-SHA-256,PLAIN"),
        ("listener.name.controller.scram-sha-256.sasl.jaas.config", &scram),
        ("listener.name.controller.plain.sasl.jaas.config", &plain),
    ] {
        cluster.node(1).set(name, value);
    }
    if protocol == "SSL" {
        cluster.node(1).set("listener.name.controller.ssl.client.auth", "required");
    }
    cluster
}

/// The settings of a client that logs in as `user`, by its certificate if there is no SASL.
fn login(protocol: &str, authority: &Authority, mechanism: &str, user: &str) -> String {
    let mut lines = vec![format!("security.protocol={protocol}")];
    if protocol.ends_with("SSL") {
        lines.push("ssl.truststore.type=PEM".into());
        lines.push(format!("ssl.truststore.location={}", authority.truststore()));
    }
    if protocol == "SSL" {
        lines.push("ssl.keystore.type=PEM".into());
        lines.push(format!("ssl.keystore.location={}", authority.keystore(user)));
    } else {
        let module = if mechanism == "PLAIN" { PLAIN } else { SCRAM };
        lines.push(format!("sasl.mechanism={mechanism}"));
        lines.push(format!("sasl.jaas.config={module} username=\"{user}\" password=\"secret\";"));
    }
    lines.join("\n")
}

#[test]
fn the_controller_listener_authenticates_and_authorizes_its_clients() {
    let (authority, folder) = (Authority::new("ca"), fresh_folder("client"));
    let file = folder.path().join("client.properties");
    for (protocol, mechanism) in
        [("SSL", ""), ("SASL_SSL", "PLAIN"), ("SASL_PLAINTEXT", "SCRAM-SHA-256")]
    {
        let mut cluster = secured(protocol, &authority);
        cluster.start_all();
        let (broker, port) = (cluster.node(1).address(), controller(cluster.node(1)));
        let with = |settings: &str| {
            fs::write(&file, settings).expect("our own folder");
            let file = file.display();
            format!("cluster quorum --bootstrap-controller {port} --command-config {file}")
        };
        let [admin, app] = ["admin", "app"].map(|it| login(protocol, &authority, mechanism, it));
        assert!(printed(tool(&with(&admin))).contains("LeaderId:               1\n"));
        let said = refusal(&with("security.protocol=PLAINTEXT"));
        assert!(said.contains("security.protocol"), "{protocol}: {said}");
        let stranger = match protocol {
            "SSL" => admin.split("\nssl.keystore").next().expect("a first part").to_owned(),
            _ => admin.replace("\"secret\"", "\"wrong\""),
        };
        refusal(&with(&stranger));

        let user = "--entity-type users --entity-name app";
        let password = "--add-config SCRAM-SHA-256=[password=secret]";
        printed(tool(&format!("configs alter --bootstrap-server {broker} {user} {password}")));
        let said = refusal(&with(&app));
        assert!(said.contains("User:app needs") && said.contains("CLUSTER_AUTH"), "{said}");
        let acl = "--allow-principal User:app --operation Alter --cluster";
        printed(tool(&format!("acls add --bootstrap-server {broker} {acl}")));
        printed(tool(&with(&app)));
        eventually("the audit log has both", || {
            let log = cluster.node(1).log();
            let lines = ["audit: authentication failed", "audit: denied: user=\"app\""];
            lines.iter().all(|line| log.contains(line)).then_some(())
        });
    }
}

#[test]
fn only_super_users_are_served_until_the_node_has_the_acls() {
    let settings = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ];
    let mut cluster = Cluster::configure(&[LOOPBACK; 3], 3, &settings);
    cluster.node(2).set("super.users", "User:ANONYMOUS");
    for (id, expected) in [(1, "Only super.users are allowed"), (2, "no metadata quorum")] {
        cluster.node(id).spawn();
        let port = controller(cluster.node(id));
        eventually(expected, || {
            let said =
                tool(&format!("cluster quorum --timeout-ms 300 --bootstrap-controller {port}"));
            String::from_utf8_lossy(&said.stderr).contains(expected).then_some(())
        });
        cluster.node(id).kill();
    }
}

#[test]
#[ignore = "needs Java and Apache Kafka's jars"]
fn kafkas_own_tool_describes_the_quorum_through_a_controller() {
    let kafka = Installation::fetch().expect("Kafka's jars");
    let script = |arguments: &[&str]| {
        let mut java = kafka.java("org.apache.kafka.tools.MetadataQuorumCommand", 256);
        java.args(arguments);
        finish(java, "")
    };
    assert_describes(&mut Cluster::start_steady(&[]), script);
    let mut cluster = dedicated_controllers();
    start_controllers(&mut cluster);
    assert_describes(&mut cluster, script);

    let (authority, folder) = (Authority::new("ca"), fresh_folder("client"));
    let file = folder.path().join("client.properties");
    for (protocol, mechanism) in [("SSL", ""), ("SASL_SSL", "SCRAM-SHA-256")] {
        let mut cluster = secured(protocol, &authority);
        cluster.start_all();
        fs::write(&file, login(protocol, &authority, mechanism, "admin")).expect("our own folder");
        let (port, file) = (controller(cluster.node(1)), file.display());
        let line =
            format!("--bootstrap-controller {port} --command-config {file} describe --status");
        let status = printed(script(&line.split(' ').collect::<Vec<_>>()));
        assert!(status.contains("LeaderId:               1\n"), "{status}");
    }
}

/// The error, the leader, the replicas and the offline replicas of each partition of `orders`.
fn metadata(broker: SocketAddr, version: i16) -> Vec<(ErrorCode, i32, Vec<i32>, Vec<i32>)> {
    let topics = Some(vec![filled!(MetadataRequestTopic { name: Some("orders".into()) })]);
    query(broker, version, &filled!(MetadataRequest { topics: topics }), |response| {
        let partitions = response.topics[0].partitions.iter().map(|it| {
            let (replicas, offline) = (it.replica_nodes.clone(), it.offline_replicas.clone());
            (ErrorCode::from_i16(it.error_code), it.leader_id, replicas, offline)
        });
        partitions.collect()
    })
}

/// The leader hint in the response to a Produce request for partition 1, and its endpoints.
fn leader_hint(broker: SocketAddr) -> (i32, Vec<i32>) {
    let (batch, mut body) = (wire::one_record_batch(b"x"), Writer::default());
    let batch_length = u8::try_from(batch.len() + 1).expect("a short batch");
    // The header's tags, no transactional ID, acks, the timeout, and one topic.
    body.u8(0).u8(0).i16(-1).i32(30_000).u8(2).u8(7).bytes.extend(b"orders");
    body.u8(2).i32(1).u8(batch_length).bytes.extend(batch);
    body.u8(0).u8(0).u8(0);
    let mut connection = Connection::open(broker).expect("it listens");
    connection.send(ApiKey::Produce, 10, &body.bytes).expect("sent");
    let frame = connection.receive_frame().expect("no timeout").expect("a response");
    let frame = Chain::from(Slice::copy_of(&frame));
    let (_, response) = ProduceRequest::read_response(&frame, 10).expect("a valid response");
    let hint = response.topics.iter().find_map(|item| match item {
        Item::Partition(partition) => partition.current_leader,
        Item::Topic(_) => None,
    });
    let endpoints = response.node_endpoints.iter().map(|it| it.node_id).collect();
    (hint.map_or(-1, |it| it.leader_id), endpoints)
}

/// The replica that a consumer in the rack `east` is sent to for partition 0, or -1.
fn preferred_replica(broker: SocketAddr) -> i32 {
    let mut body = Writer::default();
    body.i32(-1).i32(0).i32(0).i32(1 << 20).u8(0).i32(0).i32(-1).i32(1).string("orders");
    body.i32(1).i32(0).i32(-1).i64(0).i64(-1).i32(1 << 20).i32(0).string("east");
    let mut connection = Connection::open(broker).expect("it listens");
    let response = connection.call(ApiKey::Fetch, 11, &body.bytes).expect("a response");
    // Only the length of the empty records follows it.
    Reader::new(&response[response.len() - 8..]).i32().expect("four bytes")
}

#[test]
fn a_client_is_never_sent_to_a_broker_without_its_listener() {
    let selector = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
    let settings = [&STEADY[..], &[("replica.selector.class", selector)]].concat();
    let mut cluster = Cluster::configure(&[LOOPBACK; 2], 2, &settings);
    let outside = SocketAddr::from(([127, 0, 0, 1], free_port()));
    let (node, inside) =
        (cluster.node(1).setting("listeners").to_owned(), cluster.node(1).address());
    cluster.node(1).set("listeners", &format!("{node},OUTSIDE://{outside}"));
    cluster.node(1).set(MAP, "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,OUTSIDE:PLAINTEXT");
    cluster.node(1).set("broker.rack", "west");
    cluster.node(2).set("broker.rack", "east");
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster.create_topic("orders", &[&[1, 2], &[2, 1]], &[]);
    cluster.create_topic("__consumer_offsets", &[&[2, 1]], &[]);

    let none = ErrorCode::None;
    assert_eq!(
        metadata(inside, 12),
        [(none, 1, vec![1, 2], vec![]), (none, 2, vec![2, 1], vec![])]
    );
    for (version, error) in [
        (5, ErrorCode::LeaderNotAvailable),
        (6, ErrorCode::ListenerNotFound),
        (12, ErrorCode::ListenerNotFound),
    ] {
        let expected = [(none, 1, vec![1, 2], vec![2]), (error, -1, vec![2, 1], vec![2])];
        assert_eq!(metadata(outside, version), expected, "version {version}");
    }
    let errors = [(ErrorCode::ReplicaNotAvailable, 1), (ErrorCode::LeaderNotAvailable, -1)];
    assert_eq!(metadata(outside, 0), errors.map(|(error, id)| (error, id, vec![1], vec![])));

    let topics = vec![filled!(TopicRequest { name: "orders".into() })];
    let request = filled!(DescribeTopicPartitionsRequest { topics: topics });
    let described = ask(outside, 0, &request, |it| it.topics[0].partitions[1].clone());
    assert_eq!((described.error_code, described.leader_id), (0, -1));
    assert_eq!(described.offline_replicas, [2]);

    let request = filled!(FindCoordinatorRequest { key: "group".into() });
    assert_eq!(ask(inside, 3, &request, |it| it.node_id), 2);
    let found = ask(outside, 3, &request, |it| it);
    assert_eq!((found.error_code, found.node_id), (ErrorCode::CoordinatorNotAvailable.code(), -1));
    assert!(found.error_message.is_some_and(|it| it.contains("listener")));

    assert_eq!([inside, outside].map(leader_hint), [(2, vec![2]), (-1, vec![])]);
    eventually("the consumer is redirected", || (preferred_replica(inside) == 2).then_some(()));
    assert_eq!(preferred_replica(outside), -1);
}

#[test]
fn the_log_names_the_api_the_version_and_the_client_of_a_refused_request() {
    let mut oversized = wire::request(0, 7, 1, &[]);
    oversized[..4].copy_from_slice(&(200_i32 << 20).to_be_bytes());
    let mut forging = Writer::default();
    forging.i32(14).i16(2).i16(99).i32(1).string("a\nb\"");
    let cases = [
        (
            wire::request(2, 0, 1, &[]),
            "client \"proof\" sent ListOffsets version 0, but versions 1 to 11 are supported; \
             upgrade the client\n",
        ),
        (wire::request(0, 2, 1, &[]), "sent Produce version 2, but versions 3 to 13 are"),
        (wire::request(78, 0, 1, &[]), "sent ShareFetch version 0, but versions 1 to 2 are"),
        (wire::request(999, 1, 1, &[]), "client \"proof\" sent API key 999 version 1, which"),
        (forging.bytes, r#"client "a\nb\"" sent ListOffsets version 99, but"#),
        (oversized, "\"proof\" sent Produce version 7 with 209715200 bytes, and the limit is"),
        (vec![0x16, 3, 1, 2, 0, 1, 0, 1], "it began a TLS handshake"),
        (wire::request(3, 1, 1, &[0]), "\"proof\" sent Metadata version 1, which is malformed"),
        (wire::request(0, 7, 1, &[0]), "\"proof\" sent Produce version 7, which is malformed"),
        (b"GET / HTTP/1.1\r\n\r\n".to_vec(), "check that it speaks Kafka's protocol"),
    ];
    // A shard logs three such lines in ten seconds.
    for cases in cases.chunks(3) {
        let broker = Broker::start(Options::default().with_shards(1));
        for (request, expected) in cases {
            let mut connection = Connection::open(broker.address()).expect("it listens");
            connection.send_raw(request).expect("sent");
            assert_eq!(connection.receive_frame().expect("no timeout"), None, "{expected}");
        }
        let has_all = |log: &String| {
            log.matches("refused a connection from 127.0.0.1").count() == cases.len()
        };
        let log = eventually("all are logged", || Some(broker.log()).filter(has_all));
        cases.iter().for_each(|(_, expected)| assert!(log.contains(expected), "{expected}: {log}"));
    }
}
