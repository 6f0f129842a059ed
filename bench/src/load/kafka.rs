//! Reports in the form of Kafka's own tools, for scripts that read those.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use millrace_base::text::utc;

use super::{
    Mode,
    report::{Report, Sent, count_as_f64, per_second},
};

/// A time since 1970 as `2026-01-31 12:30:05:250`.
pub(super) fn date_time(since: Duration) -> String {
    utc(since).strftime("%Y-%m-%d %H:%M:%S:%3f").to_string()
}

/// What Kafka's tools call a MB.
pub(super) const MIB: f64 = 1_048_576.0;

/// The names of the fields that `kafka-consumer-perf-test.sh` prints.
const CONSUMER_FIELDS: &str = "start.time, end.time, data.consumed.in.MB, MB.sec, \
                               data.consumed.in.nMsg, nMsg.sec, rebalance.time.ms, fetch.time.ms, \
                               fetch.MB.sec, fetch.nMsg.sec";

/// Those of `kafka-share-consumer-perf-test.sh`.
const SHARE_FIELDS: &str = "start.time, end.time, data.consumed.in.MB, MB.sec, nMsg.sec, \
                            data.consumed.in.nMsg, fetch.time.ms";

impl Report {
    /// The lines that `kafka-producer-perf-test.sh` prints at its end, or where the run only read,
    /// `kafka-consumer-perf-test.sh`; the latter with the names of its fields first, if wanted.
    #[must_use]
    pub fn as_kafka(&self, with_names: bool) -> String {
        match (self.load.mode, self.ack) {
            (Mode::Consume, _) | (_, None) => {
                let fields = if self.load.is_queue() { SHARE_FIELDS } else { CONSUMER_FIELDS };
                let names = if with_names { format!("{fields}\n") } else { String::new() };
                let end = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
                let warning = self.timeout_warning().unwrap_or_default();
                format!("{names}{warning}{}\n", self.consumed(end))
            }
            (_, Some(latency)) => {
                let all =
                    Self::produced("", &Sent { bytes: self.bytes, elapsed: self.elapsed, latency });
                all + &self
                    .steady
                    .map(|it| Self::produced(" steady state", &it))
                    .unwrap_or_default()
            }
        }
    }

    /// The line that `kafka-consumer-perf-test.sh` prints if it gave up waiting for records.
    #[must_use]
    pub fn timeout_warning(&self) -> Option<String> {
        let (wanted, timeout_ms) = (self.load.records?, self.load.wait_ms?);
        (self.load.mode == Mode::Consume && self.records < wanted).then(|| {
            format!(
                "WARNING: Exiting before consuming the expected number of messages: timeout \
                 ({timeout_ms} ms) exceeded. You can use the --timeout option to increase the \
                 timeout.\n"
            )
        })
    }

    /// The table of `--print-metrics`, with those metrics of Java's client that a run measures too.
    #[must_use]
    pub fn metrics(&self) -> String {
        let (group, counts) = if self.load.mode == Mode::Consume {
            let counts = [("bytes-consumed", self.bytes), ("records-consumed", self.records)];
            ("consumer-fetch-manager-metrics", counts)
        } else {
            ("producer-metrics", [("record-error", self.failed), ("record-send", self.records)])
        };
        let mut table = format!("\n{:<82}   Value\n", "Metric Name");
        for (name, count) in counts {
            let rate = per_second(count, self.elapsed);
            for (kind, value) in [("rate", rate), ("total", count_as_f64(count))] {
                let name = format!("{group}:{name}-{kind}:{{client-id=millrace-bench}}");
                table += &format!("{name:<82} : {value:.3}\n");
            }
        }
        table
    }

    fn produced(kind: &str, Sent { bytes, elapsed, latency }: &Sent) -> String {
        let ms = |latency: Duration| latency.as_secs_f64() * 1e3;
        format!(
            "{}{kind} records sent, {:.6} records/sec ({:.2} MB/sec), {:.2} ms avg latency, {:.2} \
             ms max latency, {} ms 50th, {} ms 95th, {} ms 99th, {} ms 99.9th.\n",
            latency.count,
            per_second(latency.count, *elapsed),
            per_second(*bytes, *elapsed) / MIB,
            ms(latency.mean),
            ms(latency.max),
            latency.p50.as_millis(),
            latency.p95.as_millis(),
            latency.p99.as_millis(),
            latency.p999.as_millis(),
        )
    }

    /// Of a run that ended at `end` since 1970.
    fn consumed(&self, end: Duration) -> String {
        let mib = count_as_f64(self.bytes) / MIB;
        let mib_per_second = per_second(self.bytes, self.elapsed) / MIB;
        let rate = per_second(self.records, self.elapsed);
        let [start, end] = [end.saturating_sub(self.elapsed), end].map(date_time);
        let first = format!("{start}, {end}, {mib:.4}, {mib_per_second:.4}");
        if self.load.is_queue() {
            return format!("{first}, {rate:.4}, {}, {}", self.records, self.elapsed.as_millis());
        }
        let fetching = self.elapsed.saturating_sub(self.joining);
        format!(
            "{first}, {}, {rate:.4}, {}, {}, {:.4}, {:.4}",
            self.records,
            self.joining.as_millis(),
            fetching.as_millis(),
            per_second(self.bytes, fetching) / MIB,
            per_second(self.records, fetching),
        )
    }
}
