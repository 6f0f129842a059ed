//! Kafka's tools for topics, settings, groups and the cluster.

use super::tool::{
    Effect, Flag, PLAIN, Takes, Tool, Words, chooses, holds, ignored, perhaps, refused,
    refused_value, renamed, same, switch,
};
use crate::bootstrap::ANY_BROKER;

/// What tools take that ask a cluster something.
pub(crate) const CLIENT: &[Flag] = &[
    same("bootstrap-server"),
    same("command-config"),
    // Of before Kafka 4, and still in many scripts.
    same("zookeeper"),
    refused_value("bootstrap-controller", ANY_BROKER),
];

/// All of them.
pub(crate) const TOOLS: &[Tool] = &[
    TOPICS,
    CONFIGS,
    CLIENT_METRICS,
    CONSUMER_GROUPS,
    SHARE_GROUPS,
    STREAMS_GROUPS,
    GROUPS,
    GET_OFFSETS,
    DELETE_RECORDS,
    LOG_DIRS,
    CLUSTER,
    METADATA_QUORUM,
    BROKER_API_VERSIONS,
    FEATURES,
    LEADER_ELECTION,
    REASSIGN_PARTITIONS,
];

const TOPICS: Tool = Tool {
    name: "kafka-topics",
    command: &["topics"],
    flags: &[
        CLIENT,
        &[
            chooses("list", &["list"]),
            chooses("create", &["create"]),
            chooses("describe", &["describe"]),
            chooses("alter", &["alter"]),
            chooses("delete", &["delete"]),
            same("topic"),
            same("topic-id"),
            same("config"),
            same("delete-config"),
            same("partitions"),
            same("replication-factor"),
            same("replica-assignment"),
            switch("if-exists"),
            switch("if-not-exists"),
            switch("exclude-internal"),
            switch("under-replicated-partitions"),
            switch("under-min-isr-partitions"),
            switch("at-min-isr-partitions"),
            switch("unavailable-partitions"),
            switch("topics-with-overrides"),
            ignored("partition-size-limit-per-response", "a response includes all partitions"),
        ],
    ],
    ..PLAIN
};

const CONFIGS: Tool = Tool {
    name: "kafka-configs",
    command: &["configs"],
    flags: &[
        CLIENT,
        &[
            chooses("describe", &["describe"]),
            chooses("alter", &["alter"]),
            switch("all"),
            same("entity-type"),
            same("entity-name"),
            switch("entity-default"),
            same("topic"),
            same("broker"),
            switch("broker-defaults"),
            same("broker-logger"),
            same("group"),
            same("user"),
            switch("user-defaults"),
            same("client"),
            switch("client-defaults"),
            same("ip"),
            switch("ip-defaults"),
            same("client-metrics"),
            same("add-config"),
            same("add-config-file"),
            same("delete-config"),
        ],
    ],
    review: entities,
    ..PLAIN
};

/// Types and names stand in pairs, in the same order. Our own command knows one pair; where there
/// are two, as for a user's clients, each becomes the flag of its kind.
fn entities(flags: Vec<String>) -> Result<Vec<String>, String> {
    let types = flags.iter().filter_map(|flag| flag.strip_prefix("--entity-type="));
    let types: Vec<&str> = types.collect();
    if types.len() < 2 {
        return Ok(flags);
    }
    let names = flags.iter().filter_map(|flag| match flag.strip_prefix("--entity-name=") {
        Some(name) => Some(format!("={name}")),
        None => (flag == "--entity-default").then(|| "-defaults".to_owned()),
    });
    let names: Vec<String> = names.collect();
    if names.len() != types.len() {
        return Err("pass one --entity-name for each --entity-type".to_owned());
    }
    let others = flags.iter().filter(|flag| !flag.starts_with("--entity-")).cloned();
    let pairs = types.iter().zip(names);
    // `users` and `--user`.
    let flags_of = pairs.map(|(kind, name)| format!("--{}{name}", kind.trim_end_matches('s')));
    Ok(others.chain(flags_of).collect())
}

const CLIENT_METRICS: Tool = Tool {
    name: "kafka-client-metrics",
    command: &["configs", "client-metrics"],
    flags: &[
        CLIENT,
        &[
            chooses("list", &["list"]),
            chooses("describe", &["describe"]),
            chooses("alter", &["alter"]),
            chooses("delete", &["delete"]),
            same("name"),
            switch("generate-name"),
            same("metrics"),
            same("interval"),
            same("match"),
        ],
    ],
    ..PLAIN
};

/// What the tools for all three kinds of group take.
const ANY_GROUP: &[Flag] = &[
    chooses("list", &["list"]),
    chooses("describe", &["describe"]),
    chooses("delete", &["delete"]),
    chooses("delete-offsets", &["delete-offsets"]),
    chooses("reset-offsets", &["reset-offsets"]),
    same("group"),
    switch("all-groups"),
    perhaps("state", "state"),
    switch("members"),
    switch("offsets"),
    switch("verbose"),
    switch("dry-run"),
    switch("execute"),
    switch("to-earliest"),
    switch("to-latest"),
    switch("to-current"),
    same("to-offset"),
    same("to-datetime"),
    same("by-duration"),
    same("shift-by"),
    renamed("timeout", "timeout-ms"),
    switch("export"),
    same("from-file"),
    same("csv-separator"),
];

const CONSUMER_GROUPS: Tool = Tool {
    name: "kafka-consumer-groups",
    command: &["groups"],
    flags: &[
        CLIENT,
        ANY_GROUP,
        &[
            holds("new-consumer"),
            same("topic"),
            switch("all-topics"),
            perhaps("type", "type"),
            refused_value(
                "validate-regex",
                "use `kafka-topics --list --topic REGEX` to see what a pattern matches",
            ),
        ],
    ],
    ..PLAIN
};

const SHARE_GROUPS: Tool = Tool {
    name: "kafka-share-groups",
    command: &["groups"],
    flags: &[CLIENT, ANY_GROUP, &[same("topic"), switch("all-topics")]],
    adds: &["--share"],
    ..PLAIN
};

const STREAMS_GROUPS: Tool = Tool {
    name: "kafka-streams-groups",
    command: &["groups"],
    flags: &[
        CLIENT,
        ANY_GROUP,
        &[
            renamed("input-topic", "topic"),
            switch("all-input-topics"),
            same("delete-internal-topic"),
            switch("delete-all-internal-topics"),
            refused("topology", "print Topology.describe() in the application"),
        ],
    ],
    adds: &["--streams"],
    ..PLAIN
};

const GROUPS: Tool = Tool {
    name: "kafka-groups",
    command: &["groups"],
    flags: &[
        CLIENT,
        &[
            chooses("list", &["list"]),
            renamed("group-type", "type"),
            same("protocol"),
            // A group that only commits offsets has an empty protocol type.
            Flag {
                name: "consumer",
                takes: Takes::Nothing,
                effect: Effect::Becomes(|_| Ok(vec!["--protocol=consumer,".to_owned()])),
            },
            switch("share"),
            switch("streams"),
        ],
    ],
    adds: &["--type", "--protocol"],
    ..PLAIN
};

const GET_OFFSETS: Tool = Tool {
    name: "kafka-get-offsets",
    command: &["offsets", "get"],
    flags: &[
        CLIENT,
        &[
            renamed("broker-list", "bootstrap-server"),
            same("topic"),
            same("partitions"),
            same("topic-partitions"),
            same("time"),
            switch("exclude-internal-topics"),
        ],
    ],
    ..PLAIN
};

const DELETE_RECORDS: Tool = Tool {
    name: "kafka-delete-records",
    command: &["topics", "delete-records"],
    flags: &[CLIENT, &[same("offset-json-file")]],
    ..PLAIN
};

const LOG_DIRS: Tool = Tool {
    name: "kafka-log-dirs",
    command: &["cluster", "log-dirs"],
    flags: &[
        CLIENT,
        &[holds("describe"), renamed("topic-list", "topic"), renamed("broker-list", "broker")],
    ],
    adds: &["--json", "--preamble"],
    ..PLAIN
};

const CLUSTER_ACTIONS: &[Flag] = &[
    chooses("cluster-id", &["id"]),
    chooses("list-endpoints", &["nodes"]),
    chooses("api-versions", &["api-versions"]),
    chooses("unregister", &["unregister"]),
];

const CLUSTER: Tool = Tool {
    name: "kafka-cluster",
    command: &["cluster"],
    words: Words::Actions(CLUSTER_ACTIONS),
    flags: &[
        CLIENT,
        &[
            renamed("b", "bootstrap-server"),
            renamed("config", "command-config"),
            renamed("c", "command-config"),
            renamed("id", "broker"),
            renamed("i", "broker"),
            holds("include-fenced-brokers"),
        ],
    ],
    ..PLAIN
};

const QUORUM_ACTIONS: &[Flag] = &[
    chooses("describe", &["quorum"]),
    chooses("add-controller", &["add-voter"]),
    chooses("remove-controller", &["remove-voter"]),
];

const METADATA_QUORUM: Tool = Tool {
    name: "kafka-metadata-quorum",
    command: &["cluster"],
    words: Words::Actions(QUORUM_ACTIONS),
    flags: &[&[
        same("bootstrap-server"),
        same("bootstrap-controller"),
        same("command-config"),
        same("zookeeper"),
        holds("status"),
        switch("replication"),
        switch("human-readable"),
        switch("dry-run"),
        renamed("controller-id", "node"),
        renamed("i", "node"),
        renamed("controller-directory-id", "directory-id"),
        renamed("d", "directory-id"),
    ]],
    ..PLAIN
};

const BROKER_API_VERSIONS: Tool = Tool {
    name: "kafka-broker-api-versions",
    command: &["cluster", "api-versions"],
    // Kafka's tool tries each address once, and health checks rely on that.
    waits: false,
    flags: &[CLIENT],
    ..PLAIN
};

const FEATURE_ACTIONS: &[Flag] = &[
    chooses("describe", &["features"]),
    refused("upgrade", LEVELS),
    refused("downgrade", LEVELS),
    refused("disable", LEVELS),
];

const LEVELS: &str =
    "this script only describes features; use Apache Kafka's own script to change them";

const FEATURES: Tool = Tool {
    name: "kafka-features",
    command: &["cluster"],
    words: Words::Actions(FEATURE_ACTIONS),
    flags: &[CLIENT],
    ..PLAIN
};

const LEADER_ELECTION: Tool = Tool {
    name: "kafka-leader-election",
    command: &["topics", "elect-leaders"],
    flags: &[
        CLIENT,
        &[
            renamed("admin.config", "command-config"),
            same("election-type"),
            same("topic"),
            same("partition"),
            switch("all-topic-partitions"),
            same("path-to-json-file"),
        ],
    ],
    ..PLAIN
};

const REASSIGN_PARTITIONS: Tool = Tool {
    name: "kafka-reassign-partitions",
    command: &["cluster", "reassign"],
    flags: &[
        CLIENT,
        &[
            chooses("generate", &["--generate"]),
            chooses("execute", &["--execute"]),
            chooses("verify", &["--verify"]),
            chooses("cancel", &["--cancel"]),
            chooses("list", &["--list"]),
            same("reassignment-json-file"),
            same("topics-to-move-json-file"),
            renamed("broker-list", "brokers"),
            switch("disable-rack-aware"),
            switch("additional"),
            switch("disallow-replication-factor-change"),
            switch("preserve-throttles"),
            unless_unlimited("throttle", |rate| limit("throttle", rate)),
            unless_unlimited("replica-alter-log-dirs-throttle", |rate| {
                limit("replica-alter-log-dirs-throttle", rate)
            }),
            ignored(
                "timeout",
                "a new replica has 10 s to appear before it is moved to a directory",
            ),
        ],
    ],
    adds: &["--kafka-defaults"],
    ..PLAIN
};

const fn unless_unlimited(
    name: &'static str,
    ours: fn(&str) -> Result<Vec<String>, String>,
) -> Flag {
    Flag { name, takes: Takes::Value, effect: Effect::Becomes(ours) }
}

/// Kafka's -1 is no throttle.
fn limit(flag: &str, rate: &str) -> Result<Vec<String>, String> {
    Ok(Some(format!("--{flag}={rate}")).into_iter().filter(|_| rate != "-1").collect())
}
