//! Every digit of a schema's numbers counts, and their spelling does not.

use millrace_tests::kernel::Signal;

use super::*;

fn schema(kind: &str, template: &str, number: &str) -> Value {
    json!({"schemaType": kind, "schema": template.replace('#', number)})
}

#[test]
fn schemas_that_differ_in_one_digit_have_two_ids() {
    let (mut broker, registry) = start();
    registry.done("PUT /config", &json!({"compatibility": "NONE"}));
    let large = ["100000000000000000001", "100000000000000000002", "1.00000000000000000001e20"];
    let small = ["0.10000000000000000001", "0.10000000000000000002", "0.100000000000000000010"];
    let long = ["9007199254740993", "9007199254740992", "0x20000000000001"];
    let avro =
        r#"{"type":"record","name":"R","fields":[{"name":"a","type":"double","default":#}]}"#;
    let proto = r#"syntax = "proto2"; message M { optional int64 a = 1 [default = #]; }"#;
    let cases = [
        ("JSON", r#"{"maximum":#}"#, large),
        ("JSON", r#"{"const":#}"#, small),
        ("JSON", r#"{"enum":[1,#]}"#, large),
        ("JSON", r#"{"default":{"a":[#]}}"#, small),
        ("JSON", r#"{"multipleOf":#}"#, small),
        ("AVRO", avro, small),
        ("PROTOBUF", proto, long),
    ];
    let ids = || {
        cases.map(|(kind, text, all)| all.map(|it| registry.register("s", &schema(kind, text, it))))
    };
    let first = ids();
    for ([one, other, respelled], case) in first.iter().zip(cases) {
        assert!(one != other && one == respelled, "{case:?}: {first:?}");
    }
    let keys = [r#"{"minimum":0.5,"maximum":#}"#, r#"{"maximum":#,"minimum":5e-1}"#];
    let [one, other] = keys.map(|it| registry.register("s", &schema("JSON", it, large[0])));
    assert_eq!(one, other);
    broker.stop(Signal::Terminate);
    broker.restart();
    assert_eq!(ids(), first);
}

#[test]
fn a_compatibility_check_compares_all_digits() {
    let (_broker, registry) = start();
    let cases = [
        (r#"{"maximum":#}"#, "100000000000000000002", "100000000000000000001", false),
        (r#"{"maximum":#}"#, "100000000000000000001", "100000000000000000002", true),
        (r#"{"maximum":#}"#, "9007199254740993", "9007199254740992", false),
        (r#"{"minimum":#}"#, "-0.10000000000000000002", "-0.10000000000000000001", false),
        (r#"{"minimum":#}"#, "0", "-1e-40", true),
        (r#"{"exclusiveMinimum":#}"#, "0.5", "0.50000000000000000001", false),
        (r#"{"const":#}"#, "0.10000000000000000001", "0.10000000000000000002", false),
        (r#"{"enum":[#]}"#, "100000000000000000001", "100000000000000000002", false),
        (r#"{"enum":[#]}"#, "10", "1.0e1", true),
        (r#"{"multipleOf":#}"#, "1e20", "3", false),
        (r#"{"multipleOf":#}"#, "0.3", "0.1", true),
        (r#"{"maxLength":#}"#, "1e30", "5", false),
    ];
    for (at, (text, old, new, is_compatible)) in cases.into_iter().enumerate() {
        registry.register(&format!("s{at}"), &schema("JSON", text, old));
        let test = format!("POST /compatibility/subjects/s{at}/versions/latest");
        let response = registry.done(&test, &schema("JSON", text, new));
        assert_eq!(response["is_compatible"], is_compatible, "{text}: {old} to {new}");
    }
}

#[test]
fn an_avro_union_with_float_before_double_changes_no_value() {
    let (broker, registry) = start();
    registry.register("s", &json!({"schema": r#"["null", "float", "double", "long"]"#}));
    let sevenths = (1..1_000).map(|it| json!(f64::from(it) / 7.0 + 0.01));
    let numbers = Vec::from_iter(sevenths.chain([json!(0.5), json!(9_007_199_254_740_993_i64)]));
    let at = format!("--registry {}", registry.url());
    run(&broker, "topics create --topic t --partitions 1", "");
    let lines = Vec::from_iter(numbers.iter().map(Value::to_string)).join("\n");
    run(&broker, &format!("produce t --schema s {at}"), &lines);
    let printed = run(&broker, &format!("consume t --from-beginning -e --decode {at}"), "");
    let inner =
        |line| serde_json::from_str::<Value>(line).ok()?.as_object()?.values().next().cloned();
    assert_eq!(Vec::from_iter(printed.lines().filter_map(inner)), numbers);
}
