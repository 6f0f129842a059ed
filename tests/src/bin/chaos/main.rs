//! Keeps a cluster of three real nodes under load from librdkafka and Java clients while it kills,
//! pauses, partitions and wipes them and cuts their power. Afterwards the files of all replicas
//! must hold everything that the clients were told. See `tests/README.md`.

mod check;
mod history;
mod librdkafka;
mod load;
mod network;
mod nodes;

use std::{
    env,
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Command, ExitCode},
    thread,
    time::{Duration, Instant, UNIX_EPOCH},
};

use check::Violation;
use clap::Parser;
use load::Load;
use millrace_tests::{
    broker,
    install::{self, Outcome},
    kafka, kernel,
    power::Cut,
    random::Random,
    view::{self, View},
};
use nodes::Nodes;

const TOPIC: &str = "chaos";
const PARTITIONS: i32 = 3;

/// Faults in a cluster of three nodes under load
#[derive(Parser)]
struct Arguments {
    /// Kills of a partition's leader; every other one hits the controller
    #[arg(long, default_value_t = 100)]
    kills: usize,
    /// Kills of all nodes at once
    #[arg(long, default_value_t = 20)]
    total_kills: usize,
    /// Suspensions of a leader or the controller
    #[arg(long, default_value_t = 20)]
    pauses: usize,
    /// Network partitions around a leader or the controller
    #[arg(long, default_value_t = 20)]
    partitions: usize,
    /// Power cuts of all nodes and disks at once
    #[arg(long, default_value_t = 20)]
    power_cuts: usize,
    /// Restarts of a node with an empty disk
    #[arg(long, default_value_t = 10)]
    wipes: usize,
    /// The time between two records of a producer in a partition
    #[arg(long, default_value_t = 20)]
    pace_ms: u64,
    /// Seed for the order, victims and lengths of the faults [default: the current time]
    #[arg(long)]
    seed: Option<u64>,
    /// Instead of the faults, cut the power of disks that ignore flushes, and expect a loss
    #[arg(long)]
    plant_loss: bool,
    /// The Java client's jars. Set by this program for its run in a new network namespace.
    #[arg(long, hide = true)]
    jars: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    Kill,
    TotalKill,
    Pause,
    Partition,
    PowerCut,
    Wipe,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    match arguments.jars.as_ref().map_or_else(enter_namespace, |jars| run(&arguments, jars)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("chaos: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Installs what needs the host's network, and starts this program again without that network.
fn enter_namespace() -> Outcome<()> {
    if !kernel::is_root() || !Path::new("/dev/fuse").exists() {
        return Err("not run: namespaces and power cuts need root and /dev/fuse".into());
    }
    install::debian("ip", &["iproute2"])?;
    let jars = install::java_client(kafka::VERSION)?;
    let mut again = Command::new("unshare");
    again.arg("--net").arg(env::current_exe()?).args(env::args_os().skip(1));
    Err(again.arg("--jars").arg(jars).env("MILLRACE_BIN", broker::binary()).exec().into())
}

fn run(arguments: &Arguments, jars: &Path) -> Outcome<()> {
    let seed = arguments.seed.unwrap_or(UNIX_EPOCH.elapsed()?.as_secs());
    println!("seed {seed}, {}", broker::binary().display());
    let mut folder = broker::fresh_folder("chaos");
    let nodes = Nodes::start(folder.path())?;
    let bootstrap = nodes.cluster.bootstrap();
    view::create_topic(&bootstrap, TOPIC, PARTITIONS)?;
    let load = Load::start(&bootstrap, jars, Duration::from_millis(arguments.pace_ms))?;
    let mut run = Run { load, nodes, bootstrap, random: Random::new(seed) };
    let outcome = if arguments.plant_loss { run.plant_loss() } else { run.all_faults(arguments) };
    if let Err(error) = outcome {
        run.nodes.reap();
        folder.disable_cleanup(true);
        let kept = run.nodes.keep(folder.path()).map_or_else(|it| it.to_string(), |()| "".into());
        return Err(
            format!("--seed {seed}: {error}; see {} {kept}", folder.path().display()).into()
        );
    }
    Ok(())
}

/// The faults in a random order, each with its number among those of its kind.
fn schedule(arguments: &Arguments, random: &mut Random) -> Vec<(Fault, usize)> {
    let counts = [
        (Fault::Kill, arguments.kills),
        (Fault::TotalKill, arguments.total_kills),
        (Fault::Pause, arguments.pauses),
        (Fault::Partition, arguments.partitions),
        (Fault::PowerCut, arguments.power_cuts),
        (Fault::Wipe, arguments.wipes),
    ];
    let numbered = |(fault, count)| (0..count).map(move |number| (fault, number));
    let mut faults: Vec<_> = counts.into_iter().flat_map(numbered).collect();
    for last in (1..faults.len()).rev() {
        faults.swap(last, random.below(last + 1));
    }
    faults
}

struct Run {
    load: Load,
    nodes: Nodes,
    bootstrap: String,
    random: Random,
}

impl Run {
    fn all_faults(&mut self, arguments: &Arguments) -> Outcome<()> {
        let (faults, started) = (schedule(arguments, &mut self.random), Instant::now());
        self.recover()?;
        for (done, &(fault, number)) in (1..).zip(&faults) {
            let details = self.inject(fault, number).map_err(|it| format!("{fault:?}: {it}"))?;
            let (seconds, all) = (started.elapsed().as_secs_f32(), faults.len());
            println!("{seconds:6.1} s  {done}/{all}  {fault:?} {details}");
            // Some faults hit a cluster that still recovers from the previous one.
            let is_isolation = matches!(fault, Fault::Pause | Fault::Partition);
            if self.random.below(2) > 0 || is_isolation {
                self.recover()?;
            }
        }
        self.load.drain()?;
        View::in_sync(&self.bootstrap, TOPIC)?;
        self.load.wait_for_commits()?;
        self.nodes.reap();
        // The check reads segments, and a startup moves the records of the journals there.
        self.nodes.cluster.start_all();
        self.nodes.reap();
        let found = self.violations()?;
        found.iter().take(20).for_each(|(kind, text)| println!("{kind:?}: {text}"));
        if !found.is_empty() {
            return Err(format!("{} violations", found.len()).into());
        }
        let history = self.load.history.lock();
        println!(
            "passed: {} faults, {} records acknowledged, {} read, {} checks of committed offsets, \
             {} unflushed writes in power cuts",
            faults.len(),
            history.acknowledged.len(),
            history.read.len(),
            history.commit_checks,
            self.nodes.unflushed_writes
        );
        Ok(())
    }

    /// Waits until the cluster is whole and all clients make progress.
    fn recover(&mut self) -> Outcome<()> {
        self.load.wait_for_writes()?;
        View::in_sync(&self.bootstrap, TOPIC)?;
        self.load.wait_for_commits()?;
        self.load.history.lock().committed_before_isolation = None;
        Ok(())
    }

    /// Causes one fault, and ends it. Returns a description.
    fn inject(&mut self, fault: Fault, number: usize) -> Outcome<String> {
        thread::sleep(Duration::from_millis(self.random.between(0, 300)));
        let view = View::with_leaders(&self.bootstrap, TOPIC)?;
        let leader = view.partitions[self.random.below(view.partitions.len())].leader;
        let controller = view.quorum.leader_id;
        let id = if number.is_multiple_of(2) { controller } else { leader };
        let led = view.partitions.iter().filter(|it| it.leader == id).count();
        let role = if id == controller { "controller and " } else { "" };
        let victim = format!("of node {id} ({role}leader of {led})");
        // Most isolations outlast the limit of 2.5 s on silence.
        let length = Duration::from_millis(self.random.between(1500, 5000));
        if matches!(fault, Fault::Pause | Fault::Partition) {
            let mut history = self.load.history.lock();
            history.committed_before_isolation = Some(history.committed.clone());
        }
        let details = match fault {
            Fault::Kill => {
                self.nodes.cluster.node(id).kill();
                // The node returns before, during or after the fail-over.
                thread::sleep(length.saturating_sub(Duration::from_millis(1500)) / 3);
                victim
            }
            Fault::TotalKill => {
                self.nodes.kill_all();
                String::new()
            }
            Fault::Pause => {
                self.nodes.pause(id, length).map(|()| format!("{victim}, {length:?}"))?
            }
            Fault::Partition => {
                format!("{victim} {}, {length:?}", self.nodes.partition(id, number, length)?)
            }
            Fault::PowerCut => {
                let cut = [Cut::Torn, Cut::Dropped, Cut::Reordered][number % 3];
                self.nodes.cut_power(cut, &mut self.random).map(|()| format!("({cut:?})"))?
            }
            Fault::Wipe => self.nodes.wipe(id).map(|()| victim)?,
        };
        self.nodes.cluster.start_all();
        Ok(details)
    }

    /// Shows that the check notices a loss.
    fn plant_loss(&mut self) -> Outcome<()> {
        // No startup follows the power cut, so records in a journal would look lost too.
        self.nodes.kill_all();
        for id in nodes::IDS {
            self.nodes.cluster.node(id).set("millrace.journal.bytes", "0");
        }
        self.nodes.cluster.start_all();
        self.recover()?;
        self.nodes.ignore_flushes()?;
        // The first acknowledgements may be for earlier flushes, but a later group of them is not.
        self.recover()?;
        self.recover()?;
        self.nodes.cut_power(Cut::Dropped, &mut self.random)?;
        let found = self.violations()?;
        for kind in [Violation::Lost, Violation::Disappeared] {
            let first = found.iter().find(|(it, _)| *it == kind);
            let (_, text) = first.ok_or(format!("the check missed the planted loss: {kind:?}"))?;
            println!("planted loss caught as {kind:?}: {text}");
        }
        Ok(())
    }

    fn violations(&mut self) -> Outcome<Vec<(Violation, String)>> {
        let mut found = Vec::new();
        for partition in 0..PARTITIONS {
            let replicas = self.nodes.replicas(partition)?;
            found.extend(check::partition(partition, &replicas, &self.load.history.lock()));
        }
        Ok(found)
    }
}
