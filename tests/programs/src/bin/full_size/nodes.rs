//! The brokers, each in a cgroup of its own, and what they use.

use std::{
    fs, io,
    net::SocketAddr,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::{Duration, Instant},
};

use millrace_tests::{
    broker::fresh_folder,
    cgroup::Cgroup,
    cluster::{Cluster, Node},
    imitated::{Model, Volume},
    install::Outcome,
    kernel,
    port::free_port,
};

use crate::Run;

const METRICS: &str = "millrace.metrics.listener";
const ISR_SHRINKS: &str = "millrace_isr_shrinks_total";

/// The size of each imitated volume.
const VOLUME_MIB: u32 = 6 << 10;

/// With their defaults, retention would hardly run before the load ends.
const TIMERS: [(&str, &str); 2] =
    [("log.retention.check.interval.ms", "5000"), ("log.segment.delete.delay.ms", "10000")];

/// The defaults that `--percent` scales down. That of the key maps is the one within 2 GiB.
const SIZES: [(&str, u64); 3] = [
    ("log.segment.bytes", 1 << 30),
    ("offsets.topic.segment.bytes", 100 << 20),
    ("log.cleaner.dedupe.buffer.size", 64 << 20),
];

/// How long a killed node stays down, so that a cluster elects other leaders.
const DOWNTIME: Duration = Duration::from_secs(5);

const START_MAX: Duration = Duration::from_secs(300);

/// A turn of this much CPU time fails the run. No host is slow enough to excuse it.
const TURN_MAX_SECONDS: f64 = 1.0;

/// The measurements of one node.
struct Usage {
    cgroup: Cgroup,
    peak_resident_bytes: u64,
    /// The latest metrics page of each of its processes.
    pages: Vec<String>,
}

impl Usage {
    /// The values of all series that start with `prefix`.
    fn values(&self, prefix: &str) -> impl Iterator<Item = f64> {
        self.pages.iter().flat_map(move |page| values(page, prefix))
    }

    fn sum(&self, prefix: &str) -> f64 {
        self.values(prefix).fold(0.0, |sum, it| sum + it)
    }

    fn longest_turn_seconds(&self) -> f64 {
        self.values("millrace_shard_longest_turn_seconds").fold(0.0, f64::max)
    }

    fn describe(&self) -> String {
        let turns_over = |seconds: &str| {
            self.sum("millrace_shard_long_turn_seconds_count")
                - self.sum(&format!("millrace_shard_long_turn_seconds_bucket{{le=\"{seconds}\""))
        };
        format!(
            "peak {} MiB resident, {} in the cgroup; {:.0} s of CPU; {} compactions; \
             {} ISR shrinks; {} turns over 10 ms, {} over 100 ms, longest {:.0} ms",
            self.peak_resident_bytes >> 20,
            self.cgroup.peak_bytes().map_or("unknown".into(), |it| (it >> 20).to_string()),
            self.sum("process_cpu_seconds_total"),
            self.sum("millrace_compactions_total"),
            self.sum(ISR_SHRINKS),
            turns_over("0.01"),
            turns_over("0.1"),
            1e3 * self.longest_turn_seconds(),
        )
    }
}

/// The running brokers. Field order matters: they end before their cgroups and volumes do.
pub(crate) struct Nodes {
    cluster: Cluster,
    usages: Vec<Usage>,
    volumes: Vec<Volume>,
    peak_disk_bytes: u64,
    peak_connections: f64,
}

impl Nodes {
    /// Starts the brokers of `run`, and waits until they are ready.
    pub(crate) fn start(run: Run, percent: u64) -> Outcome<Self> {
        let (count, limit_bytes, timers) = match run {
            Run::Single => (1, 2 << 30, &TIMERS[..]),
            Run::Cluster | Run::Backlog | Run::BacklogBasic => (3, 2 << 30, &TIMERS[..]),
            Run::Overload => (1, 1 << 30, &TIMERS[..]),
            Run::Counts => (3, 4 << 30, &[][..]),
        };
        let mut cluster = Cluster::configure(&vec!["127.0.0.1"; count], count, timers);
        let (mut usages, mut volumes) = (Vec::new(), Vec::new());
        for node in cluster.nodes() {
            let cgroup = Cgroup::with_memory_limit(limit_bytes).ok_or("cannot limit memory")?;
            cgroup.forbid_swap()?;
            let procs = cgroup.confinement().cgroup_procs.ok_or("no cgroup")?;
            node.launch_with(&["sh", "-c", r#"echo $$ > "$0" && exec "$@""#, procs.to_str()?]);
            configure(node, run, percent);
            if run == Run::BacklogBasic {
                // On the host's disk, each `sync` of another process would stall the volumes.
                let backing = Path::new("/dev/shm");
                volumes.push(Volume::attach(node, Model::BASIC, VOLUME_MIB, backing)?);
            }
            usages.push(Usage { cgroup, peak_resident_bytes: 0, pages: vec![String::new()] });
        }
        let mut nodes =
            Self { cluster, usages, volumes, peak_disk_bytes: 0, peak_connections: 0.0 };
        nodes.cluster.start_all();
        nodes.cluster.wait_for_brokers();
        Ok(nodes)
    }

    pub(crate) fn bootstrap(&self) -> String {
        self.cluster.bootstrap()
    }

    pub(crate) fn address(&mut self, id: i32) -> SocketAddr {
        self.cluster.node(id).address()
    }

    /// The CPU time of each node's current process.
    pub(crate) fn cpu_us(&mut self) -> io::Result<Vec<u64>> {
        self.cluster.nodes().iter().map(|node| kernel::cpu_us(node.pid())).collect()
    }

    /// The long turns of all shards up to the last sample.
    pub(crate) fn long_turns(&self) -> f64 {
        self.usages.iter().map(|it| it.sum("millrace_shard_long_turn_seconds_count")).sum()
    }

    /// Measures all nodes. Fails if one has ended.
    pub(crate) fn sample(&mut self) -> Outcome<()> {
        self.check_alive()?;
        let mut disk_bytes =
            self.volumes.iter().map(Volume::backing_bytes).sum::<io::Result<u64>>()?;
        let mut connections = 0.0;
        for (node, usage) in self.cluster.nodes().iter().zip(&mut self.usages) {
            // This process serves the volumes, so it must not use their files.
            if self.volumes.is_empty() {
                disk_bytes += allocated_bytes(node.data_dir());
            }
            let resident_bytes = kernel::peak_resident_bytes(node.pid()).unwrap_or(0);
            usage.peak_resident_bytes = usage.peak_resident_bytes.max(resident_bytes);
            if let (Ok(page), Some(latest)) = (scrape(node), usage.pages.last_mut()) {
                connections += values(&page, "millrace_connections{").sum::<f64>();
                *latest = page;
            }
        }
        self.peak_disk_bytes = self.peak_disk_bytes.max(disk_bytes);
        self.peak_connections = self.peak_connections.max(connections);
        Ok(())
    }

    fn check_alive(&mut self) -> Outcome<()> {
        for (id, usage) in (1..).zip(&self.usages) {
            let has_exited = self.cluster.node(id).has_exited();
            if usage.cgroup.oom_kills() > 0 {
                return Err(format!("node {id} was killed for exceeding its memory limit").into());
            }
            if has_exited {
                return Err(format!("node {id} has exited").into());
            }
        }
        Ok(())
    }

    /// Returns how long the node took to become ready again.
    pub(crate) fn kill_and_restart(&mut self, id: i32) -> Outcome<Duration> {
        self.cluster.node(id).kill();
        self.usages[usize::try_from(id - 1)?].pages.push(String::new());
        thread::sleep(DOWNTIME);
        let started = Instant::now();
        self.cluster.node(id).spawn();
        while !self.cluster.node(id).latest_log().contains(" ready on ") {
            self.check_alive()?;
            if started.elapsed() > START_MAX {
                return Err(format!("node {id} is not ready after {START_MAX:?}").into());
            }
            thread::sleep(Duration::from_millis(100));
        }
        Ok(started.elapsed())
    }

    /// The measurements so far, with a line for each node.
    pub(crate) fn summary(&self) -> String {
        let nodes = (1..).zip(&self.usages).map(|(id, it)| format!("node {id}: {}", it.describe()));
        format!(
            "{}\npeak {:.1} GB on disk, {} connections",
            nodes.collect::<Vec<_>>().join("\n"),
            self.peak_disk_bytes as f64 / 1e9,
            self.peak_connections,
        )
    }

    /// Checks what the clients cannot see, or hide with retries.
    pub(crate) fn check_metrics(&mut self, run: Run) -> Outcome<()> {
        for (node, usage) in self.cluster.nodes().iter().zip(&mut self.usages) {
            usage.pages.pop();
            usage.pages.push(scrape(node)?);
        }
        let (connections_min, failures) = match run {
            Run::Overload => (1000.0, "millrace_request_errors_total{api=\"Produce\""),
            Run::Backlog | Run::BacklogBasic => (0.0, ISR_SHRINKS),
            Run::Counts => (0.0, "millrace_compaction_failures_total"),
            _ => (500.0, "millrace_compaction_failures_total"),
        };
        if self.peak_connections < connections_min {
            return Err(format!("there were only {} connections", self.peak_connections).into());
        }
        if self.usages.iter().any(|it| it.longest_turn_seconds() > TURN_MAX_SECONDS) {
            return Err(format!("a shard's turn took over {TURN_MAX_SECONDS} s").into());
        }
        for series in [failures, "millrace_connections_refused_total"] {
            if self.usages.iter().any(|it| it.sum(series) > 0.0) {
                return Err(format!("a series that starts with {series} is not zero").into());
            }
        }
        Ok(())
    }

    /// Copies the logs and the last metrics to a folder that stays.
    pub(crate) fn keep_logs(&mut self) -> Outcome<PathBuf> {
        let folder = fresh_folder("full-size-logs").keep();
        for (id, usage) in (1..).zip(&self.usages) {
            fs::write(folder.join(format!("node-{id}.log")), self.cluster.node(id).log())?;
            fs::write(folder.join(format!("node-{id}.metrics")), usage.pages.concat())?;
        }
        Ok(folder)
    }
}

fn configure(node: &mut Node, run: Run, percent: u64) {
    node.set(METRICS, &format!("127.0.0.1:{}", free_port()));
    node.unset("millrace.shards");
    if run == Run::Cluster || run.is_backlog() {
        node.set("min.insync.replicas", "2");
        // Three copies of the replaced or deleted segments would need too much disk.
        node.set("log.segment.delete.delay.ms", "0");
    } else if run != Run::Counts {
        for name in ["process.roles", "controller.quorum.voters", "controller.listener.names"] {
            node.unset(name);
        }
        node.set("listeners", &format!("PLAINTEXT://{}", node.address()));
    }
    if percent < 100 {
        for (name, bytes) in SIZES {
            node.set(name, &(bytes * percent / 100).to_string());
        }
    }
}

fn scrape(node: &Node) -> Outcome<String> {
    let mut curl = Command::new("curl");
    curl.args(["-sSf", "--noproxy", "*", "--max-time", "20"]);
    let output = curl.arg(format!("http://{}/metrics", node.setting(METRICS))).output()?;
    if !output.status.success() {
        return Err(format!("no metrics: {}", String::from_utf8_lossy(&output.stderr)).into());
    }
    Ok(String::from_utf8(output.stdout)?)
}

fn values(page: &str, prefix: &str) -> impl Iterator<Item = f64> {
    let series = page.lines().filter(move |line| line.starts_with(prefix));
    series.filter_map(|line| line.rsplit_once(' ')?.1.parse().ok())
}

/// The disk space of the files below `folder`, which may come and go meanwhile.
fn allocated_bytes(folder: &Path) -> u64 {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(it) if it.is_dir() => allocated_bytes(&entry.path()),
        other => other.map_or(0, |it| it.blocks() * 512),
    };
    entries.map(size).sum()
}
