use clap::{Args, Command, FromArgMatches};

use super::*;

/// The flags of a command line, over the scenario `name`.
fn with_flags(name: &str, flags: &[&str]) -> Scenario {
    let command = Overrides::augment_args(Command::new("run").no_binary_name(true));
    let matches = command.try_get_matches_from(flags).expect("known flags");
    let mut scenario = Scenario::find(name).expect("it is in the library");
    let overrides = Overrides::from_arg_matches(&matches).expect("any will do");
    overrides.apply_to(&mut scenario).expect("they were checked");
    scenario
}

#[test]
fn every_named_scenario_is_sound_and_bears_its_name() {
    for name in names() {
        let scenario = Scenario::find(name).expect("it reads");
        assert_eq!(scenario.name, name);
        assert!(!scenario.description.is_empty(), "{name}");
        scenario.points().expect("it can be run");
        assert_eq!(Scenario::parse(name, &scenario.to_toml()), Ok(scenario), "for a replay");
    }
}

#[test]
fn flags_change_only_what_they_name() {
    let plain = Scenario::find("small-latency").expect("it is in the library");
    assert_eq!(with_flags("small-latency", &[]), plain);
    let changed = with_flags(
        "small-latency",
        &["--rate", "7", "--duration", "9", "--record-size=99", "--topic-config", "a=b"],
    );
    let mut expected = Scenario { rate: 7.0, duration_s: 9, record_size_bytes: 99, ..plain };
    expected.topic_config.push("a=b".to_owned());
    assert_eq!(changed, expected);
    let pinned = with_flags("acks-sweep", &["--rate=7", "--acks=1", "--vary=producers=1,2"]);
    assert_eq!(pinned.vary, ["durability=flushed,written", "producers=1,2"]);
}

#[test]
fn flags_and_varied_values_win_over_named_loads() {
    let flags = [
        "--named-load=own:batch-records=9",
        "--load=keyed,own",
        "--producers=7",
        "--vary=partitions=5",
    ];
    let scenario = with_flags("capacity", &flags);
    let points = scenario.points().expect("both exist");
    let shapes = points.iter().map(|(_, it)| (it.batch_records, it.producers, it.partitions));
    assert_eq!(Vec::from_iter(shapes), [(2, 7, 5), (9, 7, 5)]);
    assert_eq!(points[1].0, ["load=own", "partitions=5"]);
    assert_eq!(scenario.at(&points[1].0).as_ref(), Ok(&points[1].1));
}

#[test]
fn a_load_that_cannot_be_shaped_is_refused() {
    for (name, flag, cause) in [
        ("capacity", "--load=keyd", "expected one of single-records, keyed,"),
        ("capacity", "--named-load=producers=3", "a name and a colon"),
        ("capacity", "--named-load=a: producer=3", "a: producer: expected"),
        ("capacity", "--named-load=a:", "needs batch-records"),
        ("capacity", "--rate=5", "without --rate"),
        ("capacity", "--acks=0", "--acks 0"),
        ("capacity", "--driver=java", "--driver native"),
        ("capacity", "--batch-records=4294967295", "100 MiB"),
        ("durable", "--load=keyed", "no named loads"),
        ("durable", "--batch-records=1", "--mode saturate"),
        ("durable", "--write-limit=1GB", "needs --batch-records"),
    ] {
        let refusal = with_flags(name, &[flag]).points().expect_err(flag).to_string();
        assert!(refusal.contains(cause), "{flag}: {refusal}");
    }
}

#[test]
fn many_saturating_producers_get_small_buffers_unless_told_otherwise() {
    let mib = |flags: &[&str]| {
        with_flags("full-rate", flags).producer("").expect("valid").buffer_memory >> 20
    };
    assert_eq!([mib(&["--producers=8"]), mib(&["--producers=300"])], [32, 1]);
    assert_eq!(mib(&["--producers=300", "--producer-property=buffer.memory=4194304"]), 4);
}

#[test]
fn every_field_is_a_flag() {
    let command = Overrides::augment_args(Command::new("run"));
    let flags: Vec<&str> = command.get_arguments().filter_map(clap::Arg::get_long).collect();
    let text = toml::to_string(&Scenario::default()).expect("it is TOML");
    for field in text.lines().filter_map(|line| line.split(" = ").next()) {
        let field = if field == "byte_rate" { "rate" } else { field };
        let flag = field.trim_end_matches("_bytes").replace('_', "-");
        let found = flags.contains(&&*flag) || flags.contains(&flag.trim_end_matches("-s"));
        assert!(found || ["name", "description"].contains(&field), "{field}");
    }
    // --backlog has no field of its own, and only sets others. --rate has two.
    assert_eq!(flags.iter().filter(|it| **it != "backlog").count() + 3, text.lines().count());
}

#[test]
fn a_backlog_has_the_size_that_its_flag_asks_for() {
    let records = |it: &Scenario| it.schedule().expect("no trace").of_producer(0).count();
    let built_in = Scenario::find("backlog").expect("it is in the library");
    assert!(built_in.to_toml().contains("consumer_delay_s = \"end\"\n"));
    assert!(built_in.to_string().starts_with("a backlog of 1500000 records of 1024 B, acks=all"));
    for name in ["backlog", "throughput-1k", "catch-up-read"] {
        let sized = with_flags(name, &["--backlog", "1MB", "--record-size", "300"]);
        sized.validate().expect(name);
        assert_eq!((records(&sized), sized.has_backlog()), (3_334, true), "{name}");
    }
    for flag in ["--consumers=0", "--warmup=1", "--driver=java", "--mode=sustainable"] {
        assert!(with_flags("backlog", &[flag]).validate().is_err(), "{flag}");
    }
}

#[test]
fn an_unknown_field_is_refused_with_its_line() {
    let error = Scenario::parse("x.toml", "rate = 5\nrecrd_size = 7\n").expect_err("a slip");
    assert!(error.to_string().starts_with("x.toml:2: unknown field `recrd_size`"), "{error}");
    assert!(!error.to_string().contains('\n'), "{error}");
    let error = Scenario::find("no-such").expect_err("there is none").to_string();
    assert!(error.contains("small-latency"), "{error}");
}

#[test]
fn the_largest_seed_comes_back_for_a_replay() {
    let scenario = Scenario { seed: u64::MAX, ..Scenario::default() };
    assert_eq!(Scenario::parse("x.toml", &scenario.to_toml()), Ok(scenario));
}

#[test]
fn contradictions_are_refused_before_anything_is_sent() {
    for flags in [
        &["--rate", "0"][..],
        &["--duration", "0"],
        &["--duration", "18446744073709551615"],
        &["--record-size", "15"],
        &["--arrivals", "trace"],
        &["--acks", "2"],
        &["--topics", "0"],
        &["--consumer-delay", "1h"],
        &["--topics", "2", "--driver", "java"],
        &["--mode", "sustainable", "--consumer-delay", "1"],
        &["--producer-property", "lingerms=3"],
        &["--topic-config", "none"],
    ] {
        assert!(with_flags("small-latency", flags).validate().is_err(), "{flags:?}");
    }
    with_flags("small-latency", &["--rate", "0", "--mode", "saturate"]).validate().expect("sound");
}

#[test]
fn a_workload_of_the_openmessaging_benchmark_reads() {
    let text = "# words\n\nname: 1 topic / 3 partitions\ntopics: 1\npartitionsPerTopic: 3\n\
                messageSize: 100\npayloadFile: \"payload/payload-100b.data\"\n\
                subscriptionsPerTopic: 2\nconsumerPerSubscription: 1\nproducersPerTopic: 4\n\
                producerRate: 50000\nconsumerBacklogSizeGB: 0\ntestDurationMinutes: 15\n";
    let read = |text| {
        let file = yaml::Document::parse("w.yaml", text).expect("it is YAML");
        openmessaging::scenario(&file, &mut Vec::new())
    };
    let scenario = read(text).expect("a workload");
    let expected = Scenario {
        name: "1 topic / 3 partitions".to_owned(),
        partitions: 3,
        record_size_bytes: 100,
        subscriptions: 2,
        producers: 4,
        rate: 50_000.0,
        warmup_s: 60,
        duration_s: 900,
        ..Scenario::default()
    };
    assert_eq!(scenario, expected);
    assert_eq!(read("producerRate: 0").expect("a search").mode, Mode::Sustainable);
    let error = read("name: a\ntopics: ten\n").expect_err("not a number");
    assert!(error.to_string().starts_with("w.yaml:2: topics: \"ten\""), "{error}");
}

/// The first point of the scenario `text` under `flags`, and the notices.
fn settled(text: &str, flags: &str) -> (Scenario, String) {
    let command = Overrides::augment_args(Command::new("run").no_binary_name(true));
    let matches = command.try_get_matches_from(flags.split_whitespace()).expect("known flags");
    let mut scenario = Scenario::parse("x.toml", text).expect("a scenario");
    let notices = Overrides::from_arg_matches(&matches).expect("any").apply_to(&mut scenario);
    (scenario.points().expect(flags).remove(0).1, notices.expect("checked").join("\n"))
}

#[test]
fn a_conflict_has_one_winner_that_the_label_and_a_notice_name() {
    let lingers = "producer_property = ['linger.ms=400']";
    let alias = "driver = 'librdkafka'\nproducer_property = ['queue.buffering.max.ms=0.5']";
    for (text, flags, label, notice) in [
        ("", "--producer-property acks=1", "acks=1,", "property acks=1 wins over acks=all"),
        (lingers, "", "linger.ms=400,", "property linger.ms=400 wins"),
        (lingers, "--linger-ms 7", "linger.ms=7,", "linger.ms=7 of the command line wins"),
        (lingers, "--vary linger-ms=0,5", "linger.ms=0,", "varied values of linger.ms win"),
        (alias, "", "linger.ms=0.5,", ""),
        (alias, "--vary linger.ms=1,2", "linger.ms=1,", "win over queue.buffering.max.ms=0.5"),
        ("mode = 'saturate'", "--rate 100", "100 records/s", "--rate wins over mode=saturate"),
        ("mode = 'saturate'", "--vary rate=7,8", "7 records/s", "win over mode=saturate"),
        ("", "--mode saturate --rate 100", "maximum throughput", "--rate has no effect"),
        ("record_sizes = '20-90'", "--record-size 50", "of 50 B", "wins over record_sizes"),
        ("", "--ramp-from 5", "1000 records/s", "no effect without --arrivals ramp"),
        (
            "topic_config = ['flush.messages=9']",
            "--vary durability=flushed",
            "",
            "flush.messages=9",
        ),
    ] {
        let (load, notices) = settled(text, flags);
        assert!(load.to_string().contains(label), "{flags}: {load}");
        assert!(notices.contains(notice), "{flags}: {notices}");
    }
    assert_eq!(settled("", "--acks 1 --rate 5 --payload json").1, "");
}

#[test]
fn a_stored_scenario_reads_back_the_same() {
    let (load, _) = settled("", "--payload json --header a=b --limit p99=5ms");
    assert_eq!(Scenario::parse("", &load.to_toml()), Ok(load));
}
