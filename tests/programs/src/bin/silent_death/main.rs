//! Measures how long writes pause when the network of a leader silently drops all packets.
//!
//! A scenario of `millrace bench` cannot inject this fault, because it needs root and a network
//! namespace for each node. `bench/fail-over.sh OUT cuts` runs this program.

mod writer;

use std::{
    process::ExitCode,
    thread,
    time::{Duration, Instant},
};

use clap::Parser;
use millrace_net::client::admin::Election;
use millrace_tests::{
    cluster::Cluster,
    install::Outcome,
    kernel,
    network::{self, HOSTS, Network},
    view::{self, Servers, View},
};
use writer::Writer;

const TOPIC: &str = "silent-death";

/// How long the load runs on a healthy cluster before a node is cut off.
const CALM: Duration = Duration::from_millis(1000);

/// Cuts off a leader of three nodes, and prints a row of tab-separated values for each cut. Needs
/// root.
#[derive(Parser)]
struct Arguments {
    /// Partitions of the topic, each with three replicas
    #[arg(long, default_value_t = 6)]
    partitions: i32,
    /// Number of cuts; every other one hits the controller
    #[arg(long, default_value_t = 20)]
    cuts: usize,
    /// Drop only the packets between the leader and the other nodes
    #[arg(long)]
    keep_clients: bool,
    /// Fail if most pauses are longer than this
    #[arg(long)]
    median_max_ms: Option<u128>,
    /// Set by this program for its run in a new network namespace.
    #[arg(long, hide = true)]
    in_namespace: bool,
    /// A setting of the librdkafka producer
    #[arg(long, value_name = "NAME=VALUE")]
    producer_property: Vec<String>,
}

fn main() -> ExitCode {
    match run(&Arguments::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("silent_death: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &Arguments) -> Outcome<()> {
    if !arguments.in_namespace {
        return network::enter_namespace(&["--in-namespace".as_ref()]);
    }
    kernel::raise_descriptor_limit()?;
    let mut network = Network::create()?;
    let cluster = start_cluster(&network);
    let (bootstrap, partitions) = (cluster.bootstrap(), arguments.partitions);
    view::create_topic(&Servers::plaintext(&bootstrap), TOPIC, partitions)?;
    let writer = Writer::start(&bootstrap, partitions, &arguments.producer_property)?;
    println!("broker\tpartitions\tsignal\tnode\tcontroller\tfirst_ms\tpause_ms\twrites\tfailed");
    let mut long_pauses = 0;
    for round in 0..arguments.cuts {
        let view = elect_preferred_leaders(&bootstrap)?;
        let (row, pause_ms) = cut(round, arguments.keep_clients, &view, &mut network, &writer)?;
        println!("millrace\t{partitions}\tCUT\t{row}");
        long_pauses += usize::from(arguments.median_max_ms.is_some_and(|max| pause_ms > max));
    }
    if long_pauses * 2 > arguments.cuts {
        return Err(format!("{long_pauses} pauses were longer than --median-max-ms").into());
    }
    Ok(())
}

/// Starts three nodes, each in its own namespace of `network`.
fn start_cluster(network: &Network) -> Cluster {
    let mut cluster = Cluster::configure(&HOSTS, HOSTS.len(), &[("min.insync.replicas", "2")]);
    for (id, node) in (1..).zip(cluster.nodes()) {
        node.launch_with(&network.launcher(id).iter().map(String::as_str).collect::<Vec<_>>());
    }
    cluster.start_all();
    cluster
}

/// Cuts off a node, and times a write to each partition that it led. Returns the row's columns from
/// `node` on, and the pause in milliseconds.
fn cut(
    round: usize,
    keeps_clients: bool,
    view: &View,
    network: &mut Network,
    writer: &Writer,
) -> Outcome<(String, u128)> {
    // Every partition must accept writes before the cut.
    writer.probe(&view.partitions.iter().map(|it| it.partition).collect::<Vec<_>>())?;
    thread::sleep(CALM);
    let controller = view.quorum.leader_id;
    let id = (controller - 1 + [0, 1, 0, 2][round % 4]) % 3 + 1;
    let led = view.partitions.iter().filter(|it| it.leader == id);
    let led: Vec<_> = led.map(|it| it.partition).collect();
    writer.take_results();
    let cut_at = Instant::now();
    if keeps_clients {
        for other in (1..=3).filter(|other| *other != id) {
            network.drop_packets(id, other)?;
            network.drop_packets(other, id)?;
        }
    } else {
        network.unplug(id)?;
    }
    let (first, last) = writer.probe(&led)?;
    let [first, last] = [first, last].map(|at| (at - cut_at).as_millis());
    if keeps_clients { network.heal() } else { network.plug_in(id) }?;
    let results = writer.take_results();
    let (writes, failed) = (results.acknowledged, results.failed);
    Ok((format!("{id}\t{}\t{first}\t{last}\t{writes}\t{failed}", id == controller), last))
}

/// Waits until all replicas are in sync and each node leads its third of the partitions.
fn elect_preferred_leaders(bootstrap: &str) -> Outcome<View> {
    let servers = Servers::plaintext(bootstrap);
    view::patiently(|| {
        let view = View::in_sync(&servers, TOPIC)?;
        if view.partitions.iter().all(|it| it.replicas.first() == Some(&it.leader)) {
            return Ok(view);
        }
        view::admin(&servers)?.elect_leaders(Election::Preferred, None)?;
        Err("the preferred leaders do not return".into())
    })
}
