//! `millrace bench` on a cluster that others use: it checks first, and leaves nothing behind.

use std::process::{Command, Stdio};

use millrace_tests::{
    broker::{binary, millrace},
    cluster::eventually,
    command::{done, failed, finish, run},
    logins::Listeners,
};

use crate::{
    access::security_tools::{AUTHORIZER, words},
    benchmark::bench_workloads::Bench,
};

const SHORT: &str = "--duration=1 --warmup=0 --rate=20 --partitions=1";

fn with_orders() -> Bench {
    let bench = Bench::start();
    done(&bench.broker, &words("produce --topic orders"), "{\"order\":1,\"paid\":true}\n");
    bench
}

fn end_offset(bench: &Bench) -> String {
    done(&bench.broker, &words("offsets get --topic orders"), "")
}

#[test]
fn no_command_writes_to_a_used_topic_without_the_flag() {
    let bench = with_orders();
    let (server, out) = (bench.broker.bootstrap(), bench.path("out"));
    let refuses = |command: &str| {
        let said = failed(&words(&format!("bench {command} -b {server}")), "y\n");
        assert!(
            said.contains("topic orders holds") && said.contains("--allow-used-topic"),
            "{said}"
        );
    };
    refuses(&format!("run {SHORT} --topic=orders --yes --out={out}"));
    refuses(&format!("sweep --vary=topic=new,orders --out={out}"));
    refuses(&format!("knee --max-latency-ms=9 --topic=orders --out={out}"));
    refuses("load --topic=orders --records=1");
    refuses("round-trip --topic=orders --records=1");
    let tune = format!("bench tune --max-latency-ms=9 --topic=orders --out={out} -b {server}");
    assert!(String::from_utf8_lossy(&run(&words(&tune), "").stderr).contains("--allow-used-topic"));
    assert_eq!(end_offset(&bench), "orders:0:1\n");
    bench.run(&words("--topic=orders --rate=100 --allow-used-topic"));
    assert_eq!(end_offset(&bench), "orders:0:101\n");
    refuses(&format!("replay {out} --out={out}2"));
}

#[test]
fn a_topic_with_only_the_benchmarks_records_needs_no_flag() {
    let bench = Bench::start();
    bench.run(&words("--topic=t --partitions=1 --rate=9 --producers=2 --payload=json"));
    for command in ["load", "load --as-kafka", "round-trip", "load", "load"] {
        done(&bench.broker, &words(&format!("bench {command} --topic=t --records=3")), "");
    }
}

#[test]
fn a_command_recognizes_its_values_that_are_too_short_for_a_stamp() {
    let bench = Bench::start();
    let file = format!("--payload-file={}", bench.save("values.txt", "one\ntwo\n"));
    let twice = |command: &'static str| [command; 2];
    for (topic, commands) in [
        ("a", ["load --record-size=10", "load --record-size=12"]),
        ("b", twice("load --record-size=2")),
        ("c", twice("load --payload-monotonic")),
        ("d", twice("round-trip --record-size=5")),
        ("e", [&*format!("load {file}"); 2]),
    ] {
        for command in commands {
            done(
                &bench.broker,
                &words(&format!("bench {command} --topic={topic} --records=40")),
                "",
            );
        }
    }
    let other = format!("bench load --topic=e --records=1 -b {}", bench.broker.bootstrap());
    assert!(failed(&words(&other), "").contains("--allow-used-topic"));
}

#[test]
fn a_terminal_is_asked() {
    let bench = with_orders();
    let answered = |flags: &str, answer| {
        let line = format!("\"$PROGRAM\" bench load -b {} {flags}", bench.broker.bootstrap());
        let mut script = Command::new("script");
        script.args(["-qec", &line, "/dev/null"]).env("PROGRAM", binary());
        let output = finish(script, answer);
        assert!(String::from_utf8_lossy(&output.stdout).contains("[y/N]"), "{output:?}");
        output.status.success()
    };
    assert!(!answered("--topic=orders --records=5", "\n"));
    assert!(!answered("--duration=1", "n\n"));
    assert!(answered("--topic=orders --records=2", "y\n"));
    assert_eq!(end_offset(&bench), "orders:0:3\n");
}

#[test]
fn a_dry_run_states_the_volume_and_creates_nothing() {
    let bench = Bench::start();
    for (command, volume) in [
        ("run --repetitions=2", "71.7 MB in 70,000 records"),
        ("run --mode=saturate", "accept for 35 s (3.5 GB for every 100 MB/s)"),
        ("run capacity --load=keyed --repetitions=1", "up to 8 GB at full speed"),
        ("knee --max-latency-ms=9", "an unknown volume"),
        ("round-trip --topic=t --records=10", "1 kB in 10 records"),
    ] {
        let printed = done(&bench.broker, &words(&format!("bench {command} --dry-run")), "");
        assert!(printed.contains(volume), "{printed}");
    }
    assert_eq!(done(&bench.broker, &["topics", "list"], ""), "");
}

#[test]
fn permissions_are_checked_first_and_a_topic_that_stays_is_used_again() {
    let listeners = Listeners::default();
    let broker = listeners.start(&AUTHORIZER);
    let file = listeners.properties(&listeners.login("SASL_PLAINTEXT", "PLAIN"));
    let line = format!("bench run {SHORT} --command-config={file} --out={}", listeners.path("out"));
    for operation in ["Create", "Write", "Read"] {
        let said = failed(&words(&line), "");
        assert!(said.contains(&format!("lack {operation}")) && said.contains("--topic"), "{said}");
        let grant = format!(
            "acls add --allow-principal User:alice --topic millrace-bench- \
             --resource-pattern-type prefixed --operation {operation}"
        );
        done(&broker, &words(&grant), "");
    }
    assert!(
        failed(&words(&format!("{line} --assignment=group")), "").contains("Read on the groups")
    );
    let topics = || done(&broker, &["topics", "list"], "").matches("millrace-bench-").count();
    assert_eq!(topics(), 0);
    let output = run(&words(&format!("{line} --repetitions=2")), "");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(said.lines().nth(1).is_some_and(|it| it.contains("lack Delete")), "{said}");
    assert!(matches!(output.status.code(), Some(0 | 3)), "{said}");
    assert_eq!(topics(), 1);
}

#[test]
fn every_signal_leaves_only_the_users_topic() {
    let bench = with_orders();
    let topics = || done(&bench.broker, &words("topics list --exclude-internal"), "");
    let line = format!(
        "bench run --rate=9 --partitions=1 -b {} --out={}",
        bench.broker.bootstrap(),
        bench.path("out")
    );
    for signals in ["KILL", "HUP", "INT TERM"] {
        let mut child =
            millrace(binary()).args(words(&line)).stderr(Stdio::null()).spawn().expect("it starts");
        eventually("the topic is created", || topics().contains("millrace-bench-").then_some(()));
        let kill = format!("for name in {signals}; do kill -s $name {}; done", child.id());
        Command::new("sh").args(["-c", &kill]).status().expect("a shell");
        child.wait().expect("our own child");
        eventually("the topic is deleted", || (topics() == "orders\n").then_some(()));
    }
}
