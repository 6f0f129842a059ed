//! The broker settings that Kafka does not have. Their names start with `millrace.`.

use super::definition::{Definition, Rule, Usage, ValueType::Int, ValueType::Long};
use crate::limits;

const MAX: i64 = i64::MAX;
const INT_MAX: i64 = i32::MAX as i64;

const SHARDS_MAX: i64 = 256;
const _: () = assert!(limits::SHARDS_MAX == 256);

const ACLS_MAX: i64 = 400_000;
const _: () = assert!(limits::ACLS_RAISED_MAX == 400_000);

pub(super) const fn row(
    name: &'static str,
    rule: Rule,
    default: Option<&'static str>,
    doc: &'static str,
) -> Definition {
    Definition { name, rule, default, synonyms: &[], usage: Usage::Honoured, doc }
}

/// Sorted by name.
#[rustfmt::skip] // a table: name, rule and default on one line, the description below
pub(super) const OWN: &[Definition] = &[
    row("millrace.audit.enable", Rule::Boolean, Some("false"),
        "Whether the nodes record changes, logins and denials in the topic `__millrace_audit`. Set \
         it with `millrace configs alter --broker-defaults`. It cannot be set in a file."),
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
    row("millrace.clock.grace.ms", Rule::Integer(Long, 0, 1 << 40), Some("86400000"),
        "A startup cannot tell a pause of over five minutes from a clock that is ahead. Until the \
         node has run for this long, it expires nothing that only the pause has made old. 0 \
         trusts the clock at once."),
    row("millrace.cluster.enable", Rule::OneOf(&["auto", "true", "false"]), Some("auto"),
        "Whether new log directories become those of a cluster member. With `auto` they do if the \
         settings name a quorum that Kafka would start. `true` also converts the directories of a \
         single node, which cannot be undone."),
    row("millrace.config.strict", Rule::Boolean, Some("false"),
        "Whether a setting that is unknown or has no effect stops the startup. By default it \
         causes a warning."),
    row("millrace.connections.move.interval.ms", Rule::Integer(Int, 10, INT_MAX), Some("30000"),
        "For how long a shard must be a fifth busier than the mean before it hands connections to \
         other shards."),
    row("millrace.connections.move.min.percent", Rule::Integer(Int, 0, 100), Some("40"),
        "A shard that uses less than this share of its core keeps its connections."),
    row("millrace.connections.move.policy", Rule::OneOf(&["load", "never", "always"]), Some("load"),
        "With `load`, a busy shard hands client connections to idle ones. `always` moves every \
         connection at each interval, which is only useful in tests."),
    row("millrace.connections.placement", Rule::OneOf(&["load", "round-robin"]), Some("load"),
        "Which shard gets a new client connection. With `load` it is a less busy one, and among \
         those the one with the fewest connections. With `round-robin` the shards take turns."),
    row("millrace.console.changes.allow.insecure", Rule::Boolean, Some("false"),
        "Whether the web console may make changes although other hosts can reach it without a \
         login or without TLS. Set it in a container whose port is published only to its host, or \
         behind a proxy that ends TLS."),
    row("millrace.console.changes.enable", Rule::Boolean, Some("false"),
        "Whether the web console can change things, such as offsets, topics and ACLs. It acts as \
         the signed-in user, or as `ANONYMOUS` if no listener authenticates its clients and there \
         is no authorizer. It also turns the audit log on."),
    row("millrace.console.enable", Rule::OneOf(&["auto", "true", "false"]), Some("auto"),
        "Whether `millrace.metrics.listener` serves the web console. With `auto` it \
         does if it is bound to a loopback address, and only to requests for `localhost` or an IP \
         address. With `true` it always does. With an authorizer, every view needs a login. \
         Without one, some views do if a listener authenticates its clients."),
    row("millrace.console.listener.name", Rule::Text, None,
        "The client listener on which the web console logs in as its user to make changes. By \
         default it is the first that takes the user's login, starting with the inter-broker \
         listener."),
    row("millrace.console.records.enable", Rule::Boolean, Some("false"),
        "Whether the web console shows and searches records. With an authorizer, a user needs \
         Read on the topic. If no listener authenticates its clients, anyone who can open the \
         console can read every topic. `millrace dev-cluster` turns it on."),
    row("millrace.cpu.list", Rule::Text, None,
        "The CPUs that the shards divide, such as `2-5,8`. It may name any CPU of the cpuset, \
         also an isolated one. The other threads run on these CPUs too, except on isolated ones. \
         By default the broker uses the CPUs that the process inherits."),
    row("millrace.create.topics", Rule::Text, None,
        "The topics that a broker creates at every startup if they are missing, before it accepts \
         clients, such as `orders:6:3,users:1:3:compact --config segment.ms=60000`. The fields \
         are the name, partitions, replicas and cleanup policy, and only the name is required. A \
         cluster without topics waits up to 10 s for enough brokers. If a topic cannot be \
         created, the broker logs an error and starts."),
    row("millrace.decommissioned.brokers", Rule::NodeIds, Some(""),
        "The brokers that get no new partitions, and are unregistered once they are empty and \
         have stopped. `millrace cluster decommission` sets it. It cannot be set in a file."),
    row("millrace.disk.bytes.per.second", Rule::Integer(Long, 0, MAX), Some("0"),
        "The write bandwidth of the device under each data directory. The broker uses it to decide \
         when to stop writing small batches twice, and does not limit itself to it. With 0, it \
         learns the bandwidth whenever the device is full."),
    row("millrace.disk.requests.per.second", Rule::Integer(Long, 0, MAX), Some("0"),
        "The most requests per second (IOPS) of the device under each data directory. The broker \
         uses it to decide which writes are too small to skip the journal. With 0, it learns \
         that whenever the device runs out of requests."),
    row("millrace.disk.slow.min.ms", Rule::Integer(Long, 1, MAX), Some("10"),
        "A disk whose commits take at least this long, and eight times as long as those of most \
         other nodes, is slow once that has lasted for `millrace.replica.blocking.max.ms`. Its \
         replicas then leave the ISRs that can do without them. Raise it on a node whose disks \
         are meant to be slower than those of the others."),
    row("millrace.drained.brokers", Rule::NodeIds, Some(""),
        "The brokers that lead only partitions without another in-sync replica. `millrace \
         cluster drain` sets it. It cannot be set in a file."),
    row("millrace.executor", Rule::OneOf(&["native", "glommio"]), Some("native"),
        "The executor that runs each shard's tasks. `native` is Millrace's own, and `glommio` is \
         that of the glommio crate. glommio needs io_uring, and 512 KiB of locked memory \
         (`ulimit -l`) per shard."),
    row("millrace.forgotten.directory.ids", Rule::List, Some(""),
        "The ids of data directories that are permanently lost. Partitions that are in no \
         remaining directory are recreated empty, and their records are lost."),
    row("millrace.forgotten.files", Rule::List, Some(""),
        "The names of partition directories and journal files that a node has permanently lost, \
         or `*` for all. It goes on without them, and their records are lost. Set this for one \
         startup only."),
    row("millrace.group.members.bytes", Rule::Integer(Long, -1, MAX), Some("-1"),
        "The most memory for the members of groups, divided among the shards. -1 is a sixteenth \
         of the memory of the host or the cgroup, and at least 128 MiB per shard."),
    row("millrace.group.offsets.bytes", Rule::Integer(Long, -1, MAX), Some("-1"),
        "The most memory for committed offsets and the state of share groups, divided among the \
         shards. -1 is an eighth of the memory of the host or the cgroup, and at least 256 MiB \
         per shard."),
    row("millrace.io.backend", Rule::OneOf(&["auto", "io_uring", "epoll"]), Some("auto"),
        "The kernel interface for sockets and files. `auto` uses io_uring, and falls back to epoll \
         with a warning if io_uring is unavailable, as in a default Docker container. With \
         `io_uring`, the startup fails instead. Durability is the same on both."),
    row("millrace.journal.bytes", Rule::Integer(Long, 0, 1 << 30), Some("33554432"),
        "The size of a journal, which collects the small writes of many partitions. Each data \
         directory has one for topics with `flush.messages=1`, which grows with the number of its \
         partitions up to 1 GiB unless this is set. Each shard with other topics has another \
         one there. Creating one needs eight times its size in free space. A value below \
         65536 turns journals off."),
    row("millrace.listeners.mode", Rule::OneOf(&["single", "per-core"]), Some("single"),
        "How clients see the shards. With `single`, they are one broker. With `per-core`, each of \
         up to 8 shards is a broker, so clients connect directly to the shard that owns a \
         partition. Each further broker adds 1 to the ports of `listeners` and \
         `advertised.listeners`, and 1000000 to `node.id`."),
    row("millrace.logging.format", Rule::OneOf(&["text", "json"]), Some("text"),
        "The format of the log on standard error. `text` writes a timestamp, a level and the \
         message. `json` writes one object per line, with `timestamp`, `level` and `message`."),
    row("millrace.max.acls", Rule::Integer(Int, 1, ACLS_MAX), Some("100000"),
        "The most ACLs in the cluster. Set it on all nodes."),
    row("millrace.max.group.settings", Rule::Integer(Int, 1, 100_000), Some("10000"),
        "The most groups with their own settings in the cluster. Set it on all nodes."),
    row("millrace.max.partitions", Rule::Integer(Int, 1, 250_000), Some("100000"),
        "The most partitions in the cluster. Set it on all nodes."),
    row("millrace.max.quotas", Rule::Integer(Int, 1, 100_000), Some("10000"),
        "The most entities with quotas in the cluster. Set it on all nodes."),
    row("millrace.max.scram.entries", Rule::Integer(Int, 1, 250_000), Some("50000"),
        "The most SCRAM credentials in the cluster. Set it on all nodes."),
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
         in use come first, and the rest are added up as `(other)`."),
    row("millrace.metrics.max.partitions", Rule::Integer(Int, 0, 100_000), Some("1000"),
        "The most partitions that have their own series with `millrace.metrics.jmx.names`. The \
         rest are added up as `(other)`."),
    row("millrace.metrics.max.topics", Rule::Integer(Int, 0, 100_000), Some("1000"),
        "The most topics that have their own series. The rest are added up as `(other)`."),
    row("millrace.metrics.ssl.enable", Rule::Boolean, Some("false"),
        "Whether `millrace.metrics.listener` uses HTTPS. Its own `ssl.*` settings have the \
         prefix `listener.name.metrics.`."),
    row("millrace.node.restrictions", Rule::List, Some(""),
        "A cluster member sets this itself. It tells the other nodes that the member has \
         `delete.topic.enable=false`, or that all of its log directories are cordoned."),
    row("millrace.peer.allow.plaintext", Rule::Boolean, Some("false"),
        "Whether the peer listener works with nodes that do not authenticate, although it is \
         secured or clients must log in. Use it only while a running cluster moves to TLS or \
         SCRAM."),
    row("millrace.peer.listener", Rule::Text, None,
        "The `HOST:PORT` on which other nodes reach this one. By default it is the controller \
         listener, or a free port on a node without one."),
    row("millrace.peer.principals", Rule::Text, None,
        "The user names of the nodes, separated by semicolons. Each is `ID:NAME`, or a name in \
         which `{id}` stands for any node ID. By default, the nodes in `controller.quorum.voters` \
         may be `node-ID` or `CN=node-ID`. If a node has another name, it accepts every user with \
         ClusterAction as a node, as Kafka does."),
    row("millrace.producer.state.bytes", Rule::Integer(Long, -1, MAX), Some("-1"),
        "The most memory for the state of idempotent producers, divided among the shards and \
         data directories. -1 is an eighth of the memory of the host or the cgroup, and at least \
         40 MB per shard and directory."),
    row("millrace.quorum.snapshot.entries", Rule::Integer(Int, 1, 100_000), Some("1000"),
        "A cluster member replaces its metadata log with a snapshot after this many entries."),
    row("millrace.registry.listener", Rule::Text, None,
        "The `HOST:PORT` on which this broker serves the schema registry over HTTP. An empty host \
         binds all interfaces. By default it is not served. `millrace dev-cluster` turns it on."),
    row("millrace.registry.ssl.enable", Rule::Boolean, Some("false"),
        "Whether `millrace.registry.listener` uses HTTPS. Its own `ssl.*` settings have the \
         prefix `listener.name.registry.`."),
    row("millrace.removed.voters", Rule::NodeIds, Some(""),
        "The nodes that have the controller role but do not vote. `millrace cluster \
         remove-voter` sets it. It cannot be set in a file."),
    row("millrace.replica.blocking.max.ms", Rule::Integer(Long, 200, MAX), Some("2500"),
        "A follower that holds back the high watermark for this long without any progress leaves \
         the ISR, if `min.insync.replicas` others remain. A node whose disk, shard or metadata \
         stands still for this long, and for at least 2 s, is sick. Both limits grow while most \
         nodes are slow."),
    row("millrace.replica.catch.up.bytes.per.second",
        Rule::Integer(Long, 65_536, MAX), Some("268435456"),
        "The rate at which this broker reads older records for each follower that is not in sync."),
    row("millrace.schemas.topic.protected", Rule::Boolean, Some("true"),
        "Whether brokers refuse to delete `_schemas` or its records, to add partitions to it, and \
         to end its compaction."),
    row("millrace.scrub.bytes.per.second", Rule::Integer(Long, 0, MAX), Some("8388608"),
        "The rate at which all shards together read sealed segments to detect corruption. 0 \
         disables scrubbing. If this is not set, the rate rises with the stored size, up to 256 \
         MiB/s, so that a round takes at most a day or `millrace.scrub.interval.ms`, if longer."),
    row("millrace.scrub.interval.ms", Rule::Integer(Long, 1, MAX), Some("86400000"),
        "The time between two scrubs of all logs. The first starts within ten minutes of startup."),
    row("millrace.set.aside.max.bytes", Rule::Integer(Long, -1, MAX), Some("-1"),
        "The budget for set-aside records in each data directory, or -1 for a tenth of its file \
         system. Above it `millrace cluster health` fails. The budget deletes nothing, and stops \
         no replica."),
    row("millrace.shards", Rule::Integer(Int, 0, SHARDS_MAX), Some("0"),
        "The number of shards. Each is a thread, pinned to its own share of the CPUs unless a \
         cgroup CPU quota is below their number. 0 means one per CPU, or the quota rounded up if \
         that is less. With per-core listeners, a quota does not lower the number of listeners."),
    row("millrace.shards.share.cpus", Rule::Boolean, Some("false"),
        "Allows more shards than CPUs, in which case they are pinned only if a CPU is isolated. \
         This is meant for tests."),
    row("millrace.shutdown.timeout.ms", Rule::Integer(Int, 1000, 3_600_000), Some("60000"),
        "The longest time from SIGTERM to the exit. Waits for other nodes, clients and the bucket \
         end after half of it. If a disk has not closed its logs by the end, the node exits with \
         an error and loses no acknowledged record. Keep it 5 s below the timeout of the service \
         manager."),
    row("millrace.spin.us", Rule::Integer(Int, 0, 1_000_000), Some("20"),
        "The longest time that an idle pinned shard busy-polls before it sleeps, in microseconds. \
         It polls only while that tends to find work. 0 disables polling. The epoll backend \
         never polls."),
    row("millrace.ssl.reload.interval.ms", Rule::Integer(Int, 10, INT_MAX), Some("5000"),
        "How often key stores and trust stores are checked for new contents."),
    row("millrace.tier.access.key.id", Rule::Password, None,
        "The ID of the access key for the bucket."),
    row("millrace.tier.addressing", Rule::OneOf(&["auto", "path", "virtual"]), Some("auto"),
        "Whether the bucket is named in the path or in the host name. `auto` uses the host name \
         only for Amazon S3."),
    row("millrace.tier.credentials", Rule::OneOf(&["static", "instance"]), Some("static"),
        "`static` uses the two key settings. `instance` uses the `AWS_*` variables, or else the \
         role of the pod, task or instance, for which it asks the cloud's metadata service."),
    row("millrace.tier.credentials.file", Rule::Text, None,
        "A file with `aws_access_key_id`, `aws_secret_access_key` and optionally \
         `aws_session_token`, in place of the key settings. Changes apply without a restart."),
    row("millrace.tier.encryption", Rule::OneOf(&["none", "AES256", "aws:kms"]), Some("none"),
        "The server-side encryption that each upload asks for."),
    row("millrace.tier.encryption.kms.key.id", Rule::Text, None,
        "The key for `millrace.tier.encryption=aws:kms`, in place of the default one."),
    row("millrace.tier.endpoint", Rule::Text, None,
        "The URL of an S3-compatible store. The default is Amazon S3 in `millrace.tier.region`."),
    row("millrace.tier.read.bytes", Rule::Integer(Long, 1 << 20, 1 << 40), Some("67108864"),
        "The memory of each shard for records that are read from the bucket."),
    row("millrace.tier.read.only", Rule::Boolean, Some("false"),
        "Never writes to the bucket. It is for the brokers of a restore drill."),
    row("millrace.tier.region", Rule::Text, Some("us-east-1"),
        "The bucket's region. With `instance` credentials, `AWS_REGION` replaces the default."),
    row("millrace.tier.restore", Rule::Text, None,
        "The task that is in progress, such as a restore. `millrace tier` sets it."),
    row("millrace.tier.secret.access.key", Rule::Password, None,
        "The secret of the access key for the bucket."),
    row("millrace.tier.session.token", Rule::Password, None,
        "The session token of a temporary access key."),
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
         InitProducerId for a new ID gets POLICY_VIOLATION. If this is not set, the limit rises \
         until the IDs of a node can take an eighth of the memory of the host or the cgroup."),
    row("millrace.transaction.max.open", Rule::Integer(Int, 1, INT_MAX), Some("2000"),
        "The most open transactions in one partition of `__transaction_state`. Beyond it, a new \
         transaction gets CONCURRENT_TRANSACTIONS, which producers retry. If this is not set, the \
         limit rises with the memory of the host or the cgroup."),
    row("millrace.transaction.max.partitions", Rule::Integer(Int, 1, INT_MAX), Some("10000"),
        "The most partitions in one transaction. Beyond it, the producer gets POLICY_VIOLATION."),
];
