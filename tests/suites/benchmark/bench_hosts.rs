//! `millrace bench` with several brokers, workers and hosts, and runs that are resumed.
//!
//! A script stands in for `ssh` here. `bench/tests/check-ssh` uses the real one.

use std::{
    fs,
    io::{BufRead, BufReader, Read},
    os::unix::fs::PermissionsExt,
    path::Path,
    process::{Child, Command, Stdio},
};

use millrace_bench::result::RunResult;
use millrace_tests::{
    broker::{Broker, Options, binary, fresh_folder, millrace},
    cluster::{Cluster, eventually},
    kernel,
};

const SECRET: &str = concat!("--secret-file=", env!("CARGO_MANIFEST_DIR"), "/../rustfmt.toml");
const STARTED: &str = "--targets=millrace+shards=1";

/// Runs the remote command here, after a login message. Hosts named `down*` fail.
pub(super) const SSH: &str = "while [ $1 != -- ]; do shift; done
    case $2 in down*) echo 'No route to host' >&2; exit 255; esac
    printf Welcome; export SSH_CONNECTION='127.0.0.1 1 127.0.0.1 22'; exec sh -c \"$3\"";

/// A light load, with its result in `folder/out`.
fn bench(folder: &Path, arguments: &[&str]) -> Command {
    fs::write(folder.join("ssh"), SSH).expect("our own folder");
    let mut command = millrace(binary());
    command.args(["bench", "run", "--rate=50", "--warmup=0", "--partitions=1", "--out=out"]);
    kernel::end_with_parent(command.args(arguments).current_dir(folder).stdin(Stdio::null()));
    command
}

fn errors(folder: &Path, arguments: &[&str]) -> String {
    let output = bench(folder, arguments).output().expect("it starts");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

fn result(folder: &Path, errors: &str) -> RunResult {
    RunResult::read(&folder.join("out")).unwrap_or_else(|cause| panic!("{cause}: {errors}"))
}

fn files(folder: &Path) -> usize {
    fs::read_dir(folder).map_or(0, Iterator::count)
}

fn end(process: &mut Child) {
    process.kill().and_then(|()| process.wait()).expect("our own child");
}

#[test]
fn the_cost_of_a_cluster_is_that_of_all_its_nodes() {
    let (mut cluster, folder) = (Cluster::start(&[]), fresh_folder("bench"));
    let said = errors(folder.path(), &["--duration=1", "-b", &cluster.bootstrap()]);
    let peaks = cluster.nodes().iter().map(|it| kernel::peak_resident_bytes(it.pid()).ok());
    let largest = peaks.max().flatten().expect("they run");
    let measured = result(folder.path(), &said).targets[0].broker_resident_bytes;
    assert!(measured > Some(largest * 3 / 2), "{measured:?} bytes, and one node has {largest}");
}

#[test]
fn an_idle_worker_is_reported_and_a_lost_one_leaves_a_partial_result() {
    let mut workers = [(); 3].map(|()| {
        let mut command = millrace(binary());
        kernel::end_with_parent(command.args(["bench", "worker", "--listen=127.0.0.1:0", SECRET]));
        command.stdout(Stdio::piped()).spawn().expect("it starts")
    });
    let addresses = workers.each_mut().map(|worker| {
        let line = BufReader::new(worker.stdout.take().expect("piped")).lines().next();
        line.expect("its address").expect("text").rsplit(' ').next().expect("a word").to_owned()
    });
    let (folder, all) = (fresh_folder("bench"), addresses.join(","));
    let mut run = bench(folder.path(), &[STARTED, SECRET, "--duration=300", "--workers", &all]);
    let mut run = run.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().expect("it starts");
    let (mut log, mut said) = (BufReader::new(run.stderr.take().expect("piped")), String::new());
    let mut lines = log.by_ref().lines().map_while(Result::ok);
    assert!(lines.any(|it| it.contains("records/s") && !it.contains("] 0 ")), "no progress");
    // The first worker has the only producer.
    end(&mut workers[0]);
    log.read_to_string(&mut said).expect("text");
    assert_eq!(run.wait().expect("our own child").code(), Some(1), "{said}");
    workers.iter_mut().for_each(end);
    let result = result(folder.path(), &said);
    assert!(said.contains("1 of the 3 workers had no producer"), "{said}");
    assert!(result.cut_short.is_some_and(|it| it.contains(&addresses[0])) && !result.valid);
    let delivery = result.targets[0].delivery;
    assert!(delivery.acknowledged > 0 && delivery.lost == 0, "{delivery:?}");
}

#[test]
fn a_sweep_continues_with_the_loads_that_it_has_saved() {
    let folder = fresh_folder("bench");
    let (folder, saved) = (folder.path(), folder.path().join("out/saved-loads"));
    let sweep = [STARTED, "--duration=1", "--vary=linger.ms=0,1,2", "--header=a.password=hunter2"];
    let resume = |more: &[&str]| errors(folder, &[&sweep, more, &["--resume"]].concat());
    assert!(resume(&[]).contains("has no unfinished run"));
    fs::create_dir_all(folder.join("out/result.json")).expect("our own folder");
    let said = errors(folder, &sweep);
    assert!(said.contains("cannot write") && said.contains("finished loads: 3;"), "{said}");
    fs::remove_dir(folder.join("out/result.json")).expect("it is empty");

    let mut paths: Vec<_> =
        fs::read_dir(&saved).expect("kept").flatten().map(|it| it.path()).collect();
    paths.sort();
    let texts: Vec<_> = paths.iter().map(|it| fs::read_to_string(it).expect("text")).collect();
    assert!(!texts.concat().contains("hunter2"));
    fs::write(&paths[0], &texts[0][..100]).expect("a torn write");
    assert!(resume(&["--keys=5"]).contains("has loads with another scenario (keys = 0)"));
    let said = resume(&[]);
    assert!(said.contains("resumed: 2 of its loads") && said.contains(" in 50 records"), "{said}");
    let points = result(folder, &said).targets;
    let fates =
        points.iter().map(|it| (it.delivery.acknowledged, it.delivery.lost + it.unread_records));
    assert_eq!(fates.collect::<Vec<_>>(), [(50, 0); 3]);
    assert!(!saved.exists());
}

#[test]
fn a_run_is_not_resumed_on_a_broker_that_has_changed() {
    let (mut broker, folder) =
        (Broker::start(Options::default().with_shards(1)), fresh_folder("bench"));
    let (folder, server) = (folder.path(), format!("--bootstrap-server={}", broker.bootstrap()));
    let run = [&*server, "--duration=1", "--repetitions=2"];
    fs::create_dir_all(folder.join("out/result.json")).expect("our own folder");
    assert!(errors(folder, &run).contains("finished loads: 2;"));
    fs::remove_dir(folder.join("out/result.json")).expect("it is empty");
    let saved = fs::read_dir(folder.join("out/saved-loads")).expect("kept").flatten();
    let second = saved.map(|it| it.path()).find(|it| it.to_string_lossy().ends_with("-2.saved"));
    fs::remove_file(second.expect("the second load")).expect("our own file");

    let resume = [&run[..], &["--resume"]].concat();
    broker.kill();
    broker.restart_with(&[("log.flush.interval.messages", "1000")]);
    let said = errors(folder, &resume);
    assert!(said.contains("log.flush.interval.messages was 1 and is 1000"), "{said}");
    assert!(!folder.join("out/result.json").exists());
}

/// Sends three records to a broker on another host, and returns what the command said.
fn run_a_trace(folder: &Path, more: &[&str]) -> String {
    let path = folder.to_str().expect("our own name");
    let hosts = ["--ssh=sh ssh", "--hosts=a", "--host-dir", path, "--worker-dir", path, STARTED];
    fs::write(folder.join("trace"), "0.1\n0.2\n0.3\n").expect("our own folder");
    let load = ["--duration=1", "--arrivals=trace", "--trace=trace", "--consumers=2"];
    errors(folder, &[&hosts[..], &load, more].concat())
}

#[test]
#[ignore = "long: it needs an idle host, to inject its fault within a second"]
fn a_leader_injects_faults_and_a_late_recovery_does_not_count_for_the_cpu_figures() {
    let folder = fresh_folder("bench");
    let (folder, slow) = (folder.path(), folder.path().join("slow"));
    let script = format!("#!/bin/sh\nsleep 3\nexec '{}' \"$@\"\n", binary().display());
    fs::write(&slow, script).expect("our own folder");
    fs::set_permissions(&slow, fs::Permissions::from_mode(0o755)).expect("our own file");
    let flags = ["--worker-hosts=b,c", "--faults=kill 1 at 900ms for 50ms", "--broker-binary=slow"];
    let said = run_a_trace(folder, &flags);
    let RunResult { targets, manifest, .. } = result(folder, &said);
    assert_eq!((targets[0].delivery.acknowledged, targets[0].faults.len()), (3, 1), "{said}");
    assert_eq!((&*manifest.host["led_from"], manifest.clocks.len()), ("b", 2));
    assert!(targets[0].hosts[0].measured_s < 2.0, "{:?}", targets[0].hosts);
}

#[test]
fn the_command_leads_if_the_hosts_cannot_be_linked() {
    let folder = fresh_folder("bench");
    // No host has this address, which is reserved for documentation.
    let said = run_a_trace(folder.path(), &["--worker-hosts=b,c=192.0.2.1"]);
    assert!(
        said.contains("this machine leads the loads") && said.contains("cannot listen"),
        "{said}"
    );
    assert_eq!(result(folder.path(), &said).targets[0].delivery.acknowledged, 3);
}

#[test]
#[ignore = "long: it fills a sixteenth of the host's memory"]
fn an_idle_target_does_not_keep_the_memory_of_its_last_load() {
    let folder = fresh_folder("bench");
    let memory = fs::read_to_string("/proc/meminfo").expect("Linux");
    let kib: u64 =
        memory.split_whitespace().nth(1).and_then(|it| it.parse().ok()).expect("MemTotal");
    let mut command = millrace(binary());
    command.args([
        "bench",
        "run",
        "--record-size=64k",
        "--batch-size=512k",
        "--rate=4000",
        "--warmup=0",
    ]);
    command.args(["--consumer-delay=end", "--subscriptions=3", "--repetitions=2", "--out=out"]);
    let seconds = format!("--duration={}", (kib / 16).div_ceil(64 * 4_000).max(3));
    command.args([&seconds, "--targets=millrace+shards=1,millrace+shards=1"]);
    let output = command.current_dir(folder.path()).output().expect("it starts");
    let result = result(folder.path(), &String::from_utf8_lossy(&output.stderr));
    // The first target has the first and the last load.
    let target = &result.targets[0];
    let start =
        target.seconds.iter().rfind(|it| it.at_s == 0).and_then(|it| it.broker_resident_bytes);
    assert!(start.is_some_and(|bytes| bytes < (kib << 10) / 32), "{start:?} of {kib} KiB");
}

#[test]
fn a_load_whose_clients_fail_keeps_the_earlier_ones_for_resuming() {
    let folder = fresh_folder("bench");
    let sizes = ["--vary=record_size_bytes=100,30000", "--topic-config=max.message.bytes=20000"];
    let said = errors(folder.path(), &[STARTED, "--duration=1", sizes[0], sizes[1]]);
    assert!(said.contains("finished loads: 1;"), "{said}");
}

#[test]
fn a_broker_and_a_worker_run_over_pipes_and_leave_nothing() {
    let folder = fresh_folder("bench");
    let (folder, disk) = (folder.path(), folder.path().join("it's $a disk"));
    fs::create_dir(&disk).and_then(|()| fs::write(disk.join("own"), "")).expect("our own folder");
    let path = disk.to_str().expect("our own name");
    let hosts = ["--ssh=sh ssh", "--hosts=a", "--worker-hosts=b", "--host-dir", path];
    let said =
        errors(folder, &[&hosts[..], &["--worker-dir", path, STARTED, "--duration=1"]].concat());
    let target = &result(folder, &said).targets[0];
    assert_eq!(
        (target.delivery.acknowledged, target.delivery.lost + target.unread_records),
        (50, 0)
    );
    let [broker, worker] = &target.hosts[..] else { panic!("{:?}", target.hosts) };
    assert_eq!([&broker.name, &worker.name], ["a", "b"]);
    assert!(
        broker.facts["product"].starts_with("Millrace ") && worker.facts.contains_key("kernel")
    );
    assert!(broker.broker_cpu_s.is_some() && worker.client_cpu_s.is_some());
    assert!(target.broker.contains_key("I/O backend") && !said.contains("this machine leads"));
    let manifest = result(folder, &said).manifest;
    assert_eq!(manifest.host["led_from"], "b");
    assert!(manifest.command.contains(&"--ssh=sh [hidden]".to_owned()), "{manifest:?}");
    eventually("the hosts to clean up", || (files(&disk) == 1).then_some(()));
}

#[test]
fn unusable_hosts_are_named_before_anything_starts() {
    let folder = fresh_folder("bench");
    for (flags, expected) in [
        ("--hosts=a,down1,down2", "(No route to host); host down2 cannot be reached"),
        ("--hosts=a --host-dir=missing", "host a has no writable directory missing"),
        ("--hosts=a --record-size=1GiB --duration=70h", "host a has only "),
        (
            "--targets=millrace+log.retention.ms=-1 --record-size=1GiB --duration=70h",
            "--out has only ",
        ),
        ("--targets=millrace,kafka+num.io.thread=16", "num.io.threads"),
        ("--targets=kafka+heap=lots --dry-run", "heap=6g"),
        ("--hosts=a,b,c", "cannot reach (pass c=ADDRESS)"),
        ("--hosts=a,b", "the targets need 3"),
        ("--hosts=a,b,a", "names a host twice"),
        ("--hosts=-v", "expected [USER@]HOST"),
        ("--hosts=a --targets=millrace+set=log.dirs=data", "choose the disk with --host-dir"),
        ("--worker-hosts=a --targets=millrace", "pass --bootstrap-server or --hosts"),
    ] {
        let flags: Vec<_> = flags.split(' ').chain(["--ssh=sh ssh"]).collect();
        let said = errors(folder.path(), &flags);
        assert!(said.contains(expected), "{flags:?}: {said}");
    }
}
