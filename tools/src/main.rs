//! `millrace`: everything an operator types, in one binary.
//!
//! This file is the table of contents: each subcommand has its own file and a `run`. Failure
//! behaviour: one line on standard error and exit code 1; a reader of our output that goes away
//! (`| head`) ends the command quietly.

#![deny(clippy::print_stderr, reason = "ends the process where nobody reads: `notice!`")]

mod acls;
mod audit;
mod bench;
mod bootstrap;
mod cluster;
mod command_line;
mod configs;
mod consume;
mod daemon;
mod dev_cluster;
mod failure;
mod gaps;
mod groups;
mod json;
mod log;
mod logging;
mod manual;
mod mirror;
mod offsets;
mod online;
mod output;
mod pattern;
mod places;
mod produce;
mod profiles;
mod quantity;
mod schemas;
mod serve;
mod settings;
mod shims;
mod signal;
mod startup;
mod storage;
mod systemd;
mod table;
mod tier;
mod topics;
mod transactions;
mod tune;
mod usage;
mod users;

use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use failure::{Failure, Outcome};

/// A Kafka-compatible message broker that fsyncs records before it acknowledges them.
#[derive(Debug, Parser)]
#[command(name = "millrace", version, propagate_version = true)]
struct Millrace {
    #[command(subcommand)]
    command: Command,
}

impl Millrace {
    /// All commands and flags, as help, man pages and completions show them.
    fn definition() -> clap::Command {
        command_line::with_help(Self::command())
    }
}

#[derive(Debug, Subcommand)]
enum Command {
    Serve(serve::Serve),
    Stop(daemon::Stop),
    DevCluster(dev_cluster::DevCluster),
    #[command(subcommand)]
    Config(serve::Config),
    /// Format log directories (optional: the broker formats them at startup)
    #[command(subcommand)]
    Storage(storage::Storage),
    /// Inspect and verify log files, and import topics from Apache Kafka
    #[command(subcommand)]
    Log(log::Log),
    /// Create, list, describe, alter and delete topics
    #[command(subcommand)]
    Topics(topics::Topics),
    /// List, describe and delete consumer groups, and reset their offsets
    #[command(subcommand)]
    Groups(Box<groups::Groups>),
    /// List and describe transactions, and find and abort hanging ones
    #[command(subcommand)]
    Transactions(Box<transactions::Transactions>),
    /// Look up partition offsets
    #[command(subcommand)]
    Offsets(offsets::Offsets),
    /// Describe and alter topic, broker and group settings and client quotas
    #[command(subcommand)]
    Configs(Box<configs::Configs>),
    /// List, add and remove ACLs
    #[command(subcommand)]
    Acls(Box<acls::Acls>),
    /// List, create and delete SCRAM users, and change their passwords
    #[command(subcommand)]
    Users(Box<users::Users>),
    Audit(Box<audit::Audit>),
    /// List, register, check and delete the schemas of a schema registry
    #[command(subcommand)]
    Schemas(Box<schemas::Schemas>),
    /// Describe the cluster, and drain, balance and decommission its brokers
    #[command(subcommand)]
    Cluster(cluster::Cluster),
    /// Copy topics from a running cluster with their offsets, and cut over to the copy
    #[command(subcommand)]
    Mirror(Box<mirror::Mirror>),
    /// Test a store for tiered storage, verify or repair its bucket, and restore a cluster from it
    #[command(subcommand)]
    Tier(tier::Tier),
    /// Save the addresses and credentials of clusters, and choose the one that commands use
    #[command(subcommand, visible_alias = "profile")]
    Profiles(profiles::Profiles),
    /// Send each line of standard input as a record
    Produce(Box<produce::Produce>),
    /// Read records from a topic and print them
    Consume(Box<consume::Consume>),
    /// Benchmark a broker
    #[command(subcommand)]
    Bench(bench::Bench),
    /// Check and tune the host's kernel settings for a broker
    #[command(subcommand)]
    Tune(Box<tune::Tune>),
    /// Install drop-in replacements for Kafka's scripts
    #[command(subcommand)]
    Shims(shims::Shims),
    /// Print a shell completion script
    Completions(manual::Completions),
    /// Write a man page for each command
    Man(manual::Man),
}

impl Command {
    fn run(self) -> Outcome {
        match self {
            Self::Serve(command) => command.run(),
            Self::Stop(command) => command.run(),
            Self::DevCluster(command) => command.run(),
            Self::Config(command) => command.run(),
            Self::Storage(command) => command.run(),
            Self::Log(command) => command.run(),
            Self::Topics(command) => command.run(),
            Self::Groups(command) => command.run(),
            Self::Transactions(command) => command.run(),
            Self::Offsets(command) => command.run(),
            Self::Configs(command) => command.run(),
            Self::Acls(command) => command.run(),
            Self::Users(command) => command.run(),
            Self::Audit(command) => command.run(),
            Self::Schemas(command) => command.run(),
            Self::Cluster(command) => command.run(),
            Self::Mirror(command) => command.run(),
            Self::Tier(command) => command.run(),
            Self::Profiles(command) => command.run(),
            Self::Produce(command) => command.run(),
            Self::Consume(command) => command.run(),
            Self::Bench(command) => command.run(),
            Self::Tune(command) => command.run(),
            Self::Shims(command) => command.run(),
            Self::Completions(command) => command.run(),
            Self::Man(command) => command.run(),
        }
    }
}

fn main() -> ExitCode {
    if let Some(code) = schemas::worker::run_if_asked(&Vec::from_iter(std::env::args_os())) {
        return code;
    }
    logging::install();
    let code = run();
    millrace_engine::notice::flush();
    code
}

fn run() -> ExitCode {
    let typed: Vec<_> = std::env::args_os().collect();
    let (is_script, definition) = (shims::is_script(&typed), Millrace::definition());
    let waits = shims::waits_for_startup(&typed);
    let mut arguments = match shims::translated(typed) {
        Ok(Some(arguments)) => arguments,
        Ok(None) => return ExitCode::SUCCESS,
        Err(error) => return failure::exit_code(Err(error)),
    };
    // A script that was written for Kafka must reach the same cluster as it does there.
    if is_script && command_line::takes(&definition, &arguments, "no_profile") {
        arguments.push("--no-profile".into());
    }
    if waits && command_line::takes(&definition, &arguments, "wait_for_startup") {
        arguments.push("--wait-for-startup".into());
    }
    let matches = command_line::parse(definition, &arguments);
    match matches.and_then(|matches| Millrace::from_arg_matches(&matches)) {
        Ok(millrace) => match millrace.command.run() {
            // Kafka's tools succeed with a partial result, and scripts rely on their exit codes.
            Err(Failure::Incomplete(message)) if is_script => {
                millrace_engine::notice!("millrace: {message}");
                ExitCode::SUCCESS
            }
            outcome => failure::exit_code(outcome),
        },
        Err(error) => usage::explain(&error),
    }
}
