//! `millrace groups delete`.

use clap::Args;
use millrace_net::client::admin::Admin;

use super::{
    kind::KindChoice,
    scope::Scope,
    topology::{InternalTopics, delete_topics},
};
use crate::{bootstrap::Administration, failure::Outcome, gaps::Gaps, output::print_lines};

/// Delete empty groups and their committed offsets
#[derive(Debug, Args)]
pub(crate) struct Delete {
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
        let mut gaps = Gaps::default();
        let mut deleted = Vec::new();
        for group in self.scope.ids(&mut admin, self.kind)? {
            match self.delete(&mut admin, &group) {
                Ok(topics) => {
                    deleted.push(format!("'{group}'"));
                    delete_topics(&mut admin, &topics, &mut gaps);
                }
                Err(error) => gaps.add(format_args!("group {group}"), error),
            }
        }
        let (kind, names) = (self.kind.or_consumer().name(), deleted.join(", "));
        let line = format!("Deletion of requested {kind} groups ({names}) was successful.");
        gaps.fail(if deleted.is_empty() { Ok(()) } else { print_lines(&[line]) })
    }

    /// Returns the group's internal topics that are to be deleted.
    fn delete(&self, admin: &mut Admin, group: &str) -> Outcome<Vec<String>> {
        // The broker deletes a group of any kind.
        if self.kind.named().is_some() {
            admin.find_group(group, self.kind.named())?;
        }
        let topics = self.internal_topics.of(admin, group)?;
        admin.delete_group(group)?;
        Ok(topics)
    }
}
