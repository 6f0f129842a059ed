//! The records that the console's requests return, and the requests that it refuses.

use std::{
    io::{Read, Write},
    net::TcpStream,
};

use base64::{Engine, prelude::BASE64_STANDARD};
use millrace_net::client::{
    admin::Admin,
    config::{ClientConfig, ProducerConfig},
    producer::ProducerRecord,
    transaction::{TransactionConfig, TransactionalProducer},
};
use millrace_tests::{
    broker::Broker,
    cluster::eventually,
    kernel::{self, Signal},
    wire::Connection,
};
use serde_json::{Value, json};

use super::{Listener, RECORDS, producer, record, start_broker, start_cluster};

/// A single node that shows records, with the topic `t` of two partitions.
fn start(settings: &[(&str, &str)]) -> (Broker, Listener) {
    let (broker, listener) = start_broker(&[&[RECORDS], settings].concat());
    Connection::open(broker.address()).and_then(|mut it| it.create_topic("t", 2)).expect("made");
    eventually("it has the topic", || (listener.ask("topics")["total"] == 1).then_some(()));
    (broker, listener)
}

fn bytes(field: &Value) -> Vec<u8> {
    BASE64_STANDARD.decode(field["base64"].as_str().expect("a field")).expect("Base64")
}

/// Asks for records until the first range has no problem, such as a call that has timed out.
fn read(listener: &Listener, path: &str) -> Value {
    listener.ask_until(path, |it| it["reached"][0]["problem"].is_null())
}

/// Reads one range to its end as the page does. Returns the records and the skipped batches.
fn scan(
    listener: &Listener,
    topic: &str,
    (mut from, to): (i64, i64),
    more: &str,
) -> [Vec<Value>; 2] {
    let [mut records, mut skipped] = [Vec::new(), Vec::new()];
    while from < to {
        let step = read(listener, &format!("records?name={topic}&ranges=0:{from}:{to}&{more}"));
        let reached = step["reached"][0]["from"].as_i64().expect("an offset");
        assert!(reached > from, "{step}");
        records.extend(step["records"].as_array().expect("a list").clone());
        skipped.extend(step["skipped"].as_array().expect("a list").clone());
        from = reached;
    }
    [records, skipped]
}

/// The offsets of the records that such a scan finds.
fn offsets(listener: &Listener, topic: &str, range: (i64, i64), more: &str) -> Vec<i64> {
    let [records, skipped] = scan(listener, topic, range, more);
    assert!(skipped.is_empty(), "{skipped:?}");
    records.iter().map(|it| it["offset"].as_i64().expect("an offset")).collect()
}

#[test]
fn records_need_their_setting_a_local_name_and_the_consoles_own_script() {
    let status = |listener: &Listener, method: &str, path: &str, headers: &str| {
        let (mut stream, mut text) =
            (TcpStream::connect(&listener.0).expect("open"), String::new());
        let request = format!("{method} /console/{path} HTTP/1.1\r\n{headers}\r\n\r\n");
        stream
            .write_all(request.as_bytes())
            .and_then(|()| stream.read_to_string(&mut text))
            .expect("a response");
        assert!(!text.to_lowercase().contains("access-control"), "{text}");
        text[9..12].to_owned()
    };
    let (_broker, on) = start(&[("millrace.console.enable", "true")]);
    let (_other, off) = start_broker(&[]);
    for path in ["offsets?name=t", "records?name=t&ranges=0:0:1"] {
        on.ask(path);
        let (code, text) = off.ask_with(&[], path);
        assert!(code == 403 && text.contains(RECORDS.0), "{code} {text}");
        let local = || status(&on, "GET", path, "Host: localhost\r\nX-Requested-With: a");
        assert_eq!(eventually(path, || Some(local()).filter(|it| it != "503")), "200");
        assert_eq!(status(&on, "GET", path, "Host: rebound.example\r\nX-Requested-With: a"), "403");
        assert_eq!(status(&on, "GET", path, "Host: localhost"), "403");
        assert_eq!(status(&on, "OPTIONS", path, "Host: localhost"), "405");
    }
    for path in ["settings?name=t", "group?name=g", "transactions", "acls", "subscriptions"] {
        assert_eq!(status(&on, "GET", path, "Host: rebound.example\r\nX-Requested-With: a"), "403");
    }
    assert_eq!(status(&on, "GET", "topics", "Host: rebound.example"), "200");
    let (many, long) = (["0:0:1"; 65].join(","), "a".repeat(1_025));
    for (path, wanted) in [
        ("offsets?name=missing", 404),
        ("offsets?name=t&partition=2", 404),
        ("offsets?name=t&partition=x", 400),
        ("offsets?name=t&timeMs=-2", 400),
        ("records?name=t", 400),
        ("records?name=t&ranges=-1:0:1", 404),
        ("records?name=t&ranges=0:-1:1", 400),
        ("records?name=t&ranges=0:2:1", 400),
        ("records?name=t&ranges=0:0:99999999999999999999", 400),
        ("records?name=t&ranges=0:9223372036854775806:9223372036854775807", 200),
        ("records?name=t&ranges=0:0:1&key=a&text=b", 400),
        (&format!("records?name=t&ranges={many}"), 400),
        (&format!("records?name=t&ranges=0:0:1&text={long}"), 400),
        ("group?name=missing", 404),
    ] {
        let (code, text) =
            eventually(path, || Some(on.ask_with(&[], path)).filter(|it| it.0 != 503));
        assert_eq!(code, wanted, "{path}: {text}");
    }
    assert_eq!(on.ask("transactions")["total"], 0);
    assert_eq!(on.ask("topics")["total"], 1, "the console has created no topic");
}

#[test]
fn records_are_found_by_offset_time_key_and_text_in_every_codec() {
    let (broker, listener) = start(&[]);
    for (batch, codec) in (0..).zip(["none", "gzip", "snappy", "lz4", "zstd"]) {
        let settings = [("compression.type", codec), ("linger.ms", "10000")];
        let producer = producer(&broker.bootstrap(), &settings);
        for offset in batch * 30..batch * 30 + 30 {
            let (key, trace) = (format!("k{offset}"), format!("trace-{offset}."));
            let value = [b"\xff\xfe", format!("(é {offset})").as_bytes()].concat();
            let (key, timestamp_ms) = (Some(key.as_bytes()), Some(4_000_000 + offset));
            let headers = &[(&b"id"[..], Some(trace.as_bytes())), (b"none", None)];
            let record = ProducerRecord { key, timestamp_ms, headers, ..record("t", 0, &value) };
            producer.send(&record, None).expect("queued");
        }
        producer.flush();
    }
    let found = |range, more| offsets(&listener, "t", range, more);
    assert_eq!(found((0, 150), ""), Vec::from_iter(0..150));
    assert_eq!(found((25, 95), "each=7"), Vec::from_iter(25..95), "steps end inside batches");
    assert_eq!(found((0, 150), "key=k14"), [14], "k140 is another key");
    assert_eq!(
        found((0, 150), "text=k14&each=2"),
        Vec::from_iter([14].into_iter().chain(140..150))
    );
    assert_eq!(found((0, 150), "text=(%C3%A9%2077)"), [77]);
    assert_eq!(found((0, 150), "text=trace-1."), [1], "the text is no pattern");
    let shown = &read(&listener, "records?name=t&ranges=0:149:150")["records"][0];
    assert_eq!(bytes(&shown["value"]), b"\xff\xfe(\xc3\xa9 149)");
    assert_eq!([&shown["timeMs"], &shown["headers"][1][1]], [&json!(4_000_149), &Value::Null]);

    let range = |more: &str| {
        let path = format!("offsets?name=t&partition=0&{more}");
        listener.ask_until(&path, |it| it["problems"][0].is_null())["ranges"].take()
    };
    assert_eq!(range("timeMs=4000100"), json!([{ "partition": 0, "from": 100, "to": 150 }]));
    assert_eq!(range("timeMs=5000000")[0]["from"], 150);
    let mut admin = Admin::connect(ClientConfig::new(broker.bootstrap())).expect("it listens");
    admin.delete_records("t", 0, 145).expect("deleted");
    assert_eq!(range("")[0]["from"], 145);
    assert_eq!(found((3, 150), ""), Vec::from_iter(145..150), "it goes on after deleted records");
    let beyond = listener.ask("records?name=t&ranges=0:150:900")["reached"][0].take();
    assert!(beyond["from"] == 150 && beyond["problem"].is_string(), "{beyond}");
}

#[test]
fn large_records_are_cut_and_a_batch_that_expands_too_far_is_skipped() {
    let (broker, listener) = start(&[("message.max.bytes", "30000000")]);
    let settings = [("compression.type", "zstd"), ("max.request.size", "30000000")];
    let producer = producer(&broker.bootstrap(), &settings);
    let (large, bomb) = ([&vec![b'a'; 900_000][..], b"end"].concat(), vec![0; 17 << 20]);
    let headers = &vec![(&b""[..], None); 1_000];
    let first = ProducerRecord { key: Some(&large), headers, ..record("t", 0, &large) };
    for record in [first, record("t", 0, &bomb), record("t", 0, b"the end")] {
        producer.send_and_wait(&record).expect("stored");
    }
    let [records, skipped] = scan(&listener, "t", (0, 3), "text=end");
    assert_eq!(skipped, [json!({ "partition": 0, "from": 1, "to": 2 })]);
    let sizes = |it: &Value| (it["value"]["size"].as_u64(), bytes(&it["value"]).len());
    assert_eq!(Vec::from_iter(records.iter().map(sizes)), [(Some(900_003), 512), (Some(7), 7)]);
    assert!(records[0].to_string().len() < 5_000 && records[0]["headerCount"] == 1_000);
    let detail = read(&listener, "records?name=t&ranges=0:0:3,0:2:3&detail=true")["records"].take();
    assert_eq!((sizes(&detail[0]), &detail[1]), ((Some(900_003), 64 << 10), &Value::Null));
}

#[test]
fn a_download_has_all_bytes_of_a_key_or_a_value() {
    let (broker, listener) = start(&[]);
    let producer = producer(&broker.bootstrap(), &[]);
    let value: Vec<u8> = (0..=255).cycle().take(200_000).collect();
    let second = ProducerRecord { key: Some(b"<html>"), ..record("t", 1, &value) };
    for record in [record("t", 1, b"first"), second] {
        producer.send_and_wait(&record).expect("stored");
    }
    let get = |query: &str| {
        let url = format!("http://{}/console/download?name=t&partition=1&{query}", listener.0);
        let send = || minreq::get(&url).with_header("X-Requested-With", "console").send();
        eventually(query, || send().ok().filter(|it| it.status_code != 503))
    };
    assert!(get("offset=1&part=value").as_bytes() == value);
    let key = get("offset=1&part=key");
    assert_eq!(
        (key.as_bytes(), key.header("content-disposition")),
        (&b"<html>"[..], Some("attachment"))
    );
    for (query, status) in [
        ("offset=0&part=key", 404),
        ("offset=0&part=headers", 400),
        ("offset=-1&part=value", 400),
        ("offset=9223372036854775807&part=value", 400),
        ("part=value", 400),
    ] {
        assert_eq!(get(query).status_code, status, "{query}");
    }
    let unasked = listener.try_get("/console/download?name=t&partition=1&offset=0&part=value");
    assert_eq!(unasked.map(|it| it.0), Some(403), "it needs the header too");
}

#[test]
fn aborted_and_open_transactions_are_shown_only_on_request() {
    let (broker, listener) = start(&[("transaction.state.log.num.partitions", "1")]);
    let config = ProducerConfig::new(broker.bootstrap());
    let mut producer =
        TransactionalProducer::connect(config, &TransactionConfig::new("pay")).expect("a producer");
    let ends = [TransactionalProducer::commit, TransactionalProducer::abort, |_: &mut _| Ok(())];
    for end in ends {
        producer.begin().and_then(|()| producer.send(&record("t", 0, b"a"), None)).expect("sent");
        producer.flush();
        end(&mut producer).expect("ended");
    }
    let lookup = listener.ask_until("offsets?name=t", |it| it["ranges"][0]["to"] == 4);
    assert_eq!(lookup["held"], 1);
    assert_eq!(offsets(&listener, "t", (0, 4), ""), [0]);
    assert_eq!(offsets(&listener, "t", (0, 5), "uncommitted=true"), [0, 2, 4]);
    let open = listener.ask_until("transactions", |it| it["total"] == 1)["rows"].take();
    let facts = ["id", "state", "partitions"].map(|name| open[0][name].clone());
    assert_eq!(facts, [json!("pay"), json!("Ongoing"), json!(["t-0"])]);
    producer.commit().expect("committed");
    listener.ask_until("transactions", |it| it["total"] == 0 && it["problems"][0].is_null());
    listener.ask_until("offsets?name=t", |it| it["ranges"][0]["to"] == 6 && it["held"] == 0);
    assert_eq!(offsets(&listener, "t", (1, 6), ""), [4]);
}

#[test]
fn a_compacted_topic_is_read_across_its_gaps() {
    let (broker, listener) = start(&[
        ("log.cleanup.policy", "compact"),
        ("log.cleaner.backoff.ms", "20"),
        ("log.cleaner.min.cleanable.ratio", "0.01"),
        ("log.roll.ms", "1"),
    ]);
    let producer = producer(&broker.bootstrap(), &[]);
    let send = |key: &str| {
        let record = ProducerRecord { key: Some(key.as_bytes()), ..record("t", 0, b"a") };
        producer.send_and_wait(&record).expect("stored");
    };
    ["kept", "old", "old", "old"].into_iter().for_each(send);
    eventually("the old values are compacted away", || {
        send("newer");
        (offsets(&listener, "t", (0, 4), "") == [0, 3]).then_some(())
    });
    assert_eq!(offsets(&listener, "t", (1, 3), ""), [0; 0]);
    assert_eq!(offsets(&listener, "t", (1, 4), "key=old"), [3]);
}

#[test]
fn a_leader_that_hangs_holds_up_neither_other_partitions_nor_the_health_checks() {
    let (mut cluster, [listener, ..]) = start_cluster(&[RECORDS]);
    cluster.create_topic("single", &[&[3], &[2]], &[("min.insync.replicas", "1")]);
    let producer = producer(&cluster.bootstrap(), &[]);
    for partition in 0..2 {
        producer.send_and_wait(&record("single", partition, b"a")).expect("stored");
    }
    let path = "records?name=single&ranges=0:0:1,1:0:1";
    listener.ask_until(path, |it| it["records"][1]["partition"] == 1);

    assert!(kernel::signal(cluster.node(3).pid(), Signal::Stop));
    let (mut waiting, mut text) = (TcpStream::connect(&listener.0).expect("open"), String::new());
    let request =
        format!("GET /console/{path} HTTP/1.1\r\nHost: localhost\r\nX-Requested-With: a\r\n\r\n");
    waiting.write_all(request.as_bytes()).expect("sent");
    assert_eq!(listener.get("/livez"), "ok\n");
    listener.scrape();
    waiting.set_nonblocking(true).expect("set");
    let is_waiting = waiting.peek(&mut [0]).is_err();
    assert!(is_waiting || !millrace_tests::speed::is_checked(), "the checks waited for the read");
    waiting.set_nonblocking(false).and_then(|()| waiting.read_to_string(&mut text)).expect("read");
    assert!(text.contains("timed out"), "{text}");

    cluster.node(3).kill();
    let step = listener.ask_until(path, |it| it["records"][0]["partition"] == 1);
    assert!(step["reached"][0]["from"] == 0 && step["reached"][0]["problem"].is_string(), "{step}");
    let lookup = listener.ask_until("offsets?name=single", |it| it["ranges"][0].is_object());
    assert_eq!([&lookup["problems"][0]["partition"], &lookup["ranges"][0]["partition"]], [0, 1]);
}
