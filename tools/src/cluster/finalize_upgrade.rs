//! `millrace cluster finalize-upgrade`: raises the cluster's protocol level.

use clap::Args;

use crate::{
    bootstrap::Administration,
    failure::{Failure, Outcome},
    output::Output,
};

/// Raise the cluster's protocol level after all nodes were upgraded; this cannot be undone
///
/// Until then, each node can return to the previous release. Every node must be running.
#[derive(Debug, Args)]
pub(crate) struct FinalizeUpgrade {
    #[command(flatten)]
    administration: Administration,
    /// Only check that every node supports the new level
    #[arg(long)]
    dry_run: bool,
}

impl FinalizeUpgrade {
    pub(super) fn run(self) -> Outcome {
        let mut admin = self.administration.connect()?;
        let protocol = admin.protocol_level()?.ok_or_else(|| {
            Failure::line("a broker runs an older release or is not Millrace; upgrade every node")
        })?;
        let (before, after) = (protocol.level, protocol.max);
        let text = if before == 0 {
            "A single node has nothing to finalize.".to_owned()
        } else if before >= after {
            format!("The protocol level is {before} already.")
        } else {
            admin.raise_protocol_level(after, self.dry_run)?;
            let verb = if self.dry_run { "Would raise" } else { "Raised" };
            format!("{verb} the protocol level from {before} to {after}.")
        };
        let mut output = Output::new();
        output.line(&text)?;
        output.flush()
    }
}
