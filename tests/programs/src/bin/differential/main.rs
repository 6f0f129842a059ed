//! Millrace and Apache Kafka under one script of requests, compared answer by answer.
//!
//! Both start afresh with the same settings, one after the other on the same port. What may differ
//! is in `tests/compatibility/differences.tsv`; see `tests/README.md`.

mod accepted;
mod areas;
mod batches;
mod differences;
mod filled;
mod judgement;
mod masks;
mod names;
mod session;
mod value;

use std::process::ExitCode;

use accepted::Accepted;
use clap::Parser;
use judgement::Judgement;
use millrace_tests::{
    install::Outcome,
    kafka::{self, Kafka},
    port::free_port,
    server::Server,
};
use session::Answer;

/// Asks a broker and Apache Kafka the same and tells where their answers differ
#[derive(Parser)]
struct Options {
    /// Only calls whose names begin so, such as 'topics/' or 'topics/create'
    #[arg(long, value_name = "PREFIX", default_value = "")]
    only: String,
    /// Print the whole answers to each call that differs
    #[arg(long)]
    verbose: bool,
    /// The broker that is put to the test; 'kafka' shows what differs from run to run by itself
    #[arg(long, default_value = "millrace", value_parser = ["millrace", "kafka"])]
    against: String,
}

/// What both are started with, beside their address.
const SETTINGS: [(&str, &str); 21] = [
    ("process.roles", "broker,controller"),
    ("node.id", "1"),
    ("transaction.state.log.replication.factor", "1"),
    ("transaction.state.log.min.isr", "1"),
    ("transaction.state.log.num.partitions", "1"),
    ("transaction.abort.timed.out.transaction.cleanup.interval.ms", "100"),
    ("num.partitions", "3"),
    // The records of the script are from 1970.
    ("log.retention.ms", "-1"),
    ("offsets.topic.num.partitions", "1"),
    ("offsets.topic.replication.factor", "1"),
    ("group.initial.rebalance.delay.ms", "0"),
    // Millrace chooses the intervals that are not set.
    ("group.consumer.heartbeat.interval.ms", "5000"),
    ("group.share.heartbeat.interval.ms", "5000"),
    ("group.streams.heartbeat.interval.ms", "5000"),
    // Kafka assigns once a second since 4.3, and otherwise while it answers.
    ("group.consumer.assignment.interval.ms", "0"),
    ("group.share.assignment.interval.ms", "0"),
    ("group.streams.assignment.interval.ms", "0"),
    ("group.streams.initial.rebalance.delay.ms", "0"),
    ("share.coordinator.state.topic.num.partitions", "1"),
    ("share.coordinator.state.topic.replication.factor", "1"),
    ("share.coordinator.state.topic.min.isr", "1"),
];

/// The same for what Kafka alone does in the background.
const OF_KAFKA: (&str, &str) = ("group.consumer.assignor.offload.enable", "false");

/// Kafka's cluster begins as one of the release whose behaviour is ours. Replicas that may lead
/// though they are not in sync would have it begin with a changed setting of all brokers.
const OF_ITS_CLUSTER: [&str; 4] =
    ["--release-version", "4.2", "--feature", "eligible.leader.replicas.version=0"];

/// Longest value that is printed in a line, in characters.
const SHOWN: usize = 120;

fn main() -> ExitCode {
    match run(&Options::parse()) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

/// Whether the answers differ only as they may.
fn run(options: &Options) -> Outcome<bool> {
    let is_itself = options.against == "kafka";
    let mut accepted = if is_itself { Accepted::default() } else { Accepted::read()? };
    let port = free_port();
    // Kafka first: the system frees the port of a broker with a ring a little after its end, and
    // Kafka does not ask twice.
    let kafkas = answers(true, port, &options.only)?;
    let ours = answers(is_itself, port, &options.only)?;
    if ours.is_empty() {
        return Err(format!("no call is named '{}...'", options.only).into());
    }
    let mut judgements = Vec::new();
    for (ours, kafkas) in ours.iter().zip(&kafkas) {
        let judgement = Judgement::of(ours, kafkas, &mut accepted);
        print(&judgement);
        if options.verbose && !judgement.is_same() {
            println!("  {}: {}\n  Kafka: {}", options.against, ours.value, kafkas.value);
        }
        judgements.push(judgement);
    }
    // A line of the list may be about calls that were left out.
    let is_whole = options.only.is_empty();
    let unmet: Vec<String> = accepted.unmet().filter(|_| is_whole).collect();
    for line in &unmet {
        println!("no longer differs, take it out of the list:\t{line}");
    }
    if is_whole && !is_itself {
        judgement::write(&judgements)?;
    }
    let count = |is_counted: fn(&Judgement) -> bool| {
        judgements.iter().filter(|judgement| is_counted(judgement)).count()
    };
    let unexpected = count(|judgement| !judgement.unexpected.is_empty());
    let differing = count(|judgement| !judgement.is_same());
    println!("{} calls: {differing} differ, {unexpected} unexpectedly", judgements.len());
    Ok(unexpected == 0 && unmet.is_empty())
}

/// Starts a broker and asks it all calls whose names begin so.
fn answers(is_kafka: bool, port: u16, only: &str) -> Outcome<Vec<Answer>> {
    let mut server = start(is_kafka, port)?;
    let answers = areas::answers(Some(server.address()), only);
    if !server.is_running() {
        return Err(format!("the broker has ended:\n{}", server.log()).into());
    }
    Ok(answers)
}

fn start(is_kafka: bool, port: u16) -> Outcome<Server> {
    let address = format!("PLAINTEXT://127.0.0.1:{port}");
    let mut settings = vec![("advertised.listeners", &*address)];
    settings.extend(SETTINGS);
    if !is_kafka {
        return Ok(Server::start_one(false, Some(port), None, &settings));
    }
    settings.push(OF_KAFKA);
    let owned = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
    let kafka = Kafka::start(kafka::Options {
        port: Some(port),
        settings: settings.into_iter().map(owned).collect(),
        format: OF_ITS_CLUSTER.map(str::to_owned).into(),
        ..kafka::Options::default()
    })?;
    Ok(Server::Kafka(kafka))
}

/// A line for each field that differs unexpectedly: the call, the field, ours and Kafka's.
fn print(judgement: &Judgement) {
    let short = |text: &str| text.chars().take(SHOWN).collect::<String>();
    for it in &judgement.unexpected {
        let [ours, kafkas] = [&it.ours, &it.kafkas].map(|text| short(text));
        println!("{}\t{}\t{ours}\t{kafkas}", judgement.call, it.field);
    }
}
