//! Which CPUs the shards and the other threads get, on made-up hosts and in real brokers.
//!
//! A real broker sees its made-up `/sys` in a private mount namespace, and has two real CPUs.

use std::{collections::BTreeMap, fs};

use millrace_engine::{
    config::CpuList,
    io::{
        allowed_cpus,
        topology::{Topology, parse_cpus},
    },
};
use millrace_tests::{
    broker::may_use_io_uring,
    cluster::{Cluster, Node, eventually},
    cluster_admin::STEADY,
    kernel::{self, Signal},
    mount::may_mount_with,
};
use tempfile::TempDir;

/// The files under `/sys/devices/system`.
type Files = BTreeMap<String, String>;

fn text(cpus: &[usize]) -> String {
    CpuList::from_iter(cpus.iter().copied()).to_string()
}

/// A host whose CPUs have the NUMA node and the core that `place` returns.
fn host(cpus: usize, place: impl Fn(usize) -> (usize, usize)) -> Files {
    let all = |is_in: &dyn Fn(&usize) -> bool| text(&Vec::from_iter((0..cpus).filter(is_in)));
    let nodes: Vec<usize> = (0..cpus).map(|cpu| place(cpu).0).collect();
    let mut files = Files::from([("cpu/online".into(), all(&|_| true))]);
    files.insert("node/online".into(), text(&nodes));
    for (cpu, node) in nodes.iter().enumerate() {
        let siblings = all(&|other| place(*other) == place(cpu));
        files.insert(format!("cpu/cpu{cpu}/topology/thread_siblings_list"), siblings);
        files.insert(format!("node/node{node}/cpulist"), all(&|other| nodes[*other] == *node));
    }
    files
}

/// Two sockets with CPUs 0-15 and their SMT siblings 16-31.
fn two_sockets() -> Files {
    host(32, |cpu| (cpu % 16 / 8, cpu % 16))
}

fn topology(files: &Files) -> Topology {
    Topology::read(&|path| files.get(path.trim_start_matches("/sys/devices/system/")).cloned())
}

fn divide(files: &Files, cpus: &str, shards: usize, near: usize) -> Vec<String> {
    let shares = topology(files).divide(&parse_cpus(cpus).expect("a list"), shards, near);
    shares.iter().map(|share| text(share)).collect()
}

#[test]
fn shards_divide_the_cores_and_stay_on_one_numa_node() {
    let files = two_sockets();
    let quarters = ["0-3,16-19", "4-7,20-23", "8-11,24-27", "12-15,28-31"];
    assert_eq!(divide(&files, "0-31", 4, 0), quarters);
    assert_eq!(divide(&files, "0-31", 1, 3), ["0-7,16-23"]);
    assert_eq!(divide(&files, "0-31", 1, 25), ["8-15,24-31"]);
    assert_eq!(divide(&files, "2-3,18-19", 2, 0), ["2,18", "3,19"]);
    assert_eq!(divide(&files, "2-3,18-19", 3, 0), ["2", "3,19", "18"]);
    assert_eq!(divide(&files, "0-31", 18, 0)[16..], ["16", "24"], "one more on each node");
    let adjacent_siblings = host(4, |cpu| (0, cpu / 2));
    assert_eq!(divide(&adjacent_siblings, "0-3", 2, 0), ["0-1", "2-3"]);
    assert_eq!(divide(&adjacent_siblings, "0-3", 4, 0), ["0", "2", "1", "3"]);
}

#[test]
fn every_number_of_shards_gets_separate_cpus_and_whole_cores_first() {
    let layouts: [fn(usize) -> (usize, usize); 5] = [
        |cpu| (cpu % 12 / 6, cpu % 12),
        |cpu| (cpu % 2, cpu % 12),
        |cpu| (cpu / 8 * 8, cpu / 4),
        |cpu| (0, if cpu < 16 { cpu / 2 } else { cpu }),
        |cpu| (usize::from(cpu > 2), cpu),
    ];
    for (layout, place) in layouts.into_iter().enumerate() {
        let topology = topology(&host(24, place));
        for cpus in ["0-23", "1-20", "0,3-5,12,17-19"].map(|it| parse_cpus(it).expect("a list")) {
            let cores: CpuList = cpus.iter().map(|cpu| place(*cpu).1).collect();
            for shards in 1..=cpus.len() {
                let shares = topology.divide(&cpus, shards, shards);
                let case = format!("layout {layout}: {shares:?}");
                assert_eq!(shares.len(), shards, "{case}");
                let mut used = shares.concat();
                used.sort_unstable();
                assert!(used.is_sorted_by(|a, b| a < b), "a CPU is shared in {case}");
                assert!(used.iter().all(|cpu| cpus.contains(cpu)), "{case}");
                let on_one_node =
                    |it: &Vec<usize>| it.iter().all(|c| place(*c).0 == place(it[0]).0);
                assert!(shares.iter().all(on_one_node), "{case}");
                let firsts: CpuList = shares.iter().map(|share| place(share[0]).1).collect();
                assert_eq!(firsts.as_slice().len(), shards.min(cores.as_slice().len()), "{case}");
            }
        }
    }
}

#[test]
fn isolated_cpus_come_first_and_a_shard_gets_only_one() {
    for file in ["cpu/isolated", "/sys/fs/cgroup/cpuset.cpus.isolated"] {
        let mut files = two_sockets();
        files.insert(file.into(), "2-3,18-19\n".into());
        assert_eq!(divide(&files, "0-3,16-19", 2, 0), ["2", "3"]);
        assert_eq!(divide(&files, "0-3", 3, 0), ["0-1", "2", "3"]);
    }
}

#[test]
fn a_missing_or_malformed_sys_means_plain_cpus() {
    for bad in ["", "(null)", "3-1", "0-99999999999", "1,0"] {
        let files = two_sockets().into_keys().map(|name| (name, bad.to_owned())).collect();
        assert_eq!(divide(&files, "0-3", 2, 0), ["0-1", "2-3"], "{bad}");
    }
    assert_eq!(divide(&Files::new(), "0-3", 2, 0), ["0-1", "2-3"]);
}

/// Two CPUs of this host, if the test can run here.
fn two_cpus() -> Option<[usize; 2]> {
    let cpus = allowed_cpus().expect("known");
    let has_quota = millrace_tests::broker::cores() < cpus.len();
    let two = cpus.first_chunk().copied().filter(|_| !has_quota);
    if two.is_none() {
        println!("not run: needs two CPUs and no quota");
    }
    two.filter(|_| may_mount_with(&["unshare", "taskset"]))
}

/// A running cluster that has stored a record.
struct Brokers {
    cluster: Cluster,
    _system: TempDir,
}

impl Brokers {
    /// Starts `nodes` with one shard each, which inherit `cpus` and see only `files` in
    /// `/sys/devices/system`.
    fn start(
        nodes: usize,
        cpus: &[usize],
        files: &[(&str, &[usize])],
        settings: &[(&str, &str)],
    ) -> Self {
        let system = tempfile::tempdir().expect("a directory");
        for (name, list) in files {
            let path = system.path().join(name);
            fs::create_dir_all(path.parent().expect("it has one")).expect("created");
            fs::write(path, text(list) + "\n").expect("written");
        }
        let script = r#"mount --bind "$0" /sys/devices/system && exec taskset -c "$@""#;
        let (folder, cpus) = (system.path().to_string_lossy().into_owned(), text(cpus));
        let settings = [&STEADY[..], settings].concat();
        let mut cluster = Cluster::configure(&vec!["127.0.0.1"; nodes], nodes, &settings);
        for node in cluster.nodes() {
            node.launch_with(&["unshare", "--mount", "sh", "-c", script, &folder, &cpus]);
        }
        cluster.start_all();
        cluster.wait_for_brokers();
        cluster.create_topic("t", &[&[1]], &[]);
        cluster.append("t", &[("key", "value")]);
        Self { cluster, _system: system }
    }

    fn node(&mut self) -> &mut Node {
        self.cluster.node(1)
    }

    /// Waits until the broker's shard is on `shard`, and every other thread on `others`. A new
    /// thread has the CPUs of its parent until it first runs.
    fn expect(&mut self, shard: usize, others: usize) {
        let pid = self.node().pid();
        let on = |cpu: usize| {
            let threads = threads(pid).into_iter().filter(|(_, cpus)| *cpus != cpu.to_string());
            threads.collect::<Vec<_>>()
        };
        let expected = [("shard-0".to_owned(), shard.to_string())];
        let expected = if shard == others { &[][..] } else { &expected };
        let what = format!("only {expected:?} is off CPU {others}, not {:?}", on(others));
        eventually(&what, || (on(others) == expected).then_some(()));
    }
}

/// The name and the CPUs of each thread, also of io_uring's workers.
fn threads(pid: u32) -> Vec<(String, String)> {
    let tasks = fs::read_dir(format!("/proc/{pid}/task")).expect("it runs");
    let read = |task: fs::DirEntry| {
        let status = fs::read_to_string(task.path().join("status")).ok()?;
        let field = |name| status.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
        Some((field("Name:")?.to_owned(), field("Cpus_allowed_list:")?.to_owned()))
    };
    tasks.flatten().filter_map(read).collect()
}

#[test]
fn brokers_with_fewer_shards_than_cpus_are_not_all_pinned_to_the_first() {
    let Some(cpus) = two_cpus() else { return };
    let mut brokers = Brokers::start(3, &cpus, &[("cpu/online", &cpus)], &[]);
    for node in brokers.cluster.nodes() {
        let mut shards = threads(node.pid());
        shards.retain(|(name, _)| name == "shard-0");
        assert!(!shards.is_empty() && shards.iter().all(|it| it.1 == text(&cpus)), "{shards:?}");
    }
}

#[test]
fn the_cpu_list_may_name_a_cpu_outside_the_inherited_affinity() {
    let Some([first, second]) = two_cpus() else { return };
    let list = second.to_string();
    Brokers::start(1, &[first], &[], &[("millrace.cpu.list", &list)]).expect(second, second);
}

#[test]
fn only_the_shard_runs_on_an_isolated_cpu() {
    let Some([first, second]) = two_cpus() else { return };
    let list = second.to_string();
    for (file, setting) in [
        ("cpu/isolated", ("millrace.io.backend", "auto")),
        ("cpu/isolated", ("millrace.io.backend", "epoll")),
        ("cpu/nohz_full", ("millrace.executor", "glommio")),
    ] {
        if setting.1 == "glommio" && !may_use_io_uring() {
            continue;
        }
        let executor = ("millrace.executor", "native");
        let settings = [("millrace.cpu.list", list.as_str()), executor, setting];
        let mut brokers = Brokers::start(1, &[first], &[(file, &[second])], &settings);
        brokers.expect(second, first);
        brokers.node().stop(Signal::Terminate);
        let line = format!("isolated CPUs {second}, and the other threads run on CPUs {first}");
        assert!(brokers.node().log().contains(&line), "{}", brokers.node().log());
    }
}

#[test]
fn an_inherited_isolated_cpu_is_used_only_if_someone_chose_it() {
    let Some(cpus @ [first, second]) = two_cpus() else { return };
    // The kernel may grant more CPUs than these two, and those count as isolated here.
    let isolated: Vec<usize> = (0..1024).filter(|cpu| *cpu != second).collect();
    let files = [("cpu/online", &cpus[..]), ("cpu/isolated", &isolated)];
    Brokers::start(1, &[first], &files, &[]).expect(first, second);
    Brokers::start(1, &cpus, &files, &[]).expect(second, second);
}

#[test]
fn a_broker_with_only_isolated_cpus_starts_with_a_warning() {
    let Some([first, _]) = two_cpus() else { return };
    let mut brokers =
        Brokers::start(1, &[first], &[("cpu/isolated", &Vec::from_iter(0..1024))], &[]);
    brokers.expect(first, first);
    brokers.node().stop(Signal::Terminate);
    assert!(brokers.node().log().contains("the cpuset has only isolated CPUs"));
}

#[test]
fn memory_stays_on_its_numa_node_unless_the_operator_has_set_a_policy() {
    let Some(cpus @ [first, second]) = two_cpus() else { return };
    let policy_of = |process: &str| {
        let maps = fs::read_to_string(format!("/proc/{process}/numa_maps")).unwrap_or_default();
        maps.split_whitespace().nth(1).unwrap_or_default().to_owned()
    };
    let policy_of_broker = || {
        let files: [(&str, &[usize]); 3] = [
            ("node/online", &[0, 1]),
            ("node/node0/cpulist", &[first]),
            ("node/node1/cpulist", &[second]),
        ];
        let mut brokers = Brokers::start(1, &cpus, &files, &[]);
        policy_of(&brokers.node().pid().to_string())
    };
    let has_default = policy_of("thread-self") == "default";
    let with_policy = || kernel::interleave_memory().ok().map(|()| policy_of_broker());
    let interleaved =
        std::thread::scope(|scope| scope.spawn(with_policy).join().expect("no panic"));
    let Some(interleaved) = interleaved.filter(|_| has_default) else {
        return println!("not run: needs NUMA memory policies, and none set");
    };
    assert_eq!(interleaved, "interleave:0");
    assert_eq!(policy_of_broker(), "local");
}
