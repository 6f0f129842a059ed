//! What a run found, as lines to read.

use std::{fmt, time::Duration};

use super::{Load, Mode};
use crate::{
    accounting::process::Usage,
    arrivals::{LATE_AFTER, LATE_SHARE_MAX},
    latency::Quantiles,
    result::Throttling,
    topic::Topic,
};

/// How well an open loop kept to its schedule.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Punctuality {
    /// How late records were handed over to the producer.
    pub(crate) lateness: Quantiles,
    /// Share of records that were late by more than 10 ms.
    pub(crate) late_share: f64,
}

impl Punctuality {
    /// Whether at most one in a hundred records was late.
    pub(crate) fn is_held(&self) -> bool {
        self.late_share <= LATE_SHARE_MAX
    }
}

/// The transactions that a run committed after its warm-up.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Commits {
    /// Their count, and how long each commit took.
    pub(crate) latency: Quantiles,
    /// The time until the last one was committed.
    pub(crate) elapsed: Duration,
}

/// Some acknowledged records.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sent {
    pub(crate) bytes: u64,
    pub(crate) elapsed: Duration,
    pub(crate) latency: Quantiles,
}

/// The figures of a run, warm-up left out.
#[derive(Clone, Debug)]
pub struct Report {
    pub(super) load: Load,
    pub(super) topic: Topic,
    pub(super) records: u64,
    /// Keys and values, uncompressed.
    pub(super) bytes: u64,
    pub(super) failed: u64,
    pub(super) elapsed: Duration,
    /// How much of that passed before a group had assigned partitions.
    pub(super) joining: Duration,
    pub(super) ack: Option<Quantiles>,
    pub(super) end_to_end: Option<Quantiles>,
    pub(super) missing: u64,
    pub(super) punctuality: Option<Punctuality>,
    pub(super) broker: Option<Usage>,
    pub(super) own: Option<Usage>,
    pub(super) first_error: Option<String>,
    pub(super) commits: Option<Commits>,
    pub(super) throttling: Option<Throttling>,
    /// The records after `--warmup-records`, if there were any before.
    pub(super) steady: Option<Sent>,
}

impl Report {
    /// The throttle times, if a broker enforced a quota.
    #[must_use]
    pub fn throttling(&self) -> Option<Throttling> {
        self.throttling
    }

    /// Why the figures do not count, or `None` when they do.
    #[must_use]
    pub fn invalid(&self) -> Option<String> {
        self.behind_schedule().or_else(|| self.incomplete())
    }

    /// Why an open loop was none, or `None` when it was.
    #[must_use]
    pub fn behind_schedule(&self) -> Option<String> {
        let punctuality = self.punctuality.filter(|it| !it.is_held())?;
        Some(format!(
            "the requested rate was not sustained: {:.2} % of records were sent more than {} ms \
             late; lower --rate",
            punctuality.late_share * 100.0,
            LATE_AFTER.as_millis(),
        ))
    }

    /// Which records are missing, or `None` when all arrived.
    #[must_use]
    pub fn incomplete(&self) -> Option<String> {
        if self.failed > 0 {
            let reason = self.first_error.as_deref().unwrap_or_default();
            return Some(format!("{} records failed: {reason}", self.failed));
        }
        if self.missing > 0 {
            return Some(format!(
                "{} acknowledged records never reached the consumer and may be lost",
                self.missing
            ));
        }
        (self.records == 0).then(|| "no record was measured".to_owned())
    }

    fn load_line(&self) -> String {
        let load = &self.load;
        if load.mode == Mode::Consume {
            return "consume, as fast as records come".to_owned();
        }
        let mode = match load.rate {
            Some(rate) => format!("open loop, {rate} records/s"),
            None => "closed loop".to_owned(),
        };
        format!(
            "{mode}, warm-up {} s, {} B, acks={}, linger.ms={}, batch.size={}, compression.type={}",
            load.warmup,
            self.bytes.checked_div(self.records).unwrap_or(load.record_size as u64),
            load.producer_value("acks", &load.acks),
            load.producer_value("linger.ms", &load.linger_ms),
            load.producer_value("batch.size", &load.batch_size),
            load.producer_value("compression.type", &load.compression_type),
        )
    }
}

impl fmt::Display for Report {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let topic = &self.topic;
        writeln!(
            out,
            "target      {} topic {}, {} partitions, {}",
            self.load.servers(),
            topic.name,
            topic.partitions.len(),
            topic.durability()
        )?;
        writeln!(out, "load        {}", self.load_line())?;
        let rate = per_second(self.records, self.elapsed);
        writeln!(
            out,
            "records     {} in {:.2} s: {rate:.0}/s, {:.1} MB/s, {} failed",
            self.records,
            self.elapsed.as_secs_f64(),
            per_second(self.bytes, self.elapsed) / 1e6,
            self.failed
        )?;
        if let Some(Commits { latency, elapsed }) = self.commits {
            let (count, seconds) = (latency.count, elapsed.as_secs_f64());
            let rate = per_second(count, elapsed);
            writeln!(out, "commits     {count} in {seconds:.2} s: {rate:.1}/s")?;
        }
        write_latency(out, "ack         ", self.ack)?;
        write_latency(out, "commit      ", self.commits.map(|commits| commits.latency))?;
        write_latency(out, "end-to-end  ", self.end_to_end)?;
        if let Some(punctuality) = self.punctuality {
            writeln!(
                out,
                "schedule    {}: {:.2} % late by over {} ms; late p99 {} max {}",
                if punctuality.is_held() { "held" } else { "NOT HELD" },
                punctuality.late_share * 100.0,
                LATE_AFTER.as_millis(),
                milliseconds(punctuality.lateness.p99),
                milliseconds(punctuality.lateness.max),
            )?;
        }
        write_usage(out, "broker      ", self.broker, self.records)?;
        write_usage(out, "client      ", self.own, self.records)
    }
}

fn write_latency(
    out: &mut fmt::Formatter<'_>,
    name: &str,
    quantiles: Option<Quantiles>,
) -> fmt::Result {
    let Some(found) = quantiles else { return Ok(()) };
    writeln!(
        out,
        "{name}p50 {} p90 {} p99 {} p99.9 {} max {}",
        milliseconds(found.p50),
        milliseconds(found.p90),
        milliseconds(found.p99),
        milliseconds(found.p999),
        milliseconds(found.max),
    )
}

fn write_usage(
    out: &mut fmt::Formatter<'_>,
    name: &str,
    usage: Option<Usage>,
    records: u64,
) -> fmt::Result {
    let Some(usage) = usage else { return Ok(()) };
    let per_record_us = usage.cpu.as_secs_f64() * 1e6 / count_as_f64(records.max(1));
    writeln!(
        out,
        "{name}{per_record_us:.2} us CPU per record ({:.2} s), RSS {:.0} MiB",
        usage.cpu.as_secs_f64(),
        count_as_f64(usage.rss_bytes) / f64::from(1 << 20),
    )
}

fn milliseconds(latency: Duration) -> String {
    format!("{:.3} ms", latency.as_secs_f64() * 1e3)
}

pub(super) fn per_second(records: u64, elapsed: Duration) -> f64 {
    count_as_f64(records) / elapsed.as_secs_f64().max(1e-9)
}

#[expect(clippy::cast_precision_loss, reason = "counts of a run stay far below 2^53")]
pub(super) fn count_as_f64(count: u64) -> f64 {
    count as f64
}

/// CPU time used meanwhile, and memory at the end.
pub(crate) fn used_between(before: Option<Usage>, after: Option<Usage>) -> Option<Usage> {
    let (before, after) = (before?, after?);
    Some(Usage { cpu: after.cpu.saturating_sub(before.cpu), rss_bytes: after.rss_bytes })
}
