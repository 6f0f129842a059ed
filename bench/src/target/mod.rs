//! What is measured: brokers at an address, or ones that are started for the run.
//!
//! Owns the processes that it started: they end, and their data goes, with the [`Target`].
//! Knows a broker by its address and its process id only.

mod cluster;
mod cpus;
mod for_faults;
mod kafka;
mod millrace;
mod nodes;
mod remote;

use std::{
    fs, io,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use millrace_client::{
    admin::Admin,
    config::ClientConfig,
    error::{ClientError, Result},
    murmur2::murmur2,
    security::ClientSecurity,
};
use serde::{Deserialize, Serialize};

use self::remote::{NodePlaces, RemoteNodes};
use crate::{
    accounting::{local_port, process_behind, prometheus::Endpoint},
    broker,
    hosts::{GoOn, Host, Hosts, free_port, interrupted},
    lineup::{DEFAULT_SERVERS, Product, product_of, servers_of},
    payload::new_run,
    result::{FaultKind, Lineup},
    scenario::Scenario,
    secrets::{hidden_in_target, target_parts},
    settings::setting,
};

pub(crate) use cpus::lower_priority;
pub(crate) use nodes::{LocalNodes, Nodes};
pub(crate) use remote::{HostedNodes, NodeRequest};

const LOOPBACK: &str = "127.0.0.1";

/// How long a broker may take until it answers: a JVM on a busy machine.
const START_LIMIT: Duration = Duration::from_secs(90);

/// How often it is asked meanwhile.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How long a new JVM gets the points of a sweep in turn, before it is left to settle, in seconds.
const JVM_PREHEAT_S: u64 = 60;

/// A longer name of a point is cut and gets a checksum, because a file's name has 255 bytes.
const NAME_BYTES_MAX: usize = 220;

/// Names and values, as in `kafka+name=value`.
type Settings<'s> = &'s [(&'s str, &'s str)];

/// A broker or cluster to be measured.
#[derive(Debug)]
pub struct Target {
    /// Its name in the report.
    pub name: String,
    /// Addresses to ask first, separated by commas.
    pub(crate) servers: String,
    /// Its process, if it runs on this host.
    pub(crate) broker_pid: Option<u32>,
    /// Where it tells of itself.
    pub(crate) prometheus: Option<Endpoint>,
    /// Length of the load that it wants before any that counts, in seconds.
    pub(crate) preheat_s: u64,
    /// Whether it is a Kafka that was started for the run.
    pub(crate) is_new_jvm: bool,
    /// The process that listens at its first address, unless the user has chosen one.
    detected_pid: Option<u32>,
    started: Option<Arc<LocalNodes>>,
    started_remotely: Option<RemoteNodes>,
    /// The other hosts on which its brokers run.
    hosts: Vec<Arc<Host>>,
    /// The CPUs that its processes are kept on; none if they share all with the clients.
    pub(crate) cpus: Vec<usize>,
    /// What the user should know about its settings.
    notices: Vec<String>,
}

/// What another host must know to put a load on a target.
#[derive(Serialize, Deserialize)]
pub(crate) struct TargetPlace {
    name: String,
    servers: String,
    prometheus: Option<Endpoint>,
    nodes: Option<NodePlaces>,
    /// On how many of the brokers' hosts it runs.
    hosts: usize,
}

/// Starts the brokers of a run.
#[derive(Clone, Debug)]
pub struct BrokerLauncher {
    /// The program `millrace`.
    pub millrace: PathBuf,
    /// Folder for their data, on the disk that is to be measured; made and removed.
    pub folder: PathBuf,
}

/// How brokers are started.
#[derive(Clone, Copy)]
struct Startup<'s> {
    go_on: GoOn<'s>,
    /// The CPUs of the brokers, or none for all.
    cpus: &'s [usize],
    /// Their hosts with the addresses to listen on, or none for this host.
    hosts: &'s [(Arc<Host>, String)],
    /// The scenario whose events they are started for.
    scenario: Option<&'s Scenario>,
    /// Whether a worker leads the loads, and has checked the endpoint of the metrics.
    is_led_inside: bool,
}

impl<'s> Startup<'s> {
    fn here(go_on: GoOn<'s>) -> Self {
        Self { go_on, cpus: &[], hosts: &[], scenario: None, is_led_inside: false }
    }
}

/// The checked settings of a word of `--targets`.
fn settings_of(
    word: &str,
    lineup: &Lineup,
    startup: Startup<'_>,
    notices: &mut Vec<String>,
) -> Result<Vec<(String, String)>> {
    let parts = target_parts(word);
    let mut parts = parts.iter().map(String::as_str);
    let started = parts.next().and_then(product_of);
    let given = parts.map(|part| setting("--targets", part)).collect::<Result<Vec<_>>>()?;
    let settings = [startup.scenario.map(for_faults::settings).unwrap_or_default(), given].concat();
    match started {
        Some((Product::Kafka, _)) => {
            return kafka::resolve(&settings, lineup.kafka_targets(), notices);
        }
        Some((Product::Millrace, _)) => millrace::check_names(&settings)?,
        None => {}
    }
    Ok(settings.iter().map(|it| (it.0.to_owned(), it.1.to_owned())).collect())
}

impl Lineup {
    /// Checks the settings of the targets without starting any.
    ///
    /// # Errors
    /// If a target has an invalid setting.
    pub fn check_settings(&self) -> Result<()> {
        let check = |word: &String| settings_of(word, self, Startup::here(&|| true), &mut vec![]);
        self.targets.iter().try_for_each(|word| check(word).map(drop))
    }
}

impl Target {
    fn at(servers: &str) -> Self {
        let name = servers_of(servers);
        let broker_pid = process_behind(&name);
        Self {
            servers: name.clone(),
            name,
            broker_pid,
            prometheus: None,
            preheat_s: 0,
            is_new_jvm: false,
            detected_pid: broker_pid,
            started: None,
            started_remotely: None,
            hosts: Vec::new(),
            cpus: Vec::new(),
            notices: Vec::new(),
        }
    }

    /// All that `lineup` names, started where it says so, with the settings that the events of
    /// `scenario` need. Brokers start on `hosts` if that has any for them. Otherwise they start
    /// here, and with `has_own_cpus` they get half of the CPUs if that is enough for them.
    ///
    /// Gives up as soon as `go_on` returns false. Started brokers have a process group of their
    /// own, so Ctrl-C does not reach them.
    ///
    /// # Errors
    /// When a broker does not start, with the end of what it said, or a metric is not to be had.
    pub fn all(
        scenario: &Scenario,
        lineup: &Lineup,
        launcher: &BrokerLauncher,
        hosts: &Hosts,
        has_own_cpus: bool,
        go_on: &dyn Fn() -> bool,
    ) -> Result<Vec<Self>> {
        let (is_led_inside, hosts) = (hosts.leader().is_some(), hosts.brokers());
        if hosts.is_empty() {
            lineup.check_space(scenario, &launcher.folder)?;
        }
        let scenario = Some(scenario).filter(|it| it.has_activities());
        let cpus =
            if has_own_cpus && hosts.is_empty() { cpus::for_brokers(lineup) } else { Vec::new() };
        let startup = Startup { go_on, cpus: &cpus, hosts, scenario, is_led_inside };
        // A mistake in the last target is found before the first starts.
        let checked = lineup.targets.iter().map(|word| {
            let mut notices = Vec::new();
            Ok((word, settings_of(word, lineup, startup, &mut notices)?, notices))
        });
        let opened =
            checked.collect::<Result<Vec<_>>>()?.into_iter().map(|(word, given, notices)| {
                Ok(Self { notices, ..Self::open(word, &given, launcher, startup)? })
            });
        let mut targets = opened.collect::<Result<Vec<_>>>()?;
        if targets.is_empty() {
            let prometheus = Endpoint::of(lineup);
            prometheus.iter().filter(|_| !startup.is_led_inside).try_for_each(Endpoint::check)?;
            let servers = lineup.bootstrap_server.as_deref().unwrap_or(DEFAULT_SERVERS);
            targets.push(Self { prometheus, ..Self::at(servers) });
        }
        let names: Vec<String> = targets.iter().map(|target| target.name.clone()).collect();
        for (at, target) in targets.iter_mut().enumerate() {
            target.preheat_s = lineup.preheat_s.unwrap_or(target.preheat_s);
            let count = target.nodes().map_or(usize::MAX, Nodes::count);
            target.hosts = startup.hosts.iter().take(count).map(|it| it.0.clone()).collect();
            if names[..at].contains(&target.name) {
                target.name += &format!(" ({})", at + 1);
            }
        }
        Ok(targets)
    }

    fn open(
        word: &str,
        settings: &[(String, String)],
        launcher: &BrokerLauncher,
        startup: Startup<'_>,
    ) -> Result<Self> {
        let settings: Vec<_> = settings.iter().map(|it| (&*it.0, &*it.1)).collect();
        let (name, started) = (hidden_in_target(word), word.split('+').next().and_then(product_of));
        let Some((product, nodes)) = started else { return Ok(Self::at(&name)) };
        let target = match nodes {
            _ if !startup.hosts.is_empty() => {
                launcher.start_remotely(&name, startup, (product, nodes), &settings)
            }
            1 => launcher.start_one(&name, startup, |port, folder| match product {
                Product::Millrace => millrace::command(launcher, port, folder, &settings),
                Product::Kafka => kafka::command((port, 1), folder, &settings),
            }),
            _ => launcher
                .start(&name, startup, |it| cluster::nodes(launcher, product, it, &settings)),
        };
        let preheat_s = if product == Product::Kafka { JVM_PREHEAT_S } else { 0 };
        Ok(Self { preheat_s, is_new_jvm: product == Product::Kafka, ..target? })
    }

    pub(crate) fn notices(&self) -> &[String] {
        &self.notices
    }

    /// The target for a host that reaches it at `servers`.
    pub(crate) fn describe(&self, servers: String) -> TargetPlace {
        let (name, prometheus) = (self.name.clone(), self.prometheus.clone());
        let nodes = self.started_remotely.as_ref().map(RemoteNodes::places);
        TargetPlace { name, servers, prometheus, nodes, hosts: self.hosts.len() }
    }

    /// The target on such a host, which has its own connections to the brokers' `hosts`.
    pub(crate) fn from_place(place: TargetPlace, hosts: &[Arc<Host>]) -> Self {
        Self {
            name: place.name,
            prometheus: place.prometheus,
            started_remotely: place.nodes.map(|it| RemoteNodes::at(it, hosts)),
            hosts: hosts.iter().take(place.hosts).cloned().collect(),
            ..Self::at(&place.servers)
        }
    }

    /// Restarts started nodes of Millrace that hold much of their host's memory. They would keep
    /// the buffers of a deleted topic for a minute. A restart would undo a JVM's warm-up.
    pub(crate) fn release_memory(&self, go_on: GoOn<'_>) -> Result<()> {
        let Some(nodes) = self.nodes().ok().filter(|it| !self.is_new_jvm && it.hold_memory())
        else {
            return Ok(());
        };
        let restart = || {
            let mut all = 0..nodes.count();
            all.clone().try_for_each(|node| nodes.disrupt(node, FaultKind::Kill))?;
            while !all.clone().all(|node| nodes.has_exited(node)) {
                thread::sleep(POLL_INTERVAL);
            }
            all.try_for_each(|node| nodes.restart(node))?;
            wait_for_all(nodes, go_on).map(drop)
        };
        restart().map_err(|error| match go_on() {
            true => ClientError::invalid(format!("cannot restart {}: {error}", self.name)),
            false => interrupted(),
        })
    }

    /// Counts the CPU time and memory of this process and its children, in place of all nodes'.
    pub fn choose_process(&mut self, pid: u32) {
        (self.broker_pid, self.detected_pid) = (Some(pid), None);
    }

    /// The nodes that were started on this host, or else [`Target::broker_pid`].
    pub(crate) fn broker_pids(&self) -> Vec<u32> {
        self.started.as_ref().map_or_else(|| self.broker_pid.into_iter().collect(), |it| it.pids())
    }

    /// The processes to count, or `None` if they must be found by the brokers' addresses.
    pub(crate) fn chosen_pids(&self) -> Option<Vec<u32>> {
        (self.started.is_some() || self.broker_pid != self.detected_pid).then(|| self.broker_pids())
    }

    /// The nodes that the benchmark started, for faults. Fails for a target that is an address.
    pub(crate) fn nodes(&self) -> Result<&dyn Nodes> {
        match (&self.started, &self.started_remotely) {
            (Some(nodes), _) => Ok(&**nodes),
            (_, Some(nodes)) => Ok(nodes),
            _ => Err(for_faults::not_started(&self.name)),
        }
    }

    pub(crate) fn local_nodes(&self) -> Option<Arc<LocalNodes>> {
        self.started.clone()
    }

    pub(crate) fn hosts(&self) -> &[Arc<Host>] {
        &self.hosts
    }

    /// Writes the logs of the nodes that were started on other hosts to the directory `out`.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn save_logs(&self, out: &Path) -> io::Result<()> {
        let Some(nodes) = &self.started_remotely else { return Ok(()) };
        self.hosts.iter().enumerate().try_for_each(|(index, host)| {
            let name = file_name(&format!("{}-{}", self.name, host.name()));
            fs::write(out.join(name + ".log"), nodes.log(index))
        })
    }

    /// A null sink in a process of its own.
    ///
    /// # Errors
    /// When it does not start.
    pub fn sink(launcher: &BrokerLauncher) -> Result<Self> {
        launcher.start_one("sink", Startup::here(&|| true), |port, _| {
            let mut command = Command::new(&launcher.millrace);
            command.args(["bench", "sink", &format!("--port={port}")]);
            Ok(command)
        })
    }

    /// Whether its first address is on this host.
    pub(crate) fn is_local(&self) -> bool {
        local_port(&self.servers).is_some()
    }

    /// The log directories of its brokers that this process can see. Fails if no broker answers.
    pub(crate) fn log_directories(&self, security: &ClientSecurity) -> Result<Vec<PathBuf>> {
        let mut admin = Admin::connect_secured(ClientConfig::new(&self.servers), security)?;
        let brokers = admin.describe_cluster()?.brokers;
        let local = brokers.iter().filter(|it| local_port(&format!("{}:0", it.host)).is_some());
        let paths = local.flat_map(|it| broker::log_directories(&mut admin, it.node_id));
        Ok(paths.filter_map(|path| self.visible(&path)).collect())
    }

    /// Where this process finds a broker's directory. The broker may be in a container.
    fn visible(&self, path: &str) -> Option<PathBuf> {
        let is_absolute = path.starts_with('/');
        let base = if is_absolute { "root" } else { "cwd" };
        let through_process = self.broker_pid.map(|pid| format!("/proc/{pid}/{base}/{path}"));
        let candidates = through_process.into_iter().chain(is_absolute.then(|| path.to_owned()));
        candidates.map(PathBuf::from).find(|it| fs::read_dir(it).is_ok())
    }
}

impl BrokerLauncher {
    fn start_remotely(
        &self,
        name: &str,
        Startup { go_on, hosts, .. }: Startup<'_>,
        (product, count): (Product, usize),
        settings: Settings<'_>,
    ) -> Result<Target> {
        let start = || {
            let hosts = hosts.get(..count).ok_or_else(|| io::Error::other("too few hosts"))?;
            let nodes = RemoteNodes::start(hosts, (product, &self.millrace), settings, go_on)?;
            let at = Target::at(&wait_for_all(&nodes, go_on)?);
            Ok(Target { name: name.to_owned(), started_remotely: Some(nodes), ..at })
        };
        start().map_err(|it: io::Error| ClientError::invalid(format!("cannot start {name}: {it}")))
    }

    fn start_one(
        &self,
        name: &str,
        startup: Startup<'_>,
        command: impl FnOnce(u16, &Path) -> io::Result<Command>,
    ) -> Result<Target> {
        self.start(name, startup, |folder| {
            let port = free_port(LOOPBACK, &[])?;
            Ok(vec![(command(port, folder)?, port)])
        })
    }

    /// Starts the `nodes`, each a command with its client port, and waits until they are a cluster.
    fn start(
        &self,
        name: &str,
        startup: Startup<'_>,
        nodes: impl FnOnce(&Path) -> io::Result<Vec<(Command, u16)>>,
    ) -> Result<Target> {
        let start = || {
            let folder = std::path::absolute(self.folder.join(format!("{:08x}", new_run())))?;
            let mut started = LocalNodes::new(folder)?;
            let (nodes, Startup { go_on, cpus, .. }) = (nodes(started.folder())?, startup);
            let each = cpus.len() / nodes.len();
            for (at, (mut command, port)) in nodes.into_iter().enumerate() {
                if startup.scenario.is_some() && cpus.is_empty() {
                    command = cpus::with_low_priority(command);
                }
                started.spawn(command, port, &cpus[at * each..][..each])?;
            }
            let at = Target::at(&wait_for_all(&started, go_on)?);
            let started = Some(Arc::new(started));
            Ok(Target { name: name.to_owned(), started, cpus: cpus.to_vec(), ..at })
        };
        start().map_err(|error: io::Error| {
            ClientError::invalid(format!("cannot start {name}: {error}"))
        })
    }
}

/// Returns the addresses of `nodes` once they are a cluster.
fn wait_for_all(nodes: &dyn Nodes, go_on: GoOn<'_>) -> io::Result<String> {
    let addresses: Vec<_> = (0..nodes.count()).map(|it| nodes.address(it)).collect();
    (0..nodes.count()).try_for_each(|index| wait_for(nodes, index, go_on))?;
    Ok(addresses.join(","))
}

/// Returns once the node at `index` answers and knows all other nodes.
fn wait_for(nodes: &dyn Nodes, index: usize, go_on: GoOn<'_>) -> io::Result<()> {
    let (deadline, count) = (Instant::now() + START_LIMIT, nodes.count());
    let address = nodes.address(index);
    while !nodes.is_serving(index) {
        if !go_on() {
            return Err(io::Error::other("interrupted"));
        }
        let ended = (0..count).find(|node| nodes.has_exited(*node));
        if ended.is_some() || Instant::now() >= deadline {
            let said = nodes.last_message(ended.unwrap_or(0));
            let late = match ended {
                Some(node) if count > 1 => format!("node {}: ", node + 1),
                Some(_) => String::new(),
                None => format!(
                    "timed out waiting for {address}, which the other nodes must be able to reach; \
                     the last log line is: "
                ),
            };
            return Err(io::Error::other(format!("{late}{said}")));
        }
        thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

/// An address as part of a file's name.
pub(crate) fn file_name(target: &str) -> String {
    let plain = |letter: char| letter.is_ascii_alphanumeric() || letter == '.';
    let name: String =
        target.chars().map(|letter| if plain(letter) { letter } else { '-' }).collect();
    if name.len() <= NAME_BYTES_MAX {
        return name;
    }
    format!("{}-{:08x}", &name[..NAME_BYTES_MAX], murmur2(name.as_bytes()))
}
