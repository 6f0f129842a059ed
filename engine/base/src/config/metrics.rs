//! What the metrics listener serves.

use super::reader::Reader;

/// `millrace.metrics.*` and the switches of the console.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MetricsConfig {
    /// `millrace.console.enable`; `None` is `auto`.
    pub console: Option<bool>,
    /// `millrace.console.changes.enable`.
    pub console_changes: bool,
    /// `millrace.console.changes.allow.insecure`.
    pub console_changes_insecure: bool,
    /// `millrace.metrics.jmx.names`.
    pub jmx_names: bool,
    /// `millrace.metrics.lag.interval.ms`; 0 is never.
    pub lag_interval_ms: u64,
    /// `millrace.metrics.max.groups`.
    pub groups_max: usize,
    /// `millrace.metrics.max.partitions`.
    pub partitions_max: usize,
    /// `millrace.metrics.max.topics`.
    pub topics_max: usize,
}

pub(super) fn read(reader: &Reader<'_>) -> MetricsConfig {
    MetricsConfig {
        console: reader.text("millrace.console.enable").and_then(|text| text.parse().ok()),
        console_changes: reader.boolean("millrace.console.changes.enable"),
        console_changes_insecure: reader.boolean("millrace.console.changes.allow.insecure"),
        jmx_names: reader.boolean("millrace.metrics.jmx.names"),
        lag_interval_ms: reader.number("millrace.metrics.lag.interval.ms"),
        groups_max: reader.number("millrace.metrics.max.groups"),
        partitions_max: reader.number("millrace.metrics.max.partitions"),
        topics_max: reader.number("millrace.metrics.max.topics"),
    }
}
