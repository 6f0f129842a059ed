//! What was observed beside the latencies: stored batches, the host, partitions and limits.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};

/// Batches that were read back from the broker, from the middle of the load.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct StoredBatches {
    /// How many were read.
    pub count: u64,
    /// Their mean number of records.
    pub records: f64,
    /// Their mean size in bytes, as stored.
    pub bytes: f64,
    /// Their stored bytes divided by the bytes of their keys and values.
    pub stored_ratio: f64,
    /// Their compression codec.
    pub codec: String,
}

/// Who fell behind the rate of a load.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Behind {
    /// The brokers did not carry it.
    Brokers,
    /// The load generator did not offer it, so nothing is known about the brokers.
    Clients,
}

/// The throttle times with which brokers enforced a quota, including the warm-up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Throttling {
    /// The sum over all Produce responses, in ms.
    pub total_ms: u64,
    /// The longest of one response, in ms.
    pub longest_ms: u64,
}

impl fmt::Display for Throttling {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { total_ms, longest_ms } = self;
        write!(out, "throttled by a quota for {total_ms} ms, at most {longest_ms} ms at a time")
    }
}

/// What a timer thread saw of the host after the warm-up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct HostFigures {
    /// How often the timer fired over 1 ms late, not counting its wait for a CPU.
    pub(crate) stalls: u64,
    /// The total length of these stalls, in microseconds.
    pub(crate) stalled_us: f64,
    /// The longest of them.
    pub(crate) longest_stall_us: f64,
    /// The p99 that the stalls alone would give to records at a constant rate.
    pub(crate) stall_p99_us: f64,
    /// The same for p99.9.
    pub(crate) stall_p99_9_us: f64,
    /// The p99 that the timer's waits for a busy CPU alone would give to such records.
    pub(crate) cpu_wait_p99_us: f64,
    /// CPU time of all processes and kernel threads, for each acknowledged record.
    pub(crate) cpu_us_per_record: Option<f64>,
}

/// What one host did after the warm-up, over all repetitions.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct HostUse {
    /// Its ssh destination, its address, or its Kubernetes node and pod.
    pub name: String,
    /// Its hardware and kernel, with its broker's product, disk and file system.
    pub facts: BTreeMap<String, String>,
    /// Whether a broker's process was found on it.
    pub runs_brokers: bool,
    /// Whether it was there to run producers and consumers.
    pub runs_clients: bool,
    /// The seconds over which the CPU time was measured.
    pub measured_s: f64,
    /// The CPU seconds of all its processes and kernel threads.
    pub cpu_s: Option<f64>,
    /// The CPU seconds of its brokers.
    pub broker_cpu_s: Option<f64>,
    /// The CPU seconds of its producers and consumers.
    pub client_cpu_s: Option<f64>,
    /// What its timer thread saw.
    pub stalls: Option<HostFigures>,
}

/// What one partition delivered to all subscriptions after the warm-up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct PartitionFigures {
    /// The number of the partition.
    pub partition: i32,
    /// Delivered records.
    pub records: u64,
    /// Their mean end-to-end latency, in microseconds.
    pub mean_us: f64,
    /// The longest.
    pub max_us: f64,
}

/// A limit of the scenario, and whether a target kept it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LimitCheck {
    /// The limit as it was given.
    pub limit: String,
    /// The figure in microseconds, records per second or records; `None` if it was not measured.
    pub measured: Option<f64>,
    /// Whether the figure kept the limit.
    pub holds: bool,
    /// The figure in words.
    pub outcome: String,
}
