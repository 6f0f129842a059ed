//! The lines that Kafka's perf tests print while they run.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::{
    kafka::{MIB, date_time},
    report::{count_as_f64, per_second},
};

/// The header of `kafka-consumer-perf-test.sh --show-detailed-stats`.
const CONSUMER_FIELDS: &str = "time, threadId, data.consumed.in.MB, MB.sec, \
                               data.consumed.in.nMsg, nMsg.sec, rebalance.time.ms, fetch.time.ms, \
                               fetch.MB.sec, fetch.nMsg.sec";

/// How often a load reports its progress, and to whom.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    interval: Duration,
    has_header: bool,
    print: fn(&str),
}

impl Progress {
    /// Calls `print`, on any thread, with a line for each `interval` in which records moved. With
    /// `has_header`, a load that only consumes prints the names of its fields first.
    #[must_use]
    pub fn new(interval: Duration, has_header: bool, print: fn(&str)) -> Self {
        Self { interval, has_header, print }
    }

    pub(super) fn say(&self, line: &str) {
        (self.print)(line);
    }
}

/// The records that were acknowledged since the last line. Times count from the start of the load.
#[derive(Debug)]
pub(super) struct SentWindow {
    progress: Progress,
    start: Duration,
    records: u64,
    bytes: u64,
    total_latency: Duration,
    max_latency: Duration,
}

impl SentWindow {
    pub(super) fn new(progress: Progress, start: Duration) -> Self {
        let (total_latency, max_latency) = (Duration::ZERO, Duration::ZERO);
        Self { progress, start, records: 0, bytes: 0, total_latency, max_latency }
    }

    /// Adds a record that was acknowledged at `now`, and prints a line if one is due.
    pub(super) fn record(&mut self, now: Duration, latency: Duration, bytes: u64) {
        if let Some(line) = self.add(now, latency, bytes) {
            (self.progress.print)(&line);
        }
    }

    fn add(&mut self, now: Duration, latency: Duration, bytes: u64) -> Option<String> {
        self.records += 1;
        self.bytes += bytes;
        self.total_latency += latency;
        self.max_latency = self.max_latency.max(latency);
        let elapsed = now.saturating_sub(self.start);
        if elapsed < self.progress.interval {
            return None;
        }
        let line = format!(
            "{} records sent, {:.1} records/sec ({:.2} MB/sec), {:.1} ms avg latency, {:.1} ms max \
             latency.",
            self.records,
            per_second(self.records, elapsed),
            per_second(self.bytes, elapsed) / MIB,
            self.total_latency.as_secs_f64() * 1e3 / count_as_f64(self.records),
            self.max_latency.as_secs_f64() * 1e3,
        );
        *self = Self::new(self.progress, now);
        Some(line)
    }
}

/// What a consumer has read since the start of the load.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Drained {
    pub(super) records: u64,
    pub(super) bytes: u64,
    /// How long the group took to assign partitions.
    pub(super) joining: Duration,
}

/// What a consumer had read at its last line. Times count from the start of the load.
#[derive(Debug)]
pub(super) struct ReadWindow {
    progress: Progress,
    start: Duration,
    before: Drained,
}

impl ReadWindow {
    /// Prints the header, if there is one.
    pub(super) fn begin(progress: Progress) -> Self {
        if progress.has_header {
            (progress.print)(CONSUMER_FIELDS);
        }
        Self { progress, start: Duration::ZERO, before: Drained::default() }
    }

    /// Prints a line if one is due at `now`.
    pub(super) fn update(&mut self, now: Duration, read: Drained) {
        if now.saturating_sub(self.start) >= self.progress.interval {
            self.flush(now, read);
        }
    }

    /// Prints a line if any record was read since the last one.
    pub(super) fn flush(&mut self, now: Duration, read: Drained) {
        if read.records > self.before.records {
            let time = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            (self.progress.print)(&format!("{}, 0, {}", date_time(time), self.figures(now, read)));
            (self.start, self.before) = (now, read);
        }
    }

    /// As in Kafka, amounts are totals, and rates and times are those of the interval.
    fn figures(&self, now: Duration, read: Drained) -> String {
        let (records, bytes) = (read.records - self.before.records, read.bytes - self.before.bytes);
        let elapsed = now.saturating_sub(self.start);
        let joining = read.joining.saturating_sub(self.before.joining);
        let fetching = elapsed.saturating_sub(joining);
        format!(
            "{:.4}, {:.4}, {}, {:.4}, {}, {}, {:.4}, {:.4}",
            count_as_f64(read.bytes) / MIB,
            per_second(bytes, elapsed) / MIB,
            read.records,
            per_second(records, elapsed),
            joining.as_millis(),
            fetching.as_millis(),
            per_second(bytes, fetching) / MIB,
            per_second(records, fetching),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn every_five_seconds() -> Progress {
        Progress::new(SECOND * 5, false, |_| {})
    }

    #[test]
    fn a_producer_that_runs_for_18_seconds_has_three_progress_lines() {
        let mut window = SentWindow::new(every_five_seconds(), Duration::ZERO);
        let latency = |number| Duration::from_millis(if number == 300 { 252 } else { 2 });
        let lines = (1..=900).filter_map(|at| window.add(SECOND * at / 50, latency(at), 1 << 20));
        let line =
            |latency| format!("250 records sent, 50.0 records/sec (50.00 MB/sec), {latency}");
        let steady = line("2.0 ms avg latency, 2.0 ms max latency.");
        let stalled = line("3.0 ms avg latency, 252.0 ms max latency.");
        assert_eq!(lines.collect::<Vec<_>>(), [steady.clone(), stalled, steady]);
    }

    #[test]
    fn a_consumer_reports_total_amounts_and_the_rates_of_each_interval() {
        let mut window = ReadWindow::begin(every_five_seconds());
        let first = Drained { records: 100, bytes: 10 << 20, joining: SECOND };
        let figures = window.figures(SECOND * 5, first);
        assert_eq!(figures, "10.0000, 2.0000, 100, 20.0000, 1000, 4000, 2.5000, 25.0000");
        window.update(SECOND * 5, first);
        let second = Drained { records: 150, bytes: 15 << 20, ..first };
        window.update(SECOND * 9, second);
        let figures = window.figures(SECOND * 10, second);
        assert_eq!(figures, "15.0000, 1.0000, 150, 10.0000, 0, 5000, 1.0000, 10.0000");
    }
}
