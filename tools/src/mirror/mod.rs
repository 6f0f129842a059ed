//! `millrace mirror`: copies topics from another cluster with their offsets, and cuts over.

mod back;
mod batches;
mod budget;
mod check;
mod checkpoints;
mod compare;
mod copier;
mod cut_over;
mod dialog;
mod forecast;
mod inventory;
mod late_records;
mod machine;
mod planted;
mod replicas;
mod run;
mod schemas;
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
pub(crate) enum Mirror {
    Check(check::Check),
    Run(run::Run),
    Status(status::Status),
    Verify(verify::Verify),
    CutOver(cut_over::CutOver),
    Back(back::Back),
}

impl Mirror {
    /// Runs the subcommand.
    pub(crate) fn run(self) -> Outcome {
        match self {
            Self::Check(command) => command.run(),
            Self::Run(command) => command.run(),
            Self::Status(command) => command.run(),
            Self::Verify(command) => command.run(),
            Self::CutOver(command) => command.run(),
            Self::Back(command) => command.run(),
        }
    }
}
