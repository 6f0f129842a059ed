//! Lag and the console on a node that cannot reach its advertised address.

use millrace_net::client::{admin::Admin, config::ClientConfig};
use millrace_tests::{
    broker::{Broker, Options},
    cluster::eventually,
    command::done,
    pki::Authority,
    port::free_ports,
};
use serde_json::json;

use super::{LISTENER, Listener, QUICK_LAG, RECORDS, commit};
use crate::access::security_tools::words;

/// The inter-broker listener advertises ports on which nothing listens. The test uses another one.
fn assert_monitors_itself(protocol: &str, settings: &[(&str, &str)]) {
    let (listener, [port, inner, outer]) = (Listener::free(), [2; 3].map(free_ports));
    let urls = |host, mapped| format!("PLAINTEXT://127.0.0.1:{port},MAPPED://{host}:{mapped}");
    let options = Options { port: Some(port), ..Options::default() }
        .with_shards(2)
        .with("listeners", &urls("127.0.0.1", inner))
        .with("advertised.listeners", &urls("localhost", outer))
        .with("listener.security.protocol.map", &format!("PLAINTEXT:PLAINTEXT,MAPPED:{protocol}"))
        .with("inter.broker.listener.name", "MAPPED");
    let base =
        [(LISTENER, &*listener.0), QUICK_LAG, RECORDS, ("offsets.topic.num.partitions", "1")];
    let broker =
        Broker::start(base.iter().chain(settings).fold(options, |all, it| all.with(it.0, it.1)));
    done(&broker, &words("topics create t --partitions 2"), "");
    for line in ["produce t --partition 0", "produce t --partition 1"] {
        done(&broker, &words(line), "a\n");
    }
    let config = ClientConfig::new(broker.bootstrap());
    commit(&mut Admin::connect(config).expect("it listens"), "g", "t", &[0, 0]);
    listener.wait_for(r#"millrace_group_lag_records{group="g",topic="t"}"#, Some(2.0));
    eventually("an age", || listener.value(r#"millrace_group_lag_seconds{group="g",topic="t"}"#));
    listener.ask_until("group?name=g", |it| it["lag"] == 2);
    listener.ask_until("health", |it| it["failure"].is_null() && it["problems"] == json!([]));
    listener.ask_until("records?name=t&ranges=1:0:1", |it| it["records"][0]["offset"] == 0);
}

#[test]
fn a_node_reaches_each_of_its_cores_behind_a_port_mapping() {
    assert_monitors_itself("PLAINTEXT", &[("millrace.listeners.mode", "per-core")]);
}

#[test]
fn a_node_reaches_its_tls_listener_behind_a_port_mapping() {
    let authority = Authority::new("ours");
    let (keys, trusted) = (authority.keystore("broker"), authority.truststore());
    let stores = [
        ("ssl.keystore.location", &*keys),
        ("ssl.keystore.type", "PEM"),
        ("ssl.truststore.location", &*trusted),
        ("ssl.truststore.type", "PEM"),
    ];
    assert_monitors_itself("SSL", &stores);
}
