//! Changes through the console: who may make them, and what the page then says.

use std::{
    fs,
    io::{self, Read, Write},
    net::{TcpListener, TcpStream},
    process::Command,
    thread,
};

use millrace_net::client::{
    admin::{Admin, GroupKind, NewTopic, OffsetSpec},
    config::{ClientConfig, ProducerConfig},
    group::{Committed, Offsets},
    transaction::{TransactionConfig, TransactionalProducer},
};
use millrace_tests::{
    broker::{Broker, Options, binary},
    cluster::eventually,
    cluster_records::{librdkafka, read_partition},
    command,
    logins::{self, Listeners},
    port::free_port,
    speed::TIMEOUT,
    suspend::Suspended,
    transactions::Isolation,
};
use rdkafka::{
    Message,
    consumer::{BaseConsumer, Consumer},
};
use serde_json::{Value, json};

use super::{
    HOSTILE, LISTENER, Listener, RECORDS,
    browser::Browser,
    commit, record,
    secured::{CHANGES, PASSWORD, Page, SecuredCluster, basic},
    start_broker,
};

const RESET: &str = "reset-offsets";
const INSECURE: (&str, &str) = ("millrace.console.changes.allow.insecure", "true");

/// The committed offsets of a group, in the order of their partitions.
fn offsets(admin: &mut Admin, group: &str) -> Vec<i64> {
    admin.group_offsets(group).expect("it responds").values().map(|it| it.offset).collect()
}

/// The first event in a partition of the audit log that has all of `parts`.
fn event(bootstrap: &str, partition: i32, parts: &[&str]) -> Value {
    eventually(&format!("an event has {parts:?}"), || {
        let all = read_partition(bootstrap, ("__millrace_audit", partition), Isolation::Committed);
        let found = all.into_iter().find(|it| parts.iter().all(|part| it.2.contains(part)))?;
        Some(serde_json::from_str(&found.2).expect("JSON"))
    })
}

fn wait_until_it_acts(page: &Page<'_>) {
    let body = json!({ "job": RESET, "form": { "group": "g", "to": "earliest" } });
    eventually("it audits", || page.post("preview", &body).1.get("items").map(drop));
}

/// A node without logins. Partition 0 of `t` has five records, of which `g` has read three.
fn start_open(settings: &[(&str, &str)]) -> (Broker, Listener, Admin) {
    let one = ("transaction.state.log.num.partitions", "1");
    let (broker, listener) = start_broker(&[&[CHANGES, one], settings].concat());
    let mut admin = Admin::connect(ClientConfig::new(broker.bootstrap())).expect("it listens");
    admin.create_topic(&NewTopic { partitions: 2, ..NewTopic::new("t") }, false).expect("new");
    command::done(&broker, &["produce", "--topic=t", "--partition=0"], "a\nb\nc\nd\ne\n");
    commit(&mut admin, "g", "t", &[3]);
    wait_until_it_acts(&Page::new(&listener, ""));
    (broker, listener, admin)
}

#[test]
fn each_reset_is_previewed_applied_and_undone_and_its_command_does_the_same() {
    let (broker, listener, mut admin) = start_open(&[]);
    let page = Page::new(&listener, "");
    // Offset 6 is the transaction's marker, and offset 7 the next record.
    let config = ProducerConfig::new(broker.bootstrap());
    let mut producer =
        TransactionalProducer::connect(config, &TransactionConfig::new("x")).expect("made");
    producer.begin().and_then(|()| producer.send(&record("t", 0, b"f"), None)).expect("sent");
    producer.commit().expect("committed");
    eventually("the marker is written", || {
        (read_partition(&broker.bootstrap(), ("t", 0), Isolation::Committed).len() == 6)
            .then_some(())
    });
    command::done(&broker, &["produce", "--topic=t", "--partition=0"], "g\nh\n");
    for (group, old, mut form, new) in [
        ("g", 3, json!({ "to": "earliest" }), &[0][..]),
        ("-g 'a' $(b)", 3, json!({ "to": "latest", "topic": "t" }), &[9, 0]),
        (HOSTILE, 3, json!({ "to": "shift", "value": -2 }), &[1]),
        (
            "ü\u{202e}'\\",
            3,
            json!({ "to": "offset", "value": 99, "topic": "t", "partition": 0 }),
            &[9],
        ),
        ("g", 3, json!({ "to": "time", "value": 1_500 }), &[0]),
        ("g", 6, json!({ "to": "skip", "topic": "t", "partition": 0 }), &[8]),
    ] {
        form["group"] = group.into();
        commit(&mut admin, group, "t", &[old]);
        let (plan, _) = page.preview(RESET, &form);
        assert_eq!(offsets(&mut admin, group), [old], "a preview changes nothing");
        let report = page.change(RESET, &form);
        assert_eq!(offsets(&mut admin, group), new, "{plan}");
        page.undo(&report);
        assert_eq!(offsets(&mut admin, group), [old], "{report}");
        let line = plan["commands"][0].as_str().expect("a command");
        assert!(!line.contains(['\n', '\u{202e}']), "{line}");
        let mut shell = Command::new("bash");
        shell.arg("-c").arg(format!("millrace() {{ \"$0\" \"$@\"; }}; {line}")).arg(binary());
        assert!(command::finish(shell, "").status.success(), "{line}");
        assert_eq!(offsets(&mut admin, group), new, "{line}");
    }
    let (plan, _) = page.preview(RESET, &json!({ "group": "g", "to": "shift", "value": -5 }));
    let note = plan["items"][0]["note"].as_str().expect("text");
    assert!(note.starts_with("Repeats up to 5 records. The next record is from 2"), "{note}");

    // Applying stores the offsets of the preview, unless the group has moved since.
    let (_, order) = page.preview(RESET, &json!({ "group": "g", "to": "latest" }));
    command::done(&broker, &["produce", "--topic=t", "--partition=0"], "i\n");
    assert_eq!(page.post("apply", &order).0, 200);
    assert_eq!((page.post("apply", &order).0, offsets(&mut admin, "g")), (409, vec![9]));
    let (_, order) = page.preview(RESET, &json!({ "group": "g", "to": "earliest" }));
    command::done(&broker, &["topics", "delete", "--topic=t"], "");
    eventually("the topic is new", || admin.create_topic(&NewTopic::new("t"), false).ok());
    commit(&mut admin, "g", "t", &[9]);
    assert_eq!((page.post("apply", &order).0, offsets(&mut admin, "g")), (409, vec![9]));
}

#[test]
fn a_skip_names_its_record_and_goes_up_to_a_chosen_one() {
    let (broker, listener, mut admin) = start_open(&[RECORDS]);
    let page = Page::new(&listener, "");
    // Offset 5 is aborted, offset 6 is the marker, and offset 7 is the next record.
    let config = ProducerConfig::new(broker.bootstrap());
    let mut producer =
        TransactionalProducer::connect(config, &TransactionConfig::new("x")).expect("made");
    producer.begin().and_then(|()| producer.send(&record("t", 0, b"f"), None)).expect("sent");
    eventually("it is stored", || {
        admin.list_offset("t", 0, OffsetSpec::Latest).ok().filter(|it| it.offset == 6)
    });
    producer.abort().expect("aborted");
    eventually("it has ended", || {
        admin.list_offset("t", 0, OffsetSpec::Latest).ok().filter(|it| it.offset == 7)
    });
    command::done(&broker, &["produce", "--topic=t", "--partition=0"], "g\n");
    let form = |last: Option<i64>| {
        json!({
            "group": "g", "topic": "t", "partition": 0, "to": "skip", "last": last,
        })
    };
    for (old, last, at, parts) in [
        (3, None, 3, ["the record at offset 3, from 2", "may be failing on a later one"]),
        (5, None, 5, ["Its next record is at offset 7.", r#""uncommitted":"""#]),
        (3, Some(7), 7, ["Z, and up to 4 records before it.", "--to-offset 8"]),
    ] {
        commit(&mut admin, "g", "t", &[old]);
        let (plan, _) = page.preview(RESET, &form(last));
        assert!(parts.iter().all(|it| plan.to_string().contains(it)), "{plan}");
        assert_eq!(plan.to_string().contains("read_committed"), at == 5, "{plan}");
        assert_eq!(plan["items"][0]["link"]["offset"], at);
        page.change(RESET, &form(last));
        assert_eq!(offsets(&mut admin, "g"), [at + 1]);
    }
    commit(&mut admin, "g", "t", &[3]);
    for (last, reason) in [(2, "already passed"), (6, "no record at"), (i64::MAX, "no record at")] {
        let (status, text) =
            page.post("preview", &json!({ "job": RESET, "form": form(Some(last)) }));
        assert!(status == 400 && text.to_string().contains(reason), "{status} {text}");
    }
}

#[test]
fn an_undo_restores_the_metadata_of_an_offset_that_still_exists() {
    let (broker, listener, mut admin) = start_open(&[]);
    let page = Page::new(&listener, "");
    let old = Committed { metadata: "hunter2 ü".to_owned(), ..Committed::at(3) };
    let old = Offsets::from([(("t".into(), 0), old)]);
    admin.alter_group_offsets("g", &old).expect("it commits");
    let reset = json!({ "group": "g", "topic": "t", "to": "latest" });
    assert!(page.preview(RESET, &reset).0["warnings"].to_string().contains("clears the metadata"));
    for (job, form) in [(RESET, &reset), ("delete-group", &json!({ "group": "g" }))] {
        page.undo(&page.change(job, form));
        assert_eq!(admin.group_offsets("g").as_ref(), Ok(&old), "{job}");
    }
    let report = page.change(RESET, &reset);
    admin.delete_records("t", 0, 4).expect("they are deleted");
    page.undo(&report);
    let oldest = Offsets::from([(("t".into(), 0), Committed::at(4))]);
    assert_eq!(admin.group_offsets("g"), Ok(oldest));
    assert!(!command::done(&broker, &["audit", "--json"], "").contains("hunter2"));
}

#[test]
fn a_share_group_is_reset_and_wrong_forms_are_explained() {
    let (_broker, listener, mut admin) =
        start_open(&[("share.coordinator.state.topic.num.partitions", "1")]);
    let page = Page::new(&listener, "");
    let mut starts = || {
        let progress = admin.group_progress("q", GroupKind::Share).expect("it responds");
        Vec::from_iter(progress.offsets().values().map(|it| it.offset))
    };
    page.change(RESET, &json!({ "group": "q", "share": true, "topic": "t", "to": "earliest" }));
    let skip = json!({ "group": "q", "topic": "t", "partition": 0, "to": "skip" });
    assert!(page.preview(RESET, &skip).0["items"][0]["link"].is_null(), "the viewer is off");
    let report = page.change(RESET, &skip);
    assert_eq!(starts(), [1, 0]);
    page.undo(&report);
    assert_eq!(starts(), [0, 0]);
    for (mut form, reason) in [
        (json!({ "to": "latest", "topic": "missing" }), "topic missing: "),
        (json!({ "to": "latest", "topic": "t", "partition": 2 }), "no such partition"),
        (json!({ "to": "skip", "topic": "t", "partition": 1 }), "has read every record"),
        (json!({ "to": "skip" }), "Choose a topic"),
        (json!({ "to": "offset", "value": 1.5 }), "The form is invalid"),
    ] {
        form["group"] = "q".into();
        let (status, text) = page.post("preview", &json!({ "job": RESET, "form": form }));
        assert!(
            (400..500).contains(&status) && text.to_string().contains(reason),
            "{status} {text}"
        );
    }
}

#[test]
fn only_the_consoles_own_page_under_a_local_name_changes_anything_and_only_while_auditing() {
    let (broker, listener, mut admin) =
        start_open(&[("millrace.console.enable", "true"), INSECURE]);
    let page = Page::new(&listener, "");
    let (_, order) = page.preview(RESET, &json!({ "group": "g", "to": "earliest" }));
    let status = |start: &str, headers: &str, body: &str| {
        let mut stream = TcpStream::connect(&listener.0).expect("it listens");
        let head = format!("{start} HTTP/1.1\r\n{headers}\r\nContent-Length: {}", body.len());
        stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).expect("sent");
        let text = io::read_to_string(stream).expect("a response");
        assert!(!text.to_lowercase().contains("access-control"), "{text}");
        text[9..12].to_owned()
    };
    let good = "Host: localhost\r\nContent-Type: application/json\r\nX-Requested-With: a\r\n\
                Sec-Fetch-Site: same-origin";
    let (apply, body) = ("POST /console/apply", order.to_string());
    for (right, wrong) in [
        ("localhost", "rebound.example"),
        ("localhost", "localhost.rebound.example\r\nAuthorization: Basic YTpi"),
        ("application/json", "text/plain; application/json"),
        ("X-Requested-With", "X-Other"),
        ("same-origin", "same-site"),
        ("same-origin", "cross-site"),
        ("same-origin", "none"),
    ] {
        assert_eq!(status(apply, &good.replace(right, wrong), &body), "403", "{wrong}");
    }
    for (start, body, wanted) in [
        ("OPTIONS /console/apply", "", "405"),
        ("GET /console/apply", "", "403"),
        (apply, "{", "400"),
        (apply, &"[".repeat(10_000), "400"),
        (apply, &body.replace("offsets\":{", "other\":{"), "400"),
        (apply, &body.replace(RESET, "other"), "404"),
        (apply, &" ".repeat((1 << 20) + 1), "413"),
    ] {
        assert_eq!(status(start, good, body), wanted, "{start} {body:.80}");
    }
    let audit = |value: &str| {
        let setting = format!("--add-config=millrace.audit.enable={value}");
        command::done(&broker, &["configs", "alter", "--broker-defaults", &setting], "");
    };
    audit("false");
    let plan = eventually("it only shows the command", || {
        Some(page.preview(RESET, &order["form"]).0).filter(|it| it.get("items").is_none())
    });
    assert!(plan["commands"][0].to_string().contains("--to-offset 0"), "{plan}");
    assert_eq!((status(apply, good, &body), offsets(&mut admin, "g")), ("403".into(), vec![3]));
    audit("true");
    wait_until_it_acts(&page);
    assert_eq!((status(apply, good, &body), offsets(&mut admin, "g")), ("200".into(), vec![0]));

    let (_other, off) = start_broker(&[]);
    assert_eq!(off.ask("session")["offersChanges"], false);
    assert_eq!(Page::new(&off, "").post("apply", &order).0, 403);
}

#[test]
fn a_node_refuses_to_start_with_changes_that_other_hosts_could_abuse() {
    let public = format!("0.0.0.0:{}", free_port());
    let listeners = Listeners::default();
    let open = Options::default().with_shards(1);
    let (port, settings) = (Some(listeners.plaintext_port()), listeners.settings(&["PLAIN"]));
    let with_sasl = Options { port, settings, ..Options::default() }.with_shards(1);
    for (options, more, refusal) in [
        (&open, None, "anyone could change the cluster without a login"),
        (&with_sasl, None, "users would send their passwords without TLS"),
        (&open, Some(("millrace.console.listener.name", "other")), "is not a client listener"),
        (&open, Some(INSECURE), ""),
        (&with_sasl, Some(("millrace.metrics.ssl.enable", "true")), ""),
    ] {
        let base = [CHANGES, (LISTENER, &public), ("millrace.console.enable", "true")];
        let options =
            base.iter().chain(&more).fold(options.clone(), |all, it| all.with(it.0, it.1));
        let said = Broker::try_start(options).err().map(|it| it.stderr).unwrap_or_default();
        assert!(said.contains(refusal) && said.is_empty() == refusal.is_empty(), "{said}");
    }
}

#[test]
fn a_password_or_a_token_becomes_the_users_own_login_and_nothing_else_does() {
    let (listeners, listener) = (Listeners::default(), Listener::free());
    let settings = [CHANGES, (LISTENER, &listener.0), ("offsets.topic.num.partitions", "1")];
    let mut broker = listeners.start(&settings);
    // Her PLAIN password stays the first one.
    command::done(&broker, &["users", "set", "--user=alice"], PASSWORD);
    let token = format!("Bearer {}", listeners.login("SASL_SSL", "OAUTHBEARER").secret);
    let form = |group: &str| json!({ "group": group, "topic": "logins", "to": "earliest" });
    for (group, login) in [
        ("by-plain", basic("alice", logins::PASSWORD)),
        ("by-scram", basic("alice", PASSWORD)),
        ("by-token", token.clone()),
    ] {
        let page = Page::new(&listener, &login);
        wait_until_it_acts(&page);
        let (plan, order) = page.preview(RESET, &form(group));
        assert_eq!(Page::new(&listener, "").post("apply", &order).0, 401);
        assert_eq!(page.post("apply", &order).1["items"][0]["outcome"], "done");
        let event = event(&broker.bootstrap(), 2, &[group]);
        assert_eq!(event["actor"]["user"]["name"], "alice", "{event}");
        assert_eq!(event["dst_endpoint"]["svc_name"], "SASL_SSL", "{event}");
        assert_eq!(event["unmapped"]["browser_ip"], "127.0.0.1", "{event}");
        let [id, own] = [&event["api"]["request"]["uid"], &plan["action"]].map(Value::to_string);
        assert_eq!(id.replace('-', ""), own.replace('-', ""));
    }
    assert!(!broker.log().contains("hunter2"), "{}", broker.log());

    // This listener would take the node's own certificate.
    broker.kill();
    broker.restart_with(&[("millrace.console.listener.name", "mutual")]);
    let page = Page::new(&listener, &token);
    let body = json!({ "job": RESET, "form": form("g") });
    let plan =
        eventually("it serves", || Some(page.post("preview", &body)).filter(|it| it.0 == 200)).1;
    assert!(plan.get("items").is_none() && plan["commands"][0].is_string(), "{plan}");
    assert_eq!(page.post("apply", &body).0, 403);
}

/// `billing` has read one of the three records in partition 0 of `orders`.
fn start_secured() -> (SecuredCluster, Admin) {
    let mut secured = SecuredCluster::start(&[]);
    secured.run("produce --topic orders --partition 0", "a\nb\nc\n");
    let mut admin = secured.cluster.admin();
    commit(&mut admin, "billing", "orders", &[1]);
    (secured, admin)
}

/// A member of `billing` that commits nothing, and the first value that it reads.
fn join(secured: &SecuredCluster) -> (BaseConsumer, String) {
    let mut config = librdkafka(&secured.cluster.bootstrap());
    config.set("group.id", "billing").set("enable.auto.commit", "false");
    let consumer: BaseConsumer = config.create().expect("a consumer");
    consumer.subscribe(&["orders"]).expect("a topic");
    let value = eventually("it reads", || Some(consumer.poll(TIMEOUT)?.ok()?.payload()?.to_vec()));
    (consumer, String::from_utf8(value).expect("text"))
}

#[test]
#[ignore = "long: needs chromium and chromedriver"]
fn a_browser_signs_in_resets_a_group_skips_a_record_and_undoes_both() {
    let (secured, mut admin) = start_secured();
    let browser = Browser::open(&secured.url("#group=billing"));
    browser.sign_in("admin", "wrong");
    browser.wait_for_part("#sign-in-problem", "Invalid username or password");
    eventually("the pause after a failed login ends", || {
        browser.sign_in("admin", PASSWORD);
        let problem = "#sign-in-problem:not([hidden])";
        let shown = || browser.texts(&format!("{problem}, #session b")).pop();
        Some(eventually("it responds", shown)).filter(|it| it == "admin")
    });
    browser.complaints();
    browser.click("#group-changes [data-job=reset-offsets]");
    let preview = browser.preview(&[("to", "earliest")]);
    for part in ["orders-010Repeats 1 record. The next record is from", "--to-earliest --execute"] {
        assert!(preview.contains(part), "{preview}");
    }
    browser.apply();
    assert_eq!(join(&secured).1, "a");
    let event = event(&secured.cluster.bootstrap(), 2, &["billing", "browser_ip"]);
    assert_eq!(event["actor"]["user"]["name"], "admin", "{event}");
    browser.undo();
    assert_eq!(browser.complaints(), json!([]));

    let (member, value) = join(&secured);
    assert_eq!(value, "b");
    browser.click("#offsets [data-job=reset-offsets]");
    browser.click("#change-preview");
    assert!(browser.dialog("failed").contains("stop them first"));
    drop(member);
    browser.click("#change-again");
    assert!(browser.dialog("preview").contains("Skips the record at offset 1, from "));
    browser.apply();
    assert_eq!(join(&secured).1, "c");
    browser.undo();
    assert_eq!(offsets(&mut admin, "billing"), [1]);
    browser.click("#offsets [data-job=reset-offsets]");
    assert!(browser.preview(&[("last", "2")]).contains("and 1 record before it."));
    browser.click("#change a");
    browser.wait_for("#records .value, #change[open]", &["c"]);
    browser.go_to(&secured.url("#group=billing"));

    let stored = "return document.cookie + localStorage.length + sessionStorage.length";
    assert_eq!(browser.run(stored, ""), "00");
    browser.click("#sign-out");
    browser.wait_for(".signed-out #offsets", &[""]);
    browser.sign_in("admin", PASSWORD);
    browser.wait_for("#session b", &["admin"]);
    browser.run("const later = Date.now() + 31 * 60000; Date.now = () => later", "");
    browser.wait_for(".signed-out #offsets", &[""]);
}

#[test]
#[ignore = "long: needs chromium and chromedriver"]
fn a_browser_is_refused_a_stale_preview_and_a_change_without_the_right() {
    let (mut secured, mut admin) = start_secured();
    let acl = "--allow-principal User:ops --operation";
    secured.run(&format!("acls add {acl} Describe --group billing"), "");
    secured.run(&format!("acls add {acl} Read --group billing --topic orders"), "");
    let browser = secured.browser("ops", "#group=billing");
    browser.click("#group-changes [data-job=reset-offsets]");
    browser.preview(&[("to", "latest")]);
    commit(&mut admin, "billing", "orders", &[2]);
    let result = browser.try_apply();
    assert!(result.starts_with("Nothing was changedThe state has changed"), "{result}");
    browser.click("#change-again");
    assert!(browser.dialog("preview").contains("orders-023"));

    secured.run(&format!("acls remove --force {acl} Read --group billing"), "");
    // A node that lists the topic has also removed the ACL.
    secured.cluster.create_topic("later", &[&[1, 2, 3]], &[]);
    let result = browser.try_apply();
    assert!(result.starts_with("Nothing was changed"), "{result}");
    assert!(result.contains("GROUP_AUTHORIZATION_FAILED"), "{result}");
    let denial = event(&secured.cluster.bootstrap(), 1, &["DENIED", "OffsetCommit", "billing"]);
    assert_eq!(denial["actor"]["user"]["name"], "ops", "{denial}");
    assert_eq!(denial["dst_endpoint"]["svc_name"], "SECURE", "{denial}");
    assert_eq!(offsets(&mut admin, "billing"), [2]);
    browser.click("#change-close");
    browser.click("#offsets [data-job=reset-offsets]");
    assert!(browser.preview(&[]).contains("lacks the Read permission on Group:billing"));
    assert_eq!(browser.texts("#change-apply:disabled"), ["Apply"]);

    secured.run(&format!("acls add {acl} Describe --topic orders"), "");
    secured.run(&format!("acls remove --force {acl} Read --topic orders"), "");
    let form = json!({ "group": "billing", "topic": "orders", "partition": 0, "to": "skip" });
    eventually("a skip names the permission", || {
        let text = secured.page("ops").post("preview", &json!({ "job": RESET, "form": form })).1;
        text.as_str()?.contains("lacks the Read permission on Topic:orders").then_some(())
    });
}

#[test]
#[ignore = "long: needs chromium and chromedriver"]
fn a_browser_says_that_the_outcome_is_unknown_if_a_node_is_killed_during_a_change() {
    const OFFSETS: &str = "__consumer_offsets";
    let (mut secured, mut admin) = start_secured();
    // The console's client asks the controller for the coordinator, so that one must keep running.
    let is_third = admin.describe_cluster().expect("described").controller_id == 3;
    let (leader, follower) = if is_third { (3, 2) } else { (2, 3) };
    let replicas = [leader, follower, 1];
    secured.cluster.reassign(OFFSETS, 0, Some(&replicas));
    secured.cluster.wait_for(OFFSETS, "it has moved", |it| it.replicas == replicas);
    secured.cluster.elect_preferred(OFFSETS);
    let browser = secured.browser("admin", "#group=billing");
    browser.click("#group-changes [data-job=reset-offsets]");
    browser.preview(&[("to", "earliest")]);
    let suspended = Suspended::new(secured.cluster.node(follower).pid()).expect("it runs");
    let node = secured.cluster.node(leader);
    let stored =
        || node.segments("__consumer_offsets-0").iter().flat_map(fs::read).collect::<Vec<_>>();
    let before = stored();
    browser.click("#change-apply");
    eventually("the commit waits for the follower", || (stored() != before).then_some(()));
    node.kill();
    let result = browser.dialog("result");
    assert!(result.starts_with("The outcome is unknown"), "{result}");
    assert!(result.contains("orders-010Unknown: "), "{result}");
    drop(suspended);
    secured.cluster.node(leader).start();

    // This time the node that serves the page is killed.
    browser.click("#change-close");
    browser.click("#group-changes [data-job=reset-offsets]");
    browser.preview(&[("to", "latest")]);
    let suspended =
        [2, 3].map(|id| Suspended::new(secured.cluster.node(id).pid()).expect("it runs"));
    browser.click("#change-apply");
    browser.dialog("applying");
    secured.cluster.node(1).kill();
    let result = browser.dialog("result");
    assert!(result.starts_with("The outcome is unknown"), "{result}");
    assert_eq!(browser.texts("#change button"), ["Close"]);
    drop(suspended);
}

#[test]
#[ignore = "long: needs chromium and chromedriver"]
fn a_browser_shows_hostile_names_as_text_and_lets_no_other_origin_make_a_change() {
    let (secured, mut admin) = start_secured();
    let group = format!("{HOSTILE}\u{202e}");
    commit(&mut admin, &group, "orders", &[1]);
    let browser = secured.browser("admin", "");
    browser.run("location.hash = `group=${encodeURIComponent(arguments[0])}`", &group);
    browser.click("#group-changes [data-job=reset-offsets]");
    let is_text = |text: String| {
        assert!(text.contains("\\n</td><img src=x onerror=alert(1)>\\\\u202e"), "{text}");
        assert!(!text.contains('\u{202e}') && browser.texts("img").is_empty(), "{text}");
    };
    is_text(browser.dialog("form"));
    is_text(browser.preview(&[("to", "earliest")]));
    is_text(browser.try_apply());
    assert_eq!((offsets(&mut admin, &group), browser.complaints()), (vec![0], json!([])));

    // The strongest attacker needs no login, knows the whole request, and has no security policy.
    let (_broker, listener, mut open) = start_open(&[("millrace.console.enable", "true")]);
    let (_, order) =
        Page::new(&listener, "").preview(RESET, &json!({ "group": "g", "to": "earliest" }));
    let attack = "const [url, body] = JSON.parse(arguments[0]); \
        const headers = { 'Content-Type': 'application/json', 'X-Requested-With': 'a' }; \
        const send = (mode) => fetch(url, { method: 'POST', mode, headers, body }); \
        return Promise.allSettled([send('cors'), send('no-cors')]) \
            .then((all) => all.map((it) => it.value?.status ?? 0))";
    let statuses = |url: &str| browser.run(attack, &json!([url, order.to_string()]).to_string());
    let site = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}/", site.local_addr().expect("bound"));
    thread::spawn(move || {
        for mut stream in site.incoming().flatten() {
            let _may_have_left = stream.read(&mut [0; 4_096]).and_then(|_| {
                stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nevil")
            });
        }
    });
    browser.go_to(&url);
    browser.wait_for("body", &["evil"]);
    assert_eq!(statuses(&format!("http://{}/console/apply", listener.0)), json!([0, 0]));
    browser.go_to(&format!("http://{}/", listener.0.replace("127.0.0.1", "rebound.test")));
    assert_eq!(statuses("/console/apply"), json!([403, 403]));
    assert_eq!(offsets(&mut open, "g"), [3]);
    browser.go_to(&format!("http://{}/", listener.0));
    assert_eq!((statuses("/console/apply"), offsets(&mut open, "g")), (json!([200, 403]), vec![0]));
}
