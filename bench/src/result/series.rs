//! A run over time.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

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
    /// Their longest end-to-end latency, in a load with events or faults.
    #[serde(default)]
    pub end_to_end_max_us: Option<f64>,
    /// The first replies that came in it, in a load with a reply topic.
    pub replies: Option<u64>,
    /// The records due in it that got no reply in time.
    pub unanswered_records: Option<u64>,
    /// The shortest time until the reply of a record due in it, in microseconds.
    pub reply_min_us: Option<f64>,
    /// The median.
    pub reply_p50_us: Option<f64>,
    /// The 99th percentile.
    pub reply_p99_us: Option<f64>,
    /// The longest.
    pub reply_max_us: Option<f64>,
    /// The lag of the watched group at its end, in records.
    pub lag_records: Option<u64>,
    /// The age of the oldest of those records, in seconds.
    pub lag_s: Option<f64>,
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
    /// The longest stall of the host in microseconds, or 0; `None` if no timer watched.
    pub host_stall_us: Option<f64>,
    /// Bytes sent by all interfaces of the host, loopback included.
    pub network_sent_bytes: Option<u64>,
    /// Bytes received by them.
    pub network_received_bytes: Option<u64>,
    /// Share of the second in which each core of the host was not idle, from 0 to 1.
    #[serde(default)]
    pub core_loads: Vec<f64>,
    /// What was scraped from a Prometheus endpoint at its end, by name.
    #[serde(default)]
    pub metrics: BTreeMap<String, f64>,
}

/// How many records took how long in which second; columns are seconds, rows are latencies.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct HeatMap {
    /// Lower bound of each row in microseconds, ascending; the last row has no upper bound.
    pub rows_us: Vec<f64>,
    /// For each second from the start, warm-up included, the number of records in each row.
    pub columns: Vec<Vec<u64>>,
}
