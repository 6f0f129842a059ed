//! What an application did: at each rate, in each partition and in each reply topic.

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

/// A partition that the application reads.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ApplicationPartition {
    /// The load's topic, or another of the watched group.
    pub topic: String,
    /// Its number.
    pub partition: i32,
    /// The records sent to it that got a reply in time.
    pub answered_records: Option<u64>,
    /// The other records sent to it.
    pub unanswered_records: Option<u64>,
    /// The answered records that got an error.
    pub error_records: Option<u64>,
    /// The median time until their replies, in microseconds.
    pub reply_p50_us: Option<f64>,
    /// Its 99th percentile.
    pub reply_p99_us: Option<f64>,
    /// The longest.
    pub reply_max_us: Option<f64>,
    /// The greatest lag of the watched group in it, in records.
    pub lag_max_records: Option<u64>,
    /// The same in seconds.
    pub lag_max_s: Option<f64>,
    /// The lowest rate of the load at which a backlog grew in it, if one did.
    pub falls_behind_at_records_per_s: Option<f64>,
}

/// The replies in one topic.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ReplyTopic {
    /// Its name.
    pub topic: String,
    /// Those that came within the timeout, including repeats.
    pub replies: u64,
    /// Those of them that are errors; `None` if the replies were not checked.
    pub errors: Option<u64>,
}

/// A reply that is an error.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ErrorExample {
    /// Its topic.
    pub topic: String,
    /// Its partition.
    pub partition: i32,
    /// Its offset.
    pub offset: i64,
    /// The `--expect` that it breaks; `None` in an error topic.
    pub rule: Option<String>,
    /// What it has instead.
    pub cause: String,
    /// The start of its value; `None` if that is null.
    pub value: Option<String>,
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

    /// Where the application falls behind at `records_per_s`, after a space. It is empty if that is
    /// in all partitions, or in no particular one.
    pub(crate) fn where_behind(&self, records_per_s: f64) -> String {
        const NAMED_MAX: usize = 3;
        let all = &self.application_partitions;
        let is_behind =
            |it: &&ApplicationPartition| it.falls_behind_at_records_per_s == Some(records_per_s);
        let behind = Vec::from_iter(all.iter().filter(is_behind));
        match behind[..] {
            _ if behind.is_empty() || behind.len() == all.len() => String::new(),
            [only] => format!(" on partition {} of {}", only.partition, only.topic),
            _ => {
                let names = behind.iter().map(|it| format!("{}-{}", it.topic, it.partition));
                let names = Vec::from_iter(names.take(NAMED_MAX)).join(", ");
                let more = if behind.len() > NAMED_MAX { ", …" } else { "" };
                format!(" on {} of {} partitions ({names}{more})", behind.len(), all.len())
            }
        }
    }
}
