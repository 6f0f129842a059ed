//! Share groups, streams groups and subscriptions in the console and on the metrics page.

use millrace_net::client::share::{Acknowledgement, ShareConsumer};
use millrace_tests::{broker::Broker, cluster::eventually, command};
use serde_json::{Value, json};

use super::{Listener, browser::Browser, start_broker};
use crate::commands::queue_tools::{SETTINGS, Shell, expect, join_streams_group};

/// The share group `g` has finished one record of four, which is not the first.
fn start() -> (Broker, Listener, ShareConsumer) {
    let (broker, listener) = start_broker(&SETTINGS[1..]);
    let shell = Shell(broker.bootstrap());
    shell.fill_queue();
    shell.run("configs client-metrics alter --name <b>s --metrics org.apache.kafka.producer.");
    let _stays = join_streams_group(broker.address());
    let mut consumer = shell.consumer();
    let held = expect(&mut consumer, &["a1", "b1", "c1", "d1"]);
    consumer.acknowledge(&held[2], Acknowledgement::Accept);
    assert_eq!(consumer.commit().pop_first(), None);
    (broker, listener, consumer)
}

fn first_row(table: &Value, names: &[&str]) -> Value {
    names.iter().map(|name| table["rows"][0][name].clone()).collect()
}

#[test]
fn the_lag_of_a_share_group_counts_unfinished_records() {
    let (_broker, listener, _consumer) = start();
    listener.wait_for(r#"millrace_group_lag_records{group="g",topic="jobs"}"#, Some(3.0));
    let groups = listener.ask_until("groups", |it| it["rows"][1]["type"] == "streams");
    assert_eq!(first_row(&groups, &["type", "lagRecords"]), json!(["share", 3]));
    let partitions = &listener.ask("group?name=g")["partitions"];
    let row = first_row(partitions, &["committed", "end", "lag", "members"]);
    assert_eq!(row, json!([0, 4, 3, 1]));
    let members = &listener.ask("group?name=app")["members"];
    let row = first_row(members, &["activeTasks", "standbyTasks", "partitions"]);
    assert_eq!(row, json!([1, 0, 1]));
    let row = first_row(&listener.ask("subscriptions"), &["name", "metrics"]);
    assert_eq!(row, json!(["<b>s", "org.apache.kafka.producer."]));
}

/// The share group `g` has rejected a record, and its dead-letter topic is missing.
fn start_stalled() -> (Broker, Listener, Shell) {
    let (broker, listener) = start_broker(&SETTINGS[1..]);
    let shell = Shell(broker.bootstrap());
    shell.fill_queue();
    shell.run("configs alter --group g --add-config errors.deadletterqueue.topic.name=dlq.jbos");
    shell.run("consume jobs --share --group g --max-messages 1 --reject");
    (broker, listener, shell)
}

const CAUSE: &str = "dead letters cannot be written to topic dlq.jbos: the topic does not exist";

#[test]
fn a_stalled_queue_shows_in_the_health_the_tools_the_console_and_a_metric() {
    const STALLED: &str = "millrace_share_stalled_partitions";
    let (broker, listener, shell) = start_stalled();
    let health = || {
        let output =
            command::run(&["cluster", "health", "--json", "--bootstrap-server", &shell.0], "");
        let mut found: Value = serde_json::from_slice(&output.stdout).expect("JSON");
        let mut problems = found["problems"].as_array_mut().expect("a list").iter_mut();
        problems.find(|it| it["kind"] == "queue_stalled").map(Value::take)
    };
    let problem = eventually("health names it", health);
    let message = format!("Share group g is stalled in jobs-0: {CAUSE}");
    assert!(problem["message"].as_str().is_some_and(|it| it.starts_with(&message)), "{problem}");
    eventually("the tool names it", || {
        let (_, said) = command::done_saying(&broker, &["groups", "describe", "g"], "");
        let json = &shell.run("groups describe g --json")[0];
        (said.contains(CAUSE) && json.contains(&format!(r#""stalled":"{CAUSE}"#))).then_some(())
    });
    listener.wait_for(STALLED, Some(1.0));
    listener.ask_until("groups", |it| it["rows"][0]["isStalled"] == true);
    listener.ask_until("group?name=g", |it| {
        it["partitions"]["rows"][0]["stall"].to_string().contains(CAUSE)
    });

    shell.run("topics create dlq.jbos --config errors.deadletterqueue.group.enable=true");
    listener.wait_for(STALLED, Some(0.0));
    assert_eq!(health(), None);
}

#[test]
#[ignore = "long: needs chromium and chromedriver"]
fn a_browser_shows_why_a_queue_is_stalled() {
    let (_broker, listener, _) = start_stalled();
    let browser = Browser::open(&format!("http://{}/#view=groups", listener.0));
    browser.wait_for("#groups .bad", &["Stalled"]);
    browser.click("#groups a");
    browser.wait_for_part("#group-stall", CAUSE);
}

#[test]
#[ignore = "long: needs chromium and chromedriver"]
fn a_browser_shows_both_kinds_of_group_and_the_subscriptions() {
    let (_broker, listener, _consumer) = start();
    let browser = Browser::open(&format!("http://{}/#group=app", listener.0));
    browser.wait_for_part("#members", "Standby tasks");
    browser.go_to(&format!("http://{}/#group=g", listener.0));
    browser.wait_for_part("#group-claim", "The lag is 3 records.");
    browser.wait_for_part("#offsets", "Start offset");
    browser.click("[data-tab=subscriptions]");
    browser
        .wait_for("#subscriptions td", &["<b>s", "org.apache.kafka.producer.", "All", "300,000"]);
}
