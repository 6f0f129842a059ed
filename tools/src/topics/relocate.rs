//! `millrace topics move`: what `kafka-reassign-partitions.sh` does where only the directories of
//! logs change.

use clap::Args;

use crate::{
    bootstrap::Administration, failure::Outcome, gaps::Gaps, output::print_lines,
    places::partitions,
};

/// Move partitions to another log directory of their broker, while they stay online
#[derive(Debug, Args)]
pub(crate) struct Move {
    #[command(flatten)]
    administration: Administration,
    /// A topic, optionally with partitions; may be repeated
    #[arg(long, value_name = "TOPIC[:0,1]", required = true)]
    topic: Vec<String>,
    /// Destination log directory, as printed by `cluster log-dirs`; partitions already there stay
    /// in place
    #[arg(long, value_name = "LOG-DIR")]
    to: String,
}

impl Move {
    pub(super) fn run(self) -> Outcome {
        let mut admin = self.administration.connect()?;
        let mut gaps = Gaps::default();
        let mut lines = Vec::new();
        for (topic, partition) in partitions(&mut admin, &self.topic)? {
            match admin.move_log(&topic, partition, &self.to) {
                Ok(()) => lines.push(format!("{topic}-{partition} goes to {}", self.to)),
                Err(error) => gaps.add_partition(&(topic, partition), error),
            }
        }
        gaps.fail(print_lines(&lines))
    }
}
