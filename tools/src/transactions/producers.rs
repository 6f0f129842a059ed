//! `millrace transactions describe-producers`.

use clap::Args;
use millrace_net::client::{
    admin::{Admin, ProducerState},
    group::Partitions,
};

use super::rows::{self, Column};
use crate::{bootstrap::Administration, failure::Outcome, json::Json};

const COLUMNS: [Column; 6] = [
    ("ProducerId", "producer_id"),
    ("ProducerEpoch", "producer_epoch"),
    ("LatestCoordinatorEpoch", "coordinator_epoch"),
    ("LastSequence", "last_sequence"),
    ("LastTimestamp", "last_timestamp_ms"),
    ("CurrentTransactionStartOffset", "start_offset"),
];

/// Print the idempotent and transactional producers of a partition
#[derive(Debug, Args)]
pub(crate) struct DescribeProducers {
    #[command(flatten)]
    administration: Administration,
    /// Topic name
    #[arg(long)]
    topic: String,
    /// Partition number
    #[arg(long)]
    partition: i32,
    /// Ask this broker's replica [default: the leader]
    #[arg(long, value_name = "ID")]
    broker_id: Option<i32>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl DescribeProducers {
    pub(super) fn run(self) -> Outcome {
        let mut admin = self.administration.connect()?;
        let producers = of_partition(&mut admin, (&self.topic, self.partition), self.broker_id)?;
        let row = |it: &ProducerState| -> [Json; 6] {
            [
                it.producer_id.into(),
                it.producer_epoch.into(),
                it.coordinator_epoch.into(),
                it.last_sequence.into(),
                it.last_timestamp_ms.into(),
                it.transaction_start_offset.into(),
            ]
        };
        rows::print(COLUMNS, producers.iter().map(row).collect(), self.json)
    }
}

/// The producers of one partition, on `broker` or else on the leader.
pub(crate) fn of_partition(
    admin: &mut Admin,
    (topic, partition): (&str, i32),
    broker: Option<i32>,
) -> Outcome<Vec<ProducerState>> {
    let found = admin.describe_producers(&Partitions::from([(topic.into(), partition)]), broker)?;
    Ok(found.into_values().flatten().collect())
}
