//! The broker settings that Millrace acts on, and its own, which start with `millrace.`.
//!
//! Kafka's other broker settings, known but not acted on, are in `accepted_table`.

use super::{
    definition::{Definition, Rule, Usage, ValueType::Int, ValueType::Long, ValueType::Short},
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
#[rustfmt::skip] // a table: name, rule and default on one line, the description below
pub static BROKER_DEFINITIONS: &[Definition] = &[
    row("advertised.listeners", Rule::List, None,
        "The addresses that clients are told to connect to, one per listener. By default the \
         bound address is advertised, or the machine's host name for a listener without a host. \
         Required if a listener binds 0.0.0.0."),
    row("authorizer.class.name", Rule::Text, Some(""),
        "`org.apache.kafka.metadata.authorizer.StandardAuthorizer` turns ACLs on, together with \
         `super.users` and `allow.everyone.if.no.acl.found`."),
    row("auto.create.topics.enable", Rule::Boolean, Some("true"),
        "Whether a topic is created when a client requests its metadata and it does not exist."),
    row("auto.leader.rebalance.enable", Rule::Boolean, Some("true"),
        "Whether the controller returns leadership to preferred replicas that are in sync."),
    row("broker.id", Rule::Integer(Int, -1, INT_MAX), Some("-1"),
        "The old name of `node.id`, used if `node.id` is not set."),
    row("broker.rack", Rule::Text, None,
        "The rack of this broker. The replicas of a new partition are spread over racks."),
    row("compression.gzip.level", Rule::IntegerOr(1, 9, -1), Some("-1"),
        "The default for the topic setting of the same name."),
    row("compression.type", Rule::OneOf(COMPRESSION_TYPES), Some("producer"),
        "The default for the topic setting of the same name."),
    row("compression.zstd.level", Rule::Integer(Int, -131_072, 22), Some("3"),
        "The default for the topic setting of the same name."),
    row("config.providers", Rule::List, Some(""),
        "The names of the config providers. References are resolved only at \
         startup, so a change at run time has no effect."),
    row("connection.failed.authentication.delay.ms",
        Rule::Integer(Int, 0, INT_MAX), Some("100"),
        "How long the response to a failed SASL login is delayed."),
    row("connections.max.idle.ms", Rule::Integer(Long, i64::MIN, MAX), Some("600000"),
        "The broker closes a connection that sends no request for this long. A negative value \
         disables the timeout."),
    row("connections.max.reauth.ms", Rule::Integer(Long, i64::MIN, MAX), Some("0"),
        "The longest SASL session. A client must authenticate again within this time. With 0, \
         only the expiry of a token ends a session."),
    row("controller.listener.names", Rule::List, Some(""),
        "The names of controller listeners. A cluster member binds the first for its peers, \
         and a single node binds none."),
    row("controller.quorum.bootstrap.servers", Rule::List, Some(""),
        "The controllers as `HOST:PORT`, used if `controller.quorum.voters` is not set. A new \
         cluster starts when all of them are up, unless they were formatted."),
    row("controller.quorum.voters", Rule::List, Some(""),
        "The controllers as `ID@HOST:PORT`. A new cluster starts when all of them are up, unless \
         they were formatted."),
    row("controller.quota.window.num", Rule::Integer(Int, 1, INT_MAX), Some("11"),
        "The number of windows of `controller_mutation_rate` that a client may use in one burst."),
    row("controller.quota.window.size.seconds", Rule::Integer(Int, 1, INT_MAX), Some("1"),
        "The length of each window of `controller.quota.window.num`."),
    row("default.replication.factor", Rule::Integer(Int, 1, 32_767), Some("1"),
        "The replication factor of a new topic if the request gives none."),
    row("delete.topic.enable", Rule::Boolean, Some("true"),
        "Whether topics can be deleted."),
    row("errors.deadletterqueue.auto.create.topics.enable", Rule::Boolean, Some("false"),
        "Whether a share group's dead-letter topic is created if it does not exist."),
    row("errors.deadletterqueue.topic.name.prefix", Rule::Text, Some("dlq."),
        "The prefix that the name of a dead-letter topic must have."),
    row("fetch.max.bytes", Rule::Integer(Int, 1024, INT_MAX), Some("57671680"),
        "The maximum size of the records in one Fetch response, even if the client asks for more."),
    row("follower.replication.throttled.rate",
        Rule::Integer(Long, 0, MAX), Some("9223372036854775807"),
        "The bytes per second that a broker receives for throttled replicas that are not in sync. \
         As in Kafka, only a dynamic value counts."),
    row("group.consumer.assignors", Rule::ListOf(&["uniform", "range"]), Some("uniform,range"),
        "The server-side assignors for groups that use the consumer protocol. The first is the \
         default."),
    row("group.consumer.heartbeat.interval.ms", Rule::Integer(Int, 1, INT_MAX), Some("5000"),
        "The heartbeat interval for members that use the consumer protocol."),
    row("group.consumer.max.heartbeat.interval.ms", Rule::Integer(Int, 1, INT_MAX), Some("15000"),
        "The maximum for the group setting `consumer.heartbeat.interval.ms`."),
    row("group.consumer.max.session.timeout.ms", Rule::Integer(Int, 1, INT_MAX), Some("60000"),
        "The maximum for the group setting `consumer.session.timeout.ms`."),
    row("group.consumer.max.size", Rule::Integer(Int, 1, INT_MAX), Some("2147483647"),
        "The maximum number of members in a group that uses the consumer protocol."),
    row("group.consumer.migration.policy",
        Rule::OneOf(&["bidirectional", "upgrade", "downgrade", "disabled"]), Some("bidirectional"),
        "Whether a group with members may migrate from the classic protocol to the consumer \
         protocol (`upgrade`), back (`downgrade`), or both."),
    row("group.consumer.min.heartbeat.interval.ms", Rule::Integer(Int, 1, INT_MAX), Some("5000"),
        "The minimum for the group setting `consumer.heartbeat.interval.ms`."),
    row("group.consumer.min.session.timeout.ms", Rule::Integer(Int, 1, INT_MAX), Some("45000"),
        "The minimum for the group setting `consumer.session.timeout.ms`."),
    row("group.consumer.session.timeout.ms", Rule::Integer(Int, 1, INT_MAX), Some("45000"),
        "A member that uses the consumer protocol is removed after this long without a heartbeat."),
    row("group.coordinator.rebalance.protocols",
        Rule::ListOf(&["consumer", "classic", "share", "streams"]),
        Some("classic,consumer,streams"),
        "The enabled group protocols. `classic` and `share` are always enabled."),
    row("group.initial.rebalance.delay.ms", Rule::Integer(Int, INT_MIN, INT_MAX), Some("3000"),
        "How long the first rebalance of an empty classic group waits for more members."),
    row("group.max.session.timeout.ms", Rule::Integer(Int, INT_MIN, INT_MAX), Some("1800000"),
        "The maximum `session.timeout.ms` for members of classic groups."),
    row("group.max.size", Rule::Integer(Int, 1, INT_MAX), Some("2147483647"),
        "The maximum number of members in a classic group."),
    row("group.min.session.timeout.ms", Rule::Integer(Int, INT_MIN, INT_MAX), Some("6000"),
        "The minimum `session.timeout.ms` for members of classic groups."),
    row("group.share.delivery.count.limit", Rule::Integer(Int, 2, 10), Some("5"),
        "How often a share group delivers a record at most."),
    row("group.share.heartbeat.interval.ms", Rule::Integer(Int, 1, INT_MAX), Some("5000"),
        "The heartbeat interval for the members of a share group."),
    row("group.share.max.delivery.count.limit", Rule::Integer(Int, 5, 25), Some("10"),
        "The maximum for the group setting `share.delivery.count.limit`."),
    row("group.share.max.heartbeat.interval.ms", Rule::Integer(Int, 1, INT_MAX), Some("15000"),
        "The maximum for the group setting `share.heartbeat.interval.ms`."),
    row("group.share.max.partition.max.record.locks",
        Rule::Integer(Int, 2_000, 10_000), Some("4000"),
        "The maximum for the group setting `share.partition.max.record.locks`."),
    row("group.share.max.record.lock.duration.ms",
        Rule::Integer(Int, 30_000, 3_600_000), Some("60000"),
        "The maximum for the group setting `share.record.lock.duration.ms`."),
    row("group.share.max.session.timeout.ms", Rule::Integer(Int, 1, INT_MAX), Some("60000"),
        "The maximum for the group setting `share.session.timeout.ms`."),
    row("group.share.max.share.sessions", Rule::Integer(Int, 1, INT_MAX), Some("2000"),
        "The maximum number of share sessions on this node."),
    row("group.share.max.size", Rule::Integer(Int, 1, 1_000), Some("200"),
        "The maximum number of members in a share group."),
    row("group.share.min.delivery.count.limit", Rule::Integer(Int, 2, 5), Some("2"),
        "The minimum for the group setting `share.delivery.count.limit`."),
    row("group.share.min.heartbeat.interval.ms", Rule::Integer(Int, 1, INT_MAX), Some("5000"),
        "The minimum for the group setting `share.heartbeat.interval.ms`."),
    row("group.share.min.partition.max.record.locks", Rule::Integer(Int, 100, 2_000), Some("100"),
        "The minimum for the group setting `share.partition.max.record.locks`."),
    row("group.share.min.record.lock.duration.ms", Rule::Integer(Int, 1_000, 30_000), Some("15000"),
        "The minimum for the group setting `share.record.lock.duration.ms`."),
    row("group.share.min.session.timeout.ms", Rule::Integer(Int, 1, INT_MAX), Some("45000"),
        "The minimum for the group setting `share.session.timeout.ms`."),
    row("group.share.partition.max.record.locks", Rule::Integer(Int, 100, 10_000), Some("2000"),
        "How far beyond its start offset a share group locks the records of a partition."),
    row("group.share.record.lock.duration.ms", Rule::Integer(Int, 1_000, 3_600_000), Some("30000"),
        "How long a share consumer has to acknowledge a record before it is delivered again."),
    row("group.share.session.timeout.ms", Rule::Integer(Int, 1, INT_MAX), Some("45000"),
        "A member of a share group is removed after this long without a heartbeat."),
    row("group.streams.assignment.interval.ms", Rule::Integer(Int, 0, INT_MAX), Some("1000"),
        "The minimum time between two assignments of a streams group."),
    row("group.streams.heartbeat.interval.ms", Rule::Integer(Int, 1, INT_MAX), Some("5000"),
        "The heartbeat interval for the members of a streams group."),
    row("group.streams.initial.rebalance.delay.ms", Rule::Integer(Int, 0, INT_MAX), Some("3000"),
        "How long the first assignment of an empty streams group waits for more members."),
    row("group.streams.max.assignment.interval.ms", Rule::Integer(Int, 0, INT_MAX), Some("15000"),
        "The maximum for the group setting `streams.assignment.interval.ms`."),
    row("group.streams.max.heartbeat.interval.ms", Rule::Integer(Int, 1, INT_MAX), Some("15000"),
        "The maximum for the group setting `streams.heartbeat.interval.ms`."),
    row("group.streams.max.session.timeout.ms", Rule::Integer(Int, 1, INT_MAX), Some("60000"),
        "The maximum for the group setting `streams.session.timeout.ms`."),
    row("group.streams.max.size", Rule::Integer(Int, 1, INT_MAX), Some("2147483647"),
        "The maximum number of members in a streams group."),
    row("group.streams.max.standby.replicas", Rule::Integer(Int, 0, INT_MAX), Some("2"),
        "The maximum for the group setting `streams.num.standby.replicas`."),
    row("group.streams.min.assignment.interval.ms", Rule::Integer(Int, 0, INT_MAX), Some("0"),
        "The minimum for the group setting `streams.assignment.interval.ms`."),
    row("group.streams.min.heartbeat.interval.ms", Rule::Integer(Int, 1, INT_MAX), Some("5000"),
        "The minimum for the group setting `streams.heartbeat.interval.ms`."),
    row("group.streams.min.session.timeout.ms", Rule::Integer(Int, 1, INT_MAX), Some("45000"),
        "The minimum for the group setting `streams.session.timeout.ms`."),
    row("group.streams.num.standby.replicas", Rule::Integer(Int, 0, INT_MAX), Some("0"),
        "The number of standby tasks for each stateful task of a streams group."),
    row("group.streams.session.timeout.ms", Rule::Integer(Int, 1, INT_MAX), Some("45000"),
        "A member of a streams group is removed after this long without a heartbeat."),
    row("inter.broker.listener.name", Rule::Text, None,
        "The listener whose host other nodes use to reach the peer port of a broker without a \
         controller listener. By default it is the first one. If it is set, replication is at \
         least as protected as this listener."),
    row("leader.imbalance.check.interval.seconds", Rule::Integer(Long, 1, MAX), Some("300"),
        "How often the controller returns leadership to preferred replicas."),
    row("leader.replication.throttled.rate",
        Rule::Integer(Long, 0, MAX), Some("9223372036854775807"),
        "The bytes per second that a broker sends from throttled replicas to followers that are \
         not in sync. As in Kafka, only a dynamic value counts."),
    row("listener.security.protocol.map",
        Rule::Text,
        Some("SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT"),
        "Maps listener names to security protocols."),
    row("listeners", Rule::List, Some("PLAINTEXT://127.0.0.1:9092"),
        "The addresses to bind, each as NAME://HOST:PORT. An empty host binds all interfaces. \
         0.0.0.0 binds all IPv4 interfaces, and requires `advertised.listeners`. Unlike Kafka, \
         the default binds only the loopback interface."),
    row("log.cleaner.backoff.ms", Rule::Integer(Long, 0, MAX), Some("15000"),
        "How long the log cleaner sleeps when no log needs compaction."),
    row("log.cleaner.dedupe.buffer.size", Rule::Integer(Long, i64::MIN, MAX), Some("134217728"),
        "The memory for the key maps of compaction, in bytes, divided among the shards. Each \
         shard gets 1 MiB to 2 GiB. A key takes 24 bytes, and a log with more keys than fit is \
         compacted in several passes. The default shrinks under a cgroup memory limit."),
    row("log.cleaner.delete.retention.ms", Rule::Integer(Long, 0, MAX), Some("86400000"),
        "The default for the topic setting `delete.retention.ms`."),
    row("log.cleaner.enable", Rule::Boolean, Some("true"),
        "Whether topics with `cleanup.policy=compact` are compacted."),
    row("log.cleaner.io.buffer.load.factor", Rule::Double(f64::MIN, f64::MAX), Some("0.9"),
        "How full the key map of compaction may get, from 0.1 to 0.94. A higher value fits more \
         keys and makes lookups slower."),
    row("log.cleaner.io.max.bytes.per.second",
        Rule::Double(f64::MIN, f64::MAX), Some("1.7976931348623157E308"),
        "Throttles compaction to this many bytes per second, reads and writes together."),
    row("log.cleaner.max.compaction.lag.ms",
        Rule::Integer(Long, 1, MAX), Some("9223372036854775807"),
        "The default for the topic setting `max.compaction.lag.ms`."),
    row("log.cleaner.min.cleanable.ratio", Rule::Double(0.0, 1.0), Some("0.5"),
        "The default for the topic setting `min.cleanable.dirty.ratio`."),
    row("log.cleaner.min.compaction.lag.ms", Rule::Integer(Long, 0, MAX), Some("0"),
        "The default for the topic setting `min.compaction.lag.ms`."),
    row("log.cleanup.policy", Rule::ListOf(CLEANUP_POLICIES), Some("delete"),
        "The default for the topic setting `cleanup.policy`."),
    row("log.dir", Rule::List, Some("millrace-data"),
        "The data directory, used if `log.dirs` is not set."),
    row("log.dirs", Rule::List, None,
        "The data directories, ideally one per disk. Each is fsynced independently. The first \
         also holds the metadata log."),
    row("log.flush.interval.messages", Rule::Integer(Long, 1, MAX), Some("1"),
        "The default for the topic setting `flush.messages`. With 1, records are acknowledged \
         only after an fsync."),
    row("log.flush.interval.ms", Rule::Integer(Long, i64::MIN, MAX), None,
        "The default for the topic setting `flush.ms`."),
    row("log.flush.scheduler.interval.ms",
        Rule::Integer(Long, i64::MIN, MAX), Some("9223372036854775807"),
        "The default for the topic setting `flush.ms` if `log.flush.interval.ms` is not set."),
    row("log.index.interval.bytes", Rule::Integer(Int, 0, INT_MAX), Some("4096"),
        "The default for the topic setting `index.interval.bytes`."),
    row("log.index.size.max.bytes", Rule::Integer(Int, 4, INT_MAX), Some("10485760"),
        "The default for the topic setting `segment.index.bytes`."),
    row("log.local.retention.bytes", Rule::Integer(Long, -2, MAX), Some("-2"),
        "The default for the topic setting `local.retention.bytes`."),
    row("log.local.retention.ms", Rule::Integer(Long, -2, MAX), Some("-2"),
        "The default for the topic setting `local.retention.ms`."),
    row("log.message.timestamp.after.max.ms", Rule::Integer(Long, 0, MAX), Some("3600000"),
        "The default for the topic setting `message.timestamp.after.max.ms`."),
    row("log.message.timestamp.before.max.ms",
        Rule::Integer(Long, 0, MAX), Some("9223372036854775807"),
        "The default for the topic setting `message.timestamp.before.max.ms`."),
    row("log.message.timestamp.type", Rule::OneOf(TIMESTAMP_TYPES), Some("CreateTime"),
        "The default for the topic setting `message.timestamp.type`."),
    row("log.remote.copy.lag.bytes", Rule::Integer(Long, -1, MAX), Some("-1"),
        "The default for the topic setting `remote.copy.lag.bytes`."),
    row("log.remote.copy.lag.ms", Rule::Integer(Long, -1, MAX), Some("0"),
        "The default for the topic setting `remote.copy.lag.ms`."),
    row("log.retention.bytes", Rule::Integer(Long, i64::MIN, MAX), Some("-1"),
        "The default for the topic setting `retention.bytes`."),
    row("log.retention.check.interval.ms", Rule::Integer(Long, 1, MAX), Some("300000"),
        "How often the broker checks for segments that retention can delete."),
    row("log.retention.hours", Rule::Integer(Int, INT_MIN, INT_MAX), Some("168"),
        "The default for the topic setting `retention.ms`, in hours."),
    row("log.retention.minutes", Rule::Integer(Int, INT_MIN, INT_MAX), None,
        "The default for the topic setting `retention.ms`, in minutes. It overrides \
         `log.retention.hours`."),
    row("log.retention.ms", Rule::Integer(Long, i64::MIN, MAX), None,
        "The default for the topic setting `retention.ms`. It overrides `log.retention.minutes` \
         and `log.retention.hours`. A negative value keeps records forever."),
    row("log.roll.hours", Rule::Integer(Int, 1, INT_MAX), Some("168"),
        "The default for the topic setting `segment.ms`, in hours."),
    row("log.roll.ms", Rule::Integer(Long, 1, MAX), None,
        "The default for the topic setting `segment.ms`. It overrides `log.roll.hours`."),
    row("log.segment.bytes", Rule::Integer(Int, SEGMENT_BYTES_MIN, INT_MAX), Some("1073741824"),
        "The default for the topic setting `segment.bytes`."),
    row("log.segment.delete.delay.ms", Rule::Integer(Long, 0, MAX), Some("60000"),
        "The default for the topic setting `file.delete.delay.ms`."),
    row("max.connections", Rule::Integer(Int, 0, INT_MAX), Some("2147483647"),
        "The maximum number of connections, divided among the shards. Further connections are \
         closed at once."),
    row("max.decompressed.message.bytes",
        Rule::Integer(Int, 1, DECOMPRESSED_MAX), Some("2147483639"),
        "The default for the topic setting of the same name."),
    row("max.incremental.fetch.session.cache.slots", Rule::Integer(Int, 0, INT_MAX), Some("1000"),
        "The maximum number of incremental fetch sessions, divided among the shards."),
    row("max.request.partition.size.limit", Rule::Integer(Int, 1, INT_MAX), Some("2000"),
        "The maximum number of partitions in one DescribeTopicPartitions response."),
    row("message.max.bytes", Rule::Integer(Int, 0, INT_MAX), Some("1048588"),
        "The default for the topic setting `max.message.bytes`. A batch larger than half of \
         `millrace.buffer.bytes` is always rejected, and the broker warns at startup if this \
         value is above that."),
    row("millrace.authentication.timeout.ms", Rule::Integer(Int, 1, INT_MAX), Some("10000"),
        "The time in which a new connection must complete TLS and SASL."),
    row("millrace.ballast.bytes", Rule::Integer(Long, 0, MAX), Some("0"),
        "The size of a file named `ballast` in each data directory. Delete the file to free space \
         on a full disk. The broker recreates it at startup if twice its size is free."),
    row("millrace.broker.silence.max.ms", Rule::Integer(Long, 500, 3_600_000), Some("2500"),
        "The controller fences a broker that answers no heartbeat for this long. A broker whose \
         process has ended is fenced at once, and one whose host acknowledges no packets after \
         30 % of this time."),
    row("millrace.buffer.bytes", Rule::Integer(Long, 4 << 20, 1 << 40), Some("268435456"),
        "The memory of each shard for receive, append, tail-cache and disk-read buffers, in \
         bytes. A batch may take at most half of it. If this is not set, a cgroup memory limit \
         reduces it to an eighth of the limit per shard, at least 16 MiB; the buffers then still \
         grow to the default for a large batch."),
    row("millrace.cache.bytes", Rule::Integer(Long, -1, MAX), Some("-1"),
        "The most memory in which the broker caches records for consumers that are behind, in \
         bytes. The cache never takes more than half of the memory that is free on the host and in \
         the cgroup, and shrinks when others need it. -1 sets no other limit, and 0 turns it off."),
    row("millrace.check.records", Rule::Boolean, Some("true"),
        "Validate every record of every produced batch, as Apache Kafka does, and refuse a batch \
         that a standard consumer cannot read. With false, the broker saves the CPU time for \
         decompression, but a faulty producer can store a batch that stops every consumer."),
    row("millrace.cluster.enable", Rule::OneOf(&["auto", "true", "false"]), Some("auto"),
        "Whether new log directories become those of a cluster member. With `auto` they do if the \
         settings name a quorum that Kafka would start. `true` also converts the directories of a \
         single node, which cannot be undone."),
    row("millrace.config.strict", Rule::Boolean, Some("false"),
        "Whether a setting that is unknown or has no effect stops the startup. By default it \
         causes a warning."),
    row("millrace.console.enable", Rule::OneOf(&["auto", "true", "false"]), Some("auto"),
        "Whether `millrace.metrics.listener` serves the read-only web console. With `auto` it \
         does if it is bound to a loopback address, and only to requests for `localhost` or an IP \
         address. With `true` it always does. With an authorizer, every view needs a login. \
         Without one, some views do if a listener authenticates its clients."),
    row("millrace.console.records.enable", Rule::Boolean, Some("false"),
        "Whether the web console shows and searches records. With an authorizer, a user needs \
         Read on the topic. If no listener authenticates its clients, anyone who can open the \
         console can read every topic. `millrace dev-cluster` turns it on."),
    row("millrace.cpu.list", Rule::Text, None,
        "The CPUs that the broker runs on, such as `2-5,8`. Give each broker on a host its own. \
         By default the broker uses every CPU that the process may use."),
    row("millrace.decommissioned.brokers", Rule::NodeIds, Some(""),
        "The brokers that get no new partitions, and are unregistered once they are empty and \
         have stopped. `millrace cluster decommission` sets it. It cannot be set in a file."),
    row("millrace.drained.brokers", Rule::NodeIds, Some(""),
        "The brokers that lead only partitions without another in-sync replica. `millrace \
         cluster drain` sets it. It cannot be set in a file."),
    row("millrace.executor", Rule::OneOf(&["native", "glommio"]), Some("native"),
        "The executor that runs each shard's tasks. `native` is Millrace's own, and `glommio` is \
         that of the glommio crate. glommio needs io_uring, and 512 KiB of locked memory \
         (`ulimit -l`)."),
    row("millrace.forgotten.directory.ids", Rule::List, Some(""),
        "The ids of data directories that are permanently lost. Partitions that are in no \
         remaining directory are recreated empty, and their records are lost."),
    row("millrace.io.backend", Rule::OneOf(&["auto", "io_uring", "epoll"]), Some("auto"),
        "The kernel interface for sockets and files. `auto` uses io_uring, and falls back to epoll \
         with a warning if io_uring is unavailable, as in a default Docker container. With \
         `io_uring`, the startup fails instead. Durability is the same on both."),
    row("millrace.journal.bytes", Rule::Integer(Long, 0, 1 << 30), Some("33554432"),
        "The size of a journal, which collects the small writes of all partitions of one shard in \
         one data directory. A busy shard creates one for topics with `flush.messages=1`, and one \
         for the others. A value below 65536 turns journals off."),
    row("millrace.journal.min.appends.per.second", Rule::Integer(Long, 1, MAX), Some("500"),
        "A shard creates a journal after so many batches were appended within one second, and \
         keeps it until the broker stops."),
    row("millrace.listeners.mode", Rule::OneOf(&["single", "per-core"]), Some("single"),
        "How clients see the shards. With `single`, they are one broker. With `per-core`, each of \
         up to 8 shards is a broker, so clients connect directly to the shard that owns a \
         partition. Each further broker adds 1 to the ports of `listeners` and \
         `advertised.listeners`, and 1000000 to `node.id`."),
    row("millrace.logging.format", Rule::OneOf(&["text", "json"]), Some("text"),
        "The format of the log on standard error. `text` writes a timestamp, a level and the \
         message. `json` writes one object per line, with `timestamp`, `level` and `message`."),
    row("millrace.metrics.jmx.names", Rule::Boolean, Some("false"),
        "Whether `/metrics` also has the names that the Prometheus JMX exporter gives Kafka's \
         metrics, for existing dashboards and alerts."),
    row("millrace.metrics.lag.interval.ms", Rule::Integer(Int, 0, INT_MAX), Some("5000"),
        "The shortest time between two measurements of consumer lag for the metrics and the \
         console. 0 turns them off."),
    row("millrace.metrics.listener", Rule::Text, None,
        "The `HOST:PORT` that serves Prometheus metrics at `/metrics`, the health checks `/livez` \
         and `/readyz`, and the web console, over HTTP. An empty host binds all interfaces. \
         By default none of them is served."),
    row("millrace.metrics.max.client.series", Rule::Integer(Int, 0, 1_000_000), Some("10000"),
        "The most series of clients' own metrics on this node. Further ones are dropped."),
    row("millrace.metrics.max.groups", Rule::Integer(Int, 0, 100_000), Some("1000"),
        "The most pairs of a group and a topic that have their own lag series on this node. Those \
         with the least lag are added up as `(other)`."),
    row("millrace.metrics.max.partitions", Rule::Integer(Int, 0, 100_000), Some("1000"),
        "The most partitions that have their own series with `millrace.metrics.jmx.names`. The \
         rest are added up as `(other)`."),
    row("millrace.metrics.max.topics", Rule::Integer(Int, 0, 100_000), Some("1000"),
        "The most topics that have their own series. The rest are added up as `(other)`."),
    row("millrace.metrics.ssl.enable", Rule::Boolean, Some("false"),
        "Whether `millrace.metrics.listener` uses HTTPS. Its own `ssl.*` settings have the \
         prefix `listener.name.metrics.`."),
    row("millrace.peer.allow.plaintext", Rule::Boolean, Some("false"),
        "Whether a secured peer listener also works with nodes that do not authenticate. Use it \
         only while a running cluster moves to TLS or SCRAM."),
    row("millrace.peer.listener", Rule::Text, None,
        "The `HOST:PORT` on which other nodes reach this one. By default it is the controller \
         listener, or a free port on a node without one."),
    row("millrace.peer.principals", Rule::Text, None,
        "The user names of the nodes, separated by semicolons. Each is `ID:NAME`, or a name in \
         which `{id}` stands for any node ID. By default, the nodes in `controller.quorum.voters` \
         may be `node-ID` or `CN=node-ID`. If a node has another name, it accepts every user with \
         ClusterAction as a node, as Kafka does."),
    row("millrace.quorum.snapshot.entries", Rule::Integer(Int, 1, 100_000), Some("1000"),
        "A cluster member replaces its metadata log with a snapshot after this many entries."),
    row("millrace.removed.voters", Rule::NodeIds, Some(""),
        "The nodes that have the controller role but do not vote. `millrace cluster \
         remove-voter` sets it. It cannot be set in a file."),
    row("millrace.replica.blocking.max.ms", Rule::Integer(Long, 200, MAX), Some("2500"),
        "A follower that holds back the high watermark for this long leaves the ISR, if \
         `min.insync.replicas` others remain. A node whose disk, shard or metadata stands still \
         for this long, and for at least 2 s, is fenced."),
    row("millrace.replica.catch.up.bytes.per.second",
        Rule::Integer(Long, 65_536, MAX), Some("268435456"),
        "The rate at which this broker reads older records for each follower that is not in sync."),
    row("millrace.scrub.bytes.per.second", Rule::Integer(Long, 0, MAX), Some("8388608"),
        "The rate at which all shards together read sealed segments to detect corruption. 0 \
         disables scrubbing."),
    row("millrace.scrub.interval.ms", Rule::Integer(Long, 1, MAX), Some("86400000"),
        "The time between two scrubs of all logs. The first starts within ten minutes of startup."),
    row("millrace.shards", Rule::Integer(Int, 0, SHARDS_MAX), Some("0"),
        "The number of shards. Each is a thread, pinned to its own CPU unless a cgroup CPU quota \
         applies. 0 means one per CPU, or the quota rounded up if that is less. With per-core \
         listeners, a quota does not lower the number of listeners."),
    row("millrace.shards.share.cpus", Rule::Boolean, Some("false"),
        "Allows more shards than CPUs, in which case none is pinned. This is meant for tests."),
    row("millrace.spin.us", Rule::Integer(Int, 0, 1_000_000), Some("20"),
        "The longest time that an idle pinned shard busy-polls before it sleeps, in microseconds. \
         It polls only while that tends to find work. 0 disables polling. The epoll backend \
         never polls."),
    row("millrace.ssl.reload.interval.ms", Rule::Integer(Int, 10, INT_MAX), Some("5000"),
        "How often key stores and trust stores are checked for new contents."),
    row("millrace.tier.access.key.id", Rule::Password, None,
        "The ID of the access key for the bucket."),
    row("millrace.tier.credentials", Rule::OneOf(&["static", "instance"]), Some("static"),
        "`static` uses the two key settings. `instance` uses the `AWS_*` variables, or else the \
         role of the pod, task or instance, for which it asks the cloud's metadata service."),
    row("millrace.tier.endpoint", Rule::Text, None,
        "The URL of an S3-compatible store. The default is Amazon S3 in `millrace.tier.region`."),
    row("millrace.tier.read.bytes", Rule::Integer(Long, 1 << 20, 1 << 40), Some("67108864"),
        "The memory of each shard for records that are read from the bucket."),
    row("millrace.tier.region", Rule::Text, Some("us-east-1"), "The region of the bucket."),
    row("millrace.tier.restore", Rule::Text, None,
        "The restore that is in progress. `millrace tier restore` sets it for the whole cluster."),
    row("millrace.tier.secret.access.key", Rule::Password, None,
        "The secret of the access key for the bucket."),
    row("millrace.tier.ssl.truststore.location", Rule::Text, None,
        "A PEM file with the authorities of an `https` endpoint, in place of the system's."),
    row("millrace.tier.upload.ms", Rule::Integer(Long, -1, MAX), Some("300000"),
        "How long the records of an active segment wait for their upload. It bounds what a restore \
         loses. -1 uploads only rolled segments."),
    row("millrace.tier.url", Rule::Text, None,
        "The bucket of tiered storage, as `s3://BUCKET/FOLDER`, or a directory that all nodes \
         share, as `file:///PATH`."),
    row("millrace.transaction.max.ids", Rule::Integer(Int, 1, INT_MAX), Some("100000"),
        "The most transactional IDs in one partition of `__transaction_state`. Beyond it, \
         InitProducerId for a new ID gets POLICY_VIOLATION."),
    row("millrace.transaction.max.open", Rule::Integer(Int, 1, INT_MAX), Some("2000"),
        "The most open transactions in one partition of `__transaction_state`. Beyond it, a new \
         transaction gets CONCURRENT_TRANSACTIONS, which producers retry."),
    row("millrace.transaction.max.partitions", Rule::Integer(Int, 1, INT_MAX), Some("10000"),
        "The most partitions in one transaction. Beyond it, the producer gets POLICY_VIOLATION."),
    row("min.insync.replicas", Rule::Integer(Int, 1, INT_MAX), Some("1"),
        "The default for the topic setting of the same name."),
    row("node.id", Rule::Integer(Int, 0, INT_MAX), None,
        "The id of this node. It is stored in the data directory at first startup, and is 1 by \
         default."),
    row("num.partitions", Rule::Integer(Int, 1, INT_MAX), Some("1"),
        "The number of partitions of a new topic if the request gives none."),
    row("offset.metadata.max.bytes", Rule::Integer(Int, INT_MIN, INT_MAX), Some("4096"),
        "The maximum size of the metadata that a consumer commits with an offset."),
    row("offsets.retention.check.interval.ms", Rule::Integer(Long, 1, MAX), Some("600000"),
        "How often the broker checks for expired committed offsets."),
    row("offsets.retention.minutes", Rule::Integer(Int, 1, INT_MAX), Some("10080"),
        "How long committed offsets are kept after a group becomes empty. If the group never had \
         members, the time counts from the last commit."),
    row("offsets.topic.num.partitions", Rule::Integer(Int, 1, INT_MAX), Some("50"),
        "The number of partitions of `__consumer_offsets`. The topic is created when a group is \
         first used, and its partition count cannot change afterwards."),
    row("offsets.topic.replication.factor", Rule::Integer(Short, 1, 32_767), Some("3"),
        "The replication factor of `__consumer_offsets`. It is capped at the number of brokers, \
         and grows when brokers join."),
    row("offsets.topic.segment.bytes", Rule::Integer(Int, 1, INT_MAX), Some("104857600"),
        "The `segment.bytes` that `__consumer_offsets` is created with, raised to 1 MiB if lower."),
    row("principal.builder.class", Rule::Class,
        Some("org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder"),
        "Only Kafka's own classes are accepted. Any other stops the startup."),
    row("process.roles", Rule::ListOf(&["broker", "controller"]), None,
        "Whether this node stores partitions, votes in the metadata quorum, or both, which is \
         the default."),
    row("producer.id.expiration.ms", Rule::Integer(Int, 1, INT_MAX), Some("86400000"),
        "The state of an idempotent producer expires after this long without a write."),
    row("quota.window.num", Rule::Integer(Int, 1, INT_MAX), Some("11"),
        "The number of windows over which client quotas are measured, including the current one."),
    row("quota.window.size.seconds", Rule::Integer(Int, 1, INT_MAX), Some("1"),
        "The length of each window of `quota.window.num`."),
    row("remote.log.manager.copy.max.bytes.per.second",
        Rule::Integer(Long, 1, MAX), Some("9223372036854775807"),
        "The rate at which all shards of a broker together upload to the bucket."),
    row("remote.log.manager.fetch.max.bytes.per.second",
        Rule::Integer(Long, 1, MAX), Some("9223372036854775807"),
        "The rate at which all shards of a broker together download for consumers."),
    row("replica.alter.log.dirs.io.max.bytes.per.second",
        Rule::Integer(Long, 0, MAX), Some("9223372036854775807"),
        "Throttles all moves of partitions between log directories to this many bytes per second."),
    row("replica.lag.time.max.ms", Rule::Integer(Long, i64::MIN, MAX), Some("30000"),
        "A follower that has not caught up for this long leaves the ISR."),
    row("replica.selector.class", Rule::Text, None,
        "With `org.apache.kafka.common.replica.RackAwareReplicaSelector`, a consumer that sets \
         `client.rack` fetches from an in-sync replica in that rack. With any other class, \
         consumers fetch from the leader."),
    row("sasl.enabled.mechanisms", Rule::List, Some("GSSAPI"),
        "The mechanisms of a SASL listener: `PLAIN`, `SCRAM-SHA-256`, `SCRAM-SHA-512` or \
         `OAUTHBEARER`. Kafka's default, Kerberos, stops the startup."),
    row("sasl.jaas.config", Rule::Password, None,
        "A login module with the users of PLAIN or of the peer listener, and with this node's own \
         `username` and `password`. By default it comes from the JAAS file that `KAFKA_OPTS` \
         names."),
    row("sasl.mechanism.controller.protocol", Rule::Text, Some("GSSAPI"),
        "The mechanism between nodes, if the controller listener uses SASL: `PLAIN`, \
         `SCRAM-SHA-256` or `SCRAM-SHA-512`."),
    row("sasl.mechanism.inter.broker.protocol", Rule::Text, Some("GSSAPI"),
        "The mechanism with which a broker logs in to replicate and to measure consumer lag, if \
         the inter-broker listener uses SASL."),
    row("sasl.oauthbearer.clock.skew.seconds",
        Rule::Integer(Int, INT_MIN, INT_MAX), Some("30"),
        "The tolerance for the `exp` and `nbf` claims of a token."),
    row("sasl.oauthbearer.expected.audience", Rule::List, Some(""),
        "A token's `aud` must include one of these. Required for OAUTHBEARER."),
    row("sasl.oauthbearer.expected.issuer", Rule::Text, None,
        "The `iss` of every token. Required for OAUTHBEARER."),
    row("sasl.oauthbearer.jwks.endpoint.refresh.ms",
        Rule::Integer(Long, i64::MIN, MAX), Some("3600000"),
        "How often the keys are fetched again."),
    row("sasl.oauthbearer.jwks.endpoint.url", Rule::Text, None,
        "The `https://`, `http://` or `file:` URL of the keys that sign tokens. Required for \
         OAUTHBEARER."),
    row("sasl.oauthbearer.jwt.validator.class", Rule::Class,
        Some("org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator"),
        "Only Kafka's own classes are accepted. Any other stops the startup."),
    row("sasl.oauthbearer.sub.claim.name", Rule::Text, Some("sub"),
        "The claim that names the user."),
    row("sasl.server.callback.handler.class", Rule::Class, None,
        "Only Kafka's own classes are accepted. Any other stops the startup."),
    row("security.inter.broker.protocol",
        Rule::OneOf(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]),
        Some("PLAINTEXT"),
        "The protocol and name of the inter-broker listener, unless `inter.broker.listener.name` \
         is set."),
    row("socket.listen.backlog.size", Rule::Integer(Int, 1, INT_MAX), Some("4096"),
        "The listen backlog, which the kernel caps at `net.core.somaxconn`. Kafka's default of 50 \
         makes a burst of new connections wait a second for a retry."),
    row("socket.request.max.bytes", Rule::Integer(Int, 1, INT_MAX), Some("104857600"),
        "The maximum size of a request. The broker closes a connection that sends a larger one."),
    row("ssl.cipher.suites", Rule::List, Some(""),
        "The allowed cipher suites, by Java's names. By default all supported ones are."),
    row("ssl.client.auth", Rule::OneOf(&["required", "requested", "none"]), Some("none"),
        "Whether clients must or may show a certificate. For SASL_SSL and the metrics listener, \
         it needs the listener's prefix."),
    row("ssl.enabled.protocols", Rule::List, Some("TLSv1.2,TLSv1.3"),
        "The allowed TLS versions. Those before 1.2 are never used."),
    row("ssl.endpoint.identification.algorithm", Rule::Text, Some("https"),
        "If empty, this node does not check the host name in the certificate of a node that it \
         connects to."),
    row("ssl.engine.factory.class", Rule::Class, None,
        "Only Kafka's own classes are accepted. Any other stops the startup."),
    row("ssl.key.password", Rule::Password, None,
        "The password of the private key, if it differs from the store's."),
    row("ssl.keystore.certificate.chain", Rule::Password, None,
        "The certificate chain as PEM text, instead of a file."),
    row("ssl.keystore.key", Rule::Password, None,
        "The private key as PEM text, instead of a file."),
    row("ssl.keystore.location", Rule::Text, None,
        "The PEM, PKCS12 or JKS file with the private key and its certificate chain."),
    row("ssl.keystore.password", Rule::Password, None,
        "The password of the key store."),
    row("ssl.keystore.type", Rule::Text, Some("JKS"),
        "Any value is accepted, because the contents of the file decide."),
    row("ssl.principal.mapping.rules", Rule::Text, Some("DEFAULT"),
        "The rules that turn the subject of a certificate into a user name."),
    row("ssl.truststore.certificates", Rule::Password, None,
        "The trusted certificates as PEM text, instead of a file."),
    row("ssl.truststore.location", Rule::Text, None,
        "The PEM, PKCS12 or JKS file with the trusted certificates."),
    row("ssl.truststore.password", Rule::Password, None,
        "The password of the trust store."),
    row("ssl.truststore.type", Rule::Text, Some("JKS"),
        "Any value is accepted, because the contents of the file decide."),
    row("telemetry.max.bytes", Rule::Integer(Int, 1, INT_MAX), Some("1048576"),
        "The largest push of a client's metrics, after decompression."),
    row("transaction.abort.timed.out.transaction.cleanup.interval.ms",
        Rule::Integer(Int, 1, INT_MAX), Some("10000"),
        "How often the coordinator aborts transactions that have exceeded their timeout."),
    row("transaction.max.timeout.ms", Rule::Integer(Int, 1, INT_MAX), Some("900000"),
        "The largest `transaction.timeout.ms` that a producer may ask for."),
    row("transaction.remove.expired.transaction.cleanup.interval.ms",
        Rule::Integer(Int, 1, INT_MAX), Some("3600000"),
        "How often the coordinator removes expired transactional IDs."),
    row("transaction.state.log.min.isr", Rule::Integer(Int, 1, INT_MAX), Some("2"),
        "The `min.insync.replicas` that `__transaction_state` is created with."),
    row("transaction.state.log.num.partitions", Rule::Integer(Int, 1, INT_MAX), Some("50"),
        "The number of partitions of `__transaction_state`. The topic is created when a \
         transactional ID is first used, and its partition count cannot change afterwards."),
    row("transaction.state.log.replication.factor", Rule::Integer(Short, 1, 32_767), Some("3"),
        "The replication factor of `__transaction_state`. It is capped at the number of brokers, \
         and grows when brokers join."),
    row("transaction.state.log.segment.bytes", Rule::Integer(Int, 1, INT_MAX), Some("104857600"),
        "The `segment.bytes` that `__transaction_state` is created with, raised to 1 MiB if \
         lower."),
    row("transactional.id.expiration.ms", Rule::Integer(Int, 1, INT_MAX), Some("604800000"),
        "A transactional ID without an open transaction expires after this long without use."),
    row("unclean.leader.election.enable", Rule::Boolean, Some("false"),
        "The default for the topic setting of the same name."),
];
