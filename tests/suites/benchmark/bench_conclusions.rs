//! The first sentence and the exit code of `millrace bench run` agree with what it measured.

use std::{process::Output, thread};

use millrace_bench::result::RunResult;
use millrace_tests::{
    broker::{Broker, Options, fresh_folder},
    cluster::{Cluster, eventually},
    command::{done, failed, run},
};

use super::{
    bench_run::{bench, measure_with_stall},
    bench_workloads::Bench,
};

fn printed(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// The first line of the terminal without the scenario's name. All outputs must begin with it.
fn first_sentence(bench: &Bench, output: &Output) -> String {
    let printed = printed(output);
    let (_, first) = printed.lines().next().and_then(|it| it.split_once(": ")).expect("a line");
    let text = |name: &str| bench.text(name).replace('\u{a0}', " ").replace("&#39;", "'");
    let markdown = text("out/summary.md").replace(['*', '\\'], "");
    assert_eq!(markdown.split("\n\n").nth(1), Some(first), "{markdown}");
    let page = text("out/report.html");
    let claim = page.split_once("</h1><p class=\"claim\">").and_then(|it| it.1.split_once("</p>"));
    let pieces = claim.expect("the answer follows the title").0.split('<');
    let claim: String = pieces.map(|it| it.split_once('>').map_or(it, |it| it.1)).collect();
    assert_eq!(claim, first);
    assert!(text("out/junit.xml").contains(&format!("<system-out>{first}")));
    first.to_owned()
}

/// Waits until the topic `t` has a record.
fn await_record(servers: &str) {
    eventually("the load has begun", || {
        let ends = printed(&run(&["offsets", "get", "--topic=t", "-b", servers], ""));
        ends.lines().any(|it| !it.ends_with(":0")).then_some(())
    });
}

#[test]
fn with_acks_0_a_stalled_broker_misses_the_limit() {
    let (result, output) = measure_with_stall(&["--acks=0", "--limit=p99=300ms"]);
    let (target, printed) = (&result.targets[0], printed(&output));
    let end_to_end = target.end_to_end_latency_us.as_ref().and_then(|it| it.p99);
    assert!(!target.limits[0].holds && target.limits[0].measured == end_to_end, "{output:?}");
    // A busy host may miss the schedule.
    assert_eq!(output.status.code(), Some(if result.valid { 4 } else { 3 }));
    assert_eq!(printed.contains("99 % of records were delivered within"), result.valid);
    assert!(!printed.contains("ack p") && !printed.contains("acknowledged within"), "{printed}");
    assert!(target.note.contains("of the mean end-to-end latency"), "{}", target.note);
}

#[test]
fn with_acks_0_and_no_consumer_no_time_is_claimed_or_limited() {
    let bench = Bench::start();
    let (server, out) = (bench.broker.bootstrap(), bench.path("out"));
    let flags = ["--acks=0", "--consumers=0", "--duration=1", "--warmup=0", "-b", &server];
    for words in [
        ["run", "--limit=p99=1s"],
        ["run", "--limit=rate=1"],
        ["run", "--mode=sustainable"],
        ["knee", "--max-latency-ms=0.001"],
    ] {
        let said = failed(&[&["bench"], &words[..], &flags, &["--out", &out]].concat(), "");
        assert!(said.contains("add --consumers 1"), "{said}");
    }
    let (result, output) = bench.run(&["--acks=0", "--consumers=0", "--rate=20"]);
    let first = first_sentence(&bench, &output);
    assert_eq!(first.contains("nothing shows when the records arrived"), result.valid, "{first}");
    assert!(!printed(&output).contains("p50"), "{output:?}");
}

#[test]
fn a_killed_broker_keeps_its_cpu_time_and_is_named() {
    let (mut cluster, out) = (Cluster::start(&[]), fresh_folder("bench"));
    let servers = cluster.bootstrap();
    let load = "run --topic=t --replication-factor=3 --rate=100 --warmup=0 --duration=6 -b";
    let arguments = Vec::from_iter(load.split(' ').chain([&*servers]));
    let (result, output) = thread::scope(|scope| {
        let load = scope.spawn(|| bench(out.path(), &arguments));
        await_record(&servers);
        cluster.node(3).kill();
        load.join().expect("it ends")
    });
    let target = &result.targets[0];
    let cores = Vec::from_iter(target.seconds.iter().filter_map(|it| it.broker_cpu_cores));
    let total_s = target.broker_cpu_us_per_record.expect("the nodes are local")
        * (target.delivery.acknowledged as f64 / 1e6);
    assert!(cores.iter().all(|it| *it > 0.0), "no second loses the killed node's time: {cores:?}");
    assert!(total_s > cores.iter().sum::<f64>() * 0.8, "{total_s} s in all, but {cores:?}");
    let read = |name| std::fs::read_to_string(out.path().join(name)).expect("a report");
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    for text in [said, read("summary.md"), read("report.html"), read("junit.xml")] {
        assert!(text.contains("was gone during the load: its process ended"), "{text}");
    }
}

#[test]
fn the_first_sentence_answers_the_question_of_the_run() {
    let bench = Bench::start();
    for (flags, answer) in [
        ("throughput-1k", "The maximum throughput is "),
        ("transactions", "The producers made "),
        ("--rate=20", "At "),
    ] {
        let (result, output) = bench.run(&[flags, "--partitions=1"]);
        let first = first_sentence(&bench, &output);
        assert!(first.starts_with(if result.valid { answer } else { "This run is" }), "{first}");
    }
}

#[test]
fn the_first_sentence_says_that_the_guarantees_differ() {
    let bench = Bench::start();
    let lax =
        Broker::start(Options::default().with_shards(1).with("log.flush.interval.messages", "99"));
    let targets = format!("--targets={},{}", bench.broker.bootstrap(), lax.bootstrap());
    let load = ["run", &targets, "--rate=20", "--partitions=1", "--duration=1", "--warmup=0"];
    let (result, output) = bench.command("out", &load);
    let first = first_sentence(&bench, &output);
    assert_eq!(first.starts_with("The guarantees differ, so nothing is ranked"), result.valid);
    let files = ["summary.md", "report.html", "junit.xml", "result.csv"];
    for text in
        files.map(|it| bench.text(&format!("out/{it}"))).into_iter().chain([printed(&output)])
    {
        let labels = ["acks=all, fsync, 1 replica", "acks=all, no fsync, 1 replica"];
        assert!(labels.iter().all(|it| text.contains(it)), "{text}");
    }
}

#[test]
fn the_first_sentence_says_that_no_application_replied() {
    let bench = Bench::start();
    for topic in ["--topic=orders", "--topic=replies"] {
        done(&bench.broker, &["topics", "create", topic, "--partitions=1"], "");
    }
    let flags = "--topic=orders --reply-topic=replies --reply-timeout=1 --rate=10 \
                 --key-template={{uuid}} --value-template=order";
    let (_, output) = bench.run(&Vec::from_iter(flags.split(' ')));
    let first = first_sentence(&bench, &output);
    assert!(first.starts_with("This run is invalid: ") && first.contains("no record got a reply"));
}

/// A real loss is known only after the consumers have waited for 15 s, so this one is written into
/// a real result. Its reason is that of the first repetition that failed.
#[test]
fn the_line_with_the_result_counts_the_lost_records() {
    let bench = Bench::start();
    let (mut result, _) = bench.run(&["--rate=20", "--partitions=1"]);
    let reason = Some("repetition 1: a consumer failed".to_owned());
    result = RunResult { valid: false, invalid_reason: reason.clone(), ..result };
    let target = &mut result.targets[0];
    (target.valid, target.invalid_reason) = (false, reason);
    (target.delivery.lost, target.delivery.duplicated) = (17, 2);
    let file = bench.save("lossy.json", &result.to_json());
    let printed = printed(&run(&["bench", "report", "--format=summary", &file], ""));
    let first = printed.lines().next().expect("a line");
    assert!(first.ends_with("in all, 17 records lost, 2 records duplicated."), "{printed}");
    assert!(printed.contains(", lost 17, duplicated 2"), "{printed}");
}

#[test]
#[ignore = "long: the consumers wait 15 s for the missing records"]
fn records_that_the_broker_drops_are_counted_in_the_first_sentence() {
    let bench = Bench::start();
    let flags = "--acks=0 --rate=20 --replication-factor=1 --topic-config=max.message.bytes=100";
    let (result, output) = bench.run(&Vec::from_iter(flags.split(' ')));
    let (first, lost) = (first_sentence(&bench, &output), result.targets[0].delivery.lost);
    assert!(lost > 1 && first.contains(&format!("in all, {lost} records lost")), "{first}");
}
