//! `millrace bench`: load on a broker, ours or another.

mod compare;
mod report;
mod run;
mod self_test;
mod worker;

use std::path::PathBuf;

use clap::{Args, Subcommand};
use millrace_bench::load::{Load, Mode};
use millrace_net::client::config::{ConsumerConfig, ProducerConfig};

use crate::{
    failure::{Failure, Outcome},
    output::Output,
    settings,
};

/// Exit code of a run whose figures do not count.
const INVALID_RUN: u8 = 3;

/// What to measure.
#[derive(Debug, Subcommand)]
#[command(after_help = "To get a first report on your own cluster in 35 s:\n  millrace bench run \
        small-latency --bootstrap-server HOST:9092")]
pub enum Bench {
    /// Run a benchmark scenario and write a report
    Run(Box<run::Run>),
    /// Run a scenario with several parameter values and plot throughput against latency
    Sweep(Box<run::Run>),
    /// Find the highest throughput that keeps latency under a limit
    Knee(Box<run::Knee>),
    /// Repeat a stored run from its manifest; flags override the manifest
    Replay(Box<run::Replay>),
    Report(report::Report),
    Compare(compare::Compare),
    SelfTest(self_test::SelfTest),
    Sink(self_test::Sink),
    Worker(worker::Worker),
    /// Load one topic and print throughput, latency and CPU cost, like Kafka's perf tools
    Load(Box<Single>),
}

/// A load, and how to report it.
#[derive(Debug, Args)]
pub struct Single {
    #[command(flatten)]
    load: Load,
    /// Client properties file; --producer-property, --consumer-property and --bootstrap-server
    /// override it
    #[arg(long, value_name = "FILE")]
    command_config: Option<PathBuf>,
    /// Print results in the format of kafka-producer-perf-test, or of kafka-consumer-perf-test with
    /// --mode consume
    #[arg(long)]
    as_kafka: bool,
    /// Omit the header line of the kafka-consumer-perf-test format
    #[arg(long, requires = "as_kafka")]
    hide_header: bool,
    /// Print totals and rates at the end, under the Java client's metric names
    #[arg(long)]
    print_metrics: bool,
}

impl Bench {
    /// Runs the command.
    pub fn run(self) -> Outcome {
        // Each producer holds a ring and three sockets; who runs out is told so then.
        let _as_before = millrace_engine::io::probe::descriptors(0);
        match self {
            Self::Run(run) => run.run(),
            Self::Sweep(run) => run.sweep(),
            Self::Knee(knee) => knee.run(),
            Self::Replay(replay) => replay.run(),
            Self::SelfTest(test) => test.run(),
            Self::Sink(sink) => sink.run(),
            Self::Worker(worker) => worker.run(),
            Self::Load(load) => load.run(),
            Self::Report(report) => report.run(),
            Self::Compare(compare) => compare.run(),
        }
    }
}

impl Single {
    fn run(mut self) -> Outcome {
        self.take_file()?;
        let report = self.load.run()?;
        let text =
            if self.as_kafka { report.as_kafka(!self.hide_header) } else { report.to_string() };
        let mut output = Output::new();
        output.bytes(text.as_bytes())?;
        if self.print_metrics {
            output.bytes(report.metrics().as_bytes())?;
        }
        output.flush()?;
        if !self.as_kafka {
            let invalid =
                |reason| Err(Failure::Coded(format!("the run is invalid: {reason}"), INVALID_RUN));
            return report.invalid().map_or(Ok(()), invalid);
        }
        // A rate is a bound to Kafka's tools, and who does not reach it has not failed.
        if let Some(reason) = report.behind_schedule() {
            millrace_engine::notice!("millrace: {reason}");
        }
        report.incomplete().map_or(Ok(()), |reason| Err(Failure::Line(reason)))
    }

    /// Puts the settings of `--command-config` in front of those of the command line.
    fn take_file(&mut self) -> Outcome {
        let reads_only = self.load.mode == Mode::Consume;
        let (mut consumer, mut producer) = (ConsumerConfig::new(""), ProducerConfig::new(""));
        let (mut properties, mut servers) = (Vec::new(), None);
        settings::apply_file(self.command_config.as_deref(), |name, value| {
            if name == "bootstrap.servers" {
                servers = Some(value.to_owned());
                return Ok(true);
            }
            let is_known = if reads_only {
                consumer.set_if_known(name, value)?
            } else {
                producer.set_if_known(name, value)?
            };
            if is_known {
                properties.push(format!("{name}={value}"));
            }
            Ok(is_known)
        })?;
        let given = if reads_only {
            &mut self.load.consumer_property
        } else {
            &mut self.load.producer_property
        };
        properties.append(given);
        *given = properties;
        self.load.bootstrap_server = self.load.bootstrap_server.take().or(servers);
        Ok(())
    }
}
