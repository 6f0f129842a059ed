//! A scenario for people to read: as one line, and as the settings that have an effect.

use std::fmt;

use clap::ValueEnum;

use super::{
    choices::{BatchAs, Content, Design, Driver, Mode, Pacer},
    fields::{PRODUCER_FIELDS, Scenario, setting_name},
};
use crate::arrivals::Pattern;

impl fmt::Display for Scenario {
    /// What is put on a broker, in one line for people.
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(line) = self.describe_shaped() {
            out.write_str(&line)?;
            return self.write_sweep(out);
        }
        match self.describe_backlog() {
            Some(backlog) => out.write_str(&backlog),
            None => self.write_schedule(out),
        }?;
        for (name, _, key) in PRODUCER_FIELDS {
            let value = self.producer_value(name);
            let is_usual =
                matches!((key, &*value), ("compression_type", "none") | ("max_in_flight", "5"));
            if !is_usual && !self.varies(key) {
                write!(out, ", {name}={value}")?;
            }
        }
        out.write_str(", ")?;
        if self.has_own_records() {
            self.write_application(out)?;
            return self.write_sweep(out);
        }
        if self.topics > 1 || self.varies("topics") {
            write!(out, "{} of ", self.counted("topics", self.topics, "topic"))?;
        }
        let partitions = self.counted("partitions", self.partitions.unsigned_abs(), "partition");
        write!(out, "{partitions}, {}, ", self.counted("producers", self.producers, "producer"))?;
        if self.subscriptions > 1 && self.consumers > 0 {
            write!(out, "{} subscriptions of ", self.shown("subscriptions", self.subscriptions))?;
        }
        let consumer = if self.is_queue() { "share consumer" } else { "consumer" };
        out.write_str(&self.counted("consumers", self.consumers, consumer))?;
        if self.joins_groups() && !self.varies("assignment") {
            out.write_str(" in a group")?;
        }
        if self.consumer_work_us > 0 {
            write!(
                out,
                " working {} \u{b5}s on each record",
                self.shown("consumer_work_us", self.consumer_work_us)
            )?;
        }
        write!(out, ", {} driver", self.shown("driver", self.driver))?;
        if self.driver == Driver::Native
            && self.batch_as != BatchAs::Java
            && !self.varies("batch_as")
        {
            write!(out, " batching as {}", self.batch_as)?;
        }
        out.write_str(&self.describe_records())?;
        out.write_str(&self.describe_transactions())?;
        if self.pacer == Pacer::Spin {
            write!(out, ", spinning pacer")?;
        }
        if !self.faults.is_empty() {
            let faults = self.describe_events();
            write!(out, "; {}", faults.join(", "))?;
        }
        self.write_sweep(out)
    }
}

/// The lines of a scenario's TOML that have an effect on its load, or all of them if the scenario
/// is not one that this version can run.
pub(crate) fn effective_settings(toml: &str) -> String {
    let Ok(scenario) = Scenario::parse("", toml) else { return toml.to_owned() };
    let Ok(points) = scenario.points() else { return toml.to_owned() };
    let has_effect = |line: &&str| match line.split_once(" = ") {
        Some((_, "[]" | "\"\"")) => false,
        Some(("design", _)) => scenario.vary.len() > 2 || scenario.design == Design::Star,
        Some((key, _)) => {
            !scenario.varies(key) && points.iter().any(|(_, it)| it.why_unused(key).is_none())
        }
        None => true,
    };
    toml.lines().filter(has_effect).collect::<Vec<_>>().join("\n")
}

impl Scenario {
    fn write_sweep(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.vary.is_empty() {
            let name = |text: &str| setting_name(text.split('=').next().unwrap_or_default());
            let is_last =
                |at: &usize| self.vary[at + 1..].iter().all(|it| name(it) != name(&self.vary[*at]));
            let varied: Vec<&str> =
                (0..self.vary.len()).filter(is_last).map(|at| &*self.vary[at]).collect();
            write!(out, "; varying {}", varied.join(" and "))?;
        }
        Ok(())
    }

    /// The clients and records of a load without stamps.
    fn write_application(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}", self.counted("producers", self.producers, "producer"))?;
        out.write_str(&self.describe_records())?;
        if !self.reply_topic.is_empty() {
            let place = if self.r#match.is_empty() { "key" } else { &self.r#match };
            write!(out, ", replies matched by {place} within {} s", self.reply_timeout_s)?;
            out.write_str(if self.has_reply_cluster() { " on another cluster" } else { "" })?;
        }
        if !self.watch_group.is_empty() {
            write!(out, ", watching group {}", self.watch_group)?;
        }
        Ok(())
    }

    /// How many records are sent, and for how long.
    fn write_schedule(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let size = match self.record_sizes.as_str() {
            _ if self.has_samples() => format!("{} B on average", self.record_size_bytes),
            "" => format!("{} B", self.shown("record_size_bytes", self.record_size_bytes)),
            sizes => format!("sizes {sizes}"),
        };
        match self.mode {
            _ if self.varies("mode") => write!(out, "records of {size}"),
            Mode::Paced if self.arrivals == Pattern::Trace => write!(out, "records of {size}"),
            Mode::Paced if !self.rate_steps.is_empty() && !self.varies("rate") => {
                write!(out, "records of {size} at the rates {}", self.rate_steps)
            }
            Mode::Saturate if !self.varies("rate") => {
                write!(out, "records of {size} at maximum throughput")
            }
            Mode::Sustainable => write!(out, "records of {size} at the sustainable rate"),
            _ if self.byte_rate > 0 && !self.varies("rate") => {
                write!(out, "{} MB/s in records of {size}", self.byte_rate as f64 / 1e6)
            }
            _ => write!(out, "{} records/s of {size}", self.shown("rate", self.rate)),
        }?;
        if self.mode != Mode::Saturate
            && self.arrivals != Pattern::Constant
            && !self.varies("arrivals")
        {
            let pattern = self.arrivals.to_possible_value();
            write!(out, " ({})", pattern.as_ref().map_or("", |it| it.get_name()))?;
        }
        write!(
            out,
            " for {} s after {} s of warm-up",
            self.shown("duration_s", self.duration_s),
            self.warmup_s
        )
    }

    /// The value of the field `key`, or all of its values if it varies.
    fn shown(&self, key: &str, value: impl ToString) -> String {
        self.varied_values(key).map_or_else(|| value.to_string(), |it| it.replace(',', " or "))
    }

    fn counted(&self, key: &str, count: u32, noun: &str) -> String {
        let count = self.shown(key, count);
        format!("{count} {noun}{}", if count == "1" { "" } else { "s" })
    }

    /// What the records hold, unless it is random bytes without keys.
    fn describe_records(&self) -> String {
        let values = match self.payload {
            _ if ["payload", "random_bytes_ratio", "payload_file"]
                .iter()
                .any(|it| self.varies(it)) =>
            {
                None
            }
            _ if !self.schema.is_empty() => Some(format!("values of schema {}", self.schema)),
            _ if self.has_schema() => Some(format!("values of schema {}", self.schema_file)),
            _ if self.has_own_values() => Some("values from a template".to_owned()),
            _ if !self.payload_file.is_empty() => {
                Some(format!("values from {}", self.payload_file))
            }
            _ if self.has_samples() => Some(format!("values from topic {}", self.payload_topic)),
            Content::Json => Some("JSON values".to_owned()),
            Content::Letters => Some("values of random letters".to_owned()),
            Content::Random => (self.random_bytes_ratio < 1.0).then(|| {
                format!("values with {:.0} % random bytes", self.random_bytes_ratio * 100.0)
            }),
        };
        let skew = (self.key_skew > 0.0)
            .then(|| format!(" with skew {}", self.shown("key_skew", self.key_skew)));
        let keys = (self.keys > 0 || self.varies("keys"))
            .then(|| format!("{} keys{}", self.shown("keys", self.keys), skew.unwrap_or_default()));
        let count = u32::try_from(self.header.len()).unwrap_or(u32::MAX);
        let headers = (count > 0).then(|| self.counted("header", count, "header"));
        [values, keys, headers].into_iter().flatten().map(|it| ", ".to_owned() + &it).collect()
    }

    /// Why the value of `key` does not matter to this load; `None` if it does.
    pub(super) fn why_unused(&self, key: &str) -> Option<&'static str> {
        let (is_unused, cause) = match key {
            "arrivals" | "pacer" | "rate" | "rate_steps" | "burst_period_ms" | "ramp_from"
            | "trace"
                if self.mode == Mode::Saturate =>
            {
                (true, "with --mode saturate")
            }
            "rate" if self.arrivals == Pattern::Trace => (true, "with a trace"),
            "rate" => (!self.rate_steps.is_empty(), "with --rate-steps"),
            "burst_period_ms" => (self.arrivals != Pattern::Bursts, "without --arrivals bursts"),
            "ramp_from" => (self.arrivals != Pattern::Ramp, "without --arrivals ramp"),
            "trace" => (self.arrivals != Pattern::Trace, "without --arrivals trace"),
            "max_overrun_ms" if self.max_overrun_ms == 0 => (true, "at 0"),
            "max_overrun_ms" => {
                (!self.is_bounded(), "without a fixed rate, or with faults, delays or replies")
            }
            "transaction_records" => (self.transaction_records == 0, "at 0"),
            "transaction_duration_ms" => (self.transaction_duration_ms == 0, "at 0"),
            "reply_timeout_s" => (!self.has_application(), "without --reply-topic"),
            "partitions" | "replication_factor" | "durability" | "topic_config"
                if self.needs_existing_topics() =>
            {
                (true, "on the topic of an application")
            }
            "consumers" if self.has_own_records() => {
                (self.reply_topic.is_empty(), "on templated records without --reply-topic")
            }
            "subscriptions" | "consumer_work_us" if self.has_own_records() => {
                (true, "with replies, a watched group or templates")
            }
            "subscriptions" if self.subscriptions == 0 => (false, ""),
            "subscriptions" | "consumer_delay_s" | "assignment" | "consumer_work_us"
                if self.consumers == 0 =>
            {
                (true, "without consumers")
            }
            "linger_ms" | "batch_size_bytes" | "batch_as" if self.is_shaped() => {
                (true, "with --batch-records")
            }
            "request_batches" => (!self.is_shaped(), "without --batch-records"),
            "batch_as" => (self.driver != Driver::Native, "without --driver native"),
            "assignment" => (self.is_queue(), "with a share group"),
            "payload_topic" => (!self.payload_file.is_empty(), "with --payload-file"),
            "record_size_bytes" | "record_sizes" | "payload" | "random_bytes_ratio"
                if self.has_samples() =>
            {
                (true, "with values from a file, a topic or a template")
            }
            "record_size_bytes" => (!self.record_sizes.is_empty(), "with --record-sizes"),
            "random_bytes_ratio" => (self.payload != Content::Random, "without --payload random"),
            _ => return None,
        };
        is_unused.then_some(cause)
    }

    /// How the description of a load starts, if it is a backlog of a known size.
    fn describe_backlog(&self) -> Option<String> {
        let is_known = self.mode == Mode::Paced && self.arrivals == Pattern::Constant;
        let (records, size) = (self.rate * self.duration_s as f64, self.record_size_bytes);
        (self.has_backlog() && is_known)
            .then(|| format!("a backlog of {records:.0} records of {size} B"))
    }

    /// The line for people, if the scenario has named loads or shaped batches.
    fn describe_shaped(&self) -> Option<String> {
        let load = match &self.selected_loads().ok()?[..] {
            [] => self.is_shaped().then(|| self.describe_shape())?,
            [name] => format!("the load {name}"),
            names => format!("the loads {}", names.join(", ")),
        };
        Some(format!(
            "{load}, at maximum throughput for {} s after {} s of warm-up, acks={}",
            self.shown("duration_s", self.duration_s),
            self.warmup_s,
            self.shown("acks", &self.acks),
        ))
    }

    /// The clients and their requests.
    pub(crate) fn describe_shape(&self) -> String {
        format!(
            "{}, {} in flight, {} {} per request, {} of {} B per batch, {}, {}",
            self.counted("producers", self.producers, "producer"),
            self.counted(
                "max_in_flight",
                u32::try_from(self.max_in_flight).unwrap_or(u32::MAX),
                "request"
            ),
            self.shown("request_batches", self.request_batches),
            if self.request_batches == 1 { "batch" } else { "batches" },
            self.counted("batch_records", self.batch_records, "record"),
            self.shown("record_size_bytes", self.record_size_bytes),
            self.counted("partitions", self.partitions.unsigned_abs(), "partition"),
            self.counted(
                "consumers",
                self.consumers.saturating_mul(self.subscriptions),
                "consumer"
            ),
        )
    }

    /// What the description of a load says about its transactions.
    fn describe_transactions(&self) -> String {
        let (records, duration_ms) = (self.transaction_records, self.transaction_duration_ms);
        let unit = if records == 1 { "record" } else { "records" };
        match (records, duration_ms) {
            (0, 0) => String::new(),
            (_, 0) => format!(", transactions of {records} {unit}"),
            (0, _) => format!(", transactions of {duration_ms} ms"),
            _ => format!(", transactions of {records} {unit} or {duration_ms} ms"),
        }
    }

    /// Each entry of the schedule, or their number if a report lists them in a table.
    fn describe_events(&self) -> Vec<String> {
        match self.faults.len() {
            count @ 2.. if self.has_activities() => vec![format!("{count} events")],
            _ => self.faults.iter().map(ToString::to_string).collect(),
        }
    }
}
