//! `millrace dev-cluster`: several real nodes on loopback, each a process with its own settings
//! file, so that they can be killed and restarted like those of a real cluster.

use std::{
    fs::{self, File},
    io::{Read, Seek, SeekFrom},
    net::TcpListener,
    path::{self, Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::Duration,
};

use clap::Args;

use crate::{
    failure::{Failure, Outcome},
    output::Output,
    signal,
};

const POLL: Duration = Duration::from_millis(20);

/// How far a node's controller port is above its client port.
const CONTROLLER_PORT_OFFSET: u16 = 100;

/// How far a node's metrics port is above its client port.
const METRICS_PORT_OFFSET: u16 = 50;

/// The same for its schema registry, unless the client ports are the default ones.
const REGISTRY_PORT_OFFSET: u16 = 75;

const DEFAULT_PORT: u16 = 9092;

/// The port at which clients expect a schema registry.
const DEFAULT_REGISTRY_PORT: u16 = 8081;

const REGISTRY: &str = "millrace.registry.listener";

/// Start a cluster on this machine, and stop it with Ctrl-C
#[derive(Debug, Args)]
pub(crate) struct DevCluster {
    /// Number of nodes, each a broker and a controller
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(2..=9))]
    nodes: u16,
    /// Client port of the first node; the others follow. Metrics ports are 50 higher, and
    /// controller ports 100. Schema registry ports start at 8081, or with another --port 75 higher
    #[arg(long, default_value_t = DEFAULT_PORT)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=65_400))]
    port: u16,
    /// Directory for the nodes' settings, logs and data; a later run continues with it
    #[arg(long, value_name = "DIR", default_value = "millrace-cluster")]
    data_dir: PathBuf,
    /// Let the console change things, such as offsets and topics, and turn the audit log on
    #[arg(long)]
    console_changes: bool,
    /// Override one setting of every node; may be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    set: Vec<String>,
}

struct Node {
    id: u16,
    /// `None` once its exit has been reported.
    process: Option<Child>,
    settings: PathBuf,
    log: PathBuf,
    /// Where this run begins in the log.
    log_start: u64,
    /// The address of its schema registry, unless that is off or `--set` has moved it.
    registry: Option<String>,
}

fn about(path: &Path) -> impl Fn(std::io::Error) -> Failure {
    move |error| Failure::line(format!("{}: {error}", path.display()))
}

impl DevCluster {
    /// Runs the nodes until SIGINT or SIGTERM, or until all have ended.
    pub(crate) fn run(self) -> Outcome {
        if let Some(wrong) = self.set.iter().find(|it| !it.contains('=') || it.contains('\n')) {
            return Err(Failure::line(format!("--set {wrong}: write it as NAME=VALUE")));
        }
        let stop = signal::flag()
            .map_err(|error| Failure::line(format!("cannot install signal handlers: {error}")))?;
        let mut nodes = Vec::new();
        let started = (1..=self.nodes).try_for_each(|id| self.start(id).map(|it| nodes.push(it)));
        let outcome = started.and_then(|()| self.supervise(&mut nodes, &stop));
        let processes: Vec<_> = nodes.into_iter().filter_map(|node| node.process).collect();
        processes.iter().for_each(crate::daemon::terminate);
        processes.into_iter().for_each(|mut process| drop(process.wait()));
        outcome
    }

    fn address(&self, id: u16, offset: u16) -> String {
        format!("127.0.0.1:{}", self.port + offset + id - 1)
    }

    /// `None` if `--set` decides, or if the port is taken. The cluster is useful without it.
    fn registry_address(&self, id: u16) -> Option<String> {
        if self.set.iter().any(|given| given.trim().starts_with(REGISTRY)) {
            return None;
        }
        let address = match self.port {
            DEFAULT_PORT => format!("127.0.0.1:{}", DEFAULT_REGISTRY_PORT + id - 1),
            _ => self.address(id, REGISTRY_PORT_OFFSET),
        };
        let is_free = TcpListener::bind(&address).inspect_err(|error| {
            millrace_engine::notice!(
                "millrace: node {id} has no schema registry: {address}: {error}"
            );
        });
        is_free.is_ok().then_some(address)
    }

    fn properties(&self, id: u16, data: &Path, registry: Option<&str>) -> String {
        let voter = |id| format!("{id}@{}", self.address(id, CONTROLLER_PORT_OFFSET));
        let voters: Vec<_> = (1..=self.nodes).map(voter).collect();
        let (clients, peers) = (self.address(id, 0), self.address(id, CONTROLLER_PORT_OFFSET));
        let replicas = self.nodes.min(3);
        let mut lines = vec![
            "process.roles=broker,controller".to_owned(),
            format!("node.id={id}"),
            format!("controller.quorum.voters={}", voters.join(",")),
            "controller.listener.names=CONTROLLER".to_owned(),
            format!("listeners=PLAINTEXT://{clients},CONTROLLER://{peers}"),
            format!("log.dirs={}", data.display()),
            format!("millrace.metrics.listener={}", self.address(id, METRICS_PORT_OFFSET)),
            "millrace.console.records.enable=true".to_owned(),
            format!("default.replication.factor={replicas}"),
            format!("min.insync.replicas={}", replicas - 1),
            "leader.imbalance.check.interval.seconds=10".to_owned(),
            // Each node would otherwise start a shard on every CPU.
            "millrace.shards=1".to_owned(),
            "millrace.spin.us=0".to_owned(),
        ];
        lines.extend(registry.map(|address| format!("{REGISTRY}={address}")));
        lines.extend(self.console_changes.then(|| "millrace.console.changes.enable=true".into()));
        let name = |line: &str| line.split('=').next().unwrap_or_default().trim().to_owned();
        lines.retain(|line| self.set.iter().all(|given| name(given) != name(line)));
        // A console that has been moved may be open to other hosts.
        if self.set.iter().any(|given| name(given) == "millrace.metrics.listener") {
            lines.retain(|line| name(line) != "millrace.console.records.enable");
        }
        lines.iter().chain(&self.set).map(|line| line.replace('\\', "\\\\") + "\n").collect()
    }

    /// The first node's console, unless `--set` has moved it or turned it off.
    fn console_address(&self) -> Option<String> {
        let names = ["millrace.metrics.listener", "millrace.console.enable"];
        let is_changed = |given: &String| names.iter().any(|name| given.trim().starts_with(name));
        (!self.set.iter().any(is_changed)).then(|| self.address(1, METRICS_PORT_OFFSET))
    }

    fn start(&self, id: u16) -> Outcome<Node> {
        let folder = self.data_dir.join(format!("node-{id}"));
        let (settings, log) = (folder.join("server.properties"), folder.join("server.log"));
        if !folder.exists() {
            millrace_engine::io::file::check_mounted(&folder).map_err(about(&folder))?;
        }
        fs::create_dir_all(&folder).map_err(about(&folder))?;
        let data = path::absolute(folder.join("data")).map_err(about(&folder))?;
        let registry = self.registry_address(id);
        fs::write(&settings, self.properties(id, &data, registry.as_deref()))
            .map_err(about(&settings))?;
        let file = File::options().append(true).create(true).open(&log).map_err(about(&log))?;
        let log_start = file.metadata().map_err(about(&log))?.len();
        let program = std::env::current_exe().map_err(about(Path::new("/proc/self/exe")))?;
        let mut command = Command::new(&program);
        command.args(["serve", "--config"]).arg(&settings).stdin(Stdio::null());
        let process =
            command.stdout(Stdio::null()).stderr(file).spawn().map_err(about(&program))?;
        Ok(Node { id, process: Some(process), settings, log, log_start, registry })
    }

    fn supervise(&self, nodes: &mut [Node], stop: &AtomicBool) -> Outcome {
        while !nodes.iter().all(|node| node.said().contains(" ready on ")) {
            if let Some(at) = nodes.iter_mut().position(Node::has_just_ended) {
                let (node, said) = (&nodes[at], nodes[at].said());
                let reason =
                    said.lines().last().unwrap_or_default().trim_start_matches("millrace: ");
                return Err(Failure::line(format!("node {} did not start: {reason}", node.id)));
            }
            if stop.load(Ordering::Acquire) {
                return Ok(());
            }
            thread::sleep(POLL);
        }
        crate::serve::warn_if_unoptimized();
        let mut out = Output::new();
        for node in &*nodes {
            let (id, address, log) = (node.id, self.address(node.id, 0), node.log.display());
            let pid = node.process.as_ref().map_or(0, Child::id);
            out.line(&format!("node {id}  {address}  pid {pid}  log {log}"))?;
        }
        let addresses: Vec<_> = nodes.iter().map(|node| self.address(node.id, 0)).collect();
        out.line(&format!(
            "The cluster is ready on {}. Stop it with Ctrl-C.",
            addresses.join(",")
        ))?;
        if let Some(address) = nodes.iter().find_map(|node| node.registry.as_ref()) {
            out.line(&format!("The schema registry is at http://{address}"))?;
        }
        if let Some(address) = self.console_address() {
            out.line(&format!("The console is at http://{address}/"))?;
        }
        out.flush()?;
        while !stop.load(Ordering::Acquire) && nodes.iter().any(|node| node.process.is_some()) {
            for node in nodes.iter_mut() {
                if node.has_just_ended() && !stop.load(Ordering::Acquire) {
                    let (id, settings) = (node.id, node.settings.display());
                    out.line(&format!(
                        "Node {id} has ended. To restart it: millrace serve {settings}"
                    ))?;
                    out.flush()?;
                }
            }
            thread::sleep(POLL * 5);
        }
        Ok(())
    }
}

impl Node {
    fn has_just_ended(&mut self) -> bool {
        self.process.take_if(|process| !matches!(process.try_wait(), Ok(None))).is_some()
    }

    /// What it has logged in this run.
    fn said(&self) -> String {
        let mut bytes = Vec::new();
        let _missing_means_nothing_yet = File::open(&self.log).and_then(|mut file| {
            file.seek(SeekFrom::Start(self.log_start))?;
            file.read_to_end(&mut bytes)
        });
        String::from_utf8_lossy(&bytes).into_owned()
    }
}
