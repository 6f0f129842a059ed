//! Settings of what is no topic: brokers, their loggers, groups. What can change while the broker
//! runs, what follows from it, and who is told where a value comes from.

use std::time::{Duration, Instant};

use millrace_net::wire::{
    ErrorCode,
    typed::{
        alter_configs::{self, AlterConfigsRequest},
        describe_configs::{
            DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
        },
        incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
        },
    },
};

use super::rig::{Connection, Rig};
use crate::speed::TIMEOUT;

/// Kafka's numbers of what has settings.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const LOGGER: i8 = 8;
const CLIENT_METRICS: i8 = 16;
const GROUP: i8 = 32;

/// Kafka's numbers of where a value comes from.
const OF_TOPIC: i8 = 1;
const OF_BROKER: i8 = 2;
const OF_ALL_BROKERS: i8 = 3;
const OF_START: i8 = 4;
const DEFAULT: i8 = 5;
const OF_LOGGER: i8 = 6;
const OF_GROUP: i8 = 8;

/// A setting and its new value; `None` takes it back.
type Setting<'a> = (&'a str, Option<&'a str>);

fn alter_or_check(
    connection: &Connection,
    (kind, name): (i8, &str),
    settings: &[Setting<'_>],
    validate_only: bool,
) -> ErrorCode {
    let configs = settings.iter().map(|(name, value)| {
        let mut config = AlterableConfig::default();
        config.name = (*name).to_owned().into();
        config.config_operation = i8::from(value.is_none());
        config.value = value.map(|value| value.to_owned().into());
        config
    });
    let mut resource = AlterConfigsResource::default();
    resource.resource_type = kind;
    resource.resource_name = name.to_owned().into();
    resource.configs = configs.collect();
    let mut request = IncrementalAlterConfigsRequest::default();
    request.resources = vec![resource];
    request.validate_only = validate_only;
    connection.call(1, &request, |response| ErrorCode::from_i16(response.responses[0].error_code))
}

fn alter(connection: &Connection, of: (i8, &str), settings: &[Setting<'_>]) -> ErrorCode {
    alter_or_check(connection, of, settings, false)
}

/// All settings of a resource, or the error.
fn describe(
    connection: &Connection,
    (kind, name): (i8, &str),
) -> Result<Vec<DescribeConfigsResourceResult>, ErrorCode> {
    let mut resource = DescribeConfigsResource::default();
    resource.resource_type = kind;
    resource.resource_name = name.to_owned().into();
    resource.configuration_keys = None;
    let mut request = DescribeConfigsRequest::default();
    request.resources = vec![resource];
    request.include_synonyms = true;
    request.include_documentation = true;
    connection.call(4, &request, |response| {
        let result = response.results.into_iter().next().expect("of one resource");
        match ErrorCode::from_i16(result.error_code) {
            ErrorCode::None => Ok(result.configs),
            error => Err(error),
        }
    })
}

/// The value of one setting and where it comes from.
fn told(connection: &Connection, of: (i8, &str), setting: &str) -> (String, i8) {
    let all = describe(connection, of).expect("described");
    let one = all.iter().find(|config| &*config.name == setting).expect("it is there");
    (one.value.as_deref().unwrap_or("none").to_owned(), one.config_source)
}

#[test]
fn a_broker_tells_every_setting_of_kafka() {
    let rig = Rig::start_with(&["log.retention.ms=86400000", "num.io.threads=4"]);
    let connection = rig.connect();
    let all = describe(&connection, (BROKER, "1")).expect("this broker");
    assert!(all.len() > 300, "{} settings", all.len());
    assert!(all.iter().all(|config| config.documentation.is_some() && config.config_type > 0));
    let of = |setting: &str| all.iter().find(|config| &*config.name == setting).expect(setting);
    assert!(of("num.partitions").read_only && of("socket.request.max.bytes").read_only);
    assert!(!of("log.retention.ms").read_only && !of("num.io.threads").read_only);
    let key = of("ssl.key.password");
    assert!(key.is_sensitive && key.value.is_none());
    let threads = of("num.io.threads").synonyms.iter();
    let threads: Vec<_> = threads.map(|it| (it.value.as_deref(), it.source)).collect();
    assert_eq!(threads, [(Some("4"), OF_START), (Some("8"), DEFAULT)]);
    assert_eq!(of("node.id").value.as_deref(), Some("1"));
    assert!(describe(&connection, (BROKER, "")).expect("all brokers").is_empty());
    for other in ["2", "one", "1.0"] {
        let answer = describe(&connection, (BROKER, other));
        assert_eq!(answer.map(drop), Err(ErrorCode::InvalidRequest), "{other}");
    }
}

#[test]
fn changed_settings_of_brokers_hold_for_topics_at_once_and_after_a_restart() {
    let mut rig = Rig::start();
    rig.create("own", &[("retention.ms", "7000")]);
    let connection = rig.connect();
    let (all, this) = ((BROKER, ""), (BROKER, "1"));
    let retention =
        |connection: &Connection, topic| told(connection, (TOPIC, topic), "retention.ms");
    assert_eq!(alter(&connection, all, &[("log.retention.ms", Some("5000"))]), ErrorCode::None);
    assert_eq!(retention(&connection, "orders"), ("5000".to_owned(), OF_ALL_BROKERS));
    assert_eq!(retention(&connection, "own"), ("7000".to_owned(), OF_TOPIC));
    assert_eq!(alter(&connection, this, &[("log.retention.ms", Some("6000"))]), ErrorCode::None);
    assert_eq!(told(&connection, this, "log.retention.ms"), ("6000".to_owned(), OF_BROKER));
    assert_eq!(told(&connection, all, "log.retention.ms"), ("5000".to_owned(), OF_ALL_BROKERS));
    drop(connection);
    rig.restart(|_| {});
    let connection = rig.connect();
    assert_eq!(retention(&connection, "orders"), ("6000".to_owned(), OF_BROKER));
    assert_eq!(alter(&connection, this, &[("log.retention.ms", None)]), ErrorCode::None);
    assert_eq!(retention(&connection, "orders"), ("5000".to_owned(), OF_ALL_BROKERS));
    assert_eq!(alter(&connection, all, &[("log.retention.ms", None)]), ErrorCode::None);
    assert_eq!(retention(&connection, "orders"), ("604800000".to_owned(), DEFAULT));
}

/// The log level belongs to the process, so the tests that use it take turns.
#[allow(clippy::disallowed_types, reason = "tests are no shards")]
static LOG_LEVEL: std::sync::Mutex<()> = std::sync::Mutex::new(());

#[test]
fn the_nodes_of_a_host_have_their_settings_together() {
    let _level = LOG_LEVEL.lock();
    let rig = Rig::start_with(&["millrace.listeners.mode=per-core"]);
    let [first, second] = [0, 1].map(|node| rig.connect_to(node));
    let ids = [(BROKER, "1"), (BROKER, "1000001")];
    let retention = [("log.retention.ms", Some("6000"))];
    assert_eq!(alter(&second, ids[1], &retention), ErrorCode::None);
    for id in ids {
        assert_eq!(told(&first, id, "log.retention.ms"), ("6000".to_owned(), OF_BROKER));
        assert_eq!(told(&first, (LOGGER, id.1), "root"), ("INFO".to_owned(), OF_LOGGER));
    }
    let other = describe(&first, (BROKER, "2000001"));
    assert_eq!(other.map(drop), Err(ErrorCode::InvalidRequest));
}

#[test]
fn a_lowered_message_max_bytes_is_obeyed_without_a_restart() {
    let rig = Rig::start();
    let connection = rig.connect();
    assert_eq!(connection.produce(0, 5_000, 30_000).0, ErrorCode::None);
    let lower = [("message.max.bytes", Some("2000"))];
    assert_eq!(alter_or_check(&connection, (BROKER, ""), &lower, true), ErrorCode::None);
    assert_eq!(connection.produce(0, 5_000, 30_000).0, ErrorCode::None, "it was only checked");
    assert_eq!(alter(&connection, (BROKER, ""), &lower), ErrorCode::None);
    for partition in [0, 1] {
        assert_eq!(connection.produce(partition, 5_000, 30_000).0, ErrorCode::MessageTooLarge);
        assert_eq!(connection.produce(partition, 1_000, 30_000).0, ErrorCode::None);
    }
}

#[test]
fn max_connections_can_change() {
    let rig = Rig::start();
    let connection = rig.connect();
    let set = |most| alter(&connection, (BROKER, "1"), &[("max.connections", most)]);
    assert_eq!(set(Some("0")), ErrorCode::InvalidRequest, "nobody could take it back");
    assert_eq!(set(Some("1")), ErrorCode::None);
    let more = [rig.connect(), rig.connect()];
    let begun = Instant::now();
    while !more.iter().any(|one| one.is_ended(Duration::from_millis(10))) {
        assert!(begun.elapsed() < TIMEOUT, "both connections stay open");
    }
    drop(more);
    assert_eq!(set(None), ErrorCode::None);
    assert_eq!(rig.connect().produce(0, 10, 30_000).0, ErrorCode::None);
}

#[test]
fn settings_of_brokers_that_cannot_be_are_invalid_requests() {
    let rig = Rig::start();
    rig.create("lagging", &[("min.compaction.lag.ms", "5000")]);
    let connection = rig.connect();
    let (all, this) = ((BROKER, ""), (BROKER, "1"));
    for (of, setting, value) in [
        (this, "num.partitions", "2"),
        (this, "log.retention.hours", "2"),
        (this, "log.retention.ms", "soon"),
        (this, "log.segment.bytes", "1"),
        (this, "ssl.keystore.location", "/x"),
        (all, "principal.builder.class", "a.B"),
        ((BROKER, "2"), "log.retention.ms", "1"),
        ((BROKER, "x"), "log.retention.ms", "1"),
        // What a topic falls back to must go together with its own settings.
        (all, "log.cleaner.max.compaction.lag.ms", "4000"),
    ] {
        let answer = alter(&connection, of, &[(setting, Some(value))]);
        assert_eq!(answer, ErrorCode::InvalidRequest, "{setting}={value}");
    }
    assert_eq!(told(&connection, this, "log.retention.ms"), ("none".to_owned(), DEFAULT));
    // Kafka keeps what a plug-in may know.
    assert_eq!(alter(&connection, all, &[("of.some.plug-in", Some("1"))]), ErrorCode::None);
    assert_eq!(told(&connection, all, "of.some.plug-in"), ("none".to_owned(), OF_ALL_BROKERS));
}

/// kafkajs and older tools know nothing else.
#[test]
fn replaced_settings_of_a_broker_leave_nothing_of_the_old_ones() {
    let rig = Rig::start();
    let connection = rig.connect();
    let this = (BROKER, "1");
    let both = [("log.retention.ms", Some("5000")), ("message.max.bytes", Some("3000"))];
    assert_eq!(alter(&connection, this, &both), ErrorCode::None);
    let mut config = alter_configs::AlterableConfig::default();
    config.name = "log.retention.ms".into();
    config.value = Some("6000".into());
    let replace = |kind| {
        let mut resource = alter_configs::AlterConfigsResource::default();
        resource.resource_type = kind;
        resource.resource_name = "1".into();
        resource.configs = vec![config.clone()];
        let mut request = AlterConfigsRequest::default();
        request.resources = vec![resource];
        connection.call(2, &request, |answer| ErrorCode::from_i16(answer.responses[0].error_code))
    };
    assert_eq!(replace(BROKER), ErrorCode::None);
    assert_eq!(told(&connection, this, "log.retention.ms"), ("6000".to_owned(), OF_BROKER));
    assert_eq!(told(&connection, this, "message.max.bytes"), ("1048588".to_owned(), DEFAULT));
    assert_eq!(replace(LOGGER), ErrorCode::InvalidRequest);
}

#[test]
fn the_root_logger_has_a_level() {
    let _level = LOG_LEVEL.lock();
    let rig = Rig::start();
    let connection = rig.connect();
    let this = (LOGGER, "1");
    assert_eq!(told(&connection, this, "root"), ("INFO".to_owned(), OF_LOGGER));
    for (of, logger, level, expected) in [
        (this, "root", Some("LOUD"), ErrorCode::InvalidConfig),
        (this, "kafka.server.KafkaApis", Some("DEBUG"), ErrorCode::InvalidConfig),
        (this, "root", None, ErrorCode::InvalidRequest),
        ((LOGGER, "2"), "root", Some("WARN"), ErrorCode::InvalidRequest),
        ((LOGGER, ""), "root", Some("WARN"), ErrorCode::InvalidRequest),
        (this, "root", Some("DEBUG"), ErrorCode::None),
    ] {
        assert_eq!(alter(&connection, of, &[(logger, level)]), expected, "{logger} {level:?}");
    }
    assert_eq!(told(&connection, this, "root").0, "DEBUG");
    let only_checked = alter_or_check(&connection, this, &[("root", Some("FATAL"))], true);
    assert_eq!(only_checked, ErrorCode::None);
    assert_eq!(told(&connection, this, "root").0, "DEBUG");
    assert_eq!(alter(&connection, this, &[("root", Some("INFO"))]), ErrorCode::None);
    for name in ["", "2"] {
        let answer = describe(&connection, (LOGGER, name));
        assert_eq!(answer.map(drop), Err(ErrorCode::InvalidRequest));
    }
}

#[test]
fn a_group_has_settings_of_its_own() {
    let mut rig = Rig::start();
    let connection = rig.connect();
    let (group, timeout) = ((GROUP, "readers"), "consumer.session.timeout.ms");
    assert_eq!(told(&connection, group, timeout), ("45000".to_owned(), DEFAULT));
    assert_eq!(alter(&connection, group, &[(timeout, Some("50000"))]), ErrorCode::None);
    for (of, setting, value, expected) in [
        (group, timeout, "60001", ErrorCode::InvalidConfig),
        (group, timeout, "soon", ErrorCode::InvalidConfig),
        (group, "retention.ms", "1", ErrorCode::InvalidConfig),
        ((GROUP, ""), timeout, "50000", ErrorCode::InvalidRequest),
    ] {
        assert_eq!(
            alter(&connection, of, &[(setting, Some(value))]),
            expected,
            "{setting}={value}"
        );
    }
    drop(connection);
    rig.restart(|_| {});
    let connection = rig.connect();
    assert_eq!(told(&connection, group, timeout), ("50000".to_owned(), OF_GROUP));
    assert_eq!(told(&connection, (GROUP, "others"), timeout), ("45000".to_owned(), DEFAULT));
    assert_eq!(alter(&connection, group, &[(timeout, None)]), ErrorCode::None);
    assert_eq!(told(&connection, group, timeout), ("45000".to_owned(), DEFAULT));
    assert_eq!(describe(&connection, (GROUP, "")).map(drop), Err(ErrorCode::InvalidRequest));
    let interval = told(&connection, (CLIENT_METRICS, "readers"), "interval.ms");
    assert_eq!(interval, ("300000".to_owned(), DEFAULT));
    let none = describe(&connection, (CLIENT_METRICS, "")).map(drop);
    assert_eq!(none, Err(ErrorCode::InvalidRequest));
}
