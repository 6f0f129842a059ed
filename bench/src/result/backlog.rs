//! The read of a backlog.

use super::{Repetition, TargetResult};
use crate::spread::Spread;

/// A figure of the read of a backlog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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

    /// Its field of `repetition`.
    pub(crate) fn field(self, repetition: &mut Repetition) -> &mut Option<f64> {
        match self {
            Self::BytesPerS => &mut repetition.backlog_read_bytes_per_s,
            Self::DurationUs => &mut repetition.backlog_read_duration_us,
            Self::BrokerCpuUsPerRecord => &mut repetition.backlog_read_broker_cpu_us_per_record,
            Self::ClientCpuUsPerRecord => &mut repetition.backlog_read_client_cpu_us_per_record,
            Self::DiskBytes => &mut repetition.backlog_read_disk_bytes,
        }
    }
}

impl TargetResult {
    /// The value of `figure` in each repetition, in order; `None` if it was not measured there.
    #[must_use]
    pub fn backlog_reads(&self, figure: BacklogFigure) -> Vec<Option<f64>> {
        self.repetitions.iter().copied().map(|mut it| *figure.field(&mut it)).collect()
    }

    /// The median of `figure` over the repetitions that have it.
    pub(crate) fn backlog_median(&self, figure: BacklogFigure) -> Option<f64> {
        let median = Spread::of(self.backlog_reads(figure).into_iter().flatten()).median;
        median.is_finite().then_some(median)
    }

    /// Whether consumers read a backlog of this target.
    pub(crate) fn has_backlog(&self) -> bool {
        self.backlog_median(BacklogFigure::BytesPerS).is_some()
    }
}
