//! Measures this broker against Apache Kafka on the same host, in alternating runs, with Kafka's
//! own producer tool as the client. Results and manifest go to `bench/results/<date>-<host kind>/`.
//!
//! Owns the scenarios and the order of runs. Ours acknowledges after the flush, Kafka's not, unless
//! a scenario relaxes ours. Failure behaviour: a run that fails ends the comparison; what was
//! measured before is not written, so that a result is always whole.

mod options;
mod report;
mod scenario;

use std::{
    fs, io,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::ExitCode,
    thread,
    time::Duration,
};

use millrace_net::limits::NODES_PER_HOST_MAX;
use millrace_tests::{
    broker::{self, Broker},
    kafka::{self, Kafka},
    kernel,
    load::Run,
    manifest::Manifest,
    port::free_ports,
    server::{Server, against_kafka},
    suspend::Suspended,
    wire::Connection,
};

use options::Options;
use report::{Comparison, Side};
use scenario::Scenario;

/// Partitions of every topic of a comparison.
const PARTITIONS: i32 = 12;

/// How long either broker takes to remove the files of a deleted topic, with room to spare.
const FILES_ARE_GONE_AFTER: Duration = Duration::from_secs(4);

/// How long a broker takes to find itself after it stood still.
const AWAKE_AFTER: Duration = Duration::from_secs(4);

fn main() -> ExitCode {
    let options = match Options::parse(std::env::args().skip(1)) {
        Ok(options) => options,
        Err(text) => {
            eprintln!("{text}");
            return ExitCode::from(2);
        }
    };
    match compare(&options) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => {
            eprintln!("compare: a ratio is not as wanted, see above");
            ExitCode::FAILURE
        }
        Err(error) => {
            eprintln!("compare: {error}");
            ExitCode::FAILURE
        }
    }
}

/// The two brokers. Both live all the time, since a JVM that was started anew would be measured
/// cold, and the one that is not measured is held still: an idle JVM works 2 to 3 % of the time, in
/// many small pieces, and with it beside ours p99 was 4.2 ms instead of 3.1.
struct Brokers {
    ours: Server,
    theirs: Kafka,
}

impl Brokers {
    /// Address and process of one side, and the process of the other.
    fn places(&self, side: Side) -> (SocketAddr, u32, u32) {
        let (ours, theirs) = (self.ours.pid(), self.theirs.pid());
        match side {
            Side::Millrace => (self.ours.address(), ours, theirs),
            Side::Kafka => (self.theirs.address(), theirs, ours),
        }
    }
}

/// Whether all ratios are as wanted.
fn compare(options: &Options) -> io::Result<bool> {
    let scratch = broker::fresh_folder("compare");
    let ours = start_ours(options, scratch.path())?;
    let theirs = Kafka::start(kafka_in(scratch.path().join("kafka")))?;
    let brokers = Brokers { ours, theirs };
    let manifest = Manifest::new(scratch.path(), broker::binary());
    let name = format!("{}-{}{}", manifest.date, manifest.host_kind, suffix(options));
    let folder = options.results.join(name);
    let mut holds = true;
    for scenario in &options.scenarios {
        let comparison = run_scenario(&brokers, scenario, options)?;
        print!("{}", comparison.table());
        write_result(&folder, scenario, &comparison, &manifest)?;
        holds &= comparison.holds();
    }
    println!("written to {}", folder.display());
    Ok(holds)
}

/// What the name of the results says of the brokers.
fn suffix(options: &Options) -> String {
    if against_kafka() {
        return "-kafka-against-itself".to_owned();
    }
    let shards = options.shards.map(|shards| format!("-shards-{shards}"));
    let listeners = options.listeners.as_ref().map(|mode| format!("-listeners-{mode}"));
    [shards, listeners].into_iter().flatten().collect()
}

/// Kafka in `folder`, which removes the files of a deleted topic soon and not a minute later: by
/// then another's run would wait for the disk to discard them.
fn kafka_in(folder: PathBuf) -> kafka::Options {
    let settings = vec![("log.segment.delete.delay.ms".to_owned(), "500".to_owned())];
    kafka::Options { folder: Some(folder), settings, ..kafka::Options::default() }
}

/// Ours; or a second Apache Kafka, which shows how far apart two runs of the same broker are.
fn start_ours(options: &Options, scratch: &Path) -> io::Result<Server> {
    if against_kafka() {
        return Kafka::start(kafka_in(scratch.join("second"))).map(Server::Kafka);
    }
    let (data_dir, shards) = (Some(scratch.join("millrace")), options.shards);
    let mut settings = broker::Options { data_dir, shards, ..broker::Options::default() };
    if let Some(mode) = &options.listeners {
        settings.port = Some(free_ports(NODES_PER_HOST_MAX));
        settings.arguments = vec!["--listeners".to_owned(), mode.clone()];
    }
    Ok(Server::Millrace(Broker::start(settings)))
}

fn write_result(
    folder: &Path,
    scenario: &Scenario,
    comparison: &Comparison,
    manifest: &Manifest,
) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    fs::write(folder.join(format!("{}.json", scenario.name)), comparison.to_json())?;
    fs::write(folder.join("manifest.json"), manifest.to_json())
}

/// Warms both up, then alternates.
fn run_scenario(
    brokers: &Brokers,
    scenario: &Scenario,
    options: &Options,
) -> io::Result<Comparison> {
    let mut comparison = Comparison::new(scenario);
    let warm_up = scenario.for_seconds(options.warm_up_s);
    for side in [Side::Millrace, Side::Kafka] {
        let run = run_once(brokers, &warm_up, side, 0)?;
        println!("{}: {side:?} warm at {:.0} records/s", scenario.name, run.rate);
    }
    for round in 1..=options.runs {
        for side in [Side::Millrace, Side::Kafka] {
            let run = run_once(brokers, &scenario.for_seconds(options.run_s), side, round)?;
            println!("{} {round}: {side:?} {}", scenario.name, report::line(&run));
            comparison.add(side, run);
        }
    }
    Ok(comparison)
}

/// One run on a topic of its own, which is deleted afterwards so that disks stay as they were, and
/// so that the next run finds a quiet one.
fn run_once(brokers: &Brokers, scenario: &Scenario, side: Side, round: usize) -> io::Result<Run> {
    let (address, pid, other) = brokers.places(side);
    let _suspended = Suspended::new(other)?;
    // What it had to make up for since it stood still itself: timers, its own heartbeats.
    thread::sleep(AWAKE_AFTER);
    let topic = format!("compare-{}-{round}", scenario.name);
    let settings = if side == Side::Millrace { scenario.our_topic } else { &[] };
    Connection::open(address)?.create_topic_with(&topic, PARTITIONS, settings)?;
    // Kafka leaves its writes to the page cache, and their time would be taken from the next run.
    kernel::sync_disks();
    let run = scenario.load.run(brokers.theirs.installation(), address, pid, &topic)?;
    Connection::open(address)?.delete_topic(&topic)?;
    thread::sleep(FILES_ARE_GONE_AFTER);
    Ok(run)
}
