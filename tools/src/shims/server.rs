//! Kafka's tools that prepare, start and stop a broker.

use super::tool::{
    Flag, PLAIN, Tool, Words, chooses, holds, refused, refused_value, renamed, same, switch,
};

/// All of them.
pub const TOOLS: &[Tool] = &[SERVER_START, SERVER_STOP, STORAGE];

const NO_JVM: &str = "omit it; Millrace does not run on a JVM";

/// `kafka-server-start`.
pub const SERVER_START: Tool = Tool {
    name: "kafka-server-start",
    command: &["serve"],
    // The file of settings.
    words: Words::Value("config"),
    flags: &[&[
        renamed("override", "set"),
        switch("daemon"),
        refused_value("name", NO_JVM),
        refused("loggc", NO_JVM),
    ]],
    ..PLAIN
};

const SERVER_STOP: Tool = Tool {
    name: "kafka-server-stop",
    command: &["stop"],
    flags: &[&[same("node-id"), same("process-role")]],
    ..PLAIN
};

const VOTERS: &str = "omit it and set controller.quorum.voters; a cluster needs no format step";

/// Flags that are known by a letter as well.
const FORMAT: &[Flag] = &[
    same("config"),
    renamed("c", "config"),
    same("cluster-id"),
    renamed("t", "cluster-id"),
    switch("ignore-formatted"),
    Flag { name: "g", ..switch("ignore-formatted") },
    holds("standalone"),
    holds("s"),
    holds("no-initial-controllers"),
    holds("N"),
    refused_value("initial-controllers", VOTERS),
    refused_value("I", VOTERS),
    same("add-scram"),
    renamed("S", "add-scram"),
    refused_value("release-version", "omit it; Millrace uses its own storage format"),
    refused_value("r", "omit it; Millrace uses its own storage format"),
    refused_value("feature", "omit it; Millrace chooses the feature levels when it formats"),
    refused_value("f", "omit it; Millrace chooses the feature levels when it formats"),
];

const STORAGE_ACTIONS: &[Flag] = &[
    chooses("random-uuid", &["random-uuid"]),
    chooses("format", &["format"]),
    refused("info", "use `kafka-cluster cluster-id` to query the running broker"),
];

const STORAGE: Tool = Tool {
    name: "kafka-storage",
    command: &["storage"],
    words: Words::Actions(STORAGE_ACTIONS),
    flags: &[FORMAT],
    ..PLAIN
};
