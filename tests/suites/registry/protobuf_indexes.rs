//! The indexes of a Protobuf record name the writer's message, however a client counts maps.

use base64::{Engine, engine::general_purpose::STANDARD};
use millrace_tests::{kernel::Signal, port::free_port, registry::LISTENER};

use super::*;

/// What Confluent's registry stores for the fixture's descriptor if it normalizes.
const NORMALIZED: &str = "syntax = \"proto3\";

message Event {
  map<string, string> labels = 1;

  message Paid {
    int32 paid = 1;
  }
  message Refunded {
    int32 refunded = 1;
  }
}
";

const BOTH: &str = "{\"paid\":7}\n{\"refunded\":7}\n";

/// Three spellings of a message with a map, `Paid` and `Refunded`, as 0.7.0 has stored them, and
/// the records that it has written with each.
fn released() -> Value {
    serde_json::from_str(include_str!("protobuf-0.7.0.json")).expect("JSON")
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a text")
}

fn schema(text: &str) -> Value {
    json!({"schemaType": "PROTOBUF", "schema": text})
}

/// A line with a record of the nested message `index`, whose first field is 7.
fn record(id: i64, index: u8) -> String {
    let id = u8::try_from(id).expect("a low ID");
    String::from_iter([0, 0, 0, 0, id, 4, 0, 2 * index, 8, 7, b'\n'].map(char::from))
}

fn decoded(broker: &Broker, registry: &Registry, topic: &str, records: &str) -> String {
    run(broker, &format!("topics create --topic {topic} --partitions 1"), "");
    run(broker, &format!("produce {topic}"), records);
    let options = format!("--from-beginning --exit-at-end --decode --registry {}", registry.url());
    run(broker, &format!("consume {topic} {options}"), "")
}

/// The indexes of `Paid` and `Refunded` in a text, among the words that a client counts.
fn indexes_in(text: &str, counted: &[&str]) -> [usize; 2] {
    let words = Vec::from_iter(text.split_whitespace());
    let names = words.windows(2).filter(|it| counted.contains(&it[0])).skip(1);
    ["Paid", "Refunded"].map(|name| names.clone().position(|it| it[1] == name).expect(name))
}

/// Java and Go parse the text, and the other clients ask for the descriptor.
#[track_caller]
fn assert_all_clients_find(registry: &Registry, id: i64, expected: [usize; 2]) {
    let served = registry.get(&format!("/schemas/ids/{id}"));
    let served = text(&served["schema"]);
    assert_eq!(indexes_in(served, &["message"]), expected, "Java: {served}");
    assert_eq!(indexes_in(served, &["message", "map<string,"]), expected, "Go: {served}");
    assert!(!served.contains("map_entry"), "Go's parser refuses that: {served}");
    assert_descriptor_has(registry, id, expected);
}

#[track_caller]
fn assert_descriptor_has(registry: &Registry, id: i64, expected: [usize; 2]) {
    let served = registry.get(&format!("/schemas/ids/{id}?format=serialized"));
    let bytes = STANDARD.decode(text(&served["schema"])).expect("Base64");
    // A name follows its tag and its length.
    let place = |name: &str| {
        let field = [&[10, u8::try_from(name.len()).expect("short")], name.as_bytes()].concat();
        bytes.windows(field.len()).position(|it| it == field)
    };
    let all = ["LabelsEntry", "LabelsEntry_Placeholder", "Paid", "Refunded"].map(place);
    let index = |at: usize| all.iter().flatten().filter(|it| Some(**it) < all[at]).count();
    assert_eq!([index(2), index(3)], expected);
}

#[test]
fn every_client_finds_the_message_that_follows_a_map() {
    let console = format!("127.0.0.1:{}", free_port());
    let options = Options::default().with_shards(1).with("millrace.metrics.listener", &console);
    let (broker, registry) =
        Registry::start(options.with("millrace.console.records.enable", "true"));
    for it in released()["schemas"].as_array().expect("a list") {
        let (subject, sent) = (text(&it["subject"]), schema(text(&it["sent"])));
        let id = registry.register(subject, &sent);
        assert_all_clients_find(&registry, id, [1, 2]);
        assert_eq!(decoded(&broker, &registry, subject, &(record(id, 1) + &record(id, 2))), BOTH);
        for format in ["", "?format=serialized"] {
            let served = registry.get(&format!("/schemas/ids/{id}{format}"));
            assert_eq!(registry.register(subject, &served), id, "{served}");
        }
    }
    let produce = "produce descriptor --schema descriptor --message Refunded --registry";
    run(&broker, &format!("{produce} {}", registry.url()), "{\"refunded\":7}\n");
    let all = run(&broker, "consume descriptor --from-beginning --exit-at-end", "");
    assert_eq!(all, [1, 2, 2].map(|it| record(1, it)).concat());
    let page =
        minreq::get(format!("http://{console}/console/records?name=descriptor&ranges=0:0:1"));
    let page = page.with_header("X-Requested-With", "test").send().expect("the console");
    assert!(page.as_str().expect("text").contains(&STANDARD.encode("{\"paid\":7}")));

    // Java prints its fields first, and does not count their maps.
    let id = registry.register("descriptor", &schema(NORMALIZED));
    assert_eq!(id, 4, "the same indexes name other messages");
    assert_all_clients_find(&registry, id, [0, 1]);
    assert_eq!(decoded(&broker, &registry, "text", &(record(id, 0) + &record(id, 1))), BOTH);
}

#[test]
fn a_normalized_text_counts_no_maps_and_a_descriptor_keeps_its_indexes() {
    let (broker, registry) = start();
    for it in released()["schemas"].as_array().expect("a list") {
        let (subject, sent) = (text(&it["subject"]), schema(text(&it["sent"])));
        let plain = registry.register(subject, &sent);
        let register = format!("POST /subjects/{subject}/versions?normalize=true");
        let id = registry.done(&register, &sent)["id"].as_i64().expect("an ID");
        assert_eq!(id == plain, subject == "descriptor");
        let first = u8::from(subject == "descriptor");
        assert_all_clients_find(&registry, id, [first, first + 1].map(usize::from));
        let records = record(id, first) + &record(id, first + 1);
        assert_eq!(decoded(&broker, &registry, subject, &records), BOTH);
        registry.done(&format!("PUT /config/{subject}"), &json!({"normalize": true}));
        assert_eq!(registry.register(subject, &sent), id);
    }
}

/// A registry that starts with these lines in its topic.
fn start_with(lines: &[&str]) -> (Broker, Registry) {
    let mut broker = Broker::start(Options::default().with_shards(1));
    let create = "topics create --topic _schemas --partitions 1 --config cleanup.policy=compact";
    run(&broker, create, "");
    run(&broker, "produce _schemas --property parse.key=true", &lines.join("\n"));
    let registry = Registry::default();
    broker.stop(Signal::Terminate);
    broker.restart_with(&[(LISTENER, registry.address())]);
    (broker, registry)
}

#[test]
fn schemas_and_records_of_the_first_release_keep_their_ids_and_their_meaning() {
    let released = released();
    let topic = released["topic"].as_array().expect("a list");
    let (broker, registry) = start_with(&Vec::from_iter(topic.iter().map(text)));
    for it in released["schemas"].as_array().expect("a list") {
        let subject = text(&it["subject"]);
        assert_eq!(decoded(&broker, &registry, subject, text(&it["records"])), it["decoded"]);
        let id = registry.register(subject, &schema(text(&it["sent"])));
        assert_eq!(id, it["id"]);
        assert_descriptor_has(&registry, id, [1, 2]);
        let served = registry.get(&format!("/schemas/ids/{id}"));
        assert_eq!(registry.register(subject, &served), id);
        if subject != "descriptor" {
            assert_eq!(served["schema"], it["sent"], "Java may have written with this text");
        }
    }
    assert_all_clients_find(&registry, 1, [1, 2]);
}

#[test]
fn what_confluent_has_normalized_is_found_and_read() {
    let with_enum =
        format!("{NORMALIZED}enum Sign {{\n  MINUS = -1;\n  NONE = 0;\n  PLUS = 1;\n}}\n");
    let key = r#"{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}"#;
    let value = json!({
        "subject": "s", "version": 1, "id": 1, "schemaType": "PROTOBUF", "schema": with_enum,
    });
    let (broker, registry) = start_with(&[&format!("{key}\t{value}")]);
    assert_eq!(decoded(&broker, &registry, "t", &(record(1, 0) + &record(1, 1))), BOTH);
    assert_descriptor_has(&registry, 1, [0, 1]);
    let own = protobuf(
        "enum Sign { NONE = 0; PLUS = 1; MINUS = -1; }
        message Event {
          message Paid { int32 paid = 1; } map<string, string> labels = 1;
          message Refunded { int32 refunded = 1; }
        }",
    );
    registry.assert_refuses("POST /subjects/s", &own, 40403, "");
    let found = registry.done("POST /subjects/s?normalize=true", &own);
    assert_eq!((&found["id"], text(&found["schema"])), (&json!(1), with_enum.as_str()));
}
