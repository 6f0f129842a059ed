//! Programs of others that live beside a broker: stream processors, connectors, log shippers,
//! frameworks and consoles, each once with its result checked.
//!
//! `ecosystem` runs them against a fresh `millrace serve`, `ecosystem --against kafka` against
//! Apache Kafka. See `tests/ecosystem/README.md`.

mod case;
mod cases;
mod results;
mod unpacked;
mod words;

use std::{process::ExitCode, time::Instant};

use case::Case;
use clap::{Parser, builder::PossibleValuesParser};
use millrace_tests::{
    install::{self, Outcome},
    transcript::Transcript,
};

/// Programs of others beside a broker
#[derive(Parser)]
struct Options {
    /// Cases to run [default: all]
    #[arg(value_parser = PossibleValuesParser::new(cases::ALL.map(|case| case.name)))]
    cases: Vec<String>,
    /// The broker that is put to the test
    #[arg(long, default_value = "millrace", value_parser = ["millrace", "kafka"])]
    against: String,
    /// Install the programs and end
    #[arg(long)]
    install_only: bool,
}

fn main() -> ExitCode {
    match run(&Options::parse()) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("ecosystem: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Runs the chosen cases; whether all passed.
fn run(options: &Options) -> Outcome<bool> {
    let is_kafka = options.against == "kafka";
    let said = install::cache("said")?.join(format!("ecosystem-{}.txt", options.against));
    let mut transcript = Transcript::begin(said)?;
    let (mut passed, mut failed) = (0, 0);
    for case in &cases::ALL {
        let is_named = options.cases.iter().any(|name| name == case.name);
        if !is_named && !options.cases.is_empty() {
            continue;
        }
        let begun = Instant::now();
        let judged = run_one(case, options.install_only, is_kafka, &mut transcript);
        let seconds = begun.elapsed().as_secs_f64();
        match judged {
            Ok(()) => passed += 1,
            Err(_) => failed += 1,
        }
        let verdict = judged.map_or_else(|error| format!("FAILED: {error}"), |()| "ok".to_owned());
        println!("{:22} {seconds:6.1} s  {verdict}", case.name);
    }
    println!("all that was said: {}", transcript.path().display());
    println!("{passed} passed, {failed} failed");
    Ok(failed == 0)
}

fn run_one(
    case: &Case,
    install_only: bool,
    is_kafka: bool,
    transcript: &mut Transcript,
) -> Outcome<()> {
    let home = case.install()?;
    if install_only { Ok(()) } else { case.run(&home, is_kafka, transcript) }
}
