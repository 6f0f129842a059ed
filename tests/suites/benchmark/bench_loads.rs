//! `millrace bench` sends records like those of production, and reads them as applications do.

use std::{collections::BTreeSet, fs};

use millrace_bench::result::{RunResult, TargetResult};
use millrace_net::client::{
    admin::{Admin, NewTopic},
    config::ClientConfig,
};
use millrace_tests::{
    cluster::eventually,
    command::{done, failed, run},
};

use crate::benchmark::bench_workloads::{Bench, assert_delivered};

/// Runs a load of one second, and returns its only target.
fn load(bench: &Bench, flags: &str) -> TargetResult {
    bench.run(&flags.split(' ').collect::<Vec<_>>());
    let mut result = RunResult::read(bench.path("out").as_ref()).expect("a result");
    let target = result.targets.remove(0);
    let delivery = target.delivery;
    let faults = [delivery.lost, delivery.duplicated, delivery.reordered, delivery.failed];
    assert!(
        delivery.acknowledged > 0 && faults == [0; 4] && target.unread_records == 0,
        "{flags}: {delivery:?}, {:?}",
        target.invalid_reason
    );
    target
}

fn consumed(bench: &Bench, topic: &str, more: &[&str]) -> String {
    let flags = ["consume", "--topic", topic, "--from-beginning", "--exit-at-end"];
    done(&bench.broker, &[&flags[..], more].concat(), "")
}

/// Bursts fill the batches, however slow the host is.
const FULL_BATCHES: &str =
    "--compression-type=zstd --partitions=1 --arrivals=bursts --linger-ms=50";

#[test]
fn an_openmessaging_workload_compresses_as_its_ratio_says() {
    let bench = Bench::start();
    for (ratio, range) in [(0.5, 0.49..0.54), (0.2, 0.19..0.24)] {
        let text = format!(
            "messageSize: 1024\nproducerRate: 1000\n\
             useRandomizedPayloads: true\nrandomBytesRatio: {ratio}\n"
        );
        let target = load(&bench, &format!("{} {FULL_BATCHES}", bench.save("w.yaml", &text)));
        let batches = target.stored_batches.expect("they were read back");
        assert!(batches.codec == "zstd" && range.contains(&batches.stored_ratio), "{batches:?}");
    }
}

#[test]
fn json_values_stay_whole_and_have_their_sizes_headers_and_skewed_keys() {
    let bench = Bench::start();
    let flags = "--topic=t --rate=500 --payload=json --record-sizes=100:3,900:1 \
                 --header=source=shop --keys=50 --key-skew=3 --partitions=4";
    let target = load(&bench, flags);
    let read = consumed(&bench, "t", &[]);
    assert!(read.lines().all(|it| it.starts_with("{\"id\":") && it.ends_with("\"}")), "{read}");
    assert_eq!(read.lines().map(str::len).collect::<BTreeSet<_>>(), [100, 900].into());
    assert_eq!(target.delivery.delivered_bytes, (read.len() - 500) as u64);
    let busiest = target.partitions.iter().map(|it| it.records).max();
    assert!(busiest > Some(380), "the first key has 83 %: {:?}", target.partitions);
    let flags = [
        "consume",
        "--topic=t",
        "--from-beginning",
        "--max-messages=1",
        "--property=print.headers=true",
    ];
    let server = format!("--bootstrap-server={}", bench.broker.bootstrap());
    let first = millrace_tests::command::run(&[&flags[..], &[&server]].concat(), "").stdout;
    assert!(first.starts_with(b"source:shop,stamp:"), "{first:?}");
}

#[test]
fn values_come_from_a_file_or_a_topic_and_reach_no_result() {
    let bench = Bench::start();
    let file =
        bench.save("orders.json", "[\r\n  {\"card\": \"hunter2\"},\r\n  {\r\n \"n\": 1}\r\n]");
    let expected = BTreeSet::from(["{\"card\": \"hunter2\"}", "{\"n\":1}"]);
    for (topic, source) in
        [("a", format!("--payload-file={file}")), ("b", "--payload-topic=a".into())]
    {
        load(&bench, &format!("--topic={topic} --rate=100 {source}"));
        assert_eq!(consumed(&bench, topic, &[]).lines().collect::<BTreeSet<_>>(), expected);
        for file in fs::read_dir(bench.path("out")).expect("the results") {
            let name = format!("out/{}", file.expect("a file").file_name().display());
            assert!(!bench.text(&name).contains("hunter2"), "{name}");
        }
        let replay = ["bench", "replay", &bench.path("out"), "--out", &bench.path("again")];
        assert!(failed(&replay, "").contains("pass --payload-file or --payload-topic again"));
    }
}

#[test]
fn a_bad_source_of_values_is_refused_with_its_cause() {
    let bench = Bench::start();
    let (server, out) =
        (format!("-b={}", bench.broker.bootstrap()), format!("--out={}", bench.path("out")));
    let file = |name, text| format!("--payload-file={}", bench.save(name, text));
    for (flag, cause) in [
        (file("empty.txt", "\n"), "empty.txt: the file is empty"),
        (file("none.json", "[]"), "none.json: it has no record with a value"),
        (file("bad.jsonl", "{}\n{\"a\":}\n"), "bad.jsonl:2: invalid JSON"),
        (file("binary.txt", "ab\0"), "binary.txt:1: a NUL byte"),
        (format!("--payload-file={}", bench.path("missing")), "missing"),
        ("--payload-topic=nothing".into(), "--payload-topic nothing: "),
        ("--record-sizes=1k:x".into(), "a whole weight"),
        ("--random-bytes-ratio=2".into(), "must be 0 to 1"),
        ("--key-skew=1".into(), "needs --keys"),
    ] {
        let said = failed(&["bench", "run", &server, &out, &flag], "");
        assert!(said.contains(cause), "{flag}: {said}");
    }
    assert_eq!(done(&bench.broker, &["topics", "list"], ""), "", "sampling creates no topic");
}

#[test]
fn binary_values_are_sent_byte_for_byte() {
    let bench = Bench::start();
    let (one, two) = (&b"\n\x03abc\x10\r"[..], &b"\0\0\0\0\x07\xff\r\n"[..]);
    fs::create_dir(bench.path("all")).expect("our folder");
    for (name, bytes) in [("all/one.pb", one), ("all/two", two), ("all/.DS_Store", b"hidden")] {
        fs::write(bench.path(name), bytes).expect("our folder");
    }
    let server = format!("-b={}", bench.broker.bootstrap());
    let read = |topic| {
        run(&["consume", &server, "--topic", topic, "--from-beginning", "--exit-at-end"], "").stdout
    };
    load(
        &bench,
        &format!("--topic=all --partitions=1 --rate=2 --payload-file={}", bench.path("all")),
    );
    assert_eq!(read("all"), [one, b"\n", two, b"\n"].concat());
    for (name, value) in [("one.pb", one), ("two", two)] {
        let file = bench.path(&format!("all/{name}"));
        done(
            &bench.broker,
            &["bench", "load", "--records=1", "--topic", name, "--payload-file", &file],
            "",
        );
        assert_eq!(read(name), [value, b"\n"].concat());
    }
}

#[test]
fn a_payload_topic_lends_its_keys_and_partitions() {
    let bench = Bench::start();
    load(&bench, "--topic=even --partitions=5 --keys=40 --rate=200 --record-size=20");
    let (result, output) = bench.run(&["--payload-topic=even", "--rate=2kB/s"]);
    let label = &result.manifest.load;
    assert!(label.contains("5 partitions") && label.ends_with(", 40 keys"), "{label}");
    assert_eq!(result.targets[0].delivery.acknowledged, 100);
    assert!(String::from_utf8_lossy(&output.stderr).contains("pass --producers"));
    load(&bench, "--topic=hot --partitions=2 --keys=9 --key-skew=2 --rate=2k --record-size=20");
    let (result, _) = bench.run(&["--payload-topic=hot", "--rate=10", "--partitions=3"]);
    let label = &result.manifest.load;
    assert!(label.contains("3 partitions") && label.contains("9 keys with skew 1.9"), "{label}");
}

#[test]
fn rates_in_bytes_any_percentile_and_the_settings_of_real_clients_are_accepted() {
    let bench = Bench::start();
    let flags = "--rate=20kB/s --record-size=100 --limit=p95=100s --limit=rate>=1B/s \
                 --producer-property=send.buffer.bytes=1 --consumer-property=client.rack=a";
    let target = load(&bench, flags);
    assert_eq!(target.delivery.acknowledged, 200);
    assert_eq!(Vec::from_iter(target.limits.iter().map(|it| it.holds)), [true; 2]);
    assert!(bench.text("out/summary.md").contains("send.buffer.bytes has no effect"));
    let file = bench.save("s.toml", "rate = '3MB/s'");
    for (flags, volume) in [
        (&["run", &file, "--record-size=500"][..], "30 MB in 60,000 records"),
        (&["run", &file, "--rate=7"], " in 70 records"),
        (&["sweep", "--vary=rate=1MB/s,2MB/s", "--vary=record-size=100,200"], "60 MB in 450,000"),
        (&["run", "--rate-steps=8Mbit/s:4s,0:4s", "--record-size=100"], "6 MB in 60,000"),
        (&["load", "--rate=1MB/s", "--record-size=100"], "10 MB in 100,000"),
    ] {
        let line = [&["bench"], flags, &["--dry-run", "--warmup=0", "--duration=10"]].concat();
        let printed = done(&bench.broker, &line, "");
        assert!(printed.contains(volume), "{flags:?}: {printed}");
    }
}

const GROUPS: &str = "--assignment=group --subscriptions=2 --consumers=2 --partitions=4 --rate=200 \
                      --keys=9 --consumer-property=heartbeat.interval.ms=100";

#[test]
fn consumers_join_groups_and_commit_everything_and_the_groups_are_deleted() {
    let bench = Bench::start();
    assert_eq!(load(&bench, GROUPS).committed_offsets, Some(400));
    assert_eq!(done(&bench.broker, &["groups", "list"], ""), "");
}

/// 100 records of 20 ms each need 2 s, and the last is due after 1 s.
fn assert_falls_behind(bench: &Bench, more: &str) {
    let target = load(bench, &format!("--rate=100 --consumer-work-us=20ms --partitions=1 {more}"));
    let longest_us = target.end_to_end_latency_us.and_then(|it| it.max);
    assert!(longest_us > Some(800_000.0), "{more}: {longest_us:?}");
}

#[test]
fn a_slow_consumer_falls_behind_and_loses_nothing() {
    assert_falls_behind(&Bench::start(), "--driver=native");
}

#[test]
fn a_rate_in_steps_sends_the_records_of_each_step() {
    let bench = Bench::start();
    let (result, _) = bench.run(&["--rate-steps=70:1s,900:5s", "--record-size=100"]);
    assert_delivered(&result, 70, 7_000);
}

#[test]
#[ignore = "long: builds librdkafka once more, and needs Java and Maven"]
fn the_other_drivers_send_and_read_the_same_loads() {
    let bench = Bench::start();
    for driver in ["java", "librdkafka"] {
        let own = format!("--driver={driver} --preheat=0");
        let records = "--payload=json --record-sizes=100-900 --header=a=b --key-skew=1";
        let target = load(&bench, &format!("{own} {GROUPS} {records} --producer-property=acks=1"));
        assert_eq!(
            (target.committed_offsets, &*target.client["acks"]),
            (Some(400), "1"),
            "{driver}"
        );
        let target = load(&bench, &format!("{own} --random-bytes-ratio=0.5 {FULL_BATCHES}"));
        let batches = target.stored_batches.expect("they were read back");
        assert!((0.49..0.56).contains(&batches.stored_ratio), "{driver}: {batches:?}");
        assert_falls_behind(&bench, &own);
    }
}

#[test]
#[ignore = "long: waits 15 s for a consumer that gets nothing"]
fn records_that_a_stalled_consumer_has_not_read_are_not_lost() {
    let bench = Bench::start();
    let mut admin = Admin::connect(ClientConfig::new(bench.broker.bootstrap())).expect("it is up");
    admin.create_topic(&NewTopic { partitions: 1, ..NewTopic::new("t") }, false).expect("new");
    let flags = "--topic=t --rate=50 --consumer-property=fetch.min.bytes=1000000 \
                 --consumer-property=fetch.max.wait.ms=29000";
    std::thread::scope(|scope| {
        scope.spawn(|| eventually("ten records", || admin.delete_records("t", 0, 10).ok()));
        bench.run(&flags.split(' ').collect::<Vec<_>>());
    });
    let target = RunResult::read(bench.path("out").as_ref()).expect("a result").targets.remove(0);
    assert_eq!((target.valid, target.delivery.lost, target.unread_records), (false, 10, 40));
}
