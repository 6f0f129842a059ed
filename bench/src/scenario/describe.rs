//! A scenario for people to read: as one line, and as the settings that have an effect.

use std::fmt;

use clap::ValueEnum;

use super::{Mode, Pattern, Workload};

impl fmt::Display for Workload {
    /// What is put on a broker, in one line for people.
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.describe_backlog() {
            Some(backlog) => out.write_str(&backlog),
            None => self.write_schedule(out),
        }?;
        write!(
            out,
            ", acks={}, linger.ms={}, batch.size={}, ",
            self.acks, self.linger_ms, self.batch_size_bytes,
        )?;
        if self.topics > 1 {
            write!(out, "{} topics of ", self.topics)?;
        }
        let partitions = counted(self.partitions.unsigned_abs(), "partition");
        write!(out, "{partitions}, {}, ", counted(self.producers, "producer"))?;
        if self.subscriptions > 1 && self.consumers > 0 {
            write!(out, "{} subscriptions of ", self.subscriptions)?;
        }
        let consumer = if self.is_queue() { "share consumer" } else { "consumer" };
        write!(out, "{}, {} driver", counted(self.consumers, consumer), self.driver)?;
        out.write_str(&self.describe_transactions())?;
        if self.pacer == super::Pacer::Spin {
            write!(out, ", spinning pacer")?;
        }
        if !self.faults.is_empty() {
            let faults: Vec<String> = self.faults.iter().map(ToString::to_string).collect();
            write!(out, "; {}", faults.join(", "))?;
        }
        if !self.vary.is_empty() {
            write!(out, "; varying {}", self.vary.join(" and "))?;
        }
        Ok(())
    }
}

fn counted(count: u32, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// The lines of a scenario's TOML that have an effect on its load, or all of them if the scenario
/// is not one that this version can run.
pub(crate) fn effective_settings(toml: &str) -> String {
    let Ok(scenario) = Workload::parse("", toml) else { return toml.to_owned() };
    let Ok(points) = scenario.points() else { return toml.to_owned() };
    let has_effect = |line: &&str| match line.split_once(" = ") {
        Some((_, "[]" | "\"\"")) => false,
        Some(("design", _)) => scenario.vary.len() > 2,
        Some((key, _)) => !scenario.varies(key) && points.iter().any(|(_, it)| it.uses(key)),
        None => true,
    };
    toml.lines().filter(has_effect).collect::<Vec<_>>().join("\n")
}

impl Workload {
    /// How many records are sent, and for how long.
    fn write_schedule(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let size = self.record_size_bytes;
        match self.mode {
            Mode::Paced if self.arrivals == Pattern::Trace => write!(out, "records of {size} B"),
            Mode::Paced => write!(out, "{} records/s of {size} B", self.rate),
            Mode::Saturate => write!(out, "records of {size} B at maximum throughput"),
            Mode::Sustainable => write!(out, "records of {size} B at the sustainable rate"),
        }?;
        if self.mode != Mode::Saturate && self.arrivals != Pattern::Constant {
            let pattern = self.arrivals.to_possible_value();
            write!(out, " ({})", pattern.as_ref().map_or("", |it| it.get_name()))?;
        }
        write!(out, " for {} s after {} s of warm-up", self.duration_s, self.warmup_s)
    }

    /// Whether the value of `key` matters to this load.
    fn uses(&self, key: &str) -> bool {
        let pattern = (self.mode != Mode::Saturate).then_some(self.arrivals);
        match key {
            "arrivals" | "pacer" => pattern.is_some(),
            "rate" => pattern.is_some_and(|it| it != Pattern::Trace),
            "burst_period_ms" => pattern == Some(Pattern::Bursts),
            "ramp_from" => pattern == Some(Pattern::Ramp),
            "trace" => pattern == Some(Pattern::Trace),
            "transaction_records" => self.transaction_records > 0,
            "transaction_duration_ms" => self.transaction_duration_ms > 0,
            "subscriptions" | "consumer_delay_s" => self.consumers > 0,
            _ => true,
        }
    }
}
