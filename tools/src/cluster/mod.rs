//! `millrace cluster`: describes a cluster, and moves partitions, leaders and votes between its
//! nodes.
//!
//! `millrace_net::layout` reads the cluster and its disks, and `shard_map` its shards. The planners
//! decide where replicas go, within the free space that `rooms` counts. `moves`, `disk_moves`,
//! `paused_copies` and `throttle` carry a plan out. The other modules are the subcommands.

mod balance;
mod by_load;
mod byte_planner;
mod decommission;
mod disk_moves;
mod drain;
mod features;
mod finalize_upgrade;
mod health;
mod load;
mod load_planner;
mod log_dirs;
mod members;
mod moves;
mod paused_copies;
mod plan_file;
mod planner;
mod quorum;
mod reassign;
mod recover_quorum;
mod rooms;
mod shard_map;
mod status;
mod throttle;

use clap::{Args, Subcommand};
pub(crate) use millrace_net::layout::counted;
use millrace_net::{
    client::cluster::Broker,
    layout::{self, disk_planner, disks},
};

use crate::{
    bootstrap::Administration, failure::Outcome, json::Json, output::Output, table::Table,
};

/// What to do with the cluster.
#[derive(Debug, Subcommand)]
pub(crate) enum Cluster {
    /// Print the nodes, the health of the partitions and the progress of reassignments
    Status(Query),
    Health(health::Health),
    Load(load::Load),
    Drain(drain::Drain),
    Balance(balance::Balance),
    Decommission(decommission::Decommission),
    Reassign(reassign::Reassign),
    /// Make a node that was removed from the quorum's voters a voter again
    AddVoter(members::AddVoter),
    /// Remove a voter from the metadata quorum
    RemoveVoter(members::RemoveVoter),
    /// Remove a broker that has stopped and has no replicas from the metadata
    Unregister(members::Unregister),
    FinalizeUpgrade(finalize_upgrade::FinalizeUpgrade),
    /// Print the cluster ID
    #[command(visible_alias = "cluster-id")]
    Id(Query),
    /// List the brokers that are online
    #[command(visible_alias = "list-endpoints")]
    Nodes(Query),
    /// Print the cluster's feature levels
    Features(Query),
    /// Print the APIs and versions that each broker supports
    ApiVersions(Query),
    /// Print each broker's log directories, with their size and free space
    LogDirs(log_dirs::LogDirs),
    /// Print the status of the metadata quorum
    Quorum(quorum::Quorum),
    RecoverQuorum(Box<recover_quorum::RecoverQuorum>),
}

/// The flags of the subcommands that only connect and print.
#[derive(Debug, Args)]
pub(crate) struct Query {
    #[command(flatten)]
    administration: Administration,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl Cluster {
    /// Runs the command.
    pub(crate) fn run(self) -> Outcome {
        match self {
            Self::Status(query) => status::run(&query),
            Self::Health(command) => command.run(),
            Self::Load(command) => command.run(),
            Self::Drain(command) => command.run(),
            Self::Balance(command) => command.run(),
            Self::Decommission(command) => command.run(),
            Self::Reassign(command) => command.run(),
            Self::AddVoter(command) => command.run(),
            Self::RemoveVoter(command) => command.run(),
            Self::Unregister(command) => command.run(),
            Self::FinalizeUpgrade(command) => command.run(),
            Self::Id(query) => query.id(),
            Self::Nodes(query) => query.nodes(),
            Self::Features(query) => features::features(&query),
            Self::ApiVersions(query) => features::api_versions(&query),
            Self::LogDirs(query) => query.run(),
            Self::Quorum(query) => query.run(),
            Self::RecoverQuorum(command) => command.run(),
        }
    }
}

impl Query {
    fn id(&self) -> Outcome {
        let cluster = self.administration.connect()?.describe_cluster()?;
        if self.json {
            return Json::Object(vec![("cluster_id", cluster.cluster_id.as_str().into())]).print();
        }
        let mut output = Output::new();
        output.escaped_line(&format!("Cluster ID: {}", cluster.cluster_id))?;
        output.flush()
    }

    fn nodes(&self) -> Outcome {
        let cluster = self.administration.connect()?.describe_cluster()?;
        if self.json {
            return cluster
                .brokers
                .iter()
                .map(|it| Json::Object(of_broker(it)))
                .collect::<Json>()
                .print();
        }
        let mut table = Table::new(&[("ID", 10), ("HOST", 30), ("PORT", 10), ("RACK", 0)]);
        for broker in cluster.brokers {
            let (id, port) = (broker.node_id.to_string(), broker.port.to_string());
            table.row(vec![id, broker.host, port, broker.rack.unwrap_or_default()]);
        }
        table.print_alone()
    }
}

fn of_broker(broker: &Broker) -> Vec<(&'static str, Json)> {
    vec![
        ("id", broker.node_id.into()),
        ("host", broker.host.as_str().into()),
        ("port", broker.port.into()),
        ("rack", broker.rack.as_deref().into()),
    ]
}
