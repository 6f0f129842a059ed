//! ACLs and users from formatting on: through restarts, on three nodes, and with quotas.

use std::{
    fs,
    net::SocketAddr,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    time::Instant,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use millrace_engine::{
    acl::{
        Operation::{Read, Write},
        PermissionType::{Allow, Deny},
        ResourceType::{Group, Topic},
    },
    meta::ScramMechanism::Sha256,
};
use millrace_net::{
    security::scram,
    wire::typed::{
        alter_client_quotas::{
            AlterClientQuotasRequest,
            request::{EntityData, EntryData, OpData},
        },
        alter_configs::{AlterConfigsRequest, AlterConfigsResource, AlterableConfig},
        consumer_group_heartbeat::ConsumerGroupHeartbeatRequest,
        create_acls::CreateAclsRequest,
        init_producer_id::InitProducerIdRequest,
        metadata::MetadataRequest,
    },
};
use millrace_tests::{
    broker::{fresh_folder, millrace},
    cluster::{Cluster, Node, eventually},
    command::{failed, finish, run},
    filled,
    wire::{ApiKey, one_record_batch, produce_body},
};

use super::{
    Client, acl,
    admin::{self, ANY},
    listed, name_of, secure,
};

const CLUSTER_ID: &str = "MkU3OEVBNTcwNTJENDM2Qg";

/// One node with the users `alice` and `bob` and the topics `open` and `secret`. Returns it with
/// its super user and its SASL listener.
fn one_node(settings: &[(&str, &str)]) -> (Cluster, Client, SocketAddr) {
    let mut nodes = Cluster::configure(&["127.0.0.1"], 1, settings);
    let sasl = secure(nodes.node(1), ["alice", "bob"]);
    nodes.start_all();
    let mut root = Client::anonymous(nodes.node(1).address());
    root.link.create_topic("open", 1).expect("created");
    root.link.create_topic("secret", 2).expect("created");
    (nodes, root, sasl)
}

fn topics_of(address: SocketAddr, user: &str) -> String {
    let response = Client::login(address, user).ask(12, &filled!(MetadataRequest { topics: None }));
    listed(response.topics.iter().flat_map(|topic| topic.name.as_deref()))
}

fn metadata_files(node: &Node) -> Vec<PathBuf> {
    let entries = fs::read_dir(node.data_dir().join("__cluster_metadata")).expect("a directory");
    entries.map(|entry| entry.expect("an entry").path()).collect()
}

fn assert_private(node: &Node) {
    let mode = |path| fs::metadata(path).expect("a file").permissions().mode() & 0o777;
    assert_eq!(
        listed(metadata_files(node).into_iter().map(|it| format!("{:o}", mode(it)))),
        "[600]"
    );
}

/// A file with the settings that formatting needs.
fn config_of(node: &Node) -> String {
    let names = [
        "node.id",
        "process.roles",
        "controller.quorum.voters",
        "controller.listener.names",
        "listeners",
        "log.dirs",
    ];
    let path = node.data_dir().with_file_name("format.properties");
    fs::write(&path, names.map(|it| format!("{it}={}\n", node.setting(it))).concat())
        .expect("written");
    path.display().to_string()
}

#[test]
fn acls_apply_at_once_and_survive_a_kill_in_private_files() {
    let (mut nodes, mut root, sasl) = one_node(&[("millrace.shards", "2")]);
    let (mut alice, node) = (Client::login(sasl, "alice"), nodes.node(1));
    // The broker's settings are rebuilt after this, and must keep the authorizer.
    let setting =
        filled!(AlterableConfig { name: "log.retention.ms".into(), value: Some("-1".into()) });
    let brokers = filled!(AlterConfigsResource { resource_type: 4, configs: vec![setting] });
    let altered = root.ask(2, &filled!(AlterConfigsRequest { resources: vec![brokers] }));
    assert_eq!(altered.responses[0].error_code, 0);
    assert!(alice.link.produce("open", 0, b"denied").is_err());
    eventually("the denial is logged", || node.log().contains("Topic:open").then_some(()));
    let mut acls = ["op*", "secret"].map(|name| acl(Allow, "alice", Write, Topic.named(name)));
    (acls[0].host, acls[1].host) = ("127.0.0.1".into(), "127.0.0.2".into());
    root.create(acls.into());
    assert_eq!(alice.link.produce("open", 0, b"first").expect("allowed"), 0);
    assert_eq!(topics_of(sasl, "alice"), "[open]");
    assert_private(node);

    node.kill();
    for path in metadata_files(node) {
        fs::set_permissions(path, fs::Permissions::from_mode(0o644)).expect("our own file");
    }
    node.start();
    assert_private(node);
    let mut alice = Client::login(sasl, "alice");
    assert_eq!(alice.link.produce("open", 0, b"second").expect("allowed"), 1);
    assert!(alice.link.fetch("open", 0, 0).is_err());
    assert_eq!(admin::delete(&mut Client::anonymous(node.address()), &[("op", ANY)]), "[op]NONE");
    assert!(alice.link.produce("open", 0, b"revoked").is_err());
    assert!(!node.log().contains("Topic:secret"), "a listing logs no denial");
}

#[test]
fn a_subnet_is_enforced_and_a_host_that_cannot_be_is_refused() {
    let (_nodes, mut root, sasl) = one_node(&[]);
    let from = |host: &str, permission, topic| {
        let mut acl = acl(permission, "alice", Read, Topic.named(topic));
        acl.host = host.into();
        acl
    };
    root.create(vec![from("*", Allow, "*"), from("10.0.0.0/8", Deny, "open")]);
    root.create(vec![from("127.0.0.0/8", Deny, "secret")]);
    let mut alice = Client::login(sasl, "alice");
    assert_eq!(["open", "secret"].map(|it| alice.link.fetch(it, 0, 0).is_ok()), [true, false]);
    let hosts = ["localhost", "", "127.0.0.*", "127.0.0.0/33", "127.0.0.1,127.0.0.2", "::1/128"];
    let creations = hosts.map(|host| from(host, Deny, "open")).into();
    let results = root.ask(3, &filled!(CreateAclsRequest { creations: creations })).results;
    let errors: Vec<_> = results.iter().map(|it| name_of(it.error_code)).collect();
    assert_eq!(errors, [&["INVALID_REQUEST"; 5][..], &["NONE"]].concat());
}

#[test]
#[ignore = "compares durations, so it needs an idle host"]
fn the_acls_of_other_users_do_not_slow_a_denied_producer() {
    let (_nodes, mut root, sasl) = one_node(&[]);
    let mut alice = Client::login(sasl, "alice");
    let mut fastest = || {
        let request = filled!(InitProducerIdRequest { transactional_id: None });
        let durations = (0..100).map(|_| {
            let start = Instant::now();
            assert_eq!(name_of(alice.ask(1, &request).error_code), "CLUSTER_AUTHORIZATION_FAILED");
            start.elapsed()
        });
        durations.min().expect("some")
    };
    let before = fastest();
    for batch in 0..11 {
        let (user, operation) = [("bob", Write), ("*", Read)][batch % 2];
        let names = (0..9_000).map(|at| format!("topic-{batch}-{at}"));
        root.create(names.map(|it| acl(Allow, user, operation, Topic.named(&it))).collect());
    }
    let after = fastest();
    assert!(after < 4 * before, "{before:?} without ACLs, and {after:?} with 99,000");
}

#[test]
fn a_regular_expression_matches_only_visible_topics() {
    let (_nodes, mut root, sasl) = one_node(&[]);
    root.link.create_topic("__consumer_offsets", 1).expect("created");
    root.create([Topic.named("open"), Group.named("g")].map(|it| acl(Allow, "*", Read, it)).into());
    let mut alice = Client::login(sasl, "alice");
    let join = filled!(ConsumerGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: "m".into(),
        rebalance_timeout_ms: 30_000,
        subscribed_topic_regex: Some(".*".into()),
        topic_partitions: Some(Vec::new())
    });
    let assigned = eventually("an assignment", || {
        Some(alice.ask(1, &join).assignment?.topic_partitions).filter(|it| !it.is_empty())
    });
    let visible = alice.ask(12, &filled!(MetadataRequest { topics: None })).topics;
    assert_eq!(Vec::from_iter(assigned.iter().map(|it| it.topic_id)), [visible[0].topic_id]);
}

#[test]
fn a_quota_throttles_only_its_user() {
    let (_nodes, mut root, sasl) = one_node(&[("allow.everyone.if.no.acl.found", "true")]);
    let entity =
        filled!(EntityData { entity_type: "user".into(), entity_name: Some("alice".into()) });
    let rate = filled!(OpData { key: "producer_byte_rate".into(), value: 100.0 });
    let entry = filled!(EntryData { entity: vec![entity], ops: vec![rate] });
    root.ask(1, &filled!(AlterClientQuotasRequest { entries: vec![entry] }));
    let body = produce_body("open", 0, &one_record_batch(&[0; 10_000]));
    let is_throttled = |user| {
        let response = Client::login(sasl, user).link.call(ApiKey::Produce, 7, &body);
        // The throttle time is the last field.
        !response.expect("a response").ends_with(&[0; 4])
    };
    assert_eq!(["alice", "bob"].map(is_throttled), [true, false]);
}

#[test]
fn every_node_has_the_acls_and_users_before_it_serves() {
    let mut nodes =
        Cluster::configure(&["127.0.0.1"; 3], 3, &[("allow.everyone.if.no.acl.found", "true")]);
    let mut listeners = Vec::new();
    for node in nodes.nodes() {
        let (config, user) = (config_of(node), "SCRAM-SHA-512=[name=first,password=secret]");
        let format = ["storage", "format", "--config", &config, "--cluster-id", CLUSTER_ID];
        let output = run(&[&format[..], &["--add-scram", user]].concat(), "");
        assert!(output.status.success(), "{output:?}");
        listeners.push(secure(node, ["alice"]));
    }
    nodes.start_all();
    let mut root = Client::anonymous(nodes.node(2).address());
    nodes.create_topic("open", &[&[1]], &[]);
    nodes.create_topic("secret", &[&[1]], &[]);
    assert_eq!(admin::users(&mut root, &[]), "[first NONE [2:4096]]");
    nodes.node(3).kill();
    // The kernel frees the ring of a killed process, and with it the listener, a moment later.
    eventually("the port is closed", || std::net::TcpStream::connect(listeners[2]).err());
    root.create(vec![acl(Deny, "alice", Read, Topic.named("secret"))]);
    admin::alter(&mut root, &[("first", 2)], &[("second", 1, 8192)]);
    let check = |node: &Node, sasl| {
        assert_eq!(topics_of(sasl, "alice"), "[open]");
        let users = admin::users(&mut Client::anonymous(node.address()), &[]);
        assert_eq!(users, "[second NONE [1:8192]]");
        assert_private(node);
    };
    nodes.node(3).spawn();
    eventually("the port is open", || std::net::TcpStream::connect(listeners[2]).ok());
    check(nodes.node(3), listeners[2]);
    nodes.nodes().iter_mut().for_each(Node::kill);
    nodes.start_all();
    nodes.nodes().iter().zip(listeners).for_each(|(node, sasl)| check(node, sasl));
}

/// Whether the metadata log has the key that verifies this password. The salt is `salt`.
fn has_key(node: &Node, password: &str) -> bool {
    let salted = scram::salted_password(Sha256, password, b"salt", 4096);
    let key = scram::credential(Sha256, &salted, b"salt", 4096).stored_key;
    let log = fs::read(&metadata_files(node)[0]).expect("the log");
    log.windows(key.len()).any(|bytes| bytes == key)
}

#[test]
fn kafka_storage_adds_the_first_users_of_a_single_node() {
    let mut nodes = Cluster::configure(&["127.0.0.1"], 1, &[]);
    let (node, scripts) = (nodes.node(1), fresh_folder("shims"));
    let output = run(&["shims", "install", &scripts.path().display().to_string()], "");
    assert!(output.status.success(), "{output:?}");
    let salted = STANDARD.encode(scram::salted_password(Sha256, "two", b"salt", 4096));
    let mut script = millrace(Path::new("sh"));
    script.arg(scripts.path().join("kafka-storage.sh"));
    script.args(["format", "-t", CLUSTER_ID, "-c", &config_of(node)]);
    script.args(["-S", r#"SCRAM-SHA-256=[name=a,password="o,n=e]",salt="c2FsdA=="]"#]);
    script.args(["--add-scram", "SCRAM-SHA-512=[name=a,password=x,iterations=8192]"]);
    script.args(["-S", &format!("SCRAM-SHA-256=[name=b,salt=c2FsdA==,saltedpassword={salted}]")]);
    let output = finish(script, "");
    assert!(output.status.success(), "{output:?}");
    assert_eq!(["o,n=e]", "two", "x"].map(|it| has_key(node, it)), [true, true, false]);
    node.start();
    let users = admin::users(&mut Client::anonymous(node.address()), &[]);
    assert_eq!(users, "[a NONE [1:4096, 2:8192], b NONE [1:4096]]");
}

#[test]
fn a_malformed_user_formats_nothing_and_shows_no_password() {
    let mut nodes = Cluster::configure(&["127.0.0.1"], 1, &[]);
    let config = config_of(nodes.node(1));
    let format = ["storage", "format", "--config", &config, "--add-scram-file", "/dev/stdin"];
    for (line, cause) in [
        ("", "has no user"),
        ("hunter2", ":2: expected SCRAM-SHA-256=["),
        ("SCRAM-SHA-1=[name=a,password=hunter2]", "the mechanism must be"),
        ("SCRAM-SHA-256=[password=hunter2]", "name is missing"),
        ("SCRAM-SHA-256=[name=a,password=]", "password needs exactly one value"),
        ("SCRAM-SHA-256=[name=a,password=x,hunter2=y]", "double quotes"),
        ("SCRAM-SHA-256=[name=a,password=hunter2,iterations=1]", "from 4096 to 16384"),
        ("SCRAM-SHA-256=[name=a,saltedpassword=hunter2!]", "not Base64"),
        ("SCRAM-SHA-256=[name=a,saltedpassword=hunter22]", "give either"),
    ] {
        let complaint = failed(&format, &format!("# users\n{line}\n"));
        assert!(complaint.contains(cause) && !complaint.contains("hunter2"), "{complaint}");
        assert!(!nodes.node(1).data_dir().exists());
    }
    let output = run(&format, "SCRAM-SHA-256=[name=a,password=hunter2,salt=c2FsdA==]\r\n");
    assert!(output.status.success(), "{output:?}");
    assert!(has_key(nodes.node(1), "hunter2"));
}
