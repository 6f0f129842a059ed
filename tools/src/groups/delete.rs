//! `millrace groups delete`.

use clap::Args;

use super::scope::Scope;
use crate::{
    bootstrap::Administration,
    failure::{Failure, Outcome},
    output::Output,
};

/// Delete empty consumer groups and their committed offsets
#[derive(Debug, Args)]
pub struct Delete {
    #[command(flatten)]
    administration: Administration,
    #[command(flatten)]
    scope: Scope,
}

impl Delete {
    pub(super) fn run(self) -> Outcome {
        let mut admin = self.administration.connect()?;
        let (mut deleted, mut failed) = (Vec::new(), Vec::new());
        for group in self.scope.ids(&mut admin)? {
            match admin.delete_group(&group) {
                Ok(()) => deleted.push(format!("'{group}'")),
                Err(error) => failed.push(error.to_string()),
            }
        }
        if !deleted.is_empty() {
            let mut output = Output::new();
            let names = deleted.join(", ");
            output.escaped_line(&format!(
                "Deletion of requested consumer groups ({names}) was successful."
            ))?;
            output.flush()?;
        }
        if failed.is_empty() { Ok(()) } else { Err(Failure::line(failed.join("; "))) }
    }
}
