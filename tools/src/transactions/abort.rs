//! `millrace transactions abort`.

use clap::{ArgGroup, Args};
use millrace_engine::text::escape_controls;
use millrace_net::client::admin::{Admin, ProducerState};

use super::{hanging::coordinated, producers::of_partition};
use crate::{
    bootstrap::Administration,
    failure::{Failure, Outcome},
    json::Json,
};

/// Abort a hanging transaction in one partition
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("which").required(true).args(["start_offset", "producer_id"]))]
pub(crate) struct Abort {
    #[command(flatten)]
    administration: Administration,
    /// Topic name
    #[arg(long)]
    topic: String,
    /// Partition number
    #[arg(long)]
    partition: i32,
    /// The transaction's first offset, as find-hanging prints it
    #[arg(long, value_name = "OFFSET")]
    start_offset: Option<i64>,
    /// The transaction's producer ID, instead of --start-offset
    #[arg(long, value_name = "ID")]
    producer_id: Option<i64>,
    /// The producer epoch for the marker [default: that of the open transaction]
    #[arg(long, value_name = "EPOCH")]
    producer_epoch: Option<i16>,
    /// The coordinator epoch for the marker [default: that of the producer's last marker]
    #[arg(long, value_name = "EPOCH", allow_negative_numbers = true)]
    coordinator_epoch: Option<i32>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl Abort {
    pub(super) fn run(self) -> Outcome {
        let mut admin = self.administration.connect()?;
        let (topic, partition) = (self.topic.as_str(), self.partition);
        let (open, start_offset) = self.open_transaction(&mut admin)?;
        if let Some(found) = coordinated(&mut admin, open.producer_id, (topic, partition))? {
            return Err(Failure::line(format!(
                "the transaction at offset {start_offset} of {topic}-{partition} is not hanging: \
                 broker {} coordinates it in state {}, and an abort in one partition could lose \
                 part of a commit; to abort all of it, run `millrace transactions force-terminate` \
                 for transactional ID {}",
                found.coordinator,
                escape_controls(&found.state),
                escape_controls(&found.transactional_id)
            )));
        }
        // The transaction may have ended before its coordinator was asked. The marker would then
        // abort the producer's next one.
        if self.open_transaction(&mut admin)?.1 != start_offset {
            return Err(Failure::line(format!(
                "the transaction at offset {start_offset} of {topic}-{partition} has ended \
                 meanwhile; nothing was aborted"
            )));
        }
        let own_epoch = i16::try_from(open.producer_epoch).ok();
        let epoch = self.producer_epoch.or(own_epoch).ok_or_else(|| {
            Failure::line("the broker reports an invalid producer epoch; pass --producer-epoch")
        })?;
        // The epoch is -1 before a producer's first marker, and 0 is below every coordinator's.
        let coordinator_epoch = self.coordinator_epoch.unwrap_or(open.coordinator_epoch).max(0);
        admin.abort_transaction(
            (topic, partition),
            (open.producer_id, epoch),
            coordinator_epoch,
        )?;
        if self.json {
            return Json::Object(vec![
                ("topic", topic.into()),
                ("partition", partition.into()),
                ("producer_id", open.producer_id.into()),
                ("start_offset", start_offset.into()),
            ])
            .print();
        }
        // Kafka's tool prints nothing on standard output.
        millrace_engine::notice!(
            "millrace: aborted the transaction at offset {start_offset} of {topic}-{partition}"
        );
        Ok(())
    }

    /// The producer whose open transaction the flags name, and that transaction's first offset.
    fn open_transaction(&self, admin: &mut Admin) -> Outcome<(ProducerState, i64)> {
        let producers = of_partition(admin, (&self.topic, self.partition), None)?;
        let mut open =
            producers.into_iter().filter_map(|it| Some((it, it.transaction_start_offset?)));
        let named = open.find(|(producer, offset)| {
            self.start_offset == Some(*offset) || self.producer_id == Some(producer.producer_id)
        });
        named.ok_or_else(|| {
            let what = if self.start_offset.is_some() { "start offset" } else { "producer ID" };
            Failure::line(format!(
                "{}-{} has no open transaction with that {what}; see `millrace transactions \
                 describe-producers`",
                self.topic, self.partition
            ))
        })
    }
}
