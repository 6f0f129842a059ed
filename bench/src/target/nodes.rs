//! The processes of a target that the benchmark started.
//!
//! Owns them and their data, and is the only code that signals a node. A signal goes only to a
//! child that has not been reaped, so its process ID cannot belong to another process. Invariant:
//! no node outlives the benchmark, however the benchmark ends.

use std::{
    fs::{self, File},
    io,
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use millrace_client::{admin::Admin, config::ClientConfig};
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};

use crate::{
    accounting::{
        host,
        process::{Usage, context_switches},
    },
    result::FaultKind,
};

/// Waits for the end of its input, and then kills its process group, which the nodes have joined.
/// The kernel sends SIGHUP to a group with a paused member when the benchmark exits.
const WATCHDOG: &str = "trap '' HUP INT TERM; read -r line; kill -s KILL 0";

const LOG_BYTES_MAX: usize = 4 << 20;

/// Idle nodes may hold one part in this many of their host's memory, and always this much each.
const IDLE_MEMORY_SHARE: u64 = 32;
const IDLE_NODE_BYTES: u64 = 256 << 20;

/// The nodes of one target, by index from 0, on this host or on others.
pub(crate) trait Nodes: Sync {
    /// The number of nodes.
    fn count(&self) -> usize;
    /// The address of a node's client listener.
    fn address(&self, index: usize) -> String;
    /// The port of that address, which no other node has.
    fn port(&self, index: usize) -> u16;
    /// Whether a node answers on its own host, and knows all other nodes.
    fn is_serving(&self, index: usize) -> bool;
    /// Whether they hold more of a host's memory than idle nodes may.
    fn hold_memory(&self) -> bool;
    /// Whether a node's process has exited.
    fn has_exited(&self, index: usize) -> bool;
    /// Sends the signal that starts a fault.
    fn disrupt(&self, index: usize, kind: FaultKind) -> io::Result<()>;
    /// Lets a paused node continue.
    fn resume(&self, index: usize) -> io::Result<()>;
    /// Starts a node again, on its data. Its process must have exited.
    fn restart(&self, index: usize) -> io::Result<()>;
    /// The end of a node's log.
    fn log(&self, index: usize) -> String;

    /// The node that listens on `port`. Per-core listeners use the ports after a node's own.
    fn listening_on(&self, port: i32) -> Option<usize> {
        let ports = (0..self.count()).map(|index| (i32::from(self.port(index)), index));
        ports.filter(|(first, _)| *first <= port).max().map(|(_, index)| index)
    }

    /// The last message in a node's log.
    fn last_message(&self, index: usize) -> String {
        let log = self.log(index);
        let line = log.lines().rfind(|line| line.starts_with(char::is_alphanumeric));
        line.unwrap_or("the process printed no error message").to_owned()
    }
}

/// Nodes that are children of this process.
#[derive(Debug)]
pub(crate) struct LocalNodes {
    nodes: Vec<Mutex<Node>>,
    folder: PathBuf,
    /// Ends the nodes if the benchmark aborts or is killed, when no destructor runs. `None` on a
    /// host without `sh`.
    watchdog: Option<Child>,
}

#[derive(Debug)]
struct Node {
    command: Command,
    port: u16,
    /// Its CPUs, or none if it may use all.
    cpus: Vec<usize>,
    process: Child,
    /// The counters of its current process at the last reading, and the sum over its earlier ones.
    current: Counters,
    earlier: Counters,
}

#[derive(Clone, Copy, Debug, Default)]
struct Counters {
    cpu: Duration,
    switches: u64,
}

impl LocalNodes {
    /// No node yet. Creates `folder`, and removes it when dropped.
    pub(super) fn new(folder: PathBuf) -> io::Result<Self> {
        fs::create_dir_all(&folder)?;
        let mut shell = Command::new("sh");
        shell.args(["-c", WATCHDOG]).process_group(0);
        shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        Ok(Self { nodes: Vec::new(), folder, watchdog: shell.spawn().ok() })
    }

    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }

    /// The log directory of a node that a worker has started.
    pub(crate) fn log_directory(&self) -> PathBuf {
        self.folder().join("data")
    }

    /// Starts one more node, which serves clients on `port`.
    pub(super) fn spawn(
        &mut self,
        mut command: Command,
        port: u16,
        cpus: &[usize],
    ) -> io::Result<()> {
        let log = File::create(self.log_path(self.nodes.len()))?;
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        if let Some(watchdog) = &self.watchdog {
            command.process_group(pid(watchdog).as_raw());
        }
        let (process, none) = (super::cpus::on(cpus, || command.spawn())?, Counters::default());
        let cpus = cpus.to_vec();
        self.nodes.push(Mutex::new(Node {
            command,
            port,
            cpus,
            process,
            current: none,
            earlier: none,
        }));
        Ok(())
    }

    /// The process IDs of the nodes' latest processes.
    pub(crate) fn pids(&self) -> Vec<u32> {
        (0..self.count()).map(|index| self.node(index).process.id()).collect()
    }

    /// The nodes' resident memory, with the CPU time and the context switches of all processes that
    /// they have had.
    pub(crate) fn usage(&self) -> (Usage, u64) {
        let (mut usage, mut switches) = (Usage::default(), 0);
        for index in 0..self.count() {
            let mut node = self.node(index);
            usage.rss_bytes += node.read_counters().map_or(0, |now| now.rss_bytes);
            usage.cpu += node.earlier.cpu + node.current.cpu;
            switches += node.earlier.switches + node.current.switches;
        }
        (usage, switches)
    }

    fn log_path(&self, index: usize) -> PathBuf {
        self.folder.join(format!("log-{index}"))
    }

    fn node(&self, index: usize) -> MutexGuard<'_, Node> {
        self.nodes[index].lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Nodes for LocalNodes {
    fn count(&self) -> usize {
        self.nodes.len()
    }

    fn address(&self, index: usize) -> String {
        format!("127.0.0.1:{}", self.port(index))
    }

    fn port(&self, index: usize) -> u16 {
        self.node(index).port
    }

    fn is_serving(&self, index: usize) -> bool {
        knows_all(&self.address(index), self.count())
    }

    fn hold_memory(&self) -> bool {
        let share = host::memory_bytes().unwrap_or(u64::MAX) / IDLE_MEMORY_SHARE;
        self.usage().0.rss_bytes > share.max(IDLE_NODE_BYTES * self.count() as u64)
    }

    fn has_exited(&self, index: usize) -> bool {
        let mut node = self.node(index);
        node.read_counters();
        node.has_exited()
    }

    fn disrupt(&self, index: usize, kind: FaultKind) -> io::Result<()> {
        self.node(index).signal(match kind {
            FaultKind::Kill => Signal::SIGKILL,
            FaultKind::Pause => Signal::SIGSTOP,
            FaultKind::Restart => Signal::SIGTERM,
        })
    }

    fn resume(&self, index: usize) -> io::Result<()> {
        self.node(index).signal(Signal::SIGCONT)
    }

    fn restart(&self, index: usize) -> io::Result<()> {
        let mut node = self.node(index);
        assert!(node.has_exited(), "a node has one process at a time");
        let Node { command, cpus, process, .. } = &mut *node;
        *process = super::cpus::on(cpus, || command.spawn())?;
        let ended = std::mem::take(&mut node.current);
        node.earlier.cpu += ended.cpu;
        node.earlier.switches += ended.switches;
        Ok(())
    }

    fn log(&self, index: usize) -> String {
        let log = fs::read(self.log_path(index)).unwrap_or_default();
        String::from_utf8_lossy(&log[log.len().saturating_sub(LOG_BYTES_MAX)..]).into_owned()
    }
}

impl Node {
    fn has_exited(&mut self) -> bool {
        !matches!(self.process.try_wait(), Ok(None))
    }

    fn signal(&mut self, signal: Signal) -> io::Result<()> {
        self.read_counters();
        if self.has_exited() {
            return Err(io::Error::other("its process has exited"));
        }
        Ok(kill(pid(&self.process), signal)?)
    }

    /// Keeps the last reading once the process has exited. Returns the reading if there is one.
    fn read_counters(&mut self) -> Option<Usage> {
        let pid = (!self.has_exited()).then(|| self.process.id())?;
        let usage = Usage::of(pid)?;
        // The count falls when a thread exits.
        let switches = context_switches(pid).unwrap_or(0).max(self.current.switches);
        self.current = Counters { cpu: usage.cpu, switches };
        Some(usage)
    }
}

/// Whether the node at `address` answers, and knows `count` nodes.
pub(super) fn knows_all(address: &str, count: usize) -> bool {
    Admin::connect(ClientConfig::new(address)).is_ok_and(|mut admin| {
        count == 1 || admin.metadata(Some(&[])).is_ok_and(|it| it.brokers.len() >= count)
    })
}

fn pid(process: &Child) -> Pid {
    Pid::from_raw(process.id().try_into().expect("a process ID fits pid_t"))
}

impl Drop for LocalNodes {
    /// SIGKILL also ends a paused node. The data is removed, so no clean shutdown is needed.
    fn drop(&mut self) {
        for index in 0..self.count() {
            let process = &mut self.node(index).process;
            let _gone_already = process.kill().and_then(|()| process.wait());
        }
        // Waiting closes its input.
        let _gone_already = self.watchdog.as_mut().map(Child::wait);
        // If this fails, the user finds the data in the folder of the results.
        let _ = fs::remove_dir_all(&self.folder);
        // The folder of all targets stays while another target uses it.
        let _ = self.folder.parent().map(fs::remove_dir);
    }
}
