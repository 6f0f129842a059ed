//! The files that `millrace bench` reads, as users save them: scenarios, OpenMessaging Benchmark
//! workloads and driver files, traces and results. No broker runs here.

use std::{fmt::Debug, fs, path::Path, time::Duration};

use millrace_bench::{
    arrivals::read_trace,
    result::{RunResult, TargetResult},
    scenario::{Inputs, Mode, Scenario},
};
use millrace_engine::text::FileKind;
use millrace_tests::{broker::fresh_folder, command::failed, random::Random};

/// Saves `bytes` under `name`, and gives the path to `read`.
fn with_file<T>(name: &str, bytes: impl AsRef<[u8]>, read: impl FnOnce(&str) -> T) -> T {
    let folder = fresh_folder("bench-files");
    let path = folder.path().join(name);
    fs::write(&path, bytes).expect("the folder is ours");
    read(path.to_str().expect("our own name"))
}

fn inputs(name: &str, bytes: impl AsRef<[u8]>) -> Result<Inputs, String> {
    with_file(name, bytes, |path| {
        Inputs::read(&[path], None, &Default::default(), None).map_err(|it| it.to_string())
    })
}

fn scenario(name: &str, bytes: impl AsRef<[u8]>) -> Result<Scenario, String> {
    inputs(name, bytes).map(|it| it.scenario)
}

fn trace(name: &str, bytes: impl AsRef<[u8]>) -> Result<Vec<Duration>, String> {
    with_file(name, bytes, |path| read_trace(path).map_err(|it| it.to_string()))
}

fn result(name: &str, bytes: impl AsRef<[u8]>) -> Result<RunResult, String> {
    with_file(name, bytes, |path| RunResult::read(Path::new(path)))
}

/// `text` with each line end and encoding, and with empty lines at random places.
fn forms(text: &str, random: &mut Random) -> Vec<Vec<u8>> {
    let mut forms = Vec::new();
    for end in ["\n", "\r\n", "\r"] {
        let mut text: String =
            text.lines().map(|line| line.to_owned() + &end.repeat(1 + random.below(3))).collect();
        if random.below(2) == 0 {
            text.truncate(text.trim_end().len());
        }
        let marked = format!("\u{feff}{text}");
        forms.push(marked.encode_utf16().flat_map(u16::to_le_bytes).collect());
        forms.push(marked.encode_utf16().flat_map(u16::to_be_bytes).collect());
        forms.extend([marked, text].map(String::into_bytes));
    }
    forms
}

/// Every form of `text` reads as `expected`, whatever the letter case of the extension. As Latin-1
/// it is refused at the line of its first `ö`.
fn check_forms<T: Debug + PartialEq>(
    (extension, text): (&str, &str),
    expected: &T,
    random: &mut Random,
    read: fn(&str, Vec<u8>) -> Result<T, String>,
) {
    for bytes in forms(text, random) {
        let case = |letter: char| [letter, letter.to_ascii_uppercase()][random.below(2)];
        let name = format!("file.{}", extension.chars().map(case).collect::<String>());
        assert_eq!(read(&name, bytes.clone()).as_ref(), Ok(expected), "{name}: {bytes:?}");
    }
    let latin1 = text.chars().map(|it| u8::try_from(it).expect("it is Latin-1")).collect();
    let line = 1 + text.lines().position(|it| it.contains('ö')).expect("the text has one");
    let refusal = read(&format!("file.{extension}"), latin1).expect_err("it is ambiguous");
    assert!(refusal.contains(&format!("file.{extension}:{line}: not UTF-8")), "{refusal}");
}

fn small(random: &mut Random) -> u32 {
    u32::try_from(random.between(1, 60)).expect("it is small")
}

#[test]
fn every_form_of_a_scenario_workload_or_driver_file_gives_the_same_load() {
    for seed in 0..10 {
        let random = &mut Random::new(seed);
        let [topics, rate, linger] = [(); 3].map(|()| small(random));
        let (name, rate) = (format!("Größe {seed}"), f64::from(rate));
        let clients =
            Scenario { topics, producers: topics, consumers: topics, ..Scenario::default() };
        let load = Scenario { name: name.clone(), rate, warmup_s: 60, ..clients };
        check_forms(("toml", &load.to_toml()), &load, random, scenario);
        let workload = format!("# a load\nname: {name}\ntopics: {topics}\nproducerRate: {rate}\n");
        check_forms((["yaml", "yml"][random.below(2)], &workload), &load, random, scenario);
        let driver = format!(
            "name: {name}\ndriverClass: a.KafkaBenchmarkDriver\nproducerConfig: |\n  acks=1\n  \
             linger.ms={linger}\n"
        );
        let load = Scenario { acks: "1".into(), linger_ms: linger.into(), ..Scenario::default() };
        check_forms(("yaml", &driver), &load, random, scenario);
    }
}

#[test]
fn every_form_of_a_trace_or_a_result_gives_the_same_values() {
    for seed in 0..10 {
        let random = &mut Random::new(seed);
        let mut times: Vec<_> =
            (0..9).map(|_| Duration::from_millis(250) * small(random)).collect();
        times.sort();
        let lines: String = times.iter().map(|at| format!("{}\n", at.as_secs_f64())).collect();
        check_forms(("txt", &format!("# Größe\n{lines}")), &times, random, trace);
        let throughput_records_per_s = small(random).into();
        let targets = vec![TargetResult { throughput_records_per_s, ..TargetResult::default() }];
        let run = RunResult { scenario: "Größe".into(), targets, ..RunResult::default() };
        check_forms(("json", &run.to_json()), &run, random, result);
    }
}

#[test]
fn files_from_windows_and_old_macs_keep_their_load() {
    let text = "name: orders\ntopics: 1\npartitionsPerTopic: 1\nproducerRate: 50\n";
    for (name, text) in [
        ("workload-bom.yaml", format!("\u{feff}{text}")),
        ("workload.YAML", text.to_owned()),
        ("workload-cr.yaml", format!("# Orders\n{text}").replace('\n', "\r")),
    ] {
        let load = scenario(name, text).expect(name);
        assert_eq!((&*load.name, load.partitions, load.rate), ("orders", 1, 50.0), "{name}");
    }
    let times = [100, 500].map(Duration::from_millis).to_vec();
    assert_eq!(trace("trace-bom.txt", "\u{feff}0.1\n0.5\n"), Ok(times));
}

#[test]
fn an_empty_or_ambiguous_file_is_refused_with_its_line_and_cause() {
    let cases: [(&str, &[u8], &str); 16] = [
        ("a.toml", b"", ": the file is empty"),
        ("a.toml", b"# nothing\n", ": the file has no settings"),
        ("a.toml", b"# Gr\xf6\xdfe\nrate = 50\n", ":1: not UTF-8"),
        ("a.toml", b"rate = 5\nduration_s = \"1.5\"\n", ":2: \"1.5\": expected whole seconds"),
        ("a.yaml", b"---\n# nothing\n", ": the file has no settings"),
        ("a.yaml", b"name: x\nkind: Pod\n", ": not an OpenMessaging Benchmark workload"),
        ("a.yaml", b"topics: 1\ntopics: 2\n", ":2: topics is already set in line 1"),
        ("a.yaml", b"topics: 1\n---\ntopics: 2\n", ":3: a second YAML document"),
        ("a.yaml", b"topics:1\n", ":1: expected lines of `name: value`"),
        ("a.yaml", b"name: x\ntopics: [1, 2]\n", ":2: topics: expected one value"),
        ("a.yaml", b"topics: 0\n", ":1: topics: must be at least 1"),
        ("a.yaml", b"producerRate: 1,000\n", ":1: producerRate: \"1,000\": expected records"),
        ("a.yaml", b"topics: 1\nname: a: b\n", ":2: invalid YAML"),
        ("a.yaml", b"producerRate: 0\nconsumerBacklogSizeGB: 1\n", ": consumerBacklogSizeGB needs"),
        ("a.yaml", b"driverClass: a.PulsarBenchmarkDriver\n", ":1: driverClass: a.Pulsar"),
        ("a.yaml", b"commonConfig: security.protocol=TLS\n", ":1: commonConfig: security.protocol"),
    ];
    for (name, bytes, cause) in cases {
        let refusal = scenario(name, bytes).expect_err(cause);
        assert!(refusal.contains(&format!("/{name}{cause}")), "{refusal}");
        assert!(!refusal.contains("built-in scenario"), "{refusal}");
    }
    for (text, cause) in [("# none\n", "t: the file has no send"), ("0\n0,5\n", "t:2: \"0,5\"")] {
        assert!(trace("t", text).is_err_and(|it| it.contains(cause)), "{cause}");
    }
}

#[test]
fn a_file_over_its_size_limit_is_refused() {
    for (name, kind, command) in [
        ("large.toml", FileKind::Toml, &["run"][..]),
        ("large.yaml", FileKind::Yaml, &["run"]),
        ("large.txt", FileKind::Trace, &["run", "--arrivals=trace", "--trace"]),
        ("large.json", FileKind::Json, &["replay"]),
    ] {
        let refusal = with_file(name, "", |path| {
            let file = fs::File::create(path).expect("it is ours");
            file.set_len(kind.max_bytes() + 1).expect("a hole needs no space");
            failed(&[&["bench"], command, &[path, "--targets=millrace"]].concat(), "")
        });
        assert!(refusal.contains(&format!("{name}: the file is larger than")), "{refusal}");
    }
}

/// A workload with these counts of topics, partitions, producers, subscriptions and consumers.
fn workload(
    [topics, partitions, producers, subscriptions, consumers]: [u32; 5],
    rest: &str,
) -> Inputs {
    let text = format!(
        "#\n# A header\n#\n\nname: {topics} topics / {partitions} partitions\n\ntopics: {topics}\n\
         partitionsPerTopic: {partitions}\nmessageSize: 1024\nproducersPerTopic: {producers}\n\
         subscriptionsPerTopic: {subscriptions}\nconsumerPerSubscription: {consumers}\n\
         testDurationMinutes: 5\n{rest}"
    );
    let inputs = inputs("workload.yaml", &text).expect(&text);
    inputs.scenario.validate().expect(&text);
    inputs
}

#[test]
fn clients_of_a_workload_count_per_topic_until_there_are_too_many() {
    for (counts, producers, consumers, is_shared) in [
        ([1, 1, 4, 1, 1], 4, 1, false),
        ([1, 100, 100, 1, 100], 100, 100, false),
        ([1, 3, 3, 3, 1], 3, 1, false),
        ([1, 10_000, 4, 1, 4], 4, 4, false),
        ([10, 16, 1, 1, 2], 10, 20, false),
        ([10, 16, 1, 0, 1], 10, 0, false),
        ([1_000, 1, 4, 1, 4], 4_000, 1_000, false),
        ([5_000, 1, 4, 1, 4], 1_000, 1_000, true),
        ([1_000_000, 1, 4, 1, 4], 1_000, 1_000, true),
    ] {
        let inputs = workload(counts, "producerRate: 10000000");
        let load = &inputs.scenario;
        assert_eq!(
            (load.topics, load.producers, load.consumers),
            (counts[0], producers, consumers)
        );
        assert_eq!((load.mode, load.rate, load.duration_s), (Mode::Paced, 1e7, 300));
        assert_eq!(inputs.notices.concat().contains("share 1000 producers"), is_shared);
    }
}

#[test]
fn a_rate_of_zero_is_searched_and_a_backlog_delays_the_consumers() {
    assert_eq!(workload([1, 16, 1, 1, 1], "producerRate: 0").scenario.mode, Mode::Sustainable);
    // Two subscriptions fall behind by 2 MiB each second, so 100 GiB take 51,200 s.
    let inputs = workload([1, 16, 1, 2, 1], "producerRate: 1_024\nconsumerBacklogSizeGB: 100");
    let load = &inputs.scenario;
    assert_eq!((load.warmup_s, load.consumer_delay_s, load.duration_s), (60, 51_260, 51_500));
    assert!(inputs.notices.concat().contains("--consumer-delay 51260"));
}

#[test]
fn keys_that_change_no_load_are_named_and_ignored() {
    let plain = workload([1, 2, 1, 1, 1], "producerRate: 300\nkeyDistributor: \"NO_KEY\"");
    assert!(plain.notices.is_empty());
    for (rest, named) in [
        ("payloadFile: \"payload/1k.data\"", "ignoring payloadFile"),
        ("randomizedPayloadPoolSize: 1000", "no load: randomizedPayloadPoolSize"),
        ("backlogDrainRatio: 1.0\nconsumerBacklogSizeGB: 0", "no load: backlogDrainRatio"),
        ("vendor:\n  topics: [7]\n  more: {producerRate: 1}", "no load: vendor"),
    ] {
        let inputs = workload([1, 2, 1, 1, 1], &format!("{rest}\nproducerRate: 300"));
        assert_eq!(inputs.scenario, plain.scenario);
        assert!(matches!(&inputs.notices[..], [line] if line.contains(named)), "{inputs:?}");
    }
}

#[test]
fn a_driver_file_gives_the_address_and_the_settings_of_topics_and_clients() {
    let text = "name: Kafka\ndriverClass: a.KafkaBenchmarkDriver\nreplicationFactor: 3\n\
                producerConfig: |\n  acks=-1\n  batch.size=131072\n  request.timeout.ms=9\n\
                topicConfig: |\n  min.insync.replicas=2\n\
                commonConfig: |\n  bootstrap.servers=a:1,b:2\n  request.timeout.ms=8\n  \
                send.buffer.bytes=-1\nconsumerConfig: |\n  fetch.min.bytes = 7\n";
    let inputs = inputs("driver.yaml", text).expect("a driver file");
    let list = |items: &[&str]| items.iter().map(|it| (*it).to_owned()).collect();
    let expected = Scenario {
        replication_factor: 3,
        batch_size_bytes: 131_072,
        topic_config: list(&["min.insync.replicas=2"]),
        producer_property: list(&["request.timeout.ms=8", "request.timeout.ms=9"]),
        consumer_property: list(&["request.timeout.ms=8", "fetch.min.bytes=7"]),
        ..Scenario::default()
    };
    assert_eq!(
        (&inputs.scenario, inputs.bootstrap_servers.as_deref()),
        (&expected, Some("a:1,b:2"))
    );
    assert!(inputs.notices.concat().contains("lacks: send.buffer.bytes;"), "{inputs:?}");
}

#[test]
fn a_long_request_timeout_raises_only_the_default_delivery_timeout() {
    let text = "commonConfig: |\n  request.timeout.ms=1200000\n";
    let timeout_ms = |text: &str| {
        let load = scenario("driver.yaml", text).expect("a driver file");
        load.producer("").ok().map(|config| config.delivery_timeout_ms)
    };
    assert_eq!(timeout_ms(text), Some(1_200_005));
    assert_eq!(timeout_ms(&format!("{text}  delivery.timeout.ms=9\n")), None);
}

#[test]
fn a_scenario_file_takes_units_as_the_flags_do() {
    let text = "rate = \"20k\"\nduration_s = \"5m\"\nrecord_size_bytes = \"1MiB\"\nacks = -1\n\
                vary = [\"batch.size=16k,1MiB\"]\n";
    let load = scenario("units.toml", text).expect("a scenario");
    assert_eq!((load.rate, load.duration_s, load.record_size_bytes), (2e4, 300, 1 << 20));
    let points = load.points().expect("a sweep");
    let points: Vec<_> = points.iter().map(|(_, it)| (&*it.acks, it.batch_size_bytes)).collect();
    assert_eq!(points, [("all", 16 << 10), ("all", 1 << 20)]);
}

#[test]
fn a_value_of_the_wrong_kind_is_explained_in_plain_words() {
    for (line, expected) in [
        ("partitions = \"3\"", "a whole number without quotes"),
        ("producers = -1", "a whole number from 0"),
        ("key_skew = \"1\"", "a number without quotes"),
        ("limit = \"p99=1s\"", "a list in square brackets"),
        ("topic = 5", "text in quotes"),
    ] {
        let refusal = scenario("a.toml", line).expect_err(line);
        assert!(refusal.contains(&format!("expected {expected}")), "{refusal}");
    }
}

#[test]
fn a_size_distribution_becomes_the_midpoints_of_its_ranges() {
    let text =
        "messageSizeDistribution:\n  \"0-8\": 1\n  256-1KB: 70\n  1kb-1MB: 0\n  1KB-3KB: 29\n";
    let load = inputs("sizes.yaml", text).expect("a workload").scenario;
    assert_eq!((&*load.record_sizes, load.record_size_bytes), ("16:1,640:70,2048:29", 1_042));
    let counts = inputs("counts.yaml", "messageSizeDistribution: {0-64: 9000000, 64-128: 4500}");
    assert_eq!(counts.expect("a workload").scenario.record_sizes, "32:10000,96:5");
}

#[test]
fn a_key_or_rate_that_would_change_the_load_unnoticed_is_refused() {
    for (line, cause) in [
        ("producerrate: 5", "did you mean producerRate?"),
        ("partitionsPerTopics: 5", "did you mean partitionsPerTopic?"),
        ("message_size: 5", "did you mean messageSize?"),
        ("messageSizeDistribution: {256: 1}", "expected ranges"),
        ("messageSizeDistribution: [0-256, 1]", "expected ranges"),
        ("messageSizeDistribution: {0-256: 0}", "expected ranges"),
        ("keySizeDistribution: {0-256: 1}", "changes the load"),
        ("producerRateList: [[0, 5]]", "changes the load"),
        ("producerRate: -1", "must be above 0"),
        ("producerRate: NaN", "must be above 0"),
    ] {
        let refusal = scenario("a.yaml", format!("topics: 1\n{line}\n")).expect_err(line);
        assert!(refusal.contains("a.yaml:2: ") && refusal.contains(cause), "{refusal}");
    }
}

#[test]
fn the_lines_of_a_key_in_a_driver_file_are_not_shown() {
    let text = "commonConfig: |\n  ssl.keystore.key=-----BEGIN KEY-----\n  MIIhunter2\n  \
                hunter2Ag==\n  -----END KEY-----\n";
    let notices = inputs("driver.yaml", text).expect("a driver file").notices.concat();
    assert!(
        notices.contains("a line without a value") && !notices.contains("hunter2"),
        "{notices}"
    );
    let refusal = with_file("driver.yaml", text, |path| {
        with_file("java.toml", "driver = \"java\"", |java| {
            Inputs::read(&[java, path], None, &Default::default(), None)
        })
    });
    let refusal = refusal.expect_err("the lines would be stored").to_string();
    assert!(refusal.contains("line 2 has no value") && !refusal.contains("hunter2"), "{refusal}");
}

#[test]
fn a_driver_file_secures_producers_and_consumers() {
    for key in ["commonConfig", "producerConfig", "consumerConfig"] {
        let text = format!("driverClass: KafkaBenchmarkDriver\n{key}: security.protocol=SSL\n");
        let read = inputs("driver.yaml", &text).expect("a driver file");
        assert!(read.scenario.producer_security().is_secured(), "{key}");
        assert!(read.scenario.consumer_security().is_secured(), "{key}");
    }
}
