//! The console reads with the permissions of the user who has logged in, not with the node's.

use base64::{Engine, prelude::BASE64_STANDARD};
use millrace_net::client::{
    config::ProducerConfig,
    transaction::{TransactionConfig, TransactionalProducer},
};
use millrace_tests::{
    cluster::{Cluster, eventually},
    command,
    port::free_port,
};

use super::{LISTENER, Listener, RECORDS, browser::Browser, record};

const AUTHORIZER: [(&str, &str); 2] = [
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:ANONYMOUS;User:admin"),
];

/// A single node with a plaintext listener for setup. It is its own client on the one with SASL.
struct Secured {
    cluster: Cluster,
    listener: Listener,
}

impl Secured {
    /// It has one record in each of the topics `open` and `secret`.
    fn start(settings: &[(&str, &str)]) -> Self {
        let (mut cluster, listener) =
            (Cluster::configure(&["127.0.0.1"], 1, &[]), Listener::free());
        let node = cluster.node(1);
        let listeners =
            format!("PLAINTEXT://{},SECURE://127.0.0.1:{}", node.address(), free_port());
        let users = "org.apache.kafka.common.security.plain.PlainLoginModule required \
                     user_admin=hunter2 user_ops=hunter2;";
        let base = [
            ("listeners", &*listeners),
            ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,SECURE:SASL_PLAINTEXT"),
            ("inter.broker.listener.name", "SECURE"),
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("listener.name.secure.plain.sasl.jaas.config", users),
            ("offsets.topic.num.partitions", "1"),
            ("transaction.state.log.num.partitions", "1"),
            ("group.initial.rebalance.delay.ms", "0"),
            (LISTENER, &listener.0),
            RECORDS,
        ];
        node.unset("controller.quorum.voters");
        base.iter().chain(settings).for_each(|(name, value)| node.set(name, value));
        node.start();
        let mut this = Self { cluster, listener };
        this.run("produce --topic open", "for all\n");
        this.run("produce --topic secret", "classified\n");
        this
    }

    /// The user `ops` may open the console, read `open`, and only describe `secret`.
    fn start_with_acls() -> Self {
        let mut this = Self::start(&AUTHORIZER);
        for acl in ["Describe --cluster", "Read --topic open", "Describe --topic secret"] {
            this.allow(acl);
        }
        this
    }

    fn allow(&mut self, acl: &str) {
        self.run(&format!("acls add --allow-principal User:ops --operation {acl}"), "");
    }

    fn run(&mut self, line: &str, input: &str) {
        let line = format!("{line} --bootstrap-server {}", self.cluster.node(1).address());
        let output = command::run(&line.split(' ').collect::<Vec<_>>(), input);
        assert!(output.status.success(), "{line}: {output:?}");
    }

    fn ask(&self, user: &str, path: &str) -> (u16, String) {
        let login = format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:hunter2")));
        let ask = || self.listener.ask_with(&[("Authorization", &login)], path);
        eventually(path, || Some(ask()).filter(|(status, _)| *status != 503))
    }

    /// Asks until the answer contains `part`, which it lacks if a call to the cluster timed out.
    fn wait_for_part(&self, user: &str, path: &str, part: &str) -> String {
        eventually(path, || Some(self.ask(user, path).1).filter(|text| text.contains(part)))
    }

    fn wait_for(&self, user: &str, path: &str, status: u16) {
        eventually(path, || (self.ask(user, path).0 == status).then_some(()));
    }
}

#[test]
fn each_view_needs_the_acl_that_kafka_asks_for() {
    let mut node = Secured::start_with_acls();
    node.run("produce --topic hidden", "a\n");
    for topic in ["open", "hidden"] {
        node.run(
            &format!("consume --topic {topic} --group g --from-beginning --max-messages 1"),
            "",
        );
    }
    let config = ProducerConfig::new(node.cluster.node(1).address().to_string());
    let mut producer =
        TransactionalProducer::connect(config, &TransactionConfig::new("pay")).expect("made");
    producer.begin().and_then(|()| producer.send(&record("hidden", 0, b"a"), None)).expect("sent");
    producer.flush();

    let read = |topic: &str| format!("records?name={topic}&ranges=0:0:1");
    node.wait_for_part("ops", &read("open"), &BASE64_STANDARD.encode("for all"));
    for path in [
        &read("secret"),
        &read("__consumer_offsets"),
        "offsets?name=secret",
        "settings?name=open",
        "subscriptions",
        "group?name=g",
    ] {
        assert_eq!(["admin", "ops"].map(|user| node.ask(user, path).0), [200, 403], "{path}");
        assert_eq!(node.listener.ask_with(&[], path).0, 401, "{path}");
    }
    let line = "user=\"ops\" host=127.0.0.1 api=HTTP operation=Read resource=\"Topic:secret\"";
    eventually("it is audited", || node.cluster.node(1).log().contains(line).then_some(()));
    assert!(node.ask("ops", "acls?name=secr").1.contains(r#""total":1"#));
    node.wait_for_part("admin", "transactions", "hidden-0");
    let listed = node.wait_for_part("ops", "transactions", r#""problems":[]"#);
    assert!(listed.contains(r#""total":0"#), "{listed}");

    for acl in
        ["Describe --transactional-id pay", "Describe --group g", "DescribeConfigs --topic open"]
    {
        node.allow(acl);
    }
    node.wait_for("ops", "settings?name=open", 200);
    for (path, shown) in [("transactions", "\"pay\""), ("group?name=g", "\"open\"")] {
        let text = node.wait_for_part("ops", path, shown);
        assert!(!text.contains("hidden"), "{text}");
    }
    // A rule for the browser's address applies, and so does a change in the middle of a search.
    node.run(
        "acls add --deny-principal User:ops --deny-host 127.0.0.1 --operation Read --topic open",
        "",
    );
    node.wait_for("ops", &read("open"), 403);
}

/// The user `ops` may only read `open`.
fn start_with_a_reader() -> Secured {
    let mut node = Secured::start(&AUTHORIZER);
    node.allow("Read --topic open");
    node
}

#[test]
fn a_user_who_may_only_read_a_topic_sees_it_and_nothing_else() {
    let mut node = start_with_a_reader();
    for (group, topic) in [("own", "open"), ("own", "secret"), ("foreign", "open")] {
        node.run(&format!("groups reset-offsets {group} {topic} --to-earliest --execute"), "");
    }
    node.allow("Read --group own");
    let download = |topic: &str| format!("download?name={topic}&partition=0&offset=0&part=value");
    assert_eq!(node.ask("ops", &download("open")), (200, "for all".to_owned()));
    assert_eq!(node.ask("ops", "overview").1, r#"{"isLastKnown":false,"restrictedUser":"ops"}"#);
    eventually("both groups are measured", || {
        let text = node.ask("admin", "groups").1;
        (text.contains("foreign") && text.contains("secret")).then_some(())
    });
    for path in ["topics", "groups", "group?name=own"] {
        let text = node.wait_for_part("ops", path, r#""open""#);
        assert!(!["secret", "foreign", "__"].iter().any(|it| text.contains(it)), "{text}");
    }
    node.wait_for_part("ops", "partitions?name=open", r#""endOffset":1"#);
    for path in [
        &download("secret"),
        "partitions?name=secret",
        "partitions?name=missing",
        "group?name=foreign",
        "traffic",
        "health",
        "reassignments",
        "acls",
        "subscriptions",
    ] {
        assert_eq!(node.ask("ops", path).0, 403, "{path}");
    }
}

#[test]
fn end_offsets_need_describe_on_the_topic() {
    let mut node = Secured::start(&AUTHORIZER);
    node.allow("Describe --cluster");
    node.wait_for_part("admin", "partitions?name=secret", r#""endOffset":1"#);
    let text = node.wait_for_part("ops", "partitions?name=secret", "endOffset");
    assert!(text.contains(r#""endOffset":null"#), "{text}");
}

#[test]
fn a_wrong_password_does_not_lock_out_another_user_at_the_same_address() {
    let node = Secured::start(&AUTHORIZER);
    node.wait_for("admin", "topics", 200);
    for stranger in ["a", "b", "c", "d", "e"] {
        assert_eq!([stranger, "admin"].map(|user| node.ask(user, "topics").0), [401, 200]);
    }
}

#[test]
fn a_node_without_an_authorizer_shows_no_records_of_a_cluster_with_acls() {
    let listener = Listener::free();
    let settings = [AUTHORIZER[0], AUTHORIZER[1], RECORDS, (LISTENER, &listener.0)];
    let mut node = Secured { cluster: Cluster::configure(&["127.0.0.1"], 1, &settings), listener };
    node.cluster.start_all();
    node.run("produce --topic secret", "classified\n");
    node.allow("Read --topic secret");
    node.cluster.node(1).kill();
    node.cluster.node(1).unset(AUTHORIZER[0].0);
    node.cluster.node(1).start();
    let (status, text) = node.ask("nobody", "records?name=secret&ranges=0:0:1");
    assert!(status == 403 && text.contains(AUTHORIZER[0].0), "{status} {text}");
}

#[test]
#[ignore = "long: needs chromium and chromedriver"]
fn a_browser_links_to_a_record_and_downloads_it_for_a_user_who_may_only_read() {
    let mut node = start_with_a_reader();
    node.run("produce --topic open", "second\nthird\n");
    let page = format!("http://{}/", node.listener.0);
    let browser = Browser::open(&page);
    browser.sign_in("ops", "hunter2");
    browser.wait_for("h1", &["Topics and groups of ops"]);
    browser.wait_for("#topics td:first-child", &["open"]);
    browser.click("#topics a");
    browser.click("a[href='#topic=open&view=records']");
    browser.click("[data-record='0:1']");
    let link =
        browser.run("return document.querySelector(arguments[0]).hash", "#records .actions a");
    assert_eq!(link, "#topic=open&view=records&partition=0&offset=1");
    browser.go_to("about:blank");
    browser.go_to(&format!("{page}{}", link.as_str().expect("text")));
    browser.sign_in("ops", "hunter2");
    browser.wait_for("#records pre.value", &["second"]);
    // The page shows what it would save, so that the test writes no file.
    let spy = "URL.createObjectURL = (it) => (it.text().then((it) => document.title = it), ''); \
               HTMLAnchorElement.prototype.click = () => {}";
    browser.run(spy, "");
    browser.click("[data-download=value]");
    browser.wait_for("title", &["second"]);
    // Only the requests before each login have failed.
    let complaints = browser.complaints();
    let mut each = complaints.as_array().expect("a list").iter();
    assert!(each.all(|it| it.to_string().contains("status of 401")), "{complaints}");
    browser.go_to(&format!("{page}#topic=open&view=records&partition=0&offset=9"));
    browser.wait_for("#records-problem", &["Partition 0 has no record to show at offset 9."]);
}

#[test]
fn private_views_need_a_login_if_kafka_clients_need_one() {
    let node = Secured::start(&[]);
    assert_eq!(node.listener.ask("topics")["total"], 2);
    for path in [
        "offsets?name=secret",
        "records?name=secret&ranges=0:0:1",
        "settings?name=secret",
        "transactions",
        "acls",
        "subscriptions",
    ] {
        assert_eq!([node.listener.ask_with(&[], path).0, node.ask("ops", path).0], [401, 200]);
    }
    let path = "group?name=missing";
    assert_eq!([node.listener.ask_with(&[], path).0, node.ask("ops", path).0], [401, 404]);
}

#[test]
#[ignore = "long: needs chromium and chromedriver"]
fn a_browser_is_refused_a_topic_that_its_user_may_not_read() {
    let node = Secured::start_with_acls();
    let browser = Browser::open(&format!("http://{}/", node.listener.0));
    browser.sign_in("ops", "hunter2");
    let open_records = |topic: &str| {
        browser.click("[data-tab=topics]");
        browser.click(&format!("#topics a[href='#topic={topic}']"));
        browser.click(&format!("a[href='#topic={topic}&view=records']"));
    };
    let refusal = |operation: &str| {
        format!(
            "User:ops lacks the {operation} permission on Topic:secret. An administrator can \
             change the ACLs with `millrace acls`."
        )
    };
    open_records("open");
    browser.wait_for("#records td:nth-child(5)", &["for all"]);
    open_records("secret");
    browser.wait_for("#records-problem", &[&refusal("Read")]);
    assert_eq!(browser.texts("#records td"), [""; 0]);
    assert!(!browser.texts("body")[0].contains("classified"));
    browser.click("a[href='#topic=secret&view=settings']");
    browser.wait_for("#refusal", &[&refusal("DescribeConfigs")]);
    browser.click("[data-tab=acls]");
    browser.wait_for("#acls td:nth-child(5)", &["open", "secret", "kafka-cluster"]);
}
