//! `millrace groups delete-offsets`.

use clap::Args;
use millrace_net::client::{
    admin::{Admin, GroupKind},
    error::ClientError,
};

use super::{kind::KindChoice, topology::input_partitions};
use crate::{
    bootstrap::Administration,
    failure::{Failure, Outcome},
    output::Output,
    places::partitions,
    table::Table,
};

/// Delete a group's committed offsets for some topics
#[derive(Debug, Args)]
pub(crate) struct DeleteOffsets {
    #[command(flatten)]
    administration: Administration,
    /// Group ID
    #[arg(long, value_name = "ID")]
    group: String,
    /// A topic that the group is not subscribed to, optionally with partitions; may be repeated
    #[arg(long, required_unless_present = "all_input_topics", value_name = "TOPIC[:0,1]")]
    topic: Vec<String>,
    /// All input topics of a streams group
    #[arg(long, conflicts_with_all = ["topic", "share"])]
    all_input_topics: bool,
    #[command(flatten)]
    kind: KindChoice,
}

impl DeleteOffsets {
    pub(super) fn run(self) -> Outcome {
        let mut admin = self.administration.connect()?;
        let found = match admin.find_group(&self.group, self.kind.named()) {
            // The deletion needs fewer permissions than the description.
            Err(_) if self.kind.named().is_none() => None,
            found => found?,
        };
        let kind = found.map_or(self.kind.or_consumer(), |it| it.kind);
        if kind == GroupKind::Share && !self.all_input_topics {
            return self.delete_start_offsets(&mut admin);
        }
        let partitions = if self.all_input_topics {
            input_partitions(&mut admin, &self.group)?
        } else {
            partitions(&mut admin, &self.topic)?
        };
        let refused = admin.delete_group_offsets(&self.group, &partitions)?;
        let mut table = Table::new(&[("TOPIC", 30), ("PARTITION", 15), ("STATUS", 15)]);
        for place in &partitions {
            table.row(vec![place.0.to_string(), place.1.to_string(), status(refused.get(place))]);
        }
        let (mut output, topics, group) = (Output::new(), self.topic.join(", "), &self.group);
        if refused.is_empty() {
            output.escaped_line(&if kind == GroupKind::Streams {
                format!("Request succeeded for deleting offsets from group {group}.")
            } else {
                format!("Request succeed for deleting offsets with topic {topics} group {group}")
            })?;
        }
        finish(output, &table, refused.len(), partitions.len())
    }

    fn delete_start_offsets(&self, admin: &mut Admin) -> Outcome {
        let topics = Vec::from_iter(self.topic.iter().map(String::as_str));
        if topics.iter().any(|it| it.contains(':')) {
            return Err(Failure::line(
                "a share group deletes the offsets of whole topics; omit the partitions",
            ));
        }
        let refused = admin.delete_share_offsets(&self.group, &topics)?;
        let mut table = Table::new(&[("TOPIC", 15), ("STATUS", 0)]);
        self.topic.iter().for_each(|it| table.row(vec![it.clone(), status(refused.get(it))]));
        finish(Output::new(), &table, refused.len(), topics.len())
    }
}

fn status(error: Option<&ClientError>) -> String {
    error.map_or_else(|| "Successful".to_owned(), |error| format!("Error: {error}"))
}

fn finish(mut output: Output, table: &Table, refused: usize, all: usize) -> Outcome {
    let printed = table.print(&mut output).and_then(|()| output.flush());
    if refused == 0 {
        return printed;
    }
    Err(Failure::line(format!("{refused} of {all} offsets were not deleted")))
}
