//! The name and the definition of each figure, which reports, limits and the glossary share.

use std::fmt;

use crate::{
    result::{BacklogFigure, Latency, TargetResult},
    units,
};

/// The two moments between which a latency is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Span {
    Ack,
    EndToEnd,
    Service,
    Commit,
    Reply,
}

impl Span {
    /// The latency by which `target` is judged. With `acks=0` nothing is acknowledged.
    pub(crate) fn judged(target: &TargetResult) -> Self {
        if target.has_acks() { Self::Ack } else { Self::EndToEnd }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Ack => "ack",
            Self::EndToEnd => "end-to-end",
            Self::Service => "service",
            Self::Commit => "commit",
            Self::Reply => "reply",
        }
    }

    pub(crate) fn meaning(self) -> &'static str {
        match self {
            Self::Ack => "From a record's due time to its acknowledgement. acks=0 has none.",
            Self::EndToEnd => "From a record's due time until a consumer has it",
            Self::Service => {
                "From a record's actual send to its acknowledgement (coordinated omission)"
            }
            Self::Commit => "The commit of a transaction, with the wait for its records",
            Self::Reply => "From a record's due time to the application's first reply",
        }
    }

    pub(crate) fn of(self, target: &TargetResult) -> Option<&Latency> {
        match self {
            Self::Ack => target.has_acks().then_some(&target.ack_latency_us),
            Self::EndToEnd => target.end_to_end_latency_us.as_ref(),
            Self::Service => target.has_acks().then_some(&target.service_latency_us),
            Self::Commit => target.commit_latency_us.as_ref(),
            Self::Reply => target.reply_latency_us.as_ref(),
        }
    }

    /// The figure of one `percent`ile.
    pub(crate) const fn p(self, percent: f64) -> Figure {
        Figure::Latency(self, Statistic::Percentile(percent))
    }

    pub(crate) const fn max(self) -> Figure {
        Figure::Latency(self, Statistic::Max)
    }
}

/// One number that stands for a distribution.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Statistic {
    Percentile(f64),
    Mean,
    Max,
}

impl Statistic {
    /// In microseconds. A percentile without a field is the next higher point of the curve.
    pub(crate) fn of(self, latency: &Latency) -> Option<f64> {
        match self {
            Self::Mean => latency.mean,
            Self::Max => latency.max,
            Self::Percentile(50.0) => latency.p50,
            Self::Percentile(90.0) => latency.p90,
            Self::Percentile(99.0) => latency.p99,
            Self::Percentile(99.9) => latency.p99_9,
            Self::Percentile(99.99) => latency.p99_99,
            Self::Percentile(percent) => {
                latency.curve.iter().find(|it| it.quantile * 100.0 >= percent).map(|it| it.us)
            }
        }
    }
}

impl fmt::Display for Statistic {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Percentile(percent) => write!(out, "p{percent}"),
            Self::Mean => out.write_str("mean"),
            Self::Max => out.write_str("max"),
        }
    }
}

type Source = fn(&TargetResult) -> Option<f64>;
type Format = fn(f64) -> String;

/// A figure of a target. Displayed, it is its name.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Figure {
    Latency(Span, Statistic),
    Other {
        name: &'static str,
        meaning: &'static str,
        of: Source,
        format: Format,
    },
    /// A count of the delivery check, in which zero is known only if all records were read.
    Checked {
        name: &'static str,
        meaning: &'static str,
        of: fn(&TargetResult) -> u64,
    },
}

impl Figure {
    pub(crate) fn meaning(self) -> &'static str {
        match self {
            Self::Latency(span, _) => span.meaning(),
            Self::Other { meaning, .. } | Self::Checked { meaning, .. } => meaning,
        }
    }

    /// Its value, with times in microseconds; `None` if it was not measured.
    pub(crate) fn of(self, target: &TargetResult) -> Option<f64> {
        let value = match self {
            Self::Latency(span, statistic) => statistic.of(span.of(target)?),
            Self::Other { of, .. } => of(target),
            Self::Checked { of, .. } => target.checked(of(target)),
        };
        value.filter(|it| it.is_finite())
    }

    pub(crate) fn format(self) -> Format {
        match self {
            Self::Latency(..) => units::duration,
            Self::Other { format, .. } => format,
            Self::Checked { .. } => units::whole,
        }
    }

    /// Its value with its unit, if it was measured.
    pub(crate) fn measured(self, target: &TargetResult) -> Option<String> {
        self.of(target).map(self.format())
    }

    /// Its value with its unit, or what stands for a missing one.
    pub(crate) fn text(self, target: &TargetResult) -> String {
        match self {
            Self::Checked { .. } => units::checked(self.of(target)),
            _ => units::or_missing(self.of(target), self.format()),
        }
    }
}

impl fmt::Display for Figure {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Latency(span, statistic) => write!(out, "{} {statistic}", span.name()),
            Self::Other { name, .. } | Self::Checked { name, .. } => out.write_str(name),
        }
    }
}

const fn figure(name: &'static str, meaning: &'static str, of: Source, format: Format) -> Figure {
    Figure::Other { name, meaning, of, format }
}

fn count(count: Option<u64>) -> Option<f64> {
    count.map(|it| it as f64)
}

pub(crate) const RATE: Figure = figure(
    "records/s",
    "Acknowledged records per second. With acks=0, the time lasts until the consumers have caught \
     up, and without consumers it is only the rate of sending.",
    |it| Some(it.throughput_records_per_s),
    units::rate,
);
pub(crate) const BYTE_RATE: Figure = figure(
    "bytes/s",
    "The keys and values of those records, before compression",
    |it| Some(it.throughput_bytes_per_s),
    units::bytes_per_s,
);
pub(crate) const COMMIT_RATE: Figure =
    figure("commits/s", "Committed transactions per second", |it| it.commits_per_s, units::rate);
pub(crate) const READ_RATE: Figure = figure(
    "read rate",
    "The bytes of values that all subscriptions together read of a backlog per second",
    |it| it.backlog_median(BacklogFigure::BytesPerS),
    units::bytes_per_s,
);
pub(crate) const SENT: Figure = figure(
    "sent",
    "Records that were handed to the driver",
    |it| count(Some(it.delivery.sent)),
    units::whole,
);
pub(crate) const ACKNOWLEDGED: Figure = figure(
    "acknowledged",
    "Records that the broker confirmed",
    |it| count(it.has_acks().then_some(it.delivery.acknowledged)),
    units::whole,
);
pub(crate) const LOST: Figure = Figure::Checked {
    name: "lost",
    meaning: "Records that were acknowledged, or sent with acks=0, and that a subscription never \
              got. Each subscription counts.",
    of: |it| it.delivery.lost,
};
pub(crate) const DUPLICATED: Figure = Figure::Checked {
    name: "duplicated",
    meaning: "Records that a subscription got again",
    of: |it| it.delivery.duplicated,
};
pub(crate) const REORDERED: Figure = Figure::Checked {
    name: "reordered",
    meaning: "Records that came after a later one of the same producer and partition",
    of: |it| it.delivery.reordered,
};
pub(crate) const FAILED: Figure = figure(
    "failed",
    "Records for which the producer got an error",
    |it| count(Some(it.delivery.failed)),
    units::whole,
);
pub(crate) const DELIVERED: Figure = figure(
    "delivered",
    "The bytes of values that all subscriptions together got",
    |it| count(Some(it.delivery.delivered_bytes)),
    units::bytes,
);
pub(crate) const BROKER_CPU: Figure = figure(
    "broker CPU per record",
    "The CPU time of all brokers' processes, including those that ended during the load",
    |it| it.broker_cpu_us_per_record,
    units::duration,
);
pub(crate) const CLIENT_CPU: Figure = figure(
    "client CPU per record",
    "The CPU time of the producers and consumers",
    |it| it.client_cpu_us_per_record,
    units::duration,
);
pub(crate) const HOST_CPU: Figure = figure(
    "host CPU per record",
    "The CPU time of all processes and kernel threads on the brokers' hosts",
    |it| it.host?.cpu_us_per_record,
    units::duration,
);
pub(crate) const BROKER_MEMORY: Figure = figure(
    "peak broker memory",
    "The most resident memory of all brokers' processes together",
    |it| count(it.broker_resident_bytes),
    units::bytes,
);
pub(crate) const BATCH_RECORDS: Figure = figure(
    "records per batch",
    "The mean, as the driver reports it or else as the broker stored it",
    |it| it.records_per_batch.or_else(|| Some(it.stored_batches.as_ref()?.records)),
    units::number,
);
pub(crate) const REQUEST_BATCHES: Figure = figure(
    "batches per request",
    "The mean of all Produce requests, including the warm-up",
    |it| it.batches_per_request,
    units::number,
);
pub(crate) const THROTTLE_TIME: Figure = figure(
    "throttle time",
    "The sum of the delays with which brokers enforced a quota",
    |it| Some(it.throttling?.total_ms as f64 * 1e3),
    units::duration,
);
pub(crate) const STORED_BATCH: Figure = figure(
    "stored batch size",
    "The mean of a sample of batches that were read back",
    |it| Some(it.stored_batches.as_ref()?.bytes),
    units::bytes,
);
pub(crate) const STORED_RATIO: Figure = figure(
    "stored bytes per byte",
    "The size of those batches, divided by that of their keys and values",
    |it| Some(it.stored_batches.as_ref()?.stored_ratio),
    units::number,
);
pub(crate) const GAP: Figure = figure(
    "gap",
    "The longest time in a fault for which one partition left records unacknowledged",
    |it| {
        let gaps = it.faults.iter().map(|it| it.longest_gap.map_or(0.0, |it| it.length_us));
        gaps.reduce(f64::max).filter(|_| it.has_acks())
    },
    units::duration,
);
pub(crate) const UNANSWERED: Figure = figure(
    "unanswered",
    "Records that got no reply within the timeout",
    |it| count(it.unanswered_records),
    units::whole,
);
pub(crate) const ERRORS: Figure = figure(
    "errors",
    "Records whose reply broke a rule or was in an error topic",
    |it| count(it.error_records),
    units::whole,
);
pub(crate) const REPEATED: Figure = figure(
    "repeated replies",
    "Replies to records that had one already",
    |it| count(it.repeated_replies),
    units::whole,
);
pub(crate) const LATE: Figure = figure(
    "late replies",
    "Replies that came after the timeout",
    |it| count(it.late_replies),
    units::whole,
);
pub(crate) const LAG: Figure = figure(
    "lag in records",
    "The most records that the watched group had not committed",
    |it| count(it.lag_max_records),
    units::whole,
);
pub(crate) const LAG_TIME: Figure = figure(
    "lag in time",
    "The greatest age of a record that the watched group had not committed",
    |it| Some(it.lag_max_s? * 1e6),
    units::duration,
);

/// What can go wrong with a record.
pub(crate) const MISHAPS: [Figure; 4] = [LOST, DUPLICATED, REORDERED, FAILED];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_glossary_has_each_figure_with_its_definition() {
        let spans = [Span::Ack, Span::EndToEnd, Span::Service, Span::Commit, Span::Reply];
        let others = [
            &[RATE, BYTE_RATE, COMMIT_RATE, READ_RATE, SENT, ACKNOWLEDGED][..],
            &MISHAPS,
            &[DELIVERED, BROKER_CPU, CLIENT_CPU, HOST_CPU, BROKER_MEMORY],
            &[BATCH_RECORDS, REQUEST_BATCHES, THROTTLE_TIME, STORED_BATCH, STORED_RATIO, GAP],
            &[UNANSWERED, ERRORS, REPEATED, LATE, LAG, LAG_TIME],
        ];
        let all = spans.map(|it| it.p(99.0)).into_iter().chain(others.concat());
        let table: String = all.map(|it| format!("| {it} | {} |\n", it.meaning())).collect();
        let glossary = include_str!("../../docs/reference/glossary.md").replace('`', "");
        assert!(glossary.contains(&table), "the glossary lacks this table:\n{table}");
    }
}
