//! How long something took, over many records.

use serde::{Deserialize, Serialize};

/// Percentiles in microseconds. Each is `None` if fewer than ten records lie beyond it, because it
/// would be unreliable.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Latency {
    /// Records that it is of.
    pub count: u64,
    /// Mean.
    pub mean: Option<f64>,
    /// Median.
    pub p50: Option<f64>,
    /// 90th percentile.
    pub p90: Option<f64>,
    /// 99th percentile.
    pub p99: Option<f64>,
    /// 99.9th percentile.
    pub p99_9: Option<f64>,
    /// 99.99th percentile.
    pub p99_99: Option<f64>,
    /// The longest of all; a fact whatever the count.
    pub max: Option<f64>,
    /// The whole distribution, for a plot in the manner of HdrHistogram.
    pub curve: Vec<CurvePoint>,
}

/// A point of a distribution.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct CurvePoint {
    /// Share of the records that took no longer, from 0 to 1.
    pub quantile: f64,
    /// That time, in microseconds.
    pub us: f64,
}

/// The way of a record in pieces that follow one another, each `None` where the driver cannot tell.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Stages {
    /// From the intended start until the driver had taken the record: what a full buffer, or a slow
    /// load generator, adds.
    pub accepted_us: Option<Latency>,
    /// Until its batch was closed: `linger.ms` and `batch.size`.
    pub sealed_us: Option<Latency>,
    /// Until its request went to the socket: requests in flight.
    pub sent_us: Option<Latency>,
    /// Until the acknowledgement: network, broker, flush.
    pub acknowledged_us: Option<Latency>,
    /// From the acknowledgement to the delivery; may be below nothing, and counts as 0 then.
    pub delivered_us: Option<Latency>,
}
