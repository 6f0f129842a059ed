//! The scenario `backlog` of `millrace bench`: consumers read what a producer has finished writing.

use std::{fs, net::TcpListener, path::Path, thread, time::Duration};

use millrace_bench::result::{BacklogFigure, Delivery, RunResult};
use millrace_tests::{
    broker::{Broker, Options, binary, copy_program, fresh_folder},
    command::run,
    proxy::Proxy,
};

/// Runs `millrace bench` with `--out`, and returns the result and the standard output.
fn bench(out: &Path, arguments: &[&str]) -> (RunResult, String) {
    let flag = format!("--out={}", out.display());
    let output = run(&[&["bench"], arguments, &[&flag]].concat(), "");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let result = RunResult::read(out).expect("a result");
    (result, String::from_utf8(output.stdout).expect("text"))
}

fn values(result: &RunResult, figure: BacklogFigure) -> Vec<f64> {
    let values = result.targets[0].backlog_reads(figure).into_iter();
    values.map(|it| it.unwrap_or_else(|| panic!("{figure:?} is missing"))).collect()
}

#[test]
fn every_subscription_reads_the_whole_backlog_and_each_output_has_the_figures() {
    let broker = Broker::start(Options::default().with_shards(1));
    let out = fresh_folder("backlog");
    let server = format!("--bootstrap-server={}", broker.bootstrap());
    let load = ["--backlog=4MiB", "--subscriptions=3", "--consumers=2", "--repetitions=2"];
    let (result, printed) = bench(out.path(), &[&["run", "backlog", &server], &load[..]].concat());
    let target = &result.targets[0];
    let delivered_bytes = 2 * 3 * (4 << 20);
    let all = Delivery { sent: 8_192, acknowledged: 8_192, delivered_bytes, ..Delivery::default() };
    assert_eq!((target.delivery, &target.end_to_end_latency_us), (all, &None));

    let rates = values(&result, BacklogFigure::BytesPerS);
    let durations = values(&result, BacklogFigure::DurationUs);
    let bytes: Vec<f64> =
        rates.iter().zip(durations).map(|(it, us)| (it * us / 1e6).round()).collect();
    assert_eq!(bytes, [f64::from(3 * (4 << 20)); 2]);
    for cpu in [BacklogFigure::BrokerCpuUsPerRecord, BacklogFigure::ClientCpuUsPerRecord] {
        assert!(values(&result, cpu).iter().all(|us| *us > 0.0), "{cpu:?}");
    }

    assert!(printed.starts_with("backlog: Consumers read the backlog at "), "{printed}");
    let lines: Vec<&str> = printed.lines().filter(|it| it.contains(" read rate ")).collect();
    assert!(!lines[0].contains("p99"), "{printed}");
    assert!(lines[2].contains(", repetition 2: read rate "), "{printed}");
    let file = |name| fs::read_to_string(out.path().join(name)).expect(name);
    let page = file("report.html");
    assert!(page.contains("Consumers read the backlog at ") && page.contains(">repetition 2<"));
    assert!(page.contains("Broker CPU is the sum") && !page.contains("Latency is measured"));
    let csv = file("result.csv");
    let [names, cells] = [0, 1].map(|at| csv.lines().nth(at).expect("two lines"));
    // The last cell, which is the guarantee, has commas.
    let [names, cells] = [(names, ",guarantee"), (cells, ",\"acks=")]
        .map(|(line, last)| line.rsplit_once(last).expect(last).0.rsplit(','));
    let cell = |name| -> f64 {
        let found = names.clone().zip(cells.clone()).find(|(it, _)| *it == name);
        found.expect(name).1.parse().expect(name)
    };
    assert!((cell("backlog_read_bytes_per_s") - f64::midpoint(rates[0], rates[1])).abs() < 1.0);
    assert!((cell("repetition_2_backlog_read_bytes_per_s") - rates[1]).abs() < 1.0);

    let folder = out.path().to_str().expect("our own name");
    let compared = run(&["bench", "compare", folder, folder], "");
    let table = String::from_utf8_lossy(&compared.stdout);
    assert!(table.contains("read rate") && !table.contains("ack p"), "{table}");
}

#[test]
fn slow_writes_leave_the_run_valid_and_do_not_count_for_the_read() {
    // Far above the second that is asserted, because a busy host may pause the producer.
    const STALL: Duration = Duration::from_secs(5);
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("bound above");
    let options = Options { advertised_port: Some(address.port()), ..Options::default() };
    let broker = Broker::start(options.with_shards(1));
    let proxy = Proxy::start(listener, broker.address()).expect("the proxy listens");
    proxy.set_trap(Box::new(|| thread::sleep(STALL)));
    let server = format!("--bootstrap-server={address}");
    let small = "--producer-property=buffer.memory=200000";
    let out = fresh_folder("backlog");
    let began = std::time::Instant::now();
    let (result, _) = bench(out.path(), &["run", "backlog", "--backlog=1MiB", &server, small]);
    let without_stall = began.elapsed().saturating_sub(STALL);
    let target = &result.targets[0];
    assert!(target.valid && target.ack_latency_us.max > Some(1e6), "{:?}", target.ack_latency_us);
    assert_eq!(target.delivery.delivered_bytes, 1 << 20);
    assert!(values(&result, BacklogFigure::DurationUs)[0] / 1e6 < without_stall.as_secs_f64());
}

#[test]
fn a_started_broker_can_be_another_binary() {
    let out = fresh_folder("backlog");
    let (wrapper, trace) = (out.path().join("wrapper"), out.path().join("wrapper.ran"));
    let script =
        format!("#!/bin/sh\necho \"$1\" > \"$0.ran\"\nexec '{}' \"$@\"\n", binary().display());
    let source = out.path().join("wrapper.txt");
    fs::write(&source, script).expect("a fresh folder");
    copy_program(&source, &wrapper);
    let flag = format!("--broker-binary={}", wrapper.display());
    let load = ["run", "backlog", "--backlog=1k", "--targets=millrace+shards=1", &flag];
    assert_eq!(bench(out.path(), &load).0.targets[0].delivery.delivered_bytes, 1_024);
    assert_eq!(fs::read_to_string(trace).expect("it was started"), "serve\n");
}

#[test]
fn what_cannot_go_with_a_backlog_is_refused_before_a_broker_starts() {
    let out = fresh_folder("backlog");
    let floor = format!("--fsync-floor={}", out.path().display());
    let out = format!("--out={}", out.path().display());
    for (command, flags, cause) in [
        ("run", &["--backlog=0"][..], "at least one byte"),
        ("run", &["--backlog=1k", "--rate=5"], "cannot be used with"),
        ("run", &["--consumers=0"], "a backlog needs consumers"),
        ("run", &["--consumer-delay=never"], "or end"),
        ("run", &[&floor], "not the read of a backlog"),
        ("run", &["--broker-binary=/no/such/file"], "--broker-binary /no/such/file: "),
        ("knee", &["--max-latency-ms=5"], "not the read of a backlog"),
    ] {
        let fixed = ["bench", command, "backlog", "--targets=millrace", &out];
        let output = run(&[&fixed, flags].concat(), "");
        let complaint = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{flags:?}: {complaint}");
        assert!(complaint.contains(cause), "{flags:?}: {complaint}");
    }
}
