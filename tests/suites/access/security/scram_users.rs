//! What a change of one SCRAM user does to sessions, and to the salts of unknown names.

use std::{fs, net::SocketAddr};

use millrace_engine::meta::ScramMechanism::Sha256;
use millrace_tests::{
    broker::{binary, millrace},
    cluster::{Cluster, eventually},
    cluster_admin::STEADY,
    command,
    mirror::Process,
    port::free_port,
};

use super::{
    rig::{CLOSED, Client, assert_fails, wait_for_log},
    sessions::waiting_fetch,
};

const SHA_256: &str = "SCRAM-SHA-256";
const SHA_512: &str = "SCRAM-SHA-512";

/// Nodes that were formatted with the user `first`, and their listeners with SASL.
fn start<const NODES: usize>() -> (Cluster, [SocketAddr; NODES]) {
    let mut cluster = Cluster::configure(&["127.0.0.1"; NODES], 1, &STEADY);
    let addresses = [0; NODES].map(|_| SocketAddr::from(([127, 0, 0, 1], free_port())));
    for (node, address) in cluster.nodes().iter_mut().zip(addresses) {
        node.set("listeners", &format!("{},USERS://{address}", node.setting("listeners")));
        let map = "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,USERS:SASL_PLAINTEXT";
        node.set("listener.security.protocol.map", map);
        node.set("sasl.enabled.mechanisms", &format!("{SHA_256},{SHA_512}"));
        node.set("millrace.cluster.enable", &(NODES > 1).to_string());
        node.set("millrace.authentication.timeout.ms", "600000");
        node.set("share.coordinator.state.topic.num.partitions", "1");
        let mut format = millrace(binary());
        format.args(["storage", "format", "--cluster-id", "q1Sh-9_ISia_zwGINzRvyQ", "--config"]);
        format.arg(node.write_settings());
        format.arg("--add-scram=SCRAM-SHA-256=[name=first,password=a,salt=c2FsdHNhbHRzYWx0]");
        let output = command::finish(format, "");
        assert!(output.status.success(), "{output:?}");
    }
    cluster.start_all();
    cluster.wait_for_brokers();
    (cluster, addresses)
}

fn run(cluster: &mut Cluster, line: &str) -> Result<String, String> {
    let line = format!("{line} --bootstrap-server {}", cluster.node(1).address());
    let output = command::run(&Vec::from_iter(line.split(' ')), "");
    let text = |bytes| String::from_utf8(bytes).expect("text");
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

fn log_in(address: SocketAddr, mechanism: &str, user: &str, password: &str) -> Client {
    eventually("the broker knows the password", || {
        let mut client = Client::plain(address);
        client.log_in(mechanism, user, password).ok().map(|_| client)
    })
}

fn share_consumer(cluster: &mut Cluster, address: SocketAddr, user: &str) -> Process {
    let file = cluster.node(1).data_dir().with_file_name("client.properties");
    let settings = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism={SHA_256}\nsasl.username={user}\n\
         sasl.password=old\n"
    );
    fs::write(&file, settings).expect("our own folder");
    let line = "configs alter --group workers --add-config share.auto.offset.reset=earliest";
    run(cluster, line).expect("set");
    let mut consume = millrace(binary());
    consume.args(["consume", "jobs", "--share", "--group", "workers", "-b", &address.to_string()]);
    Process::spawn(consume.arg("--command-config").arg(file))
}

#[test]
fn a_deleted_user_loses_its_sessions_on_every_broker_and_a_new_password_ends_none() {
    let (mut cluster, addresses) = start::<2>();
    ["orders", "jobs"].into_iter().for_each(|it| cluster.create_topic(it, &[&[2]], &[]));
    for user in ["gone", "renewed", "half", "again"] {
        run(&mut cluster, &format!("users set --user {user} --password old")).expect(user);
    }
    let sessions = |mechanism, user| addresses.map(|it| log_in(it, mechanism, user, "old"));
    let [idle, half, again] = ["gone", "half", "again"].map(|it| sessions(SHA_256, it));
    let kept = [sessions(SHA_256, "renewed"), sessions(SHA_512, "half")];
    let [mut consumer, mut producer] = [0; 2].map(|_| log_in(addresses[1], SHA_512, "gone", "old"));
    consumer.send(&waiting_fetch());
    let mut worker = share_consumer(&mut cluster, addresses[0], "gone");
    cluster.append("jobs", &[("key", "in time")]);
    worker.wait_for("in time");

    run(&mut cluster, "users set --user renewed --password new").expect("changed");
    run(&mut cluster, "users delete --user half --mechanism SCRAM-SHA-256").expect("deleted");
    let mut admin = cluster.admin();
    admin.delete_credential("again", Sha256).expect("deleted");
    admin.set_credential("again", Sha256, "old", 4096).expect("created");
    run(&mut cluster, "users delete --user gone").expect("deleted");
    for mut client in [idle, half, again].into_iter().flatten() {
        assert_fails(client.read(1), CLOSED);
    }
    assert_fails(consumer.read(1), CLOSED);
    assert_fails(producer.produce(b"too late"), CLOSED);
    cluster.append("jobs", &[("key", "too late")]);
    assert!(!worker.wait().success() && !worker.log().contains("too late"));
    for mut client in kept.into_iter().chain([sessions(SHA_256, "again")]).flatten() {
        assert_eq!(client.metadata(), Ok(()));
    }
    wait_for_log(cluster.node(2), "because its SCRAM user was deleted");
}

/// The salt and the iterations of a name.
fn challenge(address: SocketAddr, mechanism: &str, user: &str) -> String {
    let mut client = Client::plain(address);
    client.handshake(1, mechanism).expect("it is enabled");
    let (message, _) = client.authenticate(format!("n,,n={user},r=a").as_bytes()).expect(user);
    String::from_utf8_lossy(&message).split_once(",s=").expect("a salt").1.to_owned()
}

#[test]
fn the_salt_of_an_unknown_name_depends_on_no_user_and_no_broker() {
    let (mut cluster, addresses) = start::<2>();
    let mut marker = 0;
    // A broker that knows a later topic has applied the change.
    let mut salts_after = |cluster: &mut Cluster, line: &str| {
        run(cluster, line).expect(line);
        marker += 1;
        cluster.create_topic(&format!("marker-{marker}"), &[&[1]], &[]);
        addresses.map(|at| [SHA_256, SHA_512].map(|it| challenge(at, it, "unknown")))
    };
    let formatted = challenge(addresses[0], SHA_256, "unknown");
    let before = salts_after(&mut cluster, "users set --user second --password a");
    assert_eq!((&before[0], &before[0][0]), (&before[1], &formatted));
    for line in [
        "users set --user first --password b",
        "users set --user 0 --password a --iterations 8192",
        "users delete --user first",
        "users delete --user second",
        "users delete --user 0",
    ] {
        assert_eq!(salts_after(&mut cluster, line), before, "{line}");
    }
    cluster.nodes().iter_mut().for_each(|it| it.kill());
    cluster.start_all();
    assert_eq!(salts_after(&mut cluster, "users set --user third --password a"), before);

    let listed = run(&mut cluster, "users list").expect("listed");
    assert!(listed.contains("third") && !listed.contains("decoy"), "{listed}");
    assert_fails(run(&mut cluster, "users set --user <millrace-decoy> --password a"), "reserved");
    let (_twin, [address]) = start();
    assert_ne!(challenge(address, SHA_256, "unknown"), formatted, "a password does not give it");
}
