//! Browsing, following and searching records in a browser.

use std::{
    env,
    time::{Duration, Instant},
};

use millrace_net::client::{
    config::ProducerConfig,
    producer::ProducerRecord,
    transaction::{TransactionConfig, TransactionalProducer},
};
use millrace_tests::{broker::Broker, cluster::eventually, kernel, wire::Connection};
use serde_json::json;

use super::{
    HOSTILE, Listener, RECORDS, browser::Browser, producer, record, start_broker, start_cluster,
};
use crate::commands::queue_tools::Shell;

const OFFSETS: &str = "#records td:nth-child(2)";
const VALUES: &str = "#records td:nth-child(5)";

fn open_records(listener: &Listener, topic: &str) -> Browser {
    let browser = Browser::open(&format!("http://{}/#topic={topic}&view=records", listener.0));
    browser.wait_for_part("#status", "record");
    browser
}

fn wait_for_offsets(browser: &Browser, offsets: impl Iterator<Item = i32>) {
    let offsets: Vec<_> = offsets.map(|it| it.to_string()).collect();
    browser.wait_for(OFFSETS, &Vec::from_iter(offsets.iter().map(String::as_str)));
}

#[test]
#[ignore = "long: needs chromium and chromedriver"]
fn a_browser_finds_one_record_among_a_million_and_follows_new_ones() {
    const START_MS: i64 = 1_700_000_000_000;
    let (mut cluster, [listener, ..]) = start_cluster(&[RECORDS, ("log.retention.ms", "-1")]);
    let settings = [("compression.type", "lz4"), ("batch.size", "200000"), ("linger.ms", "100")];
    let producer = producer(&cluster.bootstrap(), &settings);
    for number in 0..1_000_000 {
        let (key, value) = (format!("k{number}"), format!(r#"{{"order":{number}}}"#));
        let (key, timestamp_ms) =
            (Some(key.as_bytes()), Some(START_MS + 1_000 * i64::from(number)));
        let record =
            ProducerRecord { key, timestamp_ms, ..record("orders", number % 3, value.as_bytes()) };
        producer.send(&record, None).expect("queued");
    }
    producer.flush();
    let browser = open_records(&listener, "orders");
    browser.wait_for_part(VALUES, r#"{"order":999999}"#);
    for (from, field, search) in [("newest", "text", ":271828}"), ("oldest", "key", "k271828")] {
        browser.query(&[("from", from), ("field", field), ("search", search)]);
        let status = browser.wait_for_part("#status", "There are no more.");
        assert!(status.starts_with("Searched 1,000,000 of 1,000,000 offsets"), "{status}");
        assert_eq!(browser.texts(VALUES), [r#"{"order":271828}"#]);
        assert_eq!(browser.texts(OFFSETS), ["90609"]);
    }
    // The matches are dense and far back, so the window grows and then has to shrink again.
    browser.query(&[("partition", "0"), ("from", "newest"), ("field", "text"), ("search", ":8")]);
    browser.wait_for_part(VALUES, r#"{"order":899997}"#);

    browser.query(&[("search", "")]);
    wait_for_offsets(&browser, (333_284..333_334).rev());
    browser.click("#more");
    wait_for_offsets(&browser, (333_234..333_334).rev());
    browser.query(&[("from", "offset"), ("offset", "1000")]);
    browser.click("#more");
    wait_for_offsets(&browser, 1_000..1_100);
    let local = "const time = new Date(Number(arguments[0])); \
                 return new Date(time - time.getTimezoneOffset() * 60000)\
                 .toISOString().slice(0, 19)";
    let time = browser.run(local, &(START_MS + 6_000_000).to_string());
    browser.query(&[("from", "time"), ("time", time.as_str().expect("text"))]);
    wait_for_offsets(&browser, 2_000..2_050);

    browser.query(&[("partition", "2"), ("from", "live")]);
    browser.wait_for_part("#status", "Following.");
    producer.send_and_wait(&record("orders", 2, b"first")).expect("stored");
    browser.wait_for(VALUES, &["first"]);
    assert_eq!(browser.complaints(), json!([]));
    cluster.node(3).kill();
    producer.send_and_wait(&record("orders", 2, b"from the new leader")).expect("stored");
    browser.wait_for(VALUES, &["from the new leader", "first"]);
    browser.click("#cancel");
    browser.wait_for_part("#status", "Stopped. 2 records.");
}

#[test]
#[ignore = "long: needs chromium and chromedriver"]
fn a_browser_shows_html_as_text_and_other_values_as_json_or_hex() {
    let (broker, listener) = start_broker(&[RECORDS]);
    let producer = producer(&broker.bootstrap(), &[]);
    let html = "<script>document.title='run'</script><img src=x onerror=alert(1)><b>bold</b>";
    let (key, large) = (Some(HOSTILE.as_bytes()), format!("a{}", "é".repeat(50_000)));
    let headers = &[(html.as_bytes(), Some(html.as_bytes()))];
    let json = r#"{"id":12345678901234567890123,"tags":["<i>,"],"none":{}}"#;
    for record in [
        ProducerRecord { key, headers, ..record("t", 0, html.as_bytes()) },
        record("t", 0, json.as_bytes()),
        record("t", 0, b"\xff\x00A"),
        record("t", 0, "a\u{202e}b\n".as_bytes()),
        ProducerRecord { value: None, ..record("t", 0, b"") },
        record("t", 0, large.as_bytes()),
    ] {
        producer.send_and_wait(&record).expect("stored");
    }
    let browser = open_records(&listener, "t");
    let cut = format!("a{}…", "é".repeat(255));
    browser.wait_for(VALUES, &[&cut, "null", "a\\u202eb\\n", "ff 00 41", json, html]);
    let open = |offset: i32| browser.click(&format!("[data-record='0:{offset}'] button"));
    open(0);
    browser.wait_for("#records pre", &[HOSTILE, &format!("{html}: {html}"), html]);
    assert_eq!(browser.texts("#records :is(script, img, b, i)"), [""; 0]);
    assert_ne!(browser.run("return document.title", ""), "run");
    open(1);
    let indented = "{\n  \"id\": 12345678901234567890123,\n  \
                    \"tags\": [\n    \"<i>,\"\n  ],\n  \"none\": {}\n}";
    browser.wait_for("pre.value", &[indented]);
    open(5);
    browser.wait_for("pre.value", &[&format!("a{}…", "é".repeat(32_767))]);
    browser.wait_for_part("#records h4:last-of-type", "the first 65,536 of 100,001 bytes");
    let choose = "const it = document.getElementById('format'); \
                  it.value = arguments[0]; it.dispatchEvent(new Event('change'))";
    open(2);
    browser.run(choose, "text");
    browser.wait_for("pre.value", &["\u{fffd}\\u0000A"]);
    browser.run(choose, "hex");
    browser.wait_for_part("[data-record='0:1'] td:nth-child(5)", "7b 22 69 64");
    assert_eq!(browser.complaints(), json!([]));
}

#[test]
#[ignore = "long: needs chromium and chromedriver"]
fn a_browser_shows_the_newest_records_first_even_if_one_partition_has_them_all() {
    let (broker, listener) = start_broker(&[RECORDS, ("log.retention.ms", "-1")]);
    Connection::open(broker.address()).and_then(|mut it| it.create_topic("t", 3)).expect("made");
    let producer = producer(&broker.bootstrap(), &[]);
    let values: Vec<_> = (0..191).map(|number| format!("v{number}")).collect();
    for (number, value) in (0..).zip(&values) {
        let partition: i32 = if number < 90 { number % 3 } else { 1 };
        let timestamp_ms = Some(1_700_000_000_000 + i64::from(number));
        let record = ProducerRecord { timestamp_ms, ..record("t", partition, value.as_bytes()) };
        producer.send(&record, None).expect("queued");
    }
    producer.flush();
    let newest: Vec<_> = values.iter().rev().map(String::as_str).collect();
    let browser = open_records(&listener, "t");
    browser.wait_for("#status", &["Showing 50 records. Continue reads more."]);
    for search in ["", "v"] {
        browser.query(&[("search", search)]);
        for shown in [50, 100, 150] {
            browser.wait_for(VALUES, &newest[..shown]);
            browser.click("#more");
        }
        browser.wait_for_part("#status", "There are no more.");
        assert_eq!(browser.texts(VALUES), newest);
    }
    browser.click("[name=uncommitted]");
    browser.query(&[("search", ""), ("partition", "1"), ("from", "offset"), ("offset", "131")]);
    let status = browser.wait_for_part("#status", "past the end. Choose from 0 to 130.");
    assert!(status.contains("look like committed ones"), "{status}");
}

/// Fills a new topic with `size` bytes, and one last record that holds the needle.
fn write_haystack(broker: &Broker, size: u64) {
    const VALUE_BYTES: u64 = 50_000;
    Connection::open(broker.address()).and_then(|mut it| it.create_topic("t", 4)).expect("made");
    let (producer, count) =
        (producer(&broker.bootstrap(), &[("batch.size", "1000000")]), size / VALUE_BYTES);
    let value = "hay ".repeat(usize::try_from(VALUE_BYTES / 4).expect("small"));
    for partition in (0..4).cycle().zip(0..count).map(|it| it.0) {
        producer.send(&record("t", partition, value.as_bytes()), None).expect("queued");
    }
    producer.flush();
    producer.send_and_wait(&record("t", 3, b"the needle")).expect("stored");
}

/// `MILLRACE_TEST_SEARCH_BYTES` sets another size than 10 GB, of at least 1 GB.
#[test]
#[ignore = "long: needs chromium, chromedriver and 10 GB of disk"]
fn a_search_of_a_large_topic_shows_progress_can_be_cancelled_and_takes_bounded_memory() {
    const BUFFERS: u64 = 32 << 20;
    let size = env::var("MILLRACE_TEST_SEARCH_BYTES")
        .map_or(10_000_000_000, |it| it.parse().expect("bytes"));
    // The record cache would take its own budget, which follows the host's free memory.
    let (buffers, no_cache) = (BUFFERS.to_string(), ("millrace.cache.bytes", "0"));
    let (mut broker, listener) =
        start_broker(&[RECORDS, ("millrace.buffer.bytes", &buffers), no_cache]);
    write_haystack(&broker, size);
    // The peak of memory is to be that of the search.
    broker.stop(kernel::Signal::Terminate);
    broker.restart();
    let before = kernel::resident_bytes(broker.pid()).expect("it runs");

    let (browser, began) = (open_records(&listener, "t"), Instant::now());
    let progress = || browser.run("return document.getElementById('progress').value", "").as_f64();
    let advance = |past| eventually("the search advances", || progress().filter(|it| *it > past));
    browser.query(&[("from", "oldest"), ("search", "needle")]);
    browser.wait_for_part("#status", "Searched ");
    advance(advance(0.0));
    browser.click("#cancel");
    let status = browser.wait_for_part("#status", "Cancelled. Searched ");
    let fetched =
        || listener.value("millrace_topic_bytes_out_total{topic=\"t\"}").expect("a series");
    let settled = eventually("the broker stops reading", || {
        let earlier = fetched();
        std::thread::sleep(Duration::from_millis(2_500));
        (fetched() == earlier).then_some(earlier)
    });
    let mut share = progress().expect("a number");
    assert!(share < 1.0 && settled < size as f64 && browser.texts("#status") == [status]);

    browser.click("#more");
    let mut slowest = Duration::ZERO;
    while share < 1.0 {
        share = advance(share);
        let asked = Instant::now();
        assert_eq!(listener.get("/readyz"), "ok\n");
        slowest = slowest.max(asked.elapsed());
        std::thread::sleep(Duration::from_millis(500));
    }
    let status = browser.wait_for_part("#status", "1 record found. There are no more.");
    assert_eq!(browser.texts(VALUES), ["the needle"]);
    eventually("all was read", || (fetched() > size as f64).then_some(()));
    let peak = kernel::peak_resident_bytes(broker.pid()).expect("it runs");
    println!(
        "{status} {:?}; memory {before} to {peak} bytes; /readyz {slowest:?}",
        began.elapsed()
    );
    assert!(peak < before + 2 * BUFFERS + (32 << 20), "from {before} to {peak} bytes");
    assert!(slowest < millrace_tests::speed::limit(Duration::from_secs(1)), "{slowest:?}");
}

#[test]
#[ignore = "long: needs chromium and chromedriver"]
fn a_browser_follows_a_busy_partition_among_idle_ones_and_transactions_and_new_partitions() {
    let (broker, listener) =
        start_broker(&[RECORDS, ("transaction.state.log.num.partitions", "1")]);
    let shell = Shell(broker.bootstrap());
    shell.run("topics create wide --partitions 50");
    let config = ProducerConfig::new(broker.bootstrap());
    let mut payer =
        TransactionalProducer::connect(config, &TransactionConfig::new("pay")).expect("made");
    let browser = open_records(&listener, "wide");
    browser.query(&[("from", "live")]);
    browser.wait_for_part("#status", "Following.");
    let wait_for_rows = |count: usize| {
        eventually("all are shown", || (browser.texts(VALUES).len() == count).then_some(()));
    };
    shell.feed("produce wide --partition 7", &"a\n".repeat(20));
    wait_for_rows(20);
    for partition in 0..10 {
        payer
            .begin()
            .and_then(|()| payer.send(&record("wide", partition, b"b"), None))
            .expect("sent");
        payer.commit().expect("committed");
    }
    wait_for_rows(30);
    shell.run("topics alter wide --partitions 51");
    shell.feed("produce wide --partition 50", "c\n");
    wait_for_rows(31);
    assert!(!browser.texts("#status")[0].contains("Left out"));
}
