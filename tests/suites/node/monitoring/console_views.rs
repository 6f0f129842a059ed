//! The console's addresses, filters, searches and lists of records, and its pages on a phone.

use millrace_net::client::{
    admin::Admin,
    config::ClientConfig,
    producer::{Producer, ProducerRecord},
};
use millrace_tests::{
    broker::Broker,
    cluster::eventually,
    command,
    registry::{self, Registry},
    wire::Connection,
};
use serde_json::{Value, json};

use super::{Listener, RECORDS, browser::Browser, commit, producer, record, start_broker};

const VALUES: &str = "#records td:nth-child(5)";
const START_MS: i64 = 1_700_000_000_000;

/// A single node that shows records, with the topic `t`.
fn start(partitions: i32, settings: &[(&str, &str)]) -> (Broker, Listener, Producer) {
    let (broker, listener) =
        start_broker(&[&[RECORDS, ("log.retention.ms", "-1")], settings].concat());
    create(&broker, "t", partitions);
    listener.ask_until("partitions?name=t", |it| it["total"] == partitions);
    let producer = producer(&broker.bootstrap(), &[]);
    (broker, listener, producer)
}

fn create(broker: &Broker, topic: &str, partitions: i32) {
    let mut link = Connection::open(broker.address()).expect("it listens");
    link.create_topic(topic, partitions).expect("created");
}

fn admin(broker: &Broker) -> Admin {
    Admin::connect(ClientConfig::new(broker.bootstrap())).expect("it listens")
}

/// Sends the values `v0`, `v1` and so on. `place` gives each its partition and its time in ms.
fn send_numbered(producer: &Producer, count: i32, place: impl Fn(i32) -> (i32, i32)) {
    for number in 0..count {
        let (partition, after_ms) = place(number);
        let value = format!("v{number}");
        let timestamp_ms = Some(START_MS + i64::from(after_ms));
        let record = ProducerRecord { timestamp_ms, ..record("t", partition, value.as_bytes()) };
        producer.send(&record, None).expect("queued");
    }
    producer.flush();
}

fn wait_for_numbers(browser: &Browser, numbers: impl Iterator<Item = i32>) {
    let values: Vec<_> = numbers.map(|it| format!("v{it}")).collect();
    browser.wait_for(VALUES, &Vec::from_iter(values.iter().map(String::as_str)));
}

fn evaluate(browser: &Browser, expression: &str) -> Value {
    browser.run(&format!("return {expression}"), "")
}

fn type_in(browser: &Browser, selector: &str, text: &str) {
    let script = format!(
        "const it = document.querySelector('{selector}'); \
         it.value = arguments[0]; it.dispatchEvent(new Event('input'))"
    );
    browser.run(&script, text);
}

/// Loads the current address into a new page, as the receiver of a link does.
fn reopen(browser: &Browser) {
    let address = evaluate(browser, "location.href");
    browser.go_to("about:blank");
    browser.go_to(address.as_str().expect("text"));
}

#[test]
fn a_search_finds_each_spelling_of_what_the_page_shows() {
    let (_broker, listener, producer) = start(1, &[]);
    let stored: [(&[u8], &[u8]); 7] = [
        (b"Key", br#"{"city":"Z\u00fcrich","state":"FAILED"}"#),
        (&7_i64.to_be_bytes(), "ZÜRICH".as_bytes()),
        (&(-7_i32).to_be_bytes(), br#"{"url": "a\/b\u003Cc", "face": "\ud83d\ude00"}"#),
        (br#""Z\u00fcrich""#, "one\ntwo\u{202e}".as_bytes()),
        (&263_i64.to_be_bytes(), b"\xff\x00A"),
        (b"\x07", br#"["C:\\new"]"#),
        (b"7", b"B.*"),
    ];
    for (key, value) in stored {
        let record = ProducerRecord { key: Some(key), ..record("t", 0, value) };
        producer.send_and_wait(&record).expect("stored");
    }
    let longest = "é,".repeat(341);
    for (field, text, wanted) in [
        ("text", "Zürich", &[0_i64, 1, 3][..]),
        ("text", r"Z\u00fcrich", &[0, 1, 3]),
        ("text", "failed", &[0]),
        ("text", r#""state": "FAILED" }"#, &[0]),
        ("text", r#""url":"a/b<c""#, &[2]),
        ("text", "😀", &[2]),
        ("text", r"one\ntwo\u202e", &[3]),
        ("text", "ff 00 41", &[4]),
        ("text", r"C:\new", &[5]),
        ("text", "263", &[4]),
        ("text", ".*", &[6]),
        ("text", "42", &[]),
        ("text", &longest, &[]),
        ("key", "7", &[1, 6]),
        ("key", "-7", &[2]),
        ("key", "07", &[1, 5]),
        ("key", "00 00 00 00 00 00 01 07", &[4]),
        ("key", "Zürich", &[3]),
        ("key", "ZÜrich", &[]),
        ("key", "key", &[]),
    ] {
        let encoded = Vec::from_iter(text.bytes().map(|it| format!("%{it:02x}"))).concat();
        let path = format!("records?name=t&ranges=0:0:7&{field}={encoded}");
        let step = listener.ask_until(&path, |it| it["reached"][0]["from"] == 7);
        let found = step["records"].as_array().expect("a list").iter().map(|it| &it["offset"]);
        assert_eq!(json!(Vec::from_iter(found)), json!(wanted), "{field} {text}");
    }
}

#[test]
fn filters_ignore_case_and_outer_spaces() {
    let registry = Registry::default();
    let (broker, listener, _) = start(1, &[(registry::LISTENER, registry.address())]);
    create(&broker, "Billing.Invoices", 1);
    registry.register("Billing-value", &registry::record_of(&["a"]));
    commit(&mut admin(&broker), "Zürich", "t", &[0]);
    for path in ["topics?name=", "schemas?name=", "groups?name="] {
        let filter = if path.starts_with("groups") { "%20Z%C3%9CR" } else { "%20billing%09" };
        listener.ask_until(&format!("{path}{filter}"), |it| it["total"] == 1);
        assert_eq!(listener.ask(&format!("{path}bil%20ling"))["total"], 0);
    }
}

#[test]
#[ignore = "long: needs chromium and chromedriver"]
fn a_browser_merges_partitions_without_gaps_from_the_oldest_and_from_a_time() {
    let (_broker, listener, producer) = start(12, &[]);
    // Four rounds share each millisecond. Then one partition gets all records, and then two.
    send_numbered(&producer, 12_000, |number| match number {
        ..6_000 => (number % 12, number / 48),
        6_000..9_000 => (5, number),
        _ => (number % 7 / 6, number),
    });
    let page = format!("http://{}/#topic=t&view=records", listener.0);
    let browser = Browser::open(&format!("{page}&from=oldest"));
    for end in [50, 100, 150, 200] {
        wait_for_numbers(&browser, 0..end);
        browser.click("#more");
    }
    for (time, first) in [("20.042", 2_016), ("20.124", 5_952), ("28.990", 8_990)] {
        browser.go_to(&format!("{page}&from=time&time=2023-11-14T22:13:{time}Z"));
        wait_for_numbers(&browser, first..first + 50);
        browser.click("#more");
        wait_for_numbers(&browser, first..first + 100);
    }
    browser.query(&[("from", "oldest"), ("search", "77")]);
    let matches = || (0..12_000).filter(|it: &i32| it.to_string().contains("77"));
    for count in [50, 100] {
        wait_for_numbers(&browser, matches().take(count));
        browser.click("#more");
    }
    assert_eq!(browser.complaints(), json!([]));
}

#[test]
#[ignore = "long: needs chromium and chromedriver"]
fn a_browser_keeps_searches_jumps_filters_and_pages_in_its_address() {
    let (broker, listener, producer) = start(1, &[]);
    send_numbered(&producer, 200, |number| (0, 1_000 * number));
    let browser = Browser::open(&format!("http://{}/#topic=t&view=records", listener.0));
    wait_for_numbers(&browser, (150..200).rev());
    let move_to = |zone| browser.emulate("setTimezoneOverride", &json!({ "timezoneId": zone }));
    move_to("Asia/Kolkata");
    browser.query(&[("search", "V19")]);
    let found = || (190..200).rev().chain([19]);
    wait_for_numbers(&browser, found());
    browser.click("[data-record='0:19'] button");
    reopen(&browser);
    browser.wait_for("pre.value", &["v19"]);
    browser.query(&[("search", ""), ("from", "time"), ("time", "2023-11-15T03:45:00")]);
    wait_for_numbers(&browser, 100..150);
    browser.wait_for_part("#records td:nth-child(3)", "2023-11-15 03:45:00.000 UTC+05:30");
    evaluate(&browser, "history.back()");
    wait_for_numbers(&browser, found());
    assert_eq!(evaluate(&browser, "document.querySelector('[name=search]').value"), "V19");
    evaluate(&browser, "history.forward()");
    wait_for_numbers(&browser, 100..150);
    move_to("America/New_York");
    reopen(&browser);
    wait_for_numbers(&browser, 100..150);
    browser.wait_for_part("#records td:nth-child(3)", "2023-11-14 17:15:00.000 UTC-05:00");

    (10..40).for_each(|number| create(&broker, &format!("Billing.{number}"), 1));
    browser.click("[data-tab=topics]");
    browser.wait_for_part("#topics-pages", "1 to 25 of 31");
    type_in(&browser, "#topics-filter", " billing");
    browser.wait_for_part("#topics-pages", "1 to 25 of 30");
    browser.click("#topics-pages [data-step='1']");
    reopen(&browser);
    browser.wait_for_part("#topics-pages", "26 to 30 of 30");
    browser.click("#topics a");
    browser.wait_for("#subject-name", &["Topic Billing.35"]);
    evaluate(&browser, "history.back()");
    eventually("the filter is back", || {
        (evaluate(&browser, "document.getElementById('topics-filter').value") == " billing")
            .then_some(())
    });
    assert_eq!(browser.complaints(), json!([]));
}

#[test]
#[ignore = "long: needs chromium and chromedriver"]
fn a_browser_keeps_the_focus_and_says_what_is_cut_or_deleted() {
    let registry = Registry::default();
    let (broker, listener, producer) = start(1, &[(registry::LISTENER, registry.address())]);
    send_numbered(&producer, 100, |number| (0, number));
    admin(&broker).delete_records("t", 0, 5).expect("deleted");
    let browser = Browser::open(&format!("http://{}/#topic=t&view=records", listener.0));
    wait_for_numbers(&browser, (50..100).rev());
    browser.query(&[("from", "offset"), ("offset", "2")]);
    let note = "Partition 0 has no record to show at offset 2. Its records before offset 5 have \
                been deleted.";
    browser.wait_for("#records-problem", &[note]);
    let press = "const it = document.querySelector(arguments[0]); it.focus(); it.click()";
    let focused = || evaluate(&browser, "document.activeElement.textContent");
    for offset in ["6", "9"] {
        browser.run(press, &format!("[data-record='0:{offset}'] button"));
        browser.wait_for("pre.value", &[&format!("v{offset}")]);
        assert_eq!(focused(), offset);
    }

    registry.register("t-value", &json!({ "schema": r#""string""# }));
    let produce = ["produce", "t", "--schema", "t-value", "--registry", &registry.url()];
    command::done_saying(&broker, &produce, &format!("\"{}\"\n", "a".repeat(70_000)));
    let key = Some(&7_i64.to_be_bytes()[..]);
    producer.send_and_wait(&ProducerRecord { key, ..record("t", 0, b"last") }).expect("stored");
    browser.query(&[("from", "newest")]);
    browser.wait_for_part("#records td:nth-child(4)", "7 int64");
    browser.click("[data-record='0:100'] button");
    browser.wait_for_part("#records h4:last-of-type", "the first 65,536 of 70,002 bytes as JSON");
}

#[test]
#[ignore = "long: needs chromium and chromedriver"]
fn a_phone_shows_whole_names_hidden_characters_and_readable_settings() {
    let (broker, listener, _) = start(1, &[]);
    let long = format!("{}.invoices", "company.department".repeat(6));
    create(&broker, &long, 1);
    commit(&mut admin(&broker), "a\u{202e}b\n\u{2060}\u{e0041} ", "t", &[0]);
    let browser = Browser::open(&format!("http://{}/#view=topics&filter=invoices", listener.0));
    let phone = json!({ "width": 390, "height": 844, "deviceScaleFactor": 1, "mobile": true });
    browser.emulate("setDeviceMetricsOverride", &phone);
    browser.wait_for("#topics .name", &[&long]);
    let fits = "const it = document.querySelector(arguments[0]); \
                return it.scrollWidth <= it.clientWidth && it.getBoundingClientRect().right <= 390";
    assert_eq!(browser.run(fits, "#topics .name"), true);

    browser.go_to(&format!("http://{}/#topic=t&view=settings", listener.0));
    browser.wait_for_part("#settings", "retention.ms");
    let tallest = "Math.max(...[...document.querySelectorAll('#settings tr')]\
                   .map(it => it.offsetHeight))";
    let height = evaluate(&browser, tallest).as_u64().expect("a number");
    assert!(height < 400, "{height}");
    assert_eq!(browser.run(fits, ".scroll:has(#settings)"), true);

    let shown = r"a\u202eb\n\u2060\udb40\udc41\u0020";
    browser.click("[data-tab=groups]");
    browser.wait_for("#groups td:first-child", &[shown]);
    browser.click("#groups a");
    browser.wait_for("#subject-name", &[&format!("Group {shown}")]);
    browser.wait_for("#offsets td:first-child", &["t"]);
}
