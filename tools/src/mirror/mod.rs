//! `millrace mirror`: copies topics from another cluster with their offsets, and moves over to them.

#![allow(dead_code, reason = "the commands are being added")]

mod batches;
mod budget;
mod checkpoints;
mod compare;
mod copier;
mod inventory;
mod late_records;
mod planted;
mod run;
mod selection;
mod sides;
mod status;
mod sync;
mod verify;
mod warnings;

use clap::Subcommand;

use crate::failure::Outcome;

/// The subcommands of `millrace mirror`.
#[derive(Debug, Subcommand)]
pub enum Mirror {
    Run(run::Run),
    Status(status::Status),
    Verify(verify::Verify),
}

impl Mirror {
    /// Runs the subcommand.
    pub fn run(self) -> Outcome {
        match self {
            Self::Run(command) => command.run(),
            Self::Status(command) => command.run(),
            Self::Verify(command) => command.run(),
        }
    }
}
