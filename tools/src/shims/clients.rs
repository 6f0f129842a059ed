//! Kafka's tools that send and read records, and those that measure how fast that goes.

use super::tool::{
    Effect, Flag, PLAIN, Takes, Tool, Words, holds, ignored, perhaps, refused, refused_value,
    renamed, same, sets, switch,
};

/// All of them.
pub(crate) const TOOLS: &[Tool] = &[
    CONSOLE_PRODUCER,
    CONSOLE_CONSUMER,
    CONSOLE_SHARE_CONSUMER,
    PRODUCER_PERF_TEST,
    CONSUMER_PERF_TEST,
    SHARE_CONSUMER_PERF_TEST,
    E2E_LATENCY,
];

/// Which cluster, under names old and new.
const SERVERS: &[Flag] = &[
    same("bootstrap-server"),
    renamed("broker-list", "bootstrap-server"),
    same("zookeeper"),
    same("command-config"),
    renamed("producer.config", "command-config"),
    renamed("consumer.config", "command-config"),
];

const BUFFERS: &str = "the kernel sizes the socket buffers";
const QUEUE: &str = "this script sums up one consumer; for more, use `millrace bench run queue`";
const THREADS: &str = "one thread reads, as in Kafka since 2.0";

const CONSOLE_PRODUCER: Tool = Tool {
    name: "kafka-console-producer",
    command: &["produce"],
    flags: &[
        SERVERS,
        &[
            same("topic"),
            switch("sync"),
            perhaps("compression-codec", "compression-type"),
            same("batch-size"),
            renamed("max-partition-memory-bytes", "batch-size"),
            renamed("timeout", "linger-ms"),
            renamed("request-required-acks", "acks"),
            sets("message-send-max-retries", "producer-property", "retries"),
            sets("retry-backoff-ms", "producer-property", "retry.backoff.ms"),
            sets("request-timeout-ms", "producer-property", "request.timeout.ms"),
            sets("metadata-expiry-ms", "producer-property", "metadata.max.age.ms"),
            sets("max-block-ms", "producer-property", "max.block.ms"),
            sets("max-memory-bytes", "producer-property", "buffer.memory"),
            same("producer-property"),
            renamed("command-property", "producer-property"),
            same("property"),
            renamed("reader-property", "property"),
            same("reader-config"),
            Flag { name: "line-reader", takes: Takes::Value, effect: Effect::Becomes(reader) },
            ignored("socket-buffer-size", BUFFERS),
        ],
    ],
    adds: &["--line-end=any"],
    ..PLAIN
};

/// What both console consumers take.
const PRINTING: &[Flag] = &[
    same("topic"),
    same("group"),
    same("max-messages"),
    same("timeout-ms"),
    same("consumer-property"),
    renamed("command-property", "consumer-property"),
    same("property"),
    renamed("formatter-property", "property"),
    same("formatter-config"),
    Flag { name: "formatter", takes: Takes::Value, effect: Effect::Becomes(formatter) },
    sets("key-deserializer", "property", "key.deserializer"),
    sets("value-deserializer", "property", "value.deserializer"),
    refused("enable-systest-events", "omit it; it exists only for Kafka's system tests"),
];

const CONSOLE_CONSUMER: Tool = Tool {
    name: "kafka-console-consumer",
    command: &["consume"],
    flags: &[
        SERVERS,
        PRINTING,
        &[
            same("include"),
            renamed("whitelist", "include"),
            same("partition"),
            same("offset"),
            switch("from-beginning"),
            same("isolation-level"),
            switch("skip-message-on-error"),
            holds("new-consumer"),
        ],
    ],
    adds: &["--count"],
    ..PLAIN
};

const CONSOLE_SHARE_CONSUMER: Tool = Tool {
    name: "kafka-console-share-consumer",
    command: &["consume"],
    flags: &[
        SERVERS,
        PRINTING,
        &[
            renamed("consumer-config", "command-config"),
            switch("release"),
            switch("reject"),
            switch("reject-message-on-error"),
        ],
    ],
    adds: &["--share", "--count"],
    ..PLAIN
};

const PRODUCER_PERF_TEST: Tool = Tool {
    name: "kafka-producer-perf-test",
    command: &["bench", "load"],
    flags: &[
        SERVERS,
        &[
            same("topic"),
            renamed("num-records", "records"),
            same("record-size"),
            Flag { name: "throughput", takes: Takes::Value, effect: Effect::Becomes(rate) },
            Flag { name: "producer-props", takes: Takes::Several, effect: PROPERTY },
            Flag { name: "command-property", takes: Takes::Several, effect: PROPERTY },
            same("warmup-records"),
            same("key-distribution"),
            same("record-key-range"),
            same("random-seed"),
            same("payload-file"),
            same("payload-delimiter"),
            switch("payload-monotonic"),
            same("transactional-id"),
            same("transaction-duration-ms"),
            same("reporting-interval"),
            switch("print-metrics"),
        ],
    ],
    adds: &["--as-kafka", "--partitions=-1", "--reporting-interval=5000"],
    ..PLAIN
};

const PROPERTY: Effect = Effect::Becomes(property);

/// What the perf tests of both consumers take.
const READING: &[Flag] = &[
    same("topic"),
    same("group"),
    renamed("num-records", "records"),
    renamed("messages", "records"),
    renamed("timeout", "wait-ms"),
    renamed("command-property", "consumer-property"),
    switch("hide-header"),
    ignored("socket-buffer-size", BUFFERS),
    refused_value("date-format", "omit it; times are printed in the default format, in UTC"),
    same("reporting-interval"),
    switch("print-metrics"),
];

const CONSUMER_PERF_TEST: Tool = Tool {
    name: "kafka-consumer-perf-test",
    command: &["bench", "load"],
    flags: &[
        SERVERS,
        READING,
        &[
            refused_value("include", "use --topic; this tool reads one topic at a time"),
            sets("fetch-size", "consumer-property", "max.partition.fetch.bytes"),
            switch("from-latest"),
            switch("show-detailed-stats"),
            holds("new-consumer"),
            ignored("threads", THREADS),
            ignored("num-fetch-threads", THREADS),
        ],
    ],
    adds: &["--mode=consume", "--as-kafka", "--partitions=-1", "--wait-ms=10000"],
    ..PLAIN
};

const SHARE_CONSUMER_PERF_TEST: Tool = Tool {
    name: "kafka-share-consumer-perf-test",
    command: &["bench", "load"],
    flags: &[
        SERVERS,
        READING,
        &[
            sets("fetch-size", "consumer-property", "fetch.max.bytes"),
            Flag { name: "threads", takes: Takes::Value, effect: Effect::Becomes(one_thread) },
            refused("show-detailed-stats", QUEUE),
            refused("show-consumer-stats", QUEUE),
        ],
    ],
    adds: CONSUMER_PERF_TEST.adds,
    review: |mut flags| {
        flags.push("--consumer-property=group.protocol=share".to_owned());
        Ok(flags)
    },
    ..PLAIN
};

const E2E_LATENCY: Tool = Tool {
    name: "kafka-e2e-latency",
    command: &["bench", "round-trip"],
    words: Words::Value("argument"),
    flags: &[&[
        same("bootstrap-server"),
        same("zookeeper"),
        same("command-config"),
        same("topic"),
        renamed("num-records", "records"),
        renamed("producer-acks", "acks"),
        same("record-size"),
        same("record-key-size"),
        same("record-header-key-size"),
        same("record-header-size"),
        same("num-headers"),
    ]],
    review: name_arguments,
    ..PLAIN
};

/// Before Kafka 4.2 the tool took five or six arguments by their position, and it still does.
fn name_arguments(flags: Vec<String>) -> Result<Vec<String>, String> {
    const NAMES: [&str; 6] =
        ["bootstrap-server", "topic", "records", "acks", "record-size", "command-config"];
    let words: Vec<&str> = flags.iter().filter_map(|it| it.strip_prefix("--argument=")).collect();
    if words.is_empty() {
        return Ok(flags);
    }
    if words.len() != flags.len() || !(5..=6).contains(&words.len()) {
        return Err("expected only flags, or HOST:PORT TOPIC RECORDS ACKS BYTES [FILE]".to_owned());
    }
    let given = NAMES.iter().zip(words).filter(|(_, word)| !word.is_empty());
    Ok(given.map(|(name, word)| format!("--{name}={word}")).collect())
}

fn one_thread(count: &str) -> Result<Vec<String>, String> {
    if count == "1" { Ok(Vec::new()) } else { Err(QUEUE.to_owned()) }
}

/// A reader of lines is a class of Java; the one that Kafka has is how we read them.
fn reader(class: &str) -> Result<Vec<String>, String> {
    if class.ends_with("LineMessageReader") {
        return Ok(Vec::new());
    }
    Err("omit it; only LineMessageReader is supported".to_owned())
}

/// The same for what prints records.
fn formatter(class: &str) -> Result<Vec<String>, String> {
    if class.ends_with("DefaultMessageFormatter") {
        return Ok(Vec::new());
    }
    if class.ends_with("OffsetsMessageFormatter") {
        return Ok(vec!["--commits".to_owned()]);
    }
    Err("use DefaultMessageFormatter or OffsetsMessageFormatter".to_owned())
}

/// -1 stands for as fast as possible.
fn rate(records_per_second: &str) -> Result<Vec<String>, String> {
    match records_per_second.parse::<f64>() {
        Ok(rate) if rate < 0.0 => Ok(Vec::new()),
        Ok(rate) if rate > 0.0 => Ok(vec![format!("--rate={records_per_second}")]),
        _ => Err("expected records per second, or -1 for no limit".to_owned()),
    }
}

/// The address of the cluster may be among the settings of the producer, and was there only before
/// Kafka 4.2.
fn property(setting: &str) -> Result<Vec<String>, String> {
    Ok(vec![match setting.split_once('=') {
        Some(("bootstrap.servers", servers)) => format!("--bootstrap-server={servers}"),
        _ => format!("--producer-property={setting}"),
    }])
}
