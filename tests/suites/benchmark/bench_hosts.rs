//! `millrace bench` with several brokers, workers and hosts, and runs that are resumed.
//!
//! A script stands in for `ssh` here. `bench/tests/check-ssh` uses the real one.

use std::{
    fs,
    io::{BufRead, BufReader, Read},
    path::Path,
    process::{Child, Command, Stdio},
};

use millrace_bench::result::RunFigures;
use millrace_tests::{
    broker::{binary, fresh_folder, millrace},
    cluster::{Cluster, eventually},
    kernel,
};

const SECRET: &str = concat!("--secret-file=", env!("CARGO_MANIFEST_DIR"), "/../rustfmt.toml");
const STARTED: &str = "--targets=millrace+shards=1";

/// Runs the remote command here, after a login message. Hosts named `down*` fail.
const SSH: &str = "while [ $1 != -- ]; do shift; done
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

fn result(folder: &Path, errors: &str) -> RunFigures {
    RunFigures::read(&folder.join("out")).unwrap_or_else(|cause| panic!("{cause}: {errors}"))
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
    eventually("the hosts to clean up", || (files(&disk) == 1).then_some(()));
}

#[test]
fn unusable_hosts_are_named_before_anything_starts() {
    let folder = fresh_folder("bench");
    for (flags, expected) in [
        ("--hosts=a,down1,down2", "(No route to host); host down2 cannot be reached"),
        ("--hosts=a --host-dir=missing", "host a has no writable directory missing"),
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
