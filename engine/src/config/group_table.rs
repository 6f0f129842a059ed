//! Every setting of a group in Apache Kafka 4.4, sorted by name.
//!
//! Most fall back to the broker's setting for all groups, whose default is repeated here.

use super::definition::{Definition, Rule, Synonym, Usage, ValueType::Int};

const INT_MAX: i64 = i32::MAX as i64;

const SHARE: &str = "Applies to share groups, which Millrace does not support.";
const STREAMS: &str = "Applies to streams groups, which Millrace does not support.";

const fn from(name: &'static str) -> Synonym {
    Synonym { name, factor: 1 }
}

const fn honoured(
    name: &'static str,
    rule: Rule,
    default: &'static str,
    synonyms: &'static [Synonym],
    doc: &'static str,
) -> Definition {
    Definition { usage: Usage::Honoured, ..row(name, rule, default, synonyms, doc) }
}

const fn row(
    name: &'static str,
    rule: Rule,
    default: &'static str,
    synonyms: &'static [Synonym],
    doc: &'static str,
) -> Definition {
    Definition { name, rule, default: Some(default), synonyms, usage: Usage::Accepted, doc }
}

/// The settings of a group.
#[rustfmt::skip] // most are one row or two: it is a table
pub static GROUP_DEFINITIONS: &[Definition] = &[
    row("consumer.assignment.interval.ms", Rule::Integer(Int, 0, INT_MAX), "1000",
        &[from("group.consumer.assignment.interval.ms")],
        "The minimum time between two assignments of the group. Millrace does not delay them."),
    honoured("consumer.heartbeat.interval.ms", Rule::Integer(Int, 1, INT_MAX), "5000",
        &[from("group.consumer.heartbeat.interval.ms")],
        "The heartbeat interval for the members of the group."),
    honoured("consumer.session.timeout.ms", Rule::Integer(Int, 1, INT_MAX), "45000",
        &[from("group.consumer.session.timeout.ms")],
        "A member is removed from the group after this long without a heartbeat."),
    row("errors.deadletterqueue.copy.record.enable", Rule::Boolean, "false", &[], SHARE),
    row("errors.deadletterqueue.topic.name", Rule::Text, "", &[], SHARE),
    row("share.assignment.interval.ms", Rule::Integer(Int, 0, INT_MAX), "1000",
        &[from("group.share.assignment.interval.ms")], SHARE),
    row("share.auto.offset.reset", Rule::OffsetReset, "latest", &[], SHARE),
    row("share.delivery.count.limit", Rule::Integer(Int, 2, INT_MAX), "5",
        &[from("group.share.delivery.count.limit")], SHARE),
    row("share.heartbeat.interval.ms", Rule::Integer(Int, 1, INT_MAX), "5000",
        &[from("group.share.heartbeat.interval.ms")], SHARE),
    row("share.isolation.level", Rule::OneOf(&["read_committed", "read_uncommitted"]),
        "read_uncommitted", &[], SHARE),
    row("share.partition.max.record.locks", Rule::Integer(Int, 100, INT_MAX), "2000",
        &[from("group.share.partition.max.record.locks")], SHARE),
    row("share.record.lock.duration.ms", Rule::Integer(Int, 1_000, INT_MAX), "30000",
        &[from("group.share.record.lock.duration.ms")], SHARE),
    row("share.renew.acknowledge.enable", Rule::Boolean, "true", &[], SHARE),
    row("share.session.timeout.ms", Rule::Integer(Int, 1, INT_MAX), "45000",
        &[from("group.share.session.timeout.ms")], SHARE),
    row("streams.assignment.interval.ms", Rule::Integer(Int, 0, INT_MAX), "1000",
        &[from("group.streams.assignment.interval.ms")], STREAMS),
    row("streams.heartbeat.interval.ms", Rule::Integer(Int, 1, INT_MAX), "5000",
        &[from("group.streams.heartbeat.interval.ms")], STREAMS),
    row("streams.initial.rebalance.delay.ms", Rule::Integer(Int, 0, INT_MAX), "3000",
        &[from("group.streams.initial.rebalance.delay.ms")], STREAMS),
    row("streams.num.standby.replicas", Rule::Integer(Int, 0, INT_MAX), "0",
        &[from("group.streams.num.standby.replicas")], STREAMS),
    row("streams.session.timeout.ms", Rule::Integer(Int, 1, INT_MAX), "45000",
        &[from("group.streams.session.timeout.ms")], STREAMS),
];
