//! A member does not start if its peer port would hand out records that clients need a login for.

use millrace_tests::{
    cluster::{Cluster, Node, eventually},
    cluster_admin::STEADY,
    kernel::Signal,
    pki::Authority,
};

const MAP: &str = "listener.security.protocol.map";
const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required \
                     username=broker password=secret user_broker=secret;";

/// Gives a node one client listener, and a peer port on all interfaces.
fn expose(node: &mut Node, [clients, controller]: [&str; 2], authority: &Authority) {
    let address = node.address();
    let peers = format!("0.0.0.0:{}", address.port() - 1);
    match node.setting("process.roles") {
        "broker" => node.set("listeners", &format!("CLIENT://{address}")),
        _ => node.set("listeners", &format!("CLIENT://{address},CONTROLLER://{peers}")),
    }
    node.set("millrace.peer.listener", &peers);
    node.set(MAP, &format!("CLIENT:{clients},CONTROLLER:{controller},LOCAL:PLAINTEXT"));
    node.set("sasl.enabled.mechanisms", "PLAIN");
    node.set("listener.name.client.plain.sasl.jaas.config", PLAIN);
    node.set("ssl.keystore.location", &authority.keystore("kafka"));
    node.set("ssl.truststore.location", &authority.truststore());
    if clients == "SSL" {
        node.set("listener.name.client.ssl.client.auth", "required");
    }
}

fn assert_refuses(node: &mut Node) {
    node.spawn();
    eventually("the node exits", || {
        let log = node.latest_log();
        assert!(!log.contains(" ready on ") && !log.contains("waiting for the quorum"), "{log}");
        node.has_exited().then_some(())
    });
    assert_eq!(node.wait_for_exit().code(), Some(1));
    let log = node.latest_log();
    assert!(log.contains("without a login") && log.contains("inter.broker.listener.name"), "{log}");
}

#[test]
fn no_login_of_clients_is_bypassed_through_the_peer_port() {
    let authority = Authority::new("ca");
    let authorizer = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ];
    for (id, protocols, settings) in [
        (1, ["SASL_PLAINTEXT", "PLAINTEXT"], &[][..]),
        (1, ["SSL", "PLAINTEXT"], &[]),
        (1, ["SASL_SSL", "SSL"], &[]),
        (1, ["SASL_SSL", "SSL"], &[("listener.name.controller.ssl.client.auth", "requested")]),
        (1, ["SASL_PLAINTEXT", "PLAINTEXT"], &authorizer),
        (4, ["SASL_PLAINTEXT", "PLAINTEXT"], &[]),
    ] {
        let mut cluster = Cluster::configure(&["127.0.0.1"; 4], 3, settings);
        expose(cluster.node(id), protocols, &authority);
        assert_refuses(cluster.node(id));
    }

    // Other hosts cannot use a listener on loopback.
    let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 3, &[]);
    let node = cluster.node(1);
    expose(node, ["SASL_PLAINTEXT", "PLAINTEXT"], &authority);
    let local = format!("LOCAL://127.0.0.1:{}", node.address().port() + 1);
    node.set("listeners", &format!("{},{local}", node.setting("listeners")));
    assert_refuses(node);
}

#[test]
fn each_remedy_starts_a_cluster_that_was_refused() {
    let authority = Authority::new("ca");
    let mut cluster = Cluster::configure(&["127.0.0.1"], 1, &STEADY);
    let node = cluster.node(1);
    node.start();
    assert!(node.stop(Signal::Terminate).success());
    expose(node, ["SSL", "PLAINTEXT"], &authority);
    node.set("controller.quorum.voters", &format!("1@127.0.0.1:{}", node.address().port() - 1));
    node.set("millrace.cluster.enable", "true");
    assert_refuses(node);
    for remedy in [
        &[("inter.broker.listener.name", "CLIENT")][..],
        &[("millrace.peer.allow.plaintext", "true")],
        &[
            (MAP, "CLIENT:SSL,CONTROLLER:SSL"),
            ("listener.name.controller.ssl.client.auth", "required"),
        ],
    ] {
        remedy.iter().for_each(|(name, value)| node.set(name, value));
        node.start();
        assert!(node.latest_log().contains("node 1 of cluster"), "{}", node.latest_log());
        node.kill();
        remedy.iter().for_each(|(name, _)| node.unset(name));
        node.set(MAP, "CLIENT:SSL,CONTROLLER:PLAINTEXT");
    }
}
