//! What a run asks of a cluster between its loads, from this process or from the leader.

use std::collections::BTreeSet;

use millrace_client::{admin::NewTopic, error::Result};
use serde::{Deserialize, Serialize};

use crate::{
    accounting::prometheus::Endpoint,
    payload::new_run,
    preflight::{Access, Preflight},
    run::application,
    scenario::Scenario,
    security,
    topic::{self, TEMPORARY_TOPIC},
};

/// The check of the permissions and the topics on clusters that the run does not start.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ClusterCheck {
    /// What is known without the clusters.
    pub(crate) found: Preflight,
    pub(crate) loads: Vec<Scenario>,
    pub(crate) addresses: Vec<String>,
    /// Whether the clients have the credentials of the loads.
    pub(crate) knows_clients: bool,
    /// The metrics that must exist.
    pub(crate) metrics: Option<Endpoint>,
}

impl ClusterCheck {
    /// The same check with each load changed.
    pub(crate) fn with_loads(self, change: impl Fn(&Scenario) -> Result<Scenario>) -> Result<Self> {
        Ok(Self { loads: self.loads.iter().map(change).collect::<Result<_>>()?, ..self })
    }

    pub(crate) fn run(self) -> Result<Preflight> {
        let Self { mut found, loads, addresses, knows_clients, metrics } = self;
        let has_groups = loads.iter().any(|it| it.joins_groups() || it.is_queue());
        let mut applications = BTreeSet::new();
        for load in &loads {
            if applications.insert((&load.topic, load.reply_topics(), &load.watch_group)) {
                addresses.iter().try_for_each(|servers| application::check(load, servers))?;
            }
        }
        let mut checked = BTreeSet::new();
        for load in loads.iter().filter(|it| checked.insert((&it.topic, it.topics))) {
            let is_temporary = load.topic.is_empty();
            let topics = &match is_temporary {
                true => vec![format!("{TEMPORARY_TOPIC}{:08x}", new_run())],
                false => topic::names(&load.topic, load.topics),
            };
            for servers in &addresses {
                let (admin, reader) =
                    (&load.producer_security().build()?, &load.consumer_security().build()?);
                let [writer, reader] = [admin, reader].map(|it| knows_clients.then_some(it));
                let reader = reader.filter(|_| !load.has_own_records());
                let sends = &|_: &[u8]| false;
                found.check(&Access {
                    servers,
                    topics,
                    is_temporary,
                    admin,
                    writer,
                    reader,
                    has_groups,
                    sends,
                })?;
            }
        }
        metrics.map_or(Ok(()), |it| it.check()).map(|()| found)
    }
}

/// Whether the cluster at `servers` would create a topic with `count` replicas. Per-core listeners
/// look like brokers, so counting would not do.
pub(crate) fn accepts_replicas(load: &Scenario, servers: &str, count: i16) -> Result<bool> {
    let mut admin = security::admin(servers, &load.producer_security().build()?)?;
    let name = format!("{TEMPORARY_TOPIC}replicas");
    let topic = NewTopic { partitions: 1, replication_factor: count, ..NewTopic::new(name) };
    Ok(admin.create_topic(&topic, true).is_ok())
}
