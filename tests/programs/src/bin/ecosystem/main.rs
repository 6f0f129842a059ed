//! Programs of others that live beside a broker: stream processors, connectors, log shippers,
//! frameworks and consoles, each once with its result checked.
//!
//! `ecosystem` runs them against a fresh `millrace serve`, `ecosystem --against kafka` against
//! Apache Kafka. The systems of `systems.rs` run against a cluster that loses a broker.
//! See `tests/ecosystem/README.md`.

mod case;
mod cases;
mod events;
mod failover;
mod feed;
mod loopback;
mod postgres;
mod process;
mod received;
mod results;
mod systems;
mod unpacked;
mod words;

use std::{process::ExitCode, time::Instant};

use clap::{Parser, builder::PossibleValuesParser};
use millrace_tests::{
    install::{self, Outcome},
    transcript::Transcript,
};

/// Programs of others beside a broker
#[derive(Parser)]
struct Options {
    /// Cases to run [default: all]
    #[arg(value_parser = PossibleValuesParser::new(names()))]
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
    let is_named = |name: &str| options.cases.iter().any(|it| it == name);
    if let Some(system) = systems::ALL.iter().find(|it| is_kafka && is_named(it.name)) {
        return Err(
            format!("{} needs a cluster, and runs only against millrace", system.name).into()
        );
    }
    let is_chosen = |name: &str| options.cases.is_empty() || is_named(name);
    let said = install::cache("said")?.join(format!("ecosystem-{}.txt", options.against));
    let mut transcript = Transcript::begin(said)?;
    let mut verdicts = Vec::new();
    for case in cases::ALL.iter().filter(|it| is_chosen(it.name)) {
        verdicts.push(report(case.name, || {
            let home = case.install()?;
            if !options.install_only {
                case.run(&home, is_kafka, &mut transcript)?;
            }
            Ok(None)
        }));
    }
    for system in systems::ALL.iter().filter(|it| !is_kafka && is_chosen(it.name)) {
        verdicts.push(report(system.name, || {
            let home = failover::install(system)?;
            let run = || failover::run(system, &home, &mut transcript);
            (!options.install_only).then(run).transpose()
        }));
    }
    let failed = verdicts.iter().filter(|passed| !**passed).count();
    println!("all that was said: {}", transcript.path().display());
    println!("{} passed, {failed} failed", verdicts.len() - failed);
    Ok(failed == 0)
}

/// Runs one case, prints its result with any details that it returns, and says whether it passed.
fn report(name: &str, case: impl FnOnce() -> Outcome<Option<String>>) -> bool {
    let begun = Instant::now();
    let judged = case();
    let verdict = match &judged {
        Ok(None) => "ok".to_owned(),
        Ok(Some(details)) => format!("ok: {details}"),
        Err(error) => format!("FAILED: {error}"),
    };
    println!("{name:22} {:6.1} s  {verdict}", begun.elapsed().as_secs_f64());
    judged.is_ok()
}

fn names() -> impl Iterator<Item = &'static str> {
    cases::ALL.map(|it| it.name).into_iter().chain(systems::ALL.map(|it| it.name))
}
