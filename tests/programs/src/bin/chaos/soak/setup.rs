//! Starts the cluster and all around it, and creates the users, ACLs and topics.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
    time::{Duration, Instant},
};

use millrace_tests::{
    install::Outcome,
    jobs::{self, DEAD_LETTERS, JOBS},
    network::ROUTER,
    random::Random,
    stores::Seaweed,
    stream_workers,
    view::{self, View},
};
use tempfile::TempDir;

use super::{
    Soak,
    clients::{BALANCES, LEDGER, LEDGER_PARTITIONS, NativeClients},
    commands::TRIMMED,
    logins::{ADMIN, APP, Logins, PASSWORD},
    services::{STREAMS_GROUP, Services},
};
use crate::{
    PARTITIONS, Run, TOPIC,
    load::{Clients, Load},
    nodes::{Nodes, PeerProtocol},
};

/// The fail-over timers are this many times their defaults, so that a busy host fences no node.
const STRETCH: u32 = 2;

/// The settings on top of those of the other faults.
const SETTINGS: [(&str, &str); 21] = [
    ("millrace.shards", "4"),
    ("millrace.broker.silence.max.ms", "5000"),
    ("millrace.replica.blocking.max.ms", "5000"),
    ("default.replication.factor", "3"),
    ("auto.create.topics.enable", "false"),
    ("transaction.state.log.num.partitions", "3"),
    ("group.consumer.heartbeat.interval.ms", "2000"),
    // The successor of a killed Streams worker waits for the session timeout.
    ("group.streams.min.session.timeout.ms", "15000"),
    ("group.streams.session.timeout.ms", "15000"),
    ("group.streams.min.heartbeat.interval.ms", "2000"),
    ("group.streams.heartbeat.interval.ms", "2000"),
    ("group.streams.initial.rebalance.delay.ms", "0"),
    // With these, a light load soon uses compaction and the bucket.
    ("log.cleaner.backoff.ms", "3000"),
    ("log.cleaner.delete.retention.ms", "600000"),
    ("log.retention.check.interval.ms", "3000"),
    ("log.local.retention.ms", "10000"),
    ("log.segment.delete.delay.ms", "10000"),
    ("millrace.tier.upload.ms", "15000"),
    // Small budgets fill while the nodes warm up, so that later growth is a leak. By default,
    // the tails of the logs alone would grow for hours.
    ("millrace.buffer.bytes", "4194304"),
    ("millrace.cache.bytes", "8388608"),
    ("millrace.tier.read.bytes", "2097152"),
];

/// The topics of the load, with their partition counts and further settings. All are tiered.
const TOPICS: [(&str, i32, &str); 8] = [
    (TOPIC, PARTITIONS, ""),
    (LEDGER, LEDGER_PARTITIONS, ""),
    (BALANCES, 1, "--config cleanup.policy=compact"),
    (JOBS, 2, ""),
    (DEAD_LETTERS, 1, "--config errors.deadletterqueue.group.enable=true"),
    (stream_workers::INPUT, stream_workers::PARTITIONS, ""),
    ("sums", stream_workers::PARTITIONS, ""),
    ("pairs", stream_workers::PARTITIONS, ""),
];

/// Starts everything, with its files in `folder`.
pub(crate) fn start(folder: TempDir, jars: &Path, seed: u64) -> Outcome<Soak> {
    let mut nodes = Nodes::configure(folder.path(), PeerProtocol::SaslSsl, &SETTINGS)?;
    let logins = Logins::secure(&mut nodes, folder.path())?;
    let store = Seaweed::start_on(ROUTER);
    for node in nodes.cluster.nodes() {
        store.secure_settings().iter().for_each(|(name, value)| node.set(name, value));
    }
    nodes.cluster.start_all();
    let (servers, app) = (logins.servers(ADMIN, PASSWORD)?, logins.servers(APP, PASSWORD)?);
    logins.command("cluster health --wait 2m", "")?;
    logins.command(&format!("users set --user {APP}"), PASSWORD)?;
    allow_load(&logins)?;
    for (name, partitions, settings) in TOPICS.into_iter().chain([(TRIMMED, 1, "")]) {
        let tiered = "--if-not-exists --config remote.storage.enable=true";
        let create = format!("topics create {name} --partitions {partitions} {tiered} {settings}");
        logins.command(&create, "")?;
    }
    let settings = jobs::GROUP_SETTINGS.map(|(name, value)| format!("{name}={value}")).join(",");
    logins
        .command(&format!("configs alter --group {} --add-config {settings}", jobs::GROUP), "")?;
    // A node that has the last topic also has the user and the ACLs.
    view::patiently(|| View::in_sync(&servers, TRIMMED))?;
    let (login, properties) =
        (folder.path().join("app.properties"), logins.properties(APP, PASSWORD));
    fs::write(&login, &properties)?;
    let [pace, poll] = [250, 1000].map(Duration::from_millis);
    let load = Load::start(&servers, &Clients { jars, login: Some(&login), pace, poll })?;
    let mut random = Random::new(seed);
    Ok(Soak {
        clients: NativeClients::start(&app, &load.history, random.bits()),
        services: Services::start(store, &servers.bootstrap, &logins, folder.path())?,
        run: Run { load, nodes, servers, random, stretch: STRETCH, spared: None },
        logins,
        folder,
        keeps_files: true,
        started: Instant::now(),
        counts: BTreeMap::new(),
        samples: Vec::new(),
        groups_with_lag: BTreeSet::new(),
        trimmed: 0..0,
    })
}

fn allow_load(logins: &Logins) -> Outcome<()> {
    let topics = TOPICS.map(|(name, ..)| format!("--topic {name}")).join(" ");
    let prefixed = "--resource-pattern-type prefixed";
    let permissions = [
        format!("--operation Read --operation Write --operation DescribeConfigs {topics}"),
        format!("--operation All --topic {STREAMS_GROUP}- {prefixed}"),
        format!("--operation Read --group java- --group {STREAMS_GROUP} {prefixed}"),
        format!("--operation Read --group {}", jobs::GROUP),
        format!("--operation Write --transactional-id {STREAMS_GROUP}- {prefixed}"),
        format!("--operation Write --transactional-id {LEDGER}"),
    ];
    for permission in permissions {
        logins.command(&format!("acls add --allow-principal User:{APP} {permission}"), "")?;
    }
    Ok(())
}
