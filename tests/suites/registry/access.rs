//! Logins, ACLs, and requests from web pages.

use base64::{Engine, engine::general_purpose::STANDARD};
use millrace_tests::logins::{Listeners, PASSWORD};

use super::*;

pub(super) fn as_user(registry: &Registry, user: &str, password: &str) -> Registry {
    let login = STANDARD.encode(format!("{user}:{password}"));
    registry.with_header("Authorization", &format!("Basic {login}"))
}

#[test]
fn a_user_reads_and_registers_only_the_subjects_of_their_topics() {
    let (listeners, registry) = (Listeners::default(), Registry::default());
    let broker = listeners.start(&[
        (millrace_tests::registry::LISTENER, registry.address()),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS;User:admin"),
    ]);
    run(&broker, "users set --user admin", "first");
    run(&broker, "acls add --allow-principal User:alice --operation Write --topic orders", "");
    run(&broker, "acls add --allow-principal User:alice --operation Read --topic prices", "");
    let (admin, alice) =
        (as_user(&registry, "admin", "first"), as_user(&registry, "alice", PASSWORD));
    let secret = admin.register("salaries-value", &record_of(&["secret"]));
    let price = admin.register("prices-value", &record_of(&["price"]));

    assert_eq!(registry.call("GET /subjects", NONE).0, 401);
    assert_eq!(as_user(&registry, "alice", "wrong").call("GET /subjects", NONE).0, 401);
    alice.register("orders-value", &record_of(&["a"]));
    assert_eq!(alice.register("prices-value", &record_of(&["price"])), price);
    assert_eq!(alice.get("/subjects"), json!(["orders-value", "prices-value"]));
    assert!(!alice.get("/schemas").to_string().contains("secret"));
    let mut referring = record_of(&["b"]);
    referring["references"] = json!([{"name": "R", "subject": "salaries-value", "version": 1}]);
    for (line, body) in [
        (format!("GET /schemas/ids/{secret}").as_str(), Value::Null),
        ("GET /subjects/salaries-value/versions/1", Value::Null),
        ("POST /subjects/salaries-value", record_of(&["secret"])),
        ("POST /subjects/prices-value/versions", record_of(&["b"])),
        ("POST /subjects/orders-key/versions", referring),
        ("DELETE /subjects/orders-value", Value::Null),
        ("PUT /config/orders-value", json!({"compatibility": "NONE"})),
        ("PUT /mode", json!({"mode": "READONLY"})),
    ] {
        alice.assert_refuses(line, &body, 40301, "alice");
    }

    run(&broker, "users set --user admin", "second");
    assert_eq!(admin.call("GET /subjects", NONE).0, 401, "the old password is forgotten");
}

#[test]
fn no_context_or_alias_gives_a_subject_that_the_acls_deny() {
    let (listeners, registry) = (Listeners::default(), Registry::default());
    let broker = listeners.start(&[
        (millrace_tests::registry::LISTENER, registry.address()),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS;User:admin"),
    ]);
    run(&broker, "users set --user admin", "first");
    run(&broker, "acls add --allow-principal User:alice --operation All --topic *", "");
    run(&broker, "acls add --deny-principal User:alice --operation All --topic pay", "");
    let (admin, alice) =
        (as_user(&registry, "admin", "first"), as_user(&registry, "alice", PASSWORD));
    admin.register(":.hr:pay-value", &record_of(&["secret"]));
    admin.done("PUT /config/wage-value", &json!({"alias": ":.hr:pay-value"}));
    admin.done("PUT /config/pay-key", &json!({"alias": ":.dr:orders-value"}));
    alice.register(":.dr:orders-value", &record_of(&["a"]));
    assert_eq!(alice.get("/contexts"), json!([".", ".dr"]));
    let listed = alice.get("/schemas?subjectPrefix=:*:&aliases=true").to_string();
    assert!(listed.contains("orders") && !listed.contains("pay"), "{listed}");
    for (line, body) in [
        ("GET /contexts/.hr/subjects/pay-value/versions/1", Value::Null),
        ("GET /contexts/.hr/schemas/ids/1", Value::Null),
        ("GET /schemas/ids/1?subject=pay-value", Value::Null),
        ("GET /schemas/ids/1?subject=wage-value", Value::Null),
        ("GET /subjects/pay-value/versions/latest", Value::Null),
        ("GET /subjects/wage-value/versions/latest", Value::Null),
        ("GET /subjects/pay-key/versions/latest", Value::Null),
        ("POST /subjects/pay-value", record_of(&["secret"])),
        ("POST /subjects/wage-value/versions", record_of(&["b"])),
        ("POST /contexts/.new/subjects/pay-value/versions", record_of(&["b"])),
        ("DELETE /subjects/wage-value", Value::Null),
        ("PUT /config/mine", json!({"alias": "pay-value"})),
        ("PUT /contexts/.hr/config", json!({"compatibility": "NONE"})),
        ("PUT /mode/:.__GLOBAL:", json!({"mode": "READONLY"})),
        ("DELETE /contexts/.hr", Value::Null),
    ] {
        alice.assert_refuses(line, &body, 40301, "alice");
    }
}

#[test]
fn a_web_page_cannot_call_the_registry() {
    let (_broker, registry) = start();
    let page = registry.with_header("Origin", "http://example.com");
    assert_eq!(page.call("POST /subjects/s/versions", &record_of(&["a"])).0, 403);
    assert_eq!(registry.get("/subjects"), json!([]));
}
