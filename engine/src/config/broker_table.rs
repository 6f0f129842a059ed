//! The broker settings that Millrace acts on, and its own, which start with `millrace.`.
//!
//! Kafka's other broker settings, known but not acted on, are in `accepted_table`.

use super::{
    definition::{Definition, Rule, Usage, ValueType::Int, ValueType::Long},
    topic_table::{
        CLEANUP_POLICIES, COMPRESSION_TYPES, DECOMPRESSED_MAX, SEGMENT_BYTES_MIN, TIMESTAMP_TYPES,
    },
};
use crate::limits;

const MAX: i64 = i64::MAX;
const INT_MAX: i64 = i32::MAX as i64;
const INT_MIN: i64 = i32::MIN as i64;

const SHARDS_MAX: i64 = 256;
const _: () = assert!(limits::SHARDS_MAX == 256);

const fn row(
    name: &'static str,
    rule: Rule,
    default: Option<&'static str>,
    doc: &'static str,
) -> Definition {
    Definition { name, rule, default, synonyms: &[], usage: Usage::Honoured, doc }
}

/// Broker settings that are acted on, sorted by name.
pub static BROKER_DEFINITIONS: &[Definition] = &[
    row(
        "advertised.listeners",
        Rule::List,
        None,
        "Addresses that clients are told to connect to, one per listener. Needed where a listener \
         binds every address; otherwise the bound address is told.",
    ),
    row(
        "auto.create.topics.enable",
        Rule::Boolean,
        Some("true"),
        "Whether a client that asks for an absent topic makes it.",
    ),
    row(
        "broker.id",
        Rule::Integer(Int, -1, INT_MAX),
        Some("-1"),
        "Old name of `node.id`, taken where that is not set.",
    ),
    row("broker.rack", Rule::Text, None, "Rack of this broker, as clients are told it."),
    row(
        "compression.gzip.level",
        Rule::IntegerOr(1, 9, -1),
        Some("-1"),
        "Default of the topic setting of the same name.",
    ),
    row(
        "compression.type",
        Rule::OneOf(COMPRESSION_TYPES),
        Some("producer"),
        "Default of the topic setting of the same name.",
    ),
    row(
        "compression.zstd.level",
        Rule::Integer(Int, -131_072, 22),
        Some("3"),
        "Default of the topic setting of the same name.",
    ),
    row(
        "connections.max.idle.ms",
        Rule::Integer(Long, i64::MIN, MAX),
        Some("600000"),
        "Time without a request after which a connection is closed; negative is never.",
    ),
    row(
        "controller.listener.names",
        Rule::List,
        Some(""),
        "Listeners meant for a controller. Millrace has no controller port and does not bind them.",
    ),
    row(
        "controller.quota.window.num",
        Rule::Integer(Int, 1, INT_MAX),
        Some("11"),
        "Windows whose part of `controller_mutation_rate` a client may use at once.",
    ),
    row(
        "controller.quota.window.size.seconds",
        Rule::Integer(Int, 1, INT_MAX),
        Some("1"),
        "Length of each of these windows.",
    ),
    row(
        "default.replication.factor",
        Rule::Integer(Int, 1, 32_767),
        Some("1"),
        "Replicas of a new topic where its maker does not say.",
    ),
    row(
        "delete.topic.enable",
        Rule::Boolean,
        Some("true"),
        "Whether topics can be deleted at all.",
    ),
    row(
        "fetch.max.bytes",
        Rule::Integer(Int, 1024, INT_MAX),
        Some("57671680"),
        "Most bytes that one answer to a Fetch carries, whatever the client asks for.",
    ),
    row(
        "group.consumer.assignors",
        Rule::ListOf(&["uniform", "range"]),
        Some("uniform,range"),
        "Ways in which the broker assigns partitions in groups of the consumer protocol; the first \
         holds where members ask for none.",
    ),
    row(
        "group.consumer.heartbeat.interval.ms",
        Rule::Integer(Int, 1, INT_MAX),
        Some("5000"),
        "How often members of the consumer protocol are asked to send heartbeats.",
    ),
    row(
        "group.consumer.max.heartbeat.interval.ms",
        Rule::Integer(Int, 1, INT_MAX),
        Some("15000"),
        "Longest heartbeat interval that a group may have.",
    ),
    row(
        "group.consumer.max.session.timeout.ms",
        Rule::Integer(Int, 1, INT_MAX),
        Some("60000"),
        "Longest session timeout that a group may have.",
    ),
    row(
        "group.consumer.max.size",
        Rule::Integer(Int, 1, INT_MAX),
        Some("2147483647"),
        "Most members of a group of the consumer protocol.",
    ),
    row(
        "group.consumer.migration.policy",
        Rule::OneOf(&["bidirectional", "upgrade", "downgrade", "disabled"]),
        Some("bidirectional"),
        "Whether a group with members may change from the classic to the consumer protocol, and \
         back.",
    ),
    row(
        "group.consumer.min.heartbeat.interval.ms",
        Rule::Integer(Int, 1, INT_MAX),
        Some("5000"),
        "Shortest heartbeat interval that a group may have.",
    ),
    row(
        "group.consumer.min.session.timeout.ms",
        Rule::Integer(Int, 1, INT_MAX),
        Some("45000"),
        "Shortest session timeout that a group may have.",
    ),
    row(
        "group.consumer.session.timeout.ms",
        Rule::Integer(Int, 1, INT_MAX),
        Some("45000"),
        "How long a member of the consumer protocol may be silent before it counts as gone.",
    ),
    row(
        "group.coordinator.rebalance.protocols",
        Rule::ListOf(&["consumer", "classic", "share", "streams"]),
        Some("classic,consumer,streams"),
        "Protocols of groups that are served, as far as Millrace has them. Without `consumer` its \
         requests are refused; `classic` is always served.",
    ),
    row(
        "group.initial.rebalance.delay.ms",
        Rule::Integer(Int, INT_MIN, INT_MAX),
        Some("3000"),
        "How long the first members of a group wait for others before partitions are assigned.",
    ),
    row(
        "group.max.session.timeout.ms",
        Rule::Integer(Int, INT_MIN, INT_MAX),
        Some("1800000"),
        "Longest `session.timeout.ms` that a member may ask for.",
    ),
    row(
        "group.max.size",
        Rule::Integer(Int, 1, INT_MAX),
        Some("2147483647"),
        "Most members of a group.",
    ),
    row(
        "group.min.session.timeout.ms",
        Rule::Integer(Int, INT_MIN, INT_MAX),
        Some("6000"),
        "Shortest `session.timeout.ms` that a member may ask for.",
    ),
    row(
        "listener.security.protocol.map",
        Rule::Text,
        Some("SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT"),
        "Security protocol of each listener's name. Only PLAINTEXT is supported so far.",
    ),
    row(
        "listeners",
        Rule::List,
        Some("PLAINTEXT://127.0.0.1:9092"),
        "Addresses to bind, each NAME://HOST:PORT. An empty host binds every address, \
         0.0.0.0 every one of IPv4; both need `advertised.listeners`. Kafka's default binds every \
         address; ours is loopback.",
    ),
    row(
        "log.cleaner.backoff.ms",
        Rule::Integer(Long, 0, MAX),
        Some("15000"),
        "Time between two looks for a log to compact, where the last one found none.",
    ),
    row(
        "log.cleaner.dedupe.buffer.size",
        Rule::Integer(Long, i64::MIN, MAX),
        Some("134217728"),
        "Memory for the keys of compactions, in bytes, over all shards, each of which has 1 MiB at \
         least and 2 GiB at most. A key takes 24 bytes; a log with more of them is compacted in \
         several passes.",
    ),
    row(
        "log.cleaner.delete.retention.ms",
        Rule::Integer(Long, 0, MAX),
        Some("86400000"),
        "Default of the topic setting `delete.retention.ms`.",
    ),
    row(
        "log.cleaner.enable",
        Rule::Boolean,
        Some("true"),
        "Whether topics with `cleanup.policy=compact` are compacted at all.",
    ),
    row(
        "log.cleaner.io.buffer.load.factor",
        Rule::Double(f64::MIN, f64::MAX),
        Some("0.9"),
        "Share of the memory for keys that is filled, 0.1 to 0.94: more keys, slower.",
    ),
    row(
        "log.cleaner.io.max.bytes.per.second",
        Rule::Double(f64::MIN, f64::MAX),
        Some("1.7976931348623157E308"),
        "Most bytes per second that compactions read and write together.",
    ),
    row(
        "log.cleaner.max.compaction.lag.ms",
        Rule::Integer(Long, 1, MAX),
        Some("9223372036854775807"),
        "Default of the topic setting `max.compaction.lag.ms`.",
    ),
    row(
        "log.cleaner.min.cleanable.ratio",
        Rule::Double(0.0, 1.0),
        Some("0.5"),
        "Default of the topic setting `min.cleanable.dirty.ratio`.",
    ),
    row(
        "log.cleaner.min.compaction.lag.ms",
        Rule::Integer(Long, 0, MAX),
        Some("0"),
        "Default of the topic setting `min.compaction.lag.ms`.",
    ),
    row(
        "log.cleanup.policy",
        Rule::ListOf(CLEANUP_POLICIES),
        Some("delete"),
        "Default of the topic setting `cleanup.policy`.",
    ),
    row(
        "log.dir",
        Rule::List,
        Some("millrace-data"),
        "Directory of the data where `log.dirs` is not set.",
    ),
    row(
        "log.dirs",
        Rule::List,
        None,
        "Directories of the data, best one per disk; each is flushed on its own. The first also \
         holds the metadata log.",
    ),
    row(
        "log.flush.interval.messages",
        Rule::Integer(Long, 1, MAX),
        Some("1"),
        "Default of the topic setting `flush.messages`: 1 acknowledges only what is on stable \
         storage.",
    ),
    row(
        "log.flush.interval.ms",
        Rule::Integer(Long, i64::MIN, MAX),
        None,
        "Default of the topic setting `flush.ms`.",
    ),
    row(
        "log.flush.scheduler.interval.ms",
        Rule::Integer(Long, i64::MIN, MAX),
        Some("9223372036854775807"),
        "Taken as `flush.ms` where `log.flush.interval.ms` is not set.",
    ),
    row(
        "log.index.interval.bytes",
        Rule::Integer(Int, 0, INT_MAX),
        Some("4096"),
        "Default of the topic setting `index.interval.bytes`.",
    ),
    row(
        "log.index.size.max.bytes",
        Rule::Integer(Int, 4, INT_MAX),
        Some("10485760"),
        "Default of the topic setting `segment.index.bytes`.",
    ),
    row(
        "log.message.timestamp.after.max.ms",
        Rule::Integer(Long, 0, MAX),
        Some("3600000"),
        "Default of the topic setting `message.timestamp.after.max.ms`.",
    ),
    row(
        "log.message.timestamp.before.max.ms",
        Rule::Integer(Long, 0, MAX),
        Some("9223372036854775807"),
        "Default of the topic setting `message.timestamp.before.max.ms`.",
    ),
    row(
        "log.message.timestamp.type",
        Rule::OneOf(TIMESTAMP_TYPES),
        Some("CreateTime"),
        "Default of the topic setting `message.timestamp.type`.",
    ),
    row(
        "log.retention.bytes",
        Rule::Integer(Long, i64::MIN, MAX),
        Some("-1"),
        "Default of the topic setting `retention.bytes`.",
    ),
    row(
        "log.retention.check.interval.ms",
        Rule::Integer(Long, 1, MAX),
        Some("300000"),
        "Time between two looks for segments that retention lets go.",
    ),
    row(
        "log.retention.hours",
        Rule::Integer(Int, INT_MIN, INT_MAX),
        Some("168"),
        "Default of the topic setting `retention.ms`, in hours.",
    ),
    row(
        "log.retention.minutes",
        Rule::Integer(Int, INT_MIN, INT_MAX),
        None,
        "Default of the topic setting `retention.ms`, in minutes; wins over the hours.",
    ),
    row(
        "log.retention.ms",
        Rule::Integer(Long, i64::MIN, MAX),
        None,
        "Default of the topic setting `retention.ms`; wins over minutes and hours; negative keeps \
         for ever.",
    ),
    row(
        "log.roll.hours",
        Rule::Integer(Int, 1, INT_MAX),
        Some("168"),
        "Default of the topic setting `segment.ms`, in hours.",
    ),
    row(
        "log.roll.ms",
        Rule::Integer(Long, 1, MAX),
        None,
        "Default of the topic setting `segment.ms`; wins over the hours.",
    ),
    row(
        "log.segment.bytes",
        Rule::Integer(Int, SEGMENT_BYTES_MIN, INT_MAX),
        Some("1073741824"),
        "Default of the topic setting `segment.bytes`.",
    ),
    row(
        "log.segment.delete.delay.ms",
        Rule::Integer(Long, 0, MAX),
        Some("60000"),
        "Default of the topic setting `file.delete.delay.ms`.",
    ),
    row(
        "max.connections",
        Rule::Integer(Int, 0, INT_MAX),
        Some("2147483647"),
        "Connections beyond which a new one is closed at once.",
    ),
    row(
        "max.decompressed.message.bytes",
        Rule::Integer(Int, 1, DECOMPRESSED_MAX),
        Some("2147483639"),
        "Default of the topic setting of the same name.",
    ),
    row(
        "max.incremental.fetch.session.cache.slots",
        Rule::Integer(Int, 0, INT_MAX),
        Some("1000"),
        "Readers that need not name all of their partitions in each Fetch, of all shards together.",
    ),
    row(
        "max.request.partition.size.limit",
        Rule::Integer(Int, 1, INT_MAX),
        Some("2000"),
        "Most partitions that one answer to DescribeTopicPartitions carries, whatever the client \
         asks for.",
    ),
    row(
        "message.max.bytes",
        Rule::Integer(Int, 0, INT_MAX),
        Some("1048588"),
        "Default of the topic setting `max.message.bytes`. A batch of more than half of \
         `millrace.buffer.bytes` is refused whatever is set here; start says so.",
    ),
    row(
        "millrace.ballast.bytes",
        Rule::Integer(Long, 0, MAX),
        Some("0"),
        "Size of a file `ballast` in each data directory. Remove it when the disk is full, for the \
         room to clear up in; a start makes it again once twice as much is free.",
    ),
    row(
        "millrace.buffer.bytes",
        Rule::Integer(Long, 4 << 20, 1 << 40),
        Some("268435456"),
        "Memory of each shard for receive, append, tail and cold-read buffers, in bytes. No batch \
         may take more than half of it, see `message.max.bytes`.",
    ),
    row(
        "millrace.check.records",
        Rule::Boolean,
        Some("true"),
        "Validate every record of every produced batch, as Apache Kafka does, and refuse a batch \
         that a standard consumer cannot read. With false, the broker saves the CPU time for \
         decompression, but a faulty producer can store a batch that stops every consumer.",
    ),
    row(
        "millrace.cpu.list",
        Rule::Text,
        None,
        "The CPUs that the broker runs on, such as `2-5,8`. Give each broker on a host its own. By \
         default the broker uses every CPU that the process may use.",
    ),
    row(
        "millrace.forgotten.directory.ids",
        Rule::List,
        Some(""),
        "Ids of data directories that this node had and that are gone for good: partitions that \
         are nowhere begin anew, empty.",
    ),
    row(
        "millrace.listeners.mode",
        Rule::OneOf(&["single", "per-core"]),
        Some("single"),
        "What the shards are to clients: `single` is one broker. With `per-core` each shard, up to \
         8, is a broker of its own, which clients of its partitions go straight to. Its ports are \
         those of `listeners` and `advertised.listeners` plus 1 for the second, plus 2 for the \
         third and so on, its id `node.id` plus 1000000, 2000000 and so on.",
    ),
    row(
        "millrace.logging.format",
        Rule::OneOf(&["text", "json"]),
        Some("text"),
        "The format of the log on standard error. `text` writes a timestamp, a level and the \
         message. `json` writes one object per line, with `timestamp`, `level` and `message`.",
    ),
    row(
        "millrace.metrics.listener",
        Rule::Text,
        None,
        "`HOST:PORT` at which `/metrics` tells Prometheus of flushes and disks, over HTTP and to \
         whoever asks; no host is every address. Without it there is no such page.",
    ),
    row(
        "millrace.scrub.bytes.per.second",
        Rule::Integer(Long, 0, MAX),
        Some("8388608"),
        "Most that all shards together read of sealed segments to find rot; 0 reads nothing.",
    ),
    row(
        "millrace.scrub.interval.ms",
        Rule::Integer(Long, 1, MAX),
        Some("86400000"),
        "Time between two such readings of all logs. The first begins within ten minutes.",
    ),
    row(
        "millrace.shards",
        Rule::Integer(Int, 0, SHARDS_MAX),
        Some("0"),
        "Shards, each a pinned core of its own; 0 takes every CPU that the process may use.",
    ),
    row(
        "millrace.shards.share.cpus",
        Rule::Boolean,
        Some("false"),
        "Start even with more shards than CPUs, and pin none: for tests of many shards.",
    ),
    row(
        "millrace.spin.us",
        Rule::Integer(Int, 0, 1_000_000),
        Some("20"),
        "Longest time that an idle shard looks for work before it sleeps, in microseconds; it \
         does so only while that pays. 0 sleeps at once.",
    ),
    row(
        "min.insync.replicas",
        Rule::Integer(Int, 1, INT_MAX),
        Some("1"),
        "Default of the topic setting of the same name.",
    ),
    row(
        "node.id",
        Rule::Integer(Int, 0, INT_MAX),
        None,
        "Number of this node in the cluster. Kept in the data directory; 1 where neither that nor \
         this setting gives one.",
    ),
    row(
        "num.partitions",
        Rule::Integer(Int, 1, INT_MAX),
        Some("1"),
        "Partitions of a new topic where its maker does not say.",
    ),
    row(
        "offset.metadata.max.bytes",
        Rule::Integer(Int, INT_MIN, INT_MAX),
        Some("4096"),
        "Longest text that a consumer may commit along with an offset.",
    ),
    row(
        "offsets.retention.check.interval.ms",
        Rule::Integer(Long, 1, MAX),
        Some("600000"),
        "Time between two looks for committed offsets that have expired.",
    ),
    row(
        "offsets.retention.minutes",
        Rule::Integer(Int, 1, INT_MAX),
        Some("10080"),
        "How long the offsets of a group are kept once its last member has left, or after the last \
         commit where it never had one.",
    ),
    row(
        "offsets.topic.num.partitions",
        Rule::Integer(Int, 1, INT_MAX),
        Some("50"),
        "Partitions of `__consumer_offsets`, which is made when a group is first asked for; never \
         changed afterwards.",
    ),
    row(
        "offsets.topic.segment.bytes",
        Rule::Integer(Int, 1, INT_MAX),
        Some("104857600"),
        "`segment.bytes` of `__consumer_offsets` when it is made, which is 1 MiB at least.",
    ),
    row(
        "producer.id.expiration.ms",
        Rule::Integer(Int, 1, INT_MAX),
        Some("86400000"),
        "Time without a write after which a producer's sequence numbers are forgotten.",
    ),
    row(
        "quota.window.num",
        Rule::Integer(Int, 1, INT_MAX),
        Some("11"),
        "Windows over which the rates of clients with quotas are measured, the current one \
         included.",
    ),
    row(
        "quota.window.size.seconds",
        Rule::Integer(Int, 1, INT_MAX),
        Some("1"),
        "Length of each of these windows.",
    ),
    row(
        "replica.alter.log.dirs.io.max.bytes.per.second",
        Rule::Integer(Long, 0, MAX),
        Some("9223372036854775807"),
        "Most bytes per second that partitions moving to other log directories copy together.",
    ),
    row(
        "socket.listen.backlog.size",
        Rule::Integer(Int, 1, INT_MAX),
        Some("4096"),
        "Connections that wait in the kernel to be accepted; it cuts this to `net.core.somaxconn`. \
         Kafka's default is 50, beyond which a rush of clients waits a second to try again.",
    ),
    row(
        "socket.request.max.bytes",
        Rule::Integer(Int, 1, INT_MAX),
        Some("104857600"),
        "Largest request that is read; a larger one closes its connection.",
    ),
];
