//! `millrace`: everything an operator types, in one binary.
//!
//! This file is the table of contents: each subcommand has its own file and a `run`. Failure
//! behaviour: one line on standard error and exit code 1; a reader of our output that goes away
//! (`| head`) ends the command quietly.

#![deny(clippy::print_stderr, reason = "ends the process where nobody reads: `notice!`")]

mod bench;
mod bootstrap;
mod cluster;
mod configs;
mod consume;
mod failure;
mod groups;
mod json;
mod log;
mod logging;
mod manual;
mod offsets;
mod output;
mod pattern;
mod places;
mod produce;
mod serve;
mod settings;
mod shims;
mod signal;
mod storage;
mod table;
mod topics;
mod usage;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use failure::Outcome;

/// A Kafka-compatible streaming log that keeps what it acknowledges.
#[derive(Debug, Parser)]
#[command(name = "millrace", version, propagate_version = true)]
struct Millrace {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Serve(serve::Serve),
    #[command(subcommand)]
    Config(serve::Config),
    /// Prepare data directories, which a start does by itself too
    #[command(subcommand)]
    Storage(storage::Storage),
    /// Look into the files of partitions, and import Apache Kafka's
    #[command(subcommand)]
    Log(log::Log),
    /// Create, list, describe, alter and delete topics
    #[command(subcommand)]
    Topics(topics::Topics),
    /// List, describe and delete groups of consumers, and move their offsets
    #[command(subcommand)]
    Groups(Box<groups::Groups>),
    /// Look at offsets of logs
    #[command(subcommand)]
    Offsets(offsets::Offsets),
    /// Print and change settings of topics, brokers and groups
    #[command(subcommand)]
    Configs(Box<configs::Configs>),
    /// Tell about the cluster and its brokers
    #[command(subcommand)]
    Cluster(cluster::Cluster),
    /// Send lines of standard input as records
    Produce(Box<produce::Produce>),
    /// Print records of a topic
    Consume(Box<consume::Consume>),
    /// Measure a broker under load
    #[command(subcommand)]
    Bench(bench::Bench),
    /// Have Kafka's scripts answered by Millrace
    #[command(subcommand)]
    Shims(shims::Shims),
    /// Print what a shell needs to complete our commands
    Completions(manual::Completions),
    /// Write a man page for each command
    Man(manual::Man),
}

impl Command {
    fn run(self) -> Outcome {
        match self {
            Self::Serve(command) => command.run(),
            Self::Config(command) => command.run(),
            Self::Storage(command) => command.run(),
            Self::Log(command) => command.run(),
            Self::Topics(command) => command.run(),
            Self::Groups(command) => command.run(),
            Self::Offsets(command) => command.run(),
            Self::Configs(command) => command.run(),
            Self::Cluster(command) => command.run(),
            Self::Produce(command) => command.run(),
            Self::Consume(command) => command.run(),
            Self::Bench(command) => command.run(),
            Self::Shims(command) => command.run(),
            Self::Completions(command) => command.run(),
            Self::Man(command) => command.run(),
        }
    }
}

fn main() -> ExitCode {
    let code = run();
    millrace_engine::notice::flush();
    code
}

fn run() -> ExitCode {
    let arguments = match shims::translated(std::env::args_os().collect()) {
        Ok(Some(arguments)) => arguments,
        Ok(None) => return ExitCode::SUCCESS,
        Err(error) => return failure::exit_code(Err(error)),
    };
    match Millrace::try_parse_from(arguments) {
        Ok(millrace) => failure::exit_code(millrace.command.run()),
        Err(error) => usage::explain(&error),
    }
}
