//! The read of a backlog.

use super::TargetFigures;
use crate::spread::Spread;

/// A figure of the read of a backlog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum BacklogFigure {
    /// Bytes of values that all subscriptions together read in a second.
    BytesPerS,
    /// From the consumers' first request to the last record, in microseconds.
    DurationUs,
    /// CPU time of the broker's processes for each record that a subscription read.
    BrokerCpuUsPerRecord,
    /// The same for the consumers.
    ClientCpuUsPerRecord,
    /// Bytes that all disks of this host read meanwhile.
    DiskBytes,
}

impl BacklogFigure {
    pub(crate) const ALL: [Self; 5] = [
        Self::BytesPerS,
        Self::DurationUs,
        Self::BrokerCpuUsPerRecord,
        Self::ClientCpuUsPerRecord,
        Self::DiskBytes,
    ];

    /// Its name in `result.json` and in the CSV.
    pub(crate) const fn key(self) -> &'static str {
        match self {
            Self::BytesPerS => "backlog_read_bytes_per_s",
            Self::DurationUs => "backlog_read_duration_us",
            Self::BrokerCpuUsPerRecord => "backlog_read_broker_cpu_us_per_record",
            Self::ClientCpuUsPerRecord => "backlog_read_client_cpu_us_per_record",
            Self::DiskBytes => "backlog_read_disk_bytes",
        }
    }
}

/// The figures that are known of one read.
pub(crate) type BacklogReading = Vec<(BacklogFigure, f64)>;

impl TargetFigures {
    /// The value of `figure` in each repetition, in order; `None` if it was not measured there.
    #[must_use]
    pub fn backlog_reads(&self, figure: BacklogFigure) -> Vec<Option<f64>> {
        let value = |read: &BacklogReading| Some(read.iter().find(|it| it.0 == figure)?.1);
        self.backlog.iter().map(value).collect()
    }

    /// The median of `figure` over the repetitions that have it.
    #[must_use]
    pub fn backlog_median(&self, figure: BacklogFigure) -> Option<f64> {
        let median = Spread::of(self.backlog_reads(figure).into_iter().flatten()).median;
        median.is_finite().then_some(median)
    }

    /// Whether consumers read a backlog of this target.
    pub(crate) fn has_backlog(&self) -> bool {
        self.backlog_median(BacklogFigure::BytesPerS).is_some()
    }
}
