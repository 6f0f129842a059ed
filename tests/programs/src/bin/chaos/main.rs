//! Keeps a cluster of three real nodes under load from librdkafka and Java clients while it kills,
//! pauses, partitions and wipes them, cuts their power, and fills, hangs and corrupts their disks.
//! Afterwards the files of all replicas must hold everything that the clients were told. The
//! command `soak` runs these faults for an hour with all features on. See `tests/README.md`.

mod check;
mod disk_faults;
mod history;
mod librdkafka;
mod load;
mod nodes;
mod soak;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    process::ExitCode,
    thread,
    time::{Duration, Instant, UNIX_EPOCH},
};

use check::Violation;
use clap::{Parser, Subcommand};
use load::{Clients, Load};
use millrace_net::client::admin::{AlterOp, Resource};
use millrace_tests::{
    broker,
    install::{self, Outcome},
    kafka, kernel, network,
    power::Cut,
    random::Random,
    speed,
    view::{self, Servers, View},
};
use nodes::{Nodes, PeerProtocol};

const TOPIC: &str = "chaos";
const PARTITIONS: i32 = 3;

/// The longest pause of writes that one sick disk may cause, if speed is checked.
const SICK_DISK_PAUSE_MAX: Duration = Duration::from_secs(6);

/// Only the scrubber finds corruption in a segment that no client reads.
const FREQUENT_SCRUBS: [(&str, &str); 1] = [("millrace.scrub.interval.ms", "1000")];

/// The offsets topic is compacted within seconds.
const FREQUENT_COMPACTION: [(&str, &str); 3] = [
    ("log.roll.ms", "1000"),
    ("log.cleaner.backoff.ms", "200"),
    ("log.cleaner.min.cleanable.ratio", "0.01"),
];

/// Faults in a cluster of three nodes under load
#[derive(Parser)]
#[command(args_conflicts_with_subcommands = true)]
struct Arguments {
    #[command(subcommand)]
    mode: Option<Mode>,
    /// Kills of a partition's leader; every other one hits the controller
    #[arg(long, default_value_t = 100)]
    kills: usize,
    /// Kills of all nodes at once
    #[arg(long, default_value_t = 20)]
    total_kills: usize,
    /// Stops or kills of all nodes, after which one returns once the others have compacted
    #[arg(long, default_value_t = 0)]
    late_returns: usize,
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
    /// Times that the disk of a leader or the controller is full
    #[arg(long, default_value_t = 0)]
    full_disks: usize,
    /// Times that the disk of a leader or the controller hangs
    #[arg(long, default_value_t = 0)]
    hung_disks: usize,
    /// Flipped bits in the journals or segments of a leader or the controller
    #[arg(long, default_value_t = 0)]
    corrupt_disks: usize,
    /// The security protocol between the nodes
    #[arg(long, value_enum, ignore_case = true, default_value = "PLAINTEXT")]
    peer_protocol: PeerProtocol,
    /// The time between two records of a producer in a partition
    #[arg(long, default_value_t = 20)]
    pace_ms: u64,
    /// Seed for the order, victims and lengths of the faults [default: the current time]
    #[arg(long, global = true)]
    seed: Option<u64>,
    /// Instead of the faults, cut the power of disks that ignore flushes, and expect a loss
    #[arg(long)]
    plant_loss: bool,
    /// The Java client's jars. Set by this program for its run in a new network namespace.
    #[arg(long, hide = true, global = true)]
    jars: Option<PathBuf>,
}

#[derive(Subcommand)]
enum Mode {
    /// Run secured nodes with all features on, under faults and operators' commands
    Soak(soak::Arguments),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    Kill,
    TotalKill,
    LateReturn,
    Pause,
    Partition,
    PowerCut,
    Wipe,
    FullDisk,
    HungDisk,
    CorruptDisk,
}

impl Fault {
    fn is_routine(self) -> bool {
        matches!(self, Self::Kill | Self::TotalKill | Self::LateReturn)
    }

    fn is_sick_disk(self) -> bool {
        matches!(self, Self::FullDisk | Self::HungDisk | Self::CorruptDisk)
    }

    /// Whether the victim keeps running without learning that it has been replaced.
    fn is_isolation(self) -> bool {
        matches!(self, Self::Pause | Self::Partition | Self::FullDisk | Self::HungDisk)
    }
}

/// What the faults of one kind have cost.
#[derive(Default)]
struct Cost {
    count: u32,
    time: Duration,
    longest_pause: Duration,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let outcome = match &arguments.jars {
        Some(jars) => run(&arguments, jars),
        None => enter_namespace(&arguments),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("chaos: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Installs what needs the host's network, and starts this program again without that network.
fn enter_namespace(arguments: &Arguments) -> Outcome<()> {
    if !kernel::is_root() || !Path::new("/dev/fuse").exists() {
        return Err("not run: namespaces and power cuts need root and /dev/fuse".into());
    }
    let jars = install::java_client(kafka::VERSION)?;
    if arguments.mode.is_some() {
        soak::install()?;
    }
    network::enter_namespace(&["--jars".as_ref(), jars.as_os_str()])
}

fn run(arguments: &Arguments, jars: &Path) -> Outcome<()> {
    let seed = arguments.seed.unwrap_or(UNIX_EPOCH.elapsed()?.as_secs());
    println!("seed {seed}, {}", broker::binary().display());
    if let Some(Mode::Soak(soak)) = &arguments.mode {
        return soak::run(soak, jars, seed).map_err(|it| format!("--seed {seed}: {it}").into());
    }
    let mut folder = broker::fresh_folder("chaos");
    let scrubs = FREQUENT_SCRUBS.into_iter().filter(|_| arguments.corrupt_disks > 0);
    let compaction = FREQUENT_COMPACTION.into_iter().filter(|_| arguments.late_returns > 0);
    let settings: Vec<_> = scrubs.chain(compaction).collect();
    let mut nodes = Nodes::configure(folder.path(), arguments.peer_protocol, &settings)?;
    nodes.cluster.node(2).set("millrace.shards", "2");
    nodes.cluster.start_all();
    let servers = Servers::plaintext(&nodes.cluster.bootstrap());
    view::create_topic(&servers, TOPIC, PARTITIONS)?;
    let [pace, poll] = [arguments.pace_ms, 100].map(Duration::from_millis);
    let load = Load::start(&servers, &Clients { jars, login: None, pace, poll })?;
    let mut run = Run { load, nodes, servers, random: Random::new(seed), stretch: 1, spared: None };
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
        (Fault::LateReturn, arguments.late_returns),
        (Fault::Pause, arguments.pauses),
        (Fault::Partition, arguments.partitions),
        (Fault::PowerCut, arguments.power_cuts),
        (Fault::Wipe, arguments.wipes),
        (Fault::FullDisk, arguments.full_disks),
        (Fault::HungDisk, arguments.hung_disks),
        (Fault::CorruptDisk, arguments.corrupt_disks),
    ];
    let numbered = |(fault, count)| (0..count).map(move |number| (fault, number));
    let mut faults: Vec<_> = counts.into_iter().flat_map(numbered).collect();
    random.shuffle(&mut faults);
    faults
}

struct Run {
    load: Load,
    nodes: Nodes,
    servers: Servers,
    random: Random,
    /// The factor by which the nodes' fail-over timers, and so the faults, are longer than usual.
    stretch: u32,
    /// A node that no kill or wipe of a single node hits.
    spared: Option<i32>,
}

impl Run {
    fn all_faults(&mut self, arguments: &Arguments) -> Outcome<()> {
        let faults = schedule(arguments, &mut self.random);
        let costs = self.inject_all(&faults)?;
        for (fault, Cost { count, time, longest_pause }) in &costs {
            let each = *time / *count;
            println!("{fault:?}: {count} of {each:.1?} each, longest pause {longest_pause:.2?}");
        }
        self.load.drain()?;
        View::in_sync(&self.servers, TOPIC)?;
        self.load.wait_for_commits()?;
        if faults.iter().all(|(fault, _)| fault.is_routine()) {
            let released = view::patiently(|| self.nodes.check_healed())?;
            println!("healthy with nothing set aside, after {released} releases");
        }
        self.nodes.reap();
        // The check reads segments, and a startup moves the records of the journals there.
        self.nodes.cluster.start_all();
        self.nodes.reap();
        let found = self.violations()?;
        found.iter().take(20).for_each(|(kind, text)| println!("{kind:?}: {text}"));
        if !found.is_empty() {
            return Err(format!("{} violations", found.len()).into());
        }
        let mut sick = costs.iter().filter(|(it, _)| it.is_sick_disk() && speed::is_checked());
        if let Some((fault, _)) = sick.find(|(_, it)| it.longest_pause > SICK_DISK_PAUSE_MAX) {
            return Err(format!("{fault:?} paused writes for over {SICK_DISK_PAUSE_MAX:?}").into());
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

    /// A pause of writes counts for the last fault that began before the pause ended.
    fn inject_all(&mut self, faults: &[(Fault, usize)]) -> Outcome<BTreeMap<Fault, Cost>> {
        let (mut costs, started) = (BTreeMap::<_, Cost>::new(), Instant::now());
        self.recover()?;
        self.load.history.lock().longest_pause = Duration::ZERO;
        for (done, &(fault, number)) in (1..).zip(faults) {
            let began = Instant::now();
            let details = self.inject(fault, number).map_err(|it| format!("{fault:?}: {it}"))?;
            // Some faults hit a cluster that still recovers. A sick disk is the only fault at its
            // time, because its pause has a bound and the other replicas must be intact.
            let is_alone = fault.is_isolation()
                || faults[done - 1..].iter().take(2).any(|(it, _)| it.is_sick_disk());
            if self.random.below(2) > 0 || is_alone {
                self.recover().map_err(|it| format!("after {fault:?} {details}: {it}"))?;
            }
            let pause = std::mem::take(&mut self.load.history.lock().longest_pause);
            let cost = costs.entry(fault).or_default();
            (cost.count, cost.time) = (cost.count + 1, cost.time + began.elapsed());
            cost.longest_pause = cost.longest_pause.max(pause);
            let (seconds, all) = (started.elapsed().as_secs_f32(), faults.len());
            println!("{seconds:6.1} s  {done}/{all}  {fault:?} {details}; pause {pause:.2?}");
        }
        Ok(costs)
    }

    /// Waits until the cluster is whole and all clients make progress.
    fn recover(&mut self) -> Outcome<()> {
        self.load.wait_for_writes()?;
        View::in_sync(&self.servers, TOPIC)?;
        self.load.wait_for_commits()?;
        self.load.history.lock().committed_before_isolation = None;
        Ok(())
    }

    /// Causes one fault, and ends it. Returns a description.
    fn inject(&mut self, fault: Fault, number: usize) -> Outcome<String> {
        thread::sleep(Duration::from_millis(self.random.between(0, 300)));
        let view = View::with_leaders(&self.servers, TOPIC)?;
        let leader = view.partitions[self.random.below(view.partitions.len())].leader;
        let controller = view.quorum.leader_id;
        let mut id = if number.is_multiple_of(2) { controller } else { leader };
        if self.spared == Some(id) && !fault.is_isolation() {
            id = id % 3 + 1;
        }
        let led = view.partitions.iter().filter(|it| it.leader == id).count();
        let role = if id == controller { "controller and " } else { "" };
        let victim = format!("of node {id} ({role}leader of {led})");
        // Most isolations outlast the limit of 2.5 s on silence.
        let length = Duration::from_millis(self.random.between(1500, 5000)) * self.stretch;
        if fault.is_isolation() {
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
            Fault::LateReturn => self.leave_behind(id, number % 4 < 2, length).map(|()| victim)?,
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
            Fault::Wipe => self.nodes.wipe(id, &self.servers).map(|()| victim)?,
            Fault::FullDisk | Fault::HungDisk | Fault::CorruptDisk => {
                format!("{victim}, {}", self.sicken(fault, id, number / 2, length)?)
            }
        };
        self.nodes.cluster.start_all();
        Ok(details)
    }

    /// Stops or kills all nodes, and lets the others work for `length` without the node `late`.
    fn leave_behind(&mut self, late: i32, is_clean: bool, length: Duration) -> Outcome<()> {
        self.recover()?;
        let others = [late % 3 + 1, (late + 1) % 3 + 1];
        if is_clean {
            for id in [late, others[0], others[1]] {
                self.nodes.cluster.node(id).stop(kernel::Signal::Terminate);
            }
        } else {
            self.nodes.kill_all();
        }
        others.iter().for_each(|id| self.nodes.cluster.node(*id).spawn());
        others.iter().for_each(|id| self.nodes.cluster.node(*id).wait_until_ready());
        self.load.wait_for_writes()?;
        self.load.wait_for_commits()?;
        thread::sleep(length);
        Ok(())
    }

    /// Makes a node's disk sick. A full or hung disk stays so for `length`, and then until all
    /// producers write again.
    fn sicken(&mut self, fault: Fault, id: i32, shape: usize, length: Duration) -> Outcome<String> {
        let wait = || {
            thread::sleep(length);
            self.load.wait_for_writes()
        };
        if fault == Fault::HungDisk {
            return Ok(format!("{}, {length:?}", self.nodes.hang_disk(id, shape, wait)?));
        }
        if fault == Fault::CorruptDisk {
            let partition = i32::try_from(self.random.below(PARTITIONS as usize))?;
            return Ok(self.nodes.corrupt_disk(id, shape, partition)?.to_owned());
        }
        // The load is too small to use up the preallocated space soon.
        // A new segment needs more.
        self.alter_topic(AlterOp::Set("segment.ms".into(), "1000".into()))?;
        self.nodes.fill_disk(id, wait)?;
        self.alter_topic(AlterOp::Delete("segment.ms".into()))?;
        Ok(format!("{length:?}"))
    }

    fn alter_topic(&self, change: AlterOp) -> Outcome<()> {
        let (topic, changes) = (Resource::Topic(TOPIC.into()), [change]);
        view::patiently(|| Ok(view::admin(&self.servers)?.alter_configs(&topic, &changes)?))
    }

    /// Shows that the check notices a loss.
    fn plant_loss(&mut self) -> Outcome<()> {
        // A client gives up if its first connection fails, so each must have one before the kill.
        self.recover()?;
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
