//! The brokers and partitions of a cluster at one moment. A node with per-core listeners counts as
//! one broker here, because its replicas belong to the node.
//!
//! It is read as a client, so `millrace cluster` and a broker's console see the same.

pub mod disk_planner;
pub mod disks;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use millrace_engine::{
    config::{DECOMMISSIONED_BROKERS, DRAINED_BROKERS},
    limits::NODE_ID_STEP,
    types::{TopicId, lean::LeanCollect},
};

use self::disks::Disks;
use crate::client::{
    admin::{
        Admin, AlterOp, ClusterDescription, ConfigEntry, LogDir, Quorum, QuorumNode, Reassignments,
        Resource,
    },
    cluster::{Broker, Cluster, PartitionInfo},
    error::{ClientError, Kind, Result},
};

/// How often a command that waits reads the cluster again.
pub const POLL: Duration = Duration::from_millis(200);

/// The most topics without metadata that are asked for by name.
const HIDDEN_READ_MAX: usize = 200;

/// A node that has been silent for longer than this counts as down.
const SILENCE_MAX_MS: i64 = 2_000;

/// A topic and the index of a partition.
pub type Partition = (Arc<str>, i32);

/// The replicas of each partition, the preferred leader first.
pub type Assignment = BTreeMap<Partition, Vec<i32>>;

/// A registered broker.
#[derive(Clone, Debug)]
pub struct Node {
    pub broker: Broker,
    pub is_online: bool,
    pub is_drained: bool,
    pub is_decommissioned: bool,
    /// The broker IDs under which clients see it.
    pub listed_as: Vec<i32>,
}

/// See the module.
#[derive(Debug)]
pub struct Layout {
    pub cluster_id: String,
    pub nodes: BTreeMap<i32, Node>,
    pub partitions: BTreeMap<Partition, PartitionInfo>,
    pub topic_ids: BTreeMap<Arc<str>, TopicId>,
    pub moving: Reassignments,
}

impl Layout {
    /// Fails unless the partitions of all listed topics are known.
    pub fn read(admin: &mut Admin) -> Result<Self> {
        let layout = Self::read_brokers(admin)?;
        let (metadata, moving) = admin.placement()?;
        Ok(layout.with_partitions(moving, metadata))
    }

    /// The brokers, without partitions.
    pub fn read_brokers(admin: &mut Admin) -> Result<Self> {
        let (cluster, fenced) = (admin.describe_cluster()?, admin.fenced_brokers()?);
        let settings = admin.describe_configs(&Resource::AllBrokers, None)?;
        Ok(Self::new(cluster, fenced, &settings))
    }

    /// The brokers, without partitions. `settings` are the cluster-wide defaults.
    pub(crate) fn new(
        cluster: ClusterDescription,
        fenced: Vec<Broker>,
        settings: &[ConfigEntry],
    ) -> Self {
        let is_listed = |name: &str, id: i32| {
            let value = settings.iter().find(|it| it.name == name).and_then(|it| it.value.as_ref());
            value.is_some_and(|ids| ids.split(',').any(|it| it.trim().parse() == Ok(id)))
        };
        let online = cluster.brokers.into_iter().map(|broker| (broker.node_id, (broker, true)));
        let fenced = fenced.into_iter().map(|broker| (broker.node_id, (broker, false)));
        let mut nodes = BTreeMap::<i32, Node>::new();
        for (id, (broker, is_online)) in online.chain(fenced).collect_map() {
            match nodes.get_mut(&(id % NODE_ID_STEP)).filter(|it| it.broker.host == broker.host) {
                Some(node) => node.listed_as.push(id),
                None => {
                    let is_drained = is_listed(DRAINED_BROKERS, id);
                    let is_decommissioned = is_listed(DECOMMISSIONED_BROKERS, id);
                    let listed_as = vec![id];
                    let node = Node { broker, is_online, is_drained, is_decommissioned, listed_as };
                    nodes.insert(id, node);
                }
            }
        }
        let (partitions, topic_ids, moving) = Default::default();
        Self { cluster_id: cluster.cluster_id, nodes, partitions, topic_ids, moving }
    }

    pub fn with_partitions(mut self, moving: Reassignments, metadata: Cluster) -> Self {
        for (partition, mut it) in moving {
            for ids in [&mut it.replicas, &mut it.adding, &mut it.removing] {
                *ids = self.nodes_of(ids);
            }
            self.moving.insert(partition, it);
        }
        for (name, topic) in metadata.topics {
            let name: Arc<str> = name.into();
            self.topic_ids.insert(name.clone(), topic.topic_id);
            for mut it in topic.partitions {
                it.leader = self.node_of(it.leader);
                (it.replicas, it.isr) = (self.nodes_of(&it.replicas), self.nodes_of(&it.isr));
                let id = (name.clone(), it.partition);
                // The metadata may be from before the move or after it.
                if let Some(moving) = self.moving.get(&id) {
                    it.replicas.clone_from(&moving.replicas);
                }
                self.partitions.insert(id, it);
            }
        }
        self
    }

    /// Reads the cluster until `holds` accepts it. After `limit`, the error says `what` is missing.
    pub fn wait_until(
        admin: &mut Admin,
        (limit, what): (Duration, &str),
        holds: impl Fn(&Self) -> bool,
    ) -> Result<Self> {
        let start = Instant::now();
        loop {
            let layout = Self::read(admin)?;
            if holds(&layout) {
                return Ok(layout);
            }
            if start.elapsed() > limit {
                return Err(ClientError::new(
                    Kind::TimedOut,
                    format!("timed out waiting until {what}"),
                ));
            }
            thread::sleep(POLL);
        }
    }

    fn node_of(&self, id: i32) -> i32 {
        let owner = self.nodes.get(&(id % NODE_ID_STEP));
        owner.filter(|node| node.listed_as.contains(&id)).map_or(id, |node| node.broker.node_id)
    }

    /// The nodes that clients know by these broker IDs.
    pub fn nodes_of(&self, ids: &[i32]) -> Vec<i32> {
        ids.iter().map(|id| self.node_of(*id)).collect()
    }

    /// The broker that an operator has named.
    pub fn node(&self, id: i32) -> Result<&Node> {
        self.nodes.get(&id).ok_or_else(|| {
            let known = list(self.nodes.keys());
            ClientError::invalid(format!("broker {id} does not exist; the broker IDs are {known}"))
        })
    }

    pub fn is_online(&self, id: i32) -> bool {
        self.nodes.get(&id).is_some_and(|node| node.is_online)
    }

    /// The racks of the brokers that can take new replicas.
    pub fn usable(&self) -> BTreeMap<i32, Option<String>> {
        let usable = self.nodes.iter().filter(|(_, it)| it.is_online && !it.is_decommissioned);
        usable.map(|(id, node)| (*id, node.broker.rack.clone())).collect_map()
    }

    /// The replicas that each partition has once its reassignment, if any, has ended.
    pub fn assignment(&self) -> Assignment {
        let of = |(partition, info): (&Partition, &PartitionInfo)| {
            let mut replicas = info.replicas.clone();
            if let Some(moving) = self.moving.get(partition) {
                replicas.retain(|id| !moving.removing.contains(id));
            }
            (partition.clone(), replicas)
        };
        self.partitions.iter().map(of).collect_map()
    }

    /// Fails for a topic that the cluster does not have.
    pub fn check_topics(&self, topics: &[String]) -> Result<()> {
        let known: BTreeSet<&str> = self.partitions.keys().map(|(topic, _)| &**topic).collect();
        match topics.iter().find(|topic| !known.contains(topic.as_str())) {
            Some(topic) => Err(ClientError::invalid(format!("topic {topic} does not exist"))),
            None => Ok(()),
        }
    }

    /// The refusal for a topic in `dirs` that the metadata hides from this user.
    pub(crate) fn hidden_topic<'a>(
        &self,
        admin: &mut Admin,
        dirs: impl Iterator<Item = &'a LogDir>,
    ) -> Option<ClientError> {
        let names = dirs.flat_map(|it| &it.logs).map(|log| log.topic.as_str());
        let names: BTreeSet<_> = names.filter(|it| !self.topic_ids.contains_key(*it)).collect();
        // The others were created or deleted in between.
        let names: Vec<_> = names.into_iter().take(HIDDEN_READ_MAX).collect();
        if names.is_empty() {
            return None;
        }
        let topics = admin.metadata(Some(&names)).ok()?.topics;
        topics.values().filter_map(|it| it.failure()).find(ClientError::is_authorization_failure)
    }

    /// Fails if a plan for all topics would leave out one on `disks`.
    pub fn check_visible(&self, admin: &mut Admin, disks: &BTreeMap<i32, Disks>) -> Result<()> {
        let hidden = self.hidden_topic(admin, disks.values().flat_map(|it| &it.dirs));
        let advice = "its replicas would not move, so give this user Describe on all topics";
        hidden.map_or(Ok(()), |error| Err(ClientError::invalid(format!("{error}; {advice}"))))
    }

    /// The log directories of the online brokers.
    pub fn disks(&self, admin: &mut Admin) -> Result<BTreeMap<i32, Disks>> {
        let online = self.nodes.iter().filter(|(_, node)| node.is_online);
        online.map(|(id, node)| Ok((*id, Disks::read(admin, &node.listed_as)?))).collect()
    }

    /// The bytes of each replica on the online brokers.
    pub fn sizes(&self, admin: &mut Admin) -> Result<Sizes> {
        Ok(sizes_on(&self.disks(admin)?))
    }
}

/// Bytes by partition and broker.
pub type Sizes = BTreeMap<(Partition, i32), u64>;

/// The bytes of one replica of each partition.
pub type Weights = BTreeMap<Partition, u64>;

/// The bytes of each replica on these disks.
pub fn sizes_on(disks: &BTreeMap<i32, Disks>) -> Sizes {
    let mut sizes = Sizes::new();
    for (id, disks) in disks {
        let logs = disks.dirs.iter().flat_map(|dir| &dir.logs).filter(|log| !log.is_future);
        sizes.extend(logs.map(|log| {
            (((log.topic.as_str().into(), log.partition), *id), log.bytes.max(0).unsigned_abs())
        }));
    }
    sizes
}

/// A replica that is catching up grows to the size of the largest one.
pub fn weights(sizes: &Sizes) -> Weights {
    let mut weights = Weights::new();
    for ((id, _), bytes) in sizes {
        let weight = weights.entry(id.clone()).or_default();
        *weight = (*weight).max(*bytes);
    }
    weights
}

/// Adds a broker to one of the cluster's lists of node IDs, or removes it.
pub fn set_listed(admin: &mut Admin, setting: &str, id: i32, is_listed: bool) -> Result<()> {
    let change = if is_listed { AlterOp::Append } else { AlterOp::Subtract };
    admin.alter_configs(&Resource::AllBrokers, &[change(setting.into(), id.to_string())])
}

/// Whether the node that has described `quorum` has heard from `node` a moment ago.
pub fn is_reachable(quorum: &Quorum, node: &QuorumNode) -> bool {
    // The times are by the clock of that node, which has just heard at least itself.
    let members = quorum.voters.iter().chain(&quorum.observers);
    let latest_ms = members.filter_map(|it| it.last_fetch_ms).max();
    latest_ms.is_some_and(|latest_ms| node.last_fetch_ms >= Some(latest_ms - SILENCE_MAX_MS))
}

/// Comma-separated, as Kafka's tools print lists.
pub fn list<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(",")
}

/// `orders-0`.
pub fn name((topic, index): &Partition) -> String {
    format!("{topic}-{index}")
}

/// The first few partitions for a message, and how many more there are.
pub fn some_names(partitions: &[&Partition]) -> String {
    let shown = partitions.iter().take(3).map(|it| name(it)).collect::<Vec<_>>().join(", ");
    match partitions.len().saturating_sub(3) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

/// `512 B` or `1.50 GiB`.
pub(crate) fn binary_size(bytes: u64) -> String {
    let mut units = [(50, "PiB"), (40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")].into_iter();
    match units.find(|(bits, _)| bytes >> bits > 0) {
        Some((bits, unit)) => format!("{:.2} {unit}", bytes as f64 / (1_u64 << bits) as f64),
        None => format!("{bytes} B"),
    }
}

/// `1 partition` or `2 partitions`.
pub fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
