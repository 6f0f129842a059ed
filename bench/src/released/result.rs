//! Results with the fields of release 0.3.0.

use std::{collections::BTreeMap, path::Path};

use serde::{Deserialize, Serialize};

use crate::result::stored;
use crate::result::{
    BacklogFigure, Delivery, Estimate, FaultDelivery, FaultFigures, FaultKind, FloorFigures, Gap,
    HeatMap, Knee, Latency, Manifest, Point, RepetitionFigures, RunFigures, SecondFigures, Stages,
    TargetFigures,
};

/// Everything about one `millrace bench run`: `result.json`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RunResult {
    /// [`VERSION`](crate::result::VERSION) of the program that wrote it.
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
    /// What the disk alone needs for the same load, if that was asked for.
    pub fsync_floor: Option<FsyncFloor>,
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

/// What one target did; of several repetitions all records together, but where it says otherwise.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct TargetResult {
    /// `millrace`, `kafka` or the address it was reached at, then the settings of its point.
    pub name: String,
    /// Whether the schedule was held and nothing was lost here.
    pub valid: bool,
    /// Why not.
    pub invalid_reason: Option<String>,
    /// What an acknowledgement meant, in words: flushed, or in memory.
    pub durability: String,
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
    /// CPU time of the broker's processes for each acknowledged record; `None` where it cannot be
    /// seen from here.
    pub broker_cpu_us_per_record: Option<f64>,
    /// CPU time of the load generator for each acknowledged record.
    pub client_cpu_us_per_record: Option<f64>,
    /// Largest resident memory of the broker seen, in bytes.
    pub broker_resident_bytes: Option<u64>,
    /// Mean number of records in a batch, where the driver knows it.
    pub records_per_batch: Option<f64>,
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
    /// Which point of a sweep or a search this is; a point has no curves and no heat map.
    pub point: Option<Point>,
    /// The faults that were injected, in order, over all repetitions.
    #[serde(default)]
    pub faults: Vec<FaultResult>,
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
}

/// One second of a run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Second {
    /// Seconds since the start of the load, the warm-up included, when it began.
    pub at_s: u32,
    /// Whether it belongs to the warm-up, which no other figure includes.
    pub warm_up: bool,
    /// Records that were due.
    pub due_records: u64,
    /// Records acknowledged.
    pub acknowledged_records: u64,
    /// Median acknowledgement latency of the records due in it, in microseconds.
    pub ack_p50_us: Option<f64>,
    /// Their 99th percentile.
    pub ack_p99_us: Option<f64>,
    /// The longest.
    pub ack_max_us: Option<f64>,
    /// CPU of the broker, in cores.
    pub broker_cpu_cores: Option<f64>,
    /// Resident memory of the broker, in bytes.
    pub broker_resident_bytes: Option<u64>,
    /// Context switches of the broker's threads.
    pub broker_context_switches: Option<u64>,
    /// CPU of the load generator, in cores.
    pub client_cpu_cores: Option<f64>,
    /// Bytes written to all disks of the host.
    pub disk_written_bytes: Option<u64>,
    /// Flushes that the disks of the host completed.
    pub disk_flushes: Option<u64>,
    /// CPU that the host of a virtual machine took away, in cores.
    pub steal_cores: Option<f64>,
    /// Bytes sent by all interfaces of the host, loopback included.
    pub network_sent_bytes: Option<u64>,
    /// Bytes received by them.
    pub network_received_bytes: Option<u64>,
    /// Share of the second in which each core of the host was not idle, from 0 to 1.
    #[serde(default)]
    pub core_loads: Vec<f64>,
    /// What was scraped from a Prometheus endpoint at its end, by name. The gap of a hand-back is
    /// here too, in the second in which it began: see [`TargetResult::hand_back_gap_us`].
    /// So is the read of a backlog: see [`TargetResult::backlog_reads`].
    #[serde(default)]
    pub metrics: BTreeMap<String, f64>,
}

/// One fault on one node. A rolling restart has one for each node. Times are in seconds since the
/// start of the load, including the warm-up.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct FaultResult {
    /// The repetition in which it happened, from 1.
    pub repetition: u32,
    /// The entry of the scenario's `faults`.
    pub scheduled: String,
    /// What was done.
    pub kind: FaultKind,
    /// The node's number, from 1.
    pub node: usize,
    /// Whether the node led the metadata quorum; `None` if that is unknown.
    pub was_controller: Option<bool>,
    /// How many of the load's partitions the node led.
    pub partitions_led: usize,
    /// When the node got the signal.
    pub at_s: f64,
    /// When it was started again or resumed; `None` if that failed.
    pub ended_s: Option<f64>,
    /// When it was in sync and led its partitions again; `None` if that never happened.
    pub recovered_s: Option<f64>,
    /// The longest time without acknowledgements before leadership was handed back to the node;
    /// `None` if no record waited.
    pub longest_gap: Option<Gap>,
    /// What became of the records that were due around this fault.
    pub delivery: FaultDelivery,
}

twins!(RunResult, RunFigures, copied: [
    version, valid, invalid_reason, scenario, manifest, knees
], lists: [targets], options: [fsync_floor]);

twins!(FsyncFloor, FloorFigures, copied: [
    latency_us, commit_us, direct, file_system
], lists: [repetitions], options: []);

twins!(TargetResult, TargetFigures, copied: [
    name, valid, invalid_reason, durability, broker, throughput_records_per_s,
    throughput_bytes_per_s, ack_latency_us, end_to_end_latency_us, service_latency_us,
    stages, delivery, broker_cpu_us_per_record, client_cpu_us_per_record,
    broker_resident_bytes, records_per_batch, commits_per_s, commit_latency_us, note,
    ack_heat_map, repetition_ack_p99_us, estimates, client, point
], lists: [seconds, repetitions, faults], options: []);

twins!(Repetition, RepetitionFigures, copied: [
    throughput_records_per_s, ack_p50_us, ack_p99_us, ack_p99_9_us, end_to_end_p99_us,
    broker_cpu_us_per_record, valid, disk_was_idle, commits_per_s
], lists: [], options: []);

twins!(Second, SecondFigures, copied: [
    at_s, warm_up, due_records, acknowledged_records, ack_p50_us, ack_p99_us, ack_max_us,
    broker_cpu_cores, broker_resident_bytes, broker_context_switches, client_cpu_cores,
    disk_written_bytes, disk_flushes, steal_cores, network_sent_bytes,
    network_received_bytes, core_loads, metrics
], lists: [], options: []);

twins!(FaultResult, FaultFigures, copied: [
    repetition, scheduled, kind, node, was_controller, partitions_led, at_s, ended_s,
    recovered_s, longest_gap, delivery
], lists: [], options: []);

impl RunResult {
    pub(crate) fn figures(&self) -> RunFigures {
        let mut figures = self.clone().grown();
        figures.targets.iter_mut().for_each(stored::decode);
        figures
    }

    pub(crate) fn of(mut figures: RunFigures) -> Self {
        figures.targets.iter_mut().for_each(stored::encode);
        figures.released()
    }

    /// How many measured loads started although this host's disks were not idle.
    #[must_use]
    pub fn loads_on_a_busy_disk(&self) -> usize {
        self.figures().loads_on_a_busy_disk()
    }

    /// The text of `result.json`, in which a figure that is no number is `null`.
    ///
    /// # Panics
    /// Never.
    #[must_use]
    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).expect("names and numbers can always be written") + "\n"
    }

    /// Reads the result in this file, or the `result.json` in this directory.
    ///
    /// # Errors
    /// As [`RunFigures::read`].
    pub fn read(path: &Path) -> Result<Self, String> {
        RunFigures::read(path).map(Self::of)
    }

    /// Reads the text of a `result.json`.
    ///
    /// # Errors
    /// As [`RunFigures::from_json`].
    pub fn from_json(text: &str) -> Result<Self, String> {
        RunFigures::from_json(text).map(Self::of)
    }

    /// As [`RunFigures::hide_secrets`].
    pub fn hide_secrets(&mut self) {
        let mut figures = self.clone().grown();
        figures.hide_secrets();
        *self = figures.released();
    }
}

impl TargetResult {
    /// The value of `figure` in each repetition, in order; `None` if it was not measured there.
    #[must_use]
    pub fn backlog_reads(&self, figure: BacklogFigure) -> Vec<Option<f64>> {
        let firsts = self.seconds.iter().filter(|second| second.at_s == 0);
        firsts.map(|second| second.metrics.get(figure.key()).copied()).collect()
    }

    /// The median of `figure` over the repetitions that have it.
    #[must_use]
    pub fn backlog_median(&self, figure: BacklogFigure) -> Option<f64> {
        let median = crate::spread::Spread::of(self.backlog_reads(figure).into_iter().flatten());
        median.median.is_finite().then_some(median.median)
    }

    /// The longest time without acknowledgements, in microseconds, while leadership was handed
    /// back to the node of `faults[at]`. `None` if there was no hand-back or no record waited.
    #[must_use]
    pub fn hand_back_gap_us(&self, at: usize) -> Option<f64> {
        let name = crate::result::hand_back_name(at);
        self.seconds.iter().find_map(|second| second.metrics.get(&name).copied())
    }
}
