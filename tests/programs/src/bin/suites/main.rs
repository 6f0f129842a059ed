//! The suites of other clients, each test of which Apache Kafka's score is the one to reach.
//!
//! `suites` runs them against a fresh `millrace serve`, `suites --against kafka` against Apache
//! Kafka. Each run writes what it found into `tests/compatibility/`, and
//! `docs/reference/compatibility.md` out of that. See `tests/compatibility/README.md`.

mod brokers;
mod case;
mod crate_tests;
mod franz_go;
mod go_module;
mod kafka_go;
mod kafka_python;
mod kafka_tools;
mod librdkafka;
mod node_rdkafka;
mod page;
mod rdkafka_crate;
mod rskafka;
mod sarama;
mod score;
mod security;
mod suite;
mod terms;

use std::{
    num::NonZeroUsize,
    process::ExitCode,
    sync::{Mutex, mpsc},
    thread,
};

use brokers::{Brokers, Nodes};
use case::{Case, Verdict};
use clap::{Parser, ValueEnum};
use millrace_tests::{
    install::{self, Outcome},
    kafka,
    pki::Authority,
    transcript::{Transcript, tail},
};
use score::Score;
use suite::Suite;

/// Other clients' own tests against a broker
#[derive(Parser)]
struct Options {
    /// Suites to run [default: all]
    suites: Vec<Suite>,
    /// The broker that is put to the test
    #[arg(long, default_value = "millrace")]
    against: Make,
    /// How many nodes the broker has
    #[arg(long, default_value = "1")]
    nodes: Nodes,
    /// Only tests with this recorded result for Millrace
    #[arg(long)]
    only: Option<Recorded>,
    /// How many tests run at a time; they share the brokers and may disturb each other
    #[arg(long, default_value = "1")]
    jobs: NonZeroUsize,
    /// Only tests with this in their name (repeat)
    #[arg(long, value_name = "PART")]
    test: Vec<String>,
    /// How often a test is tried at most; it counts as passed if most of them pass
    #[arg(long, default_value_t = 3)]
    tries: usize,
    /// Print what tests say that fail
    #[arg(long)]
    verbose: bool,
    /// Install the suites and end
    #[arg(long)]
    install_only: bool,
}

/// What the file of results says about a test on Millrace.
#[derive(Clone, Copy, ValueEnum)]
enum Recorded {
    /// It failed or skipped itself.
    NotPassed,
    /// It has no result yet.
    NotRun,
}

/// Whose broker it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Make {
    /// This repository's.
    Millrace,
    /// Apache Kafka from Maven.
    Kafka,
}

impl Make {
    /// The version of Apache Kafka that it is, or behaves like.
    fn kafka_version(self) -> &'static str {
        match self {
            Self::Millrace => "4.2.0",
            Self::Kafka => kafka::VERSION,
        }
    }
}

fn main() -> ExitCode {
    let options = Options::parse();
    let chosen =
        if options.suites.is_empty() { Suite::value_variants() } else { &options.suites[..] };
    let mut is_as_expected = true;
    for suite in chosen {
        match run(*suite, &options) {
            Ok(expected) => is_as_expected &= expected,
            Err(error) => {
                eprintln!("{}: {error}", suite.name());
                is_as_expected = false;
            }
        }
    }
    if is_as_expected { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Runs one suite; whether each of its tests did as was expected.
fn run(suite: Suite, options: &Options) -> Outcome<bool> {
    let (name, make, nodes) = (suite.name(), options.against, options.nodes);
    let home = suite.install(nodes)?;
    if options.install_only {
        return Ok(true);
    }
    let authority = Authority::new("suites");
    let mut brokers = Brokers::start(suite.terms(), make, nodes, &authority)?;
    let _proxy = suite.proxy(&brokers.addresses())?;
    let cases =
        suite.cases(&home, &brokers.bootstrap(), make.kafka_version(), nodes, &authority)?;
    let mut cases = choose(suite, cases, options)?.into_iter();
    let said = install::cache("said")?.join(format!("{name}-{make:?}-{}.txt", nodes.count()));
    let transcript = &Mutex::new(Transcript::begin(said.clone())?);
    let (sender, results) = mpsc::sync_channel(options.jobs.get());
    let is_as_expected = thread::scope(|scope| -> Outcome<bool> {
        let (mut running, mut is_as_expected) = (0, true);
        loop {
            for mut case in cases.by_ref().take(options.jobs.get() - running) {
                let sender = sender.clone();
                scope
                    .spawn(move || sender.send((case.judge(options.tries, transcript), case)).ok());
                running += 1;
            }
            if running == 0 {
                return Ok(is_as_expected);
            }
            let (result, case) = results.recv()?;
            running -= 1;
            is_as_expected &= record(suite, &case, result?, &mut brokers, options)?;
        }
    })?;
    println!("{}; all that was said: {}", Score::read(name, nodes)?.summary(), said.display());
    page::write()?;
    Ok(is_as_expected)
}

/// The tests to run. A test with an accepted reason to fail on one node does not run on three.
fn choose(suite: Suite, mut cases: Vec<Case>, options: &Options) -> Outcome<Vec<Case>> {
    if options.nodes == Nodes::Three {
        let single = Score::read(suite.name(), Nodes::One)?;
        cases.retain(|case| single.lines.get(&case.name).is_none_or(|it| it.reason.is_empty()));
    }
    Score::update(suite.name(), options.nodes, |score| score.keep_only(&cases))?;
    let score = Score::read(suite.name(), options.nodes)?;
    cases.retain(|case| {
        let verdict = score.lines.get(&case.name).and_then(|line| line.millrace);
        match options.only {
            Some(Recorded::NotPassed) => verdict.is_some_and(|it| it != Verdict::Passed),
            Some(Recorded::NotRun) => verdict.is_none(),
            None => true,
        }
    });
    cases.retain(|case| {
        options.test.is_empty() || options.test.iter().any(|part| case.name.contains(part))
    });
    Ok(cases)
}

/// Records and prints a test's verdict, and returns whether it was expected. If a broker has
/// exited, the test fails and the broker is restarted.
fn record(
    suite: Suite,
    case: &Case,
    (mut verdict, said): (Verdict, String),
    brokers: &mut Brokers,
    options: &Options,
) -> Outcome<bool> {
    if options.verbose && verdict == Verdict::Failed {
        println!("{}", tail(&said));
    }
    for log in brokers.restart_exited()? {
        println!("a broker has exited:\n{log}");
        verdict = Verdict::Failed;
    }
    let note = |score: &mut Score| score.note(options.against, &case.name, verdict);
    let remark = Score::update(suite.name(), options.nodes, note)?;
    println!("{:18} {:60} {verdict:8} {}", suite.name(), case.name, remark.unwrap_or(""));
    if remark.is_some() {
        println!("    {:?}", case.command);
    }
    Ok(remark.is_none())
}
