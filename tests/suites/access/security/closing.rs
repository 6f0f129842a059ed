//! Both sides of a TLS connection end it with `close_notify`. The other side here is OpenSSL.

use std::{net::SocketAddr, process::Command};

use millrace_tests::{cluster::Cluster, command::finish, pki::Authority, wire};

use super::rig::Rig;

const VERSIONS: [&str; 2] = ["TLSv1_2", "TLSv1_3"];

/// Runs `clients/python/closing.py`, and returns what it has printed.
fn python(arguments: &[&str]) -> String {
    let mut python = Command::new("python3");
    python.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/clients/python/closing.py")).args(arguments);
    let output = finish(python, "");
    assert!(output.status.success(), "{arguments:?}: {output:?}");
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

/// Sends `request`, and then either closes first or waits for the broker to do so.
fn close(how: &str, (address, authority): (SocketAddr, &Authority), version: &str, request: &[u8]) {
    let request: String = request.iter().map(|byte| format!("{byte:02x}")).collect();
    let (port, identity) = (address.port().to_string(), authority.keystore("admin"));
    assert_eq!(python(&[how, &port, version, &identity, &request]), "closed in order");
}

#[test]
#[ignore = "needs Python"]
fn a_clients_close_notify_follows_its_last_record_and_is_answered() {
    let mut rig = Rig::start("SSL", &[]);
    rig.run("topics create --topic orders", "").expect("created");
    let mut body = wire::produce_body("orders", 0, &wire::one_record_batch(b"last"));
    // The field after the transactional ID is acks.
    body[2..4].fill(0);
    for version in VERSIONS {
        close("first", (rig.secure, &rig.authority), version, &wire::request(0, 7, 1, &body));
    }
    let read = rig.run("consume --topic orders --from-beginning --max-messages 2", "");
    assert_eq!(read.as_deref(), Ok("last\nlast\n"));
}

#[test]
#[ignore = "needs Python"]
fn every_listener_closes_an_idle_or_finished_connection_in_order() {
    let settings = [("connections.max.idle.ms", "500"), ("millrace.metrics.ssl.enable", "true")];
    let rig = Rig::start("SSL", &settings);
    let (authority, mut cluster) = (&rig.authority, Cluster::configure(&["127.0.0.1"], 1, &[]));
    for (name, value) in [
        settings[0],
        ("millrace.cluster.enable", "true"),
        ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:SSL"),
        ("ssl.keystore.location", &authority.keystore("node-1")),
        ("ssl.truststore.location", &authority.truststore()),
    ] {
        cluster.node(1).set(name, value);
    }
    cluster.node(1).start();
    let voter = cluster.node(1).setting("controller.quorum.voters");
    let controller = voter.split('@').nth(1).and_then(|it| it.parse().ok()).expect("an address");
    let api_versions = wire::request(18, 0, 1, &[]);
    for version in VERSIONS {
        close("second", (rig.secure, authority), version, &api_versions);
        close("second", (rig.metrics, authority), version, b"GET /readyz HTTP/1.0\r\n\r\n");
        close("second", (controller, authority), version, &api_versions);
        close("first", (controller, authority), version, &[]);
    }
}

#[test]
#[ignore = "needs Python"]
fn our_clients_close_their_connections_in_order() {
    let rig = Rig::start("PLAINTEXT", &[]);
    let (port, identity) = (rig.secure.port().to_string(), rig.authority.keystore("localhost"));
    let folder = millrace_tests::broker::fresh_folder("closing");
    let config = folder.path().join("client.properties");
    let text =
        format!("security.protocol=SSL\nssl.truststore.location={}", rig.authority.truststore());
    std::fs::write(&config, text).expect("our own folder");
    let (program, config) = (millrace_tests::broker::binary(), config.display().to_string());
    for version in VERSIONS {
        let command = [&*program.to_string_lossy(), "cluster", "id", "--command-config", &config];
        let said = python(&[&["proxy", &port, version, &identity], &command[..]].concat());
        assert_eq!(said, "closed in order");
    }
}
