//! `millrace transactions find-hanging`.
//!
//! A transaction hangs if it is open in a partition that its coordinator does not list. No marker
//! will end it, so it holds back the partition's last stable offset.

use std::sync::Arc;

use clap::Args;
use millrace_net::client::{
    admin::{Admin, ProducerState, TransactionDescription, TransactionFilter},
    group::Partitions,
};

use super::{
    producers::of_partition,
    rows::{self, Column},
};
use crate::{
    bootstrap::Administration,
    failure::{Failure, Outcome},
    groups::now_ms,
    json::Json,
};

const MINUTE_MS: i64 = 60_000;

const COLUMNS: [Column; 8] = [
    ("Topic", "topic"),
    ("Partition", "partition"),
    ("ProducerId", "producer_id"),
    ("ProducerEpoch", "producer_epoch"),
    ("CoordinatorEpoch", "coordinator_epoch"),
    ("StartOffset", "start_offset"),
    ("LastTimestamp", "last_timestamp_ms"),
    ("Duration(min)", "duration_minutes"),
];

/// Find open transactions that no coordinator will end
#[derive(Debug, Args)]
pub(crate) struct FindHanging {
    #[command(flatten)]
    administration: Administration,
    /// Search only this broker's replicas [default: all leaders]
    #[arg(long, value_name = "ID")]
    broker_id: Option<i32>,
    /// Search only this topic [default: all topics]
    #[arg(long)]
    topic: Option<String>,
    /// Search only this partition of the topic
    #[arg(long, requires = "topic")]
    partition: Option<i32>,
    /// Skip transactions with a write in this many minutes; 0 skips none
    #[arg(long, value_name = "MINUTES", default_value_t = 15)]
    max_transaction_timeout: u32,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl FindHanging {
    pub(super) fn run(self) -> Outcome {
        let mut admin = self.administration.connect()?;
        let partitions = self.partitions(&mut admin)?;
        let mut found = Vec::new();
        for ((topic, index), producers) in admin.describe_producers(&partitions, self.broker_id)? {
            for producer in producers {
                if self.is_hanging(&mut admin, (&topic, index), &producer)? {
                    found.push(row(&topic, index, &producer));
                }
            }
        }
        rows::print(COLUMNS, found, self.json)
    }

    fn partitions(&self, admin: &mut Admin) -> Outcome<Partitions> {
        if let (Some(topic), Some(partition)) = (&self.topic, self.partition) {
            return Ok(Partitions::from([(topic.as_str().into(), partition)]));
        }
        let named = self.topic.as_deref().map(|topic| [topic]);
        let cluster = admin.metadata(named.as_ref().map(|names| &names[..]))?;
        if let Some(id) = self.broker_id.filter(|id| !cluster.brokers.contains_key(id)) {
            return Err(Failure::line(format!("the cluster has no running broker with ID {id}")));
        }
        let mut partitions = Partitions::new();
        for topic in cluster.topics.values() {
            topic.failure().map_or(Ok(()), Err)?;
            let name: Arc<str> = topic.name.as_str().into();
            let all = topic.partitions.iter();
            let own = all.filter(|it| self.broker_id.is_none_or(|id| it.replicas.contains(&id)));
            partitions.extend(own.map(|it| (name.clone(), it.partition)));
        }
        Ok(partitions)
    }

    fn is_hanging(
        &self,
        admin: &mut Admin,
        partition: (&str, i32),
        producer: &ProducerState,
    ) -> Outcome<bool> {
        let is_old = idle_minutes(producer) >= i64::from(self.max_transaction_timeout);
        if producer.transaction_start_offset.is_none()
            || !is_old
            || coordinated(admin, producer.producer_id, partition)?.is_some()
        {
            return Ok(false);
        }
        // The transaction may have ended between the two requests.
        let still_open = of_partition(admin, partition, self.broker_id)?;
        let start = producer.transaction_start_offset;
        Ok(still_open.iter().any(|it| it.transaction_start_offset == start))
    }
}

/// The producer's transaction, if its coordinator will still write a marker to this partition.
pub(crate) fn coordinated(
    admin: &mut Admin,
    producer_id: i64,
    (topic, partition): (&str, i32),
) -> Outcome<Option<TransactionDescription>> {
    let mut filter = TransactionFilter::default();
    filter.producer_ids = vec![producer_id];
    let doubt = format!("cannot tell whether the transaction in {topic}-{partition} hangs");
    let listed = admin.list_transactions(&filter).map_err(|error| error.during(&doubt))?;
    if listed.is_empty() && !admin.may_describe_any_transaction()? {
        return Err(Failure::line(format!(
            "{doubt}: its transactional ID may be hidden from this user; allow Describe on the \
             transactional ID *"
        )));
    }
    for listing in listed {
        match admin.describe_transaction(&listing.transactional_id) {
            Ok(found) if found.partitions.contains(&(topic.into(), partition)) => {
                return Ok(Some(found));
            }
            Err(error) if !error.is_unknown_transactional_id() => return Err(error.into()),
            _ => {}
        }
    }
    Ok(None)
}

fn idle_minutes(producer: &ProducerState) -> i64 {
    now_ms().saturating_sub(producer.last_timestamp_ms).max(0) / MINUTE_MS
}

fn row(topic: &str, partition: i32, producer: &ProducerState) -> [Json; 8] {
    [
        topic.into(),
        partition.into(),
        producer.producer_id.into(),
        producer.producer_epoch.into(),
        producer.coordinator_epoch.into(),
        producer.transaction_start_offset.into(),
        producer.last_timestamp_ms.into(),
        idle_minutes(producer).into(),
    ]
}
