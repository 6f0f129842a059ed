//! Sending records and resending dead letters in the console, and the audit events for records.

use std::process::Command;

use millrace_engine::batch::NewRecordHeader;
use millrace_net::client::producer::ProducerRecord;
use millrace_tests::{
    broker::binary, cluster::eventually, cluster_records::read_partition, command,
    transactions::Isolation,
};
use serde_json::{Value, json};

use super::{
    browser::Browser,
    commit,
    console_activity::{events, run, start_auditing},
    producer, record,
    secured::{CHANGES, Page, SecuredCluster},
    start_broker,
};

const SEND: &str = "send-record";
const RESEND: &str = "resend";

/// The arguments with which `millrace consume` prints the headers, the key and the value.
const WHOLE: &str = "--exit-at-end --print-headers --print-key";

/// The headers with which a share group names a record.
fn origin<'a>(topic: &'a str, offset: &'a str) -> [NewRecordHeader<'a>; 3] {
    [
        ("__dlq.errors.topic", topic),
        ("__dlq.errors.partition", "0"),
        ("__dlq.errors.offset", offset),
    ]
    .map(|(name, value)| (name.as_bytes(), Some(value.as_bytes())))
}

#[test]
fn a_record_and_a_tombstone_are_sent_as_their_commands_send_them() {
    let (broker, listener, mut admin) = start_auditing(3);
    commit(&mut admin, "billing", "t", &[1]);
    let page = Page::new(&listener, "");
    let headers = json!([["trace", "a=b"]]);
    for (offset, mut form, stored) in [
        (
            0,
            json!({ "key": "-k", "value": "it's $(secret)", "headers": headers }),
            "trace:a=b\t-k\tit's $(secret)",
        ),
        (2, json!({ "key": [0x6b], "value": null }), "NO_HEADERS\tk\tnull"),
        (4, json!({ "value": "" }), "NO_HEADERS\tnull\t"),
    ] {
        (form["topic"], form["partition"]) = ("t".into(), 2.into());
        let plan = page.preview(SEND, &form).0;
        assert_eq!(plan["items"][0]["note"], "Read by: billing.");
        assert_eq!(
            page.change(SEND, &form)["summary"],
            format!("The record has the offset {offset}.")
        );
        let line = plan["commands"][0].as_str().expect("a command");
        let mut shell = Command::new("bash");
        shell.arg("-c").arg(format!("millrace() {{ \"$0\" \"$@\"; }}; {line}")).arg(binary());
        assert!(command::finish(shell, "").status.success(), "{line}");
        let read = run(&broker, &format!("consume t --partition 2 --offset {offset} {WHOLE}"), "");
        assert_eq!(read, format!("{stored}\n{stored}\n"));
    }
    for (form, reason) in [
        (json!({ "topic": "t", "key": "k" }), "missing field `value`"),
        (json!({ "topic": "t", "value": null }), "A tombstone needs a key."),
        (json!({ "topic": "t", "value": "v", "partition": 3 }), "partitions 0 to 2"),
        (json!({ "topic": "absent", "value": "v" }), "topic absent"),
    ] {
        let (status, text) = page.post("preview", &json!({ "job": SEND, "form": form }));
        assert!(status >= 400 && text.to_string().contains(reason), "{text}");
    }
    let (_, order) = page.preview(SEND, &json!({ "topic": "__millrace_audit", "value": "forged" }));
    assert_eq!(page.post("apply", &order).1["items"][0]["outcome"], "refused");
    assert_eq!(
        events(&broker, "--outcome failure --kind changes", 1)[0]["api"]["operation"],
        "SendRecord"
    );
    assert!(
        !run(&broker, "audit --json", "").contains("secret") && !broker.log().contains("$(secret)")
    );
}

#[test]
fn reads_are_recorded_without_contents_and_without_the_search() {
    let (broker, listener, _) = start_auditing(1);
    run(&broker, "produce t", "needle\n");
    listener.ask("records?name=t&ranges=0:1:4");
    listener.ask("records?name=t&ranges=0:0:6&text=needle");
    let download = listener.ask_with(&[], "download?name=t&partition=0&offset=5&part=value");
    assert_eq!(download, (200, "needle".to_owned()));
    let told = |it: &Value| {
        let data = &it["resources"][0]["data"];
        json!([
            it["api"]["operation"],
            it["resources"][0]["name"],
            data["count"],
            data["offsets"]["0"]
        ])
    };
    let expected = [
        json!(["ReadRecords", "t", 3, [1, 3]]),
        json!(["SearchRecords", "t", 1, [0, 5]]),
        json!(["DownloadRecord", "t", 1, [5, 5]]),
    ];
    assert_eq!(Vec::from_iter(events(&broker, "--kind reads", 3).iter().map(told)), expected);
    assert!(!run(&broker, "audit --json", "").contains("needle"));
}

#[test]
fn letters_of_each_writer_are_resent_and_none_becomes_a_tombstone_or_another_record() {
    let (broker, listener, _) = start_auditing(2);
    run(&broker, "topics create dlq --partitions 1", "");
    run(
        &broker,
        "produce t --partition 0 --key k --header trace=1 --null-marker -",
        "original\n-\n",
    );
    run(&broker, "topics delete-records t:0 --before-offset 2", "");
    let spring = [
        (&b"kafka_dlt-original-topic"[..], Some(&b"earlier"[..])),
        (b"kafka_dlt-original-topic", Some(b"t")),
        (b"kafka_dlt-original-partition", Some(&[0, 0, 0, 1])),
        (b"kafka_dlt-exception-message", Some(b"failed")),
        (b"own", Some(b"kept")),
    ];
    let connect = [(&b"__connect.errors.topic"[..], Some(&b"t"[..]))];
    let letter = |headers, value| ProducerRecord { headers, value, ..record("dlq", 0, b"") };
    let offsets = ["5", "6", "0", "1", "3", "4", "99"].map(|it| origin("t", it));
    let absent = origin("absent", "0");
    let producer = producer(&broker.bootstrap(), &[]);
    for letter in [
        letter(&offsets[0], None),
        // The original is a tombstone.
        letter(&offsets[1], None),
        // The originals have been deleted.
        letter(&offsets[2], None),
        letter(&offsets[3], Some(b"own copy")),
        // The records at these offsets are others: one has another value, and one is far newer.
        letter(&offsets[4], Some(b"other cluster")),
        ProducerRecord { timestamp_ms: Some(1_000), ..letter(&offsets[5], None) },
        letter(&offsets[6], None),
        letter(&spring, Some(b"spring")),
        letter(&connect, Some(b"connect")),
        letter(&absent, Some(b"absent")),
        letter(&[], Some(b"plain")),
    ] {
        producer.send_and_wait(&letter).expect("it is stored");
    }

    let page = Page::new(&listener, "");
    let (plan, mut order) = page.preview(RESEND, &json!({ "topic": "dlq" }));
    assert_eq!(
        (&plan["items"][0]["new"], &plan["confirmation"]),
        (&json!("9 records"), &json!("t"))
    );
    assert_eq!(plan["warnings"].to_string().matches("Left out 1 letter").count(), 2, "{plan}");
    order["confirmation"] = "".into();
    assert_eq!(page.post("apply", &order).0, 400);
    let report = page.change(RESEND, &json!({ "topic": "dlq" }));
    assert_eq!(
        report["summary"],
        "Sent 6 records. Skipped 3 letters with no value and no readable original."
    );
    let expected = "trace:1,@0\tk\toriginal\ntrace:1,@1\tk\tnull\n@3\tnull\town copy\n\
                    @4\tnull\tother cluster\n@8\tnull\tconnect\n";
    let read = |place| {
        run(&broker, &format!("consume t {place} {WHOLE}"), "")
            .replace("__millrace.resent.from:dlq:0:", "@")
    };
    assert_eq!(read("--partition 0 --offset 7"), expected);
    assert_eq!(read("--partition 1 --offset 0"), "own:kept,@7\tnull\tspring\n");

    let form = json!({ "topic": "dlq", "partition": 0, "first": 9, "last": 99, "to": "t" });
    assert_eq!(page.preview(RESEND, &form).0["confirmation"], "absent t");
    assert_eq!(page.change(RESEND, &form)["summary"], "Sent 2 records.");
}

#[test]
fn resending_stops_at_a_refused_record_and_sends_nothing_that_came_after_the_preview() {
    let (broker, listener, _) = start_auditing(1);
    run(&broker, "topics create small --partitions 1 --config max.message.bytes=500", "");
    run(&broker, "produce t", &format!("{}\nlast\n", "large".repeat(200)));
    let page = Page::new(&listener, "");
    let apply = |mut order: Value| loop {
        let report = page.post("apply", &order).1;
        if report["cursor"].is_null() || report["items"][0]["outcome"] != "done" {
            break report;
        }
        order["cursor"] = report["cursor"].clone();
    };
    let report = apply(page.preview(RESEND, &json!({ "topic": "t", "to": "small" })).1);
    assert_eq!(report["summary"], "Sent 5 records. The rest starts at offset 5 of partition 0.");
    assert!(report["items"][0]["error"].to_string().contains("MESSAGE_TOO_LARGE"), "{report}");
    let (_, order) =
        page.preview(RESEND, &json!({ "topic": "t", "partition": 0, "first": 6, "to": "small" }));
    run(&broker, "produce t", "late\n");
    assert_eq!(apply(order)["summary"], "Sent 1 record.");
    assert_eq!(run(&broker, "consume small --from-beginning -e", ""), "a\nb\nc\nd\ne\nlast\n");
}

#[test]
fn a_step_goes_on_at_its_cursor_through_several_partitions() {
    let (broker, listener, _) = start_auditing(2);
    run(&broker, "produce t --partition 1", "f\ng\n");
    run(&broker, "topics create copy --partitions 1", "");
    let page = Page::new(&listener, "");
    let (_, mut order) = page.preview(RESEND, &json!({ "topic": "t", "to": "copy" }));
    order["cursor"] = json!({ "partition": 0, "offset": 3, "sent": 3, "skipped": 0 });
    while !order["cursor"].is_null() {
        let mut report = page.post("apply", &order).1;
        assert_eq!(report["items"][0]["outcome"], "done", "{report}");
        order["cursor"] = report["cursor"].take();
    }
    assert_eq!(run(&broker, "consume copy --from-beginning -e", ""), "d\ne\nf\ng\n");
}

#[test]
fn resending_needs_the_record_viewer() {
    let (_broker, listener) = start_broker(&[CHANGES]);
    let order = json!({ "job": RESEND, "form": { "topic": "dlq" } });
    eventually("it refuses", || {
        let (status, text) = Page::new(&listener, "").post("preview", &order);
        (status == 400 && text.to_string().contains("console.records.enable")).then_some(())
    });
}

#[test]
#[ignore = "needs Chromium and chromedriver"]
fn in_a_browser_records_are_sent_and_dead_letters_resent_as_the_user() {
    let share = ("share.coordinator.state.topic.num.partitions", "1");
    let mut secured = SecuredCluster::start(&[share]);
    let bootstrap = secured.cluster.bootstrap();
    let wait_for_records = |expected: &[(i64, &str, &str)]| {
        let read = read_partition(&bootstrap, ("orders", 1), Isolation::Committed);
        assert_eq!(Vec::from_iter(read.iter().map(|it| (it.0, &*it.1, &*it.2))), expected);
    };
    secured.run(
        "topics create dlq.orders --partitions 1 --config errors.deadletterqueue.group.enable=true",
        "",
    );
    let settings = "errors.deadletterqueue.topic.name=dlq.orders,share.auto.offset.reset=earliest";
    secured.run(&format!("configs alter --group workers --add-config {settings}"), "");
    let allow = "acls add --allow-principal User:ops --operation";
    secured.run(
        &format!("{allow} Read --topic orders --topic dlq.orders --topic __millrace_audit"),
        "",
    );
    secured.run(&format!("{allow} Describe --group workers"), "");

    // The broker refuses a user without Write, whatever the page does.
    let (form, page) = (json!({ "topic": "orders", "value": "v" }), secured.page("ops"));
    let body = json!({ "job": SEND, "form": form });
    eventually("the ACLs apply", || (page.post("preview", &body).0 == 200).then_some(()));
    assert_eq!(
        page.post("apply", &page.preview(SEND, &form).1).1["items"][0]["outcome"],
        "refused"
    );
    secured.run(&format!("{allow} Write --topic orders"), "");
    secured.cluster.create_topic("seen-by-all", &[&[1, 2, 3]], &[]);

    let browser = secured.browser("ops", "#topic=orders&view=records");
    browser.click("#records-changes [data-job=send-record]");
    let fields =
        [("keyFormat", "hex"), ("key", "6b 31"), ("partition", "1"), ("value", "<b>x</b>")];
    assert!(browser.preview(&fields).contains("A value of 8 bytes with a key of 2 bytes"));
    browser.apply();
    wait_for_records(&[(0, "k1", "<b>x</b>")]);

    // The letter has neither the key nor the value.
    secured.run("consume orders --share --group workers --max-messages 1 --reject", "");
    eventually("the letter is written", || {
        read_partition(&bootstrap, ("dlq.orders", 0), Isolation::Committed).pop()
    });
    browser.click("#change-close");
    browser.go_to(&secured.url("#topic=dlq.orders&view=records&partition=0&offset=0"));
    browser.click("#records [data-job=resend]");
    assert!(browser.dialog("preview").contains("Read by: workers."));
    assert_eq!(browser.texts("#change-apply:disabled"), ["Apply"]);
    browser.fill("#change-confirmation", "orders");
    browser.apply();
    browser.click("#change-close");
    browser.go_to(&secured.url("#topic=orders&view=records&partition=1&offset=1"));
    browser.wait_for_part("#records .headers", "dlq.orders:0:0");
    browser.click("#records [data-job=send-record]");
    assert!(browser.dialog("preview").contains("A tombstone"));
    browser.apply();
    wait_for_records(&[(0, "k1", "<b>x</b>"), (1, "k1", "<b>x</b>"), (2, "k1", "")]);

    browser.click("#change-close");
    find_in_activity(&secured, &browser);
}

fn find_in_activity(secured: &SecuredCluster, browser: &Browser) {
    browser.go_to(&secured.url("#view=activity&user=ops&outcome=success"));
    browser.wait_for("#activity td:nth-child(3)", &["SendRecord", "ResendRecords", "SendRecord"]);
    let sent = [2, 1, 0].map(|it| format!("count=1 offsets={{1=[{it},{it}]}}"));
    assert_eq!(browser.texts("#activity code"), sent);
    browser.go_to(&secured.url("#view=activity&user=ops&kind=reads"));
    browser.wait_for_part("#activity", "Topic dlq.orders count=1");
    browser.go_to(&secured.url("#view=activity&user=ops&kind=denials"));
    browser.wait_for_part("#activity", "DENIED");
    assert_eq!(browser.complaints(), json!([]));
}
