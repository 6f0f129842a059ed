//! Runs brokers at their default sizes and under overload, each within a real memory limit.
//!
//! This program starts, watches and kills the brokers. The load and its accounting are in
//! `tests/clients/full_size`, because a test build of Rust or librdkafka is too slow for them.
//! Only `counts` has its own producers.

mod clients;
mod counts;
mod nodes;

use std::{
    collections::BTreeSet,
    path::PathBuf,
    process::ExitCode,
    sync::mpsc::RecvTimeoutError,
    time::{Duration, Instant},
};

use clap::{Parser, ValueEnum};
use clients::{Clients, Installation};
use millrace_tests::{broker, install::Outcome, kernel};
use nodes::Nodes;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);
const SAMPLES_PER_STATUS: u32 = 15;

/// The clients have timeouts of their own. This one ends a run in which they hang.
const SILENCE_MAX: Duration = Duration::from_secs(15 * 60);

/// The problems that `--plant-faults` causes. Only the first three apply to the overload.
const PLANTED: [&str; 5] = ["lost", "duplicated", "reordered", "lost-key", "lost-commit"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Run {
    /// 15 GB on one node with 2 GiB
    Single,
    /// 5 GB on each of three nodes with 2 GiB
    Cluster,
    /// Three times the peak throughput of one node with 1 GiB, and then both backlog runs
    Overload,
    /// Default Java and librdkafka producers with an endless backlog, on three nodes with 2 GiB
    Backlog,
    /// The same on imitated basic volumes
    BacklogBasic,
    /// 10,000 partitions, 20,000 groups and 1,000 producers on three nodes with 4 GiB
    Counts,
}

impl Run {
    /// The runs that this name on the command line stands for.
    fn parts(&self) -> &[Self] {
        match self {
            Self::Overload => &[Self::Overload, Self::Backlog, Self::BacklogBasic],
            _ => std::slice::from_ref(self),
        }
    }

    fn is_backlog(self) -> bool {
        matches!(self, Self::Backlog | Self::BacklogBasic)
    }
}

/// Checks brokers at full size and under overload. Needs root, Java, Maven, Python and 20 GB of
/// disk.
#[derive(Parser)]
struct Arguments {
    /// The runs, each with new brokers
    #[arg(default_values = ["single", "cluster", "overload"])]
    runs: Vec<Run>,
    /// Scale the data, the segments and the time of the overload down to this percentage
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u64).range(2..=100))]
    percent: u64,
    /// How long the producers of each backlog run send, before --percent; 0 skips those runs
    #[arg(long, default_value_t = 180)]
    seconds: u16,
    /// The broker to check [default: MILLRACE_BIN, or this build]
    #[arg(long, value_parser = |path: &str| std::fs::canonicalize(path))]
    broker_binary: Option<PathBuf>,
    /// Have the clients drop, repeat and swap records, and fail unless the accounting reports that
    #[arg(long)]
    plant_faults: bool,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let mut code = ExitCode::SUCCESS;
    if let Some(path) = &arguments.broker_binary {
        broker::choose_binary(path);
    }
    for run in arguments.runs.iter().flat_map(Run::parts) {
        let started = Instant::now();
        let say = |text: &str| {
            let seconds = started.elapsed().as_secs();
            for line in text.lines() {
                println!("{run:?} {:2}:{:02} {line}", seconds / 60, seconds % 60);
            }
        };
        if run.is_backlog() && arguments.seconds == 0 {
            say("NOT RUN: --seconds is 0");
            continue;
        }
        match check(*run, &arguments, &say) {
            Ok(()) => say("passed"),
            Err(error) => {
                say(&format!("FAILED: {error}"));
                code = ExitCode::FAILURE;
            }
        }
    }
    code
}

fn check(run: Run, arguments: &Arguments, say: &dyn Fn(&str)) -> Outcome<()> {
    kernel::raise_descriptor_limit()?;
    if run == Run::Counts {
        let mut nodes = Nodes::start(run, 100)?;
        let percent = usize::try_from(arguments.percent)?;
        let outcome = counts::check(&mut nodes, percent, say);
        say(&nodes.summary());
        say(&format!("the brokers' logs are in {}", nodes.keep_logs()?.display()));
        return outcome.and_then(|()| nodes.check_metrics(run));
    }
    let installation = Installation::prepare()?;
    let mut nodes = Nodes::start(run, arguments.percent)?;
    let mut clients = installation.start(run, arguments, &nodes.bootstrap())?;
    let problems = watch(&mut nodes, &mut clients, say);
    say(&nodes.summary());
    say(&format!("the brokers' logs are in {}", nodes.keep_logs()?.display()));
    let problems = problems?;
    let planted = match (arguments.plant_faults, run) {
        (false, _) => &PLANTED[..0],
        (true, Run::Overload | Run::Backlog | Run::BacklogBasic) => &PLANTED[..3],
        (true, _) => &PLANTED[..],
    };
    if problems != planted.iter().map(ToString::to_string).collect::<BTreeSet<_>>() {
        return Err(format!("the clients found {problems:?}, and {planted:?} were planted").into());
    }
    nodes.check_metrics(run)
}

/// Follows the clients to their end, and returns the kinds of problems that they have found.
fn watch(
    nodes: &mut Nodes,
    clients: &mut Clients,
    say: &dyn Fn(&str),
) -> Outcome<BTreeSet<String>> {
    let (mut problems, mut samples) = (BTreeSet::new(), 0_u32);
    let (mut heard_at, mut sampled_at) = (Instant::now(), Instant::now());
    while heard_at.elapsed() < SILENCE_MAX {
        match clients.lines.recv_timeout(SAMPLE_INTERVAL) {
            Ok(line) => {
                heard_at = Instant::now();
                say(&line);
                if let Some(id) = line.strip_prefix("kill ") {
                    nodes.sample()?;
                    say(&nodes.summary());
                    say(&format!("the restart took {:.1?}", nodes.kill_and_restart(id.parse()?)?));
                    clients.confirm_restart()?;
                }
                let problem = line.strip_prefix("problem ").and_then(|it| it.split_once(':'));
                problems.extend(problem.map(|(kind, _)| kind.to_owned()));
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => {
                nodes.sample()?;
                return clients.wait().map(|()| problems);
            }
        }
        if sampled_at.elapsed() >= SAMPLE_INTERVAL {
            nodes.sample()?;
            (sampled_at, samples) = (Instant::now(), samples + 1);
            if samples.is_multiple_of(SAMPLES_PER_STATUS) {
                say(&nodes.summary());
            }
        }
    }
    Err(format!("the clients have printed nothing for {SILENCE_MAX:?}").into())
}
