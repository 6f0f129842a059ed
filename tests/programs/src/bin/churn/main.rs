//! Consumer groups under churn: a hundred real consumers come, go and are killed at random while
//! the broker dies too, and their journals have to prove that every record was read, that no
//! partition had two owners and that no committed offset went back.
//!
//! `cargo run --release -p millrace-checks --bin churn`; see `tests/README.md`.

mod check;
mod consumer;
mod crew;
mod crowd;
mod journal;
mod producers;

use std::{
    collections::BTreeMap,
    path::Path,
    process::ExitCode,
    thread,
    time::{Duration, Instant},
};

use check::Facts;
use clap::{Args, Parser, Subcommand, ValueEnum};
use crowd::Crowd;
use journal::{Event, Life};
use millrace_net::client::{admin::Admin, config::ClientConfig};
use millrace_tests::{
    broker::{self, Broker},
    install::Outcome,
    kernel,
    random::Random,
    wire::Connection,
};
use producers::Producers;

/// What all read.
const TOPIC: &str = "churned";
/// A consumer that says nothing for this long is dead.
const SESSION_TIMEOUT_MS: u64 = 6_000;
/// The broker knows of a living consumer by its last heartbeat, which may be this much older than
/// its last commit.
const HEARTBEAT_SLACK_MS: u64 = 2_000;
/// All is read this long after the churn.
const TIMEOUT: Duration = Duration::from_secs(120);
const LOOK_AGAIN: Duration = Duration::from_millis(20);

/// Consumer groups whose members come, go and are killed
#[derive(Parser)]
struct Arguments {
    #[command(flatten)]
    options: Options,
    #[command(subcommand)]
    inner: Option<Inner>,
}

#[derive(Args)]
struct Options {
    /// For how long consumers come and go
    #[arg(long, default_value_t = 10)]
    minutes: u64,
    /// Consumers of each group
    #[arg(long, default_value_t = 100)]
    consumers: usize,
    /// Partitions of the topic
    #[arg(long, default_value_t = 60)]
    partitions: i32,
    /// The protocol of the group; with both there are two groups at once
    #[arg(long, value_enum, default_value_t = Protocols::Both)]
    protocol: Protocols,
    /// How often the broker is killed
    #[arg(long, default_value_t = 5)]
    broker_kills: u32,
    /// Seed of who does what when
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

#[derive(Subcommand)]
enum Inner {
    /// A few consumers in a process
    #[command(hide = true)]
    Crew(crew::Orders),
}

/// How the members of a group share partitions.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Protocol {
    /// A member assigns them.
    Classic,
    /// The broker does (KIP-848).
    Consumer,
}

impl Protocol {
    /// The value of the setting `group.protocol`; here also the name of the group.
    fn word(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Consumer => "consumer",
        }
    }
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Protocols {
    Classic,
    Consumer,
    Both,
}

impl Protocols {
    fn all(self) -> &'static [Protocol] {
        match self {
            Self::Classic => &[Protocol::Classic],
            Self::Consumer => &[Protocol::Consumer],
            Self::Both => &[Protocol::Classic, Protocol::Consumer],
        }
    }
}

fn main() -> ExitCode {
    let Arguments { options, inner } = Arguments::parse();
    let outcome = match inner {
        Some(Inner::Crew(orders)) => crew::run(&orders).map(|()| true),
        None => run(&options),
    };
    match outcome {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("churn: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Whether the journals prove what they should; where they do not, or there is no end to it, they
/// are kept.
fn run(options: &Options) -> Outcome<bool> {
    if options.consumers == 0 || options.partitions < 1 {
        return Err("there has to be a consumer and a partition".into());
    }
    let folder = broker::fresh_folder("churn");
    let outcome = run_in(options, folder.path());
    if !matches!(outcome, Ok(true)) {
        println!("the journals are in {}", folder.keep().display());
    }
    outcome
}

fn run_in(options: &Options, folder: &Path) -> Outcome<bool> {
    // Each consumer has a few connections.
    kernel::raise_descriptor_limit()?;
    let mut broker = Broker::start(broker_options());
    Connection::open(broker.address())?.create_topic(TOPIC, options.partitions)?;
    let bootstrap = broker.bootstrap();
    let producers = Producers::start(&bootstrap, options.partitions);
    let new = |(seed, protocol): (u64, &Protocol)| {
        Crowd::new(&bootstrap, *protocol, options.consumers, folder, seed)
    };
    let mut crowds: Vec<Crowd> = (options.seed..).zip(options.protocol.all()).map(new).collect();
    churn(options, &mut broker, &mut crowds)?;
    let records: BTreeMap<i32, i64> = producers.finish()?;
    let (total, kills) = (records.values().sum::<i64>(), options.broker_kills);
    println!("{total} records, {kills} kills of the broker");
    crowds.iter_mut().try_for_each(Crowd::gather)?;
    let mut is_right = true;
    for crowd in &mut crowds {
        is_right &= judge(crowd, &bootstrap, &records, folder)?;
    }
    Ok(is_right)
}

fn broker_options() -> broker::Options {
    let session_timeout_ms = SESSION_TIMEOUT_MS.to_string();
    broker::Options::default()
        .with("group.initial.rebalance.delay.ms", "500")
        .with("group.consumer.min.heartbeat.interval.ms", "500")
        .with("group.consumer.heartbeat.interval.ms", "500")
        .with("group.consumer.min.session.timeout.ms", &session_timeout_ms)
        .with("group.consumer.session.timeout.ms", &session_timeout_ms)
}

/// Has consumers come and go, and the broker die at even distances, until the time is over.
fn churn(options: &Options, broker: &mut Broker, crowds: &mut [Crowd]) -> Outcome<()> {
    let mut random = Random::new(options.seed);
    let length = Duration::from_secs(options.minutes * 60);
    let (started, mut kills) = (Instant::now(), 0);
    while started.elapsed() < length {
        crowds.iter_mut().try_for_each(Crowd::tick)?;
        if kills < options.broker_kills
            && started.elapsed() > length * (kills + 1) / (options.broker_kills + 1)
        {
            kills += 1;
            broker.kill();
            let down_ms = random.between(0, 2_000);
            thread::sleep(Duration::from_millis(down_ms));
            broker.restart();
            println!("kill {kills} of the broker, which was down for {down_ms} ms and its start");
        }
        thread::sleep(LOOK_AGAIN);
    }
    Ok(())
}

/// Has a group read the rest and leave, and tells what its journals prove.
fn judge(
    crowd: &mut Crowd,
    bootstrap: &str,
    sent: &BTreeMap<i32, i64>,
    folder: &Path,
) -> Outcome<bool> {
    let group = crowd.protocol.word();
    let mut admin = Admin::connect(ClientConfig::new(bootstrap))?;
    let asked = Instant::now();
    while committed(&mut admin, group)? != *sent && asked.elapsed() < TIMEOUT {
        thread::sleep(LOOK_AGAIN);
    }
    let left = crowd.leave();
    let committed = committed(&mut admin, group)?;
    let lives = journal::read_all(folder, group)?;
    let session_us = (SESSION_TIMEOUT_MS - HEARTBEAT_SLACK_MS) * 1000;
    let facts = Facts { sent: sent.clone(), committed, session_us };
    let mut faults = check::faults(&lives, &facts);
    faults.extend(left.err().map(|error| error.to_string()));
    for (partition, count) in sent {
        let at = facts.committed.get(partition).copied().unwrap_or(0);
        if at != *count {
            faults.push(format!("partition {partition}: {at} of {count} records committed"));
        }
    }
    println!("group {group}: {}", summary(crowd, &lives));
    faults.iter().for_each(|fault| println!("group {group}: FAILED: {fault}"));
    Ok(faults.is_empty())
}

/// What a group has committed of each partition.
fn committed(admin: &mut Admin, group: &str) -> Outcome<BTreeMap<i32, i64>> {
    let offsets = admin.group_offsets(group)?.into_iter();
    Ok(offsets.map(|((_, partition), at)| (partition, at.offset)).collect())
}

fn summary(crowd: &Crowd, lives: &[Life]) -> String {
    let events = || lives.iter().flat_map(|life| &life.events).map(|(_, event)| event);
    let assigned = events().filter(|event| matches!(event, Event::Assigned(_))).count();
    let lost = events().filter(|event| matches!(event, Event::Lost(_))).count();
    let died = events().filter(|event| matches!(event, Event::Died)).count();
    let (consumers, left, killed) = (lives.len(), crowd.tally.left, crowd.tally.killed);
    format!(
        "{consumers} consumers, of which {left} left and {died} died with {killed} processes; \
         {assigned} times one was given partitions, {lost} times it lost them"
    )
}
