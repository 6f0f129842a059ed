//! Every broker protects `_schemas`, whether or not it serves a registry.

use std::net::SocketAddr;

use millrace_net::wire::{
    ErrorCode,
    typed::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic},
};
use millrace_tests::{
    cluster::Cluster,
    cluster_admin::{STEADY, ask},
    filled,
    registry::LISTENER,
};

use super::*;

pub(super) const UNPROTECT: &str =
    "configs alter --broker-defaults --add-config millrace.schemas.topic.protected=false";

fn assert_refused(broker: SocketAddr, line: &str) {
    let line = format!("{line} --bootstrap-server {broker}");
    let said = command::failed(&Vec::from_iter(line.split(' ')), "");
    assert!(said.contains(UNPROTECT), "{said}");
}

#[test]
fn a_broker_without_the_registry_refuses_to_destroy_its_topic() {
    let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 3, &STEADY);
    let registry = Registry::default();
    cluster.node(1).set(LISTENER, registry.address());
    // With this default, the topic would look compacted without a policy of its own.
    [2, 3].into_iter().for_each(|id| cluster.node(id).set("log.cleanup.policy", "compact"));
    cluster.start_all();
    cluster.wait_for_brokers();
    assert_eq!(registry.register("orders", &record_of(&["a"])), 1);
    cluster.wait_for_isr("_schemas", &[1, 2, 3]);
    // A client could otherwise send its requests there.
    cluster.node(1).kill();
    cluster.wait_for_brokers();
    for line in [
        "topics delete --topic _schemas",
        "topics alter --topic _schemas --partitions 2",
        "configs alter --topic _schemas --add-config cleanup.policy=delete",
        "configs alter --topic _schemas --add-config cleanup.policy=[compact,delete]",
        "configs alter --topic _schemas --delete-config cleanup.policy",
    ] {
        assert_refused(cluster.node(2).address(), line);
    }
    cluster.node(1).start();
    assert_eq!(registry.register("other", &record_of(&["b"])), 2);
}

#[test]
fn the_topic_of_another_registry_is_protected_until_an_operator_ends_that() {
    let broker = Broker::start(Options::default().with_shards(1));
    let set_default = "configs alter --broker-defaults --add-config log.cleanup.policy";
    run(&broker, "topics create --topic _schemas --partitions 1", "");
    run(&broker, "produce _schemas --property parse.key=true", "key\tschema\n");
    assert_refused(broker.address(), "configs alter --topic _schemas --add-config retention.ms=1");
    let partition = filled!(DeleteRecordsPartition { partition_index: 0, offset: 1 });
    let topic =
        filled!(DeleteRecordsTopic { name: "_schemas".into(), partitions: vec![partition] });
    let request = filled!(DeleteRecordsRequest { topics: vec![topic], timeout_ms: 100_000 });
    let code = ask(broker.address(), 2, &request, |it| it.topics[0].partitions[0].error_code);
    assert_eq!(ErrorCode::from_i16(code), ErrorCode::PolicyViolation);

    run(&broker, &format!("{set_default}=compact"), "");
    assert_refused(broker.address(), &format!("{set_default}=delete"));
    for setting in ["cleanup.policy=compact", "retention.ms=1000", "min.insync.replicas=1"] {
        run(&broker, &format!("configs alter --topic _schemas --add-config {setting}"), "");
    }
    run(&broker, &format!("{set_default}=delete"), "");
    assert_refused(broker.address(), "topics delete --topic _schemas");
    run(&broker, UNPROTECT, "");
    run(&broker, "topics delete --topic _schemas", "");
}
