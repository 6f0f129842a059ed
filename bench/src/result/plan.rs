//! What was asked for beside a scenario, and what a sweep or a search made of it.

use clap::{Args, ValueEnum};
use serde::{Deserialize, Serialize};

use crate::quantity::{self, Parsed};

/// How a knee is searched, for whoever reads of one.
pub(crate) const KNEE_RULE: &str = "The search doubles or halves the rate until one rate passes \
    and one fails, then bisects until they are within 5 %. A rate passes if one of two attempts \
    sustains it within the latency limit.";

/// Who is measured, and by whom.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, Args)]
#[serde(default)]
pub struct Lineup {
    /// Comma-separated bootstrap brokers of the cluster to measure [default: localhost:9092]
    #[arg(long, short = 'b', value_name = "HOST:PORT", conflicts_with = "targets")]
    pub bootstrap_server: Option<String>,
    /// Comma-separated targets to measure one after another: HOST:PORT, or `millrace` or `kafka` to
    /// start a broker for the run, or `millrace-3` or `kafka-3` to start three nodes; add settings
    /// as in `millrace+shards=1` or `kafka+num.io.threads=2`; Kafka also takes `+version=3.9.1`,
    /// `+heap=6g` and `+config=FILE`
    #[arg(long, value_name = "TARGET", value_delimiter = ',')]
    pub targets: Vec<String>,
    /// Seconds of unmeasured load on each target before the run [default: a `kafka` started for the
    /// run gets it until it has settled (see --preheat-limit), and other targets get none]
    #[arg(long = "preheat", value_name = "SECONDS", value_parser = under_a_day)]
    pub preheat_s: Option<u64>,
    /// Comma-separated addresses of `millrace bench worker` processes that run the producers and
    /// consumers
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    pub workers: Vec<String>,
    /// Prometheus endpoint to scrape every second, over plain HTTP
    #[arg(long, value_name = "URL", requires = "metrics", conflicts_with = "targets")]
    pub prometheus: Option<String>,
    /// A metric from that endpoint to record and plot; may be repeated
    #[arg(long = "metric", value_name = "NAME", requires = "prometheus")]
    pub metrics: Vec<String>,
}

fn under_a_day(text: &str) -> Parsed<u64> {
    let seconds = quantity::seconds(text)?;
    if seconds < 86_400 { Ok(seconds) } else { Err("expected less than a day".to_owned()) }
}

impl Lineup {
    /// This, and where it says nothing what an `earlier` one said, but for its workers: they would
    /// be told our secret.
    #[must_use]
    pub fn or(self, earlier: Self) -> Self {
        let mut both = self;
        if both.bootstrap_server.is_none() && both.targets.is_empty() {
            (both.bootstrap_server, both.targets) = (earlier.bootstrap_server, earlier.targets);
            if both.prometheus.is_none() {
                (both.prometheus, both.metrics) = (earlier.prometheus, earlier.metrics);
            }
        }
        Self { preheat_s: both.preheat_s.or(earlier.preheat_s), ..both }
    }
}

/// What a rate must achieve to be below the knee.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, Args)]
pub struct Goal {
    /// Limit on acknowledgement latency, in ms; with --reply-topic, on reply latency; with acks=0,
    /// on end-to-end latency
    #[arg(long, value_name = "MS")]
    pub(crate) max_latency_ms: f64,
    /// Percentile that must stay under the limit
    #[arg(long, value_name = "P", default_value_t = 99.0)]
    pub(crate) percentile: f64,
    /// Number of searches per target, run in rotating order
    #[arg(long, value_name = "N", default_value_t = 3)]
    pub(crate) searches: u32,
}

/// What decides among the settings that keep a latency limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Preference {
    /// The least CPU time for each record, of the broker and the clients together
    #[default]
    Cpu,
    /// The lowest latency
    Latency,
    /// The fewest bytes on the network and the disk
    Bytes,
}

/// What an exploration of producer settings is to find.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, Args)]
#[serde(default)]
pub struct Question {
    /// Limit on acknowledgement latency, in ms; with acks=0, on end-to-end latency
    #[arg(long, value_name = "MS")]
    pub max_latency_ms: f64,
    /// Percentile that must stay under the limit
    #[arg(long, value_name = "P", default_value_t = 99.0)]
    pub percentile: f64,
    /// What decides among the settings that keep the limit
    #[arg(long, value_enum, default_value = "cpu")]
    pub prefer: Preference,
    /// Do not measure maximum throughput, which saturates the cluster for about a minute
    #[arg(long)]
    pub no_maximum: bool,
    /// Length of the continuous run that confirms the advice, such as 10m; under 60 s the advice is
    /// marked as not confirmed, and 0 leaves the run out
    #[arg(long = "confirm-duration", value_name = "SECONDS", value_parser = under_a_day)]
    #[arg(default_value_t = Self::CONFIRM_MIN_S)]
    pub confirm_duration_s: u64,
    /// Do not download, build or start the real client; the advice is marked as not confirmed
    #[arg(long)]
    pub no_real_client: bool,
}

impl Question {
    /// The shortest run that confirms advice. Kafka's quotas average over 11 s by default.
    pub(crate) const CONFIRM_MIN_S: u64 = 60;
}

impl Default for Question {
    fn default() -> Self {
        Self {
            max_latency_ms: 0.0,
            percentile: 0.0,
            prefer: Preference::default(),
            no_maximum: false,
            confirm_duration_s: Self::CONFIRM_MIN_S,
            no_real_client: false,
        }
    }
}

/// The highest rate at which a target met the goal.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Knee {
    /// Name of the target.
    pub name: String,
    /// Median of the searches; `None` where no rate held.
    pub records_per_s: Option<f64>,
    /// From the lowest of several to the highest, in percent of the median.
    pub spread_percent: Option<f64>,
    /// What dominated just above it, or why the schedule was not held there.
    pub limit: String,
    /// What each search found.
    pub searches_records_per_s: Vec<Option<f64>>,
}

/// Where in a sweep or search figures were taken.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Point {
    /// Name of the target alone.
    pub target: String,
    /// The fields that vary, as `name=value`.
    pub settings: Vec<String>,
}

/// How a worker's clock stood to the runner's.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct WorkerClock {
    /// Its address.
    pub(crate) worker: String,
    /// How far its time of day was ahead, in microseconds; all figures are corrected by it.
    pub(crate) offset_us: f64,
    /// How far the correction may have been off in any load, drift included. A latency from one
    /// worker to another is uncertain by the sum of theirs.
    pub(crate) error_us: f64,
}

/// A figure over repetitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Estimate {
    /// Their median.
    pub(crate) median: f64,
    /// Lower end of its bootstrap interval of 95 %.
    pub(crate) low: f64,
    /// Upper end.
    pub(crate) high: f64,
}
