//! `millrace topics delete-records`: what `kafka-delete-records.sh` does.

use std::{path::PathBuf, sync::Arc};

use clap::Args;
use millrace_engine::{meta::SCHEMAS_TOPIC, types::lean::LeanCollect};
use millrace_net::wire::ErrorCode;

use crate::{
    bootstrap::Administration,
    failure::{Failure, Outcome},
    gaps::Gaps,
    json::Json,
    output::Output,
    places::{Offsets, partitions, read_file},
};

/// Delete the records before an offset in some partitions
#[derive(Debug, Args)]
pub(crate) struct DeleteRecords {
    #[command(flatten)]
    administration: Administration,
    /// A topic, optionally with partitions; may be repeated
    #[arg(
        long,
        value_name = "TOPIC[:0,1]",
        requires = "before_offset",
        required_unless_present = "offset_json_file"
    )]
    topic: Vec<String>,
    /// First offset to keep; -1 deletes all records
    #[arg(long, value_name = "OFFSET", allow_hyphen_values = true, requires = "topic")]
    before_offset: Option<i64>,
    /// JSON file of topics, partitions and offsets, in the format of kafka-delete-records
    #[arg(long, value_name = "FILE", conflicts_with_all = ["topic", "before_offset"])]
    offset_json_file: Option<PathBuf>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl DeleteRecords {
    pub(super) fn run(self) -> Outcome {
        let from_file = self.offset_json_file.as_deref();
        let from_file = from_file.map(|path| read_file("--offset-json-file", path)).transpose()?;
        let mut admin = self.administration.connect()?;
        let places = match from_file {
            Some(places) => places,
            None => {
                let partitions = partitions(&mut admin, &self.topic)?;
                partitions.into_iter().map(|place| (place, self.before_offset)).collect_map()
            }
        };
        let mut gaps = Gaps::default();
        let mut starts = Vec::new();
        for (key, result) in
            admin.delete_records_of(&with_offsets(places)?.into_iter().collect_map())
        {
            match result {
                Ok(start) => starts.push((key, start)),
                Err(error) if error.code() == ErrorCode::PolicyViolation => {
                    gaps.add_partition(&key, format_args!("{error}: {}", policy_of(&key.0)));
                }
                Err(error) => gaps.add_partition(&key, error),
            }
        }
        gaps.fail(self.print(starts))
    }

    fn print(&self, starts: Vec<(PartitionKey, i64)>) -> Outcome {
        if self.json {
            let rows = starts.into_iter().map(|((topic, partition), start)| {
                Json::Object(vec![
                    ("topic", (&*topic).into()),
                    ("partition", partition.into()),
                    ("log_start_offset", start.into()),
                ])
            });
            return rows.collect::<Json>().print();
        }
        let mut output = Output::new();
        for ((topic, partition), start) in starts {
            // As Kafka's tool prints it.
            output.line(&format!("partition: {topic}-{partition}\tlow_watermark: {start}"))?;
        }
        output.flush()
    }
}

/// Why a broker refuses to delete records of `topic`. Its response has no room for a message.
fn policy_of(topic: &str) -> &'static str {
    if topic == SCHEMAS_TOPIC {
        "a schema registry keeps its schemas there; to delete them anyway, add delete to the \
         topic's cleanup.policy after you run `millrace configs alter --broker-defaults \
         --add-config millrace.schemas.topic.protected=false`"
    } else {
        "the topic is only compacted, or a mirror has made it read-only; add delete to its \
         cleanup.policy, or finish the migration"
    }
}

/// A topic and a partition of it.
type PartitionKey = (Arc<str>, i32);

/// All of `places`, or an error before anything is deleted where one has no offset.
fn with_offsets(places: Offsets) -> Outcome<Vec<(PartitionKey, i64)>> {
    let with_offset = |((topic, partition), offset): (PartitionKey, Option<i64>)| match offset {
        Some(offset) => Ok(((topic, partition), offset)),
        None => Err(Failure::line(format!("{topic}-{partition} has no offset in the file"))),
    };
    places.into_iter().map(with_offset).collect()
}
