//! What an application did at each rate of a load.

use serde::{Deserialize, Serialize};

use super::TargetResult;

/// The seconds of a run that had about one rate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RateFigures {
    /// The records that were due per second.
    pub records_per_s: f64,
    /// How long that rate lasted, over all repetitions.
    pub duration_s: u64,
    /// The median time until the replies to those records, in microseconds.
    pub reply_p50_us: Option<f64>,
    /// Its 99th percentile.
    pub reply_p99_us: Option<f64>,
    /// The longest.
    pub reply_max_us: Option<f64>,
    /// Those records that got no reply in time.
    pub unanswered_records: Option<u64>,
    /// The greatest lag of the watched group, in records.
    pub lag_max_records: Option<u64>,
    /// The same in seconds.
    pub lag_max_s: Option<f64>,
    /// Whether no backlog grew. `None` if the rate lasted too briefly to tell.
    pub keeps_up: Option<bool>,
}

impl RateFigures {
    /// Of `rates`, the highest that the application sustained below the lowest at which it fell
    /// behind, and that one.
    pub(crate) fn bounds(rates: &[Self]) -> (Option<f64>, Option<f64>) {
        let with = |verdict: bool| {
            rates.iter().filter(move |it| it.keeps_up == Some(verdict)).map(|it| it.records_per_s)
        };
        let too_high = with(false).reduce(f64::min);
        let sustained = with(true).filter(|rate| too_high.is_none_or(|it| *rate < it));
        (sustained.reduce(f64::max), too_high)
    }
}

impl TargetResult {
    /// Whether the load measured an application.
    pub(crate) fn has_application(&self) -> bool {
        self.reply_latency_us.is_some() || !self.rates.is_empty()
    }
}
