//! How a JVM was warmed up.

use serde::{Deserialize, Serialize};

/// The unmeasured load on a Kafka that was started for the run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Preheat {
    /// The target, then the settings of the point that was judged.
    pub name: String,
    /// The seconds of load.
    pub duration_s: u64,
    /// Whether the CPU time per record had stopped falling.
    pub settled: bool,
    /// The brokers' CPU time per record in each step, in order.
    pub broker_cpu_us_per_record: Vec<f64>,
}
