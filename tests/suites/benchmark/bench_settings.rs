//! `millrace bench` labels a result with what ran, finds producer settings, and serves as a gate.

use std::{
    io::{BufRead, BufReader},
    process::{Output, Stdio},
};

use millrace_bench::result::{Fit, Phase, RunResult};
use millrace_tests::{
    broker::{binary, fresh_folder, millrace},
    command::{done, failed, run},
    kernel::{self, Signal},
};

use crate::benchmark::bench_workloads::Bench;

/// Runs `millrace bench` on the broker, with any exit code.
fn bench_on(bench: &Bench, flags: &str) -> (RunResult, Output) {
    let line = format!("bench {flags} -b {} --out {}", bench.broker.bootstrap(), bench.path("out"));
    let output = run(&line.split(' ').collect::<Vec<_>>(), "");
    let result = RunResult::read(bench.path("out").as_ref());
    (result.unwrap_or_else(|it| panic!("{it}: {output:?}")), output)
}

#[test]
fn labels_name_what_ran_and_a_notice_names_what_gave_way() {
    let bench = Bench::start();
    done(&bench.broker, &["topics", "create", "--topic=t", "--partitions=2"], "");
    let flags = "throughput-1k --rate=100 --topic=t --consumers=5 --producer-property=acks=1 \
                 --producer-property=linger.ms=40";
    let (result, output) = bench.run(&flags.split(' ').collect::<Vec<_>>());
    let label = "100 records/s of 1024 B for 1 s after 0 s of warm-up, acks=1, linger.ms=40, \
                 batch.size=65536, 2 partitions, 1 producer, 2 consumers, native driver";
    assert_eq!((&*result.manifest.load, result.targets[0].delivery.sent), (label, 100));
    assert!(result.targets[0].durability.starts_with("acks=1,"));
    let said = String::from_utf8_lossy(&output.stderr);
    for notice in
        ["--rate wins over mode=saturate", "acks=1 wins", "partitions=2 wins", "2 of 5 ran"]
    {
        assert!(said.contains(notice) && bench.text("out/report.html").contains(notice), "{said}");
    }
}

#[test]
fn varied_client_and_topic_settings_win_and_get_columns() {
    let bench = Bench::start();
    let file = bench.save("a.toml", "rate = 50\nproducer_property = ['linger.ms=400']\n");
    let vary =
        ["--vary=linger-ms=0,7", "--vary=enable.idempotence=false", "--vary=flush.messages=9"];
    bench.run(&[&[&*file][..], &vary].concat());
    let csv = bench.text("out/result.csv");
    assert!(csv.contains(
        ",acks,linger.ms,batch.size,compression.type,enable.idempotence,flush.messages,"
    ));
    assert!(
        csv.contains(",all,0,16384,none,false,9,") && csv.contains(",all,7,16384,none,false,9,"),
        "{csv}"
    );
    let result = RunResult::read(bench.path("out").as_ref()).expect("a result");
    assert!(result.targets.iter().all(|it| it.topic["flush.messages"] == "9" && it.host.is_some()));
}

#[test]
fn tune_confirms_and_prints_settings_for_each_acks() {
    let bench = Bench::start();
    let flags = "tune --quick --rate=100 --percentile=50 --max-latency-ms=600000 --no-maximum \
                 --repetitions=1 --vary=acks=all,0 --vary=linger.ms=0,5 --batch-size=32k \
                 --compression-type=lz4 --partitions=1 --confirm-duration=0";
    let (result, output) = bench_on(&bench, flags);
    let best = &result.advice.as_ref().expect("it ran to its end").recommendations;
    assert_eq!(best.iter().map(|it| &*it.acks).collect::<Vec<_>>(), ["all", "0"]);
    // A busy host may miss the schedule, and then the answer has to say so.
    assert_eq!(output.status.code(), Some(if best[0].fit == Fit::Misses { 4 } else { 0 }));
    for it in best {
        let point = &result.targets[it.point];
        assert_eq!((point.phase, point.delivery.acknowledged), (Some(Phase::Confirmation), 200));
        let settings = format!(
            "acks={}\nbatch.size=32768\nlinger.ms={}\n",
            it.acks, point.client["linger.ms"]
        );
        assert!(it.properties.contains(&settings), "{}", it.properties);
        assert!(String::from_utf8_lossy(&output.stdout).contains(&it.properties), "{output:?}");
    }
    let name = format!("out/{}-acks-all.properties", bench.broker.bootstrap().replace(':', "-"));
    let produce = ["produce", "--topic=t", "--command-config", &bench.path(&name)];
    done(&bench.broker, &produce, "a producer takes the file\n");
    let charts = bench.path("charts");
    assert!(
        run(&["bench", "report", &bench.path("out"), "--format=svg", "--out", &charts], "")
            .status
            .success()
    );
    assert!(
        bench
            .text("charts/01-acks-all-ack-latency-by-batch-size-and-linger-ms.svg")
            .contains(">32\u{a0}KiB<")
    );
    bench.run(&["--rate=20", "--partitions=1"]);
    assert!(std::fs::metadata(bench.path(&name)).is_err(), "a new result removes old advice");
}

#[test]
fn tune_explores_only_the_acks_that_it_can_run_and_judge() {
    let bench = Bench::start();
    let tune = "tune --quick --rate=100 --percentile=50 --max-latency-ms=600000 --no-maximum \
                --repetitions=1 --linger-ms=0 --batch-size=32k --compression-type=none \
                --confirm-duration=0";
    let (result, _) = bench_on(&bench, &format!("{tune} --vary=enable.idempotence=true"));
    assert!(result.targets.iter().all(|it| it.client["enable.idempotence"] == "true"));
    assert!(result.notices.iter().any(|it| it.starts_with("only acks=all is explored")));
    assert_eq!(result.advice.expect("it ran to its end").recommendations.len(), 1);
    let line = format!("bench {tune} --acks=0 --consumers=0");
    assert!(failed(&line.split(' ').collect::<Vec<_>>(), "").contains("needs a consumer"));
}

#[test]
fn flags_and_properties_narrow_the_acks_of_an_exploration() {
    for (flag, acks) in [
        ("--producer-property=enable.idempotence=true", "acks=all"),
        ("--vary=producer:enable.idempotence=false,true", "acks=all"),
        ("--transaction-records=10", "acks=all"),
        ("--consumers=0", "acks=all,1"),
    ] {
        // The notices come before the targets are looked at, and this one ends the run.
        let bench = fresh_folder("bench");
        let out = bench.path().to_str().expect("our own name");
        let missing = format!("--broker-binary={out}/missing");
        let output =
            run(&["bench", "tune", "--max-latency-ms=20", flag, &missing, "--out", out], "");
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(said.contains(&format!("only {acks} is explored")), "{said}");
        assert!(said.contains("--broker-binary"), "{said}");
    }
}

#[test]
fn a_load_does_not_write_to_its_payload_topic() {
    let bench = Bench::start();
    let server = bench.broker.bootstrap();
    for flags in [
        "--payload-topic=orders".to_owned(),
        format!("--payload-topic=orders@{server}"),
        "--payload-topic=orders-2 --topics=3".to_owned(),
    ] {
        let line = format!("bench run -b {server} --topic=orders {flags}");
        assert!(failed(&line.split(' ').collect::<Vec<_>>(), "").contains("back into that topic"));
    }
}

#[test]
fn an_unused_level_and_another_stored_codec_get_notices() {
    let bench = Bench::start();
    let flags = "run --rate=50 --duration=1 --warmup=0 --partitions=1 --compression-type=lz4 \
                 --vary=compression.zstd.level=5 --vary=topic:compression.type=producer,gzip";
    let notices = bench_on(&bench, flags).0.notices;
    let count = |text: &str| notices.iter().filter(|it| it.contains(text)).count();
    let texts = ["level has no effect without compression.type=zstd", "batches is gzip", "stored"];
    assert_eq!(texts.map(count), [1, 1, 1], "{notices:?}");
}

#[test]
fn a_missed_limit_has_its_own_exit_code_and_a_failed_test_case() {
    let bench = Bench::start();
    // All records of a backlog are sent and count, however late, so no stall changes the code.
    let load = "run --backlog=20k --duration=1 --partitions=1 --limit=lost=0";
    let (_, kept) = bench_on(&bench, &format!("{load} --limit=max<600s"));
    assert!(
        kept.status.success() && bench.text("out/junit.xml").contains("failures=\"0\""),
        "{kept:?}"
    );
    let (_, missed) = bench_on(&bench, &format!("{load} --limit=max=1us --limit=rate=1000M"));
    assert_eq!(missed.status.code(), Some(4), "{missed:?}");
    assert!(String::from_utf8_lossy(&missed.stderr).contains("missed max=1us: max was "));
    assert!(bench.text("out/junit.xml").contains("tests=\"6\" failures=\"2\""));
    assert!(bench.text("out/summary.md").contains("**Limit missed:**"));
    let said = failed(&["bench", "run", "--targets=millrace", "--limit=p99=20"], "");
    assert!(said.contains("--limit p99=20: expected a time with its unit"), "{said}");
}

/// Signals a load of ten minutes after its first progress line, and checks what it leaves.
fn assert_partial_result(driver: &str) {
    let bench = Bench::start();
    let mut command = millrace(binary());
    command.args([
        "bench",
        "run",
        "--duration=10m",
        "--warmup=0",
        "--rate=50",
        "--preheat=0",
        driver,
    ]);
    command.args(["-b", &bench.broker.bootstrap(), "--out", &bench.path("out")]);
    kernel::end_with_parent(command.stdout(Stdio::null()).stderr(Stdio::piped()));
    let mut load = command.spawn().expect("it starts");
    let mut lines =
        BufReader::new(load.stderr.take().expect("piped")).lines().map_while(Result::ok);
    assert!(lines.any(|it| it.contains(" left")), "a progress line");
    assert!(kernel::signal(load.id(), Signal::Terminate));
    assert!(lines.any(|it| it.contains("the result has the measured part")));
    assert_eq!(load.wait().expect("our own child").code(), Some(1));
    let result = RunResult::read(bench.path("out").as_ref()).expect("a partial result");
    let target = &result.targets[0];
    assert!(result.cut_short.is_some() && target.delivery.sent > 0 && target.delivery.lost == 0);
    assert!(target.throughput_records_per_s > 1.0, "it is not the rate over ten minutes");
    assert!(bench.text("out/report.html").contains("This run was cut short"));
}

#[test]
fn a_log_gets_progress_lines_and_a_signal_leaves_the_measured_part() {
    assert_partial_result("--driver=native");
}

#[test]
#[ignore = "long: builds librdkafka once more, and needs Java and Maven"]
fn the_other_drivers_stop_at_a_signal_too() {
    ["--driver=java", "--driver=librdkafka"].into_iter().for_each(assert_partial_result);
}
