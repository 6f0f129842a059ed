//! A broker under a CPU quota, under a memory limit, and on a chosen list of CPUs.

use std::{
    fs,
    io::{BufRead, BufReader},
    process::Stdio,
};

use millrace_engine::io::allowed_cpus;
use millrace_tests::{
    broker::{self, Broker, Options},
    cgroup::Cgroup,
    cluster::eventually,
    kernel::{self, Signal},
    wire::Connection,
};

const MIB: usize = 1 << 20;

fn options_in(cgroup: &Cgroup) -> Options {
    Options { confinement: cgroup.confinement(), ..Options::default() }
}

fn cpu_list_of(status_path: &str) -> Option<String> {
    let status = fs::read_to_string(status_path).ok()?;
    let list = status.lines().find_map(|line| line.strip_prefix("Cpus_allowed_list:"))?;
    Some(list.trim().to_owned())
}

/// The CPU list of each thread whose name starts with `prefix`.
fn cpus_of_threads(broker: &Broker, prefix: &str) -> Vec<String> {
    let threads = fs::read_dir(format!("/proc/{}/task", broker.pid())).expect("it runs");
    let lists = threads.flatten().filter_map(|thread| {
        let name = fs::read_to_string(thread.path().join("comm")).ok()?;
        let status = format!("{}/status", thread.path().display());
        cpu_list_of(&status).filter(|_| name.starts_with(prefix))
    });
    lists.collect()
}

/// Waits until the shards have these CPU lists, in any order. A new thread has its parent's name
/// until it sets its own, so for a moment a shard's helper looks like another shard.
fn expect_shards_on(broker: &Broker, expected: &[&str]) {
    eventually(&format!("the shards run on {expected:?}"), || {
        let mut shards = cpus_of_threads(broker, "shard-");
        shards.sort_by_key(|list| list.parse::<usize>().ok());
        (shards == expected).then_some(())
    });
}

#[test]
fn a_cpu_quota_sets_the_shard_count_and_prevents_pinning() {
    let Some(cgroup) = Cgroup::with_cpu_quota(90) else { return };
    let mut broker = Broker::start(options_in(&cgroup));
    let all_cpus = cpu_list_of("/proc/thread-self/status").expect("the kernel reports it");
    expect_shards_on(&broker, &[&all_cpus]);
    broker.stop(Signal::Terminate);
    assert!(broker.log().contains("CPU quota of 0.9"), "{}", broker.log());
}

/// Kubernetes can give a container exclusive CPUs and a quota of the same size.
#[test]
fn a_cpu_quota_that_covers_all_cpus_keeps_the_shards_pinned() {
    let cpus = allowed_cpus().expect("known");
    let Some(two) = cpus.get(..2).filter(|_| broker::cores() >= 2) else { return };
    let Some(cgroup) = Cgroup::with_cpu_quota(200) else { return };
    let list = format!("{},{}", two[0], two[1]);
    let mut broker = Broker::start(options_in(&cgroup).with("millrace.cpu.list", &list));
    expect_shards_on(&broker, &list.split(',').collect::<Vec<_>>());
    broker.stop(Signal::Terminate);
    assert!(!broker.log().contains("not pinned"), "{}", broker.log());
}

#[test]
fn a_cpu_quota_keeps_every_per_core_listener() {
    let Some(cgroup) = Cgroup::with_cpu_quota(90) else { return };
    // With port 0, the kernel picks a free port for each listener.
    let mut command = broker::millrace(broker::binary());
    let folder = broker::fresh_folder("per-core");
    command.args(["serve", "--listeners", "per-core", "--listen", "127.0.0.1:0", "--data-dir"]);
    command.arg(folder.path()).stderr(Stdio::piped());
    cgroup.confinement().apply(&mut command);
    kernel::end_with_parent(&mut command);
    let mut process = command.spawn().expect("it starts");
    let stderr = BufReader::new(process.stderr.take().expect("piped"));
    let mut lines = stderr.lines().map_while(Result::ok);
    let ready = lines.find(|line| line.contains(" ready on ")).unwrap_or_default();
    process.kill().expect("our own child");
    process.wait().expect("our own child");
    let cpus = allowed_cpus().expect("known").len();
    assert_eq!(ready.matches("127.0.0.1:").count(), cpus.min(8), "{ready}");
}

/// With the default budgets, the cached tail of the log alone takes 128 MiB.
#[test]
fn a_broker_stays_within_a_small_memory_limit() {
    const RECORDS: i64 = 300;
    let Some(cgroup) = Cgroup::with_memory_limit(112 << 20) else { return };
    let broker = Broker::start(options_in(&cgroup).with_shards(1));
    let mut link = Connection::open(broker.address()).expect("it answers");
    link.create_topic("t", 1).expect("created");
    let value = vec![7; MIB / 2];
    for offset in 0..RECORDS {
        assert_eq!(link.produce("t", 0, &value).expect("the broker is alive"), offset);
    }
    for offset in 0..RECORDS {
        assert!(link.fetch("t", 0, offset).expect("the broker is alive").len() > value.len());
    }
    let peak_bytes = kernel::peak_data_bytes(broker.pid()).expect("it runs");
    assert!(peak_bytes < 48 << 20, "{peak_bytes}");
}

#[test]
fn a_batch_larger_than_the_reduced_buffers_is_stored_and_read_from_disk() {
    let Some(cgroup) = Cgroup::with_memory_limit(256 << 20) else { return };
    let mut broker = Broker::start(options_in(&cgroup).with_shards(1));
    let mut link = Connection::open(broker.address()).expect("it answers");
    link.create_topic_with("t", 1, &[("max.message.bytes", "104857600")]).expect("created");
    let value = vec![7; 40 * MIB];
    assert_eq!(link.produce("t", 0, &value).expect("accepted"), 0);
    broker.stop(Signal::Terminate);
    assert!(broker.log().contains("each shard has 32 MiB of buffers"), "{}", broker.log());
    broker.restart();
    let mut link = Connection::open(broker.address()).expect("it answers");
    assert!(link.fetch("t", 0, 0).expect("served").ends_with(&[7, 7, 0]), "the whole record");
}

#[test]
fn the_cpu_list_confines_the_shards_and_the_other_threads() {
    let last = allowed_cpus().expect("known").pop().expect("there is a CPU").to_string();
    let arguments = vec!["--cpu-list".to_owned(), last.clone()];
    let broker = Broker::start(Options { arguments, ..Options::default() });
    expect_shards_on(&broker, &[&last]);
    let others = cpus_of_threads(&broker, "");
    assert!(others.len() > 1 && others.iter().all(|list| *list == last), "{others:?}");
}

#[test]
fn a_cpu_list_that_cannot_be_used_stops_the_startup_with_the_reason() {
    for (list, reason) in [("3-1", "ends before it starts"), ("0-1023", "may only use CPUs")] {
        let options = Options::default().with("millrace.cpu.list", list);
        let failed = Broker::try_start(options).expect_err("the list is rejected");
        assert_eq!(failed.stderr.lines().count(), 1, "{}", failed.stderr);
        let is_clear =
            failed.stderr.contains("millrace.cpu.list") && failed.stderr.contains(reason);
        assert!(is_clear, "{}", failed.stderr);
    }
}
