//! The console's view of the shards, and which topics have series of their own.

use millrace_tests::{cluster::eventually, kernel::Signal, wire::Connection};

use super::{HOSTILE, HOSTILE_SHOWN, browser::Browser, producer, record, start_broker};

#[test]
fn a_busy_topic_has_its_own_series_among_too_many_idle_ones() {
    let (mut broker, listener) = start_broker(&[("millrace.metrics.max.topics", "3")]);
    let mut connection = Connection::open(broker.address()).expect("it accepts");
    ["a", "b", "c", "d", "used"]
        .iter()
        .for_each(|it| connection.create_topic(it, 1).expect("created"));
    assert!(broker.stop(Signal::Terminate).0.success());
    broker.restart();
    Connection::open(broker.address())
        .and_then(|mut it| it.produce("used", 0, b"value"))
        .expect("stored");
    let total = |series: &std::collections::BTreeMap<String, f64>| -> f64 {
        series
            .iter()
            .filter(|it| it.0.starts_with("millrace_topic_records_in_total"))
            .map(|it| it.1)
            .sum()
    };
    let series = eventually("the record is counted", || {
        Some(listener.scrape()).filter(|it| total(it) > 0.0)
    });
    assert_eq!(series.get(r#"millrace_topic_records_in_total{topic="used"}"#), Some(&1.0));
}

#[test]
fn the_console_names_the_heaviest_partitions_and_clients_of_each_shard() {
    let (broker, listener) = start_broker(&[]);
    Connection::open(broker.address())
        .and_then(|mut it| it.create_topic("orders", 2))
        .expect("created");
    let producer = producer(&broker.bootstrap(), &[("client.id", HOSTILE)]);
    let (shard, directory) = eventually("the load shows", || {
        producer.send_and_wait(&record("orders", 1, &[7; 100_000])).expect("stored");
        let loaded = listener.ask("shards");
        let shards = loaded["shards"].as_array()?;
        shards.iter().find(|it| it["clients"][0]["id"] == HOSTILE)?;
        let shard = shards.iter().find(|it| it["partitions"][0]["index"] == 1)?;
        Some((shard["id"].clone(), shard["partitions"][0]["directory"].clone()))
    });
    assert_eq!(directory, *broker.data_dir().to_string_lossy());
    let row = &listener.ask("partitions?name=orders")["rows"][1];
    assert_eq!((&row["shard"], &row["directory"]), (&shard, &directory));
}

#[test]
#[ignore = "long: needs chromium and chromedriver"]
fn a_browser_shows_the_clients_of_a_shard_as_text() {
    let (broker, listener) = start_broker(&[]);
    Connection::open(broker.address())
        .and_then(|mut it| it.create_topic("orders", 2))
        .expect("created");
    let producer = producer(&broker.bootstrap(), &[("client.id", HOSTILE)]);
    let browser = Browser::open(&format!("http://{}/#view=shards", listener.0));
    eventually("the client shows", || {
        producer.send_and_wait(&record("orders", 1, &[7; 100_000])).expect("stored");
        browser.texts("#shard-loads .name").contains(&HOSTILE_SHOWN.to_owned()).then_some(())
    });
    browser.click("#shard-loads tbody tr:last-child a");
    browser.wait_for_part("#shard-clients-title", "hard 1");
    assert!(browser.texts("img").is_empty());
    let topic = Browser::open(&format!("http://{}/#topic=orders&view=partitions", listener.0));
    topic.wait_for_part("#partitions .name", &broker.data_dir().to_string_lossy());
    assert_eq!(browser.complaints(), serde_json::json!([]));
}
