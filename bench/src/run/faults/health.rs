//! What the nodes report about the load's partitions: who leads them, and whether all are in sync.

use millrace_client::{
    admin::{Admin, Election},
    cluster::{Cluster, PartitionInfo},
    config::ClientConfig,
    links::Links,
};

use crate::{run::job::Job, target::Nodes};

/// The timeout of each request in ms. A node that is starting may accept a connection and not
/// respond.
const TIMEOUT_MS: u64 = 2_000;

/// The partitions of a load, on the nodes that the benchmark started.
pub(crate) struct Health<'h> {
    nodes: &'h dyn Nodes,
    topics: Vec<&'h str>,
}

/// The indexes of the nodes that lead something.
pub(crate) struct Leaders {
    /// The leader of each partition, starting with partition 0 of the first topic.
    pub(crate) partitions: Vec<usize>,
    /// The leader of the metadata quorum, if the cluster reports it.
    pub(crate) controller: Option<usize>,
}

impl<'h> Health<'h> {
    /// Watches the topics of `job`.
    pub(crate) fn new(nodes: &'h dyn Nodes, job: &'h Job) -> Self {
        Self { nodes, topics: job.topics.iter().map(|topic| topic.name.as_str()).collect() }
    }

    /// The current leaders; `None` unless every partition has one.
    pub(crate) fn leaders(&self) -> Option<Leaders> {
        let cluster = self.metadata(0)?;
        let index = |id: i32| self.nodes.listening_on(cluster.brokers.get(&id)?.port);
        let partitions = self.partitions(&cluster)?.into_iter().map(|it| index(it.leader));
        let partitions = partitions.collect::<Option<_>>()?;
        let controller = match self.nodes.count() {
            1 => Some(0),
            _ => self.admin().and_then(|mut it| index(it.describe_quorum().ok()?.leader_id)),
        };
        Some(Leaders { partitions, controller })
    }

    /// Whether all preferred leaders are in place; `None` until every node reports all replicas in
    /// sync.
    ///
    /// Every node is asked, because one that was paused or has just started has stale metadata.
    pub(crate) fn is_balanced(&self) -> Option<bool> {
        let mut is_balanced = true;
        for index in 0..self.nodes.count() {
            let cluster = self.metadata(index)?;
            let partitions = self.partitions(&cluster)?;
            let is_in_sync = |it: &&PartitionInfo| it.isr.len() == it.replicas.len();
            if cluster.brokers.len() < self.nodes.count() || !partitions.iter().all(is_in_sync) {
                return None;
            }
            is_balanced &= partitions.iter().all(|it| it.replicas.first() == Some(&it.leader));
        }
        Some(is_balanced)
    }

    /// Requests the election of the preferred leaders, which brokers start only every five minutes
    /// by themselves.
    pub(crate) fn hand_back(&self) {
        if let Some(mut admin) = self.admin() {
            let _checked_by_is_balanced = admin.elect_leaders(Election::Preferred, None);
        }
    }

    /// The metadata as one node has it. A new client asks only its bootstrap server.
    fn metadata(&self, index: usize) -> Option<Cluster> {
        let mut links = Links::new(self.config(index));
        links.refresh(Some(&self.topics), false, links.deadline()).ok()?;
        Some(links.cluster().clone())
    }

    /// The partitions of all topics; `None` if a topic is missing.
    fn partitions<'c>(&self, cluster: &'c Cluster) -> Option<Vec<&'c PartitionInfo>> {
        let mut all = Vec::new();
        for name in &self.topics {
            let topic = cluster.topics.get(*name).filter(|it| !it.partitions.is_empty())?;
            all.extend(&topic.partitions);
        }
        Some(all)
    }

    fn admin(&self) -> Option<Admin> {
        Admin::connect(self.config(0)).ok()
    }

    fn config(&self, index: usize) -> ClientConfig {
        let mut config = ClientConfig::new(self.nodes.address(index));
        config.request_timeout_ms = TIMEOUT_MS;
        config.connection_setup_timeout_ms = TIMEOUT_MS;
        config.default_api_timeout_ms = TIMEOUT_MS;
        config
    }
}
