//! Permissions, ACLs, quotas and users. The mirror logs in as alice on both sides.

use millrace_tests::{broker::Broker, logins::Listeners};

use super::sides::{SETTINGS, Side, Sides, assert_has};
use crate::access::security_tools::AUTHORIZER;

struct Secured {
    /// The listeners of the super user.
    root: Sides,
    alice: Sides,
    files: String,
    _running: ([Broker; 2], [Listeners; 2]),
}

impl Secured {
    fn start(of_target: &[(&str, &str)]) -> Self {
        let listeners = [(); 2].map(|()| Listeners::default());
        let start =
            |at: usize, more| listeners[at].start(&[&AUTHORIZER, &SETTINGS[..], more].concat());
        let brokers = [start(0, &[]), start(1, of_target)];
        let [old, new] = listeners.each_ref().map(|it| it.login("SASL_SSL", "PLAIN"));
        let files = [listeners[0].properties(&old), listeners[1].properties(&new)];
        Self {
            root: Sides::between(brokers[0].bootstrap(), brokers[1].bootstrap()),
            alice: Sides { old: Side(old.address), new: Side(new.address) },
            files: format!("--from-config {} --to-config {}", files[0], files[1]),
            _running: (brokers, listeners),
        }
    }

    fn exits(&self, code: i32, line: &str) -> String {
        let text = self.alice.exits(code, &format!("{line} {}", self.files));
        assert!(!text.contains("hunter2"), "{text}");
        text
    }

    /// Grants what the guide lists for the source.
    fn allow_on_source(&self) {
        allow(&self.root.old, "--topic *", "Read DescribeConfigs");
        allow(&self.root.old, "--group *", "Describe");
        allow(&self.root.old, "--cluster", "Describe DescribeConfigs ClusterAction");
    }

    fn allow_on_target(&self) {
        allow(&self.root.new, "--topic *", "Read Alter AlterConfigs");
        allow(&self.root.new, "--topic __millrace_mirror", "Create Write");
        allow(&self.root.new, "--group *", "Read");
        allow(&self.root.new, "--cluster", "ClusterAction Alter AlterConfigs");
    }
}

fn allow(side: &Side, resource: &str, operations: &str) {
    let operations = operations.replace(' ', " --operation ");
    side.tool(
        &format!("acls add --allow-principal User:alice {resource} --operation {operations}"),
        "",
    );
}

#[test]
fn check_names_what_is_missing_and_changes_nothing() {
    let sides = Secured::start(&[]);
    let Sides { old, new } = &sides.root;
    old.tool("users set --user=bob", "secret");
    let state = || [old, new].map(|it| ["topics list", "acls list"].map(|line| it.tool(line, "")));
    let missing =
        ["source: missing Read on topic orders", "target: missing ClusterAction on the cluster"];
    assert_has(&sides.exits(1, "check --topic orders"), &missing);
    sides.allow_on_source();
    sides.allow_on_target();
    let before = state();
    assert_has(&sides.exits(1, "check"), &["topic logins: the target has a topic"]);
    let json = sides.exits(0, "check --topic orders --json");
    assert_has(&json, &["no ACL allows Write", r#""problems":[]"#, r#""users_to_create":["bob"]"#]);
    assert_eq!(state(), before);
}

#[test]
fn acls_and_quotas_follow_the_source_and_lock_nobody_out() {
    let sides = Secured::start(&[]);
    let Sides { old, new } = &sides.root;
    sides.allow_on_source();
    sides.allow_on_target();
    let bob = "--allow-principal User:bob --topic orders --operation Read";
    old.tool(&format!("acls add {bob}"), "");
    old.tool("acls add --deny-principal User:mallory --topic orders --operation Write", "");
    old.tool("acls add --allow-principal User:dan --topic orders --operation Write", "");
    old.tool("acls add --allow-principal User:eve --cluster --operation All", "");
    sides.exits(0, "run --exit-at-end --topic orders");
    assert_has(&new.tool("acls list", ""), &["User:eve"]);
    old.tool("acls add --allow-principal User:eve --cluster --operation Alter", "");
    old.tool("acls add --deny-principal User:* --cluster --operation Alter", "");
    new.tool("acls add --allow-principal User:carol --topic orders --operation Read", "");
    for (side, user, rate) in [(old, "bob", 111), (old, "carol", 222), (new, "carol", 333)] {
        side.tool(
            &format!("configs alter --user {user} --add-config producer_byte_rate={rate}"),
            "",
        );
    }
    old.commit("billing", 2);
    let said = sides.exits(0, "run --exit-at-end --topic orders");
    assert_has(&said, &["override the target's own", "allow too much", "the target has its own"]);
    let listed =
        || new.tool("acls list", "") + &new.tool("configs describe --entity-type users", "");
    assert_has(&listed(), &["User:bob", "User:mallory", "=111"]);
    old.tool(&format!("acls remove --force {bob}"), "");
    old.tool("configs alter --user bob --delete-config producer_byte_rate", "");
    sides.exits(0, "cut-over --yes --topic orders");
    let after = listed();
    assert_has(&after, &["User:carol", "User:mallory", "=333"]);
    assert!(!["bob", "User:eve", "User:*"].iter().any(|it| after.contains(it)), "{after}");
    assert_eq!((new.values().as_str(), new.committed("billing").offset), ("a b c", 2));

    // Cleaning up the source must not affect the clients that have moved.
    old.create("later", 1, &[]);
    old.tool("acls remove --force --topic orders", "");
    old.tool("acls add --deny-principal User:* --topic orders --operation Write", "");
    old.tool("configs alter --user dan --add-config producer_byte_rate=1", "");
    assert_has(
        &sides.exits(0, "run --exit-at-end --topic later"),
        &["is kept", "could lock out", "is not added"],
    );
    assert_eq!(listed(), after);
}

#[test]
fn a_target_that_allows_everyone_gets_no_first_acl() {
    let sides = Secured::start(&[("allow.everyone.if.no.acl.found", "true")]);
    sides.allow_on_source();
    let said = sides.exits(1, "run --exit-at-end --topic orders");
    assert_has(&said, &["allow.everyone.if.no.acl.found"]);
    assert!(!sides.root.new.tool("acls list", "").contains("alice"));
    let refused = sides.exits(1, "cut-over --yes --topic orders");
    assert_has(&refused, &["open to everyone: orders", "--skip-acls"]);
    sides.exits(0, "cut-over --yes --topic orders --skip-acls");
}

#[test]
fn a_target_that_refuses_the_login_does_not_count_as_gone() {
    let sides = Secured::start(&[]);
    let (_, file) = sides.files.rsplit_once(' ').expect("the target's file");
    let text = std::fs::read_to_string(file).expect("our own file");
    std::fs::write(file, text.replace("hunter2", "wrong")).expect("our own file");
    assert_has(&sides.exits(1, "cut-over --cancel --force --yes"), &["the target responds"]);
}

#[test]
fn a_user_who_may_not_read_acls_and_quotas_can_leave_them_out() {
    let sides = Secured::start(&[]);
    sides.allow_on_target();
    allow(&sides.root.old, "--topic *", "Read DescribeConfigs");
    allow(&sides.root.old, "--group *", "Describe");
    allow(&sides.root.old, "--cluster", "ClusterAction");
    sides.root.old.commit("billing", 2);
    assert_has(&sides.exits(1, "check --topic orders"), &["--skip-acls", "--skip-quotas"]);
    let flags = "--topic orders --skip-acls --skip-quotas";
    sides.exits(0, &format!("run --exit-at-end {flags}"));
    assert_eq!(sides.root.new.offset("billing"), Some(2));
    sides.root.old.admin().delete_group("billing").expect("an empty group");
    sides.exits(0, &format!("cut-over --yes {flags}"));
    assert_eq!(sides.root.new.values(), "a b c");
    assert_eq!(sides.root.new.offset("billing"), None, "it needs no Delete on the group");
}
