//! Records are what their flags and files say, byte for byte, or the load is refused.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use millrace_tests::{cluster::eventually, cluster_records::librdkafka};
use rdkafka::{
    Message, Offset, TopicPartitionList,
    consumer::{BaseConsumer, Consumer},
    message::OwnedMessage,
    producer::{BaseProducer, BaseRecord, Producer},
};

use super::*;

const SHORT: &str = "run --duration=1 --warmup=0";

impl Shop {
    /// The first `count` records of a topic with three partitions, as librdkafka reads them.
    fn records(&self, topic: &str, count: usize) -> Vec<OwnedMessage> {
        let consumer: BaseConsumer =
            librdkafka(&self.bootstrap).set("group.id", "none").create().expect("valid");
        let mut all = TopicPartitionList::new();
        for partition in 0..3 {
            all.add_partition_offset(topic, partition, Offset::Beginning).expect("valid");
        }
        consumer.assign(&all).expect("valid");
        let mut records = Vec::new();
        eventually("all records are read", || {
            let next = || consumer.poll(Duration::from_millis(20))?.ok().map(|it| it.detach());
            records.extend(std::iter::from_fn(next));
            (records.len() >= count).then_some(())
        });
        records
    }

    /// The values that a dry run prints.
    fn preview(&self, flags: &[&str]) -> Vec<String> {
        let output = self.attempt("run --dry-run", flags);
        assert!(output.status.success(), "{output:?}");
        let printed = String::from_utf8_lossy(&output.stdout);
        printed.lines().filter_map(|it| it.strip_prefix("  value: ")).map(str::to_owned).collect()
    }
}

fn avro_record(fields: &[(&str, Value)]) -> Value {
    let fields = fields.iter().map(|(name, kind)| json!({"name": name, "type": kind}));
    json!({"type": "record", "name": "Row", "fields": Value::from_iter(fields)})
}

#[test]
fn a_flag_from_an_unset_variable_is_refused() {
    let (_broker, _, shop) = start();
    let flags = "value-template key-template csv-file csv-separator schema key-schema message \
        reply-topic watch-group match reply-match payload-file payload-topic rate-steps \
        record-sizes trace load client-version registry workers";
    for flag in flags.split(' ') {
        let said = shop.refusal("run --dry-run", &[&format!("--{flag}"), ""]);
        assert!(said.contains(&format!("--{flag} is empty")), "{said}");
    }
    for command in ["run", "sweep", "knee --max-latency-ms=9"] {
        let line = format!("bench {command} --dry-run --topic= -b {}", shop.bootstrap);
        let said = failed(&Vec::from_iter(line.split(' ')), "");
        assert!(said.contains("--topic is empty"), "{said}");
    }
}

#[test]
fn a_template_gives_valid_json_unless_its_name_or_a_flag_says_text() {
    let (_broker, _, shop) = start();
    let csv = format!("--csv-file={}", shop.save("names.csv", "name\n\"a \"\"b\"\"\"\n"));
    let commented = "// An order\n{\"to\": \"{{csv name}}\"}";
    let [json, suffixed, unnamed, text] =
        ["order.JSON", "order.json.tmpl", "order", "order.txt"].map(|it| shop.save(it, commented));
    let words = shop.save("words.json", "to \"{{csv name}}\"");
    for template in [&json, &suffixed, &unnamed, &words, commented, "[\"{{csv name}}\",]"] {
        for flag in ["--value-template", "--key-template"] {
            let said = shop.refusal("run --dry-run", &[flag, template, &csv]);
            assert!(said.contains("line 1: the template does not give valid JSON"), "{said}");
        }
    }
    let first =
        |flags: &[&str]| shop.preview(&[&[&*csv, "--value-template"], flags].concat()).remove(0);
    assert!(first(&[&text]).ends_with(r#"{"to": "a "b""}"#));
    assert_eq!(first(&["[INFO] {{csv name}}", "--value-format=text"]), r#"[INFO] a "b""#);
    assert_eq!(first(&["<a b=\"c\">{{csv name}}</a>"]), r#"<a b="c">a "b"</a>"#);
    assert_eq!(first(&[&shop.save("name.json", "\"{{csv name}}\"")]), r#""a \"b\"""#);

    let message = format!("--payload-file={}", shop.save("message.dat", "\n\x03abc\n\x03def"));
    assert!(shop.refusal("run --dry-run", &[&message]).contains("rename it to .txt or to .bin"));
    let files = [("message.pb", "\n\n0123456789"), ("rows.jsonl", "[1,2]")];
    for (name, value) in files {
        let file = format!("--payload-file={}", shop.save(name, value));
        shop.measure(&format!("{SHORT} --rate=1"), &[&file]);
    }
    let mut sent =
        Vec::from_iter(shop.records("orders", 2).iter().map(|it| it.payload().map(Vec::from)));
    sent.sort();
    assert_eq!(sent, files.map(|it| Some(it.1.into())));
}

#[test]
fn a_cell_gets_the_type_of_its_field() {
    let (_broker, registry, shop) = start();
    let logical = |kind: &str, name: &str| json!({"type": kind, "logicalType": name});
    let price = json!({"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2});
    let avro = avro_record(&[
        ("day", json!(["null", logical("int", "date")])),
        ("at", logical("long", "timestamp-millis")),
        ("note", json!(["null", "string"])),
        ("zip", json!("string")),
        ("count", json!(["null", "int"])),
        ("price", json!([price, "null"])),
    ]);
    registry.register("avro", &json!({"schema": avro.to_string()}));
    let proto = "syntax = \"proto3\"; import \"google/protobuf/timestamp.proto\"; message Row {
        optional string day = 1; google.protobuf.Timestamp at = 2; optional string note = 3;
        string zip = 4; optional int32 count = 5; optional double price = 6; }";
    registry.register("proto", &json!({"schemaType": "PROTOBUF", "schema": proto}));
    let nullable = |kind: &str| json!({"type": [kind, "null"]});
    let properties = json!({"day": nullable("string"), "at": {"type": "string"},
        "note": {"oneOf": [{"type": "null"}, {"type": "string"}]}, "zip": {"type": "string"},
        "count": nullable("integer"), "price": nullable("number")});
    let schema = json!({"properties": properties, "required": ["zip", "at"]}).to_string();
    registry.register("json", &json!({"schemaType": "JSON", "schema": schema}));
    let rows = "day,at,note,zip,count,price\n2027-02-01,2027-02-01T13:30:05+01:00,hi,007,3,1.50\n\
        ,1970-01-01T00:00:01Z,,,,\n";
    let template = r#"--value-template={"day": "{{csv day}}", "at": "{{csv at}}",
        "note": "{{csv note}}", "zip": {{csv zip}}, "count": "{{csv count}}",
        "price": "{{csv price}}"}"#;
    let at = format!("--registry={}", registry.url());
    let csv = format!("--csv-file={}", shop.save("rows.csv", rows));
    for subject in ["avro", "proto", "json"] {
        shop.measure(&format!("{SHORT} --rate=2 --schema={subject}"), &[template, &at, &csv]);
    }
    let printed = shop.done(&format!("consume orders --from-beginning -e --decode {at}"));
    let mut lines = Vec::from_iter(printed.lines());
    lines.sort_unstable();
    let expected = [
        r#"{"at":"1970-01-01T00:00:01Z","zip":""}"#,
        r#"{"day":"2027-02-01","at":"2027-02-01T12:30:05Z","note":"hi","zip":"007","count":3,"#,
        r#"{"day":"2027-02-01","at":"2027-02-01T13:30:05+01:00","note":"hi","zip":"007","count":3"#,
        r#"{"day":null,"at":"1970-01-01T00:00:01Z","note":null,"zip":"","count":null,"price":null"#,
        r#"{"day":null,"at":1000,"note":null,"zip":"","count":null,"price":null}"#,
        concat!(
            r#"{"day":{"int":20850},"at":1801485005000,"note":{"string":"hi"},"zip":"007","#,
            r#""count":{"int":3},"price":{"bytes":1.50}}"#
        ),
    ];
    let is_expected = lines.iter().zip(expected).all(|(line, start)| line.starts_with(start));
    assert!(is_expected && lines.len() == expected.len(), "{printed}");
    for (from, to, cause) in [
        ("1.50", "\"1,50\"", "line 2 of --csv-file, the price"),
        ("\n2027-02-01", "\n01/02/2027", "such as 2027-01-31"),
        ("\n2027-02-01", "\n46419", "such as 2027-01-31"),
        ("1970-01-01T00:00:01Z,", ",hi", "line 3 of --csv-file, the at"),
    ] {
        shop.save("rows.csv", rows.replace(from, to));
        let said = shop.refusal("run --dry-run --schema=avro", &[template, &at, &csv]);
        assert!(said.contains(cause), "{said}");
    }
}

#[test]
fn keys_go_to_the_partitions_of_a_real_librdkafka() {
    let (_broker, _, shop) = start();
    let names = ["", "murmur2_random", "fnv1a_random", "consistent", "murmur2", "fnv1a"];
    let keys = names.map(|name| Vec::from_iter((1..=30).map(|it| format!("{name}é{it}"))));
    std::thread::scope(|scope| {
        for name in names {
            let setting = format!("--producer-property=partitioner={name}");
            let own = Shop { bootstrap: shop.bootstrap.clone(), folder: fresh_folder("keys") };
            let line =
                format!("{SHORT} --rate=30 --client=librdkafka --key-template={name}é{{{{seq}}}}");
            scope.spawn(move || own.measure(&line, &[&*setting][..usize::from(!name.is_empty())]));
        }
    });
    for (name, keys) in names.iter().zip(&keys) {
        let mut config = librdkafka(&shop.bootstrap);
        if !name.is_empty() {
            config.set("partitioner", *name);
        }
        let producer: BaseProducer = config.create().expect("valid");
        for key in keys {
            producer.send(BaseRecord::to("confirmations").key(key).payload("")).expect("room");
        }
        producer.flush(Duration::from_secs(120)).expect("the broker runs");
    }
    let places = |topic| {
        let records = shop.records(topic, 30 * names.len());
        BTreeMap::from_iter(records.iter().map(|it| (it.key().map(Vec::from), it.partition())))
    };
    assert_eq!(places("orders"), places("confirmations"));

    let flags = ["--key-template=a", "--producer-property=socket.nagle.disable=true"];
    let said = shop.attempt("run --dry-run", &flags).stderr;
    let said = String::from_utf8_lossy(&said);
    assert!(said.contains("has no effect") && !said.contains("--driver"), "{said}");
}

#[test]
fn long_keys_are_skewed_and_shared_with_the_value_and_follow_the_seed() {
    let (_broker, _, shop) = start();
    let flags = [
        "--key-template={{user = number 1 1000 skew 2}}",
        r#"--value-template={"n": {{seq %04d}}, "user": {{user}}, "year": {{time %Y}},
            "pay": "{{weighted card:9,cash:1,never:0}}"}"#,
    ];
    for producers in [1, 3] {
        shop.measure(
            &format!("{SHORT} --rate=600 --key-format=long --producers={producers}"),
            &flags,
        );
    }
    let mut by_number = BTreeMap::new();
    for record in shop.records("orders", 1_200) {
        let key =
            i64::from_be_bytes(record.key().and_then(|it| it.try_into().ok()).expect("a long"));
        let value: Value =
            serde_json::from_slice(record.payload().expect("a value")).expect("JSON");
        assert!(value["user"] == key && value["year"].as_str().is_some_and(|it| it.len() == 4));
        let drawn = (key, value["pay"] == "card", value["pay"] == "never");
        let number = value["n"].as_str().expect("digits").to_owned();
        assert!(by_number.insert(number, drawn).is_none_or(|it| it == drawn), "{value}");
    }
    assert!(by_number.len() == 600 && by_number.contains_key("0001"));
    let count = |is: fn(&&(i64, bool, bool)) -> bool| by_number.values().filter(is).count();
    let counts = [count(|it| it.0 == 1), count(|it| it.0 == 2), count(|it| it.1), count(|it| it.2)];
    let is_near =
        counts.iter().zip([365, 91, 540, 0]).all(|(it, mean)| it.abs_diff(mean) <= mean / 4);
    assert!(is_near && counts[2] < 580, "{counts:?}");
}

#[test]
fn a_lost_tombstone_with_a_long_key_is_counted() {
    let (_broker, _, shop) = start();
    let dropped = Arc::new(AtomicU64::new(0));
    let count = dropped.clone();
    let drops_tombstones: service::Answer = Box::new(move |_, record| {
        if record.payload().is_some() {
            return vec![(Duration::ZERO, record)];
        }
        count.fetch_add(1, Relaxed);
        Vec::new()
    });
    let _service = Service::start(&shop.bootstrap, drops_tombstones);
    let line = format!("{SHORT} --rate=100 --key-format=long --tombstones=0.3 --reply-timeout=4");
    let target = shop.measure(&line, &["--reply-topic=confirmations", "--value-template=a"]);
    let sent = shop.records("orders", 100);
    let tombstones = sent.iter().filter(|it| it.payload().is_none()).count() as u64;
    assert!(sent.iter().all(|it| it.key().is_some_and(|it| it.len() == 8)));
    assert!((15..45).contains(&tombstones), "{tombstones}");
    eventually("the service gets them", || (dropped.load(Relaxed) == tombstones).then_some(()));
    // On a slow host, some replies may also come too late.
    let [answered, unanswered, _] = counts(&target);
    assert!(answered + unanswered == 100 && unanswered >= tombstones, "{target:?}");

    let line = line.replace("timeout=4", "timeout=120").replace("0.3", "1");
    assert_eq!(counts(&shop.measure(&line, &["--reply-topic=orders"])), [100, 0, 0]);
}

#[test]
fn a_schema_file_gives_plain_records_or_those_of_a_registry() {
    let (_broker, _, shop) = start();
    let inner = shop.save("inner.avsc", avro_record(&[("a", json!("long"))]).to_string());
    let outer = json!({"type": "record", "name": "O", "fields": [{"name": "in", "type": "Row"}]});
    let avro = format!("{},{inner}", shop.save("outer.avsc", outer.to_string()));
    let inner = shop.save("inner.proto", "syntax = \"proto3\"; message Row { int64 a = 1; }");
    let outer =
        "syntax = \"proto3\"; import \"inner.proto\"; message N {} message O { Row in = 1; }";
    let proto = format!("{},{inner}", shop.save("outer.proto", outer));
    let inner = shop.save("inner.json", r#"{"required": ["a"]}"#);
    let outer = r#"{"properties": {"in": {"$ref": "inner.json"}}}"#;
    let json = format!("{},{inner}", shop.save("outer.json", outer));
    let cases: [(&str, &str, &[u8]); 5] = [
        (&avro, "", b"\x36"),
        (&avro, " --schema-id=258", b"\0\0\0\x01\x02\x36"),
        (&proto, " --message=O", b"\x0a\x02\x08\x1b"),
        (&proto, " --message=O --schema-id=7", b"\0\0\0\0\x07\x02\x02\x0a\x02\x08\x1b"),
        (&json, "", br#"{"in":{"a":27}}"#),
    ];
    std::thread::scope(|scope| {
        for (at, (files, flags, _)) in cases.into_iter().enumerate() {
            let own = Shop { bootstrap: shop.bootstrap.clone(), folder: fresh_folder("files") };
            let line = format!("{SHORT} --rate=2 --key-template={at}{flags}");
            let template = r#"--value-template={"in": {"a": 27}}"#;
            scope.spawn(move || own.measure(&line, &["--schema-file", files, template]));
        }
    });
    for record in shop.records("orders", 2 * cases.len()) {
        let at = usize::from(record.key().expect("a key")[0] - b'0');
        assert_eq!(record.payload(), Some(cases[at].2), "{:?}", cases[at]);
    }
    for (files, cause) in [
        (&*json, "the field 'in.a' is required"),
        (&shop.path("outer.proto"), "name each file that it uses"),
        (&shop.save("avro.json", avro_record(&[]).to_string()), "Avro needs .avsc"),
        (&shop.save("schema.txt", "\"long\""), "must end in .avsc"),
    ] {
        let said = shop.refusal("run", &["--schema-file", files, r#"--value-template={"in": {}}"#]);
        assert!(said.contains(cause), "{said}");
    }
}

#[test]
fn replies_are_decoded_with_a_schema_file_of_their_own() {
    let (_broker, _, shop) = start();
    // Both messages have the same bytes, so only the names tell which one has decoded a reply.
    let text =
        "syntax = \"proto3\"; message Order { int64 id = 1; } message Reply { int64 to = 1; }";
    let proto = shop.save("shop.proto", text);
    let [order, reply] = ["id", "to"].map(|it| {
        shop.save(&format!("{it}.avsc"), avro_record(&[(it, json!("long"))]).to_string())
    });
    let line = format!(
        "{SHORT} --rate=10 --reply-topic=orders --reply-timeout=120 --match=field:id \
         --reply-match=field:to"
    );
    for (order, reply, flag) in
        [(&proto, &proto, "--reply-message=Reply"), (&order, &reply, "--schema-id=5")]
    {
        let flags = ["--schema-file", order, "--reply-schema-file", reply, flag];
        assert_eq!(counts(&shop.measure(&line, &flags)), [10, 0, 0], "{flag}");
    }
}
