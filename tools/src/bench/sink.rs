//! `millrace bench sink`: a minimal broker that shows the limit of a client or of a disk.

use std::path::PathBuf;

use clap::{Args, ValueEnum, value_parser};
use millrace_engine::notice;
use millrace_net::{
    limits::SINK_PARTITIONS,
    sink::{self, DurableOptions, SinkOptions, WriteMode},
};

use crate::{
    failure::{Failure, Outcome},
    quantity,
};

/// Run a sink that acknowledges and discards all records, to measure a client or a disk alone
///
/// Nothing can be read back, so pass `--consumers 0 --subscriptions 0` to `millrace bench run`.
#[derive(Debug, Args)]
pub(crate) struct Sink {
    /// Port to listen on, on the loopback interface
    #[arg(long, default_value_t = 9092)]
    port: u16,
    /// Partition count of every topic
    #[arg(long, value_name = "N", default_value_t = SINK_PARTITIONS)]
    #[arg(value_parser = value_parser!(i32).range(1..=10_000))]
    partitions: i32,
    /// Write and fsync each batch before acknowledging it, in temporary files in this directory
    #[arg(long, value_name = "DIR")]
    durable: Option<PathBuf>,
    /// Where the durable sink writes
    #[arg(long, value_enum, default_value = "reused", requires = "durable")]
    mode: Mode,
    /// Number of files that each commit is split over
    #[arg(long, value_name = "N", default_value_t = 1, requires = "durable")]
    #[arg(value_parser = value_parser!(u8).range(1..=64))]
    files: u8,
    /// Number of concurrent commits
    #[arg(long, value_name = "N", default_value_t = 1, requires = "durable")]
    #[arg(value_parser = value_parser!(u8).range(1..=8))]
    commits_in_flight: u8,
    /// Total size of the reused files, which are filled at startup [default: 1GiB]
    #[arg(long, value_name = "BYTES", requires = "durable", value_parser = quantity::bytes)]
    reused_size: Option<usize>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Mode {
    /// Overwrite the files in a circle, like a log that recycles its segments
    Reused,
    /// Append to preallocated space, like a growing log
    Fresh,
    /// As reused, and write as much again to fresh space, like a growing log with a journal
    Twice,
}

impl Sink {
    /// Serves until a signal ends the process, or the disk fails.
    pub(crate) fn run(&self) -> Outcome {
        let Some(directory) = &self.durable else { return self.discard() };
        let mode = match self.mode {
            Mode::Reused => WriteMode::Reused,
            Mode::Fresh => WriteMode::Fresh,
            Mode::Twice => WriteMode::Twice,
        };
        let mut options = DurableOptions::new(directory.clone(), mode);
        options.partitions = self.partitions;
        options.files = self.files.into();
        options.commits_in_flight = self.commits_in_flight.into();
        options.reused_bytes = self.reused_size.map_or(options.reused_bytes, |bytes| bytes as u64);
        let on_ready = |address| notice!("the durable sink is ready on {address}");
        sink::run_durable(self.port, options, on_ready).map_err(|it| Failure::line(it.to_string()))
    }

    fn discard(&self) -> Outcome {
        let options = SinkOptions { partitions: self.partitions, ..SinkOptions::default() };
        let address = sink::start(self.port, options)
            .map_err(|error| Failure::line(format!("--port {}: {error}", self.port)))?;
        notice!("the null sink is listening on {address}");
        loop {
            std::thread::park();
        }
    }
}
