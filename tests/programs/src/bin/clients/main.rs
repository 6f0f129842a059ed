//! Real clients against a broker: each produces the same 100,000 records over codecs and acks
//! modes, reads them back by assign and seek, and what it reports is compared with what was sent.
//! Then three of each share topics in a group, and one of them is killed.
//!
//! `cargo run -p millrace-checks --bin clients` starts `millrace serve` on a free port;
//! `--bootstrap-server` takes a running broker of any make. See `tests/clients/README.md`.

mod broker;
mod client;
mod compare;
mod copy;
mod corpus;
mod dump;
mod frames;
mod group;
mod install;
mod job;
mod kcat;
mod limit;
mod member;
mod progress;
mod rdkafka;
mod times;

use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use broker::Broker;
use clap::{Args, Parser, Subcommand};
use client::{Client, Task};
use compare::{Expected, Plant};
use corpus::{Corpus, Shape};
use group::Trial;
use install::Places;
use job::{Job, Protocol};
use millrace_tests::install::Outcome;
use millrace_tests::transactions::Isolation;

/// Records that a group reads.
const GROUP_RECORDS: usize = 10_000;
/// Groups that run side by side: they mostly wait until a dead member is known to be dead.
const GROUPS_AT_ONCE: usize = 2;
/// Kafka's own `group.consumer.session.timeout.ms`, for a broker that was not started here.
const DEFAULT_SESSION_TIMEOUT_MS: u64 = 45_000;

/// Real Kafka clients against a broker, byte by byte
#[derive(Parser)]
struct Arguments {
    #[command(flatten)]
    options: Options,
    #[command(subcommand)]
    inner: Option<Inner>,
}

#[derive(Args)]
struct Options {
    /// A running broker; without it one is started on a free port
    #[arg(long, value_name = "HOST:PORT")]
    bootstrap_server: Option<String>,
    /// The broker to start [default: target/release/millrace]
    #[arg(long, value_name = "FILE", conflicts_with = "bootstrap_server")]
    broker_binary: Option<PathBuf>,
    /// Only check that the running broker serves the same records as this one
    #[arg(long, value_name = "HOST:PORT", requires_all = ["bootstrap_server", "topic"])]
    copy_of: Option<String>,
    /// The topics for --copy-of (repeat); each partition must end with a plain record
    #[arg(long, requires = "copy_of")]
    topic: Vec<String>,
    /// Only these clients (repeat)
    #[arg(long, value_name = "NAME")]
    client: Vec<Client>,
    /// Records per client
    #[arg(long, default_value_t = 100_000)]
    records: usize,
    /// Seed of the records
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Put an error into the expectation: every client must then fail
    #[arg(long, value_name = "KIND")]
    plant: Option<Plant>,
    /// Install what the clients need and end
    #[arg(long)]
    install_only: bool,
    /// Seconds that the whole run may take; beyond them it has failed, and all of it is killed
    #[arg(long, default_value_t = 900)]
    limit_s: u64,
}

#[derive(Subcommand)]
enum Inner {
    /// One task of a client that is part of this program
    #[command(hide = true)]
    Client { client: Client, job: PathBuf, task: Task, dump: PathBuf },
    /// The run itself, with its files in a folder that somebody else removes
    #[command(hide = true)]
    Run { work: PathBuf },
}

fn main() -> ExitCode {
    let Arguments { options, inner } = Arguments::parse();
    let outcome = match inner {
        Some(Inner::Client { client, job, task, dump }) => {
            client::run_own(client, &job, task, &dump).map(|()| true)
        }
        Some(Inner::Run { work }) => run_all(&options, &work),
        None => run_in_time(&options),
    };
    match outcome {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("clients: {error}");
            ExitCode::FAILURE
        }
    }
}

/// As [`run_all`], within the limit.
fn run_in_time(options: &Options) -> Outcome<bool> {
    let work = tempfile::tempdir()?;
    let mut command = Command::new(env::current_exe()?);
    command.args(env::args_os().skip(1)).arg("run").arg(work.path());
    limit::run_within(Duration::from_secs(options.limit_s), &mut command)
}

/// Runs the chosen clients with files in `work`; `false` when one failed.
fn run_all(options: &Options, work: &Path) -> Outcome<bool> {
    let started = Instant::now();
    let places = Places::find()?;
    let chosen: Vec<Client> =
        if options.client.is_empty() { Client::ALL.to_vec() } else { options.client.clone() };
    let mut table = Table { failed: 0, passed: 0 };
    let mut usable = Vec::new();
    for client in chosen {
        let begun = Instant::now();
        match client.prepare(&places) {
            Ok(_) => usable.push(client),
            Err(error) => table.row(client, "install", 0, begun.elapsed(), Err(error)),
        }
    }
    println!("installed in {:.1} s", started.elapsed().as_secs_f64());
    if options.install_only {
        return Ok(table.failed == 0);
    }
    let own = match &options.bootstrap_server {
        Some(_) => None,
        None => Some(Broker::start(&broker_binary(options)?, &work.join("data"))?),
    };
    let bootstrap = match (&options.bootstrap_server, &own) {
        (Some(address), _) => address.clone(),
        (None, Some(broker)) => broker.address.to_string(),
        (None, None) => return Err("no broker".into()),
    };
    let bench = Bench { options, places, work, bootstrap };
    if let Some(source) = &options.copy_of {
        bench.read_copy(source, &usable, &mut table)?;
    } else {
        for client in &usable {
            bench.run(*client, &mut table);
        }
        bench.share(&usable, &mut table);
    }
    if let Some(broker) = own {
        let begun = Instant::now();
        let stopped = broker.stop();
        table.line("broker", "stop", 0, begun.elapsed(), stopped);
    }
    println!("{} passed, {} failed", table.passed, table.failed);
    println!("in {:.1} s", started.elapsed().as_secs_f64());
    Ok(table.failed == 0)
}

fn broker_binary(options: &Options) -> Outcome<PathBuf> {
    if let Some(binary) = &options.broker_binary {
        return Ok(binary.clone());
    }
    // This program lies in target/PROFILE.
    let target = env::current_exe()?.parent().and_then(Path::parent).map(Path::to_owned);
    Ok(target.ok_or("this program has no target directory")?.join("release/millrace"))
}

/// What all clients share.
struct Bench<'a> {
    options: &'a Options,
    places: Places,
    work: &'a Path,
    bootstrap: String,
}

impl Bench<'_> {
    fn run(&self, client: Client, table: &mut Table) {
        let begun = Instant::now();
        if let Err(error) = self.steps(client, table) {
            table.row(client, "set up", 0, begun.elapsed(), Err(error));
        }
    }

    /// Produces, consumes and compares; a task that fails is a row, not an error.
    fn steps(&self, client: Client, table: &mut Table) -> Outcome<()> {
        let now_ms = now_ms()?;
        let shape = Shape { records: self.options.records, seed: self.options.seed, now_ms };
        let corpus = Corpus::new(shape, client.profile());
        let corpus_path = self.work.join("corpus");
        corpus.write(&corpus_path)?;
        let prefix = format!("{}-{now_ms}", client.name());
        let job = Job::new(&self.bootstrap, &corpus_path, &prefix, &corpus);
        let sheet = self.work.join("job");
        fs::write(&sheet, job.text())?;
        rdkafka::create_topics(&job)?;
        let mut expected = Expected::new(&corpus, client.profile(), now_ms);
        if let Some(plant) = self.options.plant {
            expected.plant(plant)?;
        }
        for task in [Task::Produce, Task::Consume] {
            let dump = self.work.join(task.word());
            let begun = Instant::now();
            let actor = client.stand_in(task);
            let ran = actor
                .prepare(&self.places)
                .and_then(|mut command| client::run(&mut command, &sheet, task, &dump));
            let seconds = begun.elapsed();
            // Without all of its records there is nothing to wait for in the other task.
            let readable = ran.is_ok();
            let judged = ran.and_then(|()| judge(&expected, task, &dump));
            let passed = judged.is_ok();
            table.row(client, task.word(), corpus.records.len(), seconds, judged);
            if task == Task::Consume && passed {
                let begun = Instant::now();
                let caught = self.plants_are_caught(client, &corpus, now_ms);
                table.row(client, "plants", 0, begun.elapsed(), caught);
            }
            if !readable {
                return Ok(());
            }
        }
        self.check_times(client, &job, &corpus, table);
        Ok(())
    }

    /// Checks lookups by time and retention. This deletes records, so it comes last.
    fn check_times(&self, client: Client, job: &Job, corpus: &Corpus, table: &mut Table) {
        if !client.profile().has_timestamps() {
            return;
        }
        let begun = Instant::now();
        let found = times::check_lookups(job, corpus);
        table.row(client, "by time", 0, begun.elapsed(), found);
        // Another broker may run its retention check only every five minutes.
        if self.options.bootstrap_server.is_none() {
            let begun = Instant::now();
            let retained = times::check_retention(job);
            table.row(client, "retain", 0, begun.elapsed(), retained);
        }
    }

    /// Proves on this client's own dumps that each kind of difference would have been found.
    fn plants_are_caught(&self, client: Client, corpus: &Corpus, now_ms: i64) -> Outcome<()> {
        for plant in Plant::ALL {
            let mut expected = Expected::new(corpus, client.profile(), now_ms);
            if !expected.plant(plant)? {
                continue;
            }
            let task = if plant == Plant::Offset { Task::Produce } else { Task::Consume };
            if judge(&expected, task, &self.work.join(task.word())).is_ok() {
                return Err(format!("the planted error {plant:?} was not found").into());
            }
        }
        Ok(())
    }

    /// Has members of each client share topics, with each protocol that it has.
    fn share(&self, clients: &[Client], table: &mut Table) {
        let with_protocols =
            |client: Client| client.protocols().iter().map(move |protocol| (client, *protocol));
        let groups: Vec<_> = clients.iter().copied().flat_map(with_protocols).collect();
        let bootstrap = self.bootstrap.as_str();
        for some in groups.chunks(GROUPS_AT_ONCE) {
            // All are prepared before any runs: one may build what another uses.
            let trials: Vec<_> = some.iter().map(|(client, it)| self.trial(*client, *it)).collect();
            thread::scope(|scope| {
                let running: Vec<_> = trials
                    .into_iter()
                    .map(|trial| scope.spawn(move || run_timed(trial, bootstrap)))
                    .collect();
                for ((client, protocol), running) in some.iter().zip(running) {
                    let (result, time) = running.join().unwrap_or_else(|_| {
                        (Err("the run of this group panicked".into()), Duration::ZERO)
                    });
                    let records = self.group_records(*client);
                    table.row(*client, protocol.word(), records, time, result);
                }
            });
        }
    }

    /// Has each client read a copy, and compares that with what librdkafka reads from `source`.
    fn read_copy(&self, source: &str, clients: &[Client], table: &mut Table) -> Outcome<()> {
        for isolation in Isolation::BOTH {
            let read = |client: Client, bootstrap: &str| {
                let group = format!("{}-{}", client.name(), now_ms()?);
                let job = copy::job(bootstrap, &self.options.topic, &group, isolation);
                copy::read(&mut client.prepare(&self.places)?, &job, &self.work.join(group))
            };
            let expected = read(Client::Rdkafka, source)?;
            for client in clients {
                let begun = Instant::now();
                let found = read(*client, &self.bootstrap);
                let compared = found.and_then(|found| copy::compare(&found, &expected));
                table.row(*client, isolation.name(), expected.len(), begun.elapsed(), compared);
            }
        }
        Ok(())
    }

    fn trial(&self, client: Client, protocol: Protocol) -> Outcome<Trial> {
        let prepared = (0..group::MEMBERS).map(|_| client.prepare(&self.places));
        let commands = prepared.collect::<Outcome<Vec<_>>>()?;
        let folder = self.work.join(format!("{}-{}", client.name(), protocol.word()));
        fs::create_dir(&folder)?;
        let is_foreign = self.options.bootstrap_server.is_some();
        let session_timeout_ms = match protocol {
            Protocol::Consumer if is_foreign => DEFAULT_SESSION_TIMEOUT_MS,
            _ => broker::SESSION_TIMEOUT_MS,
        };
        let (records, seed) = (self.group_records(client), self.options.seed);
        let shape = Shape { records, seed, now_ms: now_ms()? };
        let plant = self.options.plant;
        Ok(Trial { client, protocol, session_timeout_ms, shape, plant, commands, folder })
    }

    /// All where no other reader of this client is compared.
    fn group_records(&self, client: Client) -> usize {
        let all = self.options.records;
        if client.stand_in(Task::Consume) == client { all.min(GROUP_RECORDS) } else { all }
    }
}

/// Compares what a client reports of one task with what is expected.
fn judge(expected: &Expected<'_>, task: Task, dump: &Path) -> Outcome<()> {
    if task == Task::Produce {
        expected.check_produced(dump)
    } else {
        expected.check_consumed(dump)
    }
}

fn run_timed(trial: Outcome<Trial>, bootstrap: &str) -> (Outcome<()>, Duration) {
    let begun = Instant::now();
    (trial.and_then(|trial| trial.run(bootstrap)), begun.elapsed())
}

fn now_ms() -> Outcome<i64> {
    Ok(i64::try_from(SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis())?)
}

/// Prints one line per step and counts.
struct Table {
    passed: usize,
    failed: usize,
}

impl Table {
    fn row(
        &mut self,
        client: Client,
        step: &str,
        records: usize,
        time: Duration,
        result: Outcome<()>,
    ) {
        self.line(client.name(), step, records, time, result);
    }

    fn line(&mut self, who: &str, step: &str, records: usize, time: Duration, result: Outcome<()>) {
        let seconds = time.as_secs_f64();
        let verdict = match result {
            Ok(()) => {
                self.passed += 1;
                "ok".to_owned()
            }
            Err(error) => {
                self.failed += 1;
                format!("FAILED: {error}")
            }
        };
        println!("{who:16} {step:8} {records:8} records {seconds:7.1} s  {verdict}");
    }
}
