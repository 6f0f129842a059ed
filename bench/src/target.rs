//! What is measured: brokers at an address, or one that is started for the run.
//!
//! Owns the process of a broker that it started: it ends, and its data goes, with the [`Target`].
//! Knows a broker by its address and its process id only.

use std::{
    fs::{self, File},
    io,
    net::{Ipv4Addr, TcpListener},
    ops::Range,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use millrace_net::client::{
    admin::Admin,
    config::ClientConfig,
    error::{ClientError, Result},
};

use crate::{
    accounting::{process_behind, prometheus::Endpoint},
    kafka::{self, Installation, Node},
    payload::new_run,
    result::Lineup,
    settings::setting,
};

/// Whom a run measures that is told of nobody.
const DEFAULT_SERVERS: &str = "localhost:9092";

/// How long a broker may take until it answers: a JVM on a busy machine.
const START_LIMIT: Duration = Duration::from_secs(90);

/// How long it is given to remove the files of a topic.
const IDLE_LIMIT: Duration = Duration::from_secs(30);

/// How often either is looked for.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Below those that the kernel gives to outgoing connections, which could take one meanwhile.
const PORTS: Range<u16> = 10_000..19_000;
const PORTS_IN_A_ROW: u16 = 8;

/// How long a new JVM is under load until its figures are steady, in seconds.
const JVM_PREHEAT_S: u64 = 60;

/// A broker or cluster to be measured.
#[derive(Debug)]
pub struct Target {
    /// Its name in the report.
    pub name: String,
    /// Addresses to ask first, separated by commas.
    pub servers: String,
    /// Its process, if it runs on this host.
    pub broker_pid: Option<u32>,
    /// Where it tells of itself.
    pub prometheus: Option<Endpoint>,
    /// Length of the load that it wants before any that counts, in seconds.
    pub preheat_s: u64,
    started: Option<Started>,
}

/// Starts the brokers of a run.
#[derive(Clone, Debug)]
pub struct BrokerLauncher {
    /// The program `millrace`.
    pub millrace: PathBuf,
    /// Folder for their data, on the disk that is to be measured; made and removed.
    pub folder: PathBuf,
}

#[derive(Debug)]
struct Started {
    process: Option<Child>,
    folder: PathBuf,
}

impl Target {
    fn at(servers: &str) -> Self {
        let (name, broker_pid) = (servers.to_owned(), process_behind(servers));
        Self {
            servers: name.clone(),
            name,
            broker_pid,
            prometheus: None,
            preheat_s: 0,
            started: None,
        }
    }

    /// All that `lineup` names, started where it says so.
    ///
    /// # Errors
    /// When a broker does not start, with the end of what it said, or a metric is not to be had.
    pub fn all(lineup: &Lineup, launcher: &BrokerLauncher) -> Result<Vec<Self>> {
        let opened = lineup.targets.iter().map(|word| Self::open(word, launcher));
        let mut targets = opened.collect::<Result<Vec<_>>>()?;
        if targets.is_empty() {
            let prometheus = lineup.prometheus.as_ref().map(|url| endpoint(url, &lineup.metrics));
            let servers = lineup.bootstrap_server.as_deref().unwrap_or(DEFAULT_SERVERS);
            targets.push(Self { prometheus: prometheus.transpose()?, ..Self::at(servers) });
        }
        for (at, target) in targets.iter_mut().enumerate() {
            target.preheat_s = lineup.preheat_s.unwrap_or(target.preheat_s);
            if lineup.targets[..at].contains(&target.name) {
                target.name += &format!(" ({})", at + 1);
            }
        }
        Ok(targets)
    }

    fn open(word: &str, launcher: &BrokerLauncher) -> Result<Self> {
        let mut parts = word.split('+');
        let kind = parts.next();
        let settings = parts.map(|part| setting("--targets", part)).collect::<Result<Vec<_>>>()?;
        match kind {
            Some("millrace") => {
                launcher.start(word, |port, folder| Ok(millrace(launcher, port, folder, &settings)))
            }
            Some("kafka") => {
                let target = launcher.start(word, |port, folder| kafka(port, folder, &settings))?;
                Ok(Self { preheat_s: JVM_PREHEAT_S, ..target })
            }
            _ => Ok(Self::at(word)),
        }
    }

    /// A null sink in a process of its own.
    ///
    /// # Errors
    /// When it does not start.
    pub fn sink(launcher: &BrokerLauncher) -> Result<Self> {
        launcher.start("sink", |port, _| {
            let mut command = Command::new(&launcher.millrace);
            command.args(["bench", "sink", &format!("--port={port}")]);
            Ok(command)
        })
    }

    /// Waits until a broker that was started here has removed the files of the deleted `topic` and
    /// its disk is quiet: what one leaves in the page cache, the next would pay for.
    pub(crate) fn wait_until_idle(&self, topic: &str) {
        let Some(Started { folder, .. }) = &self.started else { return };
        let deadline = Instant::now() + IDLE_LIMIT;
        let entries = || fs::read_dir(folder.join("data")).into_iter().flatten().flatten();
        while entries().any(|it| it.file_name().to_string_lossy().starts_with(topic))
            && Instant::now() < deadline
        {
            thread::sleep(POLL_INTERVAL);
        }
        let _noisier_without = Command::new("sync").arg("-f").arg(folder).status();
    }
}

fn endpoint(url: &str, names: &[String]) -> Result<Endpoint> {
    let failed = |reason: String| ClientError::invalid(format!("--prometheus {url}: {reason}"));
    let endpoint = Endpoint { url: url.to_owned(), names: names.to_vec() };
    let found = endpoint.scrape().map_err(|error| failed(error.to_string()))?;
    let missing = names.iter().find(|name| !found.contains_key(*name));
    missing.map_or(Ok(endpoint), |name| Err(failed(format!("the endpoint has no metric {name}"))))
}

/// A name with a dot is a setting, any other a flag of `serve`.
fn millrace(
    launcher: &BrokerLauncher,
    port: u16,
    folder: &Path,
    settings: &[(&str, &str)],
) -> Command {
    let mut command = Command::new(&launcher.millrace);
    command.args(["serve", &format!("--listen=127.0.0.1:{port}"), "--data-dir"]);
    command.arg(folder.join("data")).args(settings.iter().map(|(name, value)| {
        format!("--{}{name}={value}", if name.contains('.') { "set=" } else { "" })
    }));
    command
}

/// It removes the files of a deleted topic at once, not a minute later in another's load.
fn kafka(port: u16, folder: &Path, settings: &[(&str, &str)]) -> io::Result<Command> {
    let soon = [("log.segment.delete.delay.ms", "500"), ("log.initial.task.delay.ms", "500")];
    let settings = soon.iter().chain(settings);
    let settings: Vec<_> = settings.map(|(name, it)| ((*name).into(), (*it).into())).collect();
    let installation = Installation::fetch()?;
    let node = Node { port, advertised_port: port, controller_port: port + 1, settings: &settings };
    installation.format(folder, &node, &[])?;
    Ok(installation.broker(folder, kafka::HEAP_MIB))
}

impl BrokerLauncher {
    fn start(
        &self,
        name: &str,
        command: impl FnOnce(u16, &Path) -> io::Result<Command>,
    ) -> Result<Target> {
        let start = || {
            let folder = std::path::absolute(self.folder.join(format!("{:08x}", new_run())))?;
            fs::create_dir_all(&folder)?;
            let mut started = Started { process: None, folder };
            let port = free_port()?;
            let servers = format!("127.0.0.1:{port}");
            started.run(command(port, &started.folder)?, &servers)?;
            Ok(Target { name: name.to_owned(), started: Some(started), ..Target::at(&servers) })
        };
        start().map_err(|error: io::Error| {
            ClientError::invalid(format!("cannot start {name}: {error}"))
        })
    }
}

/// One with free ones behind it, for a broker with a port for each core.
fn free_port() -> io::Result<u16> {
    let is_free = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok();
    let firsts = PORTS.step_by(PORTS_IN_A_ROW.into());
    let mut firsts =
        firsts.clone().cycle().skip(new_run() as usize % firsts.len()).take(firsts.len());
    let found = firsts.find(|first| (*first..first + PORTS_IN_A_ROW).all(is_free));
    found.ok_or_else(|| io::Error::other("no free port on the loopback interface"))
}

impl Started {
    /// Returns once it answers at `servers`.
    fn run(&mut self, mut command: Command, servers: &str) -> io::Result<()> {
        let log = File::create(self.folder.join("log"))?;
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        let process = self.process.insert(command.spawn()?);
        let deadline = Instant::now() + START_LIMIT;
        while Admin::connect(ClientConfig::new(servers)).is_err() {
            if process.try_wait()?.is_some() || Instant::now() >= deadline {
                let log = fs::read_to_string(self.folder.join("log"))?;
                let said = log.lines().rfind(|line| line.starts_with(char::is_alphanumeric));
                return Err(io::Error::other(
                    said.unwrap_or("the process printed no error message"),
                ));
            }
            thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }
}

impl Drop for Started {
    /// Its data goes too, so there is nothing that it would have to bring in order first.
    fn drop(&mut self) {
        if let Some(process) = &mut self.process {
            let _gone_already = process.kill().and_then(|()| process.wait());
        }
        // Whoever is not allowed to remove it sees it: it is in the folder of the results.
        let _ = fs::remove_dir_all(&self.folder);
        // That of all brokers is still in use where it is not empty.
        let _ = self.folder.parent().map(fs::remove_dir);
    }
}

/// The former name of [`BrokerLauncher`].
#[deprecated(note = "renamed to `BrokerLauncher`")]
pub type Workshop = BrokerLauncher;
