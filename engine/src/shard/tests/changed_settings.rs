//! Every setting that can change at run time takes effect on a running shard, or gets a warning.

use super::{
    cleaner::append,
    directories::ORDERS,
    log_directories::{Node, place},
    moving::move_to,
    shortage::partition_of,
    *,
};
use crate::{
    config::{
        ACCEPTED_DEFINITIONS, BROKER_DEFINITIONS, BrokerConfig, Change, GROUP_DEFINITIONS,
        Operation, Scope, Sources, TOPIC_DEFINITIONS, Update, ignored_change, update_of,
    },
    group::Topics,
    io::{Spawn, fake::FakeEnv, rates::Traffic},
    log::{CleanerLimits, Log, Settings},
    meta::{Command, ConfigResource},
    types::NodeId,
};
use Effect::{Elsewhere, Rate, Reaches};

/// How a change shows.
#[derive(Clone, Copy)]
enum Effect {
    /// The function prints what the users of the setting read.
    Reaches(fn(&Shard<FakeEnv>, &str) -> String),
    /// The function starts work of about 10 kB, and returns a test for its end.
    Rate(fn(&Running) -> Box<dyn Fn() -> bool>),
    /// It needs a cluster, a bucket or clients, so a suite of real processes tests it.
    Elsewhere,
}

/// New values, by their effect. A topic setting also stands for its default on the broker.
const TABLE: &[(Effect, &str)] = &[
    (Rate(start_move), "replica.alter.log.dirs.io.max.bytes.per.second"),
    (Rate(start_compaction), "log.cleaner.io.max.bytes.per.second"),
    (
        Rate(|it| start_transfers(it, Traffic::Uploads)),
        "remote.log.manager.copy.max.bytes.per.second",
    ),
    (
        Rate(|it| start_transfers(it, Traffic::Downloads)),
        "remote.log.manager.fetch.max.bytes.per.second",
    ),
    (
        Reaches(|shard, _| format!("{:?}", log_of(shard).settings())),
        "cleanup.policy=compact delete.retention.ms=7 file.delete.delay.ms=7 flush.messages=7
         flush.ms=7 index.interval.bytes=7 max.compaction.lag.ms=7 min.cleanable.dirty.ratio=0.7
         min.compaction.lag.ms=7 producer.id.expiration.ms=7 retention.bytes=7 retention.ms=7
         segment.bytes=7000000 segment.index.bytes=700 segment.jitter.ms=7 segment.ms=7",
    ),
    (
        Reaches(topic_settings),
        "compression.gzip.level=7 compression.type=lz4 compression.zstd.level=7
         max.decompressed.message.bytes=7 max.message.bytes=7 message.timestamp.after.max.ms=7
         message.timestamp.before.max.ms=7 message.timestamp.type=LogAppendTime
         min.insync.replicas=2 unclean.leader.election.enable=true local.retention.bytes=7
         local.retention.ms=7 remote.copy.lag.bytes=7 remote.copy.lag.ms=7
         remote.log.copy.disable=true",
    ),
    (
        Reaches(broker_settings),
        "log.cleaner.backoff.ms=7 log.cleaner.dedupe.buffer.size=7000000
         log.cleaner.io.buffer.load.factor=0.7 max.connection.creation.rate=7 max.connections=7
         max.connections.per.ip=7 max.connections.per.ip.overrides=a:7
         listener.name.plaintext.max.connections=7 cordoned.log.dirs=*
         listener.name.plaintext.max.connection.creation.rate=7
         millrace.schemas.topic.protected=false",
    ),
    (
        Reaches(|shard, _| format!("{:?}", shard.image().share_settings("g"))),
        "errors.deadletterqueue.auto.create.topics.enable=true
         errors.deadletterqueue.copy.record.enable=true errors.deadletterqueue.topic.name=dlq.a
         errors.deadletterqueue.topic.name.prefix=a share.auto.offset.reset=earliest
         share.delivery.count.limit=7 share.isolation.level=read_committed
         share.partition.max.record.locks=700 share.record.lock.duration.ms=17000
         share.renew.acknowledge.enable=false",
    ),
    (
        Reaches(|shard, name| format!("{:?}", Topics::setting(&*shard.image(), "g", name))),
        "consumer.heartbeat.interval.ms=7000 consumer.session.timeout.ms=47000
         share.heartbeat.interval.ms=7000 share.session.timeout.ms=47000
         streams.acceptable.recovery.lag=7 streams.assignment.interval.ms=7
         streams.heartbeat.interval.ms=7000 streams.initial.rebalance.delay.ms=7
         streams.num.standby.replicas=1 streams.session.timeout.ms=47000
         streams.task.offset.interval.ms=70000",
    ),
    (
        Elsewhere,
        "follower.replication.throttled.rate follower.replication.throttled.replicas
         leader.replication.throttled.rate leader.replication.throttled.replicas
         millrace.decommissioned.brokers millrace.drained.brokers millrace.removed.voters
         millrace.tier.restore remote.log.delete.on.disable remote.storage.enable
         errors.deadletterqueue.group.enable millrace.node.restrictions millrace.audit.enable",
    ),
];

/// A change of these is refused unless it keeps the value.
const FIXED: [&str; 3] = ["listener.security.protocol.map", "listeners", "streams.assignor.name"];

/// A shard with two log directories and one partition.
struct Running {
    node: Node,
    shard: Shard<FakeEnv>,
}

impl Running {
    fn start() -> Self {
        let set = vec!["millrace.tier.url=file:///bucket".to_owned()];
        let config = BrokerConfig::load(&Sources { set, ..Sources::default() });
        let mut node = Node::configured(config.expect("valid"), 2);
        node.create("orders", ORDERS);
        Self { shard: node.start(), node }
    }

    /// Returns whether the change is accepted.
    #[must_use]
    fn change(&mut self, scope: Scope, name: &str, operation: Operation) -> bool {
        let resource = match scope {
            Scope::Topic => ConfigResource::Topic("orders".to_owned()),
            Scope::Group => ConfigResource::Group("g".to_owned()),
            Scope::Broker if update_of(name) == Update::ClusterWide => ConfigResource::Broker(None),
            Scope::Broker => ConfigResource::Broker(Some(NodeId(1))),
        };
        let changes = vec![Change { name: name.to_owned(), operation }];
        let command = Command::AlterConfig { resource, changes, validate_only: false };
        let is_accepted = self.node.state.execute(&command, ORDERS).is_ok();
        self.node.publish(&self.shard);
        is_accepted
    }

    fn set(&mut self, scope: Scope, name: &str, value: &str) {
        assert!(self.change(scope, name, Operation::Set(value.to_owned())), "{name}={value}");
    }

    /// Writes ten small segments, which compaction can shrink.
    fn fill(&self) {
        let partition = self.shard.find(partition_of(ORDERS)).expect("open");
        let small = Settings { segment_bytes: 1_000, ..partition.log().settings() };
        partition.log().set_settings(small).expect("valid");
        for _ in 0..50 {
            append(&partition, self.node.sim.env().wall_ms(), 0);
            self.node.sim.settle();
        }
    }
}

fn log_of(shard: &Shard<FakeEnv>) -> Rc<Log<FakeEnv>> {
    shard.find(partition_of(ORDERS)).expect("open").log()
}

fn topic_settings(shard: &Shard<FakeEnv>, _: &str) -> String {
    let image = shard.image();
    let topic = image.topic("orders").expect("created");
    format!("{:?} {:?}", topic.config, image.config().tier_settings(&topic.overrides))
}

fn broker_settings(shard: &Shard<FakeEnv>, _: &str) -> String {
    let image = shard.image();
    let config = image.config();
    format!(
        "{:?} {:?} {:?} {:?} {:?}",
        cleaner_rules(config),
        config.listener_creation_rate(&config.listeners[0]),
        (config.is_cordoned(&config.log_dirs[0]), config.protects_schemas()),
        (config.max_connections, config.listener_max_connections(&config.listeners[0])),
        config.connection_limits()
    )
}

fn cleaner_rules(config: &BrokerConfig) -> (Duration, CleanerLimits) {
    let limits = CleanerLimits {
        keys_bytes: config.log_cleaner_dedupe_buffer_size,
        load_factor: config.log_cleaner_io_buffer_load_factor,
        bytes_per_second: config.log_cleaner_io_max_bytes_per_second,
    };
    (Duration::from_millis(config.log_cleaner_backoff_ms), limits)
}

fn start_move(running: &Running) -> Box<dyn Fn() -> bool> {
    let shard = running.shard.clone();
    move_to(&running.node, &shard, 1).expect("it begins");
    Box::new(move || place(&shard, ORDERS) == Some(1))
}

fn start_compaction(running: &Running) -> Box<dyn Fn() -> bool> {
    running.node.sim.env().spawn_background(running.shard.clone().run_cleaner(cleaner_rules));
    let log = log_of(&running.shard);
    Box::new(move || log.size_bytes() < 3_000)
}

fn start_transfers(running: &Running, traffic: Traffic) -> Box<dyn Fn() -> bool> {
    let (shard, has_ended) = (running.shard.clone(), Rc::new(Cell::new(false)));
    let ends = has_ended.clone();
    running.node.sim.env().spawn(async move {
        let rate = || match (traffic, shard.image().config().tier().expect("a bucket")) {
            (Traffic::Uploads, tier) => tier.copy_bytes_per_second,
            (_, tier) => tier.fetch_bytes_per_second,
        };
        for _ in 0..10 {
            shard.inner.context.pace(traffic, 1_000, rate).await;
        }
        ends.set(true);
    });
    Box::new(move || has_ended.get())
}

fn assert_follows_rate(name: &str, start: fn(&Running) -> Box<dyn Fn() -> bool>) {
    for release in [Operation::Set("1000000000".to_owned()), Operation::Delete] {
        let mut running = Running::start();
        running.set(Scope::Topic, "cleanup.policy", "compact");
        running.set(Scope::Broker, name, "1000");
        running.fill();
        let has_ended = start(&running);
        running.node.pass(2);
        running.set(Scope::Broker, name, "1");
        running.node.pass(60);
        assert!(!has_ended(), "a lower {name} slows the work");
        assert!(running.change(Scope::Broker, name, release));
        running.node.pass(2);
        assert!(has_ended(), "a higher {name} ends a long pause");
    }
}

/// The row of a setting, or of the topic or group setting whose default it is.
fn row_of(name: &str) -> Option<(Effect, &'static str, &'static str)> {
    let mut own = TOPIC_DEFINITIONS.iter().chain(GROUP_DEFINITIONS);
    let name =
        own.find(|it| it.synonyms.iter().any(|it| it.name == name)).map_or(name, |it| it.name);
    TABLE.iter().find_map(|(effect, changes)| {
        let mut pairs = changes.split_whitespace().map(|it| it.split_once('=').unwrap_or((it, "")));
        pairs.find(|it| it.0 == name).map(|(name, value)| (*effect, name, value))
    })
}

#[test]
fn every_change_at_run_time_takes_effect_or_gets_a_warning() {
    let of_broker = BROKER_DEFINITIONS.iter().chain(ACCEPTED_DEFINITIONS);
    // Every name is accepted with the prefix of a listener.
    let prefixed = of_broker.clone().map(|it| format!("listener.name.plaintext.{}", it.name));
    let prefixed: Vec<_> = prefixed.collect();
    let of_broker = of_broker.map(|it| it.name).filter(|it| update_of(it) != Update::ReadOnly);
    let all = of_broker
        .chain(prefixed.iter().map(String::as_str))
        .map(|name| (Scope::Broker, name))
        .chain(TOPIC_DEFINITIONS.iter().map(|it| (Scope::Topic, it.name)))
        .chain(GROUP_DEFINITIONS.iter().map(|it| (Scope::Group, it.name)));
    let (mut running, mut wrong) = (Running::start(), Vec::new());
    for (scope, name) in all {
        let is_right = match (row_of(name), ignored_change(scope, name)) {
            (None, Some(_)) | (Some((Elsewhere, ..)), None) => true,
            (None, None) => {
                let other = Operation::Set("other".to_owned());
                FIXED.contains(&name) && !running.change(scope, name, other)
            }
            (Some(_), Some(_)) => false,
            (Some((Rate(start), ..)), None) => {
                assert_follows_rate(name, start);
                true
            }
            (Some((Reaches(read), own_name, value)), None) => {
                let before = read(&running.shard, own_name);
                let has_changed = running.change(scope, name, Operation::Set(value.to_owned()))
                    && read(&running.shard, own_name) != before;
                let is_reset = running.change(scope, name, Operation::Delete)
                    && read(&running.shard, own_name) == before;
                has_changed && is_reset
            }
        };
        wrong.extend((!is_right).then_some((scope, name)));
    }
    assert_eq!(wrong, [], "these need either an effect and a row in the table, or a warning");
}
