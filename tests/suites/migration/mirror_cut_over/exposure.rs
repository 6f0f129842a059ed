//! No command gives users access that the source denies them, unless it has `--skip-acls`.

use millrace_tests::broker::Broker;

use super::sides::{Side, Sides, assert_has, options};
use crate::access::security_tools::AUTHORIZER;

const ALLOW_EVERYONE: (&str, &str) = ("allow.everyone.if.no.acl.found", "true");
const CUT_OVER: &str = "cut-over --yes --topic orders";

fn secured(more: &[(&str, &str)]) -> Broker {
    Broker::start(AUTHORIZER.iter().chain(more).fold(options(), |all, it| all.with(it.0, it.1)))
}

fn allow(side: &Side, resource: &str) {
    side.tool(&format!("acls add --allow-principal User:app --operation All {resource}"), "");
}

#[test]
fn a_target_without_an_authorizer_gets_nothing_that_an_acl_protects() {
    let brokers = [secured(&[ALLOW_EVERYONE]), Broker::start(options())];
    let sides = Sides::between(brokers[0].bootstrap(), brokers[1].bootstrap());
    for (resource, named) in [
        ("--topic orders", "orders"),
        ("--topic ord --resource-pattern-type prefixed", "orders"),
        ("--topic *", "orders"),
        ("--group billing", "group billing"),
        (
            "--transactional-id shop --resource-pattern-type prefixed",
            "transactional ID prefix shop",
        ),
    ] {
        allow(&sides.old, resource);
        let expected = ["no authorizer", &format!("open to everyone: {named};"), "--skip-acls"];
        assert_has(&sides.exits(1, CUT_OVER), &expected);
        assert_has(&sides.exits(1, "check"), &expected);
        sides.old.tool(&format!("acls remove --force {resource}"), "");
    }
    assert_eq!(sides.new.state(), None);

    // An ACL of another topic stops only that one.
    sides.old.create("secret", 1, &[]);
    allow(&sides.old, "--topic secret");
    let mut run = sides.spawn("run");
    run.wait_for("secret-0 stopped: the source restricts access");
    sides.done("verify --topic orders");
    allow(&sides.old, "--topic orders");
    run.wait_for("orders-0 stopped: the source restricts access");
    drop(run);
    sides.old.produce("d");
    assert_has(&sides.exits(1, "run --exit-at-end"), &["2 partitions could not be copied"]);
    assert_has(&sides.exits(1, "cut-over --force --yes"), &["open to everyone: orders"]);
    assert!(!sides.new.tool("topics list", "").contains("secret"));
    assert_eq!(sides.new.values(), "a b c");
    sides.done(&format!("{CUT_OVER} --skip-acls"));
    assert_eq!(sides.new.values(), "a b c d");
}

#[test]
fn a_target_that_allows_everyone_needs_each_first_acl_and_each_denial() {
    let brokers = [secured(&[]), secured(&[ALLOW_EVERYONE])];
    let sides = Sides::between(brokers[0].bootstrap(), brokers[1].bootstrap());
    // Without any ACL, only super users may read the source.
    assert_has(&sides.exits(1, CUT_OVER), &["open to everyone: orders;"]);
    allow(&sides.new, "--topic orders");
    let deny = "acls add --deny-principal User:app --operation Read --topic orders";
    sides.old.tool(deny, "");
    assert_has(&sides.exits(1, CUT_OVER), &["allows what these ACLs of the source deny"]);
    sides.new.tool(deny, "");

    // This ACL comes after the plan.
    let mut open = sides.old.begin("shop", "d");
    let mut cut_over = sides.spawn(CUT_OVER);
    cut_over.wait_for("waiting for open transactions");
    allow(&sides.old, "--group billing");
    open.abort().expect("aborted");
    assert_eq!(cut_over.wait().code(), Some(1));
    assert_has(&cut_over.log(), &["open to everyone: group billing;"]);
    allow(&sides.new, "--group billing");
    sides.done(CUT_OVER);
}

#[test]
fn a_return_keeps_the_protection_that_the_target_has_added() {
    let brokers = [Broker::start(options()), secured(&[])];
    let sides = Sides::between(brokers[0].bootstrap(), brokers[1].bootstrap());
    sides.done(CUT_OVER);
    allow(&sides.new, "--topic orders");
    sides.new.produce("d");
    assert_has(&sides.exits(1, "back --yes"), &["open to everyone: orders", "--skip-acls"]);
    assert_eq!(sides.old.values(), "a b c");
    sides.done("back --yes --skip-acls");
}
