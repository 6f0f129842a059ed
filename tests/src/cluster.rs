//! A cluster of real `millrace serve` processes, each with its own settings file.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    net::SocketAddr,
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    time::{Duration, Instant},
};

use tempfile::TempDir;

use crate::{
    broker::{binary, fresh_folder, millrace},
    kernel::{self, Signal},
    port::free_ports,
    wire::Connection,
};

/// How long anything may take before a test calls it a hang.
const PATIENCE: Duration = Duration::from_secs(120);

/// Ports of one node: the controller's, and then those of up to three per-core listeners.
const PORTS_PER_NODE: u16 = 4;

/// Asks until `condition` gives a value. Panics with `what` if that takes minutes.
pub fn eventually<T>(what: &str, mut condition: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(value) = condition() {
            return value;
        }
        assert!(start.elapsed() < PATIENCE, "timed out waiting until {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// One node, running or not.
#[derive(Debug)]
pub struct Node {
    settings: BTreeMap<String, String>,
    /// A command that runs the broker, such as `ip netns exec NAME`.
    launcher: Vec<String>,
    /// The arguments of `java` before the settings file, if the node is Apache Kafka.
    kafka: Option<Vec<String>>,
    address: SocketAddr,
    folder: PathBuf,
    process: Option<Child>,
    /// Where the current run begins in the log.
    log_start: usize,
}

impl Node {
    /// Changes a setting for the next start.
    pub fn set(&mut self, name: &str, value: &str) {
        self.settings.insert(name.to_owned(), value.to_owned());
    }

    /// Removes a setting for the next start.
    pub fn unset(&mut self, name: &str) {
        self.settings.remove(name);
    }

    /// The value of a setting that it has.
    #[must_use]
    pub fn setting(&self, name: &str) -> &str {
        &self.settings[name]
    }

    /// Starts it through this command from now on.
    pub fn launch_with(&mut self, launcher: &[&str]) {
        self.launcher = launcher.iter().map(|word| (*word).to_owned()).collect();
    }

    /// Makes it a node of Apache Kafka, which `java` runs with these arguments.
    pub fn run_kafka(&mut self, arguments: Vec<String>) {
        self.kafka = Some(arguments);
    }

    /// Its client listener.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Its log directory.
    #[must_use]
    pub fn data_dir(&self) -> &Path {
        Path::new(self.setting("log.dirs"))
    }

    /// The ID of its running process.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.process.as_ref().expect("the node runs").id()
    }

    /// Whether it runs as a broker, unless it has ended by itself.
    #[must_use]
    pub fn serves_clients(&self) -> bool {
        self.process.is_some()
            && self.settings.get("process.roles").is_none_or(|it| it.contains("broker"))
    }

    /// What it has logged in all its runs.
    #[must_use]
    pub fn log(&self) -> String {
        let bytes = fs::read(self.folder.join("server.log")).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// What it has logged in its latest run.
    #[must_use]
    pub fn latest_log(&self) -> String {
        self.log().split_off(self.log_start)
    }

    /// Whether its process has ended by itself.
    pub fn has_exited(&mut self) -> bool {
        self.process.as_mut().is_some_and(|it| it.try_wait().expect("our own child").is_some())
    }

    /// Writes its `server.properties`, and returns the path.
    #[must_use]
    pub fn write_settings(&self) -> PathBuf {
        let file = self.folder.join("server.properties");
        let lines = self.settings.iter().map(|(name, value)| format!("{name}={value}\n"));
        fs::write(&file, lines.collect::<String>()).expect("our own folder");
        file
    }

    /// Starts the process and returns at once.
    pub fn spawn(&mut self) {
        assert!(self.process.is_none(), "the node is not running");
        let file = self.write_settings();
        self.log_start = self.log().len();
        let log = File::options().create(true).append(true).open(self.folder.join("server.log"));
        let (mut command, log) = (self.command(), log.expect("a log file"));
        command.arg(file).stdin(Stdio::null()).stdout(Stdio::null());
        if self.kafka.is_some() {
            command.stdout(log.try_clone().expect("a descriptor"));
        }
        kernel::end_with_parent(command.stderr(log));
        self.process = Some(command.spawn().expect("the binary starts"));
    }

    /// Its command, up to the settings file.
    fn command(&self) -> Command {
        if let Some(arguments) = &self.kafka {
            let mut java = Command::new("java");
            java.args(arguments);
            return java;
        }
        let mut command = millrace(self.launcher.first().map_or(binary(), Path::new));
        if let [_, arguments @ ..] = &self.launcher[..] {
            command.args(arguments).arg(binary());
        }
        if self.settings.contains_key("millrace.executor") {
            // The variable of `MILLRACE_TEST_EXECUTOR` would win over the file.
            command.env_remove("MILLRACE_EXECUTOR");
        }
        command.args(["serve", "--config"]);
        command
    }

    /// Waits for the ready line of this run. Panics with the log if the process ends instead.
    pub fn wait_until_ready(&mut self) {
        eventually("a node is ready", || {
            let ended = self.process.as_mut()?.try_wait().expect("our own child");
            let log = self.log().split_off(self.log_start);
            assert!(ended.is_none(), "the node ended with {ended:?}:\n{log}");
            if self.kafka.is_some() {
                return Connection::open(self.address).ok()?.api_versions().ok().map(drop);
            }
            log.contains(" ready on ").then_some(())
        });
    }

    /// Starts it and waits until it is ready.
    pub fn start(&mut self) {
        self.spawn();
        self.wait_until_ready();
    }

    /// Waits until the process has ended.
    pub fn wait_for_exit(&mut self) -> ExitStatus {
        let mut process = self.process.take().expect("the node runs");
        let status = kernel::wait_within(PATIENCE, &mut process).expect("our own child");
        status.expect("the node ends")
    }

    /// Sends a signal, and waits until the process has ended.
    pub fn stop(&mut self, signal: Signal) -> ExitStatus {
        assert!(kernel::signal(self.pid(), signal), "the node runs");
        self.wait_for_exit()
    }

    /// Ends it with SIGKILL, if it runs.
    pub fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            let _may_have_ended = process.kill();
            process.wait().expect("our own child");
        }
    }
}

/// The nodes of a cluster, with IDs from 1. They are killed when it is dropped, and a test that
/// panics prints the ends of their logs.
#[derive(Debug)]
pub struct Cluster {
    nodes: Vec<Node>,
    _folder: TempDir,
}

impl Cluster {
    /// Three running nodes on loopback with both roles, and these settings.
    #[must_use]
    pub fn start(settings: &[(&str, &str)]) -> Self {
        let mut cluster = Self::configure(&["127.0.0.1"; 3], 3, settings);
        cluster.start_all();
        cluster
    }

    /// One stopped node for each of `hosts`, with one shard. The first `voters` have both roles,
    /// and the others are only brokers.
    #[must_use]
    pub fn configure(hosts: &[&str], voters: usize, settings: &[(&str, &str)]) -> Self {
        let folder = fresh_folder("cluster");
        let ports: Vec<_> = hosts.iter().map(|_| free_ports(PORTS_PER_NODE)).collect();
        let voter = |at: usize| format!("{}@{}:{}", at + 1, hosts[at], ports[at]);
        let voter_list = (0..voters).map(voter).collect::<Vec<_>>().join(",");
        let node = |at: usize| {
            let (host, port, own) =
                (hosts[at], ports[at], folder.path().join(format!("node-{}", at + 1)));
            fs::create_dir(&own).expect("our own folder");
            let address: SocketAddr = format!("{host}:{}", port + 1).parse().expect("an address");
            let (roles, listeners) = match at < voters {
                true => (
                    "broker,controller",
                    format!("PLAINTEXT://{address},CONTROLLER://{host}:{port}"),
                ),
                false => ("broker", format!("PLAINTEXT://{address}")),
            };
            let (id, data) = ((at + 1).to_string(), own.join("data").display().to_string());
            let base = [
                ("node.id", id.as_str()),
                ("process.roles", roles),
                ("controller.quorum.voters", &voter_list),
                ("controller.listener.names", "CONTROLLER"),
                ("listeners", &listeners),
                ("log.dirs", &data),
                ("millrace.shards", "1"),
                ("millrace.shards.share.cpus", "true"),
                ("millrace.spin.us", "0"),
            ];
            let settings =
                base.iter().chain(settings).map(|(name, it)| ((*name).into(), (*it).into()));
            let (settings, launcher) = (settings.collect(), Vec::new());
            Node {
                settings,
                launcher,
                kafka: None,
                address,
                folder: own,
                process: None,
                log_start: 0,
            }
        };
        Self { nodes: (0..hosts.len()).map(node).collect(), _folder: folder }
    }

    /// Starts the nodes that do not run, all at once, and waits until they are ready.
    pub fn start_all(&mut self) {
        self.nodes.iter_mut().filter(|node| node.process.is_none()).for_each(Node::spawn);
        self.nodes.iter_mut().for_each(Node::wait_until_ready);
    }

    /// The node with this ID.
    pub fn node(&mut self, id: i32) -> &mut Node {
        &mut self.nodes[usize::try_from(id - 1).expect("IDs start at 1")]
    }

    /// All nodes, by ID.
    pub fn nodes(&mut self) -> &mut [Node] {
        &mut self.nodes
    }

    /// The client addresses of all nodes, for `bootstrap.servers`.
    #[must_use]
    pub fn bootstrap(&self) -> String {
        self.nodes.iter().map(|node| node.address.to_string()).collect::<Vec<_>>().join(",")
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.nodes.iter_mut().for_each(Node::kill);
        for (id, node) in (1..).zip(&self.nodes).filter(|_| std::thread::panicking()) {
            let log = node.log();
            let lines: Vec<_> = log.lines().collect();
            eprintln!("node {id}:\n{}", lines[lines.len().saturating_sub(30)..].join("\n"));
        }
    }
}
