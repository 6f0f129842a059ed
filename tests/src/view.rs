//! What the nodes of a running cluster, Millrace's or Apache Kafka's, say about its health.

use std::{thread, time::Duration};

use millrace_net::client::{
    admin::{Admin, NewTopic, Quorum},
    cluster::PartitionInfo,
    config::ClientConfig,
    security::ClientSecurity,
};

use crate::{install::Outcome, timeouts};

/// How a client reaches a cluster.
#[derive(Clone)]
pub struct Servers {
    /// `bootstrap.servers`.
    pub bootstrap: String,
    /// The client's certificates and credentials.
    pub security: ClientSecurity,
}

impl Servers {
    /// Without TLS and SASL.
    #[must_use]
    pub fn plaintext(bootstrap: &str) -> Self {
        Self { bootstrap: bootstrap.to_owned(), security: ClientSecurity::default() }
    }

    /// Each bootstrap server by itself.
    pub fn each(&self) -> impl Iterator<Item = Self> {
        let one = |it: &str| Self { bootstrap: it.to_owned(), security: self.security.clone() };
        self.bootstrap.split(',').map(one)
    }
}

/// An admin client that soon gives up on a node that does not respond.
pub fn admin(servers: &Servers) -> Outcome<Admin> {
    let mut config = ClientConfig::new(&servers.bootstrap);
    config.request_timeout_ms = 3000;
    config.connection_setup_timeout_ms = 1000;
    config.default_api_timeout_ms = 4000;
    config.retry_backoff_ms = 20;
    Ok(Admin::connect_secured(config, &servers.security)?)
}

/// Creates a topic with a replica of each partition on three nodes.
pub fn create_topic(servers: &Servers, name: &str, partitions: i32) -> Outcome<()> {
    let topic = NewTopic { partitions, replication_factor: 3, ..NewTopic::new(name) };
    let mut admin = patiently(|| {
        let mut admin =
            Admin::connect_secured(ClientConfig::new(&servers.bootstrap), &servers.security)?;
        let count = admin.describe_cluster()?.brokers.len();
        if count == 3 { Ok(admin) } else { Err(format!("{count} brokers are up").into()) }
    })?;
    admin.create_topic(&topic, false)?;
    Ok(())
}

/// The state of a cluster.
#[derive(Debug)]
pub struct View {
    /// The metadata quorum, whose leader is the controller.
    pub quorum: Quorum,
    /// The partitions of the topic that was asked for.
    pub partitions: Vec<PartitionInfo>,
}

impl View {
    /// Waits until there is a controller and each partition of any topic has a leader.
    pub fn with_leaders(servers: &Servers, topic: &str) -> Outcome<Self> {
        patiently(|| Self::ask(servers, topic, 1))
    }

    /// Waits until each node reports three voters, and three in-sync replicas of each partition.
    pub fn in_sync(servers: &Servers, topic: &str) -> Outcome<Self> {
        patiently(|| {
            let views = servers.each().map(|node| Self::ask(&node, topic, 3));
            views.collect::<Outcome<Vec<_>>>()?.pop().ok_or_else(|| "no nodes".into())
        })
    }

    fn ask(servers: &Servers, topic: &str, in_sync: usize) -> Outcome<Self> {
        let (mut admin, bootstrap) = (admin(servers)?, &servers.bootstrap);
        let mut topics = admin.metadata(None)?.topics;
        for (name, topic) in &topics {
            let mut partitions = topic.partitions.iter();
            if let Some(it) = partitions.find(|it| it.leader < 0 || it.isr.len() < in_sync) {
                return Err(format!("{bootstrap} reports for {name}: {it:?}").into());
            }
        }
        let quorum = admin.describe_quorum()?;
        if quorum.leader_id < 0 || quorum.voters.len() < in_sync {
            return Err(format!("{bootstrap} reports {quorum:?}").into());
        }
        let partitions = topics.remove(topic).ok_or("the topic is missing")?.partitions;
        Ok(Self { quorum, partitions })
    }
}

/// Repeats `attempt` until it succeeds, slowly enough to leave the CPU to the nodes.
pub fn patiently<T>(mut attempt: impl FnMut() -> Outcome<T>) -> Outcome<T> {
    timeouts::retry(|| attempt().inspect_err(|_| thread::sleep(Duration::from_millis(100))))
}
