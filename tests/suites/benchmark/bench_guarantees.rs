//! Sweeps, `compare` and `bench fair` show each side's guarantee, and rank nothing across them.

use std::{fs, net::TcpListener, path::Path};

use millrace_bench::result::{Behind, RunResult};
use millrace_tests::{
    broker::{Broker, Options, binary, fresh_folder, millrace},
    command::run,
    proxy::Proxy,
};
use serde_json::{Value, json};

use super::bench_workloads::Bench;

const SYNCED: &str = "acks=all, fsync, 1 replica";
const UNSYNCED: &str = "acks=all, no fsync, 1 replica";

/// Enough records for a p99, in one second.
const LOAD: &str = "--rate=1000 --record-size=100 --partitions=1 --duration=1 --warmup=0";

fn measure(bench: &Bench, line: &str) -> RunResult {
    bench.command("out", &Vec::from_iter(line.split(' ').chain(LOAD.split(' ')))).0
}

/// Saves `result` as a host that keeps every schedule would have left it.
fn save_as_valid(bench: &Bench, name: &str, mut result: RunResult) -> String {
    (result.valid, result.invalid_reason) = (true, None);
    result.targets.iter_mut().for_each(|it| (it.valid, it.invalid_reason) = (true, None));
    bench.save(name, &result.to_json())
}

fn report(file: &str, format: &str) -> String {
    let output = run(&["bench", "report", file, "--format", format], "");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).replace('\u{a0}', " ")
}

#[test]
fn unequal_guarantees_come_first_in_every_output_and_are_not_ranked() {
    let bench = Bench::start();
    let targets =
        format!("{},millrace+shards=1+log.flush.interval.messages=9", bench.broker.bootstrap());
    let result = measure(&bench, &format!("sweep --vary=acks=all --targets={targets}"));
    assert!([SYNCED, UNSYNCED].iter().all(|it| bench.text("out/result.json").contains(it)));
    let file = save_as_valid(&bench, "sweep.json", result.clone());
    for format in ["summary", "markdown", "html", "junit", "csv"] {
        let text = report(&file, format);
        assert!(text.contains(SYNCED) && text.contains(UNSYNCED), "{format}: {text}");
        assert!(!text.contains(" is faster:") && !text.contains('\u{d7}'), "{format}: {text}");
    }
    let summary = report(&file, "summary");
    assert!(summary.starts_with("custom: The guarantees differ"), "{summary}");

    let [first, second] = [0, 1].map(|at| {
        let alone = RunResult { targets: vec![result.targets[at].clone()], ..result.clone() };
        save_as_valid(&bench, &format!("{at}.json"), alone)
    });
    let compared = run(&["bench", "compare", &first, &second], "");
    let text = String::from_utf8_lossy(&compared.stdout);
    assert_eq!(compared.status.code(), Some(2), "{text}");
    assert!(text.starts_with("The guarantees differ") && text.contains(UNSYNCED), "{text}");
    assert!(!text.contains("better") && !text.contains("WORSE"), "{text}");
}

#[test]
fn a_sweep_has_an_answer_for_each_guarantee_and_one_meaning_of_cpu() {
    let bench = Bench::start();
    let vary = "--vary=durability=flushed,written --vary=linger.ms=0,3";
    let mut result = measure(&bench, &format!("sweep {vary} -b {}", bench.broker.bootstrap()));
    for point in &mut result.targets {
        let repetition = &mut point.repetitions[0];
        [point.broker_cpu_us_per_record, repetition.broker_cpu_us_per_record] = [Some(112.0); 2];
        [point.client_cpu_us_per_record, repetition.client_cpu_us_per_record] = [Some(82.0); 2];
    }
    let file = save_as_valid(&bench, "sweep.json", result);
    let summary = report(&file, "summary");
    let answers = Vec::from_iter(summary.lines().filter(|it| it.contains("the best settings, ")));
    let [synced, unsynced] = answers[..] else { panic!("{summary}") };
    assert!(synced.contains(SYNCED) && unsynced.contains(UNSYNCED), "{summary}");
    assert!(answers.iter().all(|it| !it.contains("durability=")), "{summary}");

    let page = report(&file, "html");
    assert!(page.contains("broker CPU per record by linger.ms"), "a chart");
    assert!(page.contains("112 \u{b5}s") && !page.contains(">194 \u{b5}s"));
}

#[test]
fn the_cpu_time_of_a_stored_exploration_says_whose_it_is() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures/bench-0.7.0/tune");
    for format in ["markdown", "html"] {
        let text = report(file, format);
        assert!(text.contains("acks=all, fsync, at least 2 of 3 replicas"), "{format}");
        assert!(text.contains("acks=1, fsync, 1 of 3 replicas"), "{format}");
        let owners = ["broker ", "Broker ", "client "];
        for (at, _) in text.match_indices("CPU per record") {
            assert!(owners.iter().any(|it| text[..at].ends_with(it)), "{format} at {at}");
        }
    }
}

/// The summary of a stored run of Millrace and Kafka, after `change` of each, which gets its place.
fn changed_summary(change: impl Fn(usize, &mut Value)) -> String {
    let stored = include_str!("../../fixtures/bench-0.7.0/latency-20k/result.json");
    let mut result: Value = serde_json::from_str(stored).expect("it is JSON");
    for (at, target) in result["targets"].as_array_mut().expect("a list").iter_mut().enumerate() {
        target["topic"]["flush.messages"] = json!("1");
        change(at, target);
    }
    let folder = fresh_folder("bench");
    fs::write(folder.path().join("result.json"), result.to_string()).expect("the folder is ours");
    report(&folder.path().display().to_string(), "summary")
}

#[test]
fn with_acks_1_an_fsync_saves_no_record_from_a_change_of_leader() {
    for (replicas, fate) in [("1", "survives a power cut"), ("3", "change of leader can lose it")] {
        let summary = changed_summary(|_, target| {
            target["client"]["acks"] = json!("1");
            target["topic"]["replication.factor"] = json!(replicas);
        });
        assert!(summary.contains(fate), "{summary}");
    }
}

#[test]
fn a_lower_rate_in_bytes_is_no_better_setting() {
    let summary = changed_summary(|at, target| {
        target["point"] = json!({"target": "a", "settings": [format!("byte_rate={at}")]});
    });
    assert!(summary.contains("(byte_rate=0), the ack p99 is"), "{summary}");
    assert!(!summary.contains("best settings"), "{summary}");
}

#[test]
fn a_winner_of_three_repetitions_comes_with_the_odds_of_chance() {
    for count in [3, 5] {
        let summary = changed_summary(|at, target| {
            target["point"] = json!({"target": target["name"], "settings": ["acks=all"]});
            let mut repetition = target["repetitions"][0].clone();
            repetition["ack_p50_us"] = json!(100 + 100 * at);
            target["repetitions"] = json!(vec![repetition; count]);
        });
        assert!(summary.contains("millrace is faster"), "{summary}");
        assert_eq!(summary.contains("one figure in ten"), count == 3, "{summary}");
    }
}

#[test]
fn a_side_that_cannot_keep_up_is_shown_as_that_and_does_not_stall_the_comparison() {
    let bench = Bench::start();
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let slow = listener.local_addr().expect("bound above");
    let options = Options { advertised_port: Some(slow.port()), ..Options::default() };
    let broker = Broker::start(options.with_shards(1));
    let proxy = Proxy::start(listener, broker.address()).expect("the proxy listens");
    // The first Produce request of the run gets no response while the test lasts.
    let (_is_over, wait) = std::sync::mpsc::sync_channel::<()>(0);
    proxy.set_trap(Box::new(move || while wait.recv().is_ok() {}));
    let fixed = "--acks=all --durability=flushed --linger-ms=0 --vary=batch.size=16k";
    let targets = format!("{},{slow}", bench.broker.bootstrap());
    let line = format!("fair {fixed} --repetitions=2 --max-overrun-ms=3s --targets={targets}");
    let result = measure(&bench, &line);
    let [quick, stuck] = &result.targets[..] else { panic!("{result:?}") };
    assert!(result.valid, "{:?}", result.invalid_reason);
    assert_eq!((stuck.behind, stuck.ack_latency_us.p99), (Some(Behind::Brokers), None));
    assert_eq!([quick, stuck].map(|it| it.repetitions.len()), [2, 1], "it is not tried again");
    let summary = bench.text("out/summary.md");
    assert!(summary.contains("falls behind") && summary.contains("With fsync, 1 replica"));
    assert!(bench.text("out/junit.xml").contains("failures=\"0\""));
}

#[test]
fn a_time_limit_ends_the_rounds_and_leaves_them_to_resume() {
    let bench = Bench::start();
    let fixed = "--acks=1 --durability=flushed --linger-ms=0 --batch-size=16k --repetitions=99";
    let line = format!(
        "fair {fixed} --max-overrun-ms=60s --time-limit=4s -b {}",
        bench.broker.bootstrap()
    );
    let result = measure(&bench, &line);
    assert!(result.targets[0].repetitions.len() <= 4, "each load takes a second");
    assert!(result.notices.iter().any(|it| it.starts_with("--time-limit left out")), "{result:?}");
    assert!(Path::new(&bench.path("out/saved-loads")).exists());
}

#[test]
fn without_java_the_comparison_says_what_to_install() {
    let bench = Bench::start();
    let mut command = millrace(binary());
    command.args(["bench", "fair", "--out", &bench.path("out")]).env_remove("MILLRACE_KAFKA_LIB");
    command.env("PATH", bench.path("none")).env("MILLRACE_BENCH_CACHE", bench.path("cache"));
    let output = command.output().expect("it starts");
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{said}");
    for part in ["108 loads on each target", "apt-get install", "MILLRACE_KAFKA_LIB"] {
        assert!(said.contains(part), "{said}");
    }
}

#[test]
fn the_first_screen_of_the_manual_has_the_fair_comparison() {
    let page = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../bench/README.md"));
    let page = page.expect("the manual");
    let screen = Vec::from_iter(page.lines().take(24)).join("\n");
    for part in ["millrace bench fair\n", "--durability", "acks-sweep", "MILLRACE_KAFKA_LIB"] {
        assert!(screen.contains(part), "{part}");
    }
    assert!(page.split_whitespace().count() <= 2_500);
    assert!(run(&["bench", "fair", "--dry-run"], "").status.success());
}
