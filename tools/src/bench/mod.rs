//! `millrace bench`: load on a broker, ours or another.

mod command_config;
mod compare;
mod consent;
mod report;
mod round_trip;
mod run;
mod self_test;
mod sink;
mod worker;

use std::{path::PathBuf, time::Duration};

use clap::{Args, Subcommand};
use millrace_bench::{
    cleanup,
    load::{Load, Mode, PerfOptions, Progress},
    quantity::WithByteRate,
};
use millrace_net::client::{
    config::{ConsumerConfig, ProducerConfig},
    security::PROTOCOL,
    transaction::TransactionConfig,
};

use crate::{
    bootstrap,
    failure::{Failure, Outcome},
    output::Output,
    settings,
    startup::Startup,
};

/// Exit code of a run whose figures do not count.
const INVALID_RUN: u8 = 3;

/// Exit code of a valid run that missed a limit.
const LIMIT_MISSED: u8 = 4;

/// The time between the progress lines of Kafka's perf tests.
const DEFAULT_REPORTING_INTERVAL: Duration = Duration::from_secs(5);

/// What to measure.
#[derive(Debug, Subcommand)]
#[command(after_help = "To get a first report on your own cluster in 35 s:\n  millrace bench run \
        small-latency --bootstrap-server HOST:9092")]
pub(crate) enum Bench {
    /// Run a benchmark scenario and write a report
    Run(Box<run::Limited>),
    /// Compare Millrace and Kafka, or your clusters, at equal guarantees in under 15 minutes
    Fair(Box<run::Fair>),
    /// Find the producer settings that keep a latency limit at a rate, for each acks
    Tune(Box<run::Tune>),
    /// Run a scenario with several parameter values and show what each one does
    Sweep(Box<run::Limited>),
    /// Find the highest throughput that keeps latency under a limit
    Knee(Box<run::Knee>),
    /// Repeat a stored run from its manifest; flags override the manifest
    Replay(Box<run::Replay>),
    Report(report::Report),
    Compare(compare::Compare),
    SelfTest(self_test::SelfTest),
    Sink(sink::Sink),
    Worker(worker::Worker),
    /// Load one topic and print throughput, latency and CPU cost, like Kafka's perf tools
    Load(Box<WithByteRate<Single>>),
    RoundTrip(Box<round_trip::RoundTrip>),
    /// Delete what a killed run has left; the run starts this itself
    #[command(hide = true)]
    CleanUp,
}

/// A load, and how to report it.
#[derive(Debug, Args)]
pub(crate) struct Single {
    #[command(flatten)]
    load: Load,
    #[command(flatten)]
    options: PerfOptions,
    #[command(flatten)]
    startup: Startup,
    #[command(flatten)]
    consent: consent::Consent,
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
    /// Print a progress line every so many ms; with --mode consume, only with
    /// --show-detailed-stats [default: no lines, or 5000 with --show-detailed-stats]
    #[arg(long, value_name = "MS", requires = "as_kafka", value_parser = reporting_interval)]
    reporting_interval: Option<Duration>,
    /// With --mode consume, print a line for each interval instead of the summary
    #[arg(long, requires = "as_kafka")]
    show_detailed_stats: bool,
    /// Removed in Kafka 4 but still common in tutorials. Its host is used as the bootstrap server.
    #[arg(long, hide = true, value_name = "HOST[:PORT]")]
    zookeeper: Option<String>,
}

fn reporting_interval(text: &str) -> Result<Duration, String> {
    match crate::quantity::milliseconds(text)? {
        0 => Err("expected at least 1 ms".to_owned()),
        interval_ms => Ok(Duration::from_millis(interval_ms)),
    }
}

/// A failed write does not end the load.
fn print_progress(line: &str) {
    let mut output = Output::new();
    let _lost = output.line(line).and_then(|()| output.flush());
}

impl Bench {
    /// Runs the command.
    pub(crate) fn run(self) -> Outcome {
        // Each producer holds a ring and three sockets; who runs out is told so then.
        let _as_before = millrace_engine::io::probe::descriptors(0);
        match self {
            Self::Run(run) => run.run(),
            Self::Fair(fair) => fair.run(),
            Self::Tune(tune) => tune.run(),
            Self::RoundTrip(trips) => trips.run(),
            Self::Sweep(run) => run.sweep(),
            Self::Knee(knee) => knee.run(),
            Self::Replay(replay) => replay.run(),
            Self::SelfTest(test) => test.run(),
            Self::Sink(sink) => sink.run(),
            Self::Worker(worker) => worker.run(),
            Self::CleanUp => Ok(cleanup::serve(std::io::stdin().lock())?),
            Self::Load(load) => load.flags.run(load.byte_rate),
            Self::Report(report) => report.run(),
            Self::Compare(compare) => compare.run(),
        }
    }
}

impl Single {
    fn run(mut self, byte_rate: u64) -> Outcome {
        let (servers, zookeeper) = (self.load.bootstrap_server.take(), self.zookeeper.as_deref());
        self.load.bootstrap_server = bootstrap::servers(servers, zookeeper);
        self.take_file()?;
        if byte_rate > 0 {
            self.load.set_byte_rate(byte_rate)?;
        }
        let progress = self.progress();
        self.options.is_as_kafka = self.as_kafka;
        for line in self.load.notices() {
            millrace_engine::notice!("millrace: {}", millrace_engine::text::escape_controls(&line));
        }
        if !self.prepare()? {
            return Ok(());
        }
        let report = self.load.run(self.options, progress)?;
        let text =
            if self.as_kafka { report.as_kafka(!self.hide_header) } else { report.to_string() };
        let mut output = Output::new();
        if self.load.mode != Mode::Consume || progress.is_none() {
            output.bytes(text.as_bytes())?;
        } else if let Some(warning) = report.timeout_warning() {
            output.bytes(warning.as_bytes())?;
        }
        if self.print_metrics {
            output.bytes(report.metrics().as_bytes())?;
        }
        output.flush()?;
        if let Some(throttling) = report.throttling() {
            millrace_engine::notice!("millrace: the producer was {throttling}");
        }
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

    /// Returns whether to run. The replacements of Kafka's scripts wait for the broker, and like
    /// those scripts they write to any topic.
    fn prepare(&self) -> Outcome<bool> {
        let (config, security) = self.load.connection(&self.options)?;
        if self.startup.waits() {
            let limit_ms = self.load.wait_ms.unwrap_or(config.max_block_ms);
            self.startup.wait_for_server(limit_ms, &config.client, &security)?;
        } else if self.load.mode != Mode::Consume {
            return self.consent.obtain(&self.load.preflight()?);
        }
        Ok(!self.consent.dry_run)
    }

    fn progress(&self) -> Option<Progress> {
        let is_wanted = self.show_detailed_stats
            || (self.load.mode != Mode::Consume && self.reporting_interval.is_some());
        let interval = self.reporting_interval.unwrap_or(DEFAULT_REPORTING_INTERVAL);
        is_wanted.then(|| Progress::new(interval, !self.hide_header, print_progress))
    }

    /// Puts the settings of `--command-config` in front of those of the command line.
    fn take_file(&mut self) -> Outcome {
        let reads_only = self.load.mode == Mode::Consume;
        let (mut consumer, mut producer) = (ConsumerConfig::new(""), ProducerConfig::new(""));
        let (mut properties, mut servers) = (Vec::new(), None);
        let security = settings::apply_file(self.command_config.as_deref(), |name, value| {
            if name == "bootstrap.servers" {
                servers = Some(value.to_owned());
                return Ok(true);
            }
            let is_known = if reads_only {
                consumer.set_if_known(name, value)?
            } else {
                producer.set_if_known(name, value)?
                    || TransactionConfig::default().set_if_known(name, value)?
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
        if security.is_secured() || given.iter().any(|it| it.starts_with(PROTOCOL)) {
            properties.extend(security.iter().map(|(name, value)| format!("{name}={value}")));
        } else {
            settings::warn_if_unused(&security);
        }
        properties.append(given);
        *given = properties;
        self.load.bootstrap_server = self.load.bootstrap_server.take().or(servers);
        Ok(())
    }
}
