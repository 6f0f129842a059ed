//! The verdicts on changed JSON Schemas, and on the records of `produce --schema`.

use std::{path::Path, process::Command};

use millrace_tests::install::{self, Outcome};

use super::*;

/// `@4` and `@2020` in a text stand for the `$schema` of those drafts.
fn schema(text: &str) -> Value {
    let text = text
        .replace("@4", r#""$schema":"http://json-schema.org/draft-04/schema#""#)
        .replace("@2020", r#""$schema":"https://json-schema.org/draft/2020-12/schema""#);
    json!({"schemaType": "JSON", "schema": text})
}

/// Each case is a schema, its next version, and a word of the refusal if there must be one.
fn assert_verdicts(cases: &[(&str, &str, &str)]) {
    let (_broker, registry) = start();
    let mut wrong = Vec::new();
    for (at, (old, new, word)) in cases.iter().enumerate() {
        registry.register(&format!("s{at}"), &schema(old));
        let (status, body) = registry.call(&format!("POST /subjects/s{at}/versions"), &schema(new));
        if status != if word.is_empty() { 200 } else { 409 } || !body.to_string().contains(word) {
            wrong.push(format!("{old} to {new}: {body}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn each_schema_is_read_by_its_own_draft() {
    let text = r##""$ref":"#/definitions/t","definitions":{"t":{"type":"string"}}"##;
    let short = r#"{"type":"string","maxLength":3}"#;
    assert_verdicts(&[
        (&format!(r#"{{{text},"maxLength":3}}"#), short, "maxLength"),
        (&format!(r#"{{@2020,{text},"maxLength":3}}"#), short, ""),
        (&format!("{{{text}}}"), &format!(r#"{{{text},"maxLength":3}}"#), ""),
        (r#"{@4,"const":1}"#, r#"{"const":1}"#, "value"),
        (r#"{"type":"integer"}"#, r#"{@4,"type":"integer"}"#, "draft 4"),
        (r#"{@4,"type":"integer"}"#, r#"{"type":"integer"}"#, ""),
        (r#"{"prefixItems":[false]}"#, r#"{@2020,"prefixItems":[false]}"#, "not allowed"),
        (r#"{"items":[{"type":"null"}]}"#, r#"{@2020,"prefixItems":[{"type":"null"}]}"#, ""),
        (r#"{"dependencies":{"a":["b"]}}"#, r#"{@2020,"dependentRequired":{"a":["b"]}}"#, ""),
        (r#"{@2020,"dependencies":{"a":["b"]}}"#, r#"{"dependencies":{"a":["b"]}}"#, "'b'"),
        (r#"{@2020,"format":"date"}"#, r#"{"format":"date"}"#, "format"),
    ]);
}

#[test]
fn a_change_of_annotations_is_compatible() {
    let templates = [
        r#"{"oneOf":[{"required":["a"],"title":"?"},{"required":["b"]}]}"#,
        r#"{"not":{"type":"null","description":"?"}}"#,
        r#"{"if":{"required":["a"],"$comment":"?"},"then":{"required":["b"],"x-owner":"?"}}"#,
        r#"{"contains":{"const":1,"examples":["?"]},"propertyNames":{"title":"?","maxLength":9}}"#,
        r#"{"patternProperties":{"^a":{"type":"string","default":"?"}},"properties":{"b":false}}"#,
        r#"{@2020,"allOf":[{"properties":{"a":{"title":"?"}}}],"unevaluatedProperties":false}"#,
        r##"{@2020,"$dynamicAnchor":"n","title":"?","not":{"items":{"$dynamicRef":"#n"}}}"##,
        r#"{"type":"string","format":"my-?"}"#,
    ];
    let pairs = templates.map(|it| ["old", "new"].map(|word| it.replace('?', word)));
    let mut cases = Vec::from_iter(pairs.iter().map(|[old, new]| (&**old, &**new, "")));
    // These only look like annotations.
    cases.push((r#"{"const":{"title":"a"}}"#, r#"{"const":{"title":"b"}}"#, "title"));
    cases.push((r#"{"properties":{}}"#, r#"{"properties":{"title":false}}"#, "title"));
    assert_verdicts(&cases);
}

#[test]
fn changes_that_lose_no_record_are_accepted() {
    let union = |names: &str, is_required: bool| {
        let branches = names.chars().map(String::from).map(|name| {
            json!({"type": "object", "required": Vec::from_iter(is_required.then_some(&name)),
                "properties": {&name: {"type": "string"}}, "additionalProperties": false})
        });
        json!({"oneOf": Vec::from_iter(branches)}).to_string()
    };
    let patterns = |more: &str, properties: &str| {
        format!(
            r#"{{"patternProperties":{{"^x-":{{"type":"string"}}{more}}},
            "properties":{{{properties}}},"additionalProperties":false}}"#
        )
    };
    let sealed = |properties: &str| {
        format!(
            r#"{{@2020,"allOf":[{{"properties":{properties}}}],"unevaluatedProperties":false}}"#
        )
    };
    let plain = patterns("", "");
    assert_verdicts(&[
        (&union("ab", true), &union("abc", true), ""),
        (&union("ab", false), &union("cba", false), ""),
        // The empty object would match both branches.
        (&union("a", false), &union("ab", false), "oneOf"),
        (&plain, &patterns("", r#""id":{"type":"integer"}"#), ""),
        (&plain, &patterns("", r#""x-id":{"type":["string","null"]}"#), ""),
        (&plain, &patterns("", r#""x-id":{"type":"integer"}"#), "x-id"),
        (&plain, &patterns(r#","^y-":{"type":"integer"}"#, ""), ""),
        (&plain, &patterns(r#","y$":{"type":"integer"}"#, ""), "y$"),
        (r#"{"multipleOf":0.07}"#, r#"{"multipleOf":0.01}"#, ""),
        (r#"{"multipleOf":0.01}"#, r#"{"multipleOf":0.07}"#, "multipleOf"),
        (&sealed(r#"{"a":true}"#), &sealed(r#"{"a":true,"b":{"type":"null"}}"#), ""),
        (&sealed(r#"{"a":true,"b":true}"#), &sealed(r#"{"a":true}"#), "'b'"),
        (r#"{"not":{"enum":[1,2]}}"#, r#"{"not":{"enum":[1]}}"#, ""),
        (r#"{"dependencies":{"a":["b","c"]}}"#, r#"{"dependencies":{"a":["b"]}}"#, ""),
        (r#"{"contains":{"type":"integer"}}"#, r#"{"contains":{"type":"number"}}"#, ""),
        (r#"{"enum":["ab","ac"]}"#, r#"{"type":"string","pattern":"^a(?!d)"}"#, ""),
    ]);
}

#[test]
fn the_lenient_policy_and_normalize_have_confluents_meaning() {
    let (_broker, registry) = start();
    let register = "POST /subjects/s/versions";
    registry.done(&format!("{register}?normalize=true"), &schema(r#"{"type":"object","a":1e2}"#));
    assert_eq!(registry.get("/subjects/s/versions/1")["schema"], r#"{"a":1E+2,"type":"object"}"#);
    let with = |kind| schema(&json!({"properties": {"id": {"type": kind}}}).to_string());
    registry.assert_refuses(register, &with("string"), 409, "'id'");
    registry.done("PUT /config/s", &json!({"compatibilityPolicy": "LENIENT"}));
    registry.register("s", &with("string"));
    registry.assert_refuses(register, &with("number"), 409, "'id'");
}

#[test]
fn produce_sends_exactly_the_records_that_the_schema_allows() {
    let (broker, registry) = start();
    let properties = r#"{"properties":{
        "price":{"multipleOf":0.01}, "step":{"multipleOf":3}, "long":{"maximum":9007199254740992},
        "whole":{"type":"integer"}, "tenth":{"const":0.1}, "set":{"uniqueItems":true},
        "user":{"pattern":"^(?!admin)\\w+$"}, "twice":{"pattern":"^(.)\\1$"},
        "labels":{"patternProperties":{"^(?!x)":{"type":"string"}},"additionalProperties":false},
        "search":{"format":"regex"}, "broken":{"pattern":"(("}}}"#;
    registry.register("s", &schema(properties));
    run(&broker, "topics create --topic t --partitions 1", "");
    let produce = format!("produce t --schema s --registry {}", registry.url());
    let valid = r#"{"price":19.99,"step":30000000000000000000003,"long":9007199254740992}
        {"whole":1.0,"tenth":0.10,"set":[0.1,0.10000000000000000001],"search":"a(?=b)"}
        {"user":"ada","twice":"aa","labels":{"a":"b"}}
        "#;
    let valid = valid.replace(' ', "");
    run(&broker, &produce, &valid);
    let line = format!("{produce} --bootstrap-server {}", broker.bootstrap());
    for (name, value, word) in [
        ("price", "19.991", "multipleOf"),
        ("step", "30000000000000000000001", "multipleOf"),
        ("long", "9007199254740993", "maximum"),
        ("whole", "1.00000000000000000001", "integer"),
        ("tenth", "0.10000000000000000001", "const"),
        ("set", "[1,1.0]", "uniqueItems"),
        ("user", r#""admin1""#, "pattern"),
        ("twice", r#""ab""#, "pattern"),
        ("labels", r#"{"a":1}"#, "labels.a"),
        ("labels", r#"{"x":"b"}"#, "labels.x"),
        ("broken", r#""a""#, "cannot be checked"),
    ] {
        let record = format!("{{\"{name}\":{value}}}\n");
        let said = command::failed(&Vec::from_iter(line.split(' ')), &record);
        assert!(said.contains(name) && said.contains(word), "{record}: {said}");
    }
    let consume = format!("consume t --from-beginning -e --decode --registry {}", registry.url());
    assert_eq!(run(&broker, &consume, ""), valid);
}

#[test]
#[ignore = "long: installs Python's jsonschema"]
fn no_generated_change_is_accepted_that_another_validator_shows_to_break() -> Outcome<()> {
    let mut python = Command::new(install_python()?);
    let (_broker, registry) = start();
    let program = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/registry/json_pairs.py");
    let counts = install::output(python.arg(program).args([&registry.url(), "0", "250"]))?;
    let counts: Value = serde_json::from_str(&counts)?;
    let [breaking, accepted, unproven] =
        ["breaking", "accepted", "unproven"].map(|it| counts[it].as_u64().unwrap_or(0));
    // To refuse everything would be safe too.
    assert!(breaking > 100 && accepted > 5 * unproven, "{counts}");
    Ok(())
}
