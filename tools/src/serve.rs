//! `millrace serve` and `millrace config explain`: the broker's settings from a command line.

use std::{
    io::IsTerminal,
    path::{Path, PathBuf},
    thread,
};

use clap::{Args, Subcommand};
use millrace_engine::{
    config::{BrokerConfig, Flag, Founding, Sources},
    meta,
    text::escape_controls,
};
use millrace_net::broker::{self, Resources};

use crate::{
    daemon::{self, Role},
    failure::{Failure, Outcome},
    logging::{Format, Logging},
    output::Output,
    settings,
    signal::{self, Watch},
    systemd,
};

/// The sources of settings. Later ones win: defaults, file, environment, --set, the other flags.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct Settings {
    /// Data directory (log.dirs) [default: millrace-data]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<String>,
    /// Address to listen on (listeners) [default: 127.0.0.1:9092]
    #[arg(long, value_name = "HOST:PORT")]
    listen: Option<String>,
    /// Address to advertise to clients (advertised.listeners)
    #[arg(long, value_name = "HOST:PORT")]
    advertise: Option<String>,
    /// `single` shows clients one broker; `per-core` shows each shard as a broker with its own
    /// port (millrace.listeners.mode) [default: single]
    #[arg(long, value_name = "MODE")]
    listeners: Option<String>,
    /// Number of shards (millrace.shards) [default: one per CPU, or per CPU of a cgroup quota]
    #[arg(long, value_name = "N")]
    shards: Option<String>,
    /// CPUs to run on, such as 2-5,8 (millrace.cpu.list) [default: all CPUs of the process]
    #[arg(long, value_name = "LIST")]
    cpu_list: Option<String>,
    /// Settings file in the format of Kafka's server.properties
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Override one setting; may be repeated
    #[arg(long, visible_alias = "override", value_name = "NAME=VALUE")]
    set: Vec<String>,
    /// Also read settings from KAFKA_* environment variables, as Kafka's container image does
    #[arg(long)]
    kafka_env: bool,
    /// Fail if a setting is unknown or has no effect (millrace.config.strict)
    #[arg(long)]
    strict_config: bool,
}

/// The same, for a command whose only argument without a flag is the settings file.
#[derive(Debug, Args)]
pub(crate) struct SettingsOrFile {
    #[command(flatten)]
    flags: Settings,
    /// The same as --config FILE
    #[arg(value_name = "FILE", conflicts_with = "config")]
    file: Option<PathBuf>,
}

/// Start a broker
#[derive(Debug, Args)]
pub(crate) struct Serve {
    #[command(flatten)]
    settings: SettingsOrFile,
    /// Run in the background and append the log to kafkaServer.out in $LOG_DIR or ./logs;
    /// `millrace stop` ends the broker
    #[arg(long)]
    daemon: bool,
    /// Print this line to standard output when the broker serves clients
    #[arg(long, value_name = "TEXT")]
    ready_message: Option<String>,
}

/// Inspect the broker's configuration
#[derive(Debug, Subcommand)]
pub(crate) enum Config {
    /// Print each setting with its effective value and its source
    Explain(SettingsOrFile),
}

impl SettingsOrFile {
    /// All settings, checked.
    pub(crate) fn load(&self) -> Outcome<BrokerConfig> {
        self.load_with(own_environment())
    }

    /// The same for a process with these environment variables.
    pub(crate) fn load_with(&self, environment: Vec<(String, String)>) -> Outcome<BrokerConfig> {
        let config = self.path().map(Path::to_path_buf);
        Settings { config, ..self.flags.clone() }.load_with(environment)
    }

    fn path(&self) -> Option<&Path> {
        self.flags.config.as_deref().or(self.file.as_deref())
    }
}

impl Settings {
    /// The sources of a command that takes only `--config`, `--set` and `--kafka-env`.
    pub(crate) fn of(config: Option<PathBuf>, set: Vec<String>, kafka_env: bool) -> Self {
        Self { config, set, kafka_env, ..Self::default() }
    }

    /// All settings, checked.
    pub(crate) fn load(&self) -> Outcome<BrokerConfig> {
        self.load_with(own_environment())
    }

    /// The variable `CLUSTER_ID` of Kafka's container image, if its variables are read.
    pub(crate) fn cluster_id(&self) -> Option<String> {
        std::env::var("CLUSTER_ID").ok().filter(|id| self.kafka_env && !id.is_empty())
    }

    fn load_with(&self, environment: Vec<(String, String)>) -> Outcome<BrokerConfig> {
        let load = match self.kafka_env {
            true => BrokerConfig::load_with_kafka_variables,
            false => BrokerConfig::load,
        };
        load(&self.sources(environment)?).map_err(|error| Failure::line(error.to_string()))
    }

    fn sources(&self, environment: Vec<(String, String)>) -> Outcome<Sources> {
        let flags = [
            ("--data-dir", "log.dirs", self.data_dir.clone()),
            ("--listen", "listeners", self.listen.as_deref().map(listener)),
            ("--advertise", "advertised.listeners", self.advertise.as_deref().map(listener)),
            ("--listeners", "millrace.listeners.mode", self.listeners.clone()),
            ("--shards", "millrace.shards", self.shards.clone()),
            ("--cpu-list", "millrace.cpu.list", self.cpu_list.clone()),
            (
                "--strict-config",
                "millrace.config.strict",
                self.strict_config.then(|| "true".into()),
            ),
        ];
        let given = flags.into_iter().filter_map(|(flag, name, value)| {
            value.map(|value| Flag { flag: flag.into(), name: name.into(), value })
        });
        Ok(Sources {
            file: self.config.as_deref().map(|it| settings::read("--config", it)).transpose()?,
            environment,
            set: self.set.clone(),
            flags: given.collect(),
        })
    }
}

fn own_environment() -> Vec<(String, String)> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        // That variable is for the client commands, and is no setting of a broker.
        .filter(|(name, _)| name != crate::profiles::VARIABLE)
        .collect()
}

/// An address as a value of `listeners`, which it may already be.
fn listener(address: &str) -> String {
    if address.contains("://") { address.to_owned() } else { format!("PLAINTEXT://{address}") }
}

impl Serve {
    /// Where its settings come from.
    pub(crate) fn settings(&self) -> &SettingsOrFile {
        &self.settings
    }

    /// Whether the broker runs in the background.
    pub(crate) fn is_daemon(&self) -> bool {
        self.daemon
    }

    /// Runs a broker until SIGTERM or SIGINT.
    pub(crate) fn run(self) -> Outcome {
        // Parsing the command line has left over 2 MiB of free memory between live allocations.
        millrace_engine::io::trim_allocator();
        if let Some(path) = self.settings.path().filter(|_| self.daemon) {
            daemon::check_settings_file(path)?;
        }
        let config = self.settings.load()?;
        if let Some(id) = self.settings.flags.cluster_id() {
            // This repeats after a lost disk, so the node founds no cluster without all voters.
            let old = meta::format(config.clone(), &id, &[], Some(Founding::Unanimous))?;
            old.iter().for_each(|old| warn_if_other_cluster(old, &id));
        }
        if self.daemon && daemon::detach()? == Role::Launcher {
            return Ok(());
        }
        // Before the log's writer thread starts, so that it runs on the chosen CPUs too.
        let resources = Resources::claim(&config).inspect_err(|_| warn_about(&config))?;
        let format = if config.logging_json { Format::Json } else { Format::Text };
        let logging = Logging::start(format)
            .map_err(|error| Failure::line(format!("cannot start logging: {error}")))?;
        let (running, watch) =
            start(config, &resources, logging).inspect_err(|_| logging.startup_failed())?;
        let (version, summary) = (env!("CARGO_PKG_VERSION"), running.summary());
        logging.announce(&format!("millrace {version} {summary}"));
        systemd::ready(summary);
        if let Some(line) = &self.ready_message {
            let mut output = Output::new();
            let _reader_may_be_gone = output.line(line).and_then(|()| output.flush());
        }
        warn_if_unoptimized();
        for line in resources.adjustments() {
            millrace_engine::notice!(info: "millrace: {line}");
        }
        if let Some(line) = resources.warning() {
            millrace_engine::notice!("millrace: {line}");
        }
        if std::io::stderr().is_terminal() {
            logging.announce("Stop it with Ctrl-C.");
        }
        let outcome = running.wait();
        logging.exiting();
        watch.end();
        let hops = outcome?;
        let text = format!("stopped; the shards sent each other {hops} messages");
        millrace_engine::notice!(info: "millrace: {text}");
        Ok(())
    }
}

/// Warns if directories keep the cluster ID `old` although `wanted` was given.
pub(crate) fn warn_if_other_cluster(old: &str, wanted: &str) {
    if old != wanted {
        millrace_engine::notice!(
            "millrace: log.dirs belong to cluster {old}, so the cluster ID {wanted} is ignored"
        );
    }
}

fn warn_about(config: &BrokerConfig) {
    for line in config.warnings() {
        millrace_engine::notice!("millrace: {line}");
    }
}

/// Starts the broker, and returns when it serves clients.
fn start(
    config: BrokerConfig,
    resources: &Resources,
    logging: Logging,
) -> Outcome<(broker::Running, Watch)> {
    warn_about(&config);
    let watch = Watch::begin()
        .map_err(|error| Failure::line(format!("cannot install signal handlers: {error}")))?;
    systemd::starting(config.cluster.names_other_nodes());
    let worker = Some(crate::schemas::worker::command());
    let running = broker::start_with_worker(config, resources.options(), worker)?;
    let stop = running.stopper();
    if let Err(error) = exit_at_deadline(&running, logging) {
        stop();
        running.wait()?;
        return Err(Failure::line(format!("cannot start a thread: {error}; raise `ulimit -u`")));
    }
    watch.running(move || {
        // This starts the deadline, so it comes first.
        stop();
        systemd::stopping();
    });
    Ok((running, watch))
}

/// Ends the process if a shutdown takes too long, whatever its other threads wait for.
fn exit_at_deadline(running: &broker::Running, logging: Logging) -> std::io::Result<()> {
    let until_overdue = running.shutdown_watch();
    let exit = move || {
        let error = until_overdue();
        logging.exiting();
        millrace_engine::notice!(error: "millrace: {error}");
        signal::exit_now(1);
    };
    thread::Builder::new().name("shutdown".to_owned()).spawn(exit).map(drop)
}

impl Config {
    /// Prints a table of settings.
    pub(crate) fn run(self) -> Outcome {
        let Self::Explain(settings) = self;
        let config = settings.load()?;
        warn_about(&config);
        broker::check_security(&config)?;
        let mut out = Output::new();
        let mut print = |line: String| out.line(&escape_controls(&line));
        for row in config.explain() {
            let value = row.value.unwrap_or_default();
            print(format!("{}={value}    # {}", row.name, row.origin))?;
        }
        for (name, value, origin) in config.explain_security() {
            print(format!("{name}={value}    # {origin}"))?;
        }
        for listener in &config.listeners {
            if let Some((limit, origin)) = config.listener_max_connections(listener) {
                let name = listener.name.to_ascii_lowercase();
                print(format!("listener.name.{name}.max.connections={limit}    # {origin}"))?;
            }
        }
        out.flush()
    }
}

/// Warns about a build of Cargo's `dev` profile.
pub(crate) fn warn_if_unoptimized() {
    if cfg!(debug_assertions) {
        millrace_engine::notice!(
            "millrace: this build is not optimized, and is several times slower; for real use and \
             for benchmarks, build with --release"
        );
    }
}
