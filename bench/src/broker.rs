//! What a broker says of itself, for the manifest: as read through the protocol.

use std::{
    collections::BTreeMap,
    net::{TcpStream, ToSocketAddrs},
    time::{Duration, Instant},
};

use millrace_base::config::{Usage, broker_definition};
use millrace_client::{
    admin::{Admin, ConfigEntry, ConfigSource, Resource},
    error::Result,
};

use crate::{accounting::host, product, result::PRODUCT};

/// Settings that decide about latency and durability, told even where nobody set them.
const ALWAYS: [&str; 8] = [
    "broker.session.timeout.ms",
    "log.dir",
    "log.dirs",
    "log.flush.interval.messages",
    "log.flush.interval.ms",
    "min.insync.replicas",
    "num.io.threads",
    "num.network.threads",
];

/// Cluster, features, product, and the settings of one of its brokers that differ from the defaults
/// and have an effect; of one that is the process `pid` here, its file systems.
///
/// # Errors
/// When no broker answers. A broker that will not tell its settings or features leaves them out.
pub(crate) fn facts(admin: &mut Admin, pid: Option<u32>) -> Result<BTreeMap<String, String>> {
    let cluster = admin.describe_cluster()?;
    let mut facts = BTreeMap::from([
        ("cluster.id".to_owned(), cluster.cluster_id),
        ("brokers".to_owned(), cluster.brokers.len().to_string()),
    ]);
    let Some(broker) = cluster.brokers.first() else { return Ok(facts) };
    if let Ok(node) = admin.features(broker.node_id) {
        let levels = node.features.into_iter();
        facts.extend(levels.map(|it| (format!("feature {}", it.name), it.level.to_string())));
        let produce = node.apis.iter().find(|api| api.key == 0);
        facts.extend(
            produce.map(|api| ("produce versions".to_owned(), format!("up to {}", api.max))),
        );
    }
    if let Ok(entries) = admin.describe_configs(&Resource::Broker(broker.node_id), None) {
        facts.extend(product::name(&entries, pid).map(|name| (PRODUCT.to_owned(), name)));
        let is_millrace = product::is_millrace(&entries);
        if is_millrace && pid.is_some_and(product::is_unoptimized) {
            facts.insert(product::UNOPTIMIZED.to_owned(), "yes".to_owned());
        }
        let has_effect = |it: &ConfigEntry| !(is_millrace && is_ignored_by_millrace(&it.name));
        facts.extend(entries.into_iter().filter(has_effect).filter_map(told));
    }
    // In place of the paths, which say nothing to a reader and much about a host.
    let [one, several] = ["log.dir", "log.dirs"].map(|name| facts.remove(name));
    for (number, path) in (1..).zip(several.or(one).iter().flat_map(|paths| paths.split(','))) {
        let found = pid.and_then(|pid| host::file_system(pid, path.trim()));
        let found = found.unwrap_or_else(|| "not seen from here".to_owned());
        facts.insert(format!("file system of log directory {number}"), found);
        let disk = pid.and_then(|pid| host::disk(pid, path.trim()));
        facts.extend(disk.map(|it| (format!("disk of log directory {number}"), it)));
    }
    Ok(facts)
}

/// The paths of the log directories of the broker `node_id`; none if it does not tell them.
pub(crate) fn log_directories(admin: &mut Admin, node_id: i32) -> Vec<String> {
    let names = ["log.dirs", "log.dir"];
    let entries = admin.describe_configs(&Resource::Broker(node_id), Some(&names));
    let entries = entries.unwrap_or_default();
    let value = |name| entries.iter().find(|it| it.name == name)?.value.as_deref();
    let paths = names.into_iter().filter_map(value).find(|it| !it.is_empty());
    paths.into_iter().flat_map(|it| it.split(',')).map(|it| it.trim().to_owned()).collect()
}

/// The quickest of a few handshakes with the first of `servers`, which no broker's work is part of.
pub(crate) fn round_trip(servers: &str) -> Option<Duration> {
    let handshake = |address| {
        let began = Instant::now();
        TcpStream::connect_timeout(&address, Duration::from_secs(1)).ok().map(|_| began.elapsed())
    };
    let mut addresses = servers.split(',').next()?.trim().to_socket_addrs().ok()?;
    addresses.find_map(|address| (0..3).map_while(|_| handshake(address)).min())
}

fn is_ignored_by_millrace(name: &str) -> bool {
    broker_definition(name).is_some_and(|definition| definition.usage == Usage::Accepted)
}

fn told(entry: ConfigEntry) -> Option<(String, String)> {
    let differs = entry.source != ConfigSource::DefaultConfig;
    let is_wanted = (differs || ALWAYS.contains(&&*entry.name)) && !entry.sensitive;
    is_wanted.then_some((entry.name, entry.value?))
}
