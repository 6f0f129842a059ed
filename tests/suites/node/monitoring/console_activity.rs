//! The readers of the audit log: `millrace audit`, and the console's Activity view with its undo.

use std::{
    io::{BufRead, BufReader},
    process::Stdio,
    sync::mpsc,
    thread,
};

use millrace_net::client::{
    admin::{Admin, NewTopic},
    config::ClientConfig,
};
use millrace_tests::{
    audit_log::{TOPIC, TURN_OFF},
    broker::{Broker, binary, millrace},
    cluster::eventually,
    command, kernel,
};
use serde_json::{Value, json};

use super::{
    HOSTILE, Listener, RECORDS,
    browser::Browser,
    commit,
    secured::{CHANGES, PASSWORD, Page, SecuredCluster, basic},
    start_broker,
};

/// A node that audits, without logins. Partition 0 of its topic `t` has five records.
pub(super) fn start_auditing(partitions: i32) -> (Broker, Listener, Admin) {
    let share = ("share.coordinator.state.topic.num.partitions", "1");
    let (broker, listener) = start_broker(&[CHANGES, RECORDS, share]);
    eventually("it audits", || {
        let (status, body) = listener.ask_with(&[], "activity");
        (status == 200 && body.contains(r#""isOn":true"#)).then_some(())
    });
    let mut admin = Admin::connect(ClientConfig::new(broker.bootstrap())).expect("it listens");
    admin.create_topic(&NewTopic { partitions, ..NewTopic::new("t") }, false).expect("new");
    run(&broker, "produce t --partition 0", "a\nb\nc\nd\ne\n");
    (broker, listener, admin)
}

/// The output of a command, whose arguments are separated by spaces.
pub(super) fn run(broker: &Broker, line: &str, input: &str) -> String {
    command::done_saying(broker, &Vec::from_iter(line.split(' ')), input).0
}

/// The events that `millrace audit` prints with `flags`, once there are `count` of them.
pub(super) fn events(broker: &Broker, flags: &str, count: usize) -> Vec<Value> {
    eventually(&format!("{flags} finds {count} events"), || {
        let printed = run(broker, format!("audit --json {flags}").trim_end(), "");
        let all = Vec::from_iter(printed.lines().map(|it| serde_json::from_str(it).expect(it)));
        (all.len() == count).then_some(all)
    })
}

fn offsets(admin: &mut Admin, group: &str) -> Vec<i64> {
    admin.group_offsets(group).expect("it responds").values().map(|it| it.offset).collect()
}

/// The undos of the newest change of a group that the filter finds, once that is `operation`.
fn undos(listener: &Listener, filter: &str, operation: &str) -> Vec<Value> {
    let path = format!("activity?partition=2&{filter}");
    let page = listener.ask_until(&path, |it| it["events"][0]["operation"] == operation);
    page["events"][0]["undos"].as_array().expect("a list").clone()
}

fn apply(listener: &Listener, undos: &[Value]) {
    assert!(!undos.is_empty());
    for undo in undos {
        Page::new(listener, "").change(undo["job"].as_str().expect("a job"), &undo["form"]);
    }
}

#[test]
fn the_command_filters_and_follows_events_and_keeps_names_as_text() {
    let (broker, _listener, mut admin) = start_auditing(1);
    let mut command = millrace(binary());
    command.args(["audit", "--follow", "--kind=changes", "-b", &broker.bootstrap()]);
    kernel::end_with_parent(command.stdout(Stdio::piped()));
    let mut follower = command.spawn().expect("it starts");
    let mut followed = BufReader::new(follower.stdout.take().expect("piped")).lines();
    assert!(followed.next().expect("a heading").expect("text").starts_with("TIME"));
    let (tell, told) = mpsc::sync_channel(1_000);
    thread::spawn(move || followed.map_while(Result::ok).try_for_each(|it| tell.send(it)));

    let group = format!("{HOSTILE}\x1b[2J\u{9b}\u{202e}\u{200b}");
    commit(&mut admin, &group, "t", &[3]);
    run(&broker, "configs alter t --add-config retention.ms=5000000", "");
    let refused =
        ["configs", "alter", "t", "--add-config=retention.ms=x", "-b", &broker.bootstrap()];
    command::failed(&refused, "");
    let operations = |flags, count| {
        let all = events(&broker, flags, count);
        Vec::from_iter(
            all.iter().map(|it| it["api"]["operation"].as_str().expect("one").to_owned()),
        )
    };
    let alter = "IncrementalAlterConfigs";
    assert_eq!(operations("--resource t", 4), ["CreateTopics", "OffsetCommit", alter, alter]);
    assert_eq!(operations("--outcome failure --since 1h --user User:ANON*", 1), [alter]);
    assert_eq!(events(&broker, "--resource \"}*", 1)[0]["resources"][0]["name"], *group);
    for flags in ["--user ANON", "--until 2020-01-01", "--since 2999-01-01T00:00", "--kind logins"]
    {
        events(&broker, flags, 0);
    }

    let table = run(&broker, "audit --resource t", "");
    let lines = Vec::from_iter(table.lines());
    assert_eq!(lines.len(), 5, "{table}");
    assert!(lines[2].contains(r#"Group:"\"} 1\n</td>"#), "{table}");
    assert!(lines[2].ends_with("partition=0 topic=t offset=3"), "{table}");
    assert!(lines[3].contains(" ANONYMOUS  127.0.0.1 "), "{table}");
    assert!(lines[3].ends_with("retention.ms: (none) -> 5000000"), "{table}");
    assert!(lines[4].contains(" Failure ") && lines[4].contains("INVALID_CONFIG"), "{table}");
    assert!(table.chars().all(|it| it == '\n' || (' '..='~').contains(&it)), "{table:?}");
    let json = run(&broker, "audit --json", "");
    assert!(!json.contains(['\x1b', '\u{9b}', '\u{202e}']), "{json:?}");

    let mut new = Vec::new();
    eventually("it follows", || {
        new.extend(told.try_iter());
        new.iter().any(|it| it.contains("INVALID_CONFIG")).then_some(())
    });
    assert_eq!(new.iter().filter(|it| it.contains(alter)).count(), 2, "{new:?}");
    assert!(!new.iter().any(|it| it.contains("AuditOn")), "{new:?}");
    follower.kill().and_then(|()| follower.wait()).expect("our own child");
}

#[test]
fn what_needs_no_administrative_right_has_a_partition_of_its_own() {
    let (broker, listener, mut admin) = start_auditing(1);
    commit(&mut admin, "g", "t", &[3]);
    Page::new(&listener, "").change("send-record", &json!({ "topic": "t", "value": "f" }));
    admin.create_topic(&NewTopic::new("t"), false).expect_err("it exists");
    let all = events(&broker, "--kind changes --resource t", 4);
    for (partition, operations) in
        [(0, json!(["CreateTopics"])), (2, json!(["CreateTopics", "SendRecord", "OffsetCommit"]))]
    {
        let page = listener.ask(&format!("activity?resource=t&partition={partition}"));
        let events = page["events"].as_array().expect("a list").iter();
        let found = events.map(|it| it["operation"].clone());
        assert_eq!(Value::from_iter(found), operations, "{all:?}");
    }
}

/// Events of a node 7, which has lost its numbers 3 and 4, and has stored 6 before 5 and 1 twice.
fn with_gap() -> String {
    let event = |number: i64| {
        let metadata = json!({ "uid": format!("run-0-{number}"), "reporter": { "uid": "7" } });
        let actor = json!({ "user": { "name": "seven" } });
        format!("{}\n", json!({ "time": number, "metadata": metadata, "actor": actor }))
    };
    [0, 1, 2, 1, 6, 5].into_iter().chain(7..200).map(event).collect()
}

#[test]
fn both_readers_skip_copies_and_show_gaps() {
    let (broker, listener, _) = start_auditing(1);
    run(&broker, TURN_OFF, "");
    listener.ask_until("activity", |it| it["isOn"] == false);
    run(&broker, &format!("produce {TOPIC} --partition 0"), &(with_gap() + "[1]\nno JSON\n"));
    let (printed, said) = command::done_saying(&broker, &["audit", "--user=seven"], "");
    assert_eq!(printed.lines().count(), 1 + 198);
    let said = Vec::from_iter(said.lines());
    assert_eq!(said.len(), 2, "{said:?}");
    assert!(said[0].contains("node 7 are missing") && said[0].ends_with("3 to 4"), "{said:?}");
    assert!(said[1].ends_with("not events: 2"), "{said:?}");

    let (mut before, mut times) = (String::new(), Vec::new());
    let oldest = loop {
        let page = listener.ask(&format!("activity?user=seven&before={before}"));
        let events = page["events"].as_array().expect("a list");
        assert!(events.len() <= 25);
        times.extend(events.iter().map(|it| it["timeMs"].as_i64().expect("a time")));
        if page["isDone"] == true {
            break page;
        }
        before = page["before"].to_string();
    };
    assert_eq!(times, Vec::from_iter((7..200).rev().chain([5, 6, 2, 1, 0])));
    let spans = oldest["spans"].as_array().expect("a list").iter().filter(|it| it["node"] == "7");
    assert_eq!(Vec::from_iter(spans.map(|it| &it["first"])), [0, 5, 6]);
}

#[test]
fn without_an_audit_log_both_readers_say_how_to_get_one_and_show_no_topic_of_its_name() {
    let (broker, listener) = start_broker(&[]);
    let complaint = command::failed(&["audit", "-b", &broker.bootstrap()], "");
    assert!(complaint.contains("millrace.audit.enable=true"), "{complaint}");
    run(&broker, &format!("topics create {TOPIC} --partitions 3"), "");
    run(&broker, &format!("produce {TOPIC} --partition 0"), &with_gap());
    let (status, body) = listener.ask_with(&[], "activity");
    assert!(status == 404 && body.contains("millrace.audit.enable=true"), "{body}");
}

#[test]
fn changes_of_offsets_are_undone_from_their_events() {
    let (broker, listener, mut admin) = start_auditing(12);
    commit(&mut admin, "g", "t", &[3]);
    for (change, operation) in [
        ("reset-offsets g t --to-latest --execute", "OffsetCommit"),
        ("delete-offsets g t", "OffsetDelete"),
        ("delete g", "DeleteGroups"),
    ] {
        run(&broker, &format!("groups {change}"), "");
        let is_newest = |it: &Value| it["events"][0]["client"] != "millrace-console";
        listener.ask_until("activity?partition=2&resource=g", is_newest);
        apply(&listener, &undos(&listener, "resource=g", operation));
        assert_eq!(offsets(&mut admin, "g"), [3], "{change}");
    }

    // Each of the twelve resources has the name, so the event is split.
    let long = "x".repeat(30_000);
    commit(&mut admin, &long, "t", &[2; 12]);
    admin.delete_group(&long).expect("it is empty");
    let parts = events(&broker, "--resource xx*", 4);
    assert_eq!(parts[3]["unmapped"]["parts"], 2);
    let undo = undos(&listener, "resource=xx*", "DeleteGroups");
    assert_eq!(undo[0]["form"]["offsets"]["t"].as_object().expect("partitions").len(), 12);

    // The offsets of a deleted topic mean nothing in its successor.
    run(&broker, "topics delete t", "");
    run(&broker, "topics create t --partitions 12", "");
    assert_eq!(undos(&listener, "resource=xx*", "DeleteGroups"), [] as [Value; 0]);
}

#[test]
#[ignore = "needs Chromium and chromedriver"]
fn in_a_browser_a_command_is_found_and_undone_by_a_user_who_may_read_the_log() {
    let mut secured = SecuredCluster::start(&[]);
    secured.run("produce orders --partition 0", "a\nb\nc\nd\ne\n");
    let (mut admin, group) = (secured.cluster.admin(), format!("{HOSTILE}\u{202e}"));
    commit(&mut admin, &group, "orders", &[1, 0, 0]);
    commit(&mut admin, "billing", "orders", &[2, 0, 0]);
    secured.run("groups reset-offsets billing orders --to-latest --execute", "");

    let as_ops = [("Authorization", &*basic("ops", PASSWORD))];
    assert_eq!(secured.listeners[1].ask_with(&[], "activity").0, 401);
    assert_eq!(secured.listeners[1].ask_with(&as_ops, "activity").0, 403);
    let browser = secured.browser("ops", "#view=activity&kind=denials");
    browser.wait_for_part("#refusal", "lacks the Read permission on Topic:__millrace_audit");
    for resource in ["--topic __millrace_audit", "--topic orders", "--group billing"] {
        secured
            .run(&format!("acls add --allow-principal User:ops --operation Read {resource}"), "");
    }
    browser.wait_for_part("#activity", "Topic __millrace_audit DENIED operation=Read");
    browser.complaints();

    browser.go_to(&secured.url("#view=activity&resource=orders"));
    let text = browser.wait_for_part("#activity", "partition=0 topic=orders offset: 2 -> 5");
    assert!(text.contains("<img src=x") && !text.contains('\u{202e}'), "{text}");
    assert!(browser.texts("img").is_empty());
    browser.go_to(&secured.url("#view=activity&resource=billing"));
    eventually("it filters", || (browser.texts("#activity tbody tr").len() == 3).then_some(()));
    browser.click("#activity [data-job=reset-offsets]");
    let preview = browser.dialog("preview");
    assert!(preview.contains("orders-052") && !preview.contains("since this event"), "{preview}");
    browser.apply();
    assert_eq!(offsets(&mut admin, "billing"), [2, 0, 0]);
    let newest = browser.wait_for_part("#activity tbody tr", "offset: 5 -> 2");
    assert!(newest.contains("ops") && newest.contains("browser=127.0.0.1"), "{newest}");
    commit(&mut admin, "billing", "orders", &[1]);
    browser.click("#change-close");
    browser.wait_for_part("#activity tbody tr", "offset: 2 -> 1");
    browser.click("#activity tbody tr:nth-child(2) [data-job]");
    assert!(browser.dialog("preview").contains("Changed since this event: orders-0."));
    assert_eq!(browser.complaints(), json!([]));
}

#[test]
#[ignore = "needs Chromium and chromedriver"]
fn in_a_browser_older_events_are_loaded_and_gaps_between_pages_are_shown() {
    let (broker, listener, _) = start_auditing(1);
    run(&broker, TURN_OFF, "");
    listener.ask_until("activity", |it| it["isOn"] == false);
    let produce = format!("produce {TOPIC} --partition 0");
    let all = with_gap();
    let (old, new) = all.split_at(all.match_indices('\n').nth(3).expect("lines").0 + 1);
    run(&broker, &produce, old);
    let browser = Browser::open(&format!("http://{}/#view=activity&user=seven", listener.0));
    let rows = |count| {
        eventually("it has the rows", || {
            (browser.texts("#activity tbody tr").len() == count).then_some(())
        });
    };
    rows(3);
    browser.wait_for("#activity-problem", &["Auditing is off, so nothing new is recorded."]);
    // The page merges the two partitions that have changes.
    let (middle, new) = new.split_at(new.match_indices('\n').nth(99).expect("lines").0 + 1);
    run(&broker, &produce, middle);
    run(&broker, &format!("produce {TOPIC} --partition 2"), &new.replace("run-0", "run-2"));
    for page in 1..8 {
        rows(25 * page);
        browser.click("#activity-more");
    }
    rows(198);
    browser.wait_for("#activity-status", &["There are no older events."]);
    let problem = browser.wait_for_part("#activity-problem", "sequence numbers 3 to 4.");
    assert_eq!(problem.matches("are missing").count(), 1, "{problem}");
    assert_eq!(browser.complaints(), json!([]));
}
