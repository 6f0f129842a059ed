//! The audit log's topic, its logins and denials, and what happens when it cannot be written.

use std::{collections::BTreeMap, fs, net::SocketAddr};

use millrace_net::{
    client::admin::{Acl, AclEntry, Operation, PatternType, PermissionType, ResourceType},
    wire::ApiKey,
};
use millrace_tests::{
    audit_log::{TOPIC, TURN_OFF, TURN_ON, nodes_of, records, wait_for},
    cluster::{Cluster, eventually},
    cluster_admin::{STEADY, partitions_at},
    command,
    kernel::Signal,
    mount::{Mount, may_mount},
    port::free_port,
    wire::Writer,
};
use serde_json::Value;

use super::rig::{AUTHORIZER, Client, PLAIN, Rig, assert_fails, failed_start, wait_for_log};

const CHANGES: i32 = 0;
const ACCESS: i32 = 1;
const CLIENTS: i32 = 2;

const SECURED: [(&str, &str); 5] = [
    PLAIN[0],
    PLAIN[1],
    AUTHORIZER,
    ("super.users", "User:ANONYMOUS;User:admin"),
    ("auto.create.topics.enable", "false"),
];

fn log_in(address: SocketAddr, user: &str, password: &str) -> Result<Client, String> {
    let mut client = Client::plain(address);
    client.log_in("PLAIN", user, password).map(|_| client)
}

fn turn_on(rig: &mut Rig) -> String {
    rig.run(TURN_ON, "").expect("it is on");
    let bootstrap = rig.cluster.bootstrap();
    wait_for(&bootstrap, CHANGES, |it| nodes_of(it, "AuditOn").len() == 1);
    bootstrap
}

/// The events for which `is_wanted` holds, with their repeats.
fn count(events: &[Value], is_wanted: impl Fn(&Value) -> bool) -> u64 {
    events.iter().filter(|it| is_wanted(it)).filter_map(|it| it["count"].as_u64()).sum()
}

fn logins(events: &[Value], user: &str, status: &str) -> u64 {
    count(events, |it| it["user"]["name"] == user && it["status"] == status)
}

fn metric(rig: &Rig, series: &str) -> f64 {
    let page = Client::plain(rig.metrics).get("/metrics", "Basic YWRtaW46aHVudGVyMg==");
    let value = page.lines().find_map(|it| it.strip_prefix(series)?.strip_prefix(' '));
    value.unwrap_or_else(|| panic!("{page}")).parse().expect("a number")
}

#[test]
fn logins_and_denials_are_merged_and_have_no_secret() {
    let mut rig = Rig::start("SASL_PLAINTEXT", &SECURED);
    rig.run("topics create --topic orders", "").expect("created");
    log_in(rig.secure, "app", "hunter2-app").expect("it is not recorded");
    assert_eq!(rig.run("topics list", ""), Ok("orders\n".to_owned()));
    let bootstrap = turn_on(&mut rig);
    let forger = "x\"}\n{\"é\u{202e}";
    for _ in 0..3 {
        let mut app = log_in(rig.secure, "app", "hunter2-app").expect("it logs in");
        (0..10).for_each(|_| assert_fails(app.produce(b"hunter2"), "29"));
        log_in(rig.secure, "app", "hunter2-wrong").expect_err("it is refused");
        log_in(rig.secure, forger, "hunter2").expect_err("it is refused");
    }
    assert!(Client::plain(rig.metrics).get("/metrics", "Bearer hunter2").contains(" 401 "));
    assert!(metric(&rig, "millrace_audit_enabled") > 0.0);
    // The first of each kind does not wait for the end of the period.
    wait_for(&bootstrap, ACCESS, |it| logins(it, "admin", "Success") == 1);
    assert!(rig.node().stop(Signal::Terminate).success());
    rig.node().start();

    let events = wait_for(&bootstrap, ACCESS, |_| true);
    let counts = [("app", "Success"), ("app", "Failure"), (forger, "Failure"), ("", "Failure")];
    assert_eq!(counts.map(|(user, status)| logins(&events, user, status)), [3, 3, 3, 1]);
    let is_denial = |it: &Value| it["status_code"] == "DENIED";
    assert_eq!((count(&events, is_denial), events.len()), (30, 10), "{events:#?}");
    let denial = events.iter().find(|it| is_denial(it)).expect("it was counted");
    let paths = [
        "/actor/user/name",
        "/src_endpoint/ip",
        "/dst_endpoint/svc_name",
        "/api/operation",
        "/resources/0/name",
        "/resources/0/data/operation",
    ];
    let fields = paths.map(|it| denial.pointer(it).and_then(Value::as_str).unwrap_or(it));
    assert_eq!(fields, ["app", "127.0.0.1", "SECURE", "Produce", "orders", "Write"]);
    let sequences = events.iter().filter_map(|it| it["metadata"]["sequence"].as_u64());
    assert_eq!(Vec::from_iter(sequences), Vec::from_iter(0..10));
    let own = wait_for(&bootstrap, CHANGES, |it| nodes_of(it, "Startup") == ["1"]);
    assert_eq!(nodes_of(&own, "Shutdown"), ["1"]);
    assert!(!format!("{events:?}{own:?}").contains("hunter2"));
    wait_for_log(rig.node(), "audit: denied: user=\"app\"");
}

#[test]
fn a_flood_of_distinct_denials_is_counted_and_hides_no_login() {
    const NAMES: u16 = 10_000;
    let mut rig = Rig::start("SASL_PLAINTEXT", &SECURED);
    let bootstrap = turn_on(&mut rig);
    let mut body = Writer::default();
    body.i32(NAMES.into());
    for number in 0..NAMES {
        body.string(&format!("secret-{number}"));
    }
    let mut app = log_in(rig.secure, "app", "hunter2-app").expect("it logs in");
    app.call(ApiKey::Metadata, 1, &body.bytes).expect("a response");
    log_in(rig.secure, "eve", "guess").expect_err("it is refused");
    rig.run(TURN_OFF, "").expect("it is off");

    let events = wait_for(&bootstrap, ACCESS, |it| !nodes_of(it, "EventsDropped").is_empty());
    let denials = count(&events, |it| it["status_code"] == "DENIED");
    let dropped = count(&events, |it| it["api"]["operation"] == "EventsDropped");
    assert!(denials > 1_000 && denials < 4_000, "{denials}");
    assert_eq!((denials + dropped, logins(&events, "eve", "Failure")), (NAMES.into(), 1));
    assert!(metric(&rig, r#"millrace_audit_dropped_events_total{queue="access"}"#) > 6_000.0);
    wait_for(&bootstrap, CHANGES, |it| nodes_of(it, "AuditOff") == ["1"]);
}

#[test]
fn only_an_operator_who_turns_auditing_off_can_change_its_records() {
    let mut rig = Rig::start("SASL_PLAINTEXT", &SECURED);
    turn_on(&mut rig);
    for (line, reason) in [
        ("topics delete --topic TOPIC", TURN_OFF),
        ("topics alter --topic TOPIC --partitions 4", TURN_OFF),
        ("configs alter --topic TOPIC --add-config cleanup.policy=compact", TURN_OFF),
        ("configs alter --topic TOPIC --delete-config flush.messages", TURN_OFF),
        ("configs alter --broker 1 --add-config millrace.audit.enable=false", "single broker"),
        ("produce TOPIC", "INVALID_TOPIC"),
        ("produce TOPIC --producer-property client.id=__admin_client", "INVALID_TOPIC"),
    ] {
        assert_fails(rig.run(&line.replace("TOPIC", TOPIC), "forged\n"), reason);
    }
    let trimmed = rig.cluster.admin().delete_records(TOPIC, 0, 1);
    assert_fails(trimmed.map_err(|it| it.to_string()), "POLICY_VIOLATION");
    assert_eq!(rig.run("topics list --exclude-internal", ""), Ok(String::new()));

    let allow = "acls add --allow-principal User:app --operation";
    for grant in ["All --topic *", "AlterConfigs --operation DescribeConfigs --cluster"] {
        rig.run(&format!("{allow} {grant}"), "").expect("it is allowed");
    }
    let login = rig.node().data_dir().with_file_name("app.properties");
    let text = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=app\n\
                sasl.password=hunter2-app\n";
    fs::write(&login, text).expect("our own folder");
    let secure = rig.secure;
    let as_app = |line: &str| {
        let line =
            format!("{line} --bootstrap-server {secure} --command-config {}", login.display());
        command::run(&Vec::from_iter(line.split(' ')), "").status.success()
    };
    let shorten = format!("configs alter --topic {TOPIC} --add-config retention.ms=86400000");
    assert!(as_app("configs alter --broker-defaults --add-config log.retention.ms=1"));
    assert!(!as_app(&shorten) && !as_app(TURN_OFF));
    rig.run(&format!("{allow} Alter --cluster"), "").expect("it is allowed");
    assert!(as_app(&shorten) && as_app(TURN_OFF));
    assert!(as_app(&format!("topics delete --topic {TOPIC}")));
    assert_eq!(rig.run("topics list", ""), Ok(String::new()));
}

#[test]
fn a_users_topic_of_that_name_is_left_alone_and_the_console_waits_for_it() {
    let mut rig = Rig::configure("PLAINTEXT", &[("millrace.audit.enable", "true")]);
    assert!(failed_start(rig.node()).contains("millrace.audit.enable is stored in the cluster"));
    rig.node().unset("millrace.audit.enable");
    rig.node().start();
    for name in ["__millrace.audit", TOPIC] {
        rig.run(&format!("topics create --topic {name} --partitions 3"), "").expect("created");
        assert_fails(rig.run(TURN_ON, ""), &format!("needs the name of the topic {name}"));
        if name != TOPIC {
            rig.run(&format!("topics delete --topic {name}"), "").expect("deleted");
        }
    }
    rig.node().kill();
    rig.node().set("millrace.console.changes.enable", "true");
    rig.node().start();
    wait_for_log(rig.node(), "the console changes nothing until auditing is on");
    assert_eq!(rig.cluster.append(TOPIC, &[("", "mine")]), 0);
    rig.run(&format!("topics delete --topic {TOPIC}"), "").expect("deleted");
    let bootstrap = rig.cluster.bootstrap();
    wait_for(&bootstrap, CHANGES, |it| nodes_of(it, "AuditOn") == ["1"]);

    rig.run(TURN_OFF, "").expect("it is off");
    assert!(rig.node().stop(Signal::Terminate).success());
    rig.node().start();
    let events = wait_for(&bootstrap, CHANGES, |it| nodes_of(it, "AuditOff") == ["1"]);
    assert_eq!([nodes_of(&events, "AuditOn").len(), nodes_of(&events, "Startup").len()], [1, 0]);
    assert!(metric(&rig, "millrace_audit_enabled") < 1.0);
}

#[test]
fn a_full_disk_delays_the_events_and_blocks_no_login_and_no_produce() {
    if !may_mount() {
        return;
    }
    let mount = Mount::ext4(160, 400);
    let mut rig = Rig::configure("SASL_PLAINTEXT", &SECURED);
    rig.node().set("log.dirs", &mount.path().join("data").to_string_lossy());
    rig.node().start();
    rig.run("topics create --topic orders", "").expect("created");
    rig.run("produce orders", "first\n").expect("written");
    let fillers = mount.fill_inodes().expect("full");
    rig.run(TURN_ON, "").expect("it is on");
    let bootstrap = rig.cluster.bootstrap();
    let mut produced = 0;
    eventually("the health check reports the events", || {
        let mut admin = log_in(rig.secure, "admin", "hunter2").expect("it logs in");
        produced += 1;
        assert_eq!(admin.produce(b"value"), Ok(produced));
        let health =
            command::run(&["cluster", "health", "--json", "--bootstrap-server", &bootstrap], "");
        String::from_utf8_lossy(&health.stdout).contains("audit_log_behind").then_some(())
    });
    assert!(metric(&rig, "millrace_audit_delay_seconds") >= 3.0);
    wait_for_log(rig.node(), "audit events are waiting: the topic __millrace_audit is on a disk");

    fs::remove_dir_all(fillers).expect("our own files");
    rig.run(TURN_OFF, "").expect("it is off");
    let is_sasl = |it: &Value| it["auth_protocol"] == "PLAIN";
    wait_for(&bootstrap, ACCESS, |it| count(it, is_sasl) == produced.cast_unsigned());
    wait_for(&bootstrap, CHANGES, |it| nodes_of(it, "AuditOn") == ["1"]);
}

#[test]
#[ignore = "long: fills a queue of 16 MiB"]
fn large_changes_are_split_and_those_that_overflow_the_queue_are_counted() {
    const REQUESTS: u64 = 60;
    const ACLS: u64 = 1_000;
    if !may_mount() {
        return;
    }
    let mount = Mount::ext4(400, 400);
    let mut rig = Rig::configure("SASL_PLAINTEXT", &SECURED);
    rig.node().set("log.dirs", &mount.path().join("data").to_string_lossy());
    rig.node().start();
    let fillers = mount.fill_inodes().expect("full");
    rig.run(TURN_ON, "").expect("it is on");
    let acls = Vec::from_iter((0..ACLS).map(|number| {
        let entry = AclEntry {
            principal: format!("User:{number:0200}").into(),
            host: "*".into(),
            operation: Operation::Read,
            permission: PermissionType::Allow,
        };
        Acl { kind: ResourceType::Topic, pattern: PatternType::Literal, name: "a".into(), entry }
    }));
    let mut admin = rig.cluster.admin();
    (0..REQUESTS).for_each(|_| admin.create_acls(&acls).expect("the change goes on"));
    // What a consumer can cause has its own space, so neither kind displaces the other.
    rig.run("configs alter --group g --add-config consumer.session.timeout.ms=50000", "")
        .expect("it is set");
    fs::remove_dir_all(fillers).expect("our own files");

    let bootstrap = rig.cluster.bootstrap();
    let events = wait_for(&bootstrap, CHANGES, |it| !nodes_of(it, "EventsDropped").is_empty());
    let dropped = count(&events, |it| it["api"]["operation"] == "EventsDropped");
    let stored = count(&events, |it| it["unmapped"]["part"] == 1);
    wait_for(&bootstrap, CLIENTS, |all| {
        count(all, |it| it["resources"][0]["type"] == "Group") == 1
    });
    assert!(dropped > 0 && stored + dropped == REQUESTS, "{stored} and {dropped}");
    let mut sizes = BTreeMap::new();
    for part in events.iter().filter(|it| it["api"]["operation"] == "CreateAcls") {
        let size = sizes.entry(part["metadata"]["correlation_uid"].to_string()).or_insert(0);
        *size += part["resources"].as_array().map_or(0, Vec::len) as u64;
    }
    assert!(sizes.len() as u64 == stored && sizes.values().all(|it| *it == ACLS), "{sizes:?}");
    let last = events.last().and_then(|it| it["metadata"]["sequence"].as_u64());
    assert!(last >= Some(events.len() as u64 + dropped), "the sequence shows the gap");
}

#[test]
fn a_lost_quorum_delays_the_events_and_blocks_no_login_and_no_produce() {
    let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 3, &STEADY);
    let secure = [(); 3].map(|()| SocketAddr::from(([127, 0, 0, 1], free_port())));
    for (node, address) in cluster.nodes().iter_mut().zip(secure) {
        node.set("listeners", &format!("{},SECURE://{address}", node.setting("listeners")));
        let protocols = "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECURE:SASL_PLAINTEXT";
        node.set("listener.security.protocol.map", protocols);
        node.set("connection.failed.authentication.delay.ms", "1");
        PLAIN.iter().for_each(|(name, value)| node.set(name, value));
    }
    cluster.start_all();
    cluster.wait_for_brokers();
    let bootstrap = cluster.bootstrap();
    let line = format!("{TURN_ON} --bootstrap-server {bootstrap}");
    assert!(command::run(&Vec::from_iter(line.split(' ')), "").status.success());
    wait_for(&bootstrap, CHANGES, |it| nodes_of(it, "AuditOn").len() == 3);
    cluster.wait_for_isr(TOPIC, &[1, 2, 3]);
    // This node appends the logins, but cannot commit them.
    let last = partitions_at(cluster.node(1).address(), TOPIC)[1].leader;
    let address = secure[usize::try_from(last - 1).expect("a node")];
    cluster.create_topic("orders", &[&[last]], &[]);
    let others = Vec::from_iter((1..=3).filter(|it| *it != last));
    assert!(cluster.node(others[0]).stop(Signal::Terminate).success());
    cluster.node(others[1]).kill();

    let mut produced = 0;
    eventually("an attempt to write has failed", || {
        let mut app = log_in(address, "app", "hunter2-app").expect("it logs in");
        assert_eq!(app.produce(b"value"), Ok(produced));
        produced += 1;
        cluster.node(last).log().contains("audit events are waiting").then_some(())
    });
    log_in(address, "eve", "guess").expect_err("it is refused");
    let survivor = cluster.node(last).address();
    if let Some(lost) = partitions_at(survivor, TOPIC).iter().position(|it| it.leader != last) {
        let output = command::run(&["audit", "--timeout-ms=500", "-b", &survivor.to_string()], "");
        let said = String::from_utf8_lossy(&output.stderr);
        // A slow host can time out before the command has connected.
        let is_named =
            output.stdout.starts_with(b"TIME") && said.contains(&format!("{TOPIC}-{lost}"));
        assert!(is_named || said.contains(&survivor.to_string()), "{output:?}");
    }
    cluster.start_all();
    wait_for(&bootstrap, ACCESS, |it| logins(it, "eve", "Failure") == 1);
    let copies = records(&bootstrap, ACCESS).map_or(0, |it| it.len());
    assert!(copies < 10, "{copies}");
    let events = wait_for(&bootstrap, CHANGES, |it| nodes_of(it, "Startup").len() == 2);
    assert_eq!(nodes_of(&events, "Shutdown"), [others[0].to_string()]);
}
