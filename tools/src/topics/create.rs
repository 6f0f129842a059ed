//! `millrace topics create`.

use std::collections::BTreeSet;

use clap::Args;
use millrace_engine::limits::NODE_ID_STEP;
use millrace_net::{
    client::{
        admin::{Admin, NewTopic},
        error::ClientError,
    },
    wire::ErrorCode,
};

use crate::{
    bootstrap::Administration,
    failure::{Failure, Outcome},
    output::Output,
    settings,
};

/// The replication factor that the warning about a single replica suggests.
const USUAL_REPLICAS: usize = 3;

/// Create a topic
#[derive(Debug, Args)]
pub(crate) struct Create {
    #[command(flatten)]
    administration: Administration,
    /// Topic name
    #[arg(long)]
    topic: String,
    /// Number of partitions [default: the broker's num.partitions]
    #[arg(long, allow_negative_numbers = true)]
    partitions: Option<i32>,
    /// Replicas per partition [default: the broker's default.replication.factor]
    #[arg(long, allow_negative_numbers = true)]
    replication_factor: Option<i16>,
    /// Broker IDs of the replicas, with commas between partitions and colons between replicas
    #[arg(long, conflicts_with_all = ["partitions", "replication_factor"])]
    replica_assignment: Option<String>,
    /// A topic setting; may be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    config: Vec<String>,
    /// Succeed without changes if the topic already exists
    #[arg(long)]
    if_not_exists: bool,
    /// Validate the request without creating the topic
    #[arg(long)]
    validate_only: bool,
}

impl Create {
    pub(super) fn run(self) -> Outcome {
        let topic = self.topic()?;
        let mut admin = self.administration.connect()?;
        let created = match admin.create_topic(&topic, self.validate_only) {
            Err(error) if self.if_not_exists && error.is_topic_exists() => {
                return Ok(());
            }
            result => result.map_err(|error| self.failure(&mut admin, &error))?,
        };
        let done = if self.validate_only { "Could create" } else { "Created" };
        let mut output = Output::new();
        output.escaped_line(&format!("{done} topic {}.", self.topic))?;
        output.flush()?;
        let is_default = topic.replication_factor == -1 && topic.assignments.is_empty();
        if is_default && created.replication_factor == 1 {
            self.warn_in_a_cluster(&mut admin);
        }
        Ok(())
    }

    /// A default of one replica is easy to keep by mistake after a node has grown into a cluster.
    fn warn_in_a_cluster(&self, admin: &mut Admin) {
        let Some(brokers) = broker_count(admin).filter(|count| *count > 1) else { return };
        let (topic, factor) = (&self.topic, brokers.min(USUAL_REPLICAS));
        let advice = if self.validate_only {
            format!("pass --replication-factor {factor}")
        } else {
            format!("run `millrace cluster balance --topic {topic} --replication-factor {factor}`")
        };
        millrace_engine::notice!(
            "millrace: warning: topic {topic} gets one replica in a cluster of {brokers} brokers, \
             so one failed disk loses its records; {advice}, and raise \
             default.replication.factor for new topics"
        );
    }

    /// The broker's error, and the replication factor that would work if that was too high.
    fn failure(&self, admin: &mut Admin, error: &ClientError) -> Failure {
        let message = format!("topic {}: {error}", self.topic);
        // The metadata lists decommissioned brokers too, and then the broker's message says more.
        let is_factor = error.code() == ErrorCode::InvalidReplicationFactor
            && !message.contains("decommissioned");
        let advice = match is_factor.then(|| broker_count(admin)).flatten() {
            None | Some(0) => return Failure::line(message),
            Some(1) => "the cluster has 1 broker, so use --replication-factor 1".to_owned(),
            Some(count) => format!(
                "the cluster has {count} brokers, so use --replication-factor {count} or less"
            ),
        };
        Failure::line(format!("{}; {advice}", message.trim_end_matches('.')))
    }

    fn topic(&self) -> Outcome<NewTopic> {
        let mut topic = NewTopic::new(&self.topic);
        topic.partitions = self.partitions.unwrap_or(-1);
        topic.replication_factor = self.replication_factor.unwrap_or(-1);
        topic.configs =
            self.config.iter().map(|it| settings::parse("--config", it)).collect::<Outcome<_>>()?;
        if let Some(assignment) = &self.replica_assignment {
            topic.assignments = assignments(assignment)?;
        }
        Ok(topic)
    }
}

/// The number of online brokers. The per-core listeners of a node count as one.
fn broker_count(admin: &mut Admin) -> Option<usize> {
    let cluster = admin.metadata(Some(&[])).ok()?;
    let nodes = cluster.brokers.values().map(|it| (it.node_id % NODE_ID_STEP, &it.host));
    Some(nodes.collect::<BTreeSet<_>>().len())
}

fn assignments(text: &str) -> Outcome<Vec<Vec<i32>>> {
    let bad = || {
        Failure::line(format!("--replica-assignment {text}: expected broker IDs, such as 1:2,2:1"))
    };
    text.split(',')
        .map(|nodes| nodes.split(':').map(|node| node.trim().parse().map_err(|_| bad())).collect())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_replica_assignments() {
        assert_eq!(assignments("1:2,2:1").expect("two"), [vec![1, 2], vec![2, 1]]);
        assert!(assignments("1:x").is_err());
    }
}
