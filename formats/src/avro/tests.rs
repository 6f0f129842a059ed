//! What Java keeps of a schema, and which changes keep the meaning of records.

use serde_json::{Value, json};

use crate::Source;

fn avro(text: &str) -> Source {
    Source::new("AVRO", text)
}

fn record(fields: &Value) -> Source {
    avro(&json!({"type": "record", "name": "a.R", "fields": fields}).to_string())
}

fn of_type(kind: &Value) -> Source {
    record(&json!([{"name": "x", "type": kind}]))
}

fn canonical(source: &Source) -> String {
    source.identify().expect("a schema").canonical
}

fn problems(reader: &Source, writer: &Source) -> String {
    reader.problems_reading(writer, false).expect("two schemas").join("; ")
}

#[test]
fn a_logical_type_must_keep_the_values() {
    let logical = |kind, name| json!({"type": kind, "logicalType": name});
    let decimal = |precision, scale| {
        json!({"type": "bytes", "logicalType": "decimal", "precision": precision,
            "scale": scale})
    };
    let fixed = |scale| {
        json!({"type": "fixed", "name": "F", "size": 8, "logicalType": "decimal", "precision": 9,
            "scale": scale})
    };
    let millis = logical("long", "timestamp-millis");
    for (old, new, is_compatible) in [
        (decimal(9, 2), decimal(12, 2), true),
        (decimal(9, 2), decimal(11, 4), false),
        (decimal(9, 2), decimal(8, 2), false),
        (decimal(9, 2), json!("string"), false),
        (decimal(9, 2), logical("bytes", "big-decimal"), false),
        (json!("bytes"), logical("bytes", "big-decimal"), false),
        (json!("bytes"), decimal(9, 2), false),
        (json!(["null", decimal(9, 2)]), json!([decimal(9, 0), "null"]), false),
        (fixed(2), fixed(3), false),
        (millis.clone(), logical("long", "timestamp-micros"), false),
        (millis.clone(), logical("long", "local-timestamp-millis"), false),
        (logical("int", "date"), millis.clone(), false),
        (logical("int", "time-millis"), logical("long", "time-micros"), false),
        (json!("long"), millis.clone(), true),
        (millis, json!("long"), true),
        (json!("string"), logical("string", "uuid"), true),
    ] {
        let found = problems(&of_type(&new), &of_type(&old));
        assert_eq!(found.is_empty(), is_compatible, "{old} to {new}: {found}");
        assert!(is_compatible || found.contains("add a field"), "{found}");
    }
}

#[test]
fn a_field_is_read_from_one_place() {
    let field = |name, aliases| json!({"name": name, "type": "int", "aliases": aliases});
    let both = record(&json!([field("a", json!([])), field("b", json!([]))]));
    assert!(problems(&record(&json!([field("a", json!(["b"]))])), &both).contains("ambiguous"));
    assert_eq!(problems(&record(&json!([field("a", json!(["a", "c"]))])), &both), "");
    let twice = record(&json!([field("c", json!(["b"])), field("b", json!([]))]));
    assert!(problems(&twice, &both).contains("ambiguous"));
}

#[test]
fn an_invalid_default_can_be_stored_and_reads_no_record() {
    let with = |kind, default| record(&json!([{"name": "x", "type": kind, "default": default}]));
    let invalid = with(json!("string"), Value::Null);
    assert!(invalid.validate().is_err_and(|it| it.contains("the field x")));
    invalid.validate_without_defaults().expect("valid otherwise");
    assert!(with(json!(["int", "int"]), json!(1)).validate_without_defaults().is_err());
    let unknown = with(json!({"type": "enum", "name": "E", "symbols": ["A"]}), json!("B"));
    for source in [invalid, unknown] {
        assert!(problems(&source, &record(&json!([]))).contains("invalid default"));
        assert_eq!(problems(&source, &source), "");
    }
    with(json!(["null", "int"]), json!(1)).validate().expect("a value of the second branch");
    with(json!("double"), json!("1.5")).validate().expect("Java takes it");
    assert!(with(json!("R"), json!({})).validate().is_err());
}

#[test]
fn what_java_drops_is_no_part_of_the_identity() {
    let plain = of_type(&json!({"type": "array", "items": "string"}));
    let text = r#"// Written by hand, with a " in it.
        {"type": "record", /* "a" */ "name": "R", "namespace": "a", "aliases": [], "doc": null,
         "fields": [{"name": "x", "order": "ASCENDING", "aliases": [], "type":
            {"type": "array", "name": "list", "items": {"type": "string", "doc": "see //"}}}]} //"#;
    let identity = avro(text).identify().expect("a schema");
    avro(text).validate().expect("a valid schema");
    assert_eq!(identity.canonical, canonical(&plain));
    assert!(
        serde_json::from_str::<Value>(&identity.text).is_ok() && !identity.text.contains("see")
    );
    let documented = r#"{"type": "record", "name": "R", "doc": "see //", "fields": []} // one"#;
    assert!(avro(documented).identify().expect("a schema").text.ends_with(r#"//","fields":[]}"#));
    let kept = json!({"type": "array", "items": {"type": "string", "avro.java.string": "String"}});
    assert_ne!(canonical(&of_type(&kept)), canonical(&plain));
    for broken in ["/* \"int\"", "\"int\" /", "\"int", "/*/ \"int\""] {
        avro(broken).identify().expect_err(broken);
    }
}

#[test]
fn a_type_may_be_defined_late_or_twice_and_is_stored_with_one_definition() {
    let list = json!({"type": "record", "name": "L", "fields": [
        {"name": "next", "type": ["null", "L"]}]});
    let pair = |first: &Value, second: &Value| {
        record(&json!([{"name": "x", "type": first}, {"name": "y", "type": second}]))
    };
    let plain = pair(&list, &json!("L"));
    for source in [pair(&json!("L"), &list), pair(&list, &list)] {
        source.validate().expect("Java takes it");
        let identity = source.identify().expect("a schema");
        assert_eq!(identity.canonical, canonical(&plain));
        assert_eq!(identity.text, plain.normalize().expect("a schema"));
    }
    let other = json!({"type": "record", "name": "L", "fields": []});
    assert!(pair(&list, &other).validate().is_err_and(|it| it.contains("twice")));
    assert!(of_type(&json!("L")).identify().is_err_and(|it| it.contains("a.L is not defined")));
}

#[test]
fn a_reference_is_equal_to_its_type_written_out() {
    let home = json!({"type": "record", "name": "b.Home", "fields": []});
    let mut referring = of_type(&json!("b.Home"));
    referring.import("b.Home", &home.to_string());
    assert_eq!(canonical(&referring), canonical(&of_type(&home)));
    let start = r#"{"type":"record","name":"R","namespace":"a","fields":[{"name":"x","type":"#;
    assert_eq!(referring.normalize(), Ok(format!(r#"{start}"b.Home"}}]}}"#)));
    let inline = r#"{"type":"record","name":"Home","namespace":"b","fields":[]}"#;
    assert_eq!(referring.formatted("resolved"), Ok(format!("{start}{inline}}}]}}")));
    assert_eq!(referring.formatted("serialized"), Ok(referring.text.clone()));
}

#[test]
fn normalizing_sorts_attributes_and_converts_defaults() {
    let source = record(&json!([
        {"z": {"b": 1, "a": 2.50}, "name": "x", "type": ["double", "null"], "default": 10_000_000,
            "aliases": ["q", "p"], "order": "Descending"},
        {"name": "y", "type": {"c": 1, "logicalType": "date", "type": "int"}, "doc": ""},
    ]));
    let expected = concat!(
        r#"{"type":"record","name":"R","namespace":"a","fields":[{"name":"x","#,
        r#""type":["double","null"],"default":1.0E7,"order":"descending","aliases":["p","q"],"#,
        r#""z":{"a":2.5,"b":1}},{"name":"y","type":{"type":"int","logicalType":"date","c":1},"#,
        r#""doc":""}]}"#
    );
    assert_eq!(source.normalize().as_deref(), Ok(expected));
    assert_eq!(canonical(&avro(expected)), canonical(&source));
}

#[test]
fn a_problem_has_the_name_that_avro_gives_it() {
    let fixed = |name: &str, size: u32| json!({"type": "fixed", "name": name, "size": size});
    let symbol = |it: &str| json!({"type": "enum", "name": "E", "symbols": [it]});
    for (new, old, name) in [
        (json!("int"), json!("long"), "(TYPE_MISMATCH)"),
        (fixed("A", 1), json!("bytes"), "(TYPE_MISMATCH)"),
        (fixed("A", 1), fixed("B", 1), "(NAME_MISMATCH)"),
        (fixed("A", 1), fixed("A", 2), "(FIXED_SIZE_MISMATCH)"),
        (symbol("A"), symbol("B"), "(MISSING_ENUM_SYMBOLS)"),
        (json!(["int"]), json!("string"), "(MISSING_UNION_BRANCH)"),
    ] {
        assert!(problems(&of_type(&new), &of_type(&old)).ends_with(name), "{new} {old}");
    }
    let added = problems(&of_type(&json!("int")), &record(&json!([])));
    assert!(added.ends_with("(READER_FIELD_MISSING_DEFAULT_VALUE)"), "{added}");
}
