//! `millrace groups delete-offsets`.

use clap::Args;

use crate::{
    bootstrap::Administration,
    failure::{Failure, Outcome},
    output::Output,
    places::partitions,
    table::Table,
};

/// Delete a group's committed offsets for some topics
#[derive(Debug, Args)]
pub struct DeleteOffsets {
    #[command(flatten)]
    administration: Administration,
    /// Group ID
    #[arg(long, value_name = "ID")]
    group: String,
    /// A topic that the group is not subscribed to, optionally with partitions; may be repeated
    #[arg(long, required = true, value_name = "TOPIC[:0,1]")]
    topic: Vec<String>,
}

impl DeleteOffsets {
    pub(super) fn run(self) -> Outcome {
        let mut admin = self.administration.connect()?;
        let partitions = partitions(&mut admin, &self.topic)?;
        let refused = admin.delete_group_offsets(&self.group, &partitions)?;
        let mut table = Table::new(&[("TOPIC", 30), ("PARTITION", 15), ("STATUS", 15)]);
        for place in &partitions {
            let status = refused
                .get(place)
                .map_or_else(|| "Successful".to_owned(), |error| format!("Error: {error}"));
            table.row(vec![place.0.to_string(), place.1.to_string(), status]);
        }
        let mut output = Output::new();
        if refused.is_empty() {
            output.escaped_line(&format!(
                "Request succeed for deleting offsets with topic {} group {}",
                self.topic.join(", "),
                self.group
            ))?;
        }
        table.print(&mut output)?;
        output.flush()?;
        if refused.is_empty() {
            return Ok(());
        }
        let message = format!("{} of {} offsets were not deleted", refused.len(), partitions.len());
        Err(Failure::line(message))
    }
}
