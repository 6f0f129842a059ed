//! The console's jobs for topics, groups, leaders and access, in a browser on a secured cluster.

use millrace_tests::{cluster::eventually, cluster_admin::partitions_at, command};
use serde_json::json;

use super::{
    HOSTILE, HOSTILE_SHOWN,
    browser::Browser,
    commit,
    console_jobs::{misplace_leader, stall_reassignment},
    secured::SecuredCluster,
};

/// Opens a view, and selects its first button for `job`.
fn open(secured: &SecuredCluster, browser: &Browser, fragment: &str, job: &str) {
    browser.go_to(&secured.url(fragment));
    browser.click(&format!("[data-view]:not([hidden]) [data-job={job}]"));
}

fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{part}: {text}");
}

/// Types the name that the preview asks for, and applies it.
fn confirm(browser: &Browser, name: &str) {
    browser.dialog("preview");
    assert_eq!(browser.texts("#change-apply:disabled").len(), 1);
    browser.fill("#change-confirmation", name);
    browser.apply();
}

/// Waits until the output of a command has `part`, or lacks it.
fn wait_for_output(secured: &mut SecuredCluster, line: &str, part: &str, is_there: bool) {
    eventually(&format!("{line} has {part}: {is_there}"), || {
        (secured.run(line, "").contains(part) == is_there).then_some(())
    });
}

/// The Activity view has an event of `admin`'s browser for each of `operations`.
fn assert_recorded(secured: &SecuredCluster, browser: &Browser, operations: &[&str]) {
    browser.go_to(&secured.url("#view=activity&user=admin"));
    for operation in operations {
        let is_it = |row: &String| row.contains(operation) && row.contains("browser=127.0.0.1");
        eventually(operation, || browser.texts("#activity tbody tr").into_iter().find(is_it));
    }
}

/// Lists the topics that a client with this SCRAM login sees. It gives `None` if that fails.
fn topic_lister(
    secured: &mut SecuredCluster,
    user: &str,
    password: &str,
) -> impl Fn() -> Option<String> + use<> {
    let node = secured.cluster.node(1);
    let address = node.setting("listeners").rsplit("//").next().expect("a listener").to_owned();
    let properties = format!(
        "security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location={}\n\
         sasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config=org.apache.kafka.common.security.scram.\
         ScramLoginModule required username=\"{user}\" password=\"{password}\";\n",
        node.setting("ssl.truststore.location")
    );
    move || {
        let line = ["topics", "list", "-b", &address, "--command-config", "/dev/stdin"];
        let output = command::run(&line, &properties);
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
    }
}

#[test]
#[ignore = "long: needs chromium and chromedriver"]
fn a_browser_creates_changes_and_deletes_a_topic_its_records_and_a_group() {
    let mut secured = SecuredCluster::start(&[]);
    let browser = secured.browser("admin", "#view=topics");
    open(&secured, &browser, "#view=topics", "create-topic");
    let settings = "segment.ms=5000000\n retention.bytes = 9000000\n";
    browser.preview(&[
        ("topic", "t"),
        ("partitions", "1"),
        ("replicas", "3"),
        ("settings", settings),
    ]);
    browser.apply();
    browser.click("#change-close");
    secured.cluster.wait_for_isr("t", &[1, 2, 3]);
    secured.run("produce t", "a\nb\nc\n");

    open(&secured, &browser, "#topic=t&view=settings", "topic-settings");
    browser.dialog("form");
    // The form still shows the earlier value.
    secured.run("topics alter t --config retention.bytes=8000000", "");
    let preview = browser.preview(&[("settings", "retention.bytes=9000000\nretention.ms=3600000")]);
    assert_has(&preview, "No record is old enough");
    assert!(!preview.contains("retention.bytes"), "{preview}");
    browser.apply();
    wait_for_output(&mut secured, "topics describe t", "retention.ms=3600000", true);
    wait_for_output(&mut secured, "topics describe t", "segment.ms", false);
    browser.undo();
    wait_for_output(&mut secured, "topics describe t", "segment.ms=5000000", true);
    wait_for_output(&mut secured, "topics describe t", "retention.bytes=8000000", true);

    open(&secured, &browser, "#topic=t", "add-partitions");
    assert_has(&browser.preview(&[("partitions", "2")]), "keys will go to another partition");
    browser.apply();
    browser.click("#change-close");
    secured.cluster.agree("it has grown", |it| partitions_at(it, "t").len(), |it| *it == 2);

    let mut admin = secured.cluster.admin();
    commit(&mut admin, HOSTILE, "t", &[1]);
    open(&secured, &browser, "#topic=t", "delete-records");
    let preview = browser.preview(&[("partition", "0"), ("offset", "2")]);
    assert_has(&preview, &format!("The group {HOSTILE_SHOWN} loses up to 1 unread record."));
    assert!(browser.texts("img").is_empty());
    confirm(&browser, "t");
    browser.click("#change-close");
    assert_eq!(secured.cluster.values("t"), ["c"]);

    commit(&mut admin, "billing", "t", &[2]);
    open(&secured, &browser, "#group=billing", "delete-group");
    assert_has(&browser.dialog("preview"), "The lag is 1 record.");
    assert_eq!(browser.complaints(), json!([]));
    browser.apply();
    assert!(admin.group_offsets("billing").expect("it responds").is_empty());
    browser.undo();
    assert_eq!(admin.group_offsets("billing").expect("it responds")[&("t".into(), 0)].offset, 2);

    open(&secured, &browser, "#topic=t", "delete-topic");
    assert_has(&browser.dialog("preview"), "The group billing loses up to 1 unread record.");
    confirm(&browser, "t");
    browser.click("#change-close");
    secured.cluster.agree("it is gone", |it| partitions_at(it, "t").len(), |it| *it == 0);
    let operations = ["CreateTopics", "IncrementalAlterConfigs", "CreatePartitions"];
    assert_recorded(&secured, &browser, &operations);
    assert_recorded(&secured, &browser, &["DeleteRecords", "DeleteGroups", "DeleteTopics"]);
}

#[test]
#[ignore = "long: needs chromium and chromedriver"]
fn a_browser_elects_preferred_leaders_and_cancels_a_reassignment() {
    let mut secured = SecuredCluster::start(&[]);
    misplace_leader(&mut secured);
    let browser = secured.browser("admin", "#topic=moved");
    open(&secured, &browser, "#topic=moved", "elect-leaders");
    assert_has(&browser.dialog("preview"), "moved-0node 1node 2");
    browser.apply();
    browser.click("#change-close");
    secured.cluster.wait_for("moved", "2 leads", |it| it.leader == 2);
    assert_eq!(browser.complaints(), json!([]));

    stall_reassignment(&mut secured);
    browser.click("[data-tab=reassignments]");
    browser.click("#reassignments [data-job]");
    assert_has(&browser.dialog("preview"), "moved-0moves to 2,3stays on 2,1");
    browser.apply();
    browser.click("#change-close");
    secured.cluster.wait_for("moved", "it stays", |it| it.replicas == [2, 1]);
    assert_recorded(&secured, &browser, &["ElectLeaders", "AlterPartitionReassignments"]);
}

#[test]
#[ignore = "long: needs chromium and chromedriver"]
fn a_browser_changes_a_user_an_acl_and_quotas() {
    let mut secured = SecuredCluster::start(&[]);
    let browser = secured.browser("admin", "#view=users");
    open(&secured, &browser, "#view=users", "scram-user");
    browser.preview(&[("user", "carol"), ("password", "swordfish"), ("again", "swordfish")]);
    let page = || browser.run("return document.documentElement.outerHTML", "").to_string();
    assert!(!page().contains("swordfish"));
    browser.apply();
    assert!(!page().contains("swordfish") && browser.texts("#change-undo").is_empty());
    browser.click("#change-close");
    let carol = topic_lister(&mut secured, "carol", "swordfish");
    let sees_orders = |is_wanted: bool| {
        eventually("the ACL applies", || (carol()?.contains("orders") == is_wanted).then_some(()));
    };
    sees_orders(false);

    open(&secured, &browser, "#view=acls", "acls");
    browser.preview(&[("principal", "User:carol"), ("name", "ord"), ("pattern", "Prefixed")]);
    browser.apply();
    browser.click("#change-close");
    sees_orders(true);
    browser.click("#acls [data-job]");
    assert_has(&browser.dialog("preview"), "User:carol on the prefix Topic:ordAllow Read from any");
    browser.apply();
    sees_orders(false);
    browser.undo();
    sees_orders(true);

    let name = "<img src=x onerror=alert(1)>";
    let quotas = "configs describe --entity-type clients";
    open(&secured, &browser, "#view=quotas", "quotas");
    let fields = [("kinds", "client-id"), ("client-id", name), ("request_percentage", "12.5")];
    assert_has(&browser.preview(&fields), name);
    browser.apply();
    browser.click("#change-close");
    wait_for_output(&mut secured, quotas, "are request_percentage=12.5", true);
    browser.click("#quotas [data-job]");
    browser.preview(&[("request_percentage", ""), ("producer_byte_rate", "1000")]);
    browser.apply();
    browser.click("#change-close");
    assert!(browser.texts("img").is_empty());
    wait_for_output(&mut secured, quotas, "are producer_byte_rate=1000.0\n", true);
    let operations = ["AlterUserScramCredentials", "CreateAcls", "DeleteAcls", "AlterClientQuotas"];
    assert_recorded(&secured, &browser, &operations);
    browser.wait_for_part("#activity tbody tr", "producer_byte_rate");
    assert!(!page().contains("swordfish"));
    browser.click("#activity [data-job]");
    browser.apply();
    browser.click("#change-close");
    wait_for_output(&mut secured, quotas, "are request_percentage=12.5\n", true);

    browser.go_to(&secured.url("#view=users&filter=carol"));
    browser.wait_for("#users td:first-child", &["carol"]);
    browser.click("#users [data-complete]");
    confirm(&browser, "carol");
    eventually("the login fails", || carol().is_none().then_some(()));
    assert_eq!(browser.complaints(), json!([]));
}
