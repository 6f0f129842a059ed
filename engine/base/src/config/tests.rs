//! The tables against themselves, the layers, and the values against Kafka's.

mod document;
mod dynamic;
mod hostile;

use std::collections::{BTreeMap, BTreeSet};

use super::*;
use crate::types::NodeId;

fn load(text: &str) -> Result<BrokerConfig, String> {
    let file = Some(("server.properties".to_owned(), text.to_owned()));
    BrokerConfig::load(&Sources { file, ..Sources::default() }).map_err(|error| error.to_string())
}

fn refusal(text: &str) -> String {
    load(text).expect_err("this file is refused")
}

fn overrides(pairs: &[(&str, &str)]) -> Overrides {
    pairs.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned())).collect()
}

#[test]
fn tables_are_sorted_and_their_defaults_valid() {
    for table in [TOPIC_DEFINITIONS, BROKER_DEFINITIONS, ACCEPTED_DEFINITIONS, GROUP_DEFINITIONS] {
        for pair in table.windows(2) {
            assert!(pair[0].name < pair[1].name, "{} before {}", pair[0].name, pair[1].name);
        }
        for row in table {
            if let Some(default) = row.default {
                assert!(row.rule.check(default).is_ok(), "default of {}", row.name);
            }
            assert!(!row.doc.is_empty(), "{} has a text", row.name);
        }
    }
    let broker: BTreeSet<_> = BROKER_DEFINITIONS.iter().map(|row| row.name).collect();
    assert!(ACCEPTED_DEFINITIONS.iter().all(|row| !broker.contains(row.name)));
}

#[test]
fn passwords_are_secret_and_other_settings_in_use_are_not() {
    for row in BROKER_DEFINITIONS.iter().chain(ACCEPTED_DEFINITIONS) {
        let is_secret = crate::text::is_secret(row.name);
        assert!(is_secret || row.rule != Rule::Password, "{}", row.name);
        let is_shown = row.usage == Usage::Honoured && row.rule != Rule::Password;
        assert!(!is_secret || !is_shown, "{}", row.name);
    }
}

#[test]
fn topics_and_groups_fall_back_to_known_settings_with_the_same_default() {
    for row in TOPIC_DEFINITIONS.iter().chain(GROUP_DEFINITIONS) {
        for synonym in row.synonyms {
            let broker = broker_definition(synonym.name);
            assert!(broker.is_some() || synonym.name.starts_with("log."), "{}", synonym.name);
            let Some(default) = broker.and_then(|broker| broker.default) else { continue };
            let scaled = default.parse::<i64>().map(|value| (value * synonym.factor).to_string());
            let scaled = scaled.unwrap_or_else(|_| default.to_owned());
            assert_eq!(Some(scaled.as_str()), row.default, "{} of {}", synonym.name, row.name);
        }
    }
}

#[test]
fn environment_names_are_unique() {
    let names: Vec<_> = BROKER_DEFINITIONS
        .iter()
        .chain(ACCEPTED_DEFINITIONS)
        .map(|row| environment_name(row.name))
        .collect();
    let unique: BTreeSet<_> = names.iter().collect();
    assert_eq!(unique.len(), names.len());
    assert_eq!(environment_name("log.retention.ms"), "MILLRACE_LOG_RETENTION_MS");
    assert_eq!(environment_name("millrace.shards"), "MILLRACE_SHARDS");
}

#[test]
fn defaults_are_kafkas_but_for_the_flush_and_the_address() {
    let broker = BrokerConfig::default();
    assert_eq!(broker.node_id, None);
    assert_eq!(broker.listeners[0].to_string(), "PLAINTEXT://127.0.0.1:9092");
    let topic = TopicConfig::default();
    assert_eq!(topic, *broker.topic_defaults);
    assert_eq!(topic.flush_messages, 1);
    assert_eq!(topic.flush_ms, None);
    assert_eq!(topic.retention_ms, Some(604_800_000));
    assert_eq!(topic.retention_bytes, None);
    assert_eq!(topic.segment_bytes, 1 << 30);
    assert_eq!(topic.max_message_bytes, 1_048_588);
    assert!(topic.cleanup_policy.delete && !topic.cleanup_policy.compact);
}

#[test]
fn layers_win_in_order() {
    let owned = |name: &str, text: &str| (name.to_owned(), text.to_owned());
    let mut sources = Sources {
        file: Some(owned("a.properties", "num.partitions=2\nnum.partitions=3\n")),
        ..Sources::default()
    };
    let check = |sources: &Sources, partitions: i32, origin: &str| {
        let broker = BrokerConfig::load(sources).expect("valid");
        assert_eq!(broker.num_partitions, partitions);
        let row = broker.explain().into_iter().find(|row| row.name == "num.partitions");
        assert_eq!(row.expect("explained").origin.to_string(), origin);
    };
    check(&Sources::default(), 1, "default");
    check(&sources, 3, "a.properties:2");
    sources.environment = vec![owned("MILLRACE_NUM_PARTITIONS", "4"), owned("HOME", "/")];
    check(&sources, 4, "MILLRACE_NUM_PARTITIONS");
    sources.set = vec!["num.partitions=5".to_owned()];
    check(&sources, 5, "--set");
    sources.flags = vec![Flag {
        flag: "--partitions".to_owned(),
        name: "num.partitions".to_owned(),
        value: "6".to_owned(),
    }];
    check(&sources, 6, "--partitions");
}

#[test]
fn a_wrong_setting_is_one_line_with_origin_and_nearest_name() {
    for (text, expected) in [
        ("millrace.a=1\n", "server.properties:1: unknown setting millrace.a"),
        (
            "\n\nmillrace.shard = 5",
            "server.properties:3: unknown setting millrace.shard; did you mean millrace.shards?",
        ),
        ("num.partitions=two", "server.properties:1: num.partitions=two: Not a number of type INT"),
        (
            "log.segment.bytes=10",
            "server.properties:1: log.segment.bytes=10: Value must be at least 1048576",
        ),
        (
            "ssl.key.password=hunter2\nnode.id=x",
            "server.properties:2: node.id=x: Not a number of type INT",
        ),
        ("k\\u12=1", "server.properties:1: malformed \\uXXXX escape"),
        (
            "authorizer.class.name=a.B",
            "server.properties:1: authorizer.class.name: authorization works only with \
             org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        ),
        (
            "broker.id=1\nnode.id=2",
            "server.properties:1: broker.id is 1 but node.id is 2; remove broker.id",
        ),
        ("log.dirs=/a,/b,/a", "server.properties:1: log.dirs: /a is listed twice"),
    ] {
        assert_eq!(refusal(text), expected);
    }
    let environment = vec![("MILLRACE_LOG_RETENTION_SM".to_owned(), "1".to_owned())];
    let sources = Sources { environment, ..Sources::default() };
    assert_eq!(
        BrokerConfig::load(&sources).expect("only a warning").warnings(),
        ["ignoring unknown settings: MILLRACE_LOG_RETENTION_SM (environment; did you mean \
          MILLRACE_LOG_RETENTION_MS?)"]
    );
    let environment = vec![("MILLRACE_FUZZ_RUNS".to_owned(), "1".to_owned())];
    let broker = BrokerConfig::load(&Sources { environment, ..Sources::default() });
    assert!(broker.expect("not a setting").warnings().is_empty());
    let set = vec!["num.partitions".to_owned()];
    let error = BrokerConfig::load(&Sources { set, ..Sources::default() }).expect_err("no value");
    assert_eq!(error.to_string(), "--set num.partitions: expected name=value");
}

/// What Kubernetes gives each container where services are called `millrace` and `millrace-rack-a`:
/// the start was refused for the first of them.
const OF_SERVICES: [(&str, &str); 11] = [
    ("MILLRACE_SERVICE_HOST", "10.0.0.11"),
    ("MILLRACE_SERVICE_PORT", "9092"),
    ("MILLRACE_SERVICE_PORT_KAFKA", "9092"),
    ("MILLRACE_PORT", "tcp://10.0.0.11:9092"),
    ("MILLRACE_PORT_9092_TCP", "tcp://10.0.0.11:9092"),
    ("MILLRACE_PORT_9092_TCP_PROTO", "tcp"),
    ("MILLRACE_PORT_9092_TCP_PORT", "9092"),
    ("MILLRACE_PORT_9092_TCP_ADDR", "10.0.0.11"),
    ("MILLRACE_RACK_A_SERVICE_HOST", "10.0.0.12"),
    ("MILLRACE_RACK_A_PORT", "tcp://10.0.0.12:9092"),
    ("MILLRACE_RACK_A_PORT_9092_TCP_PORT", "9092"),
];

#[test]
fn services_of_kubernetes_are_no_settings() {
    let load = |name: &str, text: &str| {
        let environment = vec![(name.to_owned(), text.to_owned())];
        BrokerConfig::load(&Sources { environment, ..Sources::default() })
    };
    for (name, text) in OF_SERVICES {
        assert!(load(name, text).expect("valid").warnings().is_empty(), "{name}");
    }
    let warnings = load("MILLRACE_PORT", "9092").expect("only a warning").warnings();
    assert!(warnings[0].starts_with("ignoring unknown settings: MILLRACE_PORT (environment"));
    for row in BROKER_DEFINITIONS.iter().chain(ACCEPTED_DEFINITIONS) {
        let name = environment_name(row.name);
        assert!(!environment::is_of_a_service(&name, "tcp://10.0.0.11:9092"), "{name}");
    }
}

/// The file that Apache Kafka 4.4 ships, shortened: it must start Millrace, with a word on what
/// has no effect.
const SHIPPED: &str = "
process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=localhost:9093
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
inter.broker.listener.name=PLAINTEXT
advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL
num.network.threads=3
num.io.threads=8
socket.send.buffer.bytes=102400
socket.receive.buffer.bytes=102400
socket.request.max.bytes=104857600
log.dirs=/tmp/kraft-combined-logs
num.partitions=1
num.recovery.threads.per.data.dir=1
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
#log.flush.interval.messages=10000
log.retention.hours=168
log.segment.bytes=1073741824
log.retention.check.interval.ms=300000
";

#[test]
fn kafkas_own_file_starts() {
    let broker = load(SHIPPED).expect("Kafka's own file is valid");
    assert_eq!(broker.node_id, Some(crate::types::NodeId(1)));
    assert_eq!(broker.listeners.len(), 1);
    assert_eq!(broker.listeners[0].to_string(), "PLAINTEXT://:9092");
    assert_eq!(broker.listeners[0].advertised_host, "localhost");
    let [warning] = &broker.warnings()[..] else { panic!("{:?}", broker.warnings()) };
    assert!(warning.starts_with("ignoring settings that have no effect in Millrace: "));
    assert!(warning.contains("num.network.threads, num.io.threads"), "{warning}");
    assert!(!broker.warnings().iter().any(|line| line.contains("log.segment.bytes")));
}

#[test]
fn group_settings_are_read_in_their_units() {
    let groups = BrokerConfig::default().groups;
    assert_eq!(groups.coordinator, CoordinatorConfig::default(), "the table has the same defaults");
    assert!(groups.serves_consumer_protocol);
    let text = "offsets.retention.minutes=2147483647\ngroup.initial.rebalance.delay.ms=-1\n\
                group.max.size=7\noffset.metadata.max.bytes=-9";
    let broker = load(text).expect("valid");
    assert!(broker.warnings().is_empty(), "they are acted on");
    let groups = broker.groups.coordinator;
    assert_eq!(groups.offsets_retention_ms, 2_147_483_647 * 60_000);
    assert_eq!((groups.initial_rebalance_delay_ms, groups.offset_metadata_max_bytes), (0, 0));
    assert_eq!(groups.max_size, 7);
}

#[test]
fn the_consumer_protocol_is_served_as_its_settings_say() {
    let text = "group.consumer.assignors=range\ngroup.consumer.migration.policy=upgrade\n\
                group.coordinator.rebalance.protocols=classic";
    let groups = load(text).expect("valid").groups;
    let consumer = groups.coordinator.consumer;
    assert_eq!(consumer.assignors, [Some(Assignor::Range), None]);
    assert_eq!(consumer.migration, Migration { can_upgrade: true, can_downgrade: false });
    assert!(!groups.serves_consumer_protocol);
}

#[test]
fn times_of_consumer_groups_that_contradict_each_other_are_refused() {
    let cases = [
        (
            "session.timeout.ms=1000",
            "greater than or equal to group.consumer.min.session.timeout.ms",
        ),
        ("heartbeat.interval.ms=20000", "greater than or equal to group.consumer.heartbeat"),
        ("min.session.timeout.ms=50000", "greater than or equal to group.consumer.min.session"),
        ("assignors=", "must not be empty"),
    ];
    for (setting, expected) in cases {
        let text = refusal(&format!("group.consumer.{setting}"));
        assert!(text.contains(expected), "{text}");
    }
    let short = "group.consumer.min.session.timeout.ms=1\ngroup.consumer.session.timeout.ms=5000";
    assert!(refusal(short).contains("must be less than group.consumer.session.timeout.ms"));
}

/// Nothing was said until such a batch came and was refused.
#[test]
fn batches_that_no_shard_has_buffers_for_are_told_at_start() {
    let warnings = |text: &str| load(text).expect("it is no reason not to start").warnings();
    let expected = "server.properties:2: message.max.bytes is 6291456, but batches over \
                    4194304 bytes (half of millrace.buffer.bytes) are rejected; set \
                    millrace.buffer.bytes to 12582912 or more, or message.max.bytes to 4194304 or \
                    less";
    let buffers = "millrace.buffer.bytes=8388608\nmessage.max.bytes=";
    assert_eq!(warnings(&format!("{buffers}6291456")), [expected]);
    for fits in ["4194304", "0"] {
        assert!(warnings(&format!("{buffers}{fits}")).is_empty());
    }
    assert!(warnings("millrace.buffer.bytes=4194304").is_empty());
}

#[test]
fn listeners_that_cannot_work_are_refused_in_one_line() {
    for (text, expected) in [
        (
            "listeners=PLAINTEXT://0.0.0.0:9092",
            "listeners: PLAINTEXT binds all interfaces and needs an address for clients: set \
             advertised.listeners=PLAINTEXT://HOST:9092 (or --advertise HOST:9092)",
        ),
        (
            "listeners=PLAINTEXT://[::]:9092",
            "listeners: PLAINTEXT binds all interfaces and needs an address for clients: set \
             advertised.listeners=PLAINTEXT://HOST:9092 (or --advertise HOST:9092)",
        ),
        ("listeners=localhost:9092", "listeners: localhost:9092 is not NAME://HOST:PORT"),
        ("listeners=PLAINTEXT://h:99999", "listeners: PLAINTEXT://h:99999 is not NAME://HOST:PORT"),
        ("listeners=PLAINTEXT://a:b:1", "listeners: PLAINTEXT://a:b:1 is not NAME://HOST:PORT"),
        ("listeners=", "listeners: set at least one listener as NAME://HOST:PORT"),
        ("listeners=PLAINTEXT://a:1,PLAINTEXT://b:2", "listeners: PLAINTEXT is listed twice"),
        (
            "listeners=A://h:1,B://h:1\nlistener.security.protocol.map=A:PLAINTEXT,B:PLAINTEXT",
            "listeners: port 1 is used by two listeners",
        ),
        (
            "listeners=A://:1,B://0.0.0.0:1\nadvertised.listeners=A://h:1,B://h:1\n\
             listener.security.protocol.map=A:PLAINTEXT,B:PLAINTEXT",
            "listeners: port 1 is used by two listeners",
        ),
    ] {
        assert_eq!(refusal(text), format!("server.properties:1: {expected}"));
    }
    assert_eq!(
        refusal("listeners=INTERNAL://h:1"),
        "listener.security.protocol.map: listener INTERNAL has no protocol; add INTERNAL:PLAINTEXT"
    );
    assert_eq!(
        refusal("advertised.listeners=OTHER://h:1"),
        "server.properties:1: advertised.listeners: OTHER is not in listeners; add it there or \
         remove it"
    );
    assert_eq!(
        refusal("advertised.listeners=PLAINTEXT://0.0.0.0:1"),
        "server.properties:1: advertised.listeners: PLAINTEXT://0.0.0.0 is a wildcard address; use \
         an address that clients can reach"
    );
    let broker = load("listeners=PLAINTEXT://[::1]:0").expect("valid");
    assert_eq!(broker.listeners[0].to_string(), "PLAINTEXT://[::1]:0");
    assert_eq!(broker.listeners[0].advertised_host, "::1");
}

#[test]
fn topic_settings_resolve_over_the_brokers() {
    let broker = load("log.retention.hours=2\nlog.segment.bytes=2097152").expect("valid");
    let topic = TopicConfig::resolve(&broker, &Overrides::new()).expect("valid");
    assert_eq!(topic.retention_ms, Some(7_200_000));
    assert_eq!(topic.segment_bytes, 2 << 20);
    let given = overrides(&[
        ("retention.ms", "-1"),
        ("segment.bytes", " 1048576 "),
        ("cleanup.policy", "compact , delete"),
        ("compression.type", "zstd"),
        ("message.timestamp.type", "LogAppendTime"),
    ]);
    let topic = TopicConfig::resolve(&broker, &given).expect("valid");
    assert_eq!(topic.retention_ms, None);
    assert_eq!(topic.segment_bytes, 1 << 20);
    assert!(topic.cleanup_policy.compact && topic.cleanup_policy.delete);
    assert_eq!(topic.compression_type, CompressionType::Zstd);
    assert_eq!(topic.message_timestamp_type, TimestampType::LogAppendTime);
    let broker = load("log.retention.minutes=3\nlog.retention.hours=2").expect("valid");
    assert_eq!(broker.topic_defaults.retention_ms, Some(180_000));
    let broker = load("log.retention.hours=-1").expect("valid");
    assert_eq!(broker.topic_defaults.retention_ms, None);
}

/// A topic setting, a text, and what Apache Kafka 4.4 says of it, the hint aside.
const REFUSED: [(&str, &str, &str); 9] = [
    ("nope", "1", "Unknown topic config name: nope"),
    (
        "retention.msec",
        "1",
        "Unknown topic config name: retention.msec (did you mean retention.ms?)",
    ),
    (
        "segment.bytes",
        "1",
        "Invalid value 1 for configuration segment.bytes: Value must be at least 1048576",
    ),
    (
        "segment.bytes",
        "x",
        "Invalid value x for configuration segment.bytes: Not a number of type INT",
    ),
    (
        "max.message.bytes",
        "2147483648",
        "Invalid value 2147483648 for configuration max.message.bytes: Not a number of type \
         INT",
    ),
    (
        "cleanup.policy",
        "keep",
        "Invalid value keep for configuration cleanup.policy: String must be one of: compact, \
         delete",
    ),
    (
        "compression.type",
        "none",
        "Invalid value none for configuration compression.type: String must be one of: \
         uncompressed, zstd, lz4, snappy, gzip, producer",
    ),
    (
        "preallocate",
        "maybe",
        "Invalid value maybe for configuration preallocate: Expected value to be either true \
         or false",
    ),
    (
        "min.compaction.lag.ms",
        "9223372036854775807x",
        "Invalid value 9223372036854775807x for configuration min.compaction.lag.ms: Not a \
         number of type LONG",
    ),
];

#[test]
fn topic_settings_are_refused_as_kafka_does() {
    let broker = BrokerConfig::default();
    for (name, text, expected) in REFUSED {
        let error = TopicConfig::resolve(&broker, &overrides(&[(name, text)]));
        let error = error.expect_err("refused");
        assert_eq!(error.to_string(), expected);
        assert_eq!(error.name(), name);
    }
    let crossed = overrides(&[("min.compaction.lag.ms", "9"), ("max.compaction.lag.ms", "8")]);
    TopicConfig::resolve(&broker, &crossed).expect_err("least above most");
    let remote = overrides(&[("remote.storage.enable", "true")]);
    TopicConfig::resolve(&broker, &remote).expect_err("there is no tiered storage");
    for (name, text) in [
        ("cleanup.policy", ""),
        ("cleanup.policy", "compact,compact"),
        ("preallocate", "TRUE"),
        ("retention.bytes", "-5"),
        ("segment.bytes", "+2000000"),
        ("compression.gzip.level", "-1"),
        ("leader.replication.throttled.replicas", "*"),
        ("leader.replication.throttled.replicas", "0:1,1:1"),
    ] {
        TopicConfig::resolve(&broker, &overrides(&[(name, text)])).expect(name);
    }
}

#[test]
fn describe_names_source_and_synonyms_as_kafka_does() {
    let broker = load("log.retention.hours=2").expect("valid");
    let given = overrides(&[("retention.ms", "5000"), ("cleanup.policy", "compact")]);
    let rows = TopicConfig::describe(&broker, &given).expect("valid");
    assert_eq!(rows.len(), TOPIC_DEFINITIONS.len());
    let rows: BTreeMap<_, _> = rows.iter().map(|row| (&*row.name, row)).collect();
    let shown = |name: &str| {
        let synonyms = rows[name].synonyms.iter();
        synonyms
            .map(|it| {
                let value = it.value.as_deref().unwrap_or("null");
                format!("{}={value} {:?}", it.name, it.source)
            })
            .collect::<Vec<_>>()
    };
    assert_eq!(
        shown("retention.ms"),
        ["retention.ms=5000 DynamicTopic"],
        "nothing is called log.retention.ms"
    );
    assert_eq!(rows["retention.ms"].source, EntrySource::DynamicTopic);
    assert_eq!(
        shown("cleanup.policy"),
        ["cleanup.policy=compact DynamicTopic", "log.cleanup.policy=delete Default"]
    );
    assert_eq!(rows["segment.bytes"].source, EntrySource::Default);
    assert_eq!(rows["min.cleanable.dirty.ratio"].value.as_deref(), Some("0.5"));
    let rows = TopicConfig::describe(&broker, &Overrides::new()).expect("valid");
    let retention = rows.iter().find(|row| row.name == "retention.ms").expect("there");
    assert_eq!(retention.value.as_deref(), Some("7200000"));
    assert_eq!(retention.source, EntrySource::Default);
    let broker = load("log.retention.ms=7\nlog.retention.hours=2").expect("valid");
    let rows = TopicConfig::describe(&broker, &Overrides::new()).expect("valid");
    let retention = rows.iter().find(|row| row.name == "retention.ms").expect("there");
    assert_eq!(retention.source, EntrySource::StaticBroker);
    assert_eq!(retention.synonyms.len(), 3);
}

/// Tools that keep settings as declared compare them as texts.
#[test]
fn fractions_are_told_as_java_writes_them() {
    for (given, expected) in [
        ("0", "0.0"),
        ("0.50", "0.5"),
        ("0.001", "0.001"),
        ("0.00015", "1.5E-4"),
        ("-9999999", "-9999999.0"),
        ("10000000", "1.0E7"),
        ("12345678.5", "1.23456785E7"),
        ("1.7976931348623157e308", "1.7976931348623157E308"),
    ] {
        let value = Rule::Double(f64::MIN, f64::MAX).check(given).expect("a number");
        assert_eq!(value.to_string(), expected);
    }
}

#[test]
fn a_broker_describes_itself_without_secrets() {
    let broker =
        load("ssl.key.password=hunter2\nadvertised.listeners=PLAINTEXT://h:1").expect("ok");
    let rows = broker.describe(NodeId(4), |_| true).into_iter();
    let rows: BTreeMap<_, _> = rows.map(|row| (row.name.to_string(), row)).collect();
    assert_eq!(rows.len(), BROKER_DEFINITIONS.len() + ACCEPTED_DEFINITIONS.len());
    assert_eq!(rows["node.id"].value.as_deref(), Some("4"));
    assert_eq!(rows["ssl.key.password"].value, None);
    assert!(rows["ssl.key.password"].sensitive);
    assert_eq!(rows["advertised.listeners"].value.as_deref(), Some("PLAINTEXT://h:1"));
    assert_eq!(rows["advertised.listeners"].source, EntrySource::StaticBroker);
    assert!(!format!("{rows:?}{:?}", broker.explain()).contains("hunter2"));
}

#[test]
fn changes_apply_to_overrides() {
    let broker = BrokerConfig::default();
    let change = |name: &str, operation| Change { name: name.to_owned(), operation };
    let text = str::to_owned;
    let before = overrides(&[("retention.ms", "5")]);
    let after = apply(
        Scope::Topic,
        &broker,
        &before,
        &[
            change("cleanup.policy", Operation::Append(text("compact,delete"))),
            change("retention.ms", Operation::Delete),
            change("segment.bytes", Operation::Set(text("2000000"))),
            change("unknown.but.deleted", Operation::Delete),
        ],
    )
    .expect("valid");
    let expected = overrides(&[("cleanup.policy", "delete,compact"), ("segment.bytes", "2000000")]);
    assert_eq!(after, expected);
    let fewer = [change("cleanup.policy", Operation::Subtract(text("delete")))];
    let after = apply(Scope::Topic, &broker, &after, &fewer).expect("valid");
    assert_eq!(after["cleanup.policy"], "compact");
    for (changes, expected) in [
        (
            vec![change("retention.ms", Operation::Append(text("1")))],
            "Can't APPEND to key retention.ms because its type is not LIST.",
        ),
        (vec![change("nope", Operation::Set(text("1")))], "Unknown topic config name: nope"),
        (
            vec![
                change("retention.ms", Operation::Delete),
                change("retention.ms", Operation::Set(text("1"))),
            ],
            "Error due to duplicate config keys: retention.ms",
        ),
    ] {
        let error = apply(Scope::Topic, &broker, &before, &changes).expect_err("refused");
        assert_eq!(error.to_string(), expected);
    }
}

#[test]
fn limits_on_state_follow_the_memory_unless_they_are_set() {
    let limits = |settings: &[&str], gib: u64| {
        let set = settings.iter().map(ToString::to_string).collect();
        let config = BrokerConfig::load(&Sources { set, ..Sources::default() }).expect("valid");
        let it = config.state_limits(gib << 30, 4);
        [it.group_members_bytes, it.group_offsets_bytes, it.transactional_ids, it.open_transactions]
    };
    assert_eq!(limits(&[], 64), [1 << 30, 2 << 30, 6_135_667, 131_072]);
    assert_eq!(limits(&[], 0), [128 << 20, 256 << 20, 0, 0]);
    let set = ["millrace.group.offsets.bytes=4000", "millrace.transaction.max.ids=100000"];
    assert_eq!(limits(&set, 64), [1 << 30, 1_000, 0, 131_072]);
    assert_eq!(limits(&["millrace.transaction.max.open=2000"], 64)[3], 0);
}
