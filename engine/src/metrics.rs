//! The numbers that shards leave for the metrics, which any thread may read without waiting for a
//! shard or a disk.

use std::{path::Path, sync::Arc, time::Duration};

pub use crate::io::{
    meter::{Counter, Distribution, Histogram, turns::LongTurns},
    scheduler::DeviceState,
};
use crate::{
    io::{
        self,
        health::DiskHealth,
        meter::{Meter, Reading},
        scheduler::IoClass,
    },
    types::Bypass,
};

/// One log directory as one shard sees it; may be read from any thread.
#[derive(Clone, Debug)]
pub struct DiskMetrics {
    dir: String,
    meter: Arc<Meter>,
    health: DiskHealth,
}

impl DiskMetrics {
    /// Those of `dir`, which lies on a file system of this health.
    pub(crate) fn new(dir: &Path, meter: Arc<Meter>, health: DiskHealth) -> Self {
        Self { dir: dir.to_string_lossy().into_owned(), meter, health }
    }

    /// The path of the log directory.
    #[must_use]
    pub fn directory(&self) -> &str {
        &self.dir
    }

    /// Whether an fsync has failed on its file system.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        self.health.is_failed()
    }

    /// Whether its commits take many times as long as those of other nodes.
    #[must_use]
    pub fn is_slow(&self) -> bool {
        self.health.is_slow()
    }

    /// The durations of this shard's fsyncs.
    #[must_use]
    pub fn flush_durations(&self) -> &Histogram {
        self.meter.flush_durations()
    }

    /// The current value of one of [`DISK_METRICS`] or [`WRITE_METRICS`].
    #[must_use]
    pub fn value(&self, metric: &DiskMetric) -> f64 {
        self.value_at(metric, io::monotonic_ns())
    }

    /// The value at `now_ns` of the monotonic clock.
    pub(crate) fn value_at(&self, metric: &DiskMetric, now_ns: u64) -> f64 {
        (metric.value)(&self.meter.read(now_ns))
    }

    /// For each class of the disk's scheduler: its name, the requests of this shard, and how long
    /// they have waited in all.
    pub fn scheduler_waits(&self) -> impl Iterator<Item = (&'static str, (u64, Duration))> {
        IoClass::NAMES.into_iter().enumerate().map(|(class, name)| (name, self.meter.waits(class)))
    }

    /// For each reason why batches skip the journal: its name, and the bytes of this shard.
    pub fn bypassed_bytes(&self) -> impl Iterator<Item = (&'static str, u64)> {
        Bypass::NAMES
            .into_iter()
            .enumerate()
            .map(|(at, name)| (name, self.meter.bypassed_bytes(at)))
    }

    /// The bytes that the scheduler lets the disk have in flight, apart from commits.
    #[must_use]
    pub fn window_bytes(&self) -> u64 {
        self.health.window_bytes()
    }

    /// What is known of the device's caps and of its load.
    #[must_use]
    pub fn device(&self) -> DeviceState {
        self.health.device_state()
    }
}

/// A metric that exists for each log directory and shard.
#[derive(Debug)]
pub struct DiskMetric {
    /// Its name. That of a counter ends in `_total`.
    pub name: &'static str,
    /// Its help text.
    pub help: &'static str,
    value: fn(&Reading) -> f64,
}

/// The metrics of fsyncs.
pub const DISK_METRICS: [DiskMetric; 5] = [
    DiskMetric {
        name: "millrace_disk_flushes_total",
        help: "Completed fsyncs of appended records.",
        value: |it| it.flushes as f64,
    },
    DiskMetric {
        name: "millrace_disk_flush_seconds_total",
        help: "Total duration of these fsyncs.",
        value: |it| it.in_flushes.as_secs_f64(),
    },
    DiskMetric {
        name: "millrace_disk_flushes_over_budget_total",
        help: "Fsyncs that exceeded the flush budget.",
        value: |it| it.over_budget as f64,
    },
    DiskMetric {
        name: "millrace_disk_flush_in_flight_seconds",
        help: "Age of the fsync in progress, or 0.",
        value: |it| it.flush_age.as_secs_f64(),
    },
    DiskMetric {
        name: "millrace_disk_unanswered_seconds",
        help: "Time without a completion while writes or fsyncs are pending.",
        value: |it| it.unanswered.as_secs_f64(),
    },
];

/// The metrics of appends, their route and their cost.
pub const WRITE_METRICS: &[DiskMetric] = &[
    DiskMetric {
        name: "millrace_disk_appended_bytes_total",
        help: "Bytes of batches that leaders and followers have appended.",
        value: |it| it.writes.appended_bytes as f64,
    },
    DiskMetric {
        name: "millrace_disk_journaled_bytes_total",
        help: "Appended bytes that went through a journal.",
        value: |it| it.writes.journaled_bytes as f64,
    },
    DiskMetric {
        name: "millrace_disk_written_bytes_total",
        help: "Bytes written to segments and synced journals, with padding and zeros.",
        value: |it| it.writes.device_bytes as f64,
    },
    DiskMetric {
        name: "millrace_disk_recycled_segments_total",
        help: "Segments that have reused the file of a deleted one.",
        value: |it| it.writes.recycled_segments as f64,
    },
];
