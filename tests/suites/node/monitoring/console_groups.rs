//! Which groups the console puts first, the groups of a topic, and lists in a large cluster.

use std::{
    thread,
    time::{Duration, Instant},
};

use millrace_net::client::{
    admin::Admin,
    config::{ClientConfig, ConsumerConfig},
    consumer::Consumer,
    group::Committed,
};
use millrace_tests::{broker::Broker, cluster::eventually, kernel, wire::Connection};
use serde_json::{Value, json};

use super::{Listener, QUICK_LAG, RECORDS, browser::Browser, commit, start_broker};

const NO_DELAY: (&str, &str) = ("group.initial.rebalance.delay.ms", "0");

fn admin(broker: &Broker) -> Admin {
    Admin::connect(ClientConfig::new(broker.bootstrap())).expect("it listens")
}

/// A member that has read from `topic`, and commits only when it is told to.
fn join(broker: &Broker, group: &str, topic: &str) -> Consumer {
    let mut config = ConsumerConfig::new(broker.bootstrap());
    for (name, value) in
        [("group.id", group), ("enable.auto.commit", "false"), ("auto.offset.reset", "earliest")]
    {
        config.set(name, value).expect(name);
    }
    let mut consumer = Consumer::connect(config).expect("it listens");
    consumer.subscribe(&[topic]).expect("subscribed");
    eventually("it has joined", || consumer.poll(Duration::from_millis(50)).expect("polled").pop());
    consumer
}

/// The topics `orders` and `other` have the records `v0` to `v9`. 30 abandoned groups have read
/// none of `orders`. The member of `billing` is at its offset 7, and has left `other` at 4.
fn start() -> (Broker, Listener, Consumer) {
    let (broker, listener) = start_broker(&[RECORDS, NO_DELAY]);
    let mut link = Connection::open(broker.address()).expect("it listens");
    for topic in ["orders", "other"] {
        link.create_topic(topic, 1).expect("created");
        for offset in 0..10 {
            link.produce(topic, 0, format!("v{offset}").as_bytes()).expect("stored");
        }
    }
    let mut admin = admin(&broker);
    (0..30).for_each(|number| commit(&mut admin, &format!("abandoned-{number}"), "orders", &[0]));
    commit(&mut admin, "billing", "orders", &[7]);
    commit(&mut admin, "billing", "other", &[4]);
    let member = join(&broker, "billing", "orders");
    (broker, listener, member)
}

fn fields(row: &Value, names: &[&str]) -> Value {
    names.iter().map(|name| row[name].clone()).collect()
}

#[test]
fn groups_in_use_come_first_and_have_a_lag_in_each_topic_even_without_a_commit() {
    const LAG: [&str; 3] = ["id", "lagRecords", "uncommittedRecords"];
    let (broker, listener, _member) = start();
    let first = |path, total: u32, wanted: Value| {
        listener
            .ask_until(path, |it| it["total"] == total && fields(&it["rows"][0], &LAG) == wanted)
    };
    first("groups", 31, json!(["billing", 9, null]));
    first("groups?topic=orders", 31, json!(["billing", 3, null]));
    first("groups?name=%20BILL%20", 1, json!(["billing", 9, null]));

    admin(&broker).delete_records("other", 0, 2).expect("deleted");
    let _fresh = join(&broker, "fresh", "other");
    first("groups?topic=other", 2, json!(["fresh", null, 8]));
    let group = listener.ask_until("group?name=fresh", |it| it["uncommittedRecords"] == 8);
    assert_eq!(fields(&group["partitions"]["rows"][0], &["start", "end"]), json!([2, 10]));
    assert_eq!(group["members"]["rows"][0]["uncommittedRecords"], 8);
    assert_eq!(listener.ask("groups?topic=missing")["total"], 0);
    let series = r#"millrace_group_lag_records{group="fresh",topic="other"}"#;
    assert_eq!(listener.value(series), None, "an upper bound must raise no alert");

    let long = format!("{}end", "a".repeat(300));
    commit(&mut admin(&broker), &long, "other", &[0]);
    first("groups?name=aend", 1, json!([long, 10, null]));
}

#[test]
#[ignore = "long: needs chromium and chromedriver"]
fn a_browser_shows_a_stuck_group_first_and_its_record_with_one_click() {
    let (broker, listener, mut member) = start();
    let _fresh = join(&broker, "fresh", "other");
    let browser = Browser::open(&format!("http://{}/#view=groups", listener.0));
    let first = browser.wait_for_part("#groups tbody tr", "Stuck for ");
    assert!(first.starts_with("billing"), "{first}");
    assert_eq!(browser.texts("#groups .bad").len(), 1, "groups without members are not stuck");
    assert_eq!(browser.texts("#groups .lag")[..3], ["9", "up to 10", "10"]);
    browser.click("#groups .bad");
    browser.wait_for("#subject-name", &["Topic orders"]);
    browser.wait_for("pre.value", &["v7"]);

    browser.click("a[href='#topic=orders&view=groups']");
    browser.wait_for_part("#groups-pages", "1 to 25 of 31");
    assert_eq!(browser.texts("#groups .lag")[0], "3");
    browser.click("#groups a");
    browser.wait_for_part("#offsets tbody tr", "Stuck for ");
    assert_eq!(browser.texts("#offsets .bad").len(), 1, "no member reads the other topic");
    member.commit_offsets([(("orders".into(), 0), Committed::at(10))].into()).expect("committed");
    browser.wait_for("#offsets .bad", &[]);
    listener.ask_until("groups?name=billing", |it| it["rows"][0]["stuck"].is_null());
    browser.go_to(&format!("http://{}/#group=fresh", listener.0));
    browser.wait_for_part("#group-claim", "1 assigned partition, whose lag is up to 10 records.");
    assert_eq!(browser.complaints(), json!([]));
}

/// It prints the broker's CPU time for each request, and the time until each view has rows.
#[test]
#[ignore = "long: 5,000 topics and 1,000 groups; needs chromium and chromedriver"]
fn the_views_of_a_large_cluster_need_only_small_responses() {
    const ROUNDS: u64 = 50;
    let (broker, listener) = start_broker(&[RECORDS, (QUICK_LAG.0, "5000")]);
    thread::scope(|scope| {
        for first in 0..10 {
            let mut admin = admin(&broker);
            let mut link = Connection::open(broker.address()).expect("it listens");
            scope.spawn(move || {
                for number in (first..5_000).step_by(10) {
                    let topic = format!("topic-{number}");
                    link.create_topic(&topic, 1).expect("created");
                    if number < 1_000 {
                        link.produce(&topic, 0, b"value").expect("stored");
                        commit(&mut admin, &format!("group-{number}"), &topic, &[0]);
                    }
                }
            });
        }
    });
    listener.ask_until("groups", |it| it["total"] == 1_000 && it["isComplete"] == true);
    let browser = Browser::open("about:blank");
    for (view, shown, path) in [
        ("view=overview", "#nodes article", "overview"),
        ("view=topics", "#topics a", "topics"),
        ("view=topics&filter=C-49", "#topics a", "topics?name=C-49"),
        ("view=groups", "#groups a", "groups"),
        ("topic=topic-7", "#partitions td", "partitions?name=topic-7"),
        ("topic=topic-7&view=groups", "#groups a", "groups?topic=topic-7"),
        ("topic=topic-7&view=records", "#records td", "records?name=topic-7&ranges=0:0:1"),
        ("topic=topic-7&view=settings", "#settings td", "settings?name=topic-7"),
        ("group=group-7", "#offsets td", "group?name=group-7"),
        ("view=shards", "#shard-loads td", "shards"),
        ("view=transactions", "#transactions-pages span", "transactions"),
    ] {
        let cpu_us = || kernel::cpu_us(broker.pid()).expect("it runs");
        browser.go_to("about:blank");
        let before = cpu_us();
        let size = (0..ROUNDS).map(|_| listener.ask(path).to_string().len()).max().expect("one");
        let each_us = (cpu_us() - before) / ROUNDS;
        let began = Instant::now();
        browser.go_to(&format!("http://{}/#{view}", listener.0));
        eventually(view, || browser.texts(shown).pop());
        println!("{view}: {size} bytes, {each_us} µs of CPU, shown after {:?}", began.elapsed());
        assert!(size < 100_000, "{path}: {size} bytes");
    }
}
