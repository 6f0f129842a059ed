//! `millrace groups delete`.

use clap::Args;
use millrace_net::client::admin::Admin;

use super::{
    kind::KindChoice,
    scope::Scope,
    topology::{InternalTopics, delete_topics},
};
use crate::{
    bootstrap::Administration,
    failure::{Failure, Outcome},
    output::Output,
};

/// Delete empty groups and their committed offsets
#[derive(Debug, Args)]
pub struct Delete {
    #[command(flatten)]
    administration: Administration,
    #[command(flatten)]
    scope: Scope,
    #[command(flatten)]
    kind: KindChoice,
    #[command(flatten)]
    internal_topics: InternalTopics,
}

impl Delete {
    pub(super) fn run(self) -> Outcome {
        let mut admin = self.administration.connect()?;
        let (mut deleted, mut failed) = (Vec::new(), Vec::new());
        for group in self.scope.ids(&mut admin, self.kind)? {
            match self.delete(&mut admin, &group) {
                Ok(()) => deleted.push(format!("'{group}'")),
                Err(error) => failed.push(error.to_string()),
            }
        }
        if !deleted.is_empty() {
            let mut output = Output::new();
            let (kind, names) = (self.kind.or_consumer().name(), deleted.join(", "));
            output.escaped_line(&format!(
                "Deletion of requested {kind} groups ({names}) was successful."
            ))?;
            output.flush()?;
        }
        if failed.is_empty() { Ok(()) } else { Err(Failure::line(failed.join("; "))) }
    }

    fn delete(&self, admin: &mut Admin, group: &str) -> Outcome {
        // The broker deletes a group of any kind.
        if self.kind.named().is_some() {
            self.kind.find(admin, group)?;
        }
        let topics = self.internal_topics.of(admin, group)?;
        admin.delete_group(group)?;
        delete_topics(admin, &topics)
    }
}
