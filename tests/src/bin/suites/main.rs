//! The suites of other clients, each test of which Apache Kafka's score is the one to reach.
//!
//! `suites` runs them against a fresh `millrace serve`, `suites --against kafka` against Apache
//! Kafka. Each run writes what it found into `tests/compatibility/`, and `docs/compatibility.md`
//! out of that. See `tests/compatibility/README.md`.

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
mod suite;
mod terms;

use std::process::ExitCode;

use case::{Case, Verdict};
use clap::{Parser, ValueEnum};
use millrace_tests::{
    install::{self, Outcome},
    kafka,
    server::Server,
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
    let home = suite.install()?;
    if options.install_only {
        return Ok(true);
    }
    let make = options.against;
    let mut server = suite.terms().broker(make == Make::Kafka)?;
    let bootstrap = server.bootstrap();
    let _proxy = suite.proxy(&bootstrap)?;
    let mut cases = suite.cases(&home, &bootstrap, make.kafka_version())?;
    if options.test.is_empty() {
        Score::update(suite.name(), |score| score.keep_only(&cases))?;
    }
    cases.retain(|case| {
        options.test.is_empty() || options.test.iter().any(|part| case.name.contains(part))
    });
    let said = install::cache("said")?.join(format!("{}-{make:?}.txt", suite.name()));
    let mut transcript = Transcript::begin(said)?;
    let mut is_as_expected = true;
    for mut case in cases {
        let verdict = judge(&mut case, &mut server, options, &mut transcript)?;
        let remark = Score::update(suite.name(), |score| score.note(make, &case.name, verdict))?;
        println!("{:18} {:60} {verdict:8} {}", suite.name(), case.name, remark.unwrap_or(""));
        if remark.is_some() {
            println!("    {:?}", case.command);
        }
        is_as_expected &= remark.is_none();
    }
    let summary = Score::read(suite.name())?.summary();
    println!("{summary}; all that was said: {}", transcript.path().display());
    page::write()?;
    Ok(is_as_expected)
}

/// Tries one test; a broker that did not outlive it has failed it, and is started again.
fn judge(
    case: &mut Case,
    server: &mut Server,
    options: &Options,
    transcript: &mut Transcript,
) -> Outcome<Verdict> {
    let (verdict, said) = case.judge(options.tries, transcript)?;
    if options.verbose && verdict == Verdict::Failed {
        println!("{}", tail(&said));
    }
    if server.is_running() {
        return Ok(verdict);
    }
    println!("the broker has ended:\n{}", tail(&server.log()));
    server.restart();
    Ok(Verdict::Failed)
}
