//! The advice of `millrace bench tune` starts from the user's settings, and holds for the real
//! client or promises nothing.

use std::{fs, process::Output, time::Duration};

use millrace_bench::result::{Fit, Phase, Recommendation, RunResult, TargetResult};
use millrace_tests::{
    broker::{Broker, Options, binary, fresh_folder, millrace},
    command::{finish, run},
    delayed::delayed,
    kafka::{self, Kafka},
};

use crate::benchmark::bench_workloads::Bench;

/// An exploration of few and light loads, under a limit that no host misses.
const BRIEF: &str = "tune --quick --no-maximum --repetitions=1 --rate=20 --percentile=50 \
                     --max-latency-ms=600000 --compression-type=none";

/// Runs `millrace bench`, and returns its result if it wrote one. Without `has_tools` it finds
/// neither Java nor cargo.
fn bench(line: &str, has_tools: bool) -> (Option<RunResult>, Output) {
    let (folder, mut command) = (fresh_folder("advice"), millrace(binary()));
    command.arg("bench").args(line.split_whitespace()).arg("--out").arg(folder.path());
    if !has_tools {
        command.env("MILLRACE_BENCH_CACHE", folder.path()).env("PATH", folder.path());
    }
    let output = finish(command, "");
    let result = RunResult::read(folder.path()).ok();
    let mut files = fs::read_dir(folder.path()).expect("our own folder").flatten();
    let has_advice = files.any(|it| it.path().extension().is_some_and(|it| it == "properties"));
    assert!(result.is_some() || !has_advice);
    (result, output)
}

fn tuned(line: &str, has_tools: bool) -> (RunResult, Recommendation) {
    let (result, output) = bench(line, has_tools);
    let result = result.filter(|it| it.valid).unwrap_or_else(|| panic!("{output:?}"));
    println!("{}", String::from_utf8_lossy(&output.stdout));
    let best = result.advice.as_ref().expect("it explored").recommendations[0].clone();
    assert_eq!(output.status.code(), Some(if best.fit == Fit::Misses { 4 } else { 0 }));
    (result, best)
}

fn settings(best: &Recommendation) -> Vec<&str> {
    best.properties.lines().filter(|it| !it.starts_with('#')).collect()
}

#[test]
fn advice_starts_from_the_users_file_and_says_that_the_client_is_missing() {
    let setup = Bench::start();
    let text =
        "\u{feff}queue.buffering.max.ms = 7\r\nbatch.num.messages=500\r\nregistry.key=hush\r\n";
    let (file, server) = (setup.save("p.properties", text), setup.broker.bootstrap());
    let line = format!(
        "{BRIEF} -b {server} --client=librdkafka --producer-config={file} --confirm-duration=1 \
         --partitions=1 --acks=all --vary=linger.ms=7 --vary=batch.size=1000000"
    );
    let (result, best) = tuned(&line, false);
    assert_eq!(
        settings(&best).join(" "),
        "acks=all batch.size=1000000 linger.ms=7 compression.type=none enable.idempotence=false \
         batch.num.messages=500 socket.nagle.disable=true"
    );
    assert!(best.properties.contains("# For librdkafka, under this load: 20 records/s"));
    assert_eq!((best.present_point, best.confirmed), (Some(best.point), false));
    let reason = best.unconfirmed_reason.expect("there is no cargo");
    assert!(reason.starts_with("librdkafka was only imitated (cannot run cargo"), "{reason}");
    assert!(!result.to_json().contains("hush"));
}

#[test]
fn the_report_says_when_another_client_measured_the_maximum() {
    let setup = Bench::start();
    let line = format!(
        "{BRIEF} -b {} --confirm-duration=0 --partitions=1 --acks=all --batch-size=16k \
         --linger-ms=5",
        setup.broker.bootstrap()
    );
    let (result, best) = tuned(&line, false);
    let page = |driver: &str| {
        let (mut result, mut maximum) = (result.clone(), result.targets[best.point].clone());
        maximum.phase = Some(Phase::Maximum);
        maximum.client.insert("driver".into(), driver.into());
        result.targets.push(maximum);
        let file = setup.save("result.json", &result.to_json());
        String::from_utf8(run(&["bench", "report", &file], "").stdout).expect("text")
    };
    assert!(page("librdkafka 2.6").contains("measured with another client, librdkafka 2.6."));
    let same = page(&result.targets[best.point].client["driver"]);
    assert!(same.contains("max. records/s") && !same.contains("with another client"));
}

#[test]
fn a_driver_that_cannot_be_built_is_named_before_a_broker_starts() {
    for (line, expected) in [
        ("sweep --vary=driver=native,librdkafka", "--driver librdkafka: cannot run cargo"),
        (BRIEF, "will not be confirmed with the real client: cannot run java"),
    ] {
        let line = format!("{line} --targets=millrace --broker-binary=/bin/false");
        let (_, output) = bench(&line, false);
        assert!(String::from_utf8_lossy(&output.stderr).contains(expected), "{output:?}");
    }
}

#[test]
fn records_that_the_broker_refuses_end_the_run_without_advice() {
    let broker = Broker::start(Options::default().with_shards(1));
    for acks in ["all", "0"] {
        let line = format!(
            "{BRIEF} -b {} --acks={acks} --linger-ms=0 --batch-size=16k --partitions=1 \
             --topic-config=max.message.bytes=500",
            broker.bootstrap()
        );
        let (result, output) = bench(&line, false);
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!((output.status.code(), result.is_some()), (Some(1), false), "{said}");
        assert!(said.contains("MESSAGE_TOO_LARGE"), "{said}");
    }
}

#[test]
#[ignore = "long: explores three nodes"]
fn the_price_of_acks_has_three_replicas_and_equal_settings() {
    let line =
        format!("{BRIEF} --partitions=1 --linger-ms=50 --batch-size=16k --confirm-duration=0");
    for target in ["", "--targets=millrace-3+default.replication.factor=1+min.insync.replicas=1"] {
        let (result, _) = tuned(&format!("{line} {target}"), false);
        let seen = |it: &TargetResult| {
            let own = ["acks", "linger.ms", "enable.idempotence"].map(|name| &*it.client[name]);
            format!("{} {}", own.join(" "), it.topic["replication.factor"])
        };
        let priced = result.targets.iter().filter(|it| it.phase == Some(Phase::Price));
        let priced: Vec<_> = priced.map(seen).collect();
        assert_eq!(priced, ["all 0 false 3", "1 0 false 3", "0 0 false 3"]);
    }
}

#[test]
#[ignore = "long: explores three nodes twice"]
fn the_default_target_keeps_its_released_name_in_files_and_replays() {
    let folder = fresh_folder("advice");
    let line = format!(
        "{BRIEF} --partitions=1 --acks=all --linger-ms=5 --batch-size=16k --confirm-duration=0"
    );
    for (line, out) in [(&*line, "first"), ("replay first", "second")] {
        let mut command = millrace(binary());
        command.current_dir(folder.path()).arg("bench").args(line.split(' ')).args(["--out", out]);
        let (output, out) = (finish(command, ""), folder.path().join(out));
        assert!(out.join("millrace-acks-all.properties").exists(), "{output:?}");
        let result = RunResult::read(&out).expect("a result");
        assert_eq!(result.targets[0].topic["replication.factor"], "3");
    }
}

/// Explores `load` for the real `client`. If that promises the limit, the client has to keep it for
/// two minutes with the saved settings, and the figures of that run are returned too.
fn held(
    client: &str,
    load: &str,
    limit_ms: u32,
    flags: &str,
) -> (Recommendation, Option<TargetResult>) {
    let load = format!("{load} --durability=written --consumers=0 --payload=random");
    let line = format!(
        "tune --quick --no-maximum --acks=all --compression-type=none --max-latency-ms={limit_ms} \
         {load} {flags}"
    );
    let (_, best) = tuned(&line, true);
    if best.fit == Fit::Misses {
        assert!(!best.confirmed && best.properties.contains("MISSES"), "{best:?}");
        return (best, None);
    }
    let mut line = format!("run {load} --driver={client} --duration=120 --preheat=0");
    if client == "librdkafka" && !best.properties.contains("enable.idempotence=true") {
        line += " --max-in-flight=1000000";
    }
    line.extend(settings(&best).iter().map(|it| format!(" --producer-property={it}")));
    let (result, output) = bench(&line, true);
    let real = result.unwrap_or_else(|| panic!("{output:?}")).targets.remove(0);
    let p99_us = real.ack_latency_us.p99.expect("enough records");
    println!("{client}: p99 {p99_us} us in two minutes, {:?}", real.stored_batches);
    assert!(p99_us <= f64::from(limit_ms) * 1e3 && best.confirmed, "{p99_us} us: {best:?}");
    (best, Some(real))
}

#[test]
#[ignore = "long: builds librdkafka, and runs it for minutes"]
fn librdkafka_keeps_the_limit_on_many_partitions_of_a_distant_broker() {
    let broker = delayed(|_| Duration::from_millis(100));
    let load = format!("-b {} --rate=250 --partitions=150 --keys=10k", broker.bootstrap());
    let (best, _) = held("librdkafka", &load, 2_000, "--client=librdkafka --repetitions=1");
    assert!(settings(&best).contains(&"enable.idempotence=false"), "{best:?}");
}

#[test]
#[ignore = "long: needs Java and Maven, and runs for minutes"]
fn java_gets_the_memory_for_its_batches() {
    let broker = Broker::start(Options::default().with_shards(1));
    let load = format!("-b {} --rate=1k --partitions=200 --keys=10k", broker.bootstrap());
    let (best, real) = held("java", &load, 5_000, "--batch-size=256k --linger-ms=1000");
    assert!(settings(&best).contains(&"buffer.memory=104857600"), "{best:?}");
    assert!(real.is_none_or(|it| it.stored_batches.is_some_and(|it| it.records > 4.0)));
}

#[test]
#[ignore = "long: needs Java and Maven, and runs for minutes"]
fn a_broker_that_stalls_now_and_then_gets_no_promise() {
    let broker = delayed(|at| {
        let left = Duration::from_secs(at.as_secs() / 25 * 25 + 25) - at;
        Some(left).filter(|it| it.as_millis() < 1_500).unwrap_or_default()
    });
    let load = format!("-b {} --rate=500 --partitions=1", broker.bootstrap());
    assert_eq!(held("java", &load, 600, "--batch-size=16k --repetitions=1").0.fit, Fit::Misses);
}

#[test]
#[ignore = "long: needs Java and Maven, and runs for minutes"]
fn a_rate_above_kafkas_quota_gets_no_promise() {
    let kafka = Kafka::start(kafka::Options::default()).expect("Kafka starts");
    let server = kafka.address();
    let quota = "--client-defaults --add-config producer_byte_rate=80000";
    let line = format!("configs alter --bootstrap-server {server} {quota}");
    assert!(run(&line.split(' ').collect::<Vec<_>>(), "").status.success());
    let load = format!("-b {server} --rate=1k --record-size=90 --partitions=1");
    let (best, _) = held("java", &load, 3_000, "--batch-size=16k --linger-ms=20");
    assert!(best.miss_reason.is_some_and(|it| it.contains("throttled")));
}

#[test]
#[ignore = "long: needs Java and Maven"]
fn another_version_of_the_java_client_runs_with_its_own_defaults() {
    let broker = Broker::start(Options::default().with_shards(1));
    let line = format!(
        "{BRIEF} -b {} --client-version=3.9.1 --confirm-duration=1 --acks=all --batch-size=16k",
        broker.bootstrap()
    );
    let (result, best) = tuned(&line, true);
    let present = &result.targets[best.present_point.expect("they were measured")].client;
    assert_eq!([&present["driver"], &present["linger.ms"]], ["kafka-clients 3.9.1", "0"]);
}
