//! Kafka's tool for ACLs.

use super::{
    administration::CLIENT,
    tool::{Effect, Flag, PLAIN, Takes, Tool, chooses, refused_value, same, switch},
};

/// All of them.
pub(crate) const TOOLS: &[Tool] = &[ACLS];

const THROUGH_A_BROKER: &str = "use --bootstrap-server; the brokers store the ACLs";

const ACLS: Tool = Tool {
    name: "kafka-acls",
    command: &["acls"],
    flags: &[
        CLIENT,
        &[
            chooses("add", &["add"]),
            chooses("remove", &["remove"]),
            chooses("list", &["list"]),
            same("topic"),
            same("group"),
            same("transactional-id"),
            Flag { name: "cluster", takes: Takes::Perhaps, effect: Effect::Becomes(cluster) },
            same("delegation-token"),
            same("user-principal"),
            same("resource-pattern-type"),
            same("principal"),
            same("allow-principal"),
            same("allow-host"),
            same("deny-principal"),
            same("deny-host"),
            same("operation"),
            switch("producer"),
            switch("idempotent"),
            switch("consumer"),
            switch("force"),
            refused_value("authorizer", THROUGH_A_BROKER),
            refused_value("authorizer-properties", THROUGH_A_BROKER),
        ],
    ],
    ..PLAIN
};

/// Many scripts write `--cluster kafka-cluster`, and Kafka ignores the name.
fn cluster(_name: &str) -> Result<Vec<String>, String> {
    Ok(vec!["--cluster".to_owned()])
}
