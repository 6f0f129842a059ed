//! Settings that are changed while the broker runs, and those of groups.

use super::*;

fn changed(all: &[(&str, &str)], own: &[(&str, &str)]) -> DynamicSettings {
    DynamicSettings { all: overrides(all), own: overrides(own) }
}

#[test]
fn what_is_changed_wins_over_what_the_start_was_given() {
    let started = load("log.retention.ms=1\nlog.cleaner.backoff.ms=2").expect("valid");
    let all = [("log.retention.ms", "3"), ("log.cleaner.backoff.ms", "4")];
    let broker = started.with_dynamic(changed(&all, &[("log.retention.ms", "5")])).expect("valid");
    assert_eq!((broker.topic_defaults.retention_ms, broker.log_cleaner_backoff_ms), (Some(5), 4));
    let rows = TopicConfig::describe(&broker, &Overrides::new()).expect("valid");
    let retention = rows.iter().find(|row| row.name == "retention.ms").expect("there");
    let synonyms = retention.synonyms.iter().map(|it| (it.value.as_deref(), it.source));
    let expected = [
        (Some("5"), EntrySource::DynamicBroker),
        (Some("3"), EntrySource::DynamicDefaultBroker),
        (Some("1"), EntrySource::StaticBroker),
        (Some("168"), EntrySource::Default),
    ];
    assert_eq!(synonyms.collect::<Vec<_>>(), expected);
    assert_eq!(retention.source, EntrySource::DynamicBroker);
    let all = broker.describe_changed_for_all(|_| true);
    let all: Vec<_> = all.iter().map(|row| (&*row.name, row.value.as_deref())).collect();
    assert_eq!(all, [("log.cleaner.backoff.ms", Some("4")), ("log.retention.ms", Some("3"))]);
    let before = broker.with_dynamic(DynamicSettings::default()).expect("valid");
    assert_eq!(before.topic_defaults.retention_ms, Some(1));
}

#[test]
fn changes_are_refused_as_kafka_does() {
    let broker = BrokerConfig::default();
    let check = |name: &str, text: &str, is_own: bool| {
        let checked = broker.check_dynamic(&overrides(&[(name, text)]), is_own);
        checked.map_err(|error| error.to_string())
    };
    let read_only = "Cannot update these configs dynamically: ";
    for name in ["log.retention.hours", "num.partitions", "millrace.shards", "log.dirs"] {
        assert_eq!(check(name, "1", true), Err(format!("{read_only}[{name}]")));
    }
    let whole = "Invalid value x for configuration log.retention.ms: Not a number of type LONG";
    assert_eq!(check("log.retention.ms", "x", true), Err(whole.to_owned()));
    assert_eq!(check("group.consumer.assignment.interval.ms", "5000", false), Ok(()));
    let for_one = check("principal.builder.class", "a.B", false).expect_err("for one alone");
    assert!(for_one.ends_with("broker id must be specified: [principal.builder.class]"));
    assert_eq!(check("principal.builder.class", "a.B", true), Ok(()));
    let tls = check("ssl.keystore.location", "/x", true).expect_err("of a listener alone");
    assert!(tls.contains("only per-listener"), "{tls}");
    let of_listener = "listener.name.tls.ssl.keystore.location";
    assert_eq!(check(of_listener, "/x", true), Ok(()));
    assert!(check(of_listener, "/x", false).is_err());
    assert!(check("listener.name.tls.max.connections", "some", true).is_err());
    assert_eq!(check("listener.name.tls.max.connections", "5", false), Ok(()));
    assert!(check("num.io.threads", "17", true).is_err(), "more than double");
    assert!(check("num.io.threads", "3", true).is_err(), "less than half");
    assert_eq!(check("num.io.threads", "16", true), Ok(()));
    assert!(check("listeners", "PLAINTEXT://127.0.0.1:1", true).is_err());
    assert_eq!(check("listeners", "PLAINTEXT://127.0.0.1:9092", true), Ok(()));
    assert_eq!(check("of.some.plug-in", "1", false), Ok(()));
    let many = (0..=1_000).map(|number| (format!("x{number}"), String::new()));
    broker.check_dynamic(&many.collect(), true).expect_err("more than a record has room for");
    broker.check_dynamic(&overrides(&[(&"x".repeat(257), "")]), true).expect_err("a long name");
}

#[test]
fn what_nobody_knows_is_kept_as_a_secret() {
    let all = [("of.some.plug-in", "hunter2"), ("num.io.threads", "9"), ("log.roll.ms", "7")];
    let own = [("listener.name.x.ssl.key.password", "hunter2")];
    let broker = BrokerConfig::default().with_dynamic(changed(&all, &own)).expect("valid");
    let rows = broker.describe(NodeId(1), |_| true);
    assert_eq!(broker.describe(NodeId(1), |name| name == all[0].0).len(), 1);
    let plugin = rows.iter().find(|row| row.name == "of.some.plug-in").expect("there");
    assert_eq!((plugin.value_type, plugin.sensitive), (ValueType::Unknown, true));
    assert!(rows.iter().any(|row| row.name == own[0].0 && row.value_type == ValueType::Password));
    assert!(
        !format!("{rows:?}{:?}", broker.describe_changed_for_all(|_| true)).contains("hunter2")
    );
    let warnings = broker.dynamic_warnings();
    assert_eq!(warnings.len(), 3, "{warnings:?}");
    assert_eq!(warnings[0], "changed for all brokers: num.io.threads has no effect in Millrace");
}

#[test]
fn a_retention_can_change_in_milliseconds_alone() {
    for name in ["log.roll.hours", "log.retention.minutes", "log.flush.scheduler.interval.ms"] {
        assert_eq!(update_of(name), Update::ReadOnly, "{name}");
    }
    for name in
        ["log.roll.ms", "log.retention.ms", "message.max.bytes", "producer.id.expiration.ms"]
    {
        assert_eq!(update_of(name), Update::ClusterWide, "{name}");
    }
}

#[test]
fn groups_keep_within_the_brokers_bounds() {
    let broker = load("group.consumer.max.session.timeout.ms=50000").expect("valid");
    let check = |pairs: &[(&str, &str)]| {
        let checked = GroupSettings::check(&broker, &overrides(pairs));
        checked.map_err(|error| error.to_string())
    };
    let (session, heartbeat) = ("consumer.session.timeout.ms", "consumer.heartbeat.interval.ms");
    assert_eq!(check(&[(session, "50000"), (heartbeat, "15000")]), Ok(()));
    let refused = |text: &str| Err(text.to_owned());
    assert_eq!(
        check(&[(session, "50001")]),
        refused(
            "consumer.session.timeout.ms must be less than or equal to \
             group.consumer.max.session.timeout.ms"
        )
    );
    assert_eq!(
        check(&[(heartbeat, "4999")]),
        refused(
            "consumer.heartbeat.interval.ms must be greater than or equal to \
             group.consumer.min.heartbeat.interval.ms"
        )
    );
    assert_eq!(check(&[("retention.ms", "1")]), refused("Unknown group config name: retention.ms"));
    assert!(check(&[(session, "soon")]).is_err());
    assert!(check(&[("streams.num.standby.replicas", "3")]).is_err());
    for (text, is_good) in
        [("earliest", true), ("by_duration:PT1H", true), ("by_duration:-PT1H", false), ("", false)]
    {
        assert_eq!(check(&[("share.auto.offset.reset", text)]).is_ok(), is_good, "{text}");
    }
    let settings = GroupSettings::resolve(&broker, &overrides(&[(session, "60000")]));
    assert_eq!(settings.session_timeout_ms, 50_000, "stored when more was allowed");
    assert_eq!(settings.heartbeat_interval_ms, 5_000);
    let short = load("group.consumer.min.session.timeout.ms=1").expect("valid");
    let ends_first = GroupSettings::check(&short, &overrides(&[(session, "5000")]));
    let text = ends_first.expect_err("as long as the pause").to_string();
    assert_eq!(text, format!("{session} must be greater than {heartbeat}"));
}

/// What a group falls back to was called by the group's own name.
#[test]
fn a_group_tells_the_brokers_settings_below_its_own() {
    let broker = load("group.consumer.session.timeout.ms=46000").expect("valid");
    let session = "consumer.session.timeout.ms";
    let rows = GroupSettings::describe(&broker, &overrides(&[(session, "50000")]));
    let told = |name: &str| {
        let row = rows.iter().find(|row| row.name == name).expect(name);
        let value = |text: &Option<String>| text.clone().unwrap_or_default();
        let synonyms = row.synonyms.iter();
        let told = synonyms.map(|it| format!("{}={} {:?}", it.name, value(&it.value), it.source));
        told.collect::<Vec<_>>()
    };
    let of_all = "group.consumer.session.timeout.ms";
    let expected = [
        format!("{session}=50000 Group"),
        format!("{of_all}=46000 StaticBroker"),
        format!("{of_all}=45000 Default"),
    ];
    assert_eq!(told(session), expected);
    assert_eq!(told("share.isolation.level"), ["share.isolation.level=read_uncommitted Default"]);
}
