//! A schema has one ID in all subjects, also after a restart, and finding it parses few others.

use super::*;

/// The type, and texts that are one schema.
const SPELLINGS: [(&str, &[&str]); 4] = [
    (
        "AVRO",
        &[
            r#"{"type":"record","name":"a.b.R","doc":"Zürich/1",
                "fields":[{"name":"x","type":"int"}]}"#,
            r#"{"fields":[{"order":"ascending","type":{"type":"int"},"name":"\u0078"}],
                "name":"R","namespace":"a.b","aliases":[],"doc":"Z\u00fcrich\/1","type":"record"}"#,
        ],
    ),
    (
        "AVRO",
        &[
            r#"{"type":"array","name":"list","items":{"type":"long","doc":"dropped"}}"#,
            r#"{"type":"array","items":"long"}"#,
        ],
    ),
    (
        "JSON",
        &[
            r#"{"title":"é","type":"number","maximum":15}"#,
            r#"{ "maximum": 15, "type": "number", "title": "\u00e9" }"#,
        ],
    ),
    (
        "PROTOBUF",
        &[
            "syntax = 'proto3'; package a.b; /* old */ message M { M m = 16; reserved 20 to max; }",
            "// new\nsyntax = \"proto3\"; package a.b;
             message M { .a.b.M m = 0x10; reserved 024 to 536870911; }",
        ],
    ),
];

#[test]
fn another_spelling_in_another_subject_gets_the_id_after_a_restart() {
    let (mut broker, registry) = start();
    let register = |prefix: &str, spelling: usize| {
        Vec::from_iter(SPELLINGS.iter().enumerate().map(|(at, (kind, texts))| {
            let body = json!({"schemaType": kind, "schema": texts[spelling]});
            registry.register(&format!("{prefix}{at}"), &body)
        }))
    };
    assert_eq!(register("first", 0), [1, 2, 3, 4]);
    broker.kill();
    broker.restart();
    assert_eq!(register("second", 1), [1, 2, 3, 4]);
}

#[test]
fn a_registration_sends_the_worker_no_schema_of_another_namespace() {
    let (broker, registry) = start();
    registry.register("s", &record_of(&["a"]));
    let schema = |namespace: &str| {
        let fields = json!([{"name": "id", "type": "long"}]);
        json!({"type": "record", "name": "R", "namespace": namespace, "fields": fields}).to_string()
    };
    let line = |number: usize| {
        let key = json!({"keytype": "SCHEMA", "subject": format!("t{number}"), "version": 1});
        format!("{key}\t{}\n", json!({"id": number, "schema": schema(&format!("t{number}"))}))
    };
    run(
        &broker,
        "produce _schemas --property parse.key=true",
        &String::from_iter((2..2_000).map(line)),
    );
    for (namespace, id) in [("new", 2_000), ("", 2_001), ("t7", 7)] {
        let subject = format!("in-{namespace}");
        assert_eq!(registry.register(&subject, &json!({"schema": schema(namespace)})), id);
    }
    let counters = fs::read_to_string(worker_of(&broker).join("io")).expect("it runs");
    let read = counters.lines().find_map(|it| it.strip_prefix("rchar: ")?.parse::<u64>().ok());
    assert!(read.expect("a counter") < 100_000, "{counters}");
}
