//! `millrace topics list`.

use clap::Args;

use super::describe::of_topic;
use crate::{
    bootstrap::Administration, failure::Outcome, gaps::Gaps, json::Json, output::Output,
    pattern::Pattern,
};

/// List topics
#[derive(Debug, Args)]
pub(crate) struct List {
    #[command(flatten)]
    administration: Administration,
    /// Only topics that match these comma-separated names or regular expressions
    #[arg(long, value_delimiter = ',')]
    topic: Vec<Pattern>,
    /// Exclude internal topics
    #[arg(long)]
    exclude_internal: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl List {
    pub(super) fn run(self) -> Outcome {
        let cluster = self.administration.connect()?.metadata(None)?;
        let is_wanted =
            |name: &str| self.topic.is_empty() || self.topic.iter().any(|it| it.takes(name));
        let mut topics = cluster
            .topics
            .values()
            .filter(|topic| is_wanted(&topic.name) && !(self.exclude_internal && topic.internal));
        if self.json {
            let mut gaps = Gaps::default();
            topics.clone().for_each(|topic| gaps.check_topic(topic));
            let known = topics.filter(|topic| topic.failure().is_none());
            return gaps
                .finish(known.map(|it| Json::Object(of_topic(it))).collect::<Json>().print());
        }
        let mut output = Output::new();
        topics.try_for_each(|topic| output.escaped_line(&topic.name))?;
        output.flush()
    }
}
