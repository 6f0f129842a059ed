//! The metrics of the schema registry.

use millrace_tests::{
    command,
    registry::{self, Registry, record_of},
};

use super::*;

#[test]
fn requests_versions_and_unreadable_records_are_counted() {
    let registry = Registry::default();
    let (broker, listener) = start_broker(&[(registry::LISTENER, registry.address())]);
    registry.register("s", &record_of(&["a"]));
    registry.register("s", &record_of(&["b"]));
    assert_eq!(registry.call("GET /schemas/ids/3", &Value::Null).0, 404);
    assert_eq!(registry.call("BREW /subjects", &Value::Null).0 / 100, 4);
    command::done_saying(&broker, &["produce", "_schemas", "--property", "parse.key=true"], "a\tb");
    for (series, value) in [
        (r#"millrace_registry_requests_total{method="POST",status="200"}"#, 2.0),
        (r#"millrace_registry_requests_total{method="GET",status="404"}"#, 1.0),
        ("millrace_registry_versions", 2.0),
        ("millrace_registry_usage_ratio", 2e-5),
        ("millrace_registry_unreadable_records", 1.0),
    ] {
        listener.wait_for(series, Some(value));
    }
    let page = listener.get("/metrics");
    assert!(page.contains(r#"requests_total{method="other""#) && !page.contains("BREW"));
    assert!(listener.value("millrace_registry_request_duration_seconds_count") >= Some(4.0));
}

#[test]
fn the_lag_grows_while_the_topic_has_no_leader() {
    let registry = Registry::default();
    let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 3, &STEADY);
    let listener = Listener::free();
    cluster.node(1).set(LISTENER, &listener.0);
    cluster.node(1).set(registry::LISTENER, registry.address());
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster.create_topic("_schemas", &[&[2, 3, 1]], &[("cleanup.policy", "compact")]);
    registry.register("s", &record_of(&["a"]));
    let lag = || listener.value("millrace_registry_lag_seconds").expect("it is exported");
    // The leader goes last, so that no quorum is left to elect node 1.
    [3, 2].into_iter().for_each(|id| cluster.node(id).kill());
    eventually("the lag grows", || (lag() > 2.0).then_some(()));
    [2, 3].into_iter().for_each(|id| cluster.node(id).spawn());
    eventually("the lag ends", || (lag() < 1.5).then_some(()));
}
