//! Every setting of a group in Apache Kafka 4.4, sorted by name.
//!
//! Most fall back to the broker's setting for all groups, whose default is repeated here.

use super::definition::{
    Definition, Rule, Synonym, Usage,
    ValueType::{Int, Long},
};

const INT_MAX: i64 = i32::MAX as i64;

const NO_DELAY: &str =
    "The minimum time between two assignments of the group. Millrace does not delay them.";

pub(super) const NO_OFFLOAD: &str =
    "Millrace computes large assignments in the background, whatever this setting says.";

pub(super) const NO_WARMUP: &str = "Millrace assigns no warm-up tasks.";

/// Kafka describes these settings only if a group has them.
pub(super) const UNLISTED: [&str; 6] = [
    "consumer.assignor.offload.enable",
    "share.assignor.offload.enable",
    "streams.acceptable.recovery.lag",
    "streams.assignor.offload.enable",
    "streams.num.warmup.replicas",
    "streams.task.offset.interval.ms",
];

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
        &[from("group.consumer.assignment.interval.ms")], NO_DELAY),
    row("consumer.assignor.offload.enable", Rule::Boolean, "true",
        &[from("group.consumer.assignor.offload.enable")], NO_OFFLOAD),
    honoured("consumer.heartbeat.interval.ms", Rule::Integer(Int, 1, INT_MAX), "5000",
        &[from("group.consumer.heartbeat.interval.ms")],
        "The heartbeat interval for the members of the group."),
    honoured("consumer.session.timeout.ms", Rule::Integer(Int, 1, INT_MAX), "45000",
        &[from("group.consumer.session.timeout.ms")],
        "A member is removed from the group after this long without a heartbeat."),
    honoured("errors.deadletterqueue.copy.record.enable", Rule::Boolean, "false", &[],
        "Whether a dead letter has the key and the value of its record."),
    honoured("errors.deadletterqueue.topic.name", Rule::Text, "", &[],
        "The topic for a share group's records that are rejected or reach the delivery limit."),
    row("share.assignment.interval.ms", Rule::Integer(Int, 0, INT_MAX), "1000",
        &[from("group.share.assignment.interval.ms")], NO_DELAY),
    row("share.assignor.offload.enable", Rule::Boolean, "true",
        &[from("group.share.assignor.offload.enable")], NO_OFFLOAD),
    honoured("share.auto.offset.reset", Rule::OffsetReset, "latest", &[],
        "Where a share group starts in a topic that it has not read before."),
    honoured("share.delivery.count.limit", Rule::Integer(Int, 2, INT_MAX), "5",
        &[from("group.share.delivery.count.limit")],
        "How often a share group delivers a record at most."),
    honoured("share.heartbeat.interval.ms", Rule::Integer(Int, 1, INT_MAX), "5000",
        &[from("group.share.heartbeat.interval.ms")],
        "The heartbeat interval for the members of a share group."),
    honoured("share.isolation.level", Rule::OneOf(&["read_committed", "read_uncommitted"]),
        "read_uncommitted", &[],
        "Whether a share group gets the records of open and aborted transactions."),
    honoured("share.partition.max.record.locks", Rule::Integer(Int, 100, INT_MAX), "2000",
        &[from("group.share.partition.max.record.locks")],
        "How far beyond its start offset a share group locks the records of a partition."),
    honoured("share.record.lock.duration.ms", Rule::Integer(Int, 1_000, INT_MAX), "30000",
        &[from("group.share.record.lock.duration.ms")],
        "How long a share consumer has to acknowledge a record before it is delivered again."),
    honoured("share.renew.acknowledge.enable", Rule::Boolean, "true", &[],
        "Whether a share consumer may renew its locks."),
    honoured("share.session.timeout.ms", Rule::Integer(Int, 1, INT_MAX), "45000",
        &[from("group.share.session.timeout.ms")],
        "A member of a share group is removed after this long without a heartbeat."),
    honoured("streams.acceptable.recovery.lag", Rule::Integer(Long, 0, i64::MAX), "10000",
        &[from("group.streams.acceptable.recovery.lag")],
        "The lag up to which a member of a streams group considers a task's state current."),
    honoured("streams.assignment.interval.ms", Rule::Integer(Int, 0, INT_MAX), "1000",
        &[from("group.streams.assignment.interval.ms")],
        "The minimum time between two assignments of a streams group."),
    honoured("streams.assignor.name", Rule::OneOf(&["sticky"]), "sticky",
        &[from("group.streams.assignors")],
        "The task assignor of a streams group."),
    row("streams.assignor.offload.enable", Rule::Boolean, "true",
        &[from("group.streams.assignor.offload.enable")], NO_OFFLOAD),
    honoured("streams.heartbeat.interval.ms", Rule::Integer(Int, 1, INT_MAX), "5000",
        &[from("group.streams.heartbeat.interval.ms")],
        "The heartbeat interval for the members of a streams group."),
    honoured("streams.initial.rebalance.delay.ms", Rule::Integer(Int, 0, INT_MAX), "3000",
        &[from("group.streams.initial.rebalance.delay.ms")],
        "How long the first assignment of an empty streams group waits for more members."),
    honoured("streams.num.standby.replicas", Rule::Integer(Int, 0, INT_MAX), "0",
        &[from("group.streams.num.standby.replicas")],
        "The number of standby tasks for each stateful task of a streams group."),
    row("streams.num.warmup.replicas", Rule::Integer(Int, 0, INT_MAX), "2",
        &[from("group.streams.num.warmup.replicas")], NO_WARMUP),
    row("streams.rack.aware.assignment.tags", Rule::List, "",
        &[from("group.streams.rack.aware.assignment.tags")],
        "The client tags for placing standby tasks. The sticky assignor ignores them."),
    honoured("streams.session.timeout.ms", Rule::Integer(Int, 1, INT_MAX), "45000",
        &[from("group.streams.session.timeout.ms")],
        "A member of a streams group is removed after this long without a heartbeat."),
    honoured("streams.task.offset.interval.ms", Rule::Integer(Int, 1, INT_MAX), "60000",
        &[from("group.streams.task.offset.interval.ms")],
        "How often a member of a streams group reports the offsets of its tasks."),
];
