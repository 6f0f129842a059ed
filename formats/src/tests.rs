//! Identity, compatibility and records, in each of the formats.

use serde_json::{Value, json};

use super::{Codec, Source};

fn avro(fields: &Value) -> Source {
    Source::new("AVRO", &json!({"type": "record", "name": "R", "fields": fields}).to_string())
}

fn proto(body: &str) -> Source {
    Source::new("PROTOBUF", &format!("syntax = \"proto3\";\npackage p;\n{body}"))
}

fn json_schema(schema: &Value) -> Source {
    Source::new("JSON", &schema.to_string())
}

fn canonical(source: &Source) -> String {
    source.identify().expect("a schema").canonical
}

/// `named` is a word of the refusal, or empty if `reader` can read `writer`.
#[track_caller]
fn assert_reads(reader: &Source, writer: &Source, named: &str) {
    let problems = reader.problems_reading(writer, false).expect("two schemas").join("; ");
    assert_eq!(problems.is_empty(), named.is_empty(), "{}: {problems}", reader.text);
    assert!(problems.contains(named), "{problems}");
}

#[track_caller]
fn assert_round_trip(source: &Source, line: &str) -> Vec<u8> {
    let codec = Codec::for_writing(source, None).expect("a codec");
    let record = codec.encode(line).expect("a record");
    assert_eq!(codec.decode(&record).expect("JSON"), line);
    record
}

#[test]
fn an_avro_namespace_may_have_a_hyphen_and_a_name_may_not() {
    let named =
        |name| Source::new("AVRO", &json!({"type": "fixed", "name": name, "size": 1}).to_string());
    assert!(named("my-db.public.Key").validate().is_ok());
    assert!(named("db.my-key").validate().is_err());
}

#[test]
fn an_avro_schema_keeps_its_identity_in_every_spelling() {
    let plain = r#"{"type":"record","name":"a.R","fields":[{"name":"x","type":"int"}]}"#;
    let other = "\u{feff}{\"namespace\": \"a\",\r\n\"name\":\"R\",\"type\":\"record\",\r\n\
                 \"fields\":[{\"type\":{\"type\":\"int\"},\"name\":\"x\"}]}\r\n";
    assert_eq!(canonical(&Source::new("AVRO", plain)), canonical(&Source::new("AVRO", other)));
    let with = |more: Value| canonical(&avro(&json!([more])));
    let bare = with(json!({"name": "x", "type": ["null", "int"]}));
    assert_ne!(bare, with(json!({"name": "x", "type": ["null", "int"], "default": null})));
    assert_ne!(bare, with(json!({"name": "x", "type": ["null", "int"], "doc": "an x"})));
}

#[test]
fn avro_follows_the_rules_of_schema_resolution() {
    let old = avro(&json!([{"name": "count", "type": "int"}]));
    for (fields, named) in [
        (json!([]), ""),
        (json!([{"name": "count", "type": "long"}]), ""),
        (json!([{"name": "count", "type": ["null", "double"]}]), ""),
        (json!([{"name": "total", "aliases": ["count"], "type": "int"}]), ""),
        (json!([{"name": "note", "type": "string", "default": ""}]), ""),
        (json!([{"name": "note", "type": "string"}]), "note"),
        (json!([{"name": "count", "type": "string"}]), "count"),
    ] {
        assert_reads(&avro(&fields), &old, named);
    }
}

#[test]
fn a_change_behind_an_avro_reference_is_found() {
    let with = |kind: &str| {
        let mut source = avro(&json!([{"name": "home", "type": "A"}]));
        let fields = json!([{"name": "zip", "type": kind}]);
        source.import("A", &json!({"type": "record", "name": "A", "fields": fields}).to_string());
        source.validate().expect("a valid schema");
        source
    };
    assert_reads(&with("long"), &with("int"), "");
    assert_reads(&with("int"), &with("long"), "zip");
}

#[test]
fn avro_records_keep_longs_and_decimals_exact() {
    let price = json!({"type": "bytes", "logicalType": "decimal", "precision": 30, "scale": 2});
    let source = avro(&json!([{"name": "id", "type": "long"}, {"name": "price", "type": price}]));
    assert_round_trip(&source, r#"{"id":9223372036854775807,"price":1234567890123456789012.50}"#);
    let source = avro(&json!([{"name": "a", "type": "long"}, {"name": "b", "type": "string"}]));
    // The example of Avro's specification.
    assert_eq!(assert_round_trip(&source, r#"{"a":27,"b":"foo"}"#), b"\x36\x06foo");
}

#[test]
fn a_declared_size_in_an_avro_record_is_not_believed() {
    let huge = b"\xfe\xff\xff\xff\xff\xff\xff\xff\x7f";
    for kind in [json!("string"), json!({"type": "array", "items": "null"})] {
        let codec = Codec::for_reading(&avro(&json!([{"name": "a", "type": kind}])));
        codec.expect("a codec").decode(huge).expect_err("too short");
    }
}

#[test]
fn printed_protobuf_finds_itself() {
    let source = proto(
        r#"import "google/protobuf/timestamp.proto"; import "google/type/money.proto";
        import "confluent/meta.proto";
        option java_package = "com.example";
        message M {
          map<string, N> by_name = 1; optional int32 count = 2 [deprecated = true];
          oneof choice { string a = 3; google.type.Money b = 4; }
          repeated google.protobuf.Timestamp at = 5;
          bytes price = 6 [(confluent.field_meta) = { params: [{ key: "scale", value: "2" }] }];
          reserved 9 to 11; reserved "old";
          message N { E e = 1; enum E { NONE = 0; } }
        }
        service S { rpc Get(M) returns (stream M); }"#,
    );
    source.validate().expect("a valid schema");
    let printed = canonical(&source);
    for kept in ["map<string, ", "optional int32 count", "oneof choice", "scale", "stream"] {
        assert!(printed.contains(kept), "{kept}: {printed}");
    }
    assert_eq!(canonical(&Source::new("PROTOBUF", &printed)), printed);
    let windows = format!("\u{feff}{}", source.text.replace('\n', "\r\n"));
    assert_eq!(canonical(&Source::new("PROTOBUF", &windows)), printed);
}

#[test]
fn protobuf_fields_may_change_if_their_encoding_stays() {
    let old = proto("message M { int32 count = 1; oneof o { string a = 2; string b = 3; } }");
    for (body, named) in [
        ("message M { int64 total = 1; oneof o { string a = 2; bytes b = 3; } bool c = 4; }", ""),
        ("message M { oneof o { string a = 2; string b = 3; } }", ""),
        ("message M { string count = 1; oneof o { string a = 2; string b = 3; } }", "count"),
        ("message M { int32 count = 1; oneof o { string a = 2; } }", "b"),
        ("message Other {}", "M"),
    ] {
        assert_reads(&proto(body), &old, named);
    }
}

#[test]
fn a_protobuf_record_starts_with_its_message_index() {
    let source = proto("message M { int32 a = 1; } message N { int32 b = 1; }");
    assert_eq!(assert_round_trip(&source, r#"{"a":150}"#), b"\x00\x08\x96\x01");
    let second = Codec::for_writing(&source, Some("N")).expect("a codec");
    assert_eq!(second.encode(r#"{"b":1}"#).expect("a record"), b"\x02\x02\x08\x01");
    second.decode(b"\x02\x08\x08\x01").expect_err("no fifth message");
}

#[test]
fn a_json_reader_must_accept_all_that_the_writer_allows() {
    let closed = |properties: Value, required: &[&str]| {
        json_schema(&json!({"type": "object", "properties": properties, "required": required,
            "additionalProperties": false}))
    };
    let old = closed(json!({"count": {"type": "integer", "maximum": 9}}), &[]);
    for (new, named) in [
        (closed(json!({"count": {"type": "number"}, "note": {"type": "string"}}), &[]), ""),
        (closed(json!({"count": {"type": ["integer", "null"]}}), &[]), ""),
        (closed(json!({"count": {"type": "integer", "maximum": 8}}), &[]), "count"),
        (closed(json!({"count": {"type": "integer"}}), &["count"]), "count"),
        (closed(json!({}), &[]), "count"),
    ] {
        assert_reads(&new, &old, named);
    }
    let open =
        |properties: Value| json_schema(&json!({"type": "object", "properties": properties}));
    assert_reads(&open(json!({"note": {"type": "string"}})), &open(json!({})), "note");
}

#[test]
fn json_records_are_checked_against_references() {
    let mut source = json_schema(&json!({"properties": {"home": {"$ref": "home.json"}}}));
    source.import("home.json", r#"{"type":"object","required":["zip"]}"#);
    assert_round_trip(&source, r#"{"home":{"zip":12345678901234567890123}}"#);
    let codec = Codec::for_writing(&source, None).expect("a codec");
    assert!(codec.encode(r#"{"home":{}}"#).expect_err("no zip").contains("zip"));
    let look_ahead = json_schema(&json!({"type": "string", "pattern": "^(?!x).*$"}));
    look_ahead.validate().expect("JavaScript has this pattern");
}

#[test]
fn a_schema_cannot_refer_to_a_file() {
    let manifest = concat!(env!("CARGO_MANIFEST_DIR"), "/../packaging/helm/millrace");
    let file = format!("{manifest}/values.schema.json");
    assert!(std::path::Path::new(&file).exists());
    json_schema(&json!({"$ref": format!("file://{file}")})).validate().expect_err("no such file");
    proto(&format!("import \"{file}\";")).validate().expect_err("no such file");
}

/// Fifty invented records, each of which is encoded and decoded again.
fn invented(source: &Source) -> super::Result<Vec<Value>> {
    let codec = Codec::for_writing(source, None)?;
    let mut state = 1_u64;
    let mut random = || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        state.rotate_right(32)
    };
    let mut record = || {
        let json = codec.decode(&codec.encode(&codec.invent(&mut random)?)?)?;
        Ok(serde_json::from_str(&json).expect("JSON"))
    };
    (0..50).map(|_| record()).collect()
}

#[test]
fn invented_avro_and_protobuf_records_are_valid_and_end() {
    let decimal =
        |it| json!({"type": "bytes", "logicalType": "decimal", "precision": it, "scale": 2});
    let kinds = [
        json!(["null", "R"]),
        json!({"type": "map", "values": {"type": "array", "items": "R"}}),
        json!({"type": "int", "logicalType": "date"}),
        json!({"type": "long", "logicalType": "timestamp-micros"}),
        json!({"type": "fixed", "name": "F", "size": 3}),
        json!(["float", "bytes", "boolean"]),
        decimal(2),
        decimal(3),
    ];
    let fields = (0..).zip(kinds).map(|(at, it)| json!({"name": format!("f{at}"), "type": it}));
    let first = &invented(&avro(&fields.collect())).expect("records")[0];
    assert!(first["f0"]["R"].is_object() && first["f3"].as_i64() > Some(1_700_000_000_000_000));
    let endless = avro(&json!([{"name": "again", "type": "R"}]));
    assert!(invented(&endless).is_err_and(|it| it.contains("never end")));

    let known = ["any", "duration", "field_mask", "struct", "timestamp", "wrappers"];
    let imports = known.map(|it| format!("import \"google/protobuf/{it}.proto\";")).concat();
    let message = "message M { repeated M more = 1; map<int32, M> by = 2; E e = 3; bytes b = 4;
        oneof o { float x = 5; string y = 6; } optional uint64 u = 7; google.protobuf.Any a = 8;
        google.protobuf.Duration d = 9; google.protobuf.FieldMask f = 10;
        map<string, google.protobuf.Value> v = 11; google.protobuf.Timestamp t = 12;
        google.protobuf.StringValue s = 13; } enum E { UNSPECIFIED = 0; SET = 1; }";
    for it in invented(&proto(&(imports + message))).expect("records") {
        assert!(it["e"] == "SET" && it["t"].is_string() && it["x"].is_null() != it["y"].is_null());
    }
}

#[test]
fn invented_json_records_keep_the_constraints_of_their_schema() {
    let properties = json!({
        "sku": {"type": "string", "pattern": "^[A-Z]{3}-\\d{4}(-\\w+)?$"},
        "code": {"type": "string", "minLength": 2, "maxLength": 2},
        "at": {"type": "string", "format": "date-time"},
        "mail": {"type": ["null", "string"], "format": "email"},
        "price": {"type": "number", "exclusiveMinimum": 0, "multipleOf": 0.01},
        "share": {"type": "number", "exclusiveMinimum": 0, "exclusiveMaximum": 1},
        "debt": {"allOf": [{"type": "integer", "maximum": -5}, {"multipleOf": 7}]},
        "kind": {"oneOf": [{"const": 1}, {"enum": ["a", "b"]}]},
        "pair": {"type": "array", "items": [{"type": "boolean"}, {"type": "integer"}]},
        "tags": {"type": "array", "minItems": 3, "uniqueItems": true, "items": {"type": "string"}},
        "long": {"type": "string", "pattern": "^[A-Z0-9]+$", "minLength": 12},
        "utc": {"type": "string", "format": "date-time", "pattern": "Z$"},
        "map": {"type": "object", "minProperties": 1, "additionalProperties": {"type": "boolean"}},
        "int32": {"type": "integer", "minimum": i32::MIN, "maximum": i32::MAX},
        "either": {"type": "object", "if": {"type": "object"}, "then": {"required": ["a"]}},
        "next": {"$ref": "#/properties/map"},
    });
    let schema = json!({
        "type": "object", "properties": properties, "required": ["sku"],
        "additionalProperties": false,
    });
    for record in invented(&json_schema(&schema)).expect("records") {
        assert_eq!(record.as_object().map(|it| it.len()), Some(16), "{record}");
        assert!(record["int32"].as_i64() > Some(0), "{record}");
    }
    let list = json!({"type": "object", "properties": {"next": {"$ref": "#"}}});
    assert!(invented(&json_schema(&list)).expect("records")[0]["next"]["next"].is_object());
    let impossible = json_schema(&json!({"type": "string", "not": {"type": "string"}}));
    assert!(invented(&impossible).is_err_and(|it| it.contains("no valid record")));
}

#[test]
fn rare_protobuf_keeps_its_identity_and_its_indexes_as_a_descriptor() {
    let text = r#"syntax = "proto2";
        message M {
          optional group G = 2 {
            optional bytes b = 1 [(confluent.field_meta) = {doc: "b"}, default = abc];
          }
          oneof o { int32 o = 3 [deprecated = true]; }
          map<int32, float> m = 1; extensions 9 [verification = UNVERIFIED];
          message N { optional double d = 1 [default = 1e30]; }
        }"#;
    let source = Source::new("PROTOBUF", text);
    let descriptor = Source::new("PROTOBUF", &source.formatted("serialized").expect("Base64"));
    assert_eq!(canonical(&descriptor), canonical(&source));
    let stored = Source::new("PROTOBUF", &descriptor.identify().expect("a schema").text);
    let reader = Codec::for_reading(&stored).expect("a codec");
    for (message, line, index) in [("G", r#"{"b":"YQ=="}"#, 0), ("N", r#"{"d":1.5}"#, 2)] {
        let record = Codec::for_writing(&source, Some(message)).and_then(|it| it.encode(line));
        let record = record.expect("a record");
        assert_eq!(record[..3], [4, 0, 2 * index]);
        assert_eq!(reader.decode(&record).expect("JSON"), line);
    }
    reader.decode(&[4, 0, 2]).expect_err("the entry of a map is no record");
}

#[test]
fn a_protobuf_file_with_one_public_import_stands_for_that() {
    let mut source = Source::new("PROTOBUF", "syntax = \"proto3\"; import public \"m.proto\";");
    let imported = proto("message M { int32 a = 1; }");
    source.import("m.proto", &imported.text);
    assert_eq!(assert_round_trip(&source, r#"{"a":1}"#), b"\x00\x08\x01");
    assert_reads(&source, &imported, "");
}
