//! Measures how long writes pause when a node of three is killed, restarted or cut off, on Millrace
//! or on Apache Kafka. `bench/fail-over.sh` runs it, and `docs/performance.md` has the method.

mod nodes;
mod writer;

use std::{
    process::ExitCode,
    thread,
    time::{Duration, Instant},
};

use clap::Parser;
use millrace_net::client::admin::Election;
use millrace_tests::{
    install::Outcome,
    kernel::{self, Signal},
    network::{self, Network},
    view::{self, View},
};
use nodes::Nodes;
use writer::Writer;

const TOPIC: &str = "fail-over";

/// How long the load runs on a healthy cluster before a node is stopped.
const CALM: Duration = Duration::from_millis(1000);

/// Times fail-overs and rolling restarts, and prints a row of tab-separated values for each
#[derive(Parser)]
struct Arguments {
    /// Measure Apache Kafka instead of Millrace
    #[arg(long)]
    kafka: bool,
    /// Partitions of the topic, each with three replicas
    #[arg(long, default_value_t = 6)]
    partitions: i32,
    /// Kills of a leader; every other one hits the controller
    #[arg(long, default_value_t = 50)]
    kills: usize,
    /// Restarts of all three nodes, one after the other, with SIGTERM
    #[arg(long, default_value_t = 3)]
    rolling_restarts: usize,
    /// Silent cuts of a leader's network; every other one hits the controller. Needs root.
    #[arg(long, default_value_t = 0, conflicts_with = "kafka")]
    cuts: usize,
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
            eprintln!("fail_over: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &Arguments) -> Outcome<()> {
    if arguments.cuts > 0 && !arguments.in_namespace {
        return network::enter_namespace(&["--in-namespace".as_ref()]);
    }
    kernel::raise_descriptor_limit()?;
    let network = arguments.in_namespace.then(Network::create).transpose()?;
    let (name, nodes): (_, Box<dyn Nodes>) = match arguments.kafka {
        true => ("kafka", Box::new(nodes::Kafka::start()?)),
        false => (
            "millrace",
            Box::new(network.as_ref().map_or_else(nodes::millrace, nodes::millrace_in)),
        ),
    };
    let (bootstrap, partitions) = (nodes.bootstrap(), arguments.partitions);
    view::create_topic(&bootstrap, TOPIC, partitions)?;
    let writer = Writer::start(&bootstrap, partitions, &arguments.producer_property)?;
    let mut bench = Bench { writer, nodes, bootstrap };
    println!("broker\tpartitions\tsignal\tnode\tcontroller\tfirst_ms\tpause_ms\twrites\tfailed");
    for round in 0..arguments.kills {
        println!("{name}\t{partitions}\tKILL\t{}", bench.kill(round)?);
    }
    for id in (1..=3).cycle().take(3 * arguments.rolling_restarts) {
        println!("{name}\t{partitions}\tTERM\t{}", bench.restart(id)?);
    }
    if let Some(network) = &network {
        for round in 0..arguments.cuts {
            println!("{name}\t{partitions}\tCUT\t{}", bench.cut(round, network)?);
        }
    }
    Ok(())
}

struct Bench {
    writer: Writer,
    nodes: Box<dyn Nodes>,
    bootstrap: String,
}

impl Bench {
    fn kill(&mut self, round: usize) -> Outcome<String> {
        let (id, row) = self.fail_over(round, |bench, id| bench.signal(id, Signal::Kill))?;
        self.nodes.restart(id)?;
        Ok(self.with_writes(&row))
    }

    fn cut(&mut self, round: usize, network: &Network) -> Outcome<String> {
        let (id, row) = self.fail_over(round, |_, id| {
            let before = Instant::now();
            network.unplug(id).map(|()| before)
        })?;
        network.plug_in(id)?;
        Ok(self.with_writes(&row))
    }

    /// Lets a node `fail`, and times a write to each partition that it led. Returns the node's ID
    /// and the first columns of the row.
    fn fail_over(
        &mut self,
        round: usize,
        fail: impl FnOnce(&mut Self, i32) -> Outcome<Instant>,
    ) -> Outcome<(i32, String)> {
        let view = self.balance()?;
        thread::sleep(CALM);
        let controller = view.quorum.leader_id;
        let id = (controller - 1 + [0, 1, 0, 2][round % 4]) % 3 + 1;
        let led = view.partitions.iter().filter(|it| it.leader == id);
        let led: Vec<_> = led.map(|it| it.partition).collect();
        self.writer.take_results();
        let failed = fail(self, id)?;
        let (first, last) = self.writer.probe(&led)?;
        let [first, last] = [first, last].map(|at| (at - failed).as_millis());
        Ok((id, format!("{id}\t{}\t{first}\t{last}", id == controller)))
    }

    fn with_writes(&self, row: &str) -> String {
        let results = self.writer.take_results();
        format!("{row}\t{}\t{}", results.acknowledged, results.failed)
    }

    /// Restarts a node, and times the steady load until that node leads its partitions again.
    fn restart(&mut self, id: i32) -> Outcome<String> {
        let is_controller = self.balance()?.quorum.leader_id == id;
        thread::sleep(CALM);
        self.writer.take_results();
        self.signal(id, Signal::Terminate)?;
        self.nodes.restart(id)?;
        self.elect_preferred_leaders()?;
        thread::sleep(CALM);
        let results = self.writer.take_results();
        let (longest, writes) = (results.longest.as_millis(), results.acknowledged);
        Ok(format!("{id}\t{is_controller}\t-\t{longest}\t{writes}\t{}", results.failed))
    }

    fn signal(&mut self, id: i32, signal: Signal) -> Outcome<Instant> {
        let (pid, now) = (self.nodes.pid(id), Instant::now());
        kernel::signal(pid, signal).then_some(now).ok_or_else(|| "a node has ended".into())
    }

    /// Gives each node its third of the partitions, and waits until all of them take writes.
    fn balance(&mut self) -> Outcome<View> {
        let view = self.elect_preferred_leaders()?;
        self.writer.probe(&view.partitions.iter().map(|it| it.partition).collect::<Vec<_>>())?;
        Ok(view)
    }

    fn elect_preferred_leaders(&mut self) -> Outcome<View> {
        view::patiently(|| {
            let view = View::in_sync(&self.bootstrap, TOPIC)?;
            if view.partitions.iter().all(|it| it.replicas.first() == Some(&it.leader)) {
                return Ok(view);
            }
            view::admin(&self.bootstrap)?.elect_leaders(Election::Preferred, None)?;
            Err("the preferred leaders do not return".into())
        })
    }
}
