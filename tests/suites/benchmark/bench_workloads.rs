//! `millrace bench run` with the workloads, flags and secrets that users bring, on a real broker.

use std::{fs, process::Output};

use millrace_bench::result::{Delivery, RunResult};
use millrace_tests::{
    broker::{Broker, Options, fresh_folder},
    command::{done, failed, run},
};
use tempfile::TempDir;

/// One second of load without a warm-up.
const SHORT: [&str; 2] = ["--duration=1s", "--warmup=0"];

/// A broker, and a folder for files and results.
pub(crate) struct Bench {
    pub(crate) broker: Broker,
    folder: TempDir,
}

impl Bench {
    pub(crate) fn start() -> Self {
        let broker = Broker::start(Options::default().with_shards(1));
        Self { broker, folder: fresh_folder("bench") }
    }

    pub(crate) fn path(&self, name: &str) -> String {
        self.folder.path().join(name).to_str().expect("our own name").to_owned()
    }

    pub(crate) fn save(&self, name: &str, text: &str) -> String {
        fs::write(self.path(name), text).expect("the folder is ours");
        self.path(name)
    }

    pub(crate) fn text(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).expect(name)
    }

    /// Runs a short load on the broker, with the results in `out`.
    pub(crate) fn run(&self, arguments: &[&str]) -> (RunResult, Output) {
        let server = format!("--bootstrap-server={}", self.broker.bootstrap());
        self.command("out", &[&["run", &server], &SHORT[..], arguments].concat())
    }

    pub(crate) fn command(&self, out: &str, arguments: &[&str]) -> (RunResult, Output) {
        let output = run(&[&["bench"], arguments, &["--out", &self.path(out)]].concat(), "");
        // A busy host may miss the schedule, which is exit code 3.
        assert!(matches!(output.status.code(), Some(0 | 3)), "{output:?}");
        (RunResult::read(self.path(out).as_ref()).expect("a result"), output)
    }

    /// The number of records in each topic whose name starts with `prefix`.
    fn records(&self, prefix: &str, topics: u32) -> Vec<u64> {
        let count = |number| {
            let topic = format!("{prefix}-{number}");
            let ends = done(&self.broker, &["offsets", "get", "--topic", &topic], "");
            ends.lines().filter_map(|it| it.rsplit(':').next()?.parse::<u64>().ok()).sum()
        };
        (0..topics).map(count).collect()
    }
}

pub(crate) fn assert_delivered(result: &RunResult, records: u64, delivered_bytes: u64) {
    let all =
        Delivery { sent: records, acknowledged: records, delivered_bytes, ..Delivery::default() };
    assert_eq!(result.targets[0].delivery, all, "{:?}", result.invalid_reason);
}

fn workload(topics: u32, subscriptions: u32) -> String {
    format!(
        "name: {topics} topics\ntopics: {topics}\npartitionsPerTopic: 2\nmessageSize: 256\n\
         subscriptionsPerTopic: {subscriptions}\nconsumerPerSubscription: 1\nproducersPerTopic: 1\n\
         producerRate: 300\nuseRandomizedPayloads: true\nconsumerBacklogSizeGB: 0\n\
         testDurationMinutes: 1\nbacklogDrainRatio: 1.0\n"
    )
}

#[test]
fn a_workload_with_ten_topics_delivers_every_record_to_every_subscription() {
    let bench = Bench::start();
    let (result, output) = bench.run(&[&bench.save("ten.yaml", &workload(10, 2)), "--topic=ten"]);
    assert_delivered(&result, 300, 300 * 256 * 2);
    assert_eq!(bench.records("ten", 10), [30; 10]);
    assert!(String::from_utf8_lossy(&output.stderr).contains("no load: backlogDrainRatio"));
}

#[test]
fn fewer_clients_than_topics_share_the_topics() {
    let bench = Bench::start();
    let flags = "--topics=5 --topic=five --partitions=3 --producers=2 --consumers=2 --keys=7 \
                 --rate=600 --record-size=100";
    let (result, _) = bench.run(&flags.split(' ').collect::<Vec<_>>());
    assert_delivered(&result, 600, 600 * 100);
    assert_eq!(bench.records("five", 5), [100, 150, 100, 150, 100]);
}

#[test]
fn a_driver_file_names_the_broker_for_a_workload_and_flags_override_it() {
    let bench = Bench::start();
    let text = format!(
        "driverClass: io.openmessaging.benchmark.driver.kafka.KafkaBenchmarkDriver\n\
         replicationFactor: 3\ntopicConfig: |\n  flush.messages=7\ncommonConfig: |\n  \
         bootstrap.servers={}\nproducerConfig: |\n  acks=1\n  linger.ms=3\n\
         consumerConfig: |\n  auto.offset.reset=earliest\n  enable.auto.commit=false\n",
        bench.broker.bootstrap()
    );
    let (driver, load) = (bench.save("driver.yaml", &text), bench.save("w.yaml", &workload(3, 1)));
    let refusal = failed(&["bench", "run", &driver, "--out", &bench.path("out")], "");
    assert!(refusal.contains("pass --replication-factor 1"), "{refusal}");
    let flags = ["--replication-factor=1", "--linger-ms=2ms", SHORT[0], SHORT[1]];
    for files in [&[&*load, "--driver-file", &driver][..], &[&driver, &load]] {
        let (result, _) = bench.command("out", &[&["run"], files, &flags].concat());
        assert_delivered(&result, 300, 300 * 256);
        let target = &result.targets[0];
        assert_eq!((&*target.client["acks"], &*target.client["linger.ms"]), ("1", "2"));
        assert!(target.durability.contains("flush.messages=7"), "{}", target.durability);
    }
    assert_eq!(done(&bench.broker, &["topics", "list"], ""), "", "all topics are deleted");
}

#[test]
fn flags_with_units_need_no_scenario_and_the_report_says_only_what_applies() {
    let bench = Bench::start();
    let flags = format!(
        "run --bootstrap-server PLAINTEXT://{} --duration 1s --warmup 0s --rate 0.1k \
         --record-size 1k --batch-size 1MiB --acks -1 --partitions 1 --durability written",
        bench.broker.bootstrap()
    );
    let (result, _) = bench.command("out", &flags.split(' ').collect::<Vec<_>>());
    assert_delivered(&result, 100, 100 * 1_024);
    assert!(result.targets[0].broker_resident_bytes.is_some(), "the process was found");
    let page = bench.text("out/report.html");
    let product = concat!("Millrace ", env!("CARGO_PKG_VERSION"));
    let load = "acks=all, linger.ms=5, batch.size=1048576, 1 partition, 1 producer, 1 consumer,";
    for wanted in [product, load, "acks=all, no fsync, 1 replica", "record_size_bytes = 1024"] {
        assert!(page.contains(wanted), "{wanted}");
    }
    let is_unoptimized = millrace_tests::broker::binary().ends_with("debug/millrace");
    assert_eq!(bench.broker.log().contains("this build is not optimized"), is_unoptimized);
    assert_eq!(page.contains("the broker and the benchmark are not optimized"), is_unoptimized);
    for idle in ["9223372036854775807", "num.io.threads", "burst_period_ms", "ramp_from", "vary"] {
        let body = page.split_once("<body>").map(|it| it.1);
        assert!(body.is_some_and(|it| !it.contains(idle)), "{idle}");
    }
    let flags = ["bench", "load", "--acks", "-1", "--records", "0.01k", "--record-size", "1k"];
    assert!(done(&bench.broker, &flags, "").contains("acks=-1"));
}

#[test]
fn a_trace_is_sent_and_times_after_the_end_are_named() {
    let bench = Bench::start();
    let trace = bench.save("trace.txt", "\u{feff}0.1\n0.5\n7\n");
    let (result, output) = bench.run(&["small-latency", "--arrivals=trace", "--trace", &trace]);
    assert_delivered(&result, 2, 200);
    assert!(String::from_utf8_lossy(&output.stderr).contains("before 1 of the 3 send times"));
}

#[test]
fn a_scenario_name_stays_text_in_the_terminal_and_in_a_spreadsheet() {
    let bench = Bench::start();
    let file = bench.save("formula.toml", "name = \"=1+1\\u001b[31m\"\nrate = 50\n");
    let (result, output) = bench.run(&[&file]);
    assert_eq!(result.scenario, "=1+1\u{1b}[31m");
    assert!(output.stdout.starts_with(br"=1+1\u{1b}[31m: "), "{output:?}");
    let table = bench.text("out/result.csv");
    let cell = table.lines().nth(1).and_then(|row| row.split(',').next()).expect("a row");
    assert_eq!(cell, r"'=1+1\u{1b}[31m");
    assert_eq!(millrace_engine::text::csv_cell_text(cell), result.scenario);
}

/// Only other client libraries take passwords, so they are added to a stored result here, in the
/// places where a run with such a client has them.
#[test]
fn a_secret_in_a_stored_result_reaches_no_report_and_no_replay() {
    let bench = Bench::start();
    let (mut result, _) = bench.run(&["--rate=50"]);
    let setting = "ssl.keystore.password=hunter2";
    result.manifest.command.extend(["--producer-property".to_owned(), setting.to_owned()]);
    let toml = &mut result.manifest.scenario_toml;
    *toml = toml.replace("producer_property = []", &format!("producer_property = [{setting:?}]"));
    result.targets[0].client.insert("ssl.keystore.password".into(), "hunter2".into());
    result.targets[0].invalid_reason = Some("cannot open the key store with hunter2".into());
    result.targets[0].valid = false;
    let old = bench.save("old.json", &result.to_json());
    let page = String::from_utf8(run(&["bench", "report", &old], "").stdout).expect("text");
    assert!(page.contains("ssl.keystore.password=[hidden]") && !page.contains("hunter2"));
    result.hide_secrets();
    assert!(!result.to_json().contains("hunter2"));
    let new = bench.save("new.json", &result.to_json());
    let (again, output) = bench.command("again", &["replay", &new]);
    assert_delivered(&again, 50, 50 * 1_024);
    assert!(String::from_utf8_lossy(&output.stderr).contains("lacks ssl.keystore.password"));
}

#[test]
fn a_secret_on_the_command_line_reaches_no_file_and_no_output() {
    let bench = Bench::start();
    let target = "--targets=millrace+ssl.keystore.password=a+hunter2+hunter2==+shards=1";
    let (result, output) = bench.command("out", &["run", target, "--rate=50", SHORT[0], SHORT[1]]);
    assert_eq!(result.targets[0].name, "millrace+ssl.keystore.password=[hidden]+shards=1");
    assert!(!String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).contains("hunter2"));
    for file in fs::read_dir(bench.path("out")).expect("the results") {
        let name = format!("out/{}", file.expect("a file").file_name().display());
        assert!(!name.contains("hunter2") && !bench.text(&name).contains("hunter2"), "{name}");
    }
}

#[test]
#[ignore = "long: needs Java and Maven"]
fn the_java_driver_runs_several_topics_on_three_kafka_nodes_and_hides_its_password() {
    let bench = Bench::start();
    let flags = "--targets=kafka-3 --preheat=0 --driver=java --duration=2 --warmup=0 \
                 --producer-property=ssl.keystore.password=hunter2";
    let load = bench.save("w.yaml", &workload(3, 1));
    let flags = ["run", &load].into_iter().chain(flags.split(' '));
    let (result, _) = bench.command("out", &flags.collect::<Vec<_>>());
    assert_delivered(&result, 600, 600 * 256);
    let broker = &result.targets[0].broker;
    assert_eq!((&*broker["brokers"], &*broker["default.replication.factor"]), ("3", "3"));
    assert_eq!(broker["product"], format!("Apache Kafka {}", millrace_bench::kafka::VERSION));
    assert!(!(bench.text("out/result.json") + &bench.text("out/report.html")).contains("hunter2"));
}

#[test]
fn an_unknown_setting_of_a_millrace_target_is_refused() {
    let folder = fresh_folder("bench");
    let out = format!("--out={}", folder.path().display());
    for start in ["millrace+", "millrace-3+", "millrace+num.io.threads=2+set="] {
        let target = format!("--targets={start}log.flush.interval.mesages=5");
        let output = run(&["bench", "run", &target, &out, SHORT[0], SHORT[1]], "");
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{said}");
        assert!(said.contains("mesages; did you mean log.flush.interval.messages?"), "{said}");
    }
}
