//! Kafka's tool for transactions.

use super::{
    administration::CLIENT,
    tool::{Flag, PLAIN, Tool, Words, chooses, renamed, same},
};

/// All of them.
pub(crate) const TOOLS: &[Tool] = &[TRANSACTIONS];

const ACTIONS: &[Flag] = &[
    chooses("list", &["list"]),
    chooses("describe", &["describe"]),
    chooses("describe-producers", &["describe-producers"]),
    chooses("abort", &["abort"]),
    chooses("find-hanging", &["find-hanging"]),
    chooses("forceTerminateTransaction", &["force-terminate"]),
];

const TRANSACTIONS: Tool = Tool {
    name: "kafka-transactions",
    command: &["transactions"],
    words: Words::Actions(ACTIONS),
    flags: &[
        CLIENT,
        &[
            same("duration-filter"),
            same("transactional-id-pattern"),
            same("transactional-id"),
            renamed("transactionalId", "transactional-id"),
            same("topic"),
            same("partition"),
            same("broker-id"),
            same("start-offset"),
            same("producer-id"),
            same("producer-epoch"),
            same("coordinator-epoch"),
            same("max-transaction-timeout"),
        ],
    ],
    ..PLAIN
};
