//! Which Protobuf schemas, changes and records are taken.

use std::{path::Path, process::Command};

use base64::{Engine, engine::general_purpose::STANDARD};
use millrace_tests::install::{self, Outcome};

use super::*;

fn proto2(text: &str) -> Value {
    json!({"schemaType": "PROTOBUF", "schema": format!("syntax = \"proto2\";\n{text}")})
}

/// Creates a topic, and a subject of the same name.
fn create(broker: &Broker, registry: &Registry, topic: &str, schema: &Value) -> i64 {
    run(broker, &format!("topics create --topic {topic} --partitions 1"), "");
    registry.register(topic, schema)
}

/// Writes `lines` with the latest schema of the topic's subject, and reads the whole topic.
fn written_and_read(broker: &Broker, registry: &Registry, topic: &str, lines: &str) -> String {
    let url = registry.url();
    run(broker, &format!("produce {topic} --schema {topic} --registry {url}"), lines);
    let options = format!("--from-beginning --exit-at-end --decode --registry {url}");
    run(broker, &format!("consume {topic} {options}"), "")
}

fn descriptor(registry: &Registry, id: i64) -> String {
    let served = registry.get(&format!("/schemas/ids/{id}?format=serialized"));
    let bytes = STANDARD.decode(served["schema"].as_str().expect("a text")).expect("Base64");
    String::from_utf8_lossy(&bytes).into_owned()
}

#[test]
fn what_only_protoc_refuses_is_taken_and_served() {
    let (broker, registry) = start();
    let meta = r#"(confluent.field_meta) = { params: [{ key: "connect.type", value: "int16" }] }"#;
    let marked = format!("int32 age = 1 [{meta}];");
    // The fields, a record, and a part of the descriptor.
    let cases = [
        (marked.as_str(), r#"{"age":7}"#, "int16"),
        ("bool deleted = 1; string __deleted = 2;", r#"{"deleted":true,"__deleted":"no"}"#, "__d"),
        ("int32 a_b = 1; int32 aB = 2;", r#"{"a_b":1,"aB":2}"#, "a_b"),
        ("optional int32 a = 1; int32 _a = 2;", r#"{"a":1,"_a":2}"#, "X_a"),
        ("A a = 1; B b = 2; enum A { X = 0; } enum B { X = 0; }", r#"{"a":"X","b":"X"}"#, "X"),
        ("E e = 1; enum E { LOW = -1; NONE = 0; NIL = 0; }", r#"{"e":"LOW"}"#, "LOW"),
        ("option (own) = { a: [1, -2] }; int32 a = 1 [(rule).min = 1];", r#"{"a":1}"#, "Value"),
        (r#"int32 a = 1 [(confluent.field_meta).tags = ["P", "II"]];"#, r#"{"a":1}"#, "II"),
        (r#"reserved "__op"; oneof o {} int32 a = 1 [default = 2];"#, r#"{"a":1}"#, "\u{4}__op"),
    ];
    for (at, (fields, line, part)) in cases.into_iter().enumerate() {
        let version = |more| {
            protobuf(&format!("package io.confluent.db; message Value {{ {fields} {more} }}"))
        };
        let (topic, line) = (format!("t{at}"), format!("{line}\n"));
        let id = create(&broker, &registry, &topic, &version(""));
        assert!(descriptor(&registry, id).contains(part), "{fields}");
        assert_eq!(written_and_read(&broker, &registry, &topic, &line), line);
        assert_eq!(registry.register(&topic, &version("string note = 9;")), id + 1);
    }
}

#[test]
fn an_undeclared_option_is_kept_and_counts() {
    let (_broker, registry) = start();
    let with = |rule: &str| {
        protobuf(&format!("import \"rules.proto\"; message M {{ int32 a = 1 [(rule) = {rule}]; }}"))
    };
    let first = with("{ min: 1, tags: [\"a b\"] }");
    assert_eq!(registry.register("s", &first), 1);
    assert_eq!(registry.get("/schemas/ids/1")["schema"], first["schema"]);
    assert!(!descriptor(&registry, 1).contains("rules.proto"), "no client could load that file");
    assert_eq!(registry.register("s", &with("{ tags: 'a b' min: 1 }")), 1);
    assert_eq!(registry.register("s", &with("{ tags: 'a b' min: 2 }")), 2);
    assert_eq!(
        registry.get("/schemas/ids/1?format=ignore_extensions")["schema"],
        "syntax = \"proto3\";\n\nimport \"rules.proto\";\n\nmessage M {\n  int32 a = 1;\n}\n"
    );
    let reserved = protobuf("message M { reserved 1; int32 a = 1; }");
    registry.assert_refuses("POST /subjects/t/versions", &reserved, 42201, "reserved");
}

#[test]
fn a_record_keeps_every_digit() {
    let (broker, registry) = start();
    let fields = "double d = 1; repeated double all = 2; float f = 3; int64 n = 4;";
    create(&broker, &registry, "t", &protobuf(&format!("message M {{ {fields} }}")));
    let lines = String::from_iter((1..=1_000_u32).map(|it| {
        let double = (f64::from(it) * 1.1).sqrt() + 0.123;
        let float = f32::from_bits(0x3f80_0001 + it * 7_919);
        let long = (1 << 53) + i64::from(it);
        format!("{{\"d\":{double},\"all\":[-{double}],\"f\":{float},\"n\":\"{long}\"}}\n")
    }));
    let read = written_and_read(&broker, &registry, "t", &lines);
    assert_eq!(read.lines().zip(lines.lines()).filter(|it| it.0 == it.1).count(), 1_000);
}

#[test]
fn a_record_that_a_reader_would_refuse_is_not_sent() {
    let (broker, registry) = start();
    let schema = proto2(
        "message M {
          optional N one = 1; repeated N many = 2; map<string, N> named = 3; optional E e = 4;
          extensions 9;
        }
        message N { required int32 id = 1; optional N next = 2; }
        enum E { A = 1; } extend M { optional N more = 9; }",
    );
    create(&broker, &registry, "t", &schema);
    let (url, bootstrap) = (registry.url(), broker.bootstrap());
    let produce = ["produce", "t", "--schema", "t", "--registry", &url, "-b", &bootstrap];
    for (line, named) in [
        (r#"{"one":{}}"#, "one.id is missing"),
        (r#"{"one":{"id":1,"next":{}}}"#, "one.next.id is missing"),
        (r#"{"many":[{"id":1},{}]}"#, "many.id is missing"),
        (r#"{"named":{"a":{}}}"#, "named.id is missing"),
        (r#"{"[more]":{}}"#, "[more].id is missing"),
        (r#"{"e":2}"#, "e is 2"),
    ] {
        let said = command::failed(&produce, line);
        assert!(said.contains(named), "{said}");
    }
    let whole = "{\"one\":{\"id\":0},\"many\":[],\"named\":{}}\n";
    assert_eq!(written_and_read(&broker, &registry, "t", whole), whole);
}

#[test]
fn a_change_is_refused_if_old_records_would_read_differently() {
    let (_broker, registry) = start();
    let with_enum = |values| format!("optional E a = 1; enum E {{ {values} }}");
    let both = with_enum("X = 0; Y = 1;");
    // The old fields, the new ones, and a word of the refusal.
    let cases = [
        ("optional uint32 a = 1;", "optional int64 b = 1;", ""),
        ("optional int64 a = 1;", "optional int32 a = 1;", "lacks values"),
        ("optional int32 a = 1;", "optional uint64 a = 1;", "lacks values"),
        ("optional bytes a = 1;", "optional string a = 1;", "lacks values"),
        ("repeated string a = 1;", "optional string a = 1;", "several"),
        ("optional int32 a = 1;", "optional int32 a = 1 [default = 5];", "default"),
        ("optional int32 a = 1;", "optional int32 a = 2;", "has moved"),
        ("optional int32 a = 1;", "reserved 1; optional string a = 2;", ""),
        ("oneof o { int32 a = 1; int32 b = 2; }", "", ""),
        (&both, &with_enum("X = 0; Z = 1; W = 2;"), ""),
        (&both, &with_enum("X = 0;"), "lacks values"),
        (&both, &with_enum("Y = 0; X = 1;"), "has X as 1"),
    ];
    for (at, (old, new, named)) in cases.into_iter().enumerate() {
        let [old, new] = [old, new].map(|it| proto2(&format!("message M {{ {it} }}")));
        registry.register(&format!("s{at}"), &old);
        let test = format!("POST /compatibility/subjects/s{at}/versions/latest?verbose=true");
        let verdict = registry.done(&test, &new);
        assert_eq!(verdict["is_compatible"], named.is_empty(), "{new}: {verdict}");
        assert!(verdict["messages"].to_string().contains(named), "{verdict}");
    }
}

#[test]
fn the_type_of_a_field_may_move_to_another_package() {
    let (_broker, registry) = start();
    let user = |package: &str, zip: &str| {
        let home = format!("package {package}; message Home {{ {zip} zip = 1; }}");
        registry.register(package, &protobuf(&home));
        let text = format!("import \"home.proto\"; message User {{ {package}.Home home = 1; }}");
        let mut user = protobuf(&text);
        user["references"] = json!([{"name": "home.proto", "subject": package, "version": 1}]);
        user
    };
    registry.register("user", &user("a", "int32"));
    registry.register("user", &user("b", "int64"));
    registry.assert_refuses("POST /subjects/user/versions", &user("c", "string"), 409, "zip");
}

#[test]
#[ignore = "long: installs Confluent's Python client"]
fn the_verdicts_on_generated_changes_are_those_of_googles_decoder() -> Outcome<()> {
    let (_broker, registry) = start();
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/registry/protobuf_pairs.py");
    let said = install::output(Command::new(install_python()?).arg(script).arg(registry.url()))?;
    assert_eq!(said.trim(), "500 pairs");
    Ok(())
}
