//! Who gets the console, and what a browser shows.

use std::{
    io::{Read, Write},
    net::TcpStream,
};

use millrace_tests::{cluster::eventually, cluster_records::Traffic, wire::Connection};
use serde_json::{Value, json};

use super::{
    HOSTILE, HOSTILE_SHOWN, Listener, browser::Browser, commit, start_broker, start_cluster,
};

/// The whole response to a request with this `Host` header.
fn get_as(listener: &Listener, host: &str, path: &str) -> String {
    let (mut stream, mut text) =
        (TcpStream::connect(&listener.0).expect("it listens"), String::new());
    stream
        .write_all(format!("GET {path} HTTP/1.1\r\nHost: {host}\r\n\r\n").as_bytes())
        .expect("sent");
    stream.read_to_string(&mut text).expect("a response");
    text
}

#[test]
fn the_console_follows_its_setting_and_the_host_header() {
    for (setting, local, foreign) in [("auto", 200, 403), ("true", 200, 200), ("false", 404, 404)] {
        let (_broker, listener) = start_broker(&[("millrace.console.enable", setting)]);
        for path in ["/", "/console/overview"] {
            for (host, status) in [("localhost:1", local), ("rebound.example", foreign)] {
                let response = get_as(&listener, host, path);
                assert!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{response}");
                assert!(response.contains("Content-Security-Policy: default-src 'none';"));
            }
        }
    }
}

#[test]
fn the_metrics_of_a_loopback_listener_are_not_served_under_a_foreign_name() {
    for (setting, foreign) in [("auto", "403"), ("true", "200"), ("false", "403")] {
        let (_broker, listener) = start_broker(&[("millrace.console.enable", setting)]);
        let status = |host, path| get_as(&listener, host, path)[9..12].to_owned();
        let statuses =
            ["localhost:1", &listener.0, "", "rebound.example"].map(|it| status(it, "/metrics"));
        assert_eq!(statuses, ["200", "200", "200", foreign], "{setting}");
        assert_eq!(status("broker.example", "/livez"), "200");
    }
}

#[test]
fn tables_come_in_pages_and_can_be_filtered() {
    let (broker, listener) = start_broker(&[]);
    let mut client = Connection::open(broker.address()).expect("it listens");
    client.create_topic("wide", 30).expect("created");
    client.create_topic("narrow", 1).expect("created");
    let get = |path: &str| serde_json::from_str::<Value>(&listener.get(path)).expect("JSON");
    eventually("it has both", || (get("/console/topics")["total"] == 2).then_some(()));
    let found = get("/console/topics?name=ide");
    assert_eq!([&found["total"], &found["rows"][0]["name"]], [&json!(1), &json!("wide")]);
    let last = get("/console/partitions?name=wide&page=18446744073709551615");
    assert_eq!([&last["total"], &last["page"], &last["rows"][0]["index"]], [30, 1, 25]);
    assert_eq!(get("/console/partitions?name=%00&page=x")["total"], 0);
}

#[test]
#[ignore = "long: needs chromium and chromedriver"]
fn a_browser_sees_a_growing_lag_and_a_killed_node() {
    let (mut cluster, listeners) = start_cluster(&[]);
    let traffic = Traffic::start(&cluster, "orders", 3);
    commit(&mut cluster.admin(), HOSTILE, "orders", &[0, 0, 0]);
    let browser = Browser::open(&format!("http://{}/", listeners[0].0));
    browser.wait_for("h1", &["All 3 nodes are online"]);
    browser.click("[data-tab=groups]");
    browser.wait_for("#groups td:first-child", &[HOSTILE_SHOWN]);
    assert_eq!(browser.texts("img").len(), 0, "the group ID stays text");
    let lag = || browser.texts("#groups .lag").first()?.replace(',', "").parse::<u64>().ok();
    let earlier = eventually("there is lag", || lag().filter(|lag| *lag > 0));
    eventually("the lag grows", || lag().filter(|lag| *lag > earlier));
    let has_line = "return document.querySelector(arguments[0])?.getAttribute('d').includes('L')";
    for line in ["#throughput .c0 .line", "#latency .c1 .line", "#cluster-bytes .c2 .line"] {
        eventually(line, || (browser.run(has_line, line) == true).then_some(()));
    }
    browser.click("#groups a");
    browser.wait_for("#subject-name", &[&format!("Group {HOSTILE_SHOWN}")]);
    browser.wait_for("#offsets td:nth-child(4)", &["0"; 3]);
    assert_eq!(browser.texts("img").len(), 0, "the group ID stays text");
    browser.click("#offsets a[href='#topic=orders']");
    browser.wait_for("#partitions td:nth-child(3)", &["1", "2", "3"]);

    cluster.node(3).kill();
    browser.wait_for("h1", &["Node 3 is offline"]);
    browser.wait_for(".card.offline h2", &["Node 3"]);
    browser.wait_for("#partitions .chip.offline", &["3"; 3]);
    browser.click("[data-tab=topics]");
    browser.wait_for("#topics td:nth-child(2)", &["3 under-replicated", "1 under-replicated"]);
    browser.click("[data-tab=groups]");
    let earlier = eventually("it is still shown", lag);
    eventually("the lag grows after the fail-over", || lag().filter(|lag| *lag > earlier));
    browser.click("[data-tab=topics]");
    browser.wait_for("[aria-current]", &["Topics"]);
    let type_in = "const input = document.getElementById('topics-filter'); \
                   input.value = arguments[0]; input.dispatchEvent(new Event('input'))";
    browser.run(type_in, "ord");
    browser.wait_for("#topics td:first-child", &["orders"]);
    assert_eq!(browser.complaints(), json!([]));
    traffic.verify(&mut cluster);

    cluster.node(1).kill();
    browser.wait_for("h1", &["This node does not respond"]);
}
