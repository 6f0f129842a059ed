//! `millrace groups`: what `kafka-consumer-groups.sh` does.

mod delete;
mod delete_offsets;
mod describe;
mod lag;
mod list;
mod moment;
mod plan;
mod remove_members;
mod reset;
mod rows;
mod scope;

use clap::Subcommand;

use crate::failure::Outcome;

/// The actions on groups.
#[derive(Debug, Subcommand)]
pub enum Groups {
    /// Print the names of all groups of consumers
    #[command(visible_alias = "--list")]
    List(list::List),
    /// Print what groups have read, how far behind they are, and who is in them
    #[command(visible_alias = "--describe")]
    Describe(describe::Describe),
    /// Delete groups without members, and their offsets
    #[command(visible_alias = "--delete")]
    Delete(delete::Delete),
    /// Forget how far a group has read topics
    #[command(visible_alias = "--delete-offsets")]
    DeleteOffsets(delete_offsets::DeleteOffsets),
    /// Have a group without members go on elsewhere
    #[command(visible_alias = "--reset-offsets")]
    ResetOffsets(reset::ResetOffsets),
    /// Take members out of a group, so that others get their partitions
    RemoveMembers(remove_members::RemoveMembers),
}

impl Groups {
    /// Does it.
    pub fn run(self) -> Outcome {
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
