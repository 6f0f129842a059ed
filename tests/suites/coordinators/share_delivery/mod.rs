//! Delivery to share groups, through ShareFetch and ShareAcknowledge requests to real brokers.

mod changes;
mod consumer;
mod costs;
mod dead_letters;
mod faults;
mod logs;
mod responses;
mod rules;
mod sessions;

use std::{net::SocketAddr, path::Path, time::Duration};

use millrace_net::client::{
    admin::{Admin, GroupKind, GroupProgress, OffsetSpec},
    config::ClientConfig,
};
use millrace_net::wire::{
    ErrorCode,
    typed::{
        find_coordinator::FindCoordinatorRequest,
        incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
        },
        share_group_heartbeat::ShareGroupHeartbeatRequest,
    },
};
use millrace_tests::{
    broker::{Broker, Options},
    cluster::{Cluster, eventually},
    cluster_admin::ask,
    cluster_records::{batch, produce},
    filled,
    wire::Connection,
};

use self::consumer::{Consumer, FOR_EVER_MS, error_of, locks};

const TOPIC: &str = "jobs";
const GROUP: &str = "workers";

const GAP: i8 = 0;
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;
const RENEW: i8 = 4;

const TOPIC_RESOURCE: i8 = 2;
const GROUP_RESOURCE: i8 = 32;

const EARLIEST: (&str, &str) = ("share.auto.offset.reset", "earliest");

/// A topic whose sealed segments are only in the bucket.
const TIERED: [(&str, &str); 4] = [
    ("remote.storage.enable", "true"),
    ("segment.bytes", "1048576"),
    ("local.retention.bytes", "1"),
    ("file.delete.delay.ms", "0"),
];

/// How long a test watches for something that must not happen.
const QUIET: Duration = Duration::from_millis(200);

/// No lock expires unless a test asks for that.
const SETTINGS: [(&str, &str); 4] = [
    ("offsets.topic.num.partitions", "1"),
    ("group.share.min.record.lock.duration.ms", "1000"),
    ("group.share.record.lock.duration.ms", "3600000"),
    ("group.share.max.record.lock.duration.ms", "3600000"),
];

/// A broker with two shards, a topic of one partition, and a group with these settings.
fn start(group: &[(&str, &str)]) -> (Broker, SocketAddr) {
    start_with(Options::default(), 1, group)
}

fn start_with(options: Options, partitions: i32, group: &[(&str, &str)]) -> (Broker, SocketAddr) {
    let options = SETTINGS.iter().fold(options.with_shards(2), |all, it| all.with(it.0, it.1));
    let broker = Broker::start(options);
    let address = broker.address();
    connect(address).create_topic(TOPIC, partitions).expect("a topic");
    configure_group(address, &[EARLIEST]);
    configure_group(address, group);
    create_group(address);
    (broker, address)
}

/// Three nodes, on which the topic and the coordinator's log have these replicas.
fn start_cluster(topic: &[i32], coordinator: &[i32], group: &[(&str, &str)]) -> Cluster {
    start_cluster_with(&[], topic, coordinator, group)
}

fn start_cluster_with(
    settings: &[(&str, &str)],
    topic: &[i32],
    coordinator: &[i32],
    group: &[(&str, &str)],
) -> Cluster {
    let replicas = [("offsets.topic.replication.factor", "1")];
    let mut cluster = Cluster::start_steady(&[&SETTINGS[..], &replicas, settings].concat());
    configure_group(cluster.node(1).address(), &[&[EARLIEST], group].concat());
    cluster.create_topic("__consumer_offsets", &[coordinator], &[("cleanup.policy", "compact")]);
    create_group(cluster.node(coordinator[0]).address());
    // A node that knows this topic also knows the settings and the protocol level.
    cluster.create_topic(TOPIC, &[topic], &[]);
    cluster
}

/// The settings of a node whose bucket is in `folder`.
fn bucket_settings(folder: &Path) -> [(&'static str, String); 3] {
    let url = format!("file://{}/objects", folder.display());
    [
        ("millrace.tier.url", url),
        ("log.retention.check.interval.ms", "100".to_owned()),
        ("millrace.tier.upload.ms", "3600000".to_owned()),
    ]
}

fn start_tiered(folder: &Path, group: &[(&str, &str)]) -> (Broker, SocketAddr) {
    let settings = bucket_settings(folder);
    let options = settings.iter().fold(Options::default(), |all, it| all.with(it.0, &it.1));
    let (broker, at) = start_with(options, 1, group);
    configure(at, (TOPIC_RESOURCE, TOPIC), &TIERED);
    (broker, at)
}

/// Waits until only the bucket has the records of partition 0 before `end`.
fn wait_for_bucket(broker: SocketAddr, end: i64) {
    const EARLIEST_LOCAL: OffsetSpec = OffsetSpec::Timestamp(-4);
    eventually("local retention deletes the jobs", || {
        admin(broker).list_offset(TOPIC, 0, EARLIEST_LOCAL).ok().filter(|it| it.offset >= end)
    });
}

fn connect(broker: SocketAddr) -> Connection {
    Connection::open(broker).expect("it listens")
}

fn admin(broker: SocketAddr) -> Admin {
    Admin::connect(ClientConfig::new(broker.to_string())).expect("it listens")
}

fn progress(broker: SocketAddr) -> GroupProgress {
    admin(broker).group_progress(GROUP, GroupKind::Share).expect("the coordinator responds")
}

/// Waits until partition 0 is reported as stalled, and returns the cause.
fn stall(broker: SocketAddr) -> String {
    eventually("it is stalled", || progress(broker).stalls().get(&(TOPIC.into(), 0)).cloned())
}

/// Creates the group by joining it. As in Kafka, a fetch does not check its member ID.
fn create_group(coordinator: SocketAddr) {
    ask(coordinator, 3, &filled!(FindCoordinatorRequest { key: GROUP.into() }), |_| ());
    heartbeat(coordinator, 0);
}

fn heartbeat(coordinator: SocketAddr, epoch: i32) {
    let request = filled!(ShareGroupHeartbeatRequest {
        group_id: GROUP.into(),
        member_id: "founder".into(),
        member_epoch: epoch,
        subscribed_topic_names: Some(vec![TOPIC.into()]),
    });
    let send = || ask(coordinator, 1, &request, |it| (it.error_code == 0).then_some(()));
    eventually("the coordinator answers", send);
}

fn configure_group(broker: SocketAddr, settings: &[(&str, &str)]) {
    configure(broker, (GROUP_RESOURCE, GROUP), settings);
}

fn configure(broker: SocketAddr, (kind, name): (i8, &str), settings: &[(&str, &str)]) {
    let set = |it: &(&str, &str)| {
        filled!(AlterableConfig { name: it.0.into(), value: Some(it.1.into()) })
    };
    let resource = filled!(AlterConfigsResource {
        resource_type: kind,
        resource_name: name.into(),
        configs: settings.iter().map(set).collect(),
    });
    let request = filled!(IncrementalAlterConfigsRequest { resources: vec![resource] });
    ask(broker, 1, &request, |it| assert_eq!(it.responses[0].error_code, 0, "{it:?}"));
}

/// Appends a batch of keys and values to partition 0.
fn append_records(broker: SocketAddr, records: &[(&str, &str)]) -> i64 {
    produce(broker, TOPIC, (-1, 600_000), &batch((-1, -1), records)).expect("it is stored")
}

/// Appends batches of so many records to partition 0.
fn append(broker: SocketAddr, lengths: &[usize]) {
    for length in lengths {
        append_records(broker, &vec![("key", "value"); *length]);
    }
}

/// Appends so many batches of one record of 600 kB to partition 0.
fn append_large(broker: SocketAddr, count: usize) {
    (0..count).for_each(|_| _ = append_records(broker, &[("key", &"v".repeat(600_000))]));
}
