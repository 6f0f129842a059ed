//! Every topic setting of Apache Kafka 4.4 that is not internal, in Kafka's order of names.
//!
//! Types, bounds and defaults are Kafka's; the one default that differs is `flush.messages`, which
//! is 1 here: acknowledged means flushed.

use super::definition::{Definition, Rule, Synonym, Usage, ValueType::Int, ValueType::Long};

const MAX: i64 = i64::MAX;
const INT_MAX: i64 = i32::MAX as i64;
const HOURS: i64 = 3_600_000;
const MINUTES: i64 = 60_000;

/// Names of `compression.type`.
pub(super) const COMPRESSION_TYPES: &[&str] =
    &["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"];
/// Names of `cleanup.policy`.
pub(super) const CLEANUP_POLICIES: &[&str] = &["compact", "delete"];
/// Names of `message.timestamp.type`.
pub(super) const TIMESTAMP_TYPES: &[&str] = &["CreateTime", "LogAppendTime"];
/// Largest decompressed record that a JVM could hold, Kafka's bound.
pub(super) const DECOMPRESSED_MAX: i64 = 2_147_483_639;
/// Least `segment.bytes` (KIP-1030).
pub(super) const SEGMENT_BYTES_MIN: i64 = 1 << 20;

const fn same(name: &'static str) -> Synonym {
    Synonym { name, factor: 1 }
}

const fn times(name: &'static str, factor: i64) -> Synonym {
    Synonym { name, factor }
}

const fn row(
    name: &'static str,
    rule: Rule,
    default: &'static str,
    synonyms: &'static [Synonym],
    usage: Usage,
    doc: &'static str,
) -> Definition {
    Definition { name, rule, default: Some(default), synonyms, usage, doc }
}

const YES: Usage = Usage::Honoured;
const NO: Usage = Usage::Accepted;

/// The topic settings, sorted by name.
pub static TOPIC_DEFINITIONS: &[Definition] = &[
    row(
        "cleanup.policy",
        Rule::ListOf(CLEANUP_POLICIES),
        "delete",
        &[same("log.cleanup.policy")],
        YES,
        "`delete` removes old segments by age and size. `compact` keeps the latest record of each \
         key. Both may be given, and an empty list keeps everything. Compaction skips the active \
         segment and stops at the first open transaction.",
    ),
    row(
        "compression.gzip.level",
        Rule::IntegerOr(1, 9, -1),
        "-1",
        &[same("compression.gzip.level")],
        YES,
        "The compression level if `compression.type` is `gzip`. -1 is the default of the library.",
    ),
    row(
        "compression.lz4.level",
        Rule::Integer(Int, 1, 17),
        "9",
        &[same("compression.lz4.level")],
        NO,
        "The compression level if `compression.type` is `lz4`. Millrace has only one LZ4 level.",
    ),
    row(
        "compression.type",
        Rule::OneOf(COMPRESSION_TYPES),
        "producer",
        &[same("compression.type")],
        YES,
        "The codec of stored batches. `producer` keeps each batch as it was sent. Any other value \
         recompresses, or decompresses, batches that use another codec.",
    ),
    row(
        "compression.zstd.level",
        Rule::Integer(Int, -131_072, 22),
        "3",
        &[same("compression.zstd.level")],
        YES,
        "The compression level if `compression.type` is `zstd`.",
    ),
    row(
        "delete.retention.ms",
        Rule::Integer(Long, 0, MAX),
        "86400000",
        &[same("log.cleaner.delete.retention.ms")],
        YES,
        "How long a compacted topic keeps a tombstone after the older records of its key are \
         removed.",
    ),
    row(
        "errors.deadletterqueue.group.enable",
        Rule::Boolean,
        "false",
        &[],
        YES,
        "Whether share groups may use this topic as a dead-letter queue.",
    ),
    row(
        "file.delete.delay.ms",
        Rule::Integer(Long, 0, MAX),
        "60000",
        &[same("log.segment.delete.delay.ms")],
        YES,
        "How long the file of a deleted segment is kept. A busy log may keep it longer, to \
         recycle it.",
    ),
    row(
        "flush.messages",
        Rule::Integer(Long, 1, MAX),
        "1",
        &[same("log.flush.interval.messages")],
        YES,
        "The number of records after which the log is fsynced. With the default of 1, every \
         acknowledged record is on stable storage. With a larger value, records are acknowledged \
         before the fsync, and a power failure can lose them. Kafka's default is \
         9223372036854775807.",
    ),
    row(
        "flush.ms",
        Rule::Integer(Long, 0, MAX),
        "9223372036854775807",
        &[same("log.flush.interval.ms"), same("log.flush.scheduler.interval.ms")],
        YES,
        "The maximum time between a write and its fsync if `flush.messages` is above 1.",
    ),
    row(
        "follower.replication.throttled.replicas",
        Rule::ThrottledReplicas,
        "",
        &[],
        YES,
        "The replicas that are throttled on the follower side, as partition:broker pairs or `*`.",
    ),
    row(
        "index.interval.bytes",
        Rule::Integer(Int, 0, INT_MAX),
        "4096",
        &[same("log.index.interval.bytes")],
        YES,
        "The least number of log bytes between two entries of the offset index. The entries move \
         further apart as a segment grows, up to 256 KiB.",
    ),
    row(
        "leader.replication.throttled.replicas",
        Rule::ThrottledReplicas,
        "",
        &[],
        YES,
        "The replicas that are throttled on the leader side, as partition:broker pairs or `*`.",
    ),
    row(
        "local.retention.bytes",
        Rule::Integer(Long, -2, MAX),
        "-2",
        &[same("log.local.retention.bytes")],
        YES,
        "The bytes kept on the broker with tiered storage. -2 means `retention.bytes`.",
    ),
    row(
        "local.retention.ms",
        Rule::Integer(Long, -2, MAX),
        "-2",
        &[same("log.local.retention.ms")],
        YES,
        "How long segments stay on the broker with tiered storage. -2 means `retention.ms`.",
    ),
    row(
        "max.compaction.lag.ms",
        Rule::Integer(Long, 1, MAX),
        "9223372036854775807",
        &[same("log.cleaner.max.compaction.lag.ms")],
        YES,
        "The maximum time before a record becomes eligible for compaction. It also rolls the \
         active segment.",
    ),
    row(
        "max.decompressed.message.bytes",
        Rule::Integer(Int, 1, DECOMPRESSED_MAX),
        "2147483639",
        &[same("max.decompressed.message.bytes")],
        YES,
        "The maximum decompressed size of one record in a compressed batch. A value below the \
         default makes the broker decompress every compressed batch. Stored records stay \
         readable.",
    ),
    row(
        "max.message.bytes",
        Rule::Integer(Int, 0, INT_MAX),
        "1048588",
        &[same("message.max.bytes")],
        YES,
        "The maximum size of a record batch as it is sent. A batch larger than half of \
         `millrace.buffer.bytes` is always rejected.",
    ),
    row(
        "message.timestamp.after.max.ms",
        Rule::Integer(Long, 0, MAX),
        "3600000",
        &[same("log.message.timestamp.after.max.ms")],
        YES,
        "Rejects a record whose timestamp is further than this ahead of the broker's clock. \
         Ignored with LogAppendTime.",
    ),
    row(
        "message.timestamp.before.max.ms",
        Rule::Integer(Long, 0, MAX),
        "9223372036854775807",
        &[same("log.message.timestamp.before.max.ms")],
        YES,
        "Rejects a record whose timestamp is further than this behind the broker's clock. Ignored \
         with LogAppendTime.",
    ),
    row(
        "message.timestamp.type",
        Rule::OneOf(TIMESTAMP_TYPES),
        "CreateTime",
        &[same("log.message.timestamp.type")],
        YES,
        "Whether record timestamps come from the producer (CreateTime) or the broker \
         (LogAppendTime).",
    ),
    row(
        "min.cleanable.dirty.ratio",
        Rule::Double(0.0, 1.0),
        "0.5",
        &[same("log.cleaner.min.cleanable.ratio")],
        YES,
        "The fraction of a log that must be uncompacted before it is compacted again.",
    ),
    row(
        "min.compaction.lag.ms",
        Rule::Integer(Long, 0, MAX),
        "0",
        &[same("log.cleaner.min.compaction.lag.ms")],
        YES,
        "The minimum time that a record stays uncompacted.",
    ),
    row(
        "min.insync.replicas",
        Rule::Integer(Int, 1, INT_MAX),
        "1",
        &[same("min.insync.replicas")],
        YES,
        "The minimum number of in-sync replicas, including the leader, for a write with acks=all. \
         If a partition has fewer replicas than this, all of them are enough.",
    ),
    row(
        "preallocate",
        Rule::Boolean,
        "false",
        &[same("log.preallocate")],
        NO,
        "Whether a new segment is preallocated at its full size. Millrace always preallocates in \
         small steps.",
    ),
    row(
        "remote.copy.lag.bytes",
        Rule::Integer(Long, -1, MAX),
        "-1",
        &[same("log.remote.copy.lag.bytes")],
        YES,
        "The bytes of newer records after which a segment is uploaded, whatever its age. -1 means \
         `local.retention.bytes`.",
    ),
    row(
        "remote.copy.lag.ms",
        Rule::Integer(Long, -1, MAX),
        "0",
        &[same("log.remote.copy.lag.ms")],
        YES,
        "The age at which a rolled segment is uploaded. -1 means `local.retention.ms`.",
    ),
    row(
        "remote.log.copy.disable",
        Rule::Boolean,
        "false",
        &[],
        YES,
        "Whether the tiered data of the topic is read-only.",
    ),
    row(
        "remote.log.delete.on.disable",
        Rule::Boolean,
        "false",
        &[],
        YES,
        "Whether the tiered data of the topic is deleted when tiered storage is disabled for it.",
    ),
    row(
        "remote.storage.enable",
        Rule::Boolean,
        "false",
        &[],
        YES,
        "Whether the topic uses the bucket of `millrace.tier.url`. A compacted topic stays whole \
         on disk, and the bucket has a backup of it.",
    ),
    row(
        "retention.bytes",
        Rule::Integer(Long, i64::MIN, MAX),
        "-1",
        &[same("log.retention.bytes")],
        YES,
        "The size of a partition above which its oldest segments are deleted. -1 means no limit.",
    ),
    row(
        "retention.ms",
        Rule::Integer(Long, -1, MAX),
        "604800000",
        &[
            same("log.retention.ms"),
            times("log.retention.minutes", MINUTES),
            times("log.retention.hours", HOURS),
        ],
        YES,
        "A segment is deleted when its newest record is older than this. -1 keeps records \
         forever.",
    ),
    row(
        "segment.bytes",
        Rule::Integer(Int, SEGMENT_BYTES_MIN, INT_MAX),
        "1073741824",
        &[same("log.segment.bytes")],
        YES,
        "The size at which the active segment is rolled. Retention deletes whole segments.",
    ),
    row(
        "segment.index.bytes",
        Rule::Integer(Int, 4, INT_MAX),
        "10485760",
        &[same("log.index.size.max.bytes")],
        YES,
        "The maximum size of the offset index of a segment. A full index rolls the segment.",
    ),
    row(
        "segment.jitter.ms",
        Rule::Integer(Long, 0, MAX),
        "0",
        &[same("log.roll.jitter.ms"), times("log.roll.jitter.hours", HOURS)],
        YES,
        "The maximum random time subtracted from `segment.ms`, so that segments do not all roll \
         at once.",
    ),
    row(
        "segment.ms",
        Rule::Integer(Long, 1, MAX),
        "604800000",
        &[same("log.roll.ms"), times("log.roll.hours", HOURS)],
        YES,
        "The age at which the active segment is rolled even if it is not full.",
    ),
    row(
        "unclean.leader.election.enable",
        Rule::Boolean,
        "false",
        &[same("unclean.leader.election.enable")],
        YES,
        "Whether an out-of-sync replica may become leader as a last resort, which can lose \
         acknowledged records.",
    ),
];
