//! A Kafka source with SASL and ACLs, and a user with only the documented permissions.

use std::fs;

use millrace_tests::{
    broker::fresh_folder,
    cluster::eventually,
    command,
    mirror::{Mirror, assert_equal, read_topic},
    transactions::Isolation,
};

use super::{
    clusters::{kafka, millrace, started},
    groups::{Client, Group},
    load::Writer,
};
use crate::access::acls::secure;

/// Runs a command of `millrace` as the super user, and returns its sorted lines.
fn administer(bootstrap: &str, words: &str) -> Vec<String> {
    let words: Vec<_> = words.split(' ').chain(["--bootstrap-server", bootstrap]).collect();
    let output = command::run(&words, "");
    assert!(output.status.success(), "{output:?}");
    let mut lines: Vec<_> =
        String::from_utf8_lossy(&output.stdout).lines().map(Into::into).collect();
    lines.sort();
    lines
}

#[test]
#[ignore = "needs Java and Maven"]
fn records_offsets_acls_and_quotas_move_from_a_secured_kafka() {
    let (mut source, mut target, folder) = (kafka(1), millrace(1), fresh_folder("logins"));
    let [old, new] =
        [&mut source, &mut target].map(|it| secure(it.node(1), ["mirror"]).to_string());
    target.node(1).set("super.users", "User:ANONYMOUS;User:mirror");
    let (mut source, target) = (started(source), started(target));
    let (from, to) = (source.bootstrap(), target.bootstrap());
    let with_password = |password: &str| {
        let file = folder.path().join("client.properties").display().to_string();
        let text = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=\
             org.apache.kafka.common.security.plain.PlainLoginModule required \
             username=\"mirror\" password=\"{password}\";\n"
        );
        fs::write(&file, text).expect("our own folder");
        Mirror::new(&old, &new).with(&["--from-config", &file, "--to-config", &file])
    };
    source.create_topic("orders", &[&[1], &[1], &[1]], &[]);
    Writer::idempotent(&from, "lz4", 1).write(&["orders"], 50).expect("queued");
    let [mut group, _] = Group::both(Client::Librdkafka, "orders");
    group.read(&from, 70);
    administer(&from, "acls add --allow-principal User:alice --consumer --topic orders --group g");
    administer(
        &from,
        "acls add --deny-principal User:bob --topic o --resource-pattern-type prefixed",
    );
    administer(&from, "configs alter --user alice --add-config producer_byte_rate=12345");

    let said = with_password("hunter2").fails(&["check"]);
    assert!(said.to_lowercase().contains("authentication") && !said.contains("hunter2"), "{said}");
    let mirror = with_password("secret");
    let allow = |what| administer(&from, &format!("acls add --allow-principal User:mirror {what}"));
    allow("--topic * --group * --cluster --operation Describe");
    eventually("the check names the missing permissions", || {
        let said = mirror.fails(&["check"]);
        ["Read", "DescribeConfigs", "AlterConfigs"].iter().all(|it| said.contains(it)).then_some(())
    });
    allow("--topic * --operation Read --operation DescribeConfigs --operation AlterConfigs");
    allow("--cluster --operation DescribeConfigs");
    eventually("the check passes", || mirror.spawn(&["check"]).wait().success().then_some(()));

    mirror.succeeds(&["run", "--exit-at-end"]);
    assert_eq!(administer(&to, "acls list"), administer(&from, "acls list"));
    administer(
        &from,
        "acls remove --force --allow-principal User:alice --group g --operation Read",
    );
    mirror.succeeds(&["verify"]);
    println!("{}", mirror.succeeds(&["cut-over", "--yes"]));
    assert_eq!(administer(&to, "acls list"), administer(&from, "acls list"));
    assert!(administer(&to, "configs describe --user alice").concat().contains("=12345"));
    assert_eq!(assert_equal(&from, &to, "orders"), [150, 150]);
    group.finish(&to, &read_topic(&from, "orders", Isolation::Committed));
}
