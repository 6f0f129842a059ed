//! `millrace stop`.

use std::{
    env,
    path::PathBuf,
    thread,
    time::{Duration, Instant},
};

use clap::{Args, Parser};
use millrace_engine::{
    config::{BrokerConfig, parse_properties},
    text::{self, FileKind},
};
use nix::sys::signal::Signal;

use super::process::Process;
use crate::{
    Command, Millrace,
    failure::{Failure, Outcome},
    gaps::Gaps,
    serve::Serve,
    shims,
};

/// The longest wait for the brokers to end. As in the systemd unit and the Helm chart, it is above
/// the default of `millrace.shutdown.timeout.ms`.
const STOP_WAIT: Duration = Duration::from_secs(90);

const POLL: Duration = Duration::from_millis(10);

const NODE_ID: &str = "node.id";

/// The file in each log directory that has a line with the node's ID.
const IDENTITY_FILE: &str = "millrace.meta";

/// Stop the brokers that this binary runs for `serve --daemon` or kafka-server-start
#[derive(Debug, Args)]
#[command(after_help = "The variable SIGNAL chooses the signal: TERM (default), INT or KILL.")]
pub(crate) struct Stop {
    /// Stop only the broker with this node.id
    #[arg(long, value_name = "ID")]
    node_id: Option<i32>,
    /// Stop only brokers with these process.roles; --node-id overrides it
    #[arg(long, value_name = "ROLES")]
    process_role: Option<String>,
}

impl Stop {
    /// Signals the brokers and waits for them to end.
    pub(crate) fn run(self) -> Outcome {
        let signal = signal()?;
        let processes = Process::all()
            .map_err(|error| Failure::line(format!("cannot list processes: {error}")))?;
        let mut gaps = Gaps::default();
        let brokers =
            Vec::from_iter(processes.into_iter().filter(|it| self.selects(it, &mut gaps)));
        if brokers.is_empty() {
            gaps.fail(Ok(()))
                .map_err(|it| Failure::line(format!("No kafka server to stop: {it}")))?;
            // The first words are Kafka's, which scripts look for.
            return Err(Failure::line(
                "No kafka server to stop: no matching broker was started with this binary by \
                 kafka-server-start or `serve --daemon`",
            ));
        }
        for broker in &brokers {
            broker.signal(signal).map_err(|error| {
                Failure::line(format!("cannot stop process {}: {error}", broker.id()))
            })?;
        }
        let start = Instant::now();
        while let Some(broker) = brokers.iter().find(|broker| !broker.has_ended()) {
            if start.elapsed() > STOP_WAIT {
                return Err(Failure::line(format!(
                    "process {} is still running after {} s; wait, or repeat with SIGNAL=KILL",
                    broker.id(),
                    STOP_WAIT.as_secs()
                )));
            }
            thread::sleep(POLL);
        }
        gaps.finish(Ok(()))
    }

    fn selects(&self, process: &Process, gaps: &mut Gaps) -> bool {
        let Some(serve) = serve_command(process.arguments()) else { return false };
        let (name, wanted) = match (self.node_id, &self.process_role) {
            (Some(node_id), _) => (NODE_ID, node_id.to_string()),
            (None, Some(roles)) => ("process.roles", roles.clone()),
            (None, None) => return true,
        };
        match setting(process, &serve, name) {
            Ok(value) => value == Some(wanted),
            Err(reason) => {
                let cause = format!("its {name} is unknown: {reason}");
                gaps.add(format_args!("process {}", process.id()), cause);
                false
            }
        }
    }
}

/// The command of a broker that may be stopped. A plain `millrace serve` belongs to the terminal or
/// service manager that started it.
fn serve_command(arguments: &[String]) -> Option<Serve> {
    let of_script = shims::server_start(arguments);
    let parsed = Millrace::try_parse_from(of_script.as_deref().unwrap_or(arguments)).ok()?;
    match parsed.command {
        Command::Serve(serve) if of_script.is_some() || serve.is_daemon() => Some(serve),
        _ => None,
    }
}

/// A broker's setting, from its flags, its environment and the present content of its file.
fn setting(process: &Process, serve: &Serve, name: &str) -> Result<Option<String>, String> {
    // The broker's paths are relative to its working directory.
    env::set_current_dir(process.working_dir()).map_err(|error| error.to_string())?;
    let environment = process.environment().map_err(|error| error.to_string())?;
    let config = serve.settings().load_with(environment).map_err(|failure| failure.to_string())?;
    if name == NODE_ID
        && let Some(id) = node_id(&config)
    {
        return Ok(Some(id));
    }
    Ok(config.explain().into_iter().find(|row| row.name == name).and_then(|row| row.value))
}

/// The ID from `node.id` or `broker.id`, or else the one that a log directory has stored.
fn node_id(config: &BrokerConfig) -> Option<String> {
    let stored = |dir: &PathBuf| {
        let text = text::read(&dir.join(IDENTITY_FILE), FileKind::Properties).ok()?;
        let properties = parse_properties(&text).ok()?;
        properties.into_iter().find(|it| it.name == NODE_ID).map(|it| it.value)
    };
    config.node_id.map(|id| id.0.to_string()).or_else(|| config.log_dirs.iter().find_map(stored))
}

fn signal() -> Outcome<Signal> {
    let name = env::var("SIGNAL").unwrap_or_default();
    match name.to_ascii_uppercase().trim_start_matches("SIG") {
        "" | "TERM" | "15" => Ok(Signal::SIGTERM),
        "INT" | "2" => Ok(Signal::SIGINT),
        "KILL" | "9" => Ok(Signal::SIGKILL),
        _ => Err(Failure::line(format!("SIGNAL={name}: expected TERM, INT or KILL"))),
    }
}
