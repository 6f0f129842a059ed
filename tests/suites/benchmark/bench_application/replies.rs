//! The time from a record to its reply, and what an application sustains.

use std::{thread, time::Duration};

use millrace_tests::cluster_records::librdkafka;
use rdkafka::{
    Message,
    message::{Headers, OwnedMessage},
    producer::{BaseProducer, Producer},
};

use super::{service::Answer, *};

const DELAY: Duration = Duration::from_millis(30);
const REPLIES: &str = "run --reply-topic=confirmations --warmup=0";

/// No host is so slow that a reply needs this long. A load without drops does not wait for it.
const PATIENT: &str = "--reply-timeout=120";

/// Delays each record, drops one in a hundred and repeats another.
fn unreliable() -> Answer {
    Box::new(|number, record| match number % 100 {
        17 => Vec::new(),
        99 => vec![(DELAY, record); 2],
        _ => vec![(DELAY, record)],
    })
}

/// Works on one record at a time, so that it sustains just under 200 a second.
fn slow() -> Answer {
    Box::new(|_, record| {
        thread::sleep(Duration::from_millis(5));
        vec![(Duration::ZERO, record)]
    })
}

/// With one partition of orders, the service gets the records in the order in which they were due.
fn start_in_order() -> (Broker, Shop) {
    let (broker, _, shop) = start();
    shop.done("topics delete --topic orders");
    shop.done("topics create --topic orders --partitions 1");
    (broker, shop)
}

#[test]
fn dropped_and_repeated_replies_are_counted_exactly_and_judged() {
    let (_broker, _, shop) = start();
    let _service = Service::start(&shop.bootstrap, unreliable());
    let limits = "--limit=unanswered=1% --limit=unanswered=9 --limit=repeated=10 \
                  --limit=reply.p50=29ms --limit=reply.max=30s";
    let flags = "--rate=500 --duration=2 --producers=3 --consumers=2 --reply-timeout=30";
    let target = shop.measure(&format!("{REPLIES} {flags} {limits}"), &[]);
    assert_eq!(counts(&target), [990, 10, 10]);
    let holds = Vec::from_iter(target.limits.iter().map(|it| it.holds));
    assert_eq!(holds, [true, false, true, false, true]);
    let page = shop.text("out/report.html");
    let first_section = page.split("<section><h2>").nth(1).expect("a section");
    assert!(first_section.starts_with("Reply latency against the rate"), "{first_section}");
    assert!(page.contains("1 broker, replication factor 1"));
    assert!(shop.text("out/result.csv").contains("unanswered_records"));
}

#[test]
#[ignore = "timed: holds a median against the application's delay"]
fn the_median_is_within_5_ms_of_the_applications_delay() {
    let (_broker, _, shop) = start();
    let _service = Service::start(&shop.bootstrap, unreliable());
    let target = shop.measure("run --reply-topic=confirmations --rate=200 --duration=10", &[]);
    assert_eq!(counts(&target), [1_980, 20, 20]);
    let median_us = target.reply_latency_us.and_then(|it| it.p50).expect("a median");
    println!("the median is {median_us} us");
    assert!((30_000.0..35_000.0).contains(&median_us), "{median_us}");
}

#[test]
fn a_pause_shows_in_every_record_that_it_delayed() {
    let (_broker, shop) = start_in_order();
    let pausing: Answer = Box::new(|number, record| {
        thread::sleep(Duration::from_secs(if number == 100 { 2 } else { 0 }));
        vec![(Duration::ZERO, record)]
    });
    let _service = Service::start(&shop.bootstrap, pausing);
    let target = shop.measure(&format!("{REPLIES} --rate=100 --duration=4 {PATIENT}"), &[]);
    assert_eq!(counts(&target), [400, 0, 0]);
    // Each record of the next two seconds has waited for the rest of the pause.
    for (second, first_us) in [(1, 2e6), (2, 1e6)] {
        let it = &target.seconds[second];
        let least = [first_us - 990e3, first_us - 510e3, first_us];
        let seen = [it.reply_min_us, it.reply_p50_us, it.reply_max_us].map(|it| it.unwrap_or(0.0));
        assert!(seen.iter().zip(least).all(|(seen, least)| *seen >= least * 0.98), "{seen:?}");
    }
}

#[test]
fn a_record_holds_only_what_was_asked_for_and_other_replies_are_ignored() {
    let (_broker, _, shop) = start();
    let (seen, records) = std::sync::mpsc::sync_channel(1_000);
    let mut earlier: Vec<OwnedMessage> = Vec::new();
    // Each record of the second load also brings back a reply to the first.
    let answer: Answer = Box::new(move |number, record| {
        seen.send(record.clone()).expect("the test waits");
        let stale = earlier.pop().filter(|_| number >= 50);
        earlier.extend(std::iter::repeat_n(record.clone(), if number < 50 { 2 } else { 0 }));
        let foreign = record.clone().set_key(Some(b"other".to_vec())).replace_headers(None);
        stale.into_iter().chain([foreign, record]).map(|it| (Duration::ZERO, it)).collect()
    });
    let _service = Service::start(&shop.bootstrap, answer);
    let line = format!("{REPLIES} --rate=50 --duration=1 {PATIENT} --match=header:trace");
    for _ in 0..2 {
        let flags = ["--value-template", "order {{seq}} for Zoë", "--header=tenant=north"];
        assert_eq!(counts(&shop.measure(&line, &flags)), [50, 0, 0]);
    }
    let first = records.try_iter().find(|it| it.payload() == Some("order 1 for Zoë".as_bytes()));
    let first = first.expect("the template's value, and no more");
    let names = Vec::from_iter(first.headers().expect("headers").iter().map(|it| it.key));
    assert_eq!((first.key(), names), (None, vec!["tenant", "trace"]));
    for file in ["result.json", "report.html", "summary.md", "result.csv", "junit.xml"] {
        let text = shop.text(&format!("out/{file}"));
        assert!(!text.contains("Zoë") && !text.contains("north"), "{file}");
    }
    assert_eq!(shop.done("topics list").lines().filter(|it| !it.starts_with('_')).count(), 2);
}

#[test]
fn a_field_is_found_at_another_path_and_a_wrong_path_is_named() {
    let (_broker, _, shop) = start();
    let answer: Answer = Box::new(|_, record| {
        let order: Value =
            serde_json::from_slice(record.payload().unwrap_or_default()).expect("JSON");
        let reply = json!({"for": [{"order": order["order"]["id"]}], "ok": true});
        vec![(Duration::ZERO, record.set_payload(Some(reply.to_string().into())))]
    });
    let _service = Service::start(&shop.bootstrap, answer);
    let line = format!("{REPLIES} --rate=50 --duration=1 --match=field:order.id");
    for id in ["{{id}}", "\"O-{{uuid}}\""] {
        let template = format!("--value-template={{\"order\": {{\"id\": {id}}}}}");
        let target = shop.measure(&line, &[&template, "--reply-match=field:for[0].order", PATIENT]);
        assert_eq!(counts(&target), [50, 0, 0]);
    }
    let template = r#"--value-template={"order":{"id":{{id}}}}"#;
    let output = shop.attempt(&line, &[template, "--reply-timeout=1"]);
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(3) && said.contains("no record got a reply"), "{said}");
}

#[test]
fn an_unanswered_record_misses_a_limit_on_the_latency_unless_it_is_allowed() {
    let (_broker, _, shop) = start();
    let every_other: Answer =
        Box::new(|number, record| vec![(Duration::ZERO, record); usize::from(number % 2 == 0)]);
    let _service = Service::start(&shop.bootstrap, every_other);
    let line = format!("{REPLIES} --rate=20 --duration=1 --reply-timeout=15 --limit=reply.p99=20s");
    let missed = shop.measure(&line, &[]).limits.remove(0);
    assert!(!missed.holds && missed.outcome.contains("beyond the timeout"), "{missed:?}");
    assert!(shop.measure(&line, &["--limit=unanswered=100%"]).limits.iter().all(|it| it.holds));
}

#[test]
fn replies_that_never_end_do_not_hold_up_the_next_load() {
    let (_broker, _, shop) = start();
    let for_ten_minutes = |_, record: OwnedMessage| {
        (0..2_000).map(|it| (Duration::from_millis(300) * it, record.clone())).collect()
    };
    let _service = Service::start(&shop.bootstrap, Box::new(for_ten_minutes));
    shop.attempt(
        &format!("{REPLIES} --rate=1 --duration=1 --repetitions=2 --reply-timeout=4"),
        &[],
    );
    // The first load has ended long before the replies to its record.
    let ends = shop.done("offsets get --topic confirmations");
    let replies = ends.lines().filter_map(|it| it.rsplit(':').next()?.parse::<u32>().ok());
    assert!(shop.result().repetitions.len() == 2 && replies.sum::<u32>() < 400);
}

#[test]
fn a_reply_counts_only_if_its_transaction_commits() {
    let (_broker, _, shop) = start();
    let mut config = librdkafka(&shop.bootstrap);
    let producer: BaseProducer = config.set("transactional.id", "t").create().expect("valid");
    let patience = Duration::from_secs(60);
    producer.init_transactions(patience).expect("a coordinator");
    let answer: Answer = Box::new(move |_, record| {
        for commits in [false, true] {
            producer.begin_transaction().expect("none is open");
            service::send(&producer, &record);
            producer.flush(patience).expect("the broker runs");
            let end =
                if commits { Producer::commit_transaction } else { Producer::abort_transaction };
            end(&producer, patience).expect("the broker runs");
        }
        Vec::new()
    });
    let _service = Service::start(&shop.bootstrap, answer);
    let target = shop.measure(&format!("{REPLIES} --rate=5 --duration=1 {PATIENT}"), &[]);
    assert_eq!(counts(&target), [5, 0, 0]);
}

#[test]
fn a_step_above_the_applications_capacity_falls_behind_and_a_result_replays_and_compares() {
    let (_broker, shop) = start_in_order();
    let _service = Service::start(&shop.bootstrap, slow());
    let steps = format!("{REPLIES} --rate-steps=20:1s,600:3s --duration=4 {PATIENT}");
    let rates = shop.measure(&steps, &[]).rates;
    let verdicts = Vec::from_iter(rates.iter().map(|it| (it.records_per_s, it.keeps_up)));
    assert_eq!(verdicts, [(20.0, None), (600.0, Some(false))]);

    let template = ["--value-template", "{{seq}}"];
    shop.measure(&format!("{REPLIES} --rate=30 --duration=1 {PATIENT}"), &template);
    let first = shop.path("first");
    fs::rename(shop.path("out"), &first).expect("the folder is ours");
    assert!(shop.refusal(&format!("replay {first}"), &[]).contains("--value-template again"));
    let is_valid = shop.measure(&format!("replay {first}"), &template).valid;
    assert_eq!(counts(&shop.result()), [30, 0, 0]);
    let compared = run(&["bench", "compare", &shop.path("out"), &shop.path("out")], "");
    assert_eq!(String::from_utf8_lossy(&compared.stdout).contains("reply p50"), is_valid);
}

#[test]
#[ignore = "timed: searches for the rate of an application that sleeps"]
fn a_search_and_a_ramp_find_what_the_application_sustains() {
    let (_broker, _, shop) = start();
    let _service = Service::start(&shop.bootstrap, slow());
    let line = "run --reply-topic=confirmations --warmup=1";
    let found = shop.measure(&format!("{line} --mode=sustainable --rate=120 --duration=10"), &[]);
    assert!((140.0..205.0).contains(&found.throughput_records_per_s), "{:?}", found.rates);
    let ramp = shop.measure(&format!("{line} --arrivals=ramp --rate=400"), &[]);
    for rates in [found.rates, ramp.rates] {
        let judged = rates.iter().filter(|it| !(140.0..220.0).contains(&it.records_per_s));
        assert!(judged.clone().count() >= 2, "{rates:?}");
        judged.for_each(|it| assert_eq!(it.keeps_up, Some(it.records_per_s < 200.0), "{rates:?}"));
    }
}
