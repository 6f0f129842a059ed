//! `millrace transactions list`, `describe` and `force-terminate`, which ask the coordinators.

use clap::Args;
use millrace_engine::text::escape_controls;
use millrace_net::client::admin::{TransactionFilter, TransactionListing};

use super::rows::{self, Column};
use crate::{bootstrap::Administration, failure::Outcome, gaps::Gaps, groups::now_ms, json::Json};

const LISTED: [Column; 4] = [
    ("TransactionalId", "transactional_id"),
    ("Coordinator", "coordinator"),
    ("ProducerId", "producer_id"),
    ("TransactionState", "state"),
];

const DESCRIBED: [Column; 9] = [
    ("CoordinatorId", "coordinator"),
    ("TransactionalId", "transactional_id"),
    ("ProducerId", "producer_id"),
    ("ProducerEpoch", "producer_epoch"),
    ("TransactionState", "state"),
    ("TransactionTimeoutMs", "timeout_ms"),
    ("CurrentTransactionStartTimeMs", "start_time_ms"),
    ("TransactionDurationMs", "duration_ms"),
    ("TopicPartitions", "partitions"),
];

/// List transactional IDs and the states of their transactions
#[derive(Debug, Args)]
pub(crate) struct List {
    #[command(flatten)]
    administration: Administration,
    /// Only these states, comma-separated, such as Ongoing
    #[arg(long, value_delimiter = ',')]
    state: Vec<String>,
    /// Only transactions that started more than this many ms ago; -1 lists all
    #[arg(long, value_name = "MS", allow_negative_numbers = true)]
    duration_filter: Option<i64>,
    /// Only IDs that match this regular expression as a whole
    #[arg(long, value_name = "REGEX")]
    transactional_id_pattern: Option<String>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl List {
    pub(super) fn run(self) -> Outcome {
        let mut filter = TransactionFilter::default();
        filter.states = self.state;
        filter.min_duration_ms = self.duration_filter;
        filter.id_pattern = self.transactional_id_pattern;
        let listing = self.administration.connect()?.list_available_transactions(&filter)?;
        let mut gaps = Gaps::default();
        let listed = gaps.listed("transactional IDs", listing);
        let row = |it: &TransactionListing| -> [Json; 4] {
            let (id, state) = (it.transactional_id.as_str(), it.state.as_str());
            [id.into(), it.coordinator.into(), it.producer_id.into(), state.into()]
        };
        gaps.finish(rows::print(LISTED, listed.iter().map(row).collect(), self.json))
    }
}

/// Print the state and the partitions of a transactional ID
#[derive(Debug, Args)]
pub(crate) struct Describe {
    #[command(flatten)]
    administration: Administration,
    /// The producer's transactional.id
    #[arg(long, value_name = "ID")]
    transactional_id: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl Describe {
    pub(super) fn run(self) -> Outcome {
        let found = self.administration.connect()?.describe_transaction(&self.transactional_id)?;
        let partitions = found.partitions.iter().map(|(topic, index)| {
            Json::Object(vec![("topic", (&**topic).into()), ("partition", (*index).into())])
        });
        let row = [
            found.coordinator.into(),
            found.transactional_id.as_str().into(),
            found.producer_id.into(),
            i32::from(found.producer_epoch).into(),
            found.state.as_str().into(),
            found.timeout_ms.into(),
            found.start_time_ms.into(),
            found.start_time_ms.map(|start_ms| now_ms() - start_ms).into(),
            partitions.collect(),
        ];
        if self.json {
            return rows::object(DESCRIBED, row).print();
        }
        rows::print(DESCRIBED, vec![row], false)
    }
}

/// Fence a producer, and abort its open transaction in all partitions
#[derive(Debug, Args)]
pub(crate) struct ForceTerminate {
    #[command(flatten)]
    administration: Administration,
    /// The producer's transactional.id
    #[arg(long, value_name = "ID")]
    transactional_id: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl ForceTerminate {
    pub(super) fn run(self) -> Outcome {
        let id = self.transactional_id.as_str();
        let before = self.administration.connect()?.force_terminate_transaction(id)?;
        if self.json {
            let state = before.state.as_str().into();
            return Json::Object(vec![("transactional_id", id.into()), ("previous_state", state)])
                .print();
        }
        // Kafka's tool prints nothing on standard output.
        millrace_engine::notice!(
            "millrace: fenced the producer of transactional ID {}, whose state was {}; it has no \
             open transaction now",
            escape_controls(id),
            escape_controls(&before.state)
        );
        Ok(())
    }
}
