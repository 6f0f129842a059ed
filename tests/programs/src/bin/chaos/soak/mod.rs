//! The soak: three secured nodes with all features on suffer the faults of this program, and take
//! operators' commands between them. See `tests/README.md`.

mod accounting;
mod clients;
mod commands;
mod levels;
mod logins;
mod services;
mod setup;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt, fs,
    ops::Range,
    path::Path,
    thread,
    time::{Duration, Instant},
};

use clients::NativeClients;
use commands::Command;
use levels::Sample;
use logins::Logins;
use millrace_net::client::admin::Admin;
use millrace_tests::{broker, install::Outcome, stores, stream_workers, view};
use services::Services;
use tempfile::TempDir;

use crate::{Fault, Run, nodes::IDS};

/// A shorter run ends while the nodes still warm up, so its levels are only printed.
const LEVELS_MINUTES_MIN: f64 = 30.0;

/// The faults, without corruption: tiered storage could delete the corrupt segment first.
const FAULTS: [Fault; 8] = [
    Fault::Kill,
    Fault::Pause,
    Fault::Partition,
    Fault::Wipe,
    Fault::FullDisk,
    Fault::HungDisk,
    Fault::TotalKill,
    Fault::PowerCut,
];

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// How long the faults and commands go on; those that have not run by then follow once
    #[arg(long, default_value = "60", value_name = "N")]
    minutes: f64,
    /// Only these faults and commands, by the names that a run prints
    #[arg(long, value_delimiter = ',', value_name = "STEP")]
    only: Vec<String>,
    /// Instead of the steps, leak connections and damage each topic, and expect each check to fail
    #[arg(long)]
    plant_faults: bool,
    /// Keep the logs and data of a run that passes too
    #[arg(long)]
    keep: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Fault(Fault),
    Command(Command),
}

impl Step {
    fn ends_all_nodes(self) -> bool {
        matches!(self, Self::Fault(Fault::TotalKill | Fault::PowerCut))
    }
}

impl fmt::Display for Step {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fault(fault) => write!(out, "{fault:?}"),
            Self::Command(command) => write!(out, "{command:?}"),
        }
    }
}

/// Installs what needs the host's network.
pub(crate) fn install() -> Outcome<()> {
    let _installed = (stores::weed(), stream_workers::streams_worker());
    millrace_tests::install::debian("curl", &["curl"])
}

/// Runs the soak.
pub(crate) fn run(arguments: &Arguments, jars: &Path, seed: u64) -> Outcome<()> {
    let length = Duration::try_from_secs_f64(arguments.minutes * 60.0)?;
    let steps = chosen_steps(&arguments.only)?;
    let mut soak = setup::start(broker::fresh_folder("soak"), jars, seed)?;
    soak.recover()?;
    if arguments.plant_faults {
        soak.expect_planted_faults(length)?;
    } else {
        soak.go_through(&steps, length)?;
        soak.drain()?;
        let failed = soak.account(arguments.minutes >= LEVELS_MINUTES_MIN, "100s");
        if !failed.is_empty() {
            return Err(format!("these checks failed: {}", failed.join(", ")).into());
        }
    }
    println!("passed");
    soak.keeps_files = arguments.keep;
    Ok(())
}

fn chosen_steps(only: &[String]) -> Outcome<Vec<Step>> {
    let all = [&FAULTS.map(Step::Fault)[..], &Command::ALL.map(Step::Command)].concat();
    let find = |name: &String| {
        let found = all.iter().find(|step| step.to_string() == *name).copied();
        let names: Vec<_> = all.iter().map(Step::to_string).collect();
        found.ok_or_else(|| format!("unknown step {name}; choose from {}", names.join(", ")).into())
    };
    if only.is_empty() { Ok(all) } else { only.iter().map(find).collect() }
}

/// All that runs. The fields are dropped in this order.
struct Soak {
    clients: NativeClients,
    services: Services,
    run: Run,
    logins: Logins,
    folder: TempDir,
    keeps_files: bool,
    started: Instant,
    /// How often each step was taken.
    counts: BTreeMap<Step, usize>,
    /// The samples of the spared node.
    samples: Vec<Sample>,
    /// The groups whose lag the metrics of a sample have shown.
    groups_with_lag: BTreeSet<String>,
    /// The offsets that the topic for DeleteRecords must have.
    trimmed: Range<i64>,
}

impl Soak {
    /// A restart would hide a leak, so one node keeps its process for two thirds of the time.
    fn go_through(&mut self, steps: &[Step], length: Duration) -> Outcome<()> {
        let spared = self.any_node();
        println!("node {spared} keeps its process for {:.0?}", length * 2 / 3);
        println!("samples have the memory outside the cache (of which buffers) + the cache");
        (self.run.spared, self.started) = (Some(spared), Instant::now());
        let mild: Vec<_> = steps.iter().copied().filter(|it| !it.ends_all_nodes()).collect();
        self.take_steps(&mild, length * 2 / 3)?;
        self.run.spared = None;
        self.take_steps(steps, length)?;
        for step in steps {
            if !self.counts.contains_key(step) {
                self.take(*step).map_err(|it| format!("{step}: {it}"))?;
            }
        }
        let counts: Vec<_> = self.counts.iter().map(|(step, it)| format!("{step} {it}")).collect();
        println!("steps: {}", counts.join(", "));
        Ok(())
    }

    /// Takes the steps in rounds until `end`. A round has each step once, in a random order.
    fn take_steps(&mut self, steps: &[Step], end: Duration) -> Outcome<()> {
        let mut round = Vec::new();
        while self.started.elapsed() < end {
            if round.is_empty() {
                round = steps.to_vec();
                self.run.random.shuffle(&mut round);
            }
            let Some(step) = round.pop() else { break };
            self.take(step).map_err(|it| format!("{step}: {it}"))?;
            thread::sleep(Duration::from_millis(self.run.random.between(1000, 3000)));
            self.sample()?;
        }
        Ok(())
    }

    fn take(&mut self, step: Step) -> Outcome<()> {
        let (began, number) = (Instant::now(), self.counts.get(&step).copied().unwrap_or(0));
        let details = match step {
            Step::Fault(fault) => self.run.inject(fault, number)?,
            Step::Command(command) => self.carry_out(command, number)?,
        };
        self.counts.insert(step, number + 1);
        let (seconds, took) = (self.started.elapsed().as_secs_f32(), began.elapsed());
        println!("{seconds:6.1} s  {step} {details}; took {took:.1?}");
        self.recover().map_err(|it| format!("no recovery: {it}").into())
    }

    /// Waits until the cluster is healthy, and every client makes progress.
    fn recover(&mut self) -> Outcome<()> {
        self.run.recover()?;
        self.millrace("cluster health --wait 2m")?;
        let (before, processed) = (self.clients.progress(), self.numbers_processed()?);
        self.run.load.wait(|_| self.clients.stuck_since(before))?;
        view::patiently(|| {
            if let Err(error) = self.services.check_running() {
                return Ok(Err(error));
            }
            thread::sleep(Duration::from_millis(400));
            let is_stuck = self.numbers_processed()? <= processed;
            if is_stuck { Err("the streams group commits nothing".into()) } else { Ok(Ok(())) }
        })?
    }

    /// The sum of the streams group's committed offsets in its input.
    fn numbers_processed(&self) -> Outcome<i64> {
        let offsets =
            view::patiently(|| Ok(self.admin()?.group_offsets(services::STREAMS_GROUP)?))?;
        let own = offsets.iter().filter(|((topic, _), _)| **topic == *stream_workers::INPUT);
        Ok(own.map(|(_, it)| it.offset).sum())
    }

    /// Measures all nodes, and prints the result.
    fn sample(&mut self) -> Outcome<()> {
        let mut line = format!("{:6.1} s ", self.started.elapsed().as_secs_f32());
        for id in IDS {
            let metrics = self.metrics(id)?;
            let sample = Sample::of(self.run.nodes.cluster.node(id).pid(), &metrics)?;
            self.groups_with_lag.extend(metrics.groups_with_lag());
            line += &format!(" | node {id}: {sample}");
            if self.run.spared == Some(id) {
                self.samples.push(sample);
            }
        }
        println!("{line}");
        Ok(())
    }

    fn metrics(&mut self, id: i32) -> Outcome<levels::Metrics> {
        let host = self.run.nodes.cluster.node(id).address().ip();
        view::patiently(|| self.logins.scrape(host)).map(levels::Metrics::new)
    }

    fn admin(&self) -> Outcome<Admin> {
        view::admin(&self.run.servers)
    }

    fn any_node(&mut self) -> i32 {
        IDS[self.run.random.below(IDS.len())]
    }

    fn write_logs(&mut self) -> Outcome<()> {
        self.services.write_logs()?;
        fs::write(self.folder.path().join("journal"), self.clients.journal())?;
        self.run.nodes.reap();
        self.run.nodes.keep(self.folder.path())
    }
}

impl Drop for Soak {
    /// This also keeps the files after a panic.
    fn drop(&mut self) {
        if self.keeps_files {
            self.folder.disable_cleanup(true);
            let error = self.write_logs().map_or_else(|it| format!(" ({it})"), |()| String::new());
            println!("the logs and data are in {}{error}", self.folder.path().display());
        }
    }
}
