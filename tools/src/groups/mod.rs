//! `millrace groups`: what Kafka's scripts for consumer, share and streams groups do.

mod delete;
mod delete_offsets;
mod describe;
mod iso8601;
mod kind;
mod lag;
mod list;
mod plan;
mod remove_members;
mod reset;
mod rows;
mod scope;
mod tables;
mod topology;

use clap::Subcommand;
pub(crate) use iso8601::{now_ms, parse_moment};

use crate::failure::Outcome;

/// The actions on groups.
#[derive(Debug, Subcommand)]
pub(crate) enum Groups {
    /// List consumer, share or streams groups
    #[command(visible_alias = "--list")]
    List(list::List),
    /// Print the offsets, lag and members of groups
    #[command(visible_alias = "--describe")]
    Describe(describe::Describe),
    /// Delete empty groups and their committed offsets
    #[command(visible_alias = "--delete")]
    Delete(delete::Delete),
    /// Delete a group's committed offsets for some topics
    #[command(visible_alias = "--delete-offsets")]
    DeleteOffsets(delete_offsets::DeleteOffsets),
    /// Reset the committed offsets of an inactive group
    #[command(visible_alias = "--reset-offsets")]
    ResetOffsets(reset::ResetOffsets),
    /// Remove members from a group, so that their partitions are reassigned
    RemoveMembers(remove_members::RemoveMembers),
}

impl Groups {
    /// Runs the command.
    pub(crate) fn run(self) -> Outcome {
        match self {
            Self::List(action) => action.run(),
            Self::Describe(action) => action.run(),
            Self::Delete(action) => action.run(),
            Self::DeleteOffsets(action) => action.run(),
            Self::ResetOffsets(action) => action.run(),
            Self::RemoveMembers(action) => action.run(),
        }
    }
}
