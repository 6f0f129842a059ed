//! Avro records, against `apache-avro` and the specification.

use apache_avro::{Schema, reader::datum::GenericDatumReader, writer::datum::GenericDatumWriter};
use num_bigint::BigInt;
use serde_json::{Value, json};

use super::decimal;
use crate::{Codec, Source};

fn codec(schema: &Value) -> Codec {
    Codec::for_writing(&Source::new("AVRO", &schema.to_string()), None).expect("a schema")
}

fn again(schema: &Value, json: &str) -> crate::Result<String> {
    let codec = codec(schema);
    codec.decode(&codec.encode(json)?)
}

fn dice() -> impl FnMut() -> u64 {
    let mut state = 1_u64;
    move || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        state.rotate_right(32)
    }
}

fn every_kind() -> Value {
    let kinds = [
        json!(["null", "R"]),
        json!({"type": "map", "values": {"type": "array", "items": ["int", "string", "null"]}}),
        json!({"type": "fixed", "name": "F", "size": 3}),
        json!({"type": "enum", "name": "E", "symbols": ["A", "B", "C"]}),
        json!(["float", "bytes", "boolean", "double", "long"]),
    ];
    let fields = (0..).zip(kinds).map(|(at, it)| json!({"name": format!("f{at}"), "type": it}));
    json!({"type": "record", "name": "R", "fields": Value::from_iter(fields)})
}

#[test]
fn another_library_reads_our_records_and_we_read_its_own() {
    let codec = codec(&every_kind());
    let schema = Schema::parse(every_kind()).expect("a schema");
    let reader = GenericDatumReader::builder(&schema).build().expect("a reader");
    let writer = GenericDatumWriter::builder(&schema).build().expect("a writer");
    let tree = |json: &str| serde_json::from_str::<Value>(json).expect("JSON");
    let mut random = dice();
    for _ in 0..200 {
        let json = codec.invent(&mut random).expect("a record");
        let ours = codec.encode(&format!("{:#}", tree(&json))).expect("bytes");
        let theirs = writer.write_value_to_vec(reader.read_value(&mut &ours[..]).expect("a datum"));
        assert_eq!(tree(&codec.decode(&theirs.expect("bytes")).expect("JSON")), tree(&json));
    }
}

#[test]
fn no_bytes_and_no_text_make_the_codec_panic() {
    let codec = codec(&every_kind());
    let mut random = dice();
    let mut accepted = 0;
    for _ in 0..2_000 {
        let mut json = codec.invent(&mut random).expect("a record").into_bytes();
        let mut record = codec.encode(str::from_utf8(&json).expect("text")).expect("bytes");
        for (bytes, signs) in [
            (&mut json, b"\"\\[]{},:-0e "),
            (&mut record, b"\0\x01\x02\x03\x7f\x80\xff\xfe\x04\x05\x06\x10"),
        ] {
            let at = usize::try_from(random()).expect("64 bits") % bytes.len();
            bytes[at] = signs[usize::from(random().to_le_bytes()[0]) % signs.len()];
        }
        accepted += u32::from(codec.encode(str::from_utf8(&json).expect("text")).is_ok());
        if let Ok(json) = codec.decode(&record) {
            codec.encode(&json).expect("what was printed can be written");
        }
    }
    assert!(accepted > 20, "{accepted}");
}

#[test]
fn fields_may_come_in_any_order_but_only_once() {
    let fields = json!([{"name": "a", "type": "string"}, {"name": "b", "type": "int", "default": 7},
        {"name": "c", "type": {"type": "array", "items": "long"}}]);
    let schema = json!({"type": "record", "name": "R", "fields": fields});
    let printed = again(&schema, r#" {"c": [-9223372036854775808], "\u0061": "\"\u00e9\\"} "#);
    assert_eq!(printed.as_deref(), Ok(r#"{"a":"\"é\\","b":7,"c":[-9223372036854775808]}"#));
    for (json, cause) in [
        (r#"{"a":"","c":[],"a":""}"#, "a field twice"),
        (r#"{"A":"","c":[]}"#, "has no field A"),
        (r#"{"a":"","b":2147483648,"c":[]}"#, "in the field b, 2147483648 is not of the type int"),
        (r#"{"a":"\ud800","c":[]}"#, "in the field a"),
    ] {
        assert!(again(&schema, json).is_err_and(|it| it.contains(cause)), "{json}");
    }
    // A block may have its size in bytes.
    let printed = codec(&schema).decode(b"\0\0\x03\x04\x02\x04\x02\x06\0");
    assert_eq!(printed.as_deref(), Ok(r#"{"a":"","b":0,"c":[1,2,3]}"#));
}

#[test]
fn a_union_takes_the_first_branch_that_keeps_the_value() {
    let fields = |kind| json!([{"name": "x", "type": kind}]);
    let holder = |name, kind| json!({"type": "record", "name": name, "fields": fields(kind)});
    let date = json!({"type": "int", "logicalType": "date"});
    let exact = json!({"type": "bytes", "logicalType": "decimal", "precision": 30, "scale": 20});
    for (schema, json, expected) in [
        (json!(["float", "double"]), "0.5", r#"{"float":0.5}"#),
        (json!(["float", "double"]), "0.1", r#"{"double":0.1}"#),
        (json!(["float", "double"]), "0.10000000149011612", r#"{"double":0.10000000149011612}"#),
        (json!(["float", "double"]), "1e-60", r#"{"double":1e-60}"#),
        (json!(["float", "double"]), r#"{"float":0.1}"#, r#"{"float":0.1}"#),
        (json!(["null", "float"]), "0.1", r#"{"float":0.1}"#),
        (json!(["float", "int"]), "16777217", r#"{"int":16777217}"#),
        (json!(["double", "long"]), "9007199254740993", r#"{"long":9007199254740993}"#),
        (json!(["double", exact]), "0.12345678901234567891", r#"{"bytes":0.12345678901234567891}"#),
        (
            json!([holder("A", "float"), holder("B", "double")]),
            r#"{"x":0.1}"#,
            r#"{"B":{"x":0.1}}"#,
        ),
        (json!([date, "string"]), r#""2027-02-01""#, r#"{"string":"2027-02-01"}"#),
        (json!(["float", "string"]), r#""NaN""#, r#"{"string":"NaN"}"#),
    ] {
        assert_eq!(again(&schema, json).as_deref(), Ok(expected), "{schema}");
    }
}

#[test]
fn logical_types_take_their_usual_text() {
    for (kind, logical, text, expected) in [
        ("int", "date", "1969-12-31", Some("-1")),
        ("int", "date", "2027-02-01 00:00:00", Some("20850")),
        ("int", "date", "2027-02-01T12:00:00Z", None),
        ("int", "date", "2027-02-30", None),
        ("int", "date", "01/02/2027", None),
        ("int", "time-millis", "00:01:02.0039", Some("62003")),
        ("long", "time-micros", "23:59", Some("86340000000")),
        ("long", "timestamp-millis", "1970-01-01T01:00:01+01:00", Some("1000")),
        ("long", "timestamp-millis", "1969-12-31 23:59:59.9995", Some("-1")),
        ("long", "timestamp-millis", "1970-01-01T01:00[Europe/Paris]", None),
        ("long", "timestamp-micros", "1970-01-02", Some("86400000000")),
        ("long", "timestamp-nanos", "2300-01-01T00:00:00Z", None),
        ("long", "local-timestamp-nanos", "1970-01-01T00:00:01+05:00", Some("1000000000")),
        ("long", "unknown", "1970-01-01", None),
    ] {
        let schema = json!({"type": kind, "logicalType": logical});
        assert_eq!(again(&schema, &format!("\"{text}\"")).ok().as_deref(), expected, "{text}");
    }
    let fixed =
        |size, name| json!({"type": "fixed", "name": "F", "size": size, "logicalType": name});
    let big = json!({"type": "bytes", "logicalType": "big-decimal"});
    for (schema, json, expected) in [
        (fixed(16, "uuid"), r#""00010203-0405-0607-0809-0a0b0c0d0e0f""#, Vec::from_iter(0..16)),
        (fixed(12, "duration"), r#""P1Y1M2DT0.5S""#, vec![13, 0, 0, 0, 2, 0, 0, 0, 244, 1, 0, 0]),
        (big, "-1.50", vec![8, 4, 0xff, 0x6a, 4]),
    ] {
        assert_eq!(codec(&schema).encode(json), Ok(expected), "{json}");
    }
}

#[test]
fn a_decimal_has_the_bytes_of_a_big_integer() {
    let mut random = dice();
    let edges = (-300..300).chain([-32_769, -32_768, 32_767, 32_768]).map(BigInt::from);
    let large = (0..300).map(|it| BigInt::from(random().cast_signed()).pow(it % 4));
    for number in edges.chain(large) {
        let bytes = decimal::to_bytes(&format!("{number}00e-5"), (60, 3), None);
        assert_eq!(bytes, Ok(number.to_signed_bytes_be()), "{number}");
    }
    assert_eq!(decimal::to_bytes("-1.5", (4, 2), Some(3)), Ok(vec![0xff, 0xff, 0x6a]));
    assert_eq!(decimal::to_bytes("-0.000", (1, 1), None), Ok(vec![0]));
    for (text, size) in [("100", None), ("0.001", None), ("1.28", Some(1)), ("1e9999", None)] {
        assert!(decimal::to_bytes(text, (4, 2), size).is_err(), "{text}");
    }
}
