//! Fields that clients encrypt: their keys, the commands that run no rules, and a migration.

use std::{
    fs,
    io::{BufRead, BufReader, Write},
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use millrace_tests::{
    install::{self, Outcome},
    logins::{Listeners, PASSWORD},
    mirror::Mirror,
    registry::LISTENER,
};

use super::{access::as_user, imports::import, *};

const KEKS: &str = "/dek-registry/v1/keks";

fn kek() -> Value {
    json!({"name": "k", "kmsType": "local-kms", "kmsKeyId": "id"})
}

fn dek(version: i32, material: &str) -> Value {
    json!({"version": version, "encryptedKeyMaterial": material})
}

fn rule(kind: &str) -> Value {
    let params = json!({
        "encrypt.kek.name": "k", "encrypt.kms.type": "local-kms", "encrypt.kms.key.id": "id",
    });
    json!({"name": "hide", "kind": "TRANSFORM", "mode": "WRITEREAD", "type": kind,
        "tags": ["PII"], "params": params})
}

#[test]
fn a_key_is_never_replaced_and_survives_a_crash_and_an_import() {
    let [(mut broker, registry), (_new, copy)] = [start(), start()];
    let deks = format!("{KEKS}/k/deks/s");
    let create = format!("POST {deks}");
    registry.assert_refuses(&create, &dek(1, "one"), 40470, "'k'");
    let mut shared = kek();
    shared["shared"] = true.into();
    registry.assert_refuses(&format!("POST {KEKS}"), &shared, 42271, "KMS");
    registry.done(&format!("POST {KEKS}"), &kek());
    registry.assert_refuses(&format!("POST {KEKS}"), &kek(), 40971, "exists");
    registry.assert_refuses(&create, &json!({}), 42271, "encryptedKeyMaterial");
    let first = registry.done(&create, &dek(1, "one"));
    registry.assert_refuses(&create, &dek(1, "other"), 40971, "exists");
    registry.done(&create, &dek(2, "two"));
    registry.done(&create, &json!({"algorithm": "AES256_SIV", "encryptedKeyMaterial": "siv"}));
    registry.assert_refuses(&format!("DELETE {deks}?permanent=true"), NONE, 40471, "soft");
    registry.assert_refuses(&format!("DELETE {KEKS}/k"), NONE, 42272, "DEKs");
    assert_eq!(registry.call(&format!("DELETE {deks}/versions/2"), NONE).0, 204);
    registry.assert_refuses(&create, &dek(2, "other"), 40971, "exists");
    registry.register("s", &record_of(&["a"]));
    registry.done("PUT /config/alias", &json!({"alias": "s"}));
    broker.kill();
    broker.restart();
    for _ in 0..2 {
        import(&registry, &copy);
    }
    for registry in [registry, copy] {
        let material =
            |path: &str| registry.get(&format!("{deks}{path}"))["encryptedKeyMaterial"].clone();
        assert_eq!(registry.get(&format!("{KEKS}/k/deks/alias/versions/-1")), first);
        assert_eq!(material("/versions/2?deleted=true"), "two");
        assert_eq!(material("?algorithm=AES256_SIV"), "siv");
        assert_eq!(registry.call(&format!("POST {deks}/undelete"), NONE).0, 204);
        assert_eq!(material("/versions/latest"), "two");
        for query in ["", "?permanent=true"] {
            assert_eq!(registry.call(&format!("DELETE {deks}/versions/2{query}"), NONE).0, 204);
        }
        assert_eq!(registry.get(&format!("{deks}/versions?deleted=true")), json!([1]));
    }
}

#[test]
fn a_key_has_the_permissions_of_its_subject() {
    let (listeners, registry) = (Listeners::default(), Registry::default());
    let broker = listeners.start(&[
        (LISTENER, registry.address()),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS;User:admin"),
    ]);
    run(&broker, "users set --user admin", "first");
    run(&broker, "acls add --allow-principal User:alice --operation Write --topic orders", "");
    let admin = as_user(&registry, "admin", "first");
    let alice = as_user(&registry, "alice", PASSWORD);
    admin.done(&format!("POST {KEKS}"), &kek());
    admin.done(&format!("POST {KEKS}/k/deks/salaries-value"), &dek(1, "secret"));
    assert_eq!(alice.get(KEKS), json!([]));
    alice.assert_refuses(&format!("GET {KEKS}/k"), NONE, 40301, "alice");
    admin.done(&format!("POST {KEKS}/k/deks/orders-value"), &dek(1, "one"));
    alice.done(&format!("POST {KEKS}/k/deks/orders-value"), &dek(2, "two"));
    assert_eq!(alice.get(&format!("{KEKS}/k/deks")), json!(["orders-value"]));
    let deleted = json!({"encryptedKeyMaterial": "one", "deleted": true});
    for (method, path, body) in [
        ("GET", "/k/deks/salaries-value", Value::Null),
        ("POST", "/k/deks/salaries-value", dek(2, "two")),
        ("POST", "/k/deks/orders-value?rewrap=true", dek(1, "other")),
        ("POST", "/k/deks/orders-value", deleted),
        ("DELETE", "/k/deks/orders-value", Value::Null),
        ("PUT", "/k", json!({"doc": "mine"})),
        ("POST", "", kek()),
    ] {
        alice.assert_refuses(&format!("{method} {KEKS}{path}"), &body, 40301, "alice");
    }
}

#[test]
fn the_commands_write_nothing_in_the_clear_and_say_what_they_cannot_decrypt() {
    let version = |id: i32, subject: &str, tag: &str, rules: Value| {
        let field = json!({"name": "ssn", "type": "string", "confluent:tags": [tag]});
        let schema = json!({"type": "record", "name": "R", "fields": [field]}).to_string();
        stored(subject, 1, id, json!({"schema": schema, "ruleSet": rules}))
    };
    let records = [
        version(1, "field", "PII", json!({"domainRules": [rule("ENCRYPT")]})),
        version(2, "payload", "PUBLIC", json!({"encodingRules": [rule("ENCRYPT_PAYLOAD")]})),
        version(3, "untagged", "PUBLIC", json!({"domainRules": [rule("ENCRYPT")]})),
    ];
    let (broker, registry) = start_with_records(&records);
    run(&broker, "topics create --topic t --partitions 1", "");
    let (bootstrap, url) = (broker.bootstrap(), registry.url());
    for subject in ["field", "payload"] {
        let produce = ["produce", "t", "-b", &bootstrap, "--registry", &url, "--schema", subject];
        let said = command::failed(&produce, "{\"ssn\":\"clear\"}\n");
        assert!(said.contains("\"hide\"") && said.contains("encrypts"), "{said}");
    }
    run(&broker, &format!("produce t --schema untagged --registry {url}"), "{\"ssn\":\"a\"}\n");
    run(&broker, "produce t", "\0\0\0\0\x01\x02b\n\0\0\0\0\x02\x02c\n");
    let consume = ["consume", "t", "--from-beginning", "-e", "--decode", "--registry", &url];
    let (printed, said) = command::done_saying(&broker, &consume, "");
    assert_eq!(printed, "{\"ssn\":\"a\"}\n{\"ssn\":\"b\"}\n\0\0\0\0\x02\x02c\n");
    assert!(said.contains("schema 1: the rule") && said.contains("the whole record"), "{said}");
    assert!(!said.contains("schema 3"), "{said}");
}

fn client_file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/registry").join(name)
}

/// One application runs throughout. It moves to a second cluster, whose registry is imported, and
/// on to a third, whose registry is mirrored. It writes while each copy is under way.
#[test]
#[ignore = "long: installs Confluent's Python client"]
fn a_python_client_encrypts_a_field_before_and_after_both_kinds_of_migration() -> Outcome<()> {
    let home = install::cache("registry-encrypt")?;
    let list = client_file("encrypt-requirements.txt");
    install::once(&home, &fs::read_to_string(&list)?, |home| {
        install::venv(home)?;
        install::run(Command::new(home.join("bin/pip")).args(["install", "-qr"]).arg(&list))
    })?;
    let mut python = Command::new(home.join("bin/python"));
    python.arg(client_file("encrypt.py")).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut python = python.spawn()?;
    let mut input = python.stdin.take().expect("piped above");
    let mut output = BufReader::new(python.stdout.take().expect("piped above")).lines();
    let mut ask = move |verb: &str, (broker, registry): &(Broker, Registry), number: usize| {
        let line = format!("{verb} {} {} {number}", broker.bootstrap(), registry.url());
        writeln!(input, "{line}").expect("the client runs");
        let expected = match verb {
            "read" => Vec::from_iter((1..=number).map(|it| format!("clear-{it}"))).join(" "),
            _ => "written".to_owned(),
        };
        assert_eq!(output.next().and_then(Result::ok), Some(expected), "{line}");
    };
    let [first, second, third] = [start(), start(), start()];
    run(&first.0, "topics create --topic people --partitions 1", "");
    first.1.done("PUT /config", &json!({"defaultRuleSet": {"domainRules": [rule("ENCRYPT")]}}));
    let tags = json!({"defaultMetadata": {"tags": {"Person.ssn": ["PII"]}}});
    first.1.done("PUT /config/people-value", &tags);
    ask("write", &first, 1);
    ask("read", &first, 1);

    let mirror = Mirror::new(&first.0.bootstrap(), &second.0.bootstrap());
    let mirror = mirror.with(&["--topic", "people"]);
    let mut copy = mirror.spawn(&["run"]);
    import(&first.1, &second.1);
    ask("write", &first, 2);
    import(&first.1, &second.1);
    copy.wait_for("caught up");
    mirror.succeeds(&["cut-over", "--yes"]);
    ask("write", &second, 3);
    ask("read", &second, 3);

    let mirror = Mirror::new(&second.0.bootstrap(), &third.0.bootstrap());
    let mut copy = mirror.spawn(&["run"]);
    copy.wait_for("caught up");
    ask("read", &third, 3);
    ask("write", &second, 4);
    mirror.succeeds(&["cut-over", "--yes"]);
    ask("write", &third, 5);
    ask("read", &third, 5);
    assert_eq!(third.1.get("/subjects/people-value/versions"), json!([1, 2, 3, 4, 5]));
    assert_eq!(third.1.get(&format!("{KEKS}/k/deks/people-value/versions")), json!([1]));
    drop(ask);
    assert!(python.wait()?.success());
    Ok(())
}
