//! A node that answers from its memory has every change that was acknowledged before.

use millrace_engine::batch::{BatchBuilder, BatchOptions, NewRecord};
use millrace_tests::wire::{ApiKey, Connection, produce_body, produced_at};

use super::*;

fn produce(connection: &mut Connection, key: &Value, value: &Value) {
    let [key, value] = [key, value].map(|it| it.to_string().into_bytes());
    let (mut builder, mut batch) = (BatchBuilder::new(), Vec::new());
    let record = NewRecord { timestamp_ms: 0, key: Some(&key), value: Some(&value), headers: &[] };
    builder.push(&record).expect("it is small");
    builder.finish(&BatchOptions::default(), &mut batch).expect("a record");
    let response = connection.call(ApiKey::Produce, 7, &produce_body("_schemas", 0, &batch));
    response.and_then(|it| produced_at(&it)).expect("it is acknowledged");
}

#[test]
fn a_record_of_another_producer_shows_as_soon_as_it_is_acknowledged() {
    let (broker, registry) = Registry::start(Options::default().with_shards(2));
    registry.register("s", &record_of(&["a"]));
    let mut producer = Connection::open(broker.address()).expect("it listens");
    for version in 2..100 {
        // These leave the node with the whole topic, so that it needs no read for the next one.
        assert_eq!(registry.get("/subjects/s/versions/latest")["version"], version - 1);
        assert_eq!(registry.call(&format!("GET /schemas/ids/{version}"), NONE).0, 404);
        let key = json!({"keytype": "SCHEMA", "subject": "s", "version": version, "magic": 1});
        let value = json!({"id": version, "schema": "\"int\""});
        produce(&mut producer, &key, &value);
        if version % 2 == 0 {
            assert_eq!(registry.get(&format!("/schemas/ids/{version}"))["schema"], "\"int\"");
        }
    }
}

#[test]
fn a_new_id_of_a_subject_hides_the_same_id_in_another_context_at_once() {
    let staged = (1..20).map(|id| stored(":.staging:s", id, id, json!({"schema": "\"long\""})));
    let (broker, registry) = start_with_records(&Vec::from_iter(staged));
    let mut producer = Connection::open(broker.address()).expect("it listens");
    for id in 1..20 {
        let target = format!("/schemas/ids/{id}?subject=s");
        assert_eq!(registry.get(&target)["schema"], "\"long\"");
        let (key, value) = stored("s", id, id, json!({"schema": "\"int\""}));
        produce(&mut producer, &key, &value);
        assert_eq!(registry.get(&target)["schema"], "\"int\"");
    }
}

#[test]
fn every_node_serves_the_latest_version_while_the_leader_moves() {
    let (mut cluster, registries) = Registry::start_cluster(&[]);
    let mut version = 0;
    registries[0].register("other", &record_of(&["a"]));
    cluster.wait_for_isr("_schemas", &[1, 2, 3]);
    for order in [[1, 2, 3], [2, 3, 1], [3, 1, 2], [1, 2, 3]] {
        assert!(cluster.reassign("_schemas", 0, Some(&order)).is_none());
        cluster.wait_for("_schemas", "the order is new", |it| it.replicas == order);
        cluster.elect_preferred("_schemas");
        for writer in &registries {
            version += 1;
            writer.register("s", &record_of(&[&format!("f{version}")]));
            for reader in &registries {
                assert_eq!(reader.get("/subjects/s/versions/latest")["version"], version);
            }
        }
    }
}

#[test]
fn a_deleted_topic_takes_its_subjects_along() {
    let (broker, registry) = Registry::start(Options::default().with_shards(2));
    run(&broker, super::protection::UNPROTECT, "");
    registry.register("s", &record_of(&["a"]));
    assert_eq!(registry.get("/subjects"), json!(["s"]));
    run(&broker, "topics delete _schemas", "");
    assert_eq!(registry.get("/subjects"), json!([]));
}
