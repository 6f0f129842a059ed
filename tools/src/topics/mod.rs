//! `millrace topics`: what `kafka-topics.sh`, `kafka-configs.sh`, `kafka-delete-records.sh` and
//! `kafka-leader-election.sh` do for topics, and `kafka-reassign-partitions.sh` for disks.

mod alter;
mod create;
mod delete;
mod delete_records;
mod describe;
mod elect_leaders;
mod list;
mod relocate;

use clap::Subcommand;

use crate::failure::Outcome;

/// The actions on topics.
#[derive(Debug, Subcommand)]
pub(crate) enum Topics {
    /// Create a topic
    #[command(visible_alias = "--create")]
    Create(create::Create),
    /// List topics
    #[command(visible_alias = "--list")]
    List(list::List),
    /// Print the partitions, leaders, replicas and non-default settings of topics
    #[command(visible_alias = "--describe")]
    Describe(describe::Describe),
    /// Add partitions to a topic or change its settings
    #[command(visible_alias = "--alter")]
    Alter(alter::Alter),
    /// Delete topics and all their records
    #[command(visible_alias = "--delete")]
    Delete(delete::Delete),
    /// Delete the records before an offset in some partitions
    DeleteRecords(delete_records::DeleteRecords),
    /// Trigger a leader election for partitions
    ElectLeaders(elect_leaders::ElectLeaders),
    /// Move partitions to another log directory of their broker, while they stay online
    Move(relocate::Move),
}

impl Topics {
    /// Runs the command.
    pub(crate) fn run(self) -> Outcome {
        match self {
            Self::Create(action) => action.run(),
            Self::List(action) => action.run(),
            Self::Describe(action) => action.run(),
            Self::Alter(action) => action.run(),
            Self::Delete(action) => action.run(),
            Self::DeleteRecords(action) => action.run(),
            Self::ElectLeaders(action) => action.run(),
            Self::Move(action) => action.run(),
        }
    }
}
