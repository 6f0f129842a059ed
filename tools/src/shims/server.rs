//! Kafka's tools that prepare, start and stop a broker.

use super::tool::{
    Flag, PLAIN, Tool, Words, chooses, refused, refused_value, renamed, same, switch,
};

/// All of them.
pub(crate) const TOOLS: &[Tool] = &[SERVER_START, SERVER_STOP, STORAGE];

const NO_JVM: &str = "omit it; Millrace does not run on a JVM";

/// `kafka-server-start`.
pub(crate) const SERVER_START: Tool = Tool {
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

/// Flags that are known by a letter as well.
const FORMAT: &[Flag] = &[
    same("config"),
    renamed("c", "config"),
    same("cluster-id"),
    renamed("t", "cluster-id"),
    switch("ignore-formatted"),
    Flag { name: "g", ..switch("ignore-formatted") },
    switch("standalone"),
    Flag { name: "s", ..switch("standalone") },
    switch("no-initial-controllers"),
    Flag { name: "N", ..switch("no-initial-controllers") },
    same("initial-controllers"),
    renamed("I", "initial-controllers"),
    same("add-scram"),
    renamed("S", "add-scram"),
    same("release-version"),
    renamed("r", "release-version"),
    same("feature"),
    renamed("f", "feature"),
];

const STORAGE_ACTIONS: &[Flag] = &[
    chooses("random-uuid", &["random-uuid"]),
    chooses("format", &["format"]),
    chooses("info", &["info"]),
];

const STORAGE: Tool = Tool {
    name: "kafka-storage",
    command: &["storage"],
    words: Words::Actions(STORAGE_ACTIONS),
    flags: &[FORMAT],
    ..PLAIN
};
