//! What members read, and the group's epoch, which grows when that changes.

use std::sync::Arc;

use super::{
    super::{
        context::Context,
        record::consumer::{Part, Profile},
        topics::{TopicSummary, View},
    },
    Group, Names,
};

/// What a member's new profile changes for its group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Change {
    /// It reads other topics now.
    pub(super) has_resubscribed: bool,
    /// The targets are to be computed anew. Where the topics of a new regular expression are not
    /// known yet, that is done once they are.
    pub(super) is_news: bool,
}

impl Group {
    /// The names of all topics that the group reads.
    pub(in super::super) fn names(&self) -> Names<'_> {
        let matches = self.tally.expressions().filter_map(|(text, _)| self.matches.get(text));
        let matched = matches.flat_map(|matched| &matched.matches.topics);
        self.tally.topics().chain(matched.map(String::as_str)).collect()
    }

    /// Forgets what a regular expression stands for once nobody has it any more.
    pub(super) fn forget_expression(&mut self, expression: &str, records: &mut Vec<super::Record>) {
        if !expression.is_empty() && !self.tally.has_expression(expression) {
            self.matches.remove(expression);
            // As in Kafka, the pause between searches ends with the last resolved expression.
            self.searched_at_ms.take_if(|_| self.matches.is_empty());
            self.write(records, &Part::Expression(expression.to_owned(), None));
        }
    }

    /// Takes over what a member says of itself.
    pub(super) fn set_profile(
        &mut self,
        id: &str,
        profile: &Arc<Profile>,
        context: &mut Context<'_>,
    ) -> Change {
        let Some(before) = self.members.set_profile(id, profile.clone(), context) else {
            return Change::default();
        };
        self.tally.replace(&id.into(), &before, profile);
        let has_other_topics = profile.topics != before.topics;
        let new = &profile.expression;
        if *new == before.expression {
            let (is_news, has_resubscribed) = (has_other_topics, has_other_topics);
            return Change { has_resubscribed, is_news };
        }
        self.forget_expression(&before.expression, &mut context.out.records);
        let is_known = new.is_empty() || self.matches.contains_key(new);
        Change { has_resubscribed: true, is_news: has_other_topics || is_known }
    }

    /// What the topics of the group come to, looked up once for each of their versions.
    pub(super) fn summarize(&mut self, view: &View) -> TopicSummary {
        let versions = (view.version(), self.tally.version());
        if let Some((known, summary)) = self.cached_summary
            && known == versions
        {
            return summary;
        }
        let summary = view.summarize(self.names());
        self.cached_summary = Some((versions, summary));
        summary
    }

    /// Begins the next epoch if there is news, or the topics are not as the last one saw them.
    pub(super) fn follow_topics(&mut self, is_news: bool, context: &mut Context<'_>) {
        let version = Some(context.view.version());
        if !is_news && self.seen_version == version {
            return;
        }
        self.seen_version = version;
        if is_news || self.summarize(context.view).hash != self.metadata_hash {
            self.next_epoch(context);
        }
        if std::mem::take(&mut self.has_old_partitions) {
            self.write(&mut context.out.records, &Part::Partitions(None));
        }
    }

    pub(super) fn next_epoch(&mut self, context: &mut Context<'_>) {
        self.members.raise_epoch();
        self.metadata_hash = self.summarize(context.view).hash;
        self.write_epoch(&mut context.out.records);
    }
}
