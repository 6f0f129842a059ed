//! `millrace topics delete`.

use clap::Args;

use crate::{
    bootstrap::Administration,
    failure::Outcome,
    gaps::Gaps,
    pattern::{Pattern, resolve},
};

/// Delete topics and all their records
#[derive(Debug, Args)]
pub(crate) struct Delete {
    #[command(flatten)]
    administration: Administration,
    /// Comma-separated topic names or regular expressions; may be repeated
    #[arg(long, required = true, value_delimiter = ',')]
    topic: Vec<Pattern>,
    /// Ignore topics that do not exist
    #[arg(long)]
    if_exists: bool,
}

impl Delete {
    pub(super) fn run(self) -> Outcome {
        let mut admin = self.administration.connect()?;
        let names = resolve(&mut admin, &self.topic, self.if_exists)?;
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let mut gaps = Gaps::default();
        for (name, result) in names.iter().zip(admin.delete_topics(&names)?) {
            match result {
                Err(error) if self.if_exists && error.is_unknown_topic() => {}
                Err(error) => gaps.add(format_args!("topic {name}"), error),
                Ok(()) => {}
            }
        }
        gaps.fail(Ok(()))
    }
}
