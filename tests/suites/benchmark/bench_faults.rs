//! `millrace bench` kills, pauses and restarts the nodes that it started, and no other process.

use std::{fs, process::Stdio};

use millrace_bench::{
    accounting::process::{Usage, tree},
    result::{FaultKind, RunResult},
};
use millrace_tests::{
    broker::{binary, fresh_folder, millrace},
    command::{failed, run},
    kernel::{self, Signal},
    timeouts,
};

const SCHEDULE: &str = "--faults=pause leader at 500ms for 1s,kill controller at 2s for 200ms,\
                        rolling-restart at 3s";

#[test]
#[ignore = "long: its schedule depends on the host's speed"]
fn three_nodes_keep_every_record_through_a_pause_a_kill_and_a_rolling_restart() {
    let out = fresh_folder("bench");
    let out_flag = format!("--out={}", out.path().display());
    let load = ["--warmup=0", "--duration=8", "--rate=200", "--targets=millrace+shards=1"];
    let output = run(&[&["bench", "run", "failover", SCHEDULE, &out_flag], &load[..]].concat(), "");
    let result = RunResult::read(out.path()).unwrap_or_else(|it| panic!("{it}: {output:?}"));
    let target = &result.targets[0];
    // A busy host may miss the schedule, and then the result has to say so.
    let is_slow = |it: &String| it.contains("the load ended") || it.contains("not sustained");
    assert!(result.invalid_reason.as_ref().is_none_or(is_slow), "{output:?}");
    assert_eq!(output.status.code(), Some(if result.valid { 0 } else { 3 }));

    let [pause, kill, restarts @ ..] = &target.faults[..] else { panic!("{output:?}") };
    assert_eq!((pause.kind, kill.kind), (FaultKind::Pause, FaultKind::Kill));
    assert_eq!((pause.partitions_led, kill.was_controller), (2, Some(true)));
    let restarts: Vec<_> = restarts.iter().map(|it| (it.kind, it.node)).collect();
    assert_eq!(restarts, [1, 2, 3].map(|node| (FaultKind::Restart, node)));
    for two in target.faults.windows(2) {
        assert!(two[0].recovered_s.is_some_and(|at| at < two[1].at_s), "{two:?}");
    }
    if pause.ended_s.is_some_and(|at| at < 8.0) {
        assert!(pause.longest_gap.is_some_and(|gap| gap.length_us > 5e5), "{pause:?}");
    }

    let delivery = target.delivery;
    assert_eq!((delivery.sent, delivery.acknowledged), (1_600, 1_600));
    assert_eq!((delivery.lost, delivery.duplicated, delivery.reordered), (0, 0, 0));
    assert_eq!(RunResult::read(out.path()).expect("a result").targets[0].unread_records, 0);
    assert_eq!(target.faults.iter().map(|it| it.delivery.acknowledged).sum::<u64>(), 1_600);
    // The total includes every second, although each node's process was replaced.
    let by_second: f64 = target.seconds.iter().filter_map(|it| it.broker_cpu_cores).sum();
    let total = target.broker_cpu_us_per_record.expect("the nodes are local") * 1_600.0 / 1e6;
    assert!(total > 0.0 && total > by_second * 0.7, "{total} s of CPU, but {by_second} s");

    let printed = String::from_utf8_lossy(&output.stdout);
    let gaps =
        ["without acknowledgements", "no record waited"].map(|it| printed.matches(it).count());
    assert_eq!(gaps[0] + gaps[1], 5, "{printed}");
    let page = fs::read_to_string(out.path().join("report.html")).expect("a report");
    assert!(page.contains("restart node 3"));
    assert!(!out.path().join("brokers").exists(), "the nodes' data is removed");
}

/// The gap at the hand-back counted as the kill's, and could be the longer one.
#[test]
#[ignore = "long: the node has to recover before the load ends"]
fn a_hand_back_of_leadership_has_its_own_gap() {
    let out = fresh_folder("bench");
    let out_flag = format!("--out={}", out.path().display());
    let load = ["--warmup=0", "--duration=15", "--rate=200", "--targets=millrace+shards=1"];
    let bench = ["bench", "run", "failover", "--faults=kill leader at 1s for 2s", &out_flag];
    let output = run(&[&bench[..], &load].concat(), "");
    let result = RunResult::read(out.path()).unwrap_or_else(|it| panic!("{it}: {output:?}"));
    let (target, kill) = (&result.targets[0], &result.targets[0].faults[0]);
    let us = kill.hand_back_gap_us.unwrap_or_else(|| panic!("no hand-back gap: {kill:?}"));
    let gap = kill.longest_gap.expect("records waited");
    assert!(gap.from_s < kill.recovered_s.expect("the node recovered"), "{kill:?}");
    assert!(String::from_utf8_lossy(&output.stdout).contains(" at the hand-back\n"), "{output:?}");
    let read = |name| fs::read_to_string(out.path().join(name)).expect("a report");
    let csv = read("result.csv");
    assert!(csv.contains(",fault_1_hand_back_gap_length_us,target,"), "{csv}");
    // The JSON parser can round the last digit.
    let (before, _) = csv.rsplit_once(&format!(",{},", target.name)).expect("the target's cell");
    let cell: f64 = before.rsplit(',').next().and_then(|it| it.parse().ok()).expect("a number");
    assert!((cell - us).abs() <= us * f64::EPSILON * 2.0, "{us} is not in {csv}");
    assert_eq!(read("report.html").contains("Handing leadership back stopped"), result.valid);
}

#[test]
fn no_node_outlives_a_benchmark_that_ends_during_a_pause() {
    // After SIGKILL, as after a panic in a release build, no destructor runs.
    for signal in [Signal::Interrupt, Signal::Kill] {
        let out = fresh_folder("bench");
        let mut command = millrace(binary());
        command.args(["bench", "run", "--targets=millrace+shards=1", "--rate=100", "--warmup=0"]);
        command.args(["--duration=10m", "--faults=pause 1 at 0s for 9m", "--out"]).arg(out.path());
        kernel::end_with_parent(command.stderr(Stdio::null()));
        let mut bench = command.spawn().expect("it starts");
        let is_paused =
            |pid: &u32| Usage::of(*pid).is_some() && kernel::is_suspended(*pid).unwrap_or(false);
        timeouts::until("the pause", || tree(bench.id()).iter().any(is_paused)).expect("a pause");
        let processes = tree(bench.id());
        assert!(kernel::signal(bench.id(), signal));
        let status = bench.wait().expect("our own child");
        // A zombie has no memory, so it has no usage either.
        let are_gone = || processes.iter().all(|pid| Usage::of(*pid).is_none());
        timeouts::until("the nodes to exit", are_gone).expect("no node is left");
        if signal == Signal::Interrupt {
            assert_eq!(status.code(), Some(1));
            assert!(!out.path().join("brokers").exists(), "the node's data is removed");
        }
    }
}

#[test]
fn faults_that_cannot_run_are_refused_before_anything_starts() {
    let folder = fresh_folder("bench");
    let out = folder.path().join("out");
    for (flag, expected) in [
        ("--bootstrap-server=127.0.0.1:1", "only kills or pauses nodes that it started"),
        ("--targets=millrace-3,127.0.0.1:1", "that it started, not 127.0.0.1:1"),
        ("--faults=kill 4 at 5s for 1s", "millrace-3 has only the nodes 1 to 3"),
        ("--duration=10", "the load ends at 13 s"),
        ("--mode=saturate", "use --mode paced"),
    ] {
        let out_flag = format!("--out={}", out.display());
        let said = failed(&["bench", "run", "failover", flag, &out_flag], "");
        assert!(said.contains(expected), "{flag}: {said}");
    }
    assert!(!out.exists());
}
