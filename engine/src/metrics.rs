//! The page of metrics, in Prometheus's text format 0.0.4.
//!
//! Owns names and texts; knows no socket. It is made on the reader's thread from numbers that the
//! shards leave, so a shard or a disk that hangs does not hold it up.

use std::{path::Path, sync::Arc};

use crate::{
    io::{
        self,
        health::DiskHealth,
        meter::{Meter, Reading},
    },
    limits::FLUSH_BUDGET,
    notice,
    types::ShardId,
};

/// One log directory as one shard sees it; may be read from any thread.
#[derive(Clone, Debug)]
pub struct DiskMetrics {
    /// As the value of a label.
    dir: String,
    shard: ShardId,
    meter: Arc<Meter>,
    health: DiskHealth,
}

impl DiskMetrics {
    /// Those of `dir`, which lies on a file system of this health.
    pub(crate) fn new(dir: &Path, shard: ShardId, meter: Arc<Meter>, health: DiskHealth) -> Self {
        let dir = dir.to_string_lossy().replace('\\', r"\\").replace('"', "\\\"");
        Self { dir: dir.replace('\n', r"\n"), shard, meter, health }
    }
}

const DROPPED_LINES: &str = "millrace_logging_dropped_lines_total";

/// Name, type, help, and the value.
type Family = (&'static str, &'static str, &'static str, fn(&Reading) -> f64);

/// What there is for each log directory and shard.
const BY_SHARD: [Family; 5] = [
    ("flushes_total", "counter", "Completed fsyncs of appended records.", |it| it.flushes as f64),
    ("flush_seconds_total", "counter", "Total duration of these fsyncs.", |it| {
        it.in_flushes.as_secs_f64()
    }),
    ("flushes_over_budget_total", "counter", "Fsyncs that exceeded the flush budget.", |it| {
        it.over_budget as f64
    }),
    ("flush_in_flight_seconds", "gauge", "Age of the fsync in progress, or 0.", |it| {
        it.flush_age.as_secs_f64()
    }),
    (
        "unanswered_seconds",
        "gauge",
        "Time without a completion while writes or fsyncs are pending.",
        |it| it.unanswered.as_secs_f64(),
    ),
];

/// The page as of now, for the directories of all shards.
#[must_use]
pub fn page(disks: &[DiskMetrics]) -> String {
    page_at(disks, io::monotonic_ns())
}

/// The same at `now_ns` of the monotonic clock.
pub(crate) fn page_at(disks: &[DiskMetrics], now_ns: u64) -> String {
    let head = |name: &str, kind: &str, help: &str| {
        format!("# HELP millrace_disk_{name} {help}\n# TYPE millrace_disk_{name} {kind}\n")
    };
    let mut page = format!(
        "# HELP {DROPPED_LINES} Log lines that standard error did not accept.\n\
         # TYPE {DROPPED_LINES} counter\n{DROPPED_LINES} {}\n",
        notice::dropped_lines()
    );
    page += &head("flush_budget_seconds", "gauge", "Duration above which an fsync counts as slow.");
    page += &format!("millrace_disk_flush_budget_seconds {}\n", FLUSH_BUDGET.as_secs_f64());
    let readings: Vec<_> = disks.iter().map(|disk| disk.meter.read(now_ns)).collect();
    for (name, kind, help, value) in BY_SHARD {
        page += &head(name, kind, help);
        for (DiskMetrics { dir, shard, .. }, reading) in disks.iter().zip(&readings) {
            let labels = format!("log_dir=\"{dir}\",shard=\"{}\"", shard.0);
            page += &format!("millrace_disk_{name}{{{labels}}} {}\n", value(reading));
        }
    }
    page += &head(
        "failed",
        "gauge",
        "1 if an fsync has failed and writes are refused until a restart.",
    );
    // All shards share the answer.
    for DiskMetrics { dir, health, .. } in disks.iter().filter(|it| it.shard == ShardId(0)) {
        let failed = u8::from(health.is_failed());
        page += &format!("millrace_disk_failed{{log_dir=\"{dir}\"}} {failed}\n");
    }
    page
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::{fake::Sim, meter::Metering};

    #[test]
    fn dropped_log_lines_are_counted_on_the_page() {
        let line = |count| format!("\nmillrace_logging_dropped_lines_total {count}\n");
        assert!(page(&[]).contains(&line(0)));
        notice::count_dropped_line();
        assert!(page(&[]).contains(&line(1)));
    }

    #[test]
    fn no_name_of_a_directory_breaks_out_of_its_label() {
        let meter = Metering::new(Sim::new(0).env()).meter();
        let disk = DiskMetrics::new(Path::new("/a\"\\\nb"), ShardId(0), meter, DiskHealth::new());
        let page = page(&[disk]);
        assert_eq!(page.lines().last(), Some(r#"millrace_disk_failed{log_dir="/a\"\\\nb"} 0"#));
    }
}
