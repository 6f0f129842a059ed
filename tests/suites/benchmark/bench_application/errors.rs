//! Replies that are wrong: by their topic, or by their contents.

use std::time::Duration;

use rdkafka::{
    Message,
    message::{Header, OwnedHeaders, OwnedMessage},
};

use super::{service::Answer, *};

const LOAD: &str = "run --rate=200 --duration=1 --warmup=0 --reply-timeout=120";

fn order(record: &OwnedMessage) -> Value {
    serde_json::from_slice(record.payload().unwrap_or_default()).expect("JSON")
}

#[test]
fn each_reply_topic_has_its_count_and_one_can_be_an_error() {
    let (_broker, _, shop) = start();
    shop.done("topics create --topic dead --partitions 1");
    // A dead letter is the order itself, and a confirmation has the ID in another field.
    let answer: Answer = Box::new(|number, record| {
        let reply = match number % 4 {
            0 => {
                let confirmation = json!({"for": order(&record)["id"]});
                record.set_payload(Some(confirmation.to_string().into()))
            }
            _ => record.set_topic("dead".to_owned()),
        };
        vec![(Duration::ZERO, reply)]
    });
    let _service = Service::start(&shop.bootstrap, answer);
    let template = r#"--value-template={"id":"{{uuid}}"}"#;
    let output = shop.attempt(&format!("{LOAD} --reply-topic=confirmations,dead"), &[template]);
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(printed.contains("50 in confirmations, 150 in dead"), "{output:?}");
    assert_eq!(shop.result().error_records, None);

    let topics = "--reply-topic=confirmations --error-topic=dead";
    let line = format!("{LOAD} {topics} --match=field:id --reply-match=field:for");
    let output = shop.attempt(&line, &[template]);
    let target = shop.result();
    assert_eq!(output.status.code(), Some(if target.valid { 4 } else { 3 }), "{output:?}");
    assert_eq!((counts(&target), target.error_records), ([200, 0, 0], Some(150)));
    let each = Vec::from_iter(target.reply_topics.iter().map(|it| (it.replies, it.errors)));
    assert_eq!(each, [(50, Some(0)), (150, Some(150))]);
    assert!(matches!(&target.limits[..], [it] if it.limit == "errors=0" && !it.holds));
    let first = String::from_utf8_lossy(&output.stdout).lines().next().map(str::to_owned);
    assert!(
        !target.valid
            || first.as_ref().is_some_and(|it| it.contains("150 of 200 records got an error")),
        "{first:?}"
    );
}

/// Breaks one rule for each of the first six orders of twenty.
fn careless(record: OwnedMessage) -> OwnedMessage {
    let order = order(&record);
    let mut reply = json!({"status": "OK", "code": "A-1", "sum": order["total"], "error": null});
    let mut headers = OwnedHeaders::new();
    match order["n"].as_u64().expect("a number") % 20 {
        0 => reply["status"] = json!("<script>|\u{1b}[2J"),
        1 => reply["code"] = json!("B-1"),
        2 => reply["sum"] = json!(0),
        3 => reply["error"] = json!({"text": "no stock"}),
        4 => headers = headers.insert(Header { key: "retry", value: Some("1") }),
        5 => return record.set_payload(Some(b"Bad Gateway \xff".to_vec())),
        _ => {}
    }
    record.set_payload(Some(reply.to_string().into())).replace_headers(Some(headers))
}

#[test]
fn wrong_replies_are_counted_and_limited_and_their_examples_stay_text() {
    let (_broker, _, shop) = start();
    let answer: Answer = Box::new(|_, record| vec![(Duration::ZERO, careless(record))]);
    let _service = Service::start(&shop.bootstrap, answer);
    let flags = [
        r#"--value-template={"n": {{seq}}, "total": {{number 1.00 9.90}}}"#,
        "--expect=field:status = OK",
        r"--expect=field:code~^A-\d+$",
        "--expect=field:sum={{request field:total}}",
        "--expect=!field:error",
        "--expect=!header:retry",
        "--expect=field:code!=A-2",
        "--expect=key",
    ];
    let limits = "--limit=errors=30% --limit=errors=59";
    let target = shop.measure(&format!("{LOAD} --reply-topic=confirmations {limits}"), &flags);
    assert_eq!((counts(&target), target.error_records), ([200, 0, 0], Some(60)));
    assert_eq!(Vec::from_iter(target.limits.iter().map(|it| it.holds)), [true, false]);
    let by_partition = target.application_partitions.iter().filter_map(|it| it.error_records);
    assert_eq!((by_partition.sum::<u64>(), target.error_examples.len()), (60, 5 * 3));
    let has_cause = |cause: &str| target.error_examples.iter().any(|it| it.cause == cause);
    assert!(has_cause("field:code is \"B-1\"") && has_cause("header:retry is \"1\""));
    for file in ["report.html", "summary.md"] {
        let text = shop.text(&format!("out/{file}"));
        assert!(text.contains("no stock") && !text.contains('\u{1b}'), "{text}");
        assert!(!text.contains("<script>"), "{text}");
    }
}
