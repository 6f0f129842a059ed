//! The REST API of one broker.

use std::fs;

use millrace_tests::kernel::Signal;

use super::*;

#[test]
fn a_schema_has_one_id_and_an_incompatible_change_is_refused() {
    let (broker, registry) = start();
    assert_eq!(registry.get("/subjects"), json!([]));
    assert_eq!(run(&broker, "topics list", ""), "", "a read creates no topic");
    assert_eq!(registry.register("orders-value", &record_of(&["a"])), 1);
    assert_eq!(registry.register("orders-value", &record_of(&["a", "b"])), 2);
    assert_eq!(registry.register("a%2Fb", &record_of(&["a"])), 1);
    assert_eq!(registry.get("/subjects"), json!(["a/b", "orders-value"]));
    let latest = registry.get("/subjects/orders-value/versions/-1");
    assert_eq!((&latest["version"], &latest["id"]), (&json!(2), &json!(2)));
    assert_eq!(registry.done("POST /subjects/orders-value?deleted=True", &latest), latest);
    assert_eq!(
        registry.get("/schemas/ids/2?fetchMaxId=false"),
        json!({"schema": latest["schema"]})
    );
    assert_eq!(registry.get("/schemas/ids/1/subjects"), json!(["a/b", "orders-value"]));

    let schema = r#"{"type":"record","name":"R","fields":[{"name":"total","type":"int"}]}"#;
    let (register, breaking) = ("POST /subjects/orders-value/versions", json!({"schema": schema}));
    registry.assert_refuses(register, &breaking, 409, "total");
    let test = "POST /compatibility/subjects/orders-value/versions/latest";
    assert_eq!(registry.done(test, &breaking)["is_compatible"], false);
    registry.done("PUT /config/orders-value", &json!({"compatibility": "FORWARD"}));
    assert_eq!(registry.register("orders-value", &breaking), 3);

    registry.assert_refuses(register, &json!({"schema": "{"}), 42201, "");
    registry.assert_refuses("GET /schemas/ids/4", NONE, 40403, "");
    registry.assert_refuses("GET /subjects/other/versions", NONE, 40401, "other");
    registry.assert_refuses("GET /subjects/orders-value/versions/0", NONE, 42202, "");
    registry.assert_refuses("PUT /config", &json!({"compatibility": "SOME"}), 42203, "");
    registry.assert_refuses("GET /associations/resources/-/orders", NONE, 404, "");
    registry.done("PUT /mode", &json!({"mode": "READONLY"}));
    registry.assert_refuses(register, &record_of(&["c"]), 42205, "");
    assert_eq!(registry.register("orders-value", &breaking), 3, "producers still start");
}

#[test]
fn a_deleted_id_is_never_given_out_again() {
    let (mut broker, registry) = start();
    registry.register("kept", &record_of(&["a"]));
    assert_eq!(registry.register("gone", &record_of(&["b"])), 2);
    registry.assert_refuses("DELETE /subjects/gone?permanent=true", NONE, 40405, "gone");
    assert_eq!(registry.done("DELETE /subjects/gone", NONE), json!([1]));
    assert_eq!(registry.get("/subjects"), json!(["kept"]));
    assert_eq!(registry.register("gone", &record_of(&["b"])), 2, "the old ID");
    assert_eq!(registry.get("/subjects/gone/versions"), json!([2]), "a new version");
    registry.done("DELETE /subjects/gone", NONE);
    assert!(registry.get("/schemas/ids/2")["schema"].is_string(), "old records stay readable");
    registry.done("DELETE /subjects/gone?permanent=true", NONE);
    broker.stop(Signal::Terminate);
    broker.restart();
    registry.assert_refuses("GET /schemas/ids/2", NONE, 40403, "");
    assert_eq!(registry.register("gone", &record_of(&["c"])), 3);
}

#[test]
fn protobuf_has_references_and_one_id_for_text_and_descriptor() {
    let (_broker, registry) = start();
    registry.register("home", &protobuf("message Home { int32 zip = 1; }"));
    let mut user = protobuf("import \"home.proto\"; message User { map<string, Home> at = 1; }");
    registry.assert_refuses("POST /subjects/user/versions", &user, 42201, "home.proto");
    user["references"] = json!([{"name": "home.proto", "subject": "home", "version": 1}]);
    assert_eq!(registry.register("user", &user), 2);
    let serialized = registry.get("/schemas/ids/2?format=serialized");
    assert!(!serialized["schema"].as_str().expect("base64").contains(' '), "{serialized}");
    assert_eq!(registry.register("user", &serialized), 2);
    assert_eq!(registry.get("/subjects/home/versions/1/referencedby"), json!([2]));
    registry.assert_refuses("DELETE /subjects/home", NONE, 42206, "");
    registry.assert_refuses("DELETE /subjects/home/versions/1", NONE, 42206, "");
}

#[test]
fn the_topic_of_a_registry_cannot_be_lost_by_mistake() {
    let (broker, registry) = start();
    registry.register("s", &record_of(&["a"]));
    for line in [
        "topics delete --topic _schemas",
        "topics alter --topic _schemas --partitions 2",
        "configs alter --topic _schemas --add-config cleanup.policy=delete",
    ] {
        let line = format!("{line} --bootstrap-server {}", broker.bootstrap());
        let said = command::failed(&Vec::from_iter(line.split(' ')), "");
        assert!(said.contains("registry"), "{said}");
    }
}

#[test]
fn a_topic_that_could_lose_schemas_takes_none() {
    let mut broker = Broker::start(Options::default().with_shards(1));
    run(&broker, "topics create --topic _schemas --partitions 1", "");
    let threads = fs::read_dir(format!("/proc/{}/task", broker.pid())).expect("it runs");
    for thread in threads.flatten() {
        let name = fs::read_to_string(thread.path().join("comm")).unwrap_or_default();
        assert!(!name.contains("registry"), "no thread without the setting");
    }
    let registry = Registry::default();
    broker.stop(Signal::Terminate);
    broker.restart_with(&[(millrace_tests::registry::LISTENER, registry.address())]);
    let (_, refusal) = registry.call("POST /subjects/s/versions", &record_of(&["a"]));
    assert!(refusal.to_string().contains("cleanup.policy"), "{refusal}");
    run(&broker, "configs alter --topic _schemas --add-config cleanup.policy=compact", "");
    assert_eq!(registry.register("s", &record_of(&["a"])), 1);
}
