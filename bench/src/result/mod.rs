//! What a run found, as data: `result.json`, and what every report is made of.
//!
//! Owns names, units and meaning of each figure; a name that has been published stays. Knows
//! neither how a figure was measured nor how it is drawn. `docs/bench-result.schema.json` says the
//! same to programs. A figure that was not or cannot be measured is `None` and `null`, never 0.

mod advice;
mod application;
mod backlog;
mod capacity;
mod event;
mod fault;
mod guarantee;
mod latency;
mod observed;
mod old_places;
mod plan;
mod preheat;
mod read;
#[cfg(test)]
mod schema;
mod series;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use advice::{Advice, Fit, Phase, Recommendation};
pub use application::{ApplicationPartition, ErrorExample, RateFigures, ReplyTopic};
pub use backlog::BacklogFigure;
pub(crate) use capacity::Bottleneck;
pub use capacity::Capacity;
pub(crate) use event::{Activity, CALM, EventFigure, ROLLING_RESTART, event_names};
pub use event::{EventFigures, EventStatus};
pub(crate) use fault::hand_back_name;
pub use fault::{FaultDelivery, FaultKind, FaultResult, Gap};
pub use guarantee::{Acks, Guarantee};
pub use latency::{CurvePoint, Latency, Stages};
pub use observed::{
    Behind, HostFigures, HostUse, LimitCheck, PartitionFigures, StoredBatches, Throttling,
};
pub(crate) use plan::KNEE_RULE;
pub use plan::{Estimate, Goal, Knee, Lineup, Point, Preference, Question, WorkerClock};
pub use preheat::Preheat;
pub use series::{HeatMap, Second};

/// Version of this structure; a reader refuses a newer one.
pub const VERSION: u32 = 1;

/// What a note says where the figures are those of the load generator.
pub(crate) const DRIVER_BOUND: &str = "the driver, not the broker";

/// The entry of [`TargetResult::broker`] with the product and its version, if they are known.
pub const PRODUCT: &str = "product";

/// Everything about one `millrace bench run`: `result.json`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RunResult {
    /// [`VERSION`] of the program that wrote it.
    pub version: u32,
    /// Whether the figures count.
    pub valid: bool,
    /// Why not: one line, for people.
    pub invalid_reason: Option<String>,
    /// Name of the scenario.
    pub scenario: String,
    /// On what, with what and how it was measured.
    pub manifest: Manifest,
    /// One for each broker or cluster, in the order of the command line; of a sweep or a search,
    /// one for each of them at each point.
    pub targets: Vec<TargetResult>,
    /// What a search found, for each broker or cluster.
    #[serde(default)]
    pub knees: Vec<Knee>,
    /// How each started JVM was warmed up.
    #[serde(default)]
    pub preheats: Vec<Preheat>,
    /// What the disk alone needs for the same load, if that was asked for.
    pub fsync_floor: Option<FsyncFloor>,
    /// The producer settings that an exploration recommends.
    pub advice: Option<Advice>,
    /// When a signal ended the run, if one did. The figures are those of the part before.
    pub cut_short: Option<String>,
    /// The settings that gave way to others or had no effect, one line each.
    #[serde(default)]
    pub notices: Vec<String>,
}

impl RunResult {
    /// How many measured loads started although this host's disks were not idle.
    pub(crate) fn loads_on_a_busy_disk(&self) -> usize {
        let floor = self.fsync_floor.iter().flat_map(|floor| &floor.repetitions);
        let loads = self.targets.iter().flat_map(|target| &target.repetitions).chain(floor);
        loads.filter(|load| load.disk_was_idle == Some(false)).count()
    }
}

/// A bare writer that makes the scenario's bytes durable on the scenario's schedule.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct FsyncFloor {
    /// From the intended start of a record until it was durable, in microseconds.
    pub latency_us: Latency,
    /// The time of each write with its fdatasync. It counts commits, not records.
    pub commit_us: Latency,
    /// Whether the writes bypassed the page cache.
    pub direct: bool,
    /// Type, device and options of the file system.
    pub file_system: Option<String>,
    /// The figures of each repetition. A record counts as acknowledged once it is durable.
    pub repetitions: Vec<Repetition>,
}

/// What a reader needs to judge a result, and to run it again.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Manifest {
    /// When it began: ISO 8601, UTC.
    pub started_at: String,
    /// The command line, word by word.
    pub command: Vec<String>,
    /// What was put on the brokers, in one line for people; may be empty.
    #[serde(default)]
    pub load: String,
    /// Seed of all chance in the run.
    pub seed: u64,
    /// The scenario with every field filled in, as TOML: what `replay` runs.
    pub scenario_toml: String,
    /// Facts about the host of the load by name: kernel, CPU, governor, mitigations, memory,
    /// limits.
    pub host: BTreeMap<String, String>,
    /// Targets and workers as they were asked for.
    #[serde(default)]
    pub lineup: Lineup,
    /// What a search was for.
    pub goal: Option<Goal>,
    /// The clock of each worker.
    #[serde(default)]
    pub clocks: Vec<WorkerClock>,
}

/// What one target did; of several repetitions all records together, but where it says otherwise.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct TargetResult {
    /// `millrace`, `kafka` or the address it was reached at, then the settings of its point.
    pub name: String,
    /// Whether the schedule was held and nothing was lost here.
    pub valid: bool,
    /// Why not.
    pub invalid_reason: Option<String>,
    /// Who fell behind, if that is the only reason. It does not make a sweep invalid.
    pub behind: Option<Behind>,
    /// What an acknowledgement meant, in words: flushed, or in memory.
    pub durability: String,
    /// The same in parts, since 0.8.0. [`TargetResult::guarantee`] has it for every release.
    pub guarantee: Option<Guarantee>,
    /// Version and settings of the broker, as read through the protocol.
    pub broker: BTreeMap<String, String>,
    /// Acknowledged records per second after the warm-up.
    pub throughput_records_per_s: f64,
    /// Their keys and values, uncompressed, in bytes per second.
    pub throughput_bytes_per_s: f64,
    /// From the intended start of a record to its acknowledgement, in microseconds.
    pub ack_latency_us: Latency,
    /// From its intended start to its delivery to a consumer; `None` without one.
    pub end_to_end_latency_us: Option<Latency>,
    /// From when a record was really handed over to its acknowledgement: what a tool would say that
    /// forgets what waited (coordinated omission).
    pub service_latency_us: Latency,
    /// Where the time went.
    pub stages: Stages,
    /// What became of each record.
    pub delivery: Delivery,
    /// Acknowledged records that were not read and are not known to be lost, including the warm-up.
    #[serde(default)]
    pub unread_records: u64,
    /// CPU time of the broker's processes for each acknowledged record; `None` where it cannot be
    /// seen from here.
    pub broker_cpu_us_per_record: Option<f64>,
    /// CPU time of the load generator for each acknowledged record.
    pub client_cpu_us_per_record: Option<f64>,
    /// Largest resident memory of the broker seen, in bytes.
    pub broker_resident_bytes: Option<u64>,
    /// Mean number of records in a batch, where the driver knows it.
    pub records_per_batch: Option<f64>,
    /// Mean number of batches in a Produce request, including the warm-up.
    pub batches_per_request: Option<f64>,
    /// What limited the rate; `None` without shaped batches.
    pub capacity: Option<Capacity>,
    /// `None` if no broker throttled the producers.
    pub throttling: Option<Throttling>,
    /// Committed transactions per second after the warm-up; `None` without transactions.
    pub commits_per_s: Option<f64>,
    /// The duration of each commit, including the wait for its records' acknowledgements.
    pub commit_latency_us: Option<Latency>,
    /// What dominated, in plain words: linger, batch fill, flush, CPU, network.
    pub note: String,
    /// Each second of the run, warm-up included.
    pub seconds: Vec<Second>,
    /// Acknowledgement latency over time.
    pub ack_heat_map: HeatMap,
    /// p99 of each repetition in microseconds, in the order they ran: how far the target is
    /// from itself.
    pub repetition_ack_p99_us: Vec<f64>,
    /// The figures of each repetition alone, in the same order.
    #[serde(default)]
    pub repetitions: Vec<Repetition>,
    /// Those figures over five or more repetitions, by the same names.
    #[serde(default)]
    pub estimates: BTreeMap<String, Estimate>,
    /// Name and version of the driver, and the settings that its producers were given.
    #[serde(default)]
    pub client: BTreeMap<String, String>,
    /// Which point of a sweep or a search this is. A point has no heat map and fewer curves.
    pub point: Option<Point>,
    /// The faults that were injected, in order, over all repetitions.
    #[serde(default)]
    pub faults: Vec<FaultResult>,
    /// For each repetition of a load with events or faults, its calm time and each of them.
    #[serde(default)]
    pub events: Vec<EventFigures>,
    /// What an exploration measured this point for.
    pub phase: Option<Phase>,
    /// How many records exceeded the latency limit of an exploration.
    pub records_over_limit: Option<u64>,
    /// The partition count, the replication factor and the settings of the first topic, as the
    /// broker reported them.
    #[serde(default)]
    pub topic: BTreeMap<String, String>,
    /// A sample of the batches that the broker stored.
    pub stored_batches: Option<StoredBatches>,
    /// The stalls of the worst host, and the CPU time of the brokers' hosts or else of this one.
    pub host: Option<HostFigures>,
    /// Each host with brokers or clients, if the run used workers or other hosts.
    #[serde(default)]
    pub hosts: Vec<HostUse>,
    /// What each partition delivered, if consumers read a single topic during the load.
    #[serde(default)]
    pub partitions: Vec<PartitionFigures>,
    /// By how much all consumer groups together advanced their committed offsets, including the
    /// warm-up; `None` without groups.
    pub committed_offsets: Option<u64>,
    /// The limits of the scenario, and whether they were kept.
    #[serde(default)]
    pub limits: Vec<LimitCheck>,
    /// From the intended start of a record until its first reply; `None` without a reply topic.
    pub reply_latency_us: Option<Latency>,
    /// The records that got no reply within the timeout.
    pub unanswered_records: Option<u64>,
    /// The replies within the timeout to records that had one already.
    pub repeated_replies: Option<u64>,
    /// The replies that came after the timeout of their records.
    pub late_replies: Option<u64>,
    /// The greatest lag of the watched group after the warm-up, in records.
    pub lag_max_records: Option<u64>,
    /// The same in seconds.
    pub lag_max_s: Option<f64>,
    /// What the application did at each rate of the load or of its search, from the lowest.
    #[serde(default)]
    pub rates: Vec<RateFigures>,
    /// The records of which a reply was an error; `None` if the replies were not checked.
    pub error_records: Option<u64>,
    /// The first errors of each kind.
    #[serde(default)]
    pub error_examples: Vec<ErrorExample>,
    /// The replies in each reply topic.
    #[serde(default)]
    pub reply_topics: Vec<ReplyTopic>,
    /// The reply latency and the lag in each partition that the application reads.
    #[serde(default)]
    pub application_partitions: Vec<ApplicationPartition>,
}

impl TargetResult {
    /// Whether brokers acknowledged its records. With `acks=0`, the figures of acknowledgements are
    /// those of the producers' own sockets.
    pub(crate) fn has_acks(&self) -> bool {
        self.client.get("acks").is_none_or(|it| it != "0") && !self.durability.starts_with("acks=0")
    }

    /// A `count` of lost, duplicated or reordered records. Zero is known only if all were read.
    pub(crate) fn checked(&self, count: u64) -> Option<f64> {
        (count > 0 || self.unread_records == 0).then_some(count as f64)
    }

    /// The same as the point with these `settings`, if there are any. A point keeps only the curves
    /// that a report draws, and the logs have the others.
    pub(crate) fn at_point(mut self, settings: &[String]) -> Self {
        if settings.is_empty() {
            return self;
        }
        let Stages { accepted_us, sealed_us, sent_us, acknowledged_us, delivered_us } =
            &mut self.stages;
        [accepted_us, sealed_us, sent_us, acknowledged_us, delivered_us]
            .into_iter()
            .flatten()
            .chain(&mut self.commit_latency_us)
            .chain([&mut self.service_latency_us])
            .for_each(|latency| latency.curve.clear());
        Self {
            name: format!("{} {}", self.name, settings.join(" ")),
            point: Some(Point { target: self.name, settings: settings.to_vec() }),
            ack_heat_map: HeatMap::default(),
            partitions: Vec::new(),
            ..self
        }
    }
}

/// One repetition of a target's run: what tells a change from noise.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Repetition {
    /// Acknowledged records per second after the warm-up.
    pub throughput_records_per_s: f64,
    /// Median acknowledgement latency in microseconds.
    pub ack_p50_us: Option<f64>,
    /// Its 99th percentile.
    pub ack_p99_us: Option<f64>,
    /// Its 99.9th percentile.
    pub ack_p99_9_us: Option<f64>,
    /// Median end-to-end latency in microseconds.
    pub end_to_end_p50_us: Option<f64>,
    /// 99th percentile of the end-to-end latency in microseconds.
    pub end_to_end_p99_us: Option<f64>,
    /// CPU time of the broker's processes for each acknowledged record.
    pub broker_cpu_us_per_record: Option<f64>,
    /// Whether its schedule was held and nothing was lost; `None` for the fsync floor.
    pub valid: Option<bool>,
    /// Whether this host's disks were idle when it started; `None` if no target is on this host.
    pub disk_was_idle: Option<bool>,
    /// Committed transactions per second; `None` without transactions.
    pub commits_per_s: Option<f64>,
    /// The 99th percentile of the commits' duration, in microseconds.
    pub commit_p99_us: Option<f64>,
    /// CPU time of the load generator for each acknowledged record.
    pub client_cpu_us_per_record: Option<f64>,
    /// The latency that an exploration holds against its limit, in microseconds.
    pub judged_latency_us: Option<f64>,
    /// The median time until a reply, in microseconds.
    pub reply_p50_us: Option<f64>,
    /// Its 99th percentile.
    pub reply_p99_us: Option<f64>,
    /// Bytes of values that all subscriptions together read of a backlog in a second.
    pub backlog_read_bytes_per_s: Option<f64>,
    /// From the consumers' first request to the backlog's last record, in microseconds.
    pub backlog_read_duration_us: Option<f64>,
    /// CPU time of the broker's processes for each record that a subscription read of it.
    pub backlog_read_broker_cpu_us_per_record: Option<f64>,
    /// The same for the consumers.
    pub backlog_read_client_cpu_us_per_record: Option<f64>,
    /// Bytes that the disks of the brokers' hosts read meanwhile.
    pub backlog_read_disk_bytes: Option<f64>,
}

/// Records counted one by one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delivery {
    /// Handed to the driver.
    pub sent: u64,
    /// Acknowledged by the broker.
    pub acknowledged: u64,
    /// Acknowledged, and never delivered to the consumer.
    pub lost: u64,
    /// Delivered more than once.
    pub duplicated: u64,
    /// Delivered behind a later one of the same producer and partition.
    pub reordered: u64,
    /// Not acknowledged, with an error.
    pub failed: u64,
    /// Bytes of the values delivered, to all subscriptions. A record of another length or key than
    /// it was sent with is lost.
    #[serde(default)]
    pub delivered_bytes: u64,
}
