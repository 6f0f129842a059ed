//! Patterns, references, printing, the lenient policy and the limits of a comparison.

use serde_json::{Map, Value, json};

use super::{Codec, compare, formatted, normalize, pattern::Pattern};
use crate::{Source, invention::Dice};

const DRAFT_2020: &str = "https://json-schema.org/draft/2020-12/schema";

fn source(schema: &Value) -> Source {
    Source::new("JSON", &schema.to_string())
}

fn problems(old: &Value, new: &Value, is_lenient: bool) -> String {
    compare(&source(new), &source(old), is_lenient).expect("two schemas").join("; ")
}

#[test]
fn patterns_mean_what_they_do_in_ecmascript() {
    for (pattern, matching, other) in [
        (r"^\d\w$", "1a", "١a"),
        (r"^\s$", "\u{2007}", "\u{85}"),
        (r"a\b", "aé", "ab"),
        (r"^[\w-.]+$", "a-.", "a/"),
        (r"^[+-\d]$", "-", "A"),
        (r"^[[&&]$", "&", "a"),
        (r"^[^]$", "\n", ""),
        (r"^\<.\>$", "<a>", "<\r>"),
        (r"(?<!a)\_", "b_", "a_"),
        (r"^(?=\p{L}).$", "é", "1"),
        (r"(?i)^ab$", "AB", "AC"),
        (r"^(a+)+$", "aa", &format!("{}!", "a".repeat(100))),
    ] {
        let verdicts = [matching, other].map(|it| Pattern::new(pattern).is_match(it));
        assert_eq!(verdicts, [Some(true), Some(false)], "{pattern}");
    }
    assert_eq!(Pattern::new("^(?!b)(a+)+$").is_match(&format!("{}!", "a".repeat(100))), None);
}

#[test]
fn a_schema_is_printed_as_by_jackson() {
    let text = r#"{ "b": 1, "￮": [1.50, 1e2, -0.0, 12.5e-9, 0.000001], "😀": "\u001f\/\u00e9\n",
        "b": {"z": 100000000000000000001, "a": null} }"#;
    let source = Source::new("JSON", text);
    let [numbers, text] = [r#""￮":[1.50,1E+2,0.0,1.25E-8,0.000001]"#, r#""😀":"\u001F/é\n""#];
    let sorted = format!(r#"{{"b":{{"a":null,"z":100000000000000000001}},{text},{numbers}}}"#);
    assert_eq!(normalize(&source), Ok(sorted));
    let unsorted = format!(r#"{{"b":{{"z":100000000000000000001,"a":null}},{numbers},{text}}}"#);
    assert_eq!(formatted(&source), Ok(unsorted));
}

#[test]
fn a_malformed_keyword_is_refused_with_its_place() {
    for (schema, words) in [
        (json!({"properties": {"a": {"type": "text"}}}), "#/properties/a, type cannot be \"text\""),
        (json!({"definitions": {"a": {"minLength": -1}}}), "#/definitions/a, minLength"),
        (json!({"items": 5}), "#/items, a schema is an object"),
        (json!({"multipleOf": 0}), "multipleOf"),
        (json!({"minimum": 1, "exclusiveMinimum": true}), "another draft"),
        (json!({"$schema": DRAFT_2020, "items": [{}]}), "another draft"),
        (json!({"not": {"$ref": "#/definitions/a"}}), "$ref #/definitions/a is not in"),
    ] {
        let error = Codec::new(&source(&schema)).err().unwrap_or_default();
        assert!(error.contains(words), "{schema}: {error}");
    }
}

#[test]
fn references_are_resolved_from_their_own_document() {
    let properties = json!({
        "far": {"$ref": "lib/a.json#/$defs/name"},
        "rule": {"$ref": "http://json-schema.org/draft-07/schema#"},
        "loop": {"$ref": "#/properties/loop"},
    });
    let mut source = source(&json!({"$id": "https://example.com/s/r", "properties": properties}));
    source.import("b.json", r#"{"type":"null"}"#);
    source.import("lib/b.json", r#"{"type":"string"}"#);
    source.import("lib/a.json", r#"{"definitions":{"name":{"$ref":"b.json"}}}"#);
    let codec = Codec::new(&source).expect("a schema");
    codec.encode(r#"{"far":"a","rule":{"type":"null"}}"#).expect("a valid record");
    for (record, word) in [
        (r#"{"far":null}"#, "string"),
        (r#"{"rule":{"type":1}}"#, "draft-07"),
        (r#"{"loop":1}"#, "never end"),
    ] {
        assert!(codec.encode(record).is_err_and(|it| it.contains(word)), "{record}");
    }
}

#[test]
fn the_lenient_policy_lets_properties_come_and_go_but_not_change() {
    let open = |properties: Value| json!({"type": "object", "properties": properties});
    let with = |mut schema: Value, keyword: &str, value: Value| {
        schema[keyword] = value;
        schema
    };
    let closed = |properties| with(open(properties), "additionalProperties", json!(false));
    let required = |b| with(open(json!({"b": b})), "required", json!(["b"]));
    let [text, number] = [json!({"type": "string"}), json!({"type": "number"})];
    let union = |a: &Value| json!({"oneOf": [open(json!({"a": a})), required(text.clone())]});
    for (old, new, is_accepted) in [
        (open(json!({"a": text})), open(json!({"b": text})), true),
        (closed(json!({"a": text})), closed(json!({})), true),
        (open(json!({"a": text})), closed(json!({"a": text})), true),
        (open(json!({})), required(json!({"default": 1})), true),
        (open(json!({})), required(json!({})), false),
        (open(json!({"a": text})), open(json!({"a": number})), false),
        (union(&text), union(&number), false),
        (with(open(json!({})), "additionalProperties", number), open(json!({"a": text})), false),
    ] {
        assert!(!problems(&old, &new, false).is_empty(), "{old} to {new}");
        assert_eq!(problems(&old, &new, true).is_empty(), is_accepted, "{old} to {new}");
    }
}

#[test]
fn a_union_of_recursive_types_is_compared_within_the_limit() {
    let with = |kind: &str| {
        let branch = |at: usize| {
            let size = json!({"type": if at == 20 { kind } else { "integer" }});
            json!({"type": "object", "required": ["kind"], "properties": {"kind": {"const": at},
                "args": {"items": {"$ref": "#"}}, "next": {"$ref": "#"}, "size": size}})
        };
        json!({"oneOf": Vec::from_iter((0..40).map(branch))})
    };
    assert_eq!(problems(&with("integer"), &with("number"), false), "");
    assert!(problems(&with("number"), &with("integer"), false).contains("'size'"));
}

#[test]
fn many_choices_and_paths_are_not_tried_in_every_combination() {
    let choices = |most: usize| {
        let choice = |at: usize| {
            let limited = |name| json!({"properties": {format!("{name}{at}"): {"maximum": most}}});
            json!({"anyOf": [limited("a"), limited("b")], "then": limited("c"),
                "if": {"required": [at.to_string()]}})
        };
        json!({"allOf": Vec::from_iter((0..30).map(choice))})
    };
    let paths = |most: usize| {
        let level = |at: usize| {
            let next = json!({"$ref": format!("#/definitions/{}", at + 1)});
            (at.to_string(), json!({"properties": {"a": next, "b": next}}))
        };
        let mut levels = Map::from_iter((0..60).map(level));
        levels.insert("60".to_owned(), json!({"maximum": most}));
        json!({"$ref": "#/definitions/0", "definitions": levels})
    };
    for schema in [&choices as &dyn Fn(usize) -> Value, &paths] {
        assert_eq!(problems(&schema(1), &schema(2), false), "");
        assert!(problems(&schema(2), &schema(1), false).contains("maximum"));
    }
}

#[test]
fn a_chain_of_references_may_be_longer_than_the_stack_allows() {
    let chain = |most: usize| {
        let link = |at: usize| {
            (at.to_string(), json!({"items": {"$ref": format!("#/definitions/{}", at + 1)}}))
        };
        let mut links = Map::from_iter((0..2_000).map(link));
        links.insert("2000".to_owned(), json!({"maximum": most}));
        json!({"$ref": "#/definitions/0", "definitions": links})
    };
    let both = move || [(1, 2), (2, 1)].map(|it| problems(&chain(it.0), &chain(it.1), false));
    // The worker has the stack of a main thread.
    let thread = std::thread::Builder::new().stack_size(8 << 20).spawn(both).expect("a thread");
    let [wider, narrower] = thread.join().expect("no panic");
    assert!(wider.is_empty() && narrower.contains("maximum"), "{wider}; {narrower}");
}

#[test]
fn a_field_takes_a_value_whatever_its_neighbours_are() {
    let order = json!({"required": ["id"], "properties": {"count": {"type": "integer"}}});
    let schema = json!({"items": {"oneOf": [{"type": "null"}, order, {"required": ["other"]}]}});
    let codec = Codec::new(&source(&schema)).expect("a schema");
    let path = [None, Some("count".to_owned())];
    assert_eq!(["5", "\"5\""].map(|it| codec.takes(&path, it)), [true, false]);
}

#[test]
fn a_comparison_that_would_not_end_is_refused() {
    // To see that nine pigeons do not fit in eight holes takes exponential time.
    let sits = |pigeon: usize, hole: usize| json!({"required": [format!("{pigeon} in {hole}")]});
    let mut rules = Vec::new();
    for pigeon in 0..9 {
        rules.push(json!({"anyOf": Vec::from_iter((0..8).map(|hole| sits(pigeon, hole)))}));
        for (other, hole) in (0..pigeon).flat_map(|it| (0..8).map(move |hole| (it, hole))) {
            rules.push(json!({"not": {"allOf": [sits(pigeon, hole), sits(other, hole)]}}));
        }
    }
    let old = json!({"type": "object", "allOf": rules});
    assert!(problems(&old, &json!(false), false).contains("too complex"));
}

#[test]
fn invented_records_keep_look_aheads_and_exact_steps() {
    let properties = json!({
        "secret": {"type": "string", "pattern": r"^(?=.*[A-Z])(?=.*\d)[A-Za-z\d]{8,}$"},
        "share": {"type": "number", "minimum": 0.1, "maximum": 0.9, "multipleOf": 0.07},
        "day": {"type": "string", "format": "date"},
    });
    let schema = json!({"$schema": DRAFT_2020, "properties": properties});
    let codec = Codec::new(&source(&schema)).expect("a schema");
    let mut state = 1_u64;
    let mut random = || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        state.rotate_right(32)
    };
    for _ in 0..20 {
        let record = codec.invent(&mut Dice::new(&mut random)).expect("a record");
        let record: Value = serde_json::from_str(&record).expect("JSON");
        let has = |name: &str, test: fn(char) -> bool| record[name].to_string().contains(test);
        assert!(has("secret", char::is_numeric) && has("day", |it| it == '-'), "{record}");
        assert!(record["share"].is_f64() && record["share"].to_string().len() <= 4, "{record}");
    }
}
